//! [`Gossip`]: the handle for publishing this node's report, watching members and stopping gossip.
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use transport::network::Network;

use crate::chitchat_transport::ChitchatTransport;
use crate::members::{MemberList, NodeReport};
use crate::task::GossipTask;

/// Maximum number of addresses that gossip tries, given and learned ones together.
const SEEDS_MAX: usize = 256;
/// Shorter rounds would keep the node busy with gossip alone.
const INTERVAL_MIN: Duration = Duration::from_millis(10);

/// Settings of gossip.
#[derive(Clone, Debug)]
pub struct Options {
    /// Messages of other clusters are ignored.
    pub cluster_id: String,
    /// The interval between rounds: 200 to 500 ms within a region, 1 s between continents. Large clusters skip rounds.
    pub interval: Duration,
    /// How long a dead node is remembered.
    pub dead_grace: Duration,
    /// Cluster endpoints to contact first. This node's own address may be among them.
    pub seeds: Vec<SocketAddr>,
    /// Must grow with every start of this node, e.g. the time in ms.
    pub generation: u64,
    /// Bounds the list of known nodes, which every exchange carries. Above it, gossip restarts with an empty list.
    pub digest_bytes_max: usize,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            cluster_id: String::new(),
            interval: Duration::from_millis(500),
            dead_grace: Duration::from_secs(15 * 60),
            seeds: Vec::new(),
            generation: 0,
            digest_bytes_max: 65_000,
        }
    }
}

/// Why gossip cannot start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the network's message queue already has a consumer; gossip must be the only one")]
    MessagesTaken,
    #[error("gossip cannot start: {0}")]
    Chitchat(anyhow::Error),
}

/// This node's part in gossip. It is cheap to clone. It runs until [`Gossip::stop`], or until the
/// last clone is dropped.
#[derive(Clone)]
pub struct Gossip {
    inner: Arc<GossipHandle>,
}

struct GossipHandle {
    report: watch::Sender<Option<NodeReport>>,
    members: watch::Receiver<Arc<MemberList>>,
    seeds: Arc<Mutex<BTreeSet<SocketAddr>>>,
    stop: watch::Sender<bool>,
    /// Closes when the task has ended.
    ended: watch::Receiver<()>,
}

impl Gossip {
    /// Starts to gossip over `network`, with its id and address. Takes all its messages.
    pub async fn start(mut options: Options, network: Arc<dyn Network>) -> Result<Gossip, Error> {
        let inbox = network.messages().ok_or(Error::MessagesTaken)?;
        options.interval = options.interval.max(INTERVAL_MIN);
        let (report, reports) = watch::channel(None);
        let (publish, members) = watch::channel(Arc::new(MemberList::new()));
        let (stop, stopped) = watch::channel(false);
        let (ending, ended) = watch::channel(());
        let seeds = Arc::new(Mutex::new(BTreeSet::new()));
        add(&seeds, std::mem::take(&mut options.seeds));
        let transport =
            ChitchatTransport::new(network.clone(), inbox, options.interval, members.clone());
        let task = GossipTask::new(options, network, transport, seeds.clone(), publish);
        let first = task.start_chitchat().await.map_err(Error::Chitchat)?;
        tokio::spawn(async move {
            task.run(first, reports, stopped).await;
            drop(ending);
        });
        Ok(Gossip {
            inner: Arc::new(GossipHandle {
                report,
                members,
                seeds,
                stop,
                ended,
            }),
        })
    }

    /// Returns all known nodes, this one included. The list is updated every round.
    pub fn members(&self) -> watch::Receiver<Arc<MemberList>> {
        self.inner.members.clone()
    }

    /// Reports the state of this node to the others. Only changed fields are sent.
    pub fn report(&self, report: NodeReport) {
        self.inner.report.send_if_modified(|current| {
            let is_news = current.as_ref() != Some(&report);
            *current = Some(report);
            is_news
        });
    }

    /// Adds addresses at which nodes of this cluster may be.
    pub fn add_seeds(&self, seeds: Vec<SocketAddr>) {
        add(&self.inner.seeds, seeds);
    }

    /// Stops gossip. The other nodes notice it as they notice a dead node.
    pub async fn stop(&self) {
        self.inner.stop.send_replace(true);
        let mut ended = self.inner.ended.clone();
        // An error means that the sender is gone, so the task has ended.
        while ended.changed().await.is_ok() {}
    }
}

/// Adds addresses up to [`SEEDS_MAX`].
pub(crate) fn add(known: &Mutex<BTreeSet<SocketAddr>>, seeds: Vec<SocketAddr>) {
    let mut known = known.lock();
    for seed in seeds {
        if known.len() < SEEDS_MAX {
            known.insert(seed);
        } else if !known.contains(&seed) {
            tracing::warn!(%seed, limit = SEEDS_MAX, "too many seeds; ignoring this one");
        }
    }
}
