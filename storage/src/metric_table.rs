//! This crate's metrics: type, name, unit and description. The descriptions appear in `/metrics` and in
//! `docs/reference/metrics.md`.
use metrics::{Unit, counter, describe_counter, describe_gauge, describe_histogram};

/// Registers the metrics' descriptions, and initializes the counters to zero.
pub fn describe() {
    describe_counter!(
        "yin_log_syncs_total",
        Unit::Count,
        "Syncs of the Raft log to disk. All pending writes share one sync"
    );
    describe_histogram!(
        "yin_log_sync_seconds",
        Unit::Seconds,
        "Time to write and sync new log entries. It is part of every write's latency, so a slow \
         disk shows here first"
    );
    describe_gauge!(
        "yin_log_bytes",
        Unit::Bytes,
        "Size of the Raft log's files. It decreases when old entries are purged after a snapshot"
    );
    describe_counter!(
        "yin_blob_requests_total",
        Unit::Count,
        "Requests to the S3 bucket, by operation and outcome: failed and not_sent (circuit \
         breaker open) mean that it is unavailable; many refused requests mean that its address, \
         name or keys are wrong"
    );
    describe_histogram!(
        "yin_blob_request_seconds",
        Unit::Seconds,
        "Latency of requests to the S3 bucket, by operation. For a put, it includes the time to \
         send the data"
    );
    describe_breakers();
    describe_state();
    begin();
}

/// Prometheus does not see the first events of a counter that appears with them.
fn begin() {
    for operation in ["get", "put", "delete", "list"] {
        for outcome in ["responded", "refused", "failed", "not_sent"] {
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
        "State of the circuit breakers for the bucket and the leader, by breaker: 0 closed, 1 \
         half-open (one trial request), 2 open (requests fail immediately)"
    );
    describe_counter!(
        "yin_breaker_changes_total",
        Unit::Count,
        "State changes of the circuit breakers, by breaker and new state (label to). A steady \
         increase means that the bucket or the leader is often too slow"
    );
}

fn describe_state() {
    describe_counter!(
        "yin_state_cache_hits_total",
        Unit::Count,
        "Hits in the cache of values and lists"
    );
    describe_counter!(
        "yin_state_cache_misses_total",
        Unit::Count,
        "Misses in the cache of values and lists"
    );
    describe_gauge!(
        "yin_state_cache_bytes",
        Unit::Bytes,
        "Memory used by the cache of values and lists"
    );
    describe_gauge!(
        "yin_state_write_buffer_bytes",
        Unit::Bytes,
        "Size of the changes not yet flushed to RocksDB. Far above 128 MiB, or a tenth of a small memory budget, flushes are failing; \
         see the log for the cause"
    );
    describe_gauge!(
        "yin_state_level_0_files",
        Unit::Count,
        "RocksDB level 0 files awaiting compaction. Near 32, the disk is too slow for the write \
         load"
    );
    describe_gauge!(
        "yin_state_block_cache_bytes",
        Unit::Bytes,
        "Memory used by RocksDB's block cache"
    );
    describe_gauge!(
        "yin_state_live_bytes",
        Unit::Bytes,
        "Estimated size of the live data, excluding deleted and overwritten values"
    );
    describe_gauge!(
        "yin_state_file_bytes",
        Unit::Bytes,
        "Size of RocksDB's files. If it stays far above the size of the live data, compaction is \
         not keeping up"
    );
    describe_gauge!(
        "yin_state_compaction_bytes",
        Unit::Bytes,
        "Estimated bytes awaiting compaction in RocksDB. A steady increase means that the disk \
         is too slow for the write load"
    );
    describe_gauge!(
        "yin_state_snapshots",
        Unit::Count,
        "RocksDB snapshots held for reads and copies. A snapshot that is never released keeps \
         old values on disk"
    );
}
