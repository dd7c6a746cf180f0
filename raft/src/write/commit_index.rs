//! Delivers the commit index to voters without messages of its own.
//!
//! openraft follows each entry with an empty append that carries only the new commit index. The leader defers that
//! append ([`defer`]), and usually the next entry replaces it. A node that has forwarded writes gets the index in
//! the response to them ([`encode_response`], [`learn`]). Neither step affects safety: the first is a delayed or
//! lost message, and the second a message that the leader would have sent anyway.
use std::sync::Weak;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::{self, Fuse};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::base::BoxStream;
use openraft::raft::AppendEntriesRequest;
use tokio::time::{sleep, timeout};

use crate::codec::{self, Malformed, WireLogId};
use crate::core::Core;
use crate::members::pacing;
use crate::message::WriteOutcome;
use crate::types::{LogId, Payload, Types, Vote, index_of};

/// The longest deferral. Local reads and event streams at a voter lag by this much after the last write.
const DEFERRAL_MAX: Duration = Duration::from_millis(50);

type Append = AppendEntriesRequest<Types>;

/// The appends to one peer.
struct Appends {
    core: Weak<Core>,
    peer: u64,
    input: Fuse<BoxStream<'static, Append>>,
    /// The highest commit index that was sent.
    sent: u64,
    /// Commits up to this index are never deferred; `None` before the first append. It covers changes of
    /// membership, a new leader's first entry, and all that an earlier stream may have carried.
    urgent: Option<u64>,
}

/// Returns `input`, the appends to `peer`, without the empty ones that a later append supersedes in time.
pub(crate) fn defer(
    core: Weak<Core>,
    peer: u64,
    input: BoxStream<'static, Append>,
) -> BoxStream<'static, Append> {
    let appends = Appends {
        core,
        peer,
        input: input.fuse(),
        sent: 0,
        urgent: None,
    };
    Box::pin(stream::unfold(appends, |mut appends| async {
        let append = appends.next().await?;
        appends.record(&append);
        Some((append, appends))
    }))
}

impl Appends {
    async fn next(&mut self) -> Option<Append> {
        let mut append = self.input.next().await?;
        if !append.entries.is_empty() || self.urgent.is_none_or(|index| self.sent < index) {
            return Some(append);
        }
        // Appends to a learner are paced already.
        let is_required = match self.core.upgrade() {
            Some(core) if !pacing::is_learner(&core, self.peer) => {
                core.pacing.until_required(self.peer, self.sent)
            }
            _ => return Some(append),
        };
        let is_due = sleep(DEFERRAL_MAX);
        tokio::pin!(is_required, is_due);
        while append.entries.is_empty() {
            tokio::select! {
                biased;
                later = self.input.next() => match later {
                    Some(later) => append = later,
                    None => break,
                },
                () = &mut is_required => break,
                () = &mut is_due => break,
            }
        }
        Some(append)
    }

    fn record(&mut self, append: &Append) {
        self.sent = index_of(append.leader_commit.as_ref());
        self.urgent
            .get_or_insert(index_of(append.prev_log_id.as_ref()));
        for entry in &append.entries {
            if !matches!(entry.payload, Payload::Normal(_)) {
                self.urgent = Some(entry.log_id.index());
            }
        }
    }
}

/// Encodes the response to the writes that `node` has forwarded, and ensures that it learns of their commit.
///
/// For a voter, the id of a committed entry follows the outcomes.
pub(crate) fn encode_response(core: &Core, node: u64, outcomes: &[WriteOutcome]) -> Bytes {
    let is_committed = |outcome: &WriteOutcome| {
        matches!(
            outcome,
            WriteOutcome::Done { .. } | WriteOutcome::Revoking { .. }
        )
    };
    let committed = *core.last_committed.lock();
    if let Some(committed) = committed
        && outcomes.iter().any(is_committed)
        && !pacing::is_learner(core, node)
    {
        return codec::encode(&(outcomes, WireLogId::from(committed)));
    }
    core.pacing.require(node, core.applied.progress.applied());
    codec::encode(&outcomes)
}

/// Decodes either form of [`encode_response`].
pub(crate) fn decode_response(
    response: &[u8],
) -> Result<(Vec<WriteOutcome>, Option<LogId>), Malformed> {
    let what = "outcomes of writes";
    match codec::decode::<(_, WireLogId)>(what, response) {
        Ok((outcomes, committed)) => Ok((outcomes, Some(committed.into()))),
        Err(_) => Ok((codec::decode(what, response)?, None)),
    }
}

/// Tells this node's openraft that `leader` has committed its entry `committed`.
///
/// The entry may still be on its way. If it takes longer than [`DEFERRAL_MAX`], the leader's own append follows it.
pub(crate) async fn learn(core: &Core, leader: u64, committed: LogId) {
    let Ok(raft) = core.raft() else { return };
    let mut metrics = raft.data_metrics();
    let has_entry = async {
        while metrics.borrow_watched().last_log < Some(committed) {
            if metrics.changed().await.is_err() {
                return false;
            }
        }
        true
    };
    let term = committed.committed_leader_id().term;
    if timeout(DEFERRAL_MAX, has_entry).await != Ok(true)
        || metrics.borrow_watched().local_committed >= Some(committed)
        || core.election_timer.lock().is_fenced(term)
    {
        return;
    }
    // If the log has an entry of a later term, openraft rejects this vote, and nothing changes.
    let append = raft.append_entries(Append {
        vote: Vote::new_committed(term, leader),
        prev_log_id: Some(committed),
        entries: Vec::new(),
        leader_commit: Some(committed),
    });
    // The response waits for the disk, and is not needed.
    if let Ok(Err(error)) = timeout(DEFERRAL_MAX, append).await {
        tracing::debug!(%error, "could not pass on the leader's commit index");
    }
}
