//! A site under `yin up`, and what its operator and its admin do.
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use harness::client::{clip, provide_tls};
use harness::clip::with_filler;
use harness::cluster::{Node, hide_settings};
use harness::process::{path, yin};
use harness::wait::{self, TIMEOUT};
use reqwest::multipart::{Form, Part};
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::durability::corruption::Mount;
use crate::operations::up::sign_up;

/// Without transcoding, videos are served as they were uploaded.
const CONFIG: &str = "
[api]
overload_wait_ms = 10_000
[media]
jobs_max = 0
ffmpeg = ''
[storage]
disk_reserve_bytes = 120_000_000
spool_reserve_bytes = 140_000_000
";

pub(super) struct Site {
    pub(super) node: Node,
    /// The binary that the node runs.
    pub(super) program: PathBuf,
    /// Of the admin, or of whoever acts.
    pub(super) token: String,
    _mount: Option<Mount>,
    pub(super) dir: TempDir,
}

/// An acknowledged upload.
pub(super) struct Video {
    pub(super) id: String,
    pub(super) bytes: Vec<u8>,
    /// Its path below the data directory.
    pub(super) file: PathBuf,
}

impl Site {
    /// Starts a new site with an admin. With `is_small`, its disk has 512 MiB, which needs `lock_mounts`.
    pub(super) async fn new(is_small: bool) -> Self {
        Self::of(yin(), is_small).await
    }

    /// Like [`Site::new`], with another binary.
    pub(super) async fn of(program: PathBuf, is_small: bool) -> Self {
        provide_tls();
        let dir = tempfile::tempdir().expect("a directory");
        fs::write(dir.path().join("yin.toml"), CONFIG).expect("a file");
        let mut site = Self {
            node: Node::new(dir.path().join("disk/site"), dir.path().join("site.log"))
                .expect("free ports"),
            program,
            token: String::new(),
            _mount: is_small.then(|| Mount::tmpfs(&dir.path().join("disk"), 512)),
            dir,
        };
        site.start().await.expect("a new site starts");
        let log = site.node.log();
        let code = log
            .split_once("invite=")
            .and_then(|(_, rest)| rest.split('&').next());
        site.token = sign_up(&site.node.client(), "ada", code)
            .await
            .expect("an admin")
            .token;
        site
    }

    /// Runs `yin up`. If that exits, returns its last line.
    pub(super) async fn start(&mut self) -> Result<(), String> {
        self.spawn();
        self.ready_or_exited().await
    }

    /// Runs `yin up` without waiting.
    pub(super) fn spawn(&mut self) {
        let node = &mut self.node;
        let mut up = Command::new(&self.program);
        hide_settings(&mut up);
        up.args(["up", "--data", path(&node.data), "--config"])
            .arg(self.dir.path().join("yin.toml"))
            .args([
                "--http-listen",
                &node.http.to_string(),
                "--cluster-listen",
                &node.cluster.to_string(),
            ])
            .args(&node.extra);
        node.start(up).expect("a process");
    }

    pub(super) async fn ready_or_exited(&mut self) -> Result<(), String> {
        let mut process = self.node.process.take().expect("a process");
        tokio::select! {
            _ = process.ended(2 * TIMEOUT) => {
                let log = self.node.log();
                return Err(log.lines().rfind(|it| it.contains("fatal")).unwrap_or_default().to_owned());
            }
            () = self.node.ready() => {}
        }
        self.node.process = Some(process);
        Ok(())
    }

    pub(super) async fn stop(&mut self) {
        let status = self
            .node
            .process
            .take()
            .expect("a process")
            .terminate(TIMEOUT)
            .await;
        assert!(status.expect("an exit").success());
    }

    pub(super) fn kill(&mut self) {
        self.node.process.take().expect("a process").kill();
    }

    /// Runs a command of the operator. Returns all its output, as an error if it fails.
    pub(super) async fn run(&self, words: &str) -> Result<String, String> {
        let mut command = tokio::process::Command::new(yin());
        command
            .args(words.split(' '))
            .arg("--data")
            .arg(&self.node.data)
            .stdin(Stdio::null())
            .kill_on_drop(true);
        let output = tokio::time::timeout(2 * TIMEOUT, command.output())
            .await
            .expect("an exit")
            .expect("a process");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if output.status.success() {
            Ok(text)
        } else {
            Err(text)
        }
    }

    /// Waits until `yin status` fails with a warning that contains `part`.
    pub(super) async fn warns(&self, part: &str) {
        wait::until(part, TIMEOUT, || async {
            self.run("status")
                .await
                .err()
                .filter(|it| it.contains(part))
        })
        .await;
    }

    /// Waits until `yin status` has no warning, and returns its output.
    pub(super) async fn healthy(&self) -> String {
        match wait::within(TIMEOUT, || async { self.run("status").await.ok() }).await {
            Some(output) => output,
            None => panic!("not healthy: {:?}", self.run("status").await),
        }
    }

    pub(super) fn backups(&self) -> PathBuf {
        self.dir.path().join("backups")
    }

    pub(super) async fn enable_backups(&self) {
        self.run(&format!("config set backup.to {}", path(&self.backups())))
            .await
            .expect("a valid setting");
        self.healthy().await;
    }

    pub(super) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.node
            .client()
            .raw(method, &format!("/v1/{path}"))
            .bearer_auth(&self.token)
    }

    pub(super) async fn log_in(&self) -> Result<Value, Value> {
        send(
            self.request(Method::POST, "sessions")
                .json(&json!({"name": "ada", "password": "correct horse"})),
        )
        .await
    }

    /// Uploads a video that is distinguished by its `size`.
    pub(super) async fn upload(&self, size: usize) -> Result<Video, Value> {
        let bytes = with_filler(&clip(), &vec![b'x'; size]);
        let form = Form::new()
            .text("title", format!("Clip {size}"))
            .part("file", Part::bytes(bytes.clone()).file_name("clip.mp4"));
        let video = send(self.request(Method::POST, "videos").multipart(form)).await?;
        let file = copies(&self.node.data.join("videos"), &bytes)
            .pop()
            .expect("a stored file");
        Ok(Video {
            id: video["id"].as_str().expect("an id").to_owned(),
            file: file
                .strip_prefix(&self.node.data)
                .expect("a local file")
                .to_owned(),
            bytes,
        })
    }

    pub(super) async fn delete(&self, id: &str) {
        send(self.request(Method::DELETE, &format!("videos/{id}")))
            .await
            .expect("a deletion");
    }

    /// Returns whether the video is served byte for byte; `None` if the site does not know it.
    pub(super) async fn plays(&self, video: &Video) -> Option<bool> {
        let found = send(self.request(Method::GET, &format!("videos/{}", video.id)))
            .await
            .ok()?;
        let (_, path) = found["sources"][0]["url"]
            .as_str()
            .and_then(|url| url.split_once("/media/"))
            .expect("a URL");
        let response = self
            .node
            .client()
            .raw(Method::GET, &format!("/media/{path}"))
            .send()
            .await
            .expect("a response");
        Some(
            response
                .bytes()
                .await
                .is_ok_and(|bytes| bytes == video.bytes),
        )
    }

    /// Lets another program fill the small disk, until `free_mib` are left. Returns its file.
    pub(super) fn fill_disk(&self, free_mib: u64) -> PathBuf {
        let path = self.dir.path().join("disk/filler");
        let mut file = fs::File::options()
            .create(true)
            .append(true)
            .open(&path)
            .expect("a file");
        let free = storage::free_space::free_bytes(&path).expect("a disk");
        let block = vec![1; 1 << 20];
        for _ in free_mib..free.div_ceil(1 << 20) {
            if let Err(error) = file.write_all(&block) {
                assert_eq!(error.kind(), std::io::ErrorKind::StorageFull);
            }
        }
        path
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!(
                "{}:\n{}",
                self.node.data.display(),
                harness::process::last_lines(&self.dir.path().join("site.log"))
            );
        }
    }
}

/// Returns the body of the response, as an error if its status is one. That is `null` if the connection breaks.
pub(super) async fn send(request: RequestBuilder) -> Result<Value, Value> {
    let response = request.send().await.map_err(|_| Value::Null)?;
    let is_success = response.status().is_success();
    let body = response.json().await.unwrap_or_default();
    if is_success { Ok(body) } else { Err(body) }
}

/// Returns the files that are not empty below `directory`, sorted.
pub(super) fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut found = Vec::from_iter(entries.flat_map(|entry| match entry.metadata() {
        Ok(metadata) if metadata.is_file() && metadata.len() > 0 => vec![entry.path()],
        _ => files(&entry.path()),
    }));
    found.sort();
    found
}

/// Returns the files below `directory` that consist of `bytes`.
pub(super) fn copies(directory: &Path, bytes: &[u8]) -> Vec<PathBuf> {
    Vec::from_iter(
        files(directory)
            .into_iter()
            .filter(|file| fs::read(file).is_ok_and(|it| it == bytes)),
    )
}
