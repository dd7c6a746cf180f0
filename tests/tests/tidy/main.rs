//! Checks the repository's rules: allowed dependencies ([`architecture`]), requirements for every file ([`files`]),
//! descriptions of metrics ([`metrics`]), the metrics that dashboards and alerts use ([`monitoring`]), the fields of
//! log events ([`events`]), links in Markdown ([`links`]), that every mutant patch still applies ([`mutants`]), and the
//! compressions of RocksDB ([`bundled_rocksdb`]).
//!
//! Each rule is a pure function from text to violations. Each is first tested on a bad sample,
//! because a rule that never fails proves nothing. When a mistake is made twice, it gets a rule
//! here. These tests link no crate of the workspace, so they run in a moment.
mod architecture;
mod bundled_rocksdb;
mod events;
mod files;
mod folders;
mod layers;
mod links;
mod metrics;
mod monitoring;
mod mutants;
mod source;

/// Fails with all violations in one message, so that they can be fixed together.
#[track_caller]
fn assert_none(rule: &str, violations: &[String]) {
    assert!(
        violations.is_empty(),
        "{rule}: {} violations\n  {}",
        violations.len(),
        violations.join("\n  ")
    );
}
