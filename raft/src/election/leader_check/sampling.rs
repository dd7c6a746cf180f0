//! Decides how often a voter probes the leader.
//!
//! A flapping link stalls only the probes that are sent just as it is cut. A voter finds each such stall by *dense*
//! sampling, which it uses only while it is certainly not part of the problem: its probes have a short timeout, so its
//! links are short and clean and its machine is fast, and the other followers respond in time.
use std::time::Duration;

use tokio::time::Instant;

/// The probes of a watched leader within one limit, at most. So one is in flight when a link is cut.
const DENSE_PROBES: u32 = 8;
/// A stall of this voter's own links ends dense sampling for this many grace periods.
const SPARSE_GRACE_PERIODS: u32 = 2;

pub(super) struct Sampling {
    interval: Duration,
    grace_period: Duration,
    /// A probe was nearly slow, so the leader is watched until then.
    watched_until: Option<Instant>,
    sparse_until: Option<Instant>,
}

/// How one probe is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sample {
    pub(super) is_dense: bool,
    /// The other followers are probed at the same time, as a control.
    pub(super) has_control: bool,
    /// The time from the start of this probe to the next.
    pub(super) period: Duration,
}

impl Sampling {
    /// `interval` is the longest period.
    pub(super) fn new(interval: Duration, grace_period: Duration) -> Self {
        Self {
            interval,
            grace_period,
            watched_until: None,
            sparse_until: None,
        }
    }

    /// Plans a probe. Its `timeout` is the `limit` of the links plus what this node's own delays excuse.
    pub(super) fn sample(&self, limit: Duration, timeout: Duration, is_suspected: bool) -> Sample {
        let now = Some(Instant::now());
        let is_short = timeout <= self.grace_period / 4;
        let is_dense = is_short && self.sparse_until <= now;
        let is_watched = is_suspected || now < self.watched_until;
        let period = match (is_dense, is_watched, is_suspected) {
            (true, true, _) => limit / DENSE_PROBES,
            // Every cut of that length then makes a probe late, whatever its phase.
            (true, false, _) => timeout * 3 / 4,
            (false, _, true) => limit / 2,
            (false, _, false) => self.interval,
        };
        Sample {
            is_dense,
            has_control: is_short && is_watched,
            period: period.min(self.interval),
        }
    }

    /// Records a probe that was in time. If it `took` more than half of its `timeout`, it may have met a stall's end.
    pub(super) fn on_fast(&mut self, took: Duration, timeout: Duration) {
        if took > timeout / 2 {
            self.watched_until = Some(Instant::now() + self.grace_period);
        }
    }

    /// Records that the other followers did not respond in time.
    pub(super) fn on_own_stall(&mut self) {
        self.sparse_until = Some(Instant::now() + self.grace_period * SPARSE_GRACE_PERIODS);
    }
}
