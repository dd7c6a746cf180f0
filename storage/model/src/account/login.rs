//! The rule for new sessions: an account with a second factor needs a passkey, or a code besides its password or
//! identity. Each proof is accepted once in the whole cluster.
use serde::{Deserialize, Serialize};

use crate::account::alert::Alert;
use crate::account::methods::{self, ExternalIdentity, Totp};
use crate::account::ticket::{self, Ticket};
use crate::account::token::{self, TokenHash};
use crate::account::user::Login;
use crate::account::{self, CodeHash, provider};
use crate::engine::command::{Reply, RequestId};
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::time::{self, Timestamp};

/// How long a challenge is valid, by request time, in milliseconds.
pub const CHALLENGE_LIFETIME_MS: u64 = 15 * 60 * 1000;
/// How long a login counts as recent, in milliseconds.
pub const RECENT_LOGIN_MS: u64 = 10 * 60 * 1000;

/// Identifies an exchange with an authenticator or an OpenID provider. Any node issues one without a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Challenge {
    /// Request time ([`time::request_time`]).
    pub issued: Timestamp,
    pub id: RequestId,
}

/// Uses up a challenge before a step that must not be repeated, such as redeeming an authorization code.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsumeChallenge(pub Challenge);

/// What the entry node has verified. The order of variants is the log's format: append only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Proof {
    #[default]
    Password,
    Identity(ExternalIdentity, Challenge),
    /// `credential` replaces the stored one, because its counter has advanced.
    Passkey {
        id: u64,
        credential: String,
        challenge: Challenge,
    },
}

/// The order of variants is the log's format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SecondFactor {
    Totp(Totp),
    RecoveryCode(CodeHash),
}

/// Ends the actor's session `token`, and gives its login time to the actor's own session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfirmSession {
    pub token: TokenHash,
}

/// Returns whether the session's user was authenticated within [`RECENT_LOGIN_MS`].
pub fn is_recent(view: &impl View, token: TokenHash) -> Result<bool, Fault> {
    let created = view
        .read(&key::SessionStart { token })?
        .map(|it| it.created);
    let login = provider_login(view, token)?.or(created);
    let now = time::last_stamp(view)?;
    Ok(login.is_some_and(|it| now.0.abs_diff(it.0) <= RECENT_LOGIN_MS))
}

/// Returns [`Ticket::authenticated`], if the session's latest login used a ticket.
pub fn provider_login(view: &impl View, token: TokenHash) -> Result<Option<Timestamp>, Fault> {
    view.read_once(&key::ProviderLogin { token })
}

pub(super) fn set_provider_login(
    tx: &mut Transaction<'_, impl View>,
    token: TokenHash,
    time: Option<Timestamp>,
) -> Result<(), Fault> {
    if let Some(time) = time {
        tx.db.put(&key::ProviderLogin { token }, &time);
    } else if provider_login(&tx.db, token)?.is_some() {
        tx.db.delete(&key::ProviderLogin { token });
    }
    Ok(())
}

impl Challenge {
    /// A used challenge is remembered and swept like a request, which outlasts its lifetime. Returns its ticket.
    pub(crate) fn consume(
        self,
        tx: &mut Transaction<'_, impl View>,
    ) -> Result<Option<Ticket>, Error> {
        let issued = self.issued;
        let request = self.id;
        let key = key::Request { issued, request };
        let age = tx.request_time.0.checked_sub(issued.0);
        if age.is_none_or(|age| age > CHALLENGE_LIFETIME_MS) || tx.db.has(&key)? {
            return Err(Rejection::ChallengeExpired.into());
        }
        tx.db.put(&key, &Reply::Done);
        Ok(ticket::take(tx, self)?)
    }
}

impl ConsumeChallenge {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        self.0.consume(tx).map(|_| Reply::Done)
    }
}

impl Login {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = self.user;
        let reply = self.begin_session(tx)?;
        provider::check_login(tx, user, &self.proof)?;
        let mut methods = methods::of(&tx.db, user)?;
        let mut is_complete = !methods.has_second_factor();
        match self.proof {
            Proof::Password => {}
            Proof::Identity(identity, challenge) => {
                let ticket = challenge.consume(tx)?;
                set_provider_login(tx, self.token, ticket.map(|it| it.authenticated))?;
                if methods.identity != Some(identity) {
                    return Err(Rejection::UserNotFound.into());
                }
            }
            Proof::Passkey {
                id,
                credential,
                challenge,
            } => {
                challenge.consume(tx)?;
                let passkey = methods.passkeys.iter_mut().find(|it| it.id == id);
                let passkey = passkey.ok_or(Rejection::UserNotFound)?;
                passkey.credential = credential;
                passkey.last_used = Some(tx.stamp);
                is_complete = true;
            }
        }
        match self.code.filter(|_| !is_complete) {
            None if is_complete => {}
            None => return Err(Rejection::SecondFactorRequired.into()),
            Some(SecondFactor::Totp(totp)) => {
                let old = methods.totp.replace(totp);
                let valid = old.filter(|it| it.secret == totp.secret && it.step < totp.step);
                valid.ok_or(Rejection::InvalidCode)?;
            }
            Some(SecondFactor::RecoveryCode(code)) => {
                let mut recovery = account::recovery(&tx.db, user)?;
                if !recovery.codes.contains(&code) {
                    return Err(Rejection::InvalidCode.into());
                }
                recovery.codes.retain(|it| *it != code);
                account::store(tx, user, &recovery)?;
                Alert::RecoveryCodeUsed.send(tx, user)?;
            }
        }
        methods::store(tx, user, &methods)?;
        Ok(reply)
    }
}

impl ConfirmSession {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let (current, user) = tx.session()?;
        let token = self.token;
        let other = tx.db.read(&key::Session { token })?;
        let is_valid = other.is_some_and(|it| it.user == user && it.scopes.is_session());
        let origin = tx.db.read(&key::SessionStart { token })?;
        let origin = origin.filter(|_| is_valid && token != current);
        let origin = origin.ok_or(Rejection::SessionNotFound)?;

        tx.db.put(&key::SessionStart { token: current }, &origin);
        set_provider_login(tx, current, provider_login(&tx.db, token)?)?;
        let sessions = token::end_sessions(tx, user, |it| it == token)?;
        Ok(Reply::SessionsEnded { sessions })
    }
}
