//! Network partitions: links that carry no packets.
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use futures_util::future::BoxFuture;
use harness::rng::Rng;
use router::{Link, Member, Network};

use super::fault_claims::{Claim, NETWORK};
use super::{Class, Fault, FaultContext, InjectionError, Nemesis, require};
use crate::world::World;
use crate::world::capabilities::Capabilities;

/// A directed link.
pub(super) type DirectedLink = (Member, Member);

/// How long a flapping link is up or down.
const FLAP: Duration = Duration::from_millis(200);

/// The links that are cut.
#[derive(Clone, Copy, Debug)]
enum Shape {
    /// One node from all other nodes, but not from clients.
    One,
    /// The same for the leader.
    Leader,
    /// One node from all others and from clients.
    Gone,
    /// Two random groups.
    Halves,
    /// Each node reaches only its neighbours. With three nodes, one pair is cut.
    Ring,
    /// Two groups, and one node that reaches both.
    Bridge,
    /// From the leader to the others.
    OneWayOut,
    /// From the others to the leader.
    OneWayIn,
    /// Between the leader and one follower.
    LeaderFollower,
    /// Between the clients and one node.
    Clients,
    /// The leader, on and off.
    Flapping,
}

async fn split(
    cx: &FaultContext,
    rng: &mut Rng,
    shape: Shape,
) -> Result<Partitioned, InjectionError> {
    let claim = cx.fault_claims.claim(&[NETWORK])?;
    let ways = ways(&cx.world, shape, rng).await?;
    if ways.is_empty() {
        return Err(InjectionError::Skip("there is no node to cut off".into()));
    }
    let network = network(cx)?;
    let before = cut_count(network, &ways);
    for (from, to) in &ways {
        cx.world.set_link(*from, *to, cut());
    }
    let is_flapping = matches!(shape, Shape::Flapping);
    let flapping = is_flapping.then(|| tokio::spawn(flap(cx.world.clone(), ways.clone())));
    Ok(Partitioned {
        ways,
        before,
        flapping,
        _claim: claim,
    })
}

pub(super) fn has_links(capabilities: &Capabilities, nodes: usize) -> Result<(), String> {
    capabilities.network.clone()?;
    require(nodes >= 2, "needs two nodes")
}

pub(super) fn network(cx: &FaultContext) -> Result<&Network> {
    cx.world.net.router().context("there is no router here")
}

fn cut() -> Link {
    Link {
        is_cut: true,
        ..Link::default()
    }
}

fn cut_count(network: &Network, ways: &[DirectedLink]) -> u64 {
    let counts = ways.iter().map(|(from, to)| network.count(*from, *to).cut);
    counts.sum()
}

/// Runs until it is aborted.
async fn flap(world: Arc<World>, ways: Vec<DirectedLink>) {
    let mut is_cut = true;
    loop {
        tokio::time::sleep(FLAP).await;
        is_cut = !is_cut;
        let link = || if is_cut { cut() } else { Link::default() };
        for (from, to) in &ways {
            world.set_link(*from, *to, link());
        }
    }
}

async fn ways(
    world: &World,
    shape: Shape,
    rng: &mut Rng,
) -> Result<Vec<DirectedLink>, InjectionError> {
    let mut nodes: Vec<Member> = world.nodes().iter().map(|node| node.member).collect();
    let random = nodes[rng.index(nodes.len())];
    let leader = match shape {
        Shape::Leader
        | Shape::OneWayOut
        | Shape::OneWayIn
        | Shape::LeaderFollower
        | Shape::Flapping => {
            let leader = world.leader().await;
            leader
                .ok_or_else(|| InjectionError::Skip("there is no leader".into()))?
                .member
        }
        _ => random,
    };
    rng.shuffle(&mut nodes);
    Ok(shape_ways(shape, &nodes, leader, rng))
}

/// `hit` is the leader if the shape needs one; `nodes` are shuffled.
fn shape_ways(shape: Shape, nodes: &[Member], hit: Member, rng: &mut Rng) -> Vec<DirectedLink> {
    let others: Vec<Member> = nodes.iter().copied().filter(|node| *node != hit).collect();
    match shape {
        Shape::One | Shape::Leader | Shape::Flapping => both(&[hit], &others),
        Shape::Gone => {
            let mut all = others;
            all.push(Member::Clients);
            both(&[hit], &all)
        }
        Shape::Halves => {
            let (left, right) = nodes.split_at(nodes.len() / 2);
            both(left, right)
        }
        Shape::Ring => ring(nodes),
        Shape::Bridge => {
            let (left, right) = others.split_at(others.len() / 2);
            both(left, right)
        }
        Shape::OneWayOut => others.iter().map(|other| (hit, *other)).collect(),
        Shape::OneWayIn => others.iter().map(|other| (*other, hit)).collect(),
        Shape::LeaderFollower if others.is_empty() => vec![],
        Shape::LeaderFollower => both(&[hit], &[others[rng.index(others.len())]]),
        Shape::Clients => both(&[hit], &[Member::Clients]),
    }
}

/// Both directions between two groups.
fn both(left: &[Member], right: &[Member]) -> Vec<DirectedLink> {
    left.iter()
        .flat_map(|a| right.iter().flat_map(|b| [(*a, *b), (*b, *a)]))
        .collect()
}

/// Cuts nodes that are not neighbours in the ring. Three are all neighbours, so one pair is cut and
/// the third reaches both.
fn ring(nodes: &[Member]) -> Vec<DirectedLink> {
    let count = nodes.len();
    if count <= 3 {
        return nodes.split_first().map_or(vec![], |(first, rest)| {
            both(&[*first], &rest[..rest.len().min(1)])
        });
    }
    let mut ways = Vec::new();
    for (i, from) in nodes.iter().enumerate() {
        for (j, to) in nodes.iter().enumerate() {
            let apart = (i + count - j) % count;
            if ![0, 1, count - 1].contains(&apart) {
                ways.push((*from, *to));
            }
        }
    }
    ways
}

struct Partitioned {
    ways: Vec<DirectedLink>,
    before: u64,
    flapping: Option<tokio::task::JoinHandle<()>>,
    _claim: Claim,
}

impl Fault for Partitioned {
    fn targets(&self) -> Vec<String> {
        way_names(&self.ways)
    }

    fn detail(&self) -> String {
        let ends = self.ways.iter().flat_map(|(from, to)| [from, to]);
        let ends: BTreeSet<String> = ends.map(ToString::to_string).collect();
        let ends: Vec<String> = ends.into_iter().collect();
        format!("{} links cut between {}", self.ways.len(), ends.join(", "))
    }

    fn effect<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            if self.ways.iter().any(|(from, _)| *from == Member::Clients) {
                cx.world.knock().await;
            }
            let network = network(cx).ok()?;
            let cut = cut_count(network, &self.ways) - self.before;
            (cut > 0).then(|| format!("{cut} packets dropped"))
        })
    }

    fn heal<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            if let Some(flapping) = self.flapping.take() {
                flapping.abort();
                // Cancelled. Waiting ensures that it does not cut the links again.
                drop(flapping.await);
            }
            for (from, to) in &self.ways {
                cx.world.set_link(*from, *to, Link::default());
            }
            Ok("links restored".into())
        })
    }
}

pub(super) fn way_names(ways: &[DirectedLink]) -> Vec<String> {
    let ways = ways.iter();
    ways.map(|(from, to)| format!("{from}>{to}")).collect()
}

pub(super) fn all() -> Vec<Nemesis> {
    let partition = |name, shape| {
        Nemesis::new(name, Class::Partition, move |cx, rng| {
            Box::pin(split(cx, rng, shape))
        })
        .lasting_ms(1_000, 12_000)
        .requiring(has_links)
    };
    vec![
        partition("partition-one", Shape::One),
        partition("partition-leader", Shape::Leader),
        partition("partition-gone", Shape::Gone),
        partition("partition-halves", Shape::Halves),
        partition("partition-ring", Shape::Ring),
        partition("partition-bridge", Shape::Bridge),
        partition("partition-leader-mute", Shape::OneWayOut),
        partition("partition-leader-deaf", Shape::OneWayIn),
        partition("partition-leader-follower", Shape::LeaderFollower),
        partition("partition-clients", Shape::Clients),
        partition("partition-flapping", Shape::Flapping),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(count: usize) -> Vec<Member> {
        (0..count).map(Member::Node).collect()
    }

    fn shape(shape: Shape, count: usize) -> BTreeSet<DirectedLink> {
        let ways = shape_ways(shape, &nodes(count), Member::Node(0), &mut Rng::new(1));
        ways.into_iter().collect()
    }

    #[test]
    fn in_a_ring_of_five_everybody_sees_a_majority() {
        let cut = shape(Shape::Ring, 5);
        for from in nodes(5) {
            let seen = nodes(5)
                .into_iter()
                .filter(|to| !cut.contains(&(from, *to)));
            assert_eq!(seen.count(), 3);
        }
        assert_eq!(shape(Shape::Ring, 3).len(), 2);
    }

    #[test]
    fn a_bridge_sees_both_sides_and_they_do_not_see_each_other() {
        let cut = shape(Shape::Bridge, 5);
        assert!(
            cut.iter()
                .all(|(from, to)| { *from != Member::Node(0) && *to != Member::Node(0) })
        );
        assert_eq!(cut.len(), 8);
    }

    #[test]
    fn a_one_way_partition_cuts_one_direction() {
        let out = shape(Shape::OneWayOut, 3);
        assert!(out.iter().all(|(from, _)| *from == Member::Node(0)));
        let into = shape(Shape::OneWayIn, 3);
        assert!(out.is_disjoint(&into));
        assert_eq!(shape(Shape::Leader, 3), &out | &into);
    }
}
