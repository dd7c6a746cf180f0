//! Measures this node's memory for `yin status`.
use std::cmp::Reverse;

use anyhow::{Context, Result};

use crate::admin::context::AdminContext;
use crate::admin::protocol::{MemoryStatus, MemoryUser};
use crate::config::memory_limit::number_after;

/// Returns `None` if the kernel or RocksDB does not report its figure.
pub(crate) fn status(admin: &AdminContext) -> Option<MemoryStatus> {
    let log = |error: &anyhow::Error| tracing::debug!(%error, "cannot measure the memory");
    measure(admin).inspect_err(log).ok()
}

fn measure(admin: &AdminContext) -> Result<MemoryStatus> {
    let process = std::fs::read_to_string("/proc/self/status")?;
    let used_kib = number_after(&process, "RssAnon:").context("the kernel reports no RssAnon")?;
    let used_bytes = (used_kib as u64) << 10;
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
    users.push(user("indexes and other", rest));
    users.sort_by_key(|it| Reverse(it.bytes));
    let budget = &admin.budget;
    Ok(MemoryStatus {
        budget_bytes: budget.bytes as u64,
        used_bytes,
        users,
        hashes_max: budget.hashes,
        media_jobs_max: budget.media_jobs,
        searched_max: budget.api.indexes.searched(),
    })
}
