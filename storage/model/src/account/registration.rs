//! Who may create an account: the registration mode, invitations, and look-alike names.
//!
//! Unicode's table of confusable characters changes with each release, so no rule reads it. The entry node
//! derives hashes from a name, its *forms*, and the state stores the forms that are taken. They are never
//! released, so the look-alikes of a deleted account's name stay unavailable.
use serde::{Deserialize, Serialize};

use crate::account::login::{self, Challenge, Proof};
use crate::account::methods::{self, ExternalIdentity, LoginMethods};
use crate::account::token::TokenHash;
use crate::account::user::{self, Login};
use crate::account::{self, CodeHash, Recovery, former_identity, provider};
use crate::cluster::site;
use crate::engine::command::Reply;
use crate::engine::key::{self, Key as _};
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::{SLOT_BITS, UserId};
use crate::moderation::action::Measure;
use crate::moderation::{Decide, Subject};
use crate::privacy::visibility::Role;
use crate::social::relation;
use crate::time::Timestamp;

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
    /// It ends with the role of this user. `None` for an operator, and before level 11. It came with version 2.
    pub creator: Option<UserId>,
    /// The creator agrees that each new user and the creator follow each other. It came with version 3.
    pub follows: bool,
}

/// What moderators learn about the invitation of an account, also after the invitation has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsedInvitation {
    pub id: u64,
    pub creator: Option<UserId>,
    pub note: String,
}

/// Creates an account with its first session. The name is already trimmed and checked for length.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Register {
    pub name: String,
    /// A PHC string (argon2id), which the entry node made.
    pub password_hash: String,
    pub token: TokenHash,
    pub user_agent: String,
    pub recovery_codes: Vec<CodeHash>,
    /// Ignored unless registration is by invitation, or it makes two users follow each other.
    pub invitation: Option<CodeHash>,
    pub forms: NameForms,
    /// The account logs in with this identity, and has no password.
    #[serde(skip)]
    pub identity: Option<(ExternalIdentity, Challenge)>,
    /// The new user agrees to [`Invitation::follows`].
    #[serde(skip)]
    pub follows_inviter: bool,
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
    /// See [`Invitation::follows`]. Ignored for an operator.
    #[serde(skip)]
    pub follows: bool,
}

/// A moderator withdraws an invitation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WithdrawInvitation {
    pub id: u64,
}

/// Checks that registration is possible at log time `now`. Returns the invitation that it would use.
///
/// # Errors
/// A rejection if registration is closed, or needs a valid `code` or an `identity`, or if that identity is not free.
pub fn check_admission(
    view: &impl View,
    code: Option<CodeHash>,
    identity: Option<&ExternalIdentity>,
    now: Timestamp,
) -> Result<Option<Invitation>, Error> {
    match identity {
        Some(identity) => former_identity::check_not_held(view, identity)?,
        None => provider::check_optional(view)?,
    }
    match site::value(view, &site::REGISTRATION)?.as_deref() {
        Some("closed") => Err(Rejection::RegistrationClosed.into()),
        Some("provider") if level::of(view)? >= level::V0_11 => {
            // Otherwise a member could create accounts for strangers, by unlinking each.
            match former_identity::user(view, identity.ok_or(Rejection::ProviderRequired)?)? {
                Some(_) => Err(Rejection::IdentityHeld.into()),
                None => Ok(None),
            }
        }
        Some("invite") => {
            let found = invitation(view, code.ok_or(Rejection::InvitationRequired)?)?;
            let valid = found.filter(|it| it.expires > now);
            Ok(Some(valid.ok_or(Rejection::InvitationNotFound)?))
        }
        _ => Ok(None),
    }
}

/// Returns whether an account was ever created.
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
pub fn invitation(view: &impl View, code: CodeHash) -> Result<Option<Invitation>, Fault> {
    let found = view.read(&invitation_key(code))?;
    Ok(found.filter(|it| it.code == code))
}

/// Returns the invitations that expire after `now`, newest first.
pub fn invitations(view: &impl View, now: Timestamp) -> Result<Vec<Invitation>, Fault> {
    let listed = view.list::<key::Invited>((), None);
    let all = listed.map(|entry| entry.map(|(_, it)| it));
    let mut all = all.collect::<Result<Vec<_>, _>>()?;
    all.retain(|it| it.expires > now);
    all.sort_by_key(|it| std::cmp::Reverse(it.id));
    Ok(all)
}

/// Returns up to `limit` users whose forms may be missing, oldest first: those who were imported.
/// The name of a deleted user is empty.
pub fn unindexed_names(view: &impl View, limit: usize) -> Result<Vec<(UserId, String)>, Fault> {
    let from = key::UserById::prefix((indexed(view)? + 1) << SLOT_BITS);
    let listed = view.list_from::<key::UserById>((), from).take(limit);
    let names = listed.map(|entry| entry.map(|(key, user)| (key.user, user.name)));
    names
        .take_while(|it| !it.as_ref().is_ok_and(|(user, _)| user.is_remote()))
        .collect()
}

impl Register {
    /// Returns a registration without an invitation, recovery codes or a check for look-alike names.
    #[must_use]
    pub fn new(name: String, password_hash: String, token: TokenHash) -> Self {
        Self {
            name,
            password_hash,
            token,
            user_agent: String::new(),
            recovery_codes: Vec::new(),
            invitation: None,
            forms: NameForms::default(),
            identity: None,
            follows_inviter: false,
        }
    }

    pub(crate) fn apply(mut self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let (identity, challenge) = self.identity.take().unzip();
        if let Some(challenge) = challenge {
            let ticket = challenge.consume(tx)?;
            login::set_provider_login(tx, self.token, ticket.map(|it| it.authenticated))?;
        }
        let user = self.create(tx, identity.as_ref())?;
        if identity.is_some() {
            let methods = LoginMethods {
                is_passwordless: true,
                identity,
                ..LoginMethods::default()
            };
            methods::store(tx, user, &methods)?;
            provider::confirm(tx, user)?;
        }
        Ok(Reply::Registered { user })
    }

    fn create(
        self,
        tx: &mut Transaction<'_, impl View>,
        identity: Option<&ExternalIdentity>,
    ) -> Result<UserId, Error> {
        let needed = check_admission(&tx.db, self.invitation, identity, tx.now)?;
        let introduction = self.introduction(&tx.db, tx.now)?;
        let inviter = introduction.as_ref().and_then(|it| it.creator);
        // A follow takes a use even where registration needs none, or one link would give anybody a follow.
        let invitation = needed.or(introduction);
        // A name that is taken gets the more specific rejection.
        let handle = user::canonical_name(&self.name);
        if user::holder(&tx.db, &self.name)?.is_none()
            && !tx.db.has(&key::UserByHandle { handle })?
        {
            check_name(&tx.db, &self.forms)?;
        }
        let is_index_complete = indexed(&tx.db)? == tx.totals.users;
        let is_first_admin = tx.totals.users == 0
            && tx.has(level::V0_9)
            && invitation.as_ref().is_some_and(|it| it.note == FIRST_ADMIN);

        let user = user::create(tx, self.name, self.password_hash.clone(), tx.stamp)?;
        let login = Login {
            user,
            verified_hash: self.password_hash,
            rehashed: None,
            token: self.token,
            user_agent: self.user_agent,
            proof: Proof::Password,
            code: None,
        };
        login.begin_session(tx)?;
        let recovery = Recovery {
            codes: self.recovery_codes,
            ..Recovery::default()
        };
        account::store(tx, user, &recovery)?;
        if is_first_admin {
            let promote = Decide {
                subject: Some(Subject::User(user)),
                appeal: None,
                measure: Measure::SetRole(Role::Admin),
                reason: "the first account of this site".to_owned(),
                is_operator: true,
                version: None,
            };
            promote.apply(tx)?;
        }
        if let Some(invitation) = invitation {
            invitation.spend(tx, user);
        }
        if let Some(inviter) = inviter {
            relation::introduce(tx, user, inviter)?;
        }
        for form in self.forms.own {
            tx.db.put(&key::NameForm { form }, &());
        }
        if is_index_complete {
            tx.db.put(&key::NamesIndexed {}, &tx.totals.users);
        }
        Ok(user)
    }

    /// Returns the invitation if it is valid at `now`, and both its creator and the new user agree to the follows.
    fn introduction(&self, view: &impl View, now: Timestamp) -> Result<Option<Invitation>, Fault> {
        let Some(code) = self.invitation.filter(|_| self.follows_inviter) else {
            return Ok(None);
        };
        Ok(invitation(view, code)?.filter(|it| it.follows && it.expires > now))
    }
}

impl Invitation {
    /// Takes one use for the registration of `user`.
    fn spend(mut self, tx: &mut Transaction<'_, impl View>, user: UserId) {
        let key = invitation_key(self.code);
        let used = UsedInvitation {
            id: self.id,
            creator: self.creator,
            note: self.note.clone(),
        };
        if tx.has_v0_10() {
            tx.db.put(&key::InvitedWith { user }, &used);
        }
        self.uses_left -= 1;
        match self.uses_left {
            0 => tx.db.delete(&key),
            _ => tx.db.put(&key, &self),
        }
    }
}

impl IndexNames {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        for form in self.forms {
            tx.db.put(&key::NameForm { form }, &());
        }
        let last = (self.last.0 >> SLOT_BITS).min(tx.totals.users);
        tx.db
            .put(&key::NamesIndexed {}, &indexed(&tx.db)?.max(last));
        Ok(Reply::Done)
    }
}

impl CreateInvitation {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let creator = (!self.is_operator).then(|| tx.actor_with(Role::Moderator));
        let creator = creator.transpose()?.filter(|_| tx.has_v0_10());
        let stored = invitations(&tx.db, Timestamp(0))?;
        let id = stored.first().map_or(0, |it| it.id + 1).max(tx.now.0);
        let (valid, expired): (Vec<_>, Vec<_>) = stored.iter().partition(|it| it.expires > tx.now);
        if valid.len() >= INVITATIONS_MAX {
            return Err(Rejection::TooManyInvitations.into());
        }

        for invitation in expired {
            tx.db.delete(&invitation_key(invitation.code));
        }
        let invitation = Invitation {
            code: self.code,
            id,
            uses_left: self.uses.max(1),
            expires: Timestamp(tx.now.0.saturating_add(self.lifetime_ms)),
            note: self.note,
            creator,
            follows: self.follows && creator.is_some(),
        };
        tx.db.put(&invitation_key(self.code), &invitation);
        Ok(Reply::Done)
    }
}

impl WithdrawInvitation {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        tx.actor_with(Role::Moderator)?;
        let mut valid = invitations(&tx.db, tx.now)?.into_iter();
        let found = valid.find(|it| it.id == self.id);
        let code = found.ok_or(Rejection::InvitationNotFound)?.code;

        tx.db.delete(&invitation_key(code));
        Ok(Reply::Done)
    }
}

/// Withdraws the invitations that `user` has created.
pub(crate) fn withdraw_all(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Fault> {
    for invitation in invitations(&tx.db, Timestamp(0))? {
        if invitation.creator == Some(user) {
            tx.db.delete(&invitation_key(invitation.code));
        }
    }
    Ok(())
}

pub(crate) fn invitation_key(code: CodeHash) -> key::Invited {
    let bytes = code.0.iter().take(8);
    let tag = bytes.fold(0, |tag, byte| tag << 8 | u64::from(*byte));
    key::Invited { tag }
}

fn indexed(view: &impl View) -> Result<u64, Fault> {
    Ok(view.read(&key::NamesIndexed {})?.unwrap_or_default())
}
