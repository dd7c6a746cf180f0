//! Garbage collection. It is a log command, so no replica expires anything by its own clock.
use serde::{Deserialize, Serialize};

use crate::account::token;
use crate::cluster::bucket;
use crate::cluster::traffic;
use crate::engine::apply::is_forgotten;
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key::{self, Key};
use crate::engine::read::Read;
use crate::engine::record::{Expiring, Token};
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;
use crate::moderation;
use crate::video::replaced;

/// The maximum number of records that one sweep removes, regardless of the command's limit. It
/// keeps batches small.
pub const SWEEP_MAX: u32 = 10_000;

/// Removes what has expired: remembered requests and views by request time; session tokens, join tokens and
/// sums of traffic by log time. At most `limit`, and never more than [`SWEEP_MAX`]. It also ends timed
/// suspensions and removes expired tickets, uploads and copies of reported texts and deleted messages, and queues
/// the purges of empty groups, within separate limits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sweep {
    pub limit: u32,
}

/// Permanently retires a blob key. A late `Publish` of that key is then rejected, so the blob can
/// be deleted. If the blob is in use, under legal hold or held for a backup, nothing changes and the reply is
/// `Swept { removed: 0 }`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetireBlob {
    pub key: String,
}

impl RetireBlob {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let key = self.key;
        if bucket::is_used(&tx.db, &key)? || replaced::is_held(&tx.db, &key)? {
            return Ok(Reply::Swept { removed: 0 });
        }
        if replaced::since(&tx.db, &key)?.is_some() {
            tx.db.delete(&key::ReplacedBlob { key: key.clone() });
            replaced::forget_owner(tx, &key)?;
        }
        // A retired key gets the same reply again: the sweeper may have stopped before it deleted
        // the blob.
        let retired = key::RetiredBlob { key: key.clone() };
        if !tx.db.has(&retired)? {
            let now = tx.now;
            tx.db.put(&retired, &now);
        }
        tx.emit(Event::BlobRetired { key });
        Ok(Reply::Swept { removed: 1 })
    }
}

impl Sweep {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let limit = usize::try_from(self.limit.min(SWEEP_MAX))
            .expect("ten thousand fits whatever a machine counts with");
        crate::video::upload::sweep(tx)?;
        let requests = sweep_requests(tx, limit)?;
        let tokens = sweep_tokens(tx, limit - requests)?;
        let reports = traffic::sweep(tx, limit - requests - tokens)?;
        moderation::sweep(tx)?;
        crate::account::ticket::sweep(tx)?;
        crate::social::message::deletion::sweep(tx)?;
        crate::social::group::sweep(tx)?;
        let removed = requests + tokens + reports;
        let removed = removed + crate::video::viewing::sweep(tx, limit - removed)?;
        let removed = u64::try_from(removed).expect("at most ten thousand");
        Ok(Reply::Swept { removed })
    }
}

/// Removes expired deduplication records, and their idempotency keys.
///
/// It begins where the last sweep ended. Otherwise the engine would step over the tombstones of all
/// earlier sweeps.
fn sweep_requests(tx: &mut Transaction<'_, impl View>, limit: usize) -> Result<usize, Fault> {
    let from = key::Request::prefix(tx.totals.requests_swept);
    let due = tx
        .db
        .list_from::<key::Request>((), from)
        .map(|entry| entry.map(|(key, reply)| (key, reply.used_key())))
        .take_while(|entry| {
            entry
                .as_ref()
                .map_or(true, |(key, _)| is_forgotten(key.issued, tx.request_time))
        })
        .take(limit)
        .collect::<Result<Vec<_>, _>>()?;
    for (key, used_key) in &due {
        tx.db.delete(key);
        if let Some(used_key) = used_key {
            tx.db.delete(used_key);
        }
    }
    if let Some((last, _)) = due.last() {
        tx.totals.requests_swept = last.issued;
    }
    Ok(due.len())
}

/// Removes session tokens and join tokens that have expired.
fn sweep_tokens(tx: &mut Transaction<'_, impl View>, limit: usize) -> Result<usize, Fault> {
    let from = key::Expiry::prefix(tx.totals.expiries_swept);
    let due = tx
        .db
        .list_from::<key::Expiry>((), from)
        .take_while(|entry| {
            entry
                .as_ref()
                .map_or(true, |(key, _)| key.expires <= tx.now)
        })
        .take(limit)
        .collect::<Result<Vec<_>, _>>()?;
    for (key, kind) in &due {
        match kind {
            Expiring::Session => end_session(tx, key)?,
            Expiring::Joining => {
                tx.db.delete(&key::Joining { token: key.token });
                tx.db.delete(key);
            }
        }
    }
    if let Some((last, _)) = due.last() {
        tx.totals.expiries_swept = last.expires;
    }
    Ok(due.len())
}

fn end_session(tx: &mut Transaction<'_, impl View>, key: &key::Expiry) -> Result<(), Fault> {
    let key::Expiry { expires, token } = *key;
    let session: Token = tx.db.read(&key::Session { token })?.ok_or_else(|| {
        Fault(format!(
            "a session that expires at {} is missing",
            expires.0
        ))
    })?;
    let account_key = key::AccountOf { user: session.user };
    let mut account = tx.db.read(&account_key)?.ok_or_else(|| {
        Fault(format!(
            "user {} has a session but no account",
            session.user
        ))
    })?;
    token::remove(tx, token, session.user, session.expires)?;
    account.tokens = account.tokens.saturating_sub(1);
    tx.db.put(&account_key, &account);
    Ok(())
}
