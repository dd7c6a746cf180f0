//! The cluster settings `backup.…`: when backups are created and where they are stored.

use serde::{Deserialize, Serialize};
use yin_data::backup_location::BackupLocation;

/// Each field is the setting of the same name: see `yin config list`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupOptions {
    /// `None`: backups are made only on demand.
    pub to: Option<String>,
    pub every_h: u64,
    pub keep: usize,
    pub log_every_s: u64,
    pub mib_per_s: u64,
    pub node: Option<u64>,
    /// `None`: the videos are copied, except to their own S3 server.
    pub with_blobs: Option<WithBlobs>,
    /// `None`: never.
    pub drill_every_d: Option<u64>,
}

/// Which videos backups copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WithBlobs {
    #[serde(rename = "true")]
    Always,
    #[serde(rename = "false")]
    Never,
    /// Only while videos are on the local disk.
    #[serde(rename = "local")]
    Local,
}

impl Default for BackupOptions {
    fn default() -> Self {
        Self {
            to: None,
            every_h: 24,
            keep: 7,
            log_every_s: 60,
            mib_per_s: 64,
            node: None,
            with_blobs: None,
            drill_every_d: None,
        }
    }
}

impl BackupOptions {
    /// Checks what the ranges of the settings do not cover.
    pub fn check(&self) -> Result<(), String> {
        self.location().map(drop)
    }

    /// Returns where scheduled backups are kept; `None` if there are none.
    pub fn location(&self) -> Result<Option<BackupLocation>, String> {
        self.to.as_deref().map(BackupLocation::parse).transpose()
    }

    /// Returns the interval of scheduled backups in milliseconds.
    pub fn every_ms(&self) -> u64 {
        self.every_h * 3_600_000
    }
}
