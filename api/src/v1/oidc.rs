//! Login with OpenID Connect. All routes need a site with `oidc_provider`.
use api_common::http::error::HandlerResult;
use axum::extract::RawQuery;
use axum::response::{IntoResponse, NoContent, Redirect, Response};
use http::header::{CACHE_CONTROL, REFERRER_POLICY};
use model::account::methods::MethodChange;
use percent_encoding::{CONTROLS, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::service::account::confirm_password;
use crate::service::account::login::{self, oidc};
use crate::service::account::user::{FirstMethod, Invited};
use crate::service::text::Input;
use crate::v1::account::{self, Registration};
use crate::v1::call::{V1Call, created};
use crate::v1::login_method;
use crate::v1::session::{self, Login};

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct OidcStart {
    /// The URL of the web app, if another node has served it.
    #[schema(nullable = false)]
    app_url: Option<String>,
    /// Makes the provider authenticate the person again. Set it after a logout and after `login_too_old`.
    #[serde(default)]
    reauthenticate: bool,
}

#[derive(Serialize, ToSchema)]
struct OidcAuthorization {
    /// Send the browser there. It returns to the web app's route `#/oidc`, with `code` and `state`.
    url: String,
    /// Keep it in that browser, for 15 minutes at most.
    ceremony: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct OidcResponse {
    ceremony: String,
    code: String,
    state: String,
}

#[derive(Serialize, ToSchema)]
struct OidcTicket {
    /// Proves the identity for one login, registration or link, for 15 minutes.
    ticket: String,
    /// Whether an account has this identity.
    linked: bool,
    /// The user name that the provider suggests.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    suggested_name: Option<String>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct OidcCredentials {
    ticket: String,
    /// The second factor, as for a login with a password.
    #[schema(nullable = false)]
    code: Option<String>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct OidcUser {
    ticket: String,
    /// As for an account with a password.
    name: String,
    #[schema(nullable = false)]
    invite: Option<String>,
    /// As for an account with a password.
    #[schema(nullable = false)]
    follow_inviter: Option<bool>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct OidcLink {
    ticket: String,
    password: String,
}

/// Begin a login at the site's OpenID provider
#[utoipa::path(
    post, path = "/v1/oidc/authorizations", tag = "login", request_body = OidcStart,
    responses((status = 201, description = "Where to log in", body = OidcAuthorization))
)]
pub(super) async fn begin_oidc(call: V1Call) -> HandlerResult {
    let start: OidcStart = call.json()?;
    let (url, ceremony) =
        oidc::authorize(&call, start.app_url.as_deref(), start.reauthenticate).await?;
    let url = url.into();
    Ok(created(&OidcAuthorization { url, ceremony }))
}

/// `GET /v1/oidc/callback`: passes the provider's response to the web app. A redirect URI cannot have a fragment.
pub(super) async fn callback(RawQuery(query): RawQuery) -> Response {
    let headers = [
        (CACHE_CONTROL, "no-store"),
        (REFERRER_POLICY, "no-referrer"),
    ];
    let query = query.unwrap_or_default();
    let target = format!("../../#/oidc?{}", utf8_percent_encode(&query, CONTROLS));
    (headers, Redirect::to(&target)).into_response()
}

/// Exchange the provider's response for a ticket
#[utoipa::path(
    post, path = "/v1/oidc/tickets", tag = "login", request_body = OidcResponse,
    responses((status = 201, description = "The verified identity", body = OidcTicket))
)]
pub(super) async fn create_oidc_ticket(call: V1Call) -> HandlerResult {
    let sent: OidcResponse = call.json()?;
    let ceremony = Input::new("ceremony", &sent.ceremony);
    let redeemed = oidc::redeem(&call, ceremony, &sent.code, &sent.state).await?;
    Ok(created(&OidcTicket {
        ticket: redeemed.ticket,
        linked: redeemed.is_linked,
        suggested_name: redeemed.suggested_name,
    }))
}

/// Log in with a ticket
#[utoipa::path(
    post, path = "/v1/oidc/sessions", tag = "login", request_body = OidcCredentials,
    responses((status = 201, description = "The new session", body = Login))
)]
pub(super) async fn create_oidc_session(call: V1Call) -> HandlerResult {
    let OidcCredentials { ticket, code } = call.json()?;
    session::respond(&call, oidc::log_in(&call, &ticket, code.as_deref()).await?).await
}

/// Create an account with a ticket
///
/// The account has no password. The site's rules for registration apply.
#[utoipa::path(
    post, path = "/v1/oidc/users", tag = "login", request_body = OidcUser,
    responses((status = 201, description = "The new account", body = Registration))
)]
pub(super) async fn create_oidc_user(call: V1Call) -> HandlerResult {
    let new: OidcUser = call.json()?;
    let (identity, challenge) = oidc::read_ticket(&call, &new.ticket).await?;
    let method = FirstMethod::Identity(identity, challenge);
    let invited = Invited {
        code: new.invite.as_deref(),
        follows_inviter: new.follow_inviter.unwrap_or_default(),
    };
    account::register(&call, &new.name, method, invited).await
}

/// Link your account to the identity in a ticket
#[utoipa::path(
    put, path = "/v1/me/identity", tag = "login", request_body = OidcLink,
    responses((status = 204, description = "The identity now logs in to your account"))
)]
pub(super) async fn link_identity(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let OidcLink { ticket, password } = call.json()?;
    let (identity, challenge) = oidc::read_ticket(&call, &ticket).await?;
    let hash = confirm_password(&call, caller, Input::new("password", &password)).await?;
    login::change(&call, caller, hash, MethodChange::Link(identity, challenge)).await?;
    Ok(NoContent.into_response())
}

/// Unlink your identity
#[utoipa::path(delete, path = "/v1/me/identity", tag = "login", responses((status = 204, description = "It is unlinked")))]
pub(super) async fn unlink_identity(call: V1Call) -> HandlerResult {
    login_method::remove(
        &call,
        call.authenticate_for_withdrawal().await?,
        MethodChange::Unlink,
    )
    .await
}
