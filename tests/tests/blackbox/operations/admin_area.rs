//! The admin area of a site whose disk is low on space.
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use harness::cluster::{Node, hide_settings};
use harness::process::{path, yin};
use harness::wait;
use reqwest::Method;
use serde_json::Value;
use tempfile::TempDir;

use crate::operations::up::sign_up;
use crate::social::app;

/// Runs `yin up`, and returns the link for the first admin. Space is short below twice the reserve, so a reserve of
/// two thirds of the free space gives a warning, but leaves room for uploads.
async fn start() -> (Node, String, TempDir) {
    harness::client::provide_tls();
    let dir = tempfile::tempdir().expect("a directory");
    let disk = rustix::fs::statvfs(dir.path()).expect("its free space");
    let config = dir.path().join("yin.toml");
    let reserve = disk.f_bavail * disk.f_frsize / 3 * 2;
    std::fs::write(
        &config,
        format!("[api]\noverload_wait_ms = 10_000\n[media]\njobs_max = 0\n[storage]\nspool_reserve_bytes = {reserve}\n"),
    )
    .expect("a file");
    let mut node =
        Node::new(dir.path().join("site"), dir.path().join("site.log")).expect("free ports");
    let mut up = Command::new(yin());
    hide_settings(&mut up);
    up.args(["up", "--data", path(&node.data), "--config", path(&config)])
        .args(["--http-listen", &node.http.to_string()])
        .args(["--cluster-listen", &node.cluster.to_string()]);
    node.start(up).expect("a process");
    node.ready().await;
    let log = node.log();
    let link = log.split_whitespace().find(|it| it.ends_with("&admin"));
    (node, link.expect("a link").to_owned(), dir)
}

#[tokio::test]
async fn slow_a_new_admin_sets_up_the_site_in_the_browser() {
    let Some(browser) = app::require_browser("chromium") else {
        return;
    };
    let (_node, link, _dir) = start().await;
    let out = Path::new(env!("CARGO_TARGET_TMPDIR")).join("app/admin");
    std::fs::create_dir_all(&out).unwrap();
    let mut tools = tokio::process::Command::new(app::root().join("tests/scripts/app-tools.sh"));
    let tools = app::run(&mut tools).await;
    let mut story = tokio::process::Command::new("node");
    story
        .arg(app::root().join("tests/app/admin.mjs"))
        .args([browser, out])
        .arg(link);
    println!(
        "{}",
        app::run(story.env("YIN_APP_TOOLS", tools.trim())).await
    );
}

#[tokio::test]
#[ignore = "long: a warning must last for a minute"]
async fn a_lasting_warning_alerts_the_admin() {
    let (node, link, _dir) = start().await;
    let client = node.client();
    let admin = sign_up(&client, "ada", link.split(['=', '&']).nth(1))
        .await
        .unwrap();
    wait::until("an alert", Duration::from_mins(5), || async {
        let request = client
            .raw(Method::GET, "/v1/notifications")
            .bearer_auth(&admin.token);
        let page: Value = request.send().await.ok()?.json().await.ok()?;
        (page["items"][0]["alert"] == "site_warning").then_some(())
    })
    .await;
}
