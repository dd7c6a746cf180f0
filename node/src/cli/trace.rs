//! `yin trace`: prints slow and failed requests as trees of spans.
use std::fmt::Write as _;
use std::time::SystemTime;

use anyhow::Result;

use crate::cli::client::{self, AdminArgs};
use crate::cli::output;
use crate::telemetry::traces::cluster::RecentTraces;
use crate::telemetry::traces::tree::{Span, Trace};

/// The width of the first column.
const NAME_WIDTH: usize = 34;

pub(crate) async fn run(args: &AdminArgs) -> Result<()> {
    let traces: RecentTraces = client::get(&args.data, "/trace").await?;
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?;
    let now_s = now.as_secs();
    output::print(args, &traces, |traces| text(traces, now_s))
}

fn text(traces: &RecentTraces, now_s: u64) -> String {
    let mut text = String::new();
    let groups = [
        ("failed requests", &traces.failed),
        ("slowest requests of each route", &traces.slowest),
    ];
    for (title, traces) in groups {
        if !traces.is_empty() {
            text.push_str(title);
            text.push_str(" in the last ten minutes\n\n");
            traces.iter().for_each(|it| add_trace(&mut text, it, now_s));
        }
    }
    if text.is_empty() {
        text.push_str("no requests in the last ten minutes\n");
    }
    for node in &traces.silent {
        let reason = "it is unreachable";
        add_line(
            &mut text,
            &format!("node {node} did not report its traces: {reason}"),
        );
    }
    text.trim_end().to_owned()
}

fn add_trace(text: &mut String, trace: &Trace, now_s: u64) {
    let code = match trace.code {
        0 => String::new(),
        code => format!(", code {code}"),
    };
    let ago_s = now_s.saturating_sub(trace.began_us / 1_000_000);
    let Trace {
        status, request_id, ..
    } = trace;
    add_span(text, &trace.root, 0);
    add_line(
        text,
        &format!("  {ago_s} s ago, HTTP {status}{code}, request {request_id}\n"),
    );
}

/// Appends a span and its children, one line each: name, node, start and duration.
fn add_span(text: &mut String, span: &Span, depth: usize) {
    let name = format!("{}{}", "  ".repeat(depth), span.name);
    let failed = if span.is_failed { "  failed" } else { "" };
    let after = ms(span.after_us);
    let took = ms(i64::try_from(span.took_us).unwrap_or(i64::MAX));
    let node = span.node;
    add_line(
        text,
        &format!("{name:<NAME_WIDTH$} node {node:<3} at {after:>9} ms  took {took:>9} ms{failed}"),
    );
    for child in &span.children {
        add_span(text, child, depth + 1);
    }
}

fn add_line(text: &mut String, line: &str) {
    writeln!(text, "{line}").expect("writing to a string cannot fail");
}

/// Prints microseconds as milliseconds with one decimal.
fn ms(micros: i64) -> String {
    let tenths = micros.unsigned_abs() / 100;
    let sign = if micros < 0 && tenths > 0 { "-" } else { "" };
    format!("{sign}{}.{}", tenths / 10, tenths % 10)
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;
    use crate::telemetry::traces::tree::example;

    #[test]
    fn operators_read_trees() {
        let mut failed = example();
        failed.root.is_failed = true;
        failed.status = 503;
        failed.code = 5_003;
        failed.root.children[0].is_failed = true;
        failed.root.children[0].children.truncate(1);
        failed.began_us = 88_000_000;
        let traces = RecentTraces {
            failed: vec![failed],
            slowest: Vec::new(),
            silent: vec![3],
        };
        expect![[r"
            failed requests in the last ten minutes

            POST /douyin/favorite/action/      node 2   at       0.0 ms  took      25.0 ms  failed
              write                            node 2   at       2.0 ms  took      20.0 ms  failed
                forward                        node 2   at       2.0 ms  took      15.0 ms
                  wait                         node 1   at       2.0 ms  took       3.0 ms
                  propose                      node 1   at       5.0 ms  took      10.0 ms
                    sync                       node 1   at       6.0 ms  took       3.0 ms
                    sync                       node 2   at       7.0 ms  took       5.0 ms
                    sync                       node 3   at       8.0 ms  took       6.0 ms
              12 s ago, HTTP 503, code 5003, request mine

            node 3 did not report its traces: it is unreachable"]]
        .assert_eq(&text(&traces, 100));
        assert_eq!(ms(-1_250), "-1.2");
        assert!(text(&RecentTraces::default(), 0).contains("no request"));
    }
}
