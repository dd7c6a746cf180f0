//! Decides which requests to send, without I/O.
//!
//! Each host has a cursor into the queue of changes, and a cursor has one request in progress at most. An inbox that
//! fails gets a cursor of its own until it has caught up, so that the other inboxes of its host continue. Memory
//! therefore depends on the number of hosts, and not on their backlog.
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use activitypub::address::registrable_domain;
use model::error::Fault;
use model::federation::delivery::{Lag, Progress};
use model::federation::remote::host_of;
use model::id::UserId;
use tokio::time::Instant;

use super::Timing;

/// The limit of concurrent requests.
const REQUESTS_MAX: usize = 256;
/// How many of them may be retries. The rest is reserved for hosts that are not known to fail.
const RETRIES_MAX: usize = 64;
/// How many of them may go to one registrable domain, whose owner can invent any number of hosts.
const DOMAIN_REQUESTS_MAX: usize = 32;
/// With more failing inboxes than this, the whole host waits.
const INBOX_CURSORS_MAX: usize = 16;
/// How often one call of [`Cursors::plan`] queries the queue: for all cursors, and for one.
const STEPS_MAX: usize = 1_000;
const CURSOR_STEPS_MAX: usize = 100;
/// Peers respond with 401 while they cannot fetch our key, but also if they will never accept it. After this many
/// retries (ten minutes), it counts as permanent until a request succeeds.
const UNAUTHORIZED_RETRIES: u32 = 6;
/// The number of stored cursors. Above [`DETAILS_BYTES_MAX`], they are stored by host only.
const LAGGING_MAX: usize = 2_000;
const DETAILS_BYTES_MAX: usize = 64 << 10;
const ERROR_CHARS_MAX: usize = 100;

/// The queue of changes at one moment.
pub(super) trait Queue {
    /// Returns the next few targets of a change at `host`, in ascending order; none if there are no more.
    fn targets(
        &self,
        number: u64,
        host: &str,
        after: Option<&Target>,
    ) -> Result<VecDeque<Target>, Fault>;

    /// Returns what to send; `None` if it is obsolete, forbidden or abandoned.
    fn message(
        &self,
        number: u64,
        target: &Target,
        is_retry: bool,
    ) -> Result<Option<Message>, Fault>;
}

/// One of the requests for a change.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Target {
    /// A new key is announced for the site (`None`), and then for each member.
    pub(super) member: Option<UserId>,
    pub(super) inbox: String,
}

#[derive(Debug, Default)]
pub(super) struct Message {
    /// The number of its change.
    pub(super) number: u64,
    pub(super) inbox: String,
    pub(super) key_id: String,
    pub(super) body: Vec<u8>,
    /// It changes or deletes what an earlier activity created, so it must not arrive before that one.
    pub(super) supersedes: bool,
    /// Status 401 is always retried, because this is a recent deletion or key, which must not be lost.
    pub(super) retries_unauthorized: bool,
    /// Its host is blocked, so it may have missed a new key. Some peers respond with 202 before they verify.
    pub(super) needs_both_keys: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Delivered,
    /// A retry would fail too.
    Rejected(String),
    Unauthorized,
    /// With this status, either the inbox is gone, or a proxy responds while its server is down.
    NoInbox(u16),
    Failed(String),
    /// The host has asked for a pause of at least this length.
    Throttled(Duration),
    /// Nothing was sent, because the message may be outdated.
    Stale,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CursorId {
    host: String,
    /// `None`: all inboxes without a cursor of their own.
    inbox: Option<String>,
}

pub(super) struct Cursors {
    timing: Timing,
    all: BTreeMap<CursorId, Cursor>,
    /// The end of the queue when the hosts were last listed.
    end: u64,
    /// Until then, requests of an earlier leader may be in progress.
    contested_until: Instant,
}

#[derive(Clone)]
struct Cursor {
    /// The first unfinished change, its last finished target, and its next targets.
    number: u64,
    after: Option<Target>,
    targets: VecDeque<Target>,
    /// The request for the first of `targets` is in progress.
    is_busy: bool,
    /// When it may continue. The cursor that has waited longest goes first.
    ready_at: Instant,
    /// Consecutive failures, and the last one.
    failures: u32,
    error: String,
    /// Retries that count against [`UNAUTHORIZED_RETRIES`], since the last success.
    unauthorized: u32,
}

/// Counts the requests in progress.
#[derive(Default)]
struct Load {
    requests: usize,
    retries: usize,
    domains: BTreeMap<String, usize>,
}

impl Cursors {
    /// Continues from the `stored` progress. `end` is the end of the queue in the same view.
    pub(super) fn resume(stored: Progress, end: u64, timing: Timing, now: Instant) -> Self {
        let is_contested = stored.lowest() < end;
        let all = stored.lagging.into_iter().map(|(name, lag)| {
            let id = match name.contains("://") {
                true => CursorId {
                    host: host_of(&name),
                    inbox: Some(name),
                },
                false => CursorId::of(&name),
            };
            let cursor = Cursor {
                failures: (!lag.error.is_empty()).into(),
                error: lag.error,
                ..Cursor::new(lag.cursor, now)
            };
            (id, cursor)
        });
        Self {
            timing,
            all: all.collect(),
            end: stored.cursor,
            contested_until: if is_contested {
                now + timing.request
            } else {
                now
            },
        }
    }

    /// Takes note of a longer queue. `hosts` yields all hosts, each with the first change that can concern it.
    pub(super) fn extend(
        &mut self,
        end: u64,
        hosts: impl Iterator<Item = Result<(String, u64), Fault>>,
        now: Instant,
    ) -> Result<(), Fault> {
        if end > self.end {
            for host in hosts {
                let (host, since) = host?;
                let new = Cursor::new(since.max(self.end), now);
                self.all.entry(CursorId::of(&host)).or_insert(new);
            }
            self.end = end;
        }
        Ok(())
    }

    /// Returns whether [`Cursors::plan`] would make progress.
    pub(super) fn is_due(&self, now: Instant) -> bool {
        let load = self.load();
        self.ready(now).any(|(id, cursor)| load.admits(id, cursor))
    }

    /// Calls `send` for the requests that can start now. Each needs a call of [`Cursors::finish`].
    pub(super) fn plan(
        &mut self,
        queue: &impl Queue,
        now: Instant,
        mut send: impl FnMut(CursorId, Message),
    ) -> Result<(), Fault> {
        let mut ready = Vec::from_iter(self.ready(now).map(|(id, it)| (it.ready_at, id.clone())));
        ready.sort();
        let mut load = self.load();
        let mut steps = 0;
        for (_, id) in ready {
            if steps < STEPS_MAX
                && load.admits(&id, &self.all[&id])
                && let Some(message) = self.advance(&id, queue, now, &mut steps)?
            {
                load.add(&id, &self.all[&id]);
                send(id, message);
            }
        }
        // An inbox returns to its host's cursor once neither has anything left.
        let is_done = |id: &CursorId| self.all.get(id).is_none_or(|it| it.number >= self.end);
        let inboxes = self.all.keys().filter(|id| id.inbox.is_some());
        let done = inboxes.filter(|id| is_done(id) && is_done(&CursorId::of(&id.host)));
        for id in Vec::from_iter(done.cloned()) {
            self.all.remove(&id);
        }
        Ok(())
    }

    pub(super) fn finish(&mut self, id: &CursorId, outcome: Outcome, now: Instant) {
        let may_split = id.inbox.is_none() && self.inboxes(&id.host).len() < INBOX_CURSORS_MAX;
        let cursor = self
            .all
            .get_mut(id)
            .expect("a busy cursor is never removed");
        cursor.is_busy = false;
        cursor.ready_at = now;
        let (error, pause) = match outcome {
            Outcome::Stale => return,
            Outcome::Failed(error) => (error, None),
            Outcome::Throttled(pause) => ("the server asked for a pause".to_owned(), Some(pause)),
            Outcome::Unauthorized if cursor.unauthorized < UNAUTHORIZED_RETRIES => {
                cursor.unauthorized += 1;
                ("status 401".to_owned(), None)
            }
            Outcome::NoInbox(status) if may_split || id.inbox.is_some() => {
                (format!("status {status}"), None)
            }
            // The inboxes of deleted accounts must not block their whole host.
            Outcome::NoInbox(status) if cursor.unauthorized < UNAUTHORIZED_RETRIES => {
                cursor.unauthorized += 1;
                (format!("status {status}"), None)
            }
            Outcome::Unauthorized | Outcome::NoInbox(_) | Outcome::Rejected(_) => {
                return cursor.complete();
            }
            Outcome::Delivered => {
                cursor.unauthorized = 0;
                return cursor.complete();
            }
        };
        let backoff = self
            .timing
            .first_retry
            .saturating_mul(2_u32.saturating_pow(cursor.failures));
        let delay = backoff
            .max(pause.unwrap_or_default())
            .min(self.timing.retry_max);
        let waiting = Cursor {
            // The followers may change meanwhile.
            targets: VecDeque::new(),
            ready_at: now + delay,
            failures: cursor.failures.saturating_add(1),
            error: error.chars().take(ERROR_CHARS_MAX).collect(),
            ..cursor.clone()
        };
        let mut id = id.clone();
        if may_split && pause.is_none() {
            id.inbox = cursor.targets.front().map(|it| it.inbox.clone());
            cursor.unauthorized = 0;
            cursor.complete();
        }
        self.all.insert(id, waiting);
    }

    /// Returns what to store. To limit its size, it may understate the progress, which only causes repeats.
    pub(super) fn progress(&self) -> Progress {
        let mut behind = Vec::from_iter(self.all.iter().filter(|(_, it)| it.number < self.end));
        behind.sort_by_key(|(_, it)| it.number);
        let bytes: usize = behind
            .iter()
            .map(|(id, it)| id.name().len() + it.error.len())
            .sum();
        let has_details = bytes <= DETAILS_BYTES_MAX && behind.len() <= LAGGING_MAX;
        let mut cursor = self.end;
        let mut lagging = BTreeMap::new();
        for (id, it) in behind {
            let name = if has_details { id.name() } else { &id.host };
            if lagging.contains_key(name) {
                continue;
            }
            if lagging.len() == LAGGING_MAX {
                cursor = it.number;
                break;
            }
            let error = if has_details || it.error.is_empty() {
                &it.error
            } else {
                "failed"
            };
            lagging.insert(
                name.to_owned(),
                Lag {
                    cursor: it.number,
                    error: error.to_owned(),
                },
            );
        }
        Progress { cursor, lagging }
    }

    /// Moves a cursor to its next message, and marks it as busy if there is one.
    fn advance(
        &mut self,
        id: &CursorId,
        queue: &impl Queue,
        now: Instant,
        steps: &mut usize,
    ) -> Result<Option<Message>, Fault> {
        let separate = self.inboxes(&id.host);
        let limit = *steps + CURSOR_STEPS_MAX;
        let cursor = self.all.get_mut(id).expect("the caller has listed it");
        cursor.ready_at = now;
        while cursor.number < self.end && *steps < limit {
            *steps += 1;
            let Some(target) = cursor.targets.front() else {
                cursor.targets = queue.targets(cursor.number, &id.host, cursor.after.as_ref())?;
                if cursor.targets.is_empty() {
                    cursor.number += 1;
                    cursor.after = None;
                }
                continue;
            };
            let owner = separate.iter().find(|it| **it == target.inbox);
            if owner == id.inbox.as_ref()
                && let Some(message) = queue.message(cursor.number, target, cursor.failures > 0)?
            {
                if message.supersedes && now < self.contested_until {
                    cursor.ready_at = self.contested_until;
                    cursor.targets.clear();
                    break;
                }
                cursor.is_busy = true;
                return Ok(Some(message));
            }
            cursor.after = cursor.targets.pop_front();
        }
        Ok(None)
    }

    fn ready(&self, now: Instant) -> impl Iterator<Item = (&CursorId, &Cursor)> {
        let all = self.all.iter();
        all.filter(move |(_, it)| it.number < self.end && !it.is_busy && it.ready_at <= now)
    }

    /// Returns the inboxes of `host` that have their own cursors.
    fn inboxes(&self, host: &str) -> Vec<String> {
        let ids = self.all.range(CursorId::of(host)..).map(|(id, _)| id);
        let ids = ids.take_while(|id| id.host == host);
        ids.filter_map(|id| id.inbox.clone()).collect()
    }

    fn load(&self) -> Load {
        let mut load = Load::default();
        for (id, cursor) in self.all.iter().filter(|(_, it)| it.is_busy) {
            load.add(id, cursor);
        }
        load
    }
}

impl CursorId {
    fn of(host: &str) -> Self {
        Self {
            host: host.to_owned(),
            inbox: None,
        }
    }

    fn name(&self) -> &str {
        self.inbox.as_ref().unwrap_or(&self.host)
    }

    fn domain(&self) -> &str {
        // Only test setups have ports, and each is another server.
        match self.host.contains(':') {
            true => &self.host,
            false => registrable_domain(&self.host),
        }
    }
}

impl Cursor {
    fn new(number: u64, now: Instant) -> Self {
        Self {
            number,
            after: None,
            targets: VecDeque::new(),
            is_busy: false,
            ready_at: now,
            failures: 0,
            error: String::new(),
            unauthorized: 0,
        }
    }

    /// Moves past the target of the last request.
    fn complete(&mut self) {
        self.after = self.targets.pop_front();
        self.failures = 0;
        self.error = String::new();
    }
}

impl Load {
    fn admits(&self, id: &CursorId, cursor: &Cursor) -> bool {
        self.requests < REQUESTS_MAX
            && (cursor.failures == 0 || self.retries < RETRIES_MAX)
            && self
                .domains
                .get(id.domain())
                .is_none_or(|it| *it < DOMAIN_REQUESTS_MAX)
    }

    fn add(&mut self, id: &CursorId, cursor: &Cursor) {
        self.requests += 1;
        self.retries += usize::from(cursor.failures > 0);
        *self.domains.entry(id.domain().to_owned()).or_default() += 1;
    }
}

#[cfg(test)]
mod tests;
