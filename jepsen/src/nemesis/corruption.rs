//! Corrupts or deletes synced data on one node at a time, while the others are healthy. Data synced by a
//! quorum must survive, and the affected node must detect the corruption.
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use futures_util::future::BoxFuture;
use harness::rng::Rng;
use harness::wait;

use super::fault_claims::{Claim, DATA};
use super::journal::HarnessViolation;
use super::membership::token;
use super::process::{Targets, choose};
use super::{Class, Fault, FaultContext, InjectionError, Nemesis, require};
use crate::world::disk::flip_bit;
use crate::world::node::Node;
use crate::world::{run, text};

/// The cluster must be healthy again within this time, with the corrupt node as a member (old or
/// new id).
const GOOD_AGAIN_TIMEOUT: Duration = Duration::from_secs(60);
/// A node that must reject its data does so within this time.
const REJECTED_TIMEOUT: Duration = Duration::from_secs(15);
/// A node that is more entries behind its leader has not caught up.
const BEHIND_MAX: u64 = 500;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// A bit in the middle of the log is flipped.
    FlipLog,
    /// The end of the log is overwritten with zeros.
    TornTail,
    /// The log is gone, but not the identity.
    LoseLog,
    /// The whole directory is gone, and the machine joins again.
    Wipe,
    /// The directory is replaced by an older copy.
    OldCopy,
}

struct Corrupted {
    kind: Kind,
    node: Arc<Node>,
    /// Its id before.
    id: u64,
    detail: String,
    /// The removed log.
    aside: Option<PathBuf>,
    /// Held until the cluster has repaired the corruption.
    data: Option<Claim>,
    _claim: Claim,
}

async fn corrupt(
    cx: &FaultContext,
    rng: &mut Rng,
    kind: Kind,
) -> Result<Corrupted, InjectionError> {
    let data = cx.fault_claims.claim(&[DATA])?;
    let (mut nodes, claim) = choose(cx, Targets::One, rng).await?;
    let node = nodes.remove(0);
    let id = all_are_well(cx, &node).await?;
    let token = match kind {
        Kind::Wipe => Some(token(cx, rng).await?),
        _ => None,
    };
    if kind == Kind::OldCopy {
        copy_and_go_on(cx, &node).await?;
    }
    node.kill().await?;
    let log = node.data.join("log");
    let mut aside = None;
    let detail = match kind {
        Kind::FlipLog => flip(&log, rng)?,
        Kind::TornTail => tear(&log, rng)?,
        Kind::LoseLog => {
            let to = node.data.with_file_name("log-aside");
            std::fs::rename(&log, &to).context("moving the log aside")?;
            aside = Some(to);
            "log removed, identity kept".to_owned()
        }
        Kind::Wipe => {
            std::fs::remove_dir_all(&node.data).context("wiping the node")?;
            node.give_token(token.unwrap_or_default());
            "wiped, rejoining".to_owned()
        }
        Kind::OldCopy => {
            std::fs::remove_dir_all(&node.data).context("removing the node's data")?;
            std::fs::rename(copy_of(&node), &node.data).context("restoring the copy")?;
            "started on an older copy of its data".to_owned()
        }
    };
    Ok(Corrupted {
        kind,
        node,
        id,
        detail,
        aside,
        data: Some(data),
        _claim: claim,
    })
}

fn copy_of(node: &Node) -> PathBuf {
    node.data.with_file_name("copy")
}

/// Copies a stopped node's directory and starts it again, so that the copy is older than this
/// start.
async fn copy_and_go_on(cx: &FaultContext, node: &Node) -> Result<(), InjectionError> {
    let copy = copy_of(node);
    if copy.exists() {
        std::fs::remove_dir_all(&copy).context("removing an earlier copy")?;
    }
    node.kill().await?;
    run("cp", &["-a", text(&node.data), text(&copy)]).await?;
    node.start(&cx.world)?;
    let is_back = wait::within(GOOD_AGAIN_TIMEOUT, || async {
        all_are_well(cx, node).await.ok()
    });
    let is_back = is_back.await.map(drop);
    is_back.ok_or_else(|| {
        InjectionError::Skip(format!(
            "{} did not come back after being copied",
            node.name
        ))
    })
}

/// There are enough voters, all run and have caught up, and `node` is a member that responds.
/// Returns its id.
pub(super) async fn all_are_well(cx: &FaultContext, node: &Node) -> Result<u64, InjectionError> {
    let skip =
        |reason: String| InjectionError::Skip(format!("{reason}: another fault could lose data"));
    let statuses = cx.world.statuses().await.into_iter();
    let standing: Vec<_> = statuses
        .filter_map(|(one, status)| Some((one.name.clone(), status?)))
        .collect();
    let latest = standing
        .iter()
        .max_by_key(|(_, status)| (status.role == "leader", status.term, status.committed_index));
    let (_, latest) = latest.ok_or_else(|| skip("no node responds".into()))?;
    if latest.role != "leader" || latest.voters.len() < cx.world.options.voters {
        return Err(skip(
            "there are too few voters, or there is no leader".into(),
        ));
    }
    for voter in &latest.voters {
        let its = standing.iter().find(|(_, status)| status.node == *voter);
        let (name, its) = its.ok_or_else(|| skip(format!("node {voter} does not respond")))?;
        if its.applied_index + BEHIND_MAX < latest.committed_index {
            return Err(skip(format!("{name} is behind")));
        }
    }
    let id = standing.iter().find(|(name, _)| *name == node.name);
    let id = id.map(|(_, status)| status.node);
    let is_member = |id: &u64| latest.voters.contains(id) || latest.learners.contains(id);
    id.filter(is_member)
        .ok_or_else(|| skip(format!("{} is not a member", node.name)))
}

/// Returns the segment with the most data, and the number of its used bytes.
fn fullest_segment(log: &Path) -> Result<(PathBuf, u64)> {
    let mut best = (PathBuf::new(), 0);
    for entry in std::fs::read_dir(log).context("listing the log")? {
        let path = entry.context("listing the log")?.path();
        let bytes = std::fs::read(&path).with_context(|| format!("reading {}", path.display()))?;
        let used = bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0) as u64;
        if used > best.1 {
            best = (path, used);
        }
    }
    Ok(best)
}

fn flip(log: &Path, rng: &mut Rng) -> Result<String> {
    let (segment, used) = fullest_segment(log)?;
    // The head and the tail of the log have their own rules.
    let offset = rng.between(used / 4, used * 3 / 4);
    let bit = u32::try_from(rng.below(8)).expect("below eight");
    flip_bit(&segment, offset, bit)?;
    let name = segment.file_name().unwrap_or_default().to_string_lossy();
    Ok(format!(
        "bit {bit} of byte {offset} of {used} in log/{name} flipped"
    ))
}

fn tear(log: &Path, rng: &mut Rng) -> Result<String> {
    use std::os::unix::fs::FileExt as _;
    let (segment, used) = fullest_segment(log)?;
    let torn = rng.between(64, 2_048).min(used / 2);
    let file = std::fs::File::options().write(true).open(&segment);
    let file = file.context("opening the segment")?;
    let zeros = vec![0; usize::try_from(torn).context("a small number")?];
    file.write_all_at(&zeros, used + 1 - torn)
        .context("overwriting the tail of the log")?;
    file.sync_all().context("syncing the corruption")?;
    Ok(format!(
        "last {torn} of {used} bytes of the log overwritten"
    ))
}

impl Fault for Corrupted {
    fn targets(&self) -> Vec<String> {
        vec![self.node.name.clone()]
    }

    fn detail(&self) -> String {
        format!("kill -9, {}", self.detail)
    }

    fn effect<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            if let Err(error) = self.node.start(&cx.world) {
                cx.journal.failure(format!("{error:#}"));
                return None;
            }
            match self.kind {
                Kind::LoseLog => self.was_rejected(cx).await,
                Kind::FlipLog | Kind::TornTail | Kind::Wipe | Kind::OldCopy => {
                    self.has_new_id().await
                }
            }
        })
    }

    fn heal<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            if let Some(aside) = self.aside.take() {
                let log = self.node.data.join("log");
                if log.exists() {
                    // The next removed log needs the place.
                    std::fs::remove_dir_all(aside).context("removing the lost log")?;
                    return Ok("it created a new log, which is kept".into());
                }
                std::fs::rename(aside, log).context("restoring the log")?;
            }
            if !self.node.is_running() {
                self.node.start(&cx.world)?;
            }
            let good = wait::within(GOOD_AGAIN_TIMEOUT, || async {
                all_are_well(cx, &self.node).await.ok()
            });
            match good.await {
                Some(id) if id == self.id => Ok("a healthy member under its old id".into()),
                Some(id) => Ok(format!(
                    "a healthy member, as node {id} instead of {}",
                    self.id
                )),
                None => {
                    // No other node may lose data in this run.
                    if let Some(data) = self.data.take() {
                        data.keep();
                    }
                    Ok("not yet healthy: no more data is corrupted in this run".into())
                }
            }
        })
    }
}

impl Corrupted {
    async fn was_rejected(&self, cx: &FaultContext) -> Option<String> {
        let ended = wait::within(REJECTED_TIMEOUT, || async { self.node.ended() });
        if let Some(status) = ended.await {
            return Some(format!("refused to start without its log ({status})"));
        }
        cx.journal.violation(HarnessViolation {
            check: "corruption",
            node: Some(self.node.name.clone()),
            reason: format!(
                "{} lost its log but still runs under its old id",
                self.node.name
            ),
            from_ns: cx.journal.now_ns(),
            until_ns: cx.journal.now_ns(),
        });
        Some("runs without the log that it had".into())
    }

    /// A node that notices the corruption gets a new id.
    async fn has_new_id(&self) -> Option<String> {
        let id = wait::within(GOOD_AGAIN_TIMEOUT / 2, || async {
            let id = self.node.status().await.ok()?.node;
            // An old copy is recognised when the node asks to take part, a moment after its first
            // response.
            (self.kind != Kind::OldCopy || id != self.id).then_some(id)
        });
        let id = id.await?;
        (id != self.id).then(|| format!("the node detected it, and is now node {id}"))
    }
}

pub(super) fn all() -> Vec<Nemesis> {
    let corruption = |name, class, kind| {
        Nemesis::new(name, class, move |cx, rng| Box::pin(corrupt(cx, rng, kind)))
            .lasting_ms(500, 3_000)
            .requiring(|_, nodes| {
                let reason = "needs three nodes: the others must keep the data that this one loses";
                require(nodes >= 3, reason)
            })
    };
    vec![
        corruption("disk-flip-log", Class::Disk, Kind::FlipLog),
        corruption("disk-torn-tail", Class::Disk, Kind::TornTail),
        corruption("disk-lose-log", Class::Disk, Kind::LoseLog),
        corruption("operator-wipe", Class::Operator, Kind::Wipe),
        corruption("operator-old-copy", Class::Operator, Kind::OldCopy),
    ]
}
