//! The handlers that create, list and withdraw join tokens.
use std::time::Duration;

use anyhow::Result;
use axum::Json;
use axum::http::StatusCode;
use axum::response::Response;
use model::account::token::TokenHash;
use model::cluster::{CreateJoinToken, WithdrawJoinToken, secrets};
use model::engine::command::Operation;
use model::time::Timestamp;
use raft::interface::Consistency;
use serde::{Deserialize, Serialize};
use transport::token::PlainJoinToken;

use crate::admin::context::{ReadyNode, failure, unavailable};

const TIMEOUT: Duration = Duration::from_secs(10);

/// A request for a new join token.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct TokenRequest {
    pub(crate) uses: u32,
    pub(crate) ttl_hours: u32,
}

/// A new join token. It is shown only once.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct TokenResponse {
    pub(crate) token: String,
    /// The id with which it is listed and withdrawn.
    pub(crate) id: String,
    /// The address to join at: this node's cluster address.
    pub(crate) join: String,
}

/// A join token that can still be used, without its secret.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct JoinTokenInfo {
    pub(crate) id: String,
    /// How many more nodes may join with it.
    pub(crate) uses: u32,
    /// Measured in cluster time.
    pub(crate) expires_in_s: u64,
}

/// Returns the id of a token. It reveals nothing about the secret.
pub(crate) fn id(token: &TokenHash) -> String {
    hex::encode(&token.0[..6])
}

pub(crate) async fn make(
    ReadyNode(admin): ReadyNode,
    Json(request): Json<TokenRequest>,
) -> Result<Json<TokenResponse>, Response> {
    let may_grow = admin.bucket.check_may_grow();
    may_grow.map_err(|reason| failure(StatusCode::CONFLICT, reason))?;
    if request.uses == 0 || request.ttl_hours == 0 {
        return Err(failure(
            StatusCode::BAD_REQUEST,
            "--uses and --ttl-hours must be at least 1",
        ));
    }
    let view = admin.current_view().await?;
    let mut token = PlainJoinToken::generate(&admin.ca_certificate);
    // Otherwise the new node would give its token to the thief of the CA's key.
    if let Some(issuer) = secrets::rotation(&view).map_err(unavailable)?.issuer {
        token.anchor = issuer;
    }
    let hash = TokenHash(token.hash());
    // The token expires by cluster time.
    let now = model::time::log_time(&view).map_err(unavailable)?;
    let making = Operation::CreateJoinToken(CreateJoinToken {
        token: hash,
        expires: Timestamp(now.0 + u64::from(request.ttl_hours) * 3_600_000),
        uses: request.uses,
    });
    admin.propose(making).await?;
    let id = id(&hash);
    tracing::info!(
        target: "audit",
        id,
        uses = request.uses,
        ttl_hours = request.ttl_hours,
        "a join token was created"
    );
    Ok(Json(TokenResponse {
        token: token.to_string(),
        id,
        join: admin.address.clone(),
    }))
}

pub(crate) async fn list(
    ReadyNode(admin): ReadyNode,
) -> Result<Json<Vec<JoinTokenInfo>>, Response> {
    let reading = admin.replica.read(Consistency::Linearizable, TIMEOUT).await;
    let view = reading.map_err(unavailable)?.view;
    let now = model::time::log_time(&view).map_err(unavailable)?;
    let tickets = model::cluster::join_tokens(&view).map_err(unavailable)?;
    let shapes = tickets.iter().map(|ticket| JoinTokenInfo {
        id: id(&ticket.token),
        uses: ticket.uses,
        expires_in_s: ticket.expires.0.saturating_sub(now.0) / 1_000,
    });
    Ok(Json(shapes.collect()))
}

pub(crate) async fn withdraw(
    ReadyNode(admin): ReadyNode,
    Json(wanted): Json<String>,
) -> Result<Json<()>, Response> {
    let reading = admin.replica.read(Consistency::Linearizable, TIMEOUT).await;
    let view = reading.map_err(unavailable)?.view;
    let tickets = model::cluster::join_tokens(&view).map_err(unavailable)?;
    let Some(ticket) = tickets.iter().find(|ticket| id(&ticket.token) == wanted) else {
        return Err(failure(
            StatusCode::NOT_FOUND,
            format!("{wanted} is not a valid join token: `yin token list` lists the valid ones"),
        ));
    };
    let token = ticket.token;
    let withdrawing = Operation::WithdrawJoinToken(WithdrawJoinToken { token });
    admin.propose(withdrawing).await?;
    tracing::info!(target: "audit", id = wanted, "a join token was withdrawn");
    Ok(Json(()))
}
