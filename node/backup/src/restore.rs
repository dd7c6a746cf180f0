//! Creates a new cluster from a backup, or from the data of one stopped node.
//!
//! The source is only read. The identity is written last, so an interrupted restore leaves no node that could
//! start. If less than the requested point can be restored, the command fails before it writes anything. If the
//! result is usable but needs attention, it ends with warnings.
mod stopped_node;
mod video_files;

use std::path::{Component, Path, PathBuf};

use anyhow::{Result, bail, ensure};
use futures_util::TryStreamExt as _;
use raft::rebootstrap::ReplayTarget;
use storage::directory_owner::DirectoryOwner;
use tokio::task::block_in_place;
use yin_data::backup_location::BackupLocation;
use yin_data::directory::array;
use yin_data::disk_space;

use self::stopped_node::from_node;
use crate::latest::Repeat;
use crate::log_end::LogEnd;
use crate::new_cluster::{LaterEntries, NewDirectory, Replayed, Restored, SOURCE};
use crate::plan::{Plan, Selection};
use crate::store::{BackupAccess, BackupStore};
use crate::stored_file::{Checksum, StoredFile};
use crate::throttle::Throttle;
use crate::{drill, journal, latest, log_end, plan, secrets, store};

/// With less free space, a node cannot open its stores, and waits.
const START_BYTES_MIN: u64 = 16 << 20;

/// What is restored.
#[derive(Clone, Debug)]
pub struct RestoreParams {
    pub from: RestoreSource,
    pub selection: Selection,
    pub access: BackupAccess,
    pub videos: Videos,
    /// Whether the result is deleted again. Such a restore copies no videos.
    pub is_test: bool,
    /// Turns a shortfall from an error into a warning.
    pub allow_incomplete: bool,
    pub repeat: Repeat,
    /// Leaves the feature level low enough for the previous release.
    pub keeps_level: bool,
    /// How fast the backup is read; `None`: without a limit.
    pub mib_per_s: Option<u64>,
    /// This much has to stay free on the disk, for a node that runs there.
    pub spare_bytes: u64,
    pub zone: String,
    /// Receives progress messages.
    pub report: fn(&str),
}

/// Where the data comes from.
#[derive(Clone, Debug)]
pub enum RestoreSource {
    Backups(BackupLocation),
    /// The data directory of a stopped node.
    Node(PathBuf),
}

/// What a restore does about videos and covers. Those that were on the local disk are copied in any case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Videos {
    /// Looks for a few in the bucket.
    Sample,
    /// Copies those that the bucket lacks.
    Copy,
    /// Reads all copies in the backup, and writes none.
    Verify,
    /// Nothing, because no bucket was named.
    Skip,
}

impl RestoreParams {
    fn throttle(&self) -> Throttle {
        self.mib_per_s
            .map_or_else(Throttle::unlimited, Throttle::new)
    }

    /// Returns `shortfall` as a warning if the operator allows that, and otherwise as an error.
    fn tolerate(&self, shortfall: String) -> Result<String> {
        ensure!(
            self.allow_incomplete,
            "{shortfall}. Nothing was restored. To continue regardless, add --allow-incomplete"
        );
        Ok(shortfall)
    }
}

/// Makes the first node of a new cluster in the directory `data`.
///
/// # Errors
/// When the requested point cannot be restored, or the data directory is not empty.
pub async fn restore(data: &Path, order: &RestoreParams) -> Result<Restored> {
    NewDirectory::check(data)?;
    let mut restored = match &order.from {
        RestoreSource::Backups(location) => from_backup(data, location, order).await?,
        RestoreSource::Node(node) => from_node(data, node, order).await?,
    };
    let count = restored.report.difference_count;
    if count > 0 {
        restored.warnings.push(format!(
            "{count} counters are wrong: run `yin verify` after starting the node"
        ));
    }
    if !order.is_test
        && let Err(error) = disk_space::check_space(data, START_BYTES_MIN, 0)
    {
        let obstacle = format!("the node cannot start until you free up space: {error:#}");
        restored.obstacles.push(obstacle);
    }
    Ok(restored)
}

async fn from_backup(
    data: &Path,
    location: &BackupLocation,
    order: &RestoreParams,
) -> Result<Restored> {
    let throttle = order.throttle();
    (order.report)(&format!("verifying the backup in {location} …"));
    let root = order.access.open(location)?;
    let plan = plan::plan(&root, &order.selection, &throttle).await?;
    let Plan {
        store,
        name,
        manifest,
        chain,
        ..
    } = &plan;
    let mut warnings = plan.warnings.clone();
    if let Some(reason) = &chain.shortfall {
        warnings.push(order.tolerate(format!(
            "{reason}. Everything up to log entry {} can be restored",
            chain.end.index
        ))?);
    }
    if order.videos == Videos::Verify {
        for file in manifest.blobs(store).await? {
            warnings.extend(video_files::verify(&plan, &file, order, &throttle).await?);
        }
    }
    for note in &plan.notes {
        (order.report)(&format!("note: {note}"));
    }
    (order.report)(&format!(
        "restoring backup {name} ({} MiB) and {} segments of the log …",
        manifest.bytes() >> 20,
        chain.segments.len()
    ));
    let (directory, replayed) = build(data, &plan, order.spare_bytes, &throttle).await?;
    let work = data.join(SOURCE);
    let mut summary = repeat(
        &root,
        &plan,
        &replayed,
        &work,
        order,
        &throttle,
        &mut warnings,
    )
    .await?;
    drill::remove(&work)?;
    let videos = video_files::restore(&plan, &replayed, order, &directory.0).await?;
    warnings.extend(videos.warnings);
    summary.extend(videos.summary);
    summary.extend(replayed.upgrade_note());
    summary.extend(secrets::describe(&replayed.view()?)?);
    summary.extend(replayed.federation_note()?);
    summary.extend(replayed.backup_note(location)?);
    let restored = directory
        .bootstrap(replayed, &order.zone, plan.latest_number)
        .await?;
    Ok(Restored {
        left_out: chain.left_out,
        summary,
        warnings,
        obstacles: videos.obstacles,
        ..restored
    })
}

/// Builds the state that `plan` leads to in the directory `data`.
pub(crate) async fn build(
    data: &Path,
    plan: &Plan,
    spare_bytes: u64,
    throttle: &Throttle,
) -> Result<(NewDirectory, Replayed)> {
    let store = &plan.store;
    let manifest = &plan.manifest;
    disk_space::check_space(data, manifest.bytes(), spare_bytes)?;
    let directory = NewDirectory::begin(data)?;
    for file in &manifest.files {
        copy(store, file, &directory.0.state(), throttle).await?;
    }
    let owner = DirectoryOwner {
        cluster_id: manifest.cluster_id.clone(),
        node: manifest.node,
        incarnation: array(&manifest.incarnation)?,
    };
    let later = LaterEntries::Archived(store.clone(), plan.chain.segments.clone());
    let target = ReplayTarget::Index(plan.chain.end.index);
    let replayed = directory.replay(owner, &later, target).await?;
    Ok((directory, replayed))
}

/// Runs [`latest::repeat`] with the location's journal, and with its latest state, which is built in `work`.
async fn repeat(
    root: &BackupStore,
    plan: &Plan,
    replayed: &Replayed,
    work: &Path,
    order: &RestoreParams,
    throttle: &Throttle,
    warnings: &mut Vec<String>,
) -> Result<Vec<String>> {
    if order.repeat == Repeat::Nothing {
        if plan.chain.left_out.is_none() {
            warnings.extend(journal_after_log(&plan.store, &plan.log_end, replayed, order).await?);
        }
        let entries = journal::later_access(&plan.store, replayed, warnings).await;
        return block_in_place(|| {
            latest::repeat(replayed, entries, None, order.repeat, order.keeps_level)
        });
    }
    let (entries, gap) = journal::later_than(&plan.store, replayed).await?;
    warnings.extend(gap.map(|reason| order.tolerate(reason)).transpose()?);
    let mut unknown = Vec::new();
    let mut built = None;
    let mut log_end = plan.log_end.clone();
    let building = async {
        let Some(selection) = latest::select(plan, replayed, &mut unknown).await? else {
            return Ok(None);
        };
        (order.report)("reading the latest state, to repeat later revocations and restrictions …");
        let last = plan::plan(root, &selection, throttle).await?;
        if last.timeline != plan.timeline {
            warnings.extend(last.log_end.warning());
            log_end = last.log_end.clone();
        }
        if last.chain.end.index > replayed.moment.index {
            built = Some(build(work, &last, order.spare_bytes, throttle).await?);
        }
        anyhow::Ok(last.chain.shortfall)
    };
    let shortfall = match building.await {
        Err(error) if disk_space::is_full(&error) && !order.allow_incomplete => bail!(
            "{error:#}. Nothing was restored. Free space for a second, temporary copy of the state, and retry"
        ),
        result => result.unwrap_or_else(|it| Some(format!("{it:#}"))),
    };
    if let Some(reason) = shortfall {
        warnings.push(order.tolerate(format!(
            "the latest state cannot be rebuilt ({reason}), so revoked credentials may work again, and restricted \
             content may be visible"
        ))?);
    }
    let view = built.as_ref().map(|it| it.1.view()).transpose()?;
    let end = built.as_ref().map_or(replayed, |it| &it.1);
    warnings.extend(journal_after_log(&plan.store, &log_end, end, order).await?);
    let lines = block_in_place(|| {
        latest::repeat(
            replayed,
            entries,
            view.as_ref(),
            order.repeat,
            order.keeps_level,
        )
    })?;
    Ok([lines, unknown].concat())
}

/// Returns a warning if the end of the log was not recorded, and the journal proves writes after the state at its `end`.
async fn journal_after_log(
    store: &BackupStore,
    log_end: &LogEnd,
    end: &Replayed,
    order: &RestoreParams,
) -> Result<Option<String>> {
    match log_end {
        // A test restore reads the location of a running site, whose journal may be a round ahead of its log.
        LogEnd::Unrecorded(timeline) if !order.is_test => {
            log_end::check_journal(store, *timeline, end).await
        }
        LogEnd::Unrecorded(_) | LogEnd::Complete | LogEnd::InDoubt(_) => Ok(None),
    }
}

/// Copies a file of the state, and checks what was written.
pub(super) async fn copy(
    store: &BackupStore,
    file: &StoredFile,
    state: &Path,
    throttle: &Throttle,
) -> Result<()> {
    let path = Path::new(&file.path);
    let is_below = |part: Component<'_>| matches!(part, Component::Normal(_));
    ensure!(
        path.components().all(is_below),
        "the backup has a file for {}, which lies outside of the state",
        file.path
    );
    let mut sum = Checksum::default();
    let chunks = throttle.slow(store.read(&file.name()).await?);
    let chunks = chunks.inspect_ok(|chunk| sum.update(chunk));
    store::write_file(&state.join(path), chunks).await?;
    ensure!(
        sum.finish(&file.path) == *file,
        "{} was corrupted in transit: try again",
        file.name()
    );
    Ok(())
}
