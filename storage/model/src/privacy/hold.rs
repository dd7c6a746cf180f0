//! Legal holds, and the hidden copies that they keep.
//!
//! No rule makes a copy. After each command, the keys that it wrote are compared with their earlier values, and
//! `rules.rs` selects what a held user has lost. Only the operator reads the copies. They take no number from a counter
//! that clients see, and cause no event or rejection, so nobody else can notice them.
//!
//! A hold also keeps its user's [replaced files](crate::video::replaced), and stops [purges](super::purge).
pub mod listing;
mod rules;

use std::fmt;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use self::rules::Rule;
use crate::engine::event::Event;
use crate::engine::key::{self, KeyPart as _, Row};
use crate::engine::overlay::Earlier;
use crate::engine::read::Read;
use crate::engine::record::Record;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{SLOT_BITS, UserId, VideoId};
use crate::privacy::purge::{self, Part, PurgeId};
use crate::time::Timestamp;

/// A Bloom filter of the users under legal hold, with one bit for each. It is empty below level 15.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldFilter(pub u64);

/// A record as it was before a command changed or removed it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kept {
    /// The stored form of the record's key.
    pub key: Vec<u8>,
    /// The stored form of its value. Secrets, counters and long parts that were not lost are blank.
    pub value: Vec<u8>,
    /// The command removed the key, rather than changing its value.
    pub is_removed: bool,
    /// Who sent the command. `None`: an operator, a background job or a restore.
    pub actor: Option<UserId>,
}

/// Collects the copies for one command.
struct Keeper<'a, V> {
    earlier: &'a Earlier<'a, V>,
    actor: Option<UserId>,
    held: HoldFilter,
    copies: Vec<(UserId, Kept)>,
}

/// A key that existed before the command, and has another value now, or none.
struct Change<'a> {
    key: &'a [u8],
    old: Vec<u8>,
    new: Option<Vec<u8>>,
}

impl HoldFilter {
    /// Builds the filter by reading all holds.
    pub(crate) fn of(view: &impl View) -> Result<Self, Fault> {
        let mut holds = view.list::<key::LegalHold>((), None);
        let bits = holds.try_fold(0, |bits, entry| entry.map(|it| bits | Self::bit(it.0.user)));
        bits.map(Self)
    }

    pub(crate) fn is_empty(self) -> bool {
        self.0 == 0
    }

    fn may_contain(self, user: UserId) -> bool {
        self.0 & Self::bit(user) != 0
    }

    fn bit(user: UserId) -> u64 {
        1 << ((user.0 >> SLOT_BITS) % u64::from(u64::BITS))
    }
}

impl Kept {
    /// Returns the last part of the copy's key. The same loss gets the same key in every state of a history, so a
    /// restore can merge the copies of two states.
    #[must_use]
    pub fn tag(&self) -> u64 {
        let digest = Sha256::new()
            .chain_update(&self.key)
            .chain_update(&self.value)
            .finalize();
        let bytes = digest.iter().take(size_of::<u64>());
        bytes.fold(0, |tag, byte| tag << 8 | u64::from(*byte))
    }

    /// Returns the value as text; `None` if the key or the value is corrupt.
    #[must_use]
    pub fn describe_value(&self) -> Option<String> {
        let row = key::row(&self.key)?;
        (row.describe)(&self.key).and_then(|_| (row.describe_value)(&self.value))
    }
}

impl fmt::Debug for Kept {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.is_removed {
            "removed"
        } else {
            "changed"
        };
        let key = key::describe(&self.key);
        let value = self.describe_value();
        let value = value.as_deref().unwrap_or("(corrupt)");
        write!(f, "{verb} by {:?}: {key} = {value}", self.actor)
    }
}

/// Returns whether the purge of the copies of `user` is unfinished.
pub fn is_purge_queued(view: &impl View, user: UserId) -> Result<bool, Fault> {
    view.has(&PurgeId::of_user(Part::Kept, user).key())
}

/// Places a hold on `user`. An existing one keeps its time.
pub(crate) fn place(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Fault> {
    let since = tx.db.read(&key::LegalHold { user })?;
    if tx.has_v0_14() {
        tx.totals.held.0 |= HoldFilter::bit(user);
    }
    tx.db
        .put(&key::LegalHold { user }, &since.unwrap_or(tx.now));
    tx.emit(Event::LegalHoldChanged { user });
    Ok(())
}

/// Ends the hold on `user`, who must have one, and queues the purge of its copies.
pub(crate) fn release(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Fault> {
    tx.db.delete(&key::LegalHold { user });
    tx.emit(Event::LegalHoldChanged { user });
    if tx.has_v0_14() {
        tx.totals.held = HoldFilter::of(&tx.db)?;
        purge::enqueue(tx, PurgeId::of_user(Part::Kept, user))?;
    }
    Ok(())
}

/// Stores what the running command has taken from held users, under the log time `time`. It reads nothing on a site
/// without holds.
#[inline]
pub(crate) fn follow_writes(
    tx: &mut Transaction<'_, impl View>,
    time: Timestamp,
) -> Result<(), Fault> {
    if tx.totals.held.is_empty() || !may_concern_hold(tx) {
        return Ok(());
    }
    for (user, copy) in copies(tx)? {
        let tag = copy.tag();
        tx.db.put(&key::KeptCopy { user, time, tag }, &copy);
    }
    Ok(())
}

/// Returns false if the written keys alone show that no held user has lost anything, as for most likes and follows.
fn may_concern_hold<V: View>(tx: &Transaction<'_, V>) -> bool {
    tx.db.written().any(|key| {
        key::row(key).is_some_and(|row| match rules::of::<V>(row) {
            Rule::Ignored => false,
            Rule::Owned(_) => {
                first_id(row, key, "UserId").is_none_or(|id| tx.totals.held.may_contain(UserId(id)))
            }
            Rule::Shared(_) => true,
        })
    })
}

/// Returns the first part of `key`, if it is an id of the type `kind`.
fn first_id(row: &Row, key: &[u8], kind: &str) -> Option<u64> {
    row.parts.first().filter(|(_, first)| *first == kind)?;
    u64::read(&mut &key[row.tag.len()..])
}

#[inline(never)]
fn copies(tx: &Transaction<'_, impl View>) -> Result<Vec<(UserId, Kept)>, Fault> {
    let earlier = tx.db.earlier();
    let mut keeper = Keeper {
        earlier: &earlier,
        actor: tx.sender(&earlier)?,
        held: tx.totals.held,
        copies: Vec::new(),
    };
    for key in earlier.written() {
        let Some(row) = key::row(key) else { continue };
        match rules::of(row) {
            Rule::Ignored => {}
            Rule::Owned(select) => {
                if let Some(user) = keeper.owner(row, key)?
                    && keeper.is_held(user)?
                    && let Some(change) = keeper.change(&tx.db, key)?
                    && let Some(value) = select(&change)?
                {
                    keeper.copies.push((user, change.copy(value, keeper.actor)));
                }
            }
            Rule::Shared(keep) => {
                if let Some(change) = keeper.change(&tx.db, key)? {
                    keep(&mut keeper, &change)?;
                }
            }
        }
    }
    Ok(keeper.copies)
}

impl<V: View> Keeper<'_, V> {
    /// Keeps `value` as the earlier value of the changed key, for those of `users` who are held.
    fn keep(
        &mut self,
        users: impl IntoIterator<Item = UserId>,
        change: &Change<'_>,
        value: &impl Record,
    ) -> Result<(), Fault> {
        for user in users {
            if self.is_held(user)? {
                self.copies
                    .push((user, change.copy(value.encode(), self.actor)));
            }
        }
        Ok(())
    }

    fn is_held(&self, user: UserId) -> Result<bool, Fault> {
        Ok(self.held.may_contain(user) && self.earlier.read(&key::LegalHold { user })?.is_some())
    }

    /// Returns the user that the first part of `key` names, or the author of the video that it names.
    fn owner(&self, row: &Row, key: &[u8]) -> Result<Option<UserId>, Fault> {
        let Some(video) = first_id(row, key, "VideoId").map(VideoId) else {
            return Ok(first_id(row, key, "UserId").map(UserId));
        };
        let record = self.earlier.read(&key::VideoById { video })?;
        Ok(record.map(|it| it.author))
    }

    fn change<'k>(&self, now: &impl View, key: &'k [u8]) -> Result<Option<Change<'k>>, Fault> {
        let Some(old) = self.earlier.get(key)? else {
            return Ok(None);
        };
        let new = now.get(key)?;
        Ok((new.as_ref() != Some(&old)).then_some(Change { key, old, new }))
    }
}

impl Change<'_> {
    /// Returns the old and the new value.
    fn decode<T: Record>(&self) -> Result<(T, Option<T>), Fault> {
        let new = self.new.as_deref().map(T::decode).transpose()?;
        Ok((T::decode(&self.old)?, new))
    }

    fn copy(&self, value: Vec<u8>, actor: Option<UserId>) -> Kept {
        Kept {
            key: self.key.to_vec(),
            value,
            is_removed: self.new.is_none(),
            actor,
        }
    }
}
