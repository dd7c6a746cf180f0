//! A learner behind Linux's own NAT, which drops unsolicited packets and later changes its address or its ports.
//!
//! The rules are in the learner's namespace and apply only to UDP, so clients still reach it, as those at its site would.
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use checkers::availability::timeline::Disruption;
use futures_util::future::BoxFuture;
use harness::rng::Rng;
use router::Member;
use tokio::task::JoinHandle;

use super::fault_claims::{Claim, NETWORK};
use super::{Class, Fault, FaultContext, InjectionError, Nemesis};
use crate::world::{World, tool};

/// Longer than the budget for a gap, which the change would otherwise extend.
const CHANGE_AFTER: Duration = Duration::from_secs(5);
/// Removes all rules. Packets for a former public address must not return to the router.
const RESET: &str = "flush ruleset
    add table ip site
    add chain ip site transit { type filter hook forward priority filter; policy drop; }";

/// What the NAT changes.
#[derive(Clone, Copy)]
enum Nat {
    Address,
    Port,
}

struct Translated {
    learner: Member,
    /// Returns the time of the change.
    change: JoinHandle<Result<u64>>,
    changed_ms: Option<u64>,
    _claim: Claim,
}

async fn translate(
    cx: &FaultContext,
    rng: &mut Rng,
    nat: Nat,
) -> Result<Translated, InjectionError> {
    let learner = first_learner(&cx.world).await?;
    let claim = cx.fault_claims.claim(&[NETWORK])?;
    let zone = rng.between(1, 60_000);
    nft(&cx.world, learner, &rules(learner, 1, zone)).await?;
    let alias = match nat {
        Nat::Address => 2,
        Nat::Port => 1,
    };
    let world = cx.world.clone();
    let change = tokio::spawn(async move {
        tokio::time::sleep(CHANGE_AFTER).await;
        let changed_ms = world.begun.elapsed_ms();
        let changed = nft(&world, learner, &rules(learner, alias, zone + 1)).await;
        changed.map(|_| changed_ms)
    });
    Ok(Translated {
        learner,
        change,
        changed_ms: None,
        _claim: claim,
    })
}

impl Fault for Translated {
    fn targets(&self) -> Vec<String> {
        vec![self.learner.to_string()]
    }

    fn detail(&self) -> String {
        format!("behind a NAT that changes after {CHANGE_AFTER:?}")
    }

    /// The change has a budget of its own.
    fn disruptions(&self, whole: Disruption) -> Vec<Disruption> {
        let spans = whole.span.split(self.changed_ms.into_iter());
        let parts = spans.into_iter().map(|span| Disruption {
            span,
            ..whole.clone()
        });
        parts.collect()
    }

    fn effect<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            let listed = nft(&cx.world, self.learner, "list chain ip site outbound").await;
            let listed = listed.ok()?;
            // A NAT rule sees only the first packet of each mapping.
            let mut words = listed.split_whitespace().skip_while(|it| *it != "packets");
            let mappings: u64 = words.nth(1)?.parse().ok()?;
            (mappings > 0).then(|| format!("{mappings} mappings created"))
        })
    }

    fn heal<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            let changed = (&mut self.change).await;
            nft(&cx.world, self.learner, RESET).await?;
            self.changed_ms = Some(changed??);
            Ok("NAT removed".into())
        })
    }
}

pub(super) fn all() -> Vec<Nemesis> {
    let nat = |name, nat| {
        Nemesis::new(name, Class::Nat, move |cx, rng| {
            Box::pin(translate(cx, rng, nat))
        })
        .lasting_ms(10_000, 12_000)
        .requiring(|capabilities, _| {
            capabilities.network.clone()?;
            tool("nft").map(drop)
        })
    };
    vec![nat("nat-address", Nat::Address), nat("nat-port", Nat::Port)]
}

/// Takes the first, because nodes that join during the run receive no probes.
async fn first_learner(world: &World) -> Result<Member, InjectionError> {
    let mut statuses = world.statuses().await.into_iter();
    let learner = statuses.find_map(|(node, status)| {
        let status = status?;
        status
            .learners
            .contains(&status.node)
            .then_some(node.member)
    });
    learner.ok_or_else(|| InjectionError::Skip("there is no learner: raise --nodes".into()))
}

/// Each peer sees another random port. A new connection tracking `zone` has none of the earlier mappings.
fn rules(learner: Member, alias: u8, zone: u64) -> String {
    let public = learner.alias(alias);
    format!(
        "{RESET}
        add chain ip site received {{ type filter hook prerouting priority raw; }}
        add rule ip site received ip protocol udp ct zone set {zone}
        add chain ip site sent {{ type filter hook output priority raw; }}
        add rule ip site sent ip protocol udp ct zone set {zone}
        add chain ip site inbound {{ type filter hook prerouting priority filter; }}
        add rule ip site inbound iif != lo ip protocol udp ct state != established drop
        add chain ip site outbound {{ type nat hook postrouting priority srcnat; }}
        add rule ip site outbound oif != lo ip protocol udp counter snat to {public} fully-random"
    )
}

/// Runs `script` as one transaction in the member's namespace, and returns what it prints.
async fn nft(world: &World, member: Member, script: &str) -> Result<String> {
    // Without the router, this would replace the machine's own firewall.
    let network = world.net.router().context("there is no router here")?;
    let mut command = Command::new(tool("nft").map_err(anyhow::Error::msg)?);
    command
        .arg(script)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let child = network.spawn(member, command).context("starting nft")?;
    let output = tokio::task::spawn_blocking(move || child.wait_with_output()).await??;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "nft: {}", errors.trim());
    Ok(String::from_utf8(output.stdout)?)
}
