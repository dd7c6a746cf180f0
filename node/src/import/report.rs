//! What `yin import` prints at its end: for each table what was read, taken and refused, and why.
use std::collections::BTreeMap;

use model::import::ImportResult;
use serde::Serialize;

use crate::admin::table::table;

/// How many notes stand below the table. The last line says how many more there are.
const NOTES_MAX: usize = 100;

#[derive(Debug, Default, Serialize)]
pub(crate) struct ImportReport {
    pub(crate) tallies: Vec<ImportTally>,
    /// What an operator may want to tell users, for example new names.
    notes: Vec<String>,
}

/// The counts of one noun. `read` is the sum of the others.
#[derive(Debug, Default, Serialize)]
pub(crate) struct ImportTally {
    noun: &'static str,
    read: u64,
    taken: u64,
    /// Here before, from an earlier import.
    known: u64,
    /// Left out, by reason.
    refused: BTreeMap<String, u64>,
    /// Each video that was left out, with the reason. Other nouns are only counted.
    left_out: Vec<String>,
    /// Those of `taken` that have a later date here.
    late: u64,
}

impl ImportReport {
    /// Also prints the note at once. The import may break off, and its next run does not know which users this one
    /// has renamed.
    pub(crate) fn note(&mut self, note: String) {
        eprintln!("note: {note}");
        self.notes.push(note);
    }

    pub(crate) fn table(&self) -> String {
        let header = ["", "read", "taken", "here before", "left out", "why"];
        let mut rows = vec![header.map(str::to_owned)];
        for tally in &self.tallies {
            let left_out: u64 = tally.refused.values().sum();
            let mut reasons = tally
                .refused
                .iter()
                .map(|(why, count)| format!("{count}: {why}"));
            let numbers = [tally.read, tally.taken, tally.known, left_out].map(|it| it.to_string());
            let [read, taken, known, left_out] = numbers;
            let first = reasons.next().unwrap_or_default();
            rows.push([tally.noun.to_owned(), read, taken, known, left_out, first]);
            for reason in reasons {
                rows.push(["", "", "", "", "", &reason].map(str::to_owned));
            }
        }
        // Above the table, because there may be thousands.
        let left_out = self.tallies.iter().flat_map(|tally| &tally.left_out);
        let mut lines: Vec<String> = left_out.map(|it| format!("left out: {it}")).collect();
        lines.push(table(rows));
        let mut text = lines.join("\n");
        for tally in self.tallies.iter().filter(|tally| tally.late > 0) {
            text.push_str(&format!(
                "\nnote: {} {} have a later date than in GoYin, because newer ones were here already",
                tally.late, tally.noun
            ));
        }
        // Those about whole tables come after those about single users.
        let (earlier, last) = self
            .notes
            .split_at(self.notes.len().saturating_sub(NOTES_MAX));
        for note in last {
            text.push_str(&format!("\nnote: {note}"));
        }
        if !earlier.is_empty() {
            text.push_str(&format!("\nand {} more notes, above", earlier.len()));
        }
        text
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
