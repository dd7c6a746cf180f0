//! What all login methods have in common: the second factor, the new session, and ceremonies.
//!
//! A *ceremony* takes two requests, which may reach different nodes. The client carries its signed state from the
//! first to the second, and the log accepts its challenge once.
//!
//! The signing key is in the state, so a signature proves nothing about a user. What does is a *ticket*: a ceremony
//! whose hash is stored instead. See
//! `docs/decisions/0087-login-ceremonies-are-signed-and-used-up-in-the-log.md`.
pub mod attempts;
pub(crate) mod oidc;
pub(crate) mod passkey;
pub(crate) mod settings;
pub(crate) mod totp;

use api_common::http::error::{ApiError, Code};
use api_common::runtime;
use api_common::signing::SigningKey;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model::account::login::{Challenge, Proof, SecondFactor};
use model::account::methods::{self, ChangeLoginMethod, ExternalIdentity, MethodChange};
use model::account::ticket::{self, IssueTicket};
use model::account::user::Login;
use model::account::{self};
use model::engine::command::{Reply, RequestId};
use model::id::UserId;
use model::time;
use serde::Serialize;
use serde::de::DeserializeOwned;
use sha2::{Digest as _, Sha256};
use storage::state::SharedView;
use url::Url;

use crate::service::account::codes;
use crate::service::account::login::attempts::PendingLogin;
use crate::service::account::user::{NewSession, user_agent};
use crate::service::call::Call;
use crate::service::call::session::{Caller, NewToken};
use crate::service::text::Input;

/// The largest ceremony lists the ids of all passkeys of an account.
const CEREMONY_BYTES_MAX: usize = 64 << 10;
const APP_URL_BYTES_MAX: usize = 2_048;

/// An account whose first proof this node has verified.
pub(crate) struct Verified {
    pub(crate) user: UserId,
    pub(crate) proof: Proof,
    /// A hash with the current parameters, to replace the stored one.
    pub(crate) rehashed: Option<String>,
}

/// Checks the second factor if one is needed, and begins a session. `view` is the one that `verified` was checked in.
pub(crate) async fn begin_session(
    call: &Call,
    view: &SharedView,
    verified: Verified,
    code: Option<&str>,
) -> Result<NewSession, ApiError> {
    let user = verified.user;
    let proof = verified.proof;
    let code = match proof {
        Proof::Passkey { .. } => None,
        Proof::Password | Proof::Identity(..) => second_factor(call, view, user, code).await?,
    };
    let token = NewToken::new(&*call.app.parts.random);
    let login = Login {
        user,
        verified_hash: account::password_hash(view, user)?.ok_or(Code::UserNotFound)?,
        rehashed: verified.rehashed,
        token: token.hash(),
        user_agent: user_agent(call),
        proof,
        code,
    };
    let written = call.write(None, login.into()).await?;
    let Reply::LoggedIn { user } = written.reply else {
        return Err(call.unexpected(&written.reply));
    };
    Ok(NewSession {
        user,
        token: token.text(written.position),
        written,
    })
}

/// Changes a login method of the caller, whose password is `verified_hash`. Returns the new recovery codes if this adds
/// the first second factor, and otherwise none.
pub(crate) async fn change(
    call: &Call,
    caller: Caller,
    verified_hash: String,
    change: MethodChange,
) -> Result<Vec<String>, ApiError> {
    let change = ChangeLoginMethod {
        verified_hash: verified_hash.clone(),
        change,
    };
    let written = call.write(Some(caller.token), change.into()).await?;
    tracing::info!(target: "audit", user = caller.user.0, "a login method was changed");
    if !matches!(written.reply, Reply::SessionsEnded { .. }) {
        return Ok(Vec::new());
    }
    // The factor is active. After an error response, its owner might discard it and be locked out.
    let issued = super::issue_recovery_codes(call, caller, verified_hash).await;
    Ok(issued.unwrap_or_else(|error| {
        tracing::warn!(
            user = caller.user.0,
            ?error,
            "could not issue recovery codes for a new second factor"
        );
        Vec::new()
    }))
}

async fn second_factor(
    call: &Call,
    view: &SharedView,
    user: UserId,
    code: Option<&str>,
) -> Result<Option<SecondFactor>, ApiError> {
    let methods = methods::of(view, user)?;
    if !methods.has_second_factor() {
        return Ok(None);
    }
    let Some(code) = code.filter(|it| !it.trim().is_empty()) else {
        return Err(ApiError::from(Code::SecondFactorRequired).about("code"));
    };
    let mut attempt = PendingLogin::begin_code(&call.app, user, call.origin.address).await?;
    let matched = methods.totp.and_then(|it| {
        let matched = totp::verify(call, it.secret, code)?;
        (matched.step > it.step).then_some(SecondFactor::Totp(matched))
    });
    let hash = codes::hash(code);
    let is_recovery_code = account::recovery(view, user)?.codes.contains(&hash);
    let factor = matched.or(is_recovery_code.then_some(SecondFactor::RecoveryCode(hash)));
    attempt.evaluate(&format!("user {user}"), factor.is_some());
    Ok(Some(factor.ok_or(Code::InvalidCode)?))
}

/// The state of a ceremony. Its client can read it, but not change it.
struct Ceremony<T> {
    challenge: Challenge,
    state: T,
}

/// Whom a ticket is issued to.
enum Holder {
    Caller(Caller),
    /// With [`IssueTicket::login_age_ms`].
    Identity(ExternalIdentity, Option<u64>),
}

impl<T: Serialize + DeserializeOwned> Ceremony<T> {
    /// `view` must be current, or the ceremony has less time.
    fn new(call: &Call, view: &SharedView, state: T) -> Result<Self, ApiError> {
        let challenge = Challenge {
            issued: time::request_time(view)?,
            id: RequestId(runtime::random(&*call.app.parts.random)),
        };
        Ok(Self { challenge, state })
    }

    /// Returns the text for the client. It is valid only for `purpose`.
    fn sign(&self, view: &SharedView, purpose: &str) -> Result<String, ApiError> {
        let body = self.encode();
        let signature = SigningKey::of(view, purpose)?.sign(body.as_bytes());
        Ok(format!("{body}.{signature}"))
    }

    fn verify(view: &SharedView, purpose: &str, text: Input<'_>) -> Result<Self, ApiError> {
        let key = SigningKey::of(view, purpose)?;
        let signed = text.value.split_once('.');
        let signed = signed.filter(|(body, signature)| key.verify(body.as_bytes(), signature));
        let ceremony = signed.and_then(|(body, _)| Self::decode(body));
        ceremony.ok_or_else(|| ApiError::from(Code::ChallengeExpired).about(text.field))
    }

    /// Stores a ticket, and returns its text.
    async fn issue(
        self,
        call: &Call,
        view: &SharedView,
        purpose: &str,
        holder: Holder,
    ) -> Result<String, ApiError> {
        let text = self.encode();
        let (actor, identity, login_age_ms) = match holder {
            Holder::Caller(caller) => (Some(caller.token), None, None),
            Holder::Identity(identity, age_ms) => (None, Some(identity), age_ms),
        };
        let challenge = self.ticket_hash(view, purpose, &text)?;
        let issue = IssueTicket {
            challenge,
            identity,
            login_age_ms,
        };
        call.write(actor, issue.into()).await?;
        Ok(text)
    }

    /// The reverse of [`Self::issue`]; the challenge is the one for the log. `view` must be current.
    fn of_ticket(view: &SharedView, purpose: &str, text: Input<'_>) -> Result<Self, ApiError> {
        let expired = || ApiError::from(Code::ChallengeExpired).about(text.field);
        let mut ceremony = Self::decode(text.value).ok_or_else(expired)?;
        ceremony.challenge = ceremony.ticket_hash(view, purpose, text.value)?;
        let is_stored = ticket::exists(view, ceremony.challenge)?;
        is_stored.then_some(ceremony).ok_or_else(expired)
    }

    /// It covers the epoch, so that a restore does not revive a used ticket.
    fn ticket_hash(
        &self,
        view: &SharedView,
        purpose: &str,
        text: &str,
    ) -> Result<Challenge, ApiError> {
        let epoch = model::cluster::identity(view)?
            .ok_or(Code::Unavailable)?
            .epoch;
        Ok(hashed(self.challenge, (epoch, purpose, text)))
    }

    fn encode(&self) -> String {
        URL_SAFE_NO_PAD.encode(to_json(&(self.challenge, &self.state)))
    }

    fn decode(text: &str) -> Option<Self> {
        let text = Some(text).filter(|it| it.len() <= CEREMONY_BYTES_MAX)?;
        let (challenge, state) =
            serde_json::from_slice(&URL_SAFE_NO_PAD.decode(text).ok()?).ok()?;
        Some(Self { challenge, state })
    }
}

/// Replaces the challenge's random id with a hash of it and of `context`.
fn hashed(challenge: Challenge, context: impl Serialize) -> Challenge {
    let digest: [u8; 32] = Sha256::digest(to_json(&(challenge, context))).into();
    let id = RequestId(*digest.first_chunk().expect("16 of 32 bytes"));
    Challenge { id, ..challenge }
}

/// Returns the URL of the web app in which a ceremony runs, with a slash at the end. That page may come from
/// another node than this one.
fn app_url(call: &Call, given: Option<&str>) -> Result<Url, ApiError> {
    let site = call.site().as_str();
    let parse = |text: &str| Url::parse(&format!("{}/", text.trim_end_matches('/'))).ok();
    let nodes = call.app.parts.edge.nodes();
    let is_own = |url: &Url| {
        let mut own = nodes.nodes.values().map(|it| &*it.url).chain([site]);
        // Without a public URL, a node does not know its names.
        call.app.parsed.public.is_none()
            || url.domain().is_some_and(is_localhost)
            || own.any(|it| parse(it).as_ref() == Some(url))
    };
    let text = Some(given.unwrap_or(site)).filter(|it| it.len() <= APP_URL_BYTES_MAX);
    let url = text.and_then(parse).filter(is_own);
    url.ok_or_else(|| {
        let message = format!("this is not the site's address: open {site}");
        ApiError::invalid(Code::ValueUnknown, "app_url", message)
    })
}

fn is_localhost(domain: &str) -> bool {
    domain.rsplit('.').next() == Some("localhost")
}

fn to_json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("these types are JSON")
}
