//! The input of the availability checker, and the rule that says when a node is exempt.
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::budget::{Budget, FaultKind, GAP_ROUND_TRIPS};

/// A probe that takes longer has failed.
pub const PROBE_TIMEOUT_MS: u64 = 3_000;
/// The name of the clients in [`Disruption::cut`].
pub const CLIENTS: &str = "clients";

/// Everything that a run recorded about availability.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Timeline {
    /// By node, in any order.
    pub probes: BTreeMap<String, Vec<Probe>>,
    pub disruptions: Vec<Disruption>,
    /// The voters from each moment on, in order of time. `None` is a voter whose data no longer exists.
    pub voters: Vec<(u64, Vec<Option<String>>)>,
    /// When the machine was starved of CPU time.
    pub starved: Vec<Span>,
    /// Whether the cluster has long election timeouts.
    pub is_wan: bool,
}

/// A half-open interval.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    pub from_ms: u64,
    pub until_ms: u64,
}

/// What a probe requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Service {
    /// `PATCH /v1/me` with [`write_body`].
    Write,
    /// `GET /v1/me` with the default consistency.
    Read,
    /// The first bytes of a public video, as a guest.
    Video,
}

/// One request, from its start to its response or timeout.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Probe {
    pub service: Service,
    pub span: Span,
    pub is_ok: bool,
}

/// What one fault did to the cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Disruption {
    /// The fault's number in its run.
    pub id: usize,
    pub name: String,
    pub kind: FaultKind,
    pub span: Span,
    /// Nodes that need not serve, and do not count towards a majority.
    pub down: Vec<String>,
    /// Links that are unusable. The direction does not matter, because a request needs both.
    pub cut: Vec<(String, String)>,
    /// The longest round trip of the links that the fault lengthens; 0 for other faults.
    #[serde(default)]
    pub round_trip_ms: u64,
}

/// A time in which neither the faults nor the voters change.
pub(super) struct Period {
    pub(super) span: Span,
    pub(super) is_exempt: bool,
}

/// Returns the JSON body of a write probe: a biography of 1.2 kB. It loads the links without growing the state.
pub fn write_body(number: u64) -> String {
    format!(r#"{{"bio":"{number} {}"}}"#, "🎬".repeat(285))
}

impl Service {
    pub const ALL: [Self; 3] = [Self::Write, Self::Read, Self::Video];

    pub fn name(self) -> &'static str {
        match self {
            Self::Write => "writes",
            Self::Read => "logged-in reads",
            Self::Video => "video",
        }
    }
}

impl Span {
    pub fn new(from_ms: u64, until_ms: u64) -> Self {
        Self { from_ms, until_ms }
    }

    pub fn length_ms(self) -> u64 {
        self.until_ms.saturating_sub(self.from_ms)
    }

    pub fn overlaps(self, other: Self) -> bool {
        self.from_ms < other.until_ms && other.from_ms < self.until_ms
    }

    pub(super) fn includes(self, at_ms: u64) -> bool {
        (self.from_ms..self.until_ms).contains(&at_ms)
    }

    pub(super) fn contains(self, other: Self) -> bool {
        self.includes(other.from_ms) && self.includes(other.until_ms)
    }

    /// Divides it at those of the moments that it includes.
    pub fn split(self, moments: impl Iterator<Item = u64>) -> Vec<Self> {
        let mut moments: Vec<u64> = moments.filter(|it| self.includes(*it)).collect();
        moments.extend([self.from_ms, self.until_ms]);
        moments.sort_unstable();
        moments.dedup();
        moments
            .windows(2)
            .map(|it| Self::new(it[0], it[1]))
            .collect()
    }
}

impl Disruption {
    /// The bucket affects only video, and a partition between the clients and a node affects only that node.
    pub(super) fn can_affect(&self, node: &str, service: Service) -> bool {
        let is_at_clients = self.cut.iter().all(|(a, b)| a == CLIENTS || b == CLIENTS);
        match self.kind {
            FaultKind::Bucket => service == Service::Video,
            FaultKind::Partition if is_at_clients && self.down.is_empty() => {
                self.separates(CLIENTS, node)
            }
            _ => true,
        }
    }

    fn separates(&self, one: &str, other: &str) -> bool {
        let mut cut = self.cut.iter();
        self.down.iter().any(|it| it == one || it == other)
            || cut.any(|(a, b)| (a == one && b == other) || (a == other && b == one))
    }
}

impl Timeline {
    pub(super) fn budget(&self, kind: FaultKind) -> Budget {
        kind.budget(self.is_wan)
    }

    /// Returns the longest allowed gap from `at_ms`: that of `kind`, unless the links are then too long for it.
    pub(super) fn gap_ms(&self, kind: FaultKind, at_ms: u64) -> u64 {
        let active = self.disruptions.iter().filter(|it| it.span.includes(at_ms));
        active
            .map(|it| it.round_trip_ms * GAP_ROUND_TRIPS)
            .fold(self.budget(kind).gap_ms, u64::max)
    }

    /// Returns each time of starvation, extended by the time to work off its backlog: twice its length, but at most the
    /// recovery budget of a crash.
    pub(super) fn starvation(&self) -> impl Iterator<Item = Span> {
        let max_ms = self.budget(FaultKind::Crash).recovery_ms;
        let starved = self.starved.iter();
        starved.map(move |it| Span::new(it.from_ms, it.until_ms + max_ms.min(2 * it.length_ms())))
    }

    pub(super) fn is_starved(&self, span: Span) -> bool {
        self.starvation().any(|it| it.overlaps(span))
    }

    pub(super) fn periods(&self, node: &str, service: Service, whole: Span) -> Vec<Period> {
        let faults = self
            .disruptions
            .iter()
            .filter(|it| it.can_affect(node, service));
        let changes = faults
            .clone()
            .flat_map(|it| [it.span.from_ms, it.span.until_ms]);
        let spans = whole.split(changes.chain(self.voters.iter().map(|(at_ms, _)| *at_ms)));
        let periods = spans.into_iter().map(|span| {
            let active = faults.clone().filter(|it| it.span.includes(span.from_ms));
            let is_exempt =
                self.is_exempt(node, service, span.from_ms, &active.collect::<Vec<_>>());
            Period { span, is_exempt }
        });
        periods.collect()
    }

    /// A node must serve if clients reach it, and it has a path to every possible leader, since only one of them leads.
    /// A path is direct or through one voter. A possible leader is a voter with paths to a majority; at least one must have
    /// direct links to a majority.
    pub(super) fn is_exempt(
        &self,
        node: &str,
        service: Service,
        at_ms: u64,
        active: &[&Disruption],
    ) -> bool {
        let Some((_, all)) = self.voters.iter().rfind(|(from_ms, _)| *from_ms <= at_ms) else {
            return true;
        };
        let voters = || all.iter().flatten();
        let reaches = |one: &str, other: &str| !active.iter().any(|it| it.separates(one, other));
        let has_path =
            |one: &str, voter: &str| voters().any(|via| reaches(one, via) && reaches(via, voter));
        let majority = all.len() / 2 + 1;
        let can_elect =
            voters().any(|leader| voters().filter(|it| reaches(leader, it)).count() >= majority);
        let reaches_leader = voters()
            .filter(|leader| voters().filter(|it| has_path(leader, it)).count() >= majority)
            .all(|leader| has_path(node, leader));
        let is_connected = can_elect && reaches_leader && reaches(CLIENTS, node);
        let lacks_bucket = active.iter().any(|it| it.kind == FaultKind::Bucket);
        !is_connected || (service == Service::Video && lacks_bucket)
    }
}
