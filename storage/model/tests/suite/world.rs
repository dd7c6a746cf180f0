//! A state machine in memory for all other test modules. The test sets its clock.
use model::account::registration::Register;
use model::account::token::TokenHash;
use model::cluster::setting::{self, ChangeSettings};
use model::engine::apply::{Outcome, apply};
use model::engine::command::{Command, Operation, Reply, RequestId};
use model::engine::idempotency::IdempotencyKey;
use model::engine::key::{self, Key as _};
use model::engine::level;
use model::engine::memory::Memory;
use model::engine::record::Record as _;
use model::engine::view::View as _;
use model::id::{UserId, VideoId};
use model::privacy::journal;
use model::restore::Comparison;
use model::time::{Timestamp, request_time};
use model::verify::{self, Report};
use model::video::Publish;

use crate::samples::blob;

/// Applies commands one by one and records them.
#[derive(Default)]
pub(crate) struct World {
    pub(crate) memory: Memory,
    pub(crate) log: Vec<Command>,
    pub(crate) now: u64,
    requests: u64,
    backup: Memory,
}

/// Creates a token hash that contains its label, so that transcripts can show it.
pub(crate) fn token(label: &str) -> TokenHash {
    let mut bytes = [0; 32];
    bytes[..label.len()].copy_from_slice(label.as_bytes());
    TokenHash(bytes)
}

/// Makes a client's key that contains its label.
pub(crate) fn idempotency_key(label: &str) -> IdempotencyKey {
    let mut bytes = [0; 16];
    bytes[..label.len()].copy_from_slice(label.as_bytes());
    IdempotencyKey(bytes)
}

impl World {
    pub(crate) fn at(now: u64) -> Self {
        Self {
            now,
            ..Self::default()
        }
    }

    /// Returns a world whose first entry, at the time `now`, has raised the level to `to`.
    pub(crate) fn at_level(now: u64, to: u32) -> Self {
        let mut world = Self::at(now);
        let mut command = Self::at(now).command(None, level::raise(to));
        command.request.0 = [0xff; 16];
        world.apply(command);
        world
    }

    /// Creates a command with the next request id, without applying it.
    pub(crate) fn command(&mut self, actor: Option<&str>, operation: Operation) -> Command {
        self.requests += 1;
        let mut request = [0; 16];
        request[8..].copy_from_slice(&self.requests.to_be_bytes());
        Command {
            request: RequestId(request),
            issued: self.issued(),
            stamp: Timestamp(self.now),
            actor: actor.map(token),
            operation,
        }
    }

    /// Marks a request as an entry node does: by its clock in a new cluster, then by request time.
    fn issued(&self) -> Timestamp {
        if level::of(&self.memory).unwrap() == level::UNSET {
            return Timestamp(self.now);
        }
        request_time(&self.memory).unwrap()
    }

    pub(crate) fn apply(&mut self, command: Command) -> Outcome {
        self.log.push(command.clone());
        let outcome = apply(&self.memory, command).unwrap();
        self.memory.commit(outcome.changes.clone());
        outcome
    }

    /// Runs `operation` for `actor`, one millisecond later.
    pub(crate) fn run(&mut self, actor: &str, operation: Operation) -> Reply {
        self.now += 1;
        let command = self.command(Some(actor), operation);
        self.apply(command).reply
    }

    /// Registers a user. The label of the first token is the user's name.
    pub(crate) fn register(&mut self, name: &str) -> UserId {
        let register = Register::new(name.to_owned(), "$h".to_owned(), token(name));
        match self.run("nobody", Operation::Register(register)) {
            Reply::Registered { user } => user,
            other => panic!("{name} was not registered: {other:?}"),
        }
    }

    pub(crate) fn publish(&mut self, actor: &str, title: &str) -> VideoId {
        let publish = Publish {
            title: title.to_owned(),
            video: blob(&format!("{title}.mp4"), "video/mp4"),
            cover: blob(&format!("{title}.jpg"), "image/jpeg"),
            ..Publish::default()
        };
        match self.run(actor, Operation::Publish(publish)) {
            Reply::Published { video, .. } => video,
            other => panic!("{title} was not published: {other:?}"),
        }
    }

    /// Makes a video like an imported one, which has no `media` until it is cleaned.
    pub(crate) fn remove_media(&mut self, video: VideoId) {
        let mut record = model::video::record(&self.memory, video).unwrap().unwrap();
        record.media = None;
        self.memory
            .commit([(key::VideoById { video }.encode(), Some(record.encode()))].into());
    }

    /// Returns the command that changes a setting from its current revision.
    pub(crate) fn setting(&self, name: &str, value: &str) -> Operation {
        let seen = setting::stored(&self.memory)
            .unwrap()
            .get(name)
            .map_or(0, |it| it.revision);
        ChangeSettings::one(name, value, seen).into()
    }

    /// Keeps the state for [`Self::restore`], and returns a line for the transcript.
    pub(crate) fn back_up(&mut self) -> String {
        self.backup = self.memory.clone();
        "Done\n".to_owned()
    }

    /// Returns to the backup like `yin restore`. The outcome has the differences from the backup.
    pub(crate) fn restore(&mut self) -> Outcome {
        self.restore_with(false)
    }

    /// Like [`Self::restore`]. The operator may choose to undo the deletions since the backup.
    pub(crate) fn restore_with(&mut self, undoes_deletions: bool) -> Outcome {
        self.restore_by(Comparison::default(), undoes_deletions)
    }

    pub(crate) fn restore_by(
        &mut self,
        mut comparison: Comparison,
        undoes_deletions: bool,
    ) -> Outcome {
        let latest = std::mem::replace(&mut self.memory, self.backup.clone());
        let [known, last] = [&self.memory, &latest].map(|it| journal::length(it).unwrap());
        let mut entries = journal::entries(&latest, known + 1..=last).unwrap();
        entries.retain(|it| !(undoes_deletions && it.change.is_deletion()));
        let mut changes = journal::repeat(&self.memory, &entries).unwrap();
        self.memory.commit(changes.clone());
        while let Some(step) = comparison.step(&self.memory, &latest, 1).unwrap() {
            changes.extend(step.clone());
            self.memory.commit(step);
        }
        assert_eq!(self.recount().differences, []);
        changes.retain(|key, value| self.backup.get(key).unwrap() != *value);
        Outcome {
            changes,
            reply: Reply::Done,
            events: Vec::new(),
        }
    }

    pub(crate) fn recount(&self) -> Report {
        verify::recount(&self.memory).unwrap()
    }
}
