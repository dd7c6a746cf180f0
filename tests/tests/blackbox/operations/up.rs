//! `yin up`: a site on one machine with its videos on the local disk, and its growth into a cluster.
#[cfg(test)]
mod backups;
#[cfg(test)]
mod members;

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use harness::client::{Client, Login, Outcome, clip};
use harness::clip::with_filler;
use harness::cluster::{Node, command, hide_settings};
use harness::process::{path, yin};
use harness::tier;
use harness::wait::{self, TIMEOUT};
use reqwest::Method;
use rustix::process::Signal;
use serde_json::{Value, json};
use tests::cluster::Cluster;

use crate::durability::corruption::{Mount, lock_mounts};
use crate::load::Load;
use crate::social::app;

/// The files of the acknowledged uploads, by title.
type Uploads = BTreeMap<String, Vec<u8>>;

/// Returns a cluster of one node that has not run yet. It does not transcode, so videos are served as uploaded.
async fn empty_server(parent: Option<&Path>) -> Cluster {
    let place = |dir: &Path, _| parent.unwrap_or(dir).join("site");
    Cluster::prepare(1, "[media]\njobs_max = 0\n", place, |_, _| {}).await
}

/// Runs `yin up` without S3 flags or keys. Returns the code in the first admin's link, if it prints one.
async fn up(cluster: &mut Cluster) -> Option<String> {
    let mut up = Command::new(yin());
    hide_settings(&mut up);
    up.arg("up");
    start(cluster, up).await
}

async fn start(cluster: &mut Cluster, mut up: Command) -> Option<String> {
    let node = &mut cluster.nodes[0];
    up.args(["--data", path(&node.data), "--config"])
        .arg(cluster.dir.path().join("yin.toml"))
        .args(["--http-listen", &node.http.to_string()])
        .args(["--cluster-listen", &node.cluster.to_string()]);
    let before = node.log().len();
    node.start(up).expect("started");
    node.ready().await;
    let printed = node.log().split_off(before);
    assert!(printed.contains(&format!("is at {}\n", node.url())));
    let (_, link) = printed.split_once(&format!("{}/#/signup?invite=", node.url()))?;
    Some(link.split_once("&admin")?.0.to_owned())
}

/// Runs a command for the first node, with the keys of the bucket. Returns its output, or its errors.
async fn run_admin(cluster: &Cluster, words: &str) -> Result<String, String> {
    let mut pending = tokio::process::Command::from(command(yin()));
    pending.args(words.split(' ')).kill_on_drop(true);
    let output = pending.arg("--data").arg(&cluster.nodes[0].data).output();
    let output = tokio::time::timeout(2 * TIMEOUT, output).await;
    let output = output.expect("it ends").expect("it starts");
    let [printed, errors] =
        [output.stdout, output.stderr].map(|it| String::from_utf8(it).expect("UTF-8"));
    output.status.success().then_some(printed).ok_or(errors)
}

fn move_command(cluster: &Cluster) -> String {
    let address = cluster.s3.address;
    format!("bucket move --s3-path-style --s3-endpoint http://{address}")
}

pub(crate) async fn sign_up(
    client: &Client,
    name: &str,
    invite: Option<&str>,
) -> Result<Login, Value> {
    let body = json!({"name": name, "password": "correct horse", "invite": invite});
    let request = client.raw(Method::POST, "/v1/users").json(&body);
    let body: Value = request
        .send()
        .await
        .expect("a response")
        .json()
        .await
        .expect("JSON");
    let token = body["token"].as_str().ok_or(body["code"].clone())?;
    let id = body["user"]["id"].as_str().expect("an id");
    let token = token.to_owned();
    let id = id.parse().expect("a number");
    Ok(Login { id, token })
}

/// Starts a site without quotas, and returns its admin.
async fn open_site(cluster: &mut Cluster) -> Login {
    let code = up(cluster).await;
    let admin = sign_up(&cluster.nodes[0].client(), "ada", code.as_deref()).await;
    for change in [
        "registration open",
        "quota.uploads_per_day 0",
        "quota.comments_per_day 0",
        "quota.new_account_actions_per_day 0",
    ] {
        run_admin(cluster, &format!("config set {change}"))
            .await
            .expect("a valid setting");
    }
    admin.expect("the admin")
}

/// Uploads a new video of about `bytes`. Returns whether that was acknowledged.
async fn upload(client: &Client, login: &Login, bytes: usize, uploads: &mut Uploads) -> bool {
    let title = format!("{:?}", std::time::Instant::now()).replace(|c: char| !c.is_numeric(), "");
    let file = with_filler(&clip(), title.repeat(bytes / title.len()).as_bytes());
    let outcome = client.publish(login, &title, file.clone()).await;
    let is_stored = matches!(outcome, Outcome::Responded(body) if body["status_code"] == 0);
    uploads.extend(is_stored.then_some((title, file)));
    is_stored
}

/// Checks that the node serves all `uploads`, byte for byte.
async fn watch(client: &Client, login: &Login, uploads: &Uploads) {
    let id = login.id.to_string();
    let query = [("user_id", id.as_str()), ("token", &login.token)];
    let list = client.get_newest("/douyin/publish/list/", &query).await;
    let videos = list["video_list"].as_array().expect("a list");
    for (title, file) in uploads {
        let video = videos.iter().find(|it| it["title"] == **title);
        let url = video.expect("no video is lost")["play_url"].as_str();
        let response = reqwest::get(url.expect("a URL")).await.expect("a response");
        assert_eq!(response.status(), 200, "{url:?}");
        assert!(
            response.bytes().await.expect("a body") == *file,
            "{url:?} differs"
        );
    }
}

#[tokio::test]
async fn without_a_data_directory_a_local_site_is_kept_in_the_home_directory() {
    let home = tempfile::tempdir().unwrap();
    let data = home.path().join(".local/share/yin");
    let mut node = Node::new(data.clone(), home.path().join("log")).unwrap();
    let bare = |words: &str| {
        let mut command = Command::new(yin());
        hide_settings(&mut command);
        command.args(words.split(' ')).env("HOME", home.path());
        command.env_remove("XDG_DATA_HOME");
        command
    };
    let asks_for_data = |words| {
        let output = bare(words).output().unwrap();
        output.status.code() == Some(2)
            && String::from_utf8_lossy(&output.stderr).contains("--data")
    };
    assert!(asks_for_data("status"));
    let public = bare("up --behind-proxy").output().unwrap();
    let errors = String::from_utf8_lossy(&public.stderr);
    assert!(errors.contains("specify --data"), "{errors}");

    // The default ports may be in use.
    let mut up = bare("up");
    up.args(["--http-listen", &node.http.to_string()]);
    up.args(["--cluster-listen", &node.cluster.to_string()]);
    node.start(up).unwrap();
    node.ready().await;
    node.wait_for_log(&format!("--data {}\n", path(&data)))
        .await;
    assert_eq!(node.query("status").unwrap()["role"], "leader");

    let backup = format!("backup --to {}", path(&home.path().join("backups")));
    for words in ["members", "config set site.name Home", &backup] {
        let output = bare(words).output().unwrap();
        assert!(output.status.success(), "{words}: {output:?}");
    }
    for (words, printed) in [
        ("config set registration open", "anybody can register"),
        ("config set registration --default", "open -> invite"),
        ("config set registration --unset", "invite -> default"),
    ] {
        let output = String::from_utf8(bare(words).output().unwrap().stdout).unwrap();
        assert!(output.contains(printed), "{words}: {output}");
    }
    // This is the node's response, so the command has found it.
    let token = bare("token").output().unwrap();
    let errors = String::from_utf8_lossy(&token.stderr);
    assert!(errors.contains("yin bucket move"), "{errors}");
    for words in ["init", "repair", "recover", "restore"] {
        assert!(asks_for_data(words), "{words}");
    }
}

#[tokio::test]
async fn the_environment_alone_configures_a_site_and_empty_variables_are_unset() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut node = Node::new(data.clone(), dir.path().join("log")).unwrap();
    let bare_up = |text: &str| {
        let mut up = Command::new(yin());
        hide_settings(&mut up);
        up.arg("up").env("YIN_DATA", &data);
        up.env("YIN_CONFIG_TEXT", text);
        for name in "CONFIG DOMAIN BEHIND_PROXY JOIN S3_BUCKET S3_PATH_STYLE MEMORY_BYTES MAIL_PASSWORD_FILE LOG".split(' ') {
            up.env(format!("YIN_{name}"), "");
        }
        up
    };
    let misspelt = bare_up("[medai]").output().unwrap();
    let errors = String::from_utf8_lossy(&misspelt.stderr);
    assert!(errors.contains("parsing YIN_CONFIG_TEXT"), "{errors}");

    let text = format!(
        "http.listen = '{}'\ncluster.listen = '{}'\nmedia.jobs_max = 0",
        node.http, node.cluster
    );
    node.start(bare_up(&text)).unwrap();
    node.ready().await;
    assert!(data.join("videos.json").exists());
}

#[tokio::test]
async fn slow_one_command_makes_a_site_whose_videos_survive_a_restore_and_a_move() {
    let mut cluster = empty_server(None).await;
    let client = cluster.nodes[0].client();
    let data = cluster.nodes[0].data.clone();
    // Somebody's home directory is not a data directory.
    std::fs::create_dir_all(data.join("videos/holiday")).unwrap();
    for (words, advice) in [
        ("up", "choose an empty data directory"),
        (
            "up --join 127.0.0.1:1 --s3-bucket clips",
            "choose an empty data directory",
        ),
        ("up --join 127.0.0.1:1", "needs the cluster's bucket"),
    ] {
        let error = run_admin(&cluster, words).await.unwrap_err();
        assert!(error.contains(advice), "{error}");
    }
    std::fs::remove_dir(data.join("videos/holiday")).unwrap();
    let code = up(&mut cluster).await.expect("a link");
    let uninvited = sign_up(&client, "eve", None).await;
    assert_eq!(uninvited.err().unwrap(), 2061, "an invitation is required");
    cluster.kill(0);
    assert_eq!(up(&mut cluster).await.as_ref(), Some(&code));
    let ada = sign_up(&client, "ada", Some(&code)).await.unwrap();
    let me = cluster.nodes[0].call(&ada.token, "GET /me", Value::Null, 200);
    assert_eq!(me.await["role"], "admin");
    let second = sign_up(&client, "eve", Some(&code)).await;
    assert_eq!(second.err().unwrap(), 2062, "the invitation is used up");
    let mut uploads = Uploads::new();
    assert!(upload(&client, &ada, 600_000, &mut uploads).await);

    let backups = cluster.dir.path().join("backups");
    for has_backups in [false, true] {
        let stats = cluster.nodes[0]
            .call(&ada.token, "GET /moderation/stats", Value::Null, 200)
            .await;
        assert_eq!(stats["has_backups"], has_backups);
        let status = cluster.nodes[0].query("status").unwrap().to_string();
        assert_eq!(
            !status.contains("there are no scheduled backups"),
            has_backups
        );
        let set = format!("config set backup.to {}", path(&backups));
        run_admin(&cluster, &set).await.unwrap();
    }
    run_admin(&cluster, "config set registration open")
        .await
        .unwrap();
    run_admin(&cluster, "backup").await.unwrap();

    // The machine is lost.
    cluster.kill(0);
    std::fs::remove_dir_all(&data).unwrap();
    let restore = format!("restore --from {}", path(&backups));
    run_admin(&cluster, &restore).await.unwrap();

    assert_eq!(up(&mut cluster).await, None);

    let site = cluster.nodes[0].call(&ada.token, "GET /site", Value::Null, 200);
    assert_eq!(site.await["registration"], "open");
    watch(&client, &ada, &uploads).await;

    let too_early = run_admin(&cluster, "token").await.unwrap_err();
    assert!(too_early.contains("run `yin bucket move`"), "{too_early}");
    let move_videos = move_command(&cluster);
    let wrong = run_admin(&cluster, &format!("{move_videos} --s3-bucket typo")).await;
    assert!(wrong.unwrap_err().contains("there is no bucket"));
    run_admin(&cluster, &move_videos).await.unwrap();
    cluster.kill(0);
    assert!(!data.join("videos").exists());
    std::fs::remove_dir_all(data.join("cache")).unwrap();
    up(&mut cluster).await;
    assert!(upload(&client, &ada, 1_000, &mut uploads).await);
    watch(&client, &ada, &uploads).await;
    run_admin(&cluster, "verify --blobs").await.unwrap();
    run_admin(&cluster, "token").await.unwrap();
}

async fn restart_with_bucket(cluster: &mut Cluster, bucket: &str) {
    let endpoint = format!("http://{}", cluster.s3.address);
    let mut up = command(yin());
    up.args([
        "up",
        "--s3-path-style",
        "--s3-endpoint",
        &endpoint,
        "--s3-bucket",
        bucket,
    ]);
    cluster.kill(0);
    start(cluster, up).await;
}

async fn until_warning(cluster: &Cluster, words: &str, is_expected: bool) {
    wait::until(words, TIMEOUT, || async {
        let warnings = cluster.nodes[0].query("status").ok()?["warnings"].to_string();
        (warnings.contains(words) == is_expected).then_some(())
    })
    .await;
}

#[tokio::test]
async fn slow_named_s3_settings_apply_after_a_move_and_an_empty_bucket_is_reported() {
    let mut cluster = empty_server(None).await;
    let code = up(&mut cluster).await;
    let client = cluster.nodes[0].client();
    let ada = sign_up(&client, "ada", code.as_deref()).await.unwrap();
    assert!(upload(&client, &ada, 1_000, &mut Uploads::new()).await);
    let buckets = cluster.dir.path().join("s3");
    std::fs::create_dir(buckets.join("new")).unwrap();

    restart_with_bucket(&mut cluster, "yin").await;
    until_warning(&cluster, "the videos are on this node's disk", true).await;
    let move_videos = move_command(&cluster);
    let other = run_admin(&cluster, &format!("{move_videos} --s3-bucket new")).await;
    assert!(other.unwrap_err().contains("would use after a restart"));
    run_admin(&cluster, &move_videos).await.unwrap();

    restart_with_bucket(&mut cluster, "new").await;
    until_warning(&cluster, "wrong bucket or an outdated copy", true).await;
    let mut copy = Command::new("cp");
    copy.args(["-r", "yin/.", "new"]).current_dir(buckets);
    assert!(copy.status().unwrap().success());
    until_warning(&cluster, "missing or corrupt", false).await;
    let verified = run_admin(&cluster, "verify --blobs").await.unwrap();
    assert!(
        verified.contains("the bucket \"new\" at http"),
        "{verified}"
    );

    // The first bucket may be outdated now.
    cluster.kill(0);
    let unnamed = run_admin(
        &cluster,
        "up --http-listen 127.0.0.1:0 --cluster-listen 127.0.0.1:0",
    )
    .await;
    assert!(unnamed.unwrap_err().contains("this node last used"));
}

#[tokio::test]
#[ignore = "long: needs root, and restarts the node five times"]
async fn a_power_cut_after_an_upload_loses_nothing() {
    let Some(_mounts) = lock_mounts() else { return };
    let disks = tempfile::tempdir().unwrap();
    let at = disks.path().join("disk");
    let disk = Mount::ext4(&at, 700);
    let canary = at.join("canary");
    let mut cluster = empty_server(Some(&at)).await;
    let ada = open_site(&mut cluster).await;
    let client = cluster.nodes[0].client();
    let mut uploads = Uploads::new();
    for bytes in [1_000, 300_000, 9_000_000, 1_000, 2_000_000] {
        assert!(upload(&client, &ada, bytes, &mut uploads).await);
        std::fs::write(&canary, [7; 4_096]).unwrap();
        disk.cut_power();
        cluster.kill(0);
        disk.unmount();
        disk.mount();
        let kept = std::fs::read(&canary).unwrap_or_default();
        assert!(kept.is_empty(), "the power cut lost nothing unsynced");

        up(&mut cluster).await;
        watch(&client, &ada, &uploads).await;
        run_admin(&cluster, "verify --blobs").await.unwrap();
    }
}

/// Runs `work` while a client uploads and watches videos at the first node. No request may fail.
async fn while_in_use(client: &Client, ada: &Login, all: &mut Uploads, work: impl Future) {
    let is_done = AtomicBool::new(false);
    let earlier = all.clone();
    let uploading = async {
        while !is_done.load(Ordering::Relaxed) {
            assert!(upload(client, ada, 50_000, all).await);
        }
    };
    let watching = async {
        while !is_done.load(Ordering::Relaxed) {
            watch(client, ada, &earlier).await;
        }
    };
    tokio::join!(uploading, watching, async {
        work.await;
        is_done.store(true, Ordering::Relaxed);
    });
}

#[tokio::test]
#[ignore = "long: moves videos and adds nodes under load"]
async fn a_site_moves_to_a_bucket_and_grows_to_three_nodes() {
    let mut cluster = empty_server(None).await;
    cluster.configure("media_cache_bytes = 0\n[media]\njobs_max = 0\n");
    // Only `yin init` gives a token before the move.
    let token = run_admin(&cluster, "init --uses 2").await.unwrap();
    token.trim().clone_into(&mut cluster.token);
    let ada = open_site(&mut cluster).await;
    let client = cluster.nodes[0].client();
    let mut uploads = Uploads::new();
    for bytes in [9_000_000].into_iter().chain([200_000; 20]) {
        assert!(upload(&client, &ada, bytes, &mut uploads).await);
    }
    let mut load = Load::begin(&cluster, "one").await;
    let second = cluster.add();
    cluster.nodes[second]
        .wait_for_log("run `yin bucket move`")
        .await;
    cluster.kill(second);

    // The bucket stalls after the move has begun, and then the command and the node are killed.
    let move_videos = move_command(&cluster);
    let data = cluster.nodes[0].data.clone();
    let has_begun = wait::until("the move", TIMEOUT, || async {
        let place = std::fs::read_to_string(data.join("videos.json")).unwrap();
        place.contains("endpoint").then_some(())
    });
    tokio::select! {
        ended = run_admin(&cluster, &move_videos) => panic!("not interrupted: {ended:?}"),
        () = has_begun => {}
    }
    let signal_s3 = |cluster: &mut Cluster, it| cluster.s3.process.as_mut().unwrap().signal(it);
    signal_s3(&mut cluster, Signal::STOP).unwrap();
    cluster.kill(0);
    up(&mut cluster).await;
    assert!(
        run_admin(&cluster, "token").await.is_err(),
        "videos are left"
    );
    signal_s3(&mut cluster, Signal::CONT).unwrap();
    wait::until("uploads to work", TIMEOUT, || async {
        let status = cluster.nodes[0].query("status").ok()?;
        (status["bucket_problem"].is_null() && status["breakers"]["bucket"] != "open").then_some(())
    })
    .await;
    while_in_use(&client, &ada, &mut uploads, async {
        run_admin(&cluster, "bucket move").await.unwrap();
        cluster.run(second);
        cluster.add();
        cluster.voters(3).await;
    })
    .await;
    load.end().await;

    cluster.verify().await;
    run_admin(&cluster, "verify --blobs").await.unwrap();
    cluster.kill(0);
    for client in cluster.clients() {
        load.check(&client).await;
        watch(&client, &ada, &uploads).await;
    }
    let writes = load.ledger.lock().acknowledged_at.len();
    println!("{writes} writes and {} videos were kept", uploads.len());
}

#[tokio::test]
#[ignore = "long: needs Pebble and a browser"]
async fn an_empty_directory_becomes_a_public_site_over_https() {
    if tier::lacks(&["chromium", "ffmpeg", "go", "node", "npm"]) {
        return;
    }
    let mut story = tokio::process::Command::new(app::root().join("tests/scripts/first-site.sh"));
    println!("{}", app::run(story.arg(yin())).await);
}
