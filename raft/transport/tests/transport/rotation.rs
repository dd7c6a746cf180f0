//! After a key rotation, the stolen keys of the CA and of earlier issuers are worthless.
use std::sync::Arc;

use transport::access::Access;
use transport::endpoint::Endpoint;
use transport::identity::{Authority, NodeIdentity, SealKey};
use transport::issuer::Credential;
use transport::network::Network as _;

use crate::support::{CLUSTER, Cluster, LOOPBACK, URGENT, bind, call_peer, echo, meet};

fn serve(identity: NodeIdentity) -> Arc<Endpoint> {
    let node = bind(identity, LOOPBACK).unwrap();
    node.serve(echo());
    node
}

/// Returns whether a request succeeds, for each direction.
async fn connect(one: &Arc<Endpoint>, other: &Arc<Endpoint>) -> [bool; 2] {
    meet(&[one, other]);
    [
        call_peer(one, other.me().0, URGENT, b"").await.is_ok(),
        call_peer(other, one.me().0, URGENT, b"").await.is_ok(),
    ]
}

#[tokio::test]
async fn an_absent_node_returns_to_unknown_peers_and_a_thief_does_not() {
    let mut cluster = Cluster::new();
    let mut absent = Vec::new();
    let mut thieves = Vec::new();
    for rotation in 1..=3 {
        let seal = SealKey::generate();
        let ca = cluster.authority.certificate();
        let sealed = cluster.authority.seal(&seal);
        let authority = Authority::unseal(CLUSTER, &ca, &sealed, &seal).unwrap();
        thieves.push(Cluster { authority });
        absent.push(cluster.identity(rotation));
        cluster.authority.rotate(rotation);
    }
    // A new node has no log yet, and knows the issuer from its own certificate.
    let new = serve(cluster.identity(9));
    let forged = serve(thieves[2].identity(4));
    assert_eq!(connect(&new, &forged).await, [false; 2]);

    let recorded = absent
        .iter()
        .map(|it| Credential::of(&it.certificate, CLUSTER).unwrap());
    new.set_access(Access {
        keys: recorded.map(|it| (it.peer, it.key)).collect(),
        ..Access::default()
    });
    for (identity, mut thief) in absent.into_iter().zip(thieves) {
        let peer = identity.peer.0;
        assert_eq!(
            connect(&new, &serve(thief.identity(peer))).await,
            [false; 2]
        );
        assert_eq!(connect(&new, &serve(identity)).await, [true; 2]);
        thief.authority.rotate(99);
        assert_eq!(
            connect(&new, &serve(thief.identity(peer + 10))).await,
            [false; 2]
        );
    }
}
