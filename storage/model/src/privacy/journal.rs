//! The journal of deletions, takedowns, suspensions and legal holds, of their reversals, of cleared histories, of
//! withdrawals from other servers, and of the closing of the site.
//!
//! It is copied to the backup location, and a restore repeats the entries after its target. It contains ids
//! only, and is kept permanently. Most entries derive from the events of commands.
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use crate::account::{quota, user};
use crate::cluster::access;
use crate::engine::event::Event;
use crate::engine::key::{self, Newest};
use crate::engine::overlay::{Changes, Overlay};
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::{Error, Fault};
use crate::id::{CommentId, MessageId, SLOT_BITS, UserId, VideoId};
use crate::privacy::visibility::{Access, Standing, UserState, VideoState};
use crate::privacy::{deletion, hold};
use crate::social::{comment, message};
use crate::time::Timestamp;
use crate::{federation, moderation, video};

/// One entry. Its JSON form is the format of the journal's files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JournalEntry {
    /// Counts from 1, without gaps.
    pub number: u64,
    /// Log time.
    pub time: Timestamp,
    pub change: Change,
}

/// The order of variants is a stored format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Video {
        video: VideoId,
        state: VideoState,
    },
    User {
        user: UserId,
        state: UserState,
    },
    CommentDeleted {
        video: VideoId,
        comment: CommentId,
    },
    LegalHold {
        user: UserId,
        is_held: bool,
    },
    HistoryCleared {
        user: UserId,
    },
    MessageDeleted {
        from: UserId,
        to: UserId,
        message: MessageId,
    },
    Bar {
        video: VideoId,
        is_barred: bool,
    },
    /// The user has left federation.
    OptedOut {
        user: UserId,
    },
    /// Other servers were asked to delete the video, at this sequence number, for a cause without an entry of its own.
    Withdrawn {
        video: VideoId,
        sequence: u64,
    },
    /// The user no longer wants to be searchable on other servers.
    SearchEnded {
        user: UserId,
    },
    /// The site became members-only, or public again. A restore repeats only the former.
    SiteAccess {
        is_closed: bool,
    },
}

/// How many ids of each kind a state has assigned. In all histories that continue it, these ids mean the same objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignedIds {
    users: u64,
    videos: u64,
    comments: u64,
    messages: u64,
    /// Numbers the remote accounts.
    sequence: u64,
}

impl AssignedIds {
    pub fn of(view: &impl View) -> Result<Self, Fault> {
        let totals = view.read(&key::Watermarks {})?.unwrap_or_default();
        Ok(Self {
            users: totals.users,
            videos: totals.videos,
            comments: totals.comments,
            messages: totals.messages,
            sequence: totals.sequence,
        })
    }

    /// Returns whether the object of `change` has one of these ids.
    #[must_use]
    pub fn cover(self, change: Change) -> bool {
        let (id, count) = match change {
            Change::Video { video, .. }
            | Change::Bar { video, .. }
            | Change::Withdrawn { video, .. } => (video.0, self.videos),
            Change::User { user, .. }
            | Change::LegalHold { user, .. }
            | Change::HistoryCleared { user }
            | Change::OptedOut { user }
            | Change::SearchEnded { user } => match user.is_remote() {
                true => (user.0 - UserId::FIRST_REMOTE.0, self.sequence),
                false => (user.0, self.users),
            },
            Change::CommentDeleted { comment, .. } => (comment.0, self.comments),
            Change::MessageDeleted { message, .. } => (message.0, self.messages),
            Change::SiteAccess { .. } => return true,
        };
        id >> SLOT_BITS <= count
    }
}

/// Returns the number of entries.
pub fn length(view: &impl View) -> Result<u64, Fault> {
    let latest = view.list::<key::Journal>((), None).next().transpose()?;
    Ok(latest.map_or(0, |(_, entry)| entry.number))
}

/// Returns the entries with these numbers, in order.
///
/// # Errors
/// [`Fault`] if one is missing, or the state cannot be read.
pub fn entries(view: &impl View, numbers: RangeInclusive<u64>) -> Result<Vec<JournalEntry>, Fault> {
    let found = view.read_many(numbers.map(key_of))?.into_iter();
    let found: Option<_> = found.collect();
    found.ok_or_else(|| Fault("an entry of the journal is missing".to_owned()))
}

/// Returns whether `entry` belongs to the history of `view`.
pub fn contains(view: &impl View, entry: &JournalEntry) -> Result<bool, Fault> {
    Ok(view.read(&key_of(entry.number))?.as_ref() == Some(entry))
}

/// Returns the changes that apply `entries` to a restored state. Objects that it lacks are skipped. This is not
/// a log command: it runs before the first node of the new cluster starts.
pub fn repeat(view: &impl View, entries: &[JournalEntry]) -> Result<Changes, Fault> {
    let totals = view.read(&key::Watermarks {})?.unwrap_or_default();
    let stamp = totals.stamped;
    let mut tx = Transaction::new(Overlay::new(view), totals, stamp, None);
    federation::review::enqueue_site(&mut tx)?;
    video::remix::review::enqueue_site(&mut tx)?;
    let mut entries = entries.to_vec();
    let last_access = entries.iter().rfind(|it| it.change.is_access()).copied();
    entries.retain(|it| !it.change.is_access() || Some(*it) == last_access);
    let repeated = entries.iter().try_for_each(|entry| {
        tx.db.set_savepoint();
        entry.change.apply(&mut tx)?;
        record(&mut tx)?;
        quota::follow_events(&mut tx)?;
        hold::follow_writes(&mut tx, entry.time)?;
        tx.events.clear();
        Ok(())
    });
    match repeated {
        Ok(()) => Ok(tx.commit(&mut Vec::new()).into_changes()),
        Err(Error::Fault(fault)) => Err(fault),
        Err(Error::Rejected(reason)) => {
            Err(Fault(format!("the journal cannot be applied: {reason}")))
        }
    }
}

/// Appends the entries for the events of the running command.
pub(crate) fn record(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    let mut changes = Vec::new();
    for event in &tx.events {
        changes.extend(Change::of(&tx.db, event)?);
    }
    if changes.is_empty() {
        return Ok(());
    }
    append(tx, changes)
}

pub(crate) fn append(
    tx: &mut Transaction<'_, impl View>,
    changes: Vec<Change>,
) -> Result<(), Fault> {
    for (change, number) in changes.into_iter().zip(length(&tx.db)? + 1..) {
        let entry = JournalEntry {
            number,
            time: tx.now,
            change,
        };
        tx.db.put(&key_of(number), &entry);
    }
    Ok(())
}

fn key_of(number: u64) -> key::Journal {
    let number = Newest(number);
    key::Journal { number }
}

impl Change {
    /// Returns whether it deletes an account, a video, a comment or a message.
    #[must_use]
    pub fn is_deletion(self) -> bool {
        match self {
            Self::Video { state, .. } => state == VideoState::Deleted,
            Self::User { state, .. } => state == UserState::Deleted,
            Self::CommentDeleted { .. } | Self::MessageDeleted { .. } => true,
            Self::LegalHold { .. }
            | Self::HistoryCleared { .. }
            | Self::Bar { .. }
            | Self::OptedOut { .. }
            | Self::SearchEnded { .. }
            | Self::SiteAccess { .. }
            | Self::Withdrawn { .. } => false,
        }
    }

    /// Returns whether it closes or opens the site.
    #[must_use]
    pub fn is_access(self) -> bool {
        matches!(self, Self::SiteAccess { .. })
    }

    fn of(view: &impl View, event: &Event) -> Result<Option<Self>, Fault> {
        Ok(match *event {
            Event::VideoAccessChanged { video, old, new } if old.state != new.state => {
                let state = new.state;
                let is_review = |it| matches!(it, VideoState::Live | VideoState::Held);
                (!is_review(old.state) || !is_review(state)).then_some(Self::Video { video, state })
            }
            Event::StandingChanged { user, old, new } if old.state != new.state => {
                let state = new.state;
                Some(Self::User { user, state })
            }
            // The entry of a deleted video covers its comments.
            Event::CommentDeleted { video, comment } => video::record(view, video)?
                .filter(|it| it.access.state != VideoState::Deleted)
                .map(|_| Self::CommentDeleted { video, comment }),
            Event::MessageDeleted { message, from, to } => {
                Some(Self::MessageDeleted { from, to, message })
            }
            Event::HistoryCleared { user } => Some(Self::HistoryCleared { user }),
            Event::BarChanged { video } => {
                let is_barred = view.has(&key::BarOf { video })?;
                Some(Self::Bar { video, is_barred })
            }
            Event::LegalHoldChanged { user } => {
                let is_held = view.has(&key::LegalHold { user })?;
                Some(Self::LegalHold { user, is_held })
            }
            _ => None,
        })
    }

    fn apply(self, tx: &mut Transaction<'_, impl View>) -> Result<(), Error> {
        match self {
            Self::Video { video, state } => match video::record(&tx.db, video)? {
                Some(_) if state == VideoState::Deleted => {
                    deletion::delete_video(tx, video)?;
                }
                Some(mut record) if record.access.state != VideoState::Deleted => {
                    let access = Access {
                        state,
                        ..record.access
                    };
                    video::set_access(tx, video, &mut record, access)?;
                }
                _ => {}
            },
            Self::User { user, state } => match tx.db.read(&key::UserById { user })? {
                Some(_) if state == UserState::Deleted => {
                    deletion::delete_account(tx, user)?;
                }
                Some(record) if record.standing.state != UserState::Deleted => {
                    let standing = Standing {
                        state,
                        ..record.standing
                    };
                    user::set_standing(tx, user, standing)?;
                }
                _ => {}
            },
            Self::SiteAccess { is_closed: true } => access::close_restored(tx)?,
            Self::SiteAccess { is_closed: false } => {}
            Self::OptedOut { user } => federation::member::opt_out(tx, user)?,
            Self::SearchEnded { user } => federation::member::end_search(tx, user)?,
            Self::Withdrawn { video, sequence } => {
                if tx.db.has(&key::VideoById { video })? {
                    tx.db.put(&key::WithdrawnVideo { video }, &sequence);
                    append(tx, vec![self])?;
                }
            }
            Self::Bar { video, is_barred } => moderation::bar::repeat(tx, video, is_barred)?,
            Self::CommentDeleted { video, comment } => {
                comment::delete(tx, video, comment)?;
            }
            Self::MessageDeleted { from, to, message } => {
                message::deletion::delete(tx, from, to, message)?;
            }
            Self::HistoryCleared { user } => {
                let record = tx.db.read(&key::UserById { user })?;
                let is_live = record.is_some_and(|it| it.standing.state != UserState::Deleted);
                if is_live {
                    video::viewing::clear(tx, user)?;
                }
            }
            Self::LegalHold { user, is_held } => {
                let key = key::LegalHold { user };
                if tx.db.has(&key::UserById { user })? && tx.db.has(&key)? != is_held {
                    if is_held {
                        hold::place(tx, user)?;
                    } else {
                        moderation::release_hold(tx, user)?;
                    }
                }
            }
        }
        Ok(())
    }
}
