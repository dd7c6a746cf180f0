//! Resumable uploads: the tus protocol, broken and concurrent requests, and cleanup.
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use api_video::upload::piece_cache;
use api_video::upload::sweeper::SweepScope;
use futures_util::StreamExt as _;
use model::time::{AdvanceClock, Timestamp};
use raft::clock::{Clock, SystemClock};
use reqwest::header::{HeaderMap, HeaderName};
use reqwest::multipart::{Form, Part};
use serde_json::json;
use storage::blob::{Blobs as _, ByteRange};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::{Api, start};
use crate::contract::sweep::sweeper;
use crate::support::client::{TestResponse, now_ms};
use crate::support::clip::H264;
use crate::support::node::{Cluster, Node, TIMEOUT};

const USUAL: &str = "Tus-Resumable: 1.0.0; Content-Type: application/offset+octet-stream";

/// Three nodes, a user, and the id of her upload.
struct Tus(Cluster, Api, String);

impl Tus {
    async fn begin(length: usize, first: &[u8]) -> Self {
        Self::begin_in(start(3).await.0, length, first).await
    }

    async fn begin_in(cluster: Cluster, length: usize, first: &[u8]) -> Self {
        let guest = Api::new(cluster.client());
        let mut tus = Self(cluster, guest.register("anna").await, String::new());
        let length = format!("Upload-Length: {length}");
        let created = tus.send(0, "POST /uploads", &length, b"").await;
        tus.2 = created.header("location").unwrap().replace("uploads/", "");
        tus.patch(0, 0, first).await.is(204);
        tus
    }

    async fn send(&self, node: usize, route: &str, headers: &str, body: &[u8]) -> TestResponse {
        let mut api = self.1.clone();
        let mut all = HeaderMap::new();
        api.client = self.0.nodes[node % 3].client();
        let lines = USUAL.split("; ").chain(headers.split("; "));
        for (name, value) in lines.filter_map(|it| it.split_once(": ")) {
            all.insert(name.parse::<HeaderName>().unwrap(), value.parse().unwrap());
        }
        let request = api.request(&route.replace("ID", &self.2)).headers(all);
        api.client.send(request.body(body.to_vec())).await
    }

    async fn patch(&self, node: usize, offset: usize, body: &[u8]) -> TestResponse {
        let offset = format!("Upload-Offset: {offset}");
        self.send(node, "PATCH /uploads/ID", &offset, body).await
    }

    fn pieces(&self) -> Vec<String> {
        let keys = self.0.blobs.keys().into_iter();
        keys.filter(|key| key.contains("/u/")).collect()
    }

    /// Waits for the deletion that follows the response to a publication.
    async fn has_no_pieces(&self) {
        let is_empty = || async { self.pieces().is_empty().then_some(()) };
        harness::wait::until("no pieces", TIMEOUT, is_empty).await;
    }

    async fn publish(&self, node: usize) -> TestResponse {
        let body = format!(r#"{{"upload_id": "{}", "title": "t"}}"#, self.2);
        let json = "Content-Type: application/json";
        self.send(node, "POST /videos", json, body.as_bytes()).await
    }

    /// Waits until the upload consists of one piece with these bytes.
    async fn has(&self, expected: &[u8]) {
        let offset = expected.len().to_string();
        let head = || self.send(1, "HEAD /uploads/ID", "", b"");
        let is_there = |got: TestResponse| got.header("upload-offset") == Some(&offset);
        let settled = async { while !is_there(head().await) || self.pieces().len() > 1 {} };
        tokio::time::timeout(TIMEOUT, settled).await.unwrap();
        let piece = self.0.blobs.read(&self.pieces()[0], ByteRange::Whole).await;
        let stored = piece.unwrap().stream.map(|it| it.unwrap().to_vec());
        assert_eq!(stored.concat().await, expected);
    }

    /// Sends the start of a request with three more bytes to come.
    async fn stall(&self, offset: usize, body: &str) -> TcpStream {
        let id = &self.2;
        let token = &self.1.user.as_ref().unwrap().token;
        let usual = USUAL.replace("; ", "\r\n");
        let size = body.len() + 3;
        let start = format!(
            "PATCH /v1/uploads/{id} HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {token}\r\n{usual}\r\n\
             Upload-Offset: {offset}\r\nContent-Length: {size}\r\n\r\n{body}"
        );
        let mut phone = TcpStream::connect(self.0.first().address).await.unwrap();
        phone.write_all(start.as_bytes()).await.unwrap();
        phone
    }
}

#[tokio::test]
async fn a_file_that_declares_ai_is_labelled_however_it_arrives() {
    let file = [H264, b"\0\0\0\x1dudta", br#"{"aigc_label_type":1}"#].concat();
    let tus = Tus::begin_in(start(1).await.0, file.len(), &file).await;
    assert_eq!(
        tus.publish(0).await.is(201)["label_reason"],
        "file_metadata"
    );

    let anna = &tus.1;
    let form = |name: &'static str| {
        Form::new()
            .text("title", "t")
            .part(name, Part::bytes(file.clone()))
    };
    for (name, value, reason) in [
        ("ai_generated", "true", None),
        ("ai_generated", "false", Some("file_metadata")),
        ("import_key", "tiktok:1", Some("file_metadata")),
    ] {
        let video = anna.upload(form("file").text(name, value)).await.is(201);
        assert_eq!(video["label_reason"], json!(reason), "{name}={value}");
    }
    let user = anna.user.as_ref().unwrap();
    let douyin = form("data").text("token", user.token.clone());
    anna.client.upload(douyin).await.ok();
    let videos = format!("/users/{}/videos", user.id);
    assert_eq!(anna.list(&videos, "/labels/0").await, ["ai_generated"; 5]);
}

#[tokio::test]
async fn the_protocol_plays_as_written() {
    let (cluster, guest) = start(3).await;
    let anna = guest.register("anna").await;
    let bob = guest.register("bob").await;
    let mut tus = Tus(cluster, guest.clone(), String::new());
    let lines = include_str!("uploads.txt").lines();
    for (node, line) in lines
        .filter(|it| !it.is_empty() && !it.starts_with('#'))
        .enumerate()
    {
        let cells: Vec<_> = line.split('|').map(str::trim).collect();
        let (who, route) = cells[0].split_once(' ').unwrap();
        let known = [("anna", &anna), ("bob", &bob), ("guest", &guest)];
        tus.1 = known.iter().find(|it| it.0 == who).unwrap().1.clone();
        let body = match cells[2] {
            "CLIP" => H264.to_vec(),
            "TEXT" => vec![b'a'; 10_000],
            text => text.replace("ID", &tus.2).into(),
        };
        let got = tus.send(node, route, cells[1], &body).await;
        if let Some(location) = got.header("location") {
            tus.2 = location.replace("uploads/", "");
        }
        if route == "POST /videos" && got.status == 201 {
            tus.has_no_pieces().await;
        }
        let pieces = tus.pieces().len();
        let all = tus.0.blobs.keys().len();
        let headers = format!("{:?}", got.headers).replace('"', "");
        let status = got.status;
        let text = got.text;
        let blobs = all - pieces;
        let outcome = format!("{status} {headers} {text} pieces: {pieces} blobs: {blobs}");
        let is_met = cells[3].split("; ").all(|part| outcome.contains(part));
        assert!(is_met, "{line}\n{outcome}");
    }
}

#[tokio::test]
async fn small_chunks_leave_a_larger_piece_alone_and_are_merged_in_order() {
    let tus = Tus::begin(H264.len(), &H264[..9_000]).await;
    let first = tus.pieces().remove(0);
    let mut offset = 9_000;
    for (node, bytes) in [2_000, 500, 1, 1].into_iter().enumerate() {
        tus.patch(node, offset, &H264[offset..][..bytes])
            .await
            .is(204);
        offset += bytes;
        assert!(tus.pieces().contains(&first));
    }
    tus.patch(1, offset, &H264[offset..]).await.is(204);
    tus.has(H264).await;
}

#[tokio::test]
async fn a_silent_or_broken_request_keeps_its_bytes_and_blocks_nobody() {
    let tus = Tus::begin(20, b"a").await;
    let mut in_tunnel = tus.stall(1, "bc").await;
    tus.has(b"abc").await;
    tus.patch(2, 3, b"DE").await.is(204);
    in_tunnel.write_all(b"def").await.unwrap();
    let mut status = [0; 12];
    in_tunnel.read_exact(&mut status).await.unwrap();
    assert_eq!(&status, b"HTTP/1.1 423");
    drop(tus.stall(5, "fg").await);
    tus.has(b"abcDEfg").await;
}

#[tokio::test]
async fn slow_of_two_concurrent_requests_at_two_nodes_one_wins() {
    let tus = Tus::begin(1_000, b"a").await;
    let mut expected = b"a".to_vec();
    for round in 0..30 {
        let bodies = [vec![round; 3], vec![!round; 2]];
        let send = |node: usize| tus.patch(node + 1, expected.len(), &bodies[node]);
        let (one, two) = tokio::join!(send(0), send(1));
        match (one.status.as_u16(), two.status.as_u16()) {
            (204, 409 | 423) => expected.extend(&bodies[0]),
            (409 | 423, 204) => expected.extend(&bodies[1]),
            other => panic!("{other:?}"),
        }
        tus.has(&expected).await;
    }

    let tus = Tus::begin(H264.len(), H264).await;
    let (one, two) = tokio::join!(tus.publish(1), tus.publish(2));
    assert_eq!(one.is(201)["id"], two.is(201)["id"]);
    tus.has_no_pieces().await;
    assert_eq!(tus.0.blobs.keys().len(), 2);
}

#[tokio::test]
async fn a_node_does_not_download_what_it_has_received() {
    let tus = Tus::begin(H264.len(), &H264[..9_000]).await;
    tus.0.blobs.delete(&tus.pieces()[0]).await.unwrap();
    tus.patch(0, 9_000, &H264[9_000..]).await.is(204);
    trim_copies(tus.0.first()).await;
    assert_eq!(tus.0.first().spooled(), 1);
    tus.0.blobs.delete(&tus.pieces()[0]).await.unwrap();
    tus.publish(0).await.is(201);
}

#[tokio::test]
async fn a_corrupt_copy_is_ignored_and_copies_end_with_their_upload() {
    let tus = Tus::begin(9, b"abc").await;
    let node = tus.0.first();
    let copy = std::fs::read_dir(node.spool.path()).unwrap().next();
    std::fs::write(copy.unwrap().unwrap().path(), "abx").unwrap();
    tus.patch(0, 3, b"de").await.is(204);
    tus.has(b"abcde").await;
    tus.send(1, "DELETE /uploads/ID", "", b"").await.is(204);
    assert_eq!(tus.send(0, "HEAD /uploads/ID", "", b"").await.status, 404);
    assert_eq!(node.spooled(), 1);
    trim_copies(node).await;
    assert_eq!(node.spooled(), 0);
}

#[tokio::test]
async fn an_outage_pauses_an_upload_and_corruption_ends_it() {
    let tus = Tus::begin(5, b"abc").await;
    let blobs = &tus.0.blobs;
    let key = &tus.pieces()[0];
    blobs.set_down(true);
    // This node has no copy of the piece.
    let paused = tus.patch(1, 3, b"de").await;
    paused.problem(423, "blobs_unavailable", "");
    blobs.set_down(false);
    blobs.delete(key).await.unwrap();
    blobs.put(key, "text/plain", "abx".into()).await.unwrap();
    tus.patch(1, 3, b"de").await.is(404);
    assert!(tus.pieces().is_empty());
}

#[tokio::test]
async fn pieces_are_swept_when_their_upload_expires() {
    let tus = Tus::begin(5, b"abc").await;
    let sweeper = sweeper(&tus.0, &tus.0.blobs).await;
    assert_eq!(sweeper.sweep(SweepScope::All).await.unwrap().deleted, 0);
    let to = Timestamp(now_ms() + 24 * 3_600_000);
    let is_ordered = false;
    tus.0.propose(AdvanceClock { to, is_ordered }.into()).await;
    tus.patch(0, 3, b"de").await.is(404);
    assert_eq!(sweeper.audit().await.unwrap().orphaned, 1);
    sweeper.sweep(SweepScope::All).await.unwrap();
    assert!(tus.pieces().is_empty());
}

/// A wall clock that is ahead by so many milliseconds.
#[derive(Default)]
struct WrongClock(AtomicU64);

impl Clock for WrongClock {
    fn now(&self) -> Timestamp {
        Timestamp(now_ms() + self.0.load(Ordering::Relaxed))
    }

    fn since_boot(&self) -> Duration {
        SystemClock.since_boot()
    }
}

#[tokio::test]
async fn an_upload_does_not_expire_by_a_wrong_clock() {
    let clock = Arc::new(WrongClock::default());
    let cluster = Cluster::with_clock(clock.clone()).await;
    let tus = Tus::begin_in(cluster, 5, b"abc").await;
    clock.0.store(584 * 24 * 3_600_000, Ordering::Relaxed);
    tus.patch(0, 3, b"de").await.is(204);
}

async fn trim_copies(node: &Node) {
    let mut job = piece_cache::job(node.app.uploads.clone(), node.replica.clone());
    job.work().await.unwrap();
}
