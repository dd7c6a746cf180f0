//! Defines the format of a snapshot, on disk and on the network.
//!
//! ```text
//! stream: "yinsnap1" | manifest bytes u32 | crc32c of the manifest u32 | manifest | files, in order
//! disk:   manifest (the same frame, up to the files) beside 000000.sst, 000001.sst …
//! ```
use bytes::Bytes;
use model::error::Fault;
use serde::{Deserialize, Serialize};

use super::SnapshotInfo;
use super::durable_file::Lineage;

pub(super) const MANIFEST: &str = "manifest";
const MAGIC: &[u8; 8] = b"yinsnap1";
/// Size of the header before the manifest.
pub(super) const FIXED_BYTES: usize = 16;
/// No manifest needs more. The limit also protects against a corrupt length.
const MANIFEST_BYTES_MAX: usize = 1 << 20;
const FORMAT: u32 = 1;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Manifest {
    format: u32,
    /// The lineage that begins with this snapshot, and its id.
    pub(super) lineage: Lineage,
    pub(super) marker: Vec<u8>,
    pub(super) files: Vec<FileChecksum>,
}

/// Size and checksum of one file of the snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FileChecksum {
    pub(super) bytes: u64,
    pub(super) crc32c: u32,
}

/// Why a manifest cannot be used.
pub(super) enum ManifestError {
    /// Its checksum is wrong, or it is no manifest.
    Corrupt(&'static str),
    /// It is undamaged, but from another version of this program.
    Unknown,
}

impl From<ManifestError> for Fault {
    fn from(error: ManifestError) -> Fault {
        Fault(match error {
            ManifestError::Corrupt(what) => what.to_owned(),
            ManifestError::Unknown => {
                "the snapshot was written by a different version of yin".to_owned()
            }
        })
    }
}

impl Manifest {
    pub(super) fn new(lineage: Lineage, marker: &[u8], files: Vec<FileChecksum>) -> Manifest {
        Manifest {
            format: FORMAT,
            lineage,
            marker: marker.to_vec(),
            files,
        }
    }

    pub(super) fn id(&self) -> String {
        hex::encode(self.lineage)
    }

    /// Encodes the start of the stream: header and manifest.
    pub(super) fn encode(&self) -> Result<Vec<u8>, Fault> {
        let body = postcard::to_vec(self)
            .map_err(|error| Fault(format!("a manifest cannot be written: {error}")))?;
        let bytes = u32::try_from(body.len())
            .ok()
            .filter(|_| body.len() <= MANIFEST_BYTES_MAX)
            .ok_or_else(|| Fault("a manifest is too long".to_owned()))?;
        let mut frame = Vec::with_capacity(FIXED_BYTES + body.len());
        frame.extend_from_slice(MAGIC);
        frame.extend_from_slice(&bytes.to_le_bytes());
        frame.extend_from_slice(&crc32c::crc32c(&body).to_le_bytes());
        frame.extend_from_slice(&body);
        Ok(frame)
    }

    /// Decodes the start of a stream. Returns the manifest and the used bytes, or `None` if more bytes
    /// are needed.
    pub(super) fn decode(bytes: &[u8]) -> Result<Option<(Manifest, usize)>, ManifestError> {
        let Some(fixed) = bytes.first_chunk::<FIXED_BYTES>() else {
            return Ok(None);
        };
        let number = |at: usize| {
            u32::from_le_bytes(fixed[at..at + 4].try_into().expect("four bytes were cut"))
        };
        let body_bytes = number(8) as usize;
        if !fixed.starts_with(MAGIC) || body_bytes > MANIFEST_BYTES_MAX {
            return Err(ManifestError::Corrupt("the data is not a snapshot"));
        }
        let end = FIXED_BYTES + body_bytes;
        let Some(body) = bytes.get(FIXED_BYTES..end) else {
            return Ok(None);
        };
        if crc32c::crc32c(body) != number(12) {
            return Err(ManifestError::Corrupt(
                "the manifest of the snapshot is corrupt",
            ));
        }
        let manifest: Manifest = postcard::from_bytes(body).map_err(|_| ManifestError::Unknown)?;
        if manifest.format != FORMAT || manifest.files.is_empty() {
            return Err(ManifestError::Unknown);
        }
        Ok(Some((manifest, end)))
    }

    pub(super) fn info(&self, frame_bytes: usize) -> SnapshotInfo {
        let files = self.files.iter().map(|file| file.bytes);
        SnapshotInfo {
            id: self.id(),
            marker: Bytes::copy_from_slice(&self.marker),
            bytes: files.fold(frame_bytes as u64, u64::saturating_add),
        }
    }
}

pub(super) fn file_name(number: usize) -> String {
    format!("{number:06}.sst")
}
