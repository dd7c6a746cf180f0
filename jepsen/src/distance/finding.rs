//! The result of a check: a guarantee and the corresponding measurement.
use std::fmt::Write as _;
use std::time::Duration;

use serde::Serialize;

/// A longer stall of this machine excuses slowness. It is half of the shortest election timeout over long
/// distances (`cluster.profile = "wan"`).
const STALL_MAX_MS: u64 = 500;

/// A promise, and whether it was kept.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Finding {
    pub(crate) promise: String,
    pub(crate) measured: String,
    pub(crate) outcome: Outcome,
    /// The promise is about latency.
    #[serde(skip)]
    is_about_time: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Outcome {
    Kept,
    Broken,
    /// There is no verdict. This never counts as a pass.
    Unmeasured,
}

impl Finding {
    /// For a promise that holds on any machine, e.g. that no read is stale.
    pub(crate) fn new(promise: impl Into<String>, measured: impl Into<String>, kept: bool) -> Self {
        Self {
            promise: promise.into(),
            measured: measured.into(),
            outcome: if kept { Outcome::Kept } else { Outcome::Broken },
            is_about_time: false,
        }
    }

    /// For a promise that a busy machine can break, e.g. that a read is quick.
    pub(crate) fn of_time(
        promise: impl Into<String>,
        measured: impl Into<String>,
        kept: bool,
    ) -> Self {
        Self {
            is_about_time: true,
            ..Self::new(promise, measured, kept)
        }
    }

    /// For a check that ended with an error.
    pub(crate) fn unmeasured(promise: impl Into<String>, reason: impl Into<String>) -> Self {
        Self::new(promise, reason, false).with_data(false)
    }

    /// Takes the verdict back if it was made without any data.
    pub(crate) fn with_data(mut self, has_data: bool) -> Self {
        if !has_data {
            self.outcome = Outcome::Unmeasured;
        }
        self
    }

    /// Takes the verdict back if something was slow while this machine was stalled for this long.
    pub(crate) fn weigh(mut self, stalled_ms: u64) -> Self {
        if self.is_about_time && self.outcome == Outcome::Broken && stalled_ms > STALL_MAX_MS {
            self.outcome = Outcome::Unmeasured;
            let reason = format!("; but this machine stalled for {stalled_ms} ms");
            self.measured.push_str(&reason);
        }
        self
    }
}

/// Returns the exit code: 1 if a promise was broken, otherwise 3 if one could not be measured, otherwise 0.
pub(crate) fn exit_code(findings: &[Finding]) -> u8 {
    let has = |outcome| findings.iter().any(|finding| finding.outcome == outcome);
    if has(Outcome::Broken) {
        1
    } else if has(Outcome::Unmeasured) {
        3
    } else {
        0
    }
}

/// Returns one line for each finding.
pub(crate) fn table(findings: &[Finding]) -> String {
    let mut text = String::new();
    for finding in findings {
        let mark = match finding.outcome {
            Outcome::Kept => "ok          ",
            Outcome::Broken => "BROKEN      ",
            Outcome::Unmeasured => "NOT MEASURED",
        };
        let Finding {
            promise, measured, ..
        } = finding;
        writeln!(text, "{mark}  {promise}\n              {measured}").expect("a string takes all");
    }
    text
}

/// Returns the duration that `percent` of all are below or equal to: with 50, the median. 0 if there are none.
pub(crate) fn quantile(times: &[Duration], percent: usize) -> Duration {
    let mut sorted = times.to_vec();
    sorted.sort_unstable();
    let last = sorted.len().saturating_sub(1);
    let index = (last * percent + 50) / 100;
    sorted.get(index).copied().unwrap_or_default()
}

pub(crate) fn millis(time: Duration) -> String {
    format!("{:.1} ms", time.as_secs_f64() * 1_000.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles() {
        let times: Vec<Duration> = (1..=101).rev().map(Duration::from_millis).collect();
        assert_eq!(quantile(&times, 50), Duration::from_millis(51));
        assert_eq!(quantile(&times, 95), Duration::from_millis(96));
        assert_eq!(quantile(&times, 100), Duration::from_millis(101));
        assert_eq!(quantile(&[], 50), Duration::ZERO);
    }

    #[test]
    fn a_violation_is_highlighted() {
        let text = table(&[Finding::new("a", "1", true), Finding::new("b", "2", false)]);
        assert_eq!(text.matches("BROKEN").count(), 1);
        assert!(text.contains("BROKEN        b\n"), "{text}");
    }

    #[test]
    fn the_exit_code_distinguishes_violated_from_unmeasured() {
        let kept = Finding::new("a", "1", true);
        let unmeasured = Finding::unmeasured("the check Likes ends", "no node leads");
        let broken = Finding::new("c", "3", false);
        assert_eq!(exit_code(std::slice::from_ref(&kept)), 0);
        let mut findings = vec![kept, unmeasured];
        assert_eq!(exit_code(&findings), 3);
        let text = table(&findings);
        assert!(text.contains("NOT MEASURED  the check Likes"), "{text}");
        findings.push(broken);
        assert_eq!(exit_code(&findings), 1);
    }

    #[test]
    fn a_stalled_machine_excuses_slowness_and_nothing_else() {
        let slow = Finding::of_time("a", "90 ms", false);
        assert_eq!(slow.clone().weigh(500).outcome, Outcome::Broken);
        assert_eq!(slow.weigh(501).outcome, Outcome::Unmeasured);
        let wrong = Finding::new("b", "1 stale", false);
        assert_eq!(wrong.weigh(9_000).outcome, Outcome::Broken);
        let quick = Finding::of_time("c", "9 ms", true);
        assert_eq!(quick.weigh(9_000).outcome, Outcome::Kept);
    }
}
