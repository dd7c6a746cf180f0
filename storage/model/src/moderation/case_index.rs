//! Finds the open cases about one user, or with a report of one category, in the order of the queue.
//!
//! From level 15 on, each category has its own list of [`key::Waiting`], whose ids are the sort keys of its cases.
use std::collections::BTreeSet;

use super::case::CaseSummary;
use super::first;
use super::report::Category;
use crate::engine::key::{self, Key as _};
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::UserId;

/// Added to the sort key of an entry that is not urgent.
pub(crate) const NOT_URGENT: u64 = 1 << 62;
/// The number of the first category's list.
pub(crate) const FIRST_LIST: u64 = 16;

pub(super) type SortKeys<'a> = Box<dyn Iterator<Item = Result<u64, Fault>> + 'a>;

/// Returns the entries that an open case has in the lists of its categories.
pub(crate) fn entries(case: u64, summary: &CaseSummary) -> Vec<key::Waiting> {
    let id = sort_key(case, summary);
    let categories = summary.categories();
    Vec::from_iter(categories.map(|(category, _)| entry(category, id)))
}

/// Returns the sort keys of the matching cases, from `from` on.
pub(super) fn matching(
    view: &impl View,
    user: Option<UserId>,
    category: Option<Category>,
    from: u64,
) -> Result<SortKeys<'_>, Fault> {
    let summaries: Box<dyn Iterator<Item = _>> = match (user, category) {
        (Some(user), _) => Box::new(view.list::<key::OpenCaseOf>(user, None)),
        (None, Some(category)) if level::of(view)? >= level::V0_14 => {
            let from = entry(category, from);
            let listed = view.list_from::<key::Waiting>(from.queue, from.encode());
            return Ok(Box::new(listed.map(|it| it.map(|(key, ())| key.id))));
        }
        (None, _) => Box::new(view.list::<key::OpenCaseOf>((), None)),
    };
    let mut keys = BTreeSet::new();
    for entry in summaries {
        let (key, summary) = entry?;
        if category.is_none_or(|it| summary.counts[it as usize] > 0) {
            keys.insert(sort_key(key.case, &summary));
        }
    }
    Ok(Box::new(keys.split_off(&from).into_iter().map(Ok)))
}

/// Updates the lists before the summary under `key` becomes `new`, which is empty if the case closes.
pub(super) fn update(
    tx: &mut Transaction<'_, impl View>,
    key: &key::OpenCaseOf,
    new: &CaseSummary,
) -> Result<(), Fault> {
    if !tx.has_v0_14() {
        return Ok(());
    }
    let old = entries(key.case, &tx.db.read(key)?.unwrap_or_default());
    let new = entries(key.case, new);
    for entry in old.iter().filter(|it| !new.contains(it)) {
        tx.db.delete(entry);
    }
    for entry in new.iter().filter(|it| !old.contains(it)) {
        tx.db.put(entry, &());
    }
    Ok(())
}

/// Lists the cases that are open when level 15 begins.
pub(crate) fn upgrade(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    for (key::OpenCaseOf { case, .. }, summary) in first(tx.db.list((), None), usize::MAX)? {
        for entry in entries(case, &summary) {
            tx.db.put(&entry, &());
        }
    }
    Ok(())
}

fn sort_key(case: u64, summary: &CaseSummary) -> u64 {
    case + NOT_URGENT * u64::from(!summary.is_urgent())
}

fn entry(category: Category, id: u64) -> key::Waiting {
    let queue = FIRST_LIST + category as u64;
    key::Waiting { queue, id }
}
