//! Only voters may become leaders. A node with an outdated membership refreshes it before it
//! rejects a leader.
use std::collections::BTreeSet;

use bytes::Bytes;
use model::id::NodeId;
use openraft::raft::{AppendEntriesRequest, VoteRequest};
use transport::network::{Error, Network as _, PeerId, Service};

use crate::codec;
use crate::message::{WireVoteRequest, encode_append, service};
use crate::tests::support::cluster::{Cluster, TIMEOUT};
use crate::tests::support::wait::until;
use crate::types::{Vote, log_id};

/// Returns the requests with which `node` could claim to lead in a later term.
fn claims(node: u64, term: u64) -> [(Service, Bytes); 4] {
    let send = |vote| {
        codec::encode(&WireVoteRequest::from(VoteRequest::new(
            vote,
            Some(log_id(term, 9_999)),
        )))
    };
    let append = encode_append(&AppendEntriesRequest {
        vote: Vote::new_committed(term, node),
        prev_log_id: None,
        entries: Vec::new(),
        leader_commit: None,
    });
    [
        (service::PRE_VOTE, send(Vote::new(term, node))),
        (service::VOTE, send(Vote::new(term, node))),
        (service::HEARTBEAT, append.clone()),
        (service::APPEND, append),
    ]
}

#[tokio::test(start_paused = true)]
async fn a_node_without_a_vote_cannot_lead() {
    let mut cluster = Cluster::of(3).await;
    cluster.join(4).await;
    let leader = cluster.leader().await;
    let term = cluster.node(leader).replica.status().term;
    for voter in 1..=3 {
        for (service, body) in claims(4, term + 100) {
            let requested = &cluster.node(4).network;
            let response = requested
                .request(PeerId(voter), service, body, TIMEOUT)
                .await;
            let Err(Error::Rejected { reason, .. }) = response else {
                panic!("{} at node {voter}: {response:?}", service.name);
            };
            assert!(reason.contains("is not a voter"), "{reason}");
        }
    }
    cluster.send_message(leader, "as before").await.unwrap();
    assert_eq!(cluster.node(leader).replica.status().term, term);
}

/// Node 3 is off while all other voters are replaced. Then one of the new ones dies, so node 3 is needed.
#[tokio::test(start_paused = true)]
async fn a_node_that_was_away_follows_a_leader_that_it_does_not_know() {
    let mut cluster = Cluster::of(3).await;
    cluster.join(4).await;
    cluster.join(5).await;
    let asleep = cluster.kill(3).await;
    let voters: BTreeSet<NodeId> = [3, 4, 5].map(NodeId).into();
    let requested = &cluster.node(4).replica;
    requested
        .set_voters(voters, cluster.membership().await)
        .await
        .unwrap();
    for gone in [1, 2] {
        until("a new leader", &cluster.node(4).replica, |it| {
            it.leader.is_some_and(|leader| leader.0 > 3)
        })
        .await;
        cluster
            .node(4)
            .replica
            .remove(NodeId(gone), cluster.membership().await)
            .await
            .unwrap();
        cluster.kill(gone).await;
    }
    cluster.kill(5).await;
    let log = asleep.log.kill();
    let state = asleep.state.crash();
    cluster.start_again(asleep, log, state).await;
    let leader = cluster.leader().await;
    cluster.send_message(leader, "two of three").await.unwrap();
}
