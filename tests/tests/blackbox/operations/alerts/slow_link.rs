//! A link to a node with adjustable latency.
use std::collections::HashMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use harness::ports::free_address;
use tokio::net::UdpSocket;
use tokio::sync::watch;

/// The largest UDP packet.
const PACKET_BYTES: usize = 1 << 16;

/// Passes on the packets of other nodes, and the responses.
pub(super) struct SlowLink {
    /// Where the other nodes find this one.
    pub(super) address: SocketAddr,
    /// How long packets to the node are held back.
    pub(super) delay: watch::Sender<Duration>,
}

impl SlowLink {
    /// Begins to pass on packets to this address.
    pub(super) fn to(node: SocketAddr) -> Self {
        let address = free_address().expect("a free port");
        let socket = std::net::UdpSocket::bind(address).expect("it is free");
        socket.set_nonblocking(true).expect("a socket");
        let socket = UdpSocket::from_std(socket).expect("a runtime");
        let delay = watch::Sender::new(Duration::ZERO);
        tokio::spawn(pass_on(Arc::new(socket), node, delay.subscribe()));
        Self { address, delay }
    }
}

/// Each sender gets a socket of its own, so that the responses find the way back.
async fn pass_on(line: Arc<UdpSocket>, node: SocketAddr, delay: watch::Receiver<Duration>) {
    let mut sockets: HashMap<SocketAddr, Arc<UdpSocket>> = HashMap::new();
    let mut packet = vec![0; PACKET_BYTES];
    loop {
        // An error only says that an earlier packet was lost.
        let Ok((bytes, from)) = line.recv_from(&mut packet).await else {
            continue;
        };
        let known = sockets.get(&from).cloned();
        let socket = match known {
            Some(socket) => socket,
            None => {
                let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await;
                let socket = Arc::new(socket.expect("a free port"));
                socket.connect(node).await.expect("an address");
                tokio::spawn(pass_back(socket.clone(), line.clone(), from));
                sockets.insert(from, socket.clone());
                socket
            }
        };
        let packet = packet[..bytes].to_vec();
        let delay = *delay.borrow();
        tokio::spawn(async move {
            tokio::time::sleep(delay).await;
            // Senders repeat what is lost.
            drop(socket.send(&packet).await);
        });
    }
}

async fn pass_back(socket: Arc<UdpSocket>, line: Arc<UdpSocket>, to: SocketAddr) {
    let mut packet = vec![0; PACKET_BYTES];
    loop {
        if let Ok(bytes) = socket.recv(&mut packet).await {
            drop(line.send_to(&packet[..bytes], to).await);
        }
    }
}
