//! The rules for credentials. An account gets its latest ways to log in, so the old ones fail and its owner is not
//! locked out. Sessions, tokens and subscriptions only end.
use super::has_user;
use crate::account::{self, methods, token};
use crate::cluster::setting::{self, SettingSpec};
use crate::cluster::{access, site};
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Error;
use crate::federation::policy;
use crate::moderation;
use crate::social::push;

/// The settings that restrict access or the deletion of files, with their values from the most permissive to the strictest.
const RESTRICTIONS: &[(SettingSpec, &[&str])] = &[
    (
        site::REGISTRATION,
        &["open", "invite", "provider", "closed"],
    ),
    (site::PROVIDER_ONLY, &["false", "true"]),
    (site::REQUIRED_CLAIM, &[""]),
    (site::STAFF_SECOND_FACTOR, &["false", "true"]),
    (site::REACH, &["true", "false"]),
    (site::RELEASE_ORIGINALS, site::RELEASE_DELAYS),
    (setting::CHAT_FRIENDS_ONLY, &["false", "true"]),
    (moderation::REVIEW, &["off", "new_accounts", "all"]),
    (policy::MODE, &["open", "allowlist", "off"]),
    (policy::ALLOWED_DOMAINS, &[]),
    (policy::BLOCKED_DOMAINS, &[""]),
];

pub(super) fn session<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::Session,
) -> Result<(), Error> {
    let Some(session) = tx.db.read(&key)? else {
        return Ok(());
    };
    if let Some(later) = latest.read(&key)? {
        token::extend(tx, key.token, session, session.expires.max(later.expires));
        return Ok(());
    }
    let user = session.user;
    let mut account = account::of(&tx.db, user)?;
    token::remove(tx, key.token, user, session.expires)?;
    account.tokens = account.tokens.saturating_sub(1);
    tx.db.put(&key::AccountOf { user }, &account);
    Ok(())
}

pub(super) fn password<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::AccountOf,
) -> Result<(), Error> {
    if has_user(tx, latest, key.user)? {
        let mut account = account::of(latest, key.user)?;
        account.tokens = account::of(&tx.db, key.user)?.tokens;
        tx.db.put(&key, &account);
    }
    Ok(())
}

pub(super) fn login_methods<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::MethodsOf,
) -> Result<(), Error> {
    if !has_user(tx, latest, key.user)? {
        return Ok(());
    }
    let new = methods::of(latest, key.user)?;
    // The identity may have moved here from another account.
    if let Some(identity) = &new.identity
        && let Some(former) = methods::linked_user(&tx.db, identity)?.filter(|it| *it != key.user)
    {
        let mut unlinked = methods::of(&tx.db, former)?;
        unlinked.identity = None;
        unlinked.is_passwordless = false;
        methods::store(tx, former, &unlinked)?;
    }
    methods::store(tx, key.user, &new)
}

pub(super) fn subscriptions<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::PushOf,
) -> Result<(), Error> {
    let kept = latest.read(&key)?.unwrap_or_default().0;
    for old in tx.db.read(&key)?.unwrap_or_default().0 {
        if !kept.contains(&old) {
            push::remove(tx, key.user, |_, endpoint| endpoint == old.1.endpoint)?;
        }
    }
    Ok(())
}

pub(super) fn webhook<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::WebhookOf,
) -> Result<(), Error> {
    if let Some(mut webhook) = tx.db.read(&key)?.filter(|it| it.target.is_some()) {
        webhook.target = latest.read(&key)?.and_then(|it| it.target);
        tx.db.put(&key, &webhook);
    }
    Ok(())
}

pub(super) fn setting<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::Configured,
) -> Result<(), Error> {
    if key.name == site::ACCESS.name && site::is_members_only(latest)? {
        return access::close_restored(tx);
    }
    if key.name == setting::TOKEN_LIFETIME_DAYS.name {
        return session_lifetime(tx, latest, &key);
    }
    let Some((spec, order)) = RESTRICTIONS.iter().find(|it| it.0.name == key.name) else {
        return Ok(());
    };
    let values = [site::value(&tx.db, spec)?, site::value(latest, spec)?];
    let [old, new] = values.map(Option::unwrap_or_default);
    // A value that is not listed counts as the strictest.
    let rank = |value: &str| order.iter().take_while(|it| **it != value).count();
    if rank(&new) > rank(&old) || rank(&new) == order.len() {
        setting::restrict(tx, spec.name, &new)?;
    }
    Ok(())
}

/// Without a value, sessions in use last forever, so that is the most permissive.
fn session_lifetime<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: &key::Configured,
) -> Result<(), Error> {
    let stored = [tx.db.read(key)?, latest.read(key)?];
    let [old, new] = stored.map(|it| it?.value.parse::<u32>().ok());
    if let Some(days) = new.filter(|new| old.is_none_or(|old| *new < old)) {
        setting::restrict(tx, &key.name, &days.to_string())?;
    }
    Ok(())
}
