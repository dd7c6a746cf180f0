//! Derives the health of backups from the cluster's state, for `yin status` and the metrics. The state is
//! replicated, so every node reports the same.
use api_common::calendar::calendar_time;
use model::cluster::backup::{self, BackupStatus, BackupTask};
use model::engine::view::View;
use model::error::Fault;
use serde::{Deserialize, Serialize};

use crate::catalog::Moment;
use crate::manifest;
use crate::options::BackupOptions;

/// Backups and archiving are overdue when they have missed this many intervals.
const MISSED: u64 = 2;
/// Added to that for archiving, so that another node has time to take over.
const TAKEOVER_MS: u64 = 60_000;

/// The latest complete backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupRecord {
    /// Times are the cluster's, in milliseconds since the Unix epoch.
    pub made_ms: u64,
    /// The last log entry in it.
    pub(crate) index: u64,
    pub(crate) name: String,
    /// Its location.
    pub(crate) place: String,
    /// When a test restore last succeeded.
    pub(crate) drilled_ms: Option<u64>,
}

/// The latest moment that can be restored from `backup.to`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restorable {
    pub(crate) index: u64,
    /// By the cluster's time, in milliseconds since the Unix epoch.
    pub(crate) written_ms: u64,
    pub(crate) location: String,
    /// The node that writes there.
    pub(crate) node: u64,
    /// Why old backups stay. This is no warning, because a location may forbid deletion deliberately.
    pub(crate) prune_failure: Option<String>,
}

/// What every node reports about backups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupHealth {
    pub latest: Option<BackupRecord>,
    pub restorable: Option<Restorable>,
    pub warnings: Vec<String>,
}

impl BackupHealth {
    /// Evaluates the state in `view` by the settings `options`.
    pub(crate) fn of(view: &impl View, options: &BackupOptions) -> Result<Self, Fault> {
        let mut status = backup::status(view)?;
        let latest = status.latest.clone().map(|backup| BackupRecord {
            made_ms: backup.written.0,
            index: backup.index,
            name: backup.name,
            place: backup.location,
            drilled_ms: status.drilled.map(|time| time.stamp.0),
        });
        // Release 0.13 stored this for backups that it could not restore. No task clears it.
        status.failures.remove(&BackupTask::Compatibility);
        let Ok(Some(location)) = options.location() else {
            let idle = [
                ("node", options.node),
                ("drill_every_d", options.drill_every_d),
            ]
            .into_iter();
            let idle = idle.filter(|(_, value)| value.is_some());
            let warnings = idle.map(|(name, _)| {
                format!("backup.{name} has no effect, because backup.to is not set")
            });
            return Ok(Self {
                latest,
                restorable: None,
                warnings: warnings.collect(),
            });
        };
        // Results for a former location say nothing about this one.
        let location = location.to_string();
        status
            .restorable
            .take_if(|point| point.location != location);
        status
            .failures
            .retain(|_, failure| failure.location == location);
        let prune_failure = status
            .failures
            .remove(&BackupTask::Prune)
            .map(|it| it.reason);
        if options.drill_every_d.is_none() {
            status.failures.remove(&BackupTask::Drill);
        }
        let warnings = warnings(view, &status, options, &location)?;
        let restorable = status.restorable.map(|point| Restorable {
            index: point.index,
            written_ms: point.written.0,
            location,
            node: point.node.0,
            prune_failure,
        });
        Ok(Self {
            latest,
            restorable,
            warnings,
        })
    }

    /// Sets the gauges.
    pub(crate) fn publish(&self) {
        let made_ms = self.latest.as_ref().map_or(0, |it| it.made_ms);
        let restorable_ms = self.restorable.as_ref().map_or(0, |it| it.written_ms);
        metrics::gauge!("yin_backup_time_seconds").set((made_ms / 1_000) as f64);
        metrics::gauge!("yin_backup_restorable_time_seconds").set((restorable_ms / 1_000) as f64);
        metrics::gauge!("yin_backup_warnings").set(self.warnings.len() as f64);
    }
}

impl BackupRecord {
    /// Describes it in one line.
    pub fn describe(&self) -> String {
        let drilled = self
            .drilled_ms
            .map(|ms| format!("; last test restore: {}", calendar_time(ms)));
        format!(
            "{} hours old, up to log entry {}, in {}{}",
            manifest::now_ms().saturating_sub(self.made_ms) / 3_600_000,
            self.index,
            self.place,
            drilled.unwrap_or_default()
        )
    }
}

impl Restorable {
    /// Describes it in one line.
    pub fn describe(&self) -> String {
        let Self {
            index,
            written_ms,
            location,
            node,
            prune_failure,
        } = self.clone();
        let note = prune_failure
            .map(|reason| format!("; {reason}"))
            .unwrap_or_default();
        format!(
            "{}, from {location} (node {node} writes there){note}",
            Moment { index, written_ms }
        )
    }
}

fn warnings(
    view: &impl View,
    status: &BackupStatus,
    options: &BackupOptions,
    location: &str,
) -> Result<Vec<String>, Fault> {
    let failures = status.failures.values();
    let mut warnings: Vec<_> = failures
        .map(|it| format!("{} (node {}, {location})", it.reason, it.node))
        .collect();
    let (Some(point), Some(confirmed)) = (&status.restorable, status.confirmed) else {
        warnings.push(format!(
            "no moment is known to be restorable from {location} yet: `yin backup list` shows its contents"
        ));
        return Ok(warnings);
    };
    if confirmed.elapsed_ms(view)? > MISSED * options.log_every_s * 1_000 + TAKEOVER_MS {
        warnings.push(format!(
            "writes after {} cannot be restored, because the log is not being archived: check node {}",
            calendar_time(point.written.0),
            point.node
        ));
    }
    let age_ms = status
        .scheduled
        .map(|time| time.elapsed_ms(view))
        .transpose()?;
    if let Some(age_ms) = age_ms.filter(|age_ms| *age_ms > MISSED * options.every_ms()) {
        warnings.push(format!(
            "the latest scheduled backup is {} hours old: run `yin logs --level error --since 2d`",
            age_ms / 3_600_000
        ));
    }
    if let Some(named) = options.node.filter(|named| *named != point.node.0) {
        warnings.push(format!(
            "backup.node is {named}, but node {} makes the backups: start node {named}, or change the setting",
            point.node
        ));
    }
    Ok(warnings)
}

#[cfg(test)]
mod tests {
    use model::cluster::backup::BackupFailure;
    use model::engine::key::{self, Key as _};
    use model::engine::memory::Memory;
    use model::engine::overlay::Changes;
    use model::engine::record::Record as _;
    use model::id::NodeId;

    use super::*;

    #[test]
    fn a_stored_report_of_old_backups_is_no_warning() {
        let options = BackupOptions {
            to: Some("/backups".to_owned()),
            ..BackupOptions::default()
        };
        let failure = BackupFailure {
            location: "/backups".to_owned(),
            node: NodeId(1),
            reason: "too old".to_owned(),
        };
        let status = BackupStatus {
            failures: [(BackupTask::Compatibility, failure)].into(),
            ..BackupStatus::default()
        };
        let mut state = Memory::default();
        let before = BackupHealth::of(&state, &options).unwrap();
        let change = (key::Backups {}.encode(), Some(status.encode()));
        state.commit(Changes::from([change]));
        assert_eq!(BackupHealth::of(&state, &options).unwrap(), before);
    }
}
