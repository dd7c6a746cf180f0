//! The table of this crate's metrics: kind, name, unit and meaning. `/metrics` and
//! `docs/reference/metrics.md` print the meaning.
use metrics::{Unit, counter, describe_counter, describe_gauge, describe_histogram};

/// Describes the metrics to the recorder, and lets the counters begin at zero.
pub fn describe() {
    describe_leadership();
    describe_writes();
    describe_counter!(
        "yin_raft_barrier_rounds_total",
        Unit::Count,
        "Rounds in which this node made sure that reads see the latest writes: all reads that \
         wait share one round"
    );
    describe_counter!(
        "yin_raft_session_rounds_total",
        Unit::Count,
        "Questions of this node to the leader because clients sent their first read here, or came \
         back from another node: reads of clients that stay cause none"
    );
    describe_counter!(
        "yin_raft_session_revocations_total",
        Unit::Count,
        "Requests of this leader to other nodes because clients moved away from them"
    );
    describe_counter!(
        "yin_raft_lease_renewals_total",
        Unit::Count,
        "Questions of this node to the leader in the background, a few per second while clients \
         read here: they renew its lease, and tell how old its answers can be"
    );
    describe_counter!(
        "yin_raft_snapshots_built_total",
        Unit::Count,
        "Snapshots that this node built, to shorten its log or to bring another node up to date"
    );
    describe_counter!(
        "yin_raft_snapshots_installed_total",
        Unit::Count,
        "Snapshots that this node got because the log no longer had what it missed: a steady rise \
         means that it is too slow"
    );
    describe_counter!(
        "yin_raft_snapshot_failures_total",
        Unit::Count,
        "Failed attempts to build or install a snapshot, which are repeated: a steady rise often \
         means a full or broken disk, and the log says why"
    );
    describe_counter!(
        "yin_raft_deaths_total",
        Unit::Count,
        "Times that this node's replica stopped after an error and was started again: the log \
         says why"
    );
    describe_gauge!(
        "yin_clock_offset_seconds",
        Unit::Seconds,
        "How far this node's clock is ahead of the majority's, below zero if it is behind: beyond \
         5 s either way, set it right"
    );
    describe_gauge!(
        "yin_clocks_ahead_of_log_time_seconds",
        Unit::Seconds,
        "How far the clocks of a majority are ahead of the cluster's own time, below zero if they \
         are behind: beyond 3600 s either way, run yin clock"
    );
    begin();
}

fn describe_leadership() {
    describe_gauge!(
        "yin_raft_is_leader",
        Unit::Count,
        "1 at the leader, 0 at the others"
    );
    describe_gauge!(
        "yin_raft_has_leader",
        Unit::Count,
        "1 while this node leads or hears from a leader: at 0, its clients cannot write"
    );
    describe_gauge!(
        "yin_raft_term",
        Unit::Count,
        "Raft's term: it rises with each election"
    );
    describe_counter!(
        "yin_raft_leader_changes_total",
        Unit::Count,
        "Times that this node saw another leader, or another term of the same one: many mean that \
         the network or a disk is slow"
    );
    describe_gauge!(
        "yin_raft_committed_index",
        Unit::Count,
        "Index of the last log entry that this node knows to be committed"
    );
    describe_gauge!(
        "yin_raft_applied_index",
        Unit::Count,
        "Index of the last log entry that this node has applied: clients read this state here"
    );
    describe_gauge!(
        "yin_raft_follower_lag_entries",
        Unit::Count,
        "Log entries that another node does not have yet, by its number (label node): only the \
         leader knows, and the others show NaN"
    );
    describe_gauge!(
        "yin_raft_voters",
        Unit::Count,
        "Members with a vote: writes need a majority of them"
    );
}

fn describe_writes() {
    describe_counter!(
        "yin_raft_writes_refused_total",
        Unit::Count,
        "Writes refused, by reason (label why): disk means that this node needs free space, places \
         and queue mean more writes than the cluster can handle"
    );
    describe_gauge!(
        "yin_raft_writes_in_flight",
        Unit::Count,
        "Writes of this node's clients that are not done yet"
    );
    describe_gauge!(
        "yin_raft_writes_waiting",
        Unit::Count,
        "Writes that wait at the leader for the next log entry"
    );
    describe_histogram!(
        "yin_raft_write_wait_seconds",
        Unit::Seconds,
        "How long the first write of each log entry waited at the leader: a rise means that the \
         cluster gets more writes than it can handle"
    );
    describe_histogram!(
        "yin_raft_entry_commands",
        Unit::Count,
        "Writes that share one log entry, counted at the leader: it rises with the load"
    );
    describe_histogram!(
        "yin_raft_commit_seconds",
        Unit::Seconds,
        "Time from the proposal of a log entry until a majority has it and the leader has applied \
         it: each write waits for this"
    );
    describe_counter!(
        "yin_raft_proposals_failed_total",
        Unit::Count,
        "Log entries that the leader proposed and did not see committed, because it lost the \
         leadership: their writes are sent again"
    );
}

/// Prometheus does not see the first events of a counter that appears with them.
fn begin() {
    for why in ["disk", "places", "queue"] {
        counter!("yin_raft_writes_refused_total", "why" => why).absolute(0);
    }
    counter!("yin_raft_barrier_rounds_total").absolute(0);
    counter!("yin_raft_deaths_total").absolute(0);
    counter!("yin_raft_leader_changes_total").absolute(0);
    counter!("yin_raft_lease_renewals_total").absolute(0);
    counter!("yin_raft_proposals_failed_total").absolute(0);
    counter!("yin_raft_session_revocations_total").absolute(0);
    counter!("yin_raft_session_rounds_total").absolute(0);
    counter!("yin_raft_snapshot_failures_total").absolute(0);
    counter!("yin_raft_snapshots_built_total").absolute(0);
    counter!("yin_raft_snapshots_installed_total").absolute(0);
}
