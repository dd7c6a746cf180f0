//! Checks that the healed cluster converges. All nodes must be ready and have applied the same entries,
//! every recount must match, and the bucket must contain every video that the state refers to.
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use checkers::verdict::Verdict;
use harness::wait;

use crate::evidence::CheckResult;
use crate::world::node::Node;
use crate::world::{World, admin};

/// Time limit, counted from the end of all faults.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Time limit for a recount of everything on a busy machine.
const VERIFY: Duration = Duration::from_secs(60);
const REPORTED: usize = 3;

pub(super) async fn evaluate(
    world: &World,
    stalled_ms: u64,
    stall_max_ms: u64,
) -> Vec<CheckResult> {
    let begun = Instant::now();
    let convergence = match converged(world).await {
        Ok(()) => Verdict::Valid,
        Err(reason) if stalled_ms > stall_max_ms => Verdict::Unknown {
            reason: format!("{reason}; but this machine stalled for {stalled_ms} ms"),
        },
        Err(reason) => Verdict::Invalid {
            reason: format!("{reason} within {TIMEOUT:?} after all faults were healed"),
            operations: vec![],
        },
    };
    println!("converge   {convergence:?} after {:?}", begun.elapsed());
    let mut recounts = Verdict::Valid;
    for node in world.nodes() {
        recounts = recounts.and(recount(&node).await);
    }
    vec![
        CheckResult {
            check: "convergence".into(),
            verdict: convergence,
        },
        CheckResult {
            check: "recount".into(),
            verdict: recounts,
        },
        CheckResult {
            check: "blobs".into(),
            verdict: blobs(&world.node(0)).await,
        },
    ]
}

/// Looks up every video and cover that a node's state names.
pub(super) async fn blobs(node: &Node) -> Verdict {
    let report = admin::get_json(&node.data, "verify/blobs", VERIFY).await;
    match report.map(|report| (report["missing_count"].as_u64(), report)) {
        Ok((Some(0), report)) => {
            println!("blobs      {} referenced, none missing", report["named"]);
            Verdict::Valid
        }
        Ok((Some(count), report)) => Verdict::Invalid {
            reason: format!(
                "{count} blobs are not in the bucket, e.g. {}",
                report["missing"][0]
            ),
            operations: vec![],
        },
        Ok((None, report)) => Verdict::Unknown {
            reason: format!("{}: no count of missing blobs: {report}", node.name),
        },
        Err(error) => Verdict::Unknown {
            reason: format!("{}: {error:#}", node.name),
        },
    }
}

/// Waits until every node is ready and at the same index.
async fn converged(world: &World) -> Result<(), String> {
    let missing = parking_lot::Mutex::new(String::new());
    let report = |reason: String| *missing.lock() = reason;
    let all = wait::within(TIMEOUT, || async {
        for node in world.nodes() {
            if let Err(error) = node.is_ready().await {
                let reason = node.unready_reason().await;
                report(format!("{} is not ready: {error:#}, {reason}", node.name));
                return None;
            }
        }
        let statuses = world.statuses().await;
        let indexes: Vec<(&Arc<Node>, Option<u64>)> = statuses
            .iter()
            .map(|(node, status)| (node, status.as_ref().map(|status| status.applied_index)))
            .collect();
        let is_same = indexes.windows(2).all(|pair| pair[0].1 == pair[1].1);
        if is_same && indexes.iter().all(|(_, index)| index.is_some()) {
            return Some(());
        }
        let reported: Vec<String> = indexes
            .iter()
            .map(|(node, index)| format!("{} {index:?}", node.name))
            .collect();
        report(format!("applied indexes differ: {}", reported.join(", ")));
        None
    });
    match all.await {
        Some(()) => Ok(()),
        None => Err(missing.into_inner()),
    }
}

pub(super) async fn recount(node: &Node) -> Verdict {
    match differences(node).await {
        Ok((0, _)) => Verdict::Valid,
        Ok((count, reported)) => Verdict::Invalid {
            reason: format!("{}: {count} differences, e.g. {reported}", node.name),
            operations: vec![],
        },
        Err(error) => Verdict::Unknown {
            reason: format!("{}: {error:#}", node.name),
        },
    }
}

async fn differences(node: &Node) -> Result<(u64, String)> {
    let report = admin::get_json(&node.data, "verify", VERIFY).await?;
    let count = report["difference_count"].as_u64();
    let reported = report["differences"].as_array().into_iter().flatten();
    let reported: Vec<String> = reported.take(REPORTED).map(ToString::to_string).collect();
    Ok((
        count.context("a count of differences")?,
        reported.join("; "),
    ))
}
