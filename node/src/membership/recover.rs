//! `yin recover`: continues a cluster from one node when most voters are lost for good.
use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::MetadataExt as _;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use futures_util::future::join_all;
use model::cluster::RetireNode;
use model::command::{Operation, RequestId};
use model::id::NodeId;
use raft::interface::Proposal;
use raft::quorum_recovery::{self, LogExtent, QuorumRecovery, become_only_voter, voters};
use raft::replica::Replica;
use storage::state::StateStore;
use transport::endpoint::{Endpoint, Options};
use transport::network::Network as _;

use crate::backup::safety;
use crate::config::cli::RecoverArgs;
use crate::config::settings::Config;
use crate::data::directory::{DataDirectory, StoredIdentity};
use crate::data::log_and_state::{self, LogAndState, OpenResult};
use crate::random;
use crate::serve::open_files::OpenFiles;

const WITHIN: Duration = Duration::from_secs(30);

/// Says what the stopped node of a data directory has, and makes it the only voter of its cluster.
///
/// # Errors
/// When the node is running, never voted, or lacks entries that a living node has, or when a majority of the
/// voters answers.
pub(crate) async fn run(flags: &RecoverArgs) -> Result<()> {
    let shown = flags.data.display();
    let owner = std::fs::metadata(&flags.data)
        .with_context(|| format!("looking at the data directory {shown}"))?
        .uid();
    if rustix::process::geteuid().as_raw() != owner {
        bail!(
            "{shown} belongs to the user with id {owner}, who could not read what this command writes: run \
             it as that user (`sudo -u '#{owner}' yin recover --data {shown}`)"
        );
    }
    let directory = DataDirectory::lock(&flags.data)?;
    let mut identity = match directory.identity()? {
        Some(identity) if identity.is_established => identity,
        _ => bail!("{shown} holds no node that ever ran: name the data directory of one that did"),
    };
    if directory.seal_key()?.is_none() {
        bail!(
            "node {} never voted, so it lacks the key with which new nodes are let in: choose a node that \
             did, or copy seal.json from the data directory of one into {shown}",
            identity.node
        );
    }
    let config = Config::default();
    let stores = match log_and_state::open(&config, OpenFiles::claim(0), &directory, &mut identity)?
    {
        OpenResult::Ready(stores) => stores,
        OpenResult::Damaged(what) => {
            bail!("the data in {shown} is damaged ({what}): choose another node")
        }
    };
    let me = NodeId(identity.node);
    let own = quorum_recovery::extent(&*stores.log, &*stores.state)?;
    let loss = describe_loss(&own);
    eprintln!(
        "node {me} has all up to log entry {}, which is of term {}. {loss}",
        own.last_index, own.term
    );
    let mut others = refuse_without_need(&identity, &stores, &own).await?;
    if flags.dry_run {
        println!(
            "Nothing was changed. If other nodes are left that do not run, ask them in the same way: recover from \
             the one with the latest term, and among equal ones from the one with the last entry."
        );
        return Ok(());
    }
    others.remove(&me);
    // Stored first. If this command is killed before its end, the next start deletes the note.
    directory.save_former_voters(&others.iter().map(|node| node.0).collect::<Vec<_>>())?;
    let QuorumRecovery { former, last_index } = become_only_voter(me, &*stores.log, stores.state)
        .await
        .context("making this node the only voter")?;
    let former: Vec<String> = former.iter().map(NodeId::to_string).collect();
    println!(
        "node {} is the only voter now, with all up to entry {last_index}. {loss}\n\
         Start it: yin serve --data {shown}\nThen make a backup: yin backup --data {shown}\n\
         Never start node {} again with the old data: empty the data directory, and join as a new node.",
        identity.node,
        former.join(", ")
    );
    Ok(())
}

/// Says from which entry on writes may be missing. The last entry does not tell: the lost nodes may have agreed
/// on others in the place of the latest ones.
fn describe_loss(own: &LogExtent) -> String {
    format!(
        "Writes may be missing from entry {} on: those that only other nodes had",
        own.committed_index + 1
    )
}

/// Returns the voters. Fails while a majority of them answers: it could elect a leader, and the cluster would
/// split in two. Fails also if a living node has more than this one.
async fn refuse_without_need(
    identity: &StoredIdentity,
    stores: &LogAndState,
    own: &LogExtent,
) -> Result<BTreeSet<NodeId>> {
    let state: Arc<dyn StateStore> = stores.state.clone();
    let voters = voters(&*stores.log, &state).context("reading who votes")?;
    let peers = identity.other_nodes();
    let others = peers
        .iter()
        .filter(|(peer, _)| voters.contains(&NodeId(peer.0)));
    let endpoint = Endpoint::bind(Options {
        listen: SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)),
        advertise: Some(SocketAddr::from((Ipv4Addr::LOCALHOST, 1))),
        identity: identity.for_transport(),
        admission: None,
    })?;
    let asked = others.map(async |(peer, address)| {
        let found = endpoint.who_is_at(*address).await;
        if found.as_ref() != Ok(peer) {
            return None;
        }
        endpoint.set_address(*peer, *address);
        // A node with an older build lives, too, but does not tell how much it has.
        let report = safety::ask(&*endpoint, *peer).await.ok();
        Some((*peer, report.map(|report| report.extent)))
    });
    let answers: Vec<_> = join_all(asked).await.into_iter().flatten().collect();
    endpoint.close().await;
    let alive = 1 + answers.len();
    if 2 * alive > voters.len() {
        bail!(
            "{alive} of {} voters live, this one counted, so nothing is lost: start this node again with \
             `yin serve`, and `yin retire` those that are gone",
            voters.len()
        );
    }
    let has_more = |its: &LogExtent| (its.term, its.last_index) > (own.term, own.last_index);
    for (peer, its) in answers {
        if let Some(its) = its.filter(has_more) {
            bail!(
                "node {peer} lives and has more: all up to entry {} of term {}. Stop that one, and recover from \
                 its data",
                its.last_index,
                its.term
            );
        }
    }
    Ok(voters)
}

/// Retires the former voters at the first start after `yin recover`. If one of them returns with its old
/// data, it learns this and ends.
///
/// # Errors
/// When the log does not accept it.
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
    let known = tokio::time::timeout(WITHIN, known).await;
    let voters = known.context("waiting to know who votes")??.voters.clone();
    if voters != [me] {
        tracing::warn!(
            ?voters,
            "`yin recover` was not finished here: it is forgotten"
        );
        return directory.remove("former.json");
    }
    for node in former {
        let proposal = Proposal {
            request: RequestId(random::bytes()),
            issued: None,
            actor: None,
            operation: Operation::RetireNode(RetireNode { node: NodeId(node) }),
        };
        let written = replica.write(proposal, WITHIN).await;
        written.with_context(|| format!("retiring the former voter {node}"))?;
        tracing::warn!(target: "audit", peer = node, "a node was retired: `yin recover` went on without it");
    }
    directory.remove("former.json")
}
