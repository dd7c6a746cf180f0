//! Deleting with real processes: operators' commands and backups, an upgraded cluster, and a purge under load.
use std::path::Path;
use std::time::{Duration, Instant};

use harness::client::{Client, Login, clip, expect_response};
use harness::cluster::Node;
use harness::process::path;
use harness::wait::{self, TIMEOUT};
use model::cluster::import::{Import, OldRecord, OldUser};
use model::engine::command::{Command as LogCommand, RequestId};
use model::engine::key::{self, Key as _};
use model::engine::overlay::{Changes, Overlay};
use model::engine::read::Read as _;
use model::engine::record::Record as _;
use model::engine::view::View as _;
use model::id::UserId;
use reqwest::Method;
use serde_json::{Value, json};
use storage::state::StateStore as _;
use tests::cluster::Cluster;

use crate::durability::backups::{run, send_message};
use crate::durability::verify::open_state;
use crate::video::renditions::{admin, assert_nothing_is_missing, restore, sweep, until_backlog};

const MARKER: &str = "zebrafinch";
const LIKES: u64 = 100_000;

/// Publishes a video, and returns its id.
pub(crate) async fn publish(client: &Client, author: &Login, title: &str) -> u64 {
    expect_response("publish", client.publish(author, title, clip()).await);
    let query = [
        ("user_id", &*author.id.to_string()),
        ("token", &author.token),
    ];
    let list = client.get("/douyin/publish/list/", &query).await;
    list["video_list"][0]["id"].as_u64().expect("a video")
}

/// Registers a user whose name and texts are the marker, and ben. Each has a video, and they interact in every
/// way that the Douyin API offers. Returns the first user and that user's video.
async fn populate(client: &Client) -> (Login, u64) {
    let user = client.register(MARKER).await;
    let ben = client.register("ben").await;
    let own = publish(client, &user, MARKER).await;
    let bens = publish(client, &ben, "stays").await;
    for (one, other, video, text) in [(&user, &ben, bens, MARKER), (&ben, &user, own, "hi")] {
        for is_on in [true, false, true] {
            expect_response("like", client.favorite(one, video, is_on).await);
            expect_response("follow", client.follow(one, other.id, is_on).await);
        }
        expect_response("comment", client.comment(one, video, text).await);
        send_message(client, one, other, text).await;
    }
    (user, own)
}

async fn until_purged(node: &Node) {
    // This read waits until the node has applied the deletion.
    node.client().get_newest("/douyin/feed/", &[]).await;
    until_backlog(node, "the purge", |it| it["purges"] == json!([])).await;
}

/// Asserts that the state of a stopped node has only the documented remains of the marker's user.
fn assert_only_stubs_remain(data: &Path, user: UserId) {
    let state = open_state(data);
    let view = state.read().expect("readable").view;
    let mut kinds = Vec::new();
    // Deduplication records expire within an hour, and batches of views within the erasure deadline.
    for row in key::TABLE
        .iter()
        .filter(|row| !["Request", "ViewBatch"].contains(&row.name))
    {
        for pair in view.scan(row.tag, &[]) {
            let (key, value) = pair.expect("readable");
            let value = (row.describe_value)(&value).expect("a record");
            let text = format!("{} = {value}", key::describe(&key));
            assert!(!text.contains(MARKER), "{text}");
            kinds.extend(text.contains(&format!("{user:?}")).then_some(row.name));
        }
    }
    kinds.dedup();
    // The erasure journal records the deletion itself, by id.
    kinds.retain(|name| *name != key::Journal::NAME);
    let expected = [
        "UserById",
        "VideoById",
        "ConversationOf",
        "MessageIn",
        "Inbox",
    ];
    assert_eq!(kinds, expected);
}

#[tokio::test]
async fn slow_an_operator_deletes_and_a_backup_with_stubs_is_restored() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(1).await;
    let node = &cluster.nodes[0];
    let (user, video) = populate(&node.client()).await;
    let delete_video = ["video", "delete", &video.to_string()];
    assert_eq!(admin(node, &delete_video).await, Ok(json!({"id": video})));
    let again = admin(node, &delete_video).await.expect_err("it is gone");
    assert!(again.contains("no such video"), "{again}");
    let deleted = admin(node, &["user", "delete", MARKER]).await;
    assert_eq!(deleted, Ok(json!({"id": user.id})));
    node.call(&user.token, "GET /me", Value::Null, 401).await;
    until_purged(node).await;
    cluster.verify().await;

    assert_eq!(sweep(&mut cluster).await, 0, "no backup holds the files");
    let node = &cluster.nodes[0];
    let blobs = assert_nothing_is_missing(node).await;
    assert_eq!([&blobs["named"], &blobs["orphaned"]], [2, 0], "{blobs}");
    let location = cluster.dir.path().join("backups");
    let backup = [
        "backup",
        "--to",
        path(&location),
        "--data",
        path(&node.data),
    ];
    run(&backup).await.expect("a backup");
    cluster.stop(0).await;
    restore(&cluster, path(&location)).await;
    assert_only_stubs_remain(&cluster.nodes[0].data, UserId(user.id));
}

/// Returns the changes that add [`LIKES`] users who like `video` to the state of a stopped node.
fn many_likes(data: &Path, video: u64) -> Changes {
    let state = open_state(data);
    let view = state.read().expect("readable").view;
    let totals = view
        .read(&key::Watermarks {})
        .expect("readable")
        .expect("totals");
    let mut db = Overlay::new(&view);
    let imported = key::Imported { noun: 2, old: 1 };
    db.absorb(Changes::from([(imported.encode(), Some(video.encode()))]));
    let records = (0..LIKES).flat_map(|old| {
        let user = OldUser {
            old,
            name: format!("fan{old}"),
            password_hash: String::new(),
            registered: totals.stamped,
        };
        [
            OldRecord::User(user),
            OldRecord::Like {
                user: old,
                video: 1,
            },
        ]
    });
    let command = LogCommand {
        request: RequestId([0; 16]),
        issued: totals.request_time,
        stamp: totals.stamped,
        actor: None,
        operation: Import {
            records: records.collect(),
        }
        .into(),
    };
    model::engine::apply::apply(&db, command)
        .expect("readable")
        .changes
}

/// Writes [`many_likes`] directly to the states of all three nodes.
async fn insert_likes(cluster: &mut Cluster, video: u64) {
    cluster.verify().await;
    for n in 0..3 {
        cluster.stop(n).await;
    }
    let changes = many_likes(&cluster.nodes[0].data, video);
    for node in &cluster.nodes[..3] {
        let state = open_state(&node.data);
        let marker = state.read().expect("readable").marker;
        state.commit(changes.clone(), marker).expect("written");
        drop((state.make_durable().expect("durable"), state));
    }
    (0..3).for_each(|n| cluster.run(n));
    for node in &cluster.nodes {
        node.ready().await;
    }
}

async fn stored_likes(node: &Node, video: u64) -> u64 {
    let shown = admin(node, &["show", "video", &video.to_string()]).await;
    // The read fails while there is no leader.
    shown.map_or(LIKES, |it| {
        it["video"]["favorite_count"].as_u64().expect("a count")
    })
}

/// Lets each fan like and unlike `video` 100 times, concurrently, and returns the latencies.
async fn like(client: &Client, fans: &[Login], video: u64) -> Vec<Duration> {
    let fans = fans.iter().map(async |fan| {
        let mut latencies = Vec::new();
        for round in 0..200 {
            let started = Instant::now();
            let body = expect_response("like", client.favorite(fan, video, round % 2 == 0).await);
            assert_eq!(body["status_code"], 0, "{body}");
            latencies.push(started.elapsed());
        }
        latencies
    });
    futures_util::future::join_all(fans).await.concat()
}

/// Prints the distribution, and returns the median.
fn report(phase: &str, mut latencies: Vec<Duration>) -> Duration {
    latencies.sort_unstable();
    let count = latencies.len();
    let [median, p90, p99] = [50, 90, 99].map(|percent| latencies[count * percent / 100]);
    eprintln!("{count} likes {phase}: median {median:.1?}, p90 {p90:.1?}, p99 {p99:.1?}");
    median
}

#[tokio::test]
#[ignore = "long: purges 100,000 likes, and measures latency"]
async fn a_video_with_100000_likes_is_deleted_under_load_and_the_purge_survives_a_leader_kill() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.nodes[0].client();
    let author = client.register("anna").await;
    let video = publish(&client, &author, "popular").await;
    let other = publish(&client, &author, "other").await;
    let mut fans = Vec::new();
    for name in ["b", "c", "d", "e"] {
        fans.push(client.register(name).await);
    }
    insert_likes(&mut cluster, video).await;
    let leader = cluster.leader().await;
    let survivor = (leader + 1) % 3;
    let node = &cluster.nodes[survivor];
    let route = format!("/videos/{video}");
    assert_eq!(
        node.call("", &format!("GET {route}"), Value::Null, 200)
            .await["like_count"],
        LIKES
    );
    let client = node.client();
    let mut before = Vec::new();
    let mut during = Vec::new();
    for _ in 0..5 {
        before.extend(like(&client, &fans, other).await);
    }

    let started = Instant::now();
    node.call(&author.token, &format!("DELETE {route}"), Value::Null, 204)
        .await;
    eprintln!("the deletion took {:.1?}", started.elapsed());
    for client in cluster.clients() {
        let request = client.raw(Method::GET, &format!("/v1{route}"));
        let response = request.bearer_auth(&author.token).send().await;
        assert_eq!(response.expect("a response").status(), 404);
    }
    while during.len() < before.len() && stored_likes(node, video).await > LIKES * 2 / 3 {
        during.extend(like(&client, &fans, other).await);
    }
    cluster.kill(leader);
    let node = &cluster.nodes[survivor];
    let left = wait::until("a new leader", TIMEOUT, || async {
        Some(stored_likes(node, video).await).filter(|left| *left < LIKES)
    });
    let left = left.await;
    assert!(left > 0, "the purge ended before the kill");
    wait::until("the purge", 30 * TIMEOUT, || async {
        like(&client, &fans, other).await;
        (stored_likes(node, video).await == 0).then_some(())
    })
    .await;
    until_purged(node).await;
    eprintln!(
        "the purge took {:.0?}; {left} likes were left after the kill",
        started.elapsed()
    );
    cluster.run(leader);
    cluster.nodes[leader].ready().await;
    cluster.verify().await;
    let before = report("before", before);
    let during = report("during the purge", during);
    assert!(
        during <= 2 * before,
        "the median latency has more than doubled"
    );
}
