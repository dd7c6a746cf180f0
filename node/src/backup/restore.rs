//! `yin restore`: founds a new cluster from a backup, or from the data of one stopped node.
//!
//! Everything that is needed is checked before anything is written. The identity is written last, so a restore
//! that broke off leaves no node that could start.
use std::path::{Component, Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};
use futures_util::TryStreamExt as _;
use model::error::Fault;
use model::level;
use model::time::{LEAP_MS_MAX, Timestamp};
use raft::quorum_recovery::{self, LogExtent};
use raft::refounding::ReplayTarget;
use storage::directory_owner::DirectoryOwner;

use crate::backup::archive::{self, LogPart};
use crate::backup::cli::RestoreArgs;
use crate::backup::founder::{LaterEntries, NewDirectory, Replayed, Restored};
use crate::backup::manifest::{self, BEGUN, BackupManifest, calendar_time};
use crate::backup::pace::Pace;
use crate::backup::place::BackupPlace;
use crate::backup::store::{self, BackupStore};
use crate::backup::stored_file::{Checksum, StoredFile};
use crate::backup::{client, drill, videos};
use crate::config::settings::{Config, S3Config};
use crate::data::directory::{DataDirectory, array, is_there};
use crate::data::log_and_state::{self, OpenResult};
use crate::data::{bucket, disk_space};
use crate::serve::open_files::OpenFiles;

const CLUSTER_ID_DIGITS: usize = 32;

/// What is restored.
#[derive(Clone, Debug)]
pub(crate) struct RestoreOrder {
    pub(crate) from: RestoreSource,
    /// `None`: the only cluster in that place.
    pub(crate) cluster: Option<String>,
    /// The name of a backup. `None`: the latest one that fits.
    pub(crate) backup: Option<String>,
    /// `None`: the moment of the backup.
    pub(crate) target: Option<ReplayTarget>,
    pub(crate) with_blobs: bool,
    /// Leaves damaged videos and log entries out. Otherwise they end the restore.
    pub(crate) despite_damage: bool,
    /// How fast the backup is read; `None`: without a limit.
    pub(crate) mib_per_s: Option<u64>,
    /// So much has to stay free on the disk, for a node that runs there.
    pub(crate) spare_bytes: u64,
    pub(crate) zone: String,
    /// Gets what happens, in sentences for people.
    pub(crate) tell: fn(&str),
}

/// Where the data comes from.
#[derive(Clone, Debug)]
pub(crate) enum RestoreSource {
    Backups(BackupPlace),
    /// The data directory of a stopped node.
    Node(PathBuf),
}

/// Runs the command.
///
/// # Errors
/// When there is no such backup, it is damaged, or the data directory is not empty.
pub(crate) async fn run(flags: &RestoreArgs) -> Result<()> {
    let s3 = flags.server.settings()?;
    let order = RestoreOrder::of(flags).await?;
    if flags.dry_run || flags.drill {
        let rehearsal = drill::rehearse(&flags.data, drill::ON_DEMAND, &order, &s3, flags.drill);
        let restored = rehearsal.await?;
        println!("{}\nAll of it was deleted again.", describe(&restored));
        return Ok(());
    }
    let restored = restore(&flags.data, &order, &s3).await?;
    let shown = flags.data.display();
    println!(
        "{}\nStart it:           yin serve --data {shown} …\nAdd further nodes:  yin token --data {shown}\n\
         Users stay logged in. Nodes of the old cluster cannot join with their old data.",
        describe(&restored)
    );
    if manifest::now_ms().saturating_sub(restored.written_ms) > LEAP_MS_MAX {
        println!(
            "The last write is more than a week old: after the start, check the clock and run `yin clock --accept`."
        );
    }
    Ok(())
}

impl RestoreOrder {
    /// Reads the flags. Without a place there, asks the node that runs in the data directory.
    async fn of(flags: &RestoreArgs) -> Result<Self> {
        let target = match (flags.index, flags.time) {
            (Some(index), _) => Some(ReplayTarget::Index(index)),
            (None, Some(time)) => {
                let ms = u64::try_from(time.as_millisecond()).context("--time is before 1970")?;
                Some(ReplayTarget::Time(Timestamp(ms)))
            }
            (None, None) => flags.latest.then_some(ReplayTarget::End),
        };
        let mut cluster = flags.cluster.clone();
        let from = match &flags.from {
            Some(from) if is_there(&Path::new(from).join("identity.json"))? => {
                let is_for_backups =
                    cluster.is_some() || flags.backup.is_some() || flags.with_blobs;
                ensure!(
                    !is_for_backups,
                    "{from} is the data directory of a node, not a place with backups: leave out --cluster, \
                     --backup and --with-blobs"
                );
                RestoreSource::Node(PathBuf::from(from))
            }
            Some(from) => RestoreSource::Backups(place(from)?),
            None => {
                let scheduled = client::scheduled_place(&flags.data).await;
                let (own, to) = scheduled.context("name the place of the backups with --from")?;
                cluster = cluster.or(Some(own));
                RestoreSource::Backups(place(&to)?)
            }
        };
        Ok(Self {
            from,
            cluster,
            backup: flags.backup.clone(),
            target,
            with_blobs: flags.with_blobs,
            despite_damage: flags.despite_damage,
            mib_per_s: None,
            spare_bytes: if flags.dry_run || flags.drill {
                Config::default().storage.disk_reserve_bytes
            } else {
                0
            },
            zone: flags.zone.clone(),
            tell: |text| eprintln!("{text}"),
        })
    }

    /// Returns an error for damage in a part that this restore can do without, or only warns of it.
    fn bear(&self, damage: &anyhow::Error) -> Result<()> {
        ensure!(
            self.despite_damage,
            "{damage:#}. Nothing was written. To restore without this part, add --despite-damage"
        );
        (self.tell)(&format!("warning: {damage:#}. It is left out"));
        Ok(())
    }
}

/// Reads a place from the command line, where a path may be relative.
///
/// # Errors
/// Says what is allowed.
pub(crate) fn place(text: &str) -> Result<BackupPlace> {
    if text.contains("://") {
        return BackupPlace::parse(text).map_err(anyhow::Error::msg);
    }
    let path = std::path::absolute(text).with_context(|| format!("the path {text:?}"))?;
    Ok(BackupPlace::Directory(path))
}

/// Makes the first node of a new cluster in the directory `data`.
///
/// # Errors
/// As [`run`].
pub(crate) async fn restore(data: &Path, order: &RestoreOrder, s3: &S3Config) -> Result<Restored> {
    match &order.from {
        RestoreSource::Backups(place) => from_backup(data, place, order, s3).await,
        RestoreSource::Node(node) => from_node(data, node, order).await,
    }
}

async fn from_backup(
    data: &Path,
    place: &BackupPlace,
    order: &RestoreOrder,
    s3: &S3Config,
) -> Result<Restored> {
    let root = BackupStore::open(place, s3)?;
    NewDirectory::check(data)?;
    let store = cluster(&root, place, order.cluster.as_deref()).await?;
    let manifest = choose(&store, place, order).await?;
    level::check(manifest.level).map_err(|Fault(why)| anyhow::anyhow!(why))?;
    disk_space::check_room(data, manifest.bytes(), order.spare_bytes)?;
    let name = manifest.name();
    (order.tell)(&format!(
        "backup {name}: all up to log entry {}, written {}; {} files, {} MiB. Checking them …",
        manifest.index,
        calendar_time(manifest.written_ms),
        manifest.files.len(),
        manifest.bytes() >> 20
    ));
    // So that no other node deletes files of this backup meanwhile. The place may be read-only.
    let hold = format!("{BEGUN}/{}-0-0", manifest::time_now());
    let note = bytes::Bytes::from_static(b"a restore reads here\n");
    let is_held = store.write_whole(&hold, note).await.is_ok();
    let pace = order.mib_per_s.map_or_else(Pace::unlimited, Pace::new);
    let restored = async {
        let SoundParts { log, blobs } = check(&store, &manifest, order, &pace).await?;
        let directory = NewDirectory::begin(data)?;
        for file in &manifest.files {
            copy(&store, file, &directory.0.state(), &pace).await?;
        }
        let owner = DirectoryOwner {
            cluster_id: manifest.cluster_id.clone(),
            node: manifest.node,
            incarnation: array(&manifest.incarnation)?,
        };
        let later = LaterEntries::Kept(store.clone(), log);
        let replayed = directory.replay(owner, &later, order.target).await?;
        check_for_hole(&store, &replayed, order).await?;
        if order.with_blobs {
            restore_videos(&store, &replayed, &blobs, order, s3).await?;
        }
        directory.found(replayed, &order.zone).await
    };
    let restored = restored.await;
    if is_held && let Err(error) = store.delete(&hold).await {
        (order.tell)(&format!("warning: {error:#}"));
    }
    restored
}

/// Returns the folder of the cluster that was backed up.
async fn cluster(
    root: &BackupStore,
    place: &BackupPlace,
    wanted: Option<&str>,
) -> Result<BackupStore> {
    let clusters = clusters(root).await?;
    match (wanted, clusters.as_slice()) {
        (Some(wanted), _) => Ok(root.folder(wanted)),
        (None, [only]) => Ok(root.folder(only)),
        (None, []) => bail!("there is no backup in {place}"),
        (None, _) => bail!(
            "{place} has backups of several clusters: choose one with --cluster: {}",
            clusters.join(", ")
        ),
    }
}

/// Returns the ids of the clusters with backups in a place.
///
/// # Errors
/// When the place does not answer.
pub(crate) async fn clusters(root: &BackupStore) -> Result<Vec<String>> {
    let is_id = |name: &String| {
        name.len() == CLUSTER_ID_DIGITS && name.bytes().all(|digit| digit.is_ascii_hexdigit())
    };
    Ok(root.names().await?.into_iter().filter(is_id).collect())
}

/// Returns the latest backup that is not newer than the target.
async fn choose(
    store: &BackupStore,
    place: &BackupPlace,
    order: &RestoreOrder,
) -> Result<BackupManifest> {
    for name in manifest::complete(store).await?.iter().rev() {
        let text = name.to_string();
        if order.backup.as_ref().is_some_and(|wanted| *wanted != text) {
            continue;
        }
        if matches!(order.target, Some(ReplayTarget::Index(index)) if name.index > index) {
            continue;
        }
        let manifest = BackupManifest::read(store, &text).await;
        let manifest = manifest.context("choose another backup with --backup")?;
        let written = Timestamp(manifest.written_ms);
        if matches!(order.target, Some(ReplayTarget::Time(time)) if written > time) {
            continue;
        }
        return Ok(manifest);
    }
    bail!("no complete backup fits: `yin backup list --from {place}` shows what can be restored")
}

/// What a restore takes besides the files of the state. All of it was read and is undamaged.
struct SoundParts {
    /// Entries after those in the state.
    log: Vec<LogPart>,
    /// Videos and covers.
    blobs: Vec<StoredFile>,
}

/// Reads the whole backup and the log after it, and compares the checksums.
async fn check(
    store: &BackupStore,
    manifest: &BackupManifest,
    order: &RestoreOrder,
    pace: &Pace,
) -> Result<SoundParts> {
    ensure!(
        !order.with_blobs || manifest.blob_lists.is_some(),
        "this backup has no videos: leave out --with-blobs, and use the bucket of the old cluster"
    );
    for file in &manifest.files {
        store.check(file, pace).await?;
    }
    let mut sound = SoundParts {
        log: Vec::new(),
        blobs: Vec::new(),
    };
    // Videos may take hours to read.
    if order.with_blobs || !order.despite_damage {
        for file in manifest::blobs(store, manifest).await? {
            match store.check(&file, pace).await {
                Ok(()) => sound.blobs.push(file),
                Err(damage) => order.bear(&anyhow::anyhow!(
                    "{damage:#}. It is the copy of {}: if you delete it, the next backup copies that again",
                    file.path
                ))?,
            }
        }
    }
    for part in archive::parts(store).await? {
        if part.last <= manifest.index {
            continue;
        }
        let is_needed = match order.target {
            None => false,
            Some(ReplayTarget::Index(index)) => part.first < index,
            Some(ReplayTarget::End | ReplayTarget::Time(_)) => true,
        };
        match part.read(store).await {
            Ok(_) if is_needed => sound.log.push(part),
            Ok(_) => {}
            Err(damage) => order.bear(&damage)?,
        }
    }
    Ok(sound)
}

/// Copies a file of the state, and checks what was written.
async fn copy(store: &BackupStore, file: &StoredFile, state: &Path, pace: &Pace) -> Result<()> {
    let path = Path::new(&file.path);
    let is_below = |part: Component<'_>| matches!(part, Component::Normal(_));
    ensure!(
        path.components().all(is_below),
        "the backup has a file for {}, which is no place in a state",
        file.path
    );
    let Some(chunks) = store.read(&file.name()).await? else {
        bail!("{} was deleted meanwhile: try again", file.name());
    };
    let mut sum = Checksum::default();
    let chunks = pace.slow(chunks);
    let chunks = chunks.inspect_ok(|chunk| sum.update(chunk));
    store::write_file(&state.join(path), chunks).await?;
    ensure!(
        sum.finish(&file.path) == *file,
        "{} came damaged: try again",
        file.name()
    );
    Ok(())
}

/// Checks that the replay did not stop early, at a hole in the kept log.
async fn check_for_hole(
    store: &BackupStore,
    replayed: &Replayed,
    order: &RestoreOrder,
) -> Result<()> {
    let has_open_end = matches!(
        order.target,
        Some(ReplayTarget::End | ReplayTarget::Time(_))
    );
    if !has_open_end || replayed.left_out.is_some() {
        return Ok(());
    }
    let end = replayed.index;
    let parts = archive::parts(store).await?.into_iter().map(|it| it.first);
    let backups = manifest::complete(store)
        .await?
        .into_iter()
        .map(|it| it.index);
    let Some(next) = parts.chain(backups).filter(|index| *index > end).min() else {
        return Ok(());
    };
    let hole = format!(
        "the kept log has a hole from entry {} to {next}, so the restore ends with what was written {}",
        end + 1,
        calendar_time(replayed.written_ms)
    );
    ensure!(
        order.despite_damage,
        "{hole}. If that is enough, use --index {end}. `yin backup list` shows whether there are later backups"
    );
    (order.tell)(&format!("warning: {hole}"));
    Ok(())
}

/// Puts the videos and covers of the restored state into the bucket. `checked` are those of the backup.
async fn restore_videos(
    store: &BackupStore,
    replayed: &Replayed,
    checked: &[StoredFile],
    order: &RestoreOrder,
    s3: &S3Config,
) -> Result<()> {
    let view = replayed.view()?;
    let named = tokio::task::spawn_blocking(move || videos::named_by(&view)).await??;
    let missing = videos::restore(&named, checked, store, &bucket::build(s3)?).await?;
    if let Some(first) = missing.first() {
        (order.tell)(&format!(
            "warning: {} videos and covers are neither in the bucket nor in a backup, so they will not play. \
             After the start, `yin verify --blobs` names them. The first one is {first:#}",
            missing.len()
        ));
    }
    Ok(())
}

async fn from_node(data: &Path, node: &Path, order: &RestoreOrder) -> Result<Restored> {
    let shown = node.display();
    let source = DataDirectory::lock(node)?;
    let mut identity = match source.identity()? {
        Some(identity) if identity.is_established => identity,
        _ => bail!("{shown} holds no node that ever ran: name the data directory of one that did"),
    };
    level::check(identity.level).map_err(|Fault(why)| anyhow::anyhow!(why))?;
    let (config, files) = (Config::default(), OpenFiles::claim(0));
    let stores = match log_and_state::open(&config, files, &source, &mut identity)? {
        OpenResult::Ready(stores) => stores,
        OpenResult::Damaged(what) => {
            bail!("the data in {shown} is damaged ({what}): take another node's, or a backup")
        }
    };
    let extent = quorum_recovery::extent(&*stores.log, &*stores.state)?;
    let LogExtent {
        last_index,
        committed_index,
        ..
    } = extent;
    (order.tell)(&format!(
        "node {}: all up to log entry {last_index}. Writes after entry {committed_index} may be missing, if other \
         nodes had more",
        identity.node
    ));
    let directory = NewDirectory::begin(data)?;
    let (state, path) = (stores.state.clone(), directory.0.state());
    let copying = tokio::task::spawn_blocking(move || state.checkpoint(&path));
    drop(copying.await??);
    let later = LaterEntries::OfNode(stores.log.clone());
    let target = Some(order.target.unwrap_or(ReplayTarget::End));
    let replayed = directory.replay(identity.owner()?, &later, target).await?;
    let restored = directory.found(replayed, &order.zone).await?;
    stores.log.close()?;
    Ok(restored)
}

fn describe(restored: &Restored) -> String {
    let Restored {
        cluster_id,
        index,
        written_ms,
        left_out,
        report,
    } = restored;
    let left_out = match left_out {
        Some(entry) => {
            let time = entry.time.map(|time| calendar_time(time.0).to_string());
            let time = time.map_or_else(String::new, |time| format!(", written {time}"));
            format!("\nThe first one that was left out: {}{time}", entry.index)
        }
        None => String::new(),
    };
    let differences = match report.difference_count {
        0 => "every counter equals its set".to_owned(),
        count => format!("{count} DIFFERENCES: run `yin verify` after the start"),
    };
    format!(
        "cluster {cluster_id}: all up to log entry {index}, written {}{left_out}\n\
         Recounted: {} users, {} videos, {} comments, {} follows, {} favorites, {} messages; {differences}",
        calendar_time(*written_ms),
        report.users,
        report.videos,
        report.comments,
        report.follows,
        report.favorites,
        report.messages
    )
}
