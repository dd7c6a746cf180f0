//! Reads the queue of changes: who gets a change, and what is sent.
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use model::engine::view::View;
use model::error::Fault;
use model::federation::change::{self, Change, Kind};
use model::federation::policy::Policy;
use model::federation::post::{self, Post};
use model::federation::{delivery, member, note, remote};
use model::id::UserId;
use model::privacy::erasure;
use model::time;

use super::cursors::{Message, Queue, Target};
use crate::federation::documents;

/// The number of targets that a cursor keeps in memory.
const TARGETS_MAX: usize = 100;
/// After this time, only deletions and new keys are still delivered.
const POST_LIFETIME_MS: u64 = 2 * 24 * 3_600 * 1_000;
/// The number of changes that one call of [`Updates::refresh`] reads.
const REFRESHED_MAX: usize = 10_000;

pub(super) struct StoredQueue<'a, V> {
    pub(super) view: &'a V,
    pub(super) policy: Policy,
    pub(super) updates: &'a Updates,
}

/// The last queued update of each object. The earlier ones would have the same content and recipients.
#[derive(Default)]
pub(super) struct Updates {
    /// Numbers of changes; at most [`change::QUEUED_MAX`].
    last: BTreeMap<Updated, u64>,
    /// The first change that has not been read.
    next: u64,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Updated {
    Publication(u64),
    Profile(UserId),
    WithdrawnProfile(UserId),
    WithdrawnSearch(UserId),
}

impl Updates {
    /// Reads the changes that were queued since the last call.
    pub(super) fn refresh(&mut self, view: &impl View) -> Result<(), Fault> {
        let bounds = change::bounds(view)?;
        if self.next == bounds.next {
            return Ok(());
        }
        let first = bounds
            .first
            .max(bounds.next.saturating_sub(change::QUEUED_MAX));
        self.last.retain(|_, number| *number >= first);
        for entry in change::list(view, self.next.max(first)).take(REFRESHED_MAX) {
            let (number, change) = entry?;
            self.last
                .extend(Updated::by(&change).map(|it| (it, number)));
            self.next = number + 1;
        }
        Ok(())
    }

    fn supersede(&self, number: u64, change: &Change) -> bool {
        let last = Updated::by(change).and_then(|it| self.last.get(&it));
        last.is_some_and(|last| *last > number)
    }
}

impl Updated {
    fn by(change: &Change) -> Option<Self> {
        match change.kind {
            Kind::Update { id, .. } => Some(Self::Publication(id)),
            Kind::Profile { user } => Some(Self::Profile(user)),
            Kind::ProfileWithdrawn { user } => Some(Self::WithdrawnProfile(user)),
            Kind::SearchWithdrawn { user } => Some(Self::WithdrawnSearch(user)),
            Kind::Create { .. }
            | Kind::Delete { .. }
            | Kind::DeleteAt { .. }
            | Kind::AccountDeleted { .. }
            | Kind::Accept { .. }
            | Kind::Reject { .. }
            | Kind::KeyReplaced => None,
        }
    }
}

impl<V: View> Queue for StoredQueue<'_, V> {
    fn targets(
        &self,
        number: u64,
        host: &str,
        after: Option<&Target>,
    ) -> Result<VecDeque<Target>, Fault> {
        let mut targets = VecDeque::new();
        let Some(change) = self.change(number, host)? else {
            return Ok(targets);
        };
        let mut member = after.and_then(|it| it.member);
        loop {
            let inboxes = self.inboxes(&change, member, host)?.into_iter();
            let all = inboxes.map(|inbox| Target { member, inbox });
            targets.extend(all.filter(|it| Some(it) > after).take(TARGETS_MAX));
            if !targets.is_empty() || change.kind != Kind::KeyReplaced {
                return Ok(targets);
            }
            match member::list(self.view, member.unwrap_or(UserId(0))).next() {
                Some(next) => member = Some(next?.0),
                None => return Ok(targets),
            }
        }
    }

    fn message(
        &self,
        number: u64,
        target: &Target,
        is_retry: bool,
    ) -> Result<Option<Message>, Fault> {
        let host = remote::host_of(&target.inbox);
        let Some(change) = self.change(number, &host)? else {
            return Ok(None);
        };
        let age_ms = time::log_time(self.view)?.0.saturating_sub(change.time.0);
        let is_abandoned = match change.is_durable() {
            // A host that works gets it however late it is, for example after federation was off.
            true => is_retry && age_ms > erasure::deadline_ms(self.view)?,
            false => age_ms > POST_LIFETIME_MS,
        };
        if is_abandoned {
            let kind = if change.is_deletion() {
                "deletion"
            } else {
                "other"
            };
            metrics::counter!("yin_federation_abandoned_total", "kind" => kind).increment(1);
            return Ok(None);
        }
        let is_permitted = self.policy.permits(&host);
        let rendered = match (target.member, &change.kind) {
            (Some(user), _) | (None, &Kind::SearchWithdrawn { user }) => {
                documents::actor_update(self.view, &change, user, is_permitted)?
            }
            (None, _) => documents::activity(self.view, &change)?,
        };
        Ok(rendered.map(|it| Message {
            number,
            inbox: target.inbox.clone(),
            key_id: it.key_id,
            body: it.body,
            needs_both_keys: !is_permitted,
            retries_unauthorized: change.is_durable() && age_ms <= POST_LIFETIME_MS,
            supersedes: !matches!(change.kind, Kind::Create { .. } | Kind::Accept { .. }),
        }))
    }
}

impl<V: View> StoredQueue<'_, V> {
    /// Returns a change, if it is still queued, is not superseded, and the domain policy lets it go to `host`.
    fn change(&self, number: u64, host: &str) -> Result<Option<Change>, Fault> {
        let next = change::list(self.view, number).next().transpose()?;
        let change = next.filter(|it| it.0 == number).map(|it| it.1);
        let change = change.filter(|it| !self.updates.supersede(number, it));
        Ok(change.filter(|it| it.is_deletion() || self.policy.permits(host)))
    }

    fn inboxes(
        &self,
        change: &Change,
        member: Option<UserId>,
        host: &str,
    ) -> Result<BTreeSet<String>, Fault> {
        let users = match change.kind {
            Kind::DeleteAt { host: ref only, .. } if only != host => return Ok(BTreeSet::new()),
            Kind::Create { author, post, .. }
            | Kind::Update { author, post, .. }
            | Kind::DeleteAt { author, post, .. }
            | Kind::Delete { author, post, .. } => self.participants(author, post)?,
            Kind::Profile { user }
            | Kind::ProfileWithdrawn { user }
            | Kind::SearchWithdrawn { user }
            | Kind::AccountDeleted { user } => vec![user],
            Kind::Accept { follower, .. } | Kind::Reject { follower, .. } => vec![follower],
            Kind::KeyReplaced => Vec::from_iter(member),
        };
        // PeerTube 8.2.1 ignores the answer to a follow at its shared inbox.
        let is_personal = matches!(change.kind, Kind::Accept { .. } | Kind::Reject { .. });
        // A local user stands for their followers.
        let mut inboxes = BTreeSet::new();
        for user in users {
            match remote::account(self.view, user)? {
                None => inboxes.extend(remote::follower_inboxes(self.view, user, host)?),
                Some(it) if it.host() == host => {
                    let shared = it.endpoints.shared_inbox.filter(|_| !is_personal);
                    inboxes.insert(shared.unwrap_or(it.endpoints.inbox));
                }
                Some(_) => {}
            }
        }
        // Boosts spread posts and keys to hosts without followers.
        if change.is_durable() {
            inboxes.extend(delivery::host(self.view, host)?.map(|it| it.inbox));
        }
        Ok(inboxes)
    }

    /// Returns `author` and, for a comment, the authors of its video and of a remote comment that it replies to.
    fn participants(&self, author: UserId, post: Post) -> Result<Vec<UserId>, Fault> {
        let mut users = vec![author];
        if post.comment.is_some() {
            users.extend(post::current(self.view, Post::video(post.video))?.map(|it| it.author));
            if let Some(parent) = post::current(self.view, post)?.and_then(|it| it.parent) {
                users.extend(note::get(self.view, parent)?.map(|it| it.author));
            }
        }
        Ok(users)
    }
}
