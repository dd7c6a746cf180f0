//! The end of a run: faults are healed, the cluster must converge and accept writes, and the history is
//! checked.
use std::sync::Arc;

use checkers::history::{self, Action, Event, Kind};
use checkers::verdict::Verdict as Checked;
use checkers::{counter, graph, ordered_log, register, set_full, unique, visibility};
use harness::rng::Rng;
use model::cluster::secrets;
use model::engine::command::Reply;
use model::engine::key;
use model::engine::level::{self, LATEST};
use model::engine::read::Read as _;
use model::privacy::erasure;
use model::privacy::purge::{self, Part};
use model::time::{self, AdvanceClock, Timestamp};
use model::video::remix::review;
use raft::interface::Role;
use storage::state::StateStore;

use super::{StepResult, Stop, Verdict, World};
use crate::clients::Client;
use crate::clients::stage::{Setup, proposal};
use crate::clock;
use crate::faults::FaultAction;
use crate::invariants::{Coverage, remixes};
use crate::run_config::Profile;
use crate::trace::note;

/// Time limit for converging after the last fault.
const CONVERGE_TIMEOUT_MS: u64 = 40_000;
/// A run about machines with fewer changes proves nothing.
const MACHINES_MIN: u64 = 3;
/// Time limit for the last requests at one node.
const READ_TIMEOUT_MS: u64 = 60_000;

impl World {
    /// Ends all faults, and upgrades nodes with an older build.
    pub(super) fn mend(&mut self) -> StepResult {
        note!(self.trace, "everything is mended");
        self.has_faults = false;
        self.actions.clear();
        if !self.run_config.is_planned {
            self.later(1, FaultAction::Repair);
        }
        self.net.heal();
        for host in self.hosts.values_mut() {
            host.clock.correct();
            host.disk.disk_state.clear_faults();
            host.resume();
            if host.is_up() && host.level() < LATEST {
                note!(self.trace, "n{} is upgraded", host.id);
                host.kill(false).map_err(Stop::Broken)?;
            }
            if !host.is_up() {
                host.start()?;
            }
        }
        Ok(())
    }

    /// Waits until the cluster has converged, with clients still at work.
    pub(super) fn converge(&mut self) -> StepResult {
        let until = clock::now_ms() + CONVERGE_TIMEOUT_MS;
        while clock::now_ms() < until {
            for _ in 0..50 {
                self.tick()?;
            }
            if self.has_converged() && (!self.run_config.is_planned || self.is_as_wanted().is_ok())
            {
                note!(self.trace, "the cluster converges");
                return Ok(());
            }
        }
        let states: Vec<String> = self.hosts.values().map(describe_host).collect();
        let wanted = self.run_config.is_planned.then(|| self.is_as_wanted());
        let reason = format!(
            "no convergence after {CONVERGE_TIMEOUT_MS} ms: {}; {wanted:?}",
            states.join("; ")
        );
        self.watch.evaluate("liveness", Err(reason));
        Err(Stop::Violated)
    }

    /// Returns whether the cluster has converged. All members know one leader, have recovered, are near, and at the
    /// latest feature level.
    fn has_converged(&self) -> bool {
        let Some(leader) = self.leader() else {
            return false;
        };
        let Some(leading) = self.hosts[&leader].running() else {
            return false;
        };
        let leading = leading.replica.status();
        let members = leading.voters.iter().chain(&leading.learners);
        let mut members = members.map(|member| self.hosts.get(&member.0));
        members.all(|host| {
            let Some(status) = host.and_then(|host| Some(host.running()?.replica.status())) else {
                return false;
            };
            let level = host.map(|host| host.disk.state.read().map(|it| level::of(&it.view)));
            let is_raised = matches!(level, Some(Ok(Ok(LATEST))));
            let keys = host.map(|host| {
                host.disk
                    .state
                    .read()
                    .and_then(|it| secrets::rotation(&it.view))
            });
            is_raised
                && matches!(keys, Some(Ok(keys)) if !keys.is_pending())
                && status.leader.map(|id| id.0) == Some(leader)
                && status.is_recovered
                && status.role != Role::Outside
                && status.applied_index + 200 >= leading.committed_index
        })
    }

    /// The current members.
    pub(super) fn members(&self) -> Vec<u64> {
        let leader = self.leader().and_then(|id| self.hosts.get(&id)?.running());
        let Some(status) = leader.map(|leader| leader.replica.status()) else {
            return Vec::new();
        };
        let members = status.voters.iter().chain(&status.learners);
        members.map(|member| member.0).collect()
    }

    /// Checks that every member takes a write.
    pub(super) fn last_writes(&mut self, stage: &Arc<Setup>) -> StepResult {
        for node in self.members() {
            let rng = Rng::for_purpose(self.options.seed, &format!("last write {node}"));
            let client = Client::new(self.context.clone(), Arc::clone(stage), 0, rng);
            let mut client = client.guest();
            let writing = self
                .outside
                .spawn(async move { client.write_at_last(node).await });
            let evaluated = self.wait_for(writing, READ_TIMEOUT_MS, "the last writes")?;
            // An earlier order may have removed it.
            if self.members().contains(&node) {
                self.watch.evaluate("liveness", evaluated);
            }
        }
        Ok(())
    }

    /// Reads everything at every member. They are read concurrently, because each simulated second costs CPU time at
    /// all of them.
    pub(super) fn last_reads(&mut self, stage: &Arc<Setup>) -> StepResult {
        let mut readings = Vec::new();
        for (turn, node) in self.members().into_iter().enumerate() {
            let number = turn % self.run_config.clients;
            let rng = Rng::for_purpose(self.options.seed, &format!("last {node}"));
            let client = Client::new(self.context.clone(), Arc::clone(stage), number, rng);
            let mut client = client.guest();
            let reading = self
                .outside
                .spawn(async move { client.read_everything(node).await });
            readings.push((node, reading));
        }
        for (node, reading) in readings {
            let task = reading.abort_handle();
            let until = clock::now_ms() + READ_TIMEOUT_MS;
            let result = self.wait_for(reading, READ_TIMEOUT_MS, "the last reads");
            let has_timed_out = clock::now_ms() > until && !task.is_finished();
            let members = self.members();
            // An earlier order may have removed it, and then each of its reads waits for a timeout.
            let is_removed = !members.is_empty() && !members.contains(&node);
            match result {
                Err(Stop::Broken(_)) if is_removed && has_timed_out => task.abort(),
                result => result?,
            }
        }
        Ok(())
    }

    /// Checks what only a finished run can show.
    pub(super) fn evaluate_all(&mut self) -> StepResult {
        self.finish_purges()?;
        self.await_same_index()?;
        for id in self.members() {
            self.recount(id);
            self.evaluate_blobs(id);
        }
        self.evaluate_remixes();
        self.evaluate_history();
        match self.watch.violation() {
            Some(_) => Err(Stop::Violated),
            None => Ok(()),
        }
    }

    /// Waits until the data of all deleted videos and accounts is purged, and then that of empty groups.
    fn finish_purges(&mut self) -> StepResult {
        // The other purges must finish before log time moves, which would also end their waits.
        let groups = self.await_purges(|part| part != Part::Group)?;
        if groups > 0 {
            self.skip_wait_of_groups()?;
            self.await_purges(|_| true)?;
            self.watch.count(|it| it.group_purges += groups as u64);
        }
        Ok(())
    }

    /// Waits until no review of remixes and no purge of a part that `is_due` is pending. Returns the number of the other
    /// purges.
    fn await_purges(&mut self, is_due: impl Fn(Part) -> bool) -> StepResult<usize> {
        let until = clock::now_ms() + CONVERGE_TIMEOUT_MS;
        while clock::now_ms() < until {
            if let Some(parts) = self.pending_purges()
                && !parts.iter().copied().any(&is_due)
                && self.has_pending_reviews() == Some(false)
            {
                return Ok(parts.len());
            }
            for _ in 0..50 {
                self.tick()?;
            }
        }
        let pending = self.pending_purges();
        let reviews = self.has_pending_reviews();
        let reason = format!(
            "unfinished after {CONVERGE_TIMEOUT_MS} ms without faults: purges {pending:?}, reviews {reviews:?}"
        );
        self.watch.evaluate("liveness", Err(reason));
        Err(Stop::Violated)
    }

    /// Returns the parts of the leader's unfinished purges, including those that are not queued yet, if there is a leader.
    fn pending_purges(&self) -> Option<Vec<Part>> {
        let reading = self.hosts[&self.leader()?].disk.state.read().ok()?;
        let pending = purge::pending(&reading.view);
        let queued = pending.map(|entry| Some(entry.ok()?.0.part));
        let empty = reading.view.list::<key::EmptyGroup>((), None);
        let waiting = empty.map(|entry| entry.ok().map(|_| Part::Group));
        queued.chain(waiting).collect()
    }

    /// Returns whether the leader has remixes to review, if there is a leader.
    fn has_pending_reviews(&self) -> Option<bool> {
        let reading = self.hosts[&self.leader()?].disk.state.read().ok()?;
        review::is_due(&reading.view).ok()
    }

    /// Advances log time by a tenth of the erasure deadline, for which the purge of an empty group waits.
    fn skip_wait_of_groups(&mut self) -> StepResult {
        let ends = self.hosts.values().filter_map(|host| {
            let view = host.disk.state.read().ok()?.view;
            let wait_ms = erasure::deadline_ms(&view).ok()? / 10;
            Some(Timestamp(time::log_time(&view).ok()?.0 + wait_ms + 1))
        });
        let advance = AdvanceClock {
            to: ends.max().unwrap_or_default(),
            is_ordered: true,
        };
        let mut rng = Rng::for_purpose(self.options.seed, "purges of groups");
        let proposal = proposal(&mut rng, advance.into());
        let context = self.context.clone();
        let advancing = async move { context.propose_until_applied(proposal, &mut rng).await };
        let advancing = self.outside.spawn(advancing);
        match self.wait_for(advancing, READ_TIMEOUT_MS, "advancing log time")? {
            Some(Reply::Done) => Ok(()),
            other => Err(Stop::Broken(format!("advancing log time: {other:?}"))),
        }
    }

    /// Waits until all members have applied the same index.
    fn await_same_index(&mut self) -> StepResult {
        let until = clock::now_ms() + CONVERGE_TIMEOUT_MS;
        loop {
            let members = self.members();
            let mut applied = members.iter().map(|id| {
                let running = self.hosts.get(id).and_then(super::Host::running);
                running.map(|running| running.replica.status().applied_index)
            });
            let first = applied.next().flatten();
            if first.is_some() && applied.all(|index| index == first) {
                return Ok(());
            }
            if clock::now_ms() > until {
                let states: Vec<String> = self.hosts.values().map(describe_host).collect();
                let reason = format!("the members did not converge: {}", states.join("; "));
                self.watch.evaluate("liveness", Err(reason));
                return Err(Stop::Violated);
            }
            self.tick()?;
        }
    }

    /// No video may lack its bytes.
    fn evaluate_blobs(&self, id: u64) {
        let Ok(reading) = self.hosts[&id].disk.state.read() else {
            return;
        };
        let keys = self.blobs.keys();
        let evaluated = crate::invariants::blobs(id, &reading.view, &keys);
        self.watch.evaluate("every video has its blob", evaluated);
    }

    /// All members have the same state, so this reads the leader's.
    fn evaluate_remixes(&self) {
        let story = self.stage.as_ref().and_then(|it| it.story.lock().take());
        let reading = self.leader().map(|id| self.hosts[&id].disk.state.read());
        let (Some(story), Some(Ok(reading))) = (story, reading) else {
            return;
        };
        let evaluated = remixes::check_state(&story, &reading.view);
        self.watch
            .evaluate("a remix keeps only its upload after a deletion", evaluated);
        let is_deleted = |number: &usize| story.clips[*number].is_deleted;
        let clips = story.clips.iter();
        let purged = clips.filter(|it| !it.is_deleted && it.sources.iter().any(is_deleted));
        self.watch
            .count(|it| it.remix_purges = purged.count() as u64);
    }

    fn evaluate_history(&self) {
        let mut events = self.context.record.events();
        if self.options.is_canary {
            corrupt(&mut events);
        }
        let calls = match history::calls(&events) {
            Ok(calls) => calls,
            Err(reason) => {
                return self
                    .watch
                    .evaluate("the harness records a valid history", Err(reason));
            }
        };
        let verdicts = [
            ("registers are linearizable", register::check(&calls, 0)),
            ("nothing acknowledged is lost", set_full::check(&calls)),
            ("one order per conversation", ordered_log::check(&calls)),
            ("counts are possible", counter::check(&calls)),
            ("a name has one winner", unique::check(&calls)),
            ("both ends of an edge agree", graph::check(&calls)),
            ("restricted videos are hidden", visibility::check(&calls)),
        ];
        for (invariant, verdict) in verdicts {
            if let Checked::Invalid { reason, operations } = verdict {
                let seen: Vec<String> = operations
                    .iter()
                    .filter_map(|index| events.get(*index))
                    .map(|event| format!("{event:?}"))
                    .collect();
                let reason = format!("{reason}\n    {}", seen.join("\n    "));
                self.watch.evaluate(invariant, Err(reason));
            }
        }
    }

    /// Returns whether enough happened for a pass to be meaningful.
    pub(super) fn enough(&self) -> Verdict {
        let Coverage {
            elections,
            faults,
            memberships,
            ok_operations,
            ..
        } = self.watch.coverage();
        if ok_operations < 20 {
            return Verdict::Unknown(format!("only {ok_operations} operations succeeded"));
        }
        if self.options.scenario.is_some() {
            return Verdict::Pass;
        }
        if let Some(script) = self.options.script {
            return match (script.is_reached)(&self.watch.coverage()) {
                true => Verdict::Pass,
                false => Verdict::Unknown(format!("{} was not reached", script.name)),
            };
        }
        if self.options.profile != Profile::Calm && (faults == 0 || elections < 2) {
            return Verdict::Unknown(format!("{faults} faults, {elections} elections"));
        }
        if self.options.profile == Profile::Machines && memberships < MACHINES_MIN {
            return Verdict::Unknown(format!("only {memberships} machines joined, moved or left"));
        }
        Verdict::Pass
    }
}

/// Empties the last set that was read.
fn corrupt(events: &mut [Event]) {
    let is_full = |event: &&mut Event| {
        let is_read =
            matches!(&event.action, Action::ReadSet { elements: Some(it), .. } if !it.is_empty());
        event.kind == Kind::Ok && is_read
    };
    if let Some(event) = events.iter_mut().rev().find(is_full)
        && let Action::ReadSet { elements, .. } = &mut event.action
    {
        *elements = Some(Vec::new());
    }
}

fn describe_host(host: &super::Host) -> String {
    match host.running() {
        None => format!("n{} up {} not booted", host.id, host.is_up()),
        Some(running) => {
            let it = running.replica.status();
            format!(
                "n{} {:?} of {:?} term {} applied {} committed {} last {} recovered {} stopped {:?} voters {:?}",
                host.id,
                it.role,
                it.leader,
                it.term,
                it.applied_index,
                it.committed_index,
                it.last_log_index,
                it.is_recovered,
                it.stopped,
                it.voters,
            )
        }
    }
}
