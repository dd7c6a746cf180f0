//! Session tokens: opaque to the client, stored as a hash, valid on every node, revocable.
use serde::{Deserialize, Serialize};

use crate::error::{Error, Fault, Rejection};
use crate::id::UserId;
use crate::key;
use crate::read::{MultiGet, Read};
use crate::record::{Expiring, Token};
use crate::time::Timestamp;
use crate::transaction::Transaction;
use crate::view::View;

/// How many sessions a user may have. One more ends the session that expires first, so that a
/// client that logs in for every request cannot fill the disk.
pub const SESSIONS_PER_USER_MAX: u32 = 1000;

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// SHA-256 of a token's secret bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TokenHash(pub [u8; 32]);

/// Returns the user of a token that `view` knows and that has not expired by log time.
///
/// # Errors
/// [`Fault`] when this machine could not read its state.
pub fn user(view: &impl View, token: TokenHash) -> Result<Option<UserId>, Fault> {
    let mut reads = MultiGet::default();
    let session = reads.add([key::Session { token }]);
    let totals = reads.add([key::Watermarks {}]);
    let mut fetched = reads.fetch(view)?;
    let session = fetched.take(session)?.pop().flatten();
    let clock = fetched
        .take(totals)?
        .pop()
        .flatten()
        .unwrap_or_default()
        .clock;
    Ok(session
        .filter(|session| session.expires > clock)
        .map(|session| session.user))
}

/// Refuses a token that exists already: its secret was not random.
pub(crate) fn check_unused(at: &Transaction<'_, impl View>, token: TokenHash) -> Result<(), Error> {
    if at.db.has(&key::Session { token })? || at.db.has(&key::Joining { token })? {
        return Err(Rejection::InvalidToken.into());
    }
    Ok(())
}

/// Adds a session to `user`. `count` is the number of sessions before; returns the new number.
pub(crate) fn grant(
    at: &mut Transaction<'_, impl View>,
    user: UserId,
    token: TokenHash,
    count: u32,
    lifetime_days: u32,
) -> Result<u32, Fault> {
    let mut count = count;
    if count >= SESSIONS_PER_USER_MAX {
        let first = at
            .db
            .list::<key::SessionOf>(user, None)
            .next()
            .transpose()?;
        if let Some((session, ())) = first {
            remove(
                at,
                session.token,
                &Token {
                    user,
                    expires: session.expires,
                },
            );
            count -= 1;
        }
    }
    let expires = Timestamp(at.now.0.saturating_add(u64::from(lifetime_days) * DAY_MS));
    at.db.put(&key::Session { token }, &Token { user, expires });
    at.db.put(
        &key::SessionOf {
            user,
            expires,
            token,
        },
        &(),
    );
    at.db
        .put(&key::Expiry { expires, token }, &Expiring::Session);
    Ok(count + 1)
}

/// Removes one session. The caller counts it.
pub(crate) fn remove(at: &mut Transaction<'_, impl View>, token: TokenHash, session: &Token) {
    let Token { user, expires } = *session;
    at.db.delete(&key::Session { token });
    at.db.delete(&key::SessionOf {
        user,
        expires,
        token,
    });
    at.db.delete(&key::Expiry { expires, token });
}
