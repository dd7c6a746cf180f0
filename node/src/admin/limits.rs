//! `yin limits`: which clients the limits of a node refuse most, and stricter limits for one node.
//!
//! A node that gets too much may be cut off from the others, or make them fail, too. So an operator can limit it
//! without a change of the cluster's settings.
use anyhow::{Context as _, Result};
use api::RefusedClient;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;

use crate::admin::server::{AdminState, ReadyNode, failure, unavailable};
use crate::admin::{client, table};
use crate::config::cli::LimitsArgs;
use crate::config::cluster_options::{self, OwnLimits};
use crate::config::cluster_settings::SETTINGS;

/// The most rows in an answer.
const CLIENTS: usize = 10;

pub(crate) async fn show(
    State(state): State<AdminState>,
) -> Result<Json<Vec<RefusedClient>>, Response> {
    let refusals = state.refusals();
    let refusals = refusals.ok_or_else(|| unavailable(state.startup_progress()))?;
    Ok(Json(refusals.most(CLIENTS)))
}

/// Makes limits of this node stricter, or ends that. Returns those that hold from now on.
pub(crate) async fn tighten(
    ReadyNode(admin): ReadyNode,
    Json(asked): Json<OwnLimits>,
) -> Result<Json<OwnLimits>, Response> {
    let limits = cluster_options::check_own_limits(asked);
    let limits = limits.map_err(|why| failure(StatusCode::BAD_REQUEST, why))?;
    let limited = admin.settings.limit_this_node(&limits).await;
    limited.map_err(|error| unavailable(format!("{error:#}")))?;
    tracing::info!(target: "audit", ?limits, "an operator limited this node");
    // Where the cluster's limit is stricter, that one holds.
    let used = admin.settings.used();
    let rows = SETTINGS.iter();
    let rows = rows.filter(|row| limits.contains_key(row.spec.name));
    let in_force = rows.map(|row| (row.spec.name.to_owned(), used.value(row)));
    Ok(Json(in_force.collect()))
}

/// # Errors
/// When the node does not answer, or a limit is not allowed.
pub(crate) async fn run(args: &LimitsArgs) -> Result<()> {
    let data = &args.admin.data;
    if args.reset || !args.set.is_empty() {
        let asked = args.set.iter().map(|limit| {
            let parts = limit.split_once('=');
            let (name, limit) = parts.with_context(|| format!("{limit} is not NAME=RATE/BURST"))?;
            Ok((name.to_owned(), limit.to_owned()))
        });
        let asked = asked.collect::<Result<OwnLimits>>()?;
        let asked = cluster_options::check_own_limits(asked).map_err(anyhow::Error::msg)?;
        let limits: OwnLimits = client::request(data, "/limits", Some(&asked)).await?;
        for (name, limit) in &asked {
            if let Some(used) = limits.get(name).filter(|used| *used != limit) {
                eprintln!(
                    "warning: {name} is {used}, not {limit}: --set can only make a limit stricter. To raise \
                     it, use `yin config set`"
                );
            }
        }
        return crate::print(&args.admin, &limits, own_limits);
    }
    let clients: Vec<RefusedClient> = client::request(data, "/limits", None::<&()>).await?;
    crate::print(&args.admin, &clients, |clients| text(clients))
}

fn own_limits(limits: &OwnLimits) -> String {
    if limits.is_empty() {
        return "this node has the limits of the cluster".to_owned();
    }
    let rows = limits
        .iter()
        .map(|(name, limit)| [name.clone(), limit.clone()]);
    format!("until this node ends:\n{}", table::table(rows))
}

fn text(clients: &[RefusedClient]) -> String {
    if clients.is_empty() {
        return "no limit of this node has refused a request lately".to_owned();
    }
    let header = ["limit", "client", "refused in the last 10 to 20 minutes"].map(str::to_owned);
    let rows = clients.iter().map(|client| {
        [
            client.limit.clone(),
            client.client.clone(),
            client.refused.to_string(),
        ]
    });
    table::table(std::iter::once(header).chain(rows))
}
