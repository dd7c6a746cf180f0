//! Backups of a running cluster, and clusters restored from them.
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use harness::client::{Client, Login, clip, expect_response, send};
use harness::cluster::{Node, command};
use harness::process::{path, run_within, words, yin};
use harness::wait::{self, TIMEOUT};
use reqwest::Method;
use serde_json::Value;
use storage::state::StateStore as _;
use tests::cluster::Cluster;

use super::verify::open_state;
use crate::operations::config::{config, has_risen};

const SESSION: &str = "X-Yin-Session";
/// A response has 1,000 messages at most.
const MEANWHILE_MAX: usize = 900;

/// Runs `yin` to its end. Returns what it printed, or its error.
pub(crate) async fn run(words: &[&str]) -> Result<String, String> {
    run_for(TIMEOUT, words).await
}

/// Like [`run`], for a command that may take longer.
pub(crate) async fn run_for(limit: Duration, words: &[&str]) -> Result<String, String> {
    let mut command = command(yin());
    command.args(words);
    let ended = run_within(limit, command).await;
    ended.map_err(|error| format!("{error:#}"))
}

/// Returns the backups in a place.
async fn listed(words: &[&str]) -> Vec<Value> {
    let words = [&["backup", "list", "--output", "json"][..], words].concat();
    let printed = run(&words).await.expect("a list");
    serde_json::from_str(&printed).expect("JSON")
}

pub(crate) async fn send_message(client: &Client, from: &Login, to: &Login, text: &str) {
    let sent = expect_response("a message", client.message(from, to.id, text).await);
    assert_eq!(sent["status_code"], 0, "{sent}");
}

pub(crate) async fn messages(client: &Client, from: &Login, to: &Login) -> Vec<String> {
    let to = to.id.to_string();
    let parameters = [("token", from.token.as_str()), ("to_user_id", &to)];
    let body = client.get("/douyin/message/chat/", &parameters).await;
    let messages = body["message_list"].as_array().cloned();
    let texts = messages.unwrap_or_default().into_iter();
    texts
        .map(|message| message["content"].as_str().unwrap_or_default().to_owned())
        .collect()
}

fn applied(node: &Node) -> u64 {
    let status = node.query("status").expect("status responds");
    status["applied_index"].as_u64().expect("an index")
}

/// Starts a restored node beside its old cluster, and waits until it is ready.
pub(crate) async fn start(cluster: &Cluster, data: &Path, flags: &[&str]) -> Node {
    let log = data.with_extension("log");
    let mut node = Node::new(data.to_owned(), log).expect("free ports");
    node.extra = words(flags);
    let config = cluster.dir.path().join("yin.toml");
    let command = node.command(&yin(), &config, cluster.s3.address);
    node.start(command).expect("it can be started");
    node.ready().await;
    node
}

/// Returns all files below a folder, which may be missing.
pub(crate) fn files_below(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let below = entries.flat_map(|entry| {
        let path = entry.path();
        if path.is_dir() {
            files_below(&path)
        } else {
            vec![path]
        }
    });
    below.collect()
}

/// Returns the bytes of all regular files below a folder, by their paths.
pub(crate) fn contents(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let files = files_below(folder)
        .into_iter()
        .filter(|file| file.is_file());
    files
        .map(|file| (file.clone(), fs::read(file).expect("a file")))
        .collect()
}

/// Returns the files in folders with this name.
fn files_in(folder: &str, all: &[PathBuf]) -> Vec<PathBuf> {
    let is_in = |file: &&PathBuf| file.parent().is_some_and(|it| it.ends_with(folder));
    all.iter().filter(is_in).cloned().collect()
}

#[tokio::test]
async fn story_a_backup_under_load_is_restored_at_a_chosen_entry() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let cluster = Cluster::start(1).await;
    let old = &cluster.nodes[0];
    let client = old.client();
    let [anna, ben] = [client.register("anna").await, client.register("ben").await];
    let data = path(&old.data);
    let place = cluster.dir.path().join("backups");
    let backup = ["backup", "--data", data, "--to", path(&place)];

    // Writes continue while the first backup is made.
    let is_done = Cell::new(false);
    let sending = async {
        let mut count = 0;
        while !is_done.get() && count < MEANWHILE_MAX {
            send_message(&client, &anna, &ben, "meanwhile").await;
            count += 1;
        }
        count
    };
    let backing_up = async {
        let made = run(&backup).await;
        is_done.set(true);
        made
    };
    let (count, made) = tokio::join!(sending, backing_up);
    made.expect("a backup");
    assert!(count > 0);
    send_message(&client, &anna, &ben, "chosen").await;
    let chosen = applied(old);
    send_message(&client, &anna, &ben, "too late").await;
    // This one keeps the log since the first one.
    run(&backup).await.expect("a second backup");

    let new = cluster.dir.path().join("new");
    let from = ["restore", "--from", path(&place), "--data", path(&new)];
    let index = chosen.to_string();
    let restore = [&from[..], &["--index", &index]].concat();
    let restored = run(&restore).await.expect("restored");
    assert!(restored.contains("all counters are correct"), "{restored}");
    let next = format!("First entry not restored: {}", chosen + 1);
    assert!(restored.contains(&next), "{restored}");
    restores_other_moments(&from, &restored, count).await;

    let node = start(&cluster, &new, &[]).await;
    let client = node.client();
    let texts = messages(&client, &anna, &ben).await;
    assert_eq!(texts.len(), count + 1);
    assert_eq!(texts.last().map(String::as_str), Some("chosen"));
    for (node, is_restored) in [(old, false), (&node, true)] {
        let site = node.call("", "GET /site", Value::Null, 200).await;
        assert_eq!(site["timeline"].is_string(), is_restored, "{site}");
    }
    // Old tokens work, also for writes.
    send_message(&client, &ben, &anna, "hello").await;
    let report = node.admin("verify").expect("verify responds");
    assert_eq!(report["difference_count"], 0, "{report:#}");
    let fetch = |client: &Client| {
        let request = client.raw(Method::GET, "/douyin/feed/");
        request.query(&[("token", &anna.token)])
    };
    let position = send(fetch(&old.client()))
        .await
        .position
        .expect("a position");
    let rejected = fetch(&client).header(SESSION, position).send().await;
    let rejected = rejected.expect("a response").text().await.expect("a text");
    assert!(rejected.contains("2007"), "an old position: {rejected}");

    let again = run(&restore).await.expect_err("not empty any more");
    assert!(again.contains("is not empty"), "{again}");
}

/// Queries what would be there at the time of the chosen entry, and at the end of the log. `restored`: what the
/// restore up to that entry printed. `count`: the messages before it.
async fn restores_other_moments(from: &[&str], restored: &str, count: usize) {
    let written = restored.split("written ").nth(1);
    let written = written.and_then(|rest| rest.split_whitespace().next());
    let time = ["--time", written.expect("a time")];
    for (moment, messages) in [(&time[..], count + 1), (&["--latest"][..], count + 2)] {
        let output = run(&[from, moment, &["--dry-run"]].concat()).await;
        let output = output.expect("a dry run");
        assert!(
            output.contains(&format!(" {messages} messages")),
            "{output}"
        );
    }
}

#[tokio::test]
async fn slow_each_flipped_byte_is_reported_before_anything_is_written() {
    let cluster = Cluster::start(1).await;
    let client = cluster.nodes[0].client();
    let [anna, ben] = [client.register("anna").await, client.register("ben").await];
    expect_response("publish", client.publish(&anna, "film", clip()).await);
    let place = cluster.dir.path().join("backups");
    let data = path(&cluster.nodes[0].data);
    let backup = ["backup", "--with-blobs", "--data", data, "--to"];
    let backup = [&backup[..], &[path(&place)]].concat();
    run(&backup).await.expect("a backup");
    let mut needed = files_below(&place);
    // Each manifest repeats the timeline.
    needed.retain(|file| !file.parent().is_some_and(|it| it.ends_with("timelines")));
    let manifest = files_in("backups", &needed).pop().expect("a manifest");
    let name = manifest.file_name().and_then(|name| name.to_str());
    // The next backup keeps the log in between.
    send_message(&client, &anna, &ben, "later").await;
    run(&backup).await.expect("a second backup");
    let log = files_in("log", &files_below(&place));
    assert_eq!(log.len(), 1, "{log:?}");
    needed.extend(log.iter().cloned());

    let new = cluster.dir.path().join("new");
    let restore = ["restore", "--from", path(&place), "--data", path(&new)];
    // Without --with-blobs, a restore does not read the videos.
    let chosen = [
        "--latest",
        "--dry-run",
        "--with-blobs",
        "--backup",
        name.expect("a name"),
    ];
    let restore = [&restore[..], &chosen].concat();
    for file in &needed {
        let sound = fs::read(file).expect("a file");
        let Some(last) = sound.len().checked_sub(1) else {
            continue;
        };
        for place in [0, last / 2, last] {
            let mut corrupted = sound.clone();
            corrupted[place] ^= 1;
            fs::write(file, corrupted).expect("corrupt");
            let error = run(&restore).await.expect_err("corrupt");
            assert!(error.contains("corrupt"), "{file:?}, {place}: {error}");
            assert!(!new.exists(), "{file:?}, {place}: something was written");
        }
        fs::write(file, sound).expect("repaired");
    }
    let sound = fs::read(&log[0]).expect("the log");
    fs::write(&log[0], &sound[1..]).expect("cut");
    let without_log = [&restore[..], &["--allow-incomplete"]].concat();
    let output = run(&without_log).await.expect("the rest is sound");
    assert!(output.contains(" 0 messages"), "{output}");
    fs::remove_file(&log[0]).expect("lost");
    let error = run(&restore)
        .await
        .expect_err("the later message is missing");
    assert!(error.contains("has a gap"), "{error}");
    fs::write(&log[0], sound).expect("repaired");
    let output = run(&restore).await.expect("all is sound again");
    assert!(output.contains(" 1 messages"), "{output}");

    // The log leads from the first backup past a corrupt second one.
    let mut manifests = files_in("backups", &files_below(&place));
    manifests.retain(|other| *other != manifest);
    fs::write(&manifests[0], "corrupt").expect("written");
    let output = run(&restore[..5]).await.expect_err("a warning");
    assert!(output.contains("An older backup was used"), "{output}");
    let node = start(&cluster, &new, &[]).await;
    assert_eq!(messages(&node.client(), &anna, &ben).await, ["later"]);
}

/// Waits until the log in this place has so many messages.
async fn is_kept(place: &Path, messages: usize) {
    let new = place.with_extension("new");
    let restore = ["restore", "--latest", "--dry-run", "--from", path(place)];
    let restore = [&restore[..], &["--data", path(&new)]].concat();
    wait::until("the log to be kept", TIMEOUT, || async {
        let output = run(&restore).await.ok()?;
        output
            .contains(&format!(" {messages} messages"))
            .then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "long: waits for log archiving"]
async fn one_node_keeps_the_log_and_reports_when_it_cannot() {
    let cluster = Cluster::start(3).await;
    let node = &cluster.nodes[0];
    has_risen(node).await;
    let client = node.client();
    let [anna, ben] = [client.register("anna").await, client.register("ben").await];
    let place = cluster.dir.path().join("backups");
    config(node, &["set", "backup.log_every_s", "10"]).expect("it is set");
    config(node, &["set", "backup.to", path(&place)]).expect("it is set");
    is_kept(&place, 0).await;
    send_message(&client, &anna, &ben, "after the backup").await;
    is_kept(&place, 1).await;
    let manifests = files_in("backups", &files_below(&place));
    assert_eq!(manifests.len(), 1, "only one node makes backups");

    // The folder of the log cannot be written for a while.
    let part = files_in("log", &files_below(&place)).pop().expect("a part");
    let folder = part.parent().expect("a folder");
    let away = cluster.dir.path().join("away");
    fs::rename(folder, &away).expect("moved");
    fs::write(folder, "").expect("a file is in its place");
    send_message(&client, &anna, &ben, "not kept yet").await;
    let is_reported = |node: &Node| {
        let status = node.query("status").unwrap_or_default();
        status["warnings"]
            .to_string()
            .contains("log is not archived")
    };
    wait::until("a warning", TIMEOUT, || async {
        cluster.nodes.iter().any(is_reported).then_some(())
    })
    .await;

    // It comes back with corrupt parts. That must not end all further backups.
    for part in files_below(&away) {
        fs::write(part, "damaged").expect("written");
    }
    fs::remove_file(folder).expect("removed");
    fs::rename(&away, folder).expect("moved back");
    wait::until("the warning to end", TIMEOUT, || async {
        (!cluster.nodes.iter().any(is_reported)).then_some(())
    })
    .await;
    let backup = ["backup", "--keep", "1", "--data", path(&node.data)];
    run(&backup).await.expect("a backup");
    is_kept(&place, 2).await;
}

/// Returns a valid clip of 8 MiB.
fn large_clip() -> Vec<u8> {
    harness::clip::with_filler(&clip(), &vec![0xff; 8 << 20])
}

/// In a directory, the node is killed in the middle. In a bucket, the S3 server is.
#[tokio::test]
async fn slow_a_backup_that_is_interrupted_is_marked_and_never_restored() {
    let mut cluster = Cluster::start_without_transcoding().await;
    has_risen(&cluster.nodes[0]).await;
    let client = cluster.nodes[0].client();
    let anna = client.register("anna").await;
    expect_response("publish", client.publish(&anna, "film", large_clip()).await);
    let dir = cluster.dir.path().to_owned();
    let data = path(&cluster.nodes[0].data).to_owned();
    let endpoint = format!("http://{}", cluster.s3.address);
    let server = ["--s3-path-style", "--s3-endpoint", &endpoint];
    let folder = dir.join("backups");
    let new = dir.join("new");
    for (place, files) in [
        (path(&folder), folder.clone()),
        ("s3://yin/safe", dir.join("s3/yin/safe")),
    ] {
        // So the video takes eight seconds.
        let slow = ["set", "backup.mib_per_s", "1"];
        config(&cluster.nodes[0], &slow).expect("it is set");
        let backup = ["backup", "--with-blobs", "--data", &data, "--to", place];
        let is_bucket = place.starts_with("s3:");
        let breaking_off = async {
            wait::until("a part of the backup", TIMEOUT, || async {
                (!files_in("files", &files_below(&files)).is_empty()).then_some(())
            })
            .await;
            if is_bucket {
                cluster.s3.kill();
            } else {
                cluster.kill(0);
            }
        };
        let (made, ()) = tokio::join!(run(&backup), breaking_off);
        made.expect_err("it was interrupted");
        if is_bucket {
            cluster.start_s3().await;
        } else {
            cluster.run(0);
            cluster.nodes[0].ready().await;
        }

        let list = [&["--from", place][..], &server].concat();
        let backups = listed(&list).await;
        assert_eq!(backups.len(), 1, "{backups:#?}");
        assert_eq!(backups[0]["is_complete"], false, "{backups:#?}");
        let restore = ["restore", "--from", place, "--data", path(&new)];
        let restore = [&restore[..], &server].concat();
        let error = run(&restore).await.expect_err("nothing complete");
        assert!(error.contains("no complete backup"), "{error}");

        let fast = ["set", "backup.mib_per_s", "--default"];
        config(&cluster.nodes[0], &fast).expect("it is set");
        run(&backup).await.expect("the next one succeeds");
        let backups = listed(&list).await;
        assert_eq!(backups.len(), 1, "{backups:#?}");
        assert_eq!(backups[0]["is_complete"], true, "{backups:#?}");
        let drill = [&restore[..], &["--drill"]].concat();
        run(&drill).await.expect("it can be restored");
        assert!(!new.exists(), "the drill left something behind");
    }
}

#[tokio::test]
async fn slow_scheduled_backups_are_tried_and_old_ones_deleted() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let cluster = Cluster::start(1).await;
    let node = &cluster.nodes[0];
    has_risen(node).await;
    let place = cluster.dir.path().join("backups");
    let place = path(&place);
    let data = path(&node.data);
    config(node, &["set", "backup.to", place]).expect("it is set");
    let latest = || async { Some(node.query("status").ok()?["backup"].clone()) };
    wait::until("a scheduled backup", TIMEOUT, || async {
        (latest().await?["place"] == place).then_some(())
    })
    .await;
    config(node, &["set", "backup.drill_every_d", "1"]).expect("it is set");
    wait::until("a drill", TIMEOUT, || async {
        latest().await?["drilled_ms"].as_u64()
    })
    .await;
    wait::until("the age as a metric", TIMEOUT, || async {
        let metrics = node.admin_output("metrics").await;
        let mut lines = metrics.lines();
        let made = lines.find_map(|line| line.strip_prefix("yin_backup_time_seconds "))?;
        (made != "0").then_some(())
    })
    .await;

    let client = node.client();
    for name in ["anna", "ben"] {
        client.register(name).await;
        let backup = ["backup", "--keep", "1", "--data", data];
        run(&backup).await.expect("a backup");
    }
    let backups = listed(&["--data", data]).await;
    assert_eq!(backups.len(), 1, "{backups:#?}");
    // The place is that of the cluster.
    let tried = run(&["restore", "--drill", "--data", data]).await;
    let tried = tried.expect("the last one has all its files");
    assert!(tried.contains(" 2 users"), "{tried}");
    for folder in ["backup", "drill", "restore-test"] {
        assert!(!node.data.join(folder).exists(), "{folder} is left");
    }
}

/// Checks that a node shows the only video, and plays it.
pub(crate) async fn plays(node: &Node) {
    let feed = node.client().get("/douyin/feed/", &[]).await;
    let url = feed["video_list"][0]["play_url"].as_str().expect("a URL");
    let video = reqwest::get(url).await.expect("a response");
    let video = video.bytes().await.expect("a video");
    assert!(video == clip(), "{url} has {} bytes", video.len());
}

#[tokio::test]
async fn slow_videos_are_restored_and_one_old_disk_is_enough() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(1).await;
    let client = cluster.nodes[0].client();
    let [anna, ben] = [client.register("anna").await, client.register("ben").await];
    let dir = cluster.dir.path().to_owned();
    let place = dir.join("backups");
    let new = dir.join("new");
    let data = path(&cluster.nodes[0].data).to_owned();
    let backup = ["backup", "--with-blobs", "--data", &data, "--to"];
    let backup = [&backup[..], &[path(&place)]].concat();
    run(&backup).await.expect("a backup");
    expect_response("publish", client.publish(&anna, "film", clip()).await);
    let published = applied(&cluster.nodes[0]).to_string();
    send_message(&client, &anna, &ben, "last words").await;
    run(&backup).await.expect("a second backup");

    // The new cluster has another bucket, without any video. It begins with the first backup and the log, and only
    // the second backup has the video.
    fs::create_dir(dir.join("s3/other")).expect("a bucket is made");
    let endpoint = format!("http://{}", cluster.s3.address);
    let bucket = ["--s3-bucket", "other", "--s3-endpoint", &endpoint];
    let restore = ["restore", "--with-blobs", "--from", path(&place), "--data"];
    let restore = [&restore[..], &[path(&new), "--s3-path-style"], &bucket].concat();
    let restore = [&restore[..], &["--index", &published]].concat();
    let forgetful = [&restore[..1], &restore[2..]].concat();
    let rejected = run(&forgetful).await.expect_err("the videos are missing");
    assert!(rejected.contains("add --with-blobs"), "{rejected}");
    run(&restore).await.expect("restored");
    plays(&start(&cluster, &new, &bucket[..2]).await).await;

    // Everything else is lost, and only the directory of a stopped node is left.
    cluster.stop(0).await;
    let copy = dir.join("copy");
    let restore = ["restore", "--from", &data, "--data", path(&copy)];
    for earlier in [["--time", "2020-01-01T00:00:00Z"], ["--index", &published]] {
        let rejected = run(&[&restore[..], &earlier].concat()).await;
        let rejected = rejected.expect_err("the directory has later writes");
        assert!(rejected.contains("use an older backup"), "{rejected}");
    }
    let before = contents(Path::new(&data));
    run(&restore).await.expect("restored");
    assert!(
        before == contents(Path::new(&data)),
        "the source was changed"
    );
    let node = start(&cluster, &copy, &[]).await;
    plays(&node).await;
    assert_eq!(messages(&node.client(), &anna, &ben).await, ["last words"]);
}

#[tokio::test]
async fn slow_a_restarted_node_records_its_backup_without_a_quorum_and_removes_leftovers() {
    let mut cluster = Cluster::start(3).await;
    // A leader would keep the announcement in its log.
    let follower = (cluster.leader().await + 1) % 3;
    for other in (0..3).filter(|it| *it != follower) {
        cluster.kill(other);
    }
    let data = cluster.nodes[follower].data.clone();
    let location = cluster.dir.path().join("backups");
    run(&["backup", "--data", path(&data), "--to", path(&location)])
        .await
        .expect("a backup");
    cluster.kill(follower);
    let leftover = data.join("repair.tmp");
    fs::create_dir_all(leftover.join("state")).expect("created");

    for node in 0..3 {
        cluster.run(node);
    }
    let notes = data.join("unrecorded.json");
    wait::until("the backup to be recorded", TIMEOUT, || async {
        (!notes.exists()).then_some(())
    })
    .await;
    // This makes the node apply the record before it stops.
    cluster.nodes[follower].ready().await;
    cluster.nodes[follower].client().register("anna").await;
    cluster.stop(follower).await;

    assert!(!leftover.exists());
    let backups = listed(&["--from", path(&location)]).await;
    let name = backups[0]["name"].as_str().expect("a name");
    let id = name.rsplit('-').nth(1).expect("an id");
    let id = u64::from_str_radix(id, 16).expect("hexadecimal");
    let state = open_state(&data);
    let view = state.read().expect("readable").view;
    assert!(model::cluster::backup::is_own(&view, id).expect("readable"));
}
