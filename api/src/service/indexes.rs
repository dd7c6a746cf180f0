//! Keeps an [`Index`] up to date with this node's state.
//!
//! One task per index applies the events of each commit. After a start, a snapshot or missed events, it rebuilds the
//! index on a low-priority thread. Readers get `None` until that has finished.
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use index::Index;
use model::event::Event;
use parking_lot::RwLock;
use raft::interface::Reading;
use raft::position::Position;
use raft::subscriber::{Subscriber, Update};
use tokio::sync::watch;
use tokio::time::{self, Instant};

use crate::seam::{self, BlockingExecutor};

/// The values of the metrics' label `index`.
pub(crate) const NAMES: [&str; 2] = ["feed", "search"];
/// How long a reader waits for the index.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// The most events that are queued during a rebuild: about 60 MB.
const BACKLOG_MAX: usize = 1 << 20;
/// A backlog of at most this many events is applied on the async thread.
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
    updates: Subscriber,
    executor: Arc<dyn BlockingExecutor>,
    index: Arc<RwLock<Option<I>>>,
    applied: watch::Sender<Option<u64>>,
}

impl<I: Index> Followed<I> {
    /// Starts to build the index on `executor`. `name` is one of [`NAMES`].
    pub(crate) fn start(
        name: &'static str,
        updates: Subscriber,
        executor: Arc<dyn BlockingExecutor>,
    ) -> Self {
        let (index, (sender, applied)) = (Arc::default(), watch::channel(None));
        let follower = Follower {
            name,
            updates,
            executor,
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
        self.index.read().as_ref().map(query)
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
        match self.updates.next_commit().await? {
            Update::Rebuild(reading) => return self.rebuild(reading).await,
            Update::Events(events) => {
                let view = self.updates.reading()?.view;
                if let Some(index) = &mut *self.index.write() {
                    index.update(&view, &events)?;
                }
            }
        }
        self.applied.send_replace(self.updates.index());
        Ok(())
    }

    async fn rebuild(&mut self, Reading { view, .. }: Reading) -> Result<(), Failure> {
        let started = Instant::now();
        self.announce(None);
        let old = self.index.write().take();
        let build = move || {
            drop(old);
            I::build(&view)
        };
        let (mut index, mut backlog) = self.offload(build).await?;
        // Applying events is much faster than committing them, so each backlog is shorter than the last.
        while backlog.len() > INLINE_MAX {
            let view = self.updates.reading()?.view;
            let update = move || index.update(&view, &backlog).map(|()| index);
            (index, backlog) = self.offload(update).await?;
        }
        index.update(&self.updates.reading()?.view, &backlog)?;
        *self.index.write() = Some(index);
        self.announce(self.updates.index());
        let seconds = started.elapsed().as_secs_f64();
        metrics::gauge!("yin_index_build_seconds", "index" => self.name).set(seconds);
        tracing::debug!(index = self.name, seconds, "index built");
        Ok(())
    }

    /// Runs `work` on the executor, and collects the events that arrive meanwhile. The subscriber's own queue is too
    /// short for that: on a busy cluster, each rebuild would cause the next.
    async fn offload(
        &mut self,
        work: impl FnOnce() -> Result<I, model::error::Fault> + Send + 'static,
    ) -> Result<(I, Vec<Event>), Failure> {
        let (mut work, mut backlog) = (pin!(seam::run(&self.executor, work)), Vec::new());
        loop {
            let update = tokio::select! {
                biased;
                index = &mut work => return Ok((index??, backlog)),
                update = self.updates.next_commit() => update?,
            };
            match update {
                Update::Events(events) if backlog.len() < BACKLOG_MAX => {
                    backlog.extend_from_slice(&events);
                }
                _ => break,
            }
        }
        // Two builds at once would double the memory.
        work.await??;
        Err("a snapshot or too many writes arrived during the build".into())
    }

    fn announce(&self, applied: Option<u64>) {
        self.applied.send_replace(applied);
        let is_ready = u8::from(applied.is_some());
        metrics::gauge!("yin_index_ready", "index" => self.name).set(is_ready);
    }
}

#[cfg(test)]
mod tests {
    use model::command::Operation;
    use model::error::Fault;
    use model::id::NodeId;
    use model::token::TokenHash;
    use model::view::View;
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
        fn build(_: &impl View) -> Result<Self, Fault> {
            Ok(Self(0))
        }

        fn update(&mut self, _: &impl View, events: &[Event]) -> Result<(), Fault> {
            self.0 += events.len();
            (self.0 <= 20).then_some(()).ok_or(Fault(String::new()))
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
            room: None,
            metadata: Arc::new(storage::metadata::MemoryMetadata::default()),
            start: 1,
        };
        let mut options = Options::new(NodeId(1));
        options.limits.events_waiting_max = 4;
        let (replica, _handlers) = Replica::start(options, parts).await.unwrap();
        replica.bootstrap(address_of(PeerId(1))).await.unwrap();
        let held = Arc::new(Held::default());
        let index = Followed::<Count>::start("test", replica.subscribe(), held.clone());
        let register_and_count = async |number: u8| {
            let register = Operation::Register(model::user::Register {
                name: number.to_string(),
                password_hash: String::new(),
                token: TokenHash([number; 32]),
            });
            replica.propose(register, 60 * WAIT_MAX).await.unwrap();
            let reading = replica.read(Consistency::Local, WAIT_MAX).await.unwrap();
            index.read(reading.position, |it| it.0).await
        };
        let finish_build = async || {
            assert!(!index.built().await && !index.built().await);
            held.0.lock().pop().unwrap()();
            assert!(index.built().await && held.0.lock().is_empty());
        };
        assert!(!index.built().await);
        for number in 1..20 {
            assert_eq!(register_and_count(number).await, None);
        }
        finish_build().await;
        assert_eq!(register_and_count(20).await, Some(20));
        assert_eq!(register_and_count(21).await, None);
        finish_build().await;
        assert_eq!(register_and_count(22).await, Some(1));
    }
}
