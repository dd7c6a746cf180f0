//! Tables for the terminal.
use std::fmt::Write as _;

use comfy_table::presets::ASCII_MARKDOWN;
use comfy_table::{CellAlignment, Table};

use super::{Line, Results};
use crate::binary::label;
use crate::depth::{Depth, Point, Round};
use crate::sample::Sample;
use crate::spread::Spread;

/// Returns a line for each case, followed by the errors.
pub(super) fn cases(results: &Results) -> String {
    let mut table = table(&[
        "case",
        "conn",
        "op/s (min–max)",
        "p50 ms",
        "p99 ms",
        "p999 ms",
        "server µs/op (min–max)",
        "client µs/op",
        "disk B/op",
        "syncs/op",
        "datagrams/op",
        "MB",
        "anon MB/node",
        "errors",
    ]);
    for line in &results.cases {
        let median = |of: fn(&Sample) -> f64, digits: usize| {
            let spread = line.spread(of);
            spread.map_or_else(String::new, |spread| format!("{:.digits$}", spread.median))
        };
        let range = |of: fn(&Sample) -> f64| {
            let spread = line.spread(of);
            spread.map_or_else(String::new, |spread: Spread| spread.text(0))
        };
        let count = |of: fn(&Sample) -> Option<f64>| {
            let spread = Spread::of(line.samples.iter().filter_map(of));
            spread.map_or_else(String::new, |spread| format!("{:.2}", spread.median))
        };
        table.add_row([
            line.name.clone(),
            line.connections.to_string(),
            range(|sample| sample.stats.per_second),
            median(|sample| sample.stats.latency.p50_us / 1e3, 2),
            median(|sample| sample.stats.latency.p99_us / 1e3, 2),
            median(|sample| sample.stats.latency.p999_us / 1e3, 2),
            range(|sample| sample.server_cpu_us),
            median(|sample| sample.stats.client_cpu_us, 0),
            median(|sample| sample.written_bytes, 0),
            count(|sample| sample.log_syncs),
            count(|sample| sample.datagrams),
            median(|sample| sample.resident_bytes as f64 / 1e6, 0),
            median(|sample| sample.anonymous_bytes as f64 / 1e6, 0),
            errors(line)
                .iter()
                .map(|(_, count)| count)
                .sum::<u64>()
                .to_string(),
        ]);
    }
    for column in table.column_iter_mut().skip(1) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    let mut text = table.to_string();
    for line in &results.cases {
        for (what, count) in errors(line) {
            let name = &line.name;
            let connections = line.connections;
            write!(text, "\n{name} at {connections}: {count} × {what}")
                .expect("a string takes everything");
        }
    }
    text
}

/// Returns the ratios to the other build and to etcd; `None` if there are none.
pub(super) fn ratios(lines: &[Line]) -> Option<String> {
    let mut table = table(&[
        "case",
        "divided by",
        "conn",
        "server CPU",
        "syncs",
        "datagrams",
        "p50",
        "p99",
    ]);
    for line in lines {
        let others = lines.iter().filter(|other| {
            other.connections == line.connections && line.compared_with.contains(&other.name)
        });
        for other in others {
            let cell = |of: fn(&Sample) -> Option<f64>| ratio(&line.samples, &other.samples, of);
            table.add_row([
                line.name.clone(),
                other.name.clone(),
                line.connections.to_string(),
                cell(|sample| Some(sample.server_cpu_us)),
                cell(|sample| sample.log_syncs),
                cell(|sample| sample.datagrams),
                cell(|sample| Some(sample.stats.latency.p50_us)),
                cell(|sample| Some(sample.stats.latency.p99_us)),
            ]);
        }
    }
    (!table.is_empty()).then(|| table.to_string())
}

/// Divides the values of each round, and formats the spread of these ratios.
fn ratio<T>(rounds: &[T], others: &[T], of: fn(&T) -> Option<f64>) -> String {
    let pairs = rounds.iter().zip(others);
    let ratios = pairs.filter_map(|(round, other)| Some(of(round)? / of(other)?));
    let spread = Spread::of(ratios.filter(|ratio| ratio.is_finite()));
    spread.map_or_else(String::new, |spread| spread.text(2))
}

/// Names of the columns of [`depth_rows`].
pub(super) const DEPTH: [&str; 7] = [
    "large data sets",
    "objects",
    "op/s (min–max)",
    "server µs/op (min–max)",
    "÷ before",
    "anon MB",
    "errors",
];

/// Returns a line for each case and size, followed by the restarts.
pub(super) fn depth_rows(depth: &Depth) -> Vec<[String; 7]> {
    let range = |point: &Point, of: fn(&Round) -> f64, digits: usize| {
        let spread = Spread::of(point.rounds.iter().map(of));
        spread.map_or_else(String::new, |spread| spread.text(digits))
    };
    let mut rows: Vec<[String; 7]> = depth
        .points
        .iter()
        .map(|point| {
            let errors: u64 = point.rounds.iter().map(|round| round.errors).sum();
            let before = depth.before(point).map_or(&[][..], |it| &it.rounds);
            [
                label(point.case, point.is_before),
                point.objects.to_string(),
                range(point, |round| round.per_second, 0),
                range(point, |round| round.server_cpu_us, 1),
                ratio(&point.rounds, before, |round| Some(round.server_cpu_us)),
                range(point, |round| round.anonymous_bytes as f64 / 1e6, 0),
                errors.to_string(),
            ]
        })
        .collect();
    if let Some(spread) = Spread::of(depth.restarts.iter().copied()) {
        rows.push([
            "kill -9 to first correct response".to_owned(),
            depth.objects[1].to_string(),
            format!("{} s", spread.text(2)),
            String::new(),
            String::new(),
            String::new(),
            String::new(),
        ]);
    }
    rows
}

/// Returns [`depth_rows`] as a table for the terminal.
pub(super) fn depth(depth: &Depth) -> String {
    let mut table = table(&DEPTH);
    table.add_rows(depth_rows(depth));
    for column in table.column_iter_mut().skip(1) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    match &depth.missing {
        Some(reason) => format!("{table}\nincomplete: {reason}"),
        None => table.to_string(),
    }
}

/// Returns the notes that explain the tables.
pub(super) fn notes(results: &Results) -> String {
    let settings = &results.settings;
    let syncs = |of: fn(&crate::baseline::disk::Sync) -> f64| {
        let spread = Spread::of(results.syncs.iter().map(of));
        spread.map_or_else(String::new, |spread| spread.text(0))
    };
    let shared = if results.machine.is_shared() {
        "THIS MACHINE WAS BUSY before the run: throughput and latency are unreliable, so compare CPU times\n"
    } else {
        ""
    };
    format!(
        "{shared}{} nodes, {} rounds of {} s, SCALE={}; raised limits: {}\n\
         {} CPUs shared by servers and clients; load average before {}, after {}\n\
         one synced append of 4 KiB: {} µs to a growing file, {} µs to a preallocated one\n\
         start on an empty directory {:.0} ms, of all nodes with the data {:.0} ms; \
         largest idle node {:.0} MB",
        settings.nodes,
        settings.rounds,
        settings.seconds,
        settings.scale,
        settings.raised,
        results.machine.processors,
        results.machine.load_before,
        results.machine.load_after,
        syncs(|sync| sync.growing_us),
        syncs(|sync| sync.preallocated_us),
        results.starts.empty_ms,
        results.starts.full_ms,
        results.starts.idle_bytes as f64 / 1e6,
    )
}

/// Errors of all rounds, summed by message.
fn errors(line: &Line) -> Vec<(String, u64)> {
    let mut sums = std::collections::BTreeMap::new();
    for sample in &line.samples {
        for (what, count) in &sample.stats.errors {
            *sums.entry(what.clone()).or_default() += count;
        }
    }
    sums.into_iter().collect()
}

fn table(header: &[&str]) -> Table {
    let mut table = Table::new();
    table.load_style(ASCII_MARKDOWN);
    table.set_header(header);
    table
}
