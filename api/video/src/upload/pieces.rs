//! The pieces of resumable uploads in the bucket, under `{cluster}/u/{user}/{upload}/{tag}`.
//!
//! They are the client's own bytes, with all private metadata. No route serves them, and no backup copies them.
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use api_common::http::error::ApiError;
use api_common::http::log_throttle::is_new_cause;
use api_common::limits::fair_share::Share;
use api_common::runtime;
use bytes::Bytes;
use futures_util::TryStreamExt as _;
use model::id::UserId;
use model::video::upload::Piece;
use sha2::{Digest as _, Sha256};
use storage::blob::buffer::Buffer;
use storage::blob::{self, ByteRange};

use crate::upload::blob_key::{self, BlobKind};
use crate::upload::{Uploads, video};

/// The folder of one upload.
pub struct Pieces<'a> {
    uploads: &'a Uploads,
    folder: String,
}

/// Returns the user and the upload that the key of a piece names.
pub(crate) fn owner(key: &str) -> Option<(UserId, u64)> {
    let mut numbers = key.rsplit('/').skip(1).map(|part| part.parse().ok());
    let upload = numbers.next()??;
    Some((UserId(numbers.next()??), upload))
}

/// Deletes the pieces of a published upload. Does not wait for a bucket; holding `slot` bounds the number of tasks.
pub async fn remove_published(
    uploads: &Arc<Uploads>,
    user: UserId,
    upload: u64,
    slot: Share<IpAddr>,
) {
    let shared = Arc::clone(uploads);
    let removal = async move {
        Pieces::of(&shared, user, upload).remove_all().await;
        drop(slot);
    };
    if uploads.parts.blobs.on_disk().is_some() {
        // The next upload may need the space.
        removal.await;
    } else {
        tokio::spawn(removal);
    }
}

impl<'a> Pieces<'a> {
    pub fn of(uploads: &'a Uploads, user: UserId, upload: u64) -> Self {
        let all = blob_key::folder(&uploads.parts.cluster, BlobKind::Piece);
        let folder = format!("{all}{user}/{upload}/");
        Self { uploads, folder }
    }

    /// Stores a new piece. While the bucket is unavailable, retries for `bucket_wait`.
    pub async fn put(&self, bytes: Bytes, bucket_wait: Duration) -> Result<Piece, ApiError> {
        if self.uploads.parts.blobs.on_disk().is_some() {
            self.uploads.check_space(bytes.len() as u64)?;
        }
        let piece = Piece {
            tag: u64::from_be_bytes(runtime::random(&*self.uploads.parts.random)),
            bytes: bytes.len() as u64,
            checksum: checksum(&bytes),
        };
        let key = self.key(piece);
        let kind = "application/octet-stream";
        video::put_bytes(self.uploads, &key, kind, bytes.clone(), bucket_wait).await?;
        let Uploads {
            parts,
            spool,
            piece_cache,
            ..
        } = self.uploads;
        if parts.blobs.on_disk().is_none() {
            piece_cache.insert(spool, (parts.space)(), key, bytes).await;
        }
        Ok(piece)
    }

    /// Returns the bytes of a piece; `None` if it is missing or corrupt.
    pub async fn get(&self, piece: Piece) -> Result<Option<Bytes>, ApiError> {
        let key = self.key(piece);
        let copy = self.uploads.piece_cache.get(&key).await;
        if let Some(bytes) = copy.filter(|bytes| checksum(bytes) == piece.checksum) {
            return Ok(Some(bytes));
        }
        let mut stream = match self.uploads.parts.blobs.read(&key, ByteRange::Whole).await {
            Ok(download) if download.bytes == piece.bytes => download.stream,
            Ok(_) | Err(blob::Error::NotFound { .. }) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let mut buffer = Buffer::new(usize::try_from(piece.bytes).unwrap_or(usize::MAX))?;
        while let Some(chunk) = stream.try_next().await? {
            buffer.fill(chunk);
        }
        Ok(Some(buffer.freeze()).filter(|bytes| checksum(bytes) == piece.checksum))
    }

    /// Deletes a piece that the state does not list, and never will.
    pub async fn remove(&self, piece: Piece) {
        self.uploads.piece_cache.remove(&self.key(piece));
        video::remove(&*self.uploads.parts.blobs, &self.key(piece)).await;
    }

    /// Deletes the pieces of an upload that has ended. What cannot be deleted now is swept later.
    pub async fn remove_all(&self) {
        self.uploads.piece_cache.remove(&self.folder);
        let blobs = &self.uploads.parts.blobs;

        let delete = |(key, _): (String, u64)| async move { blobs.delete(&key).await };
        let deleted = blobs.list(&self.folder).try_for_each_concurrent(8, delete);
        if let Err(error) = deleted.await
            && is_new_cause("pieces that are not needed")
        {
            tracing::warn!(%error, "cannot delete the pieces of an upload: leaving them to the sweeper");
        }
    }

    fn key(&self, piece: Piece) -> String {
        format!("{}{:016x}", self.folder, piece.tag)
    }
}

fn checksum(bytes: &[u8]) -> u64 {
    let [a, b, c, d, e, f, g, h, ..]: [u8; 32] = Sha256::digest(bytes).into();
    u64::from_be_bytes([a, b, c, d, e, f, g, h])
}
