//! Finds the S3 credentials: those that the operator configured, or those that the AWS environment
//! provides.
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};
use storage::blob::credentials::{KeySource, Keys};

use crate::config::S3Config;
use crate::secrets::environment_secret;

/// Where AWS's own programs look for keys, too. With one of these variables, AWS gives the keys.
const AWS_VARIABLES: [&str; 5] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_METADATA_ENDPOINT",
];

pub(super) const NONE: Keys = Keys {
    access_key: String::new(),
    secret_key: String::new(),
    session_token: None,
};

/// Reads the keys from the environment or from files. `None` if none are set.
///
/// # Errors
/// When a file cannot be read, or a key is missing or its file is empty.
pub(super) fn read(s3: &S3Config) -> Result<Option<Keys>> {
    if let Some(saved) = s3.saved_keys.0.lock().clone() {
        return Ok(Some(saved));
    }
    let (prefix, section) = s3.names();
    let secret = |name: &str, file: &Option<PathBuf>| -> Result<Option<String>> {
        let variable = format!("{prefix}_{name}");
        let secret = environment_secret(&variable, file.as_deref()).context(variable.clone())?;
        let secret = secret.filter(|secret| !secret.is_empty());
        // Otherwise a failed mount would select other credentials, such as those of the machine.
        let has_file = file.is_some() || std::env::var_os(format!("{variable}_FILE")).is_some();
        ensure!(
            secret.is_some() || !has_file || name == "SESSION_TOKEN",
            "no S3 key: the file that {variable}_FILE or {section} names is empty. Write the key into it, or \
             name no file"
        );
        Ok(secret)
    };
    let access_key = secret("ACCESS_KEY", &s3.access_key_file)?;
    let secret_key = secret("SECRET_KEY", &s3.secret_key_file)?;
    let session_token = secret("SESSION_TOKEN", &s3.session_token_file)?;
    let missing = match (access_key, secret_key) {
        (Some(access_key), Some(secret_key)) => {
            return Ok(Some(Keys {
                access_key,
                secret_key,
                session_token,
            }));
        }
        (None, None) => return Ok(None),
        (None, Some(_)) => "ACCESS_KEY",
        (Some(_), None) => "SECRET_KEY",
    };
    bail!(
        "no S3 key: set {prefix}_{missing} or {prefix}_{missing}_FILE, or name a file in {section}"
    )
}

/// Returns a source that reads the keys again while the node runs, since temporary keys expire.
pub(super) fn again(s3: &S3Config) -> KeySource {
    let s3 = s3.clone();
    KeySource::Read(Arc::new(move || match read(&s3) {
        Ok(Some(keys)) => Ok(keys),
        Ok(None) => Err("the S3 keys are no longer set".to_owned()),
        Err(error) => Err(format!("{error:#}")),
    }))
}

/// Returns whether AWS gives keys to this node: its bucket is there, or the environment requests it.
pub(super) fn is_aws(endpoint: &str) -> bool {
    endpoint.is_empty()
        || endpoint.contains(".amazonaws.com")
        || AWS_VARIABLES
            .iter()
            .any(|name| std::env::var_os(name).is_some())
}
