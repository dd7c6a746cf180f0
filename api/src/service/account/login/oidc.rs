//! Login with OpenID Connect: the authorization code flow with PKCE.
//!
//! A redeemed code yields a *ticket*, which proves an identity once. The client spends it on a login, a new account
//! or a link, and can repeat that with a second factor or another name without a visit to the provider.
pub(super) mod claim;
mod client;
mod failures;
mod id_token;
pub(crate) mod provider;

use api_common::http::error::{ApiError, Code};
use api_common::signing::SigningKey;
use model::account::login::{Challenge, ConsumeChallenge, Proof};
use model::account::methods::{self, ExternalIdentity};
use model::cluster::site;
use model::time::Timestamp;
use serde::{Deserialize, Serialize};
use storage::state::SharedView;
use url::Url;

use self::provider::{Authorization, OidcProvider};
use super::{Ceremony, Holder, Verified, to_json};
use crate::service::account::login;
use crate::service::account::user::NewSession;
use crate::service::call::Call;
use crate::service::text::Input;

/// Where the provider sends the browser back to, below the app's URL.
const CALLBACK: &str = "v1/oidc/callback";
const AUTHORIZATIONS: &str = "OpenID authorizations";
const TICKETS: &str = "OpenID tickets";
/// Some providers' codes are encrypted tokens.
const CODE_BYTES_MAX: usize = 8 << 10;

/// The result of a redeemed code.
pub(crate) struct Redeemed {
    pub(crate) ticket: String,
    pub(crate) is_linked: bool,
    pub(crate) suggested_name: Option<String>,
}

/// The state of an authorization: its redirect URI, and when it began.
#[derive(Clone, Serialize, Deserialize)]
#[serde(untagged)]
enum Visit {
    Login(Url),
    Reauthentication(Url, Timestamp),
}

/// Returns the provider's URL for the browser, and the ceremony that the browser must keep.
pub(crate) async fn authorize(
    call: &Call,
    app_url: Option<&str>,
    reauthenticate: bool,
) -> Result<(Url, String), ApiError> {
    let provider = provider(call)?;
    let redirect = login::app_url(call, app_url)?.join(CALLBACK);
    let redirect = redirect.map_err(|_| ApiError::from(Code::ValueUnknown).about("app_url"))?;
    let visit = if reauthenticate {
        Visit::Reauthentication(redirect, call.app.parts.clock.now())
    } else {
        Visit::Login(redirect)
    };
    let view = call.read_behind_barrier().await?.view;
    let ceremony = Ceremony::new(call, &view, visit)?;
    let url = provider
        .authorization_url(authorization(&view, &ceremony)?)
        .await?;
    Ok((url, ceremony.sign(&view, AUTHORIZATIONS)?))
}

/// Exchanges the `code` and `state` of the provider's redirect for a ticket.
pub(crate) async fn redeem(
    call: &Call,
    ceremony: Input<'_>,
    code: &str,
    state: &str,
) -> Result<Redeemed, ApiError> {
    let provider = provider(call)?;
    let view = call.read_behind_barrier().await?.view;
    let ceremony = Ceremony::verify(&view, AUTHORIZATIONS, ceremony)?;
    let request = authorization(&view, &ceremony)?;
    if state != request.state {
        return Err(ApiError::from(Code::ChallengeExpired).about("state"));
    }
    if !(1..=CODE_BYTES_MAX).contains(&code.trim().len()) {
        return Err(ApiError::from(Code::ProviderRejected).about("code"));
    }
    // A holder of the signing key could name another redirect URI, such as that of a revoked node.
    let page = request.redirect.as_str().strip_suffix(CALLBACK);
    login::app_url(call, Some(page.unwrap_or_default()))?;
    // If this fails, the client can still repeat the request.
    provider.discover().await?;
    let used = login::hashed(ceremony.challenge, AUTHORIZATIONS);
    // A provider that sees a code twice revokes what it has issued for it.
    call.write(None, ConsumeChallenge(used).into()).await?;
    let required = site::value(&view, &site::REQUIRED_CLAIM)?;
    let now = call.app.parts.clock.now();
    let person = provider
        .identify(request, code, required.as_deref(), now)
        .await?;
    let view = call.read_locally().await?.view;
    // Some providers put the email address there, and a user name is public.
    let name = person
        .user_name
        .as_ref()
        .and_then(|it| it.split('@').next());
    let holder = Holder::Identity(person.identity.clone(), person.login_age_ms);
    let ticket = Ceremony::new(call, &view, person.identity)?;
    Ok(Redeemed {
        is_linked: methods::linked_user(&view, &ticket.state)?.is_some(),
        suggested_name: name.map(str::to_owned),
        ticket: ticket.issue(call, &view, TICKETS, holder).await?,
    })
}

/// Returns the identity in a ticket, and the challenge that a command must use up.
pub(crate) async fn read_ticket(
    call: &Call,
    ticket: &str,
) -> Result<(ExternalIdentity, Challenge), ApiError> {
    let view = call.read_behind_barrier().await?.view;
    let ticket = Ceremony::of_ticket(&view, TICKETS, Input::new("ticket", ticket))?;
    Ok((ticket.state, ticket.challenge))
}

/// Begins a session of the account that is linked to the ticket's identity.
pub(crate) async fn log_in(
    call: &Call,
    ticket: &str,
    code: Option<&str>,
) -> Result<NewSession, ApiError> {
    let (identity, challenge) = read_ticket(call, ticket).await?;
    let view = call.read_locally().await?.view;
    let verified = Verified {
        user: methods::linked_user(&view, &identity)?.ok_or(Code::IdentityUnknown)?,
        proof: Proof::Identity(identity, challenge),
        rehashed: None,
    };
    login::begin_session(call, &view, verified, code).await
}

fn provider(call: &Call) -> Result<&OidcProvider, Code> {
    call.app.parts.oidc.as_deref().ok_or(Code::ProviderDisabled)
}

/// Derives the state, the nonce and the PKCE verifier, so that no node has to store them. The signing key does not
/// suffice for that: only the browser has the challenge's random id, and the log gets its hash.
fn authorization(view: &SharedView, ceremony: &Ceremony<Visit>) -> Result<Authorization, ApiError> {
    let key = SigningKey::of(view, "OpenID secrets")?;
    let derive = |name: &str| key.sign(to_json(&(name, ceremony.challenge)).as_bytes());
    let (redirect, login_after) = match ceremony.state.clone() {
        Visit::Login(redirect) => (redirect, None),
        Visit::Reauthentication(redirect, begun) => (redirect, Some(begun)),
    };
    Ok(Authorization {
        redirect,
        state: derive("state"),
        nonce: derive("nonce"),
        verifier: derive("verifier"),
        login_after,
    })
}
