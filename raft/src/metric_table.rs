//! This crate's metrics: type, name, unit and description. The descriptions appear in `/metrics` and in
//! `docs/reference/metrics.md`.
use metrics::{Unit, counter, describe_counter, describe_gauge, describe_histogram};

/// Registers the metrics' descriptions, and initializes the counters to zero.
pub fn describe() {
    describe_leadership();
    describe_writes();
    describe_grey_failures();
    describe_counter!(
        "yin_raft_barrier_rounds_total",
        Unit::Count,
        "Read index rounds, which ensure that reads on this node see the latest writes. All \
         pending reads share one round"
    );
    describe_counter!(
        "yin_raft_session_rounds_total",
        Unit::Count,
        "Session lease requests to the leader, sent when a client first reads on this node or \
         returns from another node. Clients that stay on this node cause none"
    );
    describe_counter!(
        "yin_raft_session_misses_total",
        Unit::Count,
        "A lower bound of the reads that queried the leader because this node had no room for their \
         sessions. If it keeps rising, raise `memory_bytes`"
    );
    describe_counter!(
        "yin_raft_session_revocations_total",
        Unit::Count,
        "Session lease revocations that this leader sent to other nodes because clients moved \
         away from them, or to evict idle sessions"
    );
    describe_counter!(
        "yin_raft_lease_renewals_total",
        Unit::Count,
        "Background requests to the leader that renew this node's lease and bound the staleness \
         of its reads. A few per second are normal while clients read on this node"
    );
    describe_counter!(
        "yin_raft_snapshots_built_total",
        Unit::Count,
        "Snapshots that this node built, to compact its log or to bring another node up to date"
    );
    describe_counter!(
        "yin_raft_snapshots_installed_total",
        Unit::Count,
        "Snapshots that this node received because the entries it needed had been purged from \
         the log. A steady increase means that the node cannot keep up"
    );
    describe_counter!(
        "yin_raft_snapshot_failures_total",
        Unit::Count,
        "Failed attempts to build or install a snapshot; they are retried. A steady increase \
         often means a full or failing disk; see the log for the cause"
    );
    describe_counter!(
        "yin_raft_deaths_total",
        Unit::Count,
        "Restarts of this node's replica after an error; see the log for the cause"
    );
    describe_gauge!(
        "yin_clock_offset_seconds",
        Unit::Seconds,
        "Offset of this node's clock from the majority's; positive if it is ahead. Correct the \
         clock if the offset exceeds 5 s in either direction"
    );
    describe_gauge!(
        "yin_clocks_ahead_of_log_time_seconds",
        Unit::Seconds,
        "Offset of the majority's clocks from cluster time; positive if they are ahead. Run yin \
         clock if the offset exceeds 3600 s in either direction"
    );
    begin();
}

fn describe_leadership() {
    describe_gauge!(
        "yin_raft_is_leader",
        Unit::Count,
        "1 on the leader, 0 on all other nodes"
    );
    describe_gauge!(
        "yin_raft_has_leader",
        Unit::Count,
        "1 while this node is the leader or is in contact with one. At 0, its clients cannot \
         write"
    );
    describe_gauge!(
        "yin_raft_term",
        Unit::Count,
        "The current Raft term, which increases with each election"
    );
    describe_counter!(
        "yin_raft_leader_changes_total",
        Unit::Count,
        "Changes of leader or term that this node has observed. Frequent changes indicate a slow \
         network or disk"
    );
    describe_gauge!(
        "yin_raft_committed_index",
        Unit::Count,
        "Index of the last log entry that this node knows to be committed"
    );
    describe_gauge!(
        "yin_raft_applied_index",
        Unit::Count,
        "Index of the last log entry that this node has applied, which is the state that its \
         clients read"
    );
    describe_gauge!(
        "yin_raft_follower_lag_entries",
        Unit::Count,
        "Replication lag in log entries, by node id (label node). Only the leader reports it; \
         other nodes report NaN"
    );
    describe_gauge!(
        "yin_raft_voters",
        Unit::Count,
        "Number of voters. A write needs a majority of them"
    );
}

fn describe_writes() {
    describe_counter!(
        "yin_raft_writes_rejected_total",
        Unit::Count,
        "Rejected writes, by reason (label reason): disk means that this node is low on disk space; \
         concurrency (the concurrency limit) and queue mean that the cluster is overloaded"
    );
    describe_gauge!(
        "yin_raft_writes_in_flight",
        Unit::Count,
        "Writes from this node's clients that are in progress"
    );
    describe_gauge!(
        "yin_raft_writes_waiting",
        Unit::Count,
        "Writes queued on the leader for the next log entry"
    );
    describe_histogram!(
        "yin_raft_write_wait_seconds",
        Unit::Seconds,
        "Time that the first write of each log entry was queued on the leader. An increase means \
         that the cluster receives more writes than it can handle"
    );
    describe_histogram!(
        "yin_raft_entry_commands",
        Unit::Count,
        "Writes per log entry, measured on the leader. It increases with load"
    );
    describe_histogram!(
        "yin_raft_commit_seconds",
        Unit::Seconds,
        "Time from the proposal of a log entry until it is committed and applied on the leader. \
         It is part of every write's latency"
    );
    describe_counter!(
        "yin_raft_proposals_failed_total",
        Unit::Count,
        "Log entries whose commit the leader did not observe because it lost leadership. Their \
         writes are retried"
    );
}

fn describe_grey_failures() {
    describe_counter!(
        "yin_raft_slow_leaders_total",
        Unit::Count,
        "Elections that this node began because the leader was much slower than the other voters"
    );
    describe_gauge!(
        "yin_disk_oldest_operation_seconds",
        Unit::Seconds,
        "Age of the oldest unfinished operation on the data disk. From 5 s on, the node is not \
         ready, and rejects writes and uploads"
    );
}

/// Prometheus does not see the first events of a counter that appears with them.
fn begin() {
    for reason in ["disk", "concurrency", "queue"] {
        counter!("yin_raft_writes_rejected_total", "reason" => reason).absolute(0);
    }
    counter!("yin_raft_barrier_rounds_total").absolute(0);
    counter!("yin_raft_deaths_total").absolute(0);
    counter!("yin_raft_leader_changes_total").absolute(0);
    counter!("yin_raft_lease_renewals_total").absolute(0);
    counter!("yin_raft_proposals_failed_total").absolute(0);
    counter!("yin_raft_session_misses_total").absolute(0);
    counter!("yin_raft_session_revocations_total").absolute(0);
    counter!("yin_raft_session_rounds_total").absolute(0);
    counter!("yin_raft_slow_leaders_total").absolute(0);
    counter!("yin_raft_snapshot_failures_total").absolute(0);
    counter!("yin_raft_snapshots_built_total").absolute(0);
    counter!("yin_raft_snapshots_installed_total").absolute(0);
}
