//! Carries chitchat's messages over the cluster network, and drops messages with a forged sender.
//!
//! chitchat does not authenticate senders, but the network identifies them by certificate. A message is
//! accepted only if it carries its sender's own id.
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use async_trait::async_trait;
use chitchat::transport::{Socket, Transport};
use chitchat::{ChitchatId, ChitchatMessage, Deserializable as _, Serializable as _};
use tokio::sync::{Mutex, OwnedMutexGuard, mpsc, watch};
use tokio::time::Instant;
use transport::network::{Network, PeerId, PeerMessage};

use crate::members::{MemberList, slowdown};

/// chitchat's header: magic number (2), version (1), kind (1).
const HEADER_BYTES: usize = 4;
/// Kinds of messages that begin with a digest: a list of all nodes that the sender knows.
const SYN: u8 = 0;
const SYN_ACK: u8 = 1;
/// Three numbers follow each node in a digest.
const DIGEST_NUMBERS: usize = 3;

/// chitchat's transport. It can be opened again after its socket was dropped.
pub(crate) struct ChitchatTransport {
    network: Arc<dyn Network>,
    inbox: Arc<Mutex<mpsc::Receiver<PeerMessage>>>,
    interval: Duration,
    members: watch::Receiver<Arc<MemberList>>,
}

impl ChitchatTransport {
    pub(crate) fn new(
        network: Arc<dyn Network>,
        inbox: mpsc::Receiver<PeerMessage>,
        interval: Duration,
        members: watch::Receiver<Arc<MemberList>>,
    ) -> ChitchatTransport {
        ChitchatTransport {
            network,
            inbox: Arc::new(Mutex::new(inbox)),
            interval,
            members,
        }
    }

    /// Returns `true` when no more messages can arrive.
    pub(crate) fn is_closed(&self) -> bool {
        let inbox = self.inbox.try_lock();
        inbox.is_ok_and(|inbox| inbox.is_closed())
    }
}

#[async_trait]
impl Transport for ChitchatTransport {
    async fn open(&self, _listen: SocketAddr) -> anyhow::Result<Box<dyn Socket>> {
        let inbox = self.inbox.clone().lock_owned().await;
        Ok(Box::new(ChitchatSocket {
            network: self.network.clone(),
            inbox,
            interval: self.interval,
            members: self.members.clone(),
            round_began: Instant::now(),
        }))
    }
}

struct ChitchatSocket {
    network: Arc<dyn Network>,
    inbox: OwnedMutexGuard<mpsc::Receiver<PeerMessage>>,
    interval: Duration,
    members: watch::Receiver<Arc<MemberList>>,
    /// When the last round that was not skipped began.
    round_began: Instant,
}

impl ChitchatSocket {
    /// Returns whether to skip the current round. chitchat's own interval cannot change while it runs.
    fn skips_round(&mut self) -> bool {
        let elapsed = self.round_began.elapsed();
        let half = self.interval / 2;
        if elapsed + half >= self.interval * slowdown(self.members.borrow().len()) {
            self.round_began = Instant::now();
            return false;
        }
        elapsed > half
    }
}

#[async_trait]
impl Socket for ChitchatSocket {
    /// Never waits; the network drops what it cannot send.
    async fn send(&mut self, to: SocketAddr, message: ChitchatMessage) -> anyhow::Result<()> {
        // This node may be in the list of seeds, or have lived at this address under an earlier id.
        if to == self.network.local_addr() {
            return Ok(());
        }
        if matches!(message, ChitchatMessage::Syn { .. }) && self.skips_round() {
            return Ok(());
        }
        let body = message.serialize_to_vec();
        self.network.message(to, body.into());
        Ok(())
    }

    /// Cancel-safe: it only waits for a message.
    async fn recv(&mut self) -> anyhow::Result<(SocketAddr, ChitchatMessage)> {
        loop {
            let message = self.inbox.recv().await.context("the network is closed")?;
            match open(&message) {
                Ok(inside) => return Ok((message.address, inside)),
                Err(error) => {
                    tracing::warn!(from = %message.from, address = %message.address, %error, "gossip ignored");
                }
            }
        }
    }
}

fn open(message: &PeerMessage) -> anyhow::Result<ChitchatMessage> {
    check(message)?;
    ChitchatMessage::deserialize(&mut &message.body[..])
}

/// Checks that the sender's own id is in its digest. Other ids may have the same address: a node
/// that lost its data comes back there under a new id.
fn check(message: &PeerMessage) -> anyhow::Result<()> {
    let Some((header, mut digest)) = message.body.split_at_checked(HEADER_BYTES) else {
        bail!("too short");
    };
    if !matches!(header[3], SYN | SYN_ACK) {
        return Ok(());
    }
    let mut is_own = false;
    for _ in 0..u16::deserialize(&mut digest)? {
        let id = ChitchatId::deserialize(&mut digest)?;
        for _ in 0..DIGEST_NUMBERS {
            u64::deserialize(&mut digest)?;
        }
        let peer = peer(&id).with_context(|| format!("{:?} is not a node id", id.node_id))?;
        is_own |= peer == message.from;
    }
    if !is_own {
        bail!("node {} sent gossip under another node's id", message.from);
    }
    Ok(())
}

/// Returns the node for a chitchat id.
pub(crate) fn peer(id: &ChitchatId) -> Option<PeerId> {
    let peer = PeerId(id.node_id.parse().ok()?);
    // `007` would parse as 7, too. Each node has only one valid name.
    (peer.to_string() == *id.node_id).then_some(peer)
}
