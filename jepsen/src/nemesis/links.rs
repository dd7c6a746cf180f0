//! Links that are slow or lossy, or drop large packets.
use std::time::Duration;

use anyhow::Result;
use checkers::availability::timeline::{CLIENTS, Disruption};
use futures_util::future::BoxFuture;
use harness::rng::Rng;
use router::{Count, Link, Member};

use super::fault_claims::{Claim, NETWORK};
use super::partition::{DirectedLink, has_links, network, way_names};
use super::{Class, Fault, FaultContext, InjectionError, Nemesis};

#[derive(Clone, Copy, Debug)]
enum Kind {
    Delay,
    Loss,
    /// An intercontinental path at a busy hour: delay, jitter and loss together, at 20 Mbit/s.
    LongLossy,
    Duplicate,
    Reorder,
    Slow,
    /// Large packets vanish, as on a path with a smaller MTU than announced.
    BlackHole,
}

async fn degrade(cx: &FaultContext, rng: &mut Rng, kind: Kind) -> Result<Slowed, InjectionError> {
    let claim = cx.fault_claims.claim(&[NETWORK])?;
    let ways = ways(cx, rng);
    let link = kind.link(rng);
    let network = network(cx)?;
    let before = counts(network, &ways);
    let mut longest_delay = Duration::ZERO;
    for (from, to) in &ways {
        cx.world.set_link(*from, *to, link);
        longest_delay = longest_delay.max(link.delay + cx.world.zone_delay(*from, *to));
    }
    Ok(Slowed {
        kind,
        link,
        round_trip: longest_delay * 2,
        ways,
        before,
        _claim: claim,
    })
}

/// All links between nodes, or all of one node, including those to clients.
fn ways(cx: &FaultContext, rng: &mut Rng) -> Vec<DirectedLink> {
    let nodes: Vec<Member> = cx.world.nodes().iter().map(|one| one.member).collect();
    let hit = nodes[rng.index(nodes.len())];
    let is_everywhere = rng.below(2) == 0;
    let mut ways = Vec::new();
    for from in nodes.iter().copied().chain([Member::Clients]) {
        for to in nodes.iter().copied().chain([Member::Clients]) {
            let is_between_nodes = from != Member::Clients && to != Member::Clients;
            let is_hit = from == hit || to == hit;
            if from != to && (is_everywhere && is_between_nodes || !is_everywhere && is_hit) {
                ways.push((from, to));
            }
        }
    }
    ways
}

impl Kind {
    fn link(self, rng: &mut Rng) -> Link {
        let mut link = Link::default();
        #[allow(
            clippy::cast_precision_loss,
            reason = "a roll below 100 is exact as a float"
        )]
        let percent = |low, high, rng: &mut Rng| rng.between(low, high) as f64 / 100.0;
        match self {
            Self::Delay => {
                link.delay = Duration::from_millis(rng.between(20, 250));
                link.jitter = link.delay / 2;
            }
            Self::Loss => link.loss = percent(5, 30, rng),
            Self::LongLossy => {
                link.delay = Duration::from_millis(rng.between(100, 160));
                link.jitter = Duration::from_millis(20);
                link.loss = percent(5, 15, rng);
                link.bytes_per_second = Some(2_500_000);
            }
            Self::Duplicate => link.duplicate = percent(10, 50, rng),
            Self::Reorder => {
                link.reorder = percent(10, 50, rng);
                link.delay = Duration::from_millis(rng.between(2, 20));
            }
            Self::Slow => link.bytes_per_second = Some(rng.between(20, 200) << 10),
            Self::BlackHole => link.largest_packet = Some(1_280),
        }
        link
    }

    /// Returns the count that shows the effect.
    fn effective(self, count: &Count) -> (u64, &'static str) {
        match self {
            Self::Delay | Self::Slow => (count.delayed, "packets delayed"),
            Self::Loss | Self::LongLossy => (count.lost, "packets lost"),
            Self::Duplicate => (count.duplicated, "packets duplicated"),
            Self::Reorder => (count.reordered, "packets reordered"),
            Self::BlackHole => (count.oversized, "large packets dropped"),
        }
    }
}

fn counts(network: &router::Network, ways: &[DirectedLink]) -> Vec<Count> {
    let ways = ways.iter();
    ways.map(|(from, to)| network.count(*from, *to)).collect()
}

struct Slowed {
    kind: Kind,
    link: Link,
    /// Of the longest affected link, including the distance between its zones.
    round_trip: Duration,
    ways: Vec<DirectedLink>,
    before: Vec<Count>,
    _claim: Claim,
}

impl Fault for Slowed {
    fn targets(&self) -> Vec<String> {
        way_names(&self.ways)
    }

    fn detail(&self) -> String {
        let link = &self.link;
        match self.kind {
            Kind::Delay => format!("{:?} ± {:?} each way", link.delay, link.jitter),
            Kind::Loss => format!("{:.0} % lost", link.loss * 100.0),
            Kind::LongLossy => {
                format!("{:?} each way, {:.0} % lost", link.delay, link.loss * 100.0)
            }
            Kind::Duplicate => format!("{:.0} % doubled", link.duplicate * 100.0),
            Kind::Reorder => format!("{:.0} % overtaken", link.reorder * 100.0),
            Kind::Slow => format!("{} KiB/s", link.bytes_per_second.unwrap_or(0) >> 10),
            Kind::BlackHole => "packets above 1,280 bytes are dropped".into(),
        }
    }

    /// Nodes must cope with these links, unless the bandwidth is too low for the load. The clients' TCP need not.
    fn disruptions(&self, mut whole: Disruption) -> Vec<Disruption> {
        if !matches!(self.kind, Kind::Slow) {
            whole.cut.retain(|(from, _)| from == CLIENTS);
        }
        if matches!(self.kind, Kind::Delay | Kind::LongLossy) {
            whole.round_trip_ms = u64::try_from(self.round_trip.as_millis()).unwrap_or(u64::MAX);
        }
        vec![whole]
    }

    fn effect<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            let now = counts(network(cx).ok()?, &self.ways);
            let pairs = now.iter().zip(&self.before);
            let count: u64 = pairs
                .map(|(now, before)| self.kind.effective(now).0 - self.kind.effective(before).0)
                .sum();
            let (_, what) = self.kind.effective(&Count::default());
            (count > 0).then(|| format!("{count} {what}"))
        })
    }

    fn heal<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            for (from, to) in &self.ways {
                cx.world.set_link(*from, *to, Link::default());
            }
            Ok("links restored".into())
        })
    }
}

pub(super) fn all() -> Vec<Nemesis> {
    let links = |name, kind| {
        Nemesis::new(name, Class::Links, move |cx, rng| {
            Box::pin(degrade(cx, rng, kind))
        })
        .lasting_ms(3_000, 12_000)
        .requiring(has_links)
    };
    vec![
        links("links-delay", Kind::Delay),
        links("links-loss", Kind::Loss),
        links("links-long-lossy", Kind::LongLossy),
        links("links-duplicate", Kind::Duplicate),
        links("links-reorder", Kind::Reorder),
        links("links-slow", Kind::Slow),
        links("links-black-hole", Kind::BlackHole),
    ]
}
