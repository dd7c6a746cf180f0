//! The report of an import: for each table, how many records were read, imported and skipped, and why.
use std::collections::BTreeMap;

use model::cluster::import::ImportResult;
use serde::Serialize;

#[derive(Debug, Default, Serialize)]
pub(crate) struct ImportReport {
    pub(crate) tallies: Vec<ImportTally>,
    /// What an operator may want to tell users, for example new names.
    pub(crate) notes: Vec<String>,
}

/// The counts for one kind of record. `read` is the sum of the others.
#[derive(Debug, Default, Serialize)]
pub(crate) struct ImportTally {
    pub(crate) noun: &'static str,
    pub(crate) read: u64,
    pub(crate) taken: u64,
    /// Already present from an earlier import.
    pub(crate) known: u64,
    /// Skipped, by reason.
    pub(crate) rejected: BTreeMap<String, u64>,
    /// Each skipped video, with the reason. Other records are only counted.
    pub(crate) left_out: Vec<String>,
    /// Those of `taken` that have a later date here.
    pub(crate) late: u64,
}

impl ImportReport {
    /// Also prints the note immediately. The import may be interrupted, and the next run does not know which users
    /// this one renamed.
    pub(crate) fn note(&mut self, note: String) {
        eprintln!("note: {note}");
        self.notes.push(note);
    }
}

impl ImportTally {
    pub(crate) fn of(noun: &'static str) -> Self {
        Self {
            noun,
            ..Self::default()
        }
    }

    pub(crate) fn noun(&self) -> &'static str {
        self.noun
    }

    pub(crate) fn skip(&mut self, reason: &str) {
        self.read += 1;
        *self.rejected.entry(reason.to_owned()).or_default() += 1;
    }

    /// Counts a skipped record, and lists it under its `name`.
    pub(crate) fn skip_named(&mut self, name: &str, reason: &str) {
        self.skip(reason);
        self.left_out.push(format!("{name}: {reason}"));
    }

    pub(crate) fn add(&mut self, result: &ImportResult) {
        match result {
            ImportResult::Rejected(reason) => return self.skip(&reason.to_string()),
            ImportResult::Known => self.known += 1,
            ImportResult::Taken => self.taken += 1,
            ImportResult::Late => {
                self.taken += 1;
                self.late += 1;
            }
        }
        self.read += 1;
    }
}
