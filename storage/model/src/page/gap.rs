//! Gaps: runs of hidden entries in a list, which an engine can remember so that later scans step over them.
//!
//! A gap lists every key that was read to find its entries hidden. It stays true until one of those keys changes, or
//! a key is written into its range. So no command maintains gaps, and they are not replicated.
use crate::engine::key::{self, Key as _, KeyBytes};
use crate::id::UserId;
use crate::social::adjacency::PREFIX_BYTES;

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
    match key::tag::of(key) {
        key::Feed::TAG | key::Invited::TAG => key.get(..1),
        key::PublishedBy::TAG
        | key::FavoriteBy::TAG
        | key::BookmarkBy::TAG
        | key::RepostBy::TAG
        | key::CommentOn::TAG
        | key::ReplyTo::TAG
        | key::CommentBy::TAG
        | key::Following::TAG
        | key::Follower::TAG
        | key::Friend::TAG
        | key::FollowRequest::TAG
        | key::Requested::TAG
        | key::BarrierOf::TAG
        | key::Inbox::TAG
        | key::UnreadFrom::TAG
        | key::UnreadNotification::TAG
        | key::ReadNotification::TAG
        | key::SessionOf::TAG
        | key::UploadOf::TAG
        | key::ReportBy::TAG
        | key::Waiting::TAG => key.get(..PREFIX_BYTES),
        _ => None,
    }
}

/// Returns whether a gap can depend on `key`.
#[must_use]
pub fn is_dependency(key: &[u8]) -> bool {
    let tags = [
        key::UserById::TAG,
        key::VideoById::TAG,
        key::Follows::TAG,
        key::BarrierOf::TAG,
        key::FolderOf::TAG,
    ];
    tags.contains(&key::tag::of(key))
}
