//! Builds a state by applying commands in rounds: first users, then videos, then all other kinds
//! mixed.
use std::time::{Duration, Instant};

use anyhow::Result;
use harness::rng::Rng;
use indicatif::{ProgressBar, ProgressStyle};
use model::account::token::TokenHash;
use model::engine::command::{Command, Operation};
use model::social::comment::AddComment;
use model::social::favorite::Like;
use model::social::message::SendMessage;
use model::social::relation::Follow;
use serde::Serialize;
use storage::state::StateStore as _;

use crate::plan::{Kind, Plan};
use crate::rest::{process_time, settle};
use crate::store::Store;
use crate::world::{World, publish, register, token};

/// Number of commands that are applied and committed together.
const ROUND: usize = 256;
/// Without a terminal for the progress bar, a line is printed after this number of commands.
const REPORT_EVERY: usize = 250_000;

/// What it cost to build a state.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct BuildCost {
    pub commands: usize,
    /// Until flushes and compactions were done.
    pub seconds: f64,
    /// CPU time of all threads in µs per command.
    pub process_us: f64,
}

/// Collects commands into rounds, applies them and shows the progress.
pub struct Filler {
    pub store: Store,
    round: Vec<Command>,
    bar: ProgressBar,
    commands: usize,
    began: Instant,
    /// CPU time of this process at the start.
    before: Duration,
    reported: LastReport,
}

/// Where the last printed line ended.
#[derive(Default)]
struct LastReport {
    commands: usize,
    used: Duration,
}

impl Filler {
    /// Starts to fill `store` with about `commands` commands.
    pub fn new(store: Store, commands: usize) -> Result<Self> {
        let bar = ProgressBar::new(commands as u64);
        let style = "{bar:30.cyan} {human_pos}/{human_len} commands, {per_sec}, {eta} left";
        bar.set_style(ProgressStyle::with_template(style)?);
        Ok(Self {
            store,
            round: Vec::with_capacity(ROUND),
            bar,
            commands: 0,
            began: Instant::now(),
            before: process_time(),
            reported: LastReport::default(),
        })
    }

    /// Adds a command and applies the round when it is full.
    pub fn push(&mut self, actor: Option<TokenHash>, operation: Operation) -> Result<()> {
        let command = self.store.command(actor, operation);
        self.round.push(command);
        if self.round.len() == ROUND {
            self.flush()?;
        }
        Ok(())
    }

    /// Applies the commands that are left in the round.
    pub fn flush(&mut self) -> Result<()> {
        let round = std::mem::take(&mut self.round);
        self.commands += round.len();
        self.bar.inc(round.len() as u64);
        if !round.is_empty() {
            self.store.apply(round)?;
        }
        if self.commands >= self.reported.commands + REPORT_EVERY {
            self.report();
        }
        self.store.sweep_if_due()
    }

    /// Prints the progress and the cost of the commands since the last line.
    fn report(&mut self) {
        let used = process_time() - self.before;
        let commands = self.commands - self.reported.commands;
        if self.bar.is_hidden() {
            eprintln!(
                "{} commands, {:.0} s, the last {commands} at {:.1} µs of CPU time each",
                self.commands,
                self.began.elapsed().as_secs_f64(),
                per_command(used - self.reported.used, commands)
            );
        }
        self.reported = LastReport {
            commands: self.commands,
            used,
        };
    }

    /// Registers the users, lets them publish the videos, and reads the ids back.
    pub fn world(&mut self, users: usize, videos: usize) -> Result<World> {
        for user in 0..users {
            self.push(None, register(user))?;
        }
        for video in 0..videos {
            self.push(Some(token(video % users)), publish(video))?;
        }
        self.flush()?;
        World::read(&self.store.view()?)
    }

    /// Makes the state durable and waits until flushes and compactions are done.
    pub fn finish(mut self) -> Result<BuildCost> {
        self.flush()?;
        self.store.state().make_durable()?;
        settle();
        self.bar.finish_and_clear();
        let used = process_time() - self.before;
        let building = BuildCost {
            commands: self.commands,
            seconds: self.began.elapsed().as_secs_f64(),
            process_us: per_command(used, self.commands),
        };
        eprintln!(
            "built: {} commands in {:.0} s, {:.1} µs of CPU time each",
            building.commands, building.seconds, building.process_us
        );
        Ok(building)
    }
}

/// Returns µs per command.
fn per_command(used: Duration, commands: usize) -> f64 {
    used.as_secs_f64() * 1e6 / commands.max(1) as f64
}

/// Builds the state of `plan` and returns its users and videos.
pub fn by_plan(filler: &mut Filler, plan: &Plan) -> Result<World> {
    let world = filler.world(plan.users, plan.videos)?;
    let mut rng = Rng::new(3);
    let mut left = plan.interactions();
    let mut done = [0; 4];
    let mut all: usize = left.iter().map(|(_, count)| count).sum();
    while all > 0 {
        let mut thrown = rng.index(all);
        let mut place = 0;
        while thrown >= left[place].1 {
            thrown -= left[place].1;
            place += 1;
        }
        let (user, operation) = happening(plan, &world, left[place].0, done[place], &mut rng);
        filler.push(Some(token(user)), operation)?;
        left[place].1 -= 1;
        done[place] += 1;
        all -= 1;
    }
    Ok(world)
}

/// Returns operation `count` of one kind and the number of its user; users take turns.
fn happening(
    plan: &Plan,
    world: &World,
    kind: Kind,
    count: usize,
    rng: &mut Rng,
) -> (usize, Operation) {
    let user = count % plan.users;
    let step = count / plan.users;
    let operation = match kind {
        Kind::Like => Operation::Like(Like {
            video: world.videos[plan.likes.target(user, step)],
        }),
        Kind::Follow => Operation::Follow(Follow {
            user: world.users[plan.followee(user, step)],
        }),
        Kind::Comment => Operation::AddComment(AddComment {
            video: world.videos[rng.index(plan.videos)],
            text: format!("comment number {count}, as long as most of them are"),
        }),
        Kind::Message => Operation::SendMessage(SendMessage::text(
            world.users[plan.peer(user, step)],
            format!("message number {count}, as long as most of them are"),
        )),
    };
    (user, operation)
}
