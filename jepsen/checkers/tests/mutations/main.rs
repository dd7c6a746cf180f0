//! Shows that the checkers have no false positives or false negatives:
//! - thousands of correct histories from a model store pass;
//! - every mutation that makes a history impossible is detected;
//! - for small histories, the verdict matches brute force.
//!
//! Read [`store`] first, which generates the histories, then [`mutate`].
#![allow(clippy::unwrap_used, reason = "in a test it is the assertion")]

mod clean;
mod corruption;
mod models;
mod oracle;
mod small;
mod speed;
mod store;

use checkers::history::{Call, Event, calls};
use checkers::verdict::Verdict;
use checkers::{
    blob, counter, graph, members, ordered_log, pages, register, session, set_full, unique,
    visibility,
};

/// The kind of history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Subject {
    Set,
    Members,
    Register,
    Log,
    /// Logs of which one response shows at most [`SHOWN_MAX`] texts.
    LongLog,
    Session,
    Graph,
    Unique,
    Pages,
    Blob,
    Visibility,
}

/// Far less than a real limit, so that short histories reach it.
pub(crate) const SHOWN_MAX: usize = 8;

/// All whose correct histories are always decided. [`Subject::LongLog`] is missing: more texts may
/// come between two reads than one read shows, and then their order is not known.
pub(crate) const SUBJECTS: [Subject; 10] = [
    Subject::Set,
    Subject::Members,
    Subject::Register,
    Subject::Log,
    Subject::Session,
    Subject::Graph,
    Subject::Unique,
    Subject::Pages,
    Subject::Blob,
    Subject::Visibility,
];

pub(crate) fn evaluate(subject: Subject, history: &[Event]) -> Verdict {
    let calls: Vec<Call> = calls(history).expect("the model store keeps the rules");
    match subject {
        Subject::Set => set_full::check(&calls).and(counter::check(&calls)),
        Subject::Members => members::check(&calls).and(counter::check(&calls)),
        Subject::Register => register::check(&calls, 0),
        Subject::Log => ordered_log::check(&calls),
        Subject::LongLog => ordered_log::check_limited(&calls, SHOWN_MAX),
        Subject::Session => session::check(&calls),
        Subject::Graph => graph::check(&calls),
        Subject::Unique => unique::check(&calls),
        Subject::Pages => pages::check(&calls),
        Subject::Blob => blob::check(&calls),
        Subject::Visibility => visibility::check(&calls),
    }
}
