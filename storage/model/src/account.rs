//! Account credentials: password changes, recovery codes, the email address, and password resets.
//!
//! The entry node generates every code and sends any mail. Only SHA-256 hashes of
//! codes enter the log. A command that requires the password carries the stored hash against which
//! the entry node verified it, and is rejected if that hash has changed since.
pub mod alert;
pub mod api_token;
pub mod directory;
pub mod export_link;
pub mod former_identity;
pub mod login;
pub mod methods;
pub mod profile;
pub mod provider;
pub mod quota;
pub mod regain;
pub mod registration;
pub mod rename;
pub mod ticket;
pub mod token;
pub mod user;

use serde::{Deserialize, Serialize};

use crate::account::alert::Alert;
use crate::account::regain::Means;
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::record::Account;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::UserId;
use crate::moderation::admin;
use crate::privacy::visibility::{self, UserState};
use crate::time::Timestamp;

const HOUR_MS: u64 = 60 * 60 * 1000;
/// Lifetime of a mailed password reset code, in milliseconds.
pub const MAILED_RESET_MS: u64 = HOUR_MS;
/// Lifetime of an operator's reset code and of an email verification code, in milliseconds.
pub const CODE_LIFETIME_MS: u64 = 24 * HOUR_MS;
/// Maximum number of unexpired codes of one kind. Each is one mail, so this limits the mail rate.
pub const OPEN_CODES_MAX: usize = 5;

/// SHA-256 of a recovery, reset or verification code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CodeHash(pub [u8; 32]);

/// A single-use code that is valid until log time reaches `expires`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpiringCode {
    pub hash: CodeHash,
    pub expires: Timestamp,
}

/// The ways in which a user can regain an account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// Unused recovery codes. They do not expire.
    pub codes: Vec<CodeHash>,
    /// Mailed password reset codes.
    pub resets: Vec<ExpiringCode>,
    /// An operator's password reset code.
    pub operator_reset: Option<ExpiringCode>,
    /// The verified address.
    pub email: Option<String>,
    /// An address that the last of `verifications` was mailed to.
    pub pending_email: Option<String>,
    /// Recently mailed verification codes, oldest first. Only the last one is valid.
    pub verifications: Vec<ExpiringCode>,
}

impl Recovery {
    /// Returns whether `code` can reset the password at log time `now`.
    #[must_use]
    pub fn accepts_reset(&self, code: CodeHash, now: Timestamp) -> bool {
        let mut resets = self.resets.iter().chain(&self.operator_reset);
        self.codes.contains(&code) || resets.any(|it| it.matches(code, now))
    }

    /// Returns whether `code` verifies the pending address at log time `now`.
    #[must_use]
    pub fn accepts_verification(&self, code: CodeHash, now: Timestamp) -> bool {
        let last = self.verifications.last();
        self.pending_email.is_some() && last.is_some_and(|it| it.matches(code, now))
    }

    /// Ends the reset codes of `user`, and the verification of a new address.
    ///
    /// From level 14 on, a suspended account keeps an operator's code. Otherwise a thief could cancel each one in time.
    fn cancel_pending(
        &mut self,
        tx: &Transaction<'_, impl View>,
        user: UserId,
    ) -> Result<(), Fault> {
        self.resets.clear();
        self.pending_email = None;
        if !tx.has_v0_13() || visibility::standing(&tx.db, user)?.state != UserState::Suspended {
            self.operator_reset = None;
        }
        Ok(())
    }
}

impl ExpiringCode {
    fn new(hash: CodeHash, now: Timestamp, lifetime_ms: u64) -> Self {
        let expires = Timestamp(now.0.saturating_add(lifetime_ms));
        Self { hash, expires }
    }

    fn matches(&self, code: CodeHash, now: Timestamp) -> bool {
        self.hash == code && self.expires > now
    }
}

/// Replaces the actor's password, ends all other sessions, and cancels reset codes and a pending address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangePassword {
    pub verified_hash: String,
    pub password_hash: String,
}

/// The actor ends every way into the account that a thief may have: the password, all codes, the other login
/// methods, all sessions with their push subscriptions, all API tokens, and its invitations and reset links.
/// From level 14 on, it also has the effects of [`regain`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecureAccount {
    pub verified_hash: String,
    pub password_hash: String,
    pub codes: Vec<CodeHash>,
    /// The verified address is removed unless it is this one.
    pub kept_email: Option<String>,
}

/// Replaces the actor's recovery codes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetRecoveryCodes {
    pub verified_hash: String,
    pub codes: Vec<CodeHash>,
}

/// Records an address that awaits verification with the given code. A verified address stays in use
/// until then. `None` removes both addresses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetEmail {
    pub verified_hash: String,
    pub pending: Option<(String, CodeHash)>,
}

/// Makes the pending address the verified one. Needs no session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerifyEmail {
    pub user: UserId,
    pub code: CodeHash,
}

/// Adds a password reset code. Needs no session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssueResetCode {
    pub user: UserId,
    pub code: CodeHash,
    /// The address that the code is mailed to, which must be the verified one. Earlier codes stay
    /// valid, because anybody can request a mail. `None`: an operator's code, which replaces them.
    pub mailed_to: Option<String>,
}

/// Uses up a recovery or reset code, replaces the password, and ends all sessions. Needs no session.
///
/// An operator's code also removes the recovery codes, the address and the other login methods. They were of no
/// use to the owner, and may belong to somebody who has taken over the account. Any other code keeps a second factor.
/// From level 14 on, every code ends the user's invitations and reset links, and has the effects of [`regain`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResetPassword {
    pub user: UserId,
    pub code: CodeHash,
    pub password_hash: String,
}

/// Returns the recovery data of `user`, which is empty if there is no such user.
pub fn recovery(view: &impl View, user: UserId) -> Result<Recovery, Fault> {
    Ok(view.read(&key::RecoveryOf { user })?.unwrap_or_default())
}

/// Returns the stored password hash of `user`, as a PHC string.
pub fn password_hash(view: &impl View, user: UserId) -> Result<Option<String>, Fault> {
    let account = view.read(&key::AccountOf { user })?;
    Ok(account.map(|account| account.password_hash))
}

impl ChangePassword {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = verified_actor(tx, &self.verified_hash)?;
        let (current, _) = tx.token()?;
        if provider::is_required_of(&tx.db, user)? {
            return Err(Rejection::ProviderRequired.into());
        }
        Alert::PasswordChanged.send(tx, user)?;
        let recovery = recovery(&tx.db, user)?;

        set_password(tx, user, self.password_hash, recovery, Means::Secured)?;
        let sessions = token::end_sessions(tx, user, |token| token != current)?;
        Ok(Reply::SessionsEnded { sessions })
    }
}

impl SecureAccount {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = verified_actor(tx, &self.verified_hash)?;
        Alert::PasswordChanged.send(tx, user)?;
        let old = recovery(&tx.db, user)?;
        let mut email = old.email;
        if email.is_some() && email != self.kept_email {
            Alert::EmailChanged.send(tx, user)?;
            email = None;
        }
        let recovery = Recovery {
            codes: self.codes,
            email,
            operator_reset: old.operator_reset,
            ..Recovery::default()
        };
        set_password(tx, user, self.password_hash, recovery, Means::Secured)?;
        if tx.has_v0_13() {
            regain::apply(tx, user, Means::Secured)?;
        }
        methods::reset(tx, user)?;
        withdraw_grants(tx, user)?;
        let sessions = token::end_sessions(tx, user, |_| true)?;
        Ok(Reply::SessionsEnded { sessions })
    }
}

impl SetRecoveryCodes {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = verified_actor(tx, &self.verified_hash)?;
        let mut recovery = recovery(&tx.db, user)?;

        recovery.codes = self.codes;
        Alert::RecoveryCodesChanged.send(tx, user)?;
        store(tx, user, &recovery)?;
        Ok(Reply::Done)
    }
}

impl SetEmail {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = verified_actor(tx, &self.verified_hash)?;
        let mut recovery = recovery(&tx.db, user)?;

        if let Some((address, code)) = self.pending {
            add_code(&mut recovery.verifications, code, tx.now, CODE_LIFETIME_MS)?;
            recovery.pending_email = Some(address);
            Alert::EmailRequested.send(tx, user)?;
        } else {
            if recovery.email.is_some() {
                Alert::EmailChanged.send(tx, user)?;
            }
            recovery.email = None;
            recovery.pending_email = None;
            recovery.resets.clear();
        }
        store(tx, user, &recovery)?;
        Ok(Reply::Done)
    }
}

impl VerifyEmail {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let mut recovery = recovery(&tx.db, self.user)?;
        if !recovery.accepts_verification(self.code, tx.now) {
            return Err(Rejection::InvalidCode.into());
        }

        recovery.email = recovery.pending_email.take();
        Alert::EmailChanged.send(tx, self.user)?;
        // They were mailed to the previous address.
        recovery.resets.clear();
        store(tx, self.user, &recovery)?;
        Ok(Reply::Done)
    }
}

impl IssueResetCode {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = self.user;
        let mut recovery = recovery(&tx.db, user)?;
        let is_other_address = self.mailed_to.is_some() && self.mailed_to != recovery.email;
        if is_other_address || !tx.db.has(&key::AccountOf { user })? {
            return Err(Rejection::UserNotFound.into());
        }

        if self.mailed_to.is_some() {
            provider::check_optional(&tx.db)?;
            add_code(&mut recovery.resets, self.code, tx.now, MAILED_RESET_MS)?;
        } else {
            recovery.resets.clear();
            recovery.operator_reset = Some(ExpiringCode::new(self.code, tx.now, CODE_LIFETIME_MS));
        }
        store(tx, user, &recovery)?;
        Ok(Reply::Done)
    }
}

impl ResetPassword {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let mut recovery = recovery(&tx.db, self.user)?;
        if !recovery.accepts_reset(self.code, tx.now) {
            return Err(Rejection::InvalidCode.into());
        }

        let operator_code = recovery.operator_reset.filter(|it| it.hash == self.code);
        provider::admit_reset(tx, self.user, operator_code)?;
        let means = operator_code.map_or(Means::OwnCode, |_| Means::StaffCode);
        if tx.has_v0_13() {
            regain::apply(tx, self.user, means)?;
            // A thief may have used up these mails.
            recovery.verifications.clear();
        } else {
            rename::allow_return(tx, self.user, false)?;
        }
        if operator_code.is_some() {
            recovery = Recovery::default();
            methods::reset(tx, self.user)?;
        }
        if tx.has_v0_13() || (operator_code.is_some() && tx.has_v0_11()) {
            withdraw_grants(tx, self.user)?;
        }
        Alert::PasswordReset.send(tx, self.user)?;
        recovery.codes.retain(|code| *code != self.code);
        set_password(tx, self.user, self.password_hash, recovery, means)?;
        let sessions = token::end_sessions(tx, self.user, |_| true)?;
        Ok(Reply::SessionsEnded { sessions })
    }
}

/// Returns the account of a user that another record refers to.
pub(crate) fn of(view: &impl View, user: UserId) -> Result<Account, Fault> {
    view.read(&key::AccountOf { user })?
        .ok_or_else(|| Fault(format!("user {user} is referenced but has no account")))
}

/// Writes the recovery data. An empty record is not stored.
pub(crate) fn store(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    recovery: &Recovery,
) -> Result<(), Fault> {
    let key = key::RecoveryOf { user };
    if *recovery != Recovery::default() {
        tx.db.put(&key, recovery);
    } else if tx.db.has(&key)? {
        tx.db.delete(&key);
    }
    Ok(())
}

pub(crate) fn verified_actor(
    tx: &Transaction<'_, impl View>,
    verified_hash: &str,
) -> Result<UserId, Error> {
    let (_, user) = tx.session()?;
    if of(&tx.db, user)?.password_hash != verified_hash {
        return Err(Rejection::PasswordChanged.into());
    }
    Ok(user)
}

/// Ends the access that `user` has given to others: invitations and reset links.
fn withdraw_grants(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Fault> {
    registration::withdraw_all(tx, user)?;
    if tx.db.has(&key::Staff { user })? {
        admin::cancel_reset_links(tx, |by, _| by == Some(user))?;
    }
    Ok(())
}

/// Stores a new password, and cancels whatever a holder of the old one may have started.
fn set_password(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    password_hash: String,
    mut recovery: Recovery,
    means: Means,
) -> Result<(), Error> {
    let account = Account {
        password_hash,
        ..of(&tx.db, user)?
    };
    tx.db.put(&key::AccountOf { user }, &account);
    tx.emit(Event::PasswordReplaced { user, means });
    recovery.cancel_pending(tx, user)?;
    store(tx, user, &recovery)?;
    let mut methods = methods::of(&tx.db, user)?;
    methods.is_passwordless = false;
    methods.pending_totp = None;
    methods::store(tx, user, &methods)
}

fn add_code(
    codes: &mut Vec<ExpiringCode>,
    hash: CodeHash,
    now: Timestamp,
    lifetime_ms: u64,
) -> Result<(), Rejection> {
    codes.retain(|code| code.expires > now);
    if codes.len() >= OPEN_CODES_MAX {
        return Err(Rejection::TooManyCodes);
    }
    codes.push(ExpiringCode::new(hash, now, lifetime_ms));
    Ok(())
}
