//! Writers that record acknowledged writes, which tests then compare with the nodes' data.
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use harness::client::{Client, Login, Outcome, clip, expect_response};
use parking_lot::Mutex;
use tests::cluster::Cluster;

/// Number of writers.
const WRITERS: usize = 4;

/// The result of sending a comment or a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteResult {
    Acknowledged,
    NotApplied,
    Unknown,
}

/// Everything that was sent, by its unique text.
#[derive(Clone, Default)]
pub(crate) struct Ledger {
    pub(crate) comments: BTreeMap<String, WriteResult>,
    pub(crate) messages: BTreeMap<String, WriteResult>,
    /// When each acknowledgement arrived.
    pub(crate) acknowledged_at: Vec<Instant>,
}

/// Writers that run until they are stopped.
pub(crate) struct Load {
    pub(crate) ledger: Arc<Mutex<Ledger>>,
    pub(crate) video: u64,
    pub(crate) author: Login,
    pub(crate) writers: Vec<Login>,
    stop: Arc<AtomicBool>,
    tasks: Vec<tokio::task::JoinHandle<()>>,
}

impl Load {
    /// Registers users, publishes a video and starts to write at all nodes.
    pub(crate) async fn begin(cluster: &Cluster, name: &str) -> Self {
        let clients = cluster.clients();
        let author = clients[0].register(&format!("{name}-author")).await;
        expect_response("publish", clients[0].publish(&author, name, clip()).await);
        let id = author.id.to_string();
        let list = clients[0]
            .get(
                "/douyin/publish/list/",
                &[("user_id", id.as_str()), ("token", &author.token)],
            )
            .await;
        let video = list["video_list"][0]["id"].as_u64().expect("a video");
        let mut load = Self {
            ledger: Arc::default(),
            video,
            author,
            writers: Vec::new(),
            stop: Arc::default(),
            tasks: Vec::new(),
        };
        for n in 0..WRITERS {
            let login = clients[0].register(&format!("{name}-{n}")).await;
            load.writers.push(login.clone());
            load.spawn(&clients, login, n);
        }
        load
    }

    fn spawn(&mut self, clients: &[Client], login: Login, n: usize) {
        let ledger = self.ledger.clone();
        let stop = self.stop.clone();
        let video = self.video;
        let to = self.author.id;
        let clients: Vec<Client> = clients.iter().map(Client::once).collect();
        self.tasks.push(tokio::spawn(async move {
            for count in 0.. {
                if stop.load(Ordering::Relaxed) {
                    return;
                }
                let client = &clients[(n + count) % clients.len()];
                let text = format!("w{n}-{count}");
                let (outcome, is_comment) = if count % 2 == 0 {
                    (client.comment(&login, video, &text).await, true)
                } else {
                    (client.message(&login, to, &text).await, false)
                };
                let result = classify(&outcome);
                if result == WriteResult::NotApplied {
                    // Connection refused: don't spin on a node that is down.
                    tokio::task::yield_now().await;
                }
                note(&ledger, text, result, is_comment);
            }
        }));
    }

    /// Returns the longest time without an acknowledged write, from `begin` to the first write after `end`.
    pub(crate) fn longest_pause(&self, begin: Instant, end: Instant) -> Duration {
        let ledger = self.ledger.lock();
        let times = &ledger.acknowledged_at;
        let before_end = times.partition_point(|at| *at <= end);
        let times = times.iter().take(before_end + 1);
        let times = times.filter_map(|at| at.checked_duration_since(begin));
        let mut last = Duration::ZERO;
        let mut longest = Duration::ZERO;
        for at in times {
            longest = longest.max(at.saturating_sub(last));
            last = at;
        }
        longest
    }

    /// Stops the writers and waits for their last responses.
    pub(crate) async fn end(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for task in self.tasks.drain(..) {
            task.await.expect("no writer panics");
        }
    }

    /// Compares what was sent with what a node serves.
    pub(crate) async fn check(&self, client: &Client) {
        let ledger = self.ledger.lock().clone();
        let video = self.video.to_string();
        let parameters = [("token", self.author.token.as_str()), ("video_id", &video)];
        let comments = client
            .get_newest("/douyin/comment/list/", &parameters)
            .await;
        let texts = texts(&comments["comment_list"]);
        hold_against("comments", &ledger.comments, &texts);

        let mut received = Vec::new();
        for writer in &self.writers {
            received.extend(conversation(client, &self.author, writer.id).await);
        }
        hold_against("messages", &ledger.messages, &received);

        let feed = client.get_newest("/douyin/feed/", &parameters[..1]).await;
        let feed = feed["video_list"].as_array().expect("a list");
        let stored = feed
            .iter()
            .find(|item| item["id"] == self.video)
            .expect("the video is in the feed");
        assert_eq!(
            stored["comment_count"],
            texts.len(),
            "a counter equals its set"
        );
    }
}

/// All that `author` got from `peer`, by polling, because one response has a limited size.
async fn conversation(client: &Client, author: &Login, peer: u64) -> Vec<String> {
    let peer = peer.to_string();
    let mut all = Vec::new();
    let mut since = 1u64;
    loop {
        let bound = since.to_string();
        let parameters = [
            ("token", author.token.as_str()),
            ("to_user_id", &peer),
            ("pre_msg_time", &bound),
        ];
        let page = client
            .get_newest("/douyin/message/chat/", &parameters)
            .await;
        let page = page["message_list"].as_array().expect("a list").clone();
        let Some(last) = page.last() else {
            return all;
        };
        since = last["create_time"].as_u64().expect("a time");
        all.extend(page.iter().map(content));
    }
}

fn content(item: &serde_json::Value) -> String {
    item["content"].as_str().expect("a text").to_owned()
}

fn texts(list: &serde_json::Value) -> Vec<String> {
    list.as_array()
        .expect("a list")
        .iter()
        .map(content)
        .collect()
}

fn classify(outcome: &Outcome) -> WriteResult {
    match outcome {
        Outcome::Responded(body) if body["status_code"] == 0 => WriteResult::Acknowledged,
        Outcome::Responded(body) => panic!("a good write was rejected: {body}"),
        Outcome::NotApplied(_) => WriteResult::NotApplied,
        Outcome::Unknown(_) => WriteResult::Unknown,
    }
}

fn note(ledger: &Mutex<Ledger>, text: String, result: WriteResult, is_comment: bool) {
    let mut ledger = ledger.lock();
    if result == WriteResult::Acknowledged {
        ledger.acknowledged_at.push(Instant::now());
    }
    if is_comment {
        ledger.comments.insert(text, result);
    } else {
        ledger.messages.insert(text, result);
    }
}

/// Checks that no acknowledged text is lost, none is there twice, and no rejected text is there.
pub(crate) fn hold_against(what: &str, sent: &BTreeMap<String, WriteResult>, found: &[String]) {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for text in found {
        *counts.entry(text).or_default() += 1;
    }
    for (text, count) in &counts {
        assert_eq!(*count, 1, "{what}: {text} is there {count} times");
        assert!(sent.contains_key(*text), "{what}: {text} was never sent");
    }
    for (text, result) in sent {
        let is_there = counts.contains_key(text.as_str());
        match result {
            WriteResult::Acknowledged => {
                assert!(is_there, "{what}: {text} was acknowledged and is lost");
            }
            WriteResult::NotApplied => {
                assert!(!is_there, "{what}: {text} was rejected and is there");
            }
            WriteResult::Unknown => {}
        }
    }
}

#[test]
fn the_ledger_finds_loss_doubles_and_phantoms() {
    let sent = BTreeMap::from([
        ("a".to_owned(), WriteResult::Acknowledged),
        ("b".to_owned(), WriteResult::NotApplied),
        ("c".to_owned(), WriteResult::Unknown),
    ]);
    let check = |found: &[&str]| {
        let found: Vec<String> = found.iter().map(|text| (*text).to_owned()).collect();
        std::panic::catch_unwind(|| hold_against("x", &sent, &found)).is_ok()
    };
    assert!(check(&["a"]) && check(&["c", "a"]));
    assert!(!check(&[]), "a loss");
    assert!(!check(&["a", "a"]), "a double");
    assert!(!check(&["a", "b"]), "a refused one");
    assert!(!check(&["a", "d"]), "a phantom");
}
