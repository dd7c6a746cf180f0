//! Interfaces that tests and the simulator replace: randomness, and the execution of blocking work.
use std::sync::Arc;

use rand::Rng as _;
use tokio::sync::oneshot;

/// A source of cryptographically secure random bytes, for tokens, blob keys and salts.
pub trait Random: Send + Sync + 'static {
    fn fill(&self, bytes: &mut [u8]);

    /// Like [`Random::fill`], for values that must be unique but are not secret, such as request
    /// ids.
    fn fill_id(&self, bytes: &mut [u8]) {
        self.fill(bytes);
    }
}

/// The operating system's random source.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemRandom;

impl Random for SystemRandom {
    fn fill(&self, bytes: &mut [u8]) {
        getrandom::fill(bytes).expect("a system without a random source cannot make safe tokens");
    }

    /// Uses one generator per thread, which the system's source seeds. To ask the system for every
    /// request would cost more than to read a profile.
    fn fill_id(&self, bytes: &mut [u8]) {
        rand::rng().fill_bytes(bytes);
    }
}

/// Returns `N` random bytes.
pub fn random<const N: usize>(source: &dyn Random) -> [u8; N] {
    let mut bytes = [0; N];
    source.fill(&mut bytes);
    bytes
}

/// Returns `N` random bytes for an id.
pub fn id<const N: usize>(source: &dyn Random) -> [u8; N] {
    let mut bytes = [0; N];
    source.fill_id(&mut bytes);
    bytes
}

/// Runs work that blocks or computes for long: password hashes, decoding, long lists.
pub trait BlockingExecutor: Send + Sync + 'static {
    /// Starts `work` away from the async threads.
    fn start(&self, work: Box<dyn FnOnce() + Send>);
}

/// Tokio's pool of blocking threads.
#[derive(Clone, Copy, Debug, Default)]
pub struct ThreadPool;

impl BlockingExecutor for ThreadPool {
    fn start(&self, work: Box<dyn FnOnce() + Send>) {
        tokio::task::spawn_blocking(work);
    }
}

/// Starts a thread with a low priority for each piece of work, so that all other work of this node
/// goes first.
///
/// Use it for long computations whose concurrency the caller limits.
#[derive(Clone, Copy, Debug, Default)]
pub struct LowPriorityThreads;

/// The `nice` value of such a thread. On a busy processor it still gets about a tenth of the time
/// of an ordinary thread.
const NICENESS: i32 = 10;

impl BlockingExecutor for LowPriorityThreads {
    fn start(&self, work: Box<dyn FnOnce() + Send>) {
        let quiet = move || {
            // On Linux this changes the current thread only.
            if let Err(error) = rustix::process::nice(NICENESS) {
                tracing::debug!(%error, "cannot lower a thread's priority");
            }
            work();
        };
        let started = std::thread::Builder::new()
            .name("quiet".to_owned())
            .spawn(quiet);
        // The work is dropped, so its caller gets `GivenUp`.
        if let Err(error) = started {
            tracing::error!(%error, "a thread could not be started");
        }
    }
}

/// The work panicked, no thread could be started for it, or the pool is shutting down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the task was aborted")]
pub struct GivenUp;

/// Runs `work` on `blocking` and waits for its result.
pub async fn run<T: Send + 'static>(
    blocking: &Arc<dyn BlockingExecutor>,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, GivenUp> {
    let (done, result) = oneshot::channel();
    // If the receiver is gone, its request was cancelled and does not need the result.
    blocking.start(Box::new(move || drop(done.send(work()))));
    result.await.map_err(|_| GivenUp)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn work_gives_its_result_or_that_it_was_given_up() {
        let pool: Arc<dyn BlockingExecutor> = Arc::new(ThreadPool);
        assert_eq!(run(&pool, || 6 * 7).await, Ok(42));
        assert_eq!(
            run(&pool, || panic!("on purpose")).await,
            Err::<(), _>(GivenUp)
        );
    }

    #[tokio::test]
    async fn quiet_work_goes_behind_other_work_and_nothing_else_does() {
        let quiet: Arc<dyn BlockingExecutor> = Arc::new(LowPriorityThreads);
        let niceness = || rustix::process::nice(0).unwrap();
        let own = niceness();
        let most = 19;
        assert_eq!(run(&quiet, niceness).await, Ok((own + NICENESS).min(most)));
        assert_eq!(niceness(), own);
        assert_eq!(
            run(&quiet, || panic!("on purpose")).await,
            Err::<(), _>(GivenUp)
        );
    }

    #[test]
    fn random_bytes_differ() {
        assert_ne!(random::<16>(&SystemRandom), random::<16>(&SystemRandom));
    }
}
