//! `yin repair`: rebuilds a stopped single node from what is intact.
//!
//! Each *base* is copied and extended with the readable log: the state, a snapshot, an empty state, a backup. The most
//! recent result that passes a recount becomes a new node of the same cluster, on a new timeline. The old files are
//! only read until the last step, which moves them aside. Videos are never moved or deleted.
mod base;

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};
use model::cluster;
use model::cluster::backup;
use storage::log::salvage::{self, SalvagedLog};
use yin_data::backup_location::BackupLocation;
use yin_data::bucket::local;
use yin_data::bucket::local::VideoPlace;
use yin_data::directory::{DataDirectory, is_there};
use yin_data::disk_space;

use self::base::{Base, Candidate};
use crate::catalog::Catalog;
use crate::new_cluster::Succession;
use crate::plan::Selection;
use crate::store::BackupAccess;
use crate::throttle::Throttle;
use crate::{journal, plan, secrets, videos};

const WORK: &str = "repair.tmp";
/// The working copies need at least this much, and more if the state is rebuilt.
const FREE_BYTES_MIN: u64 = 16 << 20;
const NOT_ALONE: &str = "this node is a member of a cluster with other nodes, which have the same data. Start it: if its \
    data is corrupt, it rejoins by itself. If it cannot start, move its data directory away and join as a new node. If \
    a majority is lost, run `yin recover` on an intact node, or `yin restore`";

/// Where to look for a backup.
pub struct BackupSearch {
    /// `None`: the location that the data names.
    pub location: Option<String>,
    /// `None`: the cluster that the data names, or the only one in the location.
    pub cluster: Option<String>,
    pub access: BackupAccess,
}

/// A repair that is prepared, but has changed nothing yet.
pub struct Repair {
    /// The corruption that was found; empty if the node is intact.
    pub findings: Vec<String>,
    /// What else the operator should know before confirming.
    notes: Vec<String>,
    best: Option<Candidate>,
    log: SalvagedLog,
    /// The highest timeline number in the backup location.
    latest_timeline: u32,
    // Dropped in this order, after the open state in `best`.
    work: WorkDirectory,
    directory: DataDirectory,
}

/// The directory for working copies of a stopped node's state. It is deleted when this is dropped.
pub(crate) struct WorkDirectory(pub(crate) PathBuf);

impl WorkDirectory {
    /// Deletes what an interrupted command has left there.
    pub(crate) fn begin(data: &Path) -> Self {
        drop(Self(data.join(WORK)));
        Self(data.join(WORK))
    }
}

impl Drop for WorkDirectory {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.0)
            && error.kind() != std::io::ErrorKind::NotFound
        {
            tracing::warn!(%error, "could not delete {WORK}; the next repair will");
        }
    }
}

/// Removes the working directory of a repair that was interrupted before it changed anything.
pub(crate) fn remove_leftovers(data: &Path) -> Result<()> {
    crate::drill::remove(&data.join(WORK))
}

impl Repair {
    /// Examines the node in `data`, and rebuilds its state in a working directory.
    ///
    /// # Errors
    /// When the node is running or has peers, space is lacking, or nothing is intact.
    pub async fn prepare(data: &Path, search: &BackupSearch) -> Result<Self> {
        let parts = ["identity.json", "log", "state", local::DIRECTORY]
            .map(|name| is_there(&data.join(name)));
        ensure!(
            parts
                .into_iter()
                .collect::<Result<Vec<_>>>()?
                .contains(&true),
            "{} is not the data directory of a node: check --data",
            data.display()
        );
        let directory = DataDirectory::lock(data)?;
        if let Ok(Some(identity)) = directory.identity() {
            ensure!(identity.other_nodes().is_empty(), NOT_ALONE);
        }
        ensure!(
            VideoPlace::read(&directory).is_ok() || VideoPlace::is_local(&directory),
            "videos.json, which names the bucket, is corrupt and cannot be rebuilt: correct it, or move it away and start \
             the node with the bucket's flags and keys"
        );
        let work = WorkDirectory::begin(data);
        if disk_space::check_space(data, FREE_BYTES_MIN, 0).is_err() {
            disk_space::release_ballast(data);
            disk_space::check_space(data, FREE_BYTES_MIN, 0)?;
        }
        let log = salvage::read(&directory.log()).context("reading the log")?;
        let mut repair = Self {
            findings: Vec::from_iter(log.corruption.as_ref().map(|it| format!("log: {it}"))),
            notes: Vec::new(),
            best: None,
            log,
            latest_timeline: 0,
            work,
            directory,
        };
        for base in [Base::State, Base::Snapshot, Base::Empty] {
            if !repair.is_complete() {
                repair.try_base(base).await?;
            }
        }
        if let Err(error) = repair.consult_backup(search).await {
            repair.notes.push(format!(
                "The backup was not used: {error:#}. See --from, --cluster and --config"
            ));
        }
        let Some(best) = &repair.best else {
            bail!(
                "nothing intact is left from which to rebuild the site ({}). {}. No file was changed; keep the directory `videos`",
                repair.findings.join("; "),
                repair.notes.join(". ")
            );
        };
        ensure!(best.member_count <= 1, NOT_ALONE);
        let small_files = check_small_files(&repair.directory, best).err();
        repair
            .findings
            .extend(small_files.map(|error| format!("{error:#}")));
        if repair.findings.is_empty() && !repair.is_complete() {
            repair
                .findings
                .push("the log does not continue the state".to_owned());
        }
        Ok(repair)
    }

    /// Returns whether the result certainly has every acknowledged write.
    fn is_complete(&self) -> bool {
        self.log.has_end && self.best.as_ref().is_some_and(|best| best.has_whole_log)
    }

    async fn try_base(&mut self, base: Base<'_>) -> Result<()> {
        let path = self.work.0.join(base.name());
        match Candidate::build(base, &self.directory, &path, &self.log).await {
            Ok(candidate) => {
                self.findings
                    .extend(candidate.corruption.iter().map(|it| format!("state: {it}")));
                if self
                    .best
                    .as_ref()
                    .is_none_or(|best| candidate.position > best.position)
                {
                    self.best = Some(candidate);
                }
            }
            // An older base must not be chosen for a reason that the operator can remove.
            Err(error) if base::is_environmental(&error) => {
                return Err(
                    error.context("no file was changed: remove this cause, and repeat the command")
                );
            }
            Err(error) => match base {
                Base::State => self.findings.push(format!("state: {error:#}")),
                Base::Backup(_) => return Err(error),
                Base::Snapshot | Base::Empty => {
                    tracing::debug!(%error, "the {} is no base for the repair", base.name());
                }
            },
        }
        Ok(())
    }

    async fn consult_backup(&mut self, search: &BackupSearch) -> Result<()> {
        let mut location = search.location.clone();
        let mut cluster = self.log.owner.clone().map(|it| it.cluster_id);
        if let Some(best) = &self.best {
            location = location.or(backup::location(&best.replayed.view()?)?);
            cluster = Some(best.cluster_id.clone());
        }
        let cluster = cluster.or_else(|| Some(self.directory.identity().ok()??.cluster_id));
        let Some(location) = location else {
            ensure!(self.is_complete(), "the data names no backup location");
            return Ok(());
        };
        let root = search
            .access
            .open(&BackupLocation::from_argument(&location)?)?;
        let all = Catalog::load_all(&root).await?;
        self.latest_timeline = all
            .iter()
            .filter_map(|(_, it)| it.end())
            .map(|(id, _)| id.number)
            .max()
            .unwrap_or(0);
        let own = all
            .iter()
            .find(|(id, _)| Some(id) == cluster.as_ref())
            .and_then(|(_, it)| it.end());
        if self.is_complete()
            && own.map(|(id, index)| (id.number, index)) > self.best.as_ref().map(|it| it.position)
        {
            self.findings.push(
                "the backup has later writes, so this is an outdated copy of the data".to_owned(),
            );
            self.log.has_end = false;
        }
        if self.is_complete() {
            return Ok(());
        }
        let selection = Selection {
            cluster: search.cluster.clone().or(cluster),
            ..Selection::default()
        };
        let plan = plan::plan(&root, &selection, &Throttle::unlimited()).await?;
        self.notes.extend(
            plan.warnings
                .iter()
                .chain(&plan.chain.shortfall)
                .map(|it| format!("In the backup, {it}")),
        );
        self.try_base(Base::Backup(&plan)).await?;
        if let Some(best) = self.best.as_ref().filter(|_| !self.is_complete()) {
            let (deletions, gap) = journal::later_than(&plan.store, &best.replayed).await?;
            self.notes.extend(gap);
            best.replayed.repeat(&deletions)?;
        }
        Ok(())
    }

    /// Describes the plan, and what it loses.
    pub fn describe(&self) -> Result<String> {
        let best = self.best.as_ref().context("there is no plan")?;
        let moment = best.replayed.moment;
        let report = &best.report;
        let is_state_intact = best.base == Base::State.name() && best.corruption.is_none();
        let loss = if self.is_complete() {
            "none. Unfinished uploads start again"
        } else if !best.has_whole_log {
            "all writes after that entry are LOST, because the log has a gap there"
        } else if is_state_intact && self.log.corruption.is_some() {
            "none if the node was stopped cleanly. Otherwise any writes after that entry are LOST"
        } else {
            "any writes after that entry are LOST, because the log is unreadable or outdated"
        };
        let mut lines: Vec<_> = self
            .findings
            .iter()
            .map(|it| format!("Found:  {it}"))
            .collect();
        lines.push(format!(
            "Plan:   rebuild from the {} and the readable log, up to {moment}",
            best.base
        ));
        lines.push(format!(
            "Keeps:  {} users, {} videos, {} comments, {} messages, and all video files",
            report.users, report.videos, report.comments, report.messages
        ));
        lines.push(format!("Loss:   {loss}"));
        let upgraded = best.replayed.upgrade_note();
        lines.extend(upgraded.map(|it| format!("Note:   {it}")));
        if !self.is_complete() {
            lines.push(format!("Note:   {}", super::latest::LOST_REVOCATIONS));
            let mut notes = secrets::describe(&best.replayed.view()?)?;
            notes.extend(best.replayed.federation_note()?);
            lines.extend(notes.iter().map(|it| format!("Note:   {it}")));
        }
        let missing = videos::count_missing(&self.directory, &best.replayed.view()?)?;
        if missing > 0 {
            lines.push(format!(
                "Note:   {missing} video files are missing or truncated. The node restores those that its backup has"
            ));
        }
        lines.extend(self.notes.iter().map(|it| format!("Note:   {it}")));
        Ok(lines.join("\n"))
    }

    /// Replaces the node's log, state and identity. Returns the directory with the old ones.
    ///
    /// # Errors
    /// When the disk fails. The old node then remains, or the next command completes the replacement.
    pub async fn apply(mut self) -> Result<PathBuf> {
        let is_complete = self.is_complete();
        let Candidate {
            directory,
            replayed,
            ..
        } = self.best.take().context("there is no plan")?;
        let nodes = cluster::nodes(&replayed.view()?)?;
        let zone = nodes
            .into_values()
            .rfind(|it| !it.is_retired)
            .map(|it| it.info.zone)
            .unwrap_or_default();
        directory
            .found_as(
                replayed,
                &zone,
                self.latest_timeline,
                Succession::SameCluster { is_complete },
            )
            .await?;
        if VideoPlace::is_local(&self.directory) {
            // Not `set_local`, which would prepare the empty mount point of a missing disk.
            self.directory
                .write(local::FILE, &serde_json::to_vec(&VideoPlace::default())?)?;
        }
        self.directory.replace_node(directory.0.path())
    }
}

/// Checks the files beside the log and the state.
fn check_small_files(directory: &DataDirectory, best: &Candidate) -> Result<()> {
    let problem = "identity.json is missing, corrupt or unreadable";
    let identity = directory.identity().context(problem)?.context(problem)?;
    let view = best.replayed.view()?;
    ensure!(
        identity
            .owner()
            .is_ok_and(|owner| base::is_member(&view, &owner).unwrap_or(false)),
        "identity.json belongs to another node"
    );
    directory.check_seal_key(&view)?;
    raft::rebootstrap::check_metadata(directory).context("starts.json is corrupt")?;
    let has_place = matches!(VideoPlace::read(directory), Ok(Some(_)));
    ensure!(
        has_place || !VideoPlace::is_local(directory),
        "videos.json is missing or corrupt"
    );
    Ok(())
}
