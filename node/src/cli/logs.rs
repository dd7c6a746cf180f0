//! `yin logs`: merges and prints the logs of all nodes.
use std::collections::{BTreeSet, VecDeque};
use std::fmt::Write as _;
use std::io::{self, ErrorKind, Write as _};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{Span, Timestamp};
use serde_json::Value;

use crate::cli::client::{self, AdminArgs};
use crate::cli::output::{self, Output, table};
use crate::telemetry::logs::merge::{LogMerger, NodeLogPage};
use crate::telemetry::logs::page::{self, LogQuery};
use crate::telemetry::logs::summary::{LogSummary, ProblemCount};
use crate::telemetry::logs::{disk, line};

/// The polling interval of `--follow`.
const FOLLOW_EVERY: Duration = Duration::from_millis(500);

#[derive(Debug, Args)]
pub(crate) struct LogsArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// Minimum severity: error, warn, info, debug or trace.
    #[arg(long)]
    pub(crate) level: Option<tracing::Level>,
    /// Start time: a duration before now (30m, 1h, 2d) or a time in UTC (2026-12-22T07:00:00Z). Default: 1h, or 1d
    /// with --summary.
    #[arg(long)]
    pub(crate) since: Option<String>,
    /// Prints only the last LINES lines.
    #[arg(long, short = 'n', conflicts_with = "summary")]
    pub(crate) lines: Option<usize>,
    /// Keeps printing new lines until interrupted.
    #[arg(long, short, conflicts_with = "summary")]
    pub(crate) follow: bool,
    /// Prints counts of errors, warnings and failed requests by hour and kind, instead of the lines.
    #[arg(long)]
    pub(crate) summary: bool,
}

/// # Errors
/// When `--since` is invalid, or there is neither a running node nor a local log.
pub(crate) async fn run(flags: &LogsArgs) -> Result<()> {
    match print_all(flags).await {
        // The reader closed the pipe, as `head` does.
        Err(error) if is_broken_pipe(&error) => Ok(()),
        printed => printed,
    }
}

async fn print_all(flags: &LogsArgs) -> Result<()> {
    let usual = if flags.summary { "1d" } else { "1h" };
    let since = since(flags.since.as_deref().unwrap_or(usual), Timestamp::now())?;
    let mut logs = ClusterLogs {
        data: &flags.admin.data,
        level: flags.level.map_or_else(String::new, |it| it.to_string()),
        since: line::time(since),
        merger: LogMerger::default(),
        is_offline: false,
        output: BTreeSet::new(),
    };
    let mut summary = LogSummary::default();
    // With `--lines`, the last lines are buffered here. Otherwise lines are printed immediately.
    let mut last = VecDeque::new();
    let mut lines_max = flags.lines;
    loop {
        logs.fetch().await?;
        while let Some((node, line)) = logs.merger.next_line() {
            if flags.summary {
                summary.add(node, &line);
            } else if let Some(lines_max) = lines_max {
                last.push_back((node, line));
                if last.len() > lines_max {
                    last.pop_front();
                }
            } else {
                print_line(flags.admin.output, node, &line)?;
            }
        }
        if !logs.merger.is_done() {
            continue;
        }
        for (node, line) in last.drain(..) {
            print_line(flags.admin.output, node, &line)?;
        }
        if !flags.follow {
            break;
        }
        lines_max = None;
        tokio::time::sleep(FOLLOW_EVERY).await;
        logs.merger.go_on();
    }
    if flags.summary {
        output::print(&flags.admin, &summary.by_hour(), |rows| summary_table(rows))?;
    }
    Ok(())
}

/// The logs of all nodes or, if the local node is not running, only its own.
struct ClusterLogs<'a> {
    data: &'a Path,
    level: String,
    since: String,
    merger: LogMerger,
    /// No node responds, so the files in `data` are read.
    is_offline: bool,
    /// Problems that were printed.
    output: BTreeSet<String>,
}

impl ClusterLogs<'_> {
    /// Fetches the next pages, and reports unavailable nodes on standard error.
    async fn fetch(&mut self) -> Result<()> {
        let pages = if self.is_offline {
            self.read_disk()?
        } else {
            let request = self.merger.request(&self.level, &self.since);
            match client::post(self.data, "/logs", &request).await {
                Ok(pages) => pages,
                // Only on the first request: later, lines would be printed twice.
                Err(error) if self.merger.is_new() => {
                    if disk::files(&self.data.join(disk::FOLDER))?.is_empty() {
                        return Err(error);
                    }
                    eprintln!(
                        "{error:#}\n\
                               showing only the log on this machine's disk:"
                    );
                    self.is_offline = true;
                    self.read_disk()?
                }
                Err(error) => return Err(error),
            }
        };
        for problem in pages.iter().filter_map(|page| page.problem.as_ref()) {
            if self.output.insert(problem.clone()) {
                eprintln!("{problem}");
            }
        }
        self.merger.add(pages);
        Ok(())
    }

    fn read_disk(&self) -> Result<Vec<NodeLogPage>> {
        let request = self.merger.request(&self.level, &self.since);
        let query = LogQuery {
            level: request.level,
            since: request.since,
            after: request.after.get(&0).copied().unwrap_or_default(),
        };
        let folder = self.data.join(disk::FOLDER);
        let page = page::read(&folder, &query)
            .with_context(|| format!("reading the log in {}", folder.display()))?;
        Ok(vec![NodeLogPage {
            node: 0,
            page,
            problem: None,
        }])
    }
}

/// Parses `1h`, `2 days ago`, `2026-12-22T07:00:00+01:00`, and `2026-12-22 07:00`, which is in UTC.
fn since(text: &str, now: Timestamp) -> Result<Timestamp> {
    let now = now.to_zoned_datetime(TimeZone::UTC);
    let before = |span: Span| now.checked_sub(span.abs()).ok();
    let in_utc = |at: DateTime| at.to_zoned_datetime(TimeZone::UTC).ok();
    if let Ok(at) = text.parse::<Timestamp>() {
        return Ok(at);
    }
    let at = text.parse::<Span>().ok().and_then(before);
    let at = at.or_else(|| text.parse::<DateTime>().ok().and_then(in_utc));
    at.map(|at| at.timestamp()).with_context(|| {
        format!(
            "--since: {text:?} is neither a duration (30m, 1h, 2d) nor a time in UTC (2026-12-22T07:00:00Z)"
        )
    })
}

fn print_line(output: Output, node: u64, line: &str) -> Result<()> {
    let mut out = io::stdout().lock();
    match output {
        Output::Json => writeln!(out, "{}", output::escape_json(line))?,
        Output::Table => writeln!(out, "{}", readable(node, line))?,
    }
    Ok(())
}

/// Formats a JSON log line as text. `node` is used if the line names no node.
fn readable(node: u64, line: &str) -> String {
    let Ok(Value::Object(mut fields)) = serde_json::from_str(line) else {
        return plain(line);
    };
    let own_node = fields.remove("node").and_then(|node| node.as_u64());
    let node = match own_node.unwrap_or(node) {
        // Before it joined.
        0 => "?".to_owned(),
        node => node.to_string(),
    };
    let mut text = |name: &str| match fields.remove(name) {
        Some(Value::String(text)) => plain(&text),
        Some(other) => other.to_string(),
        None => String::new(),
    };
    let time = text("timestamp");
    let level = text("level");
    let target = text("target");
    let message = text("message");
    let mut shown = format!("{time} {level:>5} node {node} {target}: {message}");
    for (name, value) in &fields {
        write!(shown, " {name}={}", plain(&value.to_string()))
            .expect("writing to a string cannot fail");
    }
    shown
}

/// Formats the counts as a table.
fn summary_table(rows: &[ProblemCount]) -> String {
    if rows.is_empty() {
        return "no errors, warnings or failed requests".to_owned();
    }
    let header = ["hour", "times", "level", "nodes", "what"].map(str::to_owned);
    let rows = rows.iter().map(|row| {
        let nodes: Vec<String> = row.nodes.iter().map(u64::to_string).collect();
        [
            row.hour.clone(),
            row.times.to_string(),
            row.level.clone(),
            nodes.join(" "),
            row.kind.clone(),
        ]
    });
    table(std::iter::once(header).chain(rows))
}

/// Replaces control characters, because log lines can contain text from clients.
fn plain(text: &str) -> String {
    text.replace(output::is_control, " ")
}

fn is_broken_pipe(error: &anyhow::Error) -> bool {
    let error = error.downcast_ref::<io::Error>();
    error.is_some_and(|error| error.kind() == ErrorKind::BrokenPipe)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn since_is_a_duration_or_a_time() {
        let now = "2026-12-22T07:01:22.5Z".parse().unwrap();
        for (text, expected) in [
            ("1h", "2026-12-22T06:01:22.500000Z"),
            ("30m", "2026-12-22T06:31:22.500000Z"),
            ("2d", "2026-12-20T07:01:22.500000Z"),
            ("2 days ago", "2026-12-20T07:01:22.500000Z"),
            ("2026-12-22T07:00:00+01:00", "2026-12-22T06:00:00.000000Z"),
            ("2026-12-22 05:00", "2026-12-22T05:00:00.000000Z"),
        ] {
            assert_eq!(line::time(since(text, now).unwrap()), expected, "{text}");
        }
        let error = since("yesterday", now).unwrap_err().to_string();
        assert!(
            error.contains("yesterday") && error.contains("1h"),
            "{error}"
        );
    }

    #[test]
    fn a_line_for_people_cannot_change_their_terminal() {
        let line = r#"{"timestamp":"T","level":"WARN","node":3,"message":"a \u001b[2J b","count":2,
                       "text":"\u009b1m","target":"here"}"#;
        assert_eq!(
            readable(1, line),
            "T  WARN node 3 here: a  [2J b count=2 text=\" 1m\""
        );
    }
}
