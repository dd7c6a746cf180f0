//! The ways to log in besides a password: passkeys, an authenticator app (TOTP), and an OpenID Connect identity.
//!
//! The entry node verifies all signatures and codes. The state stores what they are verified against.
use std::fmt;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::account::alert::Alert;
use crate::account::api_token::Scope;
use crate::account::login::Challenge;
use crate::account::{self, former_identity, provider, token};
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::UserId;
use crate::time::Timestamp;

/// Maximum number of passkeys of one account.
pub const PASSKEYS_MAX: usize = 16;

/// One account's methods. The default, a password alone, is not stored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoginMethods {
    /// The stored password hash matches no known password. Such an account has an `identity`.
    pub is_passwordless: bool,
    pub totp: Option<Totp>,
    /// A secret that awaits its first code.
    pub pending_totp: Option<TotpSecret>,
    /// Oldest first.
    pub passkeys: Vec<Passkey>,
    pub identity: Option<ExternalIdentity>,
}

/// The key of an authenticator app (RFC 6238). `Debug` does not show it.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TotpSecret(pub [u8; 20]);

/// A secret, and the 30-second step of a code that matched it. Only codes of later steps are accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totp {
    pub secret: TotpSecret,
    pub step: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Passkey {
    /// Derived from the credential's id.
    pub id: u64,
    pub name: String,
    /// The relying party id: the passkey works at this domain and below it.
    pub domain: String,
    /// The public key and its counter, in the JSON format of `webauthn-rs`.
    pub credential: String,
    pub created: Timestamp,
    pub last_used: Option<Timestamp>,
}

/// A person at an OpenID provider. The issuer is a URL, so it has no spaces.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExternalIdentity {
    pub issuer: String,
    pub subject: String,
}

/// The actor changes a login method.
///
/// The reply is `SessionsEnded` exactly if this adds the first second factor. That also ends all
/// recovery, reset and verification codes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeLoginMethod {
    pub verified_hash: String,
    pub change: MethodChange,
}

/// The order of variants is the log's format: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MethodChange {
    /// An active secret stays in use until this one is activated.
    BeginTotp(TotpSecret),
    ActivateTotp(Totp),
    RemoveTotp,
    AddPasskey(Passkey, Challenge),
    RemovePasskey(u64),
    /// Replaces an earlier identity.
    Link(ExternalIdentity, Challenge),
    Unlink,
}

/// An operator sets the identity of an account, for example after a change of provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkIdentity {
    pub user: UserId,
    pub identity: ExternalIdentity,
}

/// Returns the methods of `user`, which are the default if there is no such user.
pub fn of(view: &impl View, user: UserId) -> Result<LoginMethods, Fault> {
    Ok(view.read(&key::MethodsOf { user })?.unwrap_or_default())
}

/// Returns whether `user` should replace the authenticator app, because its secret may have been stolen from the site.
pub fn is_totp_exposed(view: &impl View, user: UserId) -> Result<bool, Fault> {
    view.has(&key::ExposedTotp { user })
}

/// Returns the user who is linked to `identity`.
pub fn linked_user(view: &impl View, identity: &ExternalIdentity) -> Result<Option<UserId>, Fault> {
    view.read(&identity.key())
}

impl LoginMethods {
    /// Returns whether a password or an identity alone is not enough to log in.
    #[must_use]
    pub fn has_second_factor(&self) -> bool {
        self.totp.is_some() || !self.passkeys.is_empty()
    }
}

impl fmt::Debug for TotpSecret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("TotpSecret")
    }
}

impl ExternalIdentity {
    pub(crate) fn key(&self) -> key::UserByIdentity {
        let identity = format!("{} {}", self.issuer, self.subject);
        key::UserByIdentity { identity }
    }

    /// Returns the first 8 bytes of the identity's SHA-256.
    pub(crate) fn digest(&self) -> u64 {
        let digest: [u8; 32] = Sha256::digest(self.key().identity).into();
        u64::from_be_bytes(*digest.first_chunk().expect("8 of 32 bytes"))
    }
}

impl ChangeLoginMethod {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = account::verified_actor(tx, &self.verified_hash)?;
        let old = of(&tx.db, user)?;
        let (current, _) = tx.token()?;
        let mut new = old.clone();
        let is_announced = !matches!(self.change, MethodChange::BeginTotp(_));
        self.change.apply(tx, &mut new)?;
        if tx.has_v0_11() && new.identity != old.identity {
            tx.active_actor()?;
            // Otherwise a leaver could continue with a friend's identity.
            if old.identity.is_some() {
                provider::check_optional(&tx.db)?;
            }
            if let Some(identity) = &new.identity {
                former_identity::check_not_held(&tx.db, identity)?;
                provider::confirm(tx, user)?;
            }
        }

        store(tx, user, &new)?;
        if is_announced && new != old {
            Alert::LoginMethodsChanged.send(tx, user)?;
        }
        if old.has_second_factor() || !new.has_second_factor() {
            return Ok(Reply::Done);
        }
        if tx.has_v0_11() {
            // The password alone sufficed to obtain these, and a recovery code now replaces the second factor.
            let mut recovery = account::recovery(&tx.db, user)?;
            recovery.codes.clear();
            recovery.cancel_pending(tx, user)?;
            account::store(tx, user, &recovery)?;
            new.pending_totp = None;
            store(tx, user, &new)?;
        }
        // From now on, whatever can act as staff has passed the second factor.
        let mut ended = token::all(&tx.db, user)?;
        ended.retain(|(hash, it)| *hash != current && it.scopes.allows(Scope::Moderate));
        let sessions = token::end_sessions(tx, user, |hash| ended.iter().any(|it| it.0 == hash))?;
        Ok(Reply::SessionsEnded { sessions })
    }
}

impl MethodChange {
    fn apply(
        self,
        tx: &mut Transaction<'_, impl View>,
        methods: &mut LoginMethods,
    ) -> Result<(), Error> {
        match self {
            Self::BeginTotp(secret) => methods.pending_totp = Some(secret),
            Self::ActivateTotp(totp) => {
                let pending = methods.pending_totp.take_if(|it| *it == totp.secret);
                pending.ok_or(Rejection::InvalidCode)?;
                methods.totp = Some(totp);
            }
            Self::RemoveTotp => {
                methods.totp = None;
                methods.pending_totp = None;
            }
            Self::AddPasskey(passkey, challenge) => {
                challenge.consume(tx)?;
                // An authenticator keeps one passkey for each account and domain.
                methods.passkeys.retain(|it| it.id != passkey.id);
                if methods.passkeys.len() >= PASSKEYS_MAX {
                    return Err(Rejection::TooManyCredentials.into());
                }
                methods.passkeys.push(passkey);
            }
            Self::RemovePasskey(id) => methods.passkeys.retain(|it| it.id != id),
            Self::Link(identity, challenge) => {
                challenge.consume(tx)?;
                methods.identity = Some(identity);
            }
            Self::Unlink if methods.is_passwordless => {
                return Err(Rejection::LastLoginMethod.into());
            }
            Self::Unlink => methods.identity = None,
        }
        Ok(())
    }
}

impl LinkIdentity {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        account::password_hash(&tx.db, self.user)?.ok_or(Rejection::UserNotFound)?;
        let mut methods = of(&tx.db, self.user)?;
        methods.identity = Some(self.identity);
        store(tx, self.user, &methods)?;
        Alert::LoginMethodsChanged.send(tx, self.user)?;
        Ok(Reply::Done)
    }
}

/// Writes the methods and the index of their identity.
///
/// # Errors
/// [`Rejection::IdentityTaken`] if the identity belongs to another account.
pub(crate) fn store(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    methods: &LoginMethods,
) -> Result<(), Error> {
    let old = of(&tx.db, user)?;
    if old.identity != methods.identity {
        if let Some(identity) = &old.identity {
            tx.db.delete(&identity.key());
            if tx.has_v0_11() {
                former_identity::add(tx, user, identity.digest())?;
            }
        }
        if let Some(identity) = &methods.identity {
            if tx.db.has(&identity.key())? {
                return Err(Rejection::IdentityTaken.into());
            }
            tx.db.put(&identity.key(), &user);
            former_identity::remove(tx, identity.digest())?;
            tx.emit(Event::IdentityLinked { user });
        }
    }
    if old == *methods {
        return Ok(());
    }
    let secret = |it: &LoginMethods| it.totp.map(|totp| totp.secret);
    if secret(&old) != secret(methods) && is_totp_exposed(&tx.db, user)? {
        tx.db.delete(&key::ExposedTotp { user });
    }
    match *methods == LoginMethods::default() {
        true => tx.db.delete(&key::MethodsOf { user }),
        false => tx.db.put(&key::MethodsOf { user }, methods),
    }
    Ok(())
}

/// Like [`remove_all`], but keeps the identity if the site has no other way to log in.
pub(crate) fn reset(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Error> {
    let mut methods = LoginMethods::default();
    if provider::is_required(&tx.db)? {
        methods.identity = of(&tx.db, user)?.identity;
        methods.is_passwordless = provider::replaces_password(&tx.db, user)?;
    }
    store(tx, user, &methods)
}

/// Leaves `user` with a password alone.
pub(crate) fn remove_all(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Error> {
    store(tx, user, &LoginMethods::default())
}
