//! Shows the outages of each node against their budgets.
use std::cmp::Reverse;

use checkers::availability::timeline::{Service, Span};
use checkers::availability::{self, Measure, Outage, Rating};
use checkers::verdict::Verdict;

use super::lanes::{chart, lane};
use super::plot::{legend, place};
use super::tables::table;
use super::text::{duration, escape, moment, number};
use super::verdict;
use super::view::View;
use crate::selection::AVAILABILITY;

pub(super) const NS_PER_MS: u64 = 1_000_000;
/// `verdict.json` has all outages.
const OUTAGES_MAX: usize = 1_000;

/// Returns the verdict's word, and a sentence for the top of the report.
pub(super) fn headline(view: &View<'_>) -> (&'static str, String) {
    let verdict = availability::verdict(&view.availability);
    let is_enforced = view
        .evidence
        .evaluation
        .cluster
        .iter()
        .any(|it| it.check == AVAILABILITY);
    let text = match &verdict {
        Verdict::Valid => "every outage is within its budget".into(),
        Verdict::Unknown { reason } => format!("inconclusive: {reason}"),
        Verdict::Invalid { reason, .. } if is_enforced => format!("over budget: {reason}"),
        Verdict::Invalid { reason, .. } => {
            format!("over budget, which only --enforce-budgets makes a violation: {reason}")
        }
    };
    (verdict::word(&verdict), text)
}

/// Returns the outages, the worst first.
pub(super) fn outages<'a>(view: &'a View<'_>) -> Vec<&'a Outage<'a>> {
    let mut all: Vec<_> = view
        .availability
        .iter()
        .flat_map(|it| &it.outages)
        .collect();
    all.sort_by_key(|it| (Reverse(it.rating), it.span.from_ms));
    all.truncate(OUTAGES_MAX);
    all
}

/// Returns the CSS class and the label of a rating.
pub(super) fn style(rating: Rating) -> (&'static str, &'static str) {
    match rating {
        Rating::Exempt => ("exempt", "exempt"),
        Rating::Within => ("within", "within budget"),
        Rating::Inconclusive => ("starved", "inconclusive"),
        Rating::Exceeded => ("exceeded", "over budget"),
    }
}

/// Returns a chart with a lane for each service of each node.
pub(super) fn lanes(view: &View<'_>) -> String {
    let bar = |class: &str, span: Span, title: &str, label: &str| {
        let place = place(span.from_ms * NS_PER_MS, span.until_ms * NS_PER_MS);
        format!(
            "<i class=\"bar {class}\" style=\"{place}\" title=\"{}\"><b>{label}</b></i>",
            escape(title)
        )
    };
    let outages = outages(view);
    let mut lanes = String::new();
    for series in &view.availability {
        let mut own = outages.clone();
        own.retain(|it| (it.node, it.service) == (series.node, series.service));
        // Gaps are drawn last, over the failures that they include.
        own.sort_by_key(|it| matches!(it.measure, Measure::Gap { .. }));
        let bars = own.iter().map(|it| {
            bar(
                style(it.rating).0,
                it.span,
                &it.to_string(),
                it.value_and_budget().0.trim_start_matches("gap of "),
            )
        });
        let name = format!("{} {}", series.node, series.service.name());
        lanes += &lane(&name, "", &bars.collect::<String>());
    }
    let starved = view.evidence.timeline.starved.iter().take(OUTAGES_MAX);
    let starved: String = starved.map(|it| bar("starved", *it, "", "")).collect();
    if !starved.is_empty() {
        lanes += &lane("this machine is starved", "", &starved);
    }
    let keys = [
        Rating::Exempt,
        Rating::Within,
        Rating::Inconclusive,
        Rating::Exceeded,
    ];
    let keys = keys
        .map(style)
        .map(|(class, name)| (class.into(), name.into()));
    chart(
        "outage-lanes",
        "Outages",
        "what the probes of each node saw",
        &legend(&keys),
        &lanes,
    )
}

pub(super) fn section(view: &View<'_>) -> String {
    let mut nodes = String::new();
    for series in view.availability.chunk_by(|a, b| a.node == b.node) {
        nodes += &format!("<tr><th scope=\"row\">{}</th>", escape(series[0].node));
        for it in series {
            nodes += &format!(
                "<td>longest gap <b>{}</b> <span class=\"quiet\">· {:.1} % of {} failed</span></td>",
                duration(it.longest_gap_ms * NS_PER_MS),
                it.failed as f64 * 100.0 / it.probes.max(1) as f64,
                number(it.probes)
            );
        }
        nodes += "</tr>\n";
    }
    let nodes = table(
        "",
        &[&["node"], &Service::ALL.map(Service::name)[..]].concat(),
        &nodes,
    );
    let rows: String = outages(view).into_iter().map(row).collect();
    let outages = match rows.is_empty() {
        true => "<p class=\"quiet\">No gap was longer than a second.</p>\n".into(),
        false => table(
            "gaps",
            &[
                "at", "node", "service", "measured", "budget", "rating", "cause",
            ],
            &rows,
        ),
    };
    format!(
        "<section id=\"availability\"><h2>Availability</h2>\n<p class=\"quiet\">A gap is the time between two successful \
         probes. A node is exempt while it is faulty itself or has no path to a healthy majority; the first table \
         excludes that time.</p>\n{nodes}{outages}</section>\n"
    )
}

fn row(outage: &Outage<'_>) -> String {
    let Span { from_ms, until_ms } = outage.span;
    let (value, budget) = outage.value_and_budget();
    let (class, rating) = style(outage.rating);
    format!(
        "<tr data-from=\"{from_ms}\" data-until=\"{until_ms}\"><td class=\"n\"><a href=\"#charts\" class=\"go\">{}</a></td>\
         <th scope=\"row\">{}</th><td>{}</td><td>{value}</td><td>{budget}</td>\
         <td><i class=\"key {class}\"></i>{rating}</td><td>{}</td></tr>\n",
        moment(from_ms * NS_PER_MS),
        escape(outage.node),
        outage.service.name(),
        escape(&outage.cause_name()),
    )
}
