//! Receives videos, validates and cleans them, and stores them with their covers in the bucket. The sweeper
//! deletes blobs that no video refers to.
pub(crate) mod blob_key;
pub(crate) mod body;
pub(crate) mod picture;
pub(crate) mod pieces;
pub(crate) mod spool;
pub mod sweeper;
pub(crate) mod video;

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use model::id::UserId;
use model::video::BlobRef;
use raft::clock::Clock;
use storage::blob::Blobs;

use self::picture::Pictures;
use self::spool::Spool;
use crate::http::error::{ApiError, Code};
use crate::limits::fair_share::{Pool, Share};
use crate::limits::queue::{QueueTimer, UPLOADS};
use crate::options::{InvalidSetting, UploadOptions};
use crate::seam::Random;

/// The parts of the node that uploads need.
pub(crate) struct UploadParts {
    /// The cluster's id, with which its blob keys begin.
    pub(crate) cluster: String,
    pub(crate) blobs: Arc<dyn Blobs>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) random: Arc<dyn Random>,
    /// Returns whether the spool's disk has enough free space.
    pub(crate) room: Arc<dyn Fn() -> bool + Send + Sync>,
    pub(crate) pictures: Arc<Pictures>,
}

/// The state that all uploads share.
pub(crate) struct Uploads {
    parts: UploadParts,
    pub(crate) spool: Spool,
    by_client: Pool<IpAddr>,
    by_user: Pool<UserId>,
    wait: Duration,
    /// Bytes on this disk of senders without a valid token.
    unproven: Pool<IpAddr>,
}

impl Uploads {
    pub(crate) fn new(
        options: &UploadOptions,
        spool: &Path,
        parts: UploadParts,
    ) -> Result<Self, InvalidSetting> {
        Ok(Self {
            parts,
            spool: Spool::open(spool).map_err(|error| InvalidSetting {
                name: "spool",
                why: format!("{}: {error}", spool.display()),
            })?,
            by_client: Pool::new(options.parallel_max as u64),
            by_user: Pool::new(options.parallel_max as u64),
            wait: Duration::from_millis(options.wait_ms),
            unproven: Pool::new(options.unproven_bytes_max),
        })
    }

    /// Waits until this client may upload.
    pub(crate) async fn enter(&self, client: Option<IpAddr>) -> Result<Share<IpAddr>, ApiError> {
        let _waiting = QueueTimer::start(UPLOADS);
        let place = self.by_client.slot_within(client, self.wait).await;
        place.ok_or_else(|| ApiError::after(Code::Overloaded, self.wait).by(UPLOADS))
    }

    /// Re-encodes an uploaded image as an avatar, and stores it in the bucket, next to the covers.
    pub(crate) async fn store_avatar(&self, image: &[u8]) -> Result<BlobRef, ApiError> {
        if !(self.parts.room)() {
            return Err(Code::DiskLow.into());
        }
        let (input, output) = (self.spool.scratch()?, self.spool.scratch()?);
        tokio::fs::write(&input, image).await?;
        let avatar = self.parts.pictures.make_avatar(&input, &output).await?;
        video::put(self, &avatar, Duration::ZERO).await
    }

    /// Waits until this user may upload, from any address.
    pub(crate) async fn enter_as(&self, user: UserId) -> Result<Share<UserId>, ApiError> {
        let _waiting = QueueTimer::start(UPLOADS);
        let place = self.by_user.slot_within(Some(user), self.wait).await;
        place.ok_or_else(|| ApiError::after(Code::Overloaded, self.wait).by(UPLOADS))
    }
}
