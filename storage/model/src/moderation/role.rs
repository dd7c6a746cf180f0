//! Role checks, and the accounts of outside classifiers.
use serde::{Deserialize, Serialize};

use super::action::Measure;
use super::{Decide, Subject};
use crate::account;
use crate::account::registration;
use crate::account::token::{self, TokenHash};
use crate::account::user;
use crate::cluster::site;
use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::UserId;
use crate::privacy::visibility::{self, Role, Standing, UserState};

/// The lifetime of a service token, in days.
const SERVICE_TOKEN_DAYS: u32 = 3650;

/// An operator makes `token` the only session of the service account `name`, which is created if necessary.
///
/// A service account has the moderator role, but may only hold, approve, label and take down.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssueServiceToken {
    pub name: String,
    /// For a new account: a PHC string that matches no known password.
    pub password_hash: String,
    pub token: TokenHash,
}

/// Returns the role whose rights `user` has. A suspended moderator has those of a user.
///
/// # Errors
/// [`Fault`] if the state cannot be read, or the user is not stored.
pub fn effective(view: &impl View, user: UserId) -> Result<Role, Fault> {
    let standing = visibility::standing(view, user)?;
    let is_active = standing.state == UserState::Active;
    Ok(if is_active { standing.role } else { Role::User })
}

/// Returns whether the site requires a second factor of staff, and `user` has none. Service accounts are exempt.
pub fn lacks_second_factor(view: &impl View, user: UserId) -> Result<bool, Fault> {
    Ok(
        site::value(view, &site::STAFF_SECOND_FACTOR)?.as_deref() == Some("true")
            && !account::methods::of(view, user)?.has_second_factor()
            && !view.has(&key::ServiceAccount { user })?,
    )
}

/// Returns the active users with at least the role `needed`, without service accounts.
pub(crate) fn holders(view: &impl View, needed: Role) -> Result<Vec<UserId>, Fault> {
    let mut found = Vec::new();
    for entry in view.list::<key::Staff>((), None) {
        let user = entry?.0.user;
        if effective(view, user)? >= needed && !view.has(&key::ServiceAccount { user })? {
            found.push(user);
        }
    }
    Ok(found)
}

/// Updates the list of staff after a change of standing. Invitations end with the rights of their creator.
pub(crate) fn track(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    standing: Standing,
) -> Result<(), Fault> {
    if tx.db.has(&key::Staff { user })? && effective(&tx.db, user)? == Role::User {
        registration::withdraw_all(tx, user)?;
    }
    let is_staff = standing.role > Role::User && standing.state != UserState::Deleted;
    super::set(tx, &key::Staff { user }, is_staff && tx.has_v0_10())
}

impl<V: View> Transaction<'_, V> {
    /// Returns the user that sent the command, who must be a person with at least the role `needed`.
    pub(crate) fn actor_with(&self, needed: Role) -> Result<UserId, Error> {
        let user = self.actor()?;
        if effective(&self.db, user)? < needed || self.db.has(&key::ServiceAccount { user })? {
            return Err(Rejection::RoleRequired.into());
        }
        Ok(user)
    }
}

impl IssueServiceToken {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        token::check_unused(tx, self.token)?;
        let user = match user::holder(&tx.db, &self.name)? {
            Some(user) if tx.db.has(&key::ServiceAccount { user })? => user,
            _ => user::create(tx, self.name, self.password_hash, tx.stamp)?,
        };
        let promote = Decide {
            subject: Some(Subject::User(user)),
            appeal: None,
            measure: Measure::SetRole(Role::Moderator),
            reason: "a service token was issued".to_owned(),
            is_operator: true,
            version: None,
        };
        promote.apply(tx)?;

        tx.db.put(&key::ServiceAccount { user }, &());
        let sessions = token::end_sessions(tx, user, |_| true)?;
        let mut account = account::of(&tx.db, user)?;
        account.tokens = token::grant(tx, user, self.token, 0, SERVICE_TOKEN_DAYS)?;
        tx.db.put(&key::AccountOf { user }, &account);
        Ok(Reply::SessionsEnded { sessions })
    }
}
