//! An S3 server and nodes as processes of the built binary.
//!
//! This module starts them and queries their status. The caller does the waiting: the black-box tests use
//! an async runtime, and the benchmark does not.
use std::ffi::{OsStr, OsString};
use std::io::Write as _;
use std::net::SocketAddr;
use std::os::fd::AsRawFd as _;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use rustix::fs::{Mode, OFlags, open};
use serde_json::Value;

use crate::client::{Client, admin_request, admin_socket};
use crate::ports::free_address;
use crate::process::{Process, run_within, yin};
use crate::wait::{self, TIMEOUT};

/// The keys of the bucket, in the environment of the S3 server and of the nodes.
pub const KEYS: [(&str, &str); 2] = [
    ("YIN_S3_ACCESS_KEY", "test"),
    ("YIN_S3_SECRET_KEY", "test-secret-key"),
];

/// Chooses the bug of a build with mutants (`tests/mutants`).
const MUTANT: &str = "YIN_MUTANT";

/// Removes the user's `YIN_` variables from a command, since they configure the user's own nodes.
/// Only the choice of a mutant is passed on.
pub fn hide_settings(command: &mut Command) {
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("YIN_") && name != MUTANT {
            command.env_remove(name);
        }
    }
}

/// Returns a command that gets [`KEYS`] and none of the user's settings.
pub fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    hide_settings(&mut command);
    command.envs(KEYS);
    command
}

/// Returns the flags of `yin dev s3`.
pub fn s3(listen: SocketAddr, dir: &Path) -> Vec<OsString> {
    vec![
        "--listen".into(),
        listen.to_string().into(),
        "--dir".into(),
        dir.into(),
    ]
}

/// Returns the arguments of `yin serve` that every node needs. Other nodes reach it at `cluster`, an
/// address or a name with a port.
pub fn serve(data: &Path, http: SocketAddr, cluster: &str, s3: SocketAddr) -> Vec<OsString> {
    vec![
        "serve".into(),
        "--data".into(),
        data.into(),
        "--http-listen".into(),
        http.to_string().into(),
        "--cluster-listen".into(),
        cluster.into(),
        "--s3-endpoint".into(),
        format!("http://{s3}").into(),
        "--s3-path-style".into(),
    ]
}

/// [`Node::query`] for the node with this data directory.
pub fn query(data: &Path, what: &str) -> Result<Value> {
    Ok(serde_json::from_str(&query_text(data, what)?)?)
}

/// Like [`query`], for a response that is not JSON, such as `metrics`.
pub fn query_text(data: &Path, what: &str) -> Result<String> {
    // A socket address holds only 107 bytes, so this goes through a descriptor.
    let file = open(
        admin_socket(data),
        OFlags::PATH | OFlags::CLOEXEC,
        Mode::empty(),
    )?;
    let mut socket = UnixStream::connect(format!("/proc/self/fd/{}", file.as_raw_fd()))?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    // An HTTP/1.0 response has no chunks, and ends with the connection.
    write!(socket, "GET /{what} HTTP/1.0\r\nhost: admin\r\n\r\n")?;
    let response = std::io::read_to_string(socket)?;
    let (head, body) = response.split_once("\r\n\r\n").unwrap_or_default();
    ensure!(head.starts_with("HTTP/1.0 200"), "{response}");
    Ok(body.to_owned())
}

/// The S3 server of a cluster.
pub struct S3 {
    pub address: SocketAddr,
    dir: PathBuf,
    log: PathBuf,
    pub process: Option<Process>,
}

impl S3 {
    /// It will keep its buckets in `dir`, and print to `log`.
    pub fn new(dir: PathBuf, log: PathBuf) -> Result<Self> {
        Ok(Self {
            address: free_address()?,
            dir,
            log,
            process: None,
        })
    }

    /// Starts `command`, which is `yin dev s3` or takes the same flags, without waiting until it
    /// listens.
    pub fn start(&mut self, mut command: Command) -> Result<&mut Process> {
        command.args(s3(self.address, &self.dir));
        Ok(self.process.insert(Process::start(command, &self.log)?))
    }

    /// `kill -9`.
    ///
    /// # Panics
    /// When it does not run.
    pub fn kill(&mut self) {
        self.process.take().expect("S3 is running").kill();
    }
}

/// One node: its addresses and files, and its process while it runs.
pub struct Node {
    pub data: PathBuf,
    pub http: SocketAddr,
    pub cluster: SocketAddr,
    /// A host name for the flag `--cluster-listen`, instead of the IP address.
    pub name: Option<String>,
    /// Flags in addition to the usual ones.
    pub extra: Vec<String>,
    /// The program that starts it, with flags; usually empty.
    pub under: Vec<String>,
    /// Environment variables in addition to the usual ones.
    pub environment: Vec<(String, String)>,
    /// A build of `yin` other than the one under test.
    pub program: Option<PathBuf>,
    log: PathBuf,
    pub process: Option<Process>,
}

impl Node {
    /// It will keep its data in `data`, and print to `log`.
    pub fn new(data: PathBuf, log: PathBuf) -> Result<Self> {
        crate::client::provide_tls();
        Ok(Self {
            data,
            http: free_address()?,
            cluster: free_address()?,
            name: None,
            extra: Vec::new(),
            under: Vec::new(),
            environment: Vec::new(),
            program: None,
            log,
            process: None,
        })
    }

    /// Returns the command for [`Self::start`], to which the caller may add more.
    pub fn command(&self, yin: &Path, config: &Path, s3: SocketAddr) -> Command {
        let program = self.program.as_deref().unwrap_or(yin).as_os_str();
        let mut words = self.under.iter().map(OsStr::new).chain([program]);
        let mut command = command(words.next().expect("at least the program"));
        let cluster = match &self.name {
            Some(name) => format!("{name}:{}", self.cluster.port()),
            None => self.cluster.to_string(),
        };
        command.args(words);
        command.args(serve(&self.data, self.http, &cluster, s3));
        command.arg("--config").arg(config).args(&self.extra);
        command.envs(self.environment.iter().cloned());
        command
    }

    /// Starts the process, without waiting until it is ready.
    pub fn start(&mut self, command: Command) -> Result<()> {
        self.process = Some(Process::start(command, &self.log)?);
        Ok(())
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.http)
    }

    pub fn client(&self) -> Client {
        Client::new(self.url())
    }

    /// [`Client::v1`] at this node.
    pub async fn v1(&self, token: &str, route: &str, body: Value) -> (u16, Value) {
        self.client().v1(token, route, body).await
    }

    /// Like [`Self::v1`], but asserts the `status`.
    pub async fn call(&self, token: &str, route: &str, body: Value, status: u16) -> Value {
        let (actual, body) = self.v1(token, route, body).await;
        assert_eq!(actual, status, "{route}: {body}");
        body
    }

    /// Returns its output so far, over all restarts.
    pub fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Waits until its output contains `words`. A node writes its log in the background.
    pub async fn wait_for_log(&self, words: &str) {
        wait::until(
            &format!("{} to log: {words}", self.url()),
            TIMEOUT,
            || async { self.log().contains(words).then_some(()) },
        )
        .await;
    }

    /// Runs a command such as `yin verify` for this node. Returns its JSON output, whatever its exit status.
    pub fn admin(&self, request: &str) -> Result<Value, String> {
        let mut pending = command(yin());
        pending.args(request.split(' '));
        pending.args(["--output", "json", "--data"]);
        let output = pending.arg(&self.data).stdin(Stdio::null()).output();
        let output = output.map_err(|error| format!("starting yin: {error}"))?;
        serde_json::from_slice(&output.stdout).map_err(|_| {
            let printed = String::from_utf8_lossy(&output.stdout);
            let errors = String::from_utf8_lossy(&output.stderr);
            format!("{}: {printed}{errors}", output.status)
        })
    }

    /// Runs `yin` with these arguments for this node, and returns its output.
    ///
    /// # Panics
    /// When the command fails.
    pub async fn yin(&self, arguments: &[&str]) -> String {
        let mut command = command(yin());
        command.args(arguments).arg("--data").arg(&self.data);
        let printed = run_within(TIMEOUT, command).await;
        printed.expect("the command succeeds")
    }

    /// Reads `status`, `members` or `jobs` from the admin socket. Unlike [`Self::admin`], this starts no process, so
    /// it suits polling. It blocks, because the benchmark has no async runtime.
    ///
    /// # Errors
    /// When the node does not respond with status 200 and JSON within [`TIMEOUT`].
    pub fn query(&self, what: &str) -> Result<Value, String> {
        query(&self.data, what).map_err(|error| format!("{what}: {error:#}"))
    }

    /// Returns the response of the admin socket to `readyz` or `metrics`.
    ///
    /// # Panics
    /// When the node does not respond there.
    pub async fn admin_output(&self, what: &str) -> String {
        let response = admin_request(&self.data, what, TIMEOUT).await;
        let (_, text) = response.expect("the node responds");
        text
    }

    /// Returns how many snapshots the node has built, over all restarts.
    pub fn snapshots_built(&self) -> usize {
        self.log().matches("\"snapshot built\"").count()
    }

    /// Returns whether the node reports that it is ready.
    pub async fn is_ready(&self) -> bool {
        let request = self.client().raw(reqwest::Method::GET, "/readyz");
        matches!(request.send().await, Ok(response) if response.status().is_success())
    }

    /// Waits until the node reports that it is ready.
    pub async fn ready(&self) {
        wait::until(&format!("{} to be ready", self.url()), TIMEOUT, || async {
            self.is_ready().await.then_some(())
        })
        .await;
    }
}
