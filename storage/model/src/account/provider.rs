//! The rules of `login.provider_only`: an account's tokens work only while its provider keeps confirming the person.
//!
//! Each ticket for the account's identity extends its *admission*. The token check reads that, so it covers requests,
//! commands, event streams and push messages alike. Service accounts are exempt.
use serde::{Deserialize, Serialize};

use crate::account::login::Proof;
use crate::account::{CODE_LIFETIME_MS, ExpiringCode, methods, ticket};
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::record::Totals;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::UserId;
use crate::time::Timestamp;

/// How long an admission lasts, in milliseconds. With the lifetimes of a code and a ticket, it is less than a day.
pub const ADMISSION_MS: u64 = 23 * 60 * 60 * 1000;

/// Both are log times.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Admission {
    /// The account's tokens work until then.
    pub until: Timestamp,
    /// After an operator's reset code, the account logs in without the provider until then.
    pub exempt_until: Timestamp,
}

/// Returns whether `login.provider_only` is in effect.
pub fn is_required(view: &impl View) -> Result<bool, Fault> {
    let totals = view.read(&key::Watermarks {})?.unwrap_or_default();
    Ok(totals.provider_only_since.is_some())
}

/// Returns whether `user` can log in only through the provider.
pub fn is_required_of(view: &impl View, user: UserId) -> Result<bool, Fault> {
    Ok(is_required(view)? && admission(view, user)?.exempt_until <= crate::time::log_time(view)?)
}

/// Returns whether a login at the provider takes the place of the password of `user`.
pub fn replaces_password(view: &impl View, user: UserId) -> Result<bool, Fault> {
    Ok(is_required_of(view, user)? && methods::of(view, user)?.identity.is_some())
}

/// Returns whether the tokens of `user` work at log time `now`. Turning the setting on admits everybody once, so that
/// users can still link their identities.
pub(crate) fn admits(
    view: &impl View,
    totals: &Totals,
    user: UserId,
    now: Timestamp,
) -> Result<bool, Fault> {
    Ok(totals
        .provider_only_since
        .is_none_or(|since| now < end(since))
        || now < admission(view, user)?.until
        || view.has(&key::ServiceAccount { user })?)
}

/// Rejects what would bypass the provider.
pub(crate) fn check_optional(view: &impl View) -> Result<(), Error> {
    match is_required(view)? {
        true => Err(Rejection::ProviderRequired.into()),
        false => Ok(()),
    }
}

/// Rejects a login without the provider. A passkey remains a second factor: it uses up the provider's ticket.
pub(super) fn check_login(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    proof: &Proof,
) -> Result<(), Error> {
    if !is_required_of(&tx.db, user)? {
        return Ok(());
    }
    match (proof, methods::of(&tx.db, user)?.identity) {
        (Proof::Identity(..), _) => Ok(confirm(tx, user)?),
        (Proof::Passkey { .. }, Some(identity)) if ticket::take_all(tx, &identity)? => Ok(()),
        _ => Err(Rejection::ProviderRequired.into()),
    }
}

/// Rejects a password reset, unless it uses an operator's code. That exempts `user` for one admission.
pub(super) fn admit_reset(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    operator_code: Option<ExpiringCode>,
) -> Result<(), Error> {
    let Some(since) = tx.totals.provider_only_since else {
        return Ok(());
    };
    // An older code may be an admin's.
    let code = operator_code.filter(|it| it.expires.0.saturating_sub(CODE_LIFETIME_MS) >= since.0);
    code.ok_or(Rejection::ProviderRequired)?;
    let until = end(tx.now);
    let exempt_until = end(tx.now);
    tx.db.put(
        &key::AdmissionOf { user },
        &Admission {
            until,
            exempt_until,
        },
    );
    Ok(())
}

/// Records that the provider has just confirmed `user`.
pub(super) fn confirm(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Fault> {
    if tx.totals.provider_only_since.is_some() {
        let mut admission = admission(&tx.db, user)?;
        admission.until = end(tx.now);
        tx.db.put(&key::AdmissionOf { user }, &admission);
    }
    Ok(())
}

fn admission(view: &impl View, user: UserId) -> Result<Admission, Fault> {
    Ok(view.read(&key::AdmissionOf { user })?.unwrap_or_default())
}

fn end(start: Timestamp) -> Timestamp {
    Timestamp(start.0.saturating_add(ADMISSION_MS))
}
