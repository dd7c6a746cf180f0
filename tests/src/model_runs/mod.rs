//! Tests the state machine alone with thousands of histories a minute: no network, no disk, no
//! clock, and one seed per history.
//!
//! A history is a log of random commands with repeats ([`steps`]). Replicas apply it with different
//! batches, crashes and snapshots ([`replicas`]), and must give the same replies and end with the
//! same bytes. An independent oracle must expect each reply ([`oracle`]), and queries must agree
//! with it ([`queries`]). A restore of an earlier state must revive nothing ([`restores`]), and a
//! legal hold must lose nothing ([`holds`]).
mod alerts;
mod friends;
mod holds;
mod notifications;
mod oracle;
mod purges;
mod queries;
mod replicas;
mod restores;
mod saved;
mod steps;
mod top_comments;

use std::collections::BTreeSet;
use std::fmt;
use std::ops::AddAssign;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use harness::rng::Rng;
use model::engine::apply::Outcome;
use model::engine::command::{Command, Operation, Reply};
use model::engine::event::Event;
use model::engine::key::{self, Key as _};
use model::engine::memory::Memory;
use model::engine::read::Read as _;
use model::id::{UserId, VideoId};
use model::verify;
use oracle::Oracle;
use replicas::Replicas;
use steps::Steps;

/// The number of steps between two recounts, each followed by random queries.
const CHECK_EVERY: u64 = 16;

/// A broken law, and where in the history it broke.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    pub seed: u64,
    /// Number of steps that repeats the violation.
    pub steps: u64,
    /// The step that showed it.
    pub at: u64,
    /// The name of the broken law.
    pub law: &'static str,
    pub what: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            seed,
            steps,
            at,
            law,
            what,
        } = self;
        writeln!(f, "violation of {law} at step {at} of seed {seed}: {what}")?;
        write!(
            f,
            "reproduce: model --from {seed} --seeds 1 --steps {steps}"
        )
    }
}

/// Counts of events. A run in which one of them is 0 proves little.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    pub commands: u64,
    pub done: u64,
    pub rejected: u64,
    pub repeats: u64,
    pub expired: u64,
    pub swept: u64,
    pub kills: u64,
    pub power_cuts: u64,
    pub replayed: u64,
    pub snapshots: u64,
    pub queries: u64,
    /// How often a video for friends was shown to a friend.
    pub friends: u64,
    /// How often one was hidden although one of the two users followed the other.
    pub one_way_follows: u64,
    /// How often a user under legal hold lost something.
    pub kept: u64,
    /// How many alerts for new posts were sent.
    pub alerts: u64,
    /// The names of the operations that succeeded.
    succeeded: BTreeSet<&'static str>,
}

impl AddAssign for Stats {
    fn add_assign(&mut self, other: Self) {
        self.commands += other.commands;
        self.done += other.done;
        self.rejected += other.rejected;
        self.repeats += other.repeats;
        self.expired += other.expired;
        self.swept += other.swept;
        self.kills += other.kills;
        self.power_cuts += other.power_cuts;
        self.replayed += other.replayed;
        self.snapshots += other.snapshots;
        self.queries += other.queries;
        self.friends += other.friends;
        self.one_way_follows += other.one_way_follows;
        self.kept += other.kept;
        self.alerts += other.alerts;
        self.succeeded.extend(other.succeeded);
    }
}

impl Stats {
    /// Returns the names of the operations that never succeeded.
    #[must_use]
    pub fn untested(&self) -> Vec<&'static str> {
        let names = Operation::NAMES.iter().copied();
        names.filter(|it| !self.succeeded.contains(it)).collect()
    }

    /// Returns the names of the events that never happened.
    #[must_use]
    pub fn gaps(&self) -> Vec<&'static str> {
        let all = [
            ("done", self.done),
            ("rejected", self.rejected),
            ("repeats", self.repeats),
            ("expired", self.expired),
            ("swept", self.swept),
            ("kills", self.kills),
            ("power cuts", self.power_cuts),
            ("replayed", self.replayed),
            ("snapshots", self.snapshots),
            ("queries", self.queries),
            ("friends", self.friends),
            ("one-way follows", self.one_way_follows),
            ("kept by holds", self.kept),
            ("alerts", self.alerts),
        ];
        let never = all.into_iter().filter(|(_, count)| *count == 0);
        never.map(|(name, _)| name).collect()
    }
}

impl fmt::Display for Stats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} commands: {} done, {} rejected, {} repeats, {} expired, {} swept; \
             {} kills, {} power cuts, {} commands replayed, {} snapshots installed; {} queries; \
             videos for friends: {} shown, {} hidden despite a one-way follow; {} kept by holds; {} alerts",
            self.commands,
            self.done,
            self.rejected,
            self.repeats,
            self.expired,
            self.swept,
            self.kills,
            self.power_cuts,
            self.replayed,
            self.snapshots,
            self.queries,
            self.friends,
            self.one_way_follows,
            self.kept,
            self.alerts
        )
    }
}

/// A broken law: its name, and what was seen.
type Broken = (&'static str, String);

/// Plays one history.
///
/// # Errors
/// The first [`Violation`].
pub fn run_seed(seed: u64, steps: u64) -> Result<Stats, Violation> {
    let mut history = History::new(seed);
    for at in 0..steps {
        history
            .step()
            .and_then(|()| history.check(at, steps))
            .map_err(|(law, what)| Violation {
                seed,
                steps,
                at,
                law,
                what,
            })?;
    }
    Ok(history.stats)
}

/// Plays histories from seed `from` on, on all processors, until a law breaks.
///
/// # Errors
/// The [`Violation`] with the lowest seed among those that were found.
pub fn run_seeds(from: u64, seeds: u64, steps: u64) -> Result<Stats, Violation> {
    let next = AtomicU64::new(0);
    let results = Mutex::new((Stats::default(), None::<Violation>));
    let lock = || results.lock().unwrap_or_else(PoisonError::into_inner);
    let play = || {
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            if number >= seeds || lock().1.is_some() {
                return;
            }
            let played = run_seed(from.wrapping_add(number), steps);
            let mut results = lock();
            match played {
                Ok(stats) => results.0 += stats,
                Err(found) if results.1.as_ref().is_some_and(|it| it.seed < found.seed) => {}
                Err(found) => results.1 = Some(found),
            }
        }
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(play);
        }
    });
    let (stats, violation) = results.into_inner().unwrap_or_else(PoisonError::into_inner);
    violation.map_or(Ok(stats), Err)
}

/// A history in progress.
struct History {
    rng: Rng,
    steps: Steps,
    oracle: Oracle,
    replicas: Replicas,
    /// Likes and follows, derived from events alone.
    likes: Vec<(UserId, VideoId)>,
    follows: Vec<(UserId, UserId)>,
    alerts: alerts::Sent,
    stats: Stats,
    /// The state after half of the steps, which is restored at the end.
    earlier: Memory,
}

impl History {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        Self {
            steps: Steps::new(&mut rng),
            oracle: Oracle::default(),
            replicas: Replicas::default(),
            likes: Vec::new(),
            follows: Vec::new(),
            alerts: alerts::Sent::default(),
            stats: Stats::default(),
            earlier: Memory::default(),
            rng,
        }
    }

    fn step(&mut self) -> Result<(), Broken> {
        let command = self.steps.next(&mut self.rng, &self.oracle);
        let is_repeat = self.oracle.remembers(&command);
        let is_keyed_repeat = self.oracle.remembers_key(&command);
        let totals = self.replicas.state().read(&key::Watermarks {});
        self.oracle.sequence = totals
            .map_err(replicas::faulty)?
            .map_or(0, |it| it.sequence);
        let noted = self.oracle.note_outdated_sizes(self.replicas.state());
        noted.map_err(replicas::faulty)?;
        let held = self.oracle.held_possessions();
        let expected = self.oracle.apply(&command);
        let is_purge = matches!(command.operation, Operation::Purge(_)) && !is_repeat;
        let before = is_purge.then(|| self.replicas.state().clone());
        let outcome = self.replicas.first(command.clone())?;
        if let Some(before) = before {
            purges::check(before, &command, self.replicas.state())?;
        }
        check_no_effect(&command, &outcome, is_repeat, is_keyed_repeat)?;
        self.check_events(&outcome.events)?;
        self.stats.alerts += self.alerts.check(&self.oracle, &command, &outcome.events)?;
        let reply = outcome.reply;
        if !matches!(reply, Reply::Rejected(_)) {
            self.stats.succeeded.insert(command.operation.name());
        }
        self.stats.commands += 1;
        self.stats.repeats += u64::from(is_repeat);
        match &reply {
            Reply::Rejected(model::error::Rejection::RequestExpired) => self.stats.expired += 1,
            Reply::Rejected(_) => self.stats.rejected += 1,
            Reply::Swept { removed } => self.stats.swept += removed,
            _ => self.stats.done += 1,
        }
        if plain(reply.clone()) != expected {
            let what = format!("the reply was {reply:?}, the oracle expects {expected:?}");
            return Err(("replies", what));
        }
        self.stats.kept += holds::check(&held, &self.oracle, &outcome.changes)?;
        self.replicas.second(&mut self.rng, &mut self.stats)
    }

    /// Checks that a subscriber can maintain likes and follows from events.
    fn check_events(&mut self, events: &[Event]) -> Result<(), Broken> {
        for event in events {
            let is_on = matches!(event, Event::Liked { .. } | Event::Followed { .. });
            match *event {
                Event::Liked { user, video } | Event::Unliked { user, video } => {
                    oracle::set(&mut self.likes, (user, video), is_on);
                }
                Event::Followed { follower, followee }
                | Event::Unfollowed { follower, followee } => {
                    oracle::set(&mut self.follows, (follower, followee), is_on);
                }
                _ => {}
            }
        }
        same("like-events", &self.likes.as_slice(), &self.oracle.likes())?;
        same(
            "follow-events",
            &self.follows.as_slice(),
            &self.oracle.follows(),
        )
    }

    fn check(&mut self, at: u64, steps: u64) -> Result<(), Broken> {
        let is_last = at + 1 == steps;
        if at == steps / 2 {
            self.earlier = self.replicas.state().clone();
        }
        if !at.is_multiple_of(CHECK_EVERY) && !is_last {
            return Ok(());
        }
        let state = self.replicas.state();
        let report = verify::recount(state).map_err(|fault| ("recount", fault.to_string()))?;
        if let Some(difference) = report.differences.first() {
            return Err(("recount", format!("{difference:?}")));
        }
        same("recount", &report, &self.oracle.report())?;
        friends::check(&self.oracle, state, &mut self.stats)?;
        let count = if is_last { 60 } else { 9 };
        for _ in 0..count {
            queries::check(&mut self.rng, &self.oracle, state)?;
            self.stats.queries += 1;
        }
        if is_last {
            restores::check(&self.earlier, state)?;
            self.replicas.finish(&mut self.rng, &mut self.stats)?;
        }
        Ok(())
    }
}

fn same<T: fmt::Debug + PartialEq>(law: &'static str, seen: &T, known: &T) -> Result<(), Broken> {
    if seen == known {
        return Ok(());
    }
    Err((law, format!("got {seen:?}, expected {known:?}")))
}

/// Checks that repeated and rejected commands emit no events and write only bookkeeping keys.
fn check_no_effect(
    command: &Command,
    outcome: &Outcome,
    is_repeat: bool,
    is_keyed_repeat: bool,
) -> Result<(), Broken> {
    let issued = command.issued;
    let request = command.request;
    let own_reply = key::Request { issued, request }.encode();
    let (law, allowed) = if is_repeat {
        ("exactly-once", vec![])
    } else if matches!(outcome.reply, Reply::Rejected(_)) {
        ("rejections", vec![own_reply])
    } else if is_keyed_repeat {
        (
            "idempotency-keys",
            vec![own_reply, key::Watermarks {}.encode()],
        )
    } else {
        return Ok(());
    };
    if outcome.events.is_empty() && outcome.changes.keys().all(|key| allowed.contains(key)) {
        return Ok(());
    }
    Err((
        law,
        format!("this command must have no effect: {command:?}"),
    ))
}

/// Removes the error text from a reply, because the oracle does not know it.
fn plain(reply: Reply) -> Reply {
    use model::error::Rejection::InvalidSetting;
    match reply {
        Reply::Rejected(InvalidSetting(_)) => Reply::Rejected(InvalidSetting(String::new())),
        other => other,
    }
}
