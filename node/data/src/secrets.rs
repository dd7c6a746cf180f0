//! Reads secrets from settings, files and the environment.
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// Returns a secret that is given as a value or as a file.
pub fn secret(value: Option<String>, file: Option<&Path>) -> Result<Option<String>> {
    // Compose files and scripts often set a variable that has no value. It must not hide the file.
    let value = value.filter(|value| file.is_none() || !value.trim().is_empty());
    match (value, file) {
        (Some(value), _) => Ok(Some(value.trim().to_owned())),
        (None, Some(path)) => {
            let text = std::fs::read_to_string(path)
                .with_context(|| format!("reading the secret in {}", path.display()))?;
            Ok(Some(text.trim().to_owned()))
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
