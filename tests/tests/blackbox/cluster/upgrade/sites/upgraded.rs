//! A site that took earlier upgrades, one that stood still for years, and one that a newer build wrote.
use harness::cluster::Node;
use harness::process::run_within;
use harness::wait::TIMEOUT;
use model::engine::level::LATEST;
use serde_json::Value;

use super::records;
use super::site::{Site, upgraded};

#[tokio::test]
async fn slow_a_site_that_began_with_0_9_shows_the_same_videos_also_on_a_new_node() {
    let mut site = Site::of("site-0.9.0-0.12.0").await;
    let first = site.start("data").await;
    site.verify(&first);
    shows_the_recorded_videos(&site, &first).await;
    records::check(&site, &first).await;

    // Release 0.9.0 left this unused file, which would prevent the move to a bucket.
    let unused =
        "data/videos/d14db5a1c6951a5d73d5d4d4ce8e5257/v/20261229/d-51TDQZ7x4jCfrptr1goA.mp4";
    std::fs::remove_file(site.path(unused)).expect("removed");
    site.start_s3().await;
    site.run("bucket move --data data");
    let token = site.run("token --data data");
    let peer = first.cluster.to_string();
    let mut second = site.node("second");
    site.spawn(&mut second, &["--join", &peer, "--token", token.trim()]);
    upgraded(&mut second).await;
    site.run("verify --data second");
    shows_the_recorded_videos(&site, &second).await;
}

#[tokio::test]
async fn slow_a_site_opens_after_its_certificate_has_expired() {
    let site = Site::of("site-0.9.0").await;
    site.set_age_s(5 * 365 * 86_400);
    let node = site.start("data").await;
    site.verify(&node);
    records::check(&site, &node).await;
}

#[tokio::test]
async fn data_of_a_newer_level_is_rejected_and_unchanged() {
    let site = Site::of("site-0.9.0").await;
    let mut identity = site.json("data/identity.json");
    identity["level"] = (LATEST + 1).into();
    std::fs::write(site.path("data/identity.json"), identity.to_string()).unwrap();
    // This has every name, byte, permission and time of a file.
    let contents = || {
        let mut tar = std::process::Command::new("tar");
        tar.args(["-c", "--sparse", "--sort=name", "."]);
        let output = tar.current_dir(site.path("data")).output().unwrap();
        assert!(output.status.success());
        output.stdout
    };
    let before = contents();
    let serve = site.command("serve --data data --http-listen=127.0.0.1:0");
    let error = format!("{:#}", run_within(TIMEOUT, serve).await.unwrap_err());
    assert!(error.contains("start the newer build"), "{error}");
    assert!(contents() == before, "the data has changed");
}

/// Repeats the requests in `seen.json`, which has the ids of each list, or else the status.
async fn shows_the_recorded_videos(site: &Site, node: &Node) {
    let viewers: [Value; 8] = serde_json::from_value(site.json("seen.json")).expect("viewers");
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
