//! Incrementally counts the problems in the log files for the operator page. Each line is read only once.
use std::io;
use std::path::Path;

use jiff::Timestamp;

use crate::telemetry::logs::line;
use crate::telemetry::logs::page::{self, LogPosition, LogQuery};
use crate::telemetry::logs::summary::{self, LogSummary, ProblemCount};

/// How long a problem is counted, in seconds: a day.
const KEPT_S: i64 = 24 * 3_600;
/// The maximum number of pages that one call reads, about 4 MiB. After a start, later calls read the rest.
const PAGES_MAX: usize = 8;

/// The problems of the last day, as far as the log was read.
#[derive(Debug, Default)]
pub(crate) struct LogTally {
    summary: LogSummary,
    next: LogPosition,
}

impl LogTally {
    /// Reads the lines that are new in `folder`, and returns the problems of the last day by kind. Waits for the
    /// disk.
    pub(crate) fn count(
        &mut self,
        folder: &Path,
        node: u64,
        now: Timestamp,
    ) -> io::Result<Vec<ProblemCount>> {
        let since = Timestamp::from_second(now.as_second() - KEPT_S);
        let mut query = LogQuery {
            since: line::time(since.unwrap_or(Timestamp::MIN)),
            after: self.next,
            ..LogQuery::default()
        };
        for _ in 0..PAGES_MAX {
            let page = page::read(folder, &query)?;
            for line in &page.lines {
                self.summary.add(node, line);
            }
            query.after = page.next;
            self.next = page.next;
            if page.is_end {
                break;
            }
        }
        // `2026-12-22T07`
        let hour = query.since.get(..13).unwrap_or_default();
        self.summary.forget_before(hour);
        Ok(summary::by_kind(self.summary.by_hour()))
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::io::Write as _;

    use super::*;

    #[test]
    fn each_line_is_counted_once_and_for_a_day() {
        let folder = tempfile::tempdir().unwrap();
        let mut log = File::create(folder.path().join("00000001.jsonl")).unwrap();
        let mut write = |time: &str, level: &str| {
            let line = format!(
                r#"{{"timestamp":"{time}.000000Z","level":"{level}","target":"a","message":"b"}}"#
            );
            writeln!(log, "{line}").unwrap();
        };
        let mut tally = LogTally::default();
        let mut times_at = |now: &str| -> u64 {
            let counts = tally.count(folder.path(), 1, now.parse().unwrap());
            counts.unwrap().iter().map(|it| it.times).sum()
        };
        write("2020-12-20T07:01:02", "ERROR");
        write("2020-12-22T07:01:02", "ERROR");
        write("2020-12-22T07:01:03", "INFO");
        assert_eq!(times_at("2020-12-22T08:00:00Z"), 1, "one is too old");
        assert_eq!(times_at("2020-12-22T08:00:05Z"), 1);
        write("2020-12-22T08:01:02", "WARN");
        assert_eq!(times_at("2020-12-22T08:02:00Z"), 2);
        assert_eq!(times_at("2020-12-23T08:00:00Z"), 1);
    }
}
