//! Prints a short summary of the run to the terminal.
use checkers::availability::Rating;

use super::availability;
use super::faults::classes;
use super::tables::gap_length;
use super::text::{clip, count, number};
use super::verdict;
use super::view::View;

/// How many reasons are printed. The page has all of them.
const REASONS_MAX: usize = 8;
const OUTAGES_MAX: usize = 24;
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
    text.push_str(&outages(view));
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
        "\n{:26} {:>5} {:>5} {:>7}  {:>11}\n",
        "fault", "done", "seen", "skipped", "longest gap"
    );
    for class in classes(&view.faults) {
        text.push_str(&format!(
            "{:26} {:>5} {:>5} {:>7}  {:>11}\n",
            line(class.name),
            class.installed,
            class.effective,
            class.skipped,
            gap_length(class.longest_gap_ns),
        ));
    }
    text
}

fn outages(view: &View<'_>) -> String {
    let mut text = format!(
        "\navailability: {}\n",
        line(&availability::headline(view).1)
    );
    let mut outages = availability::outages(view);
    outages.retain(|it| it.rating != Rating::Exempt);
    for it in outages.iter().take(OUTAGES_MAX) {
        let rating = availability::style(it.rating).1;
        text.push_str(&format!("  {rating:13}  {}\n", line(&it.to_string())));
    }
    if outages.len() > OUTAGES_MAX {
        text.push_str("  and more in the report\n");
    }
    text
}

fn cluster(view: &View<'_>) -> String {
    let evaluation = &view.evidence.evaluation;
    let mut text = String::from("\n");
    for found in &evaluation.cluster {
        let check = line(&found.check);
        let word = verdict::word(&found.verdict);
        text.push_str(&format!("{check:26} {word}\n"));
    }
    let green = evaluation.coverage.iter().filter(|gate| gate.is_green());
    text.push_str(&format!(
        "coverage gates {} of {} green · {}\n",
        green.count(),
        evaluation.coverage.len(),
        match view.evidence.samples.is_empty() {
            true => "leader not observed".into(),
            false => count(view.leader_changes() as u64, "leader change"),
        },
    ));
    text
}
