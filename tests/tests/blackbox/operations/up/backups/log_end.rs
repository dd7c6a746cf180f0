//! A restore notices when the end of the archived log is lost, and only then.
use std::cell::Cell;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use harness::process::path;
use harness::wait::{self, TIMEOUT};
use serde_json::json;
use tokio::process::Command;

use super::{Site, assert_warns, run_admin};
use crate::social::app;

const MISSING: &str = "the end of the archived log is missing";

#[tokio::test]
async fn slow_a_restore_warns_if_the_last_segment_of_the_log_is_lost() {
    let mut site = Site::on_disk().await;
    site.back_up_to(path(&site.backups)).await;
    let node = &site.cluster.nodes[0];
    let moment = node.query("status").expect("a status")["restorable"]["index"].to_string();
    let earlier = site.files_in("log");
    let video = site.newest_video().await;
    site.call(&format!("DELETE /videos/{video}"), 204).await;
    node.call(&site.ada.token, "PATCH /me", json!({"bio": "later"}), 200)
        .await;
    site.lose_disk().await;
    site.restore(&["--dry-run"]).await.expect("it is complete");

    site.lose_segments_except(&earlier);
    for flags in [&["--dry-run"][..], &["--dry-run", "--index", &moment]] {
        assert_warns(site.restore(flags).await, MISSING);
    }
    // Release 0.13 records no end, but its journal has the deletion.
    fs::remove_file(&site.files_in("archived")[0]).expect("deleted");
    site.restore(&["--dry-run"])
        .await
        .expect("the site may still run");
    assert_warns(site.restore(&[]).await, MISSING);
}

#[tokio::test]
async fn slow_an_idle_site_does_not_record_the_end_of_its_log_again() {
    let mut site = Site::with_bucket().await;
    site.back_up_to(path(&site.backups)).await;
    site.upload().await;
    site.cluster.stop(0).await;
    let record = site.files_in("archived").pop().expect("a record");
    let recorded = fs::read(&record).expect("read");
    let segments = site.files_in("log").len();

    // Each start marks the bucket.
    site.cluster.run(0);
    let has_swept = || async {
        let jobs = site.cluster.nodes[0].query("jobs").ok()?;
        let mut jobs = jobs.as_array()?.iter();
        jobs.find(|it| it["name"] == "sweep-blobs")?["last_success_ms"].as_u64()
    };
    wait::until("a sweep", TIMEOUT, has_swept).await;
    site.cluster.stop(0).await;
    assert!(site.files_in("log").len() > segments);
    assert_eq!(fs::read(&record).expect("read"), recorded);
}

#[tokio::test]
async fn slow_a_restore_of_a_busy_site_does_not_warn() {
    let site = Site::with_bucket().await;
    site.back_up_to(path(&site.backups)).await;
    let comments = format!("/videos/{}/comments", site.newest_video().await);
    let is_done = Cell::new(false);
    // Each deletion extends the journal.
    let writing = async {
        let mut pace = tokio::time::interval(Duration::from_millis(50));
        while !is_done.get() {
            pace.tick().await;
            let node = &site.cluster.nodes[0];
            let route = format!("POST {comments}");
            let comment = node
                .call(&site.ada.token, &route, json!({"text": "soon gone"}), 201)
                .await;
            let id = comment["id"].as_str().expect("an id");
            site.call(&format!("DELETE {comments}/{id}"), 204).await;
        }
    };
    let round = async |mib_per_s: u64| {
        let files = site.files_in("journal").len();
        // A changed setting starts a round at once.
        site.admin(&format!("config set backup.mib_per_s {mib_per_s}"))
            .await;
        let has_grown = || async { (site.files_in("journal").len() > files).then_some(()) };
        wait::until("a round of archiving", TIMEOUT, has_grown).await;
    };
    let restoring = async {
        round(100).await;
        for (number, flag) in (101..).zip(["--latest", "--dry-run", "--exact", "--drill"]) {
            let data = site.cluster.dir.path().join(format!("restored{number}"));
            let flags = [flag];
            let (restored, ()) = tokio::join!(site.restore_to(&data, &flags), round(number));
            restored.expect("no warning");
        }
        is_done.set(true);
    };
    tokio::join!(writing, restoring);
}

#[tokio::test]
async fn slow_a_rollback_needs_a_choice_if_the_last_segment_of_the_log_is_lost() {
    let mut site = Site::with_bucket().await;
    site.back_up_to(path(&site.backups)).await;
    site.cluster.stop(0).await;
    let data = site.cluster.nodes[0].data.clone();
    let copy = site.cluster.dir.path().join("copy");
    app::run(Command::new("cp").arg("-a").args([&data, &copy])).await;
    let mut earlier = Vec::new();
    for _ in 0..2 {
        earlier = site.files_in("log");
        site.cluster.run(0);
        site.cluster.nodes[0].ready().await;
        site.upload().await;
        site.cluster.stop(0).await;
    }
    site.lose_segments_except(&earlier);
    fs::remove_dir_all(&data).expect("deleted");
    fs::rename(&copy, &data).expect("moved");

    let error = run_admin(&site.cluster, "rollback")
        .await
        .expect_err(MISSING);
    assert!(error.contains(MISSING), "{error}");
    site.admin("rollback --allow-incomplete").await;
}

impl Site {
    fn lose_segments_except(&self, kept: &[PathBuf]) {
        for segment in self.files_in("log").iter().filter(|it| !kept.contains(it)) {
            fs::remove_file(segment).expect("deleted");
        }
    }
}
