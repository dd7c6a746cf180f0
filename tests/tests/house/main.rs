//! Checks the rules of this repository that a program can check: which package may depend on which
//! ([`architecture`]), what every file needs ([`tidy`]), that every metric is explained ([`metrics`]), that
//! dashboards and alerts use only these ([`monitoring`]), that readers understand the log ([`events`]), that
//! words are plain and designs short ([`words`]), that the Chinese README has the same commands
//! ([`translation`]), and that every mutant can still be made ([`mutants`]).
//!
//! Each rule is a pure function from text to complaints. Each is first tested on a bad sample,
//! because a rule that never fails proves nothing. When a mistake is made twice, it gets a rule
//! here. These tests link no crate of the workspace, so they run in a moment.
mod architecture;
mod events;
mod metrics;
mod monitoring;
mod mutants;
mod rooms;
mod source;
mod tidy;
mod translation;
mod words;

/// Fails with all complaints in one message, so that they can be fixed together.
#[track_caller]
fn assert_none(rule: &str, complaints: &[String]) {
    assert!(
        complaints.is_empty(),
        "{rule}: {} to mend\n  {}",
        complaints.len(),
        complaints.join("\n  ")
    );
}
