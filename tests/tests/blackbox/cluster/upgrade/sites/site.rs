//! Unpacks a fixture, and runs this build on it: offline, and on the day when the fixture was made.
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::UNIX_EPOCH;

use harness::clock::Clock;
use harness::cluster::{Node, S3};
use harness::preload;
use harness::process::{path, yin};
use harness::wait::{self, TIMEOUT};
use model::engine::level::LATEST;
use serde_json::Value;
use tempfile::TempDir;
use tests::cluster::{LATE_SHEDDING, SIZES};

pub(super) const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures");
/// It would take most of the time of these tests.
const NO_TRANSCODING: &str = "[media]\njobs_max = 0\n";

pub(super) fn unpack(fixture: &str) -> TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    let archive = format!("{FIXTURES}/{fixture}.tar.gz");
    let mut tar = Command::new("tar");
    tar.args(["-xzf", &archive, "-C", path(dir.path())]);
    harness::process::run(tar).expect("unpacked");
    dir
}

/// A copy of a fixture.
pub(super) struct Site {
    /// Serves the bucket, if the site has one.
    s3: Option<S3>,
    made_s: i64,
    clock: Clock,
    /// The value of `LD_PRELOAD`.
    libraries: String,
    dir: TempDir,
}

impl Site {
    /// Its clock shows ten minutes after the fixture was made, so that nothing in it has expired.
    pub(super) async fn of(fixture: &str) -> Self {
        let dir = unpack(fixture);
        let made_s = made_s(dir.path());
        let clock = harness::clock::build(dir.path()).expect("a library");
        let offline = preload::build(dir.path(), "offline.so", include_str!("offline.c"));
        let mut site = Self {
            s3: None,
            made_s,
            libraries: format!("{} {}", path(&clock), path(&offline.expect("a library"))),
            clock: Clock::new(clock, dir.path().join("clock")).expect("a clock"),
            dir,
        };
        site.set_age_s(600);
        if site.has("s3") {
            site.start_s3().await;
        }
        site
    }

    /// Sets the clock to so many seconds after the fixture was made.
    pub(super) fn set_age_s(&self, age_s: i64) {
        let now = UNIX_EPOCH.elapsed().expect("a time").as_secs();
        let ahead = self.made_s + age_s - now.cast_signed();
        self.clock.set_ahead(ahead).expect("set");
    }

    /// Starts the S3 server, which all later commands use.
    pub(super) async fn start_s3(&mut self) {
        let mut s3 = S3::new(self.path("s3"), self.path("s3.log")).expect("a port");
        let address = s3.address;
        let process = s3.start(self.command("dev s3")).expect("started");
        process.listening(address).await.expect("it listens");
        self.s3 = Some(s3);
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.path(name).try_exists().expect("readable")
    }

    pub(super) fn json(&self, name: &str) -> Value {
        let text = std::fs::read(self.path(name)).expect("read");
        serde_json::from_slice(&text).expect("JSON")
    }

    pub(super) fn command(&self, arguments: &str) -> Command {
        let mut command = harness::cluster::command(yin());
        command.args(arguments.split(' ')).current_dir(&self.dir);
        command.envs(self.clock.environment());
        command.env("LD_PRELOAD", &self.libraries);
        command.env("NO_PROXY", "*");
        command.env(
            "YIN_CONFIG_TEXT",
            [SIZES, LATE_SHEDDING, NO_TRANSCODING].concat(),
        );
        if let Some(s3) = &self.s3 {
            command.env("YIN_S3_ENDPOINT", format!("http://{}", s3.address));
            command.env("YIN_S3_PATH_STYLE", "true");
        }
        command
    }

    pub(super) fn run(&self, arguments: &str) -> String {
        harness::process::run(self.command(arguments)).expect(arguments)
    }

    /// Returns a node for the directory `data`, at new addresses.
    pub(super) fn node(&self, data: &str) -> Node {
        let log = self.path(data).with_extension("log");
        Node::new(self.path(data), log).expect("ports")
    }

    /// Starts a node with the command that its operator uses, and these further `flags`.
    pub(super) fn spawn(&self, node: &mut Node, flags: &[&str]) {
        let mut command = self.command(if self.s3.is_some() { "serve" } else { "up" });
        command.arg("--data").arg(&node.data).args(flags);
        command.arg(format!("--http-listen={}", node.http));
        command.arg(format!("--cluster-listen={}", node.cluster));
        node.start(command).expect("started");
    }

    /// Starts a node in the directory `data`, and waits until it serves at the latest level.
    pub(super) async fn start(&self, data: &str) -> Node {
        let mut node = self.node(data);
        self.spawn(&mut node, &[]);
        upgraded(&mut node).await;
        node
    }

    pub(super) fn verify(&self, node: &Node) {
        self.run(&format!("verify --blobs --data {}", path(&node.data)));
    }

    /// Returns the names of the backups in `location`, oldest first.
    pub(super) fn backups(&self, location: &str) -> Vec<String> {
        let list = self.run(&format!("backup list --output=json --from {location}"));
        let list: Vec<Value> = serde_json::from_str(&list).expect("JSON");
        let name = |backup: &Value| backup["name"].as_str().expect("a name").to_owned();
        list.iter().map(name).collect()
    }
}

/// Waits until the node is ready, and has the latest level.
pub(super) async fn upgraded(node: &mut Node) {
    serves_at(node, LATEST).await;
}

/// Waits until the node is ready, and has at least this level. Fails at once if it ends.
pub(super) async fn serves_at(node: &mut Node, level: u32) {
    let mut process = node.process.take().expect("it was started");
    let begun = std::time::Instant::now();
    let has_level = || {
        node.query("status")
            .is_ok_and(|it| it["level"].as_u64() >= Some(level.into()))
    };
    while !(has_level() && node.is_ready().await) {
        process.check("upgraded", begun).expect("it starts");
        tokio::time::sleep(wait::PAUSE).await;
    }
    node.process = Some(process);
}

pub(super) async fn stop(node: &mut Node) {
    let process = node.process.take().expect("it runs");
    let ended = process.terminate(TIMEOUT).await.expect("it stops");
    assert!(ended.success(), "{ended}: {}", node.log());
}

/// Returns the Unix time of a fixture: that of its configuration, or else of its only directory.
fn made_s(dir: &Path) -> i64 {
    let files = dir
        .read_dir()
        .expect("listed")
        .map(|it| it.expect("a file"));
    let dated = files.max_by_key(|it| it.file_name() == "yin.toml");
    dated.expect("a file").metadata().expect("readable").mtime()
}
