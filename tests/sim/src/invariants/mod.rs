//! The invariants of a run, one per file. The disks, network and driver report events to [`Monitor`]. The
//! first violation ends the run.
mod applied;
mod blobs;
pub(crate) mod clocks;
mod counters;
pub(crate) mod federation;
mod jobs;
pub(crate) mod levels;
mod log_matching;
mod once;
mod one_leader;
mod quorum;
pub(crate) mod remixes;
mod same_state;
mod votes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::engine::overlay::Changes;
use parking_lot::{Mutex, MutexGuard};
use storage::state::SharedView;

use super::clock;
use super::ledger::{Held, Ledger};
use super::trace::{Trace, note};
use super::wire::{LogId, Vote};

/// A broken invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    pub at_ms: u64,
    pub invariant: &'static str,
    pub detail: String,
}

/// Counts of events. With too few of them a run proves nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    pub elections: u64,
    pub faults: u64,
    pub kills: u64,
    pub power_cuts: u64,
    /// Log writes that were lost in power cuts.
    pub lost_writes: u64,
    pub snapshots_installed: u64,
    pub purges: u64,
    pub memberships: u64,
    /// Changes of a setting of the cluster.
    pub settings: u64,
    /// Acknowledged requests for a key rotation.
    pub rotations: u64,
    /// Originals that were released.
    pub releases: u64,
    /// Videos that got their renditions.
    pub transcodes: u64,
    /// Popular videos whose largest rendition was replaced.
    pub refinements: u64,
    /// The highest view count that was read.
    pub views: u64,
    /// Resumable uploads that received all their bytes.
    pub uploads: u64,
    /// Acknowledged deletions of videos and accounts.
    pub deletions: u64,
    /// Acknowledged writes to groups.
    pub group_changes: u64,
    /// Reads of groups that were compared with the reference model.
    pub group_reads: u64,
    /// Empty groups whose purge was awaited at the end.
    pub group_purges: u64,
    /// Acknowledged remixes, and those of them whose source is a remix.
    pub remixes: u64,
    pub remix_chains: u64,
    /// Remixes that had lost a source to a deletion in the end.
    pub remix_purges: u64,
    /// Copies of videos that other servers deleted on request.
    pub withdrawals: u64,
    /// Nodes that were started on an older copy of their disk.
    pub copies: u64,
    /// Requests from or to a leader since the first fault, and the time over which they were counted.
    pub leader_requests: u64,
    pub leader_requests_ms: (u64, u64),
    pub applied: u64,
    pub ok_operations: u64,
    pub unknown_operations: u64,
    pub failed_operations: u64,
}

/// Checks the invariants of a run. Clones share it.
#[derive(Clone)]
pub(crate) struct Monitor {
    trace: Trace,
    inner: Arc<Mutex<Inner>>,
}

#[derive(Default)]
struct Inner {
    violation: Option<Violation>,
    coverage: Coverage,
    ledgers: BTreeMap<u64, Ledger>,
    one_leader: one_leader::OneLeader,
    votes: votes::Votes,
    log_matching: log_matching::LogMatching,
    quorum: quorum::Quorum,
    applied: applied::Applied,
    same_state: same_state::SameState,
    once: once::Once,
    jobs: jobs::Jobs,
    /// When a node last told another of its start.
    announced_starts: BTreeMap<(u64, u64), u64>,
}

type Checked = Result<(), String>;

impl Inner {
    fn ledger(&mut self, node: u64) -> &mut Ledger {
        self.ledgers.entry(node).or_default()
    }

    fn evaluate(&mut self, invariant: &'static str, evaluated: Checked) {
        if let Err(detail) = evaluated
            && self.violation.is_none()
        {
            self.violation = Some(Violation {
                at_ms: clock::now_ms(),
                invariant,
                detail,
            });
        }
    }
}

/// One commit of a state.
pub(crate) struct Round<'a> {
    pub(crate) node: u64,
    pub(crate) to: LogId,
    pub(crate) changes: &'a Changes,
    /// The hash of the state with these changes.
    pub(crate) hash: u64,
}

impl Monitor {
    pub(crate) fn new(trace: Trace) -> Self {
        Self {
            trace,
            inner: Arc::default(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    pub(crate) fn violation(&self) -> Option<Violation> {
        self.lock().violation.clone()
    }

    pub(crate) fn coverage(&self) -> Coverage {
        self.lock().coverage
    }

    pub(crate) fn count(&self, count: impl FnOnce(&mut Coverage)) {
        count(&mut self.lock().coverage);
    }

    /// Records a check that was made elsewhere.
    pub(crate) fn evaluate(&self, invariant: &'static str, evaluated: Checked) {
        self.lock().evaluate(invariant, evaluated);
    }

    pub(crate) fn appended(&self, node: u64, id: LogId, held: Held) {
        let mut inner = self.lock();
        let evaluated = inner.log_matching.on_append(node, id, &held);
        inner.evaluate("log matching", evaluated);
        inner.ledger(node).append(id.index, held);
    }

    pub(crate) fn vote_written(&self, node: u64, vote: Vote) {
        note!(self.trace, "n{node} votes {vote:?}");
        self.lock().ledger(node).vote(vote);
    }

    pub(crate) fn truncated(&self, node: u64, index: u64) {
        note!(self.trace, "n{node} truncates from {index}");
        let mut inner = self.lock();
        let first = inner.ledger(node).written.entries.get(&index).cloned();
        let evaluated = inner.log_matching.on_truncate(node, index, first.as_ref());
        inner.evaluate("log matching", evaluated);
        inner.ledger(node).truncate(index);
    }

    pub(crate) fn committed_written(&self, node: u64) {
        self.lock().ledger(node).committed();
    }

    pub(crate) fn purged(&self, node: u64, index: u64) {
        note!(self.trace, "n{node} purges to {index}");
        let mut inner = self.lock();
        inner.coverage.purges += 1;
        inner.ledger(node).purge(index);
    }

    /// All writes are synced now. Callers that wait for that are told next.
    pub(crate) fn synced(&self, node: u64) {
        let mut inner = self.lock();
        inner.ledger(node).sync();
        let Some(vote) = inner.ledger(node).synced.vote else {
            return;
        };
        let evaluated = inner.votes.on_synced(node, vote);
        inner.evaluate("one vote per term", evaluated);
        let elected = inner.one_leader.on_vote(vote);
        if elected == Ok(true) {
            inner.coverage.elections += 1;
        }
        inner.evaluate("one leader per term", elected.map(|_| ()));
    }

    /// A candidate has received the vote of `voter`.
    pub(crate) fn granted(&self, voter: u64, vote: Vote) {
        let mut inner = self.lock();
        let evaluated = inner.votes.on_granted(voter, vote);
        inner.evaluate("one vote per term", evaluated);
        let durable = inner.ledger(voter).synced.vote;
        let evaluated = votes::is_durable(voter, vote, durable);
        inner.evaluate("a vote is durable before it is granted", evaluated);
    }

    pub(crate) fn applied(&self, round: &Round<'_>, state_from: Option<u64>) {
        let Round { node, to, hash, .. } = *round;
        note!(self.trace, "n{node} applies to {} {hash:016x}", to.index);
        let mut inner = self.lock();
        let inner = &mut *inner;
        inner.coverage.applied += 1;
        let evaluated = inner.applied.on_commit(node, state_from, to.index);
        inner.evaluate("the applied index never decreases", evaluated);
        let from = state_from.map_or(0, |index| index + 1);
        for index in from..=to.index {
            let held = inner.ledgers.entry(node).or_default();
            let Some(held) = held.written.entries.get(&index).cloned() else {
                let reason = format!("node {node} applied entry {index}, which is not in its log");
                inner.evaluate("applied entries are in the log", Err(reason));
                continue;
            };
            let evaluated = inner.log_matching.on_applied(node, index, &held);
            inner.evaluate(
                "committed entries never change",
                evaluated.clone().map(|_| ()),
            );
            if evaluated == Ok(true) {
                let evaluated = inner.quorum.on_first(index, &held, &inner.ledgers);
                inner.evaluate("committed is synced on a quorum", evaluated);
            }
        }
        let evaluated = inner.once.on_commit(node, from, to.index, round.changes);
        inner.evaluate("a request is applied at most once", evaluated);
        let evaluated = inner.jobs.on_commit(round.changes);
        inner.evaluate("a job completes at most once", evaluated);
        inner.coverage.transcodes = inner.jobs.finished();
        inner.coverage.refinements = inner.jobs.refined();
        inner.coverage.releases = inner.jobs.released();
        let evaluated = inner.same_state.at(node, to.index, hash);
        inner.evaluate("equal index, equal state", evaluated);
    }

    /// A snapshot has replaced the state and is durable.
    pub(crate) fn installed(&self, node: u64, to: LogId, hash: u64) {
        note!(self.trace, "n{node} installs {} {hash:016x}", to.index);
        let mut inner = self.lock();
        inner.coverage.snapshots_installed += 1;
        let evaluated = inner.applied.on_install(node, to.index);
        inner.evaluate("the applied index never decreases", evaluated);
        let evaluated = inner.same_state.at(node, to.index, hash);
        inner.evaluate("equal index, equal state", evaluated);
        let ledger = inner.ledger(node);
        ledger.covered = ledger.covered.max(Some(to.index));
    }

    /// The state up to this position now survives kills and power cuts.
    pub(crate) fn state_durable(&self, node: u64, to: Option<LogId>) {
        let mut inner = self.lock();
        let index = to.map(|id| id.index);
        inner.applied.on_durable(node, index);
        let ledger = inner.ledger(node);
        ledger.covered = ledger.covered.max(index);
    }

    /// A node's process died. After a power cut, `left` unsynced writes survived.
    pub(crate) fn reborn(&self, node: u64, left: Option<usize>, to: Option<LogId>, hash: u64) {
        let mut inner = self.lock();
        let is_power_cut = left.is_some();
        let lost = match left {
            Some(left) => inner.ledger(node).power_cut(left),
            None => {
                inner.ledger(node).kill();
                0
            }
        };
        inner.coverage.lost_writes += lost as u64;
        let index = to.map(|id| id.index);
        note!(
            self.trace,
            "n{node} died, power cut {is_power_cut}, lost {lost}, state at {index:?} {hash:016x}"
        );
        let evaluated = inner.applied.on_reborn(node, index);
        inner.evaluate("a crash leaves a durable prefix", evaluated);
        if let Some(index) = index {
            let evaluated = inner.same_state.at(node, index, hash);
            inner.evaluate("equal index, equal state", evaluated);
        }
    }

    /// Node `by` has told node `to` that it started.
    pub(crate) fn start_announced(&self, by: u64, to: u64) {
        self.lock()
            .announced_starts
            .insert((by, to), clock::now_ms());
    }

    /// Returns whether all of these know of a start of `node` after `since_ms`.
    pub(crate) fn know_a_start(&self, by: &BTreeSet<u64>, node: u64, since_ms: u64) -> bool {
        let inner = self.lock();
        let mut others = by.iter().filter(|other| **other != node);
        others.all(|other| inner.announced_starts.get(&(node, *other)) > Some(&since_ms))
    }

    /// Returns whether exactly these nodes vote, according to their disks.
    pub(crate) fn is_settled(&self, voters: &BTreeSet<u64>) -> bool {
        let inner = self.lock();
        let ledgers = voters.iter().filter_map(|voter| inner.ledgers.get(voter));
        let wanted = [voters.clone()];
        if inner.quorum.newest().is_none_or(|it| it[..] != wanted) {
            return false;
        }
        // A node that has purged its newest membership has applied it.
        let mut newest =
            ledgers.map(|ledger| (ledger.written.membership(), ledger.synced.membership()));
        newest
            .all(|(written, synced)| written == synced && written.is_none_or(|it| it[..] == wanted))
    }

    /// Recounts all counters of a state.
    pub(crate) fn recount(&self, node: u64, view: &SharedView) {
        let evaluated = counters::check(node, view);
        self.evaluate("counters equal their sets", evaluated);
    }
}

/// The bucket must hold the bytes of every video.
pub(crate) fn blobs(node: u64, view: &SharedView, stored: &[String]) -> Checked {
    blobs::check(node, view, stored)
}
