//! Tests peers whose packets come from another address than the one that they advertise.
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use tokio::net::UdpSocket;
use tokio::sync::{mpsc, oneshot};
use transport::address::outbound_only;
use transport::endpoint::{Endpoint, Options};
use transport::network::{Network, PeerId};
use transport::socket;

use crate::support::{Cluster, FORWARD, LOOPBACK, bounded, call_peer, echo};

/// A node that reaches one public node through a translated port.
struct Translated {
    node: Arc<Endpoint>,
    inside: SocketAddr,
    rebind: mpsc::Sender<oneshot::Sender<()>>,
}

impl Translated {
    async fn start(node: Arc<Endpoint>, public: &Endpoint) -> Self {
        let socket = UdpSocket::bind(LOOPBACK).await.unwrap();
        let inside = socket.local_addr().unwrap();
        socket.connect(node.local_addr()).await.unwrap();
        let (rebind, requests) = mpsc::channel(1);
        tokio::spawn(translate(socket, public.local_addr(), requests));
        node.set_address(public.me(), inside);
        node.serve(echo());
        Self {
            node,
            inside,
            rebind,
        }
    }

    async fn change_port(&self) {
        let (done, is_done) = oneshot::channel();
        self.rebind.send(done).await.unwrap();
        is_done.await.unwrap();
    }
}

async fn translate(
    inside: UdpSocket,
    public: SocketAddr,
    mut rebind: mpsc::Receiver<oneshot::Sender<()>>,
) {
    let mut outside = UdpSocket::bind(LOOPBACK).await.unwrap();
    let mut outgoing = vec![0; 65_536];
    let mut incoming = vec![0; 65_536];
    loop {
        // Errors of UDP sockets are lost packets.
        tokio::select! {
            Ok(bytes) = inside.recv(&mut outgoing) => drop(outside.send_to(&outgoing[..bytes], public).await),
            Ok((bytes, from)) = outside.recv_from(&mut incoming) => if from == public {
                drop(inside.send(&incoming[..bytes]).await);
            },
            request = rebind.recv() => {
                let Some(done) = request else { return };
                outside = UdpSocket::bind(LOOPBACK).await.unwrap();
                done.send(()).unwrap();
            }
        }
    }
}

#[tokio::test]
async fn a_peer_is_dialled_where_its_packets_last_came_from() {
    let cluster = Cluster::new();
    let socket = UdpSocket::bind(LOOPBACK).await.unwrap();
    let silent = socket.local_addr().unwrap();
    let other = cluster.node(3);
    for advertised in [silent, outbound_only(silent), other.local_addr()] {
        let public = cluster.node(1);
        public.serve(echo());
        public.set_address(PeerId(2), advertised);
        let private = Translated::start(cluster.node(2), &public).await;
        for _ in 0..3 {
            call_peer(&private.node, 1, FORWARD, b"x").await.unwrap();
            call_peer(&public, 2, FORWARD, b"x").await.unwrap();
            private.change_port().await;
        }
    }
}

#[tokio::test]
async fn a_peer_is_dialled_from_the_address_that_it_dialled() {
    let cluster = Cluster::new();
    for wildcard in [Ipv4Addr::UNSPECIFIED.into(), socket::ANY] {
        let public = Endpoint::bind(Options {
            listen: SocketAddr::new(wildcard, 0),
            // The kernel would send from 127.0.0.1.
            advertise: Some(SocketAddr::from(([127, 0, 0, 2], 0))),
            discovers_mtu: true,
            identity: cluster.identity(1),
            admission: None,
        });
        let public = public.unwrap();
        public.serve(echo());
        let private = Translated::start(cluster.node(2), &public).await;
        for _ in 0..2 {
            call_peer(&private.node, 1, FORWARD, b"x").await.unwrap();
            call_peer(&public, 2, FORWARD, b"x").await.unwrap();
            private.change_port().await;
        }
    }
}

#[tokio::test]
async fn peers_with_the_same_private_address_get_their_own_replies() {
    let cluster = Cluster::new();
    let public = cluster.node(1);
    public.serve(echo());
    let mut inbox = public.messages().unwrap();
    let silent = UdpSocket::bind(LOOPBACK).await.unwrap();
    let mut peers = Vec::new();
    for id in [2, 3] {
        public.set_address(PeerId(id), silent.local_addr().unwrap());
        let peer = Translated::start(cluster.node(id), &public).await;
        call_peer(&peer.node, 1, FORWARD, b"x").await.unwrap();
        call_peer(&public, id, FORWARD, b"x").await.unwrap();
        peers.push(peer);
    }
    for peer in &peers {
        let mut replies = peer.node.messages().unwrap();
        let name = peer.node.me().to_string();
        peer.node.message(peer.inside, name.clone().into());
        let message = bounded(inbox.recv()).await.unwrap();
        public.message(message.address, message.body);
        assert_eq!(bounded(replies.recv()).await.unwrap().body, name);
    }
}

#[tokio::test]
async fn a_mapping_that_the_peer_opened_does_not_make_it_dialable() {
    let cluster = Cluster::new();
    let public = cluster.node(1);
    let mut inbox = public.messages().unwrap();
    let private = Translated::start(cluster.node(2), &public).await;
    private.node.message(private.inside, "hello".into());
    let mapped = bounded(inbox.recv()).await.unwrap().address;
    call_peer(&public, 2, FORWARD, b"x").await.unwrap();
    assert!(public.node_at(mapped).await.is_err());
}

#[tokio::test]
async fn a_node_is_found_although_one_whole_handshake_is_lost() {
    let cluster = Cluster::new();
    let one = cluster.node(1);
    let two = cluster.node(2);
    let target = two.local_addr();
    let relay = UdpSocket::bind(LOOPBACK).await.unwrap();
    let address = relay.local_addr().unwrap();
    tokio::spawn(async move {
        let mut packet = vec![0; 65_536];
        let (_, client) = relay.recv_from(&mut packet).await.unwrap();
        // The start of the destination's connection id (RFC 9000, section 17.2).
        let lost_id = packet[6..14].to_vec();
        while let Ok((length, from)) = relay.recv_from(&mut packet).await {
            let to = if from == target { client } else { target };
            if packet[6..14] != lost_id {
                relay.send_to(&packet[..length], to).await.unwrap();
            }
        }
    });
    assert_eq!(bounded(one.node_at(address)).await, Ok(PeerId(2)));
}
