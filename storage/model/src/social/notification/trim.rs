//! Which notifications a full inbox keeps.
//!
//! Categories take turns, so that a flood of one cannot remove the others. Within a category, the unread group with
//! the most actors and the one with the most actors for its age take turns. Size alone would never admit a rising
//! video among older large groups, and rate alone would remove yesterday's best news for today's single likes.
use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::{KEPT, Kind, Notification, STORED_MAX, Summary, Topic, query};
use crate::engine::key::{self, Newest};
use crate::engine::read::Read;
use crate::engine::slot;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::UserId;

/// Unread notifications get this many turns for each turn of those that are read.
const UNREAD_TURNS: usize = 4;

/// A notification, and whether it is read. Lists of these have the latest first.
type Stored = (Notification, bool);

/// Reduces the inbox of `user` to [`KEPT`] if a new notification of this `kind` has overfilled it.
pub(super) fn if_full(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    kind: Kind,
    summary: &mut Summary,
) -> Result<(), Fault> {
    if summary.count <= capacity(user, kind, *summary) {
        return Ok(());
    }
    let all = query::stored(&tx.db, user)?;
    let order = match tx.has_v0_14() {
        true => by_importance(&tx.db, &all, tx.totals.sequence)?,
        false => by_age(&all),
    };
    for &index in order.iter().skip(KEPT) {
        remove(tx, user, &all[index]);
        summary.trimmed = summary.trimmed.max(all[index].0.sequence);
    }
    summary.count = KEPT as u64;
    Ok(())
}

/// Removes the notifications and the settings of a deleted user.
pub(crate) fn forget_user(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Fault> {
    let key = key::NotificationSummary { user };
    if tx.db.has(&key)? {
        for stored in query::stored(&tx.db, user)? {
            remove(tx, user, &stored);
        }
        tx.db.delete(&key);
    }
    Ok(())
}

/// The inboxes of an author's subscribers fill together. Each overflows early by its own amount once, so that their
/// trimming is spread over many videos from then on.
fn capacity(user: UserId, kind: Kind, summary: Summary) -> u64 {
    if kind != Kind::Post || summary.trimmed > 0 {
        return STORED_MAX;
    }
    STORED_MAX - slot::fnv1a(&user.0.to_le_bytes()) % (STORED_MAX + 1 - KEPT as u64)
}

fn remove(tx: &mut Transaction<'_, impl View>, user: UserId, (group, is_read): &Stored) {
    if *is_read {
        let id = Newest(group.id);
        tx.db.delete(&key::ReadNotification { user, id });
    } else {
        tx.db.delete(&group.topic.key(user));
    }
}

/// The rule below level 15: kinds take turns, each with its latest notification.
fn by_age(all: &[Stored]) -> Vec<usize> {
    let kinds = Vec::from_iter(all.iter().map(|(it, _)| it.topic.kind as u64));
    let places = places(&kinds, |index| index);
    sorted(all.len(), |index| places[index])
}

/// Returns the indexes of `all`, the most important first. `now` is the current sequence number.
fn by_importance(view: &impl View, all: &[Stored], now: u64) -> Result<Vec<usize>, Fault> {
    let size = |(group, is_read): &Stored, others: u64| match is_read {
        true => 0,
        false => (group.actors.len() as u64 + others).max(1),
    };
    let mut sizes = Vec::from_iter(all.iter().map(|it| size(it, it.0.others)));
    let order = by_size_and_rate(all, &sizes, now);
    // The size of a large group of likes costs a read, and matters only if one of them must go.
    let is_counted = |index: &usize| all[*index].0.counted_likes.is_some();
    if !order.iter().skip(KEPT).any(is_counted) {
        return Ok(order);
    }
    for index in order.into_iter().filter(is_counted) {
        sizes[index] = size(&all[index], query::others(view, &all[index].0)?);
    }
    Ok(by_size_and_rate(all, &sizes, now))
}

/// `sizes` are the numbers of actors, and zero for what is read.
fn by_size_and_rate(all: &[Stored], sizes: &[u64], now: u64) -> Vec<usize> {
    let categories = Vec::from_iter(all.iter().map(|(it, _)| category(it.topic)));
    let by_size = places(&categories, |index| Reverse(sizes[index]));
    let by_rate = places(&categories, |index| {
        let age = now.saturating_sub(all[index].0.id) + 1;
        Reverse((u128::from(sizes[index]) << 64) / u128::from(age))
    });
    let merged = places(&categories, |index| {
        (2 * by_size[index]).min(2 * by_rate[index] + 1)
    });
    // It stays for `query::last_read`.
    let last_read = all.iter().position(|(_, is_read)| *is_read);
    sorted(all.len(), |index| match all[index] {
        _ if Some(index) == last_read => 0,
        (_, true) => UNREAD_TURNS * merged[index],
        (_, false) => merged[index],
    })
}

/// Mentions in videos, which include remixes, are rarer than those in comments, as are hidden remixes among uploads.
fn category(topic: Topic) -> u64 {
    let has_variants = matches!(topic.kind, Kind::Mention | Kind::Upload);
    2 * topic.kind as u64 + u64::from(has_variants && topic.detail != 0)
}

/// Returns for each index how many of its category precede it in the order of `key`.
fn places<K: Ord>(categories: &[u64], key: impl Fn(usize) -> K) -> Vec<usize> {
    let mut taken = BTreeMap::new();
    let mut places = vec![0; categories.len()];
    for index in sorted(categories.len(), key) {
        let count = taken.entry(categories[index]).or_insert(0);
        places[index] = *count;
        *count += 1;
    }
    places
}

/// Returns the indexes below `length` in the order of `key`. Equal ones keep their order.
fn sorted<K: Ord>(length: usize, key: impl Fn(usize) -> K) -> Vec<usize> {
    let mut indexes = Vec::from_iter(0..length);
    indexes.sort_by_cached_key(|index| key(*index));
    indexes
}
