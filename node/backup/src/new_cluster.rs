//! Creates the first node of a new cluster from a copy of another cluster's state.
use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use anyhow::{Context as _, Result, ensure};
use api_common::calendar::calendar_time;
use model::cluster::timeline::{self, Cause, StartTimeline};
use model::cluster::{self, Identity, NodeInfo, rebootstrap, setting};
use model::engine::level;
use model::error::Fault;
use model::federation::policy::{self, Mode};
use model::id::NodeId;
use model::legacy::migrations::recount_upgraded;
use model::privacy::journal::{self, JournalEntry};
use model::time;
use model::verify::Report;
use raft::rebootstrap::{LeftOut, Replay, ReplayTarget, bootstrap};
use storage::directory_owner::DirectoryOwner;
use storage::log::LogStore as _;
use storage::log::segment::SegmentLog;
use storage::state::rocks::RocksState;
use storage::state::{SharedView, StateStore};
use tokio::task::block_in_place;
use transport::identity::{Authority, CertificateRequest, SealKey};
use transport::network::PeerId;
use yin_data::backup_location::BackupLocation;
use yin_data::directory::{Base64, DataDirectory, RESTORING, StoredIdentity};
use yin_data::random;
use yin_data::random::new_cluster_id;

use crate::archive::Segment;
use crate::catalog::Moment;
use crate::store::BackupStore;
use crate::{manifest, ownership, secrets, upgrade};

/// The working copy of a stopped node that is restored, or of the latest state in a backup location.
pub(crate) const SOURCE: &str = "source";
/// The size of one read from a log.
const READ_BYTES: usize = 8 << 20;
/// The new log is empty, so its first file need not be large.
const SEGMENT_BYTES: u64 = 8 << 20;
/// The number of journal entries in one commit.
const REPEATED_AT_ONCE: usize = 1_000;
/// Most systems allow 1,024.
const OPEN_FILES: u32 = 256;
/// What lies in directories without any data. All but the first two come from a start that failed, for example that
/// of a service on a new machine.
const NO_DATA: [&str; 8] = [
    "lock",
    "lost+found",
    "admin.path",
    "admin.sock",
    "admin.token",
    "failures.json",
    "logs",
    "pprof.token",
];

/// A data directory that had no data when this command began.
pub(crate) struct NewDirectory(pub(crate) DataDirectory);

/// How the new node relates to the cluster whose state it has. Its keys and its node id are always new.
#[derive(Clone, Copy)]
pub(super) enum Succession {
    NewCluster,
    /// It keeps the cluster id, and so the backups and blobs. `is_complete`: no write was lost.
    SameCluster {
        is_complete: bool,
    },
    /// It keeps the cluster id, but leaves the backup location and federation to the original, which may be running.
    OlderCopy,
}

/// The entries after those in the copied state.
pub(crate) enum LaterEntries {
    /// A verified chain of segments.
    Archived(BackupStore, Vec<Segment>),
    /// In the log of the node that was copied.
    OfNode(Arc<SegmentLog>),
}

/// The copied state with the later entries that were requested. It still belongs to the old cluster.
pub(crate) struct Replayed {
    pub(super) state: Arc<dyn StateStore>,
    /// The node that was copied.
    pub(super) owner: DirectoryOwner,
    /// The last entry that was applied.
    pub(crate) moment: Moment,
    pub(crate) left_out: Option<LeftOut>,
    /// The length of the journal at `moment`. An upgrade may add entries that the location's history lacks.
    pub(crate) journal_length: u64,
    /// The feature level at `moment`, if the state had to be upgraded.
    pub(crate) former_level: Option<u32>,
}

impl Replayed {
    /// Takes a `state` whose replay has ended, and upgrades it if it is old. Blocks.
    pub(crate) fn new(
        state: Arc<dyn StateStore>,
        owner: DirectoryOwner,
        left_out: Option<LeftOut>,
    ) -> Result<Self> {
        let read = state.read()?;
        Ok(Self {
            moment: Moment {
                index: raft::rebootstrap::last_index(&read.marker)?,
                written_ms: time::last_stamp(&read.view)?.0,
            },
            journal_length: journal::length(&read.view)?,
            former_level: upgrade::raise(&*state)?,
            state,
            owner,
            left_out,
        })
    }

    /// Returns the note that the state was upgraded, if it was.
    pub(crate) fn upgrade_note(&self) -> Option<String> {
        self.former_level.map(upgrade::describe)
    }

    /// Returns a view of the state.
    pub(crate) fn view(&self) -> Result<SharedView> {
        Ok(self.state.read()?.view)
    }

    /// Returns the note that federation will be off, if this state has it on.
    pub(crate) fn federation_note(&self) -> Result<Option<String>> {
        let mode = match policy::mode(&self.view()?)? {
            Mode::Off => return Ok(None),
            Mode::Allowlist => "allowlist",
            Mode::Open => "open",
        };
        Ok(Some(format!(
            "Federation is off in the new state, so that a copy cannot speak for the site. If it replaces the site, run \
             `yin config set federation.mode {mode}` after the start. Later followers on other servers are lost, and \
             later videos stay on those servers."
        )))
    }

    /// Returns the note that new backups go elsewhere than to `source`, if they do.
    pub(crate) fn backup_note(&self, source: &BackupLocation) -> Result<Option<String>> {
        let target = setting::stored(&self.view()?)?.remove("backup.to");
        let target = target.and_then(|it| BackupLocation::parse(&it.value).ok());
        Ok(target.filter(|it| it != source).map(|target| {
            format!(
                "New backups go to {target}, not to the location that was read. To change that, run `yin config set \
                 backup.to LOCATION` after the start."
            )
        }))
    }

    /// Returns the timeline that continues this state, with a number above `latest_number`.
    fn next_timeline(&self, cause: Cause, latest_number: u32) -> Result<StartTimeline> {
        let latest_number = latest_number.max(timeline::current(&self.view()?)?.id.number);
        let superseded = if cause == Cause::Restore {
            0
        } else {
            latest_number
        };
        Ok(StartTimeline {
            id: ownership::timeline_after(latest_number),
            cause,
            shared_index: self.moment.index,
            supersedes: (superseded, u64::MAX),
        })
    }

    /// Applies journal entries to the state. Blocks.
    pub(crate) fn repeat(&self, entries: &[JournalEntry]) -> Result<()> {
        for entries in entries.chunks(REPEATED_AT_ONCE) {
            let read = self.state.read()?;
            let changes = journal::repeat(&read.view, entries)?;
            self.state.commit(changes, read.marker)?;
        }
        Ok(())
    }
}

/// What the new cluster begins with.
pub struct Restored {
    pub cluster_id: String,
    /// The last entry that was applied.
    pub moment: Moment,
    pub left_out: Option<LeftOut>,
    pub report: Report,
    /// Lines that say which later changes were repeated, and which are not known.
    pub summary: Vec<String>,
    /// Where the result differs from the request, or may do so.
    pub warnings: Vec<String>,
    /// What must be done before the node can start.
    pub obstacles: Vec<String>,
}

impl NewDirectory {
    /// Checks that a directory is missing or empty, or holds the remains of a restore. Changes nothing.
    pub(crate) fn check(path: &Path) -> Result<()> {
        let shown = path.display();
        let entries = match std::fs::read_dir(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            entries => entries.with_context(|| format!("reading {shown}"))?,
        };
        let mut names = Vec::new();
        for entry in entries {
            names.push(entry?.file_name());
        }
        let has = |wanted: &str| names.iter().any(|name| name == wanted);
        let has_remains = has(RESTORING) && !has("identity.json");
        let is_data = |name: &OsString| NO_DATA.iter().all(|known| name != known);
        ensure!(
            has_remains || !names.iter().any(is_data),
            "{shown} is not empty: specify a new directory, or move its contents away"
        );
        Ok(())
    }

    /// Locks such a directory, and removes the remains of a restore.
    pub(crate) fn begin(path: &Path) -> Result<Self> {
        let directory = DataDirectory::lock(path)?;
        Self::check(path)?;
        for folder in [directory.log(), directory.state(), path.join(SOURCE)] {
            match std::fs::remove_dir_all(&folder) {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    return Err(error).context("removing what an earlier restore left behind");
                }
                _ => {}
            }
        }
        directory.remove(yin_data::bucket::local::FILE)?;
        directory.write(RESTORING, b"")?;
        Ok(Self(directory))
    }

    /// Applies `later` entries to the state that was copied here, up to `target`. `owner` is the node that was
    /// copied.
    ///
    /// # Errors
    /// When the copy is corrupt, is newer than `target`, the log ends before that entry, or the disk fails.
    pub(crate) async fn replay(
        &self,
        owner: DirectoryOwner,
        later: &LaterEntries,
        target: ReplayTarget,
    ) -> Result<Replayed> {
        // A node that runs a drill continues meanwhile.
        let state = block_in_place(|| RocksState::open(&self.0.state(), &owner, state_options()))?;
        let state: Arc<dyn StateStore> = Arc::new(state);
        let left_out = replay(state.clone(), later, target).await?;
        let replayed = block_in_place(|| Replayed::new(state, owner, left_out))?;
        let Moment { index, written_ms } = replayed.moment;
        let is_too_new = match target {
            ReplayTarget::Index(last) => index > last,
            ReplayTarget::Time(last) => written_ms > last.0,
            ReplayTarget::End => false,
        };
        ensure!(
            !is_too_new,
            "this data begins with entry {index}, written {}: for an earlier point, use an older backup",
            calendar_time(written_ms)
        );
        Ok(replayed)
    }

    /// Makes the identity of a new cluster, whose first node owns this directory. Its timeline follows
    /// `latest_number`, the highest one in the backup location.
    pub(crate) async fn bootstrap(
        &self,
        replayed: Replayed,
        zone: &str,
        latest_number: u32,
    ) -> Result<Restored> {
        self.found_as(replayed, zone, latest_number, Succession::NewCluster)
            .await
    }

    /// Like [`NewDirectory::bootstrap`], also for a cluster that keeps its id.
    pub(super) async fn found_as(
        &self,
        replayed: Replayed,
        zone: &str,
        latest_number: u32,
        succession: Succession,
    ) -> Result<Restored> {
        let directory = &self.0;
        let is_continued = matches!(succession, Succession::SameCluster { is_complete: true });
        if !is_continued {
            secrets::replace_signing_secret(&*replayed.state)?;
        }
        let view = replayed.view()?;
        let old = cluster::identity(&view)?.context("the state contains no cluster")?;
        let (cluster_id, cause) = match succession {
            Succession::NewCluster => (new_cluster_id(), Cause::Restore),
            Succession::SameCluster { .. } => (old.cluster_id, Cause::Recover),
            Succession::OlderCopy => (old.cluster_id, Cause::Restore),
        };
        let new = NewIdentity::make(&view, cluster_id, zone)?;
        let timeline = replayed.next_timeline(cause, latest_number)?;
        let changes =
            rebootstrap::rebootstrap(&view, &new.cluster, new.info, timeline, is_continued)?;
        drop(view);
        let Replayed {
            state,
            owner,
            moment,
            left_out,
            ..
        } = replayed;

        let new_owner = new.stored.owner()?;
        let log_options = storage::log::segment::Options {
            segment_bytes: SEGMENT_BYTES,
            ..Default::default()
        };
        let log = SegmentLog::create(&directory.log(), &new_owner, log_options)?;
        bootstrap(NodeId(new.stored.node), changes, &state, &log).await?;
        log.close()?;
        let view = state.read()?.view;
        let counting = tokio::task::spawn_blocking(move || recount_upgraded(&view));
        let report = counting.await??;
        block_in_place(|| {
            // This closes the state.
            drop(state);
            RocksState::hand_over(&directory.state(), &owner, &new_owner, &state_options())
        })?;
        directory.save_seal_key(&new.seal)?;
        // Written last, because with this file the directory belongs to a node.
        directory.save_identity(&new.stored)?;
        directory.remove(RESTORING)?;
        Ok(Restored {
            cluster_id: new.stored.cluster_id,
            moment,
            left_out,
            report,
            summary: Vec::new(),
            warnings: Vec::new(),
            obstacles: Vec::new(),
        })
    }
}

pub(super) fn state_options() -> storage::state::options::Options {
    storage::state::options::Options {
        open_files_max: OPEN_FILES,
        ..Default::default()
    }
}

/// What distinguishes the new cluster and its first node.
struct NewIdentity {
    cluster: Identity,
    info: NodeInfo,
    stored: StoredIdentity,
    seal: SealKey,
}

impl NewIdentity {
    fn make(view: &SharedView, cluster_id: String, zone: &str) -> Result<Self> {
        let old = cluster::identity(view)?.context("the restored state contains no cluster")?;
        let node = rebootstrap::first_node(view)?;

        let authority = Authority::generate(&cluster_id).context("generating the cluster's CA")?;
        let seal = SealKey::generate();
        let request = CertificateRequest::generate().context("generating the node's key")?;
        let certificate = authority
            .renew(&request.csr, PeerId(node.0), 0, SystemTime::now())
            .context("signing the first node's certificate")?;
        let incarnation = random::bytes::<16>();
        // Two clusters that were restored from the same backup must not take each other's positions.
        let now_s = u32::try_from(manifest::now_ms() / 1_000).unwrap_or(u32::MAX);
        let cluster = Identity {
            cluster_id: cluster_id.clone(),
            epoch: now_s.max(old.epoch.saturating_add(1)),
            // With the old key, nodes can tell an old position from a forged one.
            position_key: old.position_key,
            ca_certificate: authority.certificate(),
            sealed_ca_key: authority.seal(&seal),
        };
        let info = NodeInfo {
            incarnation,
            zone: zone.to_owned(),
        };
        let stored = StoredIdentity {
            cluster_id,
            node: node.0,
            incarnation: Base64(incarnation.to_vec()),
            zone: zone.to_owned(),
            ca_certificate: Base64(authority.certificate()),
            certificate: Base64(certificate),
            key: Base64(request.key),
            is_established: true,
            peers: Vec::new(),
            level: level::of(view)?,
            generation: 0,
        };
        Ok(Self {
            cluster,
            info,
            stored,
            seal,
        })
    }
}

/// Applies `later` entries up to `target`. Returns the first one that was left out.
pub(crate) async fn replay(
    state: Arc<dyn StateStore>,
    later: &LaterEntries,
    target: ReplayTarget,
) -> Result<Option<LeftOut>> {
    let mut replay = Replay::new(state, target)?;
    match later {
        LaterEntries::Archived(store, segments) => {
            for segment in segments {
                if replay.left_out().is_some() {
                    break;
                }
                let entries = segment.read(store).await?;
                let end = replay.index();
                // For a manifest without a digest, this is the only link to the log.
                ensure!(
                    replay.fits(&entries)?,
                    "the archived log after entry {end} belongs to another history than this backup: use --index {end}"
                );
                apply(&mut replay, entries)?;
            }
        }
        LaterEntries::OfNode(log) => {
            while replay.left_out().is_none() {
                let entries = log.read(replay.index() + 1..u64::MAX, READ_BYTES)?;
                if entries.is_empty() {
                    break;
                }
                apply(&mut replay, entries)?;
            }
        }
    }
    let end = replay.index();
    if let ReplayTarget::Index(index) = target {
        ensure!(
            end >= index,
            "the log ends with entry {end}, so entry {index} cannot be restored: specify that entry, or use --latest"
        );
    }
    Ok(replay.left_out())
}

/// A fault here is no fault of a running replica, so its words are omitted.
fn apply(replay: &mut Replay, entries: Vec<(u64, bytes::Bytes)>) -> Result<()> {
    let applied = block_in_place(|| replay.apply(entries));
    applied.map_err(|Fault(reason)| anyhow::anyhow!("applying the log: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_start_that_failed_left_no_data() {
        let dir = tempfile::tempdir().unwrap();
        for name in NO_DATA {
            std::fs::write(dir.path().join(name), "").unwrap();
        }
        NewDirectory::check(dir.path()).unwrap();
        std::fs::write(dir.path().join("joining.json"), "").unwrap();
        let error = NewDirectory::check(dir.path()).unwrap_err().to_string();
        assert!(error.contains("is not empty"), "{error}");
    }
}
