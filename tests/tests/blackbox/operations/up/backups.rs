//! With default settings, a backup restores the whole site, and a restore reports what its location lacks.
use std::fs;
use std::path::{Path, PathBuf};

use harness::client::Login;
use harness::process::path;
use harness::wait::{self, TIMEOUT};
use serde_json::{Value, json};
use tests::cluster::Cluster;

use super::{Uploads, empty_server, move_command, open_site, run_admin, up, upload, watch};
use crate::cluster::replacement::status_when;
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
    site.restore(&["--with-blobs"]).await.expect("restored");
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
        site.restore_to(&other, &[]).await,
        "starts only with --s3-endpoint",
    );
    site.restore(&["--with-blobs"]).await.expect("restored");
    up(&mut site.cluster).await;
    site.plays_every_video().await;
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
async fn slow_a_restore_warns_if_the_last_segment_of_the_log_is_lost() {
    let mut site = Site::on_disk().await;
    site.back_up_to(path(&site.backups)).await;
    let node = &site.cluster.nodes[0];
    let moment = node.query("status").expect("a status")["restorable"]["index"].to_string();
    let earlier = site.files_in("log");
    let token = &site.ada.token;
    let list = format!("GET /users/{}/videos", site.ada.id);
    let videos = node.call(token, &list, Value::Null, 200).await;
    let video = videos["items"][0]["id"].as_str().expect("an id");
    node.call(token, &format!("DELETE /videos/{video}"), Value::Null, 204)
        .await;
    node.call(token, "PATCH /me", json!({"bio": "later"}), 200)
        .await;
    site.lose_disk().await;
    site.restore(&["--dry-run"]).await.expect("it is complete");

    for segment in site
        .files_in("log")
        .iter()
        .filter(|it| !earlier.contains(it))
    {
        fs::remove_file(segment).expect("deleted");
    }
    let missing = "the end of the archived log is missing";
    for flags in [&["--dry-run"][..], &["--dry-run", "--index", &moment]] {
        assert_warns(site.restore(flags).await, missing);
    }
    // Release 0.13 records no end, but its journal has the deletion.
    fs::remove_file(&site.files_in("archived")[0]).expect("deleted");
    site.restore(&["--dry-run"])
        .await
        .expect("the site may still run");
    assert_warns(site.restore(&[]).await, missing);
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
