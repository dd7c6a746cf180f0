//! The servers that may hold copies of posts, and how far the leader has delivered the [changes](change) to them.
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::change::{self, Kind};
use super::post::Post;
use super::remote;
use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::UserId;

/// A server that has had an account here, or has fetched or announced a post. It is never removed, so that deletions
/// still reach it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Host {
    pub inbox: String,
    /// The number of the first change after it became known.
    pub since: u64,
}

/// Each cursor is the number of the first change that is neither delivered nor abandoned.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// Applies to all recipients that are not in `lagging`.
    pub cursor: u64,
    /// By host or inbox URL. The leader limits their number.
    pub lagging: BTreeMap<String, Lag>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lag {
    pub cursor: u64,
    /// The last failure; empty if there was none.
    pub error: String,
}

/// Stores the progress, and removes up to 1,000 changes that no recipient needs. It does nothing if the common cursor
/// would move back, or beyond the queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettleDeliveries {
    pub progress: Progress,
}

/// Makes the server of `inbox` known, without an account. The entry node has verified its signature.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddHost {
    pub inbox: String,
    /// What it got with one request. It is sent the deletions of those that were withdrawn since.
    pub copies: Vec<PostCopy>,
}

/// A post that another server has, with the id of its publication.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PostCopy {
    pub author: UserId,
    pub post: Post,
    pub id: u64,
}

/// Returns a known server. `host` is in lower case, and includes any port.
pub fn host(view: &impl View, host: &str) -> Result<Option<Host>, Fault> {
    view.read(&key::KnownHost { host: host.into() })
}

/// Returns all known servers, by name.
pub fn hosts(view: &impl View) -> impl Iterator<Item = Result<(String, Host), Fault>> {
    let listed = view.list_from::<key::KnownHost>((), Vec::new());
    listed.map(|entry| entry.map(|(key, it)| (key.host, it)))
}

pub fn progress(view: &impl View) -> Result<Progress, Fault> {
    Ok(view.read(&key::DeliveryProgress {})?.unwrap_or_default())
}

/// Records the latest inbox of a server.
pub(crate) fn note_host(
    tx: &mut Transaction<'_, impl View>,
    host: &str,
    inbox: &str,
) -> Result<(), Fault> {
    let key = key::KnownHost { host: host.into() };
    let since = match tx.db.read(&key)? {
        Some(known) if known.inbox == inbox => return Ok(()),
        Some(known) => known.since,
        None => change::bounds(&tx.db)?.next,
    };
    let inbox = inbox.to_owned();
    tx.db.put(&key, &Host { inbox, since });
    Ok(())
}

impl Progress {
    /// Returns the lowest of all cursors.
    #[must_use]
    pub fn lowest(&self) -> u64 {
        let cursors = self.lagging.values().map(|it| it.cursor);
        cursors.fold(self.cursor, u64::min)
    }
}

impl AddHost {
    /// Returns whether the command would change anything.
    pub fn is_needed(&self, view: &impl View) -> Result<bool, Fault> {
        Ok(host(view, &remote::host_of(&self.inbox))?.is_none()
            || !self.withdrawn(view)?.is_empty())
    }

    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let name = remote::host_of(&self.inbox);
        if host(&tx.db, &name)?.is_none() {
            note_host(tx, &name, &self.inbox)?;
        }
        for PostCopy { author, post, id } in self.withdrawn(&tx.db)? {
            let host = name.clone();
            change::push(
                tx,
                Kind::DeleteAt {
                    host,
                    author,
                    post,
                    id,
                },
            )?;
        }
        Ok(Reply::Done)
    }

    fn withdrawn(&self, view: &impl View) -> Result<Vec<PostCopy>, Fault> {
        let mut withdrawn = Vec::new();
        for copy in &self.copies {
            if view
                .read(&copy.post.key())?
                .is_none_or(|it| it.id != copy.id)
            {
                withdrawn.push(*copy);
            }
        }
        Ok(withdrawn)
    }
}

impl SettleDeliveries {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let new = self.progress;
        let bounds = change::bounds(&tx.db)?;
        if (progress(&tx.db)?.cursor..=bounds.next).contains(&new.cursor) {
            tx.db.put(&key::DeliveryProgress {}, &new);
            change::remove_before(tx, new.lowest().max(bounds.first))?;
        }
        Ok(Reply::Done)
    }
}
