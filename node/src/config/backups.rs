//! The cluster settings `backup.…`: when backups are created and where they are stored.
use serde::{Deserialize, Serialize};

use crate::config::backup_location::BackupLocation;

/// Each field is the setting of the same name: see `yin config list`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BackupOptions {
    /// `None`: backups are made only on demand.
    pub(crate) to: Option<String>,
    pub(crate) every_h: u64,
    pub(crate) keep: usize,
    pub(crate) log_every_s: u64,
    pub(crate) mib_per_s: u64,
    pub(crate) node: Option<u64>,
    pub(crate) with_blobs: bool,
    /// `None`: never.
    pub(crate) drill_every_d: Option<u64>,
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
            with_blobs: false,
            drill_every_d: None,
        }
    }
}

impl BackupOptions {
    /// Checks what the ranges of the settings do not cover.
    pub(crate) fn check(&self) -> Result<(), String> {
        self.location().map(drop)
    }

    /// Returns where scheduled backups are kept; `None` if there are none.
    pub(crate) fn location(&self) -> Result<Option<BackupLocation>, String> {
        self.to.as_deref().map(BackupLocation::parse).transpose()
    }

    /// Returns the interval of scheduled backups in milliseconds.
    pub(crate) fn every_ms(&self) -> u64 {
        self.every_h * 3_600_000
    }
}
