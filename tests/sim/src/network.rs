//! The simulated network between nodes. Messages arrive late, in another order, after their
//! sender's death, or never.
//!
//! It keeps QUIC's guarantees: no message is duplicated or corrupted, log requests and the parts of a
//! transfer stay in order, and a dead node has no open connections. The driver delivers packets only
//! between node steps.
mod link;
mod nat;
mod sim_transport;
mod throttle;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use transport::network::{Error, HandlerError, Network as _, PeerId, Service, TrafficClass};

pub(crate) use self::link::{Cut, Link};
pub(crate) use self::sim_transport::SimTransport;
use super::clock;
use super::invariants::Monitor;
use super::trace::{Trace, note, stamp};
use super::wire;
use harness::rng::Rng;

/// The maximum number of chunks of one transfer that wait for their receiver.
const CHUNKS_WAITING: usize = 4_096;

/// The result of a request or a transfer, for its sender.
type Outcome = Result<Result<Bytes, HandlerError>, &'static str>;

/// The content of a packet.
enum Load {
    Request {
        call: u64,
        service: Service,
        body: Bytes,
        left: Duration,
    },
    HttpResponse {
        call: u64,
        class: TrafficClass,
        outcome: Outcome,
        /// The vote that this response grants.
        vote: Option<wire::Vote>,
    },
    Head {
        call: u64,
        service: Service,
        head: Bytes,
    },
    /// `None` ends the transfer.
    Chunk {
        call: u64,
        chunk: Option<Bytes>,
    },
    Abort {
        call: u64,
    },
}

struct Packet {
    from: u64,
    to: u64,
    /// The process of the receiver that it was sent to.
    life: u64,
    load: Load,
}

/// A node that is connected.
struct Socket {
    life: u64,
    address: SocketAddr,
    handle: Handle,
    sim_transport: Arc<SimTransport>,
}

/// The network. Clones share it.
#[derive(Clone)]
pub(crate) struct Net {
    trace: Trace,
    watch: Monitor,
    inner: Arc<Mutex<Inner>>,
}

struct Inner {
    rng: Rng,
    /// The quality of all links that `links` does not name.
    usual: Link,
    links: BTreeMap<(u64, u64), Link>,
    throttles: BTreeMap<(u64, u64), throttle::Throttle>,
    nats: nat::Nats,
    sockets: BTreeMap<u64, Socket>,
    /// By arrival time, then by the order of sending.
    packets: BTreeMap<(u64, u64), Packet>,
    /// Packets that a cut holds back.
    held: Vec<Packet>,
    sent: u64,
    calls: u64,
    lives: u64,
    waiting: BTreeMap<u64, (u64, oneshot::Sender<Outcome>)>,
    /// By call: the node that sends the transfer, and the channel to its receiver.
    streams: BTreeMap<u64, (u64, mpsc::Sender<Result<Bytes, Error>>)>,
    /// By link: when the last ordered packet arrives.
    ordered: BTreeMap<(u64, u64), u64>,
}

impl Net {
    pub(crate) fn new(trace: Trace, watch: Monitor, rng: Rng, usual: Link) -> Self {
        Self {
            trace,
            watch,
            inner: Arc::new(Mutex::new(Inner {
                rng,
                usual,
                links: BTreeMap::new(),
                throttles: BTreeMap::new(),
                nats: nat::Nats::default(),
                sockets: BTreeMap::new(),
                packets: BTreeMap::new(),
                held: Vec::new(),
                sent: 0,
                calls: 0,
                lives: 0,
                waiting: BTreeMap::new(),
                streams: BTreeMap::new(),
                ordered: BTreeMap::new(),
            })),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    /// Connects a node at `address`. Its tasks run on `handle`.
    pub(crate) fn sim_transport(
        &self,
        node: u64,
        address: SocketAddr,
        handle: Handle,
    ) -> Arc<SimTransport> {
        let mut inner = self.lock();
        inner.lives += 1;
        let life = inner.lives;
        let sim_transport = Arc::new(SimTransport::new(self.clone(), node, address, life));
        let socket = Socket {
            life,
            address,
            handle,
            sim_transport: Arc::clone(&sim_transport),
        };
        inner.sockets.insert(node, socket);
        sim_transport
    }

    /// Disconnects a node that died. Packets that it sent are still on their way.
    pub(crate) fn unplug(&self, node: u64) {
        let mut inner = self.lock();
        inner.sockets.remove(&node);
        inner.waiting.retain(|_, (owner, _)| *owner != node);
        let broken: Vec<u64> = inner
            .streams
            .iter()
            .filter(|(_, (sender, _))| *sender == node)
            .map(|(call, _)| *call)
            .collect();
        for call in broken {
            inner.abort(call, node);
        }
    }

    /// Tells `listener` the address of `node`, once for each process of `node`.
    pub(crate) fn introduce(&self, node: u64, listener: u64) {
        let inner = self.lock();
        if let (Some(socket), Some(listener)) =
            (inner.sockets.get(&node), inner.sockets.get(&listener))
        {
            listener
                .sim_transport
                .hear_of(node, socket.life, socket.address);
        }
    }

    /// Lets `listener` use the current address of `node`, as after a greeting.
    pub(crate) fn correct_address(&self, node: u64, listener: u64) {
        let inner = self.lock();
        if let (Some(socket), Some(listener)) =
            (inner.sockets.get(&node), inner.sockets.get(&listener))
        {
            listener
                .sim_transport
                .set_address(PeerId(node), socket.address);
        }
    }

    pub(crate) fn set_link(&self, from: u64, to: u64, link: Link) {
        self.lock().links.insert((from, to), link);
    }

    pub(crate) fn link(&self, from: u64, to: u64) -> Link {
        self.lock().link(from, to)
    }

    /// Makes all links normal again, and sends the packets that cuts held back.
    pub(crate) fn heal(&self) {
        let mut inner = self.lock();
        inner.links.clear();
        inner.nats = nat::Nats::default();
        inner.send_throttled(usize::MAX);
        inner.throttles.clear();
        for packet in std::mem::take(&mut inner.held) {
            inner.put(packet);
        }
    }

    /// Delivers the packets that are due. The driver calls it once per millisecond.
    pub(crate) fn deliver(&self) {
        self.lock().send_throttled(1);
        loop {
            let packet = {
                let mut inner = self.lock();
                let now = clock::now_ms();
                match inner.packets.first_entry() {
                    Some(first) if first.key().0 <= now => first.remove(),
                    _ => return,
                }
            };
            self.arrive(packet);
        }
    }

    fn arrive(&self, packet: Packet) {
        let from = packet.from;
        let to = packet.to;
        let what = packet.load.describe();
        let (handle, sim_transport) = {
            let mut inner = self.lock();
            match inner.link(from, to).cut {
                Cut::No => {}
                Cut::Holding => {
                    note!(self.trace, "hold {from}>{to} {what}");
                    inner.held.push(packet);
                    return;
                }
                Cut::Silent | Cut::Rejecting => {
                    note!(self.trace, "drop {from}>{to} {what}");
                    inner.break_stream(&packet.load);
                    return;
                }
            }
            match inner.sockets.get(&to) {
                Some(socket) if socket.life == packet.life => {
                    (socket.handle.clone(), Arc::clone(&socket.sim_transport))
                }
                _ => {
                    note!(self.trace, "late {from}>{to} {what}");
                    return;
                }
            }
        };
        note!(self.trace, "come {from}>{to} {what}");
        self.hand_over(packet, &handle, sim_transport);
    }

    fn hand_over(&self, packet: Packet, handle: &Handle, sim_transport: Arc<SimTransport>) {
        let from = packet.from;
        match packet.load {
            Load::Request {
                call,
                service,
                body,
                left,
            } => {
                handle.spawn(sim_transport.respond(from, call, service, body, left));
            }
            Load::HttpResponse {
                call,
                outcome,
                vote,
                ..
            } => {
                if let Some(vote) = vote {
                    self.watch.granted(from, vote);
                }
                if let Some((_, waiter)) = self.lock().waiting.remove(&call) {
                    // A caller that gave up does not need the response.
                    drop(waiter.send(outcome));
                }
            }
            Load::Head {
                call,
                service,
                head,
            } => {
                let (chunks, received) = mpsc::channel(CHUNKS_WAITING);
                let mut inner = self.lock();
                inner.streams.insert(call, (from, chunks));
                if !inner.waiting.contains_key(&call) {
                    // The sender is dead or gave up. Its receiver learns that a little later.
                    let load = Load::Abort { call };
                    inner.put(Packet {
                        from,
                        to: packet.to,
                        life: packet.life,
                        load,
                    });
                }
                drop(inner);
                handle.spawn(sim_transport.receive(from, call, service, head, received));
            }
            Load::Chunk { call, chunk } => self.chunk(call, chunk),
            Load::Abort { .. } => self.lock().break_stream(&packet.load),
        }
    }

    fn chunk(&self, call: u64, chunk: Option<Bytes>) {
        let mut inner = self.lock();
        let Some(chunk) = chunk else {
            inner.streams.remove(&call);
            return;
        };
        let is_taken = inner
            .streams
            .get(&call)
            .is_some_and(|(_, chunks)| chunks.try_send(Ok(chunk)).is_ok());
        if !is_taken {
            inner.streams.remove(&call);
        }
    }

    /// Sends a request, or the head of a transfer. Returns `None` if the peer cannot be reached.
    fn call(
        &self,
        sim_transport: &SimTransport,
        to: u64,
        load: impl FnOnce(u64) -> Load,
    ) -> Option<(u64, oneshot::Receiver<Outcome>)> {
        let mut inner = self.lock();
        let from = sim_transport.node();
        if inner.socket_life(from) != Some(sim_transport.life()) {
            return None;
        }
        let socket = inner.sockets.get(&to)?;
        let life = socket.life;
        let is_there = sim_transport.address(PeerId(to)) == Some(socket.address);
        let link = inner.link(from, to);
        if link.cut == Cut::Rejecting || !is_there || !inner.nats.pass(from, to) {
            return None;
        }
        inner.calls += 1;
        let call = inner.calls;
        let (sender, outcome) = oneshot::channel();
        inner.waiting.insert(call, (from, sender));
        if inner.rng.in_thousand(link.breaks) {
            // The connection breaks. The request may still arrive, but its response does not.
            let is_through = inner.rng.below(2) == 0;
            let own = inner.socket_life(from).unwrap_or_default();
            let load_back = Load::HttpResponse {
                call,
                class: TrafficClass::Urgent,
                outcome: Err("the connection was lost"),
                vote: None,
            };
            inner.put(Packet {
                from: to,
                to: from,
                life: own,
                load: load_back,
            });
            if !is_through {
                return Some((call, outcome));
            }
        }
        let load = load(call);
        note!(self.trace, "send {from}>{to} {}", load.describe());
        inner.put(Packet {
            from,
            to,
            life,
            load,
        });
        Some((call, outcome))
    }

    fn send(&self, sim_transport: &SimTransport, to: u64, load: Load) {
        let mut inner = self.lock();
        let from = sim_transport.node();
        if inner.socket_life(from) != Some(sim_transport.life()) {
            return;
        }
        let Some(life) = inner.socket_life(to) else {
            return;
        };
        note!(self.trace, "send {from}>{to} {}", load.describe());
        inner.put(Packet {
            from,
            to,
            life,
            load,
        });
    }

    fn forget(&self, call: u64) {
        self.lock().waiting.remove(&call);
    }

    /// Returns how long it takes to find out that a peer does not respond.
    fn dial_ms(&self) -> u64 {
        let mut inner = self.lock();
        if inner.rng.below(2) == 0 {
            0
        } else {
            inner.rng.between(20, 300)
        }
    }
}

impl Inner {
    fn link(&self, from: u64, to: u64) -> Link {
        self.links.get(&(from, to)).copied().unwrap_or(self.usual)
    }

    fn socket_life(&self, node: u64) -> Option<u64> {
        self.sockets.get(&node).map(|socket| socket.life)
    }

    fn put(&mut self, packet: Packet) {
        match self.throttles.get_mut(&(packet.from, packet.to)) {
            Some(throttle) => throttle.push(packet),
            None => self.transmit(packet),
        }
    }

    fn transmit(&mut self, packet: Packet) {
        let from = packet.from;
        let to = packet.to;
        let link = self.link(from, to);
        let mut at = clock::now_ms() + link.takes_ms(&mut self.rng);
        if packet.load.is_ordered() {
            let last = self.ordered.entry((from, to)).or_default();
            at = at.max(*last);
            *last = at;
        }
        self.sent += 1;
        self.packets.insert((at, self.sent), packet);
    }

    /// Tells the receiver of a transfer that a part of it will not come.
    fn break_stream(&mut self, part: &Load) {
        let (Load::Chunk { call, .. } | Load::Abort { call }) = part else {
            return;
        };
        if let Some((sender, chunks)) = self.streams.remove(call) {
            // A receiver that is gone does not need to know.
            drop(chunks.try_send(Err(lost(PeerId(sender), "the stream broke"))));
        }
    }

    /// Sends all other nodes the news that a transfer was interrupted. Its receiver acts on it.
    fn abort(&mut self, call: u64, from: u64) {
        let receivers: Vec<(u64, u64)> = self
            .sockets
            .iter()
            .filter(|(node, _)| **node != from)
            .map(|(node, socket)| (*node, socket.life))
            .collect();
        for (to, life) in receivers {
            self.put(Packet {
                from,
                to,
                life,
                load: Load::Abort { call },
            });
        }
    }
}

impl Load {
    fn is_ordered(&self) -> bool {
        match self {
            Load::Request { service, .. } => service.class == TrafficClass::Log,
            Load::HttpResponse { .. } => false,
            Load::Head { .. } | Load::Chunk { .. } | Load::Abort { .. } => true,
        }
    }

    fn describe(&self) -> String {
        match self {
            Load::Request {
                call,
                service,
                body,
                ..
            } => format!("#{call} {} {:08x}", service.name, stamp(body) >> 32),
            Load::HttpResponse { call, outcome, .. } => match outcome {
                Ok(Ok(body)) => format!("#{call} answer {:08x}", stamp(body) >> 32),
                Ok(Err(HandlerError(reason))) => format!("#{call} refused {reason}"),
                Err(reason) => format!("#{call} nothing {reason}"),
            },
            Load::Head { call, service, .. } => format!("#{call} {} begins", service.name),
            Load::Chunk { call, chunk } => {
                format!("#{call} chunk {:?}", chunk.as_ref().map(Bytes::len))
            }
            Load::Abort { call } => format!("#{call} breaks off"),
        }
    }
}

fn lost(peer: PeerId, reason: &str) -> Error {
    Error::NoResponse {
        peer,
        reason: reason.to_owned(),
    }
}
