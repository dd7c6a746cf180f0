//! Resumable uploads: the tus protocol, broken and concurrent requests, and cleanup.
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use model::time::{AdvanceClock, Timestamp};
use reqwest::{Body, RequestBuilder};
use serde_json::json;
use storage::blob::{Blobs as _, ByteRange};
use tokio::io::AsyncWriteExt as _;

use super::{Api, start};
use crate::contract::sweep::sweeper;
use crate::support::client::{Got, now_ms};
use crate::support::clip::H264;
use crate::support::node::{Cluster, WITHIN};

const BYTES: &str = "application/offset+octet-stream";

impl Api {
    /// `headers` are lines such as `Upload-Offset: 0`. They replace the usual ones.
    fn tus_request(&self, route: &str, headers: &str) -> RequestBuilder {
        let all = format!("Tus-Resumable: 1.0.0\nContent-Type: {BYTES}\n{headers}");
        let pairs = all.lines().map(|line| line.split_once(": ").unwrap());
        let pairs = pairs.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
        let pairs: std::collections::HashMap<reqwest::header::HeaderName, _> = pairs.collect();
        self.request(route).headers(pairs.into_iter().collect())
    }

    async fn tus(&self, route: &str, headers: &str, body: impl Into<Body>) -> Got {
        self.client
            .send(self.tus_request(route, headers).body(body))
            .await
    }

    /// Returns the id of a new upload.
    async fn begin(&self, headers: &str) -> String {
        let got = self.tus("POST /uploads", headers, "").await;
        assert!(got.header("upload-expires").unwrap().ends_with(" GMT"));
        got.header("location").unwrap().replace("uploads/", "")
    }

    async fn patch(&self, id: &str, offset: usize, body: impl Into<Body>) -> Got {
        self.tus(
            &format!("PATCH /uploads/{id}"),
            &format!("Upload-Offset: {offset}"),
            body,
        )
        .await
    }

    async fn head(&self, id: &str) -> Got {
        self.tus(&format!("HEAD /uploads/{id}"), "", "").await
    }

    async fn until_offset(&self, id: &str, offset: &str) {
        let reached =
            async { while self.head(id).await.header("upload-offset") != Some(offset) {} };
        tokio::time::timeout(WITHIN, reached).await.unwrap();
    }

    async fn finish(&self, id: &str) -> Got {
        let body = json!({"upload_id": id, "title": "t", "audience": "private", "sensitive": true});
        self.client
            .send(
                self.request("POST /videos")
                    .header("content-type", "application/json")
                    .body(body.to_string()),
            )
            .await
    }

    fn at(&self, cluster: &Cluster, node: usize) -> Self {
        let client = cluster.nodes[node].client();
        Self {
            client,
            ..self.clone()
        }
    }
}

fn pieces(cluster: &Cluster) -> Vec<String> {
    let keys = cluster.blobs.keys().into_iter();
    keys.filter(|key| key.contains("/u/")).collect()
}

#[tokio::test]
async fn any_node_continues_an_upload_and_it_is_published_once() {
    let (cluster, anonymous) = start(3).await;
    let anna = anonymous.register("anna").await;
    let id = anna
        .begin("Upload-Defer-Length: 1\nUpload-Metadata: filename YQ==")
        .await;
    let size = H264.len().div_ceil(7);
    for (number, chunk) in H264.chunks(size).enumerate() {
        anna.at(&cluster, number % 3)
            .patch(&id, number * size, chunk)
            .await
            .is(204);
    }
    assert_eq!(pieces(&cluster).len(), 1, "small chunks are merged");
    let head = anna.head(&id).await;
    let headers = ["upload-defer-length", "upload-metadata", "cache-control"]
        .map(|it| head.header(it).unwrap());
    assert_eq!(headers, ["1", "filename YQ==", "no-store"]);
    assert_eq!(anna.get("/me/usage").await["stored_bytes"], H264.len());
    anna.finish(&id).await.problem(409, "upload_incomplete", "");
    let end = format!(
        "X-HTTP-Method-Override: PATCH\nUpload-Offset: {0}\nUpload-Length: {0}",
        H264.len()
    );
    anna.tus(&format!("POST /uploads/{id}"), &end, "")
        .await
        .is(204);

    let other = anna.at(&cluster, 1);
    let (one, two) = tokio::join!(anna.finish(&id), other.finish(&id));
    let video = one.is(201);
    assert_eq!(
        (&video["audience"], &video["labels"]),
        (&json!("private"), &json!(["sensitive"]))
    );
    assert_eq!(
        [&two.is(201)["id"], &anna.finish(&id).await.is(201)["id"]],
        [&video["id"]; 2]
    );
    assert_eq!(
        cluster.blobs.keys().len(),
        2,
        "only the video and its cover remain"
    );
    assert_eq!(anna.head(&id).await.status, 404);
}

#[tokio::test]
async fn a_wrong_request_gets_its_status_and_changes_nothing() {
    let (cluster, anonymous) = start(1).await;
    let (anna, bob) = (
        anonymous.register("anna").await,
        anonymous.register("bob").await,
    );
    let id = anna.begin("Upload-Length: 5").await;
    anna.patch(&id, 0, "abc").await.is(204);
    let stored = pieces(&cluster);
    #[rustfmt::skip]
    let cases = [
        (&anna, "PATCH /uploads/ID", "Upload-Offset: 2", "d", 409),
        (&anna, "PATCH /uploads/ID", "Upload-Offset: 4", "d", 409),
        (&anna, "PATCH /uploads/ID", "Upload-Offset: -1", "d", 400),
        (&anna, "PATCH /uploads/ID", "", "d", 400),
        (&anna, "PATCH /uploads/ID", "Upload-Offset: 3", "def", 413),
        (&anna, "PATCH /uploads/ID", "Upload-Offset: 3\nUpload-Length: 6", "d", 413),
        (&anna, "PATCH /uploads/ID", "Upload-Offset: 3\nContent-Type: video/mp4", "d", 415),
        (&anna, "PATCH /uploads/ID", "Upload-Offset: 3\nTus-Resumable: 0.2.2", "d", 412),
        (&anna, "POST /uploads/ID", "Upload-Offset: 3", "d", 405),
        (&anna, "POST /uploads", "", "", 400),
        (&anna, "POST /uploads", "Upload-Length: 5\nUpload-Defer-Length: 1", "", 400),
        (&anna, "POST /uploads", "Upload-Length: 536870913", "", 413),
        (&anna, "GET /uploads/ID", "", "", 405),
        (&bob, "PATCH /uploads/ID", "Upload-Offset: 3", "d", 404),
        (&bob, "HEAD /uploads/ID", "", "", 404),
        (&bob, "DELETE /uploads/ID", "", "", 404),
        (&anonymous, "HEAD /uploads/ID", "", "", 401),
        (&anonymous, "OPTIONS /uploads", "", "", 200),
    ];
    for (api, route, headers, body, status) in cases {
        let got = api.tus(&route.replace("ID", &id), headers, body).await;
        let seen = (got.status.as_u16(), got.header("tus-version"));
        assert_eq!(
            seen,
            (status, Some("1.0.0")),
            "{route} {headers}: {}",
            got.text
        );
    }
    let unsized_body = Body::wrap_stream(stream::iter([Ok::<_, std::io::Error>("def")]));
    anna.patch(&id, 3, unsized_body)
        .await
        .problem(413, "upload_length", "");
    bob.finish(&id).await.problem(404, "upload_not_found", "");
    let text = anna.begin("Upload-Defer-Length: 1").await;
    anna.patch(&text, 0, "text ".repeat(9_999))
        .await
        .problem(400, "not_a_video", "file");
    cluster.blobs.set_down(true);
    anna.patch(&id, 3, "de")
        .await
        .problem(423, "blobs_unavailable", "");
    cluster.blobs.set_down(false);
    assert_eq!(pieces(&cluster), stored);

    // The client of an upload with a corrupt piece must start again.
    cluster.blobs.delete(&stored[0]).await.unwrap();
    cluster
        .blobs
        .put(&stored[0], BYTES, "abx".into())
        .await
        .unwrap();
    anna.patch(&id, 3, "de")
        .await
        .problem(404, "upload_not_found", "");
    assert_eq!(anna.head(&id).await.status, 404);
}

#[tokio::test]
async fn the_bytes_of_a_silent_or_broken_request_are_kept() {
    let (cluster, anonymous) = start(1).await;
    let anna = anonymous.register("anna").await;
    let id = anna.begin("Upload-Length: 9").await;
    let head = format!(
        "PATCH /v1/uploads/{id} HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {}\r\nTus-Resumable: 1.0.0\r\n\
         Content-Type: {BYTES}\r\nUpload-Offset: 0\r\nContent-Length: 9\r\n\r\nabc",
        anna.user.as_ref().unwrap().token
    );
    let mut phone = tokio::net::TcpStream::connect(cluster.first().address)
        .await
        .unwrap();
    phone.write_all(head.as_bytes()).await.unwrap();
    anna.until_offset(&id, "3").await;
    phone.write_all(b"de").await.unwrap();
    drop(phone);
    anna.until_offset(&id, "5").await;
}

#[tokio::test]
async fn of_two_concurrent_requests_at_two_nodes_one_wins() {
    let (cluster, anonymous) = start(3).await;
    let anna = anonymous.register("anna").await;
    let id = anna.begin("Upload-Defer-Length: 1").await;
    anna.patch(&id, 0, H264).await.is(204);
    let (mut expected, mut overtaken) = (H264.to_vec(), 0);
    for round in 0..10 {
        let bodies = [vec![round; 3_000], vec![!round; 2_000]];
        // Both requests have passed the check of their offset when their bodies arrive.
        let send = async |node: usize| {
            let late = stream::once(tokio::time::sleep(Duration::from_millis(100)));
            let bytes = Bytes::from(bodies[node].clone());
            let body =
                Body::wrap_stream(late.map(move |()| Ok::<_, std::io::Error>(bytes.clone())));
            anna.at(&cluster, node + 1)
                .patch(&id, expected.len(), body)
                .await
                .status
                .as_u16()
        };
        let winner = match tokio::join!(send(0), send(1)) {
            (204, lost @ (409 | 423)) => (0, lost),
            (lost @ (409 | 423), 204) => (1, lost),
            other => panic!("{other:?}"),
        };
        expected.extend(&bodies[winner.0]);
        overtaken += usize::from(winner.1 == 423);
        let [key] = pieces(&cluster).try_into().unwrap();
        let stored = cluster
            .blobs
            .read(&key, ByteRange::Whole)
            .await
            .unwrap()
            .stream;
        assert!(stored.map(|it| it.unwrap().to_vec()).concat().await == expected);
    }
    assert!(overtaken > 0, "the requests never overlapped");
}

#[tokio::test]
async fn pieces_leave_the_bucket_when_their_upload_ends_and_not_before() {
    let (cluster, anonymous) = start(1).await;
    let anna = anonymous.register("anna").await;
    let ids = [
        anna.begin("Upload-Length: 5").await,
        anna.begin("Upload-Length: 5").await,
    ];
    for id in &ids {
        anna.patch(id, 0, "abc").await.is(204);
    }
    anna.tus(&format!("DELETE /uploads/{}", ids[0]), "", "")
        .await
        .is(204);
    let sweeper = sweeper(&cluster, &cluster.blobs).await;
    assert_eq!(
        (
            sweeper.sweep().await.unwrap().deleted,
            pieces(&cluster).len()
        ),
        (0, 1)
    );

    let (to, is_ordered) = (Timestamp(now_ms() + 24 * 3_600_000), false);
    cluster
        .propose(AdvanceClock { to, is_ordered }.into())
        .await;
    anna.patch(&ids[1], 3, "de")
        .await
        .problem(404, "upload_not_found", "");
    assert_eq!(sweeper.audit().await.unwrap().orphaned, 1);
    assert_eq!(
        (
            sweeper.sweep().await.unwrap().deleted,
            pieces(&cluster).len()
        ),
        (1, 0)
    );
}
