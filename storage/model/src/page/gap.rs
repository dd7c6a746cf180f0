//! Gaps: runs of hidden entries in a list, which an engine can remember so that later scans step over them.
//!
//! A gap lists every key that was read to find its entries hidden. It stays true until one of those keys changes, or
//! a key is written into its range. So no command maintains gaps, and they are not replicated.
use crate::engine::key::{self, KeyBytes, Paging};
use crate::id::UserId;

/// Which scans may step over a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Scope {
    /// Identifies the rule that hides the entries.
    pub rule: u8,
    /// The only viewer from whom they are hidden; user 0 stands for guests. `None`: every viewer whose own record is
    /// not among the dependencies.
    pub viewer: Option<UserId>,
}

#[derive(Clone, Debug)]
pub struct Gap {
    pub scope: Scope,
    /// The keys from `start` up to, but not including, `end`.
    pub start: KeyBytes,
    pub end: KeyBytes,
    /// Each of these keys [`is_dependency`].
    pub dependencies: Vec<KeyBytes>,
}

/// The gaps that are true in one view.
pub trait Gaps {
    /// Returns whether the list with this [`list_prefix`] has a gap in any scope.
    fn any_in(&self, list: &[u8]) -> bool;

    /// Returns the end of a gap of `scope` that contains `key`, unless it depends on the key `excluded`.
    fn end_of(&self, scope: Scope, key: &[u8], excluded: Option<&[u8]>) -> Option<KeyBytes>;

    /// Offers a gap that was found in this view.
    fn insert(&self, gap: Gap);
}

/// Returns the prefix of the list that `key` belongs to, if requests scan that list and its entries can be hidden or
/// deleted.
#[must_use]
pub fn list_prefix(key: &[u8]) -> Option<&[u8]> {
    key::row(key)?.list_prefix(key)
}

/// Returns whether a gap can depend on `key`.
#[must_use]
pub fn is_dependency(key: &[u8]) -> bool {
    key::row(key).is_some_and(|row| row.paging.contains(&Paging::Hides))
}
