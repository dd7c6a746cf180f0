//! The sections `[s3]` and `[storage]` of a node's configuration.
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::Deserialize;
use storage::blob::credentials::Keys;

#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct S3Config {
    pub endpoint: Option<String>,
    pub bucket: String,
    pub region: String,
    pub path_style: bool,
    pub access_key_file: Option<PathBuf>,
    pub secret_key_file: Option<PathBuf>,
    /// Only for temporary keys.
    pub session_token_file: Option<PathBuf>,
    /// The timeout for the start of a response. The request is then retried, up to four times.
    #[serde(alias = "answer_timeout_ms")]
    pub response_timeout_ms: u64,
    /// Set for `[backup.s3]`, whose credentials are in other environment variables.
    #[serde(skip)]
    pub is_for_backups: bool,
    /// The keys that `yin bucket move` stored. They override all others.
    #[serde(skip)]
    pub saved_keys: SavedKeys,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct StorageConfig {
    /// With less free space than this, the node transfers leadership and rejects writes.
    pub disk_reserve_bytes: u64,
    /// With less free space than this, uploads are rejected, because they are spooled on this disk.
    pub(crate) spool_reserve_bytes: u64,
    /// Size of one preallocated log segment.
    #[serde(skip)]
    pub log_segment_bytes: u64,
    /// Follows from `memory_bytes`.
    #[serde(skip)]
    pub memory: StorageMemory,
    /// Maximum size of the disk cache of videos and covers; 0 disables it.
    pub(crate) media_cache_bytes: u64,
    /// Maximum size of the log files in `logs`; 0 disables them.
    pub logs_bytes_max: u64,
}

/// The stores' shares of the memory budget. The default is for commands that open a stopped node.
#[derive(Clone, Copy, Debug)]
pub struct StorageMemory {
    pub block_cache_bytes: usize,
    pub value_cache_bytes: usize,
    /// Each of the two memtables.
    pub memtable_bytes: usize,
    /// The popular parts of cached videos.
    pub media_bytes: usize,
}

/// Keys from `videos.json`. They can be replaced while clients use them.
#[derive(Clone, Default)]
pub struct SavedKeys(pub(crate) Arc<Mutex<Option<Keys>>>);

impl S3Config {
    /// Returns whether the operator has named a server or a bucket.
    pub fn is_named(&self) -> bool {
        self.endpoint.is_some() || self.bucket != Self::default().bucket
    }

    /// Returns the endpoint, or the AWS region, for messages.
    pub(crate) fn server(&self) -> String {
        match self.endpoint.as_deref() {
            None | Some("") => format!("AWS in {}", self.region),
            Some(endpoint) => endpoint.trim_end_matches('/').to_owned(),
        }
    }

    /// Names the bucket and its server. Settings with the same location refer to the same bucket.
    pub fn location(&self) -> String {
        format!("the bucket {:?} at {}", self.bucket, self.server())
    }

    /// Returns the prefix of its environment variables, and its section in the configuration file.
    pub(crate) fn names(&self) -> (&'static str, &'static str) {
        if self.is_for_backups {
            ("YIN_BACKUP_S3", "[backup.s3]")
        } else {
            ("YIN_S3", "[s3]")
        }
    }
}

impl Default for S3Config {
    fn default() -> Self {
        Self {
            endpoint: None,
            bucket: "yin".into(),
            region: "us-east-1".into(),
            path_style: false,
            access_key_file: None,
            secret_key_file: None,
            session_token_file: None,
            response_timeout_ms: 4_000,
            is_for_backups: false,
            saved_keys: SavedKeys::default(),
        }
    }
}

impl Default for StorageConfig {
    fn default() -> Self {
        Self {
            disk_reserve_bytes: 512 << 20,
            spool_reserve_bytes: 1 << 30,
            log_segment_bytes: 64 << 20,
            memory: StorageMemory::default(),
            media_cache_bytes: 10 << 30,
            logs_bytes_max: 64 << 20,
        }
    }
}

impl Default for StorageMemory {
    fn default() -> Self {
        let state = storage::state::options::Options::default();
        Self {
            block_cache_bytes: state.block_cache_bytes,
            value_cache_bytes: state.value_cache_bytes,
            memtable_bytes: state.write_buffer_bytes,
            media_bytes: 64 << 20,
        }
    }
}

impl std::fmt::Debug for SavedKeys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SavedKeys")
    }
}
