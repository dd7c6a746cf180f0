//! A small state in its own directory, for benchmarks that need one.
use std::cell::{Cell, RefCell};

use micro::store::Store;
use micro::world::{World, publish, register, token};
use model::engine::command::{Command, Operation};
use storage::state::options::Options;
use tempfile::TempDir;

pub(crate) const USERS: usize = 300;
pub(crate) const VIDEOS: usize = 1_000;
const ROUND: usize = 100;

/// A state with users and videos, and the number of writes so far.
pub(crate) struct Stage {
    pub(crate) store: RefCell<Store>,
    pub(crate) world: World,
    written: Cell<usize>,
    // Declared last, so that the directory is removed after the state is closed.
    _dir: TempDir,
}

impl Stage {
    pub(crate) fn new() -> Self {
        let dir = dir();
        let mut store = Store::create(&dir.path().join("state"), Options::default())
            .expect("a new directory takes a state");
        let users = (0..USERS).map(|number| (None, register(number)));
        let videos = (0..VIDEOS).map(|number| (Some(token(number % USERS)), publish(number)));
        let all: Vec<_> = users.chain(videos).collect();
        for some in all.chunks(ROUND) {
            let commands = some
                .iter()
                .map(|(actor, operation)| store.command(*actor, operation.clone()));
            let commands = commands.collect();
            store.apply(commands).expect("users and videos are new");
        }
        let view = store.view().expect("the state can be read");
        Self {
            world: World::read(&view).expect("the state can be read"),
            store: RefCell::new(store),
            written: Cell::new(0),
            _dir: dir,
        }
    }

    /// Returns the next `count` writes. `operation` gets the number of the write and of its user.
    pub(crate) fn commands(
        &self,
        count: usize,
        operation: impl Fn(&World, usize, usize) -> Operation,
    ) -> Vec<Command> {
        let first = self.written.replace(self.written.get() + count);
        let mut store = self.store.borrow_mut();
        let commands = (first..first + count).map(|number| {
            let user = number % USERS;
            let operation = operation(&self.world, number, user);
            store.command(Some(token(user)), operation)
        });
        commands.collect()
    }
}

/// Creates a directory on the build's disk, since a temporary file system would sync nothing.
pub(crate) fn dir() -> TempDir {
    TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).expect("there is space for a directory")
}
