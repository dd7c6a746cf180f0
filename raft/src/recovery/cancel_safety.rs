//! Makes calls to openraft safe to cancel while openraft's core is failing.
//!
//! Cancellation is common: a deadline passes, a connection closes, or the leader changes. A call that is dropped
//! while the core is failing is driven to completion by a background task, so that every caller learns the cause.
//! At any other time it is dropped normally.
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::FutureExt;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::runtime::Handle;

use crate::core::Raft;

/// Wraps a call to `raft`, so that it may be dropped at any time.
pub(crate) fn uncancelled<F>(
    raft: &Raft,
    call: F,
) -> impl Future<Output = F::Output> + Send + use<F>
where
    F: Future<Output: Send> + Send + 'static,
{
    let raft = raft.clone();
    Uncancelled {
        call: Some(Box::pin(call)),
        is_dying: move || is_dying(&raft),
    }
}

/// Returns whether the core has stopped or is stopping.
fn is_dying(raft: &Raft) -> bool {
    let mut metrics = raft.metrics();
    let has_error = metrics.borrow_and_update().running_state.is_err();
    // The sender is dropped with the core, even when the core panics.
    has_error || matches!(metrics.changed().now_or_never(), Some(Err(_)))
}

struct Uncancelled<F, D>
where
    F: Future<Output: Send> + Send + 'static,
    D: Fn() -> bool,
{
    call: Option<Pin<Box<F>>>,
    is_dying: D,
}

impl<F, D> Future for Uncancelled<F, D>
where
    F: Future<Output: Send> + Send + 'static,
    D: Fn() -> bool + Unpin,
{
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let call = self
            .call
            .as_mut()
            .expect("a completed future is not polled again");
        let output = std::task::ready!(call.as_mut().poll(context));
        self.call = None;
        Poll::Ready(output)
    }
}

impl<F, D> Drop for Uncancelled<F, D>
where
    F: Future<Output: Send> + Send + 'static,
    D: Fn() -> bool,
{
    fn drop(&mut self) {
        let Some(call) = self.call.take() else {
            return;
        };
        // Without a runtime the process ends, and no caller is left to panic.
        if (self.is_dying)()
            && let Ok(runtime) = Handle::try_current()
        {
            // This task ends with the core's task, which is about to end.
            runtime.spawn(call);
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    /// Drops a call after its first poll. Returns whether it was finished nevertheless.
    async fn is_finished(is_dying: bool) -> bool {
        let (ended, has_ended) = oneshot::channel();
        let (go, may_go) = oneshot::channel::<()>();
        let call = async move {
            may_go.await.expect("it may continue");
            ended.send(()).expect("somebody looks");
        };
        let mut dropped = Uncancelled {
            call: Some(Box::pin(call)),
            is_dying: move || is_dying,
        };
        assert!((&mut dropped).now_or_never().is_none());
        drop(dropped);
        // Fails when the call was dropped.
        let _ = go.send(());
        has_ended.await.is_ok()
    }

    #[tokio::test]
    async fn a_request_cancelled_during_a_core_failure_completes() {
        assert!(is_finished(true).await);
        assert!(!is_finished(false).await);
    }

    #[tokio::test]
    async fn a_response_comes_through() {
        let call = Uncancelled {
            call: Some(Box::pin(async { 7 })),
            is_dying: || true,
        };
        assert_eq!(call.await, 7);
    }
}
