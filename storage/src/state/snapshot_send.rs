//! Sends a snapshot as a stream of chunks.
use std::fs::File;
use std::io::Read as _;
use std::sync::Arc;

use bytes::Bytes;
use model::error::Fault;

use super::common::fault;
use super::snapshot_format::{FileChecksum, file_name};
use super::snapshot_store::StoredSnapshot;

const CHUNK_BYTES_MAX: usize = 1 << 20;

/// The stream of one snapshot. The snapshot is kept while this exists.
pub(super) struct SnapshotChunks {
    snapshot: Arc<StoredSnapshot>,
    start: Bytes,
    /// Files that are not fully sent, with the next one last. All are opened at the start, so a file
    /// may be renamed or removed later.
    files: Vec<UnsentFile>,
}

/// A file that is not fully sent.
struct UnsentFile {
    file: File,
    expected: FileChecksum,
    sent: FileChecksum,
}

impl SnapshotChunks {
    pub(super) fn of(snapshot: Arc<StoredSnapshot>) -> Result<SnapshotChunks, Fault> {
        let dir = &snapshot.path;
        let expected = snapshot.manifest.files.iter().enumerate().rev();
        let files = expected.map(|(number, expected)| {
            File::open(dir.join(file_name(number))).map(|file| UnsentFile {
                file,
                expected: *expected,
                sent: FileChecksum::default(),
            })
        });
        let files: Result<Vec<_>, _> = files.collect();
        Ok(SnapshotChunks {
            start: snapshot.manifest.encode()?.into(),
            files: files.map_err(|error| fault("the snapshot cannot be opened", &error))?,
            snapshot,
        })
    }

    fn chunk(&mut self) -> Result<Option<Bytes>, Fault> {
        if !self.start.is_empty() {
            let bytes = self.start.len().min(CHUNK_BYTES_MAX);
            return Ok(Some(self.start.split_to(bytes)));
        }
        let Some(UnsentFile {
            file,
            expected,
            sent,
        }) = self.files.last_mut()
        else {
            return Ok(None);
        };
        let left = expected.bytes - sent.bytes;
        let bytes = usize::try_from(left).map_or(CHUNK_BYTES_MAX, |left| left.min(CHUNK_BYTES_MAX));
        let mut chunk = vec![0; bytes];
        let what = || format!("the snapshot {} cannot be read", self.snapshot.info.id);
        file.read_exact(&mut chunk)
            .map_err(|error| fault(&what(), &error))?;
        sent.bytes += bytes as u64;
        sent.crc32c = crc32c::crc32c_append(sent.crc32c, &chunk);
        if sent.bytes == expected.bytes {
            // The receiver also finds the corruption, but only this node can choose another snapshot to
            // send.
            if sent != expected {
                return Err(fault(&what(), &"it is corrupt"));
            }
            self.files.pop();
        }
        Ok(Some(chunk.into()))
    }
}

impl Iterator for SnapshotChunks {
    type Item = Result<Bytes, Fault>;

    fn next(&mut self) -> Option<Self::Item> {
        let chunk = self.chunk();
        if chunk.is_err() {
            self.files.clear();
        }
        chunk.transpose()
    }
}
