//! The format of backups.
//!
//! ```text
//! CLUSTER/backups/20261222T071500Z-5012-3   a manifest: the backup made then by node 3, up to log entry 5012
//! CLUSTER/begun/20261222T071500Z-5012-3     there until the manifest is: this backup is incomplete
//! CLUSTER/files/SHA-256                     one file of the state; most backups share most files
//! CLUSTER/log/5013-5400-SHA-256             entries of the log, with which a later moment can be restored
//! ```
//!
//! Each file is named after its checksum or contains it, so one changed byte is always noticed. The manifest is
//! written last. So a backup that broke off has none, and is never restored.
use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::backup::store::BackupStore;
use crate::backup::stored_file::{Checksum, StoredFile};
use crate::data::directory::Base64;

pub(crate) const BACKUPS: &str = "backups";
pub(crate) const BEGUN: &str = "begun";

const FORMAT: u32 = 1;
/// How a name tells the time, which is UTC.
const TIME: &str = "%Y%m%dT%H%M%SZ";

/// One backup.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct BackupManifest {
    format: u32,
    pub(crate) cluster_id: String,
    /// The node that made it. The copied state names it as its owner.
    pub(crate) node: u64,
    pub(crate) incarnation: Base64,
    /// When it was made, by that node's clock.
    pub(crate) made_ms: u64,
    /// The last log entry in it.
    pub(crate) index: u64,
    /// When the last write in it happened, by the leader's clock.
    pub(crate) written_ms: u64,
    /// The feature level that a build must know to restore it.
    pub(crate) level: u32,
    pub(crate) files: Vec<StoredFile>,
    /// Files that each have a list of [`StoredFile`]: the copied videos and covers, by their keys. `None`: they
    /// were not copied.
    pub(crate) blob_lists: Option<Vec<StoredFile>>,
}

/// What the name of a backup tells.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BackupName {
    /// `20261222T071500Z`: names sort by time.
    time: String,
    pub(crate) index: u64,
    pub(crate) node: u64,
}

impl BackupManifest {
    /// Begins the manifest of a backup by the owner `(cluster_id, node, incarnation)`.
    pub(crate) fn new(cluster_id: &str, node: u64, incarnation: Base64) -> Self {
        Self {
            format: FORMAT,
            cluster_id: cluster_id.to_owned(),
            node,
            incarnation,
            made_ms: now_ms(),
            index: 0,
            written_ms: 0,
            level: 0,
            files: Vec::new(),
            blob_lists: None,
        }
    }

    pub(crate) fn name(&self) -> BackupName {
        BackupName {
            time: calendar_time(self.made_ms).strftime(TIME).to_string(),
            index: self.index,
            node: self.node,
        }
    }

    /// Returns the size of all its files.
    pub(crate) fn bytes(&self) -> u64 {
        self.files.iter().map(|file| file.bytes).sum()
    }

    /// Encodes it behind a line with the checksum of the rest.
    pub(crate) fn encode(&self) -> Result<Bytes> {
        let body = serde_json::to_vec_pretty(self)?;
        let mut bytes = Checksum::of(&body).into_bytes();
        bytes.push(b'\n');
        bytes.extend_from_slice(&body);
        Ok(bytes.into())
    }

    /// Reads the manifest of the backup `name` from the folder of its cluster.
    ///
    /// # Errors
    /// When there is none, it is damaged, or another version wrote it.
    pub(crate) async fn read(store: &BackupStore, name: &str) -> Result<Self> {
        let bytes = store.folder(BACKUPS).read_whole(name).await?;
        let bytes = bytes.with_context(|| format!("there is no backup {name}"))?;
        Self::decode(&bytes).with_context(|| format!("reading the backup {name}"))
    }

    fn decode(bytes: &[u8]) -> Result<Self> {
        let end = bytes.iter().position(|byte| *byte == b'\n');
        let (sum, body) = bytes.split_at(end.context("its manifest is damaged")?);
        let body = &body[1..];
        ensure!(
            sum == Checksum::of(body).as_bytes(),
            "its manifest is damaged"
        );
        let manifest: Self = serde_json::from_slice(body)
            .context("it comes from another version of yin: restore it with that")?;
        let format = manifest.format;
        ensure!(
            format == FORMAT,
            "it has the format {format}, and this build knows {FORMAT}: restore it with the build that made it"
        );
        Ok(manifest)
    }
}

impl BackupName {
    /// Reads the name of a manifest; `None` for another file.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let mut parts = name.split('-');
        let parsed = Self {
            time: parts.next()?.to_owned(),
            index: parts.next()?.parse().ok()?,
            node: parts.next()?.parse().ok()?,
        };
        (parts.next().is_none() && parsed.to_string() == name).then_some(parsed)
    }

    /// Returns when the backup was made, to the second, in milliseconds since the Unix epoch.
    pub(crate) fn made_ms(&self) -> Option<u64> {
        let time = jiff::civil::DateTime::strptime(TIME, &self.time).ok()?;
        let time = time.to_zoned(jiff::tz::TimeZone::UTC).ok()?.timestamp();
        u64::try_from(time.as_millisecond()).ok()
    }
}

impl std::fmt::Display for BackupName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}-{}", self.time, self.index, self.node)
    }
}

/// Returns the names of all complete backups of one cluster, the oldest first.
///
/// # Errors
/// When the store does not answer.
pub(crate) async fn complete(store: &BackupStore) -> Result<Vec<BackupName>> {
    let names = store.folder(BACKUPS).names().await?;
    let mut names: Vec<_> = names
        .iter()
        .filter_map(|name| BackupName::parse(name))
        .collect();
    names.sort();
    Ok(names)
}

/// Returns the copied videos and covers of a backup.
///
/// # Errors
/// When a list of them is missing or damaged, or the store does not answer.
pub(crate) async fn blobs(
    store: &BackupStore,
    manifest: &BackupManifest,
) -> Result<Vec<StoredFile>> {
    let mut blobs = Vec::new();
    for list in manifest.blob_lists.iter().flatten() {
        let name = list.name();
        let bytes = store.read_whole(&name).await?;
        let bytes = bytes.with_context(|| format!("{name} is missing in the backup"))?;
        ensure!(
            Checksum::of(&bytes) == list.sha256,
            "{name} is damaged: its bytes do not fit its name"
        );
        let listed: Vec<StoredFile> =
            serde_json::from_slice(&bytes).with_context(|| format!("understanding {name}"))?;
        blobs.extend(listed);
    }
    Ok(blobs)
}

/// Returns this machine's time in milliseconds since the Unix epoch.
pub(crate) fn now_ms() -> u64 {
    u64::try_from(jiff::Timestamp::now().as_millisecond()).unwrap_or(0)
}

/// Returns this machine's time as names tell it.
pub(crate) fn time_now() -> String {
    calendar_time(now_ms()).strftime(TIME).to_string()
}

/// Returns a time for people; the end of the calendar for one that is too late.
pub(crate) fn calendar_time(ms: u64) -> jiff::Timestamp {
    let time = i64::try_from(ms).ok();
    let time = time.and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    time.unwrap_or(jiff::Timestamp::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifest() -> BackupManifest {
        let mut manifest = BackupManifest::new("c", 3, Base64(vec![7; 16]));
        (manifest.made_ms, manifest.index) = (1_766_387_700_000, 5012);
        manifest
    }

    #[test]
    fn a_name_tells_time_entry_and_node() {
        let name = manifest().name();
        assert_eq!(name.to_string(), "20251222T071500Z-5012-3");
        assert_eq!(name.made_ms(), Some(1_766_387_700_000));
        assert_eq!(BackupName::parse(&name.to_string()), Some(name));
        for other in ["", "a", "a-1", "a-1-2-3", "a-01-2", "a-x-2"] {
            assert_eq!(BackupName::parse(other), None, "{other}");
        }
    }

    #[test]
    fn each_changed_byte_of_a_manifest_is_noticed() {
        let bytes = manifest().encode().unwrap().to_vec();
        assert_eq!(BackupManifest::decode(&bytes).unwrap().index, 5012);
        for place in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[place] ^= 1;
            assert!(BackupManifest::decode(&changed).is_err(), "{place}");
        }
    }
}
