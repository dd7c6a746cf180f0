//! Where the configuration's TOML comes from: a file, or an environment variable on a host without files.
use std::path::PathBuf;

use anyhow::{Context as _, Result, anyhow};
use api_common::{redact, text};
use clap::Args;
use serde::Deserialize as _;
use serde::de::IntoDeserializer as _;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::config::settings::Config;

/// The largest TOML file. All cluster settings at their limits have a quarter of it.
pub(crate) const FILE_BYTES_MAX: u64 = 1 << 20;
/// The most wrong settings that one error names. Each costs another pass over the file.
const WRONG_SETTINGS_MAX: usize = 64;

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
                let shown = redact::path(path);
                let text = text::read(path, FILE_BYTES_MAX);
                let text = text.with_context(|| format!("reading the configuration {shown}"))?;
                parse(&text, sections).with_context(|| format!("parsing {shown}"))
            }
            (None, Some(text)) => parse(text, sections).context("parsing YIN_CONFIG_TEXT"),
            (None, None) => Ok(Config::default()),
        }
    }
}

/// Parses the TOML `text`, except for the named sections. An error also names the other wrong settings.
pub(super) fn parse(text: &str, ignored_sections: &[&str]) -> Result<Config> {
    let mut file = DeTable::parse(text).map_err(|it| locate(&it, text))?;
    for section in ignored_sections {
        file.get_mut().remove(*section);
    }
    deserialize(&file).map_err(|error| {
        let first = locate(&error, text);
        let others = other_wrong_settings(file, error).into_iter();
        let others = others.map(|(at, name)| format!("{name} (line {})", line(&text[..at])));
        match Vec::from_iter(others).join(", ").as_str() {
            "" => first,
            others => anyhow!("{first}. Also unknown or invalid: {others}"),
        }
    })
}

fn deserialize(file: &Spanned<DeTable<'_>>) -> Result<Config, toml::de::Error> {
    Config::deserialize(file.clone().into_deserializer())
}

/// Returns the offsets and names of the wrong settings besides that of `error`, in the order of the file.
fn other_wrong_settings(
    mut file: Spanned<DeTable<'_>>,
    mut error: toml::de::Error,
) -> Vec<(usize, String)> {
    let mut wrong = Vec::new();
    while wrong.len() < WRONG_SETTINGS_MAX
        && let Some(span) = error.span()
        && let Some(name) = remove_at(file.get_mut(), span.start)
    {
        // A removal from a table such as a rate leaves that incomplete.
        if wrong.is_empty() || !error.message().starts_with("missing field") {
            wrong.push((span.start, name));
        }
        let Err(next) = deserialize(&file) else { break };
        error = next;
    }
    let mut others = Vec::from_iter(wrong.into_iter().skip(1));
    others.sort();
    others
}

/// Removes the innermost setting whose name or value includes `offset`, and returns its full name.
fn remove_at(table: &mut DeTable<'_>, offset: usize) -> Option<String> {
    let inner = table.iter_mut().find_map(|(key, value)| {
        let DeValue::Table(section) = value.get_mut() else {
            return None;
        };
        Some(format!("{}.{}", key.get_ref(), remove_at(section, offset)?))
    });
    inner.or_else(|| {
        let (key, _) = table
            .iter()
            .find(|(key, value)| key.span().contains(&offset) || value.span().contains(&offset))?;
        let name = key.get_ref().to_string();
        table.remove(name.as_str());
        Some(name)
    })
}

/// Returns the number of the line in which `before` ends.
fn line(before: &str) -> usize {
    before.matches('\n').count() + 1
}

/// Adds the position in `text` at which `error` occurred. Neither the line nor its value is quoted, because errors are
/// logged, and any line may contain a secret.
pub(crate) fn locate(error: &toml::de::Error, text: &str) -> anyhow::Error {
    let message = without_value(error.message());
    let Some(before) = error.span().and_then(|it| text.get(..it.start)) else {
        return anyhow!("{message}");
    };
    let line = line(before);
    let column = before.chars().rev().take_while(|it| *it != '\n').count() + 1;
    anyhow!("line {line}, column {column}: {message}")
}

/// Removes the value from a message of serde, such as `invalid type: string "a", expected a sequence`.
fn without_value(message: &str) -> String {
    let problems = ["invalid type", "invalid value", "unknown variant"];
    let problem = problems.into_iter().find(|it| message.starts_with(it));
    match (problem, message.rsplit_once(", expected ")) {
        (Some(problem), Some((_, expected))) => format!("{problem}, expected {expected}"),
        (Some(problem), None) => problem.to_owned(),
        (None, _) => message.to_owned(),
    }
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
