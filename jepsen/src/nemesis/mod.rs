//! Faults: how each is injected, how its effect is observed, and how it is healed.
//!
//! Installing a [`Nemesis`] (a kind of fault) returns a [`Fault`], which is active until it is healed. The
//! [`fault_claims`] prevents meaningless combinations, and ensures that data synced by a quorum always survives.
mod bucket;
mod clock;
mod corruption;
mod disk;
pub(crate) mod fault_claims;
mod grey;
pub(crate) mod journal;
mod links;
mod membership;
mod nat;
mod operator;
mod partition;
mod power;
mod pressure;
mod process;
pub(crate) mod runner;
mod snapshot;

use std::sync::Arc;

use checkers::availability::budget::FaultKind;
use checkers::availability::timeline::{Disruption, Span};
use futures_util::future::BoxFuture;
use harness::rng::Rng;

use crate::workload::Load;
use crate::world::World;
use crate::world::capabilities::Capabilities;
use fault_claims::FaultClaims;
use journal::Journal;

/// The fault of class [`Class::Operator`] that needs clocks.
pub(crate) const CLOCK_LEAP: &str = "operator-clock";

/// Restarts one node with the new binary. It belongs to no profile: `--upgrade-from` adds it to the schedule.
pub(crate) const UPGRADE: &str = "restart-upgrade";

/// Faults that are chosen and counted together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Class {
    Kill,
    Pause,
    Restart,
    Partition,
    Links,
    Power,
    Disk,
    Clock,
    S3,
    Membership,
    Overload,
    Stderr,
    Operator,
    Grey,
    Nat,
}

impl Class {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Pause => "pause",
            Self::Restart => "restart",
            Self::Partition => "partition",
            Self::Links => "links",
            Self::Power => "power",
            Self::Disk => "disk",
            Self::Clock => "clock",
            Self::S3 => "s3",
            Self::Membership => "membership",
            Self::Overload => "overload",
            Self::Stderr => "stderr",
            Self::Operator => "operator",
            Self::Grey => "grey",
            Self::Nat => "nat",
        }
    }

    /// Describes a typical fault of this class for the availability checker: its nodes (`n1`) are down, and its links
    /// (`n1>n2`) are unusable.
    pub(crate) fn disruption(
        self,
        id: usize,
        name: &str,
        span: Span,
        targets: &[String],
    ) -> Disruption {
        let kind = match self {
            Self::Kill | Self::Restart | Self::Power | Self::Disk => FaultKind::Crash,
            Self::Membership | Self::Stderr | Self::Operator => FaultKind::Crash,
            Self::Pause => FaultKind::Pause,
            Self::Partition => FaultKind::Partition,
            Self::Links => FaultKind::Lossy,
            Self::Clock | Self::Nat => FaultKind::Minor,
            Self::S3 => FaultKind::Bucket,
            Self::Overload => FaultKind::Overload,
            Self::Grey => FaultKind::Grey,
        };
        let spares_targets = matches!(self, Self::Clock | Self::S3 | Self::Overload | Self::Nat);
        let targets = targets.iter().filter(|_| !spares_targets);
        let links = targets.clone().filter_map(|it| it.split_once('>'));
        Disruption {
            id,
            name: name.into(),
            kind,
            span,
            down: targets.filter(|it| !it.contains('>')).cloned().collect(),
            cut: links.map(|(from, to)| (from.into(), to.into())).collect(),
            round_trip_ms: 0,
        }
    }
}

/// Everything that a fault can act on.
#[derive(Clone)]
pub(crate) struct FaultContext {
    pub(crate) world: Arc<World>,
    pub(crate) fault_claims: FaultClaims,
    /// `None`: no clients run.
    pub(crate) load: Option<Arc<Load>>,
    pub(crate) journal: Journal,
}

/// Why a fault was not installed.
#[derive(Debug)]
pub(crate) enum InjectionError {
    /// It makes no sense right now. The message says why.
    Skip(String),
    /// The harness failed.
    Failed(anyhow::Error),
}

impl From<anyhow::Error> for InjectionError {
    fn from(error: anyhow::Error) -> Self {
        Self::Failed(error)
    }
}

/// A kind of fault.
pub(crate) struct Nemesis {
    pub(crate) name: &'static str,
    pub(crate) class: Class,
    /// Shortest and longest time in effect, in milliseconds.
    pub(crate) length_ms: (u64, u64),
    requirement: Box<Requirement>,
    install: Box<Install>,
}

type Requirement = dyn Fn(&Capabilities, usize) -> Result<(), String> + Send + Sync;
type Install =
    dyn for<'a> Fn(&'a FaultContext, &'a mut Rng) -> Installing<'a, Box<dyn Fault>> + Send + Sync;
type Installing<'a, F> = BoxFuture<'a, Result<F, InjectionError>>;

impl Nemesis {
    /// Returns a kind of fault that is always possible, and lasts 1 to 8 seconds.
    fn new<F: Fault + 'static>(
        name: &'static str,
        class: Class,
        install: impl for<'a> Fn(&'a FaultContext, &'a mut Rng) -> Installing<'a, F>
        + Send
        + Sync
        + 'static,
    ) -> Self {
        Self {
            name,
            class,
            length_ms: (1_000, 8_000),
            requirement: Box::new(|_, _| Ok(())),
            install: Box::new(move |cx, rng| {
                let installing = install(cx, rng);
                Box::pin(async { Ok(Box::new(installing.await?) as Box<dyn Fault>) })
            }),
        }
    }

    fn lasting_ms(mut self, shortest: u64, longest: u64) -> Self {
        self.length_ms = (shortest, longest);
        self
    }

    /// Sets the check of [`Nemesis::is_possible`].
    fn requiring(
        mut self,
        check: impl Fn(&Capabilities, usize) -> Result<(), String> + Send + Sync + 'static,
    ) -> Self {
        self.requirement = Box::new(check);
        self
    }

    /// Checks whether it is possible on this machine and with this number of nodes.
    pub(crate) fn is_possible(
        &self,
        capabilities: &Capabilities,
        nodes: usize,
    ) -> Result<(), String> {
        (self.requirement)(capabilities, nodes)
    }

    /// Starts the fault. Its choices follow from the random numbers and the state of the cluster.
    fn install<'a>(
        &self,
        cx: &'a FaultContext,
        rng: &'a mut Rng,
    ) -> Installing<'a, Box<dyn Fault>> {
        (self.install)(cx, rng)
    }
}

fn require(is_met: bool, reason: &str) -> Result<(), String> {
    is_met.then_some(()).ok_or_else(|| reason.to_owned())
}

/// A fault that is in effect.
pub(crate) trait Fault: Send {
    /// Returns the nodes (`n1`) or links (`n1>n2`) that are hit.
    fn targets(&self) -> Vec<String>;

    /// Describes the fault for the report.
    fn detail(&self) -> String;

    /// Corrects what [`Class::disruption`] assumes about the fault. Called after healing.
    fn disruptions(&self, whole: Disruption) -> Vec<Disruption> {
        vec![whole]
    }

    /// Describes the visible effect, if there is one.
    fn effect<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Option<String>>;

    /// Ends the fault, and reports how.
    fn heal<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, anyhow::Result<String>>;
}

pub(crate) fn all() -> Vec<Nemesis> {
    let mut all = Vec::new();
    all.extend(process::all());
    all.extend(partition::all());
    all.extend(links::all());
    all.extend(power::all());
    all.extend(disk::all());
    all.extend(corruption::all());
    all.extend(clock::all());
    all.extend(bucket::all());
    all.extend(membership::all());
    all.extend(pressure::all());
    all.extend(operator::all());
    all.extend(grey::all());
    all.extend(nat::all());
    all
}

pub(crate) fn named(name: &str) -> Option<Nemesis> {
    all()
        .into_iter()
        .chain([process::upgrade()])
        .find(|nemesis| nemesis.name == name)
}

/// Returns the classes of a profile.
pub(crate) fn classes(profile: &str) -> anyhow::Result<Vec<Class>> {
    use Class::{
        Clock, Disk, Kill, Links, Membership, Operator, Overload, Partition, Pause, Power, Restart,
        S3, Stderr,
    };
    Ok(match profile {
        "none" => vec![],
        "all" => vec![
            Kill, Pause, Restart, Partition, Links, Power, Disk, Clock, S3, Membership, Overload,
            Stderr,
        ],
        "kill" => vec![Kill, Pause, Restart],
        "partition" => vec![Partition],
        "links" => vec![Links],
        "power" => vec![Power],
        "disk" => vec![Disk],
        "clock" => vec![Clock],
        "s3" => vec![S3],
        "membership" => vec![Membership],
        "overload" => vec![Overload, Stderr],
        "operator" => vec![Operator],
        "grey" => vec![Class::Grey],
        "nat" => vec![Class::Nat],
        _ => anyhow::bail!(
            "unknown profile {profile}; choose from {}",
            PROFILES.join(", ")
        ),
    })
}

const PROFILES: [&str; 14] = [
    "all",
    "none",
    "kill",
    "partition",
    "links",
    "power",
    "disk",
    "clock",
    "s3",
    "membership",
    "overload",
    "operator",
    "grey",
    "nat",
];

/// Includes those that are not possible here.
pub(crate) fn of_profile(profile: &str) -> anyhow::Result<Vec<Nemesis>> {
    let classes = classes(profile)?;
    let all = all().into_iter();
    Ok(all.filter(|one| classes.contains(&one.class)).collect())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    #[test]
    fn each_profile_has_its_kinds_and_names_are_unique() {
        for profile in super::PROFILES {
            let kinds = super::of_profile(profile).unwrap();
            assert_eq!(kinds.is_empty(), profile == "none", "{profile}");
        }
        assert!(super::of_profile("nonsense").is_err());
        let all = super::all();
        let names: BTreeSet<_> = all.iter().map(|one| one.name).collect();
        assert_eq!(names.len(), all.len());
        for one in &all {
            let (low, high) = one.length_ms;
            assert!(low <= high, "{}", one.name);
        }
    }
}
