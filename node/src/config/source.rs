//! Where the configuration's TOML comes from: a file, or an environment variable on a host without files.
use std::path::PathBuf;

use anyhow::{Context as _, Result, anyhow};
use clap::Args;

use crate::config::settings::Config;

#[derive(Debug, Default, Args)]
pub(crate) struct ConfigSource {
    /// Configuration file (TOML). Flags and environment variables override it.
    #[arg(long = "config", env = "YIN_CONFIG", value_name = "CONFIG")]
    file: Option<PathBuf>,
    /// The contents of a configuration file, in place of --config.
    #[arg(long = "config-text", env = "YIN_CONFIG_TEXT", value_name = "TOML")]
    #[arg(hide_env_values = true, conflicts_with = "file")]
    text: Option<String>,
}

impl ConfigSource {
    pub(crate) fn is_given(&self) -> bool {
        self.file.is_some() || self.text.is_some()
    }

    /// Returns its settings, or the defaults if it is not given.
    ///
    /// # Errors
    /// When the file cannot be read, or the TOML has an unknown field or an invalid value.
    pub(crate) fn read(&self) -> Result<Config> {
        self.read_without(&[])
    }

    /// Like [`Self::read`], but ignores the sections with this node's addresses. A command that opens none of them
    /// must also work when their names no longer resolve.
    pub(crate) fn read_without_addresses(&self) -> Result<Config> {
        self.read_without(&["http", "https", "cluster", "admin", "pprof"])
    }

    fn read_without(&self, sections: &[&str]) -> Result<Config> {
        match (&self.file, &self.text) {
            (Some(path), _) => {
                let shown = path.display();
                let text = std::fs::read_to_string(path);
                let text = text.with_context(|| format!("reading the configuration {shown}"))?;
                Config::parse(&text, sections).with_context(|| format!("parsing {shown}"))
            }
            (None, Some(text)) => Config::parse(text, sections).context("parsing YIN_CONFIG_TEXT"),
            (None, None) => Ok(Config::default()),
        }
    }
}

/// Adds the position in `text` at which `error` occurred. The line is not quoted, because errors are logged, and any
/// line may contain a secret.
pub(super) fn locate(error: &toml::de::Error, text: &str) -> anyhow::Error {
    let message = error.message();
    let Some(before) = error.span().and_then(|it| text.get(..it.start)) else {
        return anyhow!("{message}");
    };
    let line = before.matches('\n').count() + 1;
    let column = before.chars().rev().take_while(|it| *it != '\n').count() + 1;
    anyhow!("line {line}, column {column}: {message}")
}

/// Removes the empty variables of yin and of AWS from this process's environment. Compose and hosting platforms pass
/// an unset variable as an empty one.
///
/// # Safety
/// No other thread may be running.
#[allow(unsafe_code, reason = "the environment cannot be changed safely")]
pub(crate) unsafe fn unset_empty_variables() {
    let empty = std::env::vars_os().filter(|(_, value)| value.is_empty());
    for name in empty.filter_map(|(name, _)| name.into_string().ok()) {
        if name.starts_with("YIN_") || name.starts_with("AWS_") {
            // SAFETY: the caller guarantees that no other thread reads the environment.
            unsafe { std::env::remove_var(name) };
        }
    }
}
