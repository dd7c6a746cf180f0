//! Measures how busy this node is, so that clients can go to one that has room.
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;

/// The rate of video requests is the mean of this time.
const WINDOW: Duration = Duration::from_secs(3);

/// Counts the requests in flight, without event streams, and those for videos. Clones share the counters.
#[derive(Clone, Debug, Default)]
pub struct Load {
    in_flight: Arc<AtomicU64>,
    /// Those in flight that only wait for news.
    waiting: Arc<AtomicU64>,
    /// Since the start.
    video_requests: Arc<AtomicU64>,
}

impl Load {
    /// Returns the number of requests whose response is incomplete.
    #[must_use]
    pub fn in_flight(&self) -> u64 {
        self.in_flight.load(Ordering::Relaxed)
    }

    pub(crate) fn enter(&self) -> InFlight {
        InFlight::among(&self.in_flight)
    }

    /// Marks a request in flight as one that only waits for news.
    pub(crate) fn wait(&self) -> InFlight {
        InFlight::among(&self.waiting)
    }

    pub(crate) fn count_video_request(&self) {
        self.video_requests.fetch_add(1, Ordering::Relaxed);
    }
}

/// One request in a count of [`Load`].
#[derive(Debug)]
pub(crate) struct InFlight(Arc<AtomicU64>);

impl InFlight {
    fn among(count: &Arc<AtomicU64>) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(Arc::clone(count))
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Derives the number by which nodes are compared.
#[derive(Debug, Default)]
pub struct LoadMeter {
    /// Recent values of [`Load::video_requests`], oldest first.
    samples: VecDeque<(Instant, u64)>,
}

impl LoadMeter {
    /// Returns the requests in flight that do not only wait, plus the video requests per second. Call it regularly.
    ///
    /// The first alone would miss a full link. Its viewers load small renditions a second at a time, and such a
    /// response is complete as soon as the socket's buffers have taken it.
    pub fn measure(&mut self, load: &Load) -> u32 {
        let now = Instant::now();
        let total = load.video_requests.load(Ordering::Relaxed);
        while self
            .samples
            .get(1)
            .is_some_and(|(at, _)| now - *at >= WINDOW)
        {
            self.samples.pop_front();
        }
        self.samples.push_back((now, total));
        let (since, earlier) = self.samples[0];
        let rate = u128::from(total - earlier) * 1_000 / WINDOW.max(now - since).as_millis();
        let waiting = load.waiting.load(Ordering::Relaxed);
        let active = load.in_flight().saturating_sub(waiting);
        u32::try_from(u128::from(active) + rate).unwrap_or(u32::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn short_video_requests_count_by_their_rate_until_they_stop() {
        let load = Load::default();
        let mut meter = LoadMeter::default();
        let _requests = [load.enter(), load.enter(), load.wait()];
        let mut measured = Vec::new();
        for requests in [0, 30, 30, 30, 30, 0, 0, 0] {
            (0..requests).for_each(|_| load.count_video_request());
            measured.push(meter.measure(&load));
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        assert_eq!(measured, [1, 11, 21, 31, 31, 21, 11, 1]);
    }
}
