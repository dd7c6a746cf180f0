//! Throttles a backup, so that it does not delay the node's own reads and syncs.
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::stored_file::FileStream;

/// Lets so many bytes pass per second.
pub(crate) struct Throttle {
    bytes_per_s: u64,
    /// When the bytes that have passed are paid for.
    free_at: Mutex<Instant>,
}

impl Throttle {
    pub(crate) fn new(mib_per_s: u64) -> Self {
        Self {
            bytes_per_s: mib_per_s.max(1) << 20,
            free_at: Mutex::new(Instant::now()),
        }
    }

    /// Never waits.
    pub(crate) fn unlimited() -> Self {
        Self {
            bytes_per_s: u64::MAX,
            free_at: Mutex::new(Instant::now()),
        }
    }

    /// Waits until `bytes` more may pass.
    pub(crate) async fn pass(&self, bytes: usize) {
        let now = Instant::now();
        let begin = {
            let mut free_at = self.free_at.lock();
            let begin = now.max(*free_at);
            let micros = bytes as u64 * 1_000_000 / self.bytes_per_s;
            *free_at = begin + Duration::from_micros(micros);
            begin
        };
        if begin > now {
            tokio::time::sleep_until(begin).await;
        }
    }

    /// Returns the same bytes, at this pace.
    pub(crate) fn slow(&self, chunks: FileStream) -> BoxStream<'_, Result<Bytes>> {
        let slowed = chunks.and_then(move |chunk| async move {
            self.pass(chunk.len()).await;
            Ok(chunk)
        });
        slowed.boxed()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::stream;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn bytes_pass_at_the_given_rate() {
        let began = Instant::now();
        let throttle = Throttle::new(2);
        for _ in 0..9 {
            throttle.pass(1 << 20).await;
        }
        assert_eq!(began.elapsed(), Duration::from_secs(4));

        let began = Instant::now();
        let throttle = Throttle::new(2);
        let chunks = stream::iter((0..9).map(|_| Ok(Bytes::from(vec![7; 1 << 20]))));
        let passed: Vec<Bytes> = throttle.slow(chunks.boxed()).try_collect().await.unwrap();
        assert_eq!((passed.len(), passed[8].len()), (9, 1 << 20));
        assert_eq!(began.elapsed(), Duration::from_secs(4));
    }
}
