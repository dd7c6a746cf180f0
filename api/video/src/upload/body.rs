//! The body of an upload, with limits on its size, minimum speed and idle time.
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use api_common::http::body::{Drain, is_waiting};
use api_common::options::UploadOptions;
use axum::body::{Body, BodyDataStream};
use bytes::Bytes;
use futures_util::Stream;
use http::HeaderMap;
use tokio::time::{Instant, Sleep, sleep};

/// Why the body cannot be read on.
#[derive(Debug, PartialEq, Eq)]
pub enum UploadBodyError {
    TooLarge,
    /// No byte came for too long.
    Stalled,
    /// Too few bytes came over a minute.
    Trickled,
    /// The sender went away.
    Cut,
}

/// An upload is aborted if its average rate over a minute falls below this.
const BYTES_PER_SECOND_MIN: u64 = 1_024;
const MINUTE: Duration = Duration::from_secs(60);

/// A body on its way in. When this is dropped, the rest is still read, within limits.
pub struct UploadBody {
    body: Option<BodyDataStream>,
    left: u64,
    silence_max: Duration,
    silence: Pin<Box<Sleep>>,
    /// When the minute began over which the speed is measured, and the bytes since.
    minute: Instant,
    bytes: u64,
    /// The sender waits for `100 Continue`.
    is_waiting: bool,
    drain: Drain,
}

impl UploadBody {
    /// Returns a body with the idle timeout of `options`.
    pub fn of(
        headers: &HeaderMap,
        body: Body,
        bytes_max: u64,
        options: &UploadOptions,
        drain: &Drain,
    ) -> Self {
        let silence_max = Duration::from_millis(options.stall_ms);
        Self {
            body: Some(body.into_data_stream()),
            left: bytes_max,
            silence_max,
            silence: Box::pin(sleep(silence_max)),
            minute: Instant::now(),
            bytes: 0,
            is_waiting: is_waiting(headers),
            drain: drain.clone(),
        }
    }

    /// Counts bytes; false when the last minute brought too few.
    fn is_quick(&mut self, bytes: u64) -> bool {
        self.bytes += bytes;
        let taken = self.minute.elapsed();
        if taken < MINUTE {
            return true;
        }
        let least = BYTES_PER_SECOND_MIN.saturating_mul(taken.as_secs());
        let is_quick = self.bytes >= least;
        self.minute = Instant::now();
        self.bytes = 0;
        is_quick
    }

    fn give_up(&mut self, reason: UploadBodyError) -> Poll<Option<Result<Bytes, UploadBodyError>>> {
        self.body = None;
        Poll::Ready(Some(Err(reason)))
    }
}

impl Stream for UploadBody {
    type Item = Result<Bytes, UploadBodyError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.is_waiting = false;
        let Some(body) = &mut self.body else {
            return Poll::Ready(None);
        };
        let Poll::Ready(next) = Pin::new(body).poll_next(context) else {
            ready!(self.silence.as_mut().poll(context));
            return self.give_up(UploadBodyError::Stalled);
        };
        let wake = Instant::now() + self.silence_max;
        self.silence.as_mut().reset(wake);
        match next {
            Some(Ok(bytes)) if !self.is_quick(bytes.len() as u64) => {
                self.give_up(UploadBodyError::Trickled)
            }
            Some(Ok(bytes)) => match self.left.checked_sub(bytes.len() as u64) {
                Some(left) => {
                    self.left = left;
                    Poll::Ready(Some(Ok(bytes)))
                }
                None => Poll::Ready(Some(Err(UploadBodyError::TooLarge))),
            },
            Some(Err(error)) => {
                tracing::debug!(%error, "an upload was interrupted");
                self.give_up(UploadBodyError::Cut)
            }
            None => {
                self.body = None;
                Poll::Ready(None)
            }
        }
    }
}

impl Drop for UploadBody {
    fn drop(&mut self) {
        if let Some(rest) = self.body.take()
            && !self.is_waiting
        {
            self.drain.start(Body::new(rest));
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::{StreamExt, stream};

    use super::*;

    fn upload_body(body: Body, bytes_max: u64) -> UploadBody {
        let options = UploadOptions::default();
        let drain = Drain::default();
        UploadBody::of(&HeaderMap::new(), body, bytes_max, &options, &drain)
    }

    #[tokio::test]
    async fn a_body_comes_through_up_to_its_limit() {
        let body = || Body::from("0123456789");
        let whole: Vec<_> = upload_body(body(), 10).collect().await;
        assert_eq!(whole, [Ok(Bytes::from("0123456789"))]);
        assert_eq!(
            upload_body(body(), 9).next().await,
            Some(Err(UploadBodyError::TooLarge))
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_trickle_ends_after_a_minute() {
        let drops = |bytes: &'static [u8]| {
            let every_second = stream::unfold((), move |()| async move {
                sleep(Duration::from_secs(1)).await;
                Some((Ok::<_, std::io::Error>(Bytes::from_static(bytes)), ()))
            });
            upload_body(Body::from_stream(every_second), 1 << 20)
        };
        let begun = Instant::now();
        let slow: Vec<_> = drops(&[0; 1_023]).collect().await;
        assert_eq!(slow.last(), Some(&Err(UploadBodyError::Trickled)));
        assert_eq!(begun.elapsed().as_secs(), 60);
        let quick: Vec<_> = drops(&[0; 1_025]).take(300).collect().await;
        assert!(quick.iter().all(Result::is_ok));
    }

    #[tokio::test(start_paused = true)]
    async fn silence_and_breaks_end_it() {
        let never = Body::from_stream(stream::pending::<Result<Bytes, std::io::Error>>());
        let mut silent = upload_body(never, 10);
        assert_eq!(silent.next().await, Some(Err(UploadBodyError::Stalled)));
        assert_eq!(silent.next().await, None);
        let cut = stream::iter([Ok(Bytes::from("ab")), Err(std::io::Error::other("gone"))]);
        let all: Vec<_> = upload_body(Body::from_stream(cut), 10).collect().await;
        assert_eq!(all, [Ok(Bytes::from("ab")), Err(UploadBodyError::Cut)]);
    }
}
