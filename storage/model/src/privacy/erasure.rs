//! The erasure deadline: how long data that was removed from the state may remain in files.
//!
//! yin does not track individual deletions. Each [`Place`] periodically drops everything that is no longer in
//! the state, and reports the time up to which it has done so. All times are request times, which a wrong clock
//! cannot advance by more than a minute (see [`crate::time`]).
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::cluster::setting::{self, SettingKind, SettingSpec};
use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::NodeId;
use crate::time::{self, Timestamp};

pub(crate) const DEADLINE: SettingSpec = SettingSpec {
    name: "erasure.deadline_s",
    kind: SettingKind::Number {
        min: 10,
        max: 3_650 * 86_400,
    },
    unit: "s",
    default: Some("2592000"),
    purpose: "The time after which deleted data is in no file. Backups are deleted after three quarters of it.",
};

/// A set of files that may contain deleted data. The order of variants is a stored format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Place {
    /// The log, the state and the snapshots of a node.
    Node(NodeId),
    /// The location `backup.to`.
    Backups,
    Bucket,
}

/// How far erasure has progressed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErasureProgress {
    /// When the cluster was created or restored. Older data counts as deleted then.
    pub since: Timestamp,
    /// A place contains nothing that was removed from the state before this time.
    pub clean_before: BTreeMap<Place, Timestamp>,
}

/// Records the progress of one place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportErasure {
    pub place: Place,
    pub clean_before: Timestamp,
}

/// The deadline and the progress, as of one view. Durations are in milliseconds.
#[derive(Clone, Debug)]
pub struct Schedule {
    pub deadline_ms: u64,
    pub now: Timestamp,
    pub progress: ErasureProgress,
}

impl Schedule {
    /// Returns the schedule; `None` below level 9.
    pub fn of(view: &impl View) -> Result<Option<Self>, Fault> {
        let Some(progress) = view.read(&key::Erasure {})? else {
            return Ok(None);
        };
        Ok(Some(Self {
            deadline_ms: deadline_ms(view)?,
            now: time::request_time(view)?,
            progress,
        }))
    }

    /// Returns the interval at which a node rewrites its files: an eighth of the deadline.
    #[must_use]
    pub fn step_ms(&self) -> u64 {
        self.deadline_ms / 8
    }

    /// Returns the time since `clean_before`, or since the deadline took effect if that is `None`.
    #[must_use]
    pub fn age_ms(&self, clean_before: Option<Timestamp>) -> u64 {
        let time = clean_before.unwrap_or(self.progress.since);
        self.now.0.saturating_sub(time.0)
    }

    /// Returns whether a backup with this `clean_before` has to be deleted.
    #[must_use]
    pub fn is_expired(&self, clean_before: Option<Timestamp>) -> bool {
        self.age_ms(clean_before) >= 6 * self.step_ms()
    }

    /// Returns the latest report of `place`.
    #[must_use]
    pub fn reported(&self, place: Place) -> Option<Timestamp> {
        self.progress.clean_before.get(&place).copied()
    }

    /// Returns for how long `place` may have contained deleted data.
    pub fn backlog_ms(&self, view: &impl View, place: Place) -> Result<u64, Fault> {
        let age_ms = self.age_ms(self.reported(place));
        if let (Place::Node(node), None) = (place, self.reported(place))
            && let Some(member) = view.read(&key::Member { node })?
        {
            return Ok(age_ms.min(time::log_time(view)?.0.saturating_sub(member.admitted.0)));
        }
        Ok(age_ms)
    }
}

impl ErasureProgress {
    pub(crate) fn starting(since: Timestamp) -> Self {
        let clean_before = BTreeMap::new();
        Self {
            since,
            clean_before,
        }
    }
}

impl ReportErasure {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let mut progress = tx.db.read(&key::Erasure {})?.unwrap_or_default();
        let time = self.clean_before.min(tx.request_time);
        progress.clean_before.insert(self.place, time);
        tx.db.put(&key::Erasure {}, &progress);
        Ok(Reply::Done)
    }
}

/// Returns the erasure deadline in milliseconds; 30 days by default.
pub fn deadline_ms(view: &impl View) -> Result<u64, Fault> {
    Ok(setting::applied::<u64>(view, &DEADLINE)?.saturating_mul(1_000))
}
