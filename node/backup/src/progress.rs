//! What `yin backup` and the operator page show of a running or finished backup.
use serde::{Deserialize, Serialize};

/// The progress of the latest backup of this node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupProgress {
    /// Counts the backups that this node has begun since its start.
    pub number: u64,
    pub is_running: bool,
    pub done_bytes: u64,
    pub all_bytes: u64,
    /// The part of `done_bytes` that no earlier backup had.
    pub copied_bytes: u64,
    /// Videos and covers that the backup lacks.
    pub(crate) missing_blobs: u64,
    /// Videos and covers that it has, but whose originals are corrupt or missing.
    #[serde(default)]
    pub(crate) corrupt_blobs: u64,
    /// The name of the complete backup.
    pub name: Option<String>,
    /// Why it is incomplete.
    pub error: Option<String>,
    /// What failed after the backup was complete.
    #[serde(default)]
    pub warnings: Vec<String>,
}

impl BackupProgress {
    /// Returns a warning if videos or covers are missing or corrupt.
    pub fn blob_warning(&self) -> Option<String> {
        let missing = self.missing_blobs;
        let corrupt = self.corrupt_blobs;
        let found = match (missing, corrupt) {
            (0, 0) => return None,
            (_, 0) => format!("missing: the backup lacks {missing}"),
            (0, _) => format!("corrupt: there may be no intact copy of {corrupt}"),
            _ => format!(
                "missing or corrupt: the backup lacks {missing}, and there may be no intact copy of {corrupt} more"
            ),
        };
        Some(format!(
            "files of videos or images are {found}. `yin verify --blobs --hashes` lists them"
        ))
    }
}
