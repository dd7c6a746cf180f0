//! What `yin import` prints at its end: for each table what was read, taken and refused, and why.
use std::collections::BTreeMap;

use model::import::ImportResult;
use serde::Serialize;

#[derive(Debug, Default, Serialize)]
pub(crate) struct ImportReport {
    pub(crate) tallies: Vec<ImportTally>,
    /// What an operator may want to tell users, for example new names.
    pub(crate) notes: Vec<String>,
}

/// The counts of one noun. `read` is the sum of the others.
#[derive(Debug, Default, Serialize)]
pub(crate) struct ImportTally {
    pub(crate) noun: &'static str,
    pub(crate) read: u64,
    pub(crate) taken: u64,
    /// Here before, from an earlier import.
    pub(crate) known: u64,
    /// Left out, by reason.
    pub(crate) refused: BTreeMap<String, u64>,
    /// Each video that was left out, with the reason. Other nouns are only counted.
    pub(crate) left_out: Vec<String>,
    /// Those of `taken` that have a later date here.
    pub(crate) late: u64,
}

impl ImportReport {
    /// Also prints the note at once. The import may break off, and its next run does not know which users this one
    /// has renamed.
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

    pub(crate) fn refuse(&mut self, why: &str) {
        self.read += 1;
        *self.refused.entry(why.to_owned()).or_default() += 1;
    }

    /// Counts a record that is left out, and lists it under its `name`.
    pub(crate) fn refuse_named(&mut self, name: &str, why: &str) {
        self.refuse(why);
        self.left_out.push(format!("{name}: {why}"));
    }

    pub(crate) fn add(&mut self, result: &ImportResult) {
        match result {
            ImportResult::Refused(why) => return self.refuse(&why.to_string()),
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
