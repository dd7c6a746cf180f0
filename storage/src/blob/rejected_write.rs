//! Remembers that the store has rejected a blob, until it accepts one of that size.
//!
//! A nearly full bucket passes every check and accepts covers, but no video. Only the size of a write tells whether
//! its success means that there is room again.
use bytes::Bytes;
use tokio::time::Instant;

use super::bucket::S3Bucket;
use super::check::PREFIX;
use super::{Blobs as _, Error};

static ZEROS: [u8; 16 << 10] = [0; 16 << 10];

/// A write that the store has rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RejectedWrite {
    /// How much of the blob had been sent.
    pub bytes: u64,
    /// The store's response.
    pub reason: String,
    pub at: Instant,
}

impl S3Bucket {
    /// Returns the latest rejected write, unless one of at least its size has succeeded since.
    pub fn rejected_write(&self) -> Option<RejectedWrite> {
        self.inner.rejected_write.lock().clone()
    }

    /// Writes a test blob of `bytes` bytes, and deletes it. `name` is as for [`S3Bucket::check`].
    ///
    /// # Errors
    /// When the store rejects the blob or its deletion, or does not respond.
    pub async fn test_write(&self, name: &str, bytes: u64) -> Result<(), Error> {
        let key = format!("{PREFIX}{name}");
        let mut writer = self.create(&key, "application/octet-stream").await?;
        for offset in (0..bytes).step_by(ZEROS.len()) {
            let mut chunk = Bytes::from_static(&ZEROS);
            chunk.truncate(usize::try_from(bytes - offset).unwrap_or(usize::MAX));
            writer.write(chunk).await?;
        }
        writer.finish().await?;
        self.delete(&key).await
    }

    /// Records how the write of a blob ended, after `bytes` bytes.
    pub(super) fn record_write(&self, key: &str, bytes: u64, result: &Result<(), Error>) {
        let mut rejected = self.inner.rejected_write.lock();
        match result {
            Ok(()) => {
                rejected.take_if(|it| it.bytes <= bytes);
            }
            // A check reports a store that rejects even empty blobs.
            Err(Error::Rejected { reason }) if bytes > 0 && !key.starts_with(PREFIX) => {
                *rejected = Some(RejectedWrite {
                    bytes,
                    reason: reason.clone(),
                    at: Instant::now(),
                });
            }
            Err(_) => {}
        }
    }
}
