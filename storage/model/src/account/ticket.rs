//! Tickets: proofs that a node has verified an identity or a password, for one later command.
//!
//! The client holds a random text. The state has only its hash, as the id of a [`Challenge`]. The entry node accepts
//! the text while that ticket is stored, and the command that uses up the challenge removes it.
use serde::{Deserialize, Serialize};

use crate::account::login::{CHALLENGE_LIFETIME_MS, Challenge};
use crate::account::methods::{self, ExternalIdentity};
use crate::account::provider;
use crate::engine::command::Reply;
use crate::engine::key::{self, Key as _};
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::UserId;
use crate::time::Timestamp;

/// Maximum number of unused tickets of one identity or user. One more replaces the oldest of them.
pub const TICKETS_PER_HOLDER_MAX: usize = 8;
/// Maximum number of unused tickets in all, with the same effect. Most are used within a second.
const TICKETS_MAX: usize = 4096;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ticket {
    /// The hash of an identity, or the id of a user.
    pub holder: u64,
    /// When the provider authenticated the person, by the leader's clock; zero if that is unknown.
    pub authenticated: Timestamp,
}

/// Stores a ticket until its challenge is used up or expires.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssueTicket {
    pub challenge: Challenge,
    /// The person whom the provider has just confirmed. `None`: the ticket belongs to the actor.
    pub identity: Option<ExternalIdentity>,
    /// How long ago the provider authenticated that person, if known.
    pub login_age_ms: Option<u64>,
}

/// Returns whether the ticket is stored. Its expiry is checked when its challenge is used up.
pub fn exists(view: &impl View, challenge: Challenge) -> Result<bool, Fault> {
    view.has(&key_of(challenge))
}

impl IssueTicket {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let holder = match &self.identity {
            Some(identity) => {
                if let Some(user) = methods::linked_user(&tx.db, identity)? {
                    provider::confirm(tx, user)?;
                }
                identity.digest()
            }
            None => tx.session()?.1.0,
        };
        let all = unexpired(tx)?;
        let own = Vec::from_iter(all.iter().filter(|(_, it)| it.holder == holder));
        if own.len() >= TICKETS_PER_HOLDER_MAX {
            tx.db.delete(&own[0].0);
        } else if all.len() >= TICKETS_MAX {
            tx.db.delete(&all[0].0);
        }
        let age_ms = self.login_age_ms.unwrap_or(u64::MAX);
        let authenticated = Timestamp(tx.stamp.0.saturating_sub(age_ms));
        tx.db.put(
            &key_of(self.challenge),
            &Ticket {
                holder,
                authenticated,
            },
        );
        Ok(Reply::Done)
    }
}

/// Removes the ticket of `challenge`, if it has one.
pub(super) fn take(
    tx: &mut Transaction<'_, impl View>,
    challenge: Challenge,
) -> Result<Option<Ticket>, Fault> {
    let ticket = tx.db.read(&key_of(challenge))?;
    if ticket.is_some() {
        tx.db.delete(&key_of(challenge));
    }
    Ok(ticket)
}

/// Removes the unexpired tickets of `identity`, and returns whether there was one.
pub(super) fn take_all(
    tx: &mut Transaction<'_, impl View>,
    identity: &ExternalIdentity,
) -> Result<bool, Fault> {
    let mut own = unexpired(tx)?;
    let holder = identity.digest();
    own.retain(|(_, it)| it.holder == holder);
    for (key, _) in &own {
        tx.db.delete(key);
    }
    Ok(!own.is_empty())
}

/// Removes the unexpired tickets of `user`, and those of the user's identity.
pub(super) fn end_all(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Fault> {
    let identity = methods::of(&tx.db, user)?.identity.map(|it| it.digest());
    for (key, ticket) in unexpired(tx)? {
        if ticket.holder == user.0 || Some(ticket.holder) == identity {
            tx.db.delete(&key);
        }
    }
    Ok(())
}

/// Removes expired tickets.
pub(crate) fn sweep(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    let listed = tx.db.list::<key::IssuedTicket>((), None).take(TICKETS_MAX);
    for (key, _) in listed.collect::<Result<Vec<_>, _>>()? {
        if key.issued < oldest_valid(tx) {
            tx.db.delete(&key);
        }
    }
    Ok(())
}

fn unexpired(tx: &Transaction<'_, impl View>) -> Result<Vec<(key::IssuedTicket, Ticket)>, Fault> {
    let from = key::IssuedTicket::prefix(oldest_valid(tx));
    tx.db.list_from::<key::IssuedTicket>((), from).collect()
}

fn oldest_valid(tx: &Transaction<'_, impl View>) -> Timestamp {
    Timestamp(tx.request_time.0.saturating_sub(CHALLENGE_LIFETIME_MS))
}

fn key_of(Challenge { issued, id }: Challenge) -> key::IssuedTicket {
    key::IssuedTicket { issued, id }
}
