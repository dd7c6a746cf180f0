//! Keeps openraft running: opens it on the stores, publishes its status, and restarts it after a failure that
//! may be transient.
//!
//! A replica that fails repeatedly stays stopped and reports the cause. Unlimited restarts would hide a failing
//! disk.
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::FutureExt;
use model::id::NodeId;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use tokio::time::Instant;
use transport::network::PeerId;

use crate::config::config;
use crate::core::{Core, Leadership, Raft, Running};
use crate::interface::Error;
use crate::network::Peers;
use crate::recovery::shutdown::{self, Shutdown};
use crate::status;
use crate::store::log_store::Log;
use crate::store::reconcile;
use crate::store::snapshot;
use crate::store::state_machine::StateMachine;
use crate::types::Types;

/// After this many deaths within [`RESTART_WINDOW`], the replica stays stopped.
const RESTARTS_MAX: usize = 3;
const RESTART_WINDOW: Duration = Duration::from_secs(60);
/// How long a dead replica may take to release its stores.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause between a death and the next start.
const PAUSE: Duration = Duration::from_millis(100);
/// How often results that change with every entry are published.
const REPORT_EVERY: Duration = Duration::from_millis(50);

/// The reason that is given after a normal stop.
const REPORTED: &str = "shutdown was requested";

/// Opens openraft on the stores.
///
/// # Errors
/// Why it does not open.
pub(crate) async fn open(core: &Arc<Core>) -> Result<(Raft, Shutdown), String> {
    let (guard, shutdown) = shutdown::channel();
    let applied = Arc::clone(&core.applied);
    let in_words = |error: std::io::Error| error.to_string();
    reconcile::confirm(&*core.log).await.map_err(in_words)?;
    snapshot::finish_interrupted(&applied.durability)
        .await
        .map_err(in_words)?;
    reconcile::reconcile(&applied.durability, &*core.log)
        .await
        .map_err(in_words)?;
    let machine = StateMachine::open(applied, guard.clone()).map_err(|fault| fault.to_string())?;
    let log = Log::new(
        Arc::clone(&core.log),
        Some(Arc::clone(&core.applied.durability)),
        Arc::clone(&core.applied.times),
        core.applied.disk.clone(),
        core.options.limits.append_bytes_max,
        guard,
    );
    let config = Arc::new(config(&core.options)?);
    let mut stopping = core.stopping.subscribe();
    let raft = tokio::select! {
        biased;
        // openraft may retry a snapshot here for a long time.
        _ = stopping.wait_for(|is_stopping| *is_stopping) => {
            shutdown.begin();
            return Err(REPORTED.to_owned());
        }
        raft = Raft::new(core.me(), config, Peers::new(core), log, machine) => {
            raft.map_err(|fatal| fatal.to_string())?
        }
    };
    core.is_eligible
        .store(!core.is_disk_low(), Ordering::Relaxed);
    Ok((raft, shutdown))
}

/// Runs until the replica is stopped, or has died too often.
pub(crate) async fn supervise(core: Arc<Core>, mut raft: Raft, mut shutdown: Shutdown) {
    let mut deaths = RecentFailures::default();
    loop {
        let end = watch_openraft(&core, &raft).await;
        core.set_running(Running::Restarting);
        let (reason, is_released) = close(raft, shutdown).await;
        status::publish(&core);
        if let Some(what) = core.corruption() {
            return stop(&core, what);
        }
        match end {
            End::Reported => return stop(&core, REPORTED.to_owned()),
            End::Died if !is_released => {
                return stop(
                    &core,
                    format!("{reason}; it also did not release its stores"),
                );
            }
            End::Died => {}
        }
        tracing::error!(reason, "the replica failed; restarting it from its stores");
        metrics::counter!("yin_raft_deaths_total").increment(1);
        let Some(reopened) = reopen(&core, &mut deaths, reason).await else {
            return;
        };
        (raft, shutdown) = reopened;
        core.set_running(Running::Raft(raft.clone()));
    }
}

/// Records when this node has applied everything that was committed before it started.
pub(crate) async fn recover(core: Arc<Core>, mut raft: Raft) {
    let mut stopping = core.stopping.subscribe();
    loop {
        tokio::select! {
            biased;
            _ = stopping.wait_for(|is_stopping| *is_stopping) => return,
            recovered = raft.wait_for_recovery(None) => if recovered.is_ok() {
                core.is_recovered.send_replace(true);
                status::publish(&core);
                return;
            },
        }
        // openraft died meanwhile. The reopened one continues from there.
        let next = async {
            let mut every = tokio::time::interval(PAUSE);
            loop {
                every.tick().await;
                match core.raft() {
                    Ok(raft) => return Some(raft),
                    Err(Error::Stopped { .. }) => return None,
                    Err(_) => {}
                }
            }
        };
        match next.await {
            Some(next) => raft = next,
            None => return,
        }
    }
}

/// Why [`watch_openraft`] returned.
enum End {
    Reported,
    Died,
}

/// Publishes openraft's status until it dies or the replica is stopped.
async fn watch_openraft(core: &Core, raft: &Raft) -> End {
    let mut server = raft.server_metrics();
    let mut data = raft.data_metrics();
    let mut stopping = core.stopping.subscribe();
    let mut addresses = BTreeMap::new();
    let mut last_led: Option<Leadership> = None;
    let mut every = tokio::time::interval(REPORT_EVERY);
    every.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        let published = server.borrow_and_update().clone();
        let leadership = Leadership {
            term: published.vote.leader_id.term,
            leader: published.current_leader,
        };
        core.leadership
            .send_if_modified(|known| std::mem::replace(known, leadership) != leadership);
        if leadership.leader.is_some()
            && let Some(before) = last_led.replace(leadership)
            && before != leadership
        {
            metrics::counter!("yin_raft_leader_changes_total").increment(1);
        }
        status::publish(core);
        call_by_address(core, &mut addresses);
        loop {
            tokio::select! {
                _ = stopping.wait_for(|is_stopping| *is_stopping) => return End::Reported,
                changed = server.changed() => match changed {
                    Ok(()) if is_same_role(&published, &server.borrow_watched()) => {}
                    Ok(()) => break,
                    Err(_) => return End::Died,
                },
                _ = every.tick() => match data.changed().now_or_never() {
                    _ if core.corruption().is_some() => return End::Died,
                    None => {}
                    Some(Ok(())) => break,
                    Some(Err(_)) => return End::Died,
                },
            }
        }
    }
}

/// Ignores the time of the leader's last message, which changes with every append.
fn is_same_role(old: &RaftServerMetrics<Types>, new: &RaftServerMetrics<Types>) -> bool {
    (old.vote, old.state, old.current_leader) == (new.vote, new.state, new.current_leader)
        && old.membership_config.log_id() == new.membership_config.log_id()
}

/// Gives the network the members' addresses when the membership has new ones. In between, other
/// sources (gossip) may know better.
fn call_by_address(core: &Core, known: &mut BTreeMap<NodeId, SocketAddr>) {
    let addresses = core.status.borrow().addresses.clone();
    if addresses == *known {
        return;
    }
    let is_first = known.is_empty();
    for (node, address) in &addresses {
        let peer = PeerId(node.0);
        let is_new = known.get(node) != Some(address);
        let is_unknown = core.network.address(peer).is_none();
        if node.0 != core.me() && is_new && (is_unknown || !is_first) {
            core.network.set_address(peer, *address);
        }
    }
    *known = addresses;
}

/// Shuts openraft down. Returns why it ended, and whether it released the stores.
async fn close(raft: Raft, shutdown: Shutdown) -> (String, bool) {
    let running = raft.metrics().borrow_watched().running_state.clone();
    let reason = match running {
        Err(fatal) => fatal.to_string(),
        Ok(()) => "it exited without an error, so it must have panicked".to_owned(),
    };
    if let Err(error) = raft.shutdown().await {
        tracing::warn!(%error, "openraft did not shut down cleanly");
    }
    drop(raft);
    let is_released = tokio::time::timeout(RELEASE_TIMEOUT, shutdown.complete()).await;
    (reason, is_released.is_ok())
}

async fn reopen(
    core: &Arc<Core>,
    deaths: &mut RecentFailures,
    mut reason: String,
) -> Option<(Raft, Shutdown)> {
    let mut stopping = core.stopping.subscribe();
    loop {
        if let Some(what) = core.corruption() {
            stop(core, what);
            return None;
        }
        if deaths.note(Instant::now()) {
            let seconds = RESTART_WINDOW.as_secs();
            stop(
                core,
                format!(
                    "it failed {RESTARTS_MAX} times in {seconds} s, most recently with: {reason}"
                ),
            );
            return None;
        }
        let reported = stopping.wait_for(|is_stopping| *is_stopping);
        if tokio::time::timeout(PAUSE, reported).await.is_ok() {
            stop(core, REPORTED.to_owned());
            return None;
        }
        match open(core).await {
            Ok(opened) => return Some(opened),
            Err(error) => {
                tracing::error!(error, "could not open the replica");
                reason = error;
            }
        }
    }
}

fn stop(core: &Core, reason: String) {
    tracing::info!(reason, "the replica stopped");
    core.set_running(Running::Stopped(reason));
    core.leadership.send_replace(Leadership::default());
    status::publish(core);
}

#[derive(Default)]
struct RecentFailures(VecDeque<Instant>);

impl RecentFailures {
    /// Records a death. Returns true when it is one too many.
    fn note(&mut self, now: Instant) -> bool {
        self.0.push_back(now);
        while self.0.front().is_some_and(|at| now - *at > RESTART_WINDOW) {
            self.0.pop_front();
        }
        self.0.len() >= RESTARTS_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn three_deaths_in_a_minute_are_too_many() {
        let mut deaths = RecentFailures::default();
        let start = Instant::now();
        assert!(!deaths.note(start));
        assert!(!deaths.note(start + Duration::from_secs(30)));
        assert!(!deaths.note(start + Duration::from_secs(61)));
        assert!(deaths.note(start + Duration::from_secs(62)));
    }
}
