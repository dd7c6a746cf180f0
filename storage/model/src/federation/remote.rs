//! Accounts on other servers.
//!
//! A remote account is a user without credentials or an entry in the name index. Its id is in a range of its own
//! ([`UserId::is_remote`]), so rules and indexes recognise it without a read, and totals of members omit it.
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::delivery;
use super::policy::Policy;
use crate::engine::event::Event;
use crate::engine::key::{self, Key};
use crate::engine::read::Read;
use crate::engine::record::Record;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::engine::{record, slot};
use crate::error::Fault;
use crate::id::{SLOT_BITS, UserId};
use crate::moderation::FileHash;
use crate::privacy::visibility::{self, MessagesFrom, Standing, UserState};

/// What an actor's document says. The entry node has validated its texts and URLs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Actor {
    /// Without the host. An account keeps its first name.
    pub name: String,
    pub display_name: String,
    pub bio: String,
    pub endpoints: Endpoints,
    /// Its own server has suspended it. Needs level 13.
    #[serde(skip)]
    pub is_suspended: bool,
}

/// How to reach an actor, and to verify its requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoints {
    /// The profile's page.
    pub url: String,
    pub inbox: String,
    pub shared_inbox: Option<String>,
    pub key_id: String,
    /// The public key, which no rule interprets.
    pub key: Vec<u8>,
}

/// What is stored in addition to the user's record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteAccount {
    /// The actor's id, which is a URL.
    pub id: String,
    pub endpoints: Endpoints,
    /// Hashes of the display name and the bio as last received. A text that a moderator has reset stays empty until
    /// its writer changes it.
    pub text_hashes: [u64; 2],
    /// Its own server has suspended it. This is independent of the decisions of this site's moderators.
    pub is_suspended: bool,
}

/// Applies the domain policy to accounts. It reads the policy once, and only when it meets a remote account.
#[derive(Default)]
pub(crate) struct Exclusions(Option<Policy>);

impl Endpoints {
    fn preferred_inbox(&self) -> &str {
        self.shared_inbox.as_ref().unwrap_or(&self.inbox)
    }
}

impl RemoteAccount {
    /// Returns the [host](host_of) of the actor's id.
    #[must_use]
    pub fn host(&self) -> String {
        host_of(&self.id)
    }
}

impl Record for RemoteAccount {
    const VERSION: u8 = 2;

    fn encode(&self) -> Vec<u8> {
        match self.is_suspended {
            true => record::encode_as(Self::VERSION, self),
            false => record::encode_as(1, &(&self.id, &self.endpoints, self.text_hashes)),
        }
    }

    fn migrate(version: u8, body: &[u8]) -> Result<Self, Fault> {
        if version != 1 {
            return Err(record::unknown_version(version, Self::VERSION));
        }
        let (id, endpoints, text_hashes) = record::read_body(body)?;
        Ok(Self {
            id,
            endpoints,
            text_hashes,
            is_suspended: false,
        })
    }
}

impl Exclusions {
    /// Returns the standing that the visibility rule uses, in which an account is also suspended if its domain is
    /// excluded or its own server has suspended it. It must not be stored.
    pub(crate) fn standing(
        &mut self,
        view: &impl View,
        user: UserId,
        record: &record::User,
    ) -> Result<Standing, Fault> {
        let mut standing = record.standing;
        if user.is_remote() && standing.state == UserState::Active {
            let policy = self.0.take().map_or_else(|| Policy::read(view), Ok)?;
            let host = record.name.rsplit('@').next().unwrap_or_default();
            if self.0.insert(policy).excludes(host)
                || account(view, user)?.is_some_and(|it| it.is_suspended)
            {
                standing.state = UserState::Suspended;
            }
        }
        Ok(standing)
    }
}

/// Returns the authority of a URL in lower case, including any port; empty if it has none.
#[must_use]
pub fn host_of(url: &str) -> String {
    let rest = url.split_once("://").map_or("", |(_, rest)| rest);
    let authority = rest.split(['/', '?', '#']).next();
    authority.unwrap_or_default().to_ascii_lowercase()
}

/// Returns the account of `user`; `None` for a member, and after a purge.
pub fn account(view: &impl View, user: UserId) -> Result<Option<RemoteAccount>, Fault> {
    match user.is_remote() {
        true => view.read(&key::RemoteOf { user }),
        false => Ok(None),
    }
}

/// Returns the account of the actor with this id; `None` if it is unknown or deleted.
pub fn find(view: &impl View, actor: &str) -> Result<Option<(UserId, RemoteAccount)>, Fault> {
    match view.read(&actor_key(actor))? {
        Some(user) if visibility::standing(view, user)?.state != UserState::Deleted => {
            Ok(Some((user, referenced(view, user)?)))
        }
        _ => Ok(None),
    }
}

/// Returns the distinct inboxes of the active followers of `user` at `host`, preferring shared ones. Reads each of
/// those followers. The caller checks the domain policy.
pub fn follower_inboxes(view: &impl View, user: UserId, host: &str) -> Result<Vec<String>, Fault> {
    let mut inboxes = BTreeSet::new();
    for entry in view.list::<key::RemoteFollower>((user, short_hash(host)), None) {
        let follower = entry?.0.follower;
        let endpoints = referenced(view, follower)?.endpoints;
        let inbox = endpoints.preferred_inbox();
        if !inboxes.contains(inbox)
            && visibility::standing(view, follower)?.state == UserState::Active
        {
            inboxes.insert(inbox.to_owned());
        }
    }
    Ok(Vec::from_iter(inboxes))
}

/// Returns the keys of all remote accounts, for a kind of key whose first part is a user.
pub fn entries<K: Key>(view: &impl View) -> impl Iterator<Item = Result<(K, K::Value), Fault>> {
    view.list_from::<K>((), K::prefix(UserId::FIRST_REMOTE))
}

/// Returns whether `user` is a remote account that is suspended here or on its server, or whose domain is excluded.
pub(crate) fn is_hidden(view: &impl View, user: UserId) -> Result<bool, Fault> {
    Ok(user.is_remote() && visibility::shown_standing(view, user)?.state == UserState::Suspended)
}

pub(crate) fn actor_key(actor: &str) -> key::RemoteByUrl {
    key::RemoteByUrl { hash: hash(actor) }
}

/// Returns the index entry of a follow; `None` if `follower` is a member.
pub(crate) fn follower_key(
    view: &impl View,
    follower: UserId,
    user: UserId,
) -> Result<Option<key::RemoteFollower>, Fault> {
    let host = account(view, follower)?.map(|it| short_hash(&it.host()));
    Ok(host.map(|host| key::RemoteFollower {
        user,
        host,
        follower,
    }))
}

/// Adds the account of an unknown actor.
pub(super) fn create(
    tx: &mut Transaction<'_, impl View>,
    id: &str,
    actor: Actor,
) -> Result<UserId, Fault> {
    let name = format!("{}@{}", actor.name, host_of(id));
    let number = (UserId::FIRST_REMOTE.0 >> SLOT_BITS) + tx.next_sequence();
    let user = UserId(slot::id(number, slot::of_name(&name))?);
    let mut record = record::User::new(name, tx.stamp);
    record.standing.privacy.messages_from = MessagesFrom::Nobody;
    // Other servers do not publish this list, and the account's owner cannot choose here.
    record.standing.privacy.hides_likes = true;
    tx.db.put(&key::UserById { user }, &record);
    tx.db.put(&actor_key(id), &user);
    let empty = RemoteAccount {
        id: id.to_owned(),
        ..RemoteAccount::default()
    };
    update(tx, user, &empty, actor)?;
    Ok(user)
}

/// Stores what has changed in an actor's document. Returns whether anything has.
pub(super) fn update(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    old: &RemoteAccount,
    actor: Actor,
) -> Result<bool, Fault> {
    let mut record = visibility::referenced(&tx.db, user)?;
    let mut new = RemoteAccount {
        endpoints: actor.endpoints,
        is_suspended: actor.is_suspended,
        ..old.clone()
    };
    // A suspended account may only replace its endpoints, which it needs to delete its comments.
    if record.standing.state == UserState::Active && !actor.is_suspended {
        let texts = [
            (&mut record.display_name, actor.display_name),
            (&mut record.bio, actor.bio),
        ];
        for ((stored, received), known) in texts.into_iter().zip(&mut new.text_hashes) {
            let hash = short_hash(&received);
            if std::mem::replace(known, hash) != hash {
                *stored = received;
            }
        }
    }
    if new == *old {
        return Ok(false);
    }
    if new.text_hashes != old.text_hashes {
        tx.db.put(&key::UserById { user }, &record);
        tx.emit(Event::ProfileEdited { user });
    }
    tx.db.put(&key::RemoteOf { user }, &new);
    delivery::note_host(tx, &new.host(), new.endpoints.preferred_inbox())?;
    Ok(true)
}

pub(super) fn hash(text: &str) -> FileHash {
    Sha256::digest(text).into()
}

pub(super) fn short_hash(text: &str) -> u64 {
    let bytes = hash(text).into_iter().take(8);
    bytes.fold(0, |hash, byte| hash << 8 | u64::from(byte))
}

fn referenced(view: &impl View, user: UserId) -> Result<RemoteAccount, Fault> {
    account(view, user)?.ok_or_else(|| {
        Fault(format!(
            "remote account {user} is referenced but not stored"
        ))
    })
}
