//! Requests wait for a restart of the bucket to end. During an outage, which its circuit breaker detects, they fail
//! immediately.
use std::sync::Arc;
use std::time::Duration;

use storage::blob::{Blobs, Error};

/// How long a request waits for a trial call during an outage, so that it notices a recovery at once.
const TRIAL_TIMEOUT: Duration = Duration::from_millis(100);

/// Checks that the bucket is worth waiting for. Takes at most [`TRIAL_TIMEOUT`].
///
/// # Errors
/// [`Error::Unavailable`] if it has not responded for `silence_max`.
pub async fn check(
    blobs: &Arc<dyn Blobs>,
    cluster: &str,
    silence_max: Duration,
) -> Result<(), Error> {
    if blobs.silence() >= silence_max {
        // "Not found" is a response too. The breaker admits one trial at a time, which outlives this request, and
        // records its result.
        let blobs = Arc::clone(blobs);
        let key = format!("{cluster}/probe");
        let trial = tokio::spawn(async move { blobs.size(&key).await });
        drop(tokio::time::timeout(TRIAL_TIMEOUT, trial).await);
    }
    let silence = blobs.silence();
    if silence < silence_max {
        return Ok(());
    }
    let reason = format!("it has been down for {} s", silence.as_secs());
    Err(Error::Unavailable { reason })
}
