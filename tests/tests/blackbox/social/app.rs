//! End-to-end tests of the web app in a browser, driven by the scripts in `tests/app`.
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use harness::cluster::Node;
use harness::ports::free_address;
use harness::process::{path, words, yin};
use harness::tier;
use tests::cluster::Cluster;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use crate::durability::backups;
use crate::http::accounts::start_mail_server;

/// Time limit for a story, also on an overloaded machine, and for the npm registry.
const TIMEOUT: Duration = Duration::from_secs(600);
/// 128 MiB, which allows no media job.
const SMALLEST_BUDGET: &str = "134217728";

/// Defines a test for each story of `tests/app/story.mjs`, in both browsers, with its number of nodes.
macro_rules! stories {
    ($($(#[$attribute:meta])* $name:ident: $nodes:literal,)*) => {
        $(#[tokio::test]
        $(#[$attribute])*
        async fn $name() {
            play("story.mjs", stringify!($name), $nodes, "chromium").await;
        })*

        mod firefox {
            $(#[tokio::test]
            #[ignore = "long: needs Firefox"]
            async fn $name() {
                super::play("story.mjs", stringify!($name), $nodes, "firefox").await;
            })*
        }
    };
}

// A story has three nodes only if it kills one, or chooses between them.
stories! {
    #[ignore = "long: about a CPU minute or more"]
    slow_abuse: 3,
    #[ignore = "long: about a CPU minute or more"]
    slow_accounts: 1,
    slow_captions: 1,
    #[ignore = "long: about a CPU minute or more"]
    slow_community: 1,
    slow_conversations: 1,
    slow_discovery: 1,
    slow_federation: 1,
    slow_home: 1,
    #[ignore = "long: about a CPU minute or more"]
    slow_inbox: 3,
    slow_live: 1,
    slow_meeting: 3,
    slow_outage: 3,
    #[ignore = "long: about three CPU minutes"]
    slow_playback: 3,
    slow_processing: 1,
    slow_screens: 1,
    slow_state: 1,
    slow_upgrade: 3,
    slow_viewers: 1,
}

/// Only in Chromium, which has the fake cameras.
#[tokio::test]
async fn slow_creators() {
    play("story.mjs", "creators", 1, "chromium").await;
}

/// The privacy story of `slow_processing`, with the smallest memory budget. Only in Chromium, for its cameras.
#[tokio::test]
async fn slow_consent() {
    play("story.mjs", "consent", 1, "chromium").await;
}

/// Only in Chromium, which has the fake cameras.
#[tokio::test]
async fn slow_drafts() {
    play("story.mjs", "drafts", 1, "chromium").await;
}

/// Only in Chromium, which has the fake cameras.
#[tokio::test]
async fn slow_remixes() {
    play("story.mjs", "remixes", 1, "chromium").await;
}

#[tokio::test]
#[ignore = "long: measures time"]
async fn a_duet_of_ten_takes_ends_in_step_with_its_source() {
    play("long-duet.mjs", "duet", 1, "chromium").await;
}

/// Only in Chromium, whose protocol sends taps with exact times.
#[tokio::test]
async fn slow_taps() {
    play("story.mjs", "taps", 1, "chromium").await;
}

/// Only in Chromium, which Playwright can take offline.
#[tokio::test]
#[ignore = "long: about a CPU minute or more"]
async fn slow_chat() {
    play("story.mjs", "chat", 3, "chromium").await;
}

/// Only in Chromium, whose service workers Playwright supports.
#[tokio::test]
async fn slow_reload() {
    play("story.mjs", "reload", 3, "chromium").await;
}

/// Only in Chromium, where the story simulates the permission for notifications.
#[tokio::test]
async fn slow_members() {
    play("story.mjs", "members", 1, "chromium").await;
}

/// Only in Chromium, which reports the bodies of requests.
#[tokio::test]
async fn slow_imports() {
    play("story.mjs", "imports", 1, "chromium").await;
}

#[tokio::test]
#[ignore = "long: imports 100 videos"]
async fn an_import_survives_a_closed_tab_and_a_restart() {
    play("long-imports.mjs", "hundred", 1, "chromium").await;
}

#[tokio::test]
#[ignore = "long: uploads more than 4 GiB in each browser"]
async fn a_large_archive_is_imported_in_constant_memory() {
    for browser in ["chromium", "firefox"] {
        play("long-imports.mjs", "large", 1, browser).await;
    }
}

#[tokio::test]
#[ignore = "long: transcodes at two sites"]
async fn videos_move_to_another_site_unchanged() {
    play("long-imports.mjs", "move", 1, "chromium").await;
}

#[tokio::test]
#[ignore = "long: more than a CPU minute"]
async fn uploads_survive_a_tunnel_and_a_dead_node() {
    play("uploads.mjs", "uploads", 3, "chromium").await;
}

#[tokio::test]
#[ignore = "long: about a CPU minute or more"]
async fn login_methods_work_at_every_node_and_after_a_restore() {
    let Some(browser) = require_browser("chromium").filter(|_| !tier::lacks(&["oathtool"])) else {
        return;
    };
    let out = Path::new(env!("CARGO_TARGET_TMPDIR")).join("app/chromium/login");
    std::fs::create_dir_all(&out).expect("a folder");
    let secret = out.join("secret");
    let issuer = free_address().expect("a port");
    std::fs::write(&secret, "s3cret/+ :\n").expect("written");
    let settings = format!(
        "[oidc]\nissuer = 'http://{issuer}'\nclient_id = 'yin'\nclient_secret_file = {secret:?}\nname = 'School'\n"
    );
    let cluster = Cluster::start_configured(4, &settings).await;
    let tools = run(&mut Command::new(root().join("tests/scripts/app-tools.sh"))).await;
    let mut script = Command::new("node");
    script
        .args([root().join("tests/app/login.mjs"), browser, out])
        .arg(format!("http://{issuer}"))
        .args(cluster.nodes.iter().map(Node::url))
        .env("YIN_APP_PROGRAM", yin())
        .env("YIN_APP_DATA", &cluster.nodes[0].data)
        .env("YIN_APP_TOOLS", tools.trim());
    let script = script
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true);
    let mut script = script.spawn().expect("it can be started");
    let mut lines = BufReader::new(script.stdout.take().expect("a pipe")).lines();
    let mut restored = None;
    while let Some(line) = timeout(TIMEOUT, lines.next_line())
        .await
        .expect("it ends")
        .expect("text")
    {
        println!("{line}");
        if line == "restore" {
            let [place, new] = ["backups", "new"].map(|it| cluster.dir.path().join(it));
            let data = path(&cluster.nodes[0].data);
            run(Command::new(yin()).args(["backup", "--data", data, "--to", path(&place)])).await;
            run(Command::new(yin()).args([
                "restore",
                "--latest",
                "--from",
                path(&place),
                "--data",
                path(&new),
            ]))
            .await;
            let url = restored
                .insert(backups::start(&cluster, &new, &[]).await)
                .url();
            let input = script.stdin.as_mut().expect("a pipe");
            input.write_all(url.as_bytes()).await.expect("written");
        }
    }
    assert!(script.wait().await.expect("it ends").success());
}

#[tokio::test]
#[ignore = "long: repeats three stories; with UPDATE_EXPECT=1, replaces the README's screenshots"]
async fn readme_screenshots() {
    let out = play("story.mjs", "readme", 1, "chromium").await;
    if let Some(out) = out.filter(|_| std::env::var_os("UPDATE_EXPECT").is_some()) {
        for picture in ["app-wide.jpg", "app-phone.jpg"] {
            let kept = root().join("docs/images").join(picture);
            std::fs::copy(out.join(picture), kept).expect("copied");
        }
    }
}

#[tokio::test]
#[ignore = "long: needs a browser and a cluster of its own"]
async fn the_next_video_starts_without_a_round_trip() {
    play("next-video.mjs", "next-video", 1, "chromium").await;
}

/// These stories use no routes of Playwright, with which a page can crash in this engine.
mod webkit {
    use super::play;

    #[tokio::test]
    #[ignore = "long: about a CPU minute or more"]
    async fn slow_messages() {
        play("story.mjs", "messages", 1, "webkit").await;
    }

    #[tokio::test]
    async fn slow_sessions() {
        play("story.mjs", "sessions", 1, "webkit").await;
    }

    #[tokio::test]
    #[ignore = "long: transcodes and plays two videos"]
    async fn a_viewer_watches() {
        play("story.mjs", "watching", 1, "webkit").await;
    }
}

/// Returns the name by which the scripts start `WebKitGTK`. Skips the test if a package is missing.
async fn require_webkit() -> Option<PathBuf> {
    let probe = Command::new("/usr/bin/python3")
        .args(["-c", "import gi; gi.require_version('WebKit2', '4.1')"])
        .output()
        .await;
    if !probe.is_ok_and(|output| output.status.success()) {
        tier::skip("needs the packages python3-gi and gir1.2-webkit2-4.1");
        return None;
    }
    require_browser("Xvfb").map(|_| "webkit".into())
}

/// Returns the path of a browser. Skips the test if that or another program of the scripts is missing.
pub(crate) fn require_browser(program: &str) -> Option<PathBuf> {
    tier::require(program).filter(|_| !tier::lacks(&["ffmpeg", "node", "npm"]))
}

/// Runs a script of `tests/app` with a browser and a new cluster. Returns the folder with its screenshots and
/// traces, or `None` if the test is skipped.
async fn play(script: &str, test: &str, nodes: usize, program: &str) -> Option<PathBuf> {
    let story = test.trim_start_matches("slow_");
    let browser = match program {
        "webkit" => require_webkit().await?,
        _ => require_browser(program)?,
    };
    let out = PathBuf::from(env!("CARGO_TARGET_TMPDIR"));
    let out = out.join("app").join(program).join(story);
    std::fs::create_dir_all(&out).expect("a folder");

    let mails = tempfile::tempdir().expect("a directory");
    let maildir = mails.path().join("mail");
    let push_origin = format!("http://{}", free_address().expect("a port"));
    let (_server, settings) = match story {
        "abuse" | "accounts" | "screens" => Some(start_mail_server(&maildir).await?).unzip(),
        "live" | "readme" => {
            let settings = format!("[api]\npush_trusted_origins = ['{push_origin}']\n");
            (None, Some(settings))
        }
        _ => (None, None),
    };
    let settings = settings.unwrap_or_default();
    // Each node is its own public URL, so that the browser can fail over.
    let equip = |_: &Path, node: &mut Node| {
        node.extra = words(&["--public-url", &node.url()]);
        if story == "consent" {
            node.extra
                .extend(words(&["--memory-bytes", SMALLEST_BUDGET]));
        }
    };
    let place = |dir: &Path, n| dir.join(format!("n{n}"));
    // The app's own timeouts assume those of the product for a failover.
    let cluster = match nodes {
        1 => Cluster::start_as(nodes, &settings, place, equip).await,
        _ => Cluster::start_with_defaults(nodes, &settings, equip).await,
    };
    let tools = run(&mut Command::new(root().join("tests/scripts/app-tools.sh"))).await;
    let nodes = cluster.nodes.iter().map(|node| {
        let pid = node.process.as_ref().expect("it runs").pid();
        format!("{}={pid}", node.url())
    });
    let mut playing = Command::new("node");
    playing
        .arg(root().join("tests/app").join(script))
        .arg(browser)
        .arg(&out)
        .args(nodes)
        .env("YIN_APP_STORY", story)
        .env("YIN_APP_MAILDIR", &maildir)
        .env("YIN_APP_PUSH_ORIGIN", &push_origin)
        .env("YIN_APP_PROGRAM", yin())
        .env("YIN_APP_DATA", &cluster.nodes[0].data)
        .env("YIN_APP_TOOLS", tools.trim());
    println!("{}", run(&mut playing).await);
    Some(out)
}

/// Runs a program to its end and returns its output.
pub(crate) async fn run(command: &mut Command) -> String {
    command.stdin(Stdio::null()).kill_on_drop(true);
    let output = timeout(TIMEOUT, command.output()).await;
    let output = output.expect("it ends").expect("it can be started");
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    let errors = String::from_utf8_lossy(&output.stderr);
    // The summary of a run shows only the start of this message.
    assert!(output.status.success(), "{errors}{printed}{command:?}");
    printed
}

/// The folder of this repository.
pub(crate) fn root() -> &'static Path {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    tests.parent().expect("the package lies in the root")
}
