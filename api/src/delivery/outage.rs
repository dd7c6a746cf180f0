//! Distinguishes a restart of the bucket from an outage. Requests wait for a restart to end; during an outage they
//! fail immediately.
//!
//! The node probes the bucket in the background. Otherwise the first requests after an idle period could not know
//! how long it has been down.
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use storage::blob::{Blobs, Error};
use tokio::time::{self, Instant};

/// The longest restart. A bucket that does not respond for longer has an outage.
pub(crate) const RESTART_MAX: Duration = Duration::from_secs(10);
/// The pause between probes. An outage is noticed this much later at most.
const PROBE_EVERY: Duration = Duration::from_secs(2);
/// How long a request waits for its own probe during an outage, so that it notices a recovery at once.
const LAST_TRY: Duration = Duration::from_millis(100);

/// Knows for how long the bucket has not responded. Clones share this.
#[derive(Clone)]
pub(crate) struct BucketWatch {
    blobs: Arc<dyn Blobs>,
    /// No blob has this key: "not found" is a response, too.
    key: Arc<str>,
    /// When the first probe since the last response began.
    silent_since: Arc<Mutex<Option<Instant>>>,
}

impl BucketWatch {
    pub(crate) fn new(blobs: Arc<dyn Blobs>, cluster: &str) -> Self {
        Self {
            blobs,
            key: format!("{cluster}/probe").into(),
            silent_since: Arc::default(),
        }
    }

    /// Probes the bucket as long as another clone exists. Without this, no outage is detected.
    pub(crate) async fn run(self) {
        while Arc::strong_count(&self.silent_since) > 1 {
            self.since().get_or_insert_with(Instant::now);
            self.probe().await;
            time::sleep(PROBE_EVERY).await;
        }
    }

    /// Returns for how long the bucket has not responded.
    pub(crate) fn silence(&self) -> Duration {
        self.since().map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Checks that the bucket is worth waiting for. Takes at most [`LAST_TRY`].
    ///
    /// # Errors
    /// [`Error::Unavailable`] if it has not responded for `silence_max`.
    pub(crate) async fn check(&self, silence_max: Duration) -> Result<(), Error> {
        let silence = self.silence();
        if silence < silence_max || time::timeout(LAST_TRY, self.probe()).await == Ok(true) {
            return Ok(());
        }
        let reason = format!("it has been down for {} s", silence.as_secs());
        Err(Error::Unavailable { reason })
    }

    /// Returns whether the bucket responds.
    async fn probe(&self) -> bool {
        let is_up = !matches!(
            self.blobs.size(&self.key).await,
            Err(Error::Unavailable { .. })
        );
        if is_up {
            *self.since() = None;
        }
        is_up
    }

    fn since(&self) -> MutexGuard<'_, Option<Instant>> {
        self.silent_since.lock()
    }
}

#[cfg(test)]
mod tests {
    use storage::blob::memory::MemoryBlobs;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_restart_is_waited_for_and_an_outage_is_not() {
        let blobs = MemoryBlobs::new(1 << 20);
        let watch = BucketWatch::new(Arc::new(blobs.clone()), "cluster");
        tokio::spawn(watch.clone().run());
        let faults: [fn(&MemoryBlobs, bool); 2] = [MemoryBlobs::set_down, |blobs, hangs| {
            blobs.set_slow(Duration::from_secs(if hangs { 60 } else { 0 }));
        }];
        for set_fault in faults {
            // Restarts do not add up.
            for _ in 0..2 {
                set_fault(&blobs, false);
                time::sleep(Duration::from_secs(100)).await;
                set_fault(&blobs, true);
                time::sleep(RESTART_MAX - Duration::from_secs(1)).await;
                assert_eq!(watch.check(RESTART_MAX).await, Ok(()));
            }
            time::sleep(2 * PROBE_EVERY).await;
            let began = Instant::now();
            assert!(watch.check(RESTART_MAX).await.is_err());
            assert!(began.elapsed() <= LAST_TRY);
            set_fault(&blobs, false);
            assert_eq!(watch.check(RESTART_MAX).await, Ok(()));
        }
    }
}
