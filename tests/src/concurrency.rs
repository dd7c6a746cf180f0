//! Limits how many test clusters run concurrently. Most tests spend their time waiting, so the limit is two. A test
//! that measures time or saturates the CPUs calls [`exclusive`] first.
use std::sync::LazyLock;

use tokio::sync::{Mutex, MutexGuard, Semaphore, SemaphorePermit};

/// One permit for each cluster that may run.
static CLUSTERS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(1 + usize::from(may_share())));

/// Only one test may hold the second permit without a cluster. Two would take both permits and deadlock.
static EXCLUSIVE: Mutex<()> = Mutex::const_new(());

/// While this guard exists, only one cluster runs at a time.
#[must_use = "other clusters may start again when this is dropped"]
pub struct Exclusive {
    _second_permit: SemaphorePermit<'static>,
    _lock: MutexGuard<'static, ()>,
}

/// Prevents other clusters from running concurrently with the one that the test starts next.
///
/// Call it at most once in a test, before the cluster is started. Otherwise it may deadlock.
pub async fn exclusive() -> Exclusive {
    let lock = EXCLUSIVE.lock().await;
    let second_permit = CLUSTERS.acquire_many(may_share().into()).await;
    Exclusive {
        _second_permit: second_permit.expect("it is never closed"),
        _lock: lock,
    }
}

/// Waits until another cluster may run.
pub async fn cluster_slot() -> SemaphorePermit<'static> {
    CLUSTERS.acquire().await.expect("it is never closed")
}

/// Whether two clusters may run concurrently. In long runs and with a release build, many more tests measure time.
fn may_share() -> bool {
    !harness::tier::is_long() && std::env::var_os("YIN_RELEASE").is_none()
}
