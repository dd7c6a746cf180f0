//! The state of the cluster's backups.
//!
//! The node that writes to the backup location reports each result through the log. Every node
//! therefore reports the same latest restore point, even after that node is gone.
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::cluster::setting::{self, ChangeSettings};
use crate::engine::command::Reply;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::engine::{key, level};
use crate::error::{Error, Fault};
use crate::id::NodeId;
use crate::time::Timestamp;

/// The setting that decides whether backups have copies of the videos.
pub const WITH_BLOBS: &str = "backup.with_blobs";
/// Its value for a site from before level 15, whose backups must not begin to download a whole bucket unasked.
const ONLY_LOCAL: &str = "local";
/// The author of that value in the history of settings.
const UPGRADE: &str = "upgrade";

/// Records results of backup tasks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportBackup {
    pub events: Vec<BackupEvent>,
}

/// One result. The order of variants is the log's format: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupEvent {
    /// A backup with this random id begins. A copy of the cluster that was taken earlier does not know the id,
    /// and so recognizes the backup as foreign. A segment of the log that no [`RestorePoint`] covers is recorded
    /// in the same way, with the digest of its last entry as the id.
    Started { id: u64 },
    /// A backup was written and read back.
    Completed {
        backup: CompletedBackup,
        is_scheduled: bool,
    },
    /// The configured location was examined.
    Archived(RestorePoint),
    /// A test restore succeeded.
    Drilled,
    /// A task failed, or with `None` succeeded.
    Outcome {
        task: BackupTask,
        failure: Option<BackupFailure>,
    },
}

/// A task that can fail. The order of variants is a stored format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum BackupTask {
    Backup,
    Archive,
    Drill,
    Prune,
    /// Exclusive use of the location by this cluster.
    Ownership,
    /// Only release 0.13.0 reports this.
    Compatibility,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupFailure {
    pub location: String,
    pub node: NodeId,
    /// For operators.
    pub reason: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompletedBackup {
    pub location: String,
    pub name: String,
    /// The last log entry in it, and the cluster's time then.
    pub index: u64,
    pub written: Timestamp,
    pub has_blobs: bool,
}

/// The latest moment that can be restored from a location.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestorePoint {
    pub location: String,
    /// The node that writes there. A directory may exist on that node only.
    pub node: NodeId,
    /// The last restorable log entry, and the cluster's time then.
    pub index: u64,
    pub written: Timestamp,
}

/// When something was reported, by both of the cluster's clocks; see [`crate::time`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportTime {
    pub stamp: Timestamp,
    pub request_time: Timestamp,
}

/// What the log knows about backups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupStatus {
    /// The latest backup, in any location.
    pub latest: Option<CompletedBackup>,
    pub restorable: Option<RestorePoint>,
    /// When `restorable` was last confirmed.
    pub confirmed: Option<ReportTime>,
    /// When the latest scheduled backup was completed.
    pub scheduled: Option<ReportTime>,
    /// When a test restore last succeeded.
    pub drilled: Option<ReportTime>,
    /// The tasks whose latest attempt failed.
    pub failures: BTreeMap<BackupTask, BackupFailure>,
}

/// Returns what the log knows about backups.
pub fn status(view: &impl View) -> Result<BackupStatus, Fault> {
    Ok(view.read(&key::Backups {})?.unwrap_or_default())
}

/// Returns the setting `backup.to`, or else the location of the latest backup.
pub fn location(view: &impl View) -> Result<Option<String>, Fault> {
    let configured = setting::stored(view)?
        .remove("backup.to")
        .map(|it| it.value);
    Ok(configured
        .filter(|it| !it.is_empty())
        .or(status(view)?.latest.map(|it| it.location)))
}

/// Returns whether the backup with this id was started in the history of `view`.
pub fn is_own(view: &impl View, id: u64) -> Result<bool, Fault> {
    view.has(&key::OwnBackup { id })
}

/// Returns whether the upgrade to level 15 will store a value for [`WITH_BLOBS`]. Nodes use it already, so that a
/// rolling upgrade changes nothing in between.
pub fn awaits_upgrade(view: &impl View) -> Result<bool, Fault> {
    Ok(level::of(view)? == level::V0_13 && !setting::is_set(view, WITH_BLOBS)?)
}

/// Returns the change that removes the value of [`WITH_BLOBS`], if the upgrade has stored it and no operator.
pub fn reset_upgraded(view: &impl View) -> Result<Option<ChangeSettings>, Fault> {
    let latest = setting::changes(view, |name| name == WITH_BLOBS, None, 1)?
        .items
        .pop();
    let upgraded = latest.filter(|(_, it)| it.author == UPGRADE && it.new == ONLY_LOCAL);
    Ok(upgraded.map(|(revision, _)| ChangeSettings::one(WITH_BLOBS, "", revision)))
}

/// Runs when an existing site reaches level 15.
pub(crate) fn upgrade(tx: &mut Transaction<'_, impl View>) -> Result<(), Error> {
    let name = WITH_BLOBS.to_owned();
    let stored = tx.db.read(&key::Configured { name })?;
    if stored.as_ref().is_some_and(|it| !it.value.is_empty()) {
        return Ok(());
    }
    let change = ChangeSettings {
        author: UPGRADE.to_owned(),
        reason: "backups did not copy the videos of a bucket before".to_owned(),
        ..ChangeSettings::one(WITH_BLOBS, ONLY_LOCAL, stored.map_or(0, |it| it.revision))
    };
    change.apply(tx).map(drop)
}

impl ReportTime {
    /// Returns the milliseconds that have passed as of `view`. The stamps count downtime, and request time
    /// advances even after the clocks were set back, so the larger difference is used.
    pub fn elapsed_ms(self, view: &impl View) -> Result<u64, Fault> {
        let now = view.read(&key::Watermarks {})?.unwrap_or_default();
        let by_stamps = now.stamped.0.saturating_sub(self.stamp.0);
        Ok(by_stamps.max(now.request_time.0.saturating_sub(self.request_time.0)))
    }
}

impl ReportBackup {
    /// Returns the feature level from which all nodes decode its events.
    pub(crate) fn level(&self) -> u32 {
        let is_new = |event: &BackupEvent| matches!(event, BackupEvent::Outcome { task, .. } if *task == BackupTask::Compatibility);
        match self.events.iter().any(is_new) {
            true => level::V0_13,
            false => level::UNSET,
        }
    }

    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let mut status = status(&tx.db)?;
        let now = Some(ReportTime {
            stamp: tx.stamp,
            request_time: tx.request_time,
        });

        for event in self.events {
            match event {
                BackupEvent::Started { id } => tx.db.put(&key::OwnBackup { id }, &()),
                BackupEvent::Completed {
                    backup,
                    is_scheduled,
                } => {
                    status.latest = Some(backup);
                    if is_scheduled {
                        status.scheduled = now;
                    }
                }
                BackupEvent::Archived(point) => {
                    status.restorable = Some(point);
                    status.confirmed = now;
                }
                BackupEvent::Drilled => status.drilled = now,
                BackupEvent::Outcome { task, failure } => match failure {
                    Some(failure) => drop(status.failures.insert(task, failure)),
                    None => drop(status.failures.remove(&task)),
                },
            }
        }
        tx.db.put(&key::Backups {}, &status);
        Ok(Reply::Done)
    }
}
