//! Changes of a user name, by its user or by a moderator.
//!
//! A name never passes to another account: it is barred like that of a deleted one, and only its hashes stay. The
//! *previous* name still identifies its account for recovery, because otherwise a thief or a moderator could lock the
//! owner out. No query for other users may resolve it.
use serde::{Deserialize, Serialize};

use crate::account::alert::Alert;
use crate::account::registration::{self, NameForms};
use crate::account::{self, user};
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::UserId;
use crate::privacy::deletion::{barred_name, name_hash};
use crate::time::Timestamp;
use crate::video::statistics::DAY_MS;

/// Minimum log time between two changes by the user, in milliseconds. It limits how many names one account can bar.
pub const INTERVAL_MS: u64 = 30 * DAY_MS;
/// Maximum length of [`NameHistory::forms`]. It covers the last 16 changes or more.
const FORMS_MAX: usize = 64;

/// The actor takes another name, which is already trimmed and validated. The current name changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeName {
    pub verified_hash: String,
    pub name: String,
    /// `conflicting` omits the forms that only the actor has.
    pub forms: NameForms,
}

/// What remains of the changes of a user's name. It is removed when the account is deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameHistory {
    /// The log time from which the user may change the name again.
    pub next_change: Timestamp,
    /// The current name comes from a moderator's reset.
    pub is_assigned: bool,
    pub previous: Option<PreviousName>,
    /// The forms that recent changes have taken, oldest first. A restore takes them again.
    pub forms: Vec<u64>,
}

/// The latest name that a user has chosen and no longer has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreviousName {
    /// As in [`key::BarredName`].
    pub hash: u64,
    /// A hash of the name as it was written.
    pub spelling: u64,
    /// The time of the moderator's action that removed it, unless that was overturned.
    pub reset: Option<Timestamp>,
    /// It works in a login, because the user may not know the current name.
    pub allows_login: bool,
}

/// Returns the history of `user`, which is empty if the name was never changed.
pub fn history(view: &impl View, user: UserId) -> Result<NameHistory, Fault> {
    Ok(view.read(&key::NameHistoryOf { user })?.unwrap_or_default())
}

/// Returns the user whose current or previous name this is. Reveal the result only to that user.
pub fn owner(view: &impl View, name: &str) -> Result<Option<UserId>, Fault> {
    match user::named(view, name)? {
        Some(user) => Ok(Some(user)),
        None => previous_owner(view, name),
    }
}

impl ChangeName {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = account::verified_actor(tx, &self.verified_hash)?;
        tx.active_actor()?;
        let old = current(&tx.db, user)?;
        if old == self.name {
            return Ok(Reply::Done);
        }
        let mut history = history(&tx.db, user)?;
        if history.next_change > tx.now {
            let retry_ms = history.next_change.0 - tx.now.0;
            return Err(Rejection::NameChangedRecently { retry_ms }.into());
        }
        self.check(&tx.db, user, history.previous)?;

        if !history.is_assigned && barred_name(&old) != barred_name(&self.name) {
            history.previous = Some(PreviousName::new(&old, None));
        }
        if let Some(previous) = &mut history.previous {
            previous.allows_login = false;
        }
        history.is_assigned = false;
        history.next_change = Timestamp(tx.now.0.saturating_add(INTERVAL_MS));
        history.forms.extend(self.forms.own);
        let excess = history.forms.len().saturating_sub(FORMS_MAX);
        history.forms.drain(..excess);
        store(tx, user, &history)?;
        set_name(tx, user, self.name)?;
        Alert::NameChanged.send(tx, user)?;
        Ok(Reply::Done)
    }

    fn check(
        &self,
        view: &impl View,
        user: UserId,
        previous: Option<PreviousName>,
    ) -> Result<(), Error> {
        let barred = barred_name(&self.name);
        let regained = previous.filter(|it| it.hash == barred.hash && it.reset.is_none());
        let handle = user::canonical_name(&self.name);
        let is_own_handle = view.read(&key::UserByHandle { handle })? == Some(user);
        let is_own = regained.is_some()
            || user::named(view, &self.name)? == Some(user)
            || (is_own_handle && !view.has(&barred)?);
        if !is_own {
            user::check_free(view, &self.name)?;
        }
        // In another case, the same name may look like somebody else's.
        if regained.is_none_or(|it| it.spelling != name_hash(&self.name)) {
            registration::check_name(view, &self.forms)?;
        }
        Ok(())
    }
}

impl PreviousName {
    fn new(name: &str, reset: Option<Timestamp>) -> Self {
        Self {
            hash: barred_name(name).hash,
            spelling: name_hash(name),
            reset,
            allows_login: reset.is_some(),
        }
    }
}

/// Gives a member a neutral name, unless it has one, and lets it choose another at once.
pub(crate) fn reset(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Error> {
    let mut history = history(&tx.db, user)?;
    if history.is_assigned {
        return Ok(());
    }
    let name = neutral_name(&tx.db, user)?;
    history.previous = Some(PreviousName::new(&current(&tx.db, user)?, Some(tx.stamp)));
    history.is_assigned = true;
    history.next_change = Timestamp(0);
    store(tx, user, &history)?;
    set_name(tx, user, name)?;
    // The decision has a notification of its own.
    Ok(Alert::NameReset.mail(tx, user)?)
}

/// Lets `user` take the previous name again at once, if the action of the time `created` has removed it.
pub(crate) fn overturn_reset(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    created: Timestamp,
) -> Result<(), Fault> {
    let mut history = history(&tx.db, user)?;
    if let Some(previous) = history
        .previous
        .as_mut()
        .filter(|it| it.reset == Some(created))
    {
        previous.reset = None;
        history.next_change = Timestamp(0);
        store(tx, user, &history)?;
    }
    Ok(())
}

/// Lets `user` log in with the previous name until the next change.
pub(super) fn allow_previous_login(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
) -> Result<(), Fault> {
    let mut history = history(&tx.db, user)?;
    if let Some(previous) = &mut history.previous {
        previous.allows_login = true;
        store(tx, user, &history)?;
    }
    Ok(())
}

/// Returns the user who may log in with this name.
pub(super) fn login_owner(view: &impl View, name: &str) -> Result<Option<UserId>, Fault> {
    if let Some(user) = user::named(view, name)? {
        return Ok(Some(user));
    }
    let Some(user) = previous_owner(view, name)? else {
        return Ok(None);
    };
    let previous = history(view, user)?.previous;
    Ok(previous.is_some_and(|it| it.allows_login).then_some(user))
}

/// Replaces the name of a member, and bars the old one. No other account may have had `name`.
pub(crate) fn set_name(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    name: String,
) -> Result<(), Error> {
    let key = key::UserById { user };
    let mut record = tx.db.read(&key)?.ok_or(Rejection::UserNotFound)?;
    let old = user::canonical_name(&record.name);
    let new = user::canonical_name(&name);
    if old != new {
        tx.db.put(&barred_name(&record.name), &());
        tx.db.delete(&key::UserByName { folded: old });
        tx.db.put(&key::UserByName { folded: new }, &user);
    }
    record.name = name;
    tx.db.put(&key, &record);
    tx.emit(Event::ProfileEdited { user });
    Ok(())
}

/// Stores a history with its forms, and with the index entry of its previous name.
pub(crate) fn store(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    history: &NameHistory,
) -> Result<(), Fault> {
    remove_history(tx, user)?;
    tx.db.put(&key::NameHistoryOf { user }, history);
    if let Some(PreviousName { hash, .. }) = history.previous {
        tx.db.put(&key::UserByPreviousName { hash }, &user);
    }
    for &form in &history.forms {
        tx.db.put(&key::NameForm { form }, &());
    }
    Ok(())
}

/// Removes all that connects `user` with earlier names. They stay barred.
pub(crate) fn remove_history(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
) -> Result<(), Fault> {
    let key = key::NameHistoryOf { user };
    if let Some(history) = tx.db.read(&key)? {
        tx.db.delete(&key);
        if let Some(PreviousName { hash, .. }) = history.previous {
            tx.db.delete(&key::UserByPreviousName { hash });
        }
    }
    Ok(())
}

fn previous_owner(view: &impl View, name: &str) -> Result<Option<UserId>, Fault> {
    let hash = barred_name(name).hash;
    view.read(&key::UserByPreviousName { hash })
}

fn current(view: &impl View, user: UserId) -> Result<String, Error> {
    let record = view.read(&key::UserById { user })?;
    Ok(record.ok_or(Rejection::UserNotFound)?.name)
}

/// Returns the first free one of `user1025`, `user1025_2` and so on.
fn neutral_name(view: &impl View, user: UserId) -> Result<String, Fault> {
    let mut name = format!("user{user}");
    let mut number = 1_u64;
    while user::is_taken(view, &name)? {
        number += 1;
        name = format!("user{user}_{number}");
    }
    Ok(name)
}
