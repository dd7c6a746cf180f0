//! Passkeys (WebAuthn). Each verifies its user, so it logs in alone, without a name or a password.
//!
//! Options and credentials travel as JSON texts, in the forms of WebAuthn Level 3.
use api_common::http::error::{ApiError, Code};
use api_common::signing::SigningKey;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model::account;
use model::account::login::{Challenge, Proof};
use model::account::methods::{self, MethodChange};
use model::cluster::site;
use model::id::UserId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use sha2::{Digest, Sha256};
use storage::state::SharedView;
use url::Url;
use webauthn_rs::prelude::{
    DiscoverableAuthentication, Passkey, PasskeyRegistration, PublicKeyCredential, Uuid, Webauthn,
    WebauthnBuilder, WebauthnError,
};

use super::{Ceremony, Holder, Verified, to_json};
use crate::service::account::login;
use crate::service::account::user::NewSession;
use crate::service::account::{confirm_password, name_of};
use crate::service::call::Call;
use crate::service::call::session::Caller;
use crate::service::text::Input;

pub(super) const NEEDS_PUBLIC_URL: &str =
    "login.passkey_domain needs known origins: the operator must set api.public_url on every node";
const LOGIN: &str = "passkey logins";
/// A credential may carry a chain of certificates.
const CREDENTIAL_BYTES_MAX: usize = 16 << 10;

/// What a client needs to call its authenticator.
pub(crate) struct Begun {
    pub(crate) options: String,
    pub(crate) ceremony: String,
}

/// The page that may use a passkey, and the domain that the passkey belongs to.
#[derive(Serialize, Deserialize)]
struct RelyingParty {
    page: Url,
    domain: String,
}

/// Begins to add a passkey to the caller's account.
pub(crate) async fn begin_registration(
    call: &Call,
    caller: Caller,
    password: Input<'_>,
    app_url: Option<&str>,
) -> Result<Begun, ApiError> {
    let hash = confirm_password(call, caller, password).await?;
    let view = call.read_locally().await?.view;
    let party = RelyingParty::of(call, &view, app_url)?;
    let name = name_of(&view, caller.user)?;
    let stored = methods::of(&view, caller.user)?.passkeys;
    let known = stored
        .iter()
        .filter_map(|it| parse::<Passkey>(&it.credential).ok());
    let known = known.map(|it| it.cred_id().clone()).collect();
    // Authenticators keep one passkey for each handle, and several sites may share a domain.
    let site = SigningKey::permanent(&view, "passkey handles")?.sign(b"");
    let handle = Uuid::from_u64_pair(short_hash(site.as_bytes()), caller.user.0);
    let begun = party
        .verifier()?
        .start_passkey_registration(handle, &name, &name, Some(known));
    let (options, state) = begun.map_err(rejected)?;
    let mut options = json!(options.public_key);
    options["rp"]["name"] = json!(site::value(&view, &site::NAME)?);
    // The library discourages what a login without a name depends on.
    options["authenticatorSelection"]["residentKey"] = json!("required");
    options["authenticatorSelection"]["requireResidentKey"] = json!(true);
    let ceremony = Ceremony::new(call, &view, (party, state))?;
    let purpose = registration_purpose(caller, &hash);
    let holder = Holder::Caller(caller);
    Ok(Begun {
        options: options.to_string(),
        ceremony: ceremony.issue(call, &view, &purpose, holder).await?,
    })
}

/// Stores the passkey that the authenticator has created. Also returns the codes of [`login::change`].
pub(crate) async fn register(
    call: &Call,
    caller: Caller,
    ceremony: Input<'_>,
    credential: &str,
    name: String,
) -> Result<(methods::Passkey, Vec<String>), ApiError> {
    let view = call.read_behind_barrier().await?.view;
    let hash = account::password_hash(&view, caller.user)?.ok_or(Code::TokenInvalid)?;
    let ceremony = Ceremony::of_ticket(&view, &registration_purpose(caller, &hash), ceremony)?;
    let (party, state): (RelyingParty, PasskeyRegistration) = ceremony.state;
    let created = party
        .verifier()?
        .finish_passkey_registration(&parse(credential)?, &state);
    let created = created.map_err(rejected)?;
    let passkey = methods::Passkey {
        id: short_hash(created.cred_id()),
        name,
        domain: party.domain,
        credential: to_json(&created),
        created: call.app.parts.clock.now(),
        last_used: None,
    };
    let change = MethodChange::AddPasskey(passkey.clone(), ceremony.challenge);
    Ok((passkey, login::change(call, caller, hash, change).await?))
}

/// Begins a login. It writes nothing, and names no account.
pub(crate) async fn begin_login(call: &Call, app_url: Option<&str>) -> Result<Begun, ApiError> {
    let view = call.read_behind_barrier().await?.view;
    let party = RelyingParty::of(call, &view, app_url)?;
    let challenge = Ceremony::new(call, &view, ())?.challenge;
    let (options, state) = party.login_request(challenge)?;
    let state = (party, state);
    let ceremony = Ceremony { challenge, state }.sign(&view, LOGIN)?;
    Ok(Begun { options, ceremony })
}

/// Verifies the authenticator's response, and begins a session.
pub(crate) async fn log_in(
    call: &Call,
    ceremony: Input<'_>,
    credential: &str,
) -> Result<NewSession, ApiError> {
    let view = call.read_behind_barrier().await?.view;
    let Ceremony { challenge, state } = Ceremony::verify(&view, LOGIN, ceremony)?;
    let (party, _): (RelyingParty, DiscoverableAuthentication) = state;
    // A holder of the signing key could choose the origin, waive user verification, or replay a response.
    let party = RelyingParty::of(call, &view, Some(party.page.as_str()))?;
    let (_, state) = party.login_request(challenge)?;
    let verifier = party.verifier()?;
    let response = parse::<PublicKeyCredential>(credential)?;
    let identified = verifier.identify_discoverable_authentication(&response);
    let (handle, id) = identified.map_err(rejected)?;
    let user = UserId(handle.as_u64_pair().1);
    let id = short_hash(id);
    let mut stored = methods::of(&view, user)?.passkeys.into_iter();
    let stored = stored.find(|it| it.id == id && it.domain == party.domain);
    let stored = stored.ok_or(Code::PasskeyUnknown)?.credential;
    let verify = |credential: &str| {
        let mut passkey: Passkey = parse(credential)?;
        let result =
            verifier.finish_discoverable_authentication_v2(&response, state.clone(), &passkey);
        Ok::<_, ApiError>(
            result
                .map(|it| passkey.update_credential(&it))
                .map(|_| passkey),
        )
    };
    let passkey = match verify(&stored)? {
        // A passkey can become a synchronised one after its creation. yin treats both kinds alike.
        Err(WebauthnError::CredentialBackupEligibilityInconsistent) => {
            verify(&stored.replace(r#""backup_eligible":false"#, r#""backup_eligible":true"#))?
        }
        result => result,
    };
    let passkey = passkey.map_err(rejected)?;
    let verified = Verified {
        user,
        proof: Proof::Passkey {
            id,
            credential: to_json(&passkey),
            challenge,
        },
        rehashed: None,
    };
    login::begin_session(call, &view, verified, None).await
}

impl RelyingParty {
    fn of(call: &Call, view: &SharedView, app_url: Option<&str>) -> Result<Self, ApiError> {
        let page = login::app_url(call, app_url)?;
        let host = page.domain().ok_or(Code::PasskeysUnavailable)?;
        let shared = site::value(view, &site::PASSKEY_DOMAIN)?.map(|it| it.to_lowercase());
        let shared = shared.filter(|it| host == it || host.ends_with(&format!(".{it}")));
        // Otherwise any other site below that domain could pass as this one.
        if shared.is_some() && call.app.parsed.public.is_none() && !login::is_localhost(host) {
            return Err(ApiError::invalid(
                Code::ValueUnknown,
                "app_url",
                NEEDS_PUBLIC_URL,
            ));
        }
        let domain = shared.unwrap_or_else(|| host.to_owned());
        Ok(Self { page, domain })
    }

    /// Returns the options and the state of a login. The authenticator signs a hash of `challenge`, so its response
    /// is used up with that. The library has no parameter for this.
    fn login_request(
        &self,
        challenge: Challenge,
    ) -> Result<(String, DiscoverableAuthentication), ApiError> {
        let begun = self.verifier()?.start_discoverable_authentication();
        let (options, state) = begun.map_err(rejected)?;
        let mut options = json!(options.public_key);
        let mut state = json!(state);
        options["challenge"] = json!(URL_SAFE_NO_PAD.encode(Sha256::digest(to_json(&challenge))));
        state["ast"]["challenge"] = options["challenge"].clone();
        Ok((options.to_string(), parse(&state.to_string())?))
    }

    fn verifier(&self) -> Result<Webauthn, ApiError> {
        let builder = WebauthnBuilder::new(&self.domain, &self.page);
        builder.and_then(WebauthnBuilder::build).map_err(rejected)
    }
}

/// Binds a registration to the session that began it, and to the password that it confirmed.
fn registration_purpose(caller: Caller, password_hash: &str) -> String {
    format!("passkeys of {:?} {password_hash}", caller.token.0)
}

fn short_hash(bytes: &[u8]) -> u64 {
    let digest: [u8; 32] = Sha256::digest(bytes).into();
    u64::from_be_bytes(*digest.first_chunk().expect("8 of 32 bytes"))
}

fn parse<T: DeserializeOwned>(credential: &str) -> Result<T, ApiError> {
    let text = Some(credential).filter(|it| it.len() <= CREDENTIAL_BYTES_MAX);
    let parsed = text.and_then(|it| serde_json::from_str(it).ok());
    parsed.ok_or_else(|| {
        let message = "credential must be the JSON text of a PublicKeyCredential";
        ApiError::invalid(Code::BodyMalformed, "credential", message)
    })
}

fn rejected(error: WebauthnError) -> ApiError {
    let message = format!("{} ({error})", Code::PasskeyRejected.message());
    ApiError::invalid(Code::PasskeyRejected, "credential", message)
}
