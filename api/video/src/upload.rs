//! Receives videos, validates and cleans them, and stores them with their covers in the bucket. The sweeper
//! deletes blobs that no video refers to.
pub(crate) mod blob_key;
pub mod body;
pub mod edit;
pub mod picture;
pub mod piece_cache;
pub mod pieces;
pub(crate) mod spool;
mod subtitles;
pub mod sweeper;
pub mod video;

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use api_common::http::error::{ApiError, Code};
use api_common::limits::fair_share::{Pool, Share};
use api_common::limits::queue::{QueueTimer, UPLOADS};
use api_common::options::{InvalidSetting, UploadOptions};
use api_common::runtime::{BlockingExecutor, Random};
use model::id::UserId;
use model::video::BlobRef;
use raft::clock::Clock;
use storage::blob::Blobs;
use tokio::sync::watch;

use self::picture::Pictures;
use self::piece_cache::PieceCache;
use self::spool::Spool;

/// The disk space that uploads may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UploadSpace {
    /// Free bytes beyond the node's reserves. At 0, all uploads are rejected.
    pub spare_bytes: u64,
    /// Uploads will stop soon, or have stopped.
    pub is_short: bool,
}

impl UploadSpace {
    /// For a node without a real disk.
    pub const UNLIMITED: Self = Self {
        spare_bytes: u64::MAX,
        is_short: false,
    };
}

/// The parts of the node that uploads need.
pub struct UploadParts {
    /// The cluster's id, with which its blob keys begin.
    pub cluster: String,
    pub blobs: Arc<dyn Blobs>,
    pub blocking: Arc<dyn BlockingExecutor>,
    pub clock: Arc<dyn Clock>,
    pub random: Arc<dyn Random>,
    pub space: Arc<dyn Fn() -> UploadSpace + Send + Sync>,
    pub pictures: Arc<Pictures>,
}

/// The state that all uploads share.
pub struct Uploads {
    pub(crate) parts: UploadParts,
    pub(crate) spool: Spool,
    pub(crate) piece_cache: PieceCache,
    /// Whether this node works on media jobs.
    pub transcodes: AtomicBool,
    /// Wakes the workers for media jobs after a video was published.
    pub published: watch::Sender<()>,
    by_client: Pool<IpAddr>,
    by_user: Pool<UserId>,
    wait: Duration,
    /// Bytes on this disk of senders without a valid token.
    unproven: Pool<IpAddr>,
}

impl Uploads {
    pub fn new(
        options: &UploadOptions,
        spool: &Path,
        parts: UploadParts,
    ) -> Result<Self, InvalidSetting> {
        Ok(Self {
            piece_cache: PieceCache::new(Arc::clone(&parts.blocking)),
            parts,
            spool: Spool::open(spool).map_err(|error| InvalidSetting {
                name: "spool",
                reason: format!("{}: {error}", spool.display()),
            })?,
            transcodes: false.into(),
            published: watch::Sender::default(),
            by_client: Pool::new(options.parallel_max as u64),
            by_user: Pool::new(options.parallel_max as u64),
            wait: Duration::from_millis(options.wait_ms),
            unproven: Pool::new(options.unproven_bytes_max),
        })
    }

    /// Fails with [`Code::DiskLow`] unless `bytes` more fit on this node's disk.
    pub(crate) fn check_space(&self, bytes: u64) -> Result<(), ApiError> {
        let fits = || (self.parts.space)().spare_bytes > bytes;
        if fits() {
            return Ok(());
        }
        self.piece_cache.remove("");
        fits().then_some(()).ok_or_else(|| Code::DiskLow.into())
    }

    /// Checks that a video of `length` bytes can be published after `piece_bytes` more of resumable uploads are stored.
    /// Publishing needs two copies at a time.
    pub fn check_space_for_video(&self, length: u64, piece_bytes: u64) -> Result<(), ApiError> {
        let pieces = self.parts.blobs.on_disk().map_or(0, |_| piece_bytes);
        self.check_space(length.saturating_mul(2).saturating_add(pieces))
    }

    /// Records on a local disk that `blob` was published, so that no sweep deletes it even if the state loses that.
    pub async fn confirm(&self, blob: &BlobRef) {
        if let Some(disk) = self.parts.blobs.on_disk()
            && let Err(error) = disk.confirm(&blob.key).await
        {
            tracing::warn!(%error, "a new file is left for the sweeper to confirm");
        }
    }

    /// Waits until this client may upload.
    pub async fn enter(&self, client: Option<IpAddr>) -> Result<Share<IpAddr>, ApiError> {
        let _waiting = QueueTimer::start(UPLOADS);
        let place = self.by_client.slot_within(client, self.wait).await;
        place.ok_or_else(|| ApiError::after(Code::Overloaded, self.wait).by(UPLOADS))
    }

    /// Stores an avatar from [`Self::square`] in the bucket, next to the covers.
    pub async fn store_avatar(&self, avatar: &picture::Cover) -> Result<BlobRef, ApiError> {
        video::put(self, avatar, Duration::ZERO).await
    }

    /// Re-encodes an image as an avatar, or as an icon that is at most `icon_side` pixels wide.
    pub async fn square(
        &self,
        image: &[u8],
        icon_side: Option<u64>,
    ) -> Result<picture::Cover, ApiError> {
        self.check_space(image.len() as u64)?;
        let input = self.spool.scratch()?;
        let output = self.spool.scratch()?;
        tokio::fs::write(&input, image).await?;
        self.parts
            .pictures
            .make_avatar(&input, &output, icon_side)
            .await
    }

    /// Waits until this user may upload, from any address.
    pub async fn enter_as(&self, user: UserId) -> Result<Share<UserId>, ApiError> {
        let _waiting = QueueTimer::start(UPLOADS);
        let place = self.by_user.slot_within(Some(user), self.wait).await;
        place.ok_or_else(|| ApiError::after(Code::Overloaded, self.wait).by(UPLOADS))
    }
}
