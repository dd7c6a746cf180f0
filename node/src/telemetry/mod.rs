//! Logs, metrics, traces, traffic statistics and profiles.
//!
//! This file initializes logging (text on a terminal, otherwise one JSON object per line) and the
//! Prometheus recorder.
pub(crate) mod log_writer;
pub(crate) mod logs;
mod metric_table;
pub(crate) mod pprof;
pub(crate) mod process_metrics;
pub(crate) mod traces;
pub(crate) mod traffic;

use std::backtrace::{Backtrace, BacktraceStatus};
use std::env::VarError;
use std::io::IsTerminal as _;
use std::panic::PanicHookInfo;
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use tracing_subscriber::layer::{Layer, SubscriberExt as _};
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Registry, fmt, reload};

use crate::config::log_filter::{USUAL_FILTER, parse_filter};
use crate::telemetry::log_writer::{LineFormat, StderrWriter};
use crate::telemetry::logs::disk::{DiskLog, DiskOptions};
use crate::telemetry::logs::line::LineLayer;

/// Upper limits of the buckets of histograms whose names end with `_seconds`. Uploads may take a minute.
const SECONDS: [f64; 16] = [
    0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0,
    60.0,
];
/// The same for all other histograms, which count things.
const COUNTS: [f64; 10] = [1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0];

/// What is logged whatever `YIN_LOG` says: what operators did, and why a process ended.
const ALWAYS: [&str; 3] = ["audit=info", "fatal=error", "panic=error"];
/// The targets that are not the path of a module.
const NAMED_TARGETS: [&str; 4] = ["access", "audit", "fatal", "panic"];

/// How long a thread that panicked waits until its line was read.
const PANIC_TIMEOUT: Duration = Duration::from_millis(100);

/// What can be changed of the log while the program runs.
static CONTROLS: OnceLock<LogControls> = OnceLock::new();

struct LogControls {
    filter: reload::Handle<EnvFilter, Registry>,
    disk: DiskLog,
}

/// The two places of the log.
#[derive(Clone)]
pub(crate) struct LogOutputs {
    stderr: StderrWriter,
    disk: DiskLog,
}

impl LogOutputs {
    /// Waits until the lines so far are written. Each place gets this time.
    pub(crate) fn flush(&self, timeout: Duration) {
        self.stderr.flush(timeout);
        self.disk.flush(timeout);
    }
}

/// Starts logging to standard error, by the [`filter`] of `YIN_LOG`. The returned value can flush the last
/// lines.
pub(crate) fn logs() -> std::io::Result<LogOutputs> {
    let format = LineFormat {
        is_json: !std::io::stderr().is_terminal(),
        has_priority: is_journal(),
    };
    let outputs = LogOutputs {
        stderr: StderrWriter::start(format, std::io::stderr())?,
        disk: DiskLog::new(),
    };
    // The command fails with the filter's error, which has to be logged, too.
    let filter = filter().or_else(|_| parse_filter(USUAL_FILTER));
    let filter = filter.expect("the default filter is valid");
    let (filter, changed_filter) = reload::Layer::new(with_mandatory_targets(filter));
    let lines = LineLayer {
        stderr: format.is_json.then(|| outputs.stderr.clone()),
        disk: outputs.disk.clone(),
        trace: api_common::traces::current,
    };
    let lines: Box<dyn Layer<Registry> + Send + Sync> = if format.is_json {
        Box::new(lines)
    } else {
        let text = fmt::layer::<Registry>().with_writer(outputs.stderr.clone());
        Box::new(text.and_then(lines))
    };
    tracing_subscriber::registry()
        .with(lines.with_filter(filter))
        .init();
    // This function is called once.
    let _ = CONTROLS.set(LogControls {
        filter: changed_filter,
        disk: outputs.disk.clone(),
    });
    if format.is_json {
        let flushed = outputs.clone();
        std::panic::set_hook(Box::new(move |panic| {
            log_panic(panic);
            flushed.flush(PANIC_TIMEOUT);
        }));
    }
    Ok(outputs)
}

/// Writes the log to this disk, too, with all lines since the start of the program. `None`: not on this node.
pub(crate) fn write_to_disk(options: Option<DiskOptions>) {
    let started = CONTROLS.get().map(|it| it.disk.start(options));
    if let Some(Err(error)) = started {
        tracing::warn!(%error, "could not start the log files, so `yin logs` will not include this node");
    }
}

/// Changes the filter of the log from now on. An empty `text` is the filter of `YIN_LOG`, as at the start.
///
/// # Errors
/// When a part of it is neither a level nor `target=level`. The old filter stays.
pub(crate) fn set_filter(text: &str) -> Result<()> {
    let new = match text.trim() {
        "" => filter()?,
        text => parse_filter(text)?,
    };
    let controls = CONTROLS.get().context("logging is not initialized")?;
    controls
        .filter
        .reload(with_mandatory_targets(new))
        .context("changing the log filter")?;
    tracing::info!(target: "audit", filter = text, "the log filter was changed");
    Ok(())
}

/// Returns the current filter of the log, as `YIN_LOG` could have it.
pub(crate) fn filter_in_use() -> String {
    let controls = CONTROLS.get();
    let filter = controls.map(|it| it.filter.with_current(ToString::to_string));
    filter.and_then(Result::ok).unwrap_or_default()
}

/// Reports why the filter `text`, or a part of it, is not in use; `None` if all of it is.
pub(crate) fn unused_reason(text: &str) -> Option<String> {
    for rule in text.split(',').map(str::trim).filter(|it| it.contains('=')) {
        let target = rule.split(['=', '[']).next().unwrap_or_default();
        let is_same = |always: &&str| always.split('=').next() == Some(target);
        if let Some(always) = ALWAYS.into_iter().find(is_same)
            && !always.eq_ignore_ascii_case(rule)
        {
            return Some(format!("{rule} has no effect: {always} always applies"));
        }
        if !may_be_target(target) {
            return Some(format!(
                "{rule} has no effect: nothing logs under that name. Try access, api, raft, storage or yin"
            ));
        }
    }
    let wanted = with_mandatory_targets(parse_filter(text).ok()?).to_string();
    (wanted != filter_in_use())
        .then(|| "`yin log-level` overrides it: run `yin log-level --reset` there".to_owned())
}

/// Returns whether any line can have a target that begins with `prefix`. A target is one of [`NAMED_TARGETS`],
/// or the path of a module in one of the packages of this build.
fn may_be_target(prefix: &str) -> bool {
    let lock = include_str!("../../../Cargo.lock").lines();
    let packages = lock.filter_map(|line| line.strip_prefix("name = \"")?.strip_suffix('"'));
    // This package logs under the name of its binary.
    let packages = packages.filter(|name| *name != env!("CARGO_PKG_NAME"));
    let mut roots = packages
        .chain([env!("CARGO_CRATE_NAME")])
        .chain(NAMED_TARGETS);
    let start = prefix.split("::").next().unwrap_or_default();
    roots.any(|root| root.replace('-', "_").starts_with(start))
}

fn with_mandatory_targets(filter: EnvFilter) -> EnvFilter {
    let always = ALWAYS.into_iter();
    always.fold(filter, |filter, always| {
        filter.add_directive(always.parse().expect("a directive"))
    })
}

/// Reads the filter of the log from `YIN_LOG`. An empty one is the usual one.
///
/// # Errors
/// When a part of it is neither a level nor `target=level`.
pub(crate) fn filter() -> Result<EnvFilter> {
    match std::env::var("YIN_LOG") {
        Ok(text) => parse_filter(&text).context("parsing YIN_LOG"),
        Err(VarError::NotPresent) => parse_filter(""),
        Err(VarError::NotUnicode(_)) => bail!("YIN_LOG is not UTF-8"),
    }
}

/// Returns whether standard error goes to systemd's journal. The variable alone does not tell: programs that a
/// service starts inherit it, too.
fn is_journal() -> bool {
    let Ok(journal) = std::env::var("JOURNAL_STREAM") else {
        return false;
    };
    let stderr = rustix::fs::fstat(std::io::stderr());
    stderr.is_ok_and(|stderr| journal == format!("{}:{}", stderr.st_dev, stderr.st_ino))
}

/// Logs a panic as one line. Otherwise it would be text between JSON objects.
fn log_panic(panic: &PanicHookInfo<'_>) {
    let payload = panic.payload();
    let words = payload.downcast_ref::<String>().map(String::as_str);
    let words = words.or_else(|| payload.downcast_ref::<&str>().copied());
    let words = words.unwrap_or("no message");
    let place = panic
        .location()
        .map_or_else(String::new, ToString::to_string);
    let thread = std::thread::current();
    let thread = thread.name().unwrap_or("unnamed");
    let backtrace = Backtrace::capture();
    let backtrace =
        (backtrace.status() == BacktraceStatus::Captured).then(|| backtrace.to_string());
    tracing::error!(
        target: "panic",
        backtrace,
        "thread {thread} panicked at {place}: {words}"
    );
}

/// How often samples are added to their histogram buckets. Until then each takes 16 bytes.
const UPKEEP_EVERY: Duration = Duration::from_secs(5);

/// Installs the recorder for `/metrics`. It stays small even if no Prometheus reads it.
pub(crate) fn metrics() -> Result<PrometheusHandle> {
    let metrics = recorder()?
        .install_recorder()
        .context("installing the metrics recorder")?;
    metric_table::describe_all();
    let kept_small = metrics.clone();
    tokio::spawn(async move {
        let mut ticks = tokio::time::interval(UPKEEP_EVERY);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            kept_small.run_upkeep();
        }
    });
    Ok(metrics)
}

fn recorder() -> Result<PrometheusBuilder> {
    PrometheusBuilder::new()
        .set_buckets(&COUNTS)
        .and_then(|it| it.set_buckets_for_metric(Matcher::Suffix("_seconds".to_owned()), &SECONDS))
        .context("setting the histogram buckets")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the resident memory of this process in bytes.
    fn resident() -> usize {
        let pages = std::fs::read_to_string("/proc/self/statm").unwrap();
        let pages: usize = pages.split(' ').nth(1).unwrap().parse().unwrap();
        pages * rustix::param::page_size()
    }

    #[tokio::test(start_paused = true)]
    async fn slow_samples_that_are_never_scraped_do_not_pile_up() {
        let metrics = metrics().unwrap();
        let histogram = metrics::histogram!("yin_test_seconds");
        let before = resident();
        for _ in 0..32 {
            for _ in 0..250_000 {
                histogram.record(0.001);
            }
            tokio::time::sleep(UPKEEP_EVERY).await;
        }
        let grown = resident().saturating_sub(before) >> 20;
        // Kept samples would take 16 bytes each, or 122 MiB.
        assert!(grown < 64, "8 million samples left {grown} MiB behind");
        let counted = "yin_test_seconds_count 8000000";
        assert!(metrics.render().contains(counted), "none is lost");
    }

    #[test]
    fn seconds_and_counts_have_buckets_of_their_own() {
        let recorder = recorder().unwrap().build_recorder();
        metrics::with_local_recorder(&recorder, || {
            metrics::histogram!("yin_test_commands").record(3.0);
            metrics::histogram!("yin_test_upload_seconds").record(40.0);
        });
        let text = recorder.handle().render();
        for line in [
            "yin_test_commands_bucket{le=\"2\"} 0",
            "yin_test_commands_bucket{le=\"4\"} 1",
            "yin_test_upload_seconds_bucket{le=\"30\"} 0",
            "yin_test_upload_seconds_bucket{le=\"60\"} 1",
        ] {
            assert!(text.contains(line), "{line}: {text}");
        }
    }
}
