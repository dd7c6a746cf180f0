//! The overall verdict and its reasons. It is never better than the worst individual result.
use checkers::history::Kind;
use checkers::verdict::Verdict;
use serde_json::{Value, json};

use super::faults::{Class, classes};
use super::operations::Tally;
use super::text::count;
use super::view::View;
use crate::evidence::Evidence;

/// The worst of all verdicts. A red gate, or a run without any success, is at best unknown.
pub(crate) fn overall(evidence: &Evidence) -> Verdict {
    let evaluation = &evidence.evaluation;
    let workloads = evaluation
        .workloads
        .iter()
        .map(|evaluated| &evaluated.verdict);
    let cluster = evaluation.cluster.iter().map(|found| &found.verdict);
    let evaluated = workloads
        .chain(cluster)
        .cloned()
        .fold(evaluation.overall.clone(), Verdict::and);
    red_gates(evidence)
        .chain(silence(evidence))
        .map(|reason| Verdict::Unknown { reason })
        .fold(evaluated, Verdict::and)
}

fn red_gates(evidence: &Evidence) -> impl Iterator<Item = String> {
    let red = evidence.evaluation.coverage.iter();
    red.filter(|gate| !gate.is_green()).map(|gate| {
        format!(
            "coverage: {} was seen {}, expected at least {}",
            gate.name,
            count(gate.seen, "time"),
            gate.wanted
        )
    })
}

fn silence(evidence: &Evidence) -> Option<String> {
    let mut events = evidence.histories.values().flatten();
    (!events.any(|event| event.kind == Kind::Ok)).then(|| "no operation succeeded".into())
}

/// What speaks against a pass, violations first: the place and the reason.
pub(super) fn reasons(evidence: &Evidence) -> Vec<(bool, String)> {
    let evaluation = &evidence.evaluation;
    let workloads = evaluation.workloads.iter();
    let workloads = workloads.map(|evaluated| (evaluated.workload.as_str(), &evaluated.verdict));
    let cluster = evaluation.cluster.iter();
    let cluster = cluster.map(|found| (found.check.as_str(), &found.verdict));
    let mut reasons: Vec<(bool, String)> = workloads
        .chain(cluster)
        .filter_map(|(place, verdict)| {
            let cause = reason(verdict)?;
            Some((verdict.is_invalid(), format!("{place}: {cause}")))
        })
        .collect();
    let red = red_gates(evidence).chain(silence(evidence));
    reasons.extend(red.map(|cause| (false, cause)));
    // The overall verdict may repeat one of its parts.
    if let Some(cause) = reason(&evaluation.overall)
        && !reasons.iter().any(|(_, reason)| reason.contains(cause))
    {
        reasons.push((evaluation.overall.is_invalid(), cause.to_owned()));
    }
    reasons.sort_by_key(|(is_violation, _)| !is_violation);
    reasons
}

/// Why it is not a pass.
pub(super) fn reason(verdict: &Verdict) -> Option<&str> {
    match verdict {
        Verdict::Valid => None,
        Verdict::Invalid { reason, .. } | Verdict::Unknown { reason } => Some(reason),
    }
}

pub(super) fn word(verdict: &Verdict) -> &'static str {
    match verdict {
        Verdict::Valid => "valid",
        Verdict::Invalid { .. } => "invalid",
        Verdict::Unknown { .. } => "unknown",
    }
}

/// What the run has shown, and no more.
pub(super) fn headline(verdict: &Verdict) -> &'static str {
    match verdict {
        Verdict::Valid => "No violation found",
        Verdict::Invalid { .. } => "Violation found",
        Verdict::Unknown { .. } => "Unknown: this run proves nothing",
    }
}

/// What the claim is based on.
pub(super) fn environment(view: &View<'_>) -> String {
    let run = &view.evidence.run;
    format!(
        "in {} under {}, with {}, seed {}",
        count(view.tally.all(), "operation"),
        count(view.installed().count() as u64, "fault"),
        run.version,
        run.seed
    )
}

/// The content of `verdict.json`.
pub(super) fn machine(view: &View<'_>) -> Value {
    let evidence = view.evidence;
    let run = &evidence.run;
    let evaluation = &evidence.evaluation;
    let verdict = overall(evidence);
    let reasons = reasons(evidence);
    let gates = evaluation.coverage.iter().map(|gate| {
        json!({ "name": gate.name, "wanted": gate.wanted, "seen": gate.seen, "is_green": gate.is_green() })
    });
    let Tally {
        ok,
        failed,
        unknown,
    } = view.tally;
    json!({
        "verdict": word(&verdict),
        "exit_code": exit_code(&verdict),
        "claim": format!("{} {}", headline(&verdict), environment(view)),
        "reasons": reasons.iter().map(|(_, reason)| reason).collect::<Vec<_>>(),
        "seed": run.seed,
        "profile": run.profile,
        "version": run.version,
        "plant": run.mutant,
        "command": run.command,
        "nodes": run.nodes,
        "seconds": run.seconds,
        "off": run.off,
        "operations": { "ok": ok, "failed": failed, "unknown": unknown },
        "workloads": evaluation.workloads,
        "cluster": evaluation.cluster,
        "coverage": gates.collect::<Vec<_>>(),
        "leader_changes": view.leader_changes(),
        "availability": {
            "result": checkers::availability::verdict(&view.availability),
            "series": view.availability,
        },
        "faults": classes(&view.faults).iter().map(class).collect::<Vec<_>>(),
    })
}

fn exit_code(verdict: &Verdict) -> u8 {
    match verdict {
        Verdict::Valid => 0,
        Verdict::Invalid { .. } => 1,
        Verdict::Unknown { .. } => 2,
    }
}

fn class(class: &Class<'_>) -> Value {
    json!({
        "fault": class.name,
        "installed": class.installed,
        "bitten": class.effective,
        "skipped": class.skipped,
        "longest_gap_ns": class.longest_gap_ns,
    })
}
