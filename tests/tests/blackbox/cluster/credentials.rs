//! Certificates and join tokens: which are rejected, and which remain valid.
use std::path::Path;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use harness::client::expect_response;
use harness::clock::Clock;
use harness::cluster::Node;
use harness::process::{path, words};
use harness::wait::{self, TIMEOUT};
use serde_json::Value;
use tests::cluster::Cluster;
use tests::process::run;
use transport::endpoint::{Endpoint, Options};
use transport::identity::{NodeIdentity, renewals_of};
use transport::network::{Error, Network as _, PeerId, Service, TrafficClass};

const DAY_S: i64 = 24 * 3_600;
/// With this service every node tells every member its status.
const PEEK: Service = Service {
    number: 10,
    class: TrafficClass::Urgent,
    name: "raft-peek",
};

/// What a thief finds in a copy of a node's data directory.
pub(crate) fn stolen(data: &Path) -> NodeIdentity {
    let text = std::fs::read(data.join("identity.json")).expect("an identity");
    let kept: Value = serde_json::from_slice(&text).expect("JSON");
    let bytes = |name: &str| {
        let text = kept[name].as_str().expect("text");
        BASE64.decode(text).expect("base64")
    };
    NodeIdentity {
        cluster_id: kept["cluster_id"].as_str().expect("text").to_owned(),
        peer: PeerId(kept["node"].as_u64().expect("a number")),
        ca_certificate: bytes("ca_certificate"),
        certificate: bytes("certificate"),
        key: bytes("key"),
    }
}

/// Opens an endpoint with a stolen identity.
pub(crate) fn impostor(identity: &NodeIdentity) -> Arc<Endpoint> {
    let bound = Endpoint::bind(Options {
        listen: "127.0.0.1:0".parse().expect("an address"),
        advertise: None,
        discovers_mtu: true,
        identity: identity.clone(),
        admission: None,
    });
    bound.expect("bound")
}

pub(crate) async fn peek(thief: &Endpoint, node: &Node, number: u64) -> Result<Bytes, Error> {
    thief.set_address(PeerId(number), node.cluster);
    let requested = thief.request(PeerId(number), PEEK, Bytes::new(), TIMEOUT);
    requested.await
}

fn command(node: &Node, command: &[&str]) -> (bool, String) {
    let arguments = [command, &["--data", path(&node.data)]].concat();
    let (status, output, errors) = run(&words(&arguments));
    (status.success(), output + &errors)
}

#[tokio::test]
async fn slow_a_revoked_node_is_rejected_by_every_other() {
    let mut cluster = Cluster::start(3).await;
    let gone = (cluster.leader().await + 1) % 3;
    let identity = stolen(&cluster.nodes[gone].data);
    cluster.kill(gone);
    let others: Vec<usize> = (0..3).filter(|n| *n != gone).collect();
    let thief = impostor(&identity);
    for n in &others {
        let response = peek(&thief, &cluster.nodes[*n], *n as u64 + 1).await;
        assert!(response.is_ok(), "still a member: {response:?}");
    }
    let requested = &cluster.nodes[others[0]];
    let number = (gone + 1).to_string();
    let (is_done, output) = command(requested, &["revoke", &number]);
    assert!(is_done, "{output}");
    // The stolen machine has the token with which it joined.
    assert_eq!(
        requested.admin("token list"),
        Ok(Value::Array(Vec::new())),
        "{output}"
    );
    assert!(
        output.contains("were replaced") && output.contains("keys of the bucket"),
        "{output}"
    );
    let token = requested.admin("token").expect("a token");
    let withdraw = format!("token withdraw {}", token["id"].as_str().expect("an id"));
    let (is_done, output) = command(requested, &["revoke", &number, "--keep-tokens"]);
    assert!(!is_done && output.contains(&withdraw), "{output}");
    let (is_done, output) = command(requested, &["revoke", "77"]);
    assert!(
        !is_done && output.contains("never been a member"),
        "{output}"
    );
    assert_eq!(
        requested.admin("token list").expect("a list")[0]["id"],
        token["id"]
    );
    for n in &others {
        // The log entry may reach a follower a little later.
        wait::until("the thief to be rejected", TIMEOUT, || async {
            let response = peek(&thief, &cluster.nodes[*n], *n as u64 + 1).await;
            matches!(response, Err(Error::Rejected { reason, .. }) if reason.contains("retired"))
                .then_some(())
        })
        .await;
    }
    // The revoked machine itself is told what to do.
    cluster.run(gone);
    wait::until("the revoked node to end", TIMEOUT, || async {
        let log = cluster.nodes[gone].log();
        log.contains("this node was retired").then_some(())
    })
    .await;
    cluster.nodes[others[0]].client().register("anna").await;
}

/// Waits until the node's certificate was renewed at least `times` times.
pub(crate) async fn renewed(node: &Node, times: u64) {
    wait::until(&format!("renewal {times}"), TIMEOUT, || async {
        let renewals = renewals_of(&stolen(&node.data).certificate);
        renewals
            .is_ok_and(|renewals| renewals >= times)
            .then_some(())
    })
    .await;
}

#[tokio::test]
async fn slow_certificates_renew_themselves_and_old_ones_are_rejected() {
    let mut clocks = Vec::new();
    let mut cluster = Cluster::start_with(3, |dir, node| {
        let dir = dir.join(format!("clock{}", clocks.len()));
        std::fs::create_dir(&dir).expect("a directory for the clock");
        let clock = Clock::build(&dir).expect("a C compiler");
        node.environment = clock.environment();
        clocks.push(clock);
    })
    .await;
    let login = cluster.nodes[0].client().register("anna").await;
    let first = stolen(&cluster.nodes[2].data);
    // Before the second round all certificates expire while the nodes are off.
    for (times, days) in [(1, 40), (2, 40 + 200)] {
        for (n, clock) in clocks.iter().enumerate() {
            cluster.stop(n).await;
            clock.set_ahead(days * DAY_S).expect("it is set");
        }
        for n in 0..3 {
            cluster.run(n);
        }
        for node in &cluster.nodes {
            node.ready().await;
        }
        let (is_done, output) = command(&cluster.nodes[0], &["clock", "--accept"]);
        assert!(is_done, "{output}");
        for node in &cluster.nodes {
            renewed(node, times).await;
        }
    }
    let thief = impostor(&first);
    wait::until("the first certificate to be rejected", TIMEOUT, || async {
        let response = peek(&thief, &cluster.nodes[0], 1).await;
        matches!(response, Err(error) if error.to_string().contains("renewed twice")).then_some(())
    })
    .await;
    let friend = cluster.nodes[1].client().register("ben").await;
    let sent = cluster.nodes[2]
        .client()
        .message(&login, friend.id, "hello")
        .await;
    expect_response("a message", sent);
    cluster.verify().await;
}

#[tokio::test]
async fn a_script_gets_secrets_only_on_standard_output() {
    let cluster = Cluster::start_with(1, |_, node| {
        node.extra.push(format!("--public-url={}", node.url()));
    })
    .await;
    cluster.clients()[0].register("anna").await;
    let data = ["--data", path(&cluster.nodes[0].data)];
    for (command, hint) in [
        (&["token"][..], "--join"),
        (&["invite"], "=CODE"),
        (&["user", "reset-password", "anna"], "=CODE"),
    ] {
        let (status, secret, errors) = run(&words(&[command, &data].concat()));
        assert!(status.success() && errors.contains(hint), "{errors}");
        assert!(!errors.contains(secret.trim()), "{errors}");
    }
}

#[tokio::test]
async fn slow_join_tokens_admit_one_node_are_listed_and_withdrawn() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(1).await;
    wait::until("the feature level to rise", TIMEOUT, || async {
        let status = cluster.nodes[0].query("status").ok()?;
        (status["level"].as_u64()? >= 2).then_some(())
    })
    .await;
    let listed = |cluster: &Cluster| {
        let listed = cluster.nodes[0].admin("token list").expect("a list");
        listed.as_array().expect("a list").clone()
    };
    let others = listed(&cluster).len();
    let made = cluster.nodes[0].admin("token").expect("a token");
    let ours = |cluster: &Cluster| {
        let mut tokens = listed(cluster).into_iter();
        tokens.find(|it| it["id"] == made["id"])
    };
    let ticket = ours(&cluster).expect("it is listed");
    assert_eq!(ticket["uses"], 1);
    let left_s = ticket["expires_in_s"].as_u64().expect("a number");
    assert!((3_500..=3_600).contains(&left_s), "{ticket}");
    let id = made["id"].as_str().expect("an id");
    let (is_done, output) = command(&cluster.nodes[0], &["token", "withdraw", id]);
    assert!(is_done && !output.contains(id), "{output}");
    assert_eq!(listed(&cluster).len(), others);
    let (is_done, output) = command(&cluster.nodes[0], &["token", "withdraw", id]);
    assert!(!is_done && output.contains("yin token list"), "{output}");
    let second = cluster.nodes[0].admin("token").expect("a token");
    let second = second["id"].as_str().expect("an id");
    let both = ["token", "withdraw", "mistyped", second];
    let (is_done, output) = command(&cluster.nodes[0], &both);
    assert!(!is_done && listed(&cluster).len() == others, "{output}");

    made["token"]
        .as_str()
        .expect("a token")
        .clone_into(&mut cluster.token);
    let new = cluster.add();
    wait::until("the join to be rejected", TIMEOUT, || async {
        let log = cluster.nodes[new].log();
        log.contains("the join token is unknown").then_some(())
    })
    .await;
    for words in ["a join token was created", "a join token was withdrawn"] {
        cluster.nodes[0].wait_for_log(words).await;
    }
}
