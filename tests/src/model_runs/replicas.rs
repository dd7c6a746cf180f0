//! Replicas that apply the same log in different ways.
//!
//! The first applies one command after another to a plain map. The second works like a node:
//! batches with a marker, kills, power cuts and replays. Now and then a new node with its snapshot
//! replaces it.
use bytes::Bytes;
use harness::rng::Rng;
use model::engine::apply::{Outcome, apply, apply_all};
use model::engine::command::{Command, Reply};
use model::engine::event::Event;
use model::engine::memory::Memory;
use model::error::Fault;
use storage::state::StateStore as _;
use storage::state::memory::MemoryState;

use super::{Broken, Stats};

const BATCH_MAX: u64 = 9;

/// Both replicas and their log.
#[derive(Default)]
pub(super) struct Replicas {
    first: Memory,
    log: Vec<Entry>,
    second: MemoryState,
    /// How much of the log the second has applied now, and at most.
    applied: usize,
    ever: usize,
}

struct Entry {
    command: Command,
    reply: Reply,
    events: Vec<Event>,
}

pub(super) fn faulty(fault: Fault) -> Broken {
    ("no-fault", fault.to_string())
}

impl Replicas {
    /// The state of the first replica.
    pub(super) fn state(&self) -> &Memory {
        &self.first
    }

    /// Appends a command and applies it at the first replica.
    pub(super) fn first(&mut self, command: Command) -> Result<Outcome, Broken> {
        let encoded = postcard::to_vec(&command).expect("commands can be encoded");
        let decoded = postcard::from_bytes::<Command>(&encoded);
        super::same("encoding", &decoded.as_ref(), &Ok(&command))?;
        let outcome = apply(&self.first, command.clone()).map_err(faulty)?;
        self.first.commit(outcome.changes.clone());
        self.log.push(Entry {
            command,
            reply: outcome.reply.clone(),
            events: outcome.events.clone(),
        });
        Ok(outcome)
    }

    /// Lets the second replica do something, in most cases nothing.
    pub(super) fn second(&mut self, rng: &mut Rng, stats: &mut Stats) -> Result<(), Broken> {
        if rng.in_thousand(150) {
            self.catch_up(rng, stats)?;
        }
        match rng.below(100) {
            0 => {
                // Some of its commits had already left the write buffers.
                self.second = self.second.crash_leaving(rng.below(20));
                stats.kills += 1;
                self.restart()?;
            }
            1 | 2 => {
                self.second = self.second.crash();
                stats.power_cuts += 1;
                self.restart()?;
            }
            3..=5 => {
                self.second.make_durable().map_err(faulty)?;
            }
            6 | 7 => {
                self.catch_up(rng, stats)?;
                self.replace(rng)?;
                stats.snapshots += 1;
                self.compare()?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Lets the second replica apply the whole log. Then all replicas must be equal, also a third
    /// one that gets the log in one batch.
    pub(super) fn finish(&mut self, rng: &mut Rng, stats: &mut Stats) -> Result<(), Broken> {
        self.catch_up(rng, stats)?;
        self.compare()?;
        let mut third = Memory::default();
        let commands = self.log.iter().map(|entry| entry.command.clone());
        let batch = apply_all(&third, commands).map_err(faulty)?;
        third.commit(batch.changes);
        if third == self.first {
            return Ok(());
        }
        let what = difference(third.pairs(), self.first.pairs());
        Err(("same-bytes", format!("all in one batch: {what}")))
    }

    /// Reads the position of the second replica from its marker. It never exceeds the highest one
    /// before.
    fn restart(&mut self) -> Result<(), Broken> {
        let marker = self.second.read().map_err(faulty)?.marker;
        self.applied = match <[u8; 8]>::try_from(&marker[..]) {
            Ok(bytes) => usize::try_from(u64::from_be_bytes(bytes)).unwrap_or(usize::MAX),
            Err(_) => 0,
        };
        if self.applied > self.ever {
            return Err(("markers", format!("it has applied {}", self.applied)));
        }
        Ok(())
    }

    fn catch_up(&mut self, rng: &mut Rng, stats: &mut Stats) -> Result<(), Broken> {
        while self.applied < self.log.len() {
            let left = self.log.len() - self.applied;
            let size = left.min(1 + rng.index(usize::try_from(BATCH_MAX).unwrap_or(1)));
            let entries = &self.log[self.applied..self.applied + size];
            let view = self.second.read().map_err(faulty)?.view;
            let commands = entries.iter().map(|entry| entry.command.clone());
            let batch = apply_all(&view, commands).map_err(faulty)?;
            for (entry, reply) in entries.iter().zip(&batch.replies) {
                if entry.reply != *reply {
                    let what = format!("{reply:?} in a batch, {:?} alone", entry.reply);
                    return Err(("same-replies", what));
                }
            }
            let events = entries.iter().flat_map(|entry| &entry.events);
            if !events.eq(&batch.events) {
                return Err(("same-events", format!("{:?} in a batch", batch.events)));
            }
            let end = self.applied + size;
            let marker = Bytes::copy_from_slice(&(end as u64).to_be_bytes());
            self.second.commit(batch.changes, marker).map_err(faulty)?;
            let again = self.ever.min(end).saturating_sub(self.applied);
            stats.replayed += again as u64;
            self.applied = end;
            self.ever = self.ever.max(end);
        }
        Ok(())
    }

    /// Replaces the second replica by a new node with its snapshot.
    fn replace(&mut self, rng: &mut Rng) -> Result<(), Broken> {
        let built = self.second.build_snapshot().map_err(faulty)?;
        let node = MemoryState::new();
        let mut sink = node.receive_snapshot().map_err(faulty)?;
        for chunk in self.second.snapshot_chunks(&built.id).map_err(faulty)? {
            let chunk = chunk.map_err(faulty)?;
            let (head, tail) = chunk.split_at(rng.index(chunk.len() + 1));
            sink.write(head).map_err(faulty)?;
            sink.write(tail).map_err(faulty)?;
        }
        let received = sink.finish().map_err(faulty)?;
        node.install_snapshot(&received.id).map_err(faulty)?;
        self.second = node;
        self.restart()
    }

    /// Both have applied the same entries and must hold the same bytes.
    fn compare(&self) -> Result<(), Broken> {
        let view = self.second.read().map_err(faulty)?.view;
        let pairs = view.scan(&[], &[]).collect::<Result<Vec<_>, _>>();
        let pairs = pairs.map_err(faulty)?;
        let second = pairs.iter().map(|(key, value)| (&key[..], &value[..]));
        if self.first.pairs().eq(second.clone()) {
            return Ok(());
        }
        Err(("same-bytes", difference(second, self.first.pairs())))
    }
}

/// Describes the first key at which two states differ.
fn difference<'a>(
    one: impl Iterator<Item = (&'a [u8], &'a [u8])>,
    other: impl Iterator<Item = (&'a [u8], &'a [u8])>,
) -> String {
    let mut one = one.peekable();
    let mut other = other.peekable();
    while one.peek().is_some() && one.peek() == other.peek() {
        one.next();
        other.next();
    }
    let key = |pair: Option<&(&[u8], &[u8])>| {
        pair.map_or("the end".to_owned(), |(key, _)| {
            model::engine::key::describe(key)
        })
    };
    format!(
        "they differ at {} and {}",
        key(one.peek()),
        key(other.peek())
    )
}
