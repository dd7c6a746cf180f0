//! Keeps an [`Index`] up to date with this node's state.
//!
//! One task per index applies the events of each commit. After a start, a snapshot or missed events, it rebuilds the
//! index on a low-priority thread. Readers get `None` until that has finished. Slow updates run on a blocking thread,
//! and the lock is asynchronous, so that other requests never wait for an index.
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use api_common::runtime;
use api_common::runtime::BlockingExecutor;
use index::{Coverage, Index};
use model::engine::event::Event;
use model::error::Fault;
use raft::position::Position;
use raft::subscriber::{Subscriber, Update};
use storage::state::SharedView;
use tokio::sync::{RwLock, watch};
use tokio::time::{self, Instant};

/// The values of the metrics' label `index`.
pub(crate) const NAMES: [&str; 2] = ["feed", "search"];
/// How long a reader waits for the index.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// The maximum number of events that are queued during a rebuild or a slow update: about 60 MB.
const BACKLOG_MAX: usize = 1 << 20;
/// An update with more events counts as slow.
const INLINE_MAX: usize = 1_024;
const RETRY_DELAY: Duration = Duration::from_secs(1);

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// An index that follows the state. Its task ends when this is dropped.
pub(crate) struct Followed<I> {
    index: Arc<RwLock<Option<I>>>,
    /// The log index up to which it has all changes; `None` during a rebuild.
    applied: watch::Receiver<Option<u64>>,
}

struct Follower<I> {
    name: &'static str,
    coverage: Coverage,
    updates: Subscriber,
    executors: [Arc<dyn BlockingExecutor>; 2],
    index: Arc<RwLock<Option<I>>>,
    applied: watch::Sender<Option<u64>>,
}

impl<I: Index> Followed<I> {
    /// Starts to build the index. `name` is one of [`NAMES`]. The first executor runs builds. The second runs slow
    /// updates, for which readers wait.
    pub(crate) fn start(
        name: &'static str,
        coverage: Coverage,
        updates: Subscriber,
        executors: [Arc<dyn BlockingExecutor>; 2],
    ) -> Self {
        let index = Arc::default();
        let (sender, applied) = watch::channel(None);
        let follower = Follower {
            name,
            coverage,
            updates,
            executors,
            index: Arc::clone(&index),
            applied: sender.clone(),
        };
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = sender.closed() => {}
                () = follower.run() => {}
            }
        });
        Self { index, applied }
    }

    /// Runs a short `query` once the index has all changes up to `position`. It may have later ones too, and so name
    /// objects that the reader's view lacks. Returns `None` at once during a rebuild, and after [`WAIT_MAX`].
    pub(crate) async fn read<T>(
        &self,
        position: Position,
        query: impl FnOnce(&I) -> T,
    ) -> Option<T> {
        let applied = self.wait(|it| it.is_none_or(|it| it >= position.index));
        applied.await?;
        let index = time::timeout(WAIT_MAX, self.index.read()).await.ok()?;
        index.as_ref().map(query)
    }

    /// Waits at most [`WAIT_MAX`] for a rebuild to finish. Returns whether the index is ready.
    pub(crate) async fn built(&self) -> bool {
        self.wait(Option::is_some).await.is_some()
    }

    async fn wait(&self, is_done: impl Fn(&Option<u64>) -> bool) -> Option<u64> {
        let now = *self.applied.borrow();
        if is_done(&now) {
            return now;
        }
        let mut applied = self.applied.clone();
        let waited = time::timeout(WAIT_MAX, applied.wait_for(is_done)).await;
        *waited.ok()?.ok()?
    }
}

impl<I: Index> Follower<I> {
    async fn run(mut self) {
        loop {
            if let Err(error) = self.step().await {
                tracing::warn!(index = self.name, %error, "an index failed and will be rebuilt");
                self.announce(None);
                self.updates.restart();
                time::sleep(RETRY_DELAY).await;
            }
        }
    }

    async fn step(&mut self) -> Result<(), Failure> {
        let mut events = match self.updates.next_commit().await? {
            Update::Rebuild(reading) => self.rebuild(reading.view).await?,
            Update::Events(events) => events,
        };
        // Commits that arrive during a slow update are merged into the next, so slow updates cannot pile up.
        loop {
            let view = self.updates.reading()?.view;
            let applied = self.updates.index();
            let is_slow = events.len() > INLINE_MAX || I::is_slow(&events);
            let mut index = Arc::clone(&self.index).write_owned().await;
            let mut update = move || {
                index
                    .as_mut()
                    .map_or(Ok(()), |it| it.update(&view, &events))
            };
            if !is_slow {
                update()?;
                self.announce(applied);
                return Ok(());
            }
            events = self.offload(self.executors[1].clone(), update).await?;
            self.announce(applied);
        }
    }

    /// Returns the events that followed `view`.
    async fn rebuild(&mut self, view: SharedView) -> Result<Arc<[Event]>, Failure> {
        let started = Instant::now();
        self.announce(None);
        let mut index = Arc::clone(&self.index).write_owned().await;
        let coverage = self.coverage;
        let build = move || {
            *index = None;
            I::build(&view, coverage).map(|built| *index = Some(built))
        };
        let backlog = self.offload(self.executors[0].clone(), build).await?;
        let seconds = started.elapsed().as_secs_f64();
        metrics::gauge!("yin_index_build_seconds", "index" => self.name).set(seconds);
        Ok(backlog)
    }

    /// Runs `work` on the executor, and returns the events that arrived meanwhile. The subscriber's own queue is too
    /// short for that: on a busy cluster, each rebuild would cause the next.
    async fn offload(
        &mut self,
        executor: Arc<dyn BlockingExecutor>,
        work: impl FnOnce() -> Result<(), Fault> + Send + 'static,
    ) -> Result<Arc<[Event]>, Failure> {
        let mut work = pin!(runtime::run(&executor, work));
        let mut backlog = Vec::new();
        loop {
            let update = tokio::select! {
                biased;
                done = &mut work => return Ok(done?.map(|()| backlog.into())?),
                update = self.updates.next_commit() => update?,
            };
            match update {
                Update::Events(events) if backlog.len() < BACKLOG_MAX => {
                    backlog.extend_from_slice(&events);
                }
                _ => break,
            }
        }
        // The next build would otherwise wait for the lock, and miss events meanwhile.
        work.await??;
        Err("a snapshot or too many writes arrived meanwhile".into())
    }

    fn announce(&self, applied: Option<u64>) {
        if self.applied.send_replace(applied).is_some() != applied.is_some() {
            metrics::gauge!("yin_index_ready", "index" => self.name)
                .set(u8::from(applied.is_some()));
        }
    }
}

#[cfg(test)]
mod tests {
    use model::account::token::TokenHash;
    use model::engine::command::Operation;
    use model::engine::level;
    use model::engine::view::View;
    use model::id::NodeId;
    use parking_lot::Mutex;
    use raft::interface::Consistency;
    use raft::options::{Options, Parts};
    use raft::replica::Replica;
    use storage::log::memory::{MemoryLog, Syncing};
    use transport::memory::{Hub, address_of};
    use transport::network::PeerId;

    use super::*;

    /// Counts the events since its build. The 21st is a fault.
    struct Count(usize);

    impl Index for Count {
        fn build(_: &impl View, _: Coverage) -> Result<Self, Fault> {
            Ok(Self(0))
        }

        fn update(&mut self, _: &impl View, events: &[Event]) -> Result<(), Fault> {
            self.0 += events.len();
            (self.0 <= 20).then_some(()).ok_or(Fault(String::new()))
        }

        fn is_slow(events: &[Event]) -> bool {
            events.len() > 10
        }
    }

    #[derive(Default)]
    struct Held(Mutex<Vec<Box<dyn FnOnce() + Send>>>);

    impl BlockingExecutor for Held {
        fn start(&self, work: Box<dyn FnOnce() + Send>) {
            self.0.lock().push(work);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_build_may_outlast_the_queue_and_a_fault_causes_another() {
        let parts = Parts {
            network: Hub::new().join(PeerId(1)),
            log: Arc::new(MemoryLog::new(Syncing::AtOnce)),
            state: Arc::new(storage::state::memory::MemoryState::new()),
            clock: Arc::new(raft::clock::SystemClock),
            space: None,
            metadata: Arc::new(storage::metadata::MemoryMetadata::default()),
            start: 1,
        };
        let mut options = Options::new(NodeId(1));
        options.limits.events_waiting_max = 4;
        let (replica, _handlers) = Replica::start(options, parts).await.unwrap();
        replica.bootstrap(address_of(PeerId(1))).await.unwrap();
        let raise = level::raise(level::LATEST);
        replica.propose(raise, 60 * WAIT_MAX).await.unwrap();
        let held = Arc::new(Held::default());
        let index = Followed::<Count>::start(
            "test",
            Coverage::FULL,
            replica.subscribe(),
            [held.clone(), held.clone()],
        );
        let register_and_count = async |number: u8| {
            let register = Operation::Register(model::account::registration::Register::new(
                number.to_string(),
                String::new(),
                TokenHash([number; 32]),
            ));
            replica.propose(register, 60 * WAIT_MAX).await.unwrap();
            let reading = replica.read(Consistency::Local, WAIT_MAX).await.unwrap();
            index.read(reading.position, |it| it.0).await
        };
        let finish_work = async || {
            assert!(!index.built().await && !index.built().await);
            held.0.lock().pop().unwrap()();
            index.built().await
        };
        assert!(!index.built().await);
        for number in 1..20 {
            assert_eq!(register_and_count(number).await, None);
        }
        // The backlog is a slow update.
        for is_last in [false, true] {
            assert_eq!(finish_work().await, is_last);
        }
        assert_eq!(register_and_count(20).await, Some(20));
        assert_eq!(register_and_count(21).await, None);
        assert!(finish_work().await);
        assert_eq!(register_and_count(22).await, Some(1));
    }
}
