//! Fuzzes every operation of `/v1` as an admin who owns a video, a comment and an unfinished upload.
//!
//! Each operation gets a batch of mutated requests, and then a well-formed one. The response to that shows whether
//! the requests get past routing, authentication and rate limits.
use std::net::Ipv4Addr;
use std::time::Instant;

use futures_util::future::join_all;
use harness::client::{Client, clip};
use harness::cluster::Node;
use harness::process::{path, words};
use harness::rng::Rng;
use harness::wait::TIMEOUT;
use reqwest::multipart::{Form, Part};
use reqwest::{Method, RequestBuilder, Response};
use serde_json::{Value, json};

use crate::fuzz::REQUEST_TIMEOUT;
use crate::fuzz::http::{evaluate, exchange};
use crate::fuzz::openapi::{Operation, operations};
use crate::fuzz::record::Record;
use crate::process::run;

pub const V1: &str = "v1";
/// Mutated requests for each operation in a round. They are sent concurrently, since incomplete ones time out.
const BATCH: usize = 16;
/// Rejections that come before an operation's own code.
const NOT_REACHED: [&str; 7] = [
    "path_unknown",
    "method_unknown",
    "token_missing",
    "token_invalid",
    "role_required",
    "suspended",
    "rate_limited",
];

/// Runs `rounds` rounds, with the operations divided among the nodes, and prints the coverage. An operation that
/// was never reached is recorded as a fault.
///
/// # Panics
/// If the cluster rejects the valid requests that create the test data.
pub async fn fuzz(nodes: &[Node], record: &Record, seed: u64, rounds: u64) {
    let document = body(nodes[0].client().raw(Method::GET, "/v1/openapi.json")).await;
    let operations = &operations(&document.expect("the OpenAPI document"));
    let workers = (0_u8..).zip(nodes).map(async |(number, node)| {
        let own = Vec::from_iter(operations.iter().skip(number.into()).step_by(nodes.len()));
        let mut rng = Rng::for_purpose(seed, &format!("v1 {number}"));
        let mut fixture = Fixture::new(node, number).await;
        let mut statuses = vec![None; own.len()];
        for _ in (0..rounds).take_while(|_| record.faults().is_empty()) {
            for (operation, status) in own.iter().zip(&mut statuses) {
                *status = status.or(fixture.fuzz(operation, record, &mut rng).await);
            }
        }
        own.into_iter().zip(statuses)
    });
    let mut reached = 0;
    let mut succeeded = 0;
    for (Operation { method, path, .. }, status) in join_all(workers).await.into_iter().flatten() {
        match status {
            Some(..300) => succeeded += 1,
            Some(status) => {
                println!("{method} {path} rejects the well-formed request with {status}");
            }
            None => record.fault(format!("{method} {path} was not reached")),
        }
        reached += usize::from(status.is_some());
    }
    let total = operations.len();
    println!("reached {reached} of {total} operations of /v1 and tus; {succeeded} succeeded");
}

/// The objects that one worker's requests refer to. Requests may delete them, so they are recreated as needed.
struct Fixture<'a> {
    node: &'a Node,
    client: Client,
    address: Ipv4Addr,
    accounts: u32,
    /// See [`Operation::request`].
    known: Value,
}

impl<'a> Fixture<'a> {
    async fn new(node: &'a Node, number: u8) -> Self {
        let client = node.client();
        let other = client
            .register(&format!("target{number}"))
            .await
            .id
            .to_string();
        let known = json!({
            "user_id": other, "follower_id": other, "follow-request_id": other,
            "password": "secret-1", "old_password": "secret-1", "new_password": "secret-1",
            "email": "a@example.org", "endpoint": "https://push.invalid/a",
            "category": "spam", "kind": "hold", "role": "user",
        });
        let address = Ipv4Addr::new(127, 0, 2, number + 1);
        Self {
            node,
            client,
            address,
            accounts: 0,
            known,
        }
    }

    /// Returns the status of the well-formed request, or `None` if that did not reach the operation.
    async fn fuzz(&mut self, operation: &Operation, record: &Record, rng: &mut Rng) -> Option<u16> {
        let from = self.address;
        let to = self.node.http;
        let send = async |request: Vec<u8>, timeout| {
            record.sent(V1, &request);
            let response = exchange(from, to, &request, timeout).await;
            evaluate(record, V1, &response);
            String::from_utf8_lossy(&response).into_owned()
        };
        self.restore().await;
        let batch = (0..BATCH).map(|_| operation.request(&self.known, Some(&mut *rng)));
        join_all(batch.map(|request| send(request, REQUEST_TIMEOUT))).await;

        // A mutated request may still be running, and end the session or hold a lock.
        let deadline = Instant::now() + TIMEOUT;
        while Instant::now() < deadline {
            self.restore().await;
            let response = send(operation.request(&self.known, None), TIMEOUT).await;
            let status = response.get(9..12).and_then(|it| it.parse().ok());
            let is_rejected = |code| response.contains(&format!(r#""code":"{code}""#));
            if matches!(status, Some(200..423)) && !NOT_REACHED.iter().any(is_rejected) {
                return status;
            }
            if status == Some(429)
                && ["/v1/reports", "/v1/me/name"].contains(&operation.path.as_str())
            {
                // A mutated request has used up a limit per user that has no setting. Continue as a new user.
                self.known["token"].take();
                self.known["video_id"].take();
            }
            tokio::time::sleep(REQUEST_TIMEOUT).await;
        }
        None
    }

    /// Recreates what is missing. A running request may interfere, so this repeats until all of it exists.
    async fn restore(&mut self) {
        let deadline = Instant::now() + TIMEOUT;
        while let Err(error) = self.try_restore().await {
            assert!(Instant::now() < deadline, "creating test data: {error}");
            tokio::time::sleep(REQUEST_TIMEOUT).await;
        }
    }

    async fn try_restore(&mut self) -> reqwest::Result<()> {
        if send(self.request(Method::GET, "invites")).await.is_err() {
            self.accounts += 1;
            let name = format!("fuzzer{}-{}", self.address.octets()[3], self.accounts);
            self.known["token"] = self.client.register(&name).await.token.into();
            let data = path(&self.node.data);
            let (status, _, errors) =
                run(&words(&["user", "role", &name, "admin", "--data", data]));
            assert!(status.success(), "{errors}");
            self.known["name"] = name.into();
        }
        let comments = |it: &Self| format!("videos/{}/comments", it.text("video_id"));
        let replies = format!("{}/{}/replies", comments(self), self.text("comment_id"));
        if send(self.request(Method::GET, &replies)).await.is_err() {
            let form = Form::new()
                .text("title", "a clip")
                .part("file", Part::bytes(clip()));
            let video = self.request(Method::POST, "videos").multipart(form);
            self.known["video_id"] = body(video).await?["id"].take();
            let comment = self
                .request(Method::POST, &comments(self))
                .json(&json!({"text": "a text"}));
            self.known["comment_id"] = body(comment).await?["id"].take();
        }
        let upload = format!("uploads/{}", self.text("upload_id"));
        let state = send(self.request(Method::HEAD, &upload)).await;
        if !state.is_ok_and(|state| state.headers()["upload-offset"] == "0") {
            let creation = self
                .request(Method::POST, "uploads/")
                .header("Upload-Length", clip().len());
            let created = send(creation).await?;
            self.known["upload_id"] = created.headers()["location"]
                .to_str()
                .expect("an id")
                .into();
        }
        Ok(())
    }

    fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let request = self.client.raw(method, &format!("/v1/{path}"));
        request
            .bearer_auth(self.text("token"))
            .header("Tus-Resumable", "1.0.0")
    }

    fn text(&self, name: &str) -> &str {
        self.known[name].as_str().unwrap_or("1")
    }
}

async fn send(request: RequestBuilder) -> reqwest::Result<Response> {
    request.send().await?.error_for_status()
}

async fn body(request: RequestBuilder) -> reqwest::Result<Value> {
    send(request).await?.json().await
}
