//! Names files of a backup after their contents, so that one changed byte is noticed.
use anyhow::Result;
use bytes::Bytes;
use futures_util::TryStreamExt as _;
use futures_util::stream::BoxStream;
use model::video::BlobRef;
use ring::digest;
use serde::{Deserialize, Serialize};

use crate::throttle::Throttle;

/// The folder of these files.
pub(crate) const FILES: &str = "files";

/// The bytes of one file.
pub(crate) type FileStream = BoxStream<'static, Result<Bytes>>;

/// A file of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredFile {
    /// Where it belongs: a path below the state's directory, or the key of a blob.
    pub(crate) path: String,
    pub(crate) bytes: u64,
    /// 64 digits.
    pub(crate) sha256: String,
}

impl StoredFile {
    /// Describes a video or cover, by what its record says.
    pub(crate) fn of_blob(blob: &BlobRef) -> Self {
        Self {
            path: blob.key.clone(),
            bytes: blob.bytes,
            sha256: hex::encode(blob.sha256),
        }
    }

    /// Returns the name under which the place of the backup keeps it.
    pub(crate) fn name(&self) -> String {
        format!("{FILES}/{}", self.sha256)
    }

    /// Passes `chunks` on, and ends with an error if they are not this file. A writer then discards them.
    pub(crate) fn verified(&self, chunks: FileStream) -> FileStream {
        let start = (chunks, Checksum::default(), self.clone());
        Box::pin(futures_util::stream::try_unfold(
            start,
            |(mut chunks, mut sum, file)| async move {
                let Some(chunk) = chunks.try_next().await? else {
                    anyhow::ensure!(
                        sum.finish(&file.path) == file,
                        "{} is corrupt: checksum mismatch",
                        file.path
                    );
                    return Ok(None);
                };
                sum.update(&chunk);
                Ok(Some((chunk, (chunks, sum, file))))
            },
        ))
    }

    /// Reads all of `chunks`, and returns their size and checksum.
    pub(crate) async fn measure(
        path: &str,
        mut chunks: FileStream,
        throttle: &Throttle,
    ) -> Result<Self> {
        let mut sum = Checksum::default();
        while let Some(chunk) = chunks.try_next().await? {
            throttle.pass(chunk.len()).await;
            sum.update(&chunk);
        }
        Ok(sum.finish(path))
    }
}

/// Counts and hashes bytes.
pub(crate) struct Checksum {
    bytes: u64,
    hash: digest::Context,
}

impl Default for Checksum {
    fn default() -> Self {
        Self {
            bytes: 0,
            hash: digest::Context::new(&digest::SHA256),
        }
    }
}

impl Checksum {
    /// Returns the checksum of `bytes`: 64 digits.
    pub(crate) fn of(bytes: &[u8]) -> String {
        hex::encode(digest::digest(&digest::SHA256, bytes).as_ref())
    }

    pub(crate) fn update(&mut self, chunk: &[u8]) {
        self.bytes += chunk.len() as u64;
        self.hash.update(chunk);
    }

    pub(crate) fn finish(self, path: &str) -> StoredFile {
        StoredFile {
            path: path.to_owned(),
            bytes: self.bytes,
            sha256: hex::encode(self.hash.finish().as_ref()),
        }
    }
}
