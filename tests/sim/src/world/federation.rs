//! The steps that the profile `federation` adds to a run.
use std::sync::atomic::Ordering;

use tokio::task::JoinHandle;

use super::{STAGE_TIMEOUT_MS, StepResult, Stop, World};
use crate::clients::creators::Creator;
use crate::clock;

/// How long the peers must stay correct, so that a late request would show.
const STABLE_MS: u64 = 2_000;

type Creators = Vec<JoinHandle<Result<(), String>>>;

impl World {
    pub(super) fn start_creators(&mut self) -> StepResult<Creators> {
        let Some(peers) = self.environment.peers.clone() else {
            return Ok(Vec::new());
        };
        let preparing = self.outside.spawn(Creator::prepare(
            self.context.clone(),
            peers,
            self.options.seed,
        ));
        let creators = self.wait_for(preparing, STAGE_TIMEOUT_MS, "turning federation on")?;
        let creators = creators.map_err(Stop::Broken)?.into_iter();
        Ok(creators.map(|it| self.outside.spawn(it.run())).collect())
    }

    /// Ends the peers' outages, and waits until they have caught up.
    pub(super) fn evaluate_peers(&mut self, creators: Creators) -> StepResult {
        let Some(peers) = self.environment.peers.clone() else {
            return Ok(());
        };
        for creator in creators {
            self.wait_for(creator, STAGE_TIMEOUT_MS, "a creator's last request")?
                .map_err(Stop::Broken)?;
        }
        peers.have_returned.store(true, Ordering::Relaxed);
        let began = clock::now_ms();
        let mut wrong_at = clock::now_ms();
        while clock::now_ms() < wrong_at + STABLE_MS {
            if let wrong @ Err(_) = peers.check() {
                wrong_at = clock::now_ms();
                if wrong_at > began + STAGE_TIMEOUT_MS {
                    self.watch
                        .evaluate("peers end with exactly the videos that may leave", wrong);
                }
            }
            self.tick()?;
        }
        Ok(())
    }
}
