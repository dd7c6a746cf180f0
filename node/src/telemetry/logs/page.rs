//! Reads the log files in pages, which bounds memory use and response size.
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, ErrorKind, Seek as _, SeekFrom};
use std::path::Path;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tracing::Level;

use crate::telemetry::logs::disk;
use crate::telemetry::logs::line::HeadOfLine;

/// The size of the lines in a page. One line may make it longer.
const PAGE_BYTES: u64 = 512 << 10;
/// How much of the files one page reads at most. A page may have few lines, or none, if few are requested.
const READ_BYTES_MAX: u64 = 16 << 20;

/// Which lines to read. Older builds ignore fields that they do not know.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LogQuery {
    /// The least severe level, such as `WARN`; empty for all lines.
    pub(crate) level: String,
    /// The earliest time, as in the log: `2026-12-22T07:01:22.123456Z`. Empty for the beginning.
    pub(crate) since: String,
    /// Where the last page ended.
    pub(crate) after: LogPosition,
}

/// A place in the log of one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogPosition {
    file: u64,
    offset: u64,
}

/// Some lines in the order in which they were logged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogPage {
    /// JSON objects, without line feeds.
    pub(crate) lines: Vec<String>,
    pub(crate) next: LogPosition,
    /// Whether these were the last lines so far.
    pub(crate) is_end: bool,
}

/// Reads the next page of the log in `folder`. Waits for the disk.
///
/// # Errors
/// When the disk rejects, or `query.level` is no level.
pub(crate) fn read(folder: &Path, query: &LogQuery) -> io::Result<LogPage> {
    let level = match query.level.as_str() {
        "" => Level::TRACE,
        level => level
            .parse::<Level>()
            .map_err(|error| io::Error::new(ErrorKind::InvalidInput, error))?,
    };
    let is_requested = |line: &str| {
        HeadOfLine::of(line)
            .is_some_and(|head| head.level <= level && head.time >= query.since.as_str())
    };
    let since = query.since.parse::<Timestamp>().ok();
    let mut page = LogPage {
        next: query.after,
        ..LogPage::default()
    };
    let mut page_bytes = 0;
    let mut read_bytes = 0;
    for (number, path) in disk::files(folder)? {
        if number < query.after.file {
            continue;
        }
        let mut file = match File::open(&path) {
            Ok(file) => file,
            // It was the oldest one.
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            Err(error) => return Err(error),
        };
        if number > query.after.file {
            page.next = LogPosition {
                file: number,
                offset: 0,
            };
        }
        if is_older(&file, since)? {
            continue;
        }
        file.seek(SeekFrom::Start(page.next.offset))?;
        let mut file = BufReader::new(file);
        let mut bytes = Vec::new();
        loop {
            if page_bytes >= PAGE_BYTES || read_bytes >= READ_BYTES_MAX {
                return Ok(page);
            }
            bytes.clear();
            let length = u64::try_from(file.read_until(b'\n', &mut bytes)?).unwrap_or(u64::MAX);
            // The rest of the last line is still being written.
            if bytes.pop() != Some(b'\n') {
                break;
            }
            page.next.offset += length;
            read_bytes += length;
            // A line that a failing disk corrupt is no text, and left out.
            if let Ok(line) = std::str::from_utf8(&bytes)
                && is_requested(line)
            {
                page_bytes += length;
                page.lines.push(line.to_owned());
            }
        }
    }
    page.is_end = true;
    Ok(page)
}

/// Returns whether all lines of a file are older than `since`.
fn is_older(file: &File, since: Option<Timestamp>) -> io::Result<bool> {
    let Some(since) = since else {
        return Ok(false);
    };
    let changed = Timestamp::try_from(file.metadata()?.modified()?);
    Ok(changed.is_ok_and(|changed| changed < since))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn line(second: u64, level: &str) -> String {
        format!(
            "{{\"timestamp\":\"2026-12-22T07:01:{second:02}.000000Z\",\"level\":\"{level}\",\
             \"message\":\"{}\"}}\n",
            "x".repeat(1_000)
        )
    }

    /// Reads all pages.
    fn read_all(folder: &Path, mut query: LogQuery) -> Vec<String> {
        let mut lines = Vec::new();
        loop {
            let page = read(folder, &query).unwrap();
            lines.extend(page.lines);
            query.after = page.next;
            if page.is_end {
                return lines;
            }
        }
    }

    #[test]
    fn pages_join_without_a_gap_and_continue_in_new_files() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        assert_eq!(read_all(&folder.join("none"), LogQuery::default()), [""; 0]);
        let lines: Vec<String> = (0..1_500).map(|it| line(it / 60, "INFO")).collect();
        fs::write(folder.join("00000003.jsonl"), lines[..700].concat()).unwrap();
        fs::write(folder.join("00000004.jsonl"), lines[700..].concat()).unwrap();
        fs::write(folder.join("notes.txt"), "of an operator").unwrap();
        let first = read(folder, &LogQuery::default()).unwrap();
        assert!(!first.is_end && first.lines.len() < 700);
        let all = read_all(folder, LogQuery::default());
        assert_eq!(all.len(), 1_500);

        let mut query = LogQuery::default();
        loop {
            let page = read(folder, &query).unwrap();
            query.after = page.next;
            if page.is_end {
                break;
            }
        }
        let newest = folder.join("00000005.jsonl");
        fs::write(&newest, "{\"timestamp\":\"2026-12").unwrap();
        let page = read(folder, &query).unwrap();
        assert!(page.is_end && page.lines.is_empty(), "a half line");
        query.after = page.next;
        fs::write(&newest, line(59, "INFO")).unwrap();
        assert_eq!(read(folder, &query).unwrap().lines.len(), 1);
    }

    #[test]
    fn only_the_requested_lines_are_read() {
        let folder = tempfile::tempdir().unwrap();
        let levels = ["ERROR", "INFO", "WARN", "DEBUG", "ERROR"];
        let lines = (10..).zip(levels).map(|(at, level)| line(at, level));
        let lines: String = lines.collect();
        fs::write(folder.path().join("00000001.jsonl"), lines + "torn\n").unwrap();
        let count = |level: &str, since: &str| {
            let query = LogQuery {
                level: level.to_owned(),
                since: since.to_owned(),
                ..LogQuery::default()
            };
            read_all(folder.path(), query).len()
        };
        assert_eq!(count("", ""), 5);
        assert_eq!(count("WARN", ""), 3);
        assert_eq!(count("ERROR", "2026-12-22T07:01:10.000001Z"), 1);
        // The file was changed before that.
        assert_eq!(count("", "2999-01-01T00:00:00.000000Z"), 0);
        let query = LogQuery {
            level: "loud".to_owned(),
            ..LogQuery::default()
        };
        assert!(read(folder.path(), &query).is_err());
    }
}
