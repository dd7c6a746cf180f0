//! Waits for other processes: for a condition with a deadline, never for a fixed time.
use std::time::{Duration, Instant};

/// Time limit for a start, an election or a catch-up on a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(60);
/// The shortest time between two checks.
pub const PAUSE: Duration = Duration::from_millis(20);
/// The longest time between two checks.
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// Waits until `condition` returns a value.
///
/// # Panics
/// When it returned none within the `limit`. The message contains `what` was awaited.
pub async fn until<T, F>(what: &str, limit: Duration, condition: impl FnMut() -> F) -> T
where
    F: Future<Output = Option<T>>,
{
    match within(limit, condition).await {
        Some(value) => value,
        None => panic!("timed out after {} s waiting for: {what}", limit.as_secs()),
    }
}

/// Like [`until`], but returns `None` when the time is up.
pub async fn within<T, F>(limit: Duration, mut condition: impl FnMut() -> F) -> Option<T>
where
    F: Future<Output = Option<T>>,
{
    let begun = Instant::now();
    loop {
        let check = Instant::now();
        if let Some(value) = condition().await {
            return Some(value);
        }
        if begun.elapsed() >= limit {
            return None;
        }
        // Many conditions start a process, and would keep a core busy. Cheap ones keep the shortest pause.
        let pause = (check.elapsed() * 5).clamp(PAUSE, PAUSE_MAX);
        tokio::time::sleep(pause).await;
    }
}
