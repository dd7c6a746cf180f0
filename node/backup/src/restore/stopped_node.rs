//! Restores from the data directory of a stopped node, which is only read.
use std::fs::{self, File};
use std::path::Path;

use anyhow::{Context as _, Result, bail};
use futures_util::TryStreamExt as _;
use raft::quorum_recovery;
use raft::rebootstrap::ReplayTarget;
use rustix::fs::{FlockOperation, flock};
use storage::blob::Blobs as _;
use storage::state::StateStore as _;
use tokio::task::block_in_place;
use yin_data::bucket::local::{self, VideoPlace};
use yin_data::config::StorageConfig;
use yin_data::directory::{DataDirectory, StoredIdentity, is_there};
use yin_data::log_and_state::{LogAndState, OpenResult};
use yin_data::open_files::OpenFiles;
use yin_data::{disk_space, log_and_state};

use super::RestoreParams;
use super::video_files::{self, Findings};
use crate::latest::Repeat;
use crate::new_cluster::{LaterEntries, NewDirectory, Replayed, Restored, SOURCE};
use crate::{create, latest, new_cluster, secrets, store, upgrade, videos};

pub(super) async fn from_node(data: &Path, node: &Path, order: &RestoreParams) -> Result<Restored> {
    let _lock = lock_for_reading(node)?;
    let directory = NewDirectory::begin(data)?;
    // Opening log and state writes to them, so a copy is opened.
    let copy = data.join(SOURCE);
    block_in_place(|| copy_node(node, &copy, order.spare_bytes))?;
    let source = DataDirectory::lock(&copy)?;
    let (identity, stores) = open(node, &source)?;
    let extent = quorum_recovery::extent(&*stores.log, &*stores.state)?;
    (order.report)(&format!(
        "the log of node {} ends at entry {}. Other nodes or a backup may have writes after entry {}",
        identity.node, extent.last_index, extent.committed_index
    ));
    drop(block_in_place(|| {
        stores.state.checkpoint(&directory.0.state())
    })?);
    let later = LaterEntries::OfNode(stores.log.clone());
    let target = order.selection.target.unwrap_or(ReplayTarget::End);
    let replayed = directory.replay(identity.owner()?, &later, target).await?;
    let mut view = None;
    let mut unknown = None;
    if replayed.left_out.is_some() {
        // Only the log may have the later entries, so the working copy applies all of it.
        match new_cluster::replay(stores.state.clone(), &later, ReplayTarget::End).await {
            Err(error) if order.repeat == Repeat::Nothing => {
                unknown = Some(latest::unknown_access(&error));
            }
            result => result.map(drop)?,
        }
        block_in_place(|| upgrade::raise(&*stores.state))?;
        view = Some(stores.state.read()?.view);
    }
    let mut summary = block_in_place(|| {
        latest::repeat(
            &replayed,
            Vec::new(),
            view.as_ref(),
            order.repeat,
            order.keeps_level,
        )
    })?;
    summary.extend(unknown);
    drop(view);
    stores.close().await;
    fs::remove_dir_all(&copy).with_context(|| format!("removing {}", copy.display()))?;

    let videos = restore_videos(node, &directory.0, &replayed, order).await?;
    let mut warnings = videos.warnings;
    if matches!(target, ReplayTarget::Time(time) if replayed.left_out.is_none() && time.0 > replayed.moment.written_ms)
    {
        warnings.push(format!(
            "the data of this node ends before the requested time, with {}",
            replayed.moment
        ));
    }
    summary.extend(replayed.upgrade_note());
    summary.extend(secrets::describe(&replayed.view()?)?);
    summary.extend(replayed.federation_note()?);
    let restored = directory.bootstrap(replayed, &order.zone, 0).await?;
    Ok(Restored {
        summary,
        warnings,
        obstacles: videos.obstacles,
        ..restored
    })
}

/// Opens `source`, which is a copy of the data in `node`.
fn open(node: &Path, source: &DataDirectory) -> Result<(StoredIdentity, LogAndState)> {
    let shown = node.display();
    let mut identity = match source.identity()? {
        Some(identity) if identity.is_established => identity,
        _ => bail!(
            "{shown} contains no node that has ever run: specify the data directory of one that has"
        ),
    };
    let config = StorageConfig::default();
    let files = OpenFiles::claim(0);
    let stores = match log_and_state::open(&config, files, source, &mut identity)? {
        OpenResult::Ready(stores) => stores,
        OpenResult::Corrupt(what) => {
            let advice = identity.corruption_advice(node, "use another node's, or a backup");
            bail!("the data in {shown} is corrupt ({what}): {advice}")
        }
    };
    Ok((identity, stores))
}

/// Copies the local videos of the stopped `node`, or looks for those in its bucket.
async fn restore_videos(
    node: &Path,
    directory: &DataDirectory,
    replayed: &Replayed,
    order: &RestoreParams,
) -> Result<Findings> {
    let mut findings = Findings::default();
    let view = replayed.view()?;
    let from = node.join(local::DIRECTORY);
    let began_locally = is_there(&node.join(local::FILE))?
        || (is_there(&from)? && !video_files::has_used_bucket(&view)?);
    if !began_locally {
        let warning = video_files::look_in_bucket(replayed, order, false).await?;
        findings.warnings.extend(warning);
        return Ok(findings);
    }
    if order.is_test {
        return Ok(findings);
    }
    copy_local_videos(node, directory, order).await?;
    findings
        .obstacles
        .extend(copy_video_place(node, directory)?);
    let missing = videos::count_missing(directory, &view)?;
    findings.warnings.extend((missing > 0).then(|| {
        format!(
            "{missing} videos and covers are missing or truncated in {}. The node restores them \
             from its backup, if it has one; `yin verify --blobs` lists the rest",
            from.display()
        )
    }));
    Ok(findings)
}

/// Copies `videos.json`, or rebuilds it if it is missing or corrupt. Returns advice if that is impossible.
fn copy_video_place(node: &Path, directory: &DataDirectory) -> Result<Option<String>> {
    let path = node.join(local::FILE);
    if is_there(&path)? {
        let text = fs::read(&path).with_context(|| format!("reading {}", path.display()))?;
        directory.write(local::FILE, &text)?;
    }
    if matches!(VideoPlace::read(directory), Ok(Some(_))) {
        return Ok(None);
    }
    if VideoPlace::is_local(directory) {
        return VideoPlace::set_local(directory).map(|()| None);
    }
    Ok(Some(format!(
        "{}, which names the bucket, is corrupt, so the node cannot start: correct its copy in the new data \
         directory, or move that away and start the node with the bucket's flags and keys",
        path.display()
    )))
}

/// Copies all files in the directory of the videos, also those that the state does not know.
async fn copy_local_videos(
    node: &Path,
    directory: &DataDirectory,
    order: &RestoreParams,
) -> Result<()> {
    let from = node.join(local::DIRECTORY);
    let to = directory.path().join(local::DIRECTORY);
    (order.report)("copying the videos …");
    local::create_directory(directory)?;
    let files = if is_there(&from)? {
        create::list(&from, &from)?
    } else {
        Vec::new()
    };
    disk_space::check_space(
        &to,
        files.iter().map(|(_, bytes)| bytes).sum(),
        order.spare_bytes,
    )?;
    // Unlike a temporary file beside its target, what this leaves when it is killed is removed by the next attempt.
    let blobs = local::open_blobs(directory)?;
    for (name, _) in files.iter().filter(|(name, _)| !name.starts_with('.')) {
        let mut chunks = store::read_file(&from.join(name))
            .await?
            .with_context(|| format!("{name} is gone"))?;
        let mut writer = blobs.create(name, local::content_type(name)).await?;
        while let Some(chunk) = chunks.try_next().await? {
            writer.write(chunk).await?;
        }
        writer.finish().await?;
        // The node would otherwise delete an unknown file as the rest of an interrupted upload.
        blobs.confirm(name).await?;
    }
    Ok(())
}

/// Keeps a node from running in the data directory `node`, without writing there.
fn lock_for_reading(node: &Path) -> Result<Option<File>> {
    let path = node.join("lock");
    if !is_there(&path)? {
        return Ok(None);
    }
    let lock = File::open(&path).with_context(|| format!("opening {}", path.display()))?;
    flock(&lock, FlockOperation::NonBlockingLockShared).with_context(|| {
        format!(
            "the data directory {} is in use: stop its node first",
            node.display()
        )
    })?;
    Ok(Some(lock))
}

/// Copies the identity, the log and the state of a stopped node.
fn copy_node(node: &Path, copy: &Path, spare_bytes: u64) -> Result<()> {
    let mut files = vec![("identity.json".to_owned(), 0)];
    for folder in ["log", "state"].map(|name| node.join(name)) {
        files.extend(
            create::list(node, &folder).with_context(|| format!("reading {}", folder.display()))?,
        );
    }
    disk_space::check_space(
        copy,
        files.iter().map(|(_, bytes)| bytes).sum(),
        spare_bytes,
    )?;
    for (name, _) in files {
        let from = node.join(&name);
        let to = copy.join(&name);
        // Not `fs::copy`, which would keep a file read-only.
        let copying = || {
            fs::create_dir_all(to.parent().unwrap_or(copy))?;
            let mut file = File::create(&to)?;
            std::io::copy(&mut File::open(&from)?, &mut file)?;
            file.sync_all()
        };
        copying().with_context(|| format!("copying {}", from.display()))?;
    }
    Ok(())
}
