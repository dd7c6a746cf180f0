//! Publish times, and the lists that they order.
//!
//! Times are unique within the feed, and among the videos of one author. A profile is ordered by id until one of its
//! videos is imported, published by a schedule, or moved to a free time. From then on it has an index by time
//! (`DatedBy`), so an upgrade converts nothing.
use serde::{Deserialize, Serialize};

use crate::engine::key::{self, Key as _, Newest};
use crate::engine::read::Read;
use crate::engine::record::Video;
use crate::engine::slot;
use crate::engine::transaction::{Transaction, down, up};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{UserId, VideoId};
use crate::page::filter::{Filter, Subject};
use crate::time::Timestamp;
use crate::video::{self, following, import, remix};

/// Imports fill a second of the feed only up to this many videos. Clients with cursors in seconds see at most 30.
const PER_SECOND_MAX: usize = 25;
/// The number of other times that a video tries, each from a range twice as wide as the one before.
const ATTEMPTS: u64 = 30;
/// Set in a profile's sort key if that is a time and not an id.
const DATED: u64 = 1 << 63;

/// How a video got its publish time. The order of variants is a stored format: append only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    #[default]
    Upload,
    /// `key` is the [`import::Source::key`]; it is empty in a stub.
    Import { key: String, arrived: Timestamp },
    /// Its schedule has published it, at this position of the [`following`] feed.
    Released { position: u64 },
}

/// Videos with their sort keys.
pub(super) type Entries<'a> = Box<dyn Iterator<Item = Result<(u64, VideoId), Fault>> + 'a>;

impl Origin {
    #[must_use]
    pub fn import_key(&self) -> Option<&str> {
        match self {
            Self::Import { key, .. } => Some(key),
            Self::Upload | Self::Released { .. } => None,
        }
    }

    /// Returns when an imported video arrived.
    #[must_use]
    pub fn imported(&self) -> Option<Timestamp> {
        match self {
            Self::Import { arrived, .. } => Some(*arrived),
            Self::Upload | Self::Released { .. } => None,
        }
    }

    /// Returns the position of `video` in the [`following`] feed, which omits imports.
    #[must_use]
    pub fn position(&self, video: VideoId) -> Option<u64> {
        match self {
            Self::Upload => Some(following::position(video)),
            Self::Import { .. } => None,
            Self::Released { position } => Some(*position),
        }
    }
}

/// Returns whether the profile of `author` is ordered by time. If not, all its videos are [`Origin::Upload`].
pub fn is_indexed(view: &impl View, author: UserId) -> Result<bool, Fault> {
    view.has(&key::DatedCount { author })
}

/// Scans an indexed profile after a sort key, or after the video with this id.
pub(super) fn scan(
    view: &impl View,
    filter: Filter,
    author: UserId,
    after: Option<u64>,
) -> Result<Entries<'_>, Fault> {
    let after = match after {
        Some(id) if id & DATED == 0 => {
            let own = video::record(view, VideoId(id))?.filter(|it| it.author == author);
            Some(own.map_or(Timestamp(0), |it| it.published))
        }
        key => key.map(|it| Timestamp(it - DATED)),
    };
    let after = after.map(|time| entry(author, time));
    let listed = filter.scan(view, author, after, |_, video| Subject::Video(*video));
    Ok(Box::new(listed.map(|it| {
        it.map(|(key, video)| (key.published.0.0 | DATED, video))
    })))
}

/// Returns a time that is later than that of every video.
pub(crate) fn next(tx: &mut Transaction<'_, impl View>) -> Timestamp {
    tx.totals.newest = Timestamp(tx.stamp.0.max(tx.totals.newest.0.saturating_add(1)));
    tx.totals.newest
}

/// Makes a video that is not in the feed the newest. The caller stores `record`.
pub(crate) fn renew(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &mut Video,
) -> Result<(), Fault> {
    let time = next(tx);
    set(tx, video, record, time)
}

/// Adds a new video to its author's lists.
pub(super) fn list(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &Video,
) -> Result<(), Fault> {
    let author = record.author;
    tx.db.put(
        &key::PublishedBy {
            author,
            video: Newest(video),
        },
        &(),
    );
    if let Some(count) = tx.db.read(&key::DatedCount { author })? {
        tx.db.put(&entry(author, record.published), &video);
        tx.db.put(&key::DatedCount { author }, &(count + 1));
    }
    Ok(())
}

/// Removes a deleted video from its author's lists, and frees its import key.
pub(super) fn unlist(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &Video,
) -> Result<(), Fault> {
    let author = record.author;
    let video = Newest(video);
    tx.db.delete(&key::PublishedBy { author, video });
    if let Some(mut count) = tx.db.read(&key::DatedCount { author })? {
        tx.db.delete(&entry(author, record.published));
        down(&mut count)?;
        match count {
            0 => tx.db.delete(&key::DatedCount { author }),
            _ => tx.db.put(&key::DatedCount { author }, &count),
        }
    }
    match &record.origin {
        Origin::Upload => {}
        Origin::Import { key, .. } => tx.db.delete(&import::index_key(author, key)),
        Origin::Released { position } => tx.db.delete(&key::ReleasedBy {
            author,
            position: Newest(*position),
        }),
    }
    Ok(())
}

/// Adds a stored video to the feed, or removes it. If its time is taken, that changes, and the caller stores `record`.
pub(super) fn set_in_feed(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &mut Video,
    is_in_feed: bool,
) -> Result<(), Fault> {
    let key = |record: &Video| key::Feed {
        published: Newest(record.published),
    };
    if is_in_feed {
        let time = record.published;
        if tx.has_v0_11()
            && time != tx.totals.newest
            && (record.is_import() || tx.db.has(&key(record))?)
        {
            place(tx, video, record, time)?;
        }
        tx.db.put(&key(record), &video);
    } else {
        tx.db.delete(&key(record));
    }
    let step = if is_in_feed { up } else { down };
    remix::count(tx, record, step)?;
    tx.count_user(record.author, |counts| step(&mut counts.work_count))
}

/// Gives a stored video that is not in the feed the time `wanted`, or a free one nearby. The caller stores `record`.
pub(super) fn place(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &mut Video,
    wanted: Timestamp,
) -> Result<(), Fault> {
    index(tx, record.author)?;
    let newest = tx.totals.newest.0;
    let others = (0..ATTEMPTS).map(|attempt| {
        let hash = slot::fnv1a([video.0, attempt].map(u64::to_le_bytes).as_flattened());
        let offset = 1 + (hash >> 24) % (16 << attempt);
        // Later if possible, so that a date without a time of day keeps its day.
        let later = wanted.0.checked_add(offset).filter(|it| *it < newest);
        Timestamp(later.unwrap_or(wanted.0.saturating_sub(offset)))
    });
    for time in std::iter::once(wanted).chain(others) {
        let holder = tx.db.read(&entry(record.author, time))?;
        if holder.is_none_or(|it| it == video) && has_room(&tx.db, time)? {
            return set(tx, video, record, time);
        }
    }
    renew(tx, video, record)
}

/// Builds the index of an author who has a video, unless it exists. This reads each of those videos once.
pub(super) fn index(tx: &mut Transaction<'_, impl View>, author: UserId) -> Result<(), Fault> {
    if !is_indexed(&tx.db, author)? {
        let own = tx
            .db
            .list::<key::PublishedBy>(author, None)
            .collect::<Result<Vec<_>, _>>()?;
        tx.db.put(&key::DatedCount { author }, &(own.len() as u64));
        for (key, ()) in own {
            let time = video::named(&tx.db, key.video.0)?.published;
            tx.db.put(&entry(author, time), &key.video.0);
        }
    }
    Ok(())
}

pub(crate) fn entry(author: UserId, time: Timestamp) -> key::DatedBy {
    let published = Newest(time);
    key::DatedBy { author, published }
}

fn set(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &mut Video,
    time: Timestamp,
) -> Result<(), Fault> {
    let old = std::mem::replace(&mut record.published, time);
    if old != time && is_indexed(&tx.db, record.author)? {
        tx.db.delete(&entry(record.author, old));
        tx.db.put(&entry(record.author, time), &video);
    }
    Ok(())
}

/// Returns whether the feed has neither this millisecond, nor a full second around it.
fn has_room(view: &impl View, time: Timestamp) -> Result<bool, Fault> {
    let start = time.0 - time.0 % 1_000;
    let from = key::Feed::prefix(Newest(Timestamp(start.saturating_add(999))));
    for (count, listed) in (1..).zip(view.list_from::<key::Feed>((), from)) {
        let other = listed?.0.published.0;
        if other.0 < start {
            break;
        } else if other == time || count == PER_SECOND_MAX {
            return Ok(false);
        }
    }
    Ok(true)
}
