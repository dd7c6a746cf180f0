//! Published videos and their authors' lists.
pub mod consent;
pub mod dates;
pub mod details;
mod edit;
pub mod feed;
pub mod following;
pub mod import;
pub mod job;
pub mod ladder;
pub mod media;
pub mod original;
pub mod pin;
pub mod popular;
mod publish;
pub mod recall;
pub mod remake;
pub mod remix;
pub mod replaced;
pub mod schedule;
pub mod statistics;
pub mod upload;
pub mod viewing;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::account::user::{self, Profile};
use crate::engine::event::Event;
use crate::engine::key::{self, Key as _, Newest};
use crate::engine::read::{MultiGet, Read};
use crate::engine::record;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::{UserId, VideoId};
use crate::moderation;
use crate::page::Page;
use crate::page::filter::{Filter, Rule, Subject};
use crate::privacy::Sharing;
use crate::privacy::visibility::{self, Access, Context, Labels, VideoRef, VideoState, Viewpoint};
use crate::social::marks;
use crate::social::notification;
use crate::time::Timestamp;
use crate::video::dates::Origin;
use crate::video::media::{Media, Need, Properties, Status, Trim};
use crate::video::remix::{NewRemix, RemixItem};
use crate::video::schedule::{PublishAt, Schedule};

/// A file in the bucket, stored before any command names it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlobRef {
    /// The key in the bucket, made by the entry node and written once.
    pub key: String,
    pub bytes: u64,
    pub sha256: [u8; 32],
    /// The type that the content was recognised as, e.g. `video/mp4`.
    pub content_type: String,
}

/// The actor publishes a cleaned file, and queues the jobs that it needs. The title is already trimmed and checked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Publish {
    pub title: String,
    pub video: BlobRef,
    pub cover: BlobRef,
    pub properties: Properties,
    /// The cover is a placeholder, which a job should replace.
    pub needs_cover: bool,
    pub sharing: Sharing,
    pub labels: Labels,
    /// The complete resumable upload that the file was made from. A repeat then gets the first reply.
    #[serde(skip)]
    pub upload: Option<u64>,
    /// The file was examined by the rules of level 11. Otherwise the following fields are ignored.
    #[serde(skip)]
    pub is_current: bool,
    /// A trimmed file is [`Need::Withheld`].
    #[serde(skip)]
    pub trim: Trim,
    #[serde(skip)]
    pub details: details::Changes,
    /// From the file's subtitle tracks, already cut to `trim`. Fewer than [`details::TRACKS_MAX`].
    #[serde(skip)]
    pub captions: Vec<details::Captions>,
    /// If the actor has a video with this key, the reply names that one, and nothing is published.
    #[serde(skip)]
    pub import: Option<import::Source>,
    /// The video is private until then, and `sharing` has its later audience.
    #[serde(skip)]
    pub publish_at: Option<Timestamp>,
    /// The file is then [`Need::Withheld`], and `cover` is a placeholder.
    #[serde(skip)]
    pub remix: Option<NewRemix>,
}

/// The author edits a video. `None` leaves a field unchanged. The title is already validated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EditVideo {
    pub video: VideoId,
    pub title: Option<String>,
    pub sharing: Sharing,
    /// Labels to add. Only a moderator can remove one.
    pub labels: Labels,
    #[serde(skip)]
    pub details: Option<details::Changes>,
    /// With a time, `sharing` has the later audience. An audience without a time ends the schedule.
    #[serde(skip)]
    pub publish_at: Option<PublishAt>,
    /// See [`media::ChooseCover`].
    #[serde(skip)]
    pub cover_ms: Option<u64>,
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
    pub view_count: u64,
    pub guest_play_count: u64,
    pub remix_count: u64,
    pub is_favorite: bool,
    /// See [`Viewpoint::is_followed`].
    pub is_viewer_followed: bool,
    /// `None` until the file has been cleaned.
    pub media: Option<Media>,
    pub access: Access,
    pub origin: Origin,
    pub schedule: Option<Schedule>,
    /// `None` unless it contains another video.
    pub remix: Option<Box<RemixItem>>,
}

impl VideoItem {
    /// Returns whether guests may fetch its files. If not, their URLs must be signed.
    #[must_use]
    pub fn has_public_media(&self) -> bool {
        let access = consent::restrict(self.access, self.media.as_ref());
        Viewpoint::default().sees_video(&access, &self.author.standing, Context::Media)
    }

    /// Returns whether a list shows it in `context` to `viewer`, for whom it was read.
    pub(crate) fn is_visible(
        &self,
        viewer: Option<UserId>,
        context: Context,
        has_link: bool,
    ) -> bool {
        let from = Viewpoint {
            has_link,
            is_followed: self.is_viewer_followed,
            ..self.author.viewpoint(viewer)
        };
        let is_unavailable = self.media.as_ref().is_some_and(Media::is_unavailable);
        let access = consent::restrict(self.access, self.media.as_ref());
        from.sees_video(&access, &self.author.standing, context)
            && !(is_unavailable && matches!(context, Context::Feed(_)))
            && !self.remix.as_ref().is_some_and(|it| it.shows_blocked)
    }

    /// Returns the best file that plays everywhere, or the uploaded one if there is none.
    #[must_use]
    pub fn playable(&self) -> &BlobRef {
        media::playable(&self.video, self.media.as_ref())
    }

    /// Returns whether [`Self::playable`] has been cleaned of private metadata, and no parts that an editor has
    /// hidden were found in it.
    #[must_use]
    pub fn has_clean_file(&self) -> bool {
        self.media.as_ref().is_some_and(|media| {
            let is_upload_clean = matches!(
                media.original.need,
                Need::Nothing | Need::Smaller | Need::Playable
            );
            is_upload_clean || !media.renditions.is_empty()
        })
    }

    #[must_use]
    pub fn status(&self) -> &Status {
        self.media.as_ref().map_or(&Status::Ready, |it| &it.status)
    }
}

/// Returns a video as `viewer` sees it; `None` if it is missing or hidden.
pub fn item(
    view: &impl View,
    viewer: Option<UserId>,
    video: impl Into<VideoRef>,
) -> Result<Option<VideoItem>, Fault> {
    let video = video.into();
    if visibility::video(view, viewer, video, Context::Direct)?.is_none() {
        return Ok(None);
    }
    Ok(named_items(view, viewer, &[video.id])?.pop())
}

/// Returns the videos of `author` that `viewer` may see, newest first; `None` if the user is missing or hidden.
///
/// `after` is a sort key, or the id of one of these videos.
pub fn published_by(
    view: &impl View,
    viewer: Option<UserId>,
    author: UserId,
    after: Option<u64>,
    limit: usize,
) -> Result<Option<Page<VideoItem>>, Fault> {
    user::list_of(view, viewer, author, Viewpoint::lists_user, || {
        let follows = |follower| {
            view.has(&key::Follows {
                follower,
                followee: author,
            })
        };
        let rule = Rule::Videos {
            context: Context::List,
            may_follow: viewer.map_or(Ok(false), follows)?,
        };
        let filter = Filter::new(viewer, rule, limit);
        if dates::is_indexed(view, author)? {
            let videos = dates::scan(view, filter, author, after)?;
            return page(view, viewer, Context::List, videos, limit);
        }
        let after = after.map(|id| key::PublishedBy {
            author,
            video: Newest(VideoId(id)),
        });
        let listed = filter.scan(view, author, after, |key, ()| Subject::Video(key.video.0));
        let videos = listed.map(|entry| entry.map(|(key, ())| (key.video.0.0, key.video.0)));
        page(view, viewer, Context::List, videos, limit)
    })
}

/// Returns the blobs of a video: video and cover.
pub fn blobs(view: &impl View, id: VideoId) -> Result<Option<(BlobRef, BlobRef)>, Fault> {
    let record = view.read(&key::VideoById { video: id })?;
    Ok(record.map(|record| (record.video, record.cover)))
}

/// Returns the record of a video.
pub fn record(view: &impl View, video: VideoId) -> Result<Option<record::Video>, Fault> {
    view.read(&key::VideoById { video })
}

/// Returns the record of a video that another record names. A missing one is a fault.
pub(crate) fn named(view: &impl View, id: VideoId) -> Result<record::Video, Fault> {
    record(view, id)?.ok_or_else(|| Fault(format!("video {id} is named but not stored")))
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

/// Returns a page of those `videos`, each with its sort key, that `viewer` may see in `context`.
pub(crate) fn page(
    view: &impl View,
    viewer: Option<UserId>,
    context: Context,
    videos: impl Iterator<Item = Result<(u64, VideoId), Fault>>,
    limit: usize,
) -> Result<Page<VideoItem>, Fault> {
    Page::collect(videos, limit, |ids| {
        let mut items = named_items(view, viewer, &ids)?;
        items.retain(|it| it.is_visible(viewer, context, false));
        Ok(items)
    })
}

/// Returns the videos `ids`, in the same order, including hidden ones. Other records name them: a missing one is a fault.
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
    let mut items = Vec::with_capacity(ids.len());
    for (((&id, record), counts), is_favorite) in rows {
        let counts = counts.unwrap_or_default();
        let is_viewer_followed = visibility::is_followed(view, viewer, &record)?;
        let access = remix::current_access(view, &record)?;
        let remix = remix::item(view, viewer, &record)?;
        items.push(VideoItem {
            id,
            author: profiles[&record.author].clone(),
            title: record.title,
            video: record.video,
            cover: record.cover,
            published: record.published,
            favorite_count: counts.favorite_count,
            comment_count: counts.comment_count,
            view_count: counts.view_count,
            guest_play_count: counts.guest_play_count,
            remix_count: counts.remix_count,
            is_favorite,
            is_viewer_followed,
            media: record.media,
            access,
            origin: record.origin,
            schedule: record.schedule,
            remix,
        });
    }
    Ok(items)
}

/// Returns the record of a video of the actor.
pub(crate) fn own(tx: &Transaction<'_, impl View>, id: VideoId) -> Result<record::Video, Error> {
    let actor = tx.actor()?;
    let record = tx.visible_video(actor, id, Context::Direct)?;
    if record.author != actor {
        return Err(Rejection::NotTheAuthor.into());
    }
    Ok(record)
}

/// Changes the audience, state or labels of the stored video `record`, with its list entries, its author's
/// `work_count` and its sources' `remix_count`. A deleted video must not be changed again.
pub(crate) fn set_access(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &mut record::Video,
    new: Access,
) -> Result<(), Fault> {
    let old = std::mem::replace(&mut record.access, new);
    if old == new {
        return Ok(());
    }
    if old.is_published() != new.is_published() {
        dates::set_in_feed(tx, video, record, new.is_published())?;
        feed::raise_revision(tx)?;
    }
    if new.state == VideoState::Deleted {
        dates::unlist(tx, video, record)?;
        schedule::set(tx, video, record, None);
        pin::remove(tx, record.author, video)?;
        remix::unlink(tx, video, record);
    }
    tx.db.put(&key::VideoById { video }, record);
    moderation::track(tx, video, record)?;
    // A takedown of only the post lifts this bar again. One that a restore repeats needs it.
    if tx.has_v0_11() && new.state == VideoState::TakenDown && old.state != new.state {
        moderation::bar::impose(tx, video, record)?;
    }
    tx.emit(Event::VideoAccessChanged { video, old, new });
    // Not for a new audience: with edits of the title, that would be spam without a quota.
    if old.state == VideoState::Held && new.state == VideoState::Live {
        notification::shown(tx, video, record)?;
    }
    Ok(())
}
