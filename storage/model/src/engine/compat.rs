//! Commands and formats of release 0.9.0. Its logs and backups contain them, so they must keep their effect
//! until [`crate::engine::level::OLDEST`] rises. Then their rows in [`crate::engine::command`] become [`Retired`].
use serde::{Deserialize, Serialize};

use crate::cluster::bucket;
use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::id::VideoId;
use crate::video::media::{self, Properties, Status};
use crate::video::{self, BlobRef, EditVideo};

/// Reserves the tag of a command that no supported release proposes. It has no values, so decoding it fails.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Retired {}

/// An [`EditVideo`] that changes only the title.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EditTitle {
    pub video: VideoId,
    pub title: Option<String>,
}

/// Advances a cursor that only 0.9.0 reads by 1,000 videos.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountVideos {}

/// Sets a flag that only 0.9.0 reads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimBucket {}

/// A [`media::Rendition`] without fragments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rendition {
    pub file: BlobRef,
    pub width: u32,
    pub height: u32,
}

/// [`media::Media`] in versions 2 and 3 of a video's record.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Media(Properties, Status, Vec<Rendition>);

impl From<Rendition> for media::Rendition {
    fn from(
        Rendition {
            file,
            width,
            height,
        }: Rendition,
    ) -> Self {
        Self {
            file,
            width,
            height,
            fragments: None,
        }
    }
}

impl From<media::Rendition> for Rendition {
    fn from(
        media::Rendition {
            file,
            width,
            height,
            ..
        }: media::Rendition,
    ) -> Self {
        Self {
            file,
            width,
            height,
        }
    }
}

impl From<Media> for media::Media {
    fn from(Media(original, status, renditions): Media) -> Self {
        Self {
            renditions: renditions.into_iter().map(Into::into).collect(),
            ..Self::new(original, status)
        }
    }
}

impl From<media::Media> for Media {
    fn from(new: media::Media) -> Self {
        Self(
            new.original,
            new.status,
            new.renditions.into_iter().map(Into::into).collect(),
        )
    }
}

impl EditTitle {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        EditVideo::title(self.video, self.title).apply(tx)
    }
}

impl CountVideos {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let after = tx.db.read(&key::VideosCounted {})?.unwrap_or(VideoId(0));
        let last = video::records(&tx.db, after).nth(999).transpose()?;
        let last = last.map_or(VideoId(u64::MAX), |(video, _)| video);
        tx.db.put(&key::VideosCounted {}, &last);
        Ok(Reply::Done)
    }
}

impl ClaimBucket {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let mut bucket = bucket::known(&tx.db)?;
        bucket.is_claimed = true;
        tx.db.put(&key::BucketKnown {}, &bucket);
        Ok(Reply::Done)
    }
}
