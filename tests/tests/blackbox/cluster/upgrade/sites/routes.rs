//! The ways in which an operator opens old data: a start, a repair and a restore.
use harness::client::{Login, expect_response};
use harness::cluster::Node;
use model::engine::key;
use model::engine::level::V0_14;
use serde_json::Value;

use super::records::{self, list, read};
use super::replay::{differences, pairs};
use super::site::{Site, stop};
use crate::durability::verify::open_state;

/// The sites of this level and later ones federate.
const FEDERATION_LEVEL: u64 = 12;
/// The kinds of keys in which two restores of the same moment differ. Each generates its own signing secret.
const VOLATILE: [&str; 11] = [
    "Backups",
    "ClusterIdentity",
    "CurrentTimeline",
    "Erasure",
    "Expiry",
    "Joining",
    "Member",
    "RotatedKeys",
    "UploadExpiry",
    "UploadOf",
    "Watermarks",
];

pub(super) async fn slow_opens(fixture: &str) {
    let site = Site::of(fixture).await;
    let level = site.json("data/identity.json")["level"].as_u64();
    let mut node = site.start("data").await;
    let user = check(&site, &node).await;
    if level >= Some(FEDERATION_LEVEL) {
        an_old_opt_in_is_no_consent_to_search(&node).await;
    }
    if level >= Some(V0_14.into()) {
        a_subscriber_has_her_alert(&node).await;
    }
    let video = comment(&node, &user, "After the upgrade").await;
    node.process.take().expect("it runs").kill();

    let mut node = site.start("data").await;
    let path = format!("comment/list/?video_id={video}");
    let comments = read(&node.client(), &user.token, &path).await;
    let is_new = |it: &Value| it["content"] == "After the upgrade";
    assert!(list(&comments["comment_list"]).iter().any(is_new));
    site.verify(&node);
    stop(&mut node).await;
}

pub(super) async fn slow_is_repaired(fixture: &str) {
    let site = Site::of(fixture).await;
    std::fs::remove_dir_all(site.path("data/state")).expect("removed");
    site.run("repair --yes --data data");
    let node = site.start("data").await;
    let user = check(&site, &node).await;
    comment(&node, &user, "After the repair").await;
}

/// Restores the first backup, and the archived log after it.
pub(super) async fn slow_is_restored(fixture: &str) {
    let site = Site::of(fixture).await;
    let is_local = site.has("backups");
    let location = if is_local {
        "backups"
    } else {
        "s3://yin/backups"
    };
    let backups = site.backups(location);
    let restore = format!("restore --from {location} --with-blobs");
    site.run(&format!(
        "{restore} --data replayed --latest --backup {}",
        backups[0]
    ));
    // These sites end with a backup.
    if is_local {
        site.run(&format!("{restore} --data restored"));
        let [restored, replayed] = ["restored", "replayed"].map(|data| {
            let mut pairs = pairs(&open_state(&site.path(data)));
            for row in key::TABLE.iter().filter(|it| VOLATILE.contains(&it.name)) {
                pairs.retain(|(key, _)| !key.starts_with(row.tag));
            }
            pairs
        });
        assert!(restored.len() > 200, "{} pairs", restored.len());
        assert_eq!(differences(&restored, &replayed), [""; 0]);
    }
    let node = site.start("replayed").await;
    let user = check(&site, &node).await;
    comment(&node, &user, "After the restore").await;
}

async fn check(site: &Site, node: &Node) -> Login {
    site.verify(node);
    records::check(site, node).await
}

/// Comments on the newest video, and returns its id.
async fn comment(node: &Node, user: &Login, text: &str) -> u64 {
    let client = node.client();
    let feed = client.get("/douyin/feed/", &[]).await;
    let video = feed["video_list"][0]["id"].as_u64().expect("an id");
    let response = expect_response("comment", client.comment(user, video, text).await);
    assert_eq!(response["status_code"], 0, "{response}");
    video
}

async fn an_old_opt_in_is_no_consent_to_search(node: &Node) {
    let request = node.client().raw(reqwest::Method::GET, "/@ben");
    let response = request.header("Accept", "application/activity+json").send();
    let actor: Value = response.await.expect("sent").json().await.expect("JSON");
    assert_eq!(actor["name"], "Ben");
    assert_eq!([&actor["discoverable"], &actor["indexable"]], [false; 2]);
}

async fn a_subscriber_has_her_alert(node: &Node) {
    let client = node.client();
    let fay = records::log_in(&client, "fay", "correct horse").await;
    let (_, page) = client
        .v1(&fay.token, "GET /notifications", Value::Null)
        .await;
    let alert = list(&page["items"]).iter().find(|it| it["kind"] == "post");
    let video = &alert.expect("an alert")["video"];
    assert_eq!(video["title"], "Announced", "{page}");
}
