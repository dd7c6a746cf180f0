//! The steps that the profile `federation` adds to a run.
use std::sync::atomic::Ordering;

use tokio::task::JoinHandle;

use super::{STAGE_TIMEOUT_MS, StepResult, Stop, World};
use crate::clients::creators::Creator;
use crate::clock;
use crate::peers::Peers;

/// How long the peers must stay correct, so that a late request would show.
const STABLE_MS: u64 = 2_000;
const DAY_MS: i64 = 86_400_000;

#[derive(Default)]
pub(super) struct Creators {
    running: Vec<JoinHandle<Result<(), String>>>,
    /// Has answered remote comments, and changes nothing during the run.
    idle: Option<Creator>,
}

impl World {
    pub(super) fn start_creators(&mut self) -> StepResult<Creators> {
        let Some(peers) = self.environment.peers.clone() else {
            return Ok(Creators::default());
        };
        let preparing = self.outside.spawn(Creator::prepare(
            self.context.clone(),
            peers,
            self.options.seed,
        ));
        let creators = self.wait_for(preparing, STAGE_TIMEOUT_MS, "turning federation on")?;
        let mut creators = creators.map_err(Stop::Broken)?.into_iter();
        Ok(Creators {
            idle: creators.next_back(),
            running: creators.map(|it| self.outside.spawn(it.run())).collect(),
        })
    }

    /// Ends the peers' outages, and waits until they have caught up.
    pub(super) fn evaluate_peers(&mut self, creators: Creators) -> StepResult {
        let Some((peers, idle)) = self.environment.peers.clone().zip(creators.idle) else {
            return Ok(());
        };
        for creator in creators.running {
            self.wait_for(creator, STAGE_TIMEOUT_MS, "a creator's last request")?
                .map_err(Stop::Broken)?;
        }
        peers.have_returned.store(true, Ordering::Relaxed);
        // Videos that were withdrawn too often return on the next day.
        clock::skip_ms(DAY_MS);
        self.await_peers(&peers, "peers end with exactly the videos that may leave")?;
        // Only now, because the short erasure deadline would also end the retries of deletions.
        peers.has_deleted_note.store(true, Ordering::Relaxed);
        let starting = self.outside.spawn(idle.start_checks());
        self.wait_for(
            starting,
            STAGE_TIMEOUT_MS,
            "starting the checks of comments",
        )?
        .map_err(Stop::Broken)?;
        self.await_peers(&peers, "only a deleted remote comment loses its answer")
    }

    fn await_peers(&mut self, peers: &Peers, invariant: &'static str) -> StepResult {
        let began = clock::now_ms();
        let mut wrong_at = clock::now_ms();
        while clock::now_ms() < wrong_at + STABLE_MS {
            if let wrong @ Err(_) = peers.check() {
                wrong_at = clock::now_ms();
                if wrong_at > began + STAGE_TIMEOUT_MS {
                    self.watch.evaluate(invariant, wrong);
                }
            }
            self.tick()?;
        }
        Ok(())
    }
}
