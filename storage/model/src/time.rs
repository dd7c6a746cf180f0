//! Time as a value. Nothing in this crate reads a clock.
//!
//! The state keeps two monotonic times, both derived from the leader's timestamps (*stamps*).
//!
//! - *Log time* is the latest stamp, or a later time to which [`AdvanceClock`] moved it. Session tokens
//!   and join tokens expire by it.
//! - *Request time* gains at most a minute per command. By it, repeats of a request are recognised
//!   for an hour. So no wrong clock makes a new request look old.
//!
//! Example:
//!
//! ```text
//! command                           its stamp    log time     request time
//! like                              Fri 18:00    Fri 18:00    Fri 18:00
//!   (the cluster is off until Monday)
//! AdvanceClock to Mon 08:00         Fri 18:00    Mon 08:00    Fri 18:00
//! like                              Mon 08:00    Mon 08:00    Fri 18:01
//! the like of Friday, sent again    Mon 08:00    the request is 1 minute old: recognised
//!   (the clocks are set back by an hour)
//! like                              Mon 07:00    Mon 08:00    Fri 18:01
//! like, one minute later            Mon 07:01    Mon 08:00    Fri 18:02
//! ```
use serde::{Deserialize, Serialize};

use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::record::Totals;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Fault, Rejection};

/// Milliseconds since the Unix epoch.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Timestamp(pub u64);

/// The maximum advance of request time per command, in milliseconds. The leader proposes a sweep
/// every 30 s, so request time keeps up with real time even without other writes.
const REQUEST_STEP_MS_MAX: u64 = 60 * 1000;

/// The maximum forward jump of log time without a confirmation, in milliseconds: 7 days.
pub const JUMP_MS_MAX: u64 = 7 * 24 * 60 * 60 * 1000;

/// Moves log time to `to`, for example after the cluster was off for a weekend. A new leader
/// proposes it; see the crate `raft`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdvanceClock {
    pub to: Timestamp,
    /// An operator or an independent clock confirmed the time. Then the leap may be longer than [`JUMP_MS_MAX`].
    pub is_ordered: bool,
}

/// Returns log time as of `view`. Tokens expire by it. Zero before the first command.
pub fn log_time(view: &impl View) -> Result<Timestamp, Fault> {
    Ok(totals(view)?.clock)
}

/// Returns request time as of `view`. An entry node marks a new request with it, so that repeats
/// are recognised. Zero before the first command.
pub fn request_time(view: &impl View) -> Result<Timestamp, Fault> {
    Ok(totals(view)?.request_time)
}

/// Returns the stamp of the last command, which is what the leader's clock said then. Zero before the
/// first command.
pub fn last_stamp(view: &impl View) -> Result<Timestamp, Fault> {
    Ok(totals(view)?.stamped)
}

fn totals(view: &impl View) -> Result<Totals, Fault> {
    Ok(view.read(&key::Watermarks {})?.unwrap_or_default())
}

/// Returns request time after a command with this `stamp`. It follows the stamps rather than log
/// time, so it keeps advancing while log time is stalled because the clocks were set back.
pub(crate) fn next_request_time(totals: &Totals, stamp: Timestamp) -> Timestamp {
    let passed = stamp.0.saturating_sub(totals.stamped.0);
    Timestamp(totals.request_time.0 + passed.min(REQUEST_STEP_MS_MAX))
}

impl AdvanceClock {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        // The leap is counted from the last stamp, which is what the clocks said then. Log time may
        // be ahead of the clocks after an earlier wrong leap, and two such leaps must not add up.
        let leap = self.to.0.saturating_sub(tx.totals.stamped.0);
        if leap > JUMP_MS_MAX && !self.is_ordered {
            return Err(Rejection::LeapTooLong.into());
        }

        tx.now = tx.now.max(self.to);
        Ok(Reply::Done)
    }
}
