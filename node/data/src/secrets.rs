//! Reads secrets from settings, files and the environment.
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use api_common::{redact, text};

/// The largest file with a secret. The longest are session tokens, with a few kB.
const FILE_BYTES_MAX: u64 = 64 << 10;

/// Returns a secret that is given as a value or as a file.
pub fn secret(value: Option<String>, file: Option<&Path>) -> Result<Option<String>> {
    // Compose files and scripts often set a variable that has no value. It must not hide the file.
    let value = value.filter(|value| file.is_none() || !value.trim().is_empty());
    match (value, file) {
        (Some(value), _) => Ok(Some(text::trim(&value).to_owned())),
        (None, Some(path)) => {
            let context = || format!("reading the secret in {}", redact::path(path));
            read(path).map(Some).with_context(context)
        }
        (None, None) => Ok(None),
    }
}

/// Returns a secret from the environment: from `NAME`, or from the file in `NAME_FILE`.
pub fn environment_secret(name: &str, file: Option<&Path>) -> Result<Option<String>> {
    let from_environment = std::env::var_os(format!("{name}_FILE")).map(PathBuf::from);
    secret(
        std::env::var(name).ok(),
        from_environment.as_deref().or(file),
    )
}

fn read(path: &Path) -> Result<String> {
    let text = text::read(path, FILE_BYTES_MAX)?;
    let secret = text::trim(&text);
    ensure!(
        !secret.contains(['\n', '\r']),
        "the file has several lines: keep only the secret, on one line"
    );
    Ok(secret.to_owned())
}
