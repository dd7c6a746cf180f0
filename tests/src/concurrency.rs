//! Decides when a test may start its cluster. Most tests wait most of the time, so two clusters run at once. A test
//! that measures time, or keeps all processors busy, calls [`alone`] first.
use std::sync::LazyLock;

use tokio::sync::{Mutex, MutexGuard, Semaphore, SemaphorePermit};

/// Has one permit for each cluster that may run.
static CLUSTERS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(1 + usize::from(may_share())));

/// Only one test may hold the second permit without a cluster. Two would take both, and wait for ever.
static ASKING_TO_BE_ALONE: Mutex<()> = Mutex::const_new(());

/// While this value lives, only one cluster runs at a time.
#[must_use = "other clusters may start again when this is dropped"]
pub struct Alone {
    _second_permit: SemaphorePermit<'static>,
    _asking: MutexGuard<'static, ()>,
}

/// Keeps other clusters from running beside the one that the test starts next.
///
/// Call it before the cluster is started, and only once in a test. Otherwise it may wait for ever.
pub async fn alone() -> Alone {
    let asking = ASKING_TO_BE_ALONE.lock().await;
    let second_permit = CLUSTERS.acquire_many(may_share().into()).await;
    Alone {
        _second_permit: second_permit.expect("it is never closed"),
        _asking: asking,
    }
}

/// Waits until one more cluster may run.
pub(crate) async fn turn() -> SemaphorePermit<'static> {
    CLUSTERS.acquire().await.expect("it is never closed")
}

/// Whether two clusters may run at once. In long runs and with a release build, many more tests measure time.
fn may_share() -> bool {
    let is_set = |name: &&str| std::env::var_os(name).is_some();
    !["YIN_LONG", "YIN_RELEASE"].iter().any(is_set)
}
