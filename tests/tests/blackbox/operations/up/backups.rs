//! With default settings, a backup restores the whole site, and a restore reports what its location lacks.
mod log_end;

use std::fs;
use std::path::{Path, PathBuf};

use harness::client::Login;
use harness::cluster::Node;
use harness::process::path;
use model::engine::level;
use serde_json::Value;
use tests::cluster::Cluster;

use super::{Uploads, empty_server, move_command, open_site, run_admin, up, upload, watch};
use crate::cluster::replacement::status_when;
use crate::cluster::upgrade::old_yin;
use crate::durability::backups::{files_below, run};

const NOT_COVERED: &str = "is not covered";

/// A site of one node, whose only user uploads videos.
struct Site {
    cluster: Cluster,
    ada: Login,
    uploads: Uploads,
    backups: PathBuf,
}

impl Site {
    async fn on_disk() -> Self {
        let mut cluster = empty_server(None).await;
        let ada = open_site(&mut cluster).await;
        Self::with_video(cluster, ada).await
    }

    async fn with_bucket() -> Self {
        let cluster = Cluster::start_without_transcoding().await;
        let ada = cluster.nodes[0].client().register("ada").await;
        Self::with_video(cluster, ada).await
    }

    async fn with_video(cluster: Cluster, ada: Login) -> Self {
        let mut site = Self {
            backups: cluster.dir.path().join("backups"),
            uploads: Uploads::new(),
            cluster,
            ada,
        };
        site.upload().await;
        site
    }

    async fn upload(&mut self) {
        let client = self.cluster.nodes[0].client();
        assert!(upload(&client, &self.ada, 1_000, &mut self.uploads).await);
    }

    async fn plays_every_video(&self) {
        watch(&self.cluster.nodes[0].client(), &self.ada, &self.uploads).await;
    }

    async fn admin(&self, words: &str) -> String {
        run_admin(&self.cluster, words).await.expect(words)
    }

    /// Sets `backup.to`, and waits for the first backup there.
    async fn back_up_to(&self, location: &str) {
        self.admin(&format!("config set backup.to {location}"))
            .await;
        let has_backup = |it: &Value| it["restorable"]["location"] == location;
        status_when(&self.cluster.nodes[0], "a backup", has_backup).await;
    }

    fn says_videos_are_not_covered(&self) -> bool {
        let status = self.cluster.nodes[0].query("status").expect("a status");
        status["suggestions"].to_string().contains(NOT_COVERED)
    }

    /// Stops the node, which archives the rest of its log, and deletes its data.
    async fn lose_disk(&mut self) {
        self.cluster.stop(0).await;
        fs::remove_dir_all(&self.cluster.nodes[0].data).expect("deleted");
    }

    fn lose_bucket(&mut self) {
        self.cluster.s3.kill();
        fs::remove_dir_all(self.cluster.dir.path().join("s3")).expect("deleted");
    }

    /// Restores into the directory `data`. The error has the exit status and all output.
    async fn restore_to(&self, data: &Path, flags: &[&str]) -> Result<String, String> {
        let restore = [
            "restore",
            "--from",
            path(&self.backups),
            "--data",
            path(data),
        ];
        run(&[&restore, flags].concat()).await
    }

    async fn restore(&self, flags: &[&str]) -> Result<String, String> {
        self.restore_to(&self.cluster.nodes[0].data, flags).await
    }

    /// Returns the id of the newest video.
    async fn newest_video(&self) -> String {
        let list = format!("GET /users/{}/videos", self.ada.id);
        let videos = self.call(&list, 200).await;
        videos["items"][0]["id"].as_str().expect("an id").to_owned()
    }

    async fn call(&self, route: &str, status: u16) -> Value {
        let node = &self.cluster.nodes[0];
        node.call(&self.ada.token, route, Value::Null, status).await
    }

    /// Returns the files of the backups in folders with this name.
    fn files_in(&self, folder: &str) -> Vec<PathBuf> {
        let mut files = files_below(&self.backups);
        files.retain(|file| file.parent().is_some_and(|it| it.ends_with(folder)));
        files
    }
}

fn assert_warns(result: Result<String, String>, warning: &str) {
    let output = result.expect_err(warning);
    assert!(
        output.contains("exit status: 3") && output.contains(warning),
        "{output}"
    );
}

#[tokio::test]
async fn slow_a_site_of_yin_up_plays_every_video_after_the_loss_of_its_disk() {
    let mut site = Site::on_disk().await;
    site.back_up_to(path(&site.backups)).await;
    assert!(!site.says_videos_are_not_covered());
    // Only the archived log names this one.
    site.upload().await;
    site.lose_disk().await;

    site.restore(&[]).await.expect("restored");
    up(&mut site.cluster).await;
    site.plays_every_video().await;
}

#[tokio::test]
async fn slow_a_site_that_returned_from_a_bucket_plays_every_video_after_the_loss_of_its_disk() {
    let mut site = Site::with_bucket().await;
    site.admin(&format!("backup --with-blobs --to {}", path(&site.backups)))
        .await;
    site.lose_disk().await;
    site.lose_bucket();
    site.restore(&["--with-blobs"]).await.expect("returned");
    up(&mut site.cluster).await;

    site.backups.set_file_name("later");
    site.back_up_to(path(&site.backups)).await;
    site.upload().await;
    site.lose_disk().await;
    site.restore(&[]).await.expect("restored");
    up(&mut site.cluster).await;
    site.plays_every_video().await;
}

#[tokio::test]
async fn slow_the_videos_of_a_bucket_are_copied_except_to_their_own_server() {
    let mut site = Site::with_bucket().await;
    site.back_up_to("s3://yin/safe").await;
    assert!(site.says_videos_are_not_covered());
    let endpoint = format!(
        "--s3-path-style --s3-endpoint http://{}",
        site.cluster.s3.address
    );
    let drill = site.admin(&format!("restore --drill {endpoint}")).await;
    assert!(drill.contains(NOT_COVERED), "{drill}");

    site.back_up_to(path(&site.backups)).await;
    assert!(!site.says_videos_are_not_covered());
    site.upload().await;
    site.lose_disk().await;
    site.lose_bucket();
    site.restore(&["--with-blobs"]).await.expect("restored");
    up(&mut site.cluster).await;
    site.plays_every_video().await;
}

#[tokio::test]
async fn slow_the_value_of_an_upgrade_copies_videos_only_while_they_are_local() {
    let mut site = Site::with_bucket().await;
    site.admin("config set backup.with_blobs local --author upgrade")
        .await;
    site.back_up_to(path(&site.backups)).await;
    assert!(site.says_videos_are_not_covered());
    let drill = site.admin("restore --drill").await;
    assert!(
        drill.contains("(2 of 2 videos and covers have no copy)"),
        "{drill}"
    );

    site.admin("backup --with-blobs").await;
    site.lose_disk().await;
    site.restore(&["--with-blobs"]).await.expect("returned");
    up(&mut site.cluster).await;
    assert!(!site.says_videos_are_not_covered());
    site.admin(&move_command(&site.cluster)).await;
    let setting = site
        .admin("config get backup.with_blobs --output json")
        .await;
    assert!(!setting.contains("\"local\""), "{setting}");
}

#[tokio::test]
async fn slow_a_site_that_moved_to_a_bucket_keeps_its_copies_and_is_told_to_name_the_bucket() {
    let mut site = Site::on_disk().await;
    site.back_up_to(path(&site.backups)).await;
    site.admin(&move_command(&site.cluster)).await;
    site.upload().await;
    site.admin("backup").await;
    site.lose_disk().await;
    site.lose_bucket();

    let other = site.cluster.dir.path().join("other");
    assert_warns(
        site.restore_to(&other, &["--allow-incomplete"]).await,
        "starts only with --s3-endpoint",
    );
    site.restore(&["--with-blobs"]).await.expect("restored");
    up(&mut site.cluster).await;
    site.plays_every_video().await;
}

#[tokio::test]
async fn slow_a_restore_from_moved_backups_says_where_new_ones_go() {
    let mut site = Site::on_disk().await;
    site.back_up_to(path(&site.backups)).await;
    site.lose_disk().await;
    let note = format!("New backups go to {}", path(&site.backups));
    let in_place = site.restore(&["--dry-run"]).await.expect("rehearsed");
    assert!(!in_place.contains(&note), "{in_place}");

    let moved = site.backups.with_file_name("moved");
    fs::rename(&site.backups, &moved).expect("moved");
    site.backups = moved;
    let restored = site.restore(&[]).await.expect("restored");
    assert!(restored.contains(&note), "{restored}");
}

#[tokio::test]
async fn slow_a_backup_without_its_local_videos_is_restored_with_a_warning_and_starts() {
    let mut site = Site::on_disk().await;
    site.admin("config set backup.with_blobs false").await;
    site.back_up_to(path(&site.backups)).await;
    assert_warns(site.restore(&["--drill"]).await, NOT_COVERED);
    assert!(site.says_videos_are_not_covered());
    site.lose_disk().await;

    assert_warns(site.restore(&[]).await, "made without videos");
    up(&mut site.cluster).await;
}

#[tokio::test]
async fn slow_a_drill_reads_the_copies_that_are_newer_than_the_backup() {
    let mut site = Site::on_disk().await;
    site.back_up_to(path(&site.backups)).await;
    site.upload().await;
    site.lose_disk().await;
    let (_, video) = site.uploads.pop_last().expect("an upload");
    let mut copies = site.files_in("files");
    copies.retain(|it| fs::read(it).expect("read") == video);
    fs::write(&copies[0], "corrupt").expect("written");

    let error = site
        .restore(&["--drill"])
        .await
        .expect_err("a corrupt copy");
    assert!(error.contains("is corrupt"), "{error}");
}

#[tokio::test]
async fn slow_a_data_directory_with_a_corrupt_videos_json_is_restored_and_starts() {
    let mut site = Site::on_disk().await;
    site.cluster.stop(0).await;
    let data = site.cluster.nodes[0].data.clone();
    fs::rename(&data, &site.backups).expect("moved");
    fs::write(site.backups.join("videos.json"), "{").expect("written");

    site.restore(&[]).await.expect("restored");
    up(&mut site.cluster).await;
    site.plays_every_video().await;
}

#[tokio::test]
async fn slow_status_says_whether_backups_are_encrypted() {
    let mut cluster = Cluster::start_without_transcoding().await;
    let says = async |cluster: &Cluster, words: &str| {
        let status = run(&["status", "--data", path(&cluster.nodes[0].data)]).await;
        let status = status.unwrap_or_else(|with_warnings| with_warnings);
        assert!(status.contains(words), "{status}");
    };
    says(&cluster, "backups are not encrypted").await;

    let key = cluster.dir.path().join("backup.key");
    run(&["backup", "keygen", "--key-file", path(&key)])
        .await
        .expect("a key");
    cluster.stop(0).await;
    cluster.configure(&format!("[backup]\nkey_file = '{}'\n", path(&key)));
    cluster.run(0);
    cluster.nodes[0].ready().await;
    says(&cluster, "backups are encrypted").await;
}

#[tokio::test]
async fn slow_a_key_that_was_pasted_with_a_space_restores_the_backup() {
    let mut site = Site::with_bucket().await;
    let key = site.cluster.dir.path().join("backup.key");
    let key_flag = ["--key-file", path(&key)];
    run(&[&["backup", "keygen"][..], &key_flag].concat())
        .await
        .expect("a key");
    site.cluster.stop(0).await;
    site.cluster
        .configure(&format!("[backup]\nkey_file = '{}'\n", path(&key)));
    site.cluster.run(0);
    site.cluster.nodes[0].ready().await;
    site.admin(&format!("backup --to {}", path(&site.backups)))
        .await;
    site.lose_disk().await;

    let text = fs::read_to_string(&key).expect("read");
    let secret = text.lines().last().expect("a key");
    fs::write(&key, format!("{secret} \n")).expect("written");
    site.restore(&key_flag).await.expect("restored");
}

#[tokio::test]
async fn slow_a_restore_of_an_earlier_moment_does_not_publish_a_withdrawn_like() {
    let mut site = Site::on_disk().await;
    let video = site.newest_video().await;
    site.call(&format!("PUT /videos/{video}/like"), 204).await;
    site.back_up_to(path(&site.backups)).await;
    let status = site.cluster.nodes[0].query("status").expect("a status");
    let liked = status["restorable"]["index"].to_string();
    site.call(&format!("DELETE /videos/{video}/like"), 204)
        .await;
    site.lose_disk().await;

    site.restore(&["--with-blobs", "--index", &liked])
        .await
        .expect("restored");
    up(&mut site.cluster).await;
    let likes = site
        .call(&format!("GET /users/{}/likes", site.ada.id), 200)
        .await;
    assert_eq!(likes["items"].as_array().map(Vec::len), Some(0), "{likes}");
    site.admin("verify").await;
}

#[tokio::test]
#[ignore = "long: needs the previous release in YIN_OLD"]
async fn an_upgraded_site_copies_the_videos_of_its_bucket_only_after_its_return_to_the_disk() {
    let place = |dir: &Path, _| dir.join("site");
    let equip = |_: &Path, node: &mut Node| node.program = Some(old_yin());
    let cluster = Cluster::start_as(1, "[media]\njobs_max = 0\n", place, equip).await;
    let ada = cluster.nodes[0].client().register("ada").await;
    let mut site = Site::with_video(cluster, ada).await;
    site.back_up_to(path(&site.backups)).await;
    site.cluster.stop(0).await;
    site.cluster.nodes[0].program = None;
    site.cluster.run(0);
    let is_upgraded = |it: &Value| it["level"] == level::LATEST;
    status_when(&site.cluster.nodes[0], "the new level", is_upgraded).await;

    site.upload().await;
    site.admin("backup").await;
    assert!(site.says_videos_are_not_covered());
    let drill = site.admin("restore --drill").await;
    assert!(drill.contains(NOT_COVERED), "{drill}");
    for file in site.files_in("files") {
        let contents = fs::read(file).expect("read");
        assert!(site.uploads.values().all(|video| *video != contents));
    }

    site.admin("backup --with-blobs").await;
    site.lose_disk().await;
    site.lose_bucket();
    site.restore(&["--with-blobs"]).await.expect("returned");
    up(&mut site.cluster).await;
    site.backups.set_file_name("later");
    site.back_up_to(path(&site.backups)).await;
    site.upload().await;
    site.lose_disk().await;
    site.restore(&[]).await.expect("restored");
    up(&mut site.cluster).await;
    site.plays_every_video().await;
}
