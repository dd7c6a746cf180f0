//! Login with OpenID Connect: the authorization code flow with PKCE.
//!
//! A redeemed code yields a *ticket*, which proves an identity once. The client spends it on a login, a new account
//! or a link, and can repeat that with a second factor or another name without a visit to the provider.
use std::error::Error;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use model::account::login::{Challenge, ConsumeChallenge, Proof};
use model::account::methods::{self, ExternalIdentity};
use model::engine::level;
use openidconnect::core::{
    CoreAuthenticationFlow, CoreClient, CoreClientAuthMethod, CoreProviderMetadata,
};
use openidconnect::{
    AuthType, AuthorizationCode, ClientId, ClientSecret, CsrfToken, EndpointMaybeSet,
    EndpointNotSet, EndpointSet, HttpRequest, HttpResponse, IssuerUrl, Nonce, PkceCodeChallenge,
    PkceCodeVerifier, RedirectUrl, Scope, TokenResponse,
};
use serde::Deserialize;
use storage::state::SharedView;
use tokio::sync::Semaphore;
use url::{Host, Url};

use super::{Ceremony, Verified, to_json};
use crate::http::error::{ApiError, Code};
use crate::http::log_throttle::is_new_cause;
use crate::options::InvalidSetting;
use crate::service::call::Call;
use crate::service::login;
use crate::service::signing::SigningKey;
use crate::service::text::Input;
use crate::service::user::NewSession;

/// Where the provider sends the browser back to, below the app's URL.
const CALLBACK: &str = "v1/oidc/callback";
const AUTHORIZATIONS: &str = "OpenID authorizations";
const TICKETS: &str = "OpenID tickets";
/// Limits of the requests to the provider.
const TIMEOUT: Duration = Duration::from_secs(5);
const CONCURRENCY_MAX: usize = 64;
const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// OpenID Connect Core 1.0, section 2.
const SUBJECT_BYTES_MAX: usize = 255;

type Client = CoreClient<
    EndpointSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointMaybeSet,
    EndpointMaybeSet,
>;

/// The node's `[oidc]` settings. Without `issuer`, this method is disabled.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct OidcOptions {
    /// Exactly as in the provider's discovery document.
    pub issuer: Option<String>,
    pub client_id: Option<String>,
    pub client_secret_file: Option<PathBuf>,
    /// The provider's name on the login button. Default: its host name.
    pub name: Option<String>,
    /// Audiences that an ID token may have besides `client_id`.
    pub trusted_audiences: Vec<String>,
}

/// An OpenID provider. Its configuration and keys are read for each login, so their changes need no restart.
#[derive(Clone)]
pub struct OidcProvider {
    pub(crate) name: String,
    issuer: IssuerUrl,
    client_id: ClientId,
    secret: Option<ClientSecret>,
    trusted_audiences: Vec<String>,
    /// Built on first use, because that loads the trusted certificates.
    http: Arc<OnceLock<Result<reqwest::Client, String>>>,
    slots: Arc<Semaphore>,
}

/// The result of a redeemed code.
pub(crate) struct Redeemed {
    pub(crate) ticket: String,
    pub(crate) is_linked: bool,
    pub(crate) suggested_name: Option<String>,
}

impl OidcProvider {
    /// Returns `None` if `options` have no issuer. Without `secret`, yin is a public client.
    ///
    /// # Errors
    /// When the issuer is not an HTTPS URL or a local one, or the client id is missing.
    pub fn new(
        options: &OidcOptions,
        secret: Option<String>,
    ) -> Result<Option<Self>, InvalidSetting> {
        let Some(issuer) = &options.issuer else {
            return Ok(None);
        };
        let invalid = |name, reason: &str| InvalidSetting {
            name,
            reason: reason.to_owned(),
        };
        let issuer = IssuerUrl::new(issuer.clone())
            .ok()
            .filter(|it| is_protected(it.url()));
        let issuer = issuer.ok_or_else(|| invalid("issuer", "must be an https:// URL"))?;
        let client_id = options.client_id.clone();
        let client_id = client_id.ok_or_else(|| invalid("client_id", "is required with issuer"))?;
        let host = issuer.url().host_str().unwrap_or_default().to_owned();
        Ok(Some(Self {
            name: options.name.clone().unwrap_or(host),
            issuer,
            client_id: ClientId::new(client_id),
            secret: secret.map(ClientSecret::new),
            trusted_audiences: options.trusted_audiences.clone(),
            http: Arc::default(),
            slots: Arc::new(Semaphore::new(CONCURRENCY_MAX)),
        }))
    }

    async fn discover(&self, redirect: Url) -> Result<Client, ApiError> {
        let send = |request| self.clone().send(request);
        let found = CoreProviderMetadata::discover_async(self.issuer.clone(), &send).await;
        let metadata = found.map_err(|error| failed(Code::ProviderUnavailable, &error))?;
        let methods = metadata.token_endpoint_auth_methods_supported();
        let auth_type = match methods {
            Some(all) if !all.contains(&CoreClientAuthMethod::ClientSecretBasic) => {
                AuthType::RequestBody
            }
            _ => AuthType::BasicAuth,
        };
        let (id, secret) = (self.client_id.clone(), self.secret.clone());
        let client = CoreClient::from_provider_metadata(metadata, id, secret);
        let client = client.set_redirect_uri(RedirectUrl::from_url(redirect));
        Ok(client.set_auth_type(auth_type))
    }

    async fn send(self, request: HttpRequest) -> io::Result<HttpResponse> {
        let _slot = self.slots.try_acquire().map_err(io::Error::other)?;
        let client = self.http.get_or_init(|| {
            let builder = reqwest::Client::builder().redirect(reqwest::redirect::Policy::none());
            let client = builder.user_agent("yin").timeout(TIMEOUT).build();
            client.map_err(|error| error.to_string())
        });
        let client = client.clone().map_err(io::Error::other)?;
        let request = reqwest::Request::try_from(request).map_err(io::Error::other)?;
        if !is_protected(request.url()) {
            return Err(io::Error::other(format!("{} is not HTTPS", request.url())));
        }
        let mut response = client.execute(request).await.map_err(io::Error::other)?;
        let mut copy = HttpResponse::default();
        (*copy.status_mut(), *copy.headers_mut()) = (response.status(), response.headers().clone());
        while let Some(chunk) = response.chunk().await.map_err(io::Error::other)? {
            copy.body_mut().extend(chunk);
            if copy.body().len() > RESPONSE_BYTES_MAX {
                return Err(io::Error::other("the response is too large"));
            }
        }
        Ok(copy)
    }
}

/// Returns the provider's URL for the browser, and the ceremony that the browser must keep.
pub(crate) async fn authorize(
    call: &Call,
    app_url: Option<&str>,
) -> Result<(Url, String), ApiError> {
    let provider = provider(call)?;
    call.require_level(level::V0_10).await?;
    let redirect = login::app_url(call, app_url)?.join(CALLBACK);
    let redirect = redirect.map_err(|_| ApiError::from(Code::ValueUnknown).about("app_url"))?;
    let view = call.read_behind_barrier().await?.view;
    let ceremony = Ceremony::new(call, &view, redirect.clone())?;
    let [state, nonce, verifier] = secrets(&view, ceremony.challenge)?;
    let pkce = PkceCodeChallenge::from_code_verifier_sha256(&PkceCodeVerifier::new(verifier));
    let (flow, client) = (
        CoreAuthenticationFlow::AuthorizationCode,
        provider.discover(redirect).await?,
    );
    let request = client.authorize_url(flow, || CsrfToken::new(state), || Nonce::new(nonce));
    let request = request.add_scope(Scope::new("profile".to_owned()));
    let (url, ..) = request.set_pkce_challenge(pkce).url();
    Ok((url, ceremony.sign(&view, AUTHORIZATIONS)?))
}

/// Exchanges the `code` and `state` of the provider's redirect for a ticket.
pub(crate) async fn redeem(
    call: &Call,
    ceremony: Input<'_>,
    code: String,
    state: &str,
) -> Result<Redeemed, ApiError> {
    let provider = provider(call)?;
    let view = call.read_locally().await?.view;
    let ceremony = Ceremony::<Url>::verify(&view, AUTHORIZATIONS, ceremony)?;
    let [expected, nonce, verifier] = secrets(&view, ceremony.challenge)?;
    if state != expected {
        return Err(ApiError::from(Code::ChallengeExpired).about("state"));
    }
    let client = provider.discover(ceremony.state).await?;
    // A provider that sees a code twice revokes what it has issued for it.
    call.write(None, ConsumeChallenge(ceremony.challenge).into())
        .await?;
    let rejected = |error: &dyn Error| failed(Code::ProviderRejected, error);
    let request = client.exchange_code(AuthorizationCode::new(code));
    let request = request.map_err(|error| rejected(&error))?;
    let request = request.set_pkce_verifier(PkceCodeVerifier::new(verifier));
    let send = |request| provider.clone().send(request);
    let tokens = request
        .request_async(&send)
        .await
        .map_err(|error| rejected(&error))?;
    let token = tokens.id_token();
    let token = token.ok_or_else(|| rejected(&io::Error::other("the ID token is missing")))?;
    let verifier = client.id_token_verifier();
    let verifier =
        verifier.set_other_audience_verifier_fn(|it| provider.trusted_audiences.contains(it));
    let claims = token.claims(&verifier, &Nonce::new(nonce));
    let claims = claims.map_err(|error| rejected(&error))?;
    if !(1..=SUBJECT_BYTES_MAX).contains(&claims.subject().len()) {
        return Err(rejected(&io::Error::other(
            "the subject is empty or too long",
        )));
    }
    let identity = ExternalIdentity {
        issuer: provider.issuer.to_string(),
        subject: claims.subject().to_string(),
    };
    let view = call.read_locally().await?.view;
    // Some providers put the email address there, and a user name is public.
    let name = claims
        .preferred_username()
        .and_then(|it| it.split('@').next());
    Ok(Redeemed {
        is_linked: methods::linked_user(&view, &identity)?.is_some(),
        suggested_name: name.map(str::to_owned),
        ticket: Ceremony::new(call, &view, identity)?.sign(&view, TICKETS)?,
    })
}

/// Returns the identity in a ticket, and the challenge that a command must use up.
pub(crate) async fn read_ticket(
    call: &Call,
    ticket: &str,
) -> Result<(ExternalIdentity, Challenge), ApiError> {
    let view = call.read_locally().await?.view;
    let ticket = Ceremony::verify(&view, TICKETS, Input::new("ticket", ticket))?;
    Ok((ticket.state, ticket.challenge))
}

/// Begins a session of the account that is linked to the ticket's identity.
pub(crate) async fn log_in(
    call: &Call,
    ticket: &str,
    code: Option<&str>,
) -> Result<NewSession, ApiError> {
    let (identity, challenge) = read_ticket(call, ticket).await?;
    let view = call.read_behind_barrier().await?.view;
    let verified = Verified {
        user: methods::linked_user(&view, &identity)?.ok_or(Code::IdentityUnknown)?,
        proof: Proof::Identity(identity, challenge),
        rehashed: None,
    };
    login::begin_session(call, &view, verified, code).await
}

fn provider(call: &Call) -> Result<&OidcProvider, Code> {
    call.app.parts.oidc.as_ref().ok_or(Code::ProviderDisabled)
}

/// Derives the state, the nonce and the PKCE verifier, so that no node has to store them.
fn secrets(view: &SharedView, challenge: Challenge) -> Result<[String; 3], ApiError> {
    let key = SigningKey::of(view, "OpenID secrets")?;
    Ok(["state", "nonce", "verifier"].map(|it| key.sign(to_json(&(it, challenge)).as_bytes())))
}

fn is_protected(url: &Url) -> bool {
    let is_local = match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        None => false,
    };
    url.scheme() == "https" || (url.scheme() == "http" && is_local)
}

/// Logs the reason for the operator. It does not use `Debug`, which would show the provider's tokens.
fn failed(code: Code, error: &dyn Error) -> ApiError {
    if is_new_cause(code.message()) {
        let (mut reason, mut cause) = (error.to_string(), error.source());
        while let Some(next) = cause {
            (reason, cause) = (format!("{reason}: {next}"), next.source());
        }
        tracing::warn!(reason, "a login with OpenID Connect has failed");
    }
    code.into()
}
