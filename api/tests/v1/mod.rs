//! The `/v1` API: one story per resource, and checks of all operations in the OpenAPI document.
mod accounts;
mod admin;
mod alerts;
mod appeals;
mod captions;
mod chat;
mod comments;
mod consent;
mod conventions;
mod cursors;
mod dates;
mod deletion;
mod deliveries;
mod discovery;
mod disorder;
mod downloads;
mod edits;
mod export;
mod federation;
mod fediverse;
mod full_disk;
mod groups;
mod inbox;
mod invites;
mod live;
mod login;
mod members;
mod message_requests;
mod moderation;
mod muted_words;
mod oidc;
mod pins;
mod push;
mod ranking;
mod reach;
mod relations;
mod remixes;
mod renaming;
mod renditions;
mod saved;
mod search;
mod sessions;
mod site;
mod stories;
mod timed;
mod top_comments;
mod uploads;
mod visibility;
mod write_costs;

use reqwest::multipart::{Form, Part};
use reqwest::{Method, RequestBuilder};
use serde_json::Value;

use crate::support::client::{Client, TestResponse, User};
use crate::support::clip::H264;
use crate::support::node::{Cluster, options};

/// A client, with or without a token. A `route` is a method and a path below `/v1`, such as `GET /site`.
#[derive(Clone)]
struct Api {
    client: Client,
    user: Option<User>,
}

/// Starts `nodes` nodes. Returns an anonymous client of the first.
async fn start(nodes: u64) -> (Cluster, Api) {
    let cluster = Cluster::with(nodes, options()).await;
    let api = Api::new(cluster.client());
    (cluster, api)
}

impl Api {
    async fn run(&self, route: String) {
        self.call(&route).await.is(204);
    }

    async fn douyin(&self, path: &str) -> String {
        let path = format!("/douyin/{path}&token={}", self.user.as_ref().unwrap().token);
        self.client
            .send(self.client.request(Method::GET, &path))
            .await
            .text
    }

    fn new(client: Client) -> Self {
        Self { client, user: None }
    }

    /// Registers through the Douyin API, whose tokens work in both.
    async fn register(&self, name: &str) -> Self {
        let user = Some(self.client.register(name).await);
        Self {
            user,
            ..self.clone()
        }
    }

    fn id(&self) -> String {
        self.user.as_ref().unwrap().id.to_string()
    }

    fn request(&self, route: &str) -> RequestBuilder {
        let (method, path) = route.split_once(' ').unwrap();
        let method = Method::from_bytes(method.as_bytes()).unwrap();
        let request = self.client.request(method, &format!("/v1{path}"));
        match &self.user {
            Some(user) => request.bearer_auth(&user.token),
            None => request,
        }
    }

    async fn call(&self, route: &str) -> TestResponse {
        self.client.send(self.request(route)).await
    }

    async fn send(&self, route: &str, body: Value) -> TestResponse {
        self.client
            .send(self.request(route).body(body.to_string()))
            .await
    }

    async fn get(&self, path: &str) -> Value {
        self.call(&format!("GET {path}")).await.is(200)
    }

    async fn upload(&self, form: Form) -> TestResponse {
        self.client
            .send(self.request("POST /videos").multipart(form))
            .await
    }

    /// Publishes a video, and returns its path.
    async fn publish(&self, title: &str) -> String {
        let form = Form::new()
            .part("file", Part::bytes(H264))
            .text("title", title.to_owned());
        format!("/videos/{}", id(&self.upload(form).await.is(201)))
    }

    /// Pages through a list, two items at a time, and returns the string at `pointer` in each item.
    async fn list(&self, path: &str, pointer: &str) -> Vec<String> {
        let mut found = Vec::new();
        let mut cursor = None::<Value>;
        for _ in 0..20 {
            let mut request = self.request(&format!("GET {path}")).query(&[("limit", 2)]);
            if let Some(cursor) = cursor {
                request = request.query(&[("cursor", cursor.as_str().unwrap())]);
            }
            let page = self.client.send(request).await.is(200);
            let items = page["items"].as_array().unwrap();
            cursor = page.get("next_cursor").cloned();
            assert!(
                items.len() == 2 || cursor.is_none() && items.len() < 2,
                "{page}"
            );
            found.extend(
                items
                    .iter()
                    .map(|it| it.pointer(pointer).unwrap().as_str().unwrap().to_owned()),
            );
            if cursor.is_none() {
                return found;
            }
        }
        panic!("{path} does not end: {found:?}");
    }
}

fn id(object: &Value) -> &str {
    object["id"].as_str().unwrap()
}

impl TestResponse {
    /// Asserts the status, and returns the body; null for 204.
    #[track_caller]
    fn is(&self, status: u16) -> Value {
        assert_eq!(self.status, status, "{}", self.text);
        if status == 204 {
            Value::Null
        } else {
            self.json()
        }
    }

    /// Asserts a problem with this status and name, which names `field`, or no field if that is empty.
    #[track_caller]
    fn problem(&self, status: u16, name: &str, field: &str) {
        let problem = self.is(status);
        assert_eq!(
            self.header("content-type"),
            Some("application/problem+json")
        );
        let named = problem["errors"][0]["field"].as_str().unwrap_or_default();
        assert_eq!(
            (&problem["status"], &problem["name"], named),
            (&status.into(), &name.into(), field),
            "{problem}"
        );
    }
}
