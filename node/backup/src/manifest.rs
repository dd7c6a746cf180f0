//! The manifest of a backup, which lists its files. It is stored as JSON after a line with its checksum.
use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use model::cluster::timeline::Timeline;
use model::time::Timestamp;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use yin_data::directory::Base64;

use crate::catalog::{BACKUPS, BackupName};
use crate::store::BackupStore;
use crate::stored_file::{Checksum, StoredFile};

pub(crate) const FORMAT: u32 = 1;

/// One backup.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct BackupManifest {
    pub(crate) format: u32,
    pub(crate) cluster_id: String,
    /// The node that made it. The copied state names it as its owner.
    pub(crate) node: u64,
    pub(crate) incarnation: Base64,
    /// When it was made, by that node's clock. For information only.
    pub(crate) made_ms: u64,
    /// The last log entry in it.
    pub(crate) index: u64,
    /// When the last write in it happened, by the cluster's time.
    pub(crate) written_ms: u64,
    /// The feature level that a build must know to restore it.
    pub(crate) level: u32,
    pub(crate) files: Vec<StoredFile>,
    /// Files that each have a list of [`StoredFile`]: the copied videos and covers, by their keys. `None`: they
    /// were not copied.
    pub(crate) blob_lists: Option<Vec<StoredFile>>,
    pub(crate) timeline: Option<Timeline>,
    /// The [`digest`](crate::archive::digest) of the entry `index`, which links the backup to the log.
    /// `None` if the node's log did not have the entry.
    pub(crate) entry_digest: Option<u64>,
    /// Its files contain nothing that was deleted before this request time; `None` if that is unknown.
    pub(crate) clean_before: Option<Timestamp>,
    /// `None` before release 0.14.
    pub(crate) video_storage: Option<VideoStorage>,
}

/// Where a node had its videos. The names are a stored format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum VideoStorage {
    /// On its own disk: all of them, or the rest of a move.
    Disk,
    /// In the bucket that its settings name.
    Bucket,
    /// In a bucket that only its data directory names, as after `yin bucket move`.
    StoredBucket,
}

impl BackupManifest {
    /// Reads a manifest from the folder of its cluster.
    ///
    /// # Errors
    /// When there is none, it is corrupt, or another version wrote it.
    pub(crate) async fn read(store: &BackupStore, name: &BackupName) -> Result<Self> {
        let manifest: Self = read_json(store, &format!("{BACKUPS}/{name}")).await?;
        let format = manifest.format;
        ensure!(
            format == FORMAT,
            "backup {name} has format {format}, and this build reads {FORMAT}: restore it with the build that \
             created it"
        );
        Ok(manifest)
    }

    /// Returns the size of the state in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        self.files.iter().map(|file| file.bytes).sum()
    }

    /// Returns the copied videos and covers.
    ///
    /// # Errors
    /// When a list of them is missing or corrupt, or the store does not respond.
    pub(crate) async fn blobs(&self, store: &BackupStore) -> Result<Vec<StoredFile>> {
        let mut blobs = Vec::new();
        for list in self.blob_lists.iter().flatten() {
            let name = list.name();
            let bytes = store.read_checked(&name, &list.sha256).await?;
            let listed: Vec<StoredFile> =
                serde_json::from_slice(&bytes).with_context(|| format!("parsing {name}"))?;
            blobs.extend(listed);
        }
        Ok(blobs)
    }

    /// Returns all files that it needs: the state, the videos and covers, and their lists.
    pub(crate) async fn all_files(&self, store: &BackupStore) -> Result<Vec<StoredFile>> {
        let mut files = self.blobs(store).await?;
        files.extend(
            self.files
                .iter()
                .chain(self.blob_lists.iter().flatten())
                .cloned(),
        );
        Ok(files)
    }
}

/// Writes `value` as JSON after a line with its checksum.
pub(crate) async fn write_json(
    store: &BackupStore,
    name: &str,
    value: &(impl Serialize + Sync),
) -> Result<()> {
    store.write_whole(name, encode_json(value)?).await
}

/// Returns the contents of a file for [`read_json`].
pub(crate) fn encode_json(value: &impl Serialize) -> Result<Bytes> {
    let body = serde_json::to_string_pretty(value)?;
    Ok(format!("{}\n{body}", Checksum::of(body.as_bytes())).into())
}

/// Reads what [`write_json`] wrote.
///
/// # Errors
/// When the file is missing or corrupt, or another version wrote it.
pub(crate) async fn read_json<T: DeserializeOwned>(store: &BackupStore, name: &str) -> Result<T> {
    let bytes = store.read_whole(name).await?;
    let mut parts = bytes.splitn(2, |byte| *byte == b'\n');
    let sum = parts.next();
    let body = parts.next().unwrap_or_default();
    ensure!(
        sum == Some(Checksum::of(body).as_bytes()),
        "{name} is corrupt: checksum mismatch"
    );
    serde_json::from_slice(body)
        .with_context(|| format!("{name} was written by another version of yin: use that version"))
}

/// Returns this machine's time in milliseconds since the Unix epoch.
pub fn now_ms() -> u64 {
    u64::try_from(jiff::Timestamp::now().as_millisecond()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn each_changed_byte_of_a_manifest_is_detected() {
        let dir = tempfile::tempdir().unwrap();
        let store = BackupStore::in_directory(dir.path());
        write_json(&store, "a", &[5012]).await.unwrap();
        assert_eq!(read_json::<[u64; 1]>(&store, "a").await.unwrap(), [5012]);
        let bytes = std::fs::read(dir.path().join("a")).unwrap();
        for place in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[place] ^= 1;
            std::fs::write(dir.path().join("a"), changed).unwrap();
            assert!(read_json::<[u64; 1]>(&store, "a").await.is_err(), "{place}");
        }
    }
}
