//! The deletion of a source with many remixes, with real processes, ffmpeg, other servers and a killed leader.
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::process::Command;
use std::time::Instant;

use futures_util::future::join_all;
use futures_util::stream::{self, StreamExt as _};
use harness::client::{Client, Login};
use harness::cluster::Node;
use harness::ports::free_address;
use harness::process::{run, words};
use harness::tier;
use harness::wait::{self, TIMEOUT};
use reqwest::multipart::{Form, Part};
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};
use tests::cluster::Cluster;
use tests::peer::{self, Peer};

use super::renditions::{assert_nothing_is_missing, until_backlog};
use crate::durability::backups::files_below;

const REMIXERS_MAX: usize = 10;
/// The number of sources of the last remix in a chain.
const CHAIN_LENGTH: usize = 3;
/// The number of concurrent requests.
const CONCURRENCY: usize = 4;

/// A published video.
struct Video {
    id: String,
    author: Login,
}

#[tokio::test]
async fn slow_a_source_leaves_its_remixes_although_the_leader_is_killed() {
    delete_a_source_with(4).await;
}

#[tokio::test]
#[ignore = "long: renders 500 remixes"]
async fn a_source_leaves_its_500_remixes_although_the_leader_is_killed() {
    delete_a_source_with(500).await;
}

async fn delete_a_source_with(count: usize) {
    if tier::lacks(&["ffmpeg"]) {
        return;
    }
    let started = Instant::now();
    let report = |what: &str| println!("{:6.1} s: {what}", started.elapsed().as_secs_f64());
    let (mut cluster, peers, remixers) = start(count.min(REMIXERS_MAX)).await;
    let node = &cluster.nodes[0];
    let anna = node.client().register("anna").await;
    let source = publish(&node.client(), &anna, &clip(&cluster, "red", 440), &[]).await;
    report("the cluster has the source");
    let remixes = add_remixes(&cluster, &source, &remixers, count).await;
    let kept = &remixes[count - 1];
    let like = format!("PUT /videos/{}/like", kept.id);
    node.call(&remixers[0].token, &like, Value::Null, 204).await;
    assert_eq!(read(&node.client(), &source).await["remix_count"], count);
    until_received(&peers, "Create", count).await;
    let files = fetch_files(&cluster, &remixes).await;
    report(&format!(
        "{count} remixes are ready, each node has served their {} URLs, and each peer has their posts",
        files.len()
    ));

    let leader = cluster.leader().await;
    let survivors = [1, 2].map(|offset| (leader + offset) % 3);
    let delete = format!("DELETE /videos/{}", source.id);
    let node = &cluster.nodes[survivors[0]];
    node.call(&anna.token, &delete, Value::Null, 204).await;
    cluster.kill(leader);
    let node = &cluster.nodes[survivors[0]];
    let backlog = until_backlog(node, "a backlog", |_| true).await;
    report(&format!(
        "the source is deleted and the leader is killed; the purge is unfinished: {}",
        backlog["purges"] != json!([])
    ));
    join_all(survivors.map(|n| assert_withdrawn(&cluster.nodes[n], &source, &files))).await;
    cluster.run(leader);
    cluster.nodes[leader].ready().await;
    assert_withdrawn(&cluster.nodes[leader], &source, &files).await;
    report("no node serves any of those URLs");
    until_received(&peers, "Delete", count).await;
    for peer in &peers {
        let [created, deleted] = ["Create", "Delete"].map(|it| peer.objects(it));
        assert_eq!(BTreeSet::from_iter(created), BTreeSet::from_iter(deleted));
    }
    report("each peer has the deletion of each post");

    assert_only_uploads_stay(&cluster, &remixes, &files).await;
    report("the bucket has the uploads, and no mixed file or cover");
    keep_own_part(&cluster.nodes[leader], kept, &files).await;
    cluster.verify().await;
    report("one remixer has kept the own part with its like, and all nodes verify");
}

/// Starts three nodes and two other servers, which follow each of `count` new users.
async fn start(count: usize) -> (Cluster, Vec<Peer>, Vec<Login>) {
    let url = format!("http://{}", free_address().expect("a port"));
    let flags = words(&["--public-url", &url]);
    let cluster = Cluster::start_as(
        3,
        "",
        |dir, n| dir.join(format!("n{n}")),
        |_, node| node.extra.clone_from(&flags),
    );
    let cluster = cluster.await;
    let node = &cluster.nodes[0];
    peer::enable_federation(node).await;
    let addresses = [2, 3].map(|last| Ipv4Addr::new(127, 0, 3, last));
    let peers = join_all(addresses.map(|ip| Peer::start(ip, &url))).await;
    let mut remixers = Vec::new();
    for number in 0..count {
        let name = format!("remixer{number}");
        let login = node.client().register(&name).await;
        let handle = json!({"handle": name});
        node.call(&login.token, "PUT /me/federation", handle, 204)
            .await;
        join_all(peers.iter().map(|it| it.follow(node, login.id))).await;
        remixers.push(login);
    }
    until_backlog(node, "a transcoder", |it| it["transcoders"][0].is_u64()).await;
    (cluster, peers, remixers)
}

/// Returns a clip that is as cheap to render as possible, with one colour and one tone.
fn clip(cluster: &Cluster, colour: &str, hertz: u32) -> Vec<u8> {
    let file = cluster.dir.path().join(format!("{colour}.mp4"));
    let pictures = format!("color={colour}:size=64x64:rate=30:duration=0.2");
    let sound = format!("sine={hertz}:sample_rate=48000:duration=0.2");
    let mut ffmpeg = Command::new("ffmpeg");
    for input in [pictures, sound] {
        ffmpeg.args(["-f", "lavfi", "-i", &input]);
    }
    ffmpeg.args(["-pix_fmt", "yuv420p"]).arg(&file);
    run(ffmpeg).expect("ffmpeg makes a clip");
    std::fs::read(file).expect("the clip")
}

/// Publishes a video that allows remixes, and waits until it is ready.
async fn publish(client: &Client, author: &Login, clip: &[u8], fields: &[(&str, &str)]) -> Video {
    let response = client.fetch(|| {
        let usual = [("title", "a clip"), ("remixes_enabled", "true")];
        let mut form = Form::new();
        for (name, value) in usual.iter().chain(fields) {
            form = form.text((*name).to_owned(), (*value).to_owned());
        }
        let file = Part::bytes(clip.to_vec()).file_name("clip.mp4");
        let request = client.raw(Method::POST, "/v1/videos");
        let request = request.bearer_auth(&author.token);
        request.multipart(form.part("file", file))
    });
    let response = response.await.expect("a response");
    let body: Value = response.json().await.expect("JSON");
    let id = body["id"].as_str().unwrap_or_else(|| panic!("{body}"));
    let video = Video {
        id: id.to_owned(),
        author: author.clone(),
    };
    until_ready(client, &video).await;
    video
}

/// Returns a video as its author sees it after all acknowledged writes.
async fn read(client: &Client, video: &Video) -> Value {
    let response = client.fetch(|| {
        let request = client.raw(Method::GET, &format!("/v1/videos/{}", video.id));
        let request = request.bearer_auth(&video.author.token);
        request.header("X-Yin-Consistency", "linearizable")
    });
    let response = response.await.expect("a response");
    response.json().await.expect("JSON")
}

async fn until_ready(client: &Client, video: &Video) {
    let route = format!("GET /videos/{}", video.id);
    // ffmpeg has a low priority, so a busy machine delays it more than the nodes.
    let shown = wait::until("a rendition", 5 * TIMEOUT, || async {
        let (_, shown) = client.v1(&video.author.token, &route, Value::Null).await;
        (shown["status"] != "processing").then_some(shown)
    });
    let shown = shown.await;
    assert_eq!(shown["status"], "ready", "{shown}");
}

/// Publishes `count` remixes that contain `source`, of which a tenth, and at least two, are remixes of remixes.
async fn add_remixes(
    cluster: &Cluster,
    source: &Video,
    remixers: &[Login],
    count: usize,
) -> Vec<Video> {
    let own = &clip(cluster, "blue", 660);
    let clients = &cluster.clients();
    let chains = count.div_ceil(20);
    let mut remixes: Vec<Video> = Vec::new();
    for depth in 0..CHAIN_LENGTH {
        let sources = match depth {
            0 => vec![source; count - (CHAIN_LENGTH - 1) * chains],
            _ => Vec::from_iter(&remixes[remixes.len() - chains..]),
        };
        let numbered = stream::iter((remixes.len()..).zip(sources));
        let added = numbered.map(|(number, source)| async move {
            // Sounds are the cheapest to render.
            let kind = ["duet", "stitch"].get(number % 23).unwrap_or(&"sound");
            let fields = [("remix_of", source.id.as_str()), ("remix_kind", kind)];
            let author = &remixers[number % remixers.len()];
            publish(&clients[number % clients.len()], author, own, &fields).await
        });
        let added: Vec<_> = added.buffer_unordered(CONCURRENCY).collect().await;
        remixes.extend(added);
    }
    remixes
}

/// Waits until each peer has activities of this type for `count` objects.
async fn until_received(peers: &[Peer], kind: &str, count: usize) {
    let what = format!("{count} activities of the type {kind}");
    let has_all = |peer: &Peer| BTreeSet::from_iter(peer.objects(kind)).len() == count;
    wait::until(&what, 5 * TIMEOUT, || async {
        peers.iter().all(has_all).then_some(())
    })
    .await;
}

/// Fetches all files and covers of the `remixes` from each node, which fills its cache. Returns them by their paths.
async fn fetch_files(cluster: &Cluster, remixes: &[Video]) -> BTreeMap<String, Vec<u8>> {
    until_backlog(&cluster.nodes[0], "the end of all jobs", |backlog| {
        let mut queues = backlog["queues"].as_array().expect("queues").iter();
        queues.all(|it| it["waiting"] == 0 && it["running"] == 0)
    })
    .await;
    let mut files = BTreeMap::new();
    for client in cluster.clients() {
        for remix in remixes {
            let paths = media_paths(&read(&client, remix).await);
            assert!(paths.len() >= 2, "remix {} has {paths:?}", remix.id);
            for path in paths {
                let (status, contents) = get(&client, &path).await;
                assert_eq!(status, StatusCode::OK, "{path}");
                files.insert(path, contents);
            }
        }
    }
    files
}

/// Returns the paths of all files, playlists and covers in the JSON of a video.
fn media_paths(video: &Value) -> BTreeSet<String> {
    let text = video.to_string();
    let paths = text
        .split('"')
        .filter_map(|it| Some(&it[it.find("/media/")?..]));
    paths.map(str::to_owned).collect()
}

async fn get(client: &Client, path: &str) -> (StatusCode, Vec<u8>) {
    let response = client.fetch(|| client.raw(Method::GET, path)).await;
    let response = response.expect("a response");
    let status = response.status();
    (status, response.bytes().await.expect("a body").to_vec())
}

/// Checks that `node` serves none of the `files` as soon as it has applied the deletion of `source`.
async fn assert_withdrawn(node: &Node, source: &Video, files: &BTreeMap<String, Vec<u8>>) {
    let client = &node.client();
    assert_eq!(read(client, source).await["status"], 404);
    let checks = stream::iter(files.keys()).for_each_concurrent(CONCURRENCY, async |path| {
        let (status, _) = get(client, path).await;
        assert_eq!(status, StatusCode::NOT_FOUND, "{}{path}", node.url());
    });
    checks.await;
}

/// Waits for the purges and for a sweep, and then examines the bucket's own files.
async fn assert_only_uploads_stay(
    cluster: &Cluster,
    remixes: &[Video],
    files: &BTreeMap<String, Vec<u8>>,
) {
    let node = &cluster.nodes[cluster.leader().await];
    until_backlog(node, "the purges", |it| it["purges"] == json!([])).await;
    let client = node.client();
    for remix in remixes {
        let shown = read(&client, remix).await;
        assert_eq!(shown["status"], "source_unavailable", "{shown}");
    }
    // Sweeps are then seconds apart.
    let set_deadline = async |s| node.yin(&["config", "set", "erasure.deadline_s", s]).await;
    set_deadline("10").await;
    until_backlog(node, "a sweep", |it| it["replaced_blobs"] == 0).await;
    set_deadline("2592000").await;
    let mixed = BTreeSet::from_iter(files.values());
    let stored = wait::until("the mixed files to leave", TIMEOUT, || async {
        let paths = files_below(&cluster.dir.path().join("s3"));
        let stored = Vec::from_iter(paths.iter().filter_map(|it| std::fs::read(it).ok()));
        (!stored.iter().any(|it| mixed.contains(it))).then_some(stored)
    });
    let mut stored = stored.await;
    stored.retain(|it| it.get(4..8) == Some(b"ftyp"));
    assert_eq!(stored.len(), remixes.len(), "videos in the bucket");
    assert!(stored.iter().all(|it| *it == stored[0]), "uploads differ");
    let report = assert_nothing_is_missing(node).await;
    assert_eq!(report["named"], remixes.len(), "{report}");
}

/// Removes the source from a remix that has one like, and checks that it is then an ordinary video.
async fn keep_own_part(node: &Node, remix: &Video, files: &BTreeMap<String, Vec<u8>>) {
    let client = node.client();
    let route = format!("/videos/{}", remix.id);
    let remove = format!("DELETE {route}/remix");
    node.call(&remix.author.token, &remove, Value::Null, 204)
        .await;
    until_ready(&client, remix).await;
    let shown = node
        .call("", &format!("GET {route}"), Value::Null, 200)
        .await;
    assert_eq!(shown["like_count"], 1, "{shown}");
    assert_eq!(shown["remix"], Value::Null, "{shown}");
    let path = media_paths(&shown["play_url"]).pop_first();
    let (status, own) = get(&client, &path.expect("a file")).await;
    assert_eq!(status, StatusCode::OK);
    assert!(!files.values().any(|it| *it == own), "the file is mixed");
}
