//! Formats each tracing event as one JSON line. All lines start with the same fields, so one collector rule
//! can parse them; see `docs/guides/monitoring.md`.
use std::fmt;
use std::fmt::Write as _;
use std::io::Write as _;
use std::sync::atomic::{AtomicU64, Ordering};

use api_common::redact;
use jiff::Timestamp;
use serde::Serialize;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

use crate::telemetry::log_writer::{self, StderrWriter};
use crate::telemetry::logs::disk::DiskLog;

/// The id of the trace of a request. Each line that is logged for the request has it.
const TRACE_ID: &str = "trace_id";

/// What stands before and after the time of each line. [`HeadOfLine`] relies on it.
const BEFORE_TIME: &str = "{\"timestamp\":\"";
const BEFORE_LEVEL: &str = "\",\"level\":\"";
/// The length of a time such as `2026-12-22T07:01:22.123456Z`. So times can be compared as text.
const TIME_BYTES: usize = 27;

/// This node's number; 0 before the node has one.
static NODE: AtomicU64 = AtomicU64::new(0);

/// From now on, every line says that it is from this node.
pub(crate) fn set_node(node: u64) {
    NODE.store(node, Ordering::Relaxed);
}

/// Formats a time as in the log.
pub(crate) fn time(at: Timestamp) -> String {
    format!("{at:.6}")
}

/// Returns the line that reports how many lines were `lost`, and why. No event can say it, because it would wait
/// in the same queue.
pub(crate) fn notice(lost: u64, reason: &str, target: &str) -> String {
    let mut line = begin(Level::WARN, None);
    push(&mut line, "message", &reason);
    push(&mut line, "lines", &lost);
    push(&mut line, "target", &target);
    line.push_str("}\n");
    line
}

/// The time and the level of a line, found without reading the rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HeadOfLine<'a> {
    pub(crate) time: &'a str,
    pub(crate) level: Level,
}

impl<'a> HeadOfLine<'a> {
    /// Returns `None` for a line that was torn by a crash.
    pub(crate) fn of(line: &'a str) -> Option<Self> {
        let (time, rest) = line
            .strip_prefix(BEFORE_TIME)?
            .split_at_checked(TIME_BYTES)?;
        let (level, _) = rest.strip_prefix(BEFORE_LEVEL)?.split_once('"')?;
        let level = level.parse().ok()?;
        Some(Self { time, level })
    }
}

/// Writes the lines to standard error and to the disk.
pub(crate) struct LineLayer {
    /// `None` on a terminal, which gets readable text instead.
    pub(crate) stderr: Option<StderrWriter>,
    pub(crate) disk: DiskLog,
    /// Returns the trace of the request for which the current task works, if there is one.
    pub(crate) trace: fn() -> Option<u128>,
}

impl<S: Subscriber> Layer<S> for LineLayer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if !log_writer::is_wanted(event.metadata()) {
            return;
        }
        let line = format(event, self.trace);
        if let Some(stderr) = &self.stderr {
            // It only fills the queue's memory, so it cannot fail.
            drop(
                stderr
                    .line(*event.metadata().level())
                    .write_all(line.as_bytes()),
            );
        }
        self.disk.write(line);
    }
}

fn format(event: &Event<'_>, trace: fn() -> Option<u128>) -> String {
    let has_own = event.metadata().fields().field(TRACE_ID).is_some();
    let trace = if has_own { None } else { trace() };
    let mut fields = FieldWriter {
        line: begin(*event.metadata().level(), trace),
        target: None,
    };
    event.record(&mut fields);
    let FieldWriter { mut line, target } = fields;
    let target = target.as_deref().unwrap_or(event.metadata().target());
    push(&mut line, "target", &target);
    line.push_str("}\n");
    line
}

fn begin(level: Level, trace: Option<u128>) -> String {
    let mut line = String::with_capacity(256);
    let time = Timestamp::now();
    write!(line, "{BEFORE_TIME}{time:.6}{BEFORE_LEVEL}{level}\"")
        .expect("writing to a string cannot fail");
    let node = NODE.load(Ordering::Relaxed);
    if node != 0 {
        push(&mut line, "node", &node);
    }
    if let Some(trace) = trace {
        push(&mut line, TRACE_ID, &format_args!("{trace:032x}"));
    }
    line
}

fn push(line: &mut String, name: &str, value: &impl Serialize) {
    let json = |value: serde_json::Result<String>| value.expect("numbers and texts can be written");
    line.push(',');
    line.push_str(&json(serde_json::to_string(name)));
    line.push(':');
    line.push_str(&json(serde_json::to_string(value)));
}

/// Adds the fields of an event to its line.
struct FieldWriter {
    line: String,
    /// The origin of an event that came through the crate `log`.
    target: Option<String>,
}

impl FieldWriter {
    fn add(&mut self, field: &Field, value: &impl Serialize) {
        let name = field.name();
        // The crate `log` adds its own fields, such as `log.line`.
        if !name.starts_with("log.") {
            push(&mut self.line, name.trim_start_matches("r#"), value);
        }
    }
}

impl Visit for FieldWriter {
    fn record_f64(&mut self, field: &Field, value: f64) {
        self.add(field, &value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field, &value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field, &value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field, &value);
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "log.target" {
            self.target = Some(value.to_owned());
        }
        self.add(field, &redact::secrets(value));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.add(field, &redact::secrets(&format!("{value:?}")));
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use serde_json::Value;
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;
    use crate::telemetry::log_writer::LineFormat;

    /// Returns the lines that `work` logs.
    fn logged(work: impl FnOnce()) -> Vec<Value> {
        let (mut reader, writer) = std::io::pipe().unwrap();
        let format = LineFormat {
            is_json: true,
            has_priority: false,
        };
        let layer = LineLayer {
            stderr: Some(StderrWriter::start(format, writer).unwrap()),
            disk: DiskLog::new(),
            trace: || Some(0x0af7),
        };
        let subscriber = tracing_subscriber::registry().with(layer);
        tracing::subscriber::with_default(subscriber, work);
        let mut text = String::new();
        reader.read_to_string(&mut text).unwrap();
        for line in text.lines() {
            assert!(HeadOfLine::of(line).is_some(), "{line}");
            assert!(line.matches("\"trace_id\":").count() < 2, "{line}");
        }
        let lines = text.lines().map(|line| serde_json::from_str(line).unwrap());
        lines.collect()
    }

    #[test]
    fn a_line_has_the_trace_of_its_request_or_its_own() {
        let lines = logged(|| {
            tracing::warn!(is_slow = true, "a step");
            tracing::info!(trace_id = "beef", "of another trace");
        });
        assert_eq!(lines[0][TRACE_ID], "00000000000000000000000000000af7");
        assert_eq!(lines[1][TRACE_ID], "beef");
        assert_eq!(lines[0]["is_slow"], true);
        assert_eq!(lines[0]["level"], "WARN");
    }

    /// openraft logs the first two lines in a healthy cluster.
    #[test]
    fn late_heartbeats_and_postponed_membership_changes_are_not_logged() {
        let lines = logged(|| {
            tracing::warn!(target: "openraft::core::heartbeat::failure_log", "heartbeat failed");
            tracing::error!(target: "openraft::raft::api::management", "the first step error");
            tracing::info!(target: "openraft::raft::api::management", "a step");
            tracing::error!(target: "openraft::core::raft_core", "a storage error");
        });
        let messages: Vec<&Value> = lines.iter().map(|line| &line["message"]).collect();
        assert_eq!(messages, ["a step", "a storage error"]);
    }

    #[test]
    fn every_value_becomes_json() {
        let error = std::io::Error::other("no \"luck\"\n");
        let lines = logged(|| {
            tracing::error!(
                %error,
                count = 3_u64,
                below = -1_i64,
                share = 0.5,
                none = None::<u64>,
                r#type = ?Some(1),
                "it {}",
                "broke"
            );
        });
        let line = &lines[0];
        assert_eq!(line["error"], "no \"luck\"\n");
        assert_eq!(line["count"], 3);
        assert_eq!(line["below"], -1);
        assert_eq!(line["share"], 0.5);
        assert_eq!(line["none"], Value::Null);
        assert_eq!(line["type"], "Some(1)");
        assert_eq!(line["message"], "it broke");
        assert_eq!(line["target"], module_path!());
    }

    #[test]
    fn the_head_of_a_line_has_time_and_level() {
        let line = notice(3, "reason", "here");
        let head = HeadOfLine::of(&line).unwrap();
        assert_eq!(head.level, Level::WARN);
        assert!(head.time <= time(Timestamp::now()).as_str());
        assert!(head.time.starts_with("20") && head.time.ends_with('Z'));
        for torn in ["", "{\"timest", &line[20..], &line[..45]] {
            assert_eq!(HeadOfLine::of(torn), None, "{torn}");
        }
    }
}
