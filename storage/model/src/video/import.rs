//! Videos that their author brings from another site. They keep their dates, and cause no notifications.
//!
//! [`crate::cluster::import`] is unrelated: there, an operator imports a whole database.
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::account::quota::Daily;
use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::record::Video;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{UserId, VideoId};
use crate::time::Timestamp;
use crate::video::dates::{self, Origin};
use crate::video::{self, feed};

/// A more recent import is near the top of the feed, so it counts as an upload.
const RECENT_MS: u64 = 7 * 24 * 60 * 60 * 1000;

/// Identifies an imported video at its source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    /// Chosen by the client. It is unique among the author's videos that are not deleted.
    pub key: String,
    /// The original date. An absent or future one means the time of arrival.
    pub created: Option<Timestamp>,
}

/// Returns the quota against which a new video counts at the log time `now`.
#[must_use]
pub fn quota(source: Option<&Source>, now: Timestamp) -> Daily {
    match source.and_then(|it| it.created) {
        Some(created) if now.0.saturating_sub(created.0) > RECENT_MS => Daily::Imports,
        _ => Daily::Uploads,
    }
}

/// Returns whether `video` exists and was imported by its author.
pub fn is_import(view: &impl View, video: VideoId) -> Result<bool, Fault> {
    Ok(video::record(view, video)?.is_some_and(|it| it.is_import()))
}

/// Returns the reply that names the video which `author` has imported under this key, if any.
pub fn earlier(view: &impl View, author: UserId, key: &str) -> Result<Option<Reply>, Fault> {
    let Some(video) = view.read(&index_key(author, key))? else {
        return Ok(None);
    };
    let published = video::named(view, video)?.published;
    Ok(Some(Reply::Published { video, published }))
}

/// The client's key may be a file name. It is hashed, because the storage engine copies keys into its own metadata.
pub(crate) fn index_key(author: UserId, key: &str) -> key::ImportOf {
    let hash = Sha256::digest(key).into();
    key::ImportOf { author, hash }
}

impl Source {
    /// Makes a new video an import, after it is stored and before it enters the feed.
    pub(super) fn apply_to(
        self,
        tx: &mut Transaction<'_, impl View>,
        video: VideoId,
        record: &mut Video,
    ) -> Result<(), Fault> {
        let Self { key, created } = self;
        let arrived = record.published;
        tx.db.put(&index_key(record.author, &key), &video);
        record.origin = Origin::Import { key, arrived };
        dates::place(tx, video, record, created.unwrap_or(arrived).min(arrived))?;
        tx.db.put(&key::VideoById { video }, record);
        feed::raise_revision(tx)
    }
}

impl Video {
    /// Returns whether its author has imported it. This never changes.
    #[must_use]
    pub fn is_import(&self) -> bool {
        matches!(self.origin, Origin::Import { .. })
    }
}
