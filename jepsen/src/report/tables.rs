//! Tables of verdicts, faults, packets per link, and node logs.
use std::collections::BTreeMap;

use checkers::verdict::Verdict;

use super::faults::{Fault, classes};
use super::text::{clip, duration, escape, message, moment, number, targets};
use super::verdict;
use super::view::View;
use crate::evidence::{Gate, LinkCount};

/// Rows of faults. `nemesis.jsonl` has all faults.
const ROWS_MAX: usize = 1_000;
/// Characters of a foreign text.
const WORDS_MAX: usize = 600;
/// Different error messages.
const ERRORS_MAX: usize = 15;
const LOG_LINES_MAX: usize = 300;
const LOG_LINE_MAX: usize = 1_000;

pub(super) fn table(class: &str, heads: &[&str], rows: &str) -> String {
    let heads: String = heads
        .iter()
        .map(|head| format!("<th scope=\"col\">{}</th>", escape(head)))
        .collect();
    format!(
        "<div class=\"scroll\"><table class=\"{class}\"><thead><tr>{heads}</tr></thead><tbody>\n{rows}</tbody></table></div>\n"
    )
}

/// A word with a sign, readable without colours.
pub(super) fn badge(verdict: &Verdict) -> String {
    let (class, text) = match verdict {
        Verdict::Valid => ("valid", "✓ no violation"),
        Verdict::Invalid { .. } => ("invalid", "✗ violation"),
        Verdict::Unknown { .. } => ("unknown", "? unknown"),
    };
    format!("<span class=\"badge {class}\">{text}</span>")
}

pub(super) fn workloads(view: &View<'_>) -> String {
    let rows: String = view
        .evidence
        .evaluation
        .workloads
        .iter()
        .map(|evaluated| {
            let reason = verdict::reason(&evaluated.verdict).unwrap_or_default();
            format!(
                "<tr><th scope=\"row\">{}</th><td>{}</td><td class=\"n\">{}</td><td class=\"n\">{}</td><td class=\"n\">{}</td><td class=\"reason\">{}</td></tr>\n",
                escape(&evaluated.workload),
                badge(&evaluated.verdict),
                number(evaluated.ok as u64),
                number(evaluated.failed as u64),
                number(evaluated.unknown as u64),
                escape(&clip(reason, WORDS_MAX)),
            )
        })
        .collect();
    table(
        "judged workloads",
        &["workload", "", "ok", "failed", "unknown", "reason"],
        &rows,
    )
}

/// The harness's own checks.
pub(super) fn cluster(view: &View<'_>) -> String {
    let found = &view.evidence.evaluation.cluster;
    if found.is_empty() {
        return String::new();
    }
    let rows: String = found
        .iter()
        .map(|found| {
            let reason = verdict::reason(&found.verdict).unwrap_or_default();
            format!(
                "<tr><th scope=\"row\">{}</th><td>{}</td><td class=\"reason\">{}</td></tr>\n",
                escape(&found.check),
                badge(&found.verdict),
                escape(&clip(reason, WORDS_MAX)),
            )
        })
        .collect();
    table("judged", &["cluster check", "", "reason"], &rows)
}

/// What had to happen for the run to prove anything, red gates first.
pub(super) fn gates(view: &View<'_>) -> String {
    let mut gates: Vec<&Gate> = view.evidence.evaluation.coverage.iter().collect();
    if gates.is_empty() {
        return "<p class=\"quiet\">This run had no coverage gates.</p>\n".into();
    }
    gates.sort_by_key(|gate| gate.is_green());
    let rows = gates.into_iter().map(|gate| {
        let (class, sign) = if gate.is_green() { ("valid", "✓") } else { ("unknown", "?") };
        format!(
            "<li><span class=\"badge {class}\">{sign}</span> {} <b>{}</b> <span class=\"quiet\">of {} required</span></li>\n",
            escape(&gate.name),
            number(gate.seen),
            number(gate.wanted),
        )
    });
    format!("<ul class=\"gates\">\n{}</ul>\n", rows.collect::<String>())
}

pub(super) fn classes_table(view: &View<'_>) -> String {
    let rows: String = classes(&view.faults)
        .iter()
        .map(|class| {
            let toothless = if class.effective < class.installed { " class=\"n warn\"" } else { " class=\"n\"" };
            format!(
                "<tr><th scope=\"row\"><i class=\"key {}\"></i>{}</th><td class=\"n\">{}</td><td{toothless}>{}</td><td class=\"n\">{}</td><td class=\"n\">{}</td></tr>\n",
                class.family.class(),
                escape(class.name),
                class.installed,
                class.effective,
                class.skipped,
                gap_length(class.longest_gap_ns),
            )
        })
        .collect();
    let heads = [
        "kind of fault",
        "done",
        "effect observed",
        "skipped",
        "longest gap",
    ];
    table("classes", &heads, &rows)
}

/// The length, or a dash if there was no gap.
pub(super) fn gap_length(ns: u64) -> String {
    if ns == 0 { "–".into() } else { duration(ns) }
}

pub(super) fn faults(view: &View<'_>) -> String {
    let rows: String = view
        .faults
        .iter()
        .take(ROWS_MAX)
        .map(|fault| fault_row(fault, view))
        .collect();
    let heads = [
        "at",
        "for",
        "fault",
        "targets",
        "action",
        "observed effect",
        "longest gap",
    ];
    let left_out = view.faults.len().saturating_sub(ROWS_MAX);
    let note = if left_out > 0 {
        format!(
            "<p class=\"quiet\">and {} more in nemesis.jsonl</p>\n",
            number(left_out as u64)
        )
    } else {
        String::new()
    };
    table("faults", &heads, &rows) + &note
}

fn fault_row(fault: &Fault<'_>, view: &View<'_>) -> String {
    let effects: Vec<&str> = fault.effects.iter().map(|(_, how)| *how).collect();
    let effect = match (fault.is_installed, effects.is_empty()) {
        (false, _) => "<span class=\"quiet\">skipped</span>".to_owned(),
        (true, true) => "<span class=\"warn\">no effect observed</span>".to_owned(),
        (true, false) => escape(&clip(&effects.join("; "), WORDS_MAX)),
    };
    let length = match fault.healed_ns {
        _ if !fault.is_installed => "–".to_owned(),
        None => "to the end".to_owned(),
        Some(_) => duration(fault.until_ns(view.end_ns) - fault.from_ns),
    };
    let done = [fault.detail, fault.end_detail].map(|words| clip(words, WORDS_MAX));
    let done: Vec<String> = done
        .iter()
        .filter(|words| !words.is_empty())
        .map(|words| escape(words))
        .collect();
    format!(
        "<tr id=\"fault-{id}\" data-from=\"{from}\" data-until=\"{until}\"><td class=\"n\"><a href=\"#charts\" class=\"go\">{at}</a></td>\
         <td class=\"n\">{length}</td><th scope=\"row\"><i class=\"key {family}\"></i>{name}</th><td>{targets}</td>\
         <td>{done}</td><td>{effect}</td><td class=\"n\">{gap}</td></tr>\n",
        id = fault.id,
        from = super::scale::ms(fault.from_ns),
        until = super::scale::ms(fault.until_ns(view.end_ns)),
        at = moment(fault.from_ns),
        family = fault.family.class(),
        name = escape(fault.name),
        targets = escape(&targets(fault.targets)),
        done = done.join(" → "),
        gap = gap_length(fault.longest_gap_ns),
    )
}

/// What clients saw, the most frequent first.
pub(super) fn errors(view: &View<'_>) -> String {
    let mut counts: BTreeMap<(&str, String), u64> = BTreeMap::new();
    for operation in &view.operations {
        if let Some(error) = operation.error {
            let outcome = super::scatter::class(operation.outcome);
            *counts.entry((outcome, message(error))).or_default() += 1;
        }
    }
    if counts.is_empty() {
        return String::new();
    }
    let mut counts: Vec<((&str, String), u64)> = counts.into_iter().collect();
    counts.sort_by_key(|&(_, count)| std::cmp::Reverse(count));
    let left_out = counts.len().saturating_sub(ERRORS_MAX);
    let rows: String = counts
        .iter()
        .take(ERRORS_MAX)
        .map(|((outcome, error), count)| {
            format!(
                "<tr><td class=\"n\">{}</td><td><i class=\"key {outcome}\"></i>{outcome}</td><td class=\"reason\">{}</td></tr>\n",
                number(*count),
                escape(&clip(error, WORDS_MAX)),
            )
        })
        .collect();
    let note = if left_out > 0 {
        format!("<p class=\"quiet\">and {left_out} rarer ones</p>\n")
    } else {
        String::new()
    };
    format!(
        "<section id=\"errors\"><h2>Client errors</h2>\n{}{note}</section>\n",
        table("judged errors", &["times", "outcome", "message"], &rows)
    )
}

/// A row for each sender, a column for each receiver.
pub(super) fn links(view: &View<'_>) -> String {
    let links = &view.evidence.links;
    if links.is_empty() {
        return "<p class=\"quiet\">No packets were counted: the simulated network was not used.</p>\n"
            .into();
    }
    let mut names: Vec<&str> = Vec::new();
    for name in links.iter().flat_map(|link| [&link.from, &link.to]) {
        if !names.contains(&name.as_str()) {
            names.push(name);
        }
    }
    let cells: BTreeMap<(&str, &str), &LinkCount> = links
        .iter()
        .map(|link| ((link.from.as_str(), link.to.as_str()), link))
        .collect();
    let rows: String = names
        .iter()
        .map(|from| {
            let cells: String = names
                .iter()
                .map(|to| {
                    cells
                        .get(&(*from, *to))
                        .map_or_else(|| "<td></td>".into(), |link| link_cell(link))
                })
                .collect();
            format!(
                "<tr><th scope=\"row\">from {}</th>{cells}</tr>\n",
                escape(from)
            )
        })
        .collect();
    let heads: Vec<String> = names.iter().map(|name| format!("to {name}")).collect();
    let heads: Vec<&str> = std::iter::once("")
        .chain(heads.iter().map(String::as_str))
        .collect();
    table("links", &heads, &rows)
}

fn link_cell(link: &LinkCount) -> String {
    let gone = link.cut + link.lost;
    let share = gone as f64 * 100.0 / link.sent.max(1) as f64;
    let counts = [
        ("cut", link.cut),
        ("lost", link.lost),
        ("delayed", link.delayed),
        ("doubled", link.duplicated),
        ("reordered", link.reordered),
    ];
    let counts: String = counts
        .into_iter()
        .filter(|&(_, count)| count > 0)
        .map(|(what, count)| format!("<br><small>{} {what}</small>", number(count)))
        .collect();
    format!(
        "<td class=\"n\" style=\"--gone:{share:.1}%\" title=\"{share:.1} % of packets cut or lost\"><b>{}</b> sent{counts}</td>",
        number(link.sent)
    )
}

/// The last lines of every node's log, with the lines of trouble first.
pub(super) fn logs(view: &View<'_>) -> String {
    let logs = view
        .evidence
        .logs
        .iter()
        .filter(|(_, lines)| !lines.is_empty());
    let logs: String = logs.map(|(node, lines)| log(node, lines)).collect();
    if logs.is_empty() {
        return "<p class=\"quiet\">No log lines were kept.</p>\n".into();
    }
    logs
}

fn log(node: &str, lines: &[String]) -> String {
    let shown = |line: &String| escape(&clip(line, LOG_LINE_MAX)) + "\n";
    let violation: Vec<&String> = lines.iter().filter(|line| is_error(line)).collect();
    let first: String = violation
        .iter()
        .take(LOG_LINES_MAX)
        .map(|line| shown(line))
        .collect();
    let first = if first.is_empty() {
        String::new()
    } else {
        format!("<pre class=\"trouble\">{first}</pre>")
    };
    let begin = lines.len().saturating_sub(LOG_LINES_MAX);
    let rest: String = lines[begin..].iter().map(shown).collect();
    let open = if violation.is_empty() { "" } else { " open" };
    format!(
        "<details class=\"log\"{open}><summary><b>{}</b> <span class=\"quiet\">{} with problems, last {} shown</span></summary>{first}<details><summary>last lines</summary><pre>{rest}</pre></details></details>\n",
        escape(node),
        super::text::count(violation.len() as u64, "line"),
        super::text::count((lines.len() - begin) as u64, "line"),
    )
}

fn is_error(line: &str) -> bool {
    let line = line.to_lowercase();
    ["panic", "error", "invariant", "corrupt"]
        .iter()
        .any(|word| line.contains(word))
}
