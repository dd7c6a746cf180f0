//! The other nodes that a page names for failover.
use std::collections::BTreeMap;

use api_common::http::address::Origin;
use api_common::options::READY_LAG_ENTRIES_MAX;
use api_common::runtime;
use http::request::Parts;

use crate::edge::ClientLocation;
use crate::edge::ranking::{Offer, Ranking};
use crate::service::app::App;

/// Returns up to `limit` nodes for the client of a request, which has reached this node at `reached`.
pub(super) fn other_nodes(
    app: &App,
    head: &Parts,
    origin: &Origin,
    reached: &str,
    limit: usize,
) -> Offer {
    let edge = &app.parts.edge;
    let nodes = edge.nodes();
    let me = app.parts.node;
    if reached.is_empty() || nodes.nodes.is_empty() {
        return Offer::default();
    }
    // While all nodes are in one location, that of the client does not matter.
    let estimates = match edge.is_spread() {
        true => edge.estimates(me, ClientLocation::of(&head.extensions, origin)),
        false => BTreeMap::new(),
    };
    let ranking = Ranking {
        nodes: &nodes,
        me,
        estimates: &estimates,
        is_cut_off: app.parts.replica.lacks_leader(),
        seed: u64::from_le_bytes(runtime::id(&*app.parts.random)),
    };
    ranking.offer(reached, limit, READY_LAG_ENTRIES_MAX)
}
