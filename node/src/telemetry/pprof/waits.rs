//! The wait profile: how often and how long requests and log entries waited at instrumented points.
//!
//! It replaces Go's `block` profile, but does not cover locks and channels. It is derived from existing
//! metrics, so it adds no overhead.
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use crate::telemetry::pprof::stack_table::{CodeLine, StackTable};

/// The histograms that measure a wait. A request's whole time is none.
const HISTOGRAMS: [&str; 5] = [
    "yin_blob_request_seconds",
    "yin_http_queue_wait_seconds",
    "yin_log_sync_seconds",
    "yin_raft_commit_seconds",
    "yin_raft_write_wait_seconds",
];

/// The waits that ended since the start of the process.
#[derive(Debug, Default)]
pub(crate) struct Waits(BTreeMap<WaitPlace, Sum>);

/// A histogram and its labels as in `/metrics`, for example `queue="passwords"`.
type WaitPlace = (&'static str, String);

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Sum {
    count: u64,
    time: Duration,
}

impl Waits {
    /// Finds them in the text of `/metrics`.
    pub(crate) fn read(metrics: &str) -> Self {
        let mut waits = Self::default();
        for line in metrics.lines() {
            let Some((series, value)) = line.rsplit_once(' ') else {
                continue;
            };
            let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
            let Some((histogram, number)) = HISTOGRAMS
                .into_iter()
                .find_map(|it| Some((it, name.strip_prefix(it)?)))
            else {
                continue;
            };
            if number != "_count" && number != "_sum" {
                continue;
            }
            let labels = labels.trim_end_matches('}').to_owned();
            let sum = waits.0.entry((histogram, labels)).or_default();
            if number == "_count" {
                sum.count = value.parse().unwrap_or_default();
            } else {
                let time = Duration::try_from_secs_f64(value.parse().unwrap_or_default());
                sum.time = time.unwrap_or_default();
            }
        }
        waits
    }

    /// Returns the file for `go tool pprof`, without the waits that ended `before`.
    pub(crate) fn file(&self, before: &Self, lasted: Duration) -> io::Result<Vec<u8>> {
        // The same names as in Go.
        let mut table = StackTable::new([["contentions", "count"], ["delay", "nanoseconds"]]);
        let mut place = |name: &str| {
            table.place(&CodeLine {
                function: name.to_owned(),
                linker_name: name.to_owned(),
                ..CodeLine::default()
            })
        };
        let mut stacks = Vec::new();
        for (key, sum) in &self.0 {
            let earlier = before.0.get(key).copied().unwrap_or_default();
            let count = sum.count.saturating_sub(earlier.count);
            let time = sum.time.saturating_sub(earlier.time).as_nanos();
            if count == 0 {
                continue;
            }
            let (histogram, labels) = key;
            let mut stack = vec![place(histogram)];
            if !labels.is_empty() {
                stack.insert(0, place(labels));
            }
            stacks.push((stack, [count, u64::try_from(time).unwrap_or(u64::MAX)]));
        }
        for (stack, values) in stacks {
            table.add(stack, values);
        }
        table.finish(lasted, 1)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use flate2::read::GzDecoder;

    use super::*;

    const METRICS: &str = "\
# TYPE yin_log_sync_seconds histogram
yin_log_sync_seconds_bucket{le=\"+Inf\"} 4
yin_log_sync_seconds_sum 0.5
yin_log_sync_seconds_count 4
yin_http_queue_wait_seconds_sum{queue=\"passwords\"} 2
yin_http_queue_wait_seconds_count{queue=\"passwords\"} 3
yin_http_request_seconds_sum{route=\"/douyin/feed\"} 7
";

    fn text(waits: &Waits, before: &Waits) -> String {
        let file = waits.file(before, Duration::ZERO).unwrap();
        let mut message = Vec::new();
        GzDecoder::new(&file[..]).read_to_end(&mut message).unwrap();
        String::from_utf8_lossy(&message).into_owned()
    }

    #[test]
    fn waits_are_found_and_those_before_are_left_out() {
        let waits = Waits::read(METRICS);
        let synced = Sum {
            count: 4,
            time: Duration::from_millis(500),
        };
        let key = ("yin_log_sync_seconds", String::new());
        assert_eq!((waits.0.len(), waits.0[&key]), (2, synced));
        let all = text(&waits, &Waits::default());
        assert!(all.contains("yin_log_sync_seconds") && all.contains("queue=\"passwords\""));

        let later = METRICS.replace("passwords\"} 3", "passwords\"} 5");
        let new = text(&Waits::read(&later), &waits);
        assert!(
            new.contains("passwords") && !new.contains("log_sync"),
            "{new}"
        );
    }
}
