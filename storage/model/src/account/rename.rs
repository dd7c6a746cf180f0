//! Changes of a user name, by its user or by a moderator.
//!
//! A name never passes to another account: it is barred like that of a deleted one, and only its hashes stay. *Former*
//! names still identify their account for recovery, because otherwise a thief or a moderator could lock the owner out.
//! No query for other users may resolve them, except for admins.
//!
//! After a recovery, one change may *return* to a former name without waiting. Each ordinary change pays for one such
//! return, to the name that it gave up, so recoveries cannot be used to alternate between names.
use serde::{Deserialize, Serialize};

use crate::account::alert::Alert;
use crate::account::registration::{self, NameForms};
use crate::account::{self, user};
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::record::{self, Record};
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::UserId;
use crate::legacy;
use crate::privacy::deletion::{barred_name, name_hash};
use crate::time::Timestamp;
use crate::video::statistics::DAY_MS;

/// Minimum log time between two changes by the user, in milliseconds. It limits how many names one account can bar.
pub const INTERVAL_MS: u64 = 30 * DAY_MS;
/// Maximum length of [`NameHistory::forms`]. It covers the last 16 changes or more.
const FORMS_MAX: usize = 64;
/// Maximum length of [`NameHistory::former`]. The first half is permanent, so a thief cannot displace a name in it.
pub const FORMER_MAX: usize = 64;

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
    /// One for each spelling, in the order in which they were first given up. The user may have one of them again.
    /// Below level 14, only the latest name that the user has chosen.
    pub former: Vec<FormerName>,
    /// The forms that recent changes have taken, oldest first. A restore takes them again.
    pub forms: Vec<u64>,
    /// The account was recovered since the user's latest change. This field came with version 2.
    pub is_recovered: bool,
}

/// A name that a user has had.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerName {
    /// As in [`key::BarredName`].
    pub hash: u64,
    /// A hash of the name as it was written.
    pub spelling: u64,
    /// The time of the moderator's action that removed it, unless that was overturned.
    pub reset: Option<Timestamp>,
    /// It works in a login, because the user may not know the current name.
    pub allows_login: bool,
    /// After a recovery, the user may return to it without waiting. This field came with version 2.
    pub allows_return: bool,
}

/// Version 1 has at most one former name. It is written whenever it can hold the record.
impl Record for NameHistory {
    const VERSION: u8 = 2;

    fn encode(&self) -> Vec<u8> {
        let previous = match self.former[..] {
            [] if !self.is_recovered => None,
            [it] if !self.is_recovered && it.allows_return => {
                Some((it.hash, it.spelling, it.reset, it.allows_login))
            }
            _ => return record::encode_as(Self::VERSION, self),
        };
        let fields = (self.next_change, self.is_assigned, previous, &self.forms);
        record::encode_as(1, &fields)
    }

    fn migrate(version: u8, body: &[u8]) -> Result<Self, Fault> {
        if version != 1 {
            return Err(record::unknown_version(version, Self::VERSION));
        }
        let (next_change, is_assigned, previous, forms): (_, _, Option<_>, _) =
            record::read_body(body)?;
        let previous = previous.map(|(hash, spelling, reset, allows_login)| FormerName {
            hash,
            spelling,
            reset,
            allows_login,
            allows_return: true,
        });
        Ok(Self {
            next_change,
            is_assigned,
            former: Vec::from_iter(previous),
            forms,
            is_recovered: false,
        })
    }
}

/// Returns the history of `user`, which is empty if the name was never changed.
pub fn history(view: &impl View, user: UserId) -> Result<NameHistory, Fault> {
    Ok(view.read(&key::NameHistoryOf { user })?.unwrap_or_default())
}

/// Returns the user whose current or former name this is. Reveal the result only to that user, admins and operators.
pub fn owner(view: &impl View, name: &str) -> Result<Option<UserId>, Fault> {
    match user::named(view, name)? {
        Some(user) => Ok(Some(user)),
        None => former_owner(view, name),
    }
}

/// Returns the user who may log in with `name`, although it is not their current name.
pub fn former_login(view: &impl View, name: &str) -> Result<Option<UserId>, Fault> {
    let Some(user) = former_owner(view, name)? else {
        return Ok(None);
    };
    let history = history(view, user)?;
    let allows_login = history.spellings(name).any(|it| it.allows_login);
    Ok((allows_login && user::named(view, name)?.is_none()).then_some(user))
}

impl NameHistory {
    /// Returns whether the user has had exactly this name, and no moderator has removed it.
    #[must_use]
    pub fn may_take_again(&self, name: &str) -> bool {
        let spelling = name_hash(name);
        let mut former = self.former.iter();
        former.any(|it| it.spelling == spelling && it.reset.is_none())
    }

    /// Returns whether the user, whose name is `current`, may return to some former name without waiting.
    #[must_use]
    pub fn allows_return(&self, current: &str) -> bool {
        let spelling = name_hash(current);
        let mut others = self.former.iter().filter(|it| it.spelling != spelling);
        self.is_recovered && others.any(|it| it.allows_return && it.reset.is_none())
    }

    fn spellings(&self, name: &str) -> impl Iterator<Item = &FormerName> {
        let hash = barred_name(name).hash;
        self.former.iter().filter(move |it| it.hash == hash)
    }

    /// Uses up the right to return to exactly `name` without waiting. Returns false if there is none.
    ///
    /// The rights of the later names end too, so that the next thief cannot take an earlier thief's name at once.
    fn use_return(&mut self, name: &str) -> bool {
        let spelling = name_hash(name);
        let mut former = self.former.iter();
        let found = former.position(|it| it.spelling == spelling && it.allows_return);
        let Some(index) = found.filter(|_| self.is_recovered) else {
            return false;
        };
        for former in &mut self.former[index..] {
            former.allows_return = false;
        }
        true
    }

    /// Adds a name that the user gives up.
    fn add(&mut self, name: FormerName) {
        let mut former = self.former.iter_mut();
        if let Some(known) = former.find(|it| it.spelling == name.spelling) {
            known.allows_return |= name.allows_return;
            return;
        }
        if self.former.len() >= FORMER_MAX {
            self.former.remove(FORMER_MAX / 2);
        }
        self.former.push(name);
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
        let is_early = history.next_change > tx.now;
        if is_early && !history.use_return(&self.name) {
            let retry_ms = history.next_change.0 - tx.now.0;
            return Err(Rejection::NameChangedRecently { retry_ms }.into());
        }
        self.check(&tx.db, user, &history)?;
        // Two accounts from before level 6 can have had this name.
        if tx.has_v0_14() && user::holder(&tx.db, &self.name)?.is_some_and(|it| it != user) {
            return Err(Rejection::NameTaken.into());
        }

        if tx.has_v0_13() {
            history.add(FormerName {
                allows_return: !is_early,
                ..FormerName::new(&old)
            });
        } else if !history.is_assigned && barred_name(&old) != barred_name(&self.name) {
            history.former = vec![FormerName::new(&old)];
        }
        for former in &mut history.former {
            former.allows_login = false;
        }
        history.is_assigned = false;
        history.is_recovered = false;
        if !is_early {
            history.next_change = Timestamp(tx.now.0.saturating_add(INTERVAL_MS));
        }
        history.forms.extend(self.forms.own);
        let excess = history.forms.len().saturating_sub(FORMS_MAX);
        history.forms.drain(..excess);
        store(tx, user, &history)?;
        set_name(tx, user, self.name)?;
        Alert::NameChanged.send(tx, user)?;
        Ok(Reply::Done)
    }

    fn check(&self, view: &impl View, user: UserId, history: &NameHistory) -> Result<(), Error> {
        let handle = user::canonical_name(&self.name);
        let is_own_handle = view.read(&key::UserByHandle { handle })? == Some(user);
        let is_own = history.spellings(&self.name).any(|it| it.reset.is_none())
            || user::holder(view, &self.name)? == Some(user)
            || (is_own_handle && !user::is_barred(view, &self.name)?);
        if !is_own {
            user::check_free(view, &self.name)?;
        }
        // In another case, the same name may look like somebody else's.
        if !history.may_take_again(&self.name) {
            registration::check_name(view, &self.forms)?;
        }
        Ok(())
    }
}

impl FormerName {
    fn new(name: &str) -> Self {
        Self {
            hash: barred_name(name).hash,
            spelling: name_hash(name),
            reset: None,
            allows_login: false,
            allows_return: true,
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
    let removed = FormerName::new(&current(&tx.db, user)?);
    if !tx.has_v0_13() {
        history.former.clear();
    }
    history.add(removed);
    for former in &mut history.former {
        if former.hash == removed.hash {
            former.reset = Some(tx.stamp);
            former.allows_login = true;
        }
    }
    history.is_assigned = true;
    history.next_change = Timestamp(0);
    store(tx, user, &history)?;
    set_name(tx, user, name)?;
    // The decision has a notification of its own.
    Ok(Alert::NameReset.mail(tx, user)?)
}

/// Lets `user` at once take the name again that the action of the time `created` has removed.
pub(crate) fn overturn_reset(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    created: Timestamp,
) -> Result<(), Fault> {
    let mut history = history(&tx.db, user)?;
    let mut is_changed = false;
    for former in &mut history.former {
        is_changed |= former.reset.take_if(|it| *it == created).is_some();
    }
    if is_changed {
        history.next_change = Timestamp(0);
        store(tx, user, &history)?;
    }
    Ok(())
}

/// Lets `user` log in with the former names until the next change. From level 14 on, that change may also be a return
/// without waiting: to any former name if `is_by_staff`, and otherwise to one that still allows it.
pub(super) fn allow_return(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    is_by_staff: bool,
) -> Result<(), Fault> {
    let mut history = history(&tx.db, user)?;
    if history.former.is_empty() {
        return Ok(());
    }
    for former in &mut history.former {
        former.allows_login = true;
        former.allows_return |= is_by_staff;
    }
    history.is_recovered = tx.has_v0_13();
    store(tx, user, &history)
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
    }
    if old != new || (tx.has_v0_14() && user::holder(&tx.db, &name)? != Some(user)) {
        legacy::names::remove(tx, user, &record.name)?;
        tx.db.put(&key::UserByName { folded: new }, &user);
    }
    record.name = name;
    tx.db.put(&key, &record);
    tx.emit(Event::ProfileEdited { user });
    Ok(())
}

/// Stores a history with its forms, and with the index entries of its former names.
pub(crate) fn store(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    history: &NameHistory,
) -> Result<(), Fault> {
    remove_history(tx, user)?;
    let mut history = history.clone();
    if tx.has_v0_14() {
        // A namesake from before level 6 may have given up the same name, which then identifies that user.
        for former in std::mem::take(&mut history.former) {
            let is_free = !tx.db.has(&key::UserByPreviousName { hash: former.hash })?;
            history.former.extend(is_free.then_some(former));
        }
    }
    tx.db.put(&key::NameHistoryOf { user }, &history);
    for &FormerName { hash, .. } in &history.former {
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
        for FormerName { hash, .. } in history.former {
            tx.db.delete(&key::UserByPreviousName { hash });
        }
    }
    Ok(())
}

pub(crate) fn former_owner(view: &impl View, name: &str) -> Result<Option<UserId>, Fault> {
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
