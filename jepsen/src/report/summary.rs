//! Prints a short summary of the run to the terminal.
use super::faults::classes;
use super::tables::gap_length;
use super::text::{clip, count, duration, number};
use super::verdict;
use super::view::View;

/// How many reasons are printed. The page has all of them.
const REASONS_MAX: usize = 8;
const WIDTH: usize = 150;

pub(super) fn draw(view: &View<'_>) -> String {
    let evidence = view.evidence;
    let evaluated = verdict::overall(evidence);
    let mut text = format!(
        "{} {}\n",
        verdict::headline(&evaluated).to_uppercase(),
        line(&verdict::environment(view))
    );
    let reasons = verdict::reasons(evidence);
    for (is_violation, reason) in reasons.iter().take(REASONS_MAX) {
        let mark = if *is_violation {
            "violation"
        } else {
            "unknown"
        };
        text.push_str(&format!("  {mark:9}  {}\n", clip(&line(reason), WIDTH)));
    }
    if reasons.len() > REASONS_MAX {
        text.push_str(&format!("  and {} more\n", reasons.len() - REASONS_MAX));
    }
    text.push_str(&workloads(view));
    text.push_str(&faults(view));
    text.push_str(&cluster(view));
    if let Some(mutant) = &evidence.run.mutant {
        text.push_str(&format!("mutant: {}\n", line(mutant)));
    }
    for (fault, cause) in &evidence.run.off {
        text.push_str(&format!(
            "off: {}: {}\n",
            line(fault),
            clip(&line(cause), WIDTH)
        ));
    }
    text.push_str(&format!("repeat with: {}\n", line(&evidence.run.command)));
    text
}

/// Replaces control characters by spaces, so that a server's message can't control the terminal.
fn line(text: &str) -> String {
    let printable = |character: char| {
        if character.is_control() {
            ' '
        } else {
            character
        }
    };
    text.chars().map(printable).collect()
}

fn workloads(view: &View<'_>) -> String {
    let mut text = format!(
        "\n{:14} {:>9} {:>9} {:>9}  verdict\n",
        "workload", "ok", "failed", "unknown"
    );
    for evaluated in &view.evidence.evaluation.workloads {
        text.push_str(&format!(
            "{:14} {:>9} {:>9} {:>9}  {}\n",
            line(&evaluated.workload),
            number(evaluated.ok as u64),
            number(evaluated.failed as u64),
            number(evaluated.unknown as u64),
            verdict::word(&evaluated.verdict),
        ));
    }
    text
}

fn faults(view: &View<'_>) -> String {
    if view.faults.is_empty() {
        return "\nno fault was injected\n".into();
    }
    let mut text = format!(
        "\n{:26} {:>5} {:>5} {:>7}  {:>9} {:>9}  {:>11}\n",
        "fault", "done", "seen", "skipped", "recovered", "worst", "longest gap"
    );
    for class in classes(&view.faults) {
        text.push_str(&format!(
            "{:26} {:>5} {:>5} {:>7}  {:>9} {:>9}  {:>11}\n",
            line(class.name),
            class.installed,
            class.effective,
            class.skipped,
            verdict::recovery(class.median),
            verdict::recovery(class.worst),
            gap_length(class.longest_gap_ns),
        ));
    }
    text
}

fn cluster(view: &View<'_>) -> String {
    let evaluation = &view.evidence.evaluation;
    let mut text = String::from("\n");
    for found in &evaluation.cluster {
        let (check, word) = (line(&found.check), verdict::word(&found.verdict));
        text.push_str(&format!("{check:26} {word}\n"));
    }
    let green = evaluation.coverage.iter().filter(|gate| gate.is_green());
    let longest = view.gaps.iter().map(|gap| gap.length_ns()).max();
    text.push_str(&format!(
        "coverage gates {} of {} green · {} · {} without a write for more than 1 s{}\n",
        green.count(),
        evaluation.coverage.len(),
        count(view.leader_changes() as u64, "leader change"),
        count(view.gaps.len() as u64, "time"),
        longest.map_or_else(String::new, |ns| format!(", the longest {}", duration(ns))),
    ));
    text
}
