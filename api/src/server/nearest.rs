//! Directs clients to their nearest node: `GET /edge/nearest`, the `X-Yin-Nearest` header, and optional redirects.
use std::collections::BTreeSet;
use std::time::Duration;

use api_common::http::address::Origin;
use api_common::http::base_url::BaseUrl;
use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::http::route::Route;
use api_common::options::READY_LAG_ENTRIES_MAX;
use api_common::runtime;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use http::header::{CACHE_CONTROL, LOCATION};
use http::{HeaderValue, Method, StatusCode};
use model::id::NodeId;
use raft::interface::Consistency;
use serde::Serialize;

use crate::douyin::call::respond;
use crate::douyin::params::Params;
use crate::edge::ClientLocation;
use crate::edge::estimate::EstimateSource;
use crate::edge::nodes::{Availability, ServingNode};
use crate::edge::ranking::Ranking;
use crate::server::redirect::LOCATION_BYTES_MAX;
use crate::service::app::App;
use crate::service::call::Call;

/// How many nodes are named, unless the client requests another number.
const LIMIT: u64 = 3;
/// A higher limit counts as this.
const LIMIT_MAX: usize = 16;
/// A node that cannot confirm that its state is this recent counts as cut off.
const STALENESS_MAX: Duration = Duration::from_secs(2);
/// This word in the query marks a client that was redirected, so that it is not sent any further.
const REDIRECTED: &str = "redirected";

#[derive(Serialize)]
struct NearestNodes<'a> {
    nodes: Vec<NearestNode<'a>>,
    /// This node reaches no quorum, so it cannot tell which nodes work.
    cut_off: bool,
    /// That of this node, which the list may omit.
    load: u32,
}

/// One node in the response.
#[derive(Serialize)]
struct NearestNode<'a> {
    node: NodeId,
    url: String,
    zone: &'a str,
    /// `None` if nothing is known.
    round_trip_ms: Option<f64>,
    source: Option<EstimateSource>,
    /// `None` if this node is cut off.
    lag_entries: Option<u64>,
    load: u32,
}

/// `GET /edge/nearest`
pub(crate) async fn nearest(State(app): State<App>, request: Request) -> HandlerResult {
    let (head, _) = request.into_parts();
    let mut call = Call::of_head(&app, &head)?;
    call.take_slot()?;
    let params = Params::of_query(head.uri.query())?;
    let limit = limit(&params)?;
    let among = params.text("among")?;
    let timeout = Duration::from_millis(app.options().ready_timeout_ms);
    let replica = &app.parts.replica;
    let timeout = replica.optional_wait(timeout);
    let recent = replica.read(Consistency::Bounded(STALENESS_MAX), timeout);
    let cut_off = !recent.await.is_ok_and(|it| !it.is_stalled);
    let edge = &app.parts.edge;
    let me = app.parts.node;
    let place = ClientLocation::of(&head.extensions, &call.origin);
    let estimates = edge.estimates(me, place);
    let nodes = edge.nodes();
    let own = BaseUrl::of_request(&head.uri, &head.headers, &call.origin);
    let own = own.unwrap_or_else(BaseUrl::localhost);
    let is_open = nodes.usable_from(own.as_str());
    let is_usable = |found: &ServingNode<'_>| is_open(found.node);
    let serving = nodes.serving(READY_LAG_ENTRIES_MAX);
    let serving = serving.chain(nodes.unreachable().filter(|_| cut_off));
    let is_wanted = |found: &ServingNode<'_>| among.is_none_or(|urls| is_among(found, urls));
    // A client that cannot use the address of this node learns that it is right where it is.
    let usable = serving.filter(|found| found.id == me || is_usable(found) && is_wanted(found));
    let ranking = Ranking {
        nodes: &nodes,
        me,
        estimates: &estimates,
        is_cut_off: cut_off,
        seed: u64::from_le_bytes(runtime::id(&*app.parts.random)),
    };
    let mut ranked = ranking.rank(usable);
    if cut_off {
        // The nodes that this one reaches are probably cut off with it.
        let is_reached = |found: ServingNode<'_>| found.node.availability != Availability::Gone;
        ranked.sort_by_key(|it| (it.found.id == me, is_reached(it.found)));
    }
    let url_of = |found: ServingNode<'_>| match is_usable(&found) {
        true => found.node.url.clone(),
        false => own.as_str().to_owned(),
    };
    // Several nodes can share an address, for example that of their zone.
    let mut urls = BTreeSet::new();
    let mut selected = ranking.select(&ranked, limit, |found| urls.insert(url_of(found)));
    selected.sort_unstable();
    let named = selected.into_iter().map(|index| {
        let found = ranked[index].found;
        let estimate = estimates.get(&found.id);
        NearestNode {
            node: found.id,
            url: url_of(found),
            zone: &found.node.zone,
            round_trip_ms: estimate.map(|estimate| millis(estimate.probable)),
            source: estimate.map(|estimate| estimate.source),
            lag_entries: (!cut_off).then_some(found.lag),
            load: found.node.load,
        }
    });
    respond(&NearestNodes {
        nodes: named.collect(),
        cut_off,
        load: nodes.nodes.get(&me).map_or(0, |node| node.load),
    })
}

fn limit(params: &Params) -> Result<usize, ApiError> {
    match params.number("limit")?.unwrap_or(LIMIT) {
        0 => {
            let reason = "limit must be at least 1";
            Err(ApiError::new(Code::NumberInvalid, reason))
        }
        limit => Ok(usize::try_from(limit).map_or(LIMIT_MAX, |it| it.min(LIMIT_MAX))),
    }
}

/// Returns whether one of `urls`, which are separated by spaces, is that of the node.
fn is_among(found: &ServingNode<'_>, urls: &str) -> bool {
    urls.split(' ')
        .any(|url| url.trim_end_matches('/') == found.node.url)
}

/// One digit behind the point is more than the estimate is worth.
fn millis(time: Duration) -> f64 {
    (time.as_secs_f64() * 10_000.0).round() / 10.0
}

/// Returns the address of a clearly nearer node for the client of a request.
pub(crate) fn nearer_node(
    app: &App,
    request: &Request,
    origin: &Origin,
    route: Option<&Route>,
) -> Option<HeaderValue> {
    // This is the only cost while all nodes are in one location.
    if !app.parts.edge.is_spread() {
        return None;
    }
    let may_redirect = app.options().redirect_to_nearest;
    if !route.is_some_and(|route| route.is_endpoint() || may_redirect && route.can_redirect()) {
        return None;
    }
    let place = ClientLocation::of(request.extensions(), origin);
    let lag_max = READY_LAG_ENTRIES_MAX;
    let own = || BaseUrl::of_request(request.uri(), request.headers(), origin);
    let edge = &app.parts.edge;
    let node = edge.nearer_node(app.parts.node, place, lag_max, own)?;
    let own = own()?;
    let nodes = edge.nodes();
    let node = nodes.nodes.get(&node)?;
    // Since it was chosen, the node may have gone, or the client may have come at another address.
    let is_usable =
        node.availability == Availability::Serving && nodes.usable_from(own.as_str())(node);
    if !is_usable || node.has_url(own.as_str()) {
        return None;
    }
    metrics::counter!("yin_edge_hints_total").increment(1);
    HeaderValue::try_from(&node.url).ok()
}

/// Returns a redirect to a nearer node, if redirects are enabled and the request is
/// for the first page, a video or a cover. All else stays here: many apps do not repeat a POST elsewhere.
pub(crate) fn redirect(
    app: &App,
    request: &Request,
    route: Option<&Route>,
    nearest: &HeaderValue,
) -> Option<Response> {
    let can_redirect = app.options().redirect_to_nearest && route.is_some_and(Route::can_redirect);
    let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
    let query = request.uri().query().unwrap_or_default();
    if !can_redirect || !is_read || query.split('&').any(|part| part == REDIRECTED) {
        return None;
    }
    // Other servers accept an object only from the origin of its id.
    if crate::federation::routes::wants_object(request.headers()) {
        return None;
    }
    let nearest = nearest.to_str().ok()?;
    let path = request.uri().path();
    let divider = if query.is_empty() { "" } else { "&" };
    let target = format!("{nearest}{path}?{query}{divider}{REDIRECTED}");
    if target.len() > LOCATION_BYTES_MAX {
        return None;
    }
    let headers = [
        (LOCATION, HeaderValue::from_bytes(target.as_bytes()).ok()?),
        (CACHE_CONTROL, HeaderValue::from_static("no-store")),
    ];
    Some((StatusCode::TEMPORARY_REDIRECT, headers).into_response())
}
