//! The section `[backup]` of a node's configuration.
use std::path::PathBuf;

use serde::Deserialize;
use yin_data::config::S3Config;

/// The secrets of backups. Unlike the cluster's settings `backup.…`, they are never replicated.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct BackupConfig {
    /// File with the key that encrypts backups. `None`: they are not encrypted.
    pub key_file: Option<PathBuf>,
    /// The server for `s3://` locations, which name the bucket themselves. `None`: the server of the videos.
    pub s3: Option<S3Config>,
}
