//! Tracks the clients that this node's limits reject most often, for `yin limits`.
use std::collections::HashMap;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::limits::rate_limit::LimitKey;

/// Requests wait too long for this node (`api.overload_wait_ms`).
pub const OVERLOAD: &str = "overload";
/// Too many concurrent requests (`api.requests_max`).
pub const REQUESTS_MAX: &str = "requests_max";
/// Connections that were closed for new ones (`api.connections_max`).
pub const CONNECTIONS: &str = "connections";
/// New viewers at a node that has as many connections as its memory, its open files or `api.connections_max` allow.
pub const NODE_FULL: &str = "node_full";
/// Too many event streams of one user, from one address, or in total.
pub const STREAMS: &str = "streams";
/// Too many bytes of bodies in memory.
pub const BODIES: &str = "bodies";
/// Too many verification mails for one client address or one mailbox.
pub const MAILS: &str = "mails";
/// Too many reports from one user, from guests at one address, or from one domain.
pub const REPORTS: &str = "reports";
/// Too many concurrent requests to the inbox.
pub const FEDERATION_INBOX: &str = "federation_inbox";
/// Too many fetches from other servers.
pub const FEDERATION_FETCHES: &str = "federation_fetches";
/// Too many writes of one remote account, of one domain, or in total.
pub const FEDERATION_WRITES: &str = "federation_writes";
/// Too many new remote accounts of one domain, or in total.
pub const FEDERATION_ACCOUNTS: &str = "federation_accounts";
/// Too many wrong passwords for one name.
pub const WRONG_PASSWORDS: &str = "wrong_passwords";

/// Counts are forgotten after this time, or after twice as long.
const WINDOW: Duration = Duration::from_secs(600);
/// Entries in one window. When it is full, the client with the fewest rejections is evicted. The new one
/// continues with its count, so counts may then be too high, but no frequent client is missed.
const ENTRIES_MAX: usize = 256;

/// Counts this node's rejections in the last 10 to 20 minutes. Clones share the counts.
#[derive(Clone, Debug, Default)]
pub struct Rejections(Arc<Mutex<RejectionWindows>>);

/// How often one limit rejected one client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RejectedClient {
    /// The setting in `api.limits`, the path of a route, or the queue that was full.
    pub limit: String,
    /// An IPv4 address, the /64 of an IPv6 address, or a user, such as `user 42`.
    pub client: String,
    pub rejected: u64,
}

type RejectionCounts = HashMap<(&'static str, LimitKey), u64>;

#[derive(Debug)]
struct RejectionWindows {
    began: Instant,
    present: RejectionCounts,
    before: RejectionCounts,
}

impl Rejections {
    pub fn count(&self, limit: &'static str, client: LimitKey) {
        let mut windows = self.0.lock();
        windows.move_on();
        let counts = &mut windows.present;
        let entry = (limit, client);
        let mut replaced = 0;
        if counts.len() >= ENTRIES_MAX && !counts.contains_key(&entry) {
            let least = counts.iter().min_by_key(|(_, count)| **count);
            if let Some((&least, &count)) = least {
                counts.remove(&least);
                replaced = count;
            }
        }
        *counts.entry(entry).or_insert(replaced) += 1;
    }

    /// Returns the `count` clients that were rejected most often.
    #[must_use]
    pub fn most(&self, count: usize) -> Vec<RejectedClient> {
        let mut windows = self.0.lock();
        windows.move_on();
        let mut all = windows.before.clone();
        for (entry, rejected) in &windows.present {
            *all.entry(*entry).or_default() += rejected;
        }
        drop(windows);
        let shapes = all
            .into_iter()
            .map(|((limit, client), rejected)| RejectedClient {
                limit: limit.to_owned(),
                client: client.to_string(),
                rejected,
            });
        let mut shapes: Vec<RejectedClient> = shapes.collect();
        shapes.sort_by(|one, other| {
            let by_name = || (&one.limit, &one.client).cmp(&(&other.limit, &other.client));
            other.rejected.cmp(&one.rejected).then_with(by_name)
        });
        shapes.truncate(count);
        shapes
    }

    /// Returns whether `limit` has rejected a request in the last 10 to 20 minutes.
    #[must_use]
    pub fn has_any(&self, limit: &str) -> bool {
        let mut windows = self.0.lock();
        windows.move_on();
        let mut entries = windows.before.keys().chain(windows.present.keys());
        entries.any(|entry| entry.0 == limit)
    }
}

impl Default for RejectionWindows {
    fn default() -> Self {
        Self {
            began: Instant::now(),
            present: HashMap::new(),
            before: HashMap::new(),
        }
    }
}

impl RejectionWindows {
    fn move_on(&mut self) {
        let age = self.began.elapsed();
        if age < WINDOW {
            return;
        }
        self.before = mem::take(&mut self.present);
        if age >= 2 * WINDOW {
            self.before.clear();
        }
        self.began = Instant::now();
    }
}

#[cfg(test)]
mod tests {
    use model::id::UserId;

    use super::*;

    fn user(number: u64) -> LimitKey {
        LimitKey::User(UserId(number))
    }

    #[tokio::test(start_paused = true)]
    async fn the_most_rejected_come_first_and_are_forgotten() {
        let rejections = Rejections::default();
        for _ in 0..3 {
            rejections.count("uploads", user(1));
        }
        rejections.count(OVERLOAD, user(2));
        let most = rejections.most(1);
        assert_eq!((&*most[0].client, most[0].rejected), ("user 1", 3));
        tokio::time::advance(WINDOW).await;
        rejections.count(OVERLOAD, user(2));
        let counts: Vec<u64> = rejections.most(10).iter().map(|it| it.rejected).collect();
        assert_eq!(counts, [3, 2]);
        tokio::time::advance(WINDOW).await;
        assert_eq!(rejections.most(10).len(), 1);
        tokio::time::advance(2 * WINDOW).await;
        assert!(rejections.most(10).is_empty());
    }

    #[tokio::test]
    async fn many_clients_take_little_memory_and_hide_no_frequent_one() {
        let rejections = Rejections::default();
        for number in 0..10_000 {
            rejections.count(OVERLOAD, user(number));
            rejections.count(OVERLOAD, user(77));
        }
        assert_eq!(rejections.most(usize::MAX).len(), ENTRIES_MAX);
        assert_eq!(rejections.most(1)[0].client, "user 77");
    }
}
