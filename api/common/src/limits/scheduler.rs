//! Schedules CPU-intensive work fairly among clients: password hashes, and pages of long lists.
//!
//! A hash deliberately takes about 40 ms. The next permit therefore goes to the address with the lowest recent
//! usage, including that of its network. A hundred machines that log in continuously wait for each other, while an
//! occasional user waits only for the running hash.
use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;
use tokio::time::{self, Instant};

use crate::http::address::subnet;

/// Past usage decays with this half-life.
const HALF_LIFE: Duration = Duration::from_secs(30);
/// Counts below this are forgotten.
const FORGOTTEN: f64 = 0.01;

/// Issues a limited number of permits. Clones share them.
#[derive(Clone)]
pub struct FairScheduler(Arc<SchedulerInner>);

struct SchedulerInner {
    parallel: usize,
    waiting_max: usize,
    queue: Mutex<Queue>,
}

struct Queue {
    at_work: usize,
    waiting: Vec<QueuedCaller>,
    usage: HashMap<AddressScope, RecentUsage>,
    forgot: Instant,
}

/// A request that waits for a permit, in order of arrival.
struct QueuedCaller {
    client: Client,
    /// Dropped without a permit when the request is rejected.
    permit: oneshot::Sender<Permit>,
}

/// Usage is counted by address and by network.
type Client = [AddressScope; 2];

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum AddressScope {
    /// An IPv4 address or an IPv6 /64.
    Address(IpAddr),
    /// An IPv4 /24 or an IPv6 /48: one customer of a provider easily gets that many addresses.
    Network(IpAddr),
}

/// How many permits an address or a network had recently, with exponential decay.
struct RecentUsage {
    count: f64,
    at: Instant,
}

/// The right to one piece of work. When this is dropped, the next request gets it.
pub struct Permit(FairScheduler);

/// Resolves a concurrency setting: 0 means half of the CPUs, at least one.
pub fn parallel(configured: usize) -> usize {
    if configured > 0 {
        return configured;
    }
    let cpus = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    (cpus / 2).max(1)
}

impl FairScheduler {
    /// Allows `parallel` concurrent permits, and `waiting_max` queued requests.
    pub fn new(parallel: usize, waiting_max: usize) -> Self {
        Self(Arc::new(SchedulerInner {
            parallel,
            waiting_max,
            queue: Mutex::new(Queue {
                at_work: 0,
                waiting: Vec::new(),
                usage: HashMap::new(),
                forgot: Instant::now(),
            }),
        }))
    }

    /// Waits for a permit. Returns `None` on timeout, or when requests of clients with lower usage
    /// fill the queue.
    pub async fn next(&self, address: IpAddr, wait: Duration) -> Option<Permit> {
        let client = client(address);
        let waiting = {
            let mut queue = self.queue();
            if queue.at_work < self.0.parallel {
                queue.at_work += 1;
                queue.count(client);
                drop(queue);
                return Some(Permit(self.clone()));
            }
            queue.wait(client, self.0.waiting_max)?
        };
        time::timeout(wait, waiting).await.ok()?.ok()
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.0.queue.lock()
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut queue = self.0.queue();
        let next = queue.first();
        if next.is_none() {
            queue.at_work -= 1;
        }
        drop(queue);
        if let Some(next) = next {
            // If the request no longer waits, the permit is dropped and passed on.
            drop(next.permit.send(Permit(self.0.clone())));
        }
    }
}

impl Queue {
    /// Dequeues the next request, and counts its permit.
    fn first(&mut self) -> Option<QueuedCaller> {
        let now = Instant::now();
        self.waiting.retain(|waiting| !waiting.permit.is_closed());
        let load = |waiting: &QueuedCaller| self.load(waiting.client, now);
        let places = self.waiting.iter().map(load).enumerate();
        let (place, _) = places.min_by(|one, other| one.1.total_cmp(&other.1))?;
        let next = self.waiting.remove(place);
        self.count(next.client);
        Some(next)
    }

    /// Queues a request. If the queue is full, it must replace one of a client with higher usage.
    fn wait(&mut self, client: Client, waiting_max: usize) -> Option<oneshot::Receiver<Permit>> {
        self.waiting.retain(|waiting| !waiting.permit.is_closed());
        if self.waiting.len() >= waiting_max {
            let now = Instant::now();
            let load = |waiting: &QueuedCaller| self.load(waiting.client, now);
            let places = self.waiting.iter().map(load).enumerate();
            let (place, most) = places.max_by(|one, other| one.1.total_cmp(&other.1))?;
            if self.load(client, now) >= most {
                return None;
            }
            self.waiting.remove(place);
        }
        let (permit, waiting) = oneshot::channel();
        self.waiting.push(QueuedCaller { client, permit });
        Some(waiting)
    }

    fn load(&self, client: Client, now: Instant) -> f64 {
        let of = |key| self.usage.get(&key).map_or(0.0, |its| its.left(now));
        client.into_iter().map(of).sum()
    }

    fn count(&mut self, client: Client) {
        let now = Instant::now();
        for key in client {
            let its = self.usage.entry(key).or_insert(RecentUsage {
                count: 0.0,
                at: now,
            });
            its.count = its.left(now) + 1.0;
            its.at = now;
        }
        if now - self.forgot >= HALF_LIFE {
            self.forgot = now;
            self.usage.retain(|_, its| its.left(now) > FORGOTTEN);
        }
    }
}

impl RecentUsage {
    fn left(&self, now: Instant) -> f64 {
        let age = now.saturating_duration_since(self.at);
        self.count * (-age.div_duration_f64(HALF_LIFE)).exp2()
    }
}

fn client(address: IpAddr) -> Client {
    let network = match address {
        IpAddr::V4(address) => Ipv4Addr::from_bits(address.to_bits() & (u32::MAX << 8)).into(),
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 80)).into(),
    };
    [
        AddressScope::Address(subnet(address)),
        AddressScope::Network(network),
    ]
}

#[cfg(test)]
mod tests {
    use std::future::Future;
    use std::task::Poll;

    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    fn address(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    /// Lets a request begin to wait.
    async fn begun(waiting: &mut (impl Future<Output = Option<Permit>> + Unpin)) -> bool {
        std::future::poll_fn(|context| {
            Poll::Ready(std::pin::Pin::new(&mut *waiting).poll(context).is_pending())
        })
        .await
    }

    #[tokio::test]
    async fn the_address_with_the_fewest_turns_is_next() {
        let scheduler = FairScheduler::new(1, 10);
        let busy = address("10.0.0.1");
        for _ in 0..5 {
            drop(scheduler.next(busy, LONG).await.unwrap());
        }
        let at_work = scheduler.next(busy, LONG).await.unwrap();
        let mut again = Box::pin(scheduler.next(busy, LONG));
        let mut neighbour = Box::pin(scheduler.next(address("10.0.0.2"), LONG));
        let mut outsider = Box::pin(scheduler.next(address("10.0.1.2"), LONG));
        assert!(begun(&mut again).await && begun(&mut neighbour).await);
        assert!(begun(&mut outsider).await);
        drop(at_work);
        drop(outsider.await.unwrap());
        drop(neighbour.await.unwrap());
        drop(again.await.unwrap());
        assert_eq!(scheduler.queue().at_work, 0);
    }

    #[tokio::test]
    async fn the_heaviest_client_is_evicted() {
        let scheduler = FairScheduler::new(1, 1);
        let busy = address("10.0.0.1");
        let at_work = scheduler.next(busy, LONG).await.unwrap();
        let mut first = Box::pin(scheduler.next(busy, LONG));
        assert!(begun(&mut first).await);
        assert!(scheduler.next(busy, LONG).await.is_none());
        let mut other = Box::pin(scheduler.next(address("2001:db8::1"), LONG));
        assert!(begun(&mut other).await);
        assert!(first.await.is_none());
        drop(at_work);
        assert!(other.await.is_some());
    }

    #[tokio::test]
    async fn a_request_that_left_passes_its_turn_on() {
        let scheduler = FairScheduler::new(1, 10);
        let at_work = scheduler.next(address("10.0.0.1"), LONG).await.unwrap();
        let mut leaves = Box::pin(scheduler.next(address("10.0.1.1"), LONG));
        let mut stays = Box::pin(scheduler.next(address("10.0.2.1"), LONG));
        assert!(begun(&mut leaves).await && begun(&mut stays).await);
        drop(at_work);
        // It has its turn, but ends before it sees it.
        drop(leaves);
        assert!(stays.await.is_some());
        let soon = Duration::from_millis(5);
        let _at_work = scheduler.next(address("10.0.0.1"), LONG).await.unwrap();
        assert!(scheduler.next(address("10.0.0.2"), soon).await.is_none());
    }
}
