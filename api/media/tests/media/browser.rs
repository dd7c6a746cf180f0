//! Opens a test's page in headless Chromium. The page posts what it sees.
//!
//! The black box tests of `tests` include this file too.

use std::fs::File;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

/// Time limit for each response of the page.
const TIMEOUT: Duration = Duration::from_secs(120);
const REQUEST_BYTES_MAX: usize = 8 << 20;

/// Opens a page in headless Chromium and waits until it has posted `count` responses to `/`. The page can
/// also load the files of `folder`.
///
/// # Panics
/// When Chromium is not installed, or stops responding.
pub(crate) async fn run_page(page: String, folder: &Path, count: usize) -> Vec<String> {
    let listener = TcpListener::bind("127.0.0.1:0").await;
    let listener = listener.expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    let (sender, mut posted) = mpsc::channel(16);
    let site = Arc::new(Site {
        page,
        folder: folder.to_owned(),
        posted: sender,
    });
    let server = tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let site = site.clone();
            // The browser closes a connection when it has read enough.
            tokio::spawn(async move { site.respond(stream).await.ok() });
        }
    });
    let browser = Chromium::open(&format!("http://{address}/"));
    let mut responses = Vec::new();
    while responses.len() < count {
        match tokio::time::timeout(TIMEOUT, posted.recv()).await {
            Ok(Some(response)) => responses.push(response),
            _ => panic!(
                "Chromium fell silent after {} of {count} answers: {}",
                responses.len(),
                browser.log()
            ),
        }
    }
    server.abort();
    responses
}

/// What the page can reach.
struct Site {
    page: String,
    folder: PathBuf,
    posted: mpsc::Sender<String>,
}

impl Site {
    /// Responds to one request and closes the connection.
    async fn respond(&self, mut stream: TcpStream) -> std::io::Result<()> {
        let Some((head, body)) = request(&mut stream).await? else {
            return Ok(());
        };
        let mut words = head.split_whitespace();
        let method = words.next().unwrap_or("");
        let path = words.next().unwrap_or("");
        if method == "POST" {
            // The test stops listening when it has all responses.
            drop(self.posted.send(body).await);
            return reply(&mut stream, "200 OK", b"").await;
        }
        if path == "/" {
            let status = "200 OK\r\nContent-Type: text/html";
            return reply(&mut stream, status, self.page.as_bytes()).await;
        }
        let file = self.folder.join(path.trim_start_matches('/'));
        let Ok(bytes) = tokio::fs::read(file).await else {
            return reply(&mut stream, "404 Not Found", b"").await;
        };
        let Some((first, end)) = range(&head, bytes.len()) else {
            return reply(&mut stream, "200 OK\r\nAccept-Ranges: bytes", &bytes).await;
        };
        let place = format!("bytes {first}-{}/{}", end - 1, bytes.len());
        let status = format!("206 Partial Content\r\nContent-Range: {place}");
        reply(&mut stream, &status, &bytes[first..end]).await
    }
}

/// Reads the head and the body of a request; `None` if it ends too early.
async fn request(stream: &mut TcpStream) -> std::io::Result<Option<(String, String)>> {
    let mut bytes: Vec<u8> = Vec::with_capacity(16 << 10);
    while bytes.len() < REQUEST_BYTES_MAX {
        if let Some(at) = bytes.windows(4).position(|part| part == b"\r\n\r\n") {
            let head = String::from_utf8_lossy(&bytes[..at]).into_owned();
            let length = field(&head, "content-length").and_then(|length| length.parse().ok());
            let end = at + 4 + length.unwrap_or(0_usize).min(REQUEST_BYTES_MAX);
            while bytes.len() < end {
                if stream.read_buf(&mut bytes).await? == 0 {
                    return Ok(None);
                }
            }
            let body = String::from_utf8_lossy(&bytes[at + 4..end]).into_owned();
            return Ok(Some((head, body)));
        }
        if stream.read_buf(&mut bytes).await? == 0 {
            break;
        }
    }
    Ok(None)
}

fn field<'h>(head: &'h str, name: &str) -> Option<&'h str> {
    let mut fields = head.lines().filter_map(|line| line.split_once(':'));
    let (_, value) = fields.find(|(found, _)| found.eq_ignore_ascii_case(name))?;
    Some(value.trim())
}

/// Returns the requested range: its first byte, and the byte behind its last.
fn range(head: &str, bytes: usize) -> Option<(usize, usize)> {
    let (first, last) = field(head, "range")?
        .strip_prefix("bytes=")?
        .split_once('-')?;
    let first = first.parse::<usize>().ok().filter(|first| *first < bytes)?;
    let end = last
        .parse::<usize>()
        .map_or(bytes, |last| bytes.min(last.saturating_add(1)));
    (first < end).then_some((first, end))
}

async fn reply(stream: &mut TcpStream, status: &str, body: &[u8]) -> std::io::Result<()> {
    let length = body.len();
    let head =
        format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n");
    stream.write_all(head.as_bytes()).await?;
    stream.write_all(body).await?;
    stream.shutdown().await
}

/// A running browser with its own home folder. It is killed when this is dropped.
struct Chromium {
    process: Child,
    home: TempDir,
}

impl Chromium {
    fn open(url: &str) -> Self {
        let home = tempfile::tempdir().expect("a folder");
        let log = File::create(home.path().join("log")).expect("a log");
        let profile = home.path().join("profile");
        let program = harness::tier::require("chromium").expect("the test has checked for it");
        let process = Command::new(program)
            .args(["--headless=new", "--no-sandbox", "--disable-gpu"])
            .args(["--autoplay-policy=no-user-gesture-required", "--mute-audio"])
            .args(["--disable-dev-shm-usage", "--disable-extensions"])
            .args(["--no-first-run", "--no-proxy-server"])
            .arg(format!("--user-data-dir={}", profile.display()))
            .arg(url)
            .env("HOME", home.path())
            .process_group(0)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .expect("Chromium can be started");
        Self { process, home }
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.home.path().join("log")).unwrap_or_default()
    }
}

impl Drop for Chromium {
    fn drop(&mut self) {
        // Chromium starts more processes, which are in its group.
        if let Err(error) = kill_process_group(Pid::from_child(&self.process), Signal::KILL) {
            eprintln!("Chromium may still run: {error}");
        }
        if let Err(error) = self.process.wait() {
            eprintln!("awaiting Chromium: {error}");
        }
    }
}
