//! Who may create an account: the registration mode, invitations, and look-alike names.
//!
//! Unicode's table of confusable characters changes with each release, so no rule reads it. The entry node
//! derives hashes from a name, its *forms*, and the state stores the forms that are taken. They are never
//! released, so the look-alikes of a deleted account's name stay unavailable.
use serde::{Deserialize, Serialize};

use crate::account::CodeHash;
use crate::command::Reply;
use crate::error::{Error, Fault, Rejection};
use crate::id::{SLOT_BITS, UserId};
use crate::key::{self, Key as _};
use crate::moderation::action::Measure;
use crate::moderation::{Decide, Subject};
use crate::read::Read;
use crate::time::Timestamp;
use crate::transaction::{RuleResult, Transaction};
use crate::user::{self, SignUp};
use crate::view::View;
use crate::visibility::Role;
use crate::{level, site};

/// Maximum number of valid invitations. It bounds the work of creating and listing them.
pub const INVITATIONS_MAX: usize = 1_000;
/// An invitation with this note makes its user an admin, if that is the site's first user. Until there is a user,
/// only an operator can create invitations.
pub const FIRST_ADMIN: &str = "first admin";

/// A right to register. It is removed with its last use, or by the next [`CreateInvitation`] after it expires.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    pub code: CodeHash,
    /// The time of creation in milliseconds, increased if necessary to be unique.
    pub id: u64,
    pub uses_left: u64,
    pub expires: Timestamp,
    pub note: String,
}

/// A [`SignUp`] with an invitation and a check for look-alike names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Join {
    pub sign_up: SignUp,
    /// Ignored unless registration is by invitation.
    pub invitation: Option<CodeHash>,
    pub name: NameForms,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameForms {
    /// The forms that the name takes.
    pub own: Vec<u64>,
    /// The name is rejected if one of these is taken.
    pub conflicting: Vec<u64>,
}

/// Records the forms of the names that [`unindexed_names`] returned, up to that of `last`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexNames {
    pub last: UserId,
    pub forms: Vec<u64>,
}

/// A moderator or an operator creates an invitation. `uses` is at least 1.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateInvitation {
    pub code: CodeHash,
    pub uses: u64,
    pub lifetime_ms: u64,
    pub note: String,
    /// Set only by the admin socket.
    pub is_operator: bool,
}

/// A moderator withdraws an invitation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WithdrawInvitation {
    pub id: u64,
}

/// Checks that registration is possible at log time `now`. Returns the invitation that it would use.
///
/// # Errors
/// A rejection if registration is closed, or needs an invitation and `code` is not a valid one.
pub fn check_admission(
    view: &impl View,
    code: Option<CodeHash>,
    now: Timestamp,
) -> Result<Option<Invitation>, Error> {
    match site::value(view, &site::REGISTRATION)?.as_deref() {
        Some("closed") => Err(Rejection::RegistrationClosed.into()),
        Some("invite") => {
            let found = invitation(view, code.ok_or(Rejection::InvitationRequired)?)?;
            let valid = found.filter(|it| it.expires > now);
            Ok(Some(valid.ok_or(Rejection::InvitationNotFound)?))
        }
        _ => Ok(None),
    }
}

/// Returns whether an account was ever created.
///
/// # Errors
/// [`Fault`] if the state cannot be read.
pub fn has_users(view: &impl View) -> Result<bool, Fault> {
    Ok(view.read(&key::Watermarks {})?.unwrap_or_default().users > 0)
}

/// Checks that no name that looks like this one was registered.
///
/// # Errors
/// [`Rejection::NameConfusable`] if one was.
pub fn check_name(view: &impl View, name: &NameForms) -> Result<(), Error> {
    for &form in &name.conflicting {
        if view.has(&key::NameForm { form })? {
            return Err(Rejection::NameConfusable.into());
        }
    }
    Ok(())
}

/// Returns the invitation with this code, which may have expired.
///
/// # Errors
/// [`Fault`] if the state cannot be read.
pub fn invitation(view: &impl View, code: CodeHash) -> Result<Option<Invitation>, Fault> {
    let found = view.read(&invitation_key(code))?;
    Ok(found.filter(|it| it.code == code))
}

/// Returns the invitations that expire after `now`, newest first.
///
/// # Errors
/// [`Fault`] if the state cannot be read.
pub fn invitations(view: &impl View, now: Timestamp) -> Result<Vec<Invitation>, Fault> {
    let listed = view.list::<key::Invited>((), None);
    let all = listed.map(|entry| entry.map(|(_, it)| it));
    let mut all = all.collect::<Result<Vec<_>, _>>()?;
    all.retain(|it| it.expires > now);
    all.sort_by_key(|it| std::cmp::Reverse(it.id));
    Ok(all)
}

/// Returns up to `limit` users whose forms may be missing, oldest first: those who were imported, or registered
/// without [`Join`]. The name of a deleted user is empty.
///
/// # Errors
/// [`Fault`] if the state cannot be read.
pub fn unindexed_names(view: &impl View, limit: usize) -> Result<Vec<(UserId, String)>, Fault> {
    let from = key::UserById::prefix((indexed(view)? + 1) << SLOT_BITS);
    let listed = view.list_from::<key::UserById>((), from).take(limit);
    let names = listed.map(|entry| entry.map(|(key, user)| (key.user, user.name)));
    names.collect()
}

impl Join {
    pub(crate) fn apply(self, at: &mut Transaction<'_, impl View>) -> RuleResult {
        let invitation = check_admission(&at.db, self.invitation, at.now)?;
        // A name that is taken gets the more specific rejection.
        if user::named(&at.db, &self.sign_up.register.name)?.is_none() {
            check_name(&at.db, &self.name)?;
        }
        let is_index_complete = indexed(&at.db)? == at.totals.users;
        let is_first_admin = at.totals.users == 0
            && at.totals.level >= level::FIRST_ADMIN
            && invitation.as_ref().is_some_and(|it| it.note == FIRST_ADMIN);

        let reply = self.sign_up.create(at)?;
        if is_first_admin && let Reply::Registered { user } = reply {
            let promote = Decide {
                subject: Some(Subject::User(user)),
                appeal: None,
                measure: Measure::SetRole(Role::Admin),
                reason: "the first account of this site".to_owned(),
                is_operator: true,
            };
            promote.apply(at)?;
        }
        if let Some(mut invitation) = invitation {
            let key = invitation_key(invitation.code);
            invitation.uses_left -= 1;
            match invitation.uses_left {
                0 => at.db.delete(&key),
                _ => at.db.put(&key, &invitation),
            }
        }
        for form in self.name.own {
            at.db.put(&key::NameForm { form }, &());
        }
        if is_index_complete {
            at.db.put(&key::NamesIndexed {}, &at.totals.users);
        }
        Ok(reply)
    }
}

impl IndexNames {
    pub(crate) fn apply(self, at: &mut Transaction<'_, impl View>) -> RuleResult {
        for form in self.forms {
            at.db.put(&key::NameForm { form }, &());
        }
        let last = (self.last.0 >> SLOT_BITS).min(at.totals.users);
        at.db
            .put(&key::NamesIndexed {}, &indexed(&at.db)?.max(last));
        Ok(Reply::Done)
    }
}

impl CreateInvitation {
    pub(crate) fn apply(self, at: &mut Transaction<'_, impl View>) -> RuleResult {
        if !self.is_operator {
            at.actor_with(Role::Moderator)?;
        }
        let stored = invitations(&at.db, Timestamp(0))?;
        let id = stored.first().map_or(0, |it| it.id + 1).max(at.now.0);
        let (valid, expired): (Vec<_>, Vec<_>) = stored.iter().partition(|it| it.expires > at.now);
        if valid.len() >= INVITATIONS_MAX {
            return Err(Rejection::TooManyInvitations.into());
        }

        for invitation in expired {
            at.db.delete(&invitation_key(invitation.code));
        }
        let invitation = Invitation {
            code: self.code,
            id,
            uses_left: self.uses.max(1),
            expires: Timestamp(at.now.0.saturating_add(self.lifetime_ms)),
            note: self.note,
        };
        at.db.put(&invitation_key(self.code), &invitation);
        Ok(Reply::Done)
    }
}

impl WithdrawInvitation {
    pub(crate) fn apply(self, at: &mut Transaction<'_, impl View>) -> RuleResult {
        at.actor_with(Role::Moderator)?;
        let mut valid = invitations(&at.db, at.now)?.into_iter();
        let found = valid.find(|it| it.id == self.id);
        let code = found.ok_or(Rejection::InvitationNotFound)?.code;

        at.db.delete(&invitation_key(code));
        Ok(Reply::Done)
    }
}

pub(crate) fn invitation_key(code: CodeHash) -> key::Invited {
    let bytes = code.0.iter().take(8);
    let tag = bytes.fold(0, |tag, byte| tag << 8 | u64::from(*byte));
    key::Invited { tag }
}

fn indexed(view: &impl View) -> Result<u64, Fault> {
    Ok(view.read(&key::NamesIndexed {})?.unwrap_or_default())
}
