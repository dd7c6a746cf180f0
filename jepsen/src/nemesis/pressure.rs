//! Load spikes, and a standard error pipe that is never read.
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures_util::future::BoxFuture;
use harness::rng::Rng;
use harness::wait;

use super::fault_claims::{Claim, LOAD};
use super::journal::HarnessViolation;
use super::process::{Targets, choose};
use super::{Class, Fault, FaultContext, InjectionError, Nemesis};
use crate::world::node::Node;

/// The request rate is multiplied by this.
const TIMES: f64 = 10.0;

struct Overloaded {
    rate: f64,
    ok_before: u64,
    begun: Instant,
    _claim: Claim,
}

async fn overload(cx: &FaultContext) -> Result<Overloaded, InjectionError> {
    let claim = cx.fault_claims.claim(&[LOAD])?;
    let load = cx.load.as_ref();
    let load = load.ok_or_else(|| InjectionError::Skip("there is no load".into()))?;
    let rate = load.rate_now();
    if rate <= 0.0 {
        return Err(InjectionError::Skip(
            "the request rate is already unlimited".into(),
        ));
    }
    load.set_rate(rate * TIMES);
    Ok(Overloaded {
        rate,
        ok_before: load.ok_count(),
        begun: Instant::now(),
        _claim: claim,
    })
}

impl Fault for Overloaded {
    fn targets(&self) -> Vec<String> {
        vec!["clients".into()]
    }

    fn detail(&self) -> String {
        format!(
            "target rate of {:.0} operations per second",
            self.rate * TIMES
        )
    }

    fn effect<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            let load = cx.load.as_ref()?;
            let count = load.ok_count() - self.ok_before;
            #[allow(
                clippy::cast_precision_loss,
                reason = "counts of seconds are exact as floats"
            )]
            let rate = count as f64 / self.begun.elapsed().as_secs_f64();
            // More succeeded than before, or less than requested: then the cluster is at its limit.
            let is_felt = rate > self.rate * 1.2 || rate < self.rate * TIMES * 0.9;
            (count > 0 && is_felt).then(|| format!("{rate:.0} per second completed"))
        })
    }

    fn heal<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            let load = cx.load.as_ref().context("there is no load")?;
            load.set_rate(self.rate);
            Ok(format!("back to {:.0} per second", self.rate))
        })
    }
}

/// A node that hangs because of its standard error hangs as long as the pipe is full. One that is
/// only slow responses within this time, even if fifty other threads wait for a processor (seed 2007:
/// after 6 s).
const HANGS: Duration = Duration::from_secs(30);

struct Blocked {
    node: Arc<Node>,
    _claim: Claim,
}

/// A node that logs a lot into a full pipe.
async fn block_stderr(cx: &FaultContext, rng: &mut Rng) -> Result<Blocked, InjectionError> {
    let (mut nodes, claim) = choose(cx, Targets::One, rng).await?;
    let node = nodes.remove(0);
    node.kill().await?;
    node.start_unread(&cx.world)?;
    Ok(Blocked {
        node,
        _claim: claim,
    })
}

impl Fault for Blocked {
    fn targets(&self) -> Vec<String> {
        vec![self.node.name.clone()]
    }

    fn detail(&self) -> String {
        "restarted with a standard error that no process reads".into()
    }

    fn effect<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            let waiting = self.node.unread_bytes()?;
            if !self.node.is_error_stuck() {
                return None;
            }
            // A line waits. The node must work nevertheless.
            let from_ns = cx.journal.now_ns();
            let responses = wait::within(HANGS, || async { self.node.status().await.ok() });
            if responses.await.is_none() {
                cx.journal.violation(HarnessViolation {
                    check: "stderr",
                    node: Some(self.node.name.clone()),
                    reason: format!(
                        "{} hangs because no process reads its standard error ({waiting} bytes pending)",
                        self.node.name
                    ),
                    from_ns,
                    until_ns: cx.journal.now_ns(),
                });
            }
            Some(format!("a write is blocked behind {waiting} bytes"))
        })
    }

    fn heal<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            self.node.kill().await?;
            self.node.start(&cx.world)?;
            Ok("restarted normally".into())
        })
    }
}

pub(super) fn all() -> Vec<Nemesis> {
    vec![
        Nemesis::new("overload", Class::Overload, |cx, _| Box::pin(overload(cx)))
            .lasting_ms(3_000, 8_000),
        Nemesis::new("stderr-blocked", Class::Stderr, |cx, rng| {
            Box::pin(block_stderr(cx, rng))
        })
        .lasting_ms(5_000, 12_000),
    ]
}
