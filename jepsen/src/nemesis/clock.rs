//! Wall clocks that jump, strobe or drift. The monotonic clock is the kernel's and does not change.
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use futures_util::future::BoxFuture;
use harness::rng::Rng;

use super::fault_claims::Claim;
use super::process::{Targets, choose, names};
use super::{Class, Fault, FaultContext, InjectionError, Nemesis};
use crate::world::admin;
use crate::world::node::Node;

#[derive(Clone, Copy, Debug)]
enum Kind {
    Jump,
    /// By days to two years, as on a machine with an empty battery.
    Leap,
    /// There and back several times a second.
    Strobe,
    Drift,
}

struct SkewedClocks {
    nodes: Vec<Arc<Node>>,
    detail: String,
    /// The offset that the nodes should measure, if it is large enough.
    seen_ms: Option<i64>,
    strobe: Option<tokio::task::JoinHandle<()>>,
    _claim: Claim,
}

const JUMP_MS_MIN: u64 = 4;
/// Longer than the hour for which requests are remembered.
const JUMP_MS_MAX: u64 = JUMP_MS_MIN << 21;
/// Two years.
const LEAP_DAYS_MAX: u64 = 730;
/// How wrong a measurement may be on a busy machine.
const MEASURED_MS: i64 = 3_000;
/// Smaller jumps can't be told from that.
const SEEN_FROM_MS: u64 = 4_000;

async fn skew(
    cx: &FaultContext,
    rng: &mut Rng,
    kind: Kind,
    who: Targets,
) -> Result<SkewedClocks, InjectionError> {
    let (nodes, claim) = choose(cx, who, rng).await?;
    let jump_ms = jump_ms(rng);
    let mut strobe = None;
    let (detail, is_seen) = match kind {
        Kind::Jump => {
            set(&nodes, jump_ms * 1_000_000, 0)?;
            (format!("{jump_ms:+} ms"), true)
        }
        Kind::Leap => {
            let days = i64::try_from(rng.between(1, LEAP_DAYS_MAX)).context("small")?;
            let days = if rng.below(2) == 0 { days } else { -days };
            set(&nodes, days * 86_400 * 1_000_000_000, 0)?;
            (format!("{days:+} days"), false)
        }
        Kind::Drift => {
            let rate_ppm = i64::try_from(rng.between(500, 100_000)).context("small")?;
            let rate_ppm = if rng.below(2) == 0 {
                rate_ppm
            } else {
                -rate_ppm
            };
            set(&nodes, 0, rate_ppm)?;
            (format!("gains {rate_ppm} µs a second"), false)
        }
        Kind::Strobe => {
            let pause = Duration::from_millis(rng.between(20, 200));
            let task = strobe_task(nodes.clone(), jump_ms * 1_000_000, pause);
            strobe = Some(tokio::spawn(task));
            (format!("{jump_ms:+} ms and back, every {pause:?}"), false)
        }
    };
    let seen = is_seen && jump_ms.unsigned_abs() >= SEEN_FROM_MS;
    Ok(SkewedClocks {
        nodes,
        detail,
        seen_ms: seen.then_some(jump_ms),
        strobe,
        _claim: claim,
    })
}

/// Each order of magnitude is equally likely.
fn jump_ms(rng: &mut Rng) -> i64 {
    let doublings = u64::from((JUMP_MS_MAX / JUMP_MS_MIN).ilog2());
    let size = JUMP_MS_MIN << rng.between(0, doublings);
    let size = i64::try_from(size).expect("hours in milliseconds fit");
    if rng.below(2) == 0 { size } else { -size }
}

fn set(nodes: &[Arc<Node>], offset_ns: i64, rate_ppm: i64) -> Result<()> {
    for node in nodes {
        let clock = node.clock.as_ref();
        let clock = clock.with_context(|| format!("{} has no clock of its own", node.name))?;
        clock.set(offset_ns, rate_ppm)?;
    }
    Ok(())
}

/// Runs until it is aborted.
async fn strobe_task(nodes: Vec<Arc<Node>>, offset_ns: i64, pause: Duration) {
    let mut is_off = false;
    loop {
        is_off = !is_off;
        if let Err(error) = set(&nodes, if is_off { offset_ns } else { 0 }, 0) {
            eprintln!("strobing a clock: {error:#}");
            return;
        }
        tokio::time::sleep(pause).await;
    }
}

impl Fault for SkewedClocks {
    fn targets(&self) -> Vec<String> {
        names(&self.nodes)
    }

    fn detail(&self) -> String {
        self.detail.clone()
    }

    fn effect<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            let Some(wanted) = self.seen_ms else {
                // Too small or too fast to measure. A unit test shows that the library works, so it is
                // enough that the process has loaded it.
                return self.are_loaded().then(|| "applied to the process".into());
            };
            let right = cx.world.nodes().into_iter();
            let right = right.filter(|node| self.nodes.iter().all(|hit| hit.name != node.name));
            let right: Vec<String> = right.map(|node| node.url()).collect();
            for node in &self.nodes {
                let seen = offset_ms(node, &right).await?;
                if (seen - wanted).abs() > MEASURED_MS {
                    return None;
                }
            }
            Some(format!("the nodes measure an offset of {wanted:+} ms"))
        })
    }

    fn heal<'a>(&'a mut self, _: &'a FaultContext) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            if let Some(strobe) = self.strobe.take() {
                strobe.abort();
                // Cancelled. Waiting ensures that it does not set the clock again.
                drop(strobe.await);
            }
            set(&self.nodes, 0, 0)?;
            Ok("clock restored".into())
        })
    }
}

impl SkewedClocks {
    fn are_loaded(&self) -> bool {
        let mut nodes = self.nodes.iter();
        nodes.all(|node| {
            let (Some(pid), Some(clock)) = (node.pid(), &node.clock) else {
                return false;
            };
            let maps = format!("/proc/{}/maps", pid.as_raw_nonzero());
            let maps = std::fs::read_to_string(maps).unwrap_or_default();
            maps.contains(crate::world::text(&clock.setting))
        })
    }
}

/// Returns how far the node's clock is from that of a node in `right`, by its own measurement.
async fn offset_ms(node: &Node, right: &[String]) -> Option<i64> {
    let members = admin::get_json(&node.data, "members", Duration::from_secs(2)).await;
    let members = members.ok()?;
    let reported = members.as_array()?.iter().find(|member| {
        let url = member["http_url"].as_str().unwrap_or_default();
        member["is_alive"] == true && right.iter().any(|right| right == url)
    })?;
    Some(-reported["clock_offset_ms"].as_i64()?)
}

pub(super) fn all() -> Vec<Nemesis> {
    let clock = |name, kind, who| {
        let class = match kind {
            Kind::Leap => Class::Operator,
            Kind::Jump | Kind::Strobe | Kind::Drift => Class::Clock,
        };
        Nemesis::new(name, class, move |cx, rng| {
            Box::pin(skew(cx, rng, kind, who))
        })
        .lasting_ms(2_000, 10_000)
        .requiring(|capabilities, _| capabilities.clocks.clone())
    };
    vec![
        clock("clock-jump", Kind::Jump, Targets::One),
        clock("clock-jump-leader", Kind::Jump, Targets::Leader),
        clock("clock-jump-majority", Kind::Jump, Targets::Majority),
        clock("clock-strobe", Kind::Strobe, Targets::One),
        clock("clock-drift", Kind::Drift, Targets::Leader),
        clock(super::CLOCK_LEAP, Kind::Leap, Targets::One),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jumps_are_small_and_large_forth_and_back() {
        let mut rng = Rng::new(5);
        let jumps: Vec<i64> = (0..500).map(|_| jump_ms(&mut rng)).collect();
        let hours = 8_388_608;
        assert!(jumps.iter().all(|jump| (4..=hours).contains(&jump.abs())));
        assert!(jumps.iter().any(|jump| *jump <= -3_600_000));
        assert!(jumps.iter().any(|jump| *jump >= 3_600_000));
        assert!(jumps.iter().any(|jump| (4..=16).contains(jump)));
    }
}
