//! What only the builds before 0.9.0 wrote: names in other forms, blobs without a cluster id, backups without a timeline.
use std::fs::File;
use std::time::UNIX_EPOCH;

use harness::wait::{self, TIMEOUT};
use serde_json::{Value, json};

use super::records::{list, log_in, read, text};
use super::site::Site;
use crate::http::contract;

#[tokio::test]
async fn slow_old_names_of_8e9094e_lead_to_their_own_accounts() {
    check_names("site-8e9094e", &["zo\u{200b}e", "ida\u{2060}", "ida"]).await;
}

#[tokio::test]
async fn slow_old_names_of_3dda11e_lead_to_their_own_accounts() {
    check_names("site-3dda11e", &["zo\u{200b}e"]).await;
}

/// The routes of the fixtures log the same users in through the Douyin API.
async fn check_names(fixture: &str, invisible: &[&str]) {
    let site = Site::of(fixture).await;
    let node = site.start("data").await;
    let known = site.json("known.json");
    let user = |name: &str| {
        let found = list(&known["users"]).iter().find(|it| it["name"] == name);
        found.expect("the fixture has this name")
    };
    let spaced = ["Ben  Ali", "ann lee", "ann  lee", "kim  park", "kim   park"];
    for name in spaced.iter().chain(invisible) {
        let credentials = json!({ "name": name, "password": user(name)["password"] });
        let session = node.call("", "POST /sessions", credentials, 201).await;
        let me = node.call(text(&session["token"]), "GET /me", Value::Null, 200);
        assert_eq!(me.await["id"], user(name)["id"].to_string(), "{name:?}");
    }
    for (name, other) in [
        ("ann lee", "ann  lee"),
        ("ann  lee", "ann lee"),
        ("kim   park", "kim  park"),
    ] {
        let credentials = json!({ "name": name, "password": user(other)["password"] });
        node.call("", "POST /sessions", credentials, 401).await;
    }
    for name in ["ben ali", "ann   lee", "kim park", "zoe"] {
        let credentials = json!({ "name": name, "password": "correct horse" });
        node.call("", "POST /users", credentials, 409).await;
    }
}

#[tokio::test]
async fn slow_a_deleted_video_without_a_cluster_id_is_erased_and_a_foreign_one_stays() {
    let site = Site::of("site-8e9094e").await;
    let known = site.json("known.json");
    let blobs = |folder: &str| {
        let days = site.path("s3/yin").join(folder).read_dir().unwrap();
        let files = days.flat_map(|day| day.unwrap().path().read_dir().unwrap());
        Vec::from_iter(files.map(|file| file.unwrap().path()))
    };
    let foreign = blobs("v")[0].with_file_name("BBBBBBBBBBBBBBBBBBBBBB.mp4");
    File::create(&foreign)
        .unwrap()
        .set_modified(UNIX_EPOCH)
        .unwrap();
    let before = ["v", "c"].map(|folder| blobs(folder).len());

    let node = site.start("data").await;
    let client = node.client();
    let mei = &known["users"][0];
    let mei = log_in(&client, text(&mei["name"]), text(&mei["password"])).await;
    let own = read(
        &client,
        &mei.token,
        &format!("publish/list/?user_id={}", mei.id),
    )
    .await;
    let video = &own["video_list"][0];
    contract::media_is_reachable(video).await;
    let delete = format!("DELETE /videos/{}", video["id"]);
    node.call(&mei.token, &delete, Value::Null, 204).await;
    site.run("config set erasure.deadline_s 10 --data data");

    let is_erased = || ["v", "c"].map(|folder| blobs(folder).len() + 1) == before;
    wait::until("the erasure", TIMEOUT, || async {
        is_erased().then_some(())
    })
    .await;
    assert!(foreign.try_exists().unwrap());
    let feed = client.get("/douyin/feed/", &[]).await;
    assert_eq!(list(&feed["video_list"]).len(), 1);
    contract::media_is_reachable(&feed["video_list"][0]).await;
    site.verify(&node);
}

/// The fixture has two backups, each after one message, and the log between them.
#[tokio::test]
async fn slow_backups_without_a_timeline_are_listed_and_restored() {
    let site = Site::of("backup-3dda11e").await;
    let backups = site.backups(".");
    assert_eq!(backups, ["20261226T230141Z-9-1", "20261226T230143Z-11-1"]);
    let first = format!("--backup {}", backups[0]);
    for (point, messages) in [
        ("--drill", 2),
        (&first, 1),
        (&format!("{first} --latest"), 2),
    ] {
        let report = site.run(&format!("restore --from . --data new --dry-run {point}"));
        assert!(
            report.contains(&format!(" {messages} message")),
            "{point}: {report}"
        );
    }
}
