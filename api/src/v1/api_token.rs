//! The caller's API tokens.
use api_common::http::error::{ApiError, Code, HandlerResult};
use model::account::api_token::{CreateApiToken, NEVER, Scope};
use model::account::token::{self, SessionId, SessionItem};
use model::privacy::visibility::Role;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::service::account::confirm_password;
use crate::service::call::session::NewToken;
use crate::service::text::Input;
use crate::v1::call::{V1Call, created, ok};
use crate::v1::scalar::Time;
use crate::v1::{login_method, session};

const LIFETIME_DAYS_MAX: u32 = 3650;

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewApiToken {
    #[schema(min_length = 1, max_length = 100)]
    name: String,
    /// One or more of `{Scope}`. None includes another.
    scopes: Vec<String>,
    password: String,
    /// Default: the token does not expire.
    #[schema(value_type = Option<u64>, minimum = 1, maximum = 3650, nullable = false)]
    expires_in_days: Option<u32>,
}

#[derive(Serialize, ToSchema)]
struct CreatedApiToken {
    id: String,
    /// It is shown only here.
    token: String,
}

#[derive(Serialize, ToSchema)]
pub(super) struct ApiToken {
    id: String,
    name: String,
    scopes: Vec<&'static str>,
    #[schema(value_type = String, format = DateTime)]
    created_at: Time,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = DateTime, nullable = false)]
    expires_at: Option<Time>,
}

#[derive(Serialize, ToSchema)]
struct ApiTokens {
    items: Vec<ApiToken>,
}

/// Create an API token
///
/// It works in both APIs until it expires, is revoked, or the password changes.
#[utoipa::path(
    post, path = "/v1/me/tokens", tag = "sessions", request_body = NewApiToken,
    responses((status = 201, description = "The new token", body = CreatedApiToken))
)]
pub(super) async fn create_token(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let new: NewApiToken = call.json()?;
    let name = login_method::check_name(&new.name)?;
    let find = |name: &String| Scope::ALL.into_iter().find(|it| it.name() == name);
    let scopes: Option<Vec<_>> = new.scopes.iter().map(find).collect();
    let scopes = scopes.filter(|it| !it.is_empty()).ok_or_else(|| {
        let names = Scope::ALL.map(Scope::name).join(", ");
        let message = format!("scopes must list one or more of: {names}");
        ApiError::invalid(Code::ValueUnknown, "scopes", message)
    })?;
    if new
        .expires_in_days
        .is_some_and(|it| !(1..=LIFETIME_DAYS_MAX).contains(&it))
    {
        let message = format!("expires_in_days must be from 1 to {LIFETIME_DAYS_MAX}");
        return Err(ApiError::invalid(
            Code::NumberInvalid,
            "expires_in_days",
            message,
        ));
    }
    if scopes.contains(&Scope::Moderate) {
        call.authorize(caller, Role::Moderator).await?;
    }
    let token = NewToken::new(&*call.app.parts.random);
    let create = CreateApiToken {
        verified_hash: confirm_password(&call, caller, Input::new("password", &new.password))
            .await?,
        token: token.hash(),
        name,
        scopes: scopes.into_iter().collect(),
        lifetime_days: new.expires_in_days,
    };
    let written = call.write(Some(caller.token), create.into()).await?;
    tracing::info!(target: "audit", user = caller.user.0, "an API token was created");
    Ok(created(&CreatedApiToken {
        id: format!("{:016x}", SessionId::from(token.hash()).0),
        token: token.text(written.position),
    }))
}

/// List your API tokens
#[utoipa::path(
    get, path = "/v1/me/tokens", tag = "sessions",
    responses((status = 200, description = "All of them, latest expiry first", body = ApiTokens))
)]
pub(super) async fn list_tokens(call: V1Call) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    let stored = token::api_tokens(&reader.view, caller.user)?;
    let items = stored.into_iter().filter_map(ApiToken::new).collect();
    Ok(ok(&ApiTokens { items }))
}

/// Revoke an API token
#[utoipa::path(
    delete, path = "/v1/me/tokens/{id}", tag = "sessions",
    responses((status = 204, description = "The token is invalid, on all nodes"))
)]
pub(super) async fn delete_token(call: V1Call) -> HandlerResult {
    session::end(&call, call.authenticate_for_withdrawal().await?).await
}

impl ApiToken {
    pub(super) fn new(item: SessionItem) -> Option<Self> {
        let origin = item.origin?;
        let scopes = Scope::ALL.into_iter();
        Some(Self {
            id: format!("{:016x}", item.id.0),
            name: origin.user_agent,
            scopes: scopes
                .filter(|it| item.scopes.allows(*it))
                .map(Scope::name)
                .collect(),
            created_at: Time(origin.created),
            expires_at: (item.expires != NEVER).then_some(Time(item.expires)),
        })
    }
}
