//! The local users who have opted in, and their handles.
//!
//! A handle is permanent, because peers reject a known handle with another id. No user has another one's handle as a name.
use serde::{Deserialize, Serialize};

use super::change::{self, Kind};
use super::{Input, policy, post, review};
use crate::account::registration::{self, NameForms};
use crate::account::user;
use crate::engine::command::Reply;
use crate::engine::key::{self, Key as _};
use crate::engine::read::Read;
use crate::engine::record::{self, Record};
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::UserId;
use crate::privacy::visibility::{self, UserState};
use crate::privacy::{deletion, journal, reach};
use crate::time::Timestamp;
use crate::video::statistics::DAY_MS;

/// A user who has ever opted in. After the account's deletion it is a stub with numbers only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Empty after the account's deletion.
    pub handle: String,
    pub is_on: bool,
    /// The time of the first opt-in.
    pub since: Timestamp,
    pub presence: Presence,
    /// The sequence number at which the member was last hidden, or 0. Earlier publications have ended.
    pub hidden_at: u64,
    /// A hash of the profile that peers know; 0 while it is withdrawn.
    pub profile: u64,
    /// A UTC day, and how much of [`review::WITHDRAWALS_PER_DAY`] the member has used on it.
    pub withdrawals: (u64, u64),
    /// `None` in a record from before level 14, whose member was never asked. See [`Member::search`].
    pub search: Option<Search>,
}

/// Whether other servers may show a member in their search, directories and trends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Search {
    /// The member's choice. An opt-out ends it.
    pub is_chosen: bool,
    /// Other servers may have been told so, and no [`Kind::SearchWithdrawn`] has been queued since.
    pub is_announced: bool,
}

/// A member's state as of its last evaluation. The order of variants is a stored format: append only.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Presence {
    #[default]
    Hidden,
    Visible,
    /// [`Kind::AccountDeleted`] has been queued.
    Deleted,
}

/// The actor opts in with a handle that passes [`is_handle`], or opts out. Remote followers stay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Federate {
    pub handle: Option<String>,
    /// Those of the handle. `conflicting` omits the forms of the actor's own name.
    pub forms: NameForms,
}

/// The actor chooses whether to be searchable on other servers. Turning it on is rejected with `ActionNotApplicable`
/// unless the actor has opted in. Turning it off always succeeds, also while the mode is off.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetSearchable {
    pub is_on: bool,
}

/// The characters of a handle, as inclusive ranges.
pub const HANDLE_CHARACTERS: [(char, char); 3] = [('a', 'z'), ('0', '9'), ('_', '_')];

/// Returns whether `text` has 1 to 30 [`HANDLE_CHARACTERS`].
#[must_use]
pub fn is_handle(text: &str) -> bool {
    let ranges = HANDLE_CHARACTERS.map(|(first, last)| first..=last);
    let is_allowed = |it| ranges.iter().any(|range| range.contains(&it));
    (1..=30).contains(&text.len()) && text.chars().all(is_allowed)
}

/// Returns the record of a user who has ever opted in.
pub fn of(view: &impl View, user: UserId) -> Result<Option<Member>, Fault> {
    view.read(&key::MemberOf { user })
}

/// Returns the owner of a handle in any case, also after an opt-out.
pub fn by_handle(view: &impl View, handle: &str) -> Result<Option<UserId>, Fault> {
    let handle = handle.to_ascii_lowercase();
    view.read(&key::UserByHandle { handle })
}

/// Returns whether other servers may see and follow `user` while the mode is not off.
pub fn is_federated(view: &impl View, user: UserId) -> Result<bool, Fault> {
    if of(view, user)?.is_none_or(|it| !it.is_on) {
        return Ok(false);
    }
    let standing = visibility::standing(view, user)?;
    Ok(standing.state == UserState::Active
        && !standing.privacy.is_private
        && reach::of_user(view, user)?)
}

/// Returns all records with an id above `after`, by id.
pub fn list(
    view: &impl View,
    after: UserId,
) -> impl Iterator<Item = Result<(UserId, Member), Fault>> {
    let from = key::MemberOf::prefix(after.0.saturating_add(1));
    let listed = view.list_from::<key::MemberOf>((), from);
    listed.map(|entry| entry.map(|(key, member)| (key.user, member)))
}

/// Stores a member together with the index entry of its handle.
pub(crate) fn store(tx: &mut Transaction<'_, impl View>, user: UserId, member: &Member) {
    let handle = member.handle.clone();
    tx.db.put(&key::UserByHandle { handle }, &user);
    tx.db.put(&key::MemberOf { user }, member);
}

pub(crate) fn opt_out(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Fault> {
    if let Some(mut member) = of(&tx.db, user)?.filter(|it| it.is_on) {
        member.leave();
        tx.db.put(&key::MemberOf { user }, &member);
        journal::append(tx, vec![journal::Change::OptedOut { user }])?;
    }
    Ok(())
}

/// Forgets today's withdrawals of `user`. Returns false, and changes nothing, unless they exceed the allowance.
pub(crate) fn renew_allowance(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
) -> Result<bool, Fault> {
    let Some(mut member) = of(&tx.db, user)?.filter(|it| it.exceeds_allowance(tx.now)) else {
        return Ok(false);
    };
    member.withdrawals = (0, 0);
    tx.db.put(&key::MemberOf { user }, &member);
    Ok(true)
}

pub(crate) fn end_search(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Fault> {
    if let Some(mut member) = of(&tx.db, user)?.filter(|it| it.search().is_chosen) {
        member.choose_search(false);
        tx.db.put(&key::MemberOf { user }, &member);
        journal::append(tx, vec![journal::Change::SearchEnded { user }])?;
    }
    Ok(())
}

/// Erases the handle of an account that is being deleted, and bars it like a name.
pub(crate) fn erase(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Fault> {
    if let Some(mut member) = of(&tx.db, user)? {
        let handle = std::mem::take(&mut member.handle);
        member.leave();
        member.profile = 0;
        tx.db.put(&deletion::barred_name(&handle), &());
        tx.db.delete(&key::UserByHandle { handle });
        tx.db.put(&key::MemberOf { user }, &member);
    }
    Ok(())
}

/// Evaluates a user again, and announces a changed profile. Returns whether the user needs a review.
pub(super) fn reconcile(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<bool, Fault> {
    let Some(old) = of(&tx.db, user)?.filter(|it| it.presence != Presence::Deleted) else {
        return Ok(false);
    };
    let mut new = old.clone();
    if is_federated(&tx.db, user)? {
        new.presence = Presence::Visible;
        let waits = tx.has_v0_12() && old.profile == 0 && old.exceeds_allowance(tx.now);
        if !waits {
            new.profile = profile_hash(&tx.db, user)?;
        }
        if new.profile != old.profile {
            change::push(tx, Kind::Profile { user })?;
        }
        if tx.has_v0_13() && new.profile != 0 {
            announce_search(tx, user, &old, &mut new)?;
        }
    } else if old.presence == Presence::Visible {
        new.presence = Presence::Hidden;
        new.profile = 0;
        new.hidden_at = tx.next_sequence();
        if tx.has_v0_12() && old.profile != 0 {
            new.count_withdrawals(tx.now, review::HIDING_COST);
            change::push(tx, Kind::ProfileWithdrawn { user })?;
        }
    }
    if new != old {
        tx.db.put(&key::MemberOf { user }, &new);
    }
    let search_waits = new.search().is_chosen && !new.is_searchable();
    Ok(new.presence != old.presence || new.handle.is_empty() || search_waits)
}

/// Queues the deletion of the actor once, if its account is deleted. It must have no publications.
pub(super) fn announce_deletion(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
) -> Result<(), Fault> {
    if let Some(mut member) = of(&tx.db, user)?
        && member.handle.is_empty()
        && member.presence != Presence::Deleted
    {
        member.presence = Presence::Deleted;
        tx.db.put(&key::MemberOf { user }, &member);
        change::push(tx, Kind::AccountDeleted { user })?;
    }
    Ok(())
}

impl Record for Member {
    const VERSION: u8 = 2;

    fn encode(&self) -> Vec<u8> {
        if self.search.is_some() {
            return record::encode_as(Self::VERSION, self);
        }
        let fields = (
            &self.handle,
            self.is_on,
            self.since,
            self.presence,
            self.hidden_at,
            self.profile,
            self.withdrawals,
        );
        record::encode_as(1, &fields)
    }

    fn migrate(version: u8, body: &[u8]) -> Result<Self, Fault> {
        if version != 1 {
            return Err(record::unknown_version(version, Self::VERSION));
        }
        let (handle, is_on, since, presence, hidden_at, profile, withdrawals) =
            record::read_body(body)?;
        Ok(Self {
            handle,
            is_on,
            since,
            presence,
            hidden_at,
            profile,
            withdrawals,
            search: None,
        })
    }
}

impl Member {
    /// Returns the state of the choice. Release 0.12.0 announced every member as searchable.
    #[must_use]
    pub fn search(&self) -> Search {
        self.search.unwrap_or(Search {
            is_chosen: false,
            is_announced: true,
        })
    }

    /// Returns whether the actor's document permits search, if it has a profile.
    #[must_use]
    pub fn is_searchable(&self) -> bool {
        let search = self.search();
        search.is_chosen && search.is_announced
    }

    fn choose_search(&mut self, is_chosen: bool) {
        let old = self.search();
        if old.is_chosen != is_chosen {
            self.search = Some(Search { is_chosen, ..old });
        }
    }

    fn leave(&mut self) {
        self.is_on = false;
        self.choose_search(false);
    }

    /// Returns whether what the member has withdrawn must wait for the next day before it returns.
    pub(super) fn exceeds_allowance(&self, now: Timestamp) -> bool {
        let (day, count) = self.withdrawals;
        count > review::WITHDRAWALS_PER_DAY && day >= now.0 / DAY_MS
    }

    pub(super) fn count_withdrawals(&mut self, now: Timestamp, added: u64) {
        let today = now.0 / DAY_MS;
        let (day, count) = self.withdrawals;
        self.withdrawals = (today, if day == today { count + added } else { added });
    }
}

impl Federate {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = tx.actor()?;
        match self.handle {
            Some(handle) => opt_in(tx, handle, &self.forms)?,
            None => opt_out(tx, user)?,
        }
        super::reconcile(tx, [Input::User(user)].into())?;
        Ok(Reply::Done)
    }
}

impl SetSearchable {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = tx.actor()?;
        if self.is_on {
            tx.active_actor()?;
            let member = of(&tx.db, user)?.filter(|it| it.is_on);
            let mut member = member.ok_or(Rejection::ActionNotApplicable)?;
            member.choose_search(true);
            tx.db.put(&key::MemberOf { user }, &member);
        } else {
            end_search(tx, user)?;
        }
        super::reconcile(tx, [Input::User(user)].into())?;
        Ok(Reply::Done)
    }
}

/// Tells other servers of a changed choice. A withdrawal goes to all known ones, so the allowance limits its reversal.
fn announce_search(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    old: &Member,
    member: &mut Member,
) -> Result<(), Fault> {
    let mut search = member.search();
    if search.is_announced && !search.is_chosen {
        // A returning profile was already counted when it was hidden.
        if old.search.is_some() && old.profile != 0 {
            member.count_withdrawals(tx.now, review::HIDING_COST);
        }
        search.is_announced = false;
        change::push(tx, Kind::SearchWithdrawn { user })?;
    } else if search.is_chosen && !search.is_announced && !member.exceeds_allowance(tx.now) {
        search.is_announced = true;
        change::push(tx, Kind::Profile { user })?;
    }
    member.search = Some(search);
    Ok(())
}

fn opt_in(
    tx: &mut Transaction<'_, impl View>,
    handle: String,
    forms: &NameForms,
) -> Result<(), Error> {
    let user = tx.active_actor()?;
    if !policy::is_on(&tx.db)? {
        return Err(Rejection::FederationOff.into());
    }
    let mut member = match of(&tx.db, user)? {
        Some(member) if member.handle == handle => member,
        Some(_) => return Err(Rejection::HandlePermanent.into()),
        None => {
            if user::holder(&tx.db, &handle)? != Some(user) {
                user::check_free(&tx.db, &handle)?;
                registration::check_name(&tx.db, forms)?;
            }
            for &form in &forms.own {
                tx.db.put(&key::NameForm { form }, &());
            }
            Member {
                handle,
                since: tx.stamp,
                profile: profile_hash(&tx.db, user)?,
                search: tx.has_v0_13().then(Search::default),
                ..Member::default()
            }
        }
    };
    member.is_on = true;
    store(tx, user, &member);
    Ok(())
}

fn profile_hash(view: &impl View, user: UserId) -> Result<u64, Fault> {
    let record = view.read(&key::UserById { user })?;
    let profile = record
        .as_ref()
        .map(|it| (&it.display_name, &it.bio, it.avatar));
    // The hashes of earlier levels omit the name, and must stay valid.
    Ok(match view.has(&key::NameHistoryOf { user })? {
        true => post::hash(&(profile, record.as_ref().map(|it| &it.name))),
        false => post::hash(&profile),
    })
}
