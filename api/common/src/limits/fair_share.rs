//! Shares a limited resource (request slots, upload slots, memory for bodies) among clients, so that none can
//! exhaust it.
//!
//! A request is granted only if the client's resulting share does not exceed the amount that is
//! currently free. A single client therefore gets at most half. Three greedy clients get a quarter
//! each, and the last quarter remains free. Example: of 4,096 request slots, a client that sends
//! 10,000 concurrent requests gets 2,048.
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time;

/// A limited amount, shared by clients that `K` tells apart. Clones share it.
pub struct Pool<K: Hash + Eq>(Arc<PoolInner<K>>);

struct PoolInner<K: Hash + Eq> {
    held: Mutex<PoolUsage<K>>,
    given_back: Notify,
}

struct PoolUsage<K> {
    most: u64,
    all: u64,
    /// The amount of each client that holds something.
    by: HashMap<K, u64>,
}

/// What one request holds of a pool, until this is dropped.
pub struct Share<K: Hash + Eq> {
    pool: Pool<K>,
    /// `None`: a trusted proxy that names no client. It may take everything that is free.
    client: Option<K>,
    amount: u64,
}

impl<K: Hash + Eq> Clone for Pool<K> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<K: Hash + Eq + Clone> Pool<K> {
    pub fn new(most: u64) -> Self {
        Self(Arc::new(PoolInner {
            held: Mutex::new(PoolUsage {
                most,
                all: 0,
                by: HashMap::new(),
            }),
            given_back: Notify::new(),
        }))
    }

    /// Returns the amount that all clients hold.
    pub fn taken(&self) -> u64 {
        self.0.held.lock().all
    }

    /// Returns an empty share.
    pub fn share(&self, client: Option<K>) -> Share<K> {
        Share {
            pool: self.clone(),
            client,
            amount: 0,
        }
    }

    /// Takes one slot, if the client may have another.
    pub fn slot(&self, client: Option<K>) -> Option<Share<K>> {
        let mut share = self.share(client);
        share.grow(1).then_some(share)
    }

    /// Like [`Pool::slot`], but waits until one is free.
    pub async fn slot_within(&self, client: Option<K>, wait: Duration) -> Option<Share<K>> {
        let mut share = self.share(client);
        let taken = async {
            loop {
                // Subscribes first, so that it misses no returned share.
                let given_back = self.0.given_back.notified();
                if share.grow(1) {
                    return;
                }
                given_back.await;
            }
        };
        let is_taken = time::timeout(wait, taken).await.is_ok();
        is_taken.then_some(share)
    }

    /// Returns whether at least half of the pool is free.
    pub fn has_plenty(&self) -> bool {
        let held = self.held();
        held.all <= held.most / 2
    }

    /// Changes the limit. What is held above a lower one stays until it is released.
    pub fn resize(&self, most: u64) {
        self.held().most = most;
        self.0.given_back.notify_waiters();
    }

    fn held(&self) -> MutexGuard<'_, PoolUsage<K>> {
        self.0.held.lock()
    }
}

impl<K: Hash + Eq + Clone> Share<K> {
    /// Takes `amount` more, if this client may have it.
    pub fn grow(&mut self, amount: u64) -> bool {
        let mut held = self.pool.held();
        let free = held.most.saturating_sub(held.all);
        let entry = self.client.clone().map(|client| held.by.entry(client));
        let before = match &entry {
            Some(Entry::Occupied(entry)) => *entry.get(),
            Some(Entry::Vacant(_)) | None => 0,
        };
        if before + amount > free {
            return false;
        }
        if let Some(entry) = entry {
            *entry.or_default() += amount;
        }
        held.all += amount;
        self.amount += amount;
        true
    }
}

impl<K: Hash + Eq> Drop for Share<K> {
    fn drop(&mut self) {
        if self.amount == 0 {
            return;
        }
        let inner = &self.pool.0;
        let mut held = inner.held.lock();
        held.all -= self.amount;
        if let Some(client) = self.client.take()
            && let Entry::Occupied(mut its) = held.by.entry(client)
        {
            *its.get_mut() -= self.amount;
            if *its.get() == 0 {
                its.remove();
            }
        }
        drop(held);
        inner.given_back.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn places(pool: &Pool<u8>, client: u8) -> Vec<Share<u8>> {
        std::iter::from_fn(|| pool.slot(Some(client))).collect()
    }

    #[test]
    fn none_leaves_nothing_for_the_others() {
        let pool = Pool::new(64);
        let first = places(&pool, 1);
        assert_eq!(first.len(), 32);
        let second = places(&pool, 2);
        assert_eq!(second.len(), 16);
        let third = places(&pool, 3);
        assert_eq!(third.len(), 8);
        assert!(pool.slot(Some(4)).is_some());
        drop((first, second, third));
        assert_eq!(places(&pool, 1).len(), 32);
        assert!(pool.held().by.is_empty());
    }

    #[test]
    fn a_proxy_that_names_no_client_is_bounded_by_the_whole() {
        let pool = Pool::<u8>::new(64);
        let proxy: Vec<_> = std::iter::from_fn(|| pool.slot(None)).collect();
        assert_eq!(proxy.len(), 64);
    }

    #[test]
    fn even_a_pool_of_one_serves_a_lone_client() {
        let pool = Pool::new(1);
        let only = pool.slot(Some(1));
        assert!(only.is_some() && pool.slot(Some(2)).is_none());
        drop(only);
        assert!(pool.slot(Some(2)).is_some());
    }

    #[test]
    fn a_lowered_limit_revokes_nothing() {
        let pool = Pool::<u8>::new(8);
        let held: Vec<_> = (0..4).filter_map(|_| pool.slot(None)).collect();
        pool.resize(2);
        assert!(pool.slot(None).is_none());
        drop(held);
        assert_eq!(places(&pool, 1).len(), 1);
        pool.resize(64);
        assert_eq!(places(&pool, 1).len(), 32);
    }

    #[test]
    fn amounts_grow_within_what_is_free() {
        let pool = Pool::new(100);
        let mut share = pool.share(Some(1));
        assert!(share.grow(30) && !share.grow(41) && share.grow(20) && !share.grow(1));
        let mut other = pool.share(Some(2));
        assert!(other.grow(25));
    }

    #[tokio::test]
    async fn a_released_permit_goes_to_a_waiter() {
        let pool = Pool::new(1);
        let held = pool.slot(Some(1)).unwrap();
        let soon = Duration::from_millis(5);
        assert!(pool.slot_within(Some(2), soon).await.is_none());
        let later = pool.slot_within(Some(2), Duration::from_secs(30));
        let (place, ()) = tokio::join!(later, async { drop(held) });
        assert!(place.is_some());
    }
}
