//! Starts futures in order, and then lets them run concurrently.
use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

use futures_util::future::{Either, Ready, ready};

/// A started future: it is done, or it has reached its first wait.
pub type Begun<F> = Either<Ready<<F as Future>::Output>, Pin<Box<F>>>;

/// Polls `future` once, so that everything before its first pending await happens before the caller
/// continues.
///
/// It runs without tokio's budget. With an exhausted budget, even a queue with free capacity may
/// return `Pending`, and the next future would overtake this one.
pub async fn begin<F: Future>(future: F) -> Begun<F> {
    let mut future = Box::pin(future);
    let first = poll_fn(|context| {
        let mut whole = tokio::task::unconstrained(future.as_mut());
        Poll::Ready(Pin::new(&mut whole).poll(context))
    });
    match first.await {
        Poll::Ready(output) => Either::Left(ready(output)),
        Poll::Pending => Either::Right(future),
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;

    use super::*;

    #[tokio::test]
    async fn start_order_is_kept_even_when_the_budget_is_spent() {
        let (sender, mut received) = mpsc::channel(4_096);
        let mut rest = Vec::new();
        // More than tokio's budget allows one task without a pause.
        for number in 0..1_024_u32 {
            let sender = sender.clone();
            rest.push(
                begin(async move {
                    sender.send(number).await.expect("it is received below");
                    std::future::pending::<()>().await;
                })
                .await,
            );
            assert_eq!(received.try_recv(), Ok(number));
        }
        assert!(rest.iter().all(|it| matches!(it, Either::Right(_))));
    }

    #[tokio::test]
    async fn a_ready_future_completes_immediately() {
        assert!(matches!(begin(async { 7 }).await, Either::Left(_)));
        assert_eq!(begin(async { 7 }).await.await, 7);
    }
}
