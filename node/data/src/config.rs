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
    /// See [`StorageConfig::disk_reserve`].
    pub disk_reserve_bytes: Option<u64>,
    /// See [`StorageConfig::spool_reserve`].
    pub(crate) spool_reserve_bytes: Option<u64>,
    /// The size of the volume, which limits the default reserves and the log: see [`crate::disk_space::volume_bytes`].
    #[serde(skip)]
    pub volume_bytes: u64,
    /// Size of one preallocated log segment.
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
    pub fn server(&self) -> String {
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

impl StorageConfig {
    /// Returns the free bytes below which the node transfers leadership and rejects writes. The default is an eighth
    /// of the volume, up to 512 MiB.
    #[must_use]
    pub fn disk_reserve(&self) -> u64 {
        let default = (self.volume_bytes / 8).min(512 << 20);
        self.disk_reserve_bytes.unwrap_or(default)
    }

    /// Returns the free bytes below which uploads are rejected, because they are spooled on this disk. The default is
    /// a quarter of the volume, up to 1 GiB. It is never less than the other reserve.
    pub(crate) fn spool_reserve(&self) -> u64 {
        let default = (self.volume_bytes / 4).min(1 << 30);
        let configured = self.spool_reserve_bytes.unwrap_or(default);
        configured.max(self.disk_reserve())
    }

    /// Returns how many bytes of entries the log may gain before a snapshot lets the node delete them: a sixteenth of the
    /// volume, from 32 MiB up to `bytes_max`.
    #[must_use]
    pub fn snapshot_bytes(&self, bytes_max: u64) -> u64 {
        (self.volume_bytes / 16).max(32 << 20).min(bytes_max)
    }

    /// Returns the size of a new log segment: at most a sixty-fourth of the volume, in multiples of 8 MiB.
    pub(crate) fn segment_bytes(&self) -> u64 {
        const STEP_BYTES: u64 = 8 << 20;
        let steps = (self.volume_bytes / 64 / STEP_BYTES).max(1);
        self.log_segment_bytes.min(steps * STEP_BYTES)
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
            disk_reserve_bytes: None,
            spool_reserve_bytes: None,
            volume_bytes: u64::MAX,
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_reserves_follow_the_volume() {
        let reserves_mib = |volume_mib: u64, disk_mib: Option<u64>| {
            let storage = StorageConfig {
                volume_bytes: volume_mib << 20,
                disk_reserve_bytes: disk_mib.map(|it| it << 20),
                ..StorageConfig::default()
            };
            [storage.disk_reserve() >> 20, storage.spool_reserve() >> 20]
        };
        assert_eq!(reserves_mib(1_024, None), [128, 256]);
        assert_eq!(reserves_mib(40_000, None), [512, 1_024]);
        assert_eq!(reserves_mib(1_024, Some(600)), [600, 600]);
    }

    #[test]
    fn the_log_fits_a_small_volume() {
        let sizes_mib = |volume_mib: u64| {
            let storage = StorageConfig {
                volume_bytes: volume_mib << 20,
                ..StorageConfig::default()
            };
            [
                storage.snapshot_bytes(256 << 20) >> 20,
                storage.segment_bytes() >> 20,
            ]
        };
        assert_eq!(sizes_mib(100), [32, 8]);
        assert_eq!(sizes_mib(1_024), [64, 16]);
        assert_eq!(sizes_mib(40_000), [256, 64]);
    }
}
