//! The rules of this node's circuit breakers. They are settings of the cluster only.
use serde::{Deserialize, Serialize};
use storage::breaker::BreakerRules;

/// One field for each breaker, as the settings name them: `breaker.bucket.slow_ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BreakerOptions {
    /// Requests to the bucket.
    pub(crate) bucket: BreakerRules,
    /// Requests of clients for which this node asks the leader.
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
