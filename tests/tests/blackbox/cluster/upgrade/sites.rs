//! The data directories and backups of earlier releases: those that this one upgrades, and those that it rejects.
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::UNIX_EPOCH;

use harness::client::{expect_response, login_of};
use harness::clock::Clock;
use harness::cluster::{Node, S3};
use harness::process::{path, yin};
use harness::wait::{self, TIMEOUT};
use model::engine::key;
use model::engine::level::{LATEST, OLDEST};
use serde_json::Value;
use storage::state::StateStore as _;
use tempfile::TempDir;

use super::status_when;
use crate::durability::verify::open_state;
use crate::http::contract;

/// The kinds of keys that a restore or a repair changes.
const VOLATILE: &str = "ClusterIdentity CurrentTimeline Member Watermarks Erasure Backups Expiry Joining UploadOf UploadExpiry";

/// The site that began with 0.9.0. Its whole log and two backups of that release remain.
const UPGRADED: &str = "0.9.0-0.12.0";
const ADVICE: &str = "with yin 0.12.0 first";

/// A copy of a site that `tests/fixtures/make-site.py` made.
struct Site {
    dir: TempDir,
    /// Its certificates expire, so its processes run on the day when it was made.
    clock: Clock,
}

impl Site {
    fn of(version: &str) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let fixture = format!(
            "{}/fixtures/site-{version}.tar.gz",
            env!("CARGO_MANIFEST_DIR")
        );
        let mut tar = Command::new("tar");
        tar.args(["-xzf", &fixture, "-C", path(dir.path())]);
        harness::process::run(tar).expect("unpacked");
        let clock = Clock::build(dir.path()).expect("a clock");
        let config = dir.path().join("yin.toml");
        let made = config.metadata().expect("a file").mtime();
        let now = UNIX_EPOCH.elapsed().expect("a time").as_secs();
        let ahead = made + 600 - now.cast_signed();
        clock.set_ahead(ahead).expect("set");
        Self { dir, clock }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn command(&self, arguments: &str) -> Command {
        let mut command = harness::cluster::command(yin());
        command.args(arguments.split(' ')).current_dir(&self.dir);
        command.envs(self.clock.environment());
        command
    }

    fn run(&self, arguments: &str) -> String {
        harness::process::run(self.command(arguments)).expect(arguments)
    }

    /// Starts a node in the directory `data`, and waits until it has the latest level.
    async fn start(&self, command: &str, data: &str) -> Node {
        let log = self.path(data).with_extension("log");
        let mut node = Node::new(self.path(data), log).expect("ports");
        let ports = format!(
            "--http-listen {} --cluster-listen {}",
            node.http, node.cluster
        );
        let arguments = format!("{command} --data {data} --config yin.toml {ports}");
        node.start(self.command(&arguments)).expect("started");
        node.ready().await;
        status_when(&node, "the new level", |it| it["level"] == LATEST).await;
        node
    }

    /// Returns the name of a backup; the oldest has the number 0.
    fn backup(&self, number: usize) -> String {
        let list = self.run("backup list --output=json --from backups");
        let list: Value = serde_json::from_str(&list).expect("JSON");
        list[number]["name"].as_str().expect("a name").to_owned()
    }

    /// Checks that a command fails with `advice`, and changes no name, byte, permission or time of a file.
    async fn rejects(&self, arguments: &str, advice: &str) {
        let contents = || {
            let mut tar = Command::new("tar");
            tar.args(["-c", "--sparse", "--sort=name", "data", "backups"]);
            let output = tar.current_dir(&self.dir).output().expect("tar");
            assert!(output.status.success());
            output.stdout
        };
        let before = contents();
        let result = harness::process::run_within(TIMEOUT, self.command(arguments)).await;
        let error = format!("{:#}", result.expect_err(arguments));
        assert!(error.contains(advice), "{arguments}: {error}");
        assert!(contents() == before, "{arguments} changed the site");
    }

    /// Changes the level in `identity.json`.
    fn note_level(&self, level: Option<u32>) {
        let file = self.path("data/identity.json");
        let text = std::fs::read(&file).expect("read");
        let mut identity: serde_json::Map<_, _> = serde_json::from_slice(&text).expect("JSON");
        identity.retain(|name, _| name != "checksum" && name != "level");
        identity.extend(level.map(|level| ("level".to_owned(), level.into())));
        std::fs::write(&file, Value::from(identity).to_string()).expect("written");
    }
}

#[tokio::test]
async fn slow_a_site_that_began_with_0_9_shows_the_same_videos_also_on_a_new_node() {
    let site = Site::of(UPGRADED);
    let first = site.start("up", "data").await;
    site.run("verify --blobs --data data");
    shows_the_recorded_videos(&site, &first).await;
    serves_the_old_site(&first).await;

    // Release 0.9.0 left this unused file, which would prevent the move to a bucket.
    let unused =
        "data/videos/d14db5a1c6951a5d73d5d4d4ce8e5257/v/20261229/d-51TDQZ7x4jCfrptr1goA.mp4";
    std::fs::remove_file(site.path(unused)).expect("removed");
    let mut s3 = S3::new(site.path("s3"), site.path("s3.log")).expect("a port");
    let address = s3.address;
    let process = s3.start(site.command("dev s3")).expect("started");
    process.listening(address).await.expect("it listens");
    let bucket = format!("--s3-path-style --s3-endpoint http://{address}");
    site.run(&format!("bucket move --data data {bucket}"));
    let token = site.run("token --data data");
    let join = format!(
        "serve {bucket} --join {} --token {}",
        first.cluster,
        token.trim()
    );
    let second = site.start(&join, "second").await;
    site.run("verify --data second");
    shows_the_recorded_videos(&site, &second).await;
}

#[tokio::test]
async fn slow_old_backups_are_rejected_reported_and_replaced() {
    let site = Site::of(UPGRADED);
    let old = site.backup(1);
    for point in [&format!("--latest --backup {old}"), "--index 150"] {
        let restore = format!("restore --from backups --data new {point}");
        site.rejects(&restore, ADVICE).await;
    }
    site.run("restore --from backups --with-blobs --data restored");
    let listed = site.run("backup list --from backups");
    assert_eq!(listed.matches("needs yin 0.12.0").count(), 2, "{listed}");

    // Now only backups of 0.9.0 remain, and the log that leads from them to the present.
    let mut clusters = site.path("backups").read_dir().expect("listed");
    let folder = clusters.next().expect("a cluster").expect("read").path();
    std::fs::remove_file(folder.join("backups").join(site.backup(2))).expect("removed");
    let node = site.start("up", "data").await;
    site.run(&format!(
        "config set backup.to {} --data data",
        path(&site.path("backups"))
    ));
    let warning = format!("up to {old}: restoring them needs yin 0.12.0");
    let warns = |status: &Value| status["warnings"].to_string().contains(&warning);
    status_when(&node, "the warning", warns).await;
    // The warning may precede the end of the automatic backup.
    let restore = "restore --from backups --data new";
    let attempt = || async { harness::process::run(site.command(restore)).ok() };
    wait::until("a backup that can be restored", TIMEOUT, attempt).await;
    site.run("backup --keep 1 --data data");
    status_when(&node, "no warning", |it| !warns(it)).await;
}

#[tokio::test]
async fn slow_data_of_an_unsupported_level_is_rejected_and_unchanged() {
    let site = Site::of("0.10.0");
    let serve = "serve --data data --http-listen=127.0.0.1:0";
    for command in [
        serve,
        "up --data data --http-listen=127.0.0.1:0",
        "init --data data",
        "repair --data data --yes",
        "recover --data data --force",
        "restore --from backups --data new",
        "restore --from data --data new",
    ] {
        site.rejects(command, ADVICE).await;
    }
    for (level, advice) in [
        (Some(LATEST + 1), "start the newer build"),
        (Some(9), "with yin 0.9.0"),
        (None, "with yin 0.9.0"),
        // The node crashed before it noted the level, or before it flushed the upgraded state.
        (Some(0), ADVICE),
        (Some(OLDEST), ADVICE),
    ] {
        site.note_level(level);
        site.rejects(serve, advice).await;
    }
    std::fs::write(site.path("data/identity.json"), "corrupt").expect("written");
    site.rejects("repair --data data --yes", ADVICE).await;

    let old = site.path("old").join("a".repeat(32)).join("backups");
    std::fs::create_dir_all(&old).expect("created");
    std::fs::write(old.join("20261226T230141Z-9-1"), "{}").expect("written");
    site.rejects("restore --from old --data new", "with yin 0.9.0")
        .await;
}

#[tokio::test]
async fn slow_a_site_of_0_11_opens_and_its_backup_and_log_replay_to_the_same_bytes() {
    open_and_replay("0.11.0").await;
}

#[tokio::test]
async fn slow_a_site_of_0_12_opens_and_its_backup_and_log_replay_to_the_same_bytes() {
    open_and_replay("0.12.0").await;
}

#[tokio::test]
async fn slow_a_site_of_0_13_opens_and_its_backup_and_log_replay_to_the_same_bytes() {
    open_and_replay("0.13.0").await;
}

async fn open_and_replay(version: &str) {
    let site = Site::of(version);
    let restore = "restore --from backups";
    let first = site.backup(0);
    site.run(&format!("{restore} --data restored"));
    site.run(&format!(
        "{restore} --data replayed --latest --backup {first}"
    ));
    let repaired = Site::of(version);
    std::fs::remove_dir_all(repaired.path("data/state")).expect("removed");
    repaired.run("repair --yes --data data");
    for (data, new) in [
        ("restored", site.path("replayed")),
        ("data", repaired.path("data")),
    ] {
        let is_restore = data == "restored";
        let old = pairs(&site.path(data));
        let new = pairs(&new);
        let mut different: Vec<_> = old.symmetric_difference(&new).map(|it| &it.0).collect();
        // Each restore generates its own signing secret.
        different.retain(|key| !(is_restore && key.starts_with("RotatedKeys")));
        assert!(old.len() > 300 && different.is_empty(), "{different:#?}");

        let node = site.start("up", data).await;
        site.run(&format!("verify --blobs --data {data}"));
        serves_the_old_site(&node).await;
        // A restore turns federation off.
        if !is_restore {
            an_old_opt_in_is_no_consent_to_search(&node).await;
        }
    }
}

/// Returns the stored pairs, except those that a restore changes.
fn pairs(data: &Path) -> BTreeSet<(String, Vec<u8>)> {
    let state = open_state(data);
    let view = state.read().expect("readable").view;
    let rows = key::TABLE
        .iter()
        .filter(|row| !VOLATILE.split(' ').any(|it| it == row.name));
    let all = rows.flat_map(|row| view.scan(row.tag, &[]).collect::<Vec<_>>());
    all.map(|it| it.expect("readable"))
        .map(|(key, value)| (key::describe(&key), value.to_vec()))
        .collect()
}

/// Repeats the requests in `seen.json`, which has the ids of each list, or else the status.
async fn shows_the_recorded_videos(site: &Site, node: &Node) {
    let text = std::fs::read(site.path("seen.json")).expect("read");
    let viewers: [Value; 8] = serde_json::from_slice(&text).expect("JSON");
    let client = node.client();
    for viewer in viewers {
        let token = viewer["token"].as_str().unwrap_or_default();
        for (path, expected) in viewer["seen"].as_object().expect("an object") {
            let (status, body) = client.v1(token, &format!("GET /{path}"), Value::Null).await;
            let seen: Value = match body["items"].as_array() {
                Some(items) => items.iter().map(|it| it["id"].clone()).collect(),
                None => status.into(),
            };
            assert_eq!(seen, *expected, "{path} for {}", viewer["name"]);
        }
    }
}

async fn an_old_opt_in_is_no_consent_to_search(node: &Node) {
    let client = reqwest::Client::builder().no_proxy().build();
    let request = client
        .expect("a client")
        .get(format!("{}/@ben", node.url()));
    let response = request.header("Accept", "application/activity+json").send();
    let actor: Value = response.await.expect("sent").json().await.expect("JSON");
    assert_eq!(actor["name"], "Ben");
    assert_eq!([&actor["discoverable"], &actor["indexable"]], [false; 2]);
}

async fn serves_the_old_site(node: &Node) {
    let client = node.client();
    let credentials = [("username", "ben ali"), ("password", "correct horse")];
    let ben = login_of(&client.post("/douyin/user/login/", &credentials).await);
    let feed = client.get("/douyin/feed/", &[]).await;
    let video = &feed["video_list"][0];
    assert_eq!(video["title"], "Paper lanterns #night");
    contract::media_is_reachable(video).await;
    // In 0.9.0, the setting has the value `refuse`.
    let comment = client.comment(&ben, video["id"].as_u64().expect("an id"), "forbidden");
    assert_eq!(
        expect_response("comment", comment.await)["status_code"],
        1010
    );
}
