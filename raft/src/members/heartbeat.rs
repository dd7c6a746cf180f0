//! Sends the leader's heartbeats, and responds to heartbeats without waiting for a slow disk.
//!
//! openraft's own heartbeats have two limitations, both of which cause unnecessary elections:
//!
//! - The timeout of a heartbeat equals the heartbeat interval. With an interval of 100 ms and a round trip of
//!   180 ms, the leader never receives a response and concludes that it has lost its quorum. So openraft is
//!   configured with a long interval ([`crate::config`]), and this module triggers the heartbeats.
//! - A follower responds only after it has synced all preceding entries. If the disks of a majority stall for a
//!   second, the leader stops sending heartbeats. So a follower bypasses openraft and responds directly when
//!   its disk is slow.
use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{Fatal, RaftError};
use openraft::raft::AppendEntriesResponse;
use tokio::sync::oneshot;
use tokio::time::{MissedTickBehavior, timeout};

use crate::core::{Core, Raft};
use crate::recovery::cancel_safety::uncancelled;
use crate::types::{Types, Vote};

/// A disk usually syncs within this time. Then openraft's own response costs least.
const SYNC_TIME: Duration = Duration::from_millis(5);

/// Sends heartbeats while this node leads, until the replica stops.
pub(crate) async fn run(core: Arc<Core>) {
    let mut stopping = core.stopping.subscribe();
    let mut leadership = core.leadership.subscribe();
    let mut every = tokio::time::interval(core.heartbeat());
    every.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let me = Some(core.me());
        let next = async {
            // An error means that the replica is gone.
            let leads = leadership.wait_for(|now| now.leader == me).await.is_ok();
            every.tick().await;
            leads
        };
        tokio::select! {
            biased;
            _ = stopping.wait_for(|is_stopping| *is_stopping) => return,
            leads = next => if !leads { return },
        }
        if let Ok(raft) = core.raft()
            && let Err(error) = raft.trigger().heartbeat().await
        {
            tracing::debug!(%error, "heartbeat not sent: the replica has stopped");
        }
    }
}

/// Returns openraft's response to a heartbeat of the leader with this `vote`. Returns `None` if openraft has
/// accepted the heartbeat, and only waits for the disk.
///
/// To the leader, the response means that this node voted for no other leader before the heartbeat came. That
/// is certain without the entries, if the vote itself is on the disk.
pub(crate) async fn respond(
    raft: &Raft,
    vote: Vote,
    pending: impl Future<Output = Result<AppendEntriesResponse<Types>, RaftError<Types>>>,
) -> Result<Option<AppendEntriesResponse<Types>>, RaftError<Types>> {
    let mut pending = pin!(pending);
    if let Ok(response) = timeout(SYNC_TIME, &mut pending).await {
        return response.map(Some);
    }
    // openraft reports a vote once it is on the disk.
    let is_saved = raft.metrics().borrow_watched().vote == vote;
    if !is_saved {
        return pending.await.map(Some);
    }
    // openraft takes messages in order, so it has taken the heartbeat when it responds to this one.
    let following = uncancelled(raft, has_vote(raft.clone(), vote));
    tokio::select! {
        biased;
        response = &mut pending => response.map(Some),
        follows = following => match follows.map_err(RaftError::Fatal)? {
            true => Ok(None),
            // It has just voted for another node, or has ended. openraft's response reports it.
            false => pending.await.map(Some),
        },
    }
}

/// Asks openraft whether `vote` is its current vote. Returns `false` if openraft ends before it responds.
///
/// `Raft::with_raft_state` would log an error whenever its caller stops waiting, which is usual here.
async fn has_vote(raft: Raft, vote: Vote) -> Result<bool, Fatal<Types>> {
    let (sender, response) = oneshot::channel();
    let compare = move |state: &openraft::RaftState<Types>| {
        // This fails only if the caller has stopped waiting.
        let _ = sender.send(*state.vote_ref() == vote);
    };
    raft.external_request(compare).await?;
    Ok(response.await == Ok(true))
}
