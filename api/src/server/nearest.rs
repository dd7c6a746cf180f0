//! `GET /edge/nearest`: the best nodes for the client that asks.
use std::collections::BTreeSet;
use std::time::Duration;

use axum::extract::{Request, State};
use model::id::NodeId;
use serde::Serialize;

use crate::answer::base_url::BaseUrl;
use crate::answer::error::{ApiError, Code, HandlerResult};
use crate::edge::ClientPlace;
use crate::edge::estimate::{Estimate, EstimateSource};
use crate::edge::nodes::ServingNode;
use crate::request::call::Call;
use crate::server::app::App;

/// How many nodes are named, unless the client asks for another number.
const LIMIT: u64 = 3;
/// Round trips that differ by less are the same, so a client need not move for them.
const SAME: Duration = Duration::from_millis(2);

#[derive(Serialize)]
struct NearestNodes<'a> {
    nodes: Vec<NearestNode<'a>>,
}

/// One node in the answer.
#[derive(Serialize)]
struct NearestNode<'a> {
    node: NodeId,
    url: &'a str,
    zone: &'a str,
    /// `None` if nothing is known.
    round_trip_ms: Option<f64>,
    source: Option<EstimateSource>,
    lag_entries: u64,
    load: u32,
}

/// `GET /edge/nearest`
pub(crate) async fn nearest(State(app): State<App>, request: Request) -> HandlerResult {
    let (head, _) = request.into_parts();
    let call = Call::of_head(&app, &head)?;
    let _place = app.enter(&call.origin, call.trace.steps().route)?;
    let limit = match call.params.number("limit")? {
        Some(0) => {
            let why = "limit must be at least 1";
            return Err(ApiError::new(Code::NumberInvalid, why));
        }
        limit => usize::try_from(limit.unwrap_or(LIMIT)).unwrap_or(usize::MAX),
    };
    let (edge, me) = (&app.parts.edge, app.parts.node);
    let place = ClientPlace::of(&head.extensions, &call.origin);
    let estimates = edge.estimates(me, place);
    let nodes = edge.nodes();
    let own = BaseUrl::of_request(&head.uri, &head.headers, &call.origin);
    let own = own.unwrap_or_else(BaseUrl::localhost);
    let sources = nodes.usable_sources(own.as_str());
    let is_usable = |found: &ServingNode<'_>| sources.contains(&found.node.url_source);
    let serving = nodes.serving(app.options().ready_lag_entries_max);
    // A client that cannot use the address of this node learns that it is right where it is.
    let usable = serving.filter(|found| is_usable(found) || found.id == me);
    let mut ranked: Vec<(ServingNode<'_>, Option<Estimate>)> = usable
        .map(|found| (found, estimates.get(&found.id).copied()))
        .collect();
    ranked.sort_by_key(|(found, estimate)| rank(*found, *estimate, me));
    let named = ranked.into_iter().map(|(found, estimate)| NearestNode {
        node: found.id,
        url: if is_usable(&found) {
            &found.node.url
        } else {
            own.as_str()
        },
        zone: &found.node.zone,
        round_trip_ms: estimate.map(|estimate| millis(estimate.probable)),
        source: estimate.map(|estimate| estimate.source),
        lag_entries: found.lag,
        load: found.node.load,
    });
    // Several nodes can share an address, for example that of their zone.
    let mut urls = BTreeSet::new();
    let named = named.filter(|node| urls.insert(node.url)).take(limit);
    call.answer(&NearestNodes {
        nodes: named.collect(),
    })
}

/// Returns a key to sort by: nearest nodes first, of equally near ones this node, then the one with the
/// fewest requests.
fn rank(
    found: ServingNode<'_>,
    estimate: Option<Estimate>,
    me: NodeId,
) -> (u128, bool, u32, NodeId) {
    let steps = estimate.map(|estimate| estimate.probable.as_micros() / SAME.as_micros());
    let distance = steps.unwrap_or(u128::MAX);
    (distance, found.id != me, found.node.load, found.id)
}

/// One digit behind the point is more than the estimate is worth.
fn millis(time: Duration) -> f64 {
    (time.as_secs_f64() * 10_000.0).round() / 10.0
}
