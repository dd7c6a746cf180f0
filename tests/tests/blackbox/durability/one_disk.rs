//! A site whose only disk holds its videos: unknown files, a full disk, corruption, a move, and a proxy.
mod accidents;
mod older_copy;
mod site;

use std::fs;
use std::path::Path;

use harness::process::{path, words};
use harness::wait::{self, TIMEOUT};
use reqwest::Method;
use serde_json::json;
use tests::corruption::flip_bit;

use self::site::{Site, copies, files, send};
use crate::durability::corruption::lock_mounts;
use crate::operations::up::sign_up;
use crate::social::app;

#[tokio::test]
async fn unknown_files_are_kept_and_reported() {
    let mut site = Site::new(false).await;
    let video = site.upload(1_000).await.unwrap();
    let data = site.node.data.clone();
    site.stop().await;
    let is_cached = files(&data.join("cache"))
        .iter()
        .any(|it| fs::metadata(it).unwrap().len() >= 1_000);
    let own = data.join(&video.file);
    // Of a former installation, of a later state of this site, and of the operator.
    let kept = [
        data.join("videos/0123/v/20260101/a.mp4"),
        own.with_file_name("later.mp4"),
        data.join("videos/holiday.mp4"),
        data.join("backup/notes"),
    ];
    let interrupted = own.with_file_name("interrupted.mp4");
    let key = path(interrupted.strip_prefix(data.join("videos")).unwrap()).replace('/', "+");
    let marker = data.join(format!("videos/.unfinished/unconfirmed+{key}"));
    for file in kept.iter().chain([&interrupted, &marker]) {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::File::create(file)
            .unwrap()
            .set_modified(std::time::UNIX_EPOCH)
            .unwrap();
    }
    site.start().await.unwrap();
    wait::until("a sweep", TIMEOUT, || async {
        let jobs = site.node.query("jobs").ok()?;
        let jobs = jobs.get("jobs").unwrap_or(&jobs).as_array()?;
        jobs.iter()
            .find(|job| job["name"] == "sweep-blobs" && !interrupted.exists())?["last_success_ms"]
            .as_u64()
    })
    .await;
    assert_eq!(kept.map(|file| file.exists()), [true; 4]);
    assert!(!is_cached, "a local video was cached");
    site.warns("belong to no video of this site (3,").await;
    assert!(
        site.run("verify --blobs")
            .await
            .unwrap()
            .contains("later.mp4")
    );
    assert!(
        site.run("bucket move")
            .await
            .unwrap_err()
            .contains("move them elsewhere first")
    );
}

#[tokio::test]
async fn slow_a_full_disk_stops_uploads_and_the_admin_frees_it_in_the_browser() {
    let Some(browser) = app::require_browser("chromium") else {
        return;
    };
    let Some(_mounts) = lock_mounts() else { return };
    let mut site = Site::new(true).await;
    site.enable_backups().await;
    site.run("config set registration open").await.unwrap();
    let own = site.upload(25_000_000).await.unwrap();
    let eve = sign_up(&site.node.client(), "eve", None).await.unwrap();
    let admin = std::mem::replace(&mut site.token, eve.token);
    let other = site.upload(26_000_000).await.unwrap();

    // 66 MiB are left for uploads. One needs three times its size, and the earlier ones count.
    site.fill_disk(200);
    let create = || {
        send(
            site.request(Method::POST, "uploads")
                .header("Tus-Resumable", "1.0.0")
                .header("Upload-Length", 19 << 20),
        )
    };
    create().await.unwrap();
    assert_eq!(create().await.unwrap_err()["name"], "disk_low");
    site.warns("will reject uploads").await;

    site.fill_disk(100);
    site.kill();
    site.start().await.unwrap();
    site.token = admin;
    site.run("config set site.name Harbour").await.unwrap();
    let not_taken_down = send(site.request(Method::DELETE, &format!("videos/{}", other.id))).await;
    assert_eq!(not_taken_down.unwrap_err()["name"], "not_the_author");
    let out = Path::new(env!("CARGO_TARGET_TMPDIR")).join("app/full-disk");
    fs::create_dir_all(&out).unwrap();
    let tools = app::run(&mut tokio::process::Command::new(
        app::root().join("tests/scripts/app-tools.sh"),
    ))
    .await;
    let mut story = tokio::process::Command::new("node");
    story
        .arg(app::root().join("tests/app/full-disk.mjs"))
        .args([browser, out])
        .args([site.node.url(), own.id, other.id]);
    app::run(story.env("YIN_APP_TOOLS", tools.trim())).await;
}

#[tokio::test]
async fn slow_a_full_disk_lets_users_withdraw_and_protect_themselves() {
    let Some(_mounts) = lock_mounts() else { return };
    let mut site = Site::new(true).await;
    site.run("config set registration open").await.unwrap();
    let video = format!("videos/{}", site.upload(1_000).await.unwrap().id);
    let eve = sign_up(&site.node.client(), "eve", None).await.unwrap();
    let post = |path: &str| {
        site.request(Method::POST, path)
            .json(&json!({"text": "Hi"}))
    };
    let comment = send(post(&format!("{video}/comments"))).await.unwrap();
    let [comment, ada] = [&comment["id"], &comment["author"]["id"]].map(|it| it.as_str().unwrap());
    let comment = format!("{video}/comments/{comment}");
    let messages = format!("conversations/{ada}/messages");
    let request = site
        .node
        .client()
        .raw(Method::POST, &format!("/v1/{messages}"));
    let message = send(request.bearer_auth(&eve.token).json(&json!({"text": "Hi"})));
    let eve = message.await.unwrap()["sender_id"]
        .as_str()
        .unwrap()
        .to_owned();

    site.fill_disk(100);
    site.kill();
    site.start().await.unwrap();
    let additions = [
        format!("{video}/like"),
        format!("{video}/bookmark"),
        format!("{comment}/like"),
        format!("{comment}/pin"),
        format!("users/{eve}/follow"),
    ];
    let mut allowed = vec![
        (
            Method::DELETE,
            format!("me/message-requests/{eve}"),
            json!({}),
        ),
        (Method::DELETE, "me/history".into(), json!({})),
        (Method::PUT, format!("users/{eve}/mute"), json!({})),
        (Method::PUT, format!("conversations/{eve}/read"), json!({})),
        (Method::PUT, "notifications/read".into(), json!({})),
        (Method::PATCH, "me".into(), json!({"bio": ""})),
        (
            Method::PATCH,
            "me/feed-preferences".into(),
            json!({"muted_words": ["spam"]}),
        ),
        (
            Method::PATCH,
            "me/notification-preferences".into(),
            json!({"likes": false}),
        ),
    ];
    for path in additions {
        let response = send(site.request(Method::PUT, &path)).await;
        assert_eq!(response.unwrap_err()["name"], "disk_low", "{path}");
        allowed.push((Method::DELETE, path, json!({})));
    }
    for (method, path, body) in allowed {
        let response = send(site.request(method, &path).json(&body)).await;
        assert!(response.is_ok(), "{path}: {response:?}");
    }
}

#[tokio::test]
async fn slow_repair_shows_its_plan_and_rebuilds_from_each_base() {
    let mut site = Site::new(false).await;
    let mut videos = Vec::new();
    let data = site.node.data.clone();
    for (base, lost) in [
        ("beginning", &["state"][..]),
        ("state", &["log"]),
        ("snapshot", &["state/db"]),
        ("backup", &["state", "log"]),
    ] {
        let mut repair = "repair".to_owned();
        if base == "backup" {
            site.enable_backups().await;
            repair += &format!(" --from {}", path(&site.backups()));
        }
        videos.push(site.upload(1_000 + videos.len()).await.unwrap());
        site.stop().await;
        lost.iter()
            .for_each(|name| fs::remove_dir_all(data.join(name)).unwrap());
        let advice = site.start().await.unwrap_err();
        assert!(
            advice.contains("`yin repair") && !advice.contains("join"),
            "{advice}"
        );
        let contents = || {
            Vec::from_iter(
                files(&data)
                    .into_iter()
                    .map(|file| (fs::read(&file).unwrap(), file)),
            )
        };
        let before = contents();
        let plan = site.run(&repair).await.unwrap_err();
        assert!(plan.contains(&format!("rebuild from the {base}")), "{plan}");
        assert!(contents() == before, "showing the plan changed a file");
        site.run(&format!("{repair} --yes")).await.unwrap();
        fs::remove_dir_all(data.join("damaged-1")).unwrap();
        site.start().await.unwrap();
        for video in &videos {
            assert_eq!(site.plays(video).await, Some(true), "{plan}");
        }
    }
    site.healthy().await;
    assert!(site.run("repair").await.unwrap_err().contains("in use"));
    site.stop().await;
    assert!(
        site.run("repair --yes")
            .await
            .unwrap()
            .contains("nothing was changed")
    );
}

#[tokio::test]
async fn slow_outdated_data_loses_no_later_video() {
    let mut site = Site::new(false).await;
    site.enable_backups().await;
    site.stop().await;
    let data = site.node.data.clone();
    let old = site.dir.path().join("old");
    app::run(
        tokio::process::Command::new("cp")
            .arg("-a")
            .args([&data, &old]),
    )
    .await;
    site.start().await.unwrap();
    let video = site.upload(1_000).await.unwrap();
    assert_eq!(
        fs::read_dir(data.join("videos/.unfinished"))
            .unwrap()
            .count(),
        0,
        "an acknowledged file could be swept"
    );

    // The disk with the videos is unmounted.
    fs::remove_dir_all(old.join("videos")).unwrap();
    site.run("backup").await.unwrap();
    fs::rename(data.join("videos"), old.join("videos")).unwrap();
    fs::create_dir(data.join("videos")).unwrap();
    site.warns("Check that it is mounted").await;
    site.stop().await;
    site.run("repair --force --yes").await.unwrap();
    assert!(site.start().await.unwrap_err().contains("mount or restore"));

    site.node.data = old;
    assert!(
        site.run("repair --yes")
            .await
            .unwrap()
            .contains("the backup has later writes")
    );
    site.start().await.unwrap();
    assert_eq!(site.plays(&video).await, Some(true));
}

#[tokio::test]
async fn slow_each_copy_of_a_video_repairs_the_other() {
    let mut site = Site::new(false).await;
    site.enable_backups().await;
    let video = site.upload(1_000).await.unwrap();
    site.stop().await;
    let copy = copies(&site.backups(), &video.bytes)
        .pop()
        .expect("a clean stop copies new videos");
    let original = site.node.data.join(&video.file);
    site.start().await.unwrap();
    assert!(site.healthy().await.contains("are on the same disk"));
    fs::write(&original, "").unwrap();
    wait::until("a repair", TIMEOUT, || async {
        site.plays(&video).await?.then_some(())
    })
    .await;
    fs::write(&copy, "").unwrap();
    site.run("backup").await.unwrap();
    assert!(fs::read(&copy).unwrap() == video.bytes);

    fs::remove_file(&copy).unwrap();
    assert!(
        site.run("verify --blobs --hashes")
            .await
            .unwrap()
            .contains("will be replaced: 1")
    );
    site.healthy().await;

    // The loss of both is remembered, although the sizes are right.
    flip_bit(&original, 500);
    flip_bit(&copy, 600);
    assert!(
        site.run("verify --blobs --hashes")
            .await
            .unwrap_err()
            .contains(&video.id)
    );
    site.kill();
    site.start().await.unwrap();
    site.warns("are missing or corrupt (1)").await;
    site.delete(&video.id).await;
    site.healthy().await;
}

#[tokio::test]
async fn backup_and_restore_report_corrupt_and_missing_files() {
    let mut site = Site::new(false).await;
    let video = site.upload(1_000).await.unwrap();
    let file = site.node.data.join(&video.file);
    let backups = site.backups();
    let backup = async |name| {
        let command = format!("backup --with-blobs --to {}-{name}", path(&backups));
        site.run(&command).await.unwrap()
    };
    let output = backup("intact").await;
    assert!(!output.contains("corrupt"), "{output}");
    // Otherwise the node could repair the file from that backup.
    fs::remove_dir_all(format!("{}-intact", path(&backups))).unwrap();
    flip_bit(&file, 500);
    let output = backup("corrupt").await;
    assert!(output.contains("no intact copy of 1"), "{output}");
    fs::remove_file(&file).unwrap();
    let output = backup("missing").await + &site.run("jobs").await.unwrap();
    assert!(output.contains("the backup lacks 1"), "{output}");
    assert!(!output.contains("the bucket"), "{output}");

    site.kill();
    fs::remove_dir_all(&site.node.data).unwrap();
    let restore = format!("restore --with-blobs --from {}-corrupt", path(&backups));
    let output = site.run(&restore).await.unwrap_err();
    assert!(output.contains("corrupt before the backup"), "{output}");
    assert!(!output.contains("the bucket"), "{output}");
}

#[tokio::test]
async fn advice_about_the_erasure_deadline_needs_a_conflict() {
    let site = Site::new(false).await;
    let enable = format!("backup.to {}", path(&site.backups()));
    for (change, note) in [
        ("erasure.deadline_s 345600", None),
        ("erasure.deadline_s --default", None),
        (&enable, None),
        ("backup.keep 22", None),
        ("backup.keep 23", Some("at most 540h")),
        ("backup.mib_per_s 32", None),
        ("backup.keep 3", None),
        ("erasure.deadline_s 345600", None),
        ("backup.log_every_s 43200", Some("which is 43200 s")),
        ("backup.keep --default", Some("at most 72h")),
    ] {
        let output = site.run(&format!("config set {change}")).await.unwrap();
        assert_eq!(output.contains("note:"), note.is_some(), "{output}");
        assert!(note.is_none_or(|it| output.contains(it)), "{output}");
    }
}

#[tokio::test]
async fn a_taken_port_names_the_flag_for_a_proxy() {
    let mut site = Site::new(false).await;
    site.stop().await;
    let proxy = std::net::TcpListener::bind(site.node.http).unwrap();
    assert!(site.start().await.unwrap_err().contains("--behind-proxy"));
    drop(proxy);
    site.node.extra = words(&["--behind-proxy", "--domain", "videos.example.org"]);
    site.start().await.unwrap();
    let invite = send(site.request(Method::POST, "invites").json(&json!({})))
        .await
        .unwrap();
    assert!(
        invite["url"]
            .as_str()
            .unwrap()
            .starts_with("https://videos.example.org/#")
    );
    site.stop().await;
    site.node.extra = words(&["--behind-proxy"]);
    site.start().await.unwrap();
    let me = send(
        site.request(Method::GET, "me")
            .header("X-Forwarded-Proto", "https"),
    )
    .await
    .unwrap();
    assert!(me.to_string().contains("https://127.0.0.1"), "{me}");
}
