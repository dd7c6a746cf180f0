//! The site's permanent origin, and the key with which all its actors sign.
use std::fmt;

use serde::{Deserialize, Serialize};

use super::change::{self, Kind};
use super::policy;
use crate::cluster::secrets;
use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;

/// A private RSA key as PKCS #8 DER. `Debug` does not show it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SigningKey(pub Vec<u8>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Site {
    /// The start of all object ids, without a trailing slash.
    pub origin: String,
    pub key: SigningKey,
    /// The latest [rotation](secrets::Rotation) that was completed before `key` was stored.
    pub rotation: u64,
    /// Peers accept the announcement of `key` only with the signature of this one.
    pub previous: Option<SigningKey>,
    /// The number of the [`Kind::KeyReplaced`] change, or 0.
    pub replaced_at: u64,
}

/// Stores the first key, or replaces it. It does nothing unless [`needs_key`] returns `rotation`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetFederationKey {
    /// Ignored after the first key.
    pub origin: String,
    pub key: SigningKey,
    pub rotation: u64,
}

/// Returns the origin and the keys; `None` before the first activation.
pub fn stored(view: &impl View) -> Result<Option<Site>, Fault> {
    view.read(&key::FederationSite {})
}

/// Like [`stored`], but `None` while the mode is off.
pub fn active(view: &impl View) -> Result<Option<Site>, Fault> {
    match policy::is_on(view)? {
        true => stored(view),
        false => Ok(None),
    }
}

/// Returns the latest completed rotation, if federation is on and its key is missing or older.
pub fn needs_key(view: &impl View) -> Result<Option<u64>, Fault> {
    if !policy::is_on(view)? {
        return Ok(None);
    }
    let rotation = secrets::rotation(view)?.completed;
    let is_needed = stored(view)?.is_none_or(|it| it.rotation < rotation);
    Ok(is_needed.then_some(rotation))
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("SigningKey")
    }
}

impl SetFederationKey {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        if needs_key(&tx.db)? != Some(self.rotation) {
            return Ok(Reply::Done);
        }
        let mut site = Site {
            origin: self.origin,
            key: self.key,
            rotation: self.rotation,
            previous: None,
            replaced_at: 0,
        };
        if let Some(old) = stored(&tx.db)? {
            site.origin = old.origin;
            site.previous = Some(old.key);
            site.replaced_at = change::bounds(&tx.db)?.next;
            change::push(tx, Kind::KeyReplaced)?;
        }
        tx.db.put(&key::FederationSite {}, &site);
        Ok(Reply::Done)
    }
}
