//! Nodes that start on an older copy of their own data, and a node that starts alone.
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::client::{Client, Login, Outcome, expect_response};
use harness::process::path;
use harness::wait::{self, TIMEOUT};
use rustix::process::Signal;
use serde_json::Value;
use tests::cluster::Cluster;

const MESSAGES: usize = 50;

/// A cluster of three nodes, and two users that chat.
struct ChatFixture {
    cluster: Cluster,
    anna: Login,
    ben: Login,
}

impl ChatFixture {
    async fn start() -> Self {
        let cluster = Cluster::start(3).await;
        let client = cluster.nodes[0].client();
        let [anna, ben] = [client.register("anna").await, client.register("ben").await];
        Self { cluster, anna, ben }
    }

    fn data(&self, n: usize) -> PathBuf {
        self.cluster.nodes[n].data.clone()
    }

    /// Sends messages. Each must be acknowledged.
    async fn send(&self, client: &Client) {
        for number in 0..MESSAGES {
            let text = number.to_string();
            let sent = client.message(&self.anna, self.ben.id, &text).await;
            let body = expect_response("a message", sent);
            assert_eq!(body["status_code"], 0, "{body}");
        }
    }

    /// Waits until node `n` is ready and has all messages.
    async fn has_all(&self, n: usize) {
        self.cluster.nodes[n].ready().await;
        let to = self.ben.id.to_string();
        let parameters = [("token", self.anna.token.as_str()), ("to_user_id", &to)];
        let client = self.cluster.nodes[n].client();
        let body = client.get("/douyin/message/chat/", &parameters).await;
        let messages = body["message_list"].as_array().map_or(0, Vec::len);
        assert_eq!(messages, MESSAGES, "node {}: {body}", n + 1);
    }

    /// Waits until node `n` votes again under a new id.
    async fn comes_back_as_another(&self, n: usize) {
        let old = Value::from(n + 1);
        let node = &self.cluster.nodes[n];
        wait::until("a new voter in the place of the copy", TIMEOUT, || async {
            let status = node.query("status").ok()?;
            let voters = status["voters"].as_array()?;
            let votes = voters.len() == 3 && voters.contains(&status["node"]);
            (votes && !voters.contains(&old)).then_some(())
        })
        .await;
    }
}

/// Copies a data directory, replacing `to` if it exists.
fn copy(from: &Path, to: &Path) {
    if to.exists() {
        std::fs::remove_dir_all(to).expect("removed");
    }
    let copied = Command::new("cp")
        .args(["-a", path(from), path(to)])
        .status();
    assert!(copied.is_ok_and(|status| status.success()), "{from:?}");
}

/// Two of three nodes are started first. They are a majority without the acknowledged
/// messages, but one of them is only an old copy.
#[tokio::test]
async fn slow_an_older_copy_of_a_node_loses_no_acknowledged_message() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut talk = ChatFixture::start().await;
    let kept = talk.cluster.dir.path().join("copy");
    talk.cluster.stop(2).await;
    copy(&talk.data(2), &kept);
    talk.cluster.run(2);
    talk.cluster.nodes[2].ready().await;
    talk.cluster.stop(1).await;
    talk.send(&talk.cluster.nodes[0].client()).await;
    talk.cluster.kill(2);
    talk.cluster.stop(0).await;

    copy(&kept, &talk.data(2));
    talk.cluster.run(1);
    talk.cluster.run(2);
    wait::until("the copy to be recognised", TIMEOUT, || async {
        let log = talk.cluster.nodes[2].log();
        log.contains("this is an older copy of the node's data")
            .then_some(())
    })
    .await;
    talk.cluster.run(0);
    for n in 0..3 {
        talk.has_all(n).await;
    }
    talk.comes_back_as_another(2).await;
    talk.cluster.verify().await;
}

/// A virtual machine's disk is set back to a snapshot. The node has not restarted since that
/// snapshot.
#[tokio::test]
async fn slow_a_machine_that_is_set_back_does_not_end_its_leader() {
    let mut talk = ChatFixture::start().await;
    let back = (talk.cluster.leader().await + 1) % 3;
    let kept = talk.cluster.dir.path().join("copy");
    let signal = |talk: &mut ChatFixture, signal| {
        let process = talk.cluster.nodes[back].process.as_mut();
        let sent = process.expect("it runs").signal(signal);
        sent.expect("it runs");
    };
    signal(&mut talk, Signal::STOP);
    copy(&talk.data(back), &kept);
    signal(&mut talk, Signal::CONT);
    talk.cluster.nodes[back].ready().await;
    talk.send(&talk.cluster.nodes[back].client()).await;
    talk.cluster.kill(back);
    copy(&kept, &talk.data(back));
    talk.cluster.run(back);
    talk.comes_back_as_another(back).await;
    for n in 0..3 {
        talk.has_all(n).await;
        let log = talk.cluster.nodes[n].log();
        assert!(!log.contains("panicked"), "node {}: {log}", n + 1);
    }
    talk.cluster.verify().await;
}

/// Two of three nodes are gone, and the last one was restarted.
#[tokio::test]
async fn slow_a_node_that_comes_back_alone_shows_what_it_has() {
    let mut talk = ChatFixture::start().await;
    talk.send(&talk.cluster.nodes[0].client()).await;
    talk.has_all(0).await;
    for n in 0..3 {
        talk.cluster.kill(n);
    }
    talk.cluster.run(0);
    let client = talk.cluster.nodes[0].client();
    let send = |consistency: &str| {
        let request = client.raw(reqwest::Method::GET, "/douyin/message/chat/");
        let to = talk.ben.id.to_string();
        let request = request.query(&[("token", talk.anna.token.as_str()), ("to_user_id", &to)]);
        client.send(request.header("X-Yin-Consistency", consistency))
    };
    let body = wait::until("a local read", TIMEOUT, || async {
        match send("local").await {
            Outcome::Responded(body) if body["status_code"] == 0 => Some(body),
            _ => None,
        }
    })
    .await;
    // Without a leader the node cannot know whether the last entries of its log are committed.
    let messages = body["message_list"].as_array().map_or(0, Vec::len);
    assert!(messages + 3 >= MESSAGES, "{messages}: {body}");
    let fresh = send("linearizable").await;
    assert!(!matches!(fresh, Outcome::Responded(_)), "{fresh:?}");
}
