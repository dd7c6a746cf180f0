//! The thresholds of this node's circuit breakers. They exist only as cluster settings.
use serde::{Deserialize, Serialize};
use storage::breaker::BreakerRules;

/// One field for each breaker, as the settings name them: `breaker.bucket.slow_ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BreakerOptions {
    /// Requests to the bucket.
    pub(crate) bucket: BreakerRules,
    /// Client requests for which this node contacts the leader.
    pub(crate) leader: BreakerRules,
}

impl Default for BreakerOptions {
    fn default() -> Self {
        Self {
            bucket: storage::blob::config::BREAKER_RULES,
            leader: raft::options::BREAKER_RULES,
        }
    }
}
