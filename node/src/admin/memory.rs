//! Measures this node's memory for `yin status`.
use std::cmp::Reverse;

use anyhow::Result;
use api_common::limits::rejections::NODE_FULL;

use crate::admin::context::{AdminContext, AdminState};
use crate::admin::protocol::{MemoryStatus, MemoryUser};
use crate::config::memory_limit;

/// Returns `None` if the kernel or RocksDB does not report its figure.
pub(crate) fn status(admin: &AdminContext) -> Option<MemoryStatus> {
    let log = |error: &anyhow::Error| tracing::debug!(%error, "cannot measure the memory");
    measure(admin).inspect_err(log).ok()
}

/// Warns if this node uses more than its budget, or has recently lacked room for viewers or sessions.
pub(crate) fn warnings(state: &AdminState, admin: &AdminContext) -> Vec<String> {
    let mut warnings = Vec::from_iter(status(admin).as_ref().and_then(warning_of_budget));
    if state.rejections().is_some_and(|it| it.has_any(NODE_FULL)) {
        warnings.push(
            "this node was full, and has rejected new viewers in the last 20 minutes: add a node, or raise \
             `memory_bytes`, the open file limit or `api.connections_max`, whichever it has reached"
                .to_owned(),
        );
    }
    if admin.replica.lacks_room_for_sessions() {
        warnings.push(format!(
            "this node has room for {} sessions, and more were in use in the last 20 minutes, so reads had to wait \
             for the leader: add memory and raise `memory_bytes`",
            admin.budget.sessions
        ));
    }
    warnings
}

fn warning_of_budget(memory: &MemoryStatus) -> Option<String> {
    (memory.used_bytes > memory.budget_bytes).then(|| {
        format!(
            "this node uses {} MiB, more than its memory budget of {} MiB, and accepts few viewers: add memory \
             and raise `memory_bytes`, or restart it",
            memory.used_bytes >> 20,
            memory.budget_bytes >> 20
        )
    })
}

fn measure(admin: &AdminContext) -> Result<MemoryStatus> {
    let used_bytes = memory_limit::used()? as u64;
    let state = admin.scrub.source.stores.state.memory_usage()?;
    let user = |name: &str, bytes| MemoryUser {
        name: name.to_owned(),
        bytes,
    };
    let mut users = vec![
        user("value cache", state.value_cache_bytes),
        user("block cache", state.block_cache_bytes),
        user("memtables", state.memtables_bytes),
    ];
    let rest = used_bytes.saturating_sub(users.iter().map(|it| it.bytes).sum());
    users.push(user("indexes, connections and other", rest));
    let children_bytes = media::children_bytes();
    users.push(user("ffmpeg and other child processes", children_bytes));
    users.sort_by_key(|it| Reverse(it.bytes));
    let budget = &admin.budget;
    Ok(MemoryStatus {
        budget_bytes: budget.bytes as u64,
        used_bytes: used_bytes + children_bytes,
        users,
        hashes_max: budget.hashes,
        media_jobs_max: budget.media_jobs,
        searched_max: budget.api.indexes.searched(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exceeding_the_budget_is_a_warning() {
        let using = |mib: u64| MemoryStatus {
            budget_bytes: 256 << 20,
            used_bytes: mib << 20,
            users: Vec::new(),
            hashes_max: 1,
            media_jobs_max: 0,
            searched_max: 1,
        };
        assert_eq!(warning_of_budget(&using(256)), None);
        let warning = warning_of_budget(&using(376)).unwrap();
        assert!(warning.contains("uses 376 MiB"), "{warning}");
    }
}
