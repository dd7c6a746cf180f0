//! The comparison for a state that has continued on its own after its history branched from the latest one.
//!
//! Its own changes are later, so only the keys that the other history has changed since the branch count.
use crate::account::token;
use crate::engine::key::{self, Key as _};
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;

/// Returns whether the rule runs for `key`, which `latest` has changed since the state `base`.
pub(super) fn admits<V: View>(
    tx: &mut Transaction<'_, V>,
    base: &V,
    latest: &V,
    key: &[u8],
) -> Result<bool, Fault> {
    if key.starts_with(key::AccountOf::TAG) {
        return end_sessions_of_old_password(tx, base, latest, key::AccountOf::decode(key)?);
    }
    if key.starts_with(key::InForce::TAG) {
        // A decision that a moderator has made again stays.
        let key = key::InForce::decode(key)?;
        return Ok(tx.db.read(&key)? == base.read(&key)?);
    }
    Ok(true)
}

/// Returns whether the other history has changed the password, and not only the number of sessions. If so, whoever
/// knew the old one may have logged in here since, and those sessions end.
fn end_sessions_of_old_password<V: View>(
    tx: &mut Transaction<'_, V>,
    base: &V,
    latest: &V,
    key: key::AccountOf,
) -> Result<bool, Fault> {
    let hash = |view: &V| Ok::<_, Fault>(view.read(&key)?.map(|it| it.password_hash));
    if hash(base)? == hash(latest)? || !tx.db.has(&key)? {
        return Ok(false);
    }
    let mut kept = Vec::new();
    for entry in latest.list::<key::SessionOf>(key.user, None) {
        kept.push(entry?.0.token);
    }
    token::end_sessions(tx, key.user, |it| !kept.contains(&it))?;
    Ok(true)
}
