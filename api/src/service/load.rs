//! Measures how busy this node is, so that clients can go to one that has room.
//!
//! The load steers other people's clients, so each address has a limited share of it.
use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use api_common::http::address::subnet;
use tokio::time::Instant;

/// The rate of video requests is the mean of this time.
const WINDOW: Duration = Duration::from_secs(3);
/// Addresses are hashed into so many buckets, which needs no lock and no eviction. Those in one bucket have one share.
const BUCKETS: usize = 256;
/// The most that an address adds. It is enough to show the crowd behind a NAT.
const SHARE_MAX: u64 = 64;
/// The most that an address adds without large responses. It is too little to make a node crowded.
const SMALL_SHARE_MAX: u64 = 8;
/// A response with so many bytes of video is large: less than a second of a small rendition.
const LARGE_BYTES_MIN: u64 = 32_000;

/// Counts the requests in flight, without event streams, and those for videos. Clones share the counters.
#[derive(Clone, Debug)]
pub struct Load(Arc<[Bucket]>);

#[derive(Debug, Default)]
struct Bucket {
    in_flight: AtomicU64,
    /// Those in flight that only wait for news.
    waiting: AtomicU64,
    /// Those in flight that have a large response.
    sending: AtomicU64,
    /// Video requests since the start, by the size of the response.
    small: AtomicU64,
    large: AtomicU64,
}

type Gauge = fn(&Bucket) -> &AtomicU64;

impl Default for Load {
    fn default() -> Self {
        Self((0..BUCKETS).map(|_| Bucket::default()).collect())
    }
}

impl Load {
    /// Returns the number of requests whose response is incomplete.
    #[must_use]
    pub fn in_flight(&self) -> u64 {
        self.0.iter().map(|it| read(&it.in_flight)).sum()
    }

    pub(crate) fn enter(&self, client: IpAddr) -> InFlight {
        self.hold(bucket_of(client), |it| &it.in_flight)
    }

    /// Marks a request in flight as one that only waits for news.
    pub(crate) fn wait(&self, client: IpAddr) -> InFlight {
        self.hold(bucket_of(client), |it| &it.waiting)
    }

    /// Counts a viewer's request that gets `bytes` of video. Keep the result until they are sent.
    pub(crate) fn count_video_request(&self, client: IpAddr, bytes: u64) -> Option<InFlight> {
        let index = bucket_of(client);
        let is_large = bytes >= LARGE_BYTES_MIN;
        let Bucket { small, large, .. } = &self.0[index];
        let total = if is_large { large } else { small };
        total.fetch_add(1, Ordering::Relaxed);
        is_large.then(|| self.hold(index, |it| &it.sending))
    }

    fn hold(&self, index: usize, gauge: Gauge) -> InFlight {
        gauge(&self.0[index]).fetch_add(1, Ordering::Relaxed);
        let load = self.clone();
        InFlight { load, index, gauge }
    }
}

fn bucket_of(client: IpAddr) -> usize {
    let mut hasher = DefaultHasher::new();
    subnet(client).hash(&mut hasher);
    usize::from(hasher.finish().to_le_bytes()[0]) % BUCKETS
}

fn read(counter: &AtomicU64) -> u64 {
    counter.load(Ordering::Relaxed)
}

/// One request in a count of [`Load`].
#[derive(Debug)]
pub(crate) struct InFlight {
    load: Load,
    index: usize,
    gauge: Gauge,
}

impl Drop for InFlight {
    fn drop(&mut self) {
        (self.gauge)(&self.load.0[self.index]).fetch_sub(1, Ordering::Relaxed);
    }
}

/// Derives the number by which nodes are compared.
#[derive(Debug, Default)]
pub struct LoadMeter {
    /// Recent totals of each bucket's small and large video requests, oldest first.
    samples: VecDeque<(Instant, Vec<[u64; 2]>)>,
}

impl LoadMeter {
    /// Returns the requests in flight that do not only wait, plus the video requests per second. Call it regularly.
    ///
    /// The first alone would miss a full link. Its viewers load small renditions a second at a time, and such a
    /// response is complete as soon as the socket's buffers have taken it.
    pub fn measure(&mut self, load: &Load) -> u32 {
        /// Shares are summed in thousandths, so that rare requests are not rounded away.
        const ONE: u64 = 1_000;
        let now = Instant::now();
        while self
            .samples
            .get(1)
            .is_some_and(|(at, _)| now - *at >= WINDOW)
        {
            self.samples.pop_front();
        }
        let totals = load.0.iter().map(|it| [read(&it.small), read(&it.large)]);
        self.samples.push_back((now, totals.collect()));
        let (since, earlier) = &self.samples[0];
        let millis = u64::try_from(WINDOW.max(now - *since).as_millis()).unwrap_or(u64::MAX);
        let rate = |total, earlier| (read(total) - earlier) * ONE * 1_000 / millis;
        let shares = load.0.iter().zip(earlier).map(|(it, &[small, large])| {
            let sending = read(&it.sending);
            let others = read(&it.in_flight).saturating_sub(read(&it.waiting) + sending);
            let small = others * ONE + rate(&it.small, small);
            let large = sending * ONE + rate(&it.large, large);
            (small.min(SMALL_SHARE_MAX * ONE) + large).min(SHARE_MAX * ONE)
        });
        u32::try_from(shares.sum::<u64>() / ONE).unwrap_or(u32::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(last: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, last])
    }

    #[tokio::test(start_paused = true)]
    async fn short_video_requests_count_by_their_rate_until_they_stop() {
        let load = Load::default();
        let client = address(1);
        let mut meter = LoadMeter::default();
        let _requests = [load.enter(client), load.enter(client), load.wait(client)];
        let mut measured = Vec::new();
        for requests in [0, 30, 30, 30, 30, 0, 0, 0] {
            (0..requests).for_each(|_| drop(load.count_video_request(client, LARGE_BYTES_MIN)));
            measured.push(meter.measure(&load));
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        assert_eq!(measured, [1, 11, 21, 31, 31, 21, 11, 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn each_address_has_a_limited_share() {
        let load = Load::default();
        let mut meter = LoadMeter::default();
        meter.measure(&load);
        let flood = |last, bytes| {
            let client = address(last);
            let request = |_| (load.enter(client), load.count_video_request(client, bytes));
            Vec::from_iter((0..1_000).map(request))
        };
        let _small = flood(1, 1);
        assert_eq!(meter.measure(&load), 8);
        let _large = flood(1, LARGE_BYTES_MIN);
        assert_eq!(meter.measure(&load), 64);
        let _another = flood(2, LARGE_BYTES_MIN);
        assert_eq!(meter.measure(&load), 128);
    }
}
