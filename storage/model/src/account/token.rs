//! Session tokens: opaque to the client, stored as a hash, valid on every node, revocable.
use serde::{Deserialize, Serialize};

use crate::account;
use crate::account::api_token::{API_TOKENS_MAX, Scopes};
use crate::cluster::setting::{self, TOKEN_LIFETIME_DAYS};
use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::read::{MultiGet, Read};
use crate::engine::record::{Expiring, SessionOrigin, Token};
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::UserId;
use crate::time::Timestamp;

/// How many sessions a user may have. One more ends the session that expires first, so that a
/// client that logs in for every request cannot fill the disk.
pub const SESSIONS_PER_USER_MAX: u32 = 1000;

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// The default of `token.lifetime_days`, which counts from the last use.
const IDLE_DAYS: u32 = 90;

/// SHA-256 of a token's secret bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TokenHash(pub [u8; 32]);

/// The public id of a session: the first 8 bytes of its [`TokenHash`], big-endian.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SessionId(pub u64);

impl From<TokenHash> for SessionId {
    fn from(TokenHash(hash): TokenHash) -> Self {
        let mut first = [0; 8];
        first.copy_from_slice(&hash[..8]);
        Self(u64::from_be_bytes(first))
    }
}

/// Ends one of the actor's sessions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndSession {
    pub session: SessionId,
}

/// Gives sessions that were just used their whole lifetime again, as far as they are [extendable](is_extendable).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtendSessions {
    pub tokens: Vec<TokenHash>,
}

/// A session or an API token, as its user sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionItem {
    pub id: SessionId,
    pub expires: Timestamp,
    pub scopes: Scopes,
    /// `None` if no login created the session.
    pub origin: Option<SessionOrigin>,
}

/// Returns up to `limit` unexpired sessions of `user` in descending order of expiry time and id, starting
/// below `before`. Scans at most [`SESSIONS_PER_USER_MAX`] keys.
pub fn sessions(
    view: &impl View,
    user: UserId,
    before: Option<(Timestamp, SessionId)>,
    limit: usize,
) -> Result<Vec<SessionItem>, Fault> {
    unexpired(view, user, limit, |hash, it| {
        it.scopes.is_session() && before.is_none_or(|before| (it.expires, hash.into()) < before)
    })
}

/// Returns the unexpired API tokens of `user`, in the order of [`sessions`].
pub fn api_tokens(view: &impl View, user: UserId) -> Result<Vec<SessionItem>, Fault> {
    unexpired(view, user, usize::MAX, |_, it| !it.scopes.is_session())
}

fn unexpired(
    view: &impl View,
    user: UserId,
    limit: usize,
    is_listed: impl Fn(TokenHash, &Token) -> bool,
) -> Result<Vec<SessionItem>, Fault> {
    let now = crate::time::log_time(view)?;
    let all = all(view, user)?.into_iter();
    let page = all
        .rev()
        .filter(|(hash, it)| it.expires > now && is_listed(*hash, it));
    page.take(limit)
        .map(|(token, it)| {
            Ok(SessionItem {
                id: token.into(),
                expires: it.expires,
                scopes: it.scopes,
                origin: view.read(&key::SessionStart { token })?,
            })
        })
        .collect()
}

/// Returns the stored tokens of `user`, first to expire first.
pub(crate) fn all(view: &impl View, user: UserId) -> Result<Vec<(TokenHash, Token)>, Fault> {
    let listed = view.list::<key::SessionOf>(user, None);
    let hashes = listed.map(|entry| entry.map(|(key, ())| key.token));
    let hashes = hashes.collect::<Result<Vec<_>, _>>()?;
    let records = view.read_many(hashes.iter().map(|&token| key::Session { token }))?;
    let pairs = hashes.into_iter().zip(records);
    let all: Option<_> = pairs.map(|(hash, it)| Some((hash, it?))).collect();
    all.ok_or_else(|| Fault(format!("a session of user {user} is listed but not stored")))
}

impl EndSession {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let (_, user) = tx.token()?;
        let sessions = end_sessions(tx, user, |token| self.session == token.into())?;
        if sessions.is_empty() {
            return Err(Rejection::SessionNotFound.into());
        }
        Ok(Reply::SessionsEnded { sessions })
    }
}

/// Returns whether a use at the log time `now` extends this token. That happens once a day, and never to an API token
/// or while the operator has set `token.lifetime_days`.
pub fn is_extendable(view: &impl View, record: &Token, now: Timestamp) -> Result<bool, Fault> {
    Ok(record.scopes.is_session()
        && now < record.expires
        && record.expires <= expiry(now, IDLE_DAYS - 1)
        && !setting::is_set(view, TOKEN_LIFETIME_DAYS.name)?)
}

impl ExtendSessions {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        for token in self.tokens {
            if let Some(old) = tx.db.read(&key::Session { token })?
                && is_extendable(&tx.db, &old, tx.now)?
            {
                extend(tx, token, old, expiry(tx.now, IDLE_DAYS));
            }
        }
        Ok(Reply::Done)
    }
}

/// Moves the expiry of a stored session.
pub(crate) fn extend(
    tx: &mut Transaction<'_, impl View>,
    token: TokenHash,
    old: Token,
    expires: Timestamp,
) {
    unlist(tx, token, old.user, old.expires);
    store(tx, token, Token { expires, ..old });
}

/// Ends the sessions of `user` that `is_ended` selects, and returns their ids.
pub(crate) fn end_sessions(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    is_ended: impl Fn(TokenHash) -> bool,
) -> Result<Vec<SessionId>, Fault> {
    let mut account = account::of(&tx.db, user)?;
    let all = tx.db.list::<key::SessionOf>(user, None);
    let all = all.collect::<Result<Vec<_>, _>>()?;
    let mut ended = Vec::new();
    for (key::SessionOf { expires, token, .. }, ()) in all {
        if is_ended(token) {
            remove(tx, token, user, expires)?;
            account.tokens = account.tokens.saturating_sub(1);
            ended.push(token.into());
        }
    }
    tx.db.put(&key::AccountOf { user }, &account);
    Ok(ended)
}

/// Returns the user of a token that `view` knows, that has not expired by log time, and whose account is
/// [admitted](account::provider).
pub fn user(view: &impl View, token: TokenHash) -> Result<Option<UserId>, Fault> {
    Ok(valid(view, token)?.map(|it| it.user))
}

/// Like [`user`], but returns the whole record.
pub fn valid(view: &impl View, token: TokenHash) -> Result<Option<Token>, Fault> {
    let mut reads = MultiGet::default();
    let session = reads.add([key::Session { token }]);
    let totals = reads.add([key::Watermarks {}]);
    let mut fetched = reads.fetch(view)?;
    let session = fetched.take(session)?.pop().flatten();
    let totals = fetched.take(totals)?.pop().flatten().unwrap_or_default();
    let Some(session) = session.filter(|it| it.expires > totals.clock) else {
        return Ok(None);
    };
    Ok(account::provider::admits(view, &totals, session.user, totals.clock)?.then_some(session))
}

/// Rejects a token that exists already: its secret was not random.
pub(crate) fn check_unused(tx: &Transaction<'_, impl View>, token: TokenHash) -> Result<(), Error> {
    if tx.db.has(&key::Session { token })? || tx.db.has(&key::Joining { token })? {
        return Err(Rejection::InvalidToken.into());
    }
    Ok(())
}

/// Adds a session to `user`. `count` is the number of sessions before; returns the new number.
pub(crate) fn grant(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    token: TokenHash,
    count: u32,
    lifetime_days: u32,
) -> Result<u32, Fault> {
    let record = Token {
        user,
        expires: expiry(tx.now, lifetime_days),
        scopes: Scopes::default(),
    };
    insert(tx, token, record, count)
}

pub(crate) fn expiry(now: Timestamp, lifetime_days: u32) -> Timestamp {
    Timestamp(now.0.saturating_add(u64::from(lifetime_days) * DAY_MS))
}

/// Like [`grant`], for any token.
pub(crate) fn insert(
    tx: &mut Transaction<'_, impl View>,
    token: TokenHash,
    record: Token,
    mut count: u32,
) -> Result<u32, Fault> {
    let user = record.user;
    if count >= SESSIONS_PER_USER_MAX {
        // API tokens are few, and are never displaced.
        let listed = tx.db.list::<key::SessionOf>(user, None);
        for entry in listed.take(API_TOKENS_MAX + 1).collect::<Vec<_>>() {
            let (first, ()) = entry?;
            let stored = tx.db.read(&key::Session { token: first.token })?;
            if stored.is_some_and(|it| it.scopes.is_session() || it.expires <= tx.now) {
                remove(tx, first.token, user, first.expires)?;
                count -= 1;
                break;
            }
        }
    }
    store(tx, token, record);
    Ok(count + 1)
}

fn store(tx: &mut Transaction<'_, impl View>, token: TokenHash, record: Token) {
    let Token { user, expires, .. } = record;
    tx.db.put(&key::Session { token }, &record);
    tx.db.put(
        &key::SessionOf {
            user,
            expires,
            token,
        },
        &(),
    );
    tx.db
        .put(&key::Expiry { expires, token }, &Expiring::Session);
}

fn unlist(tx: &mut Transaction<'_, impl View>, token: TokenHash, user: UserId, expires: Timestamp) {
    tx.db.delete(&key::SessionOf {
        user,
        expires,
        token,
    });
    tx.db.delete(&key::Expiry { expires, token });
}

/// Removes one session, its export link and its push subscriptions. The caller counts it.
pub(crate) fn remove(
    tx: &mut Transaction<'_, impl View>,
    token: TokenHash,
    user: UserId,
    expires: Timestamp,
) -> Result<(), Fault> {
    tx.db.delete(&key::Session { token });
    unlist(tx, token, user, expires);
    if tx.db.read_once(&key::SessionStart { token })?.is_some() {
        tx.db.delete(&key::SessionStart { token });
    }
    if tx.db.read_once(&key::ExportLink { user, token })?.is_some() {
        tx.db.delete(&key::ExportLink { user, token });
    }
    account::login::set_provider_login(tx, token, None)?;
    crate::social::push::remove(tx, user, |session, _| session == token)
}
