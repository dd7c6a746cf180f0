//! Records which commits were made durable, and verifies them whenever the state is opened.
//!
//! A corrupt RocksDB may open with an older state and report no error, for example if its MANIFEST file is
//! truncated. Each commit therefore has a number, and the last durable one is written to the file `durable`.
//! Numbers are comparable only within a lineage; each snapshot starts a new lineage.
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use model::error::Fault;
use serde::{Deserialize, Serialize};

use super::StateOpenError;
use super::files::{is_there, unreadable, write_durably};

/// The id of the history in which commits are counted.
pub(super) type Lineage = [u8; 16];

const NAME: &str = "durable";
const FIXED_BYTES: usize = 24;

/// The last commit. It is stored beside the data, in the same atomic step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CommitRecord {
    pub(super) lineage: Lineage,
    pub(super) commits: u64,
    pub(super) marker: Bytes,
}

impl CommitRecord {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(FIXED_BYTES + self.marker.len());
        bytes.extend_from_slice(&self.lineage);
        bytes.extend_from_slice(&self.commits.to_be_bytes());
        bytes.extend_from_slice(&self.marker);
        bytes
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<CommitRecord, Fault> {
        let (fixed, marker) = bytes
            .split_first_chunk::<FIXED_BYTES>()
            .ok_or_else(|| Fault("the stored record of the last commit is truncated".to_owned()))?;
        let (lineage, commits) = fixed.split_at(16);
        Ok(CommitRecord {
            lineage: lineage.try_into().expect("sixteen bytes were cut"),
            commits: u64::from_be_bytes(commits.try_into().expect("eight bytes were cut")),
            marker: Bytes::copy_from_slice(marker),
        })
    }

    pub(super) fn commit_count(&self) -> CommitCount {
        CommitCount {
            lineage: self.lineage,
            commits: self.commits,
        }
    }
}

/// This many commits of a lineage are durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CommitCount {
    pub(super) lineage: Lineage,
    pub(super) commits: u64,
}

/// The file `durable`. While a snapshot is installed, it has two counts, and the state must reach one
/// of them.
#[derive(Debug)]
pub(super) struct DurableFile {
    path: PathBuf,
    counts: Vec<CommitCount>,
}

impl DurableFile {
    pub(super) fn create(dir: &Path, count: CommitCount) -> io::Result<DurableFile> {
        let mut file = DurableFile {
            path: dir.join(NAME),
            counts: Vec::new(),
        };
        file.replace(vec![count])?;
        Ok(file)
    }

    pub(super) fn is_in(dir: &Path) -> Result<bool, Fault> {
        is_there(&dir.join(NAME))
    }

    /// Reads the file.
    ///
    /// # Errors
    /// [`StateOpenError::Corrupt`] when the file is missing or its checksum is wrong. A fault when it cannot
    /// be read.
    pub(super) fn open(dir: &Path) -> Result<DurableFile, StateOpenError> {
        let path = dir.join(NAME);
        let corrupted = |what: &str| StateOpenError::Corrupt {
            what: format!("the record of durable commits {what}"),
        };
        let bytes = fs::read(&path).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => corrupted("is missing"),
            _ => unreadable(&path, &error).into(),
        })?;
        let body = match bytes.split_last_chunk::<4>() {
            Some((body, sum)) if crc32c::crc32c(body).to_le_bytes() == *sum => body,
            _ => return Err(corrupted("has a wrong checksum")),
        };
        let counts = postcard::from_bytes(body).map_err(|error| {
            let path = path.display();
            Fault(format!("{path} was written by another version: {error}"))
        })?;
        Ok(DurableFile { path, counts })
    }

    /// Returns how many commits the state must have, if `record` is its last one. `None` means that its
    /// lineage was never made durable.
    pub(super) fn commits_min(&self, record: &CommitRecord) -> Option<u64> {
        let mut counts = self.counts.iter();
        let count = counts.find(|count| count.lineage == record.lineage)?;
        Some(count.commits)
    }

    /// Replaces all counts by this one.
    pub(super) fn set(&mut self, count: CommitCount) -> io::Result<()> {
        if self.counts == [count] {
            return Ok(());
        }
        self.replace(vec![count])
    }

    /// From now on a state with this count is accepted, too.
    pub(super) fn allow(&mut self, count: CommitCount) -> io::Result<()> {
        let mut counts = self.counts.clone();
        counts.retain(|other| other.lineage != count.lineage);
        counts.push(count);
        self.replace(counts)
    }

    fn replace(&mut self, counts: Vec<CommitCount>) -> io::Result<()> {
        let mut bytes = postcard::to_vec(&counts).map_err(io::Error::other)?;
        let sum = crc32c::crc32c(&bytes);
        bytes.extend_from_slice(&sum.to_le_bytes());
        write_durably(&self.path, &bytes)?;
        self.counts = counts;
        Ok(())
    }
}
