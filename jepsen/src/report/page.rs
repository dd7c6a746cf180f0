//! The HTML report: the verdict, then the faults and their effects, then the details.
use serde_json::{Value, json};

use super::operations::Operation;
use super::scale::ms;
use super::text::{clip, count, duration, escape, minutes, number, targets};
use super::view::View;
use super::{availability, curves, lanes, plot, rates, scatter, tables, verdict, violation};

const STYLE: &str = include_str!("page.css");
const SCRIPT: &str = include_str!("page.js");

pub(super) fn draw(view: &View<'_>) -> String {
    let evaluated = verdict::overall(view.evidence);
    let title = format!(
        "{} · seed {}",
        verdict::headline(&evaluated),
        view.evidence.run.seed
    );
    let body = [
        head(view),
        evaluation(view),
        offences(view),
        availability::section(view),
        charts(view),
        consequences(view),
        tables::errors(view),
        rest(view),
    ]
    .concat();
    format!(
        "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\"/>\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\"/>\n\
         <title>{}</title>\n<style>\n{STYLE}</style>\n</head>\n<body>\n{body}\
         <script type=\"application/json\" id=\"run\">{}</script>\n<script>\n{SCRIPT}</script>\n</body>\n</html>\n",
        escape(&title),
        data(view)
    )
}

/// The verdict, its basis, and its reasons.
fn head(view: &View<'_>) -> String {
    let evidence = view.evidence;
    let evaluated = verdict::overall(evidence);
    let sign = match verdict::word(&evaluated) {
        "valid" => "✓",
        "invalid" => "✗",
        _ => "?",
    };
    let reasons: String = verdict::reasons(evidence)
        .iter()
        .map(|(is_violation, reason)| {
            let (class, sign) = if *is_violation {
                ("invalid", "✗")
            } else {
                ("unknown", "?")
            };
            let reason = escape(&clip(reason, 600));
            format!("<li><span class=\"badge {class}\">{sign}</span> {reason}</li>\n")
        })
        .collect();
    let reasons = if reasons.is_empty() {
        String::new()
    } else {
        format!("<ul class=\"reasons\">\n{reasons}</ul>\n")
    };
    let run = &evidence.run;
    let mutant = run.mutant.as_ref().map_or_else(String::new, |mutant| {
        format!(
            "<p class=\"mutant\">This bug was injected deliberately: <b>{}</b></p>\n",
            escape(mutant)
        )
    });
    let (rating, outages) = availability::headline(view);
    format!(
        "<header class=\"{word}\"><h1><span class=\"sign\">{sign}</span>{headline}</h1>\n\
         <p class=\"ground\">{machine}</p>\n{mutant}{reasons}\
         <p><a class=\"badge {rating}\" href=\"#availability\">Availability</a> {outages}</p>\n{numbers}\
         <p class=\"repeat\">Reproduce: <code id=\"command\">{command}</code> <button type=\"button\" id=\"copy\" hidden>copy</button></p>\n</header>\n<main>\n",
        word = verdict::word(&evaluated),
        headline = verdict::headline(&evaluated),
        machine = escape(&verdict::environment(view)),
        outages = escape(&outages),
        numbers = numbers(view),
        command = escape(&run.command),
    )
}

/// The run in a few results.
fn numbers(view: &View<'_>) -> String {
    let tally = view.tally;
    let share = tally.ok as f64 * 100.0 / tally.all().max(1) as f64;
    let effective = view.installed().filter(|fault| fault.has_bitten()).count();
    let longest_ms = view.availability.iter().map(|it| it.longest_gap_ms).max();
    let timed = timed(view);
    let mut ok: Vec<u64> = scatter::pieces(&timed, view.end_ns).1.concat();
    ok.sort_unstable();
    let quantile = |percent| scatter::quantile(&ok, percent).map_or_else(|| "–".into(), duration);
    let run = &view.evidence.run;
    let numbers = [
        (
            minutes(run.seconds),
            format!(
                "{}, profile {}",
                count(run.nodes.len() as u64, "node"),
                run.profile
            ),
        ),
        (
            number(tally.all()),
            format!(
                "operations: {share:.1} % ok, {} failed, {} unknown",
                number(tally.failed),
                number(tally.unknown)
            ),
        ),
        (
            view.installed().count().to_string(),
            format!("faults, {effective} with an observed effect"),
        ),
        (view.leader_changes().to_string(), "leader changes".into()),
        (
            quantile(50),
            format!("median latency of successes, p99 {}", quantile(99)),
        ),
        (
            longest_ms.map_or("–".into(), |ms| duration(ms * availability::NS_PER_MS)),
            "longest gap at a node that was not exempt".into(),
        ),
    ];
    let numbers: String = numbers
        .iter()
        // `jepsen run` cannot see which node leads.
        .filter(|(_, what)| what != "leader changes" || !view.evidence.samples.is_empty())
        .map(|(number, what)| {
            format!(
                "<div><b>{}</b><span>{}</span></div>",
                escape(number),
                escape(what)
            )
        })
        .collect();
    format!("<div class=\"figures\">{numbers}</div>\n")
}

fn timed<'a>(view: &'a View<'_>) -> Vec<(&'a Operation<'a>, u64)> {
    let operations = view.operations.iter();
    operations
        .filter_map(|operation| Some((operation, operation.latency_ns()?)))
        .collect()
}

fn evaluation(view: &View<'_>) -> String {
    let coverage = &view.evidence.evaluation.coverage;
    let green = coverage.iter().filter(|gate| gate.is_green()).count();
    format!(
        "<section id=\"judgement\"><h2>Verdicts</h2>\n<div class=\"columns\"><div>{}{}</div>\
         <div><h3>Coverage gates: {green} of {} green</h3><p class=\"quiet\">What had to happen for this run to be meaningful.</p>{}</div></div></section>\n",
        tables::workloads(view),
        tables::cluster(view),
        coverage.len(),
        tables::gates(view)
    )
}

fn offences(view: &View<'_>) -> String {
    let offences = violation::all(view);
    if offences.is_empty() {
        return String::new();
    }
    format!("<section id=\"offences\"><h2>Violations</h2>\n{offences}</section>\n")
}

fn charts(view: &View<'_>) -> String {
    let plots = [
        scatter::latency(view),
        rates::by_outcome(view),
        rates::by_node(view),
    ];
    let plots: String = plots
        .into_iter()
        .chain(curves::all(view))
        .map(|plot| plot.draw(view.end_ns))
        .collect();
    format!(
        "<section id=\"charts\" style=\"--from:0;--span:{}\"><h2>Faults and their effects</h2>\n\
         <p class=\"quiet hint\" hidden>Drag across a chart to zoom in; double-click, or “whole run”, to zoom out. Times are m:ss since the run began.</p>\n\
         {}{}{}{}{}{plots}<div id=\"readout\" hidden></div></section>\n",
        ms(view.end_ns),
        plot::shared(view),
        plot::axis(view),
        lanes::faults(view),
        availability::lanes(view),
        lanes::nodes(view),
    )
}

fn consequences(view: &View<'_>) -> String {
    if view.faults.is_empty() {
        return String::new();
    }
    format!(
        "<section id=\"classes\"><h2>Impact by kind of fault</h2>\n\
         <p class=\"quiet\">The longest gap is that of any node and service, excluding exempt time.</p>\n{}</section>\n\
         <section id=\"faults\"><h2>All faults</h2>\n{}</section>\n",
        tables::classes_table(view),
        tables::faults(view)
    )
}

fn rest(view: &View<'_>) -> String {
    let run = &view.evidence.run;
    let off: String = run
        .off
        .iter()
        .map(|(fault, reason)| format!("<li><b>{}</b>: {}</li>\n", escape(fault), escape(reason)))
        .collect();
    let off = if off.is_empty() {
        "<p class=\"quiet\">None: this machine supports every fault in the profile.</p>\n".into()
    } else {
        format!("<ul>\n{off}</ul>\n")
    };
    let entries = [
        ("seed", run.seed.to_string()),
        ("profile", run.profile.clone()),
        ("version under test", run.version.clone()),
        ("nodes", run.nodes.join(" ")),
        (
            "mutant",
            run.mutant.clone().unwrap_or_else(|| "none".into()),
        ),
        ("length", minutes(run.seconds)),
        ("command", run.command.clone()),
    ];
    let entries: String = entries
        .iter()
        .map(|(name, value)| format!("<dt>{name}</dt><dd>{}</dd>\n", escape(value)))
        .collect();
    format!(
        "<section id=\"links\"><h2>Packets by link</h2>\n{}</section>\n\
         <section id=\"logs\"><h2>Node logs</h2>\n{}</section>\n\
         <section id=\"off\"><h2>Unavailable faults</h2>\n{off}</section>\n\
         <section id=\"setup\"><h2>The run</h2>\n<dl>\n{entries}</dl></section>\n</main>\n\
         <footer><p>A Jepsen-style test; it is not an analysis by Jepsen, LLC. “No violation found” applies only to these operations, faults, versions and this seed. Other files of this run: <code>verdict.json</code>, <code>evidence.json</code>, <code>nemesis.jsonl</code>, <code>histories/</code>.</p></footer>\n",
        tables::links(view),
        tables::logs(view),
    )
}

/// What the page's script needs to describe a moment.
fn data(view: &View<'_>) -> String {
    let faults = view.installed().map(|fault| {
        let name = format!("{} {}", fault.name, clip(&targets(fault.targets), 60));
        json!([
            ms(fault.from_ns),
            ms(fault.until_ns(view.end_ns)),
            name,
            fault.id
        ])
    });
    let phases = view.evidence.phases.iter();
    let phases = phases.map(|phase| json!([ms(phase.from_ns), ms(phase.until_ns), phase.name]));
    let leader_changes = view.leader_changes.iter();
    let leader_changes = leader_changes.map(|leader_change| {
        json!([
            ms(leader_change.time_ns),
            leader_change.node,
            leader_change.term
        ])
    });
    let [ok, failed, unknown] = rates::outcomes(view);
    let timed = timed(view);
    let (piece_ns, pieces) = scatter::pieces(&timed, view.end_ns);
    let quantile = |percent| -> Vec<Option<u64>> {
        let of = |piece: &Vec<u64>| scatter::quantile(piece, percent).map(|ns| ns / 1_000);
        pieces.iter().map(of).collect()
    };
    let data = json!({
        "end": ms(view.end_ns),
        "faults": faults.collect::<Vec<Value>>(),
        "phases": phases.collect::<Vec<Value>>(),
        "reigns": leader_changes.collect::<Vec<Value>>(),
        "rate": { "step": ms(ok.length_ns), "ok": ok.counts, "failed": failed.counts, "unknown": unknown.counts },
        "latency_us": { "step": ms(piece_ns), "p50": quantile(50), "p99": quantile(99) },
    });
    // Nothing in it may end the script element.
    data.to_string()
        .replace('<', "\\u003c")
        .replace('>', "\\u003e")
        .replace('&', "\\u0026")
}
