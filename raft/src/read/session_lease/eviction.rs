//! Makes room in the leader's table before it is full, by revoking the sessions that have been idle for longest.
//!
//! Holders read without the leader, so it asks them which sessions are idle. Their responses are only advice: a
//! session leaves the table by an ordinary revocation.
use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use model::engine::level;
use tokio::time::sleep;
use transport::network::PeerId;

use super::table::Candidate;
use super::{SessionKey, leader};
use crate::codec;
use crate::core::Core;
use crate::message::service;

/// The sessions that one round compares.
const SAMPLE: usize = 2_048;
/// A round evicts at most one of this many.
const SAMPLED_PER_EVICTION: usize = 4;

/// Evicts sessions whenever the table is crowded. Never returns.
pub(crate) async fn run(core: Arc<Core>) {
    loop {
        core.sessions.crowded.notified().await;
        if evict(&core)
            .await
            .is_none_or(|freed| freed < SAMPLE / SAMPLED_PER_EVICTION / 2)
        {
            // Most sessions are active, or their holders do not respond.
            sleep(core.sessions.timing.pace()).await;
        } else {
            core.sessions.crowded.notify_one();
        }
    }
}

/// Runs one round. Returns how many sessions it removed; `None` if no table is crowded.
async fn evict(core: &Core) -> Option<usize> {
    let sessions = &core.sessions;
    let term = core.leader().term;
    let holders = {
        let mut state = sessions.lock();
        let table = state.table_of(term).filter(|it| it.is_crowded())?;
        table.sample(SAMPLE, sessions.idle_min, core.clock.since_boot())
    };
    let sampled: usize = holders.values().map(Vec::len).sum();
    let queries = holders
        .into_iter()
        .map(|(node, candidates)| with_idle_times(core, node, candidates));
    let mut victims = join_all(queries).await.concat();
    victims.retain(|it| it.idle >= sessions.idle_min);
    victims.sort_by_key(|it| Reverse(it.idle));
    victims.truncate(sampled.div_ceil(SAMPLED_PER_EVICTION));
    let revocations = sessions
        .lock()
        .table_of(term)?
        .evict(&victims, core.clock.since_boot());
    // A holder that does not confirm keeps its lease, because no write waits. A later round asks it again.
    leader::revoke(core, term, &revocations, |_, _| {}).await;
    let evicted = victims.iter().map(|it| it.session);
    Some(
        sessions
            .lock()
            .table_of(term)?
            .forget(evicted, core.clock.since_boot()),
    )
}

/// Returns the `candidates` with the idle times that their holder `node` knows; none if it does not respond.
async fn with_idle_times(core: &Core, node: u64, candidates: Vec<Candidate>) -> Vec<Candidate> {
    let sessions = Vec::from_iter(candidates.iter().map(|it| it.session));
    let times = if node == core.me() {
        core.sessions.idle_times(&sessions)
    } else if core.level().is_ok_and(|it| it >= level::V0_14) {
        query(core, node, &sessions).await.unwrap_or_default()
    } else {
        // The holder may not know the request. The oldest grants go, and active sessions come back.
        return candidates;
    };
    let known = sessions.into_iter().zip(times);
    let candidates = known.map(|(session, idle)| Candidate {
        session,
        idle: idle.unwrap_or(Duration::MAX),
    });
    candidates.collect()
}

async fn query(core: &Core, node: u64, sessions: &[SessionKey]) -> Option<Vec<Option<Duration>>> {
    let service = service::IDLE_SESSIONS;
    let body = codec::encode(&sessions);
    let request = core
        .network
        .request(PeerId(node), service, body, core.request_timeout(node));
    match request.await {
        Ok(response) => codec::decode(service.name, &response).ok(),
        Err(error) => {
            tracing::debug!(%error, peer = node, "could not ask a node for its idle sessions");
            None
        }
    }
}
