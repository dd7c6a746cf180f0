//! The caller's second factors: an authenticator app and passkeys.
use api_common::http::error::{ApiError, Code, HandlerResult};
use axum::response::{IntoResponse, NoContent};
use model::account::methods::{self, MethodChange};
use qrcodegen::{QrCode, QrCodeEcc};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::service::account::login::{self, passkey, totp};
use crate::service::call::session::Caller;
use crate::service::text::{Input, check_line};
use crate::v1::account::{PasswordConfirmation, RecoveryCodes};
use crate::v1::call::{V1Call, created, ok};
use crate::v1::scalar::Time;
use crate::v1::session::{self, Login};

const NAME_CHARACTERS_MAX: usize = 100;

/// A secret for an authenticator app. It is shown only here.
#[derive(Serialize, ToSchema)]
struct TotpEnrolment {
    /// In base 32.
    secret: String,
    /// The `otpauth` URI.
    uri: String,
    /// The URI as a QR code: rows of `0` (light) and `1` (dark), without a margin.
    qr_code: Vec<String>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct TotpCode {
    code: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct CeremonyStart {
    /// The URL of the web app, if another node has served it.
    #[schema(nullable = false)]
    app_url: Option<String>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PasskeyStart {
    password: String,
    /// The URL of the web app, if another node has served it.
    #[schema(nullable = false)]
    app_url: Option<String>,
}

/// A challenge for an authenticator. It is valid once, for 15 minutes, at any node.
#[derive(Serialize, ToSchema)]
struct PasskeyChallenge {
    /// The JSON text of the WebAuthn options.
    options: String,
    /// Send it back unchanged.
    ceremony: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewPasskey {
    ceremony: String,
    /// The JSON text of the `PublicKeyCredential`.
    credential: String,
    #[schema(min_length = 1, max_length = 100)]
    name: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PasskeyProof {
    ceremony: String,
    /// The JSON text of the `PublicKeyCredential`.
    credential: String,
}

#[derive(Serialize, ToSchema)]
pub(super) struct Passkey {
    id: String,
    name: String,
    /// The passkey works only at this domain and below it.
    domain: String,
    #[schema(value_type = String, format = DateTime)]
    created_at: Time,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = DateTime, nullable = false)]
    last_used_at: Option<Time>,
    /// Only in the response that adds the account's first second factor. They replace all earlier codes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    recovery_codes: Option<Vec<String>>,
}

#[derive(Serialize, ToSchema)]
struct Passkeys {
    items: Vec<Passkey>,
}

/// Begin to add an authenticator app
///
/// Nothing changes until a code activates the secret.
#[utoipa::path(
    post, path = "/v1/me/totp", tag = "login", request_body = PasswordConfirmation,
    responses((status = 201, description = "The new secret", body = TotpEnrolment))
)]
pub(super) async fn begin_totp(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let PasswordConfirmation { password } = call.json()?;
    let (secret, uri) = totp::begin(&call, caller, Input::new("password", &password)).await?;
    // A URI that is too long gets no QR code.
    let code = QrCode::encode_text(&uri, QrCodeEcc::Low);
    let rows = code.iter().flat_map(|code| {
        let module = |x, y| if code.get_module(x, y) { '1' } else { '0' };
        (0..code.size()).map(move |y| (0..code.size()).map(|x| module(x, y)).collect())
    });
    let qr_code = rows.collect();
    Ok(created(&TotpEnrolment {
        secret,
        uri,
        qr_code,
    }))
}

/// Activate the authenticator app
///
/// An account's first second factor ends its other sessions, its API tokens with the scope `moderate`, and all its
/// recovery, reset and verification codes. The response then has new recovery codes. The list is empty for a further
/// factor, and if the codes could not be stored.
#[utoipa::path(
    put, path = "/v1/me/totp", tag = "login", request_body = TotpCode,
    responses((status = 200, description = "Logins now need a code", body = RecoveryCodes))
)]
pub(super) async fn activate_totp(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let TotpCode { code } = call.json()?;
    let recovery_codes = totp::activate(&call, caller, &code).await?;
    Ok(ok(&RecoveryCodes { recovery_codes }))
}

/// Remove the authenticator app
#[utoipa::path(delete, path = "/v1/me/totp", tag = "login", responses((status = 204, description = "It is removed")))]
pub(super) async fn delete_totp(call: V1Call) -> HandlerResult {
    remove(
        &call,
        call.authenticate_for_withdrawal().await?,
        MethodChange::RemoveTotp,
    )
    .await
}

/// Begin to add a passkey
///
/// Requires a site with a domain name.
#[utoipa::path(
    post, path = "/v1/me/passkey-challenges", tag = "login", request_body = PasskeyStart,
    responses((status = 201, description = "The creation options", body = PasskeyChallenge))
)]
pub(super) async fn begin_passkey(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let PasskeyStart { password, app_url } = call.json()?;
    let password = Input::new("password", &password);
    challenge(passkey::begin_registration(&call, caller, password, app_url.as_deref()).await?)
}

/// Add a passkey
///
/// From then on, a password alone does not log in. See also the activation of an authenticator app.
#[utoipa::path(
    post, path = "/v1/me/passkeys", tag = "login", request_body = NewPasskey,
    responses((status = 201, description = "The new passkey", body = Passkey))
)]
pub(super) async fn create_passkey(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let new: NewPasskey = call.json()?;
    let ceremony = Input::new("ceremony", &new.ceremony);
    let name = check_name(&new.name)?;
    let (passkey, codes) =
        passkey::register(&call, caller, ceremony, &new.credential, name).await?;
    Ok(created(&Passkey {
        recovery_codes: Some(codes).filter(|it| !it.is_empty()),
        ..passkey.into()
    }))
}

/// List your passkeys
#[utoipa::path(
    get, path = "/v1/me/passkeys", tag = "login",
    responses((status = 200, description = "All of them, oldest first", body = Passkeys))
)]
pub(super) async fn list_passkeys(call: V1Call) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    let stored = methods::of(&reader.view, caller.user)?.passkeys;
    let items = stored.into_iter().map(Passkey::from).collect();
    Ok(ok(&Passkeys { items }))
}

/// Remove a passkey
#[utoipa::path(
    delete, path = "/v1/me/passkeys/{id}", tag = "login",
    responses((status = 204, description = "The account does not have this passkey"))
)]
pub(super) async fn delete_passkey(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let id = u64::from_str_radix(call.path("id")?, 16);
    let id = id.map_err(|_| ApiError::from(Code::PasskeyUnknown))?;
    remove(&call, caller, MethodChange::RemovePasskey(id)).await
}

/// Begin a login with a passkey
#[utoipa::path(
    post, path = "/v1/passkey-challenges", tag = "login", request_body = CeremonyStart,
    responses((status = 201, description = "The request options", body = PasskeyChallenge))
)]
pub(super) async fn begin_passkey_login(call: V1Call) -> HandlerResult {
    let CeremonyStart { app_url } = call.json()?;
    challenge(passkey::begin_login(&call, app_url.as_deref()).await?)
}

/// Log in with a passkey
#[utoipa::path(
    post, path = "/v1/passkey-sessions", tag = "login", request_body = PasskeyProof,
    responses((status = 201, description = "The new session", body = Login))
)]
pub(super) async fn create_passkey_session(call: V1Call) -> HandlerResult {
    let proof: PasskeyProof = call.json()?;
    let ceremony = Input::new("ceremony", &proof.ceremony);
    session::respond(
        &call,
        passkey::log_in(&call, ceremony, &proof.credential).await?,
    )
    .await
}

/// Validates the name of a passkey or an API token.
pub(super) fn check_name(name: &str) -> Result<String, ApiError> {
    check_line("name", name.trim(), NAME_CHARACTERS_MAX).map(|()| name.trim().to_owned())
}

/// Applies a removal. A `DELETE` has no body for a password, so its route requires a recent login instead.
pub(super) async fn remove(call: &V1Call, caller: Caller, change: MethodChange) -> HandlerResult {
    let view = call.read_behind_barrier().await?.view;
    call.check_recent_login(&view, caller)?;
    let hash = model::account::password_hash(&view, caller.user)?.ok_or(Code::TokenInvalid)?;
    login::change(call, caller, hash, change).await?;
    Ok(NoContent.into_response())
}

fn challenge(passkey::Begun { options, ceremony }: passkey::Begun) -> HandlerResult {
    Ok(created(&PasskeyChallenge { options, ceremony }))
}

impl From<methods::Passkey> for Passkey {
    fn from(stored: methods::Passkey) -> Self {
        Self {
            id: format!("{:016x}", stored.id),
            name: stored.name,
            domain: stored.domain,
            created_at: Time(stored.created),
            last_used_at: stored.last_used.map(Time),
            recovery_codes: None,
        }
    }
}
