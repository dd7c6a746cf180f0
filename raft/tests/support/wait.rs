//! Waits for conditions, never for a fixed time.
use std::future::Future;
use std::time::Duration;

use crate::interface::Status;
use crate::replica::Replica;

/// Longer than any condition takes; free on paused time.
const LONG: Duration = Duration::from_secs(60);

/// Waits until the status fulfils `flag`.
pub(crate) async fn until(what: &str, replica: &Replica, is_expected: impl Fn(&Status) -> bool) {
    let mut status = replica.watch();
    let waiting = status.wait_for(|status| is_expected(status));
    if tokio::time::timeout(LONG, waiting).await.is_err() {
        panic!("never {what}: {:?}", replica.status());
    }
}

/// Calls `request` again and again until it has a response.
pub(crate) async fn eventually<T, F>(what: &str, mut send: impl FnMut() -> F) -> T
where
    F: Future<Output = Option<T>>,
{
    let pending = async {
        loop {
            if let Some(response) = send().await {
                return response;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    match tokio::time::timeout(LONG, pending).await {
        Ok(response) => response,
        Err(_) => panic!("never {what}"),
    }
}
