//! Writes log lines to standard error through a bounded queue and a dedicated thread, so that a stalled
//! reader, such as a log collector or a paused terminal, blocks only that thread. When the queue is full,
//! lines are dropped, and their number is logged after the next successful write.
use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::time::Duration;

use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime as _, SystemTime};

use crate::telemetry::logs::line;

/// Lines that can wait for the reader. With usual lines this is about 1 MiB.
const LINES_MAX: usize = 4_096;

/// True once this process stops its replica deliberately. From then on, openraft logs each call that is still
/// in progress as an error.
static IS_REPLICA_ENDING: AtomicBool = AtomicBool::new(false);

/// Drops the lines of openraft from now on, because the replica is about to be stopped.
pub(crate) fn silence_openraft() {
    IS_REPLICA_ENDING.store(true, Ordering::Relaxed);
}

/// This part of openraft logs an error for each membership change that it does not make, for example because
/// another one is in progress, or because the leader changed. It also returns that error. yin then asks again, or
/// reports the failure itself.
const MEMBERSHIP_CHANGES: &str = "openraft::raft::api::management";
/// This part of openraft warns whenever a heartbeat has no response within its interval. That happens several times a
/// second for each healthy learner or distant voter. `yin status` reports the nodes that are really unreachable.
const LATE_HEARTBEATS: &str = "openraft::core::heartbeat::failure_log";

/// Returns whether an event belongs into the log.
pub(crate) fn is_wanted(event: &Metadata<'_>) -> bool {
    if let (Level::ERROR, MEMBERSHIP_CHANGES) | (Level::WARN, LATE_HEARTBEATS) =
        (*event.level(), event.target())
    {
        return false;
    }
    !event.target().starts_with("openraft") || !IS_REPLICA_ENDING.load(Ordering::Relaxed)
}

/// Counts lines that are in no log, by where they should have gone.
pub(crate) fn count_lost(output: &'static str, lines: u64) {
    metrics::counter!("yin_log_lines_lost_total", "output" => output).increment(lines);
}

/// How the lines of the log look.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LineFormat {
    /// One JSON object per line; otherwise readable text.
    pub(crate) is_json: bool,
    /// Each line begins with its priority, such as `<3>` for an error. systemd's journal reads and removes it.
    pub(crate) has_priority: bool,
}

impl LineFormat {
    fn priority(self, level: Level) -> &'static str {
        match level {
            _ if !self.has_priority => "",
            Level::ERROR => "<3>",
            Level::WARN => "<4>",
            Level::INFO => "<6>",
            Level::DEBUG | Level::TRACE => "<7>",
        }
    }

    /// Returns the line that reports how many lines were `lost`.
    fn notice(self, lost: u64) -> String {
        const WHAT: &str = "log lines were dropped: no process read standard error";
        let priority = self.priority(Level::WARN);
        let target = module_path!();
        if self.is_json {
            return format!("{priority}{}", line::notice(lost, WHAT, target));
        }
        let mut time = String::new();
        // Writing to a string cannot fail.
        let _ = SystemTime.format_time(&mut Writer::new(&mut time));
        format!("{priority}{time}  WARN {target}: {WHAT} lines={lost}\n")
    }
}

enum WriterCommand {
    Line(Vec<u8>),
    /// Responded once all earlier lines are written.
    Flush(SyncSender<()>),
}

/// Makes writers for `tracing`; each writer is one line.
#[derive(Clone)]
pub(crate) struct StderrWriter {
    format: LineFormat,
    queue: SyncSender<WriterCommand>,
    dropped: Arc<AtomicU64>,
}

impl StderrWriter {
    /// Starts the thread that writes to `out`.
    pub(crate) fn start(format: LineFormat, out: impl Write + Send + 'static) -> io::Result<Self> {
        let (queue, messages) = sync_channel(LINES_MAX);
        let dropped = Arc::<AtomicU64>::default();
        let counted = Arc::clone(&dropped);
        std::thread::Builder::new()
            .name("log".to_owned())
            .spawn(move || write_out(format, &messages, &counted, out))?;
        Ok(Self {
            format,
            queue,
            dropped,
        })
    }

    /// Begins a line of this level.
    pub(crate) fn line(&self, level: Level) -> LogLine<'_> {
        LogLine {
            writer: self,
            priority: self.format.priority(level),
            is_wanted: true,
            bytes: Vec::new(),
        }
    }

    /// Waits until all lines so far are written, or the time ends.
    pub(crate) fn flush(&self, timeout: Duration) {
        let (done, is_done) = sync_channel(1);
        // A full queue means that the reader is stuck, so waiting is useless.
        if self.queue.try_send(WriterCommand::Flush(done)).is_ok() {
            // The caller continues, even if the response is late.
            let _ = is_done.recv_timeout(timeout);
        }
    }
}

fn write_out(
    format: LineFormat,
    messages: &Receiver<WriterCommand>,
    dropped: &AtomicU64,
    mut out: impl Write,
) {
    for message in messages {
        match message {
            // Standard error may be closed, and there is no other place to report that.
            WriterCommand::Line(line) => drop(out.write_all(&line)),
            // The caller may have given up.
            WriterCommand::Flush(done) => {
                let _ = done.send(());
            }
        }
        let lost = dropped.swap(0, Ordering::Relaxed);
        if lost > 0 {
            drop(out.write_all(format.notice(lost).as_bytes()));
        }
    }
}

/// One unfinished line.
pub(crate) struct LogLine<'a> {
    writer: &'a StderrWriter,
    /// What the line begins with.
    priority: &'static str,
    is_wanted: bool,
    bytes: Vec<u8>,
}

impl<'a> MakeWriter<'a> for StderrWriter {
    type Writer = LogLine<'a>;

    fn make_writer(&'a self) -> LogLine<'a> {
        self.line(Level::INFO)
    }

    fn make_writer_for(&'a self, event: &Metadata<'_>) -> LogLine<'a> {
        let mut line = self.line(*event.level());
        line.is_wanted = is_wanted(event);
        line
    }
}

impl Write for LogLine<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.is_wanted {
            if self.bytes.is_empty() {
                self.bytes.extend_from_slice(self.priority.as_bytes());
            }
            self.bytes.extend_from_slice(bytes);
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for LogLine<'_> {
    fn drop(&mut self) {
        let line = std::mem::take(&mut self.bytes);
        if line.is_empty() {
            return;
        }
        match self.writer.queue.try_send(WriterCommand::Line(line)) {
            Ok(()) => {}
            Err(TrySendError::Full(_) | TrySendError::Disconnected(_)) => {
                self.writer.dropped.fetch_add(1, Ordering::Relaxed);
                count_lost("stderr", 1);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::time::Instant;

    use super::*;

    const JSON: LineFormat = LineFormat {
        is_json: true,
        has_priority: false,
    };

    fn report(lines: &StderrWriter, text: &str) {
        lines.make_writer().write_all(text.as_bytes()).unwrap();
    }

    #[test]
    fn a_reader_that_does_not_read_stops_nobody_and_later_hears_what_it_missed() {
        let (mut reader, writer) = io::pipe().unwrap();
        let lines = StderrWriter::start(JSON, writer).unwrap();
        let begun = Instant::now();
        let long = format!("{}\n", "x".repeat(1_000));
        for _ in 0..3 * LINES_MAX {
            report(&lines, &long);
        }
        lines.flush(Duration::from_millis(50));
        assert!(begun.elapsed() < Duration::from_secs(10));
        drop(lines);
        let mut read = String::new();
        reader.read_to_string(&mut read).unwrap();
        let notice = read.lines().find(|line| line.contains("were dropped"));
        let notice = notice.expect("it must be said that lines are missing");
        let notice: serde_json::Value = serde_json::from_str(notice).unwrap();
        assert!(notice["lines"].as_u64() > Some(0), "{notice}");
        assert!(notice["timestamp"].as_str().unwrap().ends_with('Z'));
        let kept = read.lines().filter(|line| line.starts_with('x')).count();
        assert!((LINES_MAX..3 * LINES_MAX).contains(&kept), "{kept}");
    }

    #[test]
    fn a_flush_waits_for_the_lines_before_it() {
        let (mut reader, writer) = io::pipe().unwrap();
        let lines = StderrWriter::start(JSON, writer).unwrap();
        report(&lines, "first\n");
        report(&lines, "second\n");
        lines.flush(Duration::from_secs(10));
        let mut read = [0; 13];
        reader.read_exact(&mut read).unwrap();
        assert_eq!(&read, b"first\nsecond\n");
    }

    #[test]
    fn the_journal_gets_the_priority_of_each_line() {
        let (mut reader, writer) = io::pipe().unwrap();
        let format = LineFormat {
            is_json: true,
            has_priority: true,
        };
        let lines = StderrWriter::start(format, writer).unwrap();
        let subscriber = tracing_subscriber::fmt()
            .with_max_level(Level::DEBUG)
            .with_writer(lines.clone())
            .json()
            .finish();
        tracing::subscriber::with_default(subscriber, || {
            tracing::error!("one");
            tracing::warn!("two");
            tracing::info!("three");
            tracing::debug!("four");
        });
        drop(lines);
        let mut read = String::new();
        reader.read_to_string(&mut read).unwrap();
        let begin: Vec<&str> = read.lines().map(|line| &line[..4]).collect();
        assert_eq!(begin, ["<3>{", "<4>{", "<6>{", "<7>{"]);
    }
}
