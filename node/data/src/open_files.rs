//! Divides the file descriptor limit between storage and client connections, so that idle clients cannot
//! exhaust the descriptors that the log and the state need.
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// No node needs more than this.
const LIMIT_MAX: u64 = 1 << 20;
/// Reserved for the log, sockets to other nodes, running snapshots, and files of RocksDB other than tables.
const RESERVE: u64 = 96;
/// A request may need one more file than its connection: a connection to the bucket, or an upload's spool
/// file.
const FILES_PER_CONNECTION: u64 = 2;
/// The most that the media cache gets.
const MEDIA_MAX: u64 = 1_024;
/// Maximum number of client connections, even if more files are available. Each open app holds one.
const CONNECTIONS_MAX: u64 = 30_000;
/// With fewer connections than this, the log warns the operator.
const CONNECTIONS_FEW: usize = 1_000;
/// With fewer, the node could not even serve health checks.
const CONNECTIONS_MIN: u64 = 8;

/// How the open files of this process are shared out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenFiles {
    /// The limit of the system.
    pub(crate) limit: u64,
    /// Tables that the state keeps open.
    pub(crate) state: u32,
    /// Slices that the media cache keeps open, and its connections for fetching ahead.
    pub media: usize,
    /// Client connections at the same time.
    pub connections: usize,
}

impl OpenFiles {
    /// Raises the soft limit as far as possible, and shares out the files. `operators` is the number of connections
    /// to reserve for the ports of operators.
    pub fn claim(operators: u64) -> Self {
        let files = Self::share(raise(), operators);
        let Self {
            limit,
            state,
            connections,
            ..
        } = files;
        if files.connections < CONNECTIONS_FEW {
            tracing::warn!(
                limit,
                state,
                connections,
                "the open file limit is low: clients beyond `connections` must wait; raise the hard limit \
                 (`ulimit -Hn`, `LimitNOFILE=`) to {}",
                enough()
            );
        } else {
            tracing::info!(limit, state, connections, "open files");
        }
        files
    }

    fn share(limit: u64, operators: u64) -> Self {
        let most = u64::from(storage::state::options::Options::default().open_files_max);
        let state = most.min(limit / 4);
        let left = limit.saturating_sub(state + RESERVE + operators);
        let media = MEDIA_MAX.min(left / 16);
        let left = (left - media) / FILES_PER_CONNECTION;
        Self {
            limit,
            state: u32::try_from(state).unwrap_or(u32::MAX),
            media: usize::try_from(media).unwrap_or(usize::MAX),
            connections: usize::try_from(left.clamp(CONNECTIONS_MIN, CONNECTIONS_MAX))
                .unwrap_or(usize::MAX),
        }
    }
}

/// Returns a limit that is enough for all connections.
fn enough() -> u64 {
    let state = u64::from(storage::state::options::Options::default().open_files_max);
    (state + RESERVE + MEDIA_MAX + FILES_PER_CONNECTION * CONNECTIONS_MAX).next_power_of_two()
}

/// Raises the limit and returns the new one.
fn raise() -> u64 {
    let old = getrlimit(Resource::Nofile);
    let hard = old.maximum.unwrap_or(u64::MAX).min(LIMIT_MAX);
    let soft = old.current.unwrap_or(u64::MAX).min(LIMIT_MAX);
    if soft >= hard {
        return soft;
    }
    let raised = Rlimit {
        current: Some(hard),
        maximum: old.maximum,
    };
    match setrlimit(Resource::Nofile, raised) {
        Ok(()) => hard,
        Err(error) => {
            tracing::warn!(%error, soft, hard, "could not raise the open file limit");
            soft
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_never_get_the_files_that_the_node_needs() {
        for limit in [160, 200, 256, 1_024, 4_096, 65_536, LIMIT_MAX] {
            let operators = if limit >= 200 { 16 } else { 0 };
            let files = OpenFiles::share(limit, operators);
            let taken = files.connections as u64 * FILES_PER_CONNECTION + u64::from(files.state);
            let taken = taken + files.media as u64;
            assert!(taken + RESERVE + operators <= limit, "{files:?}");
        }
    }

    #[test]
    fn enough_is_enough() {
        let connections = |limit| OpenFiles::share(limit, 0).connections as u64;
        assert_eq!(connections(enough()), CONNECTIONS_MAX);
        assert!(connections(enough() / 2) < CONNECTIONS_MAX);
    }
}
