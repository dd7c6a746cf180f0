//! The site that a bare `yin up` starts: its data directory, and how other commands find it.
use std::path::PathBuf;

use anyhow::{Context as _, Result};
use clap::Command;

use crate::admin::socket;

/// These start a node, or write to a stopped one's directory. They never take a running site for their own.
const EXPLICIT_COMMANDS: [&str; 8] = [
    "up", "serve", "init", "restore", "repair", "rollback", "recover", "dev",
];

/// Returns the data directory: `yin` in `$XDG_DATA_HOME`, or else in `~/.local/share`.
pub(super) fn data() -> Result<PathBuf> {
    let absolute = |name| {
        let path = PathBuf::from(std::env::var_os(name)?);
        path.is_absolute().then_some(path)
    };
    let parent = absolute("XDG_DATA_HOME").or_else(|| Some(absolute("HOME")?.join(".local/share")));
    let parent = parent
        .context("no data directory, and HOME is not an absolute path: specify --data DIR")?;
    Ok(parent.join("yin"))
}

/// Returns the data directory if it has an admin socket. Otherwise a command asks for `--data`.
pub(super) fn running() -> Option<PathBuf> {
    data().ok().filter(|it| socket::is_present(it))
}

/// Makes the local site, if it is running, the default for `--data` in the commands for a running node.
pub(super) fn as_default(yin: Command) -> Command {
    let Some(data) = running() else {
        return yin;
    };
    // clap takes only static defaults, and a process parses its arguments once.
    let data = &*Box::leak(data.into_os_string().into_boxed_os_str());
    yin.mut_subcommands(
        |command| match EXPLICIT_COMMANDS.contains(&command.get_name()) {
            true => command,
            false => with_default(command, data),
        },
    )
}

fn with_default(command: Command, data: &'static std::ffi::OsStr) -> Command {
    let command = command.mut_args(|argument| match argument.get_id() == "data" {
        true => argument.required(false).default_value(data),
        false => argument,
    });
    command.mut_subcommands(|it| with_default(it, data))
}
