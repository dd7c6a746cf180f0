//! An older copy of a single node's data is put back: what was removed after the copy stays removed.
use std::fs;
use std::path::{Path, PathBuf};

use harness::process::{path, yin};
use harness::wait::{self, TIMEOUT};
use reqwest::Method;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::site::{Site, Video, files, send};
use crate::social::app;

/// A site with backups and four public videos, and a copy of its stopped node.
struct Story {
    site: Site,
    copy: PathBuf,
    kept: Video,
    taken_down: Video,
    deleted: Video,
    private: Video,
}

#[tokio::test]
async fn slow_later_removals_are_repeated_before_the_copy_serves() {
    let mut story = Story::begin(yin()).await;
    let old_token = story.site.token.clone();
    story.remove().await;

    // The second time, the location also has the timeline of the first claim.
    for _ in 0..2 {
        story.put_back().await;
        story.site.start().await.unwrap();
        assert_eq!(story.public().await, [true, false, false, false]);
        assert_eq!(
            story
                .site
                .node
                .v1(&old_token, "GET /me", Value::Null)
                .await
                .0,
            401
        );
        story.site.log_in().await.unwrap_err();
        story.site.token = log_in(&story.site, "another horse").await;
        assert_eq!(story.site.plays(&story.private).await, Some(true));
        story.site.run("backup claim").await.unwrap();
        story.site.healthy().await;
        story.site.run("verify --blobs").await.unwrap();
        story.site.stop().await;
    }
}

#[tokio::test]
async fn slow_a_copy_starts_without_its_location_and_catches_up_when_that_returns() {
    let mut story = Story::begin(yin()).await;
    story.remove().await;
    story.disconnect();
    story.put_back().await;
    for flag in ["--exact", "--allow-incomplete"] {
        let error = story
            .site
            .run(&format!("rollback {flag}"))
            .await
            .unwrap_err();
        assert!(error.contains("location cannot be read"), "{error}");
    }
    story.site.start().await.unwrap();
    story.site.token = log_in(&story.site, "correct horse").await;
    // The other history gave the same id to a video that it deleted.
    let new = story.site.upload(6_000).await.unwrap();
    let edit = json!({"title": "Edited in the copy"});
    let route = format!("PATCH /videos/{}", story.private.id);
    story
        .site
        .node
        .call(&story.site.token, &route, edit, 200)
        .await;

    story.reconnect();
    story
        .site
        .node
        .wait_for_log("rolled back to an older copy")
        .await;
    story.site.node.ready().await;
    assert_eq!(story.public().await, [true, false, false, false]);
    assert_eq!(
        story
            .site
            .node
            .v1(&story.site.token, "GET /me", Value::Null)
            .await
            .0,
        401
    );
    story.site.token = log_in(&story.site, "another horse").await;
    assert_eq!(story.site.plays(&new).await, Some(true));
    let own = story
        .site
        .request(Method::GET, &format!("videos/{}", story.private.id));
    assert_eq!(send(own).await.unwrap()["title"], "Edited in the copy");
    story.site.run("backup claim").await.unwrap();
    story.site.run("verify --blobs").await.unwrap();
}

#[tokio::test]
async fn slow_a_copy_from_before_the_oldest_backup_repeats_all_removals() {
    let mut story = Story::begin(yin()).await;
    story.remove().await;
    story.expire_history().await;
    story.put_back().await;
    story.site.start().await.unwrap();
    assert_eq!(story.public().await, [true, false, false, false]);

    // If it has also served, no shared state is left to compare with.
    story.site.stop().await;
    story.disconnect();
    story.put_back().await;
    story.site.start().await.unwrap();
    story.site.token = log_in(&story.site, "correct horse").await;
    let new = story.site.upload(7_000).await.unwrap();
    story.reconnect();
    story
        .site
        .node
        .wait_for_log("yin rollback --allow-incomplete")
        .await;
    assert!(!story.site.node.is_ready().await);
    story.site.kill();
    story.site.run("rollback --allow-incomplete").await.unwrap();
    story.site.start().await.unwrap();
    assert_eq!(story.public().await[..3], [true, false, false]);
    assert_eq!(story.site.plays(&new).await, Some(true));
}

#[tokio::test]
async fn slow_a_restore_repeats_the_restrictions_after_a_rollback() {
    let mut story = Story::begin(yin()).await;
    story.site.start().await.unwrap();
    let index = story.site.node.query("status").unwrap()["applied_index"].clone();
    story.site.stop().await;
    replace(&story.site.node.data, &story.copy).await;
    story.remove().await;
    story.put_back().await;
    story.site.start().await.unwrap();
    // The copy leaves its notice in the location with its first attempt to archive.
    story.site.warns("owns the location").await;
    story.site.run("backup claim").await.unwrap();
    story.site.run("backup").await.unwrap();
    story.site.stop().await;

    fs::remove_dir_all(&story.site.node.data).unwrap();
    let from = story.site.backups();
    let restore = format!(
        "restore --from {} --timeline 1 --index {index}",
        path(&from)
    );
    // It warns of that notice.
    let printed = story.site.run(&restore).await.unwrap_err();
    assert!(
        printed.contains("two histories") && printed.contains("Repeated: passwords: 1"),
        "{printed}"
    );
    story.site.start().await.unwrap();
    assert_eq!(story.public().await, [true, false, false, false]);
}

#[tokio::test]
async fn slow_a_claim_of_an_empty_mount_point_does_not_abandon_later_removals() {
    for commands in [&["backup claim"][..], &["backup", "backup claim"]] {
        let mut story = Story::begin(yin()).await;
        story.remove().await;
        let backups = story.site.backups();
        let away = backups.with_extension("away");
        fs::rename(&backups, &away).unwrap();
        story.put_back().await;
        story.site.start().await.unwrap();
        for command in commands {
            story.site.run(command).await.unwrap();
        }
        story.site.stop().await;
        story.site.start().await.unwrap();
        story.site.stop().await;

        fs::remove_dir_all(&backups).unwrap();
        fs::rename(&away, &backups).unwrap();
        story.site.start().await.unwrap();
        assert_eq!(story.public().await, [true, false, false, false]);
        story.site.run("backup claim").await.unwrap();
        story.site.healthy().await;
    }
}

#[tokio::test]
async fn slow_a_copy_notices_later_writes_whose_segments_are_all_lost() {
    let mut story = Story::begin(yin()).await;
    let before = files(&story.site.backups());
    story.remove().await;
    for file in files(&story.site.backups()) {
        if !before.contains(&file) && file.parent().unwrap().ends_with("log") {
            fs::remove_file(file).unwrap();
        }
    }
    story.put_back().await;
    story.site.spawn();
    story
        .site
        .node
        .wait_for_log("the end of the archived log is missing")
        .await;
    assert!(!story.site.node.is_ready().await);
}

#[tokio::test]
async fn slow_a_copy_gets_the_files_that_a_later_legal_hold_has_kept() {
    let mut story = Story::begin(yin()).await;
    let site = &mut story.site;
    site.start().await.unwrap();
    site.run("user legal-hold ada --reason order")
        .await
        .unwrap();
    let held = site.upload(5_000).await.unwrap();
    site.delete(&held.id).await;
    site.stop().await;
    story.put_back().await;
    let file = story.site.node.data.join(&held.file);
    assert!(!file.exists());
    story.site.start().await.unwrap();
    assert_eq!(fs::read(file).unwrap(), held.bytes);
    story.site.run("verify --blobs --hashes").await.unwrap();
}

#[tokio::test]
async fn slow_a_copy_waits_for_a_choice_if_the_later_history_is_unreadable() {
    let mut story = Story::begin(yin()).await;
    let before = files(&story.site.backups());
    story.remove().await;
    let mut later = files(&story.site.backups());
    later.retain(|it| !before.contains(it) && it.parent().unwrap().ends_with("log"));
    for file in later {
        fs::write(file, "corrupt").unwrap();
    }
    story.put_back().await;
    story.site.spawn();
    story
        .site
        .node
        .wait_for_log("yin rollback --allow-incomplete")
        .await;
    assert!(!story.site.node.is_ready().await);
    story.site.kill();
    assert!(
        story
            .site
            .run("rollback")
            .await
            .unwrap_err()
            .contains("nothing was changed")
    );

    let printed = story.site.run("rollback --allow-incomplete").await.unwrap();
    assert!(printed.contains("Incomplete: "), "{printed}");
    story.site.start().await.unwrap();
    // The journal has the takedown and the deletion.
    assert_eq!(story.public().await[..3], [true, false, false]);

    story.site.stop().await;
    story.put_back().await;
    story.site.run("rollback --exact").await.unwrap();
    story.site.start().await.unwrap();
    assert_eq!(story.public().await, [true; 4]);
}

#[tokio::test]
async fn slow_the_original_does_not_repeat_the_removals_of_a_test_copy() {
    let mut story = Story::begin(yin()).await;
    story.site.start().await.unwrap();
    story.site.kill();
    story.site.start().await.unwrap();
    story.site.healthy().await;
    // The copy is a snapshot of the running node, and is the first to archive.
    let mut test = Site::new(false).await;
    test.stop().await;
    test.token.clone_from(&story.site.token);
    story
        .site
        .node
        .process
        .as_mut()
        .unwrap()
        .signal(Signal::STOP)
        .unwrap();
    replace(&story.site.node.data, &test.node.data).await;
    test.start().await.unwrap();
    test.delete(&story.deleted.id).await;
    test.stop().await;
    story
        .site
        .node
        .process
        .as_mut()
        .unwrap()
        .signal(Signal::CONT)
        .unwrap();

    story.site.stop().await;
    story.site.start().await.unwrap();
    story.site.warns("owns the location").await;
    story.site.run("backup claim").await.unwrap();
    assert_eq!(story.public().await, [true; 4]);
    assert!(
        !story
            .site
            .node
            .log()
            .contains("rolled back to an older copy")
    );
}

#[tokio::test]
#[ignore = "long: needs the previous release in YIN_OLD"]
async fn the_previous_release_runs_on_a_copy_that_was_rolled_back() {
    let old = crate::cluster::upgrade::old_yin();
    let mut story = Story::begin(old.clone()).await;
    story.site.program = yin();
    story.remove().await;
    story.put_back().await;
    story.site.run("rollback").await.unwrap();
    story.site.program = old;
    story.site.start().await.unwrap();
    assert_eq!(story.public().await, [true, false, false, false]);
    story.site.run("backup claim").await.unwrap();
    story.site.run("verify --blobs").await.unwrap();
}

#[tokio::test]
#[ignore = "long: needs the previous release in YIN_OLD"]
async fn the_previous_release_runs_on_a_restore_that_keeps_the_level() {
    let old = crate::cluster::upgrade::old_yin();
    let mut story = Story::begin(old.clone()).await;
    story.site.start().await.unwrap();
    story.site.run("backup").await.unwrap();
    let index = story.site.node.query("status").unwrap()["applied_index"].clone();
    story.site.stop().await;
    story.site.program = yin();
    story.remove().await;
    fs::remove_dir_all(&story.site.node.data).unwrap();
    let restore = format!(
        "restore --from {} --index {index} --with-blobs --keep-level",
        path(&story.site.backups())
    );
    story.site.run(&restore).await.unwrap();
    story.site.program = old;
    story.site.start().await.unwrap();
    assert_eq!(story.public().await, [true, false, false, false]);
    story.site.run("verify --blobs").await.unwrap();
}

impl Story {
    async fn begin(program: PathBuf) -> Self {
        let mut site = Site::of(program, false).await;
        site.enable_backups().await;
        let kept = site.upload(1_000).await.expect("an upload");
        let taken_down = site.upload(2_000).await.expect("an upload");
        let deleted = site.upload(3_000).await.expect("an upload");
        let private = site.upload(4_000).await.expect("an upload");
        site.stop().await;
        let copy = site.dir.path().join("copy");
        replace(&site.node.data, &copy).await;
        Self {
            site,
            copy,
            kept,
            taken_down,
            deleted,
            private,
        }
    }

    /// Runs the site, removes three videos and a new one, changes the password, ends the session, and stops.
    async fn remove(&mut self) {
        let site = &mut self.site;
        site.start().await.expect("a start");
        wait::until("the current feature level", TIMEOUT, || async {
            (site.node.query("status").ok()?["level"] == model::engine::level::LATEST).then_some(())
        })
        .await;
        site.run(&format!("video take-down {}", self.taken_down.id))
            .await
            .expect("a takedown");
        site.delete(&self.deleted.id).await;
        let route = format!("PATCH /videos/{}", self.private.id);
        site.node
            .call(&site.token, &route, json!({"audience": "private"}), 200)
            .await;
        let new = site.upload(5_000).await.expect("an upload");
        site.delete(&new.id).await;
        site.token = log_in(site, "correct horse").await;
        let passwords = json!({"old_password": "correct horse", "new_password": "another horse"});
        send(site.request(Method::PUT, "me/password").json(&passwords))
            .await
            .expect("a new password");
        site.stop().await;
    }

    /// Continues the site with a deletion and a backup, and deletes the earlier history as retention does.
    async fn expire_history(&mut self) {
        let site = &mut self.site;
        let mut expired = files(&site.backups());
        let folders = ["backups", "log", "journal"];
        expired.retain(|file| {
            file.parent()
                .is_some_and(|it| folders.iter().any(|name| it.ends_with(name)))
        });
        site.start().await.expect("a start");
        let new = site.upload(6_000).await.expect("an upload");
        site.delete(&new.id).await;
        site.run("backup").await.expect("a backup");
        site.stop().await;
        for file in expired {
            fs::remove_file(file).expect("a file");
        }
    }

    /// Makes the backup location unusable.
    fn disconnect(&self) {
        let backups = self.site.backups();
        fs::rename(&backups, backups.with_extension("away")).expect("a directory");
        fs::write(&backups, "not a directory").expect("a file");
    }

    fn reconnect(&self) {
        let backups = self.site.backups();
        fs::remove_file(&backups).expect("a file");
        fs::rename(backups.with_extension("away"), &backups).expect("a directory");
    }

    async fn put_back(&self) {
        replace(&self.copy, &self.site.node.data).await;
    }

    /// Returns which of the four videos a guest sees.
    async fn public(&self) -> Vec<bool> {
        let mut seen = Vec::new();
        for video in [&self.kept, &self.taken_down, &self.deleted, &self.private] {
            let response = as_guest(&self.site, video).await;
            assert!(
                response
                    .as_ref()
                    .err()
                    .is_none_or(|it| it["name"] == "video_not_found"),
                "{response:?}"
            );
            seen.push(response.is_ok());
        }
        seen
    }
}

async fn as_guest(site: &Site, video: &Video) -> Result<Value, Value> {
    send(
        site.node
            .client()
            .raw(Method::GET, &format!("/v1/videos/{}", video.id)),
    )
    .await
}

async fn log_in(site: &Site, password: &str) -> String {
    let request = site.node.client().raw(Method::POST, "/v1/sessions");
    let session = send(request.json(&json!({"name": "ada", "password": password}))).await;
    session.expect("a login")["token"]
        .as_str()
        .expect("a token")
        .to_owned()
}

/// Replaces the directory `to` by a copy of `from`.
async fn replace(from: &Path, to: &Path) {
    if to.exists() {
        fs::remove_dir_all(to).expect("a directory");
    }
    app::run(
        tokio::process::Command::new("cp")
            .arg("-a")
            .args([from, to]),
    )
    .await;
}
