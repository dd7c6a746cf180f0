//! Logging in and out, and the list of the caller's sessions.
use api_common::http::error::{ApiError, Code, HandlerResult};
use model::account::login::{self, ConfirmSession};
use model::account::token::{self, EndSession, SessionId, SessionItem};
use model::account::user::Logout;
use model::time::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::service;
use crate::service::account::user::NewSession;
use crate::service::call::session::{Caller, UnverifiedToken};
use crate::service::text::Input;
use crate::v1::call::{V1Call, created, ok};
use crate::v1::paging::{Paging, page};
use crate::v1::scalar::Time;
use crate::v1::user::User;

/// A cursor holds 64 bits of the sort key: the expiry time, and this many leading bits of the id.
const CURSOR_ID_BITS: u32 = 20;

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Credentials {
    name: String,
    password: String,
    /// For an account with a second factor: a code from its authenticator app, or a recovery code.
    #[schema(nullable = false)]
    code: Option<String>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SessionConfirmation {
    /// The token of a new session of the same account.
    token: String,
}

/// A session that has just begun.
#[derive(Serialize, ToSchema)]
pub(super) struct Login {
    user: User,
    token: String,
}

/// A login on one device.
#[derive(Serialize, ToSchema)]
pub(super) struct Session {
    id: String,
    /// Whether this request belongs to the session.
    current: bool,
    #[schema(value_type = String, format = DateTime)]
    expires_at: Time,
    /// Absent if the session is older than the feature `accounts`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = DateTime, nullable = false)]
    created_at: Option<Time>,
    /// The `User-Agent` header of the login.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    user_agent: Option<String>,
}

page!(SessionPage of Session);

/// Log in
#[utoipa::path(
    post, path = "/v1/sessions", tag = "sessions", request_body = Credentials,
    responses((status = 201, description = "The new session", body = Login))
)]
pub(super) async fn create_session(call: V1Call) -> HandlerResult {
    let Credentials {
        name,
        password,
        code,
    } = call.json()?;
    let name = Input::new("name", &name);
    let password = Input::new("password", &password);
    respond(
        &call,
        service::account::user::login(&call, name, password, code.as_deref()).await?,
    )
    .await
}

pub(super) async fn respond(call: &V1Call, session: NewSession) -> HandlerResult {
    Ok(created(&Login {
        user: User::logged_in(call, &session).await?,
        token: session.token,
    }))
}

/// Confirm this session with a new login
///
/// After `login_too_old`, log in by any method, and send the new token here. That session ends, and this one takes
/// over its login time.
#[utoipa::path(
    post, path = "/v1/me/session-confirmations", tag = "sessions", request_body = SessionConfirmation,
    responses((status = 204, description = "This session has a recent login"))
)]
pub(super) async fn confirm_session(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let SessionConfirmation { token } = call.json()?;
    let token = UnverifiedToken::parse(&token)
        .ok_or(Code::SessionNotFound)?
        .hash;
    let view = call.read_behind_barrier().await?.view;
    if login::provider_login(&view, token)?.is_some() && !login::is_recent(&view, token)? {
        return Err(Code::ProviderLoginOld.into());
    }
    call.write_and_respond(caller, ConfirmSession { token })
        .await
}

/// List your sessions
#[utoipa::path(
    get, path = "/v1/me/sessions", tag = "sessions", params(Paging),
    responses((status = 200, description = "Latest expiry first", body = SessionPage))
)]
pub(super) async fn list_sessions(call: V1Call) -> HandlerResult {
    let paging = Paging::of(&call)?;
    let (reader, caller) = call.read_as_caller().await?;
    let reader = paging.catch_up(reader).await?;
    let id_shift = u64::BITS - CURSOR_ID_BITS;
    let before = paging
        .after
        .map(|key| (Timestamp(key >> CURSOR_ID_BITS), SessionId(key << id_shift)));
    let mut items = token::sessions(&reader.view, caller.user, before, paging.fetch())?;
    let last = paging.trim(&mut items);
    let key = last.map(|last| last.expires.0 << CURSOR_ID_BITS | last.id.0 >> id_shift);
    let describe = |SessionItem {
                        id,
                        expires,
                        origin,
                        ..
                    }| Session {
        id: format!("{:016x}", id.0),
        current: id == caller.token.into(),
        expires_at: Time(expires),
        created_at: origin.as_ref().map(|it| Time(it.created)),
        user_agent: origin.map(|it| it.user_agent).filter(|it| !it.is_empty()),
    };
    Ok(ok(&SessionPage {
        next_cursor: paging.cursor(&reader, key),
        items: items.into_iter().map(describe).collect(),
    }))
}

/// Log out, or end another of your sessions
///
/// The id `current` names the session of this request.
#[utoipa::path(
    delete, path = "/v1/me/sessions/{id}", tag = "sessions",
    responses((status = 204, description = "The session has ended, on all nodes"))
)]
pub(super) async fn delete_session(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    if call.path("id")? == "current" {
        let logout = Logout { everywhere: false };
        return call.write_and_respond(caller, logout).await;
    }
    end(&call, caller).await
}

/// Ends the session or the API token in the path.
pub(super) async fn end(call: &V1Call, caller: Caller) -> HandlerResult {
    let session = u64::from_str_radix(call.path("id")?, 16).map(SessionId);
    let session = session.map_err(|_| ApiError::from(Code::SessionNotFound))?;
    call.write_and_respond(caller, EndSession { session }).await
}
