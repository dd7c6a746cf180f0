//! Copies the availability of remixes to their records, in bounded steps.
//!
//! The visibility rule does not wait for a review to hide a remix. A review removes it from the feed, the indexes, the
//! counters, the CDN and other servers, and returns it there. It also passes on the labels of its sources.
use serde::{Deserialize, Serialize};

use super::is_available;
use super::labels::follow_sources;
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key::{self, Key as _};
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault};
use crate::id::{UserId, VideoId};
use crate::page::next_keys;
use crate::privacy::visibility::{Labels, Standing, UserState};
use crate::social::notification::{self, Kind};
use crate::{moderation, video};

/// The maximum number of remixes that one step visits.
pub const REVIEW_MAX: u32 = 200;
/// The number of remixes that the command which queues a review visits itself.
const FIRST_STEP: usize = 50;

/// Continues the queued reviews for at most `limit` remixes, which is clamped to 1 to [`REVIEW_MAX`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReviewRemixes {
    pub limit: u32,
}

/// Which remixes a review visits.
#[derive(Clone, Copy)]
enum Scope {
    Site,
    Source(VideoId),
    /// Those of all videos by this user.
    SourceAuthor(UserId),
    /// Those of the first user's videos that the second has made.
    Pair(UserId, UserId),
}

impl Scope {
    fn key(self) -> key::QueuedRemixReview {
        let (source, source_author, author) = match self {
            Self::Site => (VideoId(0), UserId(0), UserId(0)),
            Self::Source(source) => (source, UserId(0), UserId(0)),
            Self::SourceAuthor(user) => (VideoId(0), user, UserId(0)),
            Self::Pair(source_author, author) => (VideoId(0), source_author, author),
        };
        key::QueuedRemixReview {
            source,
            source_author,
            author,
        }
    }

    fn of(key: &key::QueuedRemixReview) -> Self {
        match (key.source, key.source_author, key.author) {
            (VideoId(0), UserId(0), _) => Self::Site,
            (VideoId(0), user, UserId(0)) => Self::SourceAuthor(user),
            (VideoId(0), source_author, author) => Self::Pair(source_author, author),
            (source, ..) => Self::Source(source),
        }
    }

    /// Returns the reviews that `event` makes necessary.
    fn of_event(event: &Event) -> [Option<Self>; 2] {
        let is_public = |it: Standing| it.state == UserState::Active && !it.privacy.is_private;
        match *event {
            Event::VideoAccessChanged { video, old, new }
                if old.is_published() != new.is_published() || old.labels != new.labels =>
            {
                [Some(Self::Source(video)), None]
            }
            Event::StandingChanged { user, old, new } if is_public(old) != is_public(new) => {
                [Some(Self::SourceAuthor(user)), None]
            }
            Event::BarrierChanged { user, other } => {
                [Some(Self::Pair(user, other)), Some(Self::Pair(other, user))]
            }
            _ => [None, None],
        }
    }

    /// Returns the prefix of the keys that list its remixes.
    fn prefix(self) -> Vec<u8> {
        match self {
            Self::Site => key::RemixOfAuthor::prefix(()),
            Self::Source(source) => key::RemixOf::prefix(source),
            Self::SourceAuthor(user) => key::RemixOfAuthor::prefix(user),
            Self::Pair(source_author, author) => {
                key::RemixOfAuthor::prefix((source_author, author))
            }
        }
    }

    /// Returns the next remixes; see [`next_keys`].
    fn next_remixes(
        self,
        view: &impl View,
        from: &mut Vec<u8>,
        budget: &mut usize,
    ) -> Result<Vec<VideoId>, Fault> {
        let keys: Vec<key::RemixOfAuthor> = match self {
            Self::Source(source) => {
                let keys = next_keys::<key::RemixOf>(view, source, from, budget)?;
                // Oldest first, so that a chain returns in one pass.
                return Ok(keys.iter().rev().map(|it| it.remix.0).collect());
            }
            Self::Site => next_keys(view, (), from, budget)?,
            Self::SourceAuthor(user) => next_keys(view, user, from, budget)?,
            Self::Pair(one, other) => next_keys(view, (one, other), from, budget)?,
        };
        Ok(keys.iter().map(|it| it.remix).collect())
    }
}

/// Returns whether [`ReviewRemixes`] has work to do.
pub fn is_due(view: &impl View) -> Result<bool, Fault> {
    let first = view.list::<key::QueuedRemixReview>((), None).next();
    Ok(first.transpose()?.is_some())
}

/// Queues a review of all remixes, if there are any. A restore needs this, because it does not [`follow_events`].
pub(crate) fn enqueue_site(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    enqueue(tx, Scope::Site).map(drop)
}

/// Queues a review of the remixes of a video.
pub(super) fn enqueue_source(
    tx: &mut Transaction<'_, impl View>,
    source: VideoId,
) -> Result<(), Fault> {
    enqueue(tx, Scope::Source(source)).map(drop)
}

/// Queues a review of the remixes of a user's videos.
pub(crate) fn enqueue_author(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
) -> Result<(), Fault> {
    enqueue(tx, Scope::SourceAuthor(user)).map(drop)
}

/// Queues the reviews that the running command makes necessary, and does their first step. Older reviews do not delay
/// that.
pub(crate) fn follow_events(tx: &mut Transaction<'_, impl View>) -> Result<(), Error> {
    let mut budget = FIRST_STEP;
    let mut seen = 0;
    // A step adds events, because a remix that it changes may be a source itself.
    while let Some(event) = tx.events.get(seen) {
        seen += 1;
        let scopes = Scope::of_event(event);
        if let Event::VideoAccessChanged { video, old, new } = *event
            && old.is_source_unavailable
            && !new.is_source_unavailable
        {
            moderation::check_returned(tx, video)?;
        }
        for scope in scopes.into_iter().flatten() {
            if enqueue(tx, scope)? && budget > 0 {
                step(tx, scope, &mut budget)?;
            }
        }
    }
    Ok(())
}

/// Queues a review, unless it has no remixes, and returns whether it did. An unfinished one starts again.
fn enqueue(tx: &mut Transaction<'_, impl View>, scope: Scope) -> Result<bool, Fault> {
    let prefix = scope.prefix();
    let first = tx.db.scan(&prefix, &[]).next().transpose()?;
    if first.is_some() {
        tx.db.put(&scope.key(), &Vec::new());
    }
    Ok(first.is_some())
}

/// Continues a queued review as far as `budget` allows, which must not be 0.
fn step(
    tx: &mut Transaction<'_, impl View>,
    scope: Scope,
    budget: &mut usize,
) -> Result<(), Fault> {
    let key = scope.key();
    let mut from = tx.db.read(&key)?.unwrap_or_default();
    let remixes = scope.next_remixes(&tx.db, &mut from, budget)?;
    match from.is_empty() {
        true => tx.db.delete(&key),
        false => tx.db.put(&key, &from),
    }
    for remix in remixes {
        let is_changed = update(tx, remix)?;
        // Another review may have hidden its remixes for a block that has ended before this visit.
        if matches!(scope, Scope::Pair(..)) && !is_changed {
            enqueue(tx, Scope::Source(remix))?;
        }
    }
    Ok(())
}

/// Gives a remix that is not deleted the availability and the labels of its sources. Returns whether it has thereby
/// become available or unavailable. Its author is notified of the latter.
pub(crate) fn update(tx: &mut Transaction<'_, impl View>, video: VideoId) -> Result<bool, Fault> {
    let mut record = video::named(&tx.db, video)?;
    let mut labels = Labels::default();
    for source in record.remix_sources() {
        labels = labels.union(video::named(&tx.db, source.video)?.access.labels);
    }
    let old = record.access;
    let mut new = old;
    new.is_source_unavailable = !is_available(&tx.db, &record)?;
    new.labels = follow_sources(tx, video, &mut record, labels);
    video::set_access(tx, video, &mut record, new)?;
    tx.emit(Event::RemixReviewed { video });
    if tx.has_v0_14() && new.is_source_unavailable && !old.is_source_unavailable {
        notification::add(tx, record.author, Kind::Upload.about(Some(video), 0), None)?;
    }
    Ok(old.is_source_unavailable != new.is_source_unavailable)
}

impl ReviewRemixes {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let limit = self.limit.clamp(1, REVIEW_MAX) as usize;
        let queued = tx.db.list::<key::QueuedRemixReview>((), None).take(limit);
        let scopes = queued.map(|entry| entry.map(|(key, _)| Scope::of(&key)));
        let scopes = scopes.collect::<Result<Vec<_>, _>>()?;
        for &scope in &scopes {
            // Equal shares, so that a review that keeps starting again does not stop the others.
            step(tx, scope, &mut (limit / scopes.len()))?;
        }
        Ok(Reply::Done)
    }
}
