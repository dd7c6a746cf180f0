//! Blobs that a video or an avatar referenced until they were replaced.
//!
//! Such a blob is no longer served. It stays in the bucket while a backup from before its replacement
//! exists, because a restore would reference it. Each backup location therefore has a *hold*: the time
//! of its oldest backup. A backup's time is a stamp and a replacement's time is log time, which is at
//! least every earlier stamp. So no wrong clock releases a blob early.
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::NodeId;
use crate::time::Timestamp;

/// The time of the oldest backup in each location. A directory is listed with the node that sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holds(pub BTreeMap<(String, Option<NodeId>), Timestamp>);

/// Sets the hold of a backup location.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldBlobs {
    pub location: String,
    pub node: Option<NodeId>,
    /// `None` removes the location's holds, of all nodes.
    pub oldest: Option<Timestamp>,
}

/// Returns the holds of all backup locations.
pub fn holds(view: &impl View) -> Result<Holds, Fault> {
    Ok(view.read(&key::BlobHolds {})?.unwrap_or_default())
}

/// Returns the log time at which the blob `key` was replaced; `None` if it was not, or is retired.
pub fn since(view: &impl View, key: &str) -> Result<Option<Timestamp>, Fault> {
    view.read(&key::ReplacedBlob { key: key.into() })
}

/// Returns whether `key` is a replaced blob that a backup may reference.
pub fn is_held(view: &impl View, key: &str) -> Result<bool, Fault> {
    let Some(replaced) = since(view, key)? else {
        return Ok(false);
    };
    Ok(holds(view)?.0.values().any(|oldest| *oldest <= replaced))
}

pub(crate) fn add(tx: &mut Transaction<'_, impl View>, key: String) {
    let now = tx.now;
    tx.db.put(&key::ReplacedBlob { key }, &now);
}

impl HoldBlobs {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let mut holds = holds(&tx.db)?;

        if let Some(oldest) = self.oldest {
            holds.0.insert((self.location, self.node), oldest);
        } else {
            holds
                .0
                .retain(|(location, _), _| *location != self.location);
        }
        tx.db.put(&key::BlobHolds {}, &holds);
        Ok(Reply::Done)
    }
}
