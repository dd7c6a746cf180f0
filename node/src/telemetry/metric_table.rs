//! Describes this crate's metrics, and registers those of all crates. The descriptions appear in `/metrics`
//! and `docs/reference/metrics.md`.
use metrics::{Unit, counter, describe_counter, describe_gauge, gauge};

use crate::telemetry::process_metrics;

/// Describes all metrics of a node to the recorder, and lets the counters begin at zero. Prometheus does not
/// see the first events of a counter that appears with them.
pub(crate) fn describe_all() {
    api::metric_table::describe();
    api_video::metric_table::describe();
    yin_backup::metric_table::describe();
    describe();
    raft::metric_table::describe();
    transport::metric_table::describe();
    storage::metric_table::describe();
}

fn describe() {
    describe_gauge!(
        "yin_ready",
        Unit::Count,
        "1 if this node is ready for clients; 0 while it is starting, draining, lagging or without a \
         quorum. /readyz on the admin port gives the reason. Updated every 5 s"
    );
    describe_gauge!(
        "yin_staleness_seconds",
        Unit::Seconds,
        "Upper bound on the age of this node's state. It reaches 5 s on an idle node, and keeps growing \
         on one that is cut off. NaN until the node has caught up after its start"
    );
    describe_gauge!(
        "yin_build_info",
        Unit::Count,
        "Always 1. The label version is the yin version"
    );
    describe_gauge!(
        "yin_node_info",
        Unit::Count,
        "Always 1. The label node is this node's id, which other nodes use in their peer labels"
    );
    describe_gauge!(
        "yin_http_in_flight",
        Unit::Count,
        "Requests in progress, including downloads and long polls. A steady rise indicates overload"
    );
    describe_feeds();
    describe_cluster();
    describe_webhooks();
    describe_machine();
    counter!("yin_leader_moves_total").absolute(0);
    counter!("yin_log_lines_lost_total", "output" => "stderr").absolute(0);
    counter!("yin_log_lines_lost_total", "output" => "disk").absolute(0);
    counter!("yin_traces_sent_total").absolute(0);
    for reason in ["collector", "queue"] {
        counter!("yin_traces_lost_total", "reason" => reason).absolute(0);
    }
    gauge!("yin_ready").set(0.0);
    gauge!("yin_build_info", "version" => env!("CARGO_PKG_VERSION")).set(1.0);
    process_metrics::begin();
}

fn describe_feeds() {
    describe_counter!(
        "yin_feeds_total",
        Unit::Count,
        "Feed requests by the client's country, region and city. Each node labels its first 100 locations, \
         and counts the rest as country other. Without a city database, the country is unknown"
    );
    for country in ["unknown", "other"] {
        counter!("yin_feeds_total", "country" => country, "region" => "", "city" => "").absolute(0);
    }
}

fn describe_cluster() {
    describe_gauge!(
        "yin_cluster_members",
        Unit::Count,
        "Cluster members as seen by this node, by state: alive or dead"
    );
    describe_gauge!(
        "yin_cluster_voters_alive",
        Unit::Count,
        "Voters that this node considers alive. Writes need a majority of all voters"
    );
    describe_gauge!(
        "yin_peer_round_trip_seconds",
        Unit::Seconds,
        "Round-trip time to another node (label peer); NaN while that node is dead"
    );
    describe_gauge!(
        "yin_peer_is_fellow_voter",
        Unit::Count,
        "1 if both this node and the peer are voters, otherwise 0. Round-trip times between voters affect \
         write latency"
    );
    describe_gauge!(
        "yin_settings_revision",
        Unit::Count,
        "Revision of the cluster settings that this node has applied. It should be the same on all nodes"
    );
    describe_gauge!(
        "yin_erasure_warnings",
        Unit::Count,
        "Warnings in yin status that deleted data may outlast the erasure deadline; the same on all nodes"
    );
    describe_counter!(
        "yin_leader_moves_total",
        Unit::Count,
        "Leadership transfers from this node to the zone that receives most writes. A steady rise means \
         that the write load keeps shifting between zones"
    );
    describe_counter!(
        "yin_traces_sent_total",
        Unit::Count,
        "Traces accepted by the collector (trace.endpoint)"
    );
    describe_counter!(
        "yin_traces_lost_total",
        Unit::Count,
        "Traces that were not exported, by the label reason: collector (the export failed) or queue (the \
         queue was full). Requests are not affected"
    );
    describe_gauge!(
        "yin_certificate_expires_seconds",
        Unit::Seconds,
        "Unix time at which this node's certificate expires. It is renewed after 30 of its 90 days. If \
         fewer than 50 days remain, renewal is failing, and yin jobs gives the reason"
    );
}

fn describe_webhooks() {
    describe_gauge!(
        "yin_webhook_events",
        Unit::Count,
        "Undelivered events of the cluster, by hook (moderation or cdn)"
    );
    describe_gauge!(
        "yin_webhook_event_age_seconds",
        Unit::Seconds,
        "Age of the cluster's oldest undelivered event, by hook"
    );
    describe_counter!(
        "yin_webhook_events_dropped_total",
        Unit::Count,
        "Events that the cluster lost because a queue was full, by hook"
    );
    for hook in model::moderation::outbox::Hook::ALL.map(model::moderation::outbox::Hook::name) {
        counter!("yin_webhook_events_dropped_total", "hook" => hook).absolute(0);
    }
}

fn describe_machine() {
    describe_gauge!(
        "yin_bucket_usable",
        Unit::Count,
        "0 while this node cannot store or fetch videos: yin status says which setting to change"
    );
    describe_gauge!(
        "yin_disk_free_bytes",
        Unit::Bytes,
        "Free space on the disk of the data directory"
    );
    describe_gauge!(
        "yin_disk_reserve_bytes",
        Unit::Bytes,
        "Free space below which the node rejects writes (storage.disk_reserve_bytes)"
    );
    describe_counter!(
        "yin_node_failures_total",
        Unit::Count,
        "Unclean exits of this node: errors, crashes and kills. The count persists across restarts; see \
         yin logs for the reason"
    );
    describe_counter!(
        "yin_log_lines_lost_total",
        Unit::Count,
        "Dropped log lines, by output: stderr if nothing reads standard error, disk if the disk is full or slow"
    );
    describe_counter!(
        "process_cpu_seconds_total",
        Unit::Seconds,
        "CPU time of this process, in whole seconds"
    );
    describe_gauge!(
        "process_start_time_seconds",
        Unit::Seconds,
        "Unix time at which this process started: each change is a restart"
    );
    describe_gauge!(
        "process_resident_memory_bytes",
        Unit::Bytes,
        "Resident memory of this process"
    );
    describe_gauge!(
        "process_virtual_memory_bytes",
        Unit::Bytes,
        "Virtual memory size of this process"
    );
    describe_gauge!("process_threads", Unit::Count, "Threads of this process");
    describe_gauge!(
        "process_open_fds",
        Unit::Count,
        "Open file descriptors of this process"
    );
    describe_gauge!(
        "process_max_fds",
        Unit::Count,
        "Maximum number of open file descriptors"
    );
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use expect_test::expect_file;
    use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString};

    use super::*;

    const HEAD: &str = "\
# Metrics

<!-- Generated from each crate's metric_table.rs by `make reference`. Do not edit. -->

Each node exports these metrics at `/metrics` on its [admin port](../guides/monitoring.md). A histogram consists of series with the suffixes `_bucket`, `_sum` and `_count`.

| metric | kind | unit | meaning |
|---|---|---|---|
";

    /// Prints each description as a row of Markdown.
    #[derive(Default)]
    struct Printer(RefCell<Vec<String>>);

    impl Printer {
        fn print(&self, kind: &str, name: &KeyName, unit: Option<Unit>, meaning: &str) {
            let name = name.as_str();
            let unit = unit.expect("each row has a unit").as_str();
            let row = format!("| `{name}` | {kind} | {unit} | {meaning} |\n");
            self.0.borrow_mut().push(row);
        }
    }

    impl Recorder for Printer {
        fn describe_counter(&self, name: KeyName, unit: Option<Unit>, meaning: SharedString) {
            self.print("counter", &name, unit, &meaning);
        }

        fn describe_gauge(&self, name: KeyName, unit: Option<Unit>, meaning: SharedString) {
            self.print("gauge", &name, unit, &meaning);
        }

        fn describe_histogram(&self, name: KeyName, unit: Option<Unit>, meaning: SharedString) {
            self.print("histogram", &name, unit, &meaning);
        }

        fn register_counter(&self, _: &Key, _: &Metadata<'_>) -> Counter {
            Counter::noop()
        }

        fn register_gauge(&self, _: &Key, _: &Metadata<'_>) -> Gauge {
            Gauge::noop()
        }

        fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
            Histogram::noop()
        }
    }

    /// `UPDATE_EXPECT=1` rewrites the page.
    #[test]
    fn the_reference_page_is_current() {
        let printer = Printer::default();
        metrics::with_local_recorder(&printer, describe_all);
        let rows = printer.0.into_inner().concat();
        expect_file!["../../../docs/reference/metrics.md"].assert_eq(&format!("{HEAD}{rows}"));
    }
}
