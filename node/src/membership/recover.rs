//! Quorum recovery, for `yin recover`: continues a cluster from one node when most voters are permanently lost.
//!
//! The node first copies the log entries that it lacks from the backup and from running nodes. It then becomes the
//! only voter, and starts a new timeline.
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use model::cluster::timeline::{self, Cause, StartTimeline};
use model::cluster::{RetireNode, backup, secrets};
use model::engine::command::{Operation, RequestId};
use model::engine::level;
use model::id::NodeId;
use raft::quorum_recovery::{self, LogExtent, Members, QuorumRecovery};
use raft::rebootstrap::ReplayTarget;
use raft::replica::Replica;
use storage::log::LogStore as _;
use storage::state::StateStore;
use transport::endpoint::Endpoint;
use transport::network::{Network as _, PeerId};
use yin_backup::catalog::{Catalog, Moment};
use yin_backup::latest::LOST_REVOCATIONS;
use yin_backup::store::BackupAccess;
use yin_backup::{archive, ownership, peer, plan};
use yin_data::backup_location::BackupLocation;
use yin_data::directory::{DataDirectory, StoredIdentity};
use yin_data::log_and_state::{LogAndState, OpenResult};
use yin_data::open_files::OpenFiles;
use yin_data::{log_and_state, random};

use crate::config::host_port::HostPort;
use crate::config::settings::Config;
use crate::membership::certificates;
use crate::membership::survey::Survey;

const TIMEOUT: Duration = Duration::from_secs(30);

/// The options of `yin recover`.
pub(crate) struct RecoverOptions {
    /// The data directory of the stopped node.
    pub(crate) data: PathBuf,
    pub(crate) dry_run: bool,
    /// The backup location. `None`: the one that the node's state names.
    pub(crate) from: Option<String>,
    /// Cluster addresses of running nodes that this node does not know.
    pub(crate) peers: Vec<HostPort>,
    /// Nodes to which this machine cannot send, and without which the operator wants to continue.
    pub(crate) without: BTreeSet<NodeId>,
    /// Continue even if more recent writes exist that cannot be fetched.
    pub(crate) force: bool,
    pub(crate) access: BackupAccess,
}

/// The stopped node that continues the cluster.
struct Survivor<'a> {
    options: &'a RecoverOptions,
    me: NodeId,
    identity: StoredIdentity,
    stores: LogAndState,
    state: Arc<dyn StateStore>,
    /// Entries up to this one are known to be committed.
    committed: u64,
    survey: Survey,
}

/// Makes the stopped node of a data directory the only voter of its cluster, with the most recent data that can
/// be reached.
///
/// # Errors
/// When the node is running or never voted, a majority of the voters responds, this machine cannot send to a member,
/// or more recent data exists but cannot be fetched.
pub(crate) async fn run(options: &RecoverOptions) -> Result<()> {
    let (directory, identity, stores) = open(options)?;
    let endpoint = Endpoint::for_requests(identity.for_transport())
        .context("opening a socket to look for running nodes")?;
    // Retired voters count too: their retirement may not be complete.
    let mut access = certificates::access(&stores.state.read()?.view, &BTreeMap::new())?;
    access.barred.clear();
    endpoint.set_access(access);
    let survivor = Survivor {
        options,
        me: NodeId(identity.node),
        identity,
        committed: 0,
        state: stores.state.clone(),
        stores: stores.clone(),
        survey: Survey::default(),
    };
    let recovered = survivor.recover(&directory, &endpoint).await;
    endpoint.close().await;
    stores.close().await;
    recovered
}

fn open(options: &RecoverOptions) -> Result<(DataDirectory, StoredIdentity, LogAndState)> {
    let shown = options.data.display();
    std::fs::metadata(&options.data)
        .with_context(|| format!("accessing the data directory {shown}"))?;
    let directory = DataDirectory::lock(&options.data)?;
    let mut identity = match directory.identity()? {
        Some(identity) if identity.is_established => identity,
        _ => bail!(
            "{shown} contains no node that has ever run: specify the data directory of one that has"
        ),
    };
    if directory.seal_keys()?.is_empty() {
        bail!(
            "node {} was never a voter, so it lacks the key that admits new nodes. Keep it running and recover on \
             a former voter, which fetches its entries; or copy seal.json from the data directory of a voter \
             into {shown}. If no voter is left, use `yin restore --from {shown}`",
            identity.node
        );
    }
    let config = Config::default();
    match log_and_state::open(
        &config.storage,
        OpenFiles::claim(0),
        &directory,
        &mut identity,
    )? {
        OpenResult::Ready(stores) => Ok((directory, identity, stores)),
        OpenResult::Corrupt(what) => {
            let advice = identity.corruption_advice(&options.data, "choose another node");
            bail!("the data in {shown} is corrupt ({what}): {advice}")
        }
    }
}

impl Survivor<'_> {
    async fn recover(mut self, directory: &DataDirectory, endpoint: &Endpoint) -> Result<()> {
        let me = self.me;
        let own = self.extent()?;
        self.committed = own.committed_index;
        eprintln!(
            "the log of node {me} ends at entry {}, term {}",
            own.last_index, own.term
        );
        let voters = self.find_running_nodes(endpoint).await?.voters;
        ensure!(
            directory.former_voters()?.is_none() || voters != BTreeSet::from([me]),
            "this node was already recovered, so it cannot fetch entries any more: start it. If another node has \
             more recent data, do not start this one; stop that node and recover from its data instead"
        );
        if !self.options.dry_run {
            quorum_recovery::prepare(&*self.stores.log, &self.state).await?;
        }
        let location = self.location()?;
        let timeline = self.consult_backup(location.as_ref()).await?;
        // The fetched entries may name further nodes.
        self.find_running_nodes(endpoint).await?;
        self.consult_running_nodes(endpoint).await?;
        let members = self.find_running_nodes(endpoint).await?;
        self.check_seal_key(directory)?;
        let is_silent =
            |node: &&NodeId| **node != me && !self.survey.running.contains_key(&PeerId(node.0));
        let silent = list(members.addresses.keys().filter(is_silent));
        // The last index is no guarantee: the lost nodes may have committed other entries in place of the latest
        // ones.
        let loss = format!(
            "Writes may be missing from entry {} on: those that only unreachable nodes had ({silent}). {LOST_REVOCATIONS}.",
            self.committed + 1
        );
        eprintln!("{loss}");
        if self.options.dry_run {
            println!(
                "Nothing was changed. Start any other node that still has its data, so that its entries \
                 can be fetched."
            );
            return Ok(());
        }
        // Stored first. If this command is killed before its end, the next start deletes the note.
        let others = members.voters.iter().filter(|node| **node != me);
        directory.save_former_voters(&others.map(|node| node.0).collect::<Vec<_>>())?;
        let operations = self.first_operations(timeline)?;
        let recovering =
            quorum_recovery::become_only_voter(me, &*self.stores.log, self.state, operations);
        let QuorumRecovery { former, last_index } = recovering
            .await
            .context("making this node the only voter")?;
        let shown = self.options.data.display();
        println!(
            "node {me} is now the only voter, with the log up to entry {last_index}. {loss}\n\
             Start it: yin serve --data {shown}\n\
             It creates a backup when it starts, if backup.to is set. Otherwise run `yin backup`.\n\
             Never start a former voter ({}) with its old data: empty its data directory, and join as a new node.",
            list(former.iter())
        );
        Ok(())
    }

    /// Returns the commands that precede all writes after the recovery.
    fn first_operations(&self, timeline: StartTimeline) -> Result<Vec<(RequestId, Operation)>> {
        let is_old = level::of(&self.state.read()?.view)? < level::PREVIOUS;
        let raise = is_old.then(|| level::raise(level::PREVIOUS));
        let operations = raise
            .into_iter()
            .chain([Operation::StartTimeline(timeline)]);
        Ok(Vec::from_iter(
            operations.map(|it| (RequestId(random::bytes()), it)),
        ))
    }

    /// Fails if this node has missed the latest key rotation in its log: it could never again sign a certificate.
    fn check_seal_key(&self, directory: &DataDirectory) -> Result<()> {
        let view = self.state.read()?.view;
        let mut identity = model::cluster::identity(&view)?;
        let mut completed = secrets::rotation(&view)?.completed;
        quorum_recovery::unapplied_operations(&*self.stores.log, &self.state, |operation| match (
            operation,
            &mut identity,
        ) {
            (Operation::Bootstrap(it), None) => identity = Some(it.identity),
            (Operation::RotateKeys(it), Some(identity)) if it.rotation > completed => {
                completed = it.rotation;
                identity.sealed_ca_key = it.sealed_ca_key;
            }
            _ => {}
        })?;
        ensure!(
            directory
                .unseal_identity(&identity.context("this node has no data")?)?
                .is_some(),
            "node {} has missed a key rotation, so it lacks the key that admits new nodes. Copy seal.json from the \
             data directory of another voter, or use `yin restore --from {}`, which creates new keys",
            self.me,
            self.options.data.display()
        );
        Ok(())
    }

    fn extent(&self) -> Result<LogExtent> {
        Ok(quorum_recovery::extent(&*self.stores.log, &*self.state)?)
    }

    /// Asks the members that were not asked yet. Fails if a majority of the voters responds: it could elect a
    /// leader, and the cluster would split in two. Fails too if a member could not be asked.
    async fn find_running_nodes(&mut self, endpoint: &Endpoint) -> Result<Members> {
        let members = quorum_recovery::members(&*self.stores.log, &self.state)
            .context("reading the members")?;
        let stored = self.identity.other_nodes().into_iter();
        let stored = stored.map(|(peer, address)| (NodeId(peer.0), address));
        let mut others = Vec::from_iter(members.addresses.clone().into_iter().chain(stored));
        others.retain(|(node, _)| *node != self.me);
        let peers = &self.options.peers;
        self.survey.ask(endpoint, &others, peers).await;
        let is_alive =
            |node: &&NodeId| **node == self.me || self.survey.running.contains_key(&PeerId(node.0));
        let alive = members.voters.iter().filter(is_alive).count();
        let voters = members.voters.len();
        // The only voter may be an old copy, for which the backup has more.
        ensure!(
            2 * alive <= voters || members.voters == BTreeSet::from([self.me]),
            "{alive} of {voters} voters are alive, including this one, so the quorum is intact: restart this node \
             with `yin serve`, and `yin retire` the lost nodes"
        );
        self.survey
            .check_complete(&others, peers, &self.options.without)?;
        Ok(members)
    }

    /// Returns `--from`, or `backup.to`, or the location of the latest backup.
    fn location(&self) -> Result<Option<BackupLocation>> {
        let view = self.state.read()?.view;
        let location = self.options.from.clone().or(backup::location(&view)?);
        location
            .as_deref()
            .map(BackupLocation::from_argument)
            .transpose()
    }

    /// Fetches the archived entries that this node lacks. Returns the timeline to start.
    async fn consult_backup(&mut self, location: Option<&BackupLocation>) -> Result<StartTimeline> {
        let view = self.state.read()?.view;
        let mut number = timeline::current(&view)?.id.number;
        let mut shared_index = self.committed;
        let mut last_index = u64::MAX;
        if let Some(location) = location {
            let fetched = self.fetch_archived(location, &mut number).await;
            if let Err(error) = fetched {
                self.lose(&format!("the backup in {location}"), &error, "If that is the more recent data, use `yin restore`. For credentials and keys, pass --config")?;
                shared_index = shared_index.min(ownership::verified_index(&view, location)?);
            } else {
                shared_index = self.committed;
                last_index = self.committed;
            }
        } else {
            eprintln!(
                "this node knows no backup location. If one was set later, specify it with --from"
            );
        }
        // Running nodes may still archive what they have.
        let running = self
            .survey
            .running
            .values()
            .flatten()
            .map(|extent| extent.last_index);
        Ok(StartTimeline {
            id: ownership::timeline_after(number),
            cause: Cause::Recover,
            shared_index,
            supersedes: (number, running.fold(last_index, u64::max)),
        })
    }

    /// Raises `number` to the latest timeline in the location.
    async fn fetch_archived(&mut self, location: &BackupLocation, number: &mut u32) -> Result<()> {
        let cluster_id = &self.identity.cluster_id;
        let store = self.options.access.open(location)?.folder(cluster_id);
        let catalog = Catalog::load(&store).await?;
        let Some((latest, _)) = catalog.end() else {
            eprintln!(
                "warning: {location} has no backup of this cluster. If another machine has it, specify it with --from"
            );
            return Ok(());
        };
        *number = latest.number.max(*number);
        catalog.check_key(&store).await?;
        let history = catalog.history(cluster_id, &catalog.timeline(&store, latest).await?);
        eprintln!(
            "the backup in {location} ends at log entry {}",
            history.last_index()
        );
        ensure!(
            !catalog.conflicts.contains(&latest),
            "two clusters with this id have used the location, so it may hold the history of a copy"
        );
        let index = self.committed.min(history.last_index());
        let own = self.stores.log.read(index..index + 1, 1)?.pop();
        let digest = own.map(|(_, entry)| archive::digest(&entry));
        if let (Some(own), Some(stored)) = (digest, history.digest_at(&store, index).await?) {
            ensure!(
                own == stored,
                "its entry {index} belongs to another history"
            );
        }
        let start = Moment {
            index,
            written_ms: 0,
        };
        let chain = plan::follow(&store, &history, start, digest, ReplayTarget::End).await?;
        if let Some(shortfall) = chain.shortfall {
            bail!("it does not continue this node's log: {shortfall}");
        }
        for segment in chain.segments.iter().filter(|_| !self.options.dry_run) {
            let entries = segment.read(&store).await?;
            quorum_recovery::adopt(self.me, &*self.stores.log, self.committed, entries).await?;
        }
        self.committed = self.committed.max(chain.end.index);
        Ok(())
    }

    /// Fetches the entries of the running node with the most recent log, if that is more recent than this one.
    async fn consult_running_nodes(&mut self, endpoint: &Endpoint) -> Result<()> {
        for (node, extent) in &self.survey.running {
            match extent {
                Some(its) => eprintln!(
                    "node {node} is running, and its log ends at entry {}, term {}",
                    its.last_index, its.term
                ),
                None => self.lose(
                    &format!("node {node}"),
                    &anyhow::anyhow!("it did not report the extent of its log"),
                    "Wait until it has started",
                )?,
            }
        }
        let own = self.extent()?;
        let extents = self
            .survey
            .running
            .iter()
            .filter_map(|(node, extent)| Some(((*extent)?, *node)));
        let best = extents
            .max()
            .filter(|(its, _)| (its.term, its.last_index) > (own.term, own.last_index));
        let Some((its, node)) = best else {
            return Ok(());
        };
        match self.fetch_entries(endpoint, node, its.last_index).await {
            Ok(()) => self.committed = self.committed.max(its.committed_index),
            Err(error) => self.lose(&format!("node {node}"), &error, "Stop that node and recover from its data instead; if it was never a voter, first copy seal.json \
                 from this data directory to that one")?,
        }
        Ok(())
    }

    async fn fetch_entries(&self, endpoint: &Endpoint, node: PeerId, last: u64) -> Result<()> {
        let mut next = self.committed + 1;
        while next <= last {
            let entries = peer::entries(endpoint, node, next).await?;
            let (end, _) = entries
                .last()
                .with_context(|| format!("its log no longer has entry {next}"))?;
            next = end + 1;
            if !self.options.dry_run {
                quorum_recovery::adopt(self.me, &*self.stores.log, self.committed, entries).await?;
            }
        }
        Ok(())
    }

    /// Fails because `source` could not be used, unless the operator accepts the loss.
    fn lose(&self, source: &str, error: &anyhow::Error, advice: &str) -> Result<()> {
        ensure!(
            self.options.force,
            "{source} may have writes that this node lacks, and they cannot be fetched: {error:#}. {advice}. To \
             continue without those writes, add --force"
        );
        eprintln!("warning: continuing without {source}: {error:#}");
        Ok(())
    }
}

fn list<'a>(nodes: impl Iterator<Item = &'a NodeId>) -> String {
    let nodes: Vec<String> = nodes.map(|node| format!("node {node}")).collect();
    if nodes.is_empty() {
        "none".to_owned()
    } else {
        nodes.join(", ")
    }
}

/// Retires the former voters at the first start after `yin recover`. If one of them returns with its old data, it
/// learns this and exits.
pub(crate) async fn retire_former(
    directory: &DataDirectory,
    replica: &Replica,
    me: NodeId,
) -> Result<()> {
    let Some(former) = directory.former_voters()? else {
        return Ok(());
    };
    let mut status = replica.watch();
    // Right after a start the voters are still unknown.
    let known = status.wait_for(|status| !status.voters.is_empty());
    let known = tokio::time::timeout(TIMEOUT, known).await;
    let voters = known
        .context("waiting for the list of voters")??
        .voters
        .clone();
    if voters != [me] {
        tracing::warn!(?voters, "ignoring an unfinished `yin recover`");
        return directory.remove("former.json");
    }
    for node in former {
        let operation = Operation::RetireNode(RetireNode { node: NodeId(node) });
        let written = replica.propose(operation, TIMEOUT).await;
        written.with_context(|| format!("retiring the former voter {node}"))?;
        tracing::warn!(target: "audit", peer = node, "a node was retired: `yin recover` continued without it");
    }
    directory.remove("former.json")
}
