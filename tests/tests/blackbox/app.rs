//! End-to-end tests of the web app in a browser, driven by the scripts in `tests/app`.
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use harness::process::{words, yin};
use harness::tier;
use tests::cluster::Cluster;
use tests::concurrency;
use tokio::process::Command;

use crate::accounts::start_mail_server;
use crate::browser;

/// Time limit for the whole story, also on an overloaded machine, and for the npm registry.
const PATIENCE: Duration = Duration::from_secs(600);
/// The pictures in the README.
const PICTURES: [&str; 2] = ["app-wide.jpg", "app-phone.jpg"];

#[tokio::test]
async fn people_meet_in_the_app_and_a_node_dies() {
    let _exclusive = concurrency::exclusive().await;
    if tier::skipped_by("YIN_WITHOUT_CHROMIUM") {
        return;
    }
    let advice =
        "`deploy/install-deps.sh --tests` installs it, or YIN_WITHOUT_CHROMIUM=1 skips this test";
    let out = play("story.mjs", "chromium", advice).await;
    if is_set("UPDATE_EXPECT") {
        for picture in PICTURES {
            let kept = root().join("docs/images").join(picture);
            std::fs::copy(out.join(picture), kept).expect("copied");
        }
    }
}

#[tokio::test]
async fn uploads_survive_a_tunnel_and_a_dead_node() {
    let _exclusive = concurrency::exclusive().await;
    if !tier::skipped_by("YIN_WITHOUT_CHROMIUM") && !tier::skipped_by("YIN_WITHOUT_FFMPEG") {
        let advice = "`deploy/install-deps.sh --tests` installs it";
        play("uploads.mjs", "chromium", advice).await;
    }
}

#[tokio::test]
#[ignore = "long: needs Firefox"]
async fn people_meet_in_firefox_too() {
    play_in_long_runs("story.mjs", "firefox").await;
}

#[tokio::test]
#[ignore = "long: measures the time to the first frame"]
async fn a_picture_moves_soon_on_a_slow_line() {
    play_in_long_runs("first-picture.mjs", "chromium").await;
}

#[tokio::test]
#[ignore = "long: needs a browser and a cluster of its own"]
async fn the_next_video_starts_without_a_round_trip() {
    play_in_long_runs("next-video.mjs", "chromium").await;
}

async fn play_in_long_runs(script: &str, program: &str) {
    // Firefox plays videos with the libraries of ffmpeg, and `first-picture.mjs` makes some with ffmpeg.
    if tier::skipped_by("YIN_WITHOUT_CHROMIUM") || tier::skipped_by("YIN_WITHOUT_FFMPEG") {
        return;
    }
    let advice = "`deploy/install-deps.sh --long` installs it";
    play(script, program, advice).await;
}

/// Runs a script of `tests/app` with a browser and three nodes. Returns the folder with its files.
async fn play(script: &str, program: &str, advice: &str) -> PathBuf {
    let node = browser::installed("node", advice);
    let browser = browser::installed(program, advice);
    let out = PathBuf::from(env!("CARGO_TARGET_TMPDIR"));
    let out = out.join("app").join(program);
    std::fs::create_dir_all(&out).expect("a folder");

    let mails = tempfile::tempdir().expect("a directory");
    let maildir = mails.path().join("mail");
    let (_server, settings) = start_mail_server(&maildir).await;
    let place = |dir: &Path, n| dir.join(format!("n{n}"));
    // Each node is its own public URL, so that the browser can fail over.
    let cluster = Cluster::start_as(3, &settings, place, |_, node| {
        node.extra = words(&["--public-url", &node.url()]);
    })
    .await;
    // No two tests with a browser have a cluster at the same time, so only one fetches the tools.
    let tools = run(&mut Command::new(root().join("tests/scripts/app-tools.sh"))).await;
    let nodes = cluster.nodes.iter().map(|node| {
        let pid = node.process.as_ref().expect("it runs").pid();
        format!("{}={pid}", node.url())
    });
    let mut playing = Command::new(node);
    playing
        .arg(root().join("tests/app").join(script))
        .arg(browser)
        .arg(&out)
        .args(nodes)
        .env("YIN_APP_MAILDIR", &maildir)
        .env("YIN_APP_PROGRAM", yin())
        .env("YIN_APP_DATA", &cluster.nodes[0].data)
        .env("YIN_APP_TOOLS", tools.trim());
    println!("{}", run(&mut playing).await);
    out
}

/// Runs a program to its end and returns its output.
pub(crate) async fn run(command: &mut Command) -> String {
    command.stdin(Stdio::null()).kill_on_drop(true);
    let output = tokio::time::timeout(PATIENCE, command.output()).await;
    let output = output.expect("it ends").expect("it can be started");
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}: {printed}{errors}");
    printed
}

fn is_set(variable: &str) -> bool {
    std::env::var_os(variable).is_some()
}

/// The folder of this repository.
pub(crate) fn root() -> &'static Path {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    tests.parent().expect("the package lies in the root")
}
