//! Decides whether this node's feature level lets it serve, and records that level in the data directory.
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use jobs::{Job, Spec};
use model::engine::level;
use raft::replica::Replica;
use yin_data::directory::DataDirectory;

const STORE_EVERY: Duration = Duration::from_millis(500);
/// The obstacle of a node that has joined, and has no data yet.
pub(crate) const COPYING: &str =
    "this node is copying the cluster's data from a leader of this or the previous release";
const REMEDY: &str = "stop all nodes, replace the binary on each, and start them";

/// Returns why this node may not serve yet, and what to do; `None` if it may.
pub(crate) fn obstacle(replica: &Replica) -> Option<String> {
    // An unreadable state stops the replica, which has its own message.
    let found = replica.level().ok().filter(|it| *it < level::PREVIOUS)?;
    let old_builds = replica.survey().old_builds();
    let Some(node) = old_builds.first() else {
        if replica.status().applied_index == 0 {
            return Some(COPYING.to_owned());
        }
        return Some(format!(
            "this node's data is at feature level {found}, and it serves from level {} on. It continues by itself once \
             a majority of the voters runs and it has their log. If other nodes run an earlier release, {REMEDY}",
            level::PREVIOUS
        ));
    };
    Some(format!(
        "node {node} runs a release that cannot be upgraded node by node, so this node waits and serves no clients: \
         {REMEDY}"
    ))
}

/// Returns the job that stores each level above `stored`, so that an older build cannot start in `directory`. After a
/// crash, the state may be at a lower level than its log.
pub(crate) fn store_job(
    replica: Replica,
    directory: Arc<DataDirectory>,
    mut stored: u32,
) -> Box<dyn Job> {
    let mut update = move || {
        let level = replica.level()?;
        if level > stored {
            directory.change_identity(|identity| identity.level = level)?;
            stored = level;
        }
        Ok(())
    };
    let spec = Spec::every_node("store-feature-level").every(STORE_EVERY);
    spec.run(move || ready(update()))
}
