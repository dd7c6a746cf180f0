//! What this node knows about missing, corrupt and unknown video files. `yin_backup::scrub` maintains it.
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::Result;
use api_video::delivery::faults::FileFaults;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::standing::Standing;
use crate::directory::DataDirectory;

const FILE: &str = "scrub.json";
const LAST_RESORT: &str = "delete their videos with `yin video delete`, unless the list says that they will be made again";
/// The maximum number of keys in each set.
pub(crate) const KEYS_MAX: usize = 10_000;

#[derive(Default)]
pub struct Integrity {
    pub record: Mutex<ScrubRecord>,
    /// Blobs that a request or a backup failed to read, until the scrub checks them.
    pub suspects: Mutex<BTreeSet<String>>,
    pub unknown: Mutex<UnknownFiles>,
    /// The warning that the bucket has the videos of another cluster, and none of this one.
    pub other_cluster: Mutex<Option<String>>,
    pub standing: watch::Sender<Standing>,
    /// See [`FileFaults::repairs`].
    repairs: AtomicU64,
    /// The contents of [`FILE`].
    saved: Mutex<ScrubRecord>,
}

/// The results that outlast a restart.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ScrubRecord {
    /// Blobs that are missing or corrupt, and could not be repaired.
    pub lost: BTreeSet<String>,
    /// Those of them that exist with another size or checksum. They are not served.
    pub corrupt: BTreeSet<String>,
    /// Blobs whose copy in the backup is corrupt, until a round of archiving replaces it.
    pub corrupt_copies: BTreeSet<String>,
    /// The number of files that were ever repaired from the backup.
    pub repaired: u64,
    /// The last key that the current pass has hashed.
    pub cursor: Option<String>,
    /// When the latest pass ended, in milliseconds since the Unix epoch.
    pub completed_ms: u64,
    /// The location of the bucket that was last confirmed as the site's; empty if that was disproved since.
    pub bucket: Option<String>,
    /// Whether the bucket has changed or lacked a file, and has not been found complete since.
    pub needs_audit: bool,
}

/// Files among the local videos that the state does not know.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct UnknownFiles {
    pub count: usize,
    pub bytes: u64,
    /// The first hundred.
    pub keys: Vec<String>,
}

impl ScrubRecord {
    /// Records a blob that is missing or `is_corrupt`. Returns whether it was not lost before.
    pub fn add_loss(&mut self, key: &str, is_corrupt: bool) -> bool {
        let is_new = insert(&mut self.lost, key);
        if is_corrupt && self.lost.contains(key) {
            insert(&mut self.corrupt, key);
        }
        is_new
    }

    fn warnings_of_bucket(&self, bucket: &str) -> impl Iterator<Item = String> {
        let missing = self.lost.difference(&self.corrupt).count();
        let of_missing = (missing > 0).then(|| {
            format!(
                "files of videos or images are missing or corrupt (at least {missing}) in {bucket}. It may be the \
                 wrong bucket or an outdated copy: check s3.endpoint and s3.bucket on all nodes, and keep the \
                 previous bucket. `yin verify --blobs` lists the files: add them with `rclone copy`. Only if no copy \
                 exists, {LAST_RESORT}"
            )
        });
        let of_corrupt = self.corrupt.first().map(|key| {
            format!(
                "files of videos or images are corrupt ({}): in {bucket}, they do not match their SHA-256 hash, so \
                 they are not served. One is {key}, and `yin verify --blobs` lists all. Put the right files back, or \
                 {LAST_RESORT}",
                self.corrupt.len()
            )
        });
        of_missing.into_iter().chain(of_corrupt)
    }
}

impl FileFaults for Integrity {
    fn suspect(&self, key: &str) {
        insert(&mut self.suspects.lock(), key);
    }

    fn is_corrupt(&self, key: &str) -> bool {
        self.record.lock().corrupt.contains(key)
    }

    fn repairs(&self) -> u64 {
        self.repairs.load(Ordering::Relaxed)
    }
}

impl Integrity {
    /// Records that a blob is intact, or no longer used.
    pub fn end_loss(&self, key: &str) {
        let mut record = self.record.lock();
        record.lost.remove(key);
        if record.corrupt.remove(key) {
            self.repairs.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns whether this node's bucket is in doubt, so that it stores nothing.
    pub fn lacks_bucket(&self) -> bool {
        matches!(*self.standing.borrow(), Standing::Doubted(_))
    }

    /// Returns a number that changes with the corrupt files of the site's bucket; 0 if this node knows none.
    pub fn digest_of_corrupt(&self) -> u64 {
        let record = self.record.lock();
        if record.corrupt.is_empty() || self.lacks_bucket() {
            return 0;
        }
        let mut hasher = DefaultHasher::new();
        record.corrupt.hash(&mut hasher);
        hasher.finish().max(1)
    }

    /// Reads the results of earlier runs. If they are unreadable, a new pass finds them again.
    pub fn load(&self, directory: &DataDirectory) {
        match directory.load(FILE) {
            Ok(record) => *self.record.lock() = record.unwrap_or_default(),
            Err(_) => tracing::warn!("{FILE} is unreadable; all videos will be checked again"),
        }
    }

    /// Stores the results, if they have changed.
    pub fn save(&self, directory: &DataDirectory) -> Result<()> {
        let mut saved = self.saved.lock();
        let record = self.record.lock().clone();
        if *saved != record {
            directory.save(FILE, &record)?;
            *saved = record;
        }
        Ok(())
    }

    /// Returns the warnings for `yin status`. `videos` is the directory of local videos, and `bucket` the location
    /// of the bucket, if there is one. `is_derived` tells whether a lost file can be made again.
    pub fn warnings(
        &self,
        videos: &Path,
        bucket: Option<&str>,
        is_derived: impl Fn(&str) -> bool,
    ) -> Vec<String> {
        let record = self.record.lock().clone();
        let is_healing = !record.lost.is_empty() && record.lost.iter().all(|it| is_derived(it));
        let unknown = self.unknown.lock();
        let count = |keys: &BTreeSet<String>| match keys.len() {
            KEYS_MAX => format!("at least {KEYS_MAX}"),
            count => count.to_string(),
        };
        let mut warnings = Vec::from_iter(self.other_cluster.lock().clone());
        if let Standing::Doubted(warning) = &*self.standing.borrow() {
            warnings.push(warning.clone());
        } else if is_healing {
            warnings.push(format!(
                "files of videos or images are missing or corrupt ({}), and are being made again from their sources. \
                 That needs a node that transcodes; `yin jobs` shows the progress",
                count(&record.lost)
            ));
        } else if let Some(bucket) = bucket {
            warnings.extend(record.warnings_of_bucket(bucket));
        } else if !record.lost.is_empty() {
            warnings.push(format!(
                "files of videos or images are missing or corrupt ({}), and were not restored from a backup. `yin \
                 verify --blobs` lists them: put the files back, or {LAST_RESORT}",
                count(&record.lost)
            ));
        }
        if !record.corrupt_copies.is_empty() {
            warnings.push(format!(
                "copies of videos in the backup are missing or corrupt ({}). The next round of archiving replaces \
                 them: check the backup's disk",
                count(&record.corrupt_copies)
            ));
        }
        if let Some(key) = unknown.keys.first() {
            warnings.push(format!(
                "{} has files that belong to no video of this site ({}, {} MiB), such as {key}. They are kept. If they \
                 are from an earlier installation, use its whole data directory or `yin restore`; otherwise move them \
                 elsewhere. `yin verify --blobs` lists them",
                videos.display(),
                unknown.count,
                unknown.bytes.div_ceil(1 << 20)
            ));
        }
        warnings
    }
}

/// Adds `key`, unless the set is full. Returns whether it was added.
pub fn insert(keys: &mut BTreeSet<String>, key: &str) -> bool {
    keys.len() < KEYS_MAX && keys.insert(key.to_owned())
}
