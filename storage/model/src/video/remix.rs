//! Remixes: videos that combine their author's upload with the sound or the pictures of another video, the *source*.
//!
//! The upload has only its author's part, and is always withheld. [`Task::Transcode`](super::job::Task) adds the source,
//! so the renditions are ordinary files of the remix, and the source can be taken out again.
//!
//! A remix is *available* while guests may see each of its sources, and no block separates its author from theirs. The
//! visibility rule evaluates that on each read, and a [`review`] copies the result to [`Access::is_source_unavailable`],
//! which lists, counters and federation follow.
pub(crate) mod labels;
mod removal;
pub mod review;

use serde::{Deserialize, Serialize};

pub use self::removal::{RemoveSource, SOURCE_DELETED};
pub(crate) use self::removal::{defer_removal, purge, remove_source};
use crate::account::user::{self, Profile};
use crate::engine::key::{self, Newest};
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::record::Video;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::{UserId, VideoId};
use crate::page::Page;
use crate::page::filter::{Filter, Rule, Subject};
use crate::privacy::purge::PurgeId;
use crate::privacy::visibility::{self, Access, Context, Labels, VideoRef, Viewpoint};
use crate::privacy::{block, reach};
use crate::video::media::Status;
use crate::video::{self, VideoItem, consent, details, feed};

/// The maximum number of videos that one remix contains, including the sources of its source.
pub const SOURCES_MAX: usize = 4;
/// The maximum length of the source's part in a stitch.
pub const STITCH_MS_MAX: u64 = 5_000;
/// The volume of a part that is not lowered.
pub const VOLUME_MAX: u8 = 100;

crate::named! {
    /// The order of variants is a stored format: append only.
    #[derive(Serialize, Deserialize)]
    pub enum Kind {
        Sound = "sound": "the source's sound, with your pictures",
        Duet = "duet": "side by side, with your part on the left",
        Stitch = "stitch": "up to 5 seconds of the source, and then your part",
    }
}

/// How the two parts are combined. The entry node has validated it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recipe {
    pub kind: Kind,
    /// Where the source's part begins. In a sound or a duet, this coincides with the start of the upload's trim.
    pub start_ms: u64,
    /// Where it ends, exclusive. Only a stitch has this.
    pub end_ms: Option<u64>,
    /// From 0 to [`VOLUME_MAX`]. With 0, the sound of the upload must never be published.
    pub own_volume: u8,
    pub source_volume: u8,
}

/// The part of [`video::Publish`] that makes the video a remix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewRemix {
    pub source: VideoId,
    pub recipe: Recipe,
}

/// A video that a remix contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    pub video: VideoId,
    pub author: UserId,
}

/// The part of a video's record that only a remix has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remix {
    pub recipe: Recipe,
    /// The source, followed by the sources that it had at that time. Empty after [`RemoveSource`]; only
    /// [`Recipe::own_volume`] then still applies.
    pub sources: Vec<Source>,
    /// A source was deleted, and the files that contained it were released.
    pub is_purged: bool,
    /// Its author has sent [`RemoveSource`], which waits for a report or a legal hold. It is unavailable meanwhile.
    pub awaits_removal: bool,
    /// The labels of the sources at the latest review. Only others are added, so a moderator can remove these.
    pub source_labels: Labels,
    /// Those of its labels that only a source has supplied, from level 15 on. The record's version 7 stores them.
    #[serde(skip)]
    pub inherited_labels: Labels,
}

/// A remix's relation to its source, as one viewer sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemixItem {
    pub kind: Kind,
    /// With its author's profile as guests see it. `None` if the source is hidden from the viewer.
    pub source: Option<(VideoId, Profile)>,
    /// Each source may be saved, or is by the remix's author.
    pub allows_downloads: bool,
    /// Each source allows remixes, and a further one would not exceed [`SOURCES_MAX`].
    pub allows_remixes: bool,
    /// The author of a source has [limited their reach](crate::privacy::reach).
    pub is_reach_limited: bool,
    /// See [`Remix::awaits_removal`].
    pub awaits_removal: bool,
    /// The authors of all sources, also of hidden ones.
    pub source_authors: Vec<UserId>,
    /// The viewer's lists omit it, because it is a duet or a stitch with a user whom a block hides.
    pub shows_blocked: bool,
}

impl Recipe {
    /// Returns by how much the source's part lengthens the video.
    #[must_use]
    pub fn added_ms(&self) -> u64 {
        let end_ms = self.end_ms.unwrap_or(self.start_ms);
        end_ms.saturating_sub(self.start_ms)
    }
}

impl Video {
    /// Returns the videos that this one contains, beginning with its direct source. Empty unless it is a remix.
    #[must_use]
    pub fn remix_sources(&self) -> &[Source] {
        self.remix.as_ref().map_or(&[], |it| &it.sources)
    }

    /// Returns whether this is a remix that has lost its files with the deletion of a source.
    #[must_use]
    pub fn is_purged_remix(&self) -> bool {
        self.remix.as_ref().is_some_and(|it| it.is_purged)
    }

    /// Returns the user whom this video notifies like a mention: the author of the source of a duet or a stitch.
    pub(crate) fn remixed_author(&self) -> Option<UserId> {
        let remix = self.remix.as_ref()?;
        let source = remix.sources.first()?;
        (remix.recipe.kind != Kind::Sound).then_some(source.author)
    }
}

impl Source {
    pub(crate) fn list_key(self, remix: VideoId) -> key::RemixOf {
        key::RemixOf {
            source: self.video,
            remix: Newest(remix),
        }
    }

    pub(crate) fn author_key(self, author: UserId, remix: VideoId) -> key::RemixOfAuthor {
        key::RemixOfAuthor {
            source_author: self.author,
            author,
            remix,
        }
    }
}

/// Returns the direct and indirect remixes of `source` that `viewer` may see, newest first; `None` if the source is
/// missing or hidden. Like a feed, it omits muted users and hidden labels. `after` is the id of a remix.
pub fn list(
    view: &impl View,
    viewer: Option<UserId>,
    source: VideoRef,
    after: Option<u64>,
    limit: usize,
) -> Result<Option<Page<VideoItem>>, Fault> {
    if visibility::video(view, viewer, source, Context::Direct)?.is_none() {
        return Ok(None);
    }
    let context = Context::Following(feed::hidden_labels(view, viewer)?);
    let rule = Rule::Videos {
        context,
        may_follow: viewer.is_some(),
    };
    let after = after.map(|id| key::RemixOf {
        source: source.id,
        remix: Newest(VideoId(id)),
    });
    let filter = Filter::new(viewer, rule, limit);
    let listed = filter.scan(view, source.id, after, |key, ()| {
        Subject::Video(key.remix.0)
    });
    let remixes = listed.map(|entry| entry.map(|(key, ())| (key.remix.0.0, key.remix.0)));
    video::page(view, viewer, context, remixes, limit).map(Some)
}

/// Returns the records of the videos that a remix of `source` by `author` would contain, beginning with `source`.
///
/// # Errors
/// `VideoNotFound` if one of them is hidden from `author`; otherwise `RemixNotAllowed` unless each is ready and public,
/// and allows remixes or is by `author`; otherwise `TooManySources` for more than [`SOURCES_MAX`].
pub fn check_source(
    view: &impl View,
    author: UserId,
    source: VideoId,
) -> Result<Vec<(VideoId, Video)>, Error> {
    let read = |video| {
        let record = visibility::video(view, Some(author), video, Context::Direct)?;
        Ok::<_, Error>((video, record.ok_or(Rejection::VideoNotFound)?))
    };
    let mut sources = vec![read(source)?];
    for indirect in sources[0].1.remix_sources().to_vec() {
        sources.push(read(indirect.video)?);
    }
    for (video, record) in &sources {
        let has_consent = record.author == author || details::get(view, *video)?.allows_remixes;
        // A block does not hide a video from moderators.
        let is_blocked = block::between(view, author, record.author)?.separates();
        if !has_consent || is_blocked || !is_usable(view, *video, record)? {
            return Err(Rejection::RemixNotAllowed.into());
        }
    }
    if sources.len() > SOURCES_MAX {
        return Err(Rejection::TooManySources.into());
    }
    Ok(sources)
}

/// Returns whether a video is ready and public. One that awaits an examination is not: it may still turn out to have
/// hidden parts.
fn is_usable(view: &impl View, video: VideoId, record: &Video) -> Result<bool, Fault> {
    let media = record.media.as_ref();
    Ok(
        media.is_some_and(|it| it.status == Status::Ready && !it.is_unavailable())
            && !consent::awaits_examination(view, level::V0_13, video, record)?
            && visibility::video(view, None, video, Context::Direct)?.is_some(),
    )
}

/// Checks a new remix by `author`, and returns its part of the record.
pub(super) fn admit(view: &impl View, author: UserId, new: NewRemix) -> Result<Box<Remix>, Error> {
    let mut labels = Labels::default();
    let mut sources = Vec::new();
    for (video, record) in check_source(view, author, new.source)? {
        labels = labels.union(record.access.labels);
        sources.push(Source {
            video,
            author: record.author,
        });
    }
    let remix = Remix {
        recipe: new.recipe,
        sources,
        is_purged: false,
        awaits_removal: false,
        source_labels: labels,
        inherited_labels: Labels::default(),
    };
    Ok(Box::new(remix))
}

/// Returns whether each source of `record` permits it now. It reads nothing unless `record` is a remix.
pub(crate) fn is_available(view: &impl View, record: &Video) -> Result<bool, Fault> {
    for source in record.remix_sources() {
        let stored = video::named(view, source.video)?;
        let standing = visibility::standing(view, source.author)?;
        // The sources of a source are in this list too, so only its own blocks remain to be read.
        if !Viewpoint::default().sees_video(&stored.access, &standing, Context::Direct)
            || has_block(view, &stored)?
        {
            return Ok(false);
        }
    }
    let awaits_removal = record.remix.as_ref().is_some_and(|it| it.awaits_removal);
    Ok(!awaits_removal && !has_block(view, record)?)
}

/// Returns whether a block separates the author of a video from that of one of its sources.
fn has_block(view: &impl View, record: &Video) -> Result<bool, Fault> {
    for source in record.remix_sources() {
        if block::between(view, record.author, source.author)?.separates() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the access of a video, including any withdrawal of a source that no review has recorded yet.
pub(crate) fn current_access(view: &impl View, record: &Video) -> Result<Access, Fault> {
    let mut access = record.access;
    if record.remix.is_some() && !access.is_source_unavailable {
        access.is_source_unavailable = !is_available(view, record)?;
    }
    Ok(access)
}

/// Returns what `viewer` is told about the source of `record`; `None` unless that is a remix.
pub(super) fn item(
    view: &impl View,
    viewer: Option<UserId>,
    record: &Video,
) -> Result<Option<Box<RemixItem>>, Fault> {
    let (Some(remix), [direct, ..]) = (&record.remix, record.remix_sources()) else {
        return Ok(None);
    };
    let author = match visibility::video(view, viewer, direct.video, Context::List)? {
        Some(_) => user::named_profiles(view, None, &[direct.author])?.pop(),
        None => None,
    };
    let mut allows_downloads = true;
    let mut allows_remixes = remix.sources.len() < SOURCES_MAX;
    for source in &remix.sources {
        let details = details::get(view, source.video)?;
        allows_downloads &= details.allows_downloads || source.author == record.author;
        allows_remixes &= details.allows_remixes;
    }
    Ok(Some(Box::new(RemixItem {
        kind: remix.recipe.kind,
        source: author.map(|author| (direct.video, author)),
        allows_downloads,
        allows_remixes,
        is_reach_limited: is_reach_limited(view, record)?,
        awaits_removal: remix.awaits_removal,
        source_authors: remix.sources.iter().map(|it| it.author).collect(),
        shows_blocked: shows_blocked(view, viewer, record)?,
    })))
}

/// See [`RemixItem::shows_blocked`]. It reads nothing unless `record` is a duet or a stitch by another user.
pub(crate) fn shows_blocked(
    view: &impl View,
    viewer: Option<UserId>,
    record: &Video,
) -> Result<bool, Fault> {
    if record.remixed_author().is_none() || viewer == Some(record.author) {
        return Ok(false);
    }
    for source in record.remix_sources() {
        if Viewpoint::read_relations(view, viewer, source.author, false)?.is_separated() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns whether the author of a source keeps their videos from other sites.
pub(crate) fn is_reach_limited(view: &impl View, record: &Video) -> Result<bool, Fault> {
    for source in record.remix_sources() {
        if reach::is_limited(view, source.author)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns whether `author` has made a remix of a video by `source_author`.
pub(crate) fn has_remixed(
    view: &impl View,
    author: UserId,
    source_author: UserId,
) -> Result<bool, Fault> {
    let first = view
        .list::<key::RemixOfAuthor>((source_author, author), None)
        .next();
    Ok(first.transpose()?.is_some())
}

/// Stores the keys by which the sources of a new remix find it.
pub(super) fn link(tx: &mut Transaction<'_, impl View>, video: VideoId, record: &Video) {
    for source in record.remix_sources() {
        tx.db.put(&source.list_key(video), &());
        tx.db.put(&source.author_key(record.author, video), &());
    }
}

/// Removes the keys of [`link`] and any queued [`purge`], once no withdrawal can affect the video any more.
pub(super) fn unlink(tx: &mut Transaction<'_, impl View>, video: VideoId, record: &Video) {
    if record.remix_sources().is_empty() {
        return;
    }
    for source in record.remix_sources() {
        tx.db.delete(&source.list_key(video));
        tx.db.delete(&source.author_key(record.author, video));
    }
    tx.db.delete(&PurgeId::of_remix(record.author, video).key());
}

/// Applies `step` to the `remix_count` of each source of `record`, which becomes or ceases to be published.
pub(super) fn count(
    tx: &mut Transaction<'_, impl View>,
    record: &Video,
    step: fn(&mut u64) -> Result<(), Fault>,
) -> Result<(), Fault> {
    for source in record.remix_sources() {
        tx.count_video(source.video, |counts| step(&mut counts.remix_count))?;
    }
    Ok(())
}
