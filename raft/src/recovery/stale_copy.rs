//! Detects a node that was started from an older copy of its data directory, before it votes without the
//! entries that the copy lacks.
//!
//! Each start of a node gets a sequence number and a random name, which are persisted before anything else
//! happens. The node announces them to every voter, and each voter records the latest start. An older copy does
//! not contain that start:
//!
//! ```text
//! node 3 starts: number 7, name "a"    node 1 records (7, "a")
//! an operator copies its directory
//! node 3 starts: number 8, name "b"    node 1 records (8, "b")
//! an operator restores the copy
//! node 3 starts: number 8, name "c"    node 1 has (8, "b"): this is an older copy
//! ```
//!
//! The leader also knows how far each follower's log extended. This reveals a copy that lacks entries but no
//! start.
//!
//! A detected copy is treated as corrupt, and the node rejoins as a new learner. A copy that no live voter can
//! detect is accepted; `docs/concepts/failures.md` lists these cases.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use model::error::Fault;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use storage::metadata::MetadataStore;
use tokio::sync::watch;
use tokio::time::Instant;
use transport::network::{HandlerError, PeerId};

use crate::codec;
use crate::core::Core;
use crate::members::old_builds;
use crate::message::{Start, StartAnnouncement, StartResponse, service};
use crate::status;
use crate::store::reconcile;
use crate::types::index_of;

/// A node tells this many starts by name. If a copy was started more often since it was made, it passes for
/// the original, unless its log is too short.
const NAMES_MAX: usize = 256;
/// With more other nodes than this, those that are no members any more are forgotten.
const OTHERS_MAX: usize = 256;

/// Kept on disk beside log and state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StartRecords {
    /// How often this node was started.
    number: u64,
    /// The names of the latest starts, the newest last.
    names: Vec<u64>,
    /// The last start that each other node told.
    others: BTreeMap<u64, Start>,
    /// This node was recognised as a copy. If it starts again, an operator has removed the corruption note, and
    /// wants to continue with this copy.
    is_copy: bool,
}

/// This node's starts, and those of other nodes.
pub(crate) struct Starts {
    metadata: Arc<dyn MetadataStore>,
    kept: Mutex<StartRecords>,
    /// True once every voter that responds knows this start.
    are_reported: watch::Sender<bool>,
    /// Set when this node first follows a leader or votes. From then on the cluster counts on its log,
    /// and voters note its starts without comparing them.
    takes_part: AtomicBool,
}

impl Starts {
    /// Records a start under a random `name`.
    ///
    /// # Errors
    /// When the disk fails, or the stored starts cannot be decoded.
    pub(crate) fn begin(metadata: Arc<dyn MetadataStore>, name: u64) -> Result<Self, Fault> {
        let mut kept: StartRecords = match metadata.load()? {
            Some(saved) => codec::decode("the record of node starts", &saved)
                .map_err(|error| Fault(error.to_string()))?,
            None => StartRecords::default(),
        };
        let is_accepted = std::mem::take(&mut kept.is_copy);
        if is_accepted {
            tracing::warn!(
                "this node runs on an older copy of its data, as permitted by an operator"
            );
        }
        kept.number += 1;
        kept.names.push(name);
        let superfluous = kept.names.len().saturating_sub(NAMES_MAX);
        kept.names.drain(..superfluous);
        metadata.save(&codec::encode(&kept))?;
        Ok(Self {
            metadata,
            kept: Mutex::new(kept),
            are_reported: watch::Sender::default(),
            takes_part: AtomicBool::new(is_accepted),
        })
    }

    fn lock(&self) -> MutexGuard<'_, StartRecords> {
        self.kept.lock()
    }

    fn takes_part(&self) -> bool {
        self.takes_part.load(Ordering::Acquire)
    }

    fn announcement(&self) -> StartAnnouncement {
        let kept = self.lock();
        StartAnnouncement {
            number: kept.number,
            names: kept.names.clone(),
            takes_part: self.takes_part(),
        }
    }

    /// Stores the starts that node `from` tells. If the node lacks its own latest start, returns that start.
    fn hear(
        &self,
        from: u64,
        reported: &StartAnnouncement,
        members: &BTreeSet<u64>,
    ) -> Option<Start> {
        let mut kept = self.lock();
        let known = kept.others.get(&from).copied();
        if let Some(known) = known.filter(|known| !reported.takes_part && reported.lacks(*known)) {
            return Some(known);
        }
        let latest = reported.latest();
        if known != Some(latest) {
            kept.others.insert(from, latest);
            if kept.others.len() > OTHERS_MAX {
                kept.others
                    .retain(|node, _| *node == from || members.contains(node));
            }
            self.save(&kept);
        }
        None
    }

    /// After a failed save, they are known until this process ends.
    fn save(&self, kept: &StartRecords) {
        if let Err(Fault(reason)) = self.metadata.save(&codec::encode(kept)) {
            tracing::warn!(reason, "could not record the starts of other nodes");
        }
    }
}

impl StartAnnouncement {
    fn latest(&self) -> Start {
        Start {
            number: self.number,
            name: self.names.last().copied().unwrap_or_default(),
        }
    }

    /// Returns whether this node was copied before `start`, which it made itself.
    fn lacks(&self, start: Start) -> bool {
        let Some(ago) = self.number.checked_sub(start.number) else {
            return true;
        };
        let ago = usize::try_from(ago).unwrap_or(usize::MAX);
        let name = self.names.iter().rev().nth(ago);
        name.is_some_and(|name| *name != start.name)
    }
}

pub(crate) fn hear(core: &Core, from: PeerId, reported: &StartAnnouncement) -> StartResponse {
    let status = status::now(core);
    let members = status.addresses.keys().map(|node| node.0).collect();
    if let Some(Start { number, .. }) = core.starts.hear(from.0, reported, &members) {
        return StartResponse::Later { number };
    }
    let mut replicated = status.replicated.into_iter();
    let acknowledged = replicated.find(|(node, _)| node.0 == from.0);
    StartResponse::Plausible {
        had: acknowledged.map_or(0, |(_, index)| index.min(status.committed_index)),
    }
}

/// Tells every voter about this start; those that are away as soon as they are back.
pub(crate) async fn notify_all(core: Arc<Core>) {
    let core = &*core;
    let deadline = Instant::now() + Duration::from_millis(core.options.timing.election_max_ms);
    let mut reported = BTreeSet::new();
    loop {
        let untold: Vec<PeerId> = match voters(core) {
            Ok(voters) => voters
                .difference(&reported)
                .map(|node| PeerId(*node))
                .collect(),
            // Until the voters can be read, this node does not vote.
            Err(Fault(reason)) => {
                tracing::warn!(
                    reason,
                    "could not determine which nodes to notify of this start"
                );
                tokio::time::sleep(Duration::from_millis(core.options.timing.watch_ms)).await;
                continue;
            }
        };
        let reporting = untold.iter().map(|peer| announce(core, *peer));
        let responses = join_all(reporting).await;
        let responded = untold.iter().zip(&responses).filter(|(_, it)| it.is_ok());
        reported.extend(responded.map(|(peer, _)| peer.0));
        let is_all = responses.iter().all(Result::is_ok);
        if is_all || Instant::now() >= deadline {
            core.starts.are_reported.send_replace(true);
        }
        let pause = if *core.starts.are_reported.borrow() {
            Duration::from_millis(core.options.timing.watch_ms)
        } else {
            core.heartbeat() / 2
        };
        tokio::time::sleep(pause).await;
    }
}

/// Returns the other voters, as far as this node has applied the log.
fn voters(core: &Core) -> Result<BTreeSet<u64>, Fault> {
    let stored = core.applied.durability.membership()?;
    let membership = stored.membership();
    for (node, member) in membership.nodes() {
        let peer = PeerId(*node);
        if *node != core.me() && core.network.address(peer).is_none() {
            core.network.set_address(peer, member.address);
        }
    }
    let others = membership.voter_ids().filter(|node| *node != core.me());
    Ok(others.collect())
}

/// Returns once this node may follow `leader`.
///
/// # Errors
/// When `leader` does not respond, runs an [old build](old_builds), or knows that this node is an older copy.
pub(crate) async fn before_following(core: &Core, leader: PeerId) -> Result<(), HandlerError> {
    if !old_builds::is_upgraded(core) {
        Box::pin(old_builds::check(core, leader)).await?;
    }
    if core.starts.takes_part() {
        return Ok(());
    }
    announce(core, leader).await.map_err(HandlerError)?;
    core.starts.takes_part.store(true, Ordering::Release);
    Ok(())
}

/// Returns once this node may vote for `peer`, or ask it for its vote.
///
/// # Errors
/// As [`before_following`].
pub(crate) async fn before_voting(core: &Core, peer: PeerId) -> Result<(), HandlerError> {
    let mut are_reported = core.starts.are_reported.subscribe();
    let are_reported = are_reported.wait_for(|are_reported| *are_reported).await;
    are_reported.map_err(|_| HandlerError("this replica is stopping".to_owned()))?;
    before_following(core, peer).await
}

/// Tells `peer` about this start, and checks the response.
///
/// # Errors
/// When it does not respond, or knows that this node is an older copy.
pub(crate) async fn announce(core: &Core, peer: PeerId) -> Result<(), String> {
    let body = codec::encode(&core.starts.announcement());
    let timeout = core.request_timeout(peer.0);
    let response = core.network.request(peer, service::START, body, timeout);
    let response = response.await.map_err(|error| error.to_string())?;
    let heard = codec::decode(service::START.name, &response);
    let reason = match heard.map_err(|error| error.to_string())? {
        StartResponse::Later { number } => {
            let latest = core.starts.announcement().number;
            format!(
                "node {peer} has recorded start number {number} of this node, but the last start \
                 in this data is number {latest}"
            )
        }
        StartResponse::Plausible { had } => {
            let reach = reach(core).map_err(|error| error.to_string())?;
            if reach >= had {
                return Ok(());
            }
            format!(
                "its log ends at entry {reach}, but the leader, node {peer}, knows that it had \
                 entry {had}"
            )
        }
    };
    let reason = format!("this is an older copy of the node's data: {reason}");
    core.starts.takes_part.store(false, Ordering::Release);
    core.applied.durability.note_corruption(&reason);
    let mut kept = core.starts.lock();
    kept.is_copy = true;
    core.starts.save(&kept);
    Err(reason)
}

/// Returns the last index that this node has, in its log or in its state.
fn reach(core: &Core) -> std::io::Result<u64> {
    let applied = core.applied.durability.applied();
    let applied = index_of(applied.map_err(std::io::Error::other)?.as_ref());
    Ok(reconcile::last_index(&*core.log)?.max(applied))
}
