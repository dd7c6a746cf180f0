//! A public site on three nodes: invitations and quotas under concurrency, and webhooks across failures.
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use harness::client::{Login, clip, expect_response};
use harness::cluster::Node;
use harness::tier;
use harness::wait::{self, TIMEOUT};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tests::cluster::Cluster;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

/// A webhook receiver. It responds with 503 until it is up.
#[derive(Default)]
struct Receiver {
    is_up: bool,
    first_attempt: Option<Instant>,
    /// The time between the first and the last rejected request.
    outage: Duration,
    /// The bodies by `webhook-id`.
    rejected: BTreeMap<String, Value>,
    accepted: BTreeMap<String, Value>,
}

async fn listen(receiver: Arc<Mutex<Receiver>>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            // The sender may be killed during a request.
            receive(BufReader::new(stream), &receiver).await;
        }
    });
    address
}

async fn receive(mut stream: BufReader<TcpStream>, receiver: &Mutex<Receiver>) -> Option<()> {
    let mut headers = BTreeMap::new();
    let mut line = String::new();
    while stream.read_line(&mut line).await.ok()? > "\r\n".len() {
        let header = line.trim().split_once(": ");
        headers.extend(header.map(|(name, value)| (name.to_owned(), value.to_owned())));
        line.clear();
    }
    let mut body = vec![0; headers.get("content-length")?.parse().ok()?];
    stream.read_exact(&mut body).await.ok()?;
    let id = headers.remove("webhook-id")?;
    let body = serde_json::from_slice(&body).ok()?;
    let status = match &mut *receiver.lock() {
        it if it.is_up => {
            it.accepted.insert(id, body);
            200
        }
        it => {
            it.outage = it.first_attempt.get_or_insert_with(Instant::now).elapsed();
            it.rejected.insert(id, body);
            503
        }
    };
    let response = format!("HTTP/1.1 {status} -\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
    stream.write_all(response.as_bytes()).await.ok()
}

/// Returns the only user that 50 concurrent uses of one invitation admit.
async fn admit_one(nodes: &[Node]) -> Login {
    let printed = nodes[1].yin(&["invite"]).await;
    let invite = printed.lines().next().expect("a code");
    let attempts = (0..50).map(|n| async move {
        let body = json!({"name": format!("guest{n}"), "password": "password", "invite": invite});
        // Few passwords are hashed concurrently.
        wait::until("a decision", TIMEOUT, || async {
            let (_, response) = nodes[n % 3].v1("", "POST /users", body.clone()).await;
            (!matches!(response["status"].as_u64(), Some(429 | 503))).then_some(response)
        })
        .await
    });
    let mut admitted = join_all(attempts).await;
    admitted.retain(|it| it["name"] != "invitation_not_found");
    let [admitted] = &admitted[..] else {
        panic!("{admitted:?}")
    };
    let text = |value: &Value| value.as_str().expect("a string").to_owned();
    Login {
        id: text(&admitted["user"]["id"]).parse().expect("an id"),
        token: text(&admitted["token"]),
    }
}

/// Publishes three videos, of which two win a race of six for the remaining quota.
async fn fill_the_quota(nodes: &[Node], user: &Login) {
    let upload = async |n: usize| {
        let outcome = nodes[n % 3].client().publish(user, "a clip", clip()).await;
        expect_response("an upload", outcome)["status_code"]
            .as_u64()
            .expect("a code")
    };
    let stored = async || {
        let (_, usage) = nodes[0].v1(&user.token, "GET /me/usage", json!({})).await;
        usage["stored_bytes"].as_u64().expect("a number")
    };
    assert_eq!(upload(0).await, 0);
    let size = stored().await;
    let quota = (4 * size - 1).to_string();
    nodes[2]
        .yin(&["config", "set", "quota.stored_bytes", &quota])
        .await;
    let mut codes = join_all((0..6).map(upload)).await;
    codes.sort_unstable();
    assert_eq!(codes, [0, 0, 3060, 3060, 3060, 3060]);
    assert_eq!(stored().await, 3 * size);
}

#[tokio::test]
async fn slow_a_public_site_enforces_its_limits_and_delivers_every_event() {
    let mut cluster = Cluster::start(3).await;
    let first = &cluster.nodes[0];
    let is_suggested = || {
        let suggestions = first.query("status").ok()?["suggestions"].to_string();
        Some(suggestions.contains("preset public"))
    };
    wait::until("the suggestion", TIMEOUT, || async {
        is_suggested()?.then_some(())
    })
    .await;
    first.yin(&["config", "preset", "public"]).await;
    assert_eq!(is_suggested(), Some(false));
    let receiver = Arc::<Mutex<Receiver>>::default();
    let url = format!("http://{}/", listen(receiver.clone()).await);
    for hook in ["moderation", "cdn"] {
        assert!(
            first
                .yin(&["webhook", "set", hook, &url])
                .await
                .starts_with("whsec_")
        );
    }
    let user = admit_one(&cluster.nodes).await;
    fill_the_quota(&cluster.nodes, &user).await;
    let (_, videos) = first
        .v1(
            &user.token,
            &format!("GET /users/{}/videos", user.id),
            json!({}),
        )
        .await;
    let videos = videos["items"].as_array().expect("videos").iter();
    let videos: Vec<_> = videos.map(|it| it["id"].as_str().expect("an id")).collect();
    let hide = json!({"audience": "private"});
    first
        .v1(&user.token, &format!("PATCH /videos/{}", videos[0]), hide)
        .await;
    first
        .v1(&user.token, "PATCH /me/privacy", json!({"private": true}))
        .await;
    let attempted = || async { (receiver.lock().rejected.len() == 2).then_some(()) };
    wait::until("an attempt of each webhook", TIMEOUT, attempted).await;

    let old_leader = cluster.leader().await;
    cluster.kill(old_leader);
    let leader = &cluster.nodes[cluster.leader().await];
    if tier::is_long() {
        let is_long_enough = || async { (receiver.lock().outage.as_secs() >= 60).then_some(()) };
        wait::until("a minute of failed attempts", 3 * TIMEOUT, is_long_enough).await;
    }
    receiver.lock().is_up = true;
    wait::until("empty queues", 2 * TIMEOUT, || async {
        let list = leader.yin(&["webhook", "list", "--output", "json"]).await;
        (list.matches("\"queued\": 0").count() == 2).then_some(())
    })
    .await;
    check_events(
        std::mem::take(&mut *receiver.lock()),
        &videos,
        &user.id.to_string(),
    );
    cluster.verify().await;
}

fn check_events(receiver: Receiver, videos: &[&str], user: &str) {
    let Receiver {
        rejected, accepted, ..
    } = receiver;
    for (id, body) in &rejected {
        assert_eq!(accepted.get(id), Some(body), "{id}");
    }
    let count = |kind: &str| accepted.values().filter(|it| it["type"] == kind).count();
    assert_eq!(
        ["user.created", "video.created", "media.removed"].map(count),
        [1, 3, 3]
    );
    let prefixes = accepted
        .values()
        .filter_map(|it| it["data"]["prefixes"].as_array());
    let prefixes = prefixes
        .flatten()
        .filter_map(|it| Some(it.as_str()?.to_owned()));
    let files = videos
        .iter()
        .flat_map(|id| ["video", "cover"].map(|it| format!("/media/{it}/{id}-")));
    let expected = files.chain([format!("/media/avatar/{user}-")]);
    assert_eq!(BTreeSet::from_iter(prefixes), BTreeSet::from_iter(expected));
}
