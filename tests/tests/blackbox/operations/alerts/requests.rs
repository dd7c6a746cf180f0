//! Client-visible problems: failed requests, panics, password guessing, a bucket outage and an expiring
//! certificate.
use std::process::Command;

use futures_util::future::join_all;
use harness::client::{Client, clip};
use harness::cluster::Node;

use super::{NO_FAULT, NO_TOKENS, Watched, add_faults, count, run_command, set_fault};
use crate::http::https::{PemFiles, make_certificate};

/// Sets the soft limit of open files of a running node.
fn limit_files(node: &Node, files: u64) {
    let pid = node.process.as_ref().expect("it runs").pid().to_string();
    let mut limit = Command::new("prlimit");
    limit.args(["--pid", &pid, &format!("--nofile={files}:")]);
    assert!(limit.status().expect("it is installed").success());
}

async fn log_in(client: &Client, name: &str, password: &str) {
    let parameters = [("username", name), ("password", password)];
    drop(client.try_post("/douyin/user/login/", &parameters).await);
}

#[tokio::test]
#[ignore = "long: waits for alerts to fire"]
async fn alerts_about_requests_and_restarts() {
    let Some(mut watched) = Watched::start(1, add_faults).await else {
        return;
    };
    let node = &watched.cluster.nodes[0];
    let client = node.client();
    client.register("anna").await;
    client.register("ben").await;
    watched.until_silent(&["YinPasswordsGuessed"]).await;
    watched
        .until_firing(&["YinPasswordsGuessed"], async || {
            join_all((0..50).map(|_| log_in(&client, "anna", "guess"))).await;
        })
        .await;

    watched.until_silent(&["YinFileDescriptorsLow"]).await;
    let open = count(node, "process_open_fds").await;
    let most = count(node, "process_max_fds").await;
    limit_files(node, open + open / 6);
    watched
        .until_firing(&["YinFileDescriptorsLow"], async || {})
        .await;
    limit_files(node, most);
    watched
        .until_silent(&["YinFileDescriptorsLow", "YinPasswordsGuessed"])
        .await;

    watched.until_silent(&["YinPanics"]).await;
    set_fault(&watched.cluster, NO_TOKENS);
    watched
        .until_firing(&["YinPanics"], async || {
            log_in(&client, "ben", "secret-1").await;
        })
        .await;
    set_fault(&watched.cluster, NO_FAULT);
    // Other parts of the node may have panicked, too.
    watched.cluster.kill(0);
    watched.start_again(0).await;
    watched
        .until_silent(&["YinPanics", "YinRestartsOften"])
        .await;
    for restarts in 0.. {
        if watched.fires("YinRestartsOften").await {
            break;
        }
        assert!(restarts < 40, "YinRestartsOften does not fire");
        watched.cluster.stop(0).await;
        watched.start_again(0).await;
    }
    watched.until_silent(&["YinRestartsOften"]).await;
}

#[tokio::test]
#[ignore = "long: waits for alerts to fire"]
async fn alerts_about_the_bucket() {
    let Some(mut watched) = Watched::start(1, |_, _| {}).await else {
        return;
    };
    let client = watched.cluster.nodes[0].client();
    let author = client.register("author").await;
    drop(client.publish(&author, "a film", clip()).await);
    let feed = client.get("/douyin/feed/", &[]).await;
    let film = feed["video_list"][0]["play_url"].as_str().expect("a video");
    let alerts = ["YinBucketUnusable", "YinBucketFails"];
    watched.until_silent(&alerts).await;
    watched.cluster.s3.kill();
    std::fs::remove_dir_all(watched.cluster.nodes[0].data.join("cache")).expect("removed");
    watched
        .until_firing(&alerts, async || {
            // Each waits for the bucket for a while.
            join_all((0..30).map(|_| reqwest::get(film))).await;
        })
        .await;
    watched.cluster.start_s3().await;
    watched.until_silent(&alerts).await;
}

#[tokio::test]
#[ignore = "long: waits for alerts to fire"]
async fn alerts_about_an_https_certificate() {
    let mut files = None;
    let watched = Watched::start(1, |folder, node| {
        let new = PemFiles::new(folder);
        new.write_pair(&make_certificate(90));
        node.extra.extend(new.flags());
        files = Some(new);
    });
    let Some(watched) = watched.await else { return };
    let files = files.expect("there is one node");
    let ends = ["YinHttpsCertificateExpiring"];
    watched.until_silent(&ends).await;
    files.write_pair(&make_certificate(9));
    watched.until_firing(&ends, async || {}).await;
    files.write_pair(&make_certificate(90));
    watched.until_silent(&ends).await;
}

#[tokio::test]
#[ignore = "long: waits for alerts to fire"]
async fn an_alert_about_a_webhook_whose_receiver_is_down() {
    let Some(watched) = Watched::start(1, |_, _| {}).await else {
        return;
    };
    let node = &watched.cluster.nodes[0];
    let nowhere = harness::ports::free_address().expect("a free port");
    let url = format!("http://{nowhere}/");
    assert!(run_command(node, &["webhook", "set", "moderation", &url]));
    node.client().register("anna").await;
    watched
        .until_firing(&["YinWebhookStuck"], async || {})
        .await;
    assert!(run_command(node, &["webhook", "skip", "moderation"]));
    watched.until_silent(&["YinWebhookStuck"]).await;
}
