//! Keeps removed content removed when a single node starts from an older copy of its data.
//!
//! The backup location shows that the site has continued after the copy was taken ([`later`]). As in a restore, the
//! deletions, restrictions and revocations of that later history are applied to the copy. That is no log command, so
//! the result is a new node of the same cluster, on a new timeline. It does not take the location over, because the
//! original may still be running.
mod later;
mod repeat;
mod watch;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use model::cluster::{backup, timeline};
use model::privacy::journal::AssignedIds;
use raft::rebootstrap::{self, ReplayTarget};
use serde::{Deserialize, Serialize};
use storage::state::{SharedView, StateStore as _};
use tokio::task::block_in_place;
use yin_data::backup_location::BackupLocation;
use yin_data::directory::{DataDirectory, StoredIdentity, UNARCHIVED};
use yin_data::log_and_state::LogAndState;

use self::later::{Finding, OwnHistory};
pub(crate) use self::watch::unchecked_end;
pub use self::watch::{check_claim, job};
use crate::latest::Repeat;
use crate::new_cluster::{LaterEntries, NewDirectory, Replayed, Succession};
use crate::repair::WorkDirectory;
use crate::secrets;
use crate::store::BackupAccess;

/// Exists from when the node knows that it is outdated until it is rolled back, so that an outage of the location
/// cannot make it serve. It holds the number of the location's latest timeline.
const OUTDATED: &str = "outdated.json";
/// Exists if the node started without seeing the history in its location; see [`Uncompared`].
const UNCOMPARED: &str = "uncompared.json";
/// A location that takes longer to list is compared while the node serves.
const LIST_TIMEOUT: Duration = Duration::from_secs(10);

/// What a node had when it began to serve without a comparison.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct Uncompared {
    /// The last log index at the latest such start.
    index: u64,
    /// The same at the first one; `None` if the node had made no backup.
    first_index: Option<u64>,
    /// From the first one.
    ids: AssignedIds,
}

/// A node that is not serving, and what to repeat in it.
pub struct Rollback<'a> {
    pub directory: &'a DataDirectory,
    pub identity: &'a StoredIdentity,
    pub stores: &'a LogAndState,
    pub access: &'a BackupAccess,
    /// `None`: the location that the data names.
    pub location: Option<BackupLocation>,
    pub repeat: Repeat,
    /// Leaves the feature level low enough for the previous release.
    pub keeps_level: bool,
    /// Repeats what can be read, in place of failing.
    pub allow_incomplete: bool,
    /// The node is starting, and must not serve after a failure. A command that fails changes nothing.
    pub is_start: bool,
}

/// The new node, in a working directory.
pub struct Prepared {
    /// What was repeated, and what was not.
    pub summary: Vec<String>,
    new: NewDirectory,
    _work: WorkDirectory,
}

impl Rollback<'_> {
    /// Returns whether the node must be rolled back before it serves. An unreachable location does not show that.
    pub async fn is_due(&self) -> Result<bool> {
        if self.directory.load::<u32>(OUTDATED)?.is_some() {
            return Ok(true);
        }
        let state = self.stores.state.read()?;
        if !self.identity.other_nodes().is_empty() || rebootstrap::member_count(&state.marker)? != 1
        {
            return Ok(false);
        }
        let own = self.history(&state.view, rebootstrap::last_index(&state.marker)?);
        let finding = tokio::time::timeout(LIST_TIMEOUT, self.find(&own)).await;
        match finding.context("it does not respond").flatten() {
            Ok(Finding::Later(later)) => {
                return later.shows_older_copy(&state.view, self.directory);
            }
            Ok(Finding::Current) if later::is_claim_unchecked(&timeline::current(&state.view)?) => {
                return Ok(false);
            }
            Ok(Finding::Current) => return self.directory.remove(UNCOMPARED).map(|()| false),
            Ok(Finding::Nothing) => {}
            Err(error) => {
                let error = format!("{error:#}");
                tracing::warn!(
                    error,
                    "the backup location will be compared with this node's data when it works again"
                );
            }
        }
        let index = own.last_index();
        let has_backups = backup::status(&state.view)?.latest.is_some();
        let earlier = self.directory.load::<Uncompared>(UNCOMPARED)?;
        // The first backup has begun the location's history after that start.
        let earlier = earlier.filter(|it| it.first_index.is_some() || !has_backups);
        let uncompared = Uncompared {
            index,
            first_index: earlier
                .and_then(|it| it.first_index)
                .or(has_backups.then_some(index)),
            ids: earlier.map_or_else(|| AssignedIds::of(&state.view), |it| Ok(it.ids))?,
        };
        // A full disk must not prevent a start.
        if !later::was_kept_out(&state.view)?
            && let Err(error) = self.directory.save(UNCOMPARED, &uncompared)
        {
            tracing::warn!(
                error = format!("{error:#}"),
                "the backup location will be compared at the next start"
            );
        }
        Ok(false)
    }

    /// Builds the new node beside the old one; `None` if the location has no later history.
    ///
    /// # Errors
    /// When a part of the later history cannot be read, unless that is allowed. The node is unchanged.
    pub async fn prepare(&self) -> Result<Option<Prepared>> {
        let work = WorkDirectory::begin(self.directory.path());
        let new = NewDirectory::begin(&work.0.join("new"))?;
        drop(block_in_place(|| {
            self.stores.state.checkpoint(&new.0.state())
        })?);
        // After a crash, only the log may have the entry that began the location's timeline.
        let log = LaterEntries::OfNode(self.stores.log.clone());
        let own = new
            .replay(self.identity.owner()?, &log, ReplayTarget::End)
            .await?;
        ensure!(
            rebootstrap::member_count(&own.state.read()?.marker)? == 1,
            "this node is a member of a cluster with other nodes: use `yin restore`"
        );
        let mut summary = Vec::new();
        let Some(number) = self.repeat_found(&own, &work.0, &mut summary).await? else {
            return Ok(None);
        };
        summary.extend(own.upgrade_note());
        summary.extend(secrets::describe(&own.view()?)?);
        summary.extend(own.federation_note()?);
        let restored = new
            .found_as(own, &self.identity.zone, number, Succession::OlderCopy)
            .await?;
        let wrong = restored.report.difference_count;
        if wrong > 0 {
            summary.push(format!("{wrong} counters are wrong: run `yin verify`."));
        }
        summary.push("Backups are paused. If this node replaces the site, run `yin backup claim` after the start.".to_owned());
        Ok(Some(Prepared {
            summary,
            new,
            _work: work,
        }))
    }

    /// Repeats the location's later history in `own`. Returns the number of its latest timeline; `None` if it has none.
    async fn repeat_found(
        &self,
        own: &Replayed,
        work: &Path,
        summary: &mut Vec<String>,
    ) -> Result<Option<u32>> {
        let view = own.view()?;
        let known = self.directory.load::<u32>(OUTDATED)?;
        let current = timeline::current(&view)?.id.number;
        if known.is_some_and(|it| it < current) {
            // A crash has interrupted the last step.
            self.directory.remove(OUTDATED)?;
            return Ok(None);
        }
        let error = match self.find(&self.history(&view, own.moment.index)).await {
            Ok(Finding::Later(later)) => {
                if self.is_start {
                    later.note(self.directory)?;
                }
                self.repeat_later(own, &later, work, summary).await?;
                return Ok(Some(later.number));
            }
            Ok(Finding::Current) if known.is_none() => return Ok(None),
            Ok(Finding::Current) => anyhow!("its later history is gone"),
            Ok(Finding::Nothing) => anyhow!(
                "none is set, or it has no backups of this site: mount it, or name it with --from"
            ),
            Err(error) => error,
        };
        let reason = format!("the backup location cannot be read ({error:#})");
        // A new timeline needs a number beyond those of the location.
        ensure!(known.is_some(), reason);
        self.tolerate(&reason, summary)?;
        Ok(known)
    }

    fn history<'a>(&'a self, view: &'a SharedView, applied: u64) -> OwnHistory<'a> {
        OwnHistory {
            cluster_id: &self.identity.cluster_id,
            view,
            log: &self.stores.log,
            applied,
        }
    }

    async fn find(&self, own: &OwnHistory<'_>) -> Result<Finding> {
        let named = backup::location(own.view)?;
        let named = named
            .as_deref()
            .map(BackupLocation::from_argument)
            .transpose()?;
        match self.location.clone().or(named) {
            Some(location) => own.find_in(location, self.access).await,
            None => Ok(Finding::Nothing),
        }
    }

    /// Adds `reason` to the summary if the operator allows it, and otherwise fails.
    fn tolerate(&self, reason: &str, summary: &mut Vec<String>) -> Result<()> {
        ensure!(
            self.allow_incomplete || self.repeat == Repeat::Nothing,
            "{reason}. Remove that cause, or run `yin rollback --allow-incomplete` on the stopped node to continue regardless"
        );
        summary.push(format!(
            "Incomplete: {reason}. Removed content and revoked credentials may return."
        ));
        Ok(())
    }
}

impl Prepared {
    /// Commits the new node. It replaces the old one when `directory` is next locked. Returns the summary.
    pub fn apply(self, directory: &DataDirectory) -> Result<Vec<String>> {
        directory.stage_rollback(self.new.0.path())?;
        for name in [UNARCHIVED, UNCOMPARED, OUTDATED] {
            directory.remove(name)?;
        }
        Ok(self.summary)
    }
}
