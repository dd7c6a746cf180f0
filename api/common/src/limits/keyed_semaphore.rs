//! A concurrency limit for each key, with a bounded queue.
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Holders and waiters of one key.
const USERS_MAX: usize = 512;

/// Keeps a semaphore for each key that is in use.
pub struct KeyedSemaphore<K> {
    permits: usize,
    semaphores: Mutex<BTreeMap<K, Weak<Semaphore>>>,
}

impl<K: Ord> KeyedSemaphore<K> {
    pub fn new(permits: usize) -> Self {
        Self {
            permits,
            semaphores: Mutex::default(),
        }
    }

    /// Waits for a permit, in the order of arrival. Returns `None` if the key's queue is full.
    pub async fn acquire(&self, key: K) -> Option<OwnedSemaphorePermit> {
        self.semaphore(key)?.acquire_owned().await.ok()
    }

    fn semaphore(&self, key: K) -> Option<Arc<Semaphore>> {
        let mut semaphores = self.semaphores.lock();
        if let Some(found) = semaphores.get(&key).and_then(Weak::upgrade) {
            return (Arc::strong_count(&found) <= USERS_MAX).then_some(found);
        }
        semaphores.retain(|_, it| it.strong_count() > 0);
        let new = Arc::new(Semaphore::new(self.permits));
        semaphores.insert(key, Arc::downgrade(&new));
        Some(new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queues_are_bounded_and_unused_keys_are_forgotten() {
        let keyed = KeyedSemaphore::new(1);
        let users = Vec::from_iter((0..2 * USERS_MAX).filter_map(|_| keyed.semaphore("a")));
        assert_eq!(users.len(), USERS_MAX);
        drop(users);
        assert!(keyed.semaphore("b").is_some());
        assert_eq!(keyed.semaphores.lock().len(), 1);
    }
}
