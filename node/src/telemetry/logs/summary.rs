//! Counts errors, warnings and failed requests, by hour and kind.
use std::cmp::Reverse;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The maximum number of rows, so that messages that are all different take limited memory.
const ROWS_MAX: usize = 10_000;
/// The maximum number of kinds of problems in one list.
const KINDS_MAX: usize = 20;
/// The kind of problems that found no row.
const OTHERS: &str = "other problems";

/// How often one thing went wrong in one hour.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProblemCount {
    /// Its beginning, in UTC.
    pub(crate) hour: String,
    pub(crate) times: u64,
    pub(crate) level: String,
    /// Where it happened.
    pub(crate) nodes: BTreeSet<u64>,
    /// The log's message with its origin; for requests, route and error code.
    pub(crate) kind: String,
}

/// Counts lines of the log.
#[derive(Debug, Default)]
pub(crate) struct LogSummary {
    rows: BTreeMap<(String, String, String), (u64, BTreeSet<u64>)>,
}

impl LogSummary {
    /// Counts a line if it tells of a problem: an error, a warning, or requests that failed or took long.
    pub(crate) fn add(&mut self, node: u64, line: &str) {
        let Ok(line) = serde_json::from_str::<Value>(line) else {
            return;
        };
        let text = |name: &str| line[name].as_str().unwrap_or_default();
        let level = text("level");
        let target = text("target");
        let message = text("message");
        let kind = match (target, level) {
            ("access", _) if message == "a request succeeded" => return,
            // A line that sums up others has the route in the field `what`.
            ("access", _) => {
                let route = line["route"].as_str().unwrap_or_else(|| text("what"));
                match line["code"].as_u64() {
                    None | Some(0) => format!("requests to {route}: slow or rejected"),
                    Some(code) => format!("requests to {route}: error {code}"),
                }
            }
            (_, "ERROR" | "WARN") => format!("{target}: {message}"),
            _ => return,
        };
        // `2026-12-22T07`.
        let hour = text("timestamp").get(..13).unwrap_or_default();
        let times = line["times"].as_u64().unwrap_or(1);
        let mut row = (hour.to_owned(), level.to_owned(), kind);
        if self.rows.len() >= ROWS_MAX && !self.rows.contains_key(&row) {
            OTHERS.clone_into(&mut row.2);
        }
        let (count, nodes) = self.rows.entry(row).or_default();
        *count += times;
        nodes.insert(node);
    }

    /// Forgets the hours before this one, such as `2026-12-22T07`.
    pub(crate) fn forget_before(&mut self, hour: &str) {
        let first = (hour.to_owned(), String::new(), String::new());
        self.rows = self.rows.split_off(&first);
    }

    /// Returns the counts by hour, the most frequent problems of an hour first.
    pub(crate) fn by_hour(&self) -> Vec<ProblemCount> {
        let rows = self.rows.iter();
        let rows = rows.map(|((hour, level, kind), (times, nodes))| ProblemCount {
            hour: format!("{hour}:00Z"),
            times: *times,
            level: level.clone(),
            nodes: nodes.clone(),
            kind: kind.clone(),
        });
        let mut rows: Vec<ProblemCount> = rows.collect();
        // Rows with the same key keep their order.
        rows.sort_by_key(|row| (row.hour.clone(), Reverse(row.times)));
        rows
    }
}

/// Adds up the counts of each kind, and keeps its latest hour. Errors come first, then what is most frequent. The
/// rest after [`KINDS_MAX`] is omitted.
pub(crate) fn by_kind(rows: impl IntoIterator<Item = ProblemCount>) -> Vec<ProblemCount> {
    let mut kinds: BTreeMap<(String, String), ProblemCount> = BTreeMap::new();
    for row in rows {
        match kinds.entry((row.level.clone(), row.kind.clone())) {
            Entry::Vacant(place) => {
                place.insert(row);
            }
            Entry::Occupied(mut same) => {
                let same = same.get_mut();
                same.times += row.times;
                same.nodes.extend(row.nodes);
                same.hour = row.hour.max(std::mem::take(&mut same.hour));
            }
        }
    }
    let mut kinds: Vec<ProblemCount> = kinds.into_values().collect();
    kinds.sort_by_key(|it| (it.level != "ERROR", Reverse(it.times)));
    kinds.truncate(KINDS_MAX);
    kinds
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problems_are_counted_by_hour_and_kind() {
        let mut summary = LogSummary::default();
        let mut add = |node, hour: u64, rest: &str| {
            let line = format!("{{\"timestamp\":\"2026-12-22T{hour:02}:01:02.000000Z\",{rest}}}");
            summary.add(node, &line);
        };
        let disk = r#""level":"ERROR","target":"storage","message":"the disk refuses""#;
        add(1, 7, disk);
        add(2, 7, disk);
        add(1, 8, disk);
        let failed = r#""level":"INFO","target":"access","message":"a request failed""#;
        add(1, 7, &format!(r#"{failed},"route":"/feed","code":5"#));
        let again = r#""level":"INFO","target":"access","message":"again""#;
        add(
            1,
            7,
            &format!(r#"{again},"what":"/feed","code":5,"times":40"#),
        );
        let well = r#""level":"INFO","target":"access","message":"a request succeeded""#;
        add(1, 7, well);
        add(
            1,
            7,
            r#""level":"INFO","target":"node","message":"serving""#,
        );
        let rows = summary.by_hour();
        let short: Vec<_> = rows
            .iter()
            .map(|row| (&row.hour[11..], row.times, row.nodes.len(), &*row.kind))
            .collect();
        assert_eq!(
            short,
            [
                ("07:00Z", 41, 1, "requests to /feed: error 5"),
                ("07:00Z", 2, 2, "storage: the disk refuses"),
                ("08:00Z", 1, 1, "storage: the disk refuses"),
            ]
        );
        assert_eq!(rows[0].hour, "2026-12-22T07:00Z");

        let kinds = by_kind(rows);
        let short: Vec<_> = kinds
            .iter()
            .map(|row| (&row.hour[11..], row.times, row.nodes.len(), &*row.level))
            .collect();
        assert_eq!(
            short,
            [("08:00Z", 3, 2, "ERROR"), ("07:00Z", 41, 1, "INFO")]
        );

        summary.forget_before("2026-12-22T08");
        assert_eq!(summary.by_hour().len(), 1);
    }

    #[test]
    fn messages_that_are_all_different_take_limited_memory() {
        let mut summary = LogSummary::default();
        for number in 0..2 * ROWS_MAX {
            let line = format!(r#"{{"level":"WARN","target":"a","message":"{number}"}}"#);
            summary.add(1, &line);
        }
        let rows = summary.by_hour();
        assert_eq!(rows.len(), ROWS_MAX + 1);
        let times: u64 = rows.iter().map(|row| row.times).sum();
        assert_eq!(times, u64::try_from(2 * ROWS_MAX).unwrap());
    }
}
