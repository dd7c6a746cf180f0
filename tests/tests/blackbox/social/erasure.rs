//! A deleted account leaves all files by the erasure deadline, and a restore does not bring it back.
use std::collections::BTreeSet;
use std::fs;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use harness::client::{Login, clip, expect_response};
use harness::clip::with_filler;
use harness::cluster::Node;
use harness::process::path;
use harness::wait::{self, TIMEOUT};
use memchr::memmem;
use serde_json::{Value, json};
use tests::cluster::Cluster;

use crate::durability::backups::{files_below, messages, run, send_message, start};
use crate::operations::config::{config, has_risen};
use crate::operations::traces::metric_value;

const DEADLINE_S: u64 = 40;
// These have no repetitions, so LZ4 leaves them as they are.
const NAME: &str = "qz7wk3xv9jr5";
const TITLE: &str = "Hb4nT8cYp2Ld";
const COMMENT: &str = "Mf6sG1uEa0Ri";
const MESSAGE: &str = "Vo5tC3yKw8Nx";
const IN_VIDEO: &str = "Ds2jP9hBz6Ug";
/// Another user's message. Finding it shows that the search can read the files.
const KEPT: &str = "Xe1mA7lQi4Fc";
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// Returns the markers in the files at or below `place`, including those in Zstandard frames.
fn markers_in(place: &Path) -> BTreeSet<&'static str> {
    let mut found = BTreeSet::new();
    for file in files_below(place).into_iter().chain([place.to_owned()]) {
        // Sockets and directories cannot be read, and a file may have been deleted meanwhile.
        let Ok(mut bytes) = fs::read(file) else {
            continue;
        };
        let mut plain = Vec::new();
        for start in memmem::find_iter(&bytes, &ZSTD_MAGIC) {
            let frame = zstd::Decoder::with_buffer(&bytes[start..]).expect("a decoder");
            // The magic number may occur by chance.
            drop(frame.single_frame().read_to_end(&mut plain));
        }
        bytes.append(&mut plain);
        let all = [NAME, TITLE, COMMENT, MESSAGE, IN_VIDEO, KEPT].into_iter();
        found.extend(all.filter(|it| memmem::find(&bytes, it.as_bytes()).is_some()));
    }
    found
}

fn erasure_warnings(node: &Node) -> Vec<String> {
    let status = node.query("status").expect("a status");
    let all = status["warnings"].as_array().expect("warnings").iter();
    let all = all.map(Value::to_string);
    all.filter(|it| it.contains("erasure.deadline_s")).collect()
}

/// Returns the user who will be deleted, and another one.
async fn write_markers(node: &Node) -> [Login; 2] {
    let client = node.client();
    let [gone, ben] = [client.register(NAME).await, client.register("ben").await];
    let film = with_filler(&clip(), IN_VIDEO.as_bytes());
    expect_response("publish", client.publish(&gone, TITLE, film).await);
    expect_response("publish", client.publish(&ben, "film", clip()).await);
    let feed = client.get("/douyin/feed/", &[("token", &ben.token)]).await;
    let bens = feed["video_list"][0]["id"].as_u64().expect("a video");
    expect_response("comment", client.comment(&gone, bens, COMMENT).await);
    send_message(&client, &gone, &ben, MESSAGE).await;
    let carl = client.register("carl").await;
    send_message(&client, &ben, &carl, KEPT).await;
    assert_eq!(messages(&client, &carl, &ben).await, [KEPT]);
    [gone, ben]
}

/// Restores the log entry `index`, and asserts the status of a request by `user`.
async fn assert_restored(cluster: &Cluster, words: &[&str], index: u64, user: &Login, status: u16) {
    let new = cluster.dir.path().join("new");
    let index = index.to_string();
    let restore = ["restore", "--data", path(&new), "--index", &index];
    let output = run(&[&restore[..], words].concat())
        .await
        .expect("restored");
    assert!(output.contains("all counters are correct"), "{output}");
    let mut node = start(cluster, &new, &[]).await;
    node.call(&user.token, "GET /me", Value::Null, status).await;
    // The new cluster has the same `backup.to`.
    let id = node.query("status").expect("a status")["cluster_id"].take();
    node.process.take().expect("it runs").kill();
    let folder = backups(cluster).join(id.as_str().expect("an id"));
    for folder in [new, folder].into_iter().filter(|it| it.exists()) {
        fs::remove_dir_all(folder).expect("removed");
    }
}

fn backups(cluster: &Cluster) -> PathBuf {
    cluster.dir.path().join("backups")
}

#[tokio::test]
async fn slow_a_deleted_account_is_in_no_file_after_the_deadline_and_is_not_restored() {
    let mut cluster = Cluster::start_configured(3, "[media]\njobs_max = 0\n").await;
    let place = backups(&cluster);
    let bucket = cluster.dir.path().join("s3");
    let node = &cluster.nodes[0];
    has_risen(node).await;
    for (name, value) in [("node", "1"), ("log_every_s", "10"), ("with_blobs", "true")] {
        config(node, &["set", &format!("backup.{name}"), value]).expect("it is set");
    }
    config(node, &["set", "backup.to", path(&place)]).expect("it is set");
    let [gone, ben] = write_markers(node).await;
    let backup = ["backup", "--data", path(&node.data)];
    run(&backup).await.expect("a backup");
    let before = node.query("status").expect("a status")["applied_index"].as_u64();
    let before = before.expect("an index");
    let password = json!({"password": "secret-1"});
    node.call(&gone.token, "POST /me/deletion", password, 202)
        .await;
    run(&backup).await.expect("a backup");
    cluster.verify().await;

    // Before the deadline, the search finds everything.
    let texts = BTreeSet::from([NAME, TITLE, COMMENT, MESSAGE, KEPT]);
    for node in &cluster.nodes {
        let is_uncached = || async { (markers_in(&node.data) == texts).then_some(()) };
        wait::until("the video to leave the media cache", TIMEOUT, is_uncached).await;
    }
    assert_eq!(markers_in(&place), &texts | &[IN_VIDEO].into());
    assert_eq!(markers_in(&bucket), [IN_VIDEO].into());
    let corrupted = node.data.join("damaged-1");
    fs::create_dir(&corrupted).expect("created");
    fs::write(corrupted.join("log"), COMMENT).expect("written");

    cluster.kill(2);
    let from = ["--from", path(&place), "--exact"];
    assert_restored(&cluster, &from[..2], before, &gone, 401).await;
    assert_restored(&cluster, &from, before, &gone, 200).await;
    let from = ["--from", path(&cluster.nodes[2].data)];
    assert_restored(&cluster, &from, before, &gone, 401).await;

    // Only the node that is down misses the deadline.
    let node = &cluster.nodes[0];
    let deadline = DEADLINE_S.to_string();
    config(node, &["set", "erasure.deadline_s", &deadline]).expect("it is set");
    let mut places = vec![place.clone(), bucket];
    places.extend(cluster.nodes[..2].iter().map(|it| it.data.clone()));
    let took = until_erased(node, &ben, &places).await;
    assert!(
        !harness::tier::is_long() || took.as_secs() <= DEADLINE_S,
        "{took:?}"
    );
    wait::until("a warning about node 3", TIMEOUT, || async {
        let count = metric_value(&node.admin_output("metrics").await, "yin_erasure_warnings");
        (count > 0.0 && erasure_warnings(node).concat().contains("node 3 has not")).then_some(())
    })
    .await;
    assert_eq!(markers_in(&cluster.nodes[2].data), texts);

    cluster.run(2);
    let node = &cluster.nodes[0];
    until_erased(node, &ben, &[cluster.dir.path().to_owned()]).await;
    wait::until("the warnings to end", TIMEOUT, || async {
        erasure_warnings(node).is_empty().then_some(())
    })
    .await;
    assert_rest_is_intact(&cluster).await;
}

async fn assert_rest_is_intact(cluster: &Cluster) {
    let node = &cluster.nodes[0];
    let compacted = cluster.nodes.iter().map(|it| it.data.join("state/db"));
    for place in compacted.chain([backups(cluster)]) {
        assert_eq!(markers_in(&place), [KEPT].into(), "{place:?}");
    }
    cluster.verify().await;
    config(node, &["set", "erasure.deadline_s", "--default"]).expect("it is set");
    let restore = [
        "restore",
        "--dry-run",
        "--with-blobs",
        "--data",
        path(&node.data),
    ];
    // A backup that began under the short deadline still replaces the previous one, perhaps during the restore.
    let outcome = wait::until("a restore without deletions", TIMEOUT, || async {
        let listed = BTreeSet::from_iter(files_below(&backups(cluster)));
        let outcome = run(&restore).await;
        let remaining = BTreeSet::from_iter(files_below(&backups(cluster)));
        (outcome.is_ok() || listed.is_subset(&remaining)).then_some(outcome)
    })
    .await;
    let output = outcome.expect("the backups are still usable");
    assert!(output.contains("all counters are correct"), "{output}");
}

/// Waits until only [`KEPT`] is left in `places`. Writes meanwhile, because that advances the cluster's time.
async fn until_erased(node: &Node, user: &Login, places: &[PathBuf]) -> Duration {
    let begun = Instant::now();
    let mut ticks = tokio::time::interval(Duration::from_secs(1));
    loop {
        ticks.tick().await;
        node.call(&user.token, "PATCH /me", json!({"bio": "hello"}), 200)
            .await;
        let found = places
            .iter()
            .map(|place| (place, &markers_in(place) - &[KEPT].into()));
        let left: Vec<_> = found.filter(|(_, markers)| !markers.is_empty()).collect();
        if left.is_empty() {
            println!("erased after {:?}", begun.elapsed());
            return begun.elapsed();
        }
        assert!(
            begun.elapsed() < 3 * TIMEOUT,
            "{left:?}: {:?}",
            erasure_warnings(node)
        );
    }
}
