//! Keeps a node apart from peers that run a build from before the previous release.
//!
//! Such a peer belongs to a cluster whose level is below [`level::PREVIOUS`]. Until this node has reached that level, it
//! neither votes for that peer, nor follows it, nor requests its vote. While one responds, this node does not stand for
//! election or raise the level. So the old nodes continue as if this one were down.
//!
//! An old node that was down during the raise stops at that entry, because it does not know the level. Its data stays
//! valid, and this build continues from there. It gets no snapshot, which would take it past that entry.
use std::sync::Arc;
use std::sync::atomic::Ordering;

use model::engine::level;
use model::id::NodeId;
use transport::network::{HandlerError, PeerId};

use crate::core::Core;
use crate::members::member_survey;
use crate::time::stamp::ClockReading;

/// Returns the lowest level at which a build that knows the levels up to `known` serves.
pub(crate) fn level_min(known: u32) -> u32 {
    known.min(level::PREVIOUS)
}

/// Returns whether this node has applied the log up to a level at which it serves.
pub(crate) fn is_upgraded(core: &Core) -> bool {
    if core.is_upgraded.load(Ordering::Relaxed) {
        return true;
    }
    let level_min = level_min(core.options.level);
    let is_upgraded = core.level().is_ok_and(|it| it >= level_min);
    core.is_upgraded.fetch_or(is_upgraded, Ordering::Relaxed);
    is_upgraded
}

/// Returns whether the upgrade waits for a member that still runs an old build.
pub(crate) fn block_upgrade(core: &Core) -> bool {
    !is_upgraded(core) && !core.survey.lock().old_builds().is_empty()
}

/// Checks that `peer` runs this release or the previous one.
///
/// # Errors
/// When it does not, or does not respond.
pub(crate) async fn check(core: &Core, peer: PeerId) -> Result<(), HandlerError> {
    let survey = Arc::clone(&core.survey.lock());
    let report = match survey.members.get(&NodeId(peer.0)) {
        Some(report) => Some(*report),
        None => member_survey::fetch_report(core, peer.0, ClockReading::now(&*core.clock)).await,
    };
    match report {
        Some(report) if report.level >= level_min(core.options.level) => Ok(()),
        Some(_) => Err(HandlerError(format!(
            "node {peer} runs a release that cannot be upgraded node by node: stop all nodes, replace the binary, and \
             start them"
        ))),
        None => Err(HandlerError(format!(
            "node {peer} did not say which release it runs"
        ))),
    }
}
