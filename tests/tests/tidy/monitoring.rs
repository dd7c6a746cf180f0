//! Checks the dashboards and alerts in `deploy/monitoring`, without a Prometheus: they only use metrics and
//! labels that exist, Grafana can show each panel, and each alert has a test.
use std::collections::BTreeSet;

use serde_json::Value;

use crate::assert_none;
use crate::metrics::{self, KnownMetrics, is_metric_name};
use crate::source::{self, File, words};

const FOLDER: &str = "deploy/monitoring/";
/// The tests that bring about the causes of alerts.
const LIVE: &str = "tests/tests/blackbox/operations/alerts/";
/// Labels that Prometheus adds.
const ADDED: [&str; 5] = ["alertname", "alertstate", "instance", "job", "le"];
/// What comes before a list of labels in an expression.
const BEFORE_LABELS: [&str; 6] = [
    "by",
    "without",
    "on",
    "ignoring",
    "group_left",
    "group_right",
];
/// The width of a dashboard.
const COLUMNS: u64 = 24;

/// Finds metrics that do not exist, and labels that they do not have.
fn wrong_names(path: &str, text: &str, known: &KnownMetrics) -> Vec<String> {
    let all = known.labels();
    let is_known = |label: &str| all.contains(label) || ADDED.contains(&label);
    let mut violations = Vec::new();
    let mut report = |what: &str, label: &str| {
        violations.push(format!("{path}: {what} `{label}` does not exist"));
    };
    for (at, word) in words_at(text) {
        let after = &text[at + word.len()..];
        if is_metric_name(word) {
            let Some(labels) = known.labels_of(word) else {
                report("the metric", word);
                continue;
            };
            let selector = after.strip_prefix('{').map_or("", selector);
            // Every second part is the value of a label.
            let names = selector.split('"').step_by(2).flat_map(words);
            for label in names.filter(|it| !labels.contains(it) && !ADDED.contains(it)) {
                report(&format!("in {word}, the label"), label);
            }
        } else if BEFORE_LABELS.contains(&word)
            && let Some(list) = after.trim_start().strip_prefix('(')
        {
            let list = list.split(')').next().unwrap_or_default();
            for label in words(list).filter(|label| !is_known(label)) {
                report("the label", label);
            }
        }
    }
    for placeholder in text.split("{{").skip(1) {
        let name = placeholder.split("}}").next().unwrap_or_default().trim();
        // `$value` is no label.
        let label = name.strip_prefix("$labels.").unwrap_or(name);
        if !label.starts_with('$') && !is_known(label) {
            report("the label", label);
        }
    }
    violations
}

fn words_at(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let start = text.as_ptr() as usize;
    words(text).map(move |word| (word.as_ptr() as usize - start, word))
}

/// Returns what stands before the bracket that closes a selector. Values of labels may contain brackets.
fn selector(text: &str) -> &str {
    let mut is_value = false;
    let end = text.find(|character: char| {
        is_value ^= character == '"';
        character == '}' && !is_value
    });
    &text[..end.unwrap_or(text.len())]
}

/// Finds panels that Grafana would not show as they were meant.
fn wrong_panels(path: &str, text: &str) -> Vec<String> {
    let dashboard: Value = match serde_json::from_str(text) {
        Ok(dashboard) => dashboard,
        Err(error) => return vec![format!("{path}: {error}")],
    };
    let mut violations = Vec::new();
    for field in ["uid", "title", "description"] {
        if dashboard[field].as_str().is_none_or(str::is_empty) {
            violations.push(format!("{path}: it has no {field}"));
        }
    }
    let mut ids = BTreeSet::new();
    let mut taken = BTreeSet::new();
    for panel in dashboard["panels"].as_array().into_iter().flatten() {
        let title = panel["title"].as_str().unwrap_or_default();
        let mut report = |what: &str| violations.push(format!("{path}: {title:?}: {what}"));
        if title.is_empty() || !ids.insert(panel["id"].as_u64()) {
            report("it needs a title and an id of its own");
        }
        let [x, y, width, height] =
            ["x", "y", "w", "h"].map(|side| panel["gridPos"][side].as_u64().unwrap_or_default());
        let cells = (x..x + width).flat_map(|x| (y..y + height).map(move |y| (x, y)));
        let cells: Vec<_> = cells.collect();
        let is_free = cells.iter().all(|cell| taken.insert(*cell));
        if cells.is_empty() || x + width > COLUMNS || !is_free {
            report("it lies on another panel, or outside of the page");
        }
        if panel["datasource"]["uid"] != "${datasource}" {
            report("it does not use the chosen data source");
        }
        let targets = panel["targets"].as_array().into_iter().flatten();
        let expressions: Vec<&str> = targets.filter_map(|it| it["expr"].as_str()).collect();
        if expressions.is_empty() || expressions.contains(&"") {
            report("it has no expression");
        }
    }
    if ids.is_empty() {
        violations.push(format!("{path}: it has no panels"));
    }
    violations
}

/// Finds alerts that have no unit test, or whose cause no test brings about on a live cluster.
fn untested_alerts(alerts: &str, tests: &str, live: &str) -> Vec<String> {
    let names = alerts
        .lines()
        .filter_map(|line| line.trim().strip_prefix("- alert: "));
    let mut violations = Vec::new();
    for name in names {
        if !tests.contains(&format!("alertname=\"{name}\"")) {
            violations.push(format!("{FOLDER}alerts-test.yaml does not test {name}"));
        }
        if !live.contains(&format!("\"{name}\"")) {
            violations.push(format!("{LIVE} does not make {name} fire"));
        }
    }
    violations
}

fn dashboards(files: &[File]) -> impl Iterator<Item = &File> {
    let files = files.iter();
    files.filter(|file| file.path.starts_with(FOLDER) && file.has_extension("json"))
}

mod rules_can_fail {
    use super::*;

    #[test]
    fn names_that_do_not_exist() {
        let known = metrics::known(&source::files());
        let found = |text: &str| wrong_names("a.yaml", text, &known).len();
        let good = "sum by (instance, route) (rate(yin_http_requests_total{route=\"/a/{b}\",job=\"yin\"}[5m])) \
                    {{route}} {{ $labels.instance }} {{ $value }} histogram yin_log_sync_seconds_bucket{le=\"1\"}";
        assert_none("good text", &wrong_names("a.yaml", good, &known));
        assert_eq!(found("rate(yin_http_request_total[5m])"), 1);
        assert_eq!(found("yin_http_requests_total{code=\"200\"}"), 1);
        assert_eq!(found("sum by (street) (yin_ready)"), 1);
        assert_eq!(found("{{rout}}"), 1);
    }

    #[test]
    fn panels_that_grafana_does_not_show() {
        let panel = r#"{"id":1,"title":"A","gridPos":{"x":0,"y":0,"w":12,"h":8},
            "datasource":{"uid":"${datasource}"},"targets":[{"expr":"up"}]}"#;
        let dashboard = |panels: &str| {
            format!(r#"{{"uid":"a","title":"A","description":"A","panels":[{panels}]}}"#)
        };
        let found = |panels: &str| wrong_panels("a.json", &dashboard(panels)).len();
        assert_none("good panel", &wrong_panels("a.json", &dashboard(panel)));
        assert_eq!(found(&format!("{panel},{panel}")), 2, "its id and place");
        assert_eq!(found(&panel.replace("\"x\":0", "\"x\":13")), 1);
        assert_eq!(found(&panel.replace("${datasource}", "x")), 1);
        assert_eq!(found(&panel.replace("up", "")), 1);
        assert_eq!(found(""), 1);
        assert_eq!(wrong_panels("a.json", "{").len(), 1);
    }

    #[test]
    fn an_untested_alert() {
        let alerts = "rules:\n  - alert: A\n  - alert: B\n";
        let tests = "labels: '{alertname=\"A\"}'";
        assert_eq!(untested_alerts(alerts, tests, "[\"A\", \"B\"]").len(), 1);
        assert_eq!(untested_alerts(alerts, tests, "[\"A\"]").len(), 2);
    }
}

#[test]
fn dashboards_and_alerts_use_what_exists() {
    let files = source::files();
    let known = metrics::known(&files);
    let texts = files.iter().filter(|file| file.path.starts_with(FOLDER));
    let violations: Vec<String> = texts
        .flat_map(|file| wrong_names(&file.path, &file.text, &known))
        .collect();
    assert_none("names", &violations);
}

#[test]
fn grafana_can_show_every_panel() {
    let files = source::files();
    assert!(
        dashboards(&files).count() >= 5,
        "the dashboards were not found"
    );
    let violations: Vec<String> = dashboards(&files)
        .flat_map(|file| wrong_panels(&file.path, &file.text))
        .collect();
    assert_none("panels", &violations);
}

#[test]
fn every_alert_has_a_test() {
    let alerts = source::file("deploy/monitoring/alerts.yaml");
    let tests = source::file("deploy/monitoring/alerts-test.yaml");
    assert!(alerts.contains("- alert: "), "the alerts were not found");
    let files = source::files();
    let live = files.iter().filter(|file| file.path.starts_with(LIVE));
    let live: String = live.map(|file| file.text.as_str()).collect();
    assert_none("alerts", &untested_alerts(&alerts, &tests, &live));
}
