//! The table of this crate's metrics: kind, name, unit and meaning. `/metrics` and
//! `docs/reference/metrics.md` print the meaning.
use metrics::{Unit, counter, describe_counter, describe_gauge, describe_histogram};

/// Describes the metrics to the recorder, and lets the counters begin at zero.
pub fn describe() {
    describe_counter!(
        "yin_log_syncs_total",
        Unit::Count,
        "Syncs of the Raft log to the disk: all writes that wait share one"
    );
    describe_histogram!(
        "yin_log_sync_seconds",
        Unit::Seconds,
        "Time to write and sync new log entries: each write of a client waits for it, so a slow \
         disk shows here first"
    );
    describe_gauge!(
        "yin_log_bytes",
        Unit::Bytes,
        "Size of the Raft log's files: it falls when a snapshot makes old entries unnecessary"
    );
    describe_counter!(
        "yin_blob_requests_total",
        Unit::Count,
        "Requests to the S3 bucket, by operation and outcome: failed and not_asked mean that it \
         does not answer, many refused ones that its address, name or keys are wrong"
    );
    describe_histogram!(
        "yin_blob_request_seconds",
        Unit::Seconds,
        "Time until the S3 bucket answered, with the time to send the bytes of a put, by operation"
    );
    describe_breakers();
    describe_state();
    begin();
}

/// Prometheus does not see the first events of a counter that appears with them.
fn begin() {
    for operation in ["get", "put", "delete", "list"] {
        for outcome in ["answered", "refused", "failed", "not_asked"] {
            counter!(
                "yin_blob_requests_total", "operation" => operation, "outcome" => outcome
            )
            .absolute(0);
        }
    }
    for breaker in ["bucket", "leader"] {
        for to in ["closed", "half-open", "open"] {
            counter!("yin_breaker_changes_total", "breaker" => breaker, "to" => to).absolute(0);
        }
    }
    counter!("yin_log_syncs_total").absolute(0);
}

fn describe_breakers() {
    describe_gauge!(
        "yin_breaker_state",
        Unit::Count,
        "State of the circuit breakers between this node and the bucket, and between its clients and the \
         leader, by breaker: 0 closed, 1 half-open (one request tries), 2 open (requests fail at once)"
    );
    describe_counter!(
        "yin_breaker_changes_total",
        Unit::Count,
        "Changes of the circuit breakers, by breaker and new state (label to): a steady rise means that the \
         bucket or the leader is often too slow"
    );
}

fn describe_state() {
    describe_counter!(
        "yin_state_cache_hits_total",
        Unit::Count,
        "Reads of a value or list that the cache answered"
    );
    describe_counter!(
        "yin_state_cache_misses_total",
        Unit::Count,
        "Reads of a value or list that the cache could not answer: they take longer"
    );
    describe_gauge!(
        "yin_state_cache_bytes",
        Unit::Bytes,
        "Memory in use by the cache of values and lists"
    );
    describe_gauge!(
        "yin_state_write_buffer_bytes",
        Unit::Bytes,
        "Changes in memory that RocksDB does not have yet: far above 128 MiB, the disk does not \
         take them, and the log says why"
    );
    describe_gauge!(
        "yin_state_level_0_files",
        Unit::Count,
        "New files of RocksDB that are not merged yet: near 32, the disk is too slow for the writes"
    );
    describe_gauge!(
        "yin_state_block_cache_bytes",
        Unit::Bytes,
        "Memory in use by RocksDB's cache of file blocks"
    );
    describe_gauge!(
        "yin_state_live_bytes",
        Unit::Bytes,
        "Estimated size of the stored data, without deleted and replaced values"
    );
    describe_gauge!(
        "yin_state_file_bytes",
        Unit::Bytes,
        "Size of RocksDB's files: if it stays far above the size of the stored data, they are not \
         merged fast enough"
    );
    describe_gauge!(
        "yin_state_compaction_bytes",
        Unit::Bytes,
        "Estimated bytes that RocksDB still has to merge: a steady rise means that the disk is \
         too slow for the writes"
    );
    describe_gauge!(
        "yin_state_snapshots",
        Unit::Count,
        "RocksDB snapshots that are held for reads and copies: a number that never falls keeps \
         old values on the disk"
    );
}
