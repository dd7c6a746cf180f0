//! Rebuilds a state from one base and the salvaged log.
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use model::cluster;
use model::cluster::timeline;
use model::engine::level;
use model::id::NodeId;
use model::legacy::migrations::recount_upgraded;
use model::verify::Report;
use raft::rebootstrap::{self, Replay, ReplayTarget};
use storage::directory_owner::DirectoryOwner;
use storage::log::salvage::SalvagedLog;
use storage::state::rocks::RocksState;
use storage::state::{SharedView, StateStore, salvage};
use yin_data::directory::{DataDirectory, array};

use crate::new_cluster::{LaterEntries, NewDirectory, Replayed, state_options};
use crate::plan::Plan;
use crate::throttle::Throttle;
use crate::{new_cluster, restore};

/// The number of log entries in one commit.
const APPLIED_AT_ONCE: usize = 1_000;
const MIXED: &str =
    "the log and the state belong to different sites: move the wrong one out of the data directory";

#[derive(Clone, Copy)]
pub(super) enum Base<'a> {
    State,
    /// The latest one that is intact.
    Snapshot,
    /// Useful while the log still has its first entry.
    Empty,
    Backup(&'a Plan),
}

/// A rebuilt state that has passed a recount.
pub(super) struct Candidate {
    pub(super) base: &'static str,
    pub(super) cluster_id: String,
    pub(super) replayed: Replayed,
    pub(super) directory: NewDirectory,
    /// The timeline's number and the log index. A greater one is more recent.
    pub(super) position: (u32, u64),
    /// Whether it includes the last salvaged entry.
    pub(super) has_whole_log: bool,
    pub(super) member_count: usize,
    pub(super) report: Report,
    /// Why a node would not have started with the original state.
    pub(super) corruption: Option<String>,
}

impl Base<'_> {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::State => "state",
            Self::Snapshot => "snapshot",
            Self::Empty => "beginning",
            Self::Backup(_) => "backup",
        }
    }

    /// Creates a working copy in `to`, owned by `owner`. Also returns what is wrong with the original.
    async fn copy(
        self,
        from: &Path,
        to: &Path,
        owner: &DirectoryOwner,
    ) -> Result<(Arc<dyn StateStore>, Option<String>)> {
        let options = state_options();
        let state: Arc<dyn StateStore> = match self {
            Self::State => {
                let corruption = salvage::copy_database(from, to, owner, &options)?;
                return Ok((Arc::new(RocksState::open(to, owner, options)?), corruption));
            }
            Self::Snapshot => {
                salvage::copy_snapshots(from, to)?;
                let state = RocksState::create(to, owner, options)?;
                let snapshots = state.snapshots()?;
                let installed = snapshots
                    .iter()
                    .rev()
                    .any(|it| state.install_snapshot(&it.id).is_ok());
                ensure!(installed, "no snapshot is intact");
                // They describe the old node.
                snapshots
                    .iter()
                    .try_for_each(|it| state.drop_snapshot(&it.id))?;
                Arc::new(state)
            }
            Self::Empty => Arc::new(RocksState::create(to, owner, options)?),
            Self::Backup(Plan {
                store,
                manifest,
                chain,
                ..
            }) => {
                for file in &manifest.files {
                    restore::copy(store, file, to, &Throttle::unlimited()).await?;
                }
                let former = DirectoryOwner {
                    cluster_id: manifest.cluster_id.clone(),
                    node: manifest.node,
                    incarnation: array(&manifest.incarnation)?,
                };
                RocksState::hand_over(to, &former, owner, &options)?;
                let state = Arc::new(RocksState::open(to, owner, options)?);
                let archived = LaterEntries::Archived(store.clone(), chain.segments.clone());
                new_cluster::replay(
                    state.clone(),
                    &archived,
                    ReplayTarget::Index(chain.end.index),
                )
                .await?;
                state
            }
        };
        Ok((state, None))
    }
}

impl Candidate {
    /// Builds it in the new directory `path`, from the files of `node`.
    pub(super) async fn build(
        base: Base<'_>,
        node: &DataDirectory,
        path: &Path,
        log: &SalvagedLog,
    ) -> Result<Self> {
        let directory = NewDirectory::begin(path)?;
        // The real owner may be unknown, and the result gets a new one anyway.
        let owner = DirectoryOwner {
            cluster_id: String::new(),
            node: 0,
            incarnation: yin_data::random::bytes(),
        };
        let (state, corruption) = base
            .copy(&node.state(), &directory.0.state(), &owner)
            .await?;
        let view = state.read()?.view;
        level::check(level::of(&view)?)?;
        // The log of a repaired or restored node does not continue a state from before that.
        let is_same_history = match cluster::identity(&view)?.zip(log.owner.as_ref()) {
            Some((cluster, owner)) => {
                ensure!(
                    cluster.cluster_id == owner.cluster_id || matches!(base, Base::Backup(_)),
                    MIXED
                );
                is_member(&view, owner)?
            }
            None => true,
        };
        let mut replay = Replay::new(state.clone(), ReplayTarget::End)?;
        let next = (replay.index() + 1..)
            .map_while(|index| Some((index, log.entries.get(&index)?.clone())));
        for entries in Vec::from_iter(next.take_while(|_| is_same_history)).chunks(APPLIED_AT_ONCE)
        {
            replay.apply(entries.to_vec())?;
        }
        let index = replay.index();
        let cluster = cluster::identity(&state.read()?.view)?.context("it is empty")?;
        let replayed = Replayed::new(state, owner, None)?;
        let rebuilt = replayed.state.read()?;
        // This reads every key, and so verifies every checksum.
        let report = recount_upgraded(&rebuilt.view)?;
        ensure!(
            report.difference_count == 0,
            "{} of its counters are wrong",
            report.difference_count
        );
        Ok(Self {
            base: base.name(),
            cluster_id: cluster.cluster_id,
            position: (timeline::current(&rebuilt.view)?.id.number, index),
            has_whole_log: is_same_history
                && log
                    .entries
                    .keys()
                    .next_back()
                    .is_none_or(|last| *last <= index),
            member_count: rebootstrap::member_count(&rebuilt.marker)?,
            replayed,
            directory,
            report,
            corruption,
        })
    }
}

/// Returns whether `owner` is a current node of the cluster in `view`.
pub(super) fn is_member(view: &SharedView, owner: &DirectoryOwner) -> Result<bool> {
    let node = cluster::nodes(view)?.remove(&NodeId(owner.node));
    Ok(node.is_some_and(|it| it.info.incarnation == owner.incarnation && !it.is_retired))
}

/// Returns whether a base may be intact despite `error`. RocksDB reports such causes only as text.
pub(super) fn is_environmental(error: &anyhow::Error) -> bool {
    let text = format!("{error:#}");
    let causes = [
        "No space left",
        "quota exceeded",
        "Permission denied",
        "Too many open files",
        "Read-only",
        "newer build",
        "start the version",
        MIXED,
    ];
    causes.iter().any(|cause| text.contains(cause))
}
