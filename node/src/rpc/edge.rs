//! Gives the HTTP API the list of nodes, and shares measured client latencies between nodes.
mod stored;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use api::edge::Edge;
use api::edge::measurements::Measurement;
use api::edge::nodes::{Availability, EdgeNode, NodeMap, UrlSource, is_loopback};
use futures_util::future::{BoxFuture, join_all};
use gossip::members::{MemberList, MemberView};
use jobs::{Job, Progress, Spec};
use model::id::NodeId;
use raft::replica::Replica;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use transport::network::{HandlerFuture, Network, PeerId, TrafficClass};
use transport::rpc::{Responder, Rpc};
use yin_data::directory::DataDirectory;

use self::stored::StoreUrls;

/// Shares round trips between clients and nodes.
pub(crate) const ROUND_TRIPS: Rpc<RoundTripMessage, ()> =
    Rpc::new(69, TrafficClass::Forward, "round_trips");

/// How often a node shares what it has learned.
const SHARE_EVERY: Duration = Duration::from_secs(2);
/// A larger cluster shares less often, so that a node sends this many requests per run on average.
const PEERS_PER_RUN: usize = 6;
/// How long a node waits for the others to take it. What gets lost is measured again.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The message between nodes. A new field must be the last one, because older builds ignore the rest.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RoundTripMessage {
    measurements: Vec<Measurement>,
}

/// Keeps the API's [`Edge`] up to date. Clones share it.
#[derive(Clone)]
pub(crate) struct ClusterEdge {
    pub(crate) edge: Edge,
    network: Arc<dyn Network>,
}

impl ClusterEdge {
    pub(crate) fn new(network: &Arc<dyn Network>) -> Self {
        Self {
            edge: Edge::default(),
            network: network.clone(),
        }
    }

    /// Returns the jobs that update and store the list of nodes and share measurements.
    pub(crate) fn jobs(
        &self,
        members: watch::Receiver<Arc<MemberList>>,
        replica: Replica,
        directory: Arc<DataDirectory>,
    ) -> [Box<dyn Job>; 3] {
        let me = NodeId(self.network.me().0);
        let edge = self.edge.clone();
        [
            Box::new(StoreUrls::restore(me, edge.clone(), directory)),
            Box::new(UpdateNodes {
                me,
                edge,
                members: members.clone(),
                replica,
            }),
            Box::new(ShareLatencies {
                edge: self.clone(),
                members,
                greeted: BTreeSet::new(),
                skipped: 0,
            }),
        ]
    }

    /// Sends the other living nodes what is new here. A node that is not in `greeted` has just come: it also
    /// gets what was measured here before.
    async fn share(&self, members: &MemberList, greeted: &mut BTreeSet<PeerId>) {
        let me = self.network.me();
        let others = members.values().filter(|it| it.is_alive && it.peer != me);
        let others: BTreeSet<PeerId> = others.map(|it| it.peer).collect();
        greeted.retain(|peer| others.contains(peer));
        let news = self.edge.take_measurements();
        let sent = others.into_iter().map(|peer| {
            let mut measurements = news.clone();
            if greeted.insert(peer) {
                measurements.extend(self.edge.measured_at(NodeId(me.0)));
            }
            self.send(peer, RoundTripMessage { measurements })
        });
        let sent: Vec<_> = sent.collect();
        join_all(sent).await;
    }

    async fn send(&self, peer: PeerId, message: RoundTripMessage) {
        if message.measurements.is_empty() {
            return;
        }
        let sent = ROUND_TRIPS.call(&*self.network, peer, &message, TIMEOUT);
        if let Err(error) = sent.await {
            tracing::debug!(%error, "could not share client latencies");
        }
    }
}

struct UpdateNodes {
    me: NodeId,
    edge: Edge,
    members: watch::Receiver<Arc<MemberList>>,
    replica: Replica,
}

impl Job for UpdateNodes {
    fn spec(&self) -> Spec {
        Spec::every_node("update-edge-nodes")
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let mut nodes = node_map(&self.members.borrow_and_update(), self.me);
            let members = self.replica.status().addresses;
            // A starting node may not have read the membership yet.
            keep_members(&mut nodes, &self.edge.nodes(), |id| {
                members.is_empty() || members.contains_key(id) || *id == self.me
            });
            self.edge.set_nodes(self.me, nodes);
            Ok(Progress::Done)
        })
    }

    fn wait(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if self.members.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        })
    }
}

struct ShareLatencies {
    edge: ClusterEdge,
    members: watch::Receiver<Arc<MemberList>>,
    greeted: BTreeSet<PeerId>,
    /// Runs since the last one that shared.
    skipped: usize,
}

impl Job for ShareLatencies {
    fn spec(&self) -> Spec {
        Spec::every_node("share-client-latencies").every(SHARE_EVERY)
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let members = self.members.borrow().clone();
            self.skipped += 1;
            if self.skipped * PEERS_PER_RUN >= members.len() {
                self.skipped = 0;
                self.edge.share(&members, &mut self.greeted).await;
            }
            Ok(Progress::Done)
        })
    }
}

impl Responder<RoundTripMessage, ()> for ClusterEdge {
    fn respond(
        &self,
        _from: PeerId,
        message: RoundTripMessage,
        _left: Duration,
    ) -> HandlerFuture<'_, ()> {
        Box::pin(async move {
            self.edge.learn(&message.measurements);
            Ok(())
        })
    }
}

/// Marks the URL of a node that listens on the loopback interface of another machine than that of `me`.
fn node_map(members: &MemberList, me: NodeId) -> NodeMap {
    let own = members.get(&PeerId(me.0)).map(|it| it.address.ip());
    let nodes = members.values().map(|member| {
        let mut node = edge_node(member);
        let ip = member.address.ip();
        let is_elsewhere = !ip.is_loopback() && Some(ip) != own;
        if is_elsewhere && node.url_source == UrlSource::Listening && is_loopback(&node.url) {
            node.url_source = UrlSource::Elsewhere;
        }
        (NodeId(member.peer.0), node)
    });
    NodeMap {
        nodes: nodes.collect(),
    }
}

/// Adds the `previous` nodes that gossip no longer knows. Removes the nodes that are not members, because clients
/// would send them tokens: they may be stolen, or their addresses may have a new owner.
fn keep_members(map: &mut NodeMap, previous: &NodeMap, is_member: impl Fn(&NodeId) -> bool) {
    for (id, it) in &previous.nodes {
        if map.nodes.get(id).is_none_or(|now| now.url.is_empty()) {
            let known = EdgeNode::unreachable(it.url.clone(), it.url_source, it.zone.clone());
            let availability = map
                .nodes
                .get(id)
                .map_or(Availability::Gone, |now| now.availability);
            map.nodes.insert(
                *id,
                EdgeNode {
                    availability,
                    ..known
                },
            );
        }
    }
    map.nodes.retain(|id, _| is_member(id));
}

/// Returns the word for the source of a node's address in gossip.
pub(crate) fn url_source_name(source: UrlSource) -> &'static str {
    match source {
        UrlSource::Advertised => "advertised",
        UrlSource::Shared => "shared",
        UrlSource::Listening => "listening",
        UrlSource::Elsewhere => "elsewhere",
    }
}

/// With an unknown name, the address counts as private.
fn url_source(name: &str) -> UrlSource {
    match name {
        "advertised" => UrlSource::Advertised,
        "shared" => UrlSource::Shared,
        "elsewhere" => UrlSource::Elsewhere,
        _ => UrlSource::Listening,
    }
}

fn edge_node(member: &MemberView) -> EdgeNode {
    let report = &member.report;
    let round_trips = report.round_trips.iter();
    EdgeNode {
        url: report.http_url.trim_end_matches('/').to_owned(),
        url_source: url_source(&report.http_url_source),
        zone: report.zone.clone(),
        availability: match report.role.as_str() {
            _ if !member.is_alive => Availability::Gone,
            "leader" | "voter" | "learner" if !report.lacks_writes => Availability::Serving,
            _ => Availability::Unready,
        },
        applied: report.applied,
        load: report.load,
        round_trips: round_trips
            .map(|(peer, time)| (NodeId(peer.0), *time))
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use gossip::members::NodeReport;
    use raft::interface::Role;

    use super::*;
    use crate::membership::observer::{DRAINING, role_name};

    fn availability(role: &str, is_alive: bool) -> Availability {
        availability_of(role, is_alive, false)
    }

    fn availability_of(role: &str, is_alive: bool, lacks_writes: bool) -> Availability {
        let member = MemberView {
            peer: PeerId(2),
            address: ([10, 0, 0, 2], 7001).into(),
            is_alive,
            report: NodeReport {
                http_url: "https://two.example/".to_owned(),
                role: role.to_owned(),
                lacks_writes,
                ..NodeReport::default()
            },
            round_trip: None,
        };
        let map = node_map(&MemberList::from([(member.peer, member)]), NodeId(1));
        let node = &map.nodes[&NodeId(2)];
        assert_eq!(node.url, "https://two.example");
        node.availability
    }

    #[test]
    fn clients_are_sent_to_members_that_live() {
        for role in [Role::Leader, Role::Voter, Role::Learner] {
            let role = role_name(role, false);
            assert_eq!(availability(role, true), Availability::Serving, "{role}");
            assert_eq!(availability(role, false), Availability::Gone, "{role}");
            let stalled = availability_of(role, true, true);
            assert_eq!(stalled, Availability::Unready, "{role}");
        }
        for role in [role_name(Role::Outside, false), DRAINING, ""] {
            assert_eq!(availability(role, true), Availability::Unready, "{role}");
        }
    }

    #[test]
    fn an_unreachable_node_is_remembered_while_it_is_a_member() {
        let node = EdgeNode::unreachable("https://a".into(), UrlSource::Advertised, "a".into());
        let nodes = [2, 3].map(|id| (NodeId(id), node.clone())).into();
        let mut map = NodeMap::default();
        keep_members(&mut map, &NodeMap { nodes }, |id| id.0 == 2);
        assert_eq!(Vec::from_iter(map.nodes), [(NodeId(2), node)]);
    }

    #[test]
    fn a_removed_node_is_forgotten_while_it_still_runs() {
        let node = EdgeNode {
            availability: Availability::Serving,
            ..EdgeNode::unreachable("https://a".into(), UrlSource::Advertised, "a".into())
        };
        let nodes = [2, 3].map(|id| (NodeId(id), node.clone())).into();
        let mut map = NodeMap { nodes };
        keep_members(&mut map, &NodeMap::default(), |id| id.0 == 2);
        assert_eq!(Vec::from_iter(map.nodes), [(NodeId(2), node)]);
    }

    #[test]
    fn a_node_that_moves_to_loopback_loses_its_old_url_and_keeps_its_report() {
        let member = MemberView {
            peer: PeerId(2),
            address: ([10, 0, 0, 2], 7001).into(),
            is_alive: true,
            report: NodeReport {
                http_url: "http://127.0.0.1:8080".to_owned(),
                applied: 7,
                ..NodeReport::default()
            },
            round_trip: None,
        };
        let old = EdgeNode::unreachable("https://a".into(), UrlSource::Advertised, "a".into());
        let nodes = [(NodeId(2), old)].into();
        let mut map = node_map(&MemberList::from([(member.peer, member)]), NodeId(1));
        keep_members(&mut map, &NodeMap { nodes }, |_| true);
        let node = &map.nodes[&NodeId(2)];
        assert_eq!((node.url_source, node.applied), (UrlSource::Elsewhere, 7));
    }

    #[test]
    fn the_source_of_an_address_is_understood_by_other_nodes() {
        for source in [
            UrlSource::Advertised,
            UrlSource::Shared,
            UrlSource::Listening,
            UrlSource::Elsewhere,
        ] {
            assert_eq!(url_source(url_source_name(source)), source);
        }
        assert_eq!(url_source(""), UrlSource::Listening);
    }

    #[test]
    fn unknown_fields_are_skipped() {
        let message = RoundTripMessage {
            measurements: vec![Measurement {
                client: [10, 0, 0, 1].into(),
                node: NodeId(2),
                round_trip: Duration::from_micros(12_345),
                is_by_client: true,
            }],
        };
        let mut body = postcard::to_vec(&message).unwrap();
        body.extend(b"more");
        assert_eq!(postcard::from_bytes::<RoundTripMessage>(&body), Ok(message));
    }
}
