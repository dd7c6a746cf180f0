//! Credentials: registration, passwords, recovery codes and the email address.
use api_common::http::error::HandlerResult;
use axum::response::IntoResponse;
use http::{HeaderMap, StatusCode};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::notify::mail::texts::Language;
use crate::service::account;
use crate::service::account::codes;
use crate::service::account::user::{FirstMethod, Invited};
use crate::service::text::Input;
use crate::v1::call::{V1Call, created};
use crate::v1::me::respond_after;
use crate::v1::user::User;

/// An account to create.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewUser {
    #[schema(min_length = 1, max_length = 32)]
    name: String,
    #[schema(min_length = 8, max_length = 128)]
    password: String,
    /// The code of an invitation. Required if the site's `registration` is `invite`, and otherwise ignored unless
    /// `follow_inviter` applies.
    #[schema(nullable = false)]
    invite: Option<String>,
    /// If the invitation has `follow`, you and its creator follow each other.
    #[schema(nullable = false)]
    follow_inviter: Option<bool>,
}

/// A new account, logged in.
#[derive(Serialize, ToSchema)]
pub(super) struct Registration {
    user: User,
    token: String,
    /// Each code can reset the password once. They are shown only here.
    recovery_codes: Vec<String>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NameChange {
    #[schema(min_length = 1, max_length = 32)]
    name: String,
    /// Ignored if the account has none.
    password: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PasswordChange {
    old_password: String,
    #[schema(min_length = 8, max_length = 128)]
    new_password: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct PasswordConfirmation {
    /// Ignored if the account has none.
    pub(super) password: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SecurityReset {
    old_password: String,
    #[schema(min_length = 8, max_length = 128)]
    new_password: String,
    /// The verified address is removed unless it is this one.
    #[schema(nullable = false)]
    keep_email: Option<String>,
}

#[derive(Serialize, ToSchema)]
pub(super) struct RecoveryCodes {
    /// Each code can once reset the password, or replace a second factor. They are shown only here.
    pub(super) recovery_codes: Vec<String>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct EmailChange {
    /// The new address. An empty string removes the address.
    #[schema(max_length = 254)]
    email: String,
    password: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct EmailVerification {
    name: String,
    /// The code from the mail.
    code: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PasswordResetRequest {
    name: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PasswordReset {
    name: String,
    /// A recovery code, a mailed code, or a code from the operator.
    code: String,
    #[schema(min_length = 8, max_length = 128)]
    new_password: String,
}

/// Create an account and log in
#[utoipa::path(
    post, path = "/v1/users", tag = "accounts", request_body = NewUser,
    responses((status = 201, description = "The new account", body = Registration))
)]
pub(super) async fn create_user(call: V1Call) -> HandlerResult {
    let NewUser {
        name,
        password,
        invite,
        follow_inviter,
    } = call.json()?;
    let password = Input::new("password", &password);
    account::user::check_new_password(password)?;
    let invited = Invited {
        code: invite.as_deref(),
        follows_inviter: follow_inviter.unwrap_or_default(),
    };
    register(&call, &name, FirstMethod::Password(password), invited).await
}

/// Creates an account with recovery codes, and responds with its first session.
pub(super) async fn register(
    call: &V1Call,
    name: &str,
    method: FirstMethod<'_>,
    invited: Invited<'_>,
) -> HandlerResult {
    let name = Input::new("name", name);
    let recovery_codes = codes::recovery_set(&*call.app.parts.random);
    let session = account::user::register(call, name, method, invited, &recovery_codes).await?;
    Ok(created(&Registration {
        user: User::logged_in(call, &session).await?,
        token: session.token,
        recovery_codes,
    }))
}

/// Change your user name
///
/// Works once in 30 days; sending the current name changes nothing. Sessions and the federation handle stay. The old
/// name does not redirect, and nobody else can take it. While your profile has `can_restore_name`, you can return to a
/// former name without waiting. Requires the feature `renaming`.
#[utoipa::path(
    put, path = "/v1/me/name", tag = "accounts", request_body = NameChange,
    responses((status = 200, description = "Your profile", body = super::me::Me))
)]
pub(super) async fn change_name(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let change: NameChange = call.json()?;
    let name = Input::new("name", &change.name);
    let password = Input::new("password", &change.password);
    let written = account::change_name(&call, caller, name, password).await?;
    respond_after(&call, caller, &written).await
}

/// Change your password
///
/// Ends all other sessions, and revokes all API tokens.
#[utoipa::path(
    put, path = "/v1/me/password", tag = "accounts", request_body = PasswordChange,
    responses((status = 204, description = "The password was changed"))
)]
pub(super) async fn change_password(call: V1Call) -> HandlerResult {
    let caller = call.authenticate().await?;
    let change: PasswordChange = call.json()?;
    let old = Input::new("old_password", &change.old_password);
    let new = Input::new("new_password", &change.new_password);
    account::change_password(&call, caller, old, new).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Secure your account after a theft
///
/// Replaces the password and the recovery codes. Ends all sessions, including this one, and with them all push
/// subscriptions. Removes passkeys, the authenticator app, the OpenID identity and API tokens. Cancels pending codes
/// and your invitations, and stops what would take effect later: see `recovery` in your profile. Log in again afterwards.
#[utoipa::path(
    post, path = "/v1/me/security-reset", tag = "accounts", request_body = SecurityReset,
    responses((status = 201, description = "The new codes", body = RecoveryCodes))
)]
pub(super) async fn secure_account(call: V1Call) -> HandlerResult {
    let caller = call.authenticate().await?;
    let reset: SecurityReset = call.json()?;
    let old = Input::new("old_password", &reset.old_password);
    let new = Input::new("new_password", &reset.new_password);
    let recovery_codes = account::secure(&call, caller, old, new, reset.keep_email).await?;
    Ok(created(&RecoveryCodes { recovery_codes }))
}

/// Replace your recovery codes
#[utoipa::path(
    post, path = "/v1/me/recovery-codes", tag = "accounts", request_body = PasswordConfirmation,
    responses((status = 201, description = "The new codes", body = RecoveryCodes))
)]
pub(super) async fn create_recovery_codes(call: V1Call) -> HandlerResult {
    let caller = call.authenticate().await?;
    let PasswordConfirmation { password } = call.json()?;
    let password = Input::new("password", &password);
    let recovery_codes = account::replace_recovery_codes(&call, caller, password).await?;
    Ok(created(&RecoveryCodes { recovery_codes }))
}

/// Delete your account
///
/// Ends all sessions and hides the account immediately. Its videos, comments, likes, follows and message texts
/// are then removed in the background. This cannot be undone, and the name cannot be registered again.
#[utoipa::path(
    post, path = "/v1/me/deletion", tag = "accounts", request_body = PasswordConfirmation,
    responses((status = 202, description = "The account is deleted"))
)]
pub(super) async fn delete_account(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let PasswordConfirmation { password } = call.json()?;
    account::delete(&call, caller, Input::new("password", &password)).await?;
    Ok(StatusCode::ACCEPTED.into_response())
}

/// Set or remove your email address
///
/// Mails a code to the new address, which is `pending_email` until it is verified. Requires the feature `email`.
#[utoipa::path(
    put, path = "/v1/me/email", tag = "accounts", request_body = EmailChange,
    responses((status = 200, description = "Your profile", body = super::me::Me))
)]
pub(super) async fn set_email(headers: HeaderMap, call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let change: EmailChange = call.json()?;
    let email = Input::new("email", &change.email);
    let password = Input::new("password", &change.password);
    let written =
        account::set_email(&call, caller, email, password, Language::accepted(&headers)).await?;
    respond_after(&call, caller, &written).await
}

/// Verify an email address
#[utoipa::path(
    post, path = "/v1/email-verifications", tag = "accounts", request_body = EmailVerification,
    responses((status = 204, description = "The address is verified"))
)]
pub(super) async fn verify_email(call: V1Call) -> HandlerResult {
    let EmailVerification { name, code } = call.json()?;
    account::verify_email(&call, &name, Input::new("code", &code)).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Request a password reset by mail
///
/// The response is the same whether or not the account exists and has an address. Requires the feature `email`.
#[utoipa::path(
    post, path = "/v1/password-reset-requests", tag = "accounts", request_body = PasswordResetRequest,
    responses((status = 202, description = "A code is mailed if the account has a verified address"))
)]
pub(super) async fn request_password_reset(headers: HeaderMap, call: V1Call) -> HandlerResult {
    let PasswordResetRequest { name } = call.json()?;
    account::request_reset(&call, name, Language::accepted(&headers)).await?;
    Ok(StatusCode::ACCEPTED.into_response())
}

/// Reset a password with a code
///
/// Ends all sessions, and revokes all API tokens. Stops what would take effect later: see `recovery` in your profile.
/// Only an operator's code also removes a second factor. `name` may be a former name.
#[utoipa::path(
    post, path = "/v1/password-resets", tag = "accounts", request_body = PasswordReset,
    responses((status = 204, description = "The password was changed"))
)]
pub(super) async fn reset_password(call: V1Call) -> HandlerResult {
    let reset: PasswordReset = call.json()?;
    let code = Input::new("code", &reset.code);
    let new = Input::new("new_password", &reset.new_password);
    account::reset_password(&call, &reset.name, code, new).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}
