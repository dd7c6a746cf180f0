//! Makes, lists and withdraws join tokens.
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, ensure};
use axum::Json;
use axum::http::StatusCode;
use axum::response::Response;
use model::cluster::{CreateJoinToken, WithdrawJoinToken};
use model::command::Operation;
use model::time::Timestamp;
use model::token::TokenHash;
use raft::interface::Consistency;
use serde::{Deserialize, Serialize};
use transport::token::PlainJoinToken;

use crate::admin::client;
use crate::admin::server::{ReadyNode, failure, unavailable};
use crate::admin::table::table;
use crate::config::cli::{TokenArgs, TokensArgs};

const WITHIN: Duration = Duration::from_secs(10);

/// A request for a new join token.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct TokenRequest {
    uses: u32,
    ttl_hours: u32,
}

/// A new join token. It is shown only once.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct TokenShape {
    token: String,
    /// The id with which it is listed and withdrawn.
    #[serde(default)]
    id: String,
    /// The address to join at: this node's cluster address.
    join: String,
}

/// A join token that can still be used, without its secret.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct TicketShape {
    id: String,
    /// How many more nodes may join with it.
    uses: u32,
    /// By the cluster's own time.
    expires_in_s: u64,
}

/// Returns the id of a token. It reveals nothing about the secret.
pub(crate) fn id(token: &TokenHash) -> String {
    let start = token.0.iter().take(6);
    start.map(|byte| format!("{byte:02x}")).collect()
}

pub(crate) async fn make(
    ReadyNode(admin): ReadyNode,
    Json(request): Json<TokenRequest>,
) -> Result<Json<TokenShape>, Response> {
    if request.uses == 0 || request.ttl_hours == 0 {
        return Err(failure(
            StatusCode::BAD_REQUEST,
            "a token needs at least one use and one hour",
        ));
    }
    let token = PlainJoinToken::generate(&admin.ca_certificate);
    let hash = TokenHash(token.hash());
    let reading = admin.replica.read(Consistency::Local, WITHIN).await;
    let reading = reading.map_err(unavailable)?;
    // It expires by the cluster's own time.
    let now = model::time::log_time(&reading.view).map_err(unavailable)?;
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
        "a join token was made"
    );
    Ok(Json(TokenShape {
        token: token.to_string(),
        id,
        join: admin.address.clone(),
    }))
}

pub(crate) async fn list(ReadyNode(admin): ReadyNode) -> Result<Json<Vec<TicketShape>>, Response> {
    let reading = admin.replica.read(Consistency::Linearizable, WITHIN).await;
    let view = reading.map_err(unavailable)?.view;
    let now = model::time::log_time(&view).map_err(unavailable)?;
    let tickets = model::cluster::tickets(&view).map_err(unavailable)?;
    let shapes = tickets.iter().map(|ticket| TicketShape {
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
    let reading = admin.replica.read(Consistency::Linearizable, WITHIN).await;
    let view = reading.map_err(unavailable)?.view;
    let tickets = model::cluster::tickets(&view).map_err(unavailable)?;
    let Some(ticket) = tickets.iter().find(|ticket| id(&ticket.token) == wanted) else {
        return Err(failure(
            StatusCode::NOT_FOUND,
            format!("no join token {wanted} admits nodes: `yin tokens` lists those that do"),
        ));
    };
    let token = ticket.token;
    let withdrawing = Operation::WithdrawJoinToken(WithdrawJoinToken { token });
    admin.propose(withdrawing).await?;
    tracing::info!(target: "audit", id = wanted, "a join token was withdrawn");
    Ok(Json(()))
}

/// `yin token`.
///
/// # Errors
/// When the cluster refuses.
pub(crate) async fn run_make(flags: &TokenArgs) -> Result<()> {
    let body = TokenRequest {
        uses: flags.uses,
        ttl_hours: flags.ttl_hours,
    };
    let token: TokenShape = client::request(&flags.admin.data, "/token", Some(&body)).await?;
    crate::print(&flags.admin, &token, |token| token.token.clone())?;
    // Not on standard output, so that a script gets only the token.
    eprintln!(
        "on the new machine: YIN_TOKEN={} yin serve --config /etc/yin/yin.toml --join {}",
        token.token, token.join
    );
    let address = token.join.parse::<SocketAddr>();
    if address.is_ok_and(|address| address.ip().is_loopback()) {
        eprintln!(
            "note: other machines cannot reach this loopback address. For them, restart this node with \
             another `cluster.listen`"
        );
    }
    Ok(())
}

/// `yin tokens`: withdraws the named tokens, then lists the remaining ones.
///
/// # Errors
/// When the cluster refuses, or there is no such token.
pub(crate) async fn run_list(flags: &TokensArgs) -> Result<()> {
    // One mistyped id must not leave the tokens after it valid.
    let mut failures = Vec::new();
    for id in &flags.withdraw {
        match client::request::<_, ()>(&flags.admin.data, "/token/withdraw", Some(id)).await {
            Ok(()) => eprintln!(
                "note: a token was withdrawn. Nodes that joined with it remain members: check `yin members`"
            ),
            Err(error) => failures.push(format!("{id} was not withdrawn: {error:#}")),
        }
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    let tokens: Vec<TicketShape> =
        client::request(&flags.admin.data, "/token", None::<&()>).await?;
    crate::print(&flags.admin, &tokens, |tokens| {
        if tokens.is_empty() {
            return "no join token admits nodes".to_owned();
        }
        let header = ["id", "nodes left", "minutes left"].map(str::to_owned);
        let rows = tokens.iter().map(|token| {
            let minutes = token.expires_in_s.div_ceil(60);
            [
                token.id.clone(),
                token.uses.to_string(),
                minutes.to_string(),
            ]
        });
        table(std::iter::once(header).chain(rows))
    })
}
