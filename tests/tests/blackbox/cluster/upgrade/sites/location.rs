//! An upgraded site goes on with its backup location, and its old data is restored and rolled back from there.
use std::ops::Range;
use std::process::Command;

use harness::cluster::Node;
use harness::process::path;
use harness::wait::{self, TIMEOUT};
use model::engine::command::Operation;
use model::engine::level::{self, PREVIOUS};
use serde_json::{Value, json};
use storage::state::StateStore as _;

use super::records::{self, list, read};
use super::site::{Site, stop};
use crate::cluster::replacement::status_when;
use crate::durability::verify::open_state;

const BUCKET: &str = "s3://yin/backups";

#[tokio::test]
async fn slow_a_backup_without_a_timeline_leads_across_the_upgrade_until_it_expires() {
    let site = Site::of("site-3dda11e").await;
    let old = site.backups(BUCKET).remove(0);
    let mut node = start_archiving(&site, BUCKET).await;
    let user = records::check(&site, &node).await;
    let feed = node.client().get("/douyin/feed/", &[]).await;
    let video = feed["video_list"][0]["id"].as_u64().unwrap();
    node.client().comment(&user, video, "Upgraded").await;
    stop(&mut node).await;

    site.run(&format!(
        "restore --from {BUCKET} --backup {old} --latest --data restored"
    ));
    let original = site.start("data").await;
    site.run("config set erasure.deadline_s 40 --data data");
    let has_expired = || async {
        // A write advances the cluster's time.
        let edit = json!({ "bio": "Waiting" });
        original.v1(&user.token, "PATCH /me", edit).await;
        (!site.backups(BUCKET).contains(&old)).then_some(())
    };
    wait::until("the expiry of the old backup", 2 * TIMEOUT, has_expired).await;

    let restored = site.start("restored").await;
    let comments = format!("comment/list/?video_id={video}");
    let comments = read(&restored.client(), &user.token, &comments).await;
    let is_new = |it: &Value| it["content"] == "Upgraded";
    assert!(list(&comments["comment_list"]).iter().any(is_new));
}

#[tokio::test]
async fn slow_a_comment_that_was_deleted_before_there_was_a_journal_is_not_restored() {
    let site = Site::of("site-3dda11e").await;
    let comments = |flags: String| {
        let report = site.run(&format!(
            "restore --from {BUCKET} --data new --dry-run {flags}"
        ));
        let (counts, _) = report.split_once(" comments").expect("a recount");
        let (_, count) = counts.rsplit_once(' ').expect("a number");
        count.parse::<u64>().expect("a number")
    };
    let listed = site.run(&format!("backup list --output=json --from {BUCKET}"));
    let listed: Value = serde_json::from_str(&listed).unwrap();
    let [first, last] = ["index", "restorable_index"].map(|it| listed[0][it].as_u64().unwrap());
    let [made, restorable] = ["made_ms", "restorable_ms"].map(|it| listed[0][it].as_u64().unwrap());
    assert!(restorable > made + 1_000, "{listed}");
    let index = index_before_a_deletion(&site, first..last);
    let exact = comments(format!("--index {index} --exact"));
    assert_eq!(comments(format!("--index {index}")), exact - 1);
    assert_eq!(comments(format!("--index {index} --undelete")), exact);
}

#[tokio::test]
async fn slow_a_longer_history_that_a_recovery_has_abandoned_is_ignored() {
    let site = Site::of("site-3dda11e").await;
    let dry_run = format!("restore --from {BUCKET} --data new --dry-run");
    let end = || {
        let report = site.run(&dry_run);
        let (_, end) = report.split_once("restored up to").expect("a moment");
        end.lines().next().map(str::to_owned)
    };
    let expected = end();

    // Entries from before the backup, at indexes from before it until after the end of the site's log.
    let log = storage::log::salvage::read(&site.path("data/log")).unwrap();
    let early = log.entries.iter().take(20).map(|(_, entry)| entry);
    let mut segment = Vec::new();
    for (index, entry) in (90..=900_u64).zip(early.cycle()) {
        segment.extend(index.to_le_bytes());
        segment.extend(u32::try_from(entry.len()).unwrap().to_le_bytes());
        segment.extend_from_slice(entry);
    }
    let digest = ring::digest::digest(&ring::digest::SHA256, &segment);
    let checksum = String::from_iter(digest.as_ref().iter().map(|it| format!("{it:02x}")));
    let mut clusters = site.path("s3/yin/backups").read_dir().unwrap();
    let folder = clusters.next().unwrap().unwrap().path().join("log");
    std::fs::write(folder.join(format!("90-900-{checksum}")), segment).unwrap();

    assert_eq!(end(), expected);
    let node = start_archiving(&site, BUCKET).await;
    records::check(&site, &node).await;
}

/// Returns the index in `range` that the first deletion of a comment follows.
fn index_before_a_deletion(site: &Site, range: Range<u64>) -> u64 {
    let log = storage::log::salvage::read(&site.path("data/log")).expect("readable");
    let is_deletion = |it: &Operation| matches!(it, Operation::DeleteComment(_));
    let deletes = |entry| raft::rebootstrap::has_operation(entry, is_deletion).expect("an entry");
    let mut later = log.entries.range(range.start + 1..=range.end);
    later.find(|(_, it)| deletes(it)).expect("a deletion").0 - 1
}

#[tokio::test]
async fn slow_a_copy_of_3dda11e_is_rolled_back_to_the_previous_level() {
    let site = Site::of("site-3dda11e").await;
    nothing_removed_returns(&site, BUCKET, 5).await;
}

#[tokio::test]
async fn slow_a_copy_of_0_10_is_rolled_back_to_the_previous_level() {
    let site = Site::of("site-0.10.0").await;
    nothing_removed_returns(&site, path(&site.path("backups")), 11).await;
}

/// Upgrades the site, and deletes a video. Then goes back to the `old_level` with a copy, and with a backup.
async fn nothing_removed_returns(site: &Site, location: &str, old_level: u32) {
    let old = site.backups(location).pop().expect("a backup");
    let mut copy = Command::new("cp");
    copy.arg("-a").args([site.path("data"), site.path("copy")]);
    harness::process::run(copy).expect("copied");
    let mut node = start_archiving(site, location).await;
    let user = records::check(site, &node).await;
    let own = format!("publish/list/?user_id={}", user.id);
    let own = read(&node.client(), &user.token, &own).await;
    let video = &own["video_list"][0]["id"];
    let delete = format!("DELETE /videos/{video}");
    node.call(&user.token, &delete, Value::Null, 204).await;
    stop(&mut node).await;

    let restore = format!("restore --backup {old} --keep-level");
    for (command, data) in [("rollback", "copy"), (&restore, "restored")] {
        let report = site.run(&format!("{command} --from {location} --data {data}"));
        let note = format!("from feature level {old_level} to {PREVIOUS}");
        assert!(report.contains(&note), "{report}");
        assert!(report.contains("Repeated: deletions"), "{report}");
        let state = open_state(&site.path(data)).read().expect("readable").view;
        assert_eq!(level::of(&state).expect("readable"), PREVIOUS);
    }
    for data in ["copy", "restored"] {
        let node = site.start(data).await;
        node.call("", &format!("GET /videos/{video}"), Value::Null, 404)
            .await;
        site.run(&format!("verify --data {data}"));
    }
}

/// Starts the site, and waits until it archives its log.
async fn start_archiving(site: &Site, location: &str) -> Node {
    let node = site.start("data").await;
    site.run(&format!("config set backup.to {location} --data data"));
    let is_archived = |it: &Value| it["restorable"]["location"] == location;
    status_when(&node, "a round of archiving", is_archived).await;
    node
}
