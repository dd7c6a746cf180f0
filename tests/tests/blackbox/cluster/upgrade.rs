//! Upgrades from the previous release: its data directory, its backup, and a running cluster.
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, UNIX_EPOCH};

use harness::client::{expect_response, login_of};
use harness::clock::Clock;
use harness::cluster::{Node, hide_settings};
use harness::process::{path, words, yin};
use harness::wait::{self, TIMEOUT};
use model::engine::key;
use model::engine::level::LATEST;
use serde_json::Value;
use storage::state::StateStore as _;
use tempfile::TempDir;
use tests::cluster::Cluster;
use tests::process::{run, run_program};

use crate::durability::verify::open_state;
use crate::http::contract;
use crate::load::Load;

/// The kinds of keys that a restore or a repair changes.
const VOLATILE: &str = "ClusterIdentity CurrentTimeline Member Watermarks Erasure Backups Expiry Joining UploadOf UploadExpiry";

/// Returns the previous release, which `make test-long` compiles (`tests/scripts/old-yin.sh`).
fn old_yin() -> PathBuf {
    let old = std::env::var_os("YIN_OLD");
    old.expect("set YIN_OLD=$(tests/scripts/old-yin.sh)").into()
}

async fn restart(cluster: &mut Cluster, n: usize, program: Option<PathBuf>) {
    let process = cluster.nodes[n].process.take().expect("it runs");
    let ended = process.terminate(TIMEOUT).await.expect("it stops");
    assert!(ended.success(), "{ended}");
    cluster.nodes[n].program = program;
    cluster.run(n);
    cluster.nodes[n].ready().await;
}

async fn level_when(node: &Node, what: &str, is_expected: impl Fn(&Value) -> bool) {
    wait::until(what, TIMEOUT, || async {
        node.admin("status")
            .ok()
            .filter(|status| is_expected(status))
            .map(drop)
    })
    .await;
}

#[tokio::test]
#[ignore = "long: needs the previous release in YIN_OLD"]
async fn the_douyin_contract_holds_at_every_step_of_an_upgrade() {
    let old = old_yin();
    let mut cluster = Cluster::start_with(3, |_, node| node.program = Some(old.clone())).await;
    let mut load = Load::begin(&cluster, "upgrade").await;
    contract::check(&cluster, 0).await;
    // The first node is also rolled back once.
    let steps = [
        (0, None),
        (1, None),
        (0, Some(old.clone())),
        (0, None),
        (2, None),
    ];
    for (run, (n, program)) in (1..).zip(steps) {
        restart(&mut cluster, n, program).await;
        contract::check(&cluster, run).await;
        cluster.verify().await;
    }
    for node in &cluster.nodes {
        level_when(node, "the new level", |it| it["level"] == LATEST).await;
    }
    contract::check(&cluster, 6).await;
    load.end().await;
    for client in cluster.clients() {
        load.check(&client).await;
        let feed = client.get_newest("/douyin/feed/", &[]).await;
        let videos = feed["video_list"].as_array().expect("a list");
        assert_eq!(videos.len(), 1 + 7 * 3);
        for video in videos {
            contract::media_is_reachable(video).await;
        }
    }
    println!("{} writes", load.ledger.lock().acknowledged_at.len());
    cluster.verify().await;
    rollback_is_rejected(&mut cluster, old).await;
}

/// Checks that an older build now refuses to start, and to join.
async fn rollback_is_rejected(cluster: &mut Cluster, old: PathBuf) {
    let noted = || std::fs::read_to_string(cluster.nodes[2].data.join("identity.json"));
    wait::until("the level to be noted", TIMEOUT, || async {
        noted()
            .ok()
            .filter(|text| text.contains(&format!("\"level\": {LATEST}")))
    })
    .await;
    let process = cluster.nodes[2].process.take().expect("it runs");
    process.terminate(TIMEOUT).await.expect("it stops");
    cluster.nodes[2].program = Some(old.clone());
    cluster.run(2);
    let process = cluster.nodes[2].process.as_mut().expect("it was started");
    let ended = process.ended(Duration::from_secs(10)).await;
    let ended = ended.expect("it ends");
    assert!(!ended.success());
    let log = cluster.nodes[2].log();
    assert!(log.contains("start the newer build again"), "{log}");

    let first = cluster.nodes[0].cluster.to_string();
    let token = cluster.token.clone();
    let data = cluster.dir.path().join("late");
    let join = words(&[
        "serve",
        "--data",
        path(&data),
        "--join",
        &first,
        "--token",
        &token,
    ]);
    let (status, _, errors) = run_program(&old, &join);
    assert!(
        !status.success() && errors.contains(&format!("feature level {LATEST}")),
        "{errors}"
    );

    cluster.nodes[2].program = None;
    cluster.run(2);
    cluster.nodes[2].ready().await;
    cluster.verify().await;
}

/// Unpacks the site that `tests/fixtures/make-site.py` made with the release `version`.
fn old_site(version: &str) -> TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    let fixture = format!(
        "{}/fixtures/site-{version}.tar.gz",
        env!("CARGO_MANIFEST_DIR")
    );
    let mut tar = Command::new("tar");
    tar.args(["-xzf", &fixture, "-C", path(dir.path())]);
    harness::process::run(tar).expect("unpacked");
    dir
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

#[tokio::test]
async fn slow_a_site_of_0_9_opens_and_its_backup_and_log_replay_to_the_same_bytes() {
    open_and_replay("0.9.0").await;
}

#[tokio::test]
async fn slow_a_site_of_0_10_opens_and_its_backup_and_log_replay_to_the_same_bytes() {
    open_and_replay("0.10.0").await;
}

#[tokio::test]
async fn slow_a_site_of_0_11_opens_and_its_backup_and_log_replay_to_the_same_bytes() {
    open_and_replay("0.11.0").await;
}

#[tokio::test]
async fn slow_a_site_of_0_12_opens_and_its_backup_and_log_replay_to_the_same_bytes() {
    open_and_replay("0.12.0").await;
}

async fn open_and_replay(version: &str) {
    let sites = [old_site(version), old_site(version)];
    let [data, repaired] = sites.each_ref().map(|it| it.path().join("data"));
    let [backups, restored, config] =
        ["backups", "restored", "yin.toml"].map(|it| sites[0].path().join(it));
    // The certificates of the fixture expire, so these processes run on the day when it was made.
    let clock = Clock::build(sites[0].path()).expect("a clock");
    let made = config.metadata().expect("a file").mtime();
    let now = UNIX_EPOCH
        .elapsed()
        .expect("a time")
        .as_secs()
        .cast_signed();
    clock.set_ahead(made + 600 - now).expect("set");
    let command = |arguments: &str, data: &Path| {
        let mut command = Command::new(yin());
        hide_settings(&mut command);
        command.args(arguments.split(' ')).arg("--data").arg(data);
        command
            .current_dir(sites[0].path())
            .envs(clock.environment());
        command
    };
    let execute = |arguments: &str, data: &Path| {
        harness::process::run(command(arguments, data)).expect(arguments)
    };

    let (_, list, _) = run(&words(&[
        "backup",
        "list",
        "--output=json",
        "--from",
        path(&backups),
    ]));
    let list: Value = serde_json::from_str(&list).expect("JSON");
    let first = list[0]["name"].as_str().expect("a name");
    execute("restore --from backups --with-blobs", &restored);
    let replayed = sites[0].path().join("replayed");
    execute(
        &format!("restore --from backups --with-blobs --latest --backup {first}"),
        &replayed,
    );
    std::fs::remove_dir_all(repaired.join("state")).expect("removed");
    execute("repair --yes", &repaired);
    for (old, new) in [(&restored, &replayed), (&data, &repaired)] {
        let is_restore = old == &restored;
        let old = pairs(old);
        let new = pairs(new);
        let mut different: Vec<_> = old.symmetric_difference(&new).map(|it| &it.0).collect();
        // Each restore generates its own signing secret.
        different.retain(|key| !(is_restore && key.starts_with("RotatedKeys")));
        assert!(old.len() > 300 && different.is_empty(), "{different:#?}");
    }

    for data in [data, restored] {
        let mut node = Node::new(data.clone(), data.with_extension("log")).expect("ports");
        let http = node.http;
        let cluster = node.cluster;
        let up = format!("up --config yin.toml --http-listen {http} --cluster-listen {cluster}");
        node.start(command(&up, &data)).expect("started");
        node.ready().await;
        level_when(&node, "the new level", |it| it["level"] == LATEST).await;
        execute("verify --blobs", &data);
        serves_the_old_site(&node).await;
        // These releases have federation, which a restore turns off.
        if ["0.11.0", "0.12.0"].contains(&version) && !data.ends_with("restored") {
            an_old_opt_in_is_no_consent_to_search(&node).await;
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

#[test]
fn data_of_an_unsupported_level_is_rejected_and_unchanged() {
    let site = old_site("0.9.0");
    let [data, backups, new] = ["data", "backups", "new"].map(|it| site.path().join(it));
    let file = data.join("identity.json");
    let contents = || {
        Command::new("tar")
            // That file counts failed starts.
            .args([
                "-c",
                "--mtime=@0",
                "--sort=name",
                "--exclude=failures.json",
                path(&data),
            ])
            .output()
            .expect("tar")
            .stdout
    };
    for (level, advice) in [
        (Some(99), "start the newer build"),
        (Some(9), "with yin 0.9.0"),
        (None, "with yin 0.9.0"),
    ] {
        let mut identity: serde_json::Map<_, _> =
            serde_json::from_slice(&std::fs::read(&file).expect("read")).expect("JSON");
        identity.retain(|name, _| name != "checksum" && name != "level");
        identity.extend(level.map(|level| ("level".to_owned(), level.into())));
        std::fs::write(&file, Value::from(identity).to_string()).expect("written");
        let before = contents();
        for command in [
            "serve --http-listen=127.0.0.1:0",
            "up --http-listen=127.0.0.1:0",
            "repair --yes",
        ] {
            let arguments: Vec<_> = command.split(' ').chain(["--data", path(&data)]).collect();
            let (status, _, errors) = run(&words(&arguments));
            assert!(!status.success() && errors.contains(advice), "{errors}");
            assert!(contents() == before, "{command} changed the data");
        }
    }
    let old = backups.join("old").join("a".repeat(32)).join("backups");
    std::fs::create_dir_all(&old).expect("created");
    std::fs::write(old.join("20261226T230141Z-9-1"), "{}").expect("written");
    let (_, _, errors) = run(&words(&[
        "restore",
        "--from",
        path(&backups.join("old")),
        "--data",
        path(&new),
    ]));
    assert!(errors.contains("with yin 0.9.0"), "{errors}");
}
