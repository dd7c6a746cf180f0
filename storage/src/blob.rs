//! Stores video blobs in an S3-compatible bucket.
//!
//! Invariant: once [`Writer::finish`] or [`Blobs::put`] succeeds, the blob is complete and durable in the
//! bucket. If the bucket fails, the caller gets an error within a bounded time.
//!
//! [`S3Bucket`](bucket::S3Bucket) is the production implementation, built on object_store.
//! [`LocalBlobs`](local::LocalBlobs) stores them on the disk of a single node, and can move them to a bucket.
//! [`MemoryBlobs`](memory::MemoryBlobs) is for tests and can inject faults. It follows the same rules for
//! ranges and errors as the real bucket; the tests of the embedded S3 server compare them.
//!
//! A request to the real bucket takes these steps:
//! 1. `bucket` validates the key.
//! 2. The [circuit breaker](crate::breaker) admits the request, or rejects it after too many slow ones.
//! 3. The whole request has a deadline. Each attempt has a shorter one, in `transport`. A slow `line` extends both.
//! 4. `transport` distinguishes a rejection (403, no such bucket) from a failure (5xx, no connection).
//! 5. object_store retries a failed attempt up to three times.
//!
//! The process must install a TLS provider (`rustls` with ring) before it creates the first `S3Bucket`,
//! also for plain HTTP. For the rationale, see `docs/decisions/0016-bucket-client-assumes-little-of-s3-server.md`.
pub mod bucket;
pub mod buffer;
mod check;
mod checksum;
pub mod config;
pub mod credentials;
mod disk;
mod failure;
mod line;
mod listing;
pub mod local;
pub mod memory;
mod partial;
pub mod problem;
pub mod rejected_write;
pub mod rules;
mod store_clock;
pub mod trace_context;
mod transport;
pub mod unusable;
mod upload;

use std::ops::Range;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;

/// Why a request to the bucket failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("blob {key} does not exist")]
    NotFound { key: String },
    /// The store is down, slow or overloaded. A retry may succeed.
    #[error("the blob store is unavailable: {reason}")]
    Unavailable { reason: String },
    /// The store rejects the request. Credentials, bucket or configuration are probably wrong.
    #[error("the blob store rejected the request: {reason}")]
    Rejected { reason: String },
}

/// A blob, or a part of it, that is being read.
pub struct Download {
    /// Size of the whole blob in bytes.
    pub bytes: u64,
    /// The range of bytes that the stream returns.
    pub range: Range<u64>,
    pub stream: BoxStream<'static, Result<Bytes, Error>>,
}

/// The bytes of a blob that a reader requests.
///
/// If the blob has none of these bytes, the result is an empty range at the end of the blob. Examples:
/// the range begins at or after the end, it ends before it begins, or the blob is empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ByteRange {
    Whole,
    /// An inclusive range of bytes, clamped to the end of the blob.
    Bounded(u64, u64),
    /// From this byte to the end.
    From(u64),
    /// This many bytes at the end.
    Last(u64),
}

/// A blob that is being written. Dropping it before `finish` aborts the upload.
pub trait Writer: Send {
    /// Sends the next bytes. Waits while too many bytes are in flight.
    fn write(&mut self, chunk: Bytes) -> BoxFuture<'_, Result<(), Error>>;
    /// Completes the blob. Returns when it is complete and durable in the bucket.
    fn finish(self: Box<Self>) -> BoxFuture<'static, Result<(), Error>>;
    /// Stops the upload and removes its parts.
    fn abort(self: Box<Self>) -> BoxFuture<'static, Result<(), Error>>;
}

/// A bucket. Each key is written only once.
pub trait Blobs: Send + Sync + 'static {
    fn create<'a>(
        &'a self,
        key: &'a str,
        content_type: &'a str,
    ) -> BoxFuture<'a, Result<Box<dyn Writer>, Error>>;
    fn put<'a>(
        &'a self,
        key: &'a str,
        content_type: &'a str,
        body: Bytes,
    ) -> BoxFuture<'a, Result<(), Error>>;
    fn read<'a>(
        &'a self,
        key: &'a str,
        wanted: ByteRange,
    ) -> BoxFuture<'a, Result<Download, Error>>;
    /// Returns the size in bytes.
    fn size<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<u64, Error>>;
    /// Deletes a blob. A missing blob is not an error.
    fn delete<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<(), Error>>;
    /// Lists all keys with a prefix, with their age in seconds.
    fn list(&self, prefix: &str) -> BoxStream<'static, Result<(String, u64), Error>>;
    /// Checks that this node may write and delete here, so that an upload can be rejected before its bytes arrive.
    /// It sends no request, but may wait some seconds after a start.
    ///
    /// # Errors
    /// If the store is not known to be the site's.
    fn check_writable(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async { Ok(()) })
    }
    /// Returns the directory that holds all blobs, if they are on this node's disk and are not moving to a bucket.
    fn on_disk(&self) -> Option<&local::LocalBlobs> {
        None
    }
    /// Returns the [silence](crate::breaker::CircuitBreaker::silence) of the store's circuit breaker.
    fn silence(&self) -> std::time::Duration {
        std::time::Duration::ZERO
    }
}

impl ByteRange {
    /// Returns these bytes as a range in a blob of `bytes` bytes.
    pub(crate) fn of(self, bytes: u64) -> Range<u64> {
        let range = match self {
            ByteRange::Whole => 0..bytes,
            ByteRange::Bounded(first, last) => first..last.saturating_add(1).min(bytes),
            ByteRange::From(first) => first..bytes,
            ByteRange::Last(count) => bytes.saturating_sub(count)..bytes,
        };
        if range.start < range.end {
            range
        } else {
            bytes..bytes
        }
    }
}

impl Error {
    pub(crate) fn unavailable(reason: impl Into<String>) -> Self {
        Error::Unavailable {
            reason: reason.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ByteRange;

    #[test]
    fn ranges_are_cut_at_the_end() {
        for (wanted, expected) in [
            (ByteRange::Whole, 0..10),
            (ByteRange::Bounded(2, 4), 2..5),
            (ByteRange::Bounded(2, 99), 2..10),
            (ByteRange::Bounded(9, u64::MAX), 9..10),
            (ByteRange::From(3), 3..10),
            (ByteRange::Last(4), 6..10),
            (ByteRange::Last(99), 0..10),
        ] {
            assert_eq!(wanted.of(10), expected, "{wanted:?}");
        }
    }

    #[test]
    fn ranges_without_bytes_are_empty_at_the_end() {
        for wanted in [
            ByteRange::Bounded(10, 12),
            ByteRange::Bounded(5, 4),
            ByteRange::From(10),
            ByteRange::From(u64::MAX),
            ByteRange::Last(0),
        ] {
            assert_eq!(wanted.of(10), 10..10, "{wanted:?}");
        }
        for wanted in [
            ByteRange::Whole,
            ByteRange::From(0),
            ByteRange::Bounded(0, 0),
            ByteRange::Last(5),
        ] {
            assert_eq!(wanted.of(0), 0..0, "{wanted:?}");
        }
    }
}
