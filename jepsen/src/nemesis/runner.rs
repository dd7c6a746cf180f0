//! Runs one fault, from its installation to the recovery of the cluster.
use std::time::Duration;

use anyhow::Result;
use checkers::availability::timeline::Span;
use harness::rng::Rng;
use harness::wait;
use tokio::sync::watch;

use super::journal::{HarnessViolation, Journal};
use super::{Class, Fault, FaultContext, InjectionError, Nemesis};
use crate::evidence::{FaultEvent, FaultStep};
use crate::schedule::Planned;

/// A write must succeed within this time once a fault has ended and nothing else is broken.
pub(crate) const RECOVER_TIMEOUT: Duration = Duration::from_secs(10);
/// A fault that can't be installed within this time is skipped.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(8);
const TRY_AGAIN_AFTER: Duration = Duration::from_millis(200);
/// Longer than any restart or rejoin. If healing takes longer, the harness has failed.
const HEAL_TIMEOUT: Duration = Duration::from_secs(180);

/// Runs planned faults.
#[derive(Clone)]
pub(crate) struct Runner {
    pub(crate) cx: FaultContext,
    /// True once all faults must end.
    pub(crate) is_ending: watch::Receiver<bool>,
}

/// What all steps of a fault have in common.
struct Steps<'a> {
    journal: &'a Journal,
    id: usize,
    fault: &'static str,
    targets: Vec<String>,
}

impl Steps<'_> {
    fn note(&self, time_ns: u64, step: FaultStep, detail: String) {
        self.journal.note(FaultEvent {
            time_ns,
            id: self.id,
            fault: self.fault.to_owned(),
            step,
            targets: self.targets.clone(),
            detail,
        });
    }

    /// Only a disk can make a node end by itself later. After other faults, that is a violation.
    fn not_healed(&self, class: Class, error: &anyhow::Error) -> String {
        self.journal
            .failure(format!("healing {}: {error:#}", self.fault));
        if matches!(class, Class::Disk | Class::Power) {
            self.journal.bad_disks(self.fault, &self.targets);
        }
        format!("not healed: {error:#}")
    }
}

impl Runner {
    /// Installs the fault, waits, checks that it had an effect, and heals it. Then measures how
    /// long the cluster needs until a write succeeds.
    pub(crate) async fn run(mut self, id: usize, nemesis: &Nemesis, planned: &Planned) {
        let journal = self.cx.journal.clone();
        let mut steps = Steps {
            journal: &journal,
            id,
            fault: nemesis.name,
            targets: Vec::new(),
        };
        let (mut fault, from_ms) = match self.install(nemesis, planned).await {
            Ok(installed) => installed,
            Err(InjectionError::Skip(reason)) => {
                return steps.note(journal.now_ns(), FaultStep::Skipped, reason);
            }
            Err(InjectionError::Failed(error)) => {
                journal.failure(format!("installing {}: {error:#}", nemesis.name));
                return steps.note(journal.now_ns(), FaultStep::Skipped, format!("{error:#}"));
            }
        };
        steps.targets = fault.targets();
        steps.note(journal.now_ns(), FaultStep::Installed, fault.detail());
        self.wait(Duration::from_millis(planned.length_ms)).await;
        if let Some(how) = fault.effect(&self.cx).await {
            steps.note(journal.now_ns(), FaultStep::Bit, how);
        }
        let healed = tokio::time::timeout(HEAL_TIMEOUT, fault.heal(&self.cx)).await;
        let healed_ns = journal.now_ns();
        let detail = match healed {
            Ok(Ok(detail)) => detail,
            Ok(Err(error)) => steps.not_healed(nemesis.class, &error),
            Err(_) => {
                let error = anyhow::anyhow!("timed out");
                steps.not_healed(nemesis.class, &error)
            }
        };
        let span = Span::new(from_ms, self.cx.world.begun.elapsed_ms());
        let whole = nemesis
            .class
            .disruption(id, steps.fault, span, &steps.targets);
        journal.disrupted(fault.disruptions(whole));
        drop(fault);
        let detail = match self.recovered(healed_ns).await {
            Some(after) => format!("{detail}; first write {} ms later", after.as_millis()),
            None => detail,
        };
        steps.note(healed_ns, FaultStep::Healed, detail);
    }

    /// Tries again for some seconds while the fault makes no sense, for example because another one
    /// is at the same node. An upgrade waits as long as necessary. Also returns when the last attempt began.
    async fn install(
        &mut self,
        nemesis: &Nemesis,
        planned: &Planned,
    ) -> Result<(Box<dyn Fault>, u64), InjectionError> {
        let until = tokio::time::Instant::now() + INSTALL_TIMEOUT;
        loop {
            // The same numbers each time, so that the choices follow from the plan alone.
            let mut rng = Rng::new(planned.roll);
            let from_ms = self.cx.world.begun.elapsed_ms();
            let rejection = match nemesis.install(&self.cx, &mut rng).await {
                Err(InjectionError::Skip(reason)) => InjectionError::Skip(reason),
                installed_or_failed => return Ok((installed_or_failed?, from_ms)),
            };
            let is_late = tokio::time::Instant::now() >= until && nemesis.name != super::UPGRADE;
            if is_late || *self.is_ending.borrow() {
                return Err(rejection);
            }
            self.wait(TRY_AGAIN_AFTER).await;
        }
    }

    /// Waits for `length`, or until all faults must end.
    async fn wait(&mut self, length: Duration) {
        let ending = self.is_ending.wait_for(|is_ending| *is_ending);
        // It does not matter which comes first.
        drop(tokio::time::timeout(length, ending).await);
    }

    /// Returns how long after `healed_ns` a write succeeded. If none did, and nothing else was
    /// broken meanwhile, that is a broken promise.
    async fn recovered(&self, healed_ns: u64) -> Option<Duration> {
        let load = self.cx.load.as_ref()?;
        let mut is_quiet = self.cx.fault_claims.is_quiet();
        let first = wait::within(RECOVER_TIMEOUT, || {
            is_quiet &= self.cx.fault_claims.is_quiet();
            let last = load.last_ok_ns(true);
            async move { (last > healed_ns).then_some(last) }
        });
        if let Some(first) = first.await {
            return Some(Duration::from_nanos(first - healed_ns));
        }
        if is_quiet && !*self.is_ending.borrow() {
            self.cx.journal.violation(HarnessViolation {
                check: "liveness",
                node: None,
                reason: format!(
                    "no fault was active, but no write succeeded for {RECOVER_TIMEOUT:?}"
                ),
                from_ns: healed_ns,
                until_ns: self.cx.journal.now_ns(),
            });
        }
        None
    }
}

/// Runs one fault alone. It must have an effect, and heal.
pub(crate) async fn prove(cx: &FaultContext, nemesis: &Nemesis, seed: u64) -> Result<Proof> {
    let mut rng = Rng::named(seed, nemesis.name);
    let mut fault = match nemesis.install(cx, &mut rng).await {
        Ok(fault) => fault,
        Err(InjectionError::Skip(reason)) => anyhow::bail!("not installed: {reason}"),
        Err(InjectionError::Failed(error)) => return Err(error.context("installing")),
    };
    let (shortest, _) = nemesis.length_ms;
    tokio::time::sleep(Duration::from_millis(shortest.max(2_000))).await;
    let targets = fault.targets().join(",");
    let detail = fault.detail();
    let bit = fault.effect(cx).await;
    let healed = fault.heal(cx).await?;
    Ok(Proof {
        done: format!("{targets}: {detail}"),
        bit: bit
            .ok_or_else(|| anyhow::anyhow!("it had no observed effect ({targets}: {detail})"))?,
        healed,
    })
}

/// The effect of a fault, in words.
pub(crate) struct Proof {
    pub(crate) done: String,
    pub(crate) bit: String,
    pub(crate) healed: String,
}
