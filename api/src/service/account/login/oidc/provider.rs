//! The site's OpenID provider: its settings, and the steps of the authorization code flow.
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use api_common::http::error::Code;
use api_common::options::InvalidSetting;
use http::Method;
use http::header::CONTENT_TYPE;
use model::account::methods::ExternalIdentity;
use model::time::Timestamp;
use openidconnect::{IssuerUrl, PkceCodeChallenge, PkceCodeVerifier};
use parking_lot::Mutex;
use serde::Deserialize;
use url::{Url, form_urlencoded};

use super::claim::RequiredClaim;
use super::client::{CACHE_LIFETIME, Cache, Client, Document, is_protected};
use super::failures::Failures;
use super::id_token::{SignedClaims, UnverifiedToken};

/// It cannot be made to authenticate a person again, and sends `auth_time` only to some apps.
const GOOGLE: &str = "https://accounts.google.com";
/// A year, in seconds. Many providers send `auth_time` only if the request has some `max_age`.
const MAX_AGE: &str = "31536000";
/// How far the provider's clock may differ from this node's without an effect on the age of a login.
const CLOCK_SKEW_MS: u64 = 5 * 60_000;
/// The tolerance in comparisons with `auth_time`.
const LEEWAY_MS: u64 = 30_000;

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
    /// Scopes to request besides `openid` and `profile`.
    pub scopes: Vec<String>,
    /// Whether every login counts as recent, for a provider that cannot authenticate a person again.
    pub ignore_auth_time: bool,
}

/// An OpenID provider. Its configuration and keys are cached briefly, so their changes need no restart.
pub struct OidcProvider {
    pub(crate) name: String,
    issuer: IssuerUrl,
    client_id: String,
    secret: Option<String>,
    options: OidcOptions,
    client: Client,
    metadata: Cache,
    keys: Cache,
    logins: Mutex<Failures>,
    reauthentications: Mutex<Failures>,
}

/// The values of one authorization request.
pub(super) struct Authorization {
    pub(super) redirect: Url,
    pub(super) state: String,
    pub(super) nonce: String,
    pub(super) verifier: String,
    /// The time after which the provider must have authenticated the person, if any.
    pub(super) login_after: Option<Timestamp>,
}

/// A person whom the provider has confirmed.
pub(super) struct Person {
    pub(super) identity: ExternalIdentity,
    pub(super) user_name: Option<String>,
    /// The age of `auth_time`, if known.
    pub(super) login_age_ms: Option<u64>,
}

impl OidcProvider {
    /// Returns `None` if `options` have no issuer. Without `secret`, yin is a public client.
    ///
    /// # Errors
    /// When the issuer is not an HTTPS URL or a local one, or the client id is missing.
    pub fn new(
        options: &OidcOptions,
        secret: Option<String>,
    ) -> Result<Option<Arc<Self>>, InvalidSetting> {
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
        Ok(Some(Arc::new(Self {
            name: options.name.clone().unwrap_or(host),
            issuer,
            client_id,
            secret,
            options: options.clone(),
            client: Client::new(),
            metadata: Cache::default(),
            keys: Cache::default(),
            logins: Mutex::default(),
            reauthentications: Mutex::default(),
        })))
    }

    /// Returns the warnings about repeated failures on this node, each with the latest reason.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let logins = self.logins.lock().warning("logins");
        let logins = logins.map(|it| {
            format!("{it}. Check the provider, the `[oidc]` settings and the client secret")
        });
        let others = self.reauthentications.lock().warning("reauthentications");
        logins.into_iter().chain(others).collect()
    }

    /// Returns the discovery document.
    pub(super) async fn discover(&self) -> Result<Arc<Document>, Code> {
        let url = format!(
            "{}/.well-known/openid-configuration",
            self.issuer.trim_end_matches('/')
        );
        let metadata = self.metadata.get(&self.client, &url, CACHE_LIFETIME).await;
        let metadata = metadata.map_err(|it| self.unavailable(&it))?;
        let issuer = metadata.get::<String>("issuer").unwrap_or_default();
        if issuer != *self.issuer {
            return Err(self.unavailable(&format!(
                "the provider's issuer is {issuer:?}, which differs from oidc.issuer"
            )));
        }
        Ok(metadata)
    }

    pub(super) async fn authorization_url(&self, request: Authorization) -> Result<Url, Code> {
        let url = self.discover().await?.endpoint("authorization_endpoint");
        let mut url = url.map_err(|it| self.unavailable(&it))?;
        let pkce =
            PkceCodeChallenge::from_code_verifier_sha256(&PkceCodeVerifier::new(request.verifier));
        let scope = format!("openid profile {}", self.options.scopes.join(" "));
        let age: &[_] = match request.login_after {
            // Google has no `prompt=login`. This at least needs a tap by the person.
            Some(_) if *self.issuer == GOOGLE => &[("prompt", "select_account")],
            Some(_) => &[("prompt", "login"), ("max_age", "0")],
            None => &[("max_age", MAX_AGE)],
        };
        url.query_pairs_mut().extend_pairs(age).extend_pairs([
            ("response_type", "code"),
            ("client_id", &self.client_id),
            ("redirect_uri", request.redirect.as_str()),
            ("scope", scope.trim_end()),
            ("state", &request.state),
            ("nonce", &request.nonce),
            ("code_challenge", pkce.as_str()),
            ("code_challenge_method", "S256"),
        ]);
        Ok(url)
    }

    /// Redeems an authorization code. `required` is the value of `login.required_claim`.
    pub(super) async fn identify(
        &self,
        request: Authorization,
        code: &str,
        required: Option<&str>,
        now: Timestamp,
    ) -> Result<Person, Code> {
        let rejected = |reason: String| self.rejected(&reason);
        let metadata = self.discover().await?;
        let tokens = self
            .exchange(&metadata, &request, code)
            .await
            .map_err(rejected)?;
        let text = tokens.get::<String>("id_token");
        let text = text.ok_or_else(|| self.rejected("the ID token is missing"))?;
        let token = UnverifiedToken::parse(&text, &metadata).map_err(|it| self.rejected(it))?;
        let claims = self.verify_signature(&metadata, &token).await?;
        let audiences = &self.options.trusted_audiences;
        let subject = claims.verify(&self.issuer, &self.client_id, audiences, request.nonce);
        let subject = subject.map_err(rejected)?;
        if let Some(required) = required {
            let required = RequiredClaim::parse(required).map_err(|it| self.rejected(it))?;
            let mut is_met = required.is_met_by(claims.0);
            if is_met.is_none() {
                let info = self.user_info(&metadata, &tokens, &subject).await;
                is_met = info
                    .map_err(rejected)?
                    .and_then(|it| required.is_met_by(&it));
            }
            if is_met.is_none() {
                self.logins.lock().add(&format!(
                    "the provider did not send the claim {}",
                    required.name
                ));
            }
            is_met.filter(|it| *it).ok_or(Code::NotMember)?;
        }
        self.logins.lock().clear();
        let issuer = self.issuer.to_string();
        Ok(Person {
            identity: ExternalIdentity { issuer, subject },
            user_name: claims.0.get("preferred_username"),
            login_age_ms: self.login_age_ms(&claims, request.login_after, now)?,
        })
    }

    async fn exchange(
        &self,
        metadata: &Document,
        sent: &Authorization,
        code: &str,
    ) -> Result<Document, String> {
        let url = metadata.endpoint("token_endpoint")?;
        let mut request = self.client.request(Method::POST, url.as_str())?;
        let mut form = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("code_verifier", &sent.verifier),
            ("redirect_uri", sent.redirect.as_str()),
        ];
        let is_basic = !metadata.excludes(
            "token_endpoint_auth_methods_supported",
            "client_secret_basic",
        );
        if let Some(secret) = self.secret.as_ref().filter(|_| is_basic) {
            // RFC 6749, section 2.3.1.
            let encode =
                |it: &str| String::from_iter(form_urlencoded::byte_serialize(it.as_bytes()));
            request = request.basic_auth(encode(&self.client_id), Some(encode(secret)));
        } else {
            form.push(("client_id", &self.client_id));
            form.extend(self.secret.as_deref().map(|it| ("client_secret", it)));
        }
        let body = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(form)
            .finish();
        let request = request.header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        self.client.send(request.body(body)).await
    }

    async fn verify_signature<'t>(
        &self,
        metadata: &Document,
        token: &'t UnverifiedToken,
    ) -> Result<SignedClaims<'t>, Code> {
        if token.uses_client_secret() {
            let claims = self
                .secret
                .as_ref()
                .and_then(|it| token.signed_with_secret(it));
            return claims
                .ok_or_else(|| self.rejected("the ID token is not signed with the client secret"));
        }
        let url = metadata
            .endpoint("jwks_uri")
            .map_err(|it| self.unavailable(&it))?;
        // The token comes from the provider, so a guest cannot cause the reload.
        for age_max in [CACHE_LIFETIME, Duration::ZERO] {
            let keys = self.keys.get(&self.client, url.as_str(), age_max).await;
            let keys = keys.map_err(|it| self.unavailable(&it))?;
            if let Some(claims) = token.signed_with_one_of(&keys) {
                return Ok(claims);
            }
        }
        Err(self.rejected("none of the provider's keys verifies the ID token's signature"))
    }

    /// Returns the claims that some providers leave out of the ID token (OpenID Connect Core 1.0, section 5.4).
    async fn user_info(
        &self,
        metadata: &Document,
        tokens: &Document,
        subject: &str,
    ) -> Result<Option<Document>, String> {
        let url = metadata.endpoint("userinfo_endpoint").ok();
        let Some((url, token)) = url.zip(tokens.get::<String>("access_token")) else {
            return Ok(None);
        };
        let request = self.client.request(Method::GET, url.as_str())?;
        let info = self.client.send(request.bearer_auth(token)).await?;
        Ok(Some(info).filter(|it| it.get::<String>("sub").as_deref() == Some(subject)))
    }

    /// Fails if `auth_time` shows that the provider has ignored `login_after`.
    fn login_age_ms(
        &self,
        claims: &SignedClaims<'_>,
        login_after: Option<Timestamp>,
        Timestamp(now): Timestamp,
    ) -> Result<Option<u64>, Code> {
        if self.options.ignore_auth_time || *self.issuer == GOOGLE {
            return Ok(Some(0));
        }
        let issued = claims
            .time_ms("iat")
            .filter(|it| it.abs_diff(now) <= CLOCK_SKEW_MS);
        let issued = issued.unwrap_or(now);
        let login = claims
            .time_ms("auth_time")
            .filter(|it| *it <= issued + LEEWAY_MS);
        let age = login.map(|it| issued.saturating_sub(it));
        let Some(age_max) = login_after.map(|it| now.saturating_sub(it.0) + LEEWAY_MS) else {
            return Ok(age);
        };
        if age.is_some_and(|it| it <= age_max) {
            self.reauthentications.lock().clear();
            return Ok(age);
        }
        let reason = "auth_time is missing or old. If the provider does not support max_age, set `oidc.ignore_auth_time`";
        self.reauthentications.lock().add(reason);
        age.map_or(Ok(None), |_| Err(Code::ProviderLoginOld))
    }

    fn unavailable(&self, reason: &str) -> Code {
        self.logins.lock().add(reason);
        Code::ProviderUnavailable
    }

    fn rejected(&self, reason: &str) -> Code {
        // Any guest can cause this one, with an invented code.
        if reason.starts_with("invalid_grant") {
            self.logins.lock().log(reason);
        } else {
            self.logins.lock().add(reason);
        }
        Code::ProviderRejected
    }
}
