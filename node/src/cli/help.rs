//! `yin --help`, which groups the commands by task, and `yin completion`.
use std::io::{ErrorKind, Write as _};

use anyhow::Result;
use clap::Command;
use clap_complete::Shell;

/// Each heading with its commands. A test requires every visible command to be listed.
const GROUPS: [(&str, &str); 6] = [
    ("Run a site", "up init serve config bucket import models"),
    ("Users and content", "user video invite webhook show"),
    (
        "Monitor",
        "status logs log-level jobs trace traffic limits clock",
    ),
    (
        "Add and remove nodes",
        "members token transfer drain retire revoke rotate-keys",
    ),
    (
        "Back up and recover",
        "backup verify restore repair rollback recover",
    ),
    ("Tools", "bench dev completion"),
];

/// Returns the groups, each with its subcommands of `yin`.
pub(super) fn groups(yin: &Command) -> [(&str, Vec<&Command>); 6] {
    GROUPS.map(|(heading, names)| {
        let commands = names.split(' ').filter_map(|it| yin.find_subcommand(it));
        (heading, commands.collect())
    })
}

/// Replaces the flat list of commands in the help of `yin`.
pub(super) fn grouped(yin: Command) -> Command {
    let header = yin.get_styles().get_header();
    let literal = yin.get_styles().get_literal();
    let mut help = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    for (heading, commands) in groups(&yin) {
        help += &format!("\n{header}{heading}:{header:#}\n");
        for command in commands {
            let name = command.get_name();
            let about = command.get_about().unwrap_or_default();
            help += &format!("  {literal}{name:12}{literal:#}{about}\n");
        }
    }
    help += &format!("\n{header}Options:{header:#}\n{{options}}\n\n");
    yin.help_template(help + "Start with `yin up`. For details, run `yin help <COMMAND>`.")
}

/// Prints the completion script for `shell`.
pub(super) fn print_completion(yin: Command, shell: Shell) -> Result<()> {
    // The generators would offer hidden commands too.
    let commands = groups(&yin).into_iter().flat_map(|(_, it)| it).cloned();
    let mut visible = Command::new("yin")
        .version(env!("CARGO_PKG_VERSION"))
        .subcommands(commands);
    // They panic if a write fails, for example to a closed pipe.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut visible, "yin", &mut script);
    match std::io::stdout().write_all(&script) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error.into()),
        _ => Ok(()),
    }
}
