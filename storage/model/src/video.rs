//! Published videos and their authors' lists.
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::bucket;
use crate::command::Reply;
use crate::error::{Error, Fault, Rejection};
use crate::event::Event;
use crate::id::{UserId, VideoId};
use crate::key::{self, Key as _, Newest};
use crate::marks;
use crate::media::{self, Media, Status};
use crate::read::{MultiGet, Read};
use crate::record;
use crate::slot;
use crate::time::Timestamp;
use crate::transaction::{RuleResult, Transaction, up};
use crate::user::{self, Profile};
use crate::view::View;

/// A file in the bucket, stored before any command names it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlobRef {
    /// The key in the bucket, made by the entry node and written once.
    pub key: String,
    pub bytes: u64,
    pub sha256: [u8; 32],
    /// The type that the content was recognised as, e.g. `video/mp4`.
    pub content_type: String,
}

/// The actor publishes a video. The title is already trimmed and checked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Publish {
    pub title: String,
    pub video: BlobRef,
    pub cover: BlobRef,
}

/// The author edits a video. `None` leaves a field unchanged. The title is already validated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EditVideo {
    pub video: VideoId,
    pub title: Option<String>,
}

/// A video as one viewer sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VideoItem {
    pub id: VideoId,
    pub author: Profile,
    pub title: String,
    pub video: BlobRef,
    pub cover: BlobRef,
    pub published: Timestamp,
    pub favorite_count: u64,
    pub comment_count: u64,
    pub is_favorite: bool,
    /// `None` until the file has been cleaned.
    pub media: Option<Media>,
}

impl VideoItem {
    /// Returns the best file that plays everywhere, or the uploaded one if there is none.
    #[must_use]
    pub fn playable(&self) -> &BlobRef {
        media::playable(&self.video, self.media.as_ref())
    }

    #[must_use]
    pub fn status(&self) -> &Status {
        self.media.as_ref().map_or(&Status::Ready, |it| &it.status)
    }
}

/// Returns the video `id` as `viewer` sees it.
///
/// # Errors
/// [`Fault`] when this machine could not read its state.
pub fn item(
    view: &impl View,
    viewer: Option<UserId>,
    id: VideoId,
) -> Result<Option<VideoItem>, Fault> {
    if !exists(view, id)? {
        return Ok(None);
    }
    Ok(named_items(view, viewer, &[id])?.pop())
}

/// Returns what `author` published, newest first; `None` when there is no such user.
///
/// `after` is the last video of the page before; `limit` is at least 1.
///
/// # Errors
/// [`Fault`] when this machine could not read its state.
pub fn published_by(
    view: &impl View,
    viewer: Option<UserId>,
    author: UserId,
    after: Option<VideoId>,
    limit: usize,
) -> Result<Option<Vec<VideoItem>>, Fault> {
    if !user::exists(view, author)? {
        return Ok(None);
    }
    let after = after.map(|video| key::PublishedBy {
        author,
        video: Newest(video),
    });
    let listed = view.list(author, after.as_ref()).take(limit);
    let videos = listed.map(|entry| entry.map(|(key, ())| key.video.0));
    let videos = videos.collect::<Result<Vec<_>, _>>()?;
    named_items(view, viewer, &videos).map(Some)
}

/// Returns the blobs of a video: video and cover.
///
/// # Errors
/// [`Fault`] when this machine could not read its state.
pub fn blobs(view: &impl View, id: VideoId) -> Result<Option<(BlobRef, BlobRef)>, Fault> {
    let record = view.read(&key::VideoById { video: id })?;
    Ok(record.map(|record| (record.video, record.cover)))
}

/// Returns the record of a video.
///
/// # Errors
/// [`Fault`] if the state cannot be read.
pub fn record(view: &impl View, video: VideoId) -> Result<Option<record::Video>, Fault> {
    view.read(&key::VideoById { video })
}

/// Returns the records of the videos after `after`, in the order of publication.
pub fn records(
    view: &impl View,
    after: VideoId,
) -> impl Iterator<Item = Result<(VideoId, record::Video), Fault>> {
    let from = key::VideoById::prefix(after.0.saturating_add(1));
    let listed = view.list_from::<key::VideoById>((), from);
    listed.map(|entry| entry.map(|(key, record)| (key.video, record)))
}

pub(crate) fn exists(view: &impl View, video: VideoId) -> Result<bool, Fault> {
    view.has(&key::VideoById { video })
}

/// Returns the videos `ids`, in the same order. Other records name them: a missing one is a fault.
///
/// It needs a few rounds of reads for any number of videos: one for the videos, one for the
/// authors, and the viewer's likes and follows.
pub(crate) fn named_items(
    view: &impl View,
    viewer: Option<UserId>,
    ids: &[VideoId],
) -> Result<Vec<VideoItem>, Fault> {
    let mut reads = MultiGet::default();
    let records = reads.add(ids.iter().map(|&video| key::VideoById { video }));
    let counts = reads.add(ids.iter().map(|&video| key::VideoCount { video }));
    let mut fetched = reads.fetch(view)?;
    let named = ids.iter().zip(fetched.take(records)?).map(|(id, record)| {
        record.ok_or_else(|| Fault(format!("video {id} is named but not stored")))
    });
    let records = named.collect::<Result<Vec<_>, _>>()?;
    let counts = fetched.take(counts)?;
    let likes = match viewer {
        Some(viewer) => marks::likes(view, viewer, ids)?,
        None => vec![false; ids.len()],
    };

    let authors: BTreeSet<_> = records.iter().map(|record| record.author).collect();
    let authors: Vec<_> = authors.into_iter().collect();
    let profiles = user::named_profiles(view, viewer, &authors)?;
    let profiles: BTreeMap<_, _> = authors.into_iter().zip(profiles).collect();
    let rows = ids.iter().zip(records).zip(counts).zip(likes);
    Ok(rows
        .map(|(((&id, record), counts), is_favorite)| {
            let counts = counts.unwrap_or_default();
            VideoItem {
                id,
                author: profiles[&record.author].clone(),
                title: record.title,
                video: record.video,
                cover: record.cover,
                published: record.published,
                favorite_count: counts.favorite_count,
                comment_count: counts.comment_count,
                is_favorite,
                media: record.media,
            }
        })
        .collect())
}

impl Publish {
    pub(crate) fn apply(self, at: &mut Transaction<'_, impl View>) -> RuleResult {
        let (video, published) = self.insert(at, None)?;
        Ok(Reply::Published { video, published })
    }

    /// Stores the video. Returns its id and publish time.
    pub(crate) fn insert(
        self,
        at: &mut Transaction<'_, impl View>,
        media: Option<Media>,
    ) -> Result<(VideoId, Timestamp), Error> {
        let author = at.actor()?;
        for blob in [&self.video, &self.cover] {
            bucket::check_unreferenced(&at.db, &blob.key)?;
        }

        let published = Timestamp(at.stamp.0.max(at.totals.newest.0.saturating_add(1)));
        at.totals.newest = published;
        let video = VideoId(at.next_id(|totals| &mut totals.videos, slot::of_id(author.0))?);
        at.db.put(
            &key::UsedBlob {
                key: self.video.key.clone(),
            },
            &video,
        );
        at.db.put(
            &key::UsedBlob {
                key: self.cover.key.clone(),
            },
            &video,
        );
        at.db.put(
            &key::PublishedBy {
                author,
                video: Newest(video),
            },
            &(),
        );
        at.db.put(
            &key::Feed {
                published: Newest(published),
            },
            &video,
        );
        let Self {
            title,
            video: bytes,
            cover,
        } = self;
        let record = record::Video {
            author,
            title,
            video: bytes,
            cover,
            published,
            media,
        };
        at.db.put(&key::VideoById { video }, &record);
        at.emit(Event::VideoPublished { video, author });
        at.count_user(author, |counts| up(&mut counts.work_count))?;
        Ok((video, published))
    }
}

impl EditVideo {
    pub(crate) fn apply(self, at: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self { video, title } = self;
        let actor = at.actor()?;
        let key = key::VideoById { video };
        let mut record = at.db.read(&key)?.ok_or(Rejection::VideoNotFound)?;
        if record.author != actor {
            return Err(Rejection::NotTheAuthor.into());
        }

        if let Some(title) = title {
            record.title = title;
            at.db.put(&key, &record);
            at.emit(Event::VideoEdited { video });
        }
        Ok(Reply::Done)
    }
}
