//! Tests `make demo`, `make node-kill`, `make node-start` and `make stop` with the built binaries,
//! on separate ports.
#![allow(clippy::unwrap_used, reason = "in a test it is the assertion")]
use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use harness::client::provide_tls;
use harness::cluster::query;
use harness::ports::free_address;
use harness::process::{run, yin};
use harness::tier;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

/// Long, because this may be a debug build on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(120);

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// The title of the last sample video.
const NEWEST: &str = "元宵节的灯笼";

/// A demo with its own folder and ports. Dropping it stops the processes.
struct Demo {
    folder: tempfile::TempDir,
    http: [u16; 3],
    cluster: [u16; 3],
    s3: u16,
}

impl Demo {
    fn new() -> Self {
        let free = || free_address().unwrap().port();
        Self {
            folder: tempfile::tempdir().unwrap(),
            http: [(); 3].map(|()| free()),
            cluster: [(); 3].map(|()| free()),
            s3: free(),
        }
    }

    fn command(&self, words: &[&str]) -> Command {
        let list = |ports: [u16; 3]| ports.map(|port| port.to_string()).join(",");
        let mut command = Command::new(env!("CARGO_BIN_EXE_demo"));
        command
            .args(words)
            .arg("--data")
            .arg(self.folder.path().join("data"))
            .args([
                "--http-ports",
                &list(self.http),
                "--cluster-ports",
                &list(self.cluster),
            ])
            .args(["--s3-port", &self.s3.to_string()]);
        if matches!(words[0], "up" | "start") {
            command.arg("--yin").arg(yin());
        }
        if words[0] == "up" {
            command
                .arg("--clips")
                .arg(Path::new(ROOT).join("deploy/demo/clips"));
        }
        command
    }

    fn run(&self, words: &[&str]) -> Output {
        self.command(words)
            .output()
            .expect("the demo can be started")
    }

    /// Runs a command that must succeed, and returns its output.
    #[track_caller]
    fn succeeds(&self, words: &[&str]) -> String {
        let output = self.run(words);
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        let violation = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{words:?}\n{printed}\n{violation}");
        printed
    }

    /// Returns ids and titles of the feed of one node, for an anonymous reader.
    fn feed(&self, node: usize) -> Vec<(u64, String)> {
        let url = format!("http://127.0.0.1:{}/douyin/feed/", self.http[node]);
        let feed: Value = block_on(async {
            let client = reqwest::Client::builder()
                .no_proxy()
                .timeout(TIMEOUT)
                .build()
                .unwrap();
            client.get(url).send().await.unwrap().json().await.unwrap()
        });
        let videos = feed["video_list"].as_array().expect("a list");
        let id = |video: &Value| video["id"].as_u64().expect("an id");
        let title = |video: &Value| video["title"].as_str().expect("a title").to_owned();
        videos
            .iter()
            .map(|video| (id(video), title(video)))
            .collect()
    }

    /// Waits until a node shows `count` videos, and returns them. Without a login, a node responds with what it
    /// has applied.
    fn shows(&self, node: usize, count: usize) -> Vec<(u64, String)> {
        eventually(&format!("{count} videos"), || {
            self.feed(node).len() == count
        });
        self.feed(node)
    }

    /// Runs an example in the repository's root, with this demo's ports. Returns what it prints.
    #[track_caller]
    fn example(&self, interpreter: &str, code: &str) -> String {
        let mut code = code.to_owned();
        for (usual, port) in (8080..).zip(self.http) {
            code = code.replace(&format!(":{usual}"), &format!(":{port}"));
        }
        let output = Command::new(interpreter)
            .args(["-c", &code, "tests/fixtures/clip3.mp4"])
            .current_dir(ROOT)
            .env("no_proxy", "*")
            .output()
            .unwrap();
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        let errors = String::from_utf8_lossy(&output.stderr);
        // curl succeeds even if the response is an error.
        let is_problem = printed.contains("about:blank");
        assert!(
            output.status.success() && !is_problem,
            "{code}\n{printed}\n{errors}"
        );
        printed
    }

    fn pid_files(&self) -> usize {
        let folder = self.folder.path().join("data/demo/pids");
        std::fs::read_dir(folder).map_or(0, Iterator::count)
    }

    #[track_caller]
    fn assert_nothing_runs(&self) {
        assert_eq!(self.pid_files(), 0);
        for port in self.http.into_iter().chain([self.s3]) {
            TcpListener::bind(at(port)).unwrap_or_else(|error| panic!("port {port}: {error}"));
        }
        for port in self.cluster {
            UdpSocket::bind(at(port)).unwrap_or_else(|error| panic!("port {port}: {error}"));
        }
    }
}

impl Drop for Demo {
    fn drop(&mut self) {
        // After a failed assertion, too. Otherwise the processes would outlive the test.
        let output = self.run(&["stop"]);
        if !output.status.success() {
            eprintln!("{}", String::from_utf8_lossy(&output.stderr));
        }
    }
}

fn at(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}

fn block_on<T>(work: impl Future<Output = T>) -> T {
    provide_tls();
    tokio::runtime::Runtime::new().unwrap().block_on(work)
}

fn eventually(what: &str, holds: impl Fn() -> bool) {
    let end = Instant::now() + TIMEOUT;
    while !holds() {
        assert!(Instant::now() < end, "timed out waiting for {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Follows `docs/tutorials/first-cluster.md` in a browser.
#[test]
fn story_the_app_continues_when_its_node_is_killed() {
    let Some(browser) = tier::require("chromium").filter(|_| !tier::lacks(&["node", "npm"])) else {
        return;
    };
    let tools = run(Command::new(
        Path::new(ROOT).join("tests/scripts/app-tools.sh"),
    ))
    .unwrap();
    let out = Path::new(env!("CARGO_TARGET_TMPDIR")).join("app/chromium/tutorial");
    std::fs::create_dir_all(&out).unwrap();
    let demo = Demo::new();
    demo.succeeds(&["up", "--detach", "--videos", "3"]);
    let [first, other, _] = demo.http.map(|port| format!("http://localhost:{port}"));
    let kill = demo.command(&["kill", "1"]);
    let start = demo.command(&["start", "1"]);
    let commands = [kill, start].map(|command| {
        let words = std::iter::once(command.get_program()).chain(command.get_args());
        Value::from_iter(words.map(|it| it.to_str().unwrap())).to_string()
    });
    let mut story = Command::new("node");
    story
        .args([Path::new(ROOT).join("tests/app/tutorial.mjs"), browser, out])
        .args([first, other])
        .args(commands)
        .env("YIN_APP_TOOLS", tools.trim());
    assert!(story.status().unwrap().success());
}

#[test]
fn slow_a_demo_starts_survives_and_stops() {
    let demo = Demo::new();

    let printed = demo.succeeds(&["up", "--detach", "--videos", "3"]);
    assert!(printed.contains("sample data: loaded"), "{printed}");
    assert_eq!(demo.pid_files(), 4);
    let shown = demo.shows(0, 3);

    // A second `up` has nothing to do.
    let printed = demo.succeeds(&["up", "--detach"]);
    assert!(
        !printed.contains("sample data") && !printed.contains("started"),
        "{printed}"
    );

    // One node dies. The others give the same responses, and it returns.
    demo.succeeds(&["kill", "1"]);
    assert_eq!(demo.shows(1, 3), shown);
    assert_eq!(demo.shows(2, 3), shown);
    let twice = demo.run(&["kill", "1"]);
    assert!(String::from_utf8_lossy(&twice.stderr).contains("node1 is not running"));
    demo.succeeds(&["start", "1"]);
    assert_eq!(demo.shows(0, 3), shown);

    let printed = demo.succeeds(&["stop"]);
    assert_eq!(
        printed.matches("stopped").count(),
        4,
        "all by themselves: {printed}"
    );
    demo.assert_nothing_runs();
    assert_eq!(demo.succeeds(&["stop"]), "", "nothing is left to stop");

    // In the foreground with the same data: the same clips, and Ctrl-C stops everything.
    let mut foreground = demo
        .command(&["up"])
        .stdout(Stdio::piped())
        .spawn()
        .expect("the demo can be started");
    let mut lines = BufReader::new(foreground.stdout.take().expect("it is piped")).lines();
    let ready = lines
        .by_ref()
        .map(Result::unwrap)
        .take_while(|line| !line.contains("Ctrl-C stops them"));
    assert!(
        ready.into_iter().all(|line| !line.contains("sample data")),
        "it was there already"
    );
    assert_eq!(demo.shows(1, 3), shown);
    let pid = Pid::from_raw(i32::try_from(foreground.id()).unwrap()).unwrap();
    kill_process(pid, Signal::INT).unwrap();
    // Keep reading, so that the demo can print its last lines.
    let rest: Vec<String> = lines.map(Result::unwrap).collect();
    assert!(foreground.wait().unwrap().success(), "{rest:?}");
    demo.assert_nothing_runs();
}

/// Returns the first code block of a Markdown file that contains `needle`, without its language.
fn code_block(file: &str, needle: &str) -> String {
    let text = std::fs::read_to_string(Path::new(ROOT).join(file)).unwrap();
    let mut blocks = text.split("```").skip(1).step_by(2);
    let block = blocks.find(|block| block.contains(needle)).expect(file);
    block.split_once('\n').unwrap().1.to_owned()
}

/// Checks a demo that has just started with `clips` sample videos.
fn assert_remixes_are_added_once(demo: &Demo, clips: usize) {
    // As if the first start had been interrupted after the uploads.
    let file = demo.folder.path().join("data/demo/state.json");
    let mut state: Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    assert_eq!(state["needs_remixes"], false);
    state["needs_remixes"] = true.into();
    std::fs::write(&file, state.to_string()).unwrap();
    let again = demo.run(&["up", "--detach"]);
    assert!(
        again.status.success() && again.stderr.is_empty(),
        "{again:?}"
    );

    let node = demo.folder.path().join("data/node1");
    eventually("the end of all transcodes", || {
        let queue = &query(&node, "jobs/backlog").unwrap()["queues"][0];
        queue["waiting"] == 0 && queue["running"] == 0
    });
    for node in 0..3 {
        demo.shows(node, clips + 2);
    }
    let feed = demo.example("sh", "curl -s localhost:8080/v1/feeds/latest");
    let feed: Value = serde_json::from_str(&feed).unwrap();
    let videos = feed["items"].as_array().unwrap();
    assert!(videos.iter().all(|it| it["remixes_enabled"] == true));
    let mut kinds = Vec::from_iter(videos.iter().filter_map(|it| it["remix"]["kind"].as_str()));
    kinds.sort_unstable();
    assert_eq!(kinds, ["duet", "sound"]);
}

#[test]
fn slow_the_documented_examples_work() {
    if tier::lacks(&["curl", "python3", "ffmpeg"]) {
        return;
    }
    let demo = Demo::new();
    // The oldest of these is an import. They include the sources of both remixes.
    let guide = demo.succeeds(&["up", "--detach", "--videos", "13"]);
    assert_remixes_are_added_once(&demo, 13);
    assert!(!guide.contains("127.0.0.1"), "{guide}");
    let login = guide.lines().find(|it| it.contains("token=$(")).unwrap();
    let as_admin = r#"-H "Authorization: Bearer $token""#;
    let get = |header: &str, path: &str| {
        demo.example(
            "sh",
            &format!("{login}\ncurl -s {header} localhost:8080/v1/{path}?limit=1"),
        )
    };
    assert!(get(as_admin, "moderation/reports").contains("an advertisement"));
    for header in ["", as_admin] {
        eventually("the lanterns to be first", || {
            get(header, "feeds/for-you").contains(NEWEST)
        });
    }
    let json = |path: &str| serde_json::from_str::<Value>(&get(as_admin, path)).unwrap();
    let id = |it: &Value| it["id"].as_str().unwrap().to_owned();
    let own = json(&format!("users/{}/videos", id(&json("me"))));
    eventually("statistics", || {
        let stats = json(&format!("videos/{}/stats", id(&own["items"][0])));
        stats["like_count"] == 3 && stats["view_count"] == 3
    });
    assert!(get(as_admin, "site").contains("This demo runs on three nodes"));
    let comments = json(&format!("videos/{}/comments", id(&own["items"][0])));
    assert_eq!(comments["items"][0]["reply_count"], 1, "{comments}");
    let hints: Vec<_> = guide.lines().filter(|it| it.contains("curl")).collect();
    let printed = demo.example("sh", &hints.join("\n"));
    assert_eq!(
        printed.matches("recovery_code_count").count(),
        2,
        "{printed}"
    );
    for file in [
        "README.md",
        "README.zh.md",
        "docs/tutorials/first-cluster.md",
    ] {
        let printed = demo.example("sh", &code_block(file, "/v1/sessions"));
        assert_eq!(printed.matches(r#""text":"hello""#).count(), 2, "{printed}");
    }

    let tutorial = "docs/tutorials/first-client.md";
    let client = code_block(tutorial, "import json");
    let run_client = |videos: usize| {
        let printed = demo.example("python3", &client);
        assert!(printed.contains(&code_block(tutorial, "@mei")), "{printed}");
        assert!(printed.contains("rejected: [{'field': 'text'"), "{printed}");
        assert_eq!(printed.matches("\n@").count(), videos, "{printed}");
    };
    // Each tutorial adds one video.
    run_client(17);
    demo.succeeds(&["kill", "1"]);
    run_client(18);
}

#[test]
fn a_taken_port_is_reported_before_anything_starts() {
    // Another program may have taken a port that was free a moment ago.
    let (demo, outsider) = (0..20)
        .find_map(|_| {
            let demo = Demo::new();
            let outsider = TcpListener::bind(at(demo.http[2])).ok()?;
            Some((demo, outsider))
        })
        .expect("one of twenty ports is free");
    let output = demo.run(&["up", "--detach"]);
    assert!(!output.status.success());
    let violation = String::from_utf8_lossy(&output.stderr);
    assert!(
        violation.contains(&format!("port {}", demo.http[2])),
        "{violation}"
    );
    assert_eq!(demo.pid_files(), 0);
    drop(outsider);
    demo.assert_nothing_runs();
}

/// The file is read before the data directory is checked. So an error about the data directory
/// means that the example file contains no unknown setting.
#[test]
fn the_example_configuration_is_understood() {
    let folder = tempfile::tempdir().unwrap();
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../yin.toml");
    let serve = |config: &Path| {
        let mut command = Command::new(yin());
        command.arg("serve").arg("--config").arg(config);
        // The port in the example may be in use.
        command.args(["--http-listen", "127.0.0.1:0"]);
        let output = command
            .arg("--data")
            .arg(folder.path().join("data"))
            .output()
            .unwrap();
        assert!(!output.status.success(), "there is nothing to serve");
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    let violation = serve(&example);
    assert!(violation.contains("new data directory"), "{violation}");

    let misspelt = folder.path().join("misspelt.toml");
    let text = std::fs::read_to_string(&example).unwrap();
    std::fs::write(&misspelt, text.replace("zone =", "zoen =")).unwrap();
    let violation = serve(&misspelt);
    assert!(violation.contains("zoen"), "{violation}");
}
