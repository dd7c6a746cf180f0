//! Warns when this node's clock or cluster time is wrong. Replication is unaffected, but certificates, the
//! bucket and users depend on correct time.
use model::id::NodeId;

use crate::core::Core;
use crate::members::member_survey::Survey;

/// The offset between log time and the clocks above which a warning is raised. Smaller offsets are
/// normal: a wrong clock may have moved log time by half an hour, and it advances only with
/// commands.
pub const LAG_MS_MAX: u64 = 60 * 60 * 1000;

/// What was reported last.
#[derive(Debug, Default)]
pub(crate) struct WrongClock {
    is_off: bool,
    is_log_off: bool,
}

impl WrongClock {
    /// Reports what changed since the last survey.
    pub(crate) fn report(&mut self, core: &Core, survey: &Survey) {
        // Too few voters responded, or the cluster is just being bootstrapped: nothing new is known.
        let Some(ahead_of_log_ms) = survey.ahead_of_log_ms else {
            return;
        };
        let me = NodeId(core.me());
        let off_ms = survey.members.get(&me).map_or(0, |it| it.off_ms);
        metrics::gauge!("yin_clock_offset_seconds").set(seconds(off_ms));
        metrics::gauge!("yin_clocks_ahead_of_log_time_seconds").set(seconds(ahead_of_log_ms));
        let is_off = off_ms.unsigned_abs() > core.options.timing.clock_skew_ms_max;
        if std::mem::replace(&mut self.is_off, is_off) != is_off {
            if is_off {
                tracing::warn!(
                    off_ms,
                    "this machine's clock is wrong: synchronise it (NTP)"
                );
            } else {
                tracing::info!(off_ms, "this machine's clock is correct again");
            }
        }
        let is_log_off =
            ahead_of_log_ms.unsigned_abs() > LAG_MS_MAX && core.leader().leader == Some(core.me());
        if std::mem::replace(&mut self.is_log_off, is_log_off) != is_log_off {
            if is_log_off {
                tracing::warn!(
                    ahead_of_log_ms,
                    "the clocks of a majority differ too much from cluster time. If this lasts, \
                     correct the clocks, or run `yin clock --accept` if they are correct"
                );
            } else {
                tracing::info!("cluster time agrees with the clocks again");
            }
        }
    }
}

#[expect(clippy::cast_precision_loss, reason = "a time for a graph")]
fn seconds(ms: i64) -> f64 {
    ms as f64 / 1_000.0
}
