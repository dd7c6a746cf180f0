//! Uploads a blob: a small one in a single request, a large one in parts.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use object_store::path::Path;
use object_store::{MultipartUpload, ObjectStore, PutMultipartOptions, PutPayload};
use tokio::runtime::Handle;
use tokio::task::{JoinError, JoinSet};

use super::bucket::{PUT, S3Bucket, attributes};
use super::buffer::Buffer;
use super::failure::not_missing;
use super::trace_context::inherited;
use super::transport::COMPLETE_TIMEOUT;
use super::{Error, Writer};

/// The pauses between the tries to abort an upload.
const ABORT_WAITS_S: [u64; 3] = [5, 15, 45];
/// The slowest speed at which a store may copy the parts of an upload into one blob.
const COMPLETE_BYTES_PER_S_MIN: u64 = 16 << 20;

pub(super) struct BucketUpload {
    bucket: S3Bucket,
    key: String,
    path: Path,
    content_type: String,
    /// The part that is being filled. It is never empty.
    filling: Option<Buffer>,
    sent_bytes: u64,
    /// `None` before the first part is sent, and after the upload was completed or aborted.
    parts: Option<PartsInFlight>,
    /// The first error. All later calls fail with it.
    failed: Option<Error>,
}

struct PartsInFlight {
    upload: Box<dyn MultipartUpload>,
    in_flight: JoinSet<Result<(), Error>>,
}

impl BucketUpload {
    pub(super) fn new(bucket: S3Bucket, key: &str, path: Path, content_type: &str) -> Self {
        Self {
            bucket,
            key: key.into(),
            path,
            content_type: content_type.into(),
            filling: None,
            sent_bytes: 0,
            parts: None,
            failed: None,
        }
    }

    async fn take(&mut self, mut chunk: Bytes) -> Result<(), Error> {
        let part_bytes = self.bucket.config().part_bytes;
        let places = self.bucket.config().parts_in_flight;
        while !chunk.is_empty() {
            // A part is filled only when it can be sent, which saves the memory of one part.
            if let Some(parts) = &mut self.parts {
                parts.wait_until_at_most(places - 1).await?;
            }
            let part = match self.filling.take() {
                Some(part) => part,
                None => Buffer::new(part_bytes).map_err(|error| {
                    Error::unavailable(format!("cannot allocate memory for an upload: {error}"))
                })?,
            };
            let part = self.filling.insert(part);
            // Copied, since a chunk may be a small piece of a large buffer and would keep that in
            // memory.
            chunk = part.fill(chunk);
            if part.filled() == part_bytes {
                self.send().await?;
            }
        }
        Ok(())
    }

    /// Sends the filled part.
    async fn send(&mut self) -> Result<(), Error> {
        if self.parts.is_none() {
            self.parts = Some(self.begin().await?);
        }
        let Some(parts) = &mut self.parts else {
            return Ok(());
        };
        let payload = payload_of(self.filling.take());
        let bytes = payload.content_length() as u64;
        self.sent_bytes += bytes;
        let bucket = self.bucket.clone();
        let key = self.key.clone();
        let part = parts.upload.put_part(payload);
        let sending = async move { bucket.send(PUT, &key, bytes, part).await };
        parts.in_flight.spawn(inherited(sending));
        Ok(())
    }

    async fn begin(&mut self) -> Result<PartsInFlight, Error> {
        let options = PutMultipartOptions {
            attributes: attributes(&self.content_type),
            ..Default::default()
        };
        let begun = self.bucket.send(
            PUT,
            &self.key,
            0,
            self.bucket.store().put_multipart_opts(&self.path, options),
        );
        let upload = begun.await.map_err(not_missing)?;
        Ok(PartsInFlight {
            upload,
            in_flight: JoinSet::new(),
        })
    }

    async fn complete(&mut self) -> Result<(), Error> {
        if self.parts.is_none() {
            let payload = payload_of(self.filling.take());
            return self
                .bucket
                .put_payload(&self.key, &self.path, &self.content_type, payload)
                .await;
        }
        let completed = self.complete_parts().await;
        self.bucket
            .record_write(&self.key, self.sent_bytes, &completed);
        completed
    }

    async fn complete_parts(&mut self) -> Result<(), Error> {
        if self.filling.is_some() {
            self.send().await?;
        }
        let Some(parts) = &mut self.parts else {
            return Ok(());
        };
        parts.wait_until_at_most(0).await?;
        let copying = Duration::from_secs(self.sent_bytes / COMPLETE_BYTES_PER_S_MIN);
        let completed = self.bucket.send_within(
            PUT,
            &self.key,
            (
                COMPLETE_TIMEOUT.max(self.bucket.config().response_timeout) + copying,
                0,
            ),
            parts.upload.complete(),
        );
        completed.await.map_err(not_forgotten)?;
        self.parts = None;
        Ok(())
    }
}

impl PartsInFlight {
    /// Waits until at most `in_flight_max` parts are in flight.
    async fn wait_until_at_most(&mut self, in_flight_max: usize) -> Result<(), Error> {
        while self.in_flight.len() > in_flight_max {
            if let Some(part) = self.in_flight.join_next().await {
                part.map_err(broken)?.map_err(not_forgotten)?;
            }
        }
        Ok(())
    }

    async fn abort(&mut self, bucket: &S3Bucket, key: &str) -> Result<(), Error> {
        self.in_flight.shutdown().await;
        match bucket.send(PUT, key, 0, self.upload.abort()).await {
            Err(Error::NotFound { .. }) => Ok(()),
            done => done,
        }
    }

    /// Aborts the upload in a separate task. If the store does not respond, the task tries again later. Only the
    /// end is logged: while a store is down, many uploads are given up.
    fn abandon(mut self, bucket: S3Bucket, key: String) {
        let Ok(runtime) = Handle::try_current() else {
            tracing::warn!(
                key,
                "an upload was dropped outside the runtime and remains incomplete"
            );
            return;
        };
        runtime.spawn(async move {
            let mut waits = ABORT_WAITS_S.into_iter();
            let error = loop {
                let error = match self.abort(&bucket, &key).await {
                    Ok(()) => return tracing::debug!(key, "aborted an abandoned upload"),
                    Err(error) => error,
                };
                match waits.next() {
                    Some(wait_s) if matches!(error, Error::Unavailable { .. }) => {
                        tracing::debug!(key, %error, wait_s, "could not abort an abandoned upload");
                        tokio::time::sleep(Duration::from_secs(wait_s)).await;
                    }
                    Some(_) | None => break error,
                }
            };
            tracing::warn!(
                key, %error, "parts of an upload remain in the bucket until its lifecycle rule removes them"
            );
        });
    }
}

impl Writer for BucketUpload {
    fn write(&mut self, chunk: Bytes) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            if let Some(error) = &self.failed {
                return Err(error.clone());
            }
            // If the caller drops this call before its end, it is unknown how much of the chunk was sent.
            self.failed = Some(Error::unavailable("an earlier write was cancelled"));
            let taken = self.take(chunk).await;
            self.failed = taken.clone().err();
            if taken.is_err() {
                self.bucket.record_write(&self.key, self.sent_bytes, &taken);
            }
            taken
        })
    }

    fn finish(mut self: Box<Self>) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(async move {
            // If this fails, dropping `self` aborts the upload in the background. The caller need not wait
            // for that.
            match self.failed.take() {
                Some(error) => Err(error),
                None => self.complete().await,
            }
        })
    }

    fn abort(mut self: Box<Self>) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(async move {
            let Some(parts) = &mut self.parts else {
                return Ok(());
            };
            parts.abort(&self.bucket, &self.key).await?;
            self.parts = None;
            Ok(())
        })
    }
}

impl Drop for BucketUpload {
    fn drop(&mut self) {
        if let Some(parts) = self.parts.take() {
            parts.abandon(self.bucket.clone(), std::mem::take(&mut self.key));
        }
    }
}

fn payload_of(part: Option<Buffer>) -> PutPayload {
    part.map(Buffer::freeze).into_iter().collect()
}

/// Some stores keep unfinished uploads only in memory, and have forgotten them after a restart. The caller can
/// send the same bytes again.
fn not_forgotten(error: Error) -> Error {
    match error {
        Error::NotFound { .. } => Error::unavailable(
            "the upload no longer exists; some stores lose uploads when they restart",
        ),
        error => error,
    }
}

/// The task of a part panicked, or the runtime stopped it.
fn broken(error: JoinError) -> Error {
    Error::unavailable(format!("the upload of a part was aborted: {error}"))
}
