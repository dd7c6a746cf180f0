//! Who is a member of a closed site, and what follows from a change of [`site::ACCESS`].
//!
//! The setting is no input of the visibility rule, where a viewer of `None` also means "any user". The API checks it
//! at its entrance.
use crate::cluster::setting;
use crate::cluster::site::{self, ACCESS, MEMBERS};
use crate::engine::event::Event;
use crate::engine::level::{self, RaiseLevel};
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::{Error, Fault};
use crate::id::UserId;
use crate::moderation::outbox::{self, Hook, Subject};
use crate::privacy::journal::{self, Change};
use crate::privacy::visibility::{self, UserState};

/// Returns whether storing `value` under `name` makes a site members-only.
#[must_use]
pub fn closes(name: &str, value: &str) -> bool {
    name == ACCESS.name && value == MEMBERS
}

/// Returns whether storing `value` under `name` would publish this members-only site.
pub fn opens(view: &impl View, name: &str, value: &str) -> Result<bool, Fault> {
    Ok(name == ACCESS.name && value != MEMBERS && site::is_members_only(view)?)
}

/// Returns whether the account of `user` is neither suspended nor deleted.
pub fn is_member(view: &impl View, user: UserId) -> Result<bool, Fault> {
    let record = visibility::user(view, Some(user), user)?;
    Ok(record.is_some_and(|it| it.standing.state == UserState::Active))
}

/// Returns whether `user` must learn nothing more about others, because the site is closed and they are no member.
pub fn is_shut_out(view: &impl View, user: UserId) -> Result<bool, Fault> {
    Ok(site::is_members_only(view)? && !is_member(view, user)?)
}

/// Returns the level that storing `value` under `name` needs. An older node would go on serving guests.
pub(crate) fn level(name: &str, value: &str) -> u32 {
    match closes(name, value) {
        true => level::V0_14,
        false => level::UNSET,
    }
}

/// Tells the replicas, later restores and the CDN that the site was closed or opened.
pub(super) fn announce(tx: &mut Transaction<'_, impl View>, is_closed: bool) -> Result<(), Fault> {
    if is_closed {
        tx.emit(Event::SiteClosed);
        outbox::push(tx, Hook::Cdn, Subject::SiteClosed)?;
    }
    journal::append(tx, vec![Change::SiteAccess { is_closed }])
}

/// Closes a restored state. Its level rises, so that no release that ignores the setting can run on it.
pub(crate) fn close_restored(tx: &mut Transaction<'_, impl View>) -> Result<(), Error> {
    if !site::is_members_only(&tx.db)? {
        RaiseLevel { to: level::V0_14 }.apply(tx)?;
        setting::restrict(tx, ACCESS.name, MEMBERS)?;
        announce(tx, true)?;
    }
    Ok(())
}
