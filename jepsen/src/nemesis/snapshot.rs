//! Corrupts the leader's snapshot just when a follower needs it. The follower must get an intact one.
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use checkers::availability::budget::FaultKind;
use checkers::availability::timeline::Disruption;
use futures_util::future::BoxFuture;
use harness::rng::Rng;
use harness::wait;

use super::corruption::all_are_well;
use super::fault_claims::{Claim, DATA};
use super::process::leader_and_followers;
use super::{Class, Fault, FaultContext, InjectionError, Nemesis, require};
use crate::world::disk::flip_bit;
use crate::world::node::Node;

/// More than the entries that nodes keep behind a snapshot (`world/config.rs`).
const LAG_ENTRIES: u64 = 200;
/// The time limit for the follower to lag that far, and again for the corruption to be reported.
const TIMEOUT: Duration = Duration::from_secs(40);

struct Lagging {
    leader: Arc<Node>,
    follower: Arc<Node>,
    /// The follower's index when it was killed.
    index: u64,
    _claim: Claim,
}

pub(super) fn corrupt_snapshot() -> Nemesis {
    Nemesis::new("corrupt-snapshot", Class::Grey, |cx, rng| {
        Box::pin(kill_follower(cx, rng))
    })
    .lasting_ms(10_000, 14_000)
    .requiring(|_, nodes| require(nodes >= 3, "needs three nodes"))
}

async fn kill_follower(cx: &FaultContext, rng: &mut Rng) -> Result<Lagging, InjectionError> {
    let (leader, mut followers) = leader_and_followers(cx, rng).await?;
    let follower = followers.remove(0);
    let claim = cx
        .fault_claims
        .claim(&[DATA, &leader.name, &follower.name])?;
    all_are_well(cx, &follower).await?;
    let status = follower.status().await;
    let status = status.map_err(|error| InjectionError::Skip(format!("{error:#}")))?;
    follower.kill().await?;
    Ok(Lagging {
        leader,
        follower,
        index: status.committed_index,
        _claim: claim,
    })
}

impl Fault for Lagging {
    fn targets(&self) -> Vec<String> {
        vec![self.follower.name.clone()]
    }

    fn detail(&self) -> String {
        format!(
            "kill -9 until it needs the snapshot of {}, in which a bit is flipped",
            self.leader.name
        )
    }

    fn disruptions(&self, mut whole: Disruption) -> Vec<Disruption> {
        whole.kind = FaultKind::Crash;
        vec![whole]
    }

    fn effect<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            let lags = wait::within(TIMEOUT, || async {
                let status = self.leader.status().await.ok()?;
                (status.snapshot_index > self.index + LAG_ENTRIES).then_some(())
            });
            lags.await?;
            let reports = || {
                let log = std::fs::read_to_string(&self.leader.log).unwrap_or_default();
                log.matches("it is corrupt").count()
            };
            let before = reports();
            let mut flipped = BTreeSet::new();
            // `heal` tries again, and reports an error.
            self.follower.start(&cx.world).ok()?;
            let reported = wait::within(TIMEOUT, || {
                let is_reported = reports() > before;
                if !is_reported {
                    self.flip_new_files(&mut flipped);
                }
                async move { is_reported.then_some(()) }
            });
            reported.await?;
            Some(format!(
                "{} detected the corruption while sending",
                self.leader.name
            ))
        })
    }

    fn heal<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            if !self.follower.is_running() {
                self.follower.start(&cx.world)?;
            }
            Ok("restarted".into())
        })
    }
}

impl Lagging {
    /// The leader may replace its snapshot at any time, so files that have disappeared are skipped.
    fn flip_new_files(&self, flipped: &mut BTreeSet<PathBuf>) {
        let list = |dir: PathBuf| std::fs::read_dir(dir).into_iter().flatten().flatten();
        let snapshots = list(self.leader.data.join("state/snapshots"));
        let complete = snapshots.filter(|it| !it.file_name().to_string_lossy().starts_with("tmp-"));
        for path in complete.flat_map(|it| list(it.path())).map(|it| it.path()) {
            let is_new = path.extension().is_some_and(|it| it == "sst") && !flipped.contains(&path);
            if is_new && flip_bit(&path, 100, 0).is_ok() {
                flipped.insert(path);
            }
        }
    }
}
