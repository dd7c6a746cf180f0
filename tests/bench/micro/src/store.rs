//! A state that applies commands like the replicated state machine: each round is applied to the last
//! committed view and committed immediately.

use anyhow::{Result, ensure};
use bytes::Bytes;
use model::account::token::TokenHash;
use model::engine::apply::apply_all;
use model::engine::command::{Command, Operation, Reply, RequestId};
use model::engine::key::{Key as _, Watermarks};
use model::engine::level;
use model::engine::overlay::Changes;
use model::engine::read::Read as _;
use model::engine::record::Record as _;
use model::engine::sweep::Sweep;
use model::time::Timestamp;
use storage::directory_owner::DirectoryOwner;
use storage::state::rocks::RocksState;
use storage::state::{SharedView, StateStore as _};

use harness::rng::Rng;

/// Commands per millisecond of log time, as in a cluster with 1,000 writes a second. The pace
/// decides how many requests are remembered: those of one hour.
const COMMANDS_PER_MS: u64 = 1;
/// The node sweeps expired records every 30 s, 1,000 at a time.
const SWEEP_EVERY_MS: u64 = 30_000;
const SWEEP_LIMIT: u32 = 1_000;
/// Fewer than one sweep comes per this number of commands. A margin of a minute covers the rest.
const SWEEP_SHARE: u64 = 100;
const MARGIN_MS: u64 = 60_000;

/// A state with its own clock and its own sequence of request ids.
pub struct Store {
    state: RocksState,
    marker: Bytes,
    /// Log time at command 0.
    begin: Timestamp,
    /// Number of commands so far.
    count: u64,
    requests: Rng,
    swept: Timestamp,
}

impl Store {
    /// Creates an empty state at the latest feature level, which no node will use.
    pub fn create(dir: &std::path::Path) -> Result<Self> {
        let owner = DirectoryOwner {
            cluster_id: "bench".to_owned(),
            node: 1,
            incarnation: [1; 16],
        };
        let state = RocksState::create(dir, &owner, Default::default())?;
        state.commit(Changes::new(), "unused".into())?;
        let mut store = Self::adopt(state, Timestamp(1_795_000_000_000), 0)?;
        store.apply_one(None, level::raise(level::LATEST))?;
        Ok(store)
    }

    /// Takes over the state of a stopped node, to fill it from outside.
    ///
    /// The node's position in the log is kept, so that the node continues from there. Its times are
    /// set back far enough that all `commands`, with their sweeps, end before `now`. So the node's
    /// clock is ahead of them, and the state remembers as many requests as a cluster with this
    /// pace.
    pub fn adopt(state: RocksState, now: Timestamp, commands: usize) -> Result<Self> {
        let reading = state.read()?;
        ensure!(!reading.marker.is_empty(), "the node was never started");
        let commands = commands as u64;
        let length = (commands + commands / SWEEP_SHARE) / COMMANDS_PER_MS + MARGIN_MS;
        let clock = Timestamp(now.0.saturating_sub(length));
        let mut totals = reading.view.read(&Watermarks {})?.unwrap_or_default();
        ensure!(totals.users == 0, "the node has users already");
        totals.clock = clock;
        totals.stamped = clock;
        totals.request_time = clock;
        totals.requests_swept = totals.requests_swept.min(clock);
        let changes = Changes::from([(Watermarks {}.encode(), Some(totals.encode()))]);
        state.commit(changes, reading.marker.clone())?;
        Ok(Self {
            state,
            marker: reading.marker,
            begin: clock,
            count: COMMANDS_PER_MS,
            requests: Rng::new(clock.0),
            swept: clock,
        })
    }

    pub fn state(&self) -> &RocksState {
        &self.state
    }

    /// Returns a view of the committed state.
    pub fn view(&self) -> Result<SharedView> {
        Ok(self.state.read()?.view)
    }

    /// Returns the next command, with a new request id and its own time.
    pub fn command(&mut self, actor: Option<TokenHash>, operation: Operation) -> Command {
        self.count += 1;
        let now = self.now();
        let mut request = [0; 16];
        for half in request.as_chunks_mut::<8>().0 {
            half.copy_from_slice(&self.requests.next_u64().to_be_bytes());
        }
        Command {
            request: RequestId(request),
            issued: now,
            stamp: now,
            actor,
            operation,
        }
    }

    /// Applies `commands` as one round.
    pub fn apply(&self, commands: Vec<Command>) -> Result<Vec<Reply>> {
        let batch = apply_all(&self.state.read()?.view, commands)?;
        self.state.commit(batch.changes, self.marker.clone())?;
        // One purge can finish another.
        let rejected = batch
            .replies
            .iter()
            .find(|reply| matches!(reply, Reply::Rejected(it) if *it != model::error::Rejection::JobTaken));
        ensure!(rejected.is_none(), "a command was rejected: {rejected:?}");
        Ok(batch.replies)
    }

    /// Applies one command in a round of its own.
    pub fn apply_one(&mut self, actor: Option<TokenHash>, operation: Operation) -> Result<Reply> {
        let command = self.command(actor, operation);
        let replies = self.apply(vec![command])?;
        let [reply] = <[Reply; 1]>::try_from(replies)
            .map_err(|replies| anyhow::anyhow!("one command, but {} replies", replies.len()))?;
        Ok(reply)
    }

    /// Removes expired records as often as a leader does. Call it regularly.
    pub fn sweep_if_due(&mut self) -> Result<()> {
        if self.now().0 < self.swept.0 + SWEEP_EVERY_MS {
            return Ok(());
        }
        self.swept = self.now();
        let sweep = Operation::Sweep(Sweep { limit: SWEEP_LIMIT });
        let all = Reply::Swept {
            removed: u64::from(SWEEP_LIMIT),
        };
        while self.apply_one(None, sweep.clone())? == all {}
        Ok(())
    }

    /// Lets time pass without commands.
    pub fn wait(&mut self, ms: u64) {
        self.begin.0 += ms;
    }

    fn now(&self) -> Timestamp {
        Timestamp(self.begin.0 + self.count / COMMANDS_PER_MS)
    }
}

#[cfg(test)]
mod tests {
    use storage::state::options::Options;

    use super::*;
    use crate::fill::{Filler, by_plan};
    use crate::plan::Plan;
    use crate::roster::Roster;

    const BEGIN: Timestamp = Timestamp(1_795_000_000_000);

    fn owner() -> DirectoryOwner {
        DirectoryOwner {
            cluster_id: "0123456789abcdef0123456789abcdef".to_owned(),
            node: 1,
            incarnation: [1; 16],
        }
    }

    #[test]
    fn a_filling_may_begin_hours_before_the_last_command_of_the_node() {
        let dir = tempfile::tempdir().unwrap();
        let state = RocksState::create(dir.path(), &owner(), Options::default()).unwrap();
        let totals = model::engine::record::Totals {
            level: level::LATEST,
            clock: BEGIN,
            stamped: BEGIN,
            request_time: BEGIN,
            ..Default::default()
        };
        let changes = Changes::from([(Watermarks {}.encode(), Some(totals.encode()))]);
        state.commit(changes, Bytes::from_static(&[7; 64])).unwrap();
        let mut store = Store::adopt(state, BEGIN, 10_000_000).unwrap();
        store.apply_one(None, crate::world::register(0)).unwrap();
    }

    #[test]
    fn a_node_keeps_its_place_in_the_log_and_its_clock_is_ahead() {
        let dir = tempfile::tempdir().unwrap();
        let state = RocksState::create(dir.path(), &owner(), Options::default()).unwrap();
        let plan = Plan::of(10_000);
        let now = BEGIN;
        assert!(Store::adopt(state.clone(), now, plan.objects()).is_err());
        let marker = Bytes::from_static(b"entry 5");
        state.commit(Changes::new(), marker.clone()).unwrap();
        let store = Store::adopt(state.clone(), now, plan.objects()).unwrap();
        let mut filler = Filler::new(store, plan.objects()).unwrap();
        let world = by_plan(&mut filler, &plan).unwrap();
        filler.flush().unwrap();
        let reading = state.read().unwrap();
        assert_eq!(reading.marker, marker);
        let clock = model::time::log_time(&reading.view).unwrap();
        assert!((now.0 - 2 * MARGIN_MS..now.0).contains(&clock.0));
        // The token on the roster identifies its user.
        let roster = Roster::of(&plan, &world);
        assert_eq!((roster.users.len(), roster.videos.len()), (50, 250));
        assert!(roster.users.iter().all(|user| user.likes_from < 250));
        let found = model::account::token::user(&reading.view, crate::world::token(0)).unwrap();
        assert_eq!(found.map(|user| user.0), Some(roster.users[0].id));
        // A state can be filled only once.
        assert!(Store::adopt(state, now, plan.objects()).is_err());
    }
}
