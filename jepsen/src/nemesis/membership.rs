//! Membership changes: nodes join under load, are wiped and rejoin, and leadership is transferred.
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use checkers::availability::budget::FaultKind;
use checkers::availability::timeline::Disruption;
use futures_util::future::BoxFuture;
use harness::rng::Rng;
use harness::wait;

use super::fault_claims::{Claim, DATA};
use super::{Class, Fault, FaultContext, InjectionError, Nemesis, require};
use crate::world::admin;
use crate::world::node::Node;

/// Limit on the nodes that one run adds, because memory and processors are limited.
const ADDED_MAX: usize = 2;
/// A cluster of this size gets no second node.
const LARGE_CLUSTER: usize = 7;
/// A new node must be ready within this time, under load and other faults.
const READY_TIMEOUT: Duration = Duration::from_secs(90);
/// Another node must lead within this time.
const HANDED_OVER_TIMEOUT: Duration = Duration::from_secs(5);

struct Joining {
    node: Arc<Node>,
    is_replaced: bool,
    /// The node's id, once it has one.
    id: Option<u64>,
    _claim: Claim,
}

/// A new node joins. Or an added node is wiped and joins again, if there are enough of them or
/// `prefers_replacing` is set.
async fn join(
    cx: &FaultContext,
    rng: &mut Rng,
    prefers_replacing: bool,
) -> Result<Joining, InjectionError> {
    let world = &cx.world;
    let added: Vec<Arc<Node>> = world.nodes().split_off(world.options.nodes);
    let prefers_replacing = prefers_replacing || world.nodes().len() >= LARGE_CLUSTER;
    let is_replaced = added.len() >= ADDED_MAX || prefers_replacing && !added.is_empty();
    let token = token(cx, rng).await?;
    let (node, claim) = if is_replaced {
        let node = added[rng.index(added.len())].clone();
        let claim = cx.fault_claims.claim(&[&node.name, DATA])?;
        holds_no_vote(cx, &node).await?;
        if node.is_running() {
            node.kill().await?;
        }
        std::fs::remove_dir_all(&node.data).context("wiping the node")?;
        (node, claim)
    } else {
        let name = format!("n{}", world.nodes().len() + 1);
        let claim = cx.fault_claims.claim(&[&name])?;
        (world.add_node().await?, claim)
    };
    node.give_token(token);
    node.start(world)?;
    Ok(Joining {
        node,
        is_replaced,
        id: None,
        _claim: claim,
    })
}

/// Refuses to wipe a node that is or may be a voter. Only faults of [`Class::Operator`] wipe
/// voters.
async fn holds_no_vote(cx: &FaultContext, node: &Node) -> Result<(), InjectionError> {
    let statuses = cx.world.statuses().await;
    let id = statuses
        .iter()
        .find_map(|(one, status)| (one.name == node.name).then_some(status.as_ref()?.node));
    let id = id.ok_or_else(|| {
        InjectionError::Skip(format!("{} does not respond: it may be a voter", node.name))
    })?;
    let mut known = statuses.iter().filter_map(|(_, status)| status.as_ref());
    if known.any(|status| status.voters.contains(&id)) {
        return Err(InjectionError::Skip(format!(
            "{} became a voter: wiping it would cost the cluster a vote",
            node.name
        )));
    }
    Ok(())
}

/// Returns a join token from any of the first nodes.
pub(super) async fn token(cx: &FaultContext, rng: &mut Rng) -> Result<String, InjectionError> {
    let mut nodes = cx.world.nodes();
    nodes.truncate(cx.world.options.nodes);
    rng.shuffle(&mut nodes);
    let mut last = String::new();
    for node in nodes.iter().filter(|node| node.is_running()) {
        match admin::token(&cx.world.options.yin, &node.data).await {
            Ok(token) => return Ok(token),
            Err(error) => last = format!("{error:#}"),
        }
    }
    Err(InjectionError::Skip(format!(
        "no node returned a join token: {last}"
    )))
}

impl Fault for Joining {
    fn targets(&self) -> Vec<String> {
        vec![self.node.name.clone()]
    }

    fn detail(&self) -> String {
        if self.is_replaced {
            "kill -9, wiped, rejoining".into()
        } else {
            "a new node joins".into()
        }
    }

    fn effect<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            let joined = wait::within(READY_TIMEOUT, || async {
                if !self.node.is_running() {
                    // The node gave up joining, because there was no quorum. That is correct, and it
                    // tries again.
                    self.node.start(&cx.world).ok()?;
                }
                let status = self.node.status().await.ok()?;
                let is_member =
                    status.learners.contains(&status.node) || status.voters.contains(&status.node);
                is_member.then_some(status.node)
            });
            self.id = joined.await;
            Some(format!("is node {}", self.id?))
        })
    }

    fn heal<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            if !self.node.is_running() {
                self.node.start(&cx.world)?;
            }
            Ok(match self.id {
                Some(id) => format!("stays as node {id}"),
                None => "still trying to join".into(),
            })
        })
    }
}

struct Transferred {
    from: Arc<Node>,
    to: u64,
    term: u64,
}

/// The leader hands over leadership.
async fn transfer(cx: &FaultContext, rng: &mut Rng) -> Result<Transferred, InjectionError> {
    let from = cx.world.leader().await;
    let from = from.ok_or_else(|| InjectionError::Skip("there is no leader".into()))?;
    let status = from.status().await;
    let status = status.map_err(|error| InjectionError::Skip(format!("{error:#}")))?;
    let others = status.voters.iter().copied();
    let others: Vec<u64> = others.filter(|voter| *voter != status.node).collect();
    if others.is_empty() {
        return Err(InjectionError::Skip("no other node votes".into()));
    }
    let to = others[rng.index(others.len())];
    let requested = admin::transfer(&cx.world.options.yin, &from.data, to).await;
    // A target that is down or behind is rejected, and that is correct.
    requested.map_err(|error| InjectionError::Skip(format!("{error:#}")))?;
    Ok(Transferred {
        from,
        to,
        term: status.term,
    })
}

impl Fault for Transferred {
    fn targets(&self) -> Vec<String> {
        vec![self.from.name.clone()]
    }

    fn detail(&self) -> String {
        format!("leadership transferred to node {}", self.to)
    }

    fn disruptions(&self, mut whole: Disruption) -> Vec<Disruption> {
        whole.kind = FaultKind::Minor;
        whole.down = Vec::new();
        vec![whole]
    }

    fn effect<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            let led = wait::within(HANDED_OVER_TIMEOUT, || async {
                let leader = cx.world.leader().await?;
                let status = leader.status().await.ok()?;
                (status.term > self.term).then_some((leader, status.term))
            });
            let (leader, term) = led.await?;
            Some(format!("{} leads in term {term}", leader.name))
        })
    }

    fn heal<'a>(&'a mut self, _: &'a FaultContext) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move { Ok("done".into()) })
    }
}

pub(super) fn all() -> Vec<Nemesis> {
    let joining = |name, prefers_replacing| {
        Nemesis::new(name, Class::Membership, move |cx, rng| {
            Box::pin(join(cx, rng, prefers_replacing))
        })
        .lasting_ms(2_000, 5_000)
    };
    vec![
        joining("membership-join", false),
        joining("membership-replace", true),
        Nemesis::new("membership-transfer", Class::Membership, |cx, rng| {
            Box::pin(transfer(cx, rng))
        })
        .lasting_ms(500, 2_000)
        .requiring(|_, nodes| require(nodes >= 2, "needs two nodes")),
    ]
}
