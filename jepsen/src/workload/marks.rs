//! What a user turns on and off, such as a bookmark, a pin or a message request: each is a linearizable register.
use std::sync::Arc;

use anyhow::{Result, anyhow};
use checkers::history::{Action, Call};
use checkers::verdict::Verdict;
use futures_util::future::BoxFuture;
use serde_json::{Value, json};

use crate::target::{ApiResponse, Body, Request};
use crate::workload::Workload;
use crate::workload::client::{Boxed, Client, id, text};
use crate::workload::stage::{Rotation, User, WorkloadContext};

/// After this many changes comes the next video.
const CHANGES_MAX: u64 = 900;
/// After this many deletions comes the next message.
const DELETIONS_MAX: u64 = 2;
/// The author of the videos and of their comments, by number in the pool.
const AUTHOR: usize = 3;

/// A register whose values are 0 and 1. It begins with 0.
struct Register<'a> {
    user: &'a User,
    /// The path that changes it.
    path: String,
    change: Change,
    /// The path that shows it.
    source: String,
    /// The JSON pointer to an object in that response, and the member of the object.
    shown: (&'static str, &'static str),
}

#[derive(Clone, Copy)]
enum Change {
    PutOrDelete,
    /// `PATCH` with the body that the function returns for a value.
    Patch(fn(i64) -> Value),
    /// `DELETE` sets it to 1, and nothing resets it.
    Delete,
}

struct Marks {
    stage: WorkloadContext,
    /// Not from the pool, because a follow by another workload would accept the message request.
    visitor: User,
    /// Each with its only comment.
    videos: Rotation<(String, String)>,
    /// From the visitor to the author.
    messages: Rotation<u64>,
}

pub(super) fn make(stage: &WorkloadContext) -> Boxed<'_, Result<Arc<dyn Workload>>> {
    Box::pin(async move {
        let visitor = stage.user("marks").await?;
        let made: Arc<dyn Workload> = Arc::new(Marks {
            stage: stage.clone(),
            videos: Rotation::new(commented_video(stage, 0).await?, CHANGES_MAX),
            messages: Rotation::new(message(stage, &visitor, 0).await?, DELETIONS_MAX),
            visitor,
        });
        Ok(made)
    })
}

pub(super) fn check(calls: &[Call]) -> Verdict {
    checkers::register::check(calls, 0)
}

async fn commented_video(stage: &WorkloadContext, number: u64) -> Result<(String, String)> {
    let video = stage
        .video(stage.author(AUTHOR), &format!("marks-{number}"))
        .await?;
    let request = Request::new("/douyin/comment/action/")
        .with("token", &stage.author(AUTHOR).token)
        .with("video_id", &video)
        .with("action_type", "1")
        .with("comment_text", "0");
    match stage.target.post(0, &request).await {
        ApiResponse::Done(body) => Ok((video, id(&body.json["comment"]["id"]))),
        _ => Err(anyhow!("video {video} got no comment")),
    }
}

async fn message(stage: &WorkloadContext, sender: &User, node: usize) -> Result<u64> {
    let path = format!("/v1/conversations/{}/messages", stage.author(AUTHOR).id);
    let request = stage.target.request(node, "POST", &path);
    let request = request.bearer_auth(&sender.token);
    let sent = stage.target.v1(node, request.json(&json!({"text": "hi"})));
    match sent.await.map_or_else(|it| it, ApiResponse::from) {
        ApiResponse::Done(body) => Ok(text(&body.json["id"]).parse()?),
        other => Err(anyhow!("sending a message: {other:?}")),
    }
}

impl Workload for Marks {
    fn step<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            client.roam();
            let is_read = client.rng.below(2) == 0;
            let is_message = client.rng.below(8) == 0;
            let stage = &self.stage;
            let node = client.node;
            let mut registers = match (is_read, is_message) {
                (true, true) => vec![self.of_message(self.messages.any(&mut client.rng))],
                (true, false) => self.of_video(&self.videos.any(&mut client.rng)),
                (false, true) => {
                    let next = |_| message(stage, &self.visitor, node);
                    vec![self.of_message(self.messages.take(next).await)]
                }
                (false, false) => {
                    self.of_video(&self.videos.take(|it| commented_video(stage, it)).await)
                }
            };
            let register = registers.swap_remove(client.rng.index(registers.len()));
            if is_read {
                register.read(client).await;
            } else {
                register.write(client).await;
            }
        })
    }

    fn last_reads<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let videos = self.videos.all();
            let messages = self.messages.all();
            let mut registers: Vec<_> = videos.iter().flat_map(|it| self.of_video(it)).collect();
            registers.extend(messages.into_iter().map(|it| self.of_message(it)));
            for register in registers {
                if !register.read(client).await {
                    return false;
                }
            }
            true
        })
    }
}

impl Marks {
    /// Returns the registers of a video and its comment, and the two that belong to the users.
    #[rustfmt::skip]
    fn of_video(&self, (video, comment): &(String, String)) -> Vec<Register<'_>> {
        let author = self.stage.author(AUTHOR);
        let visitor = &self.visitor;
        let video = format!("/v1/videos/{video}");
        let comments = format!("{video}/comments");
        let comment = format!("{comments}/{comment}");
        let request = format!("/v1/me/message-requests/{}", visitor.id);
        let messages = format!("/v1/conversations/{}/messages?limit=1", visitor.id);
        let preferences = "/v1/me/feed-preferences".to_owned();
        let toggle = Change::PutOrDelete;
        let edit = Change::Patch(|it| json!({"text": it.to_string()}));
        let mute = Change::Patch(|it| json!({"muted_words": [it.to_string()]}));
        let rows = [
            (visitor, format!("{video}/bookmark"), toggle, &video,       ("", "bookmarked")),
            (visitor, format!("{video}/repost"),   toggle, &video,       ("", "reposted")),
            (visitor, format!("{comment}/like"),   toggle, &comments,    ("/items/0", "liked")),
            (author,  format!("{comment}/pin"),    toggle, &comments,    ("/items/0", "pinned")),
            (author,  comment,                     edit,   &comments,    ("/items/0", "text")),
            (author,  request,                     toggle, &messages,    ("", "folder")),
            (visitor, preferences.clone(),         mute,   &preferences, ("", "muted_words")),
        ];
        rows.map(|(user, path, change, source, shown)| Register {
            user, path, change, source: source.clone(), shown,
        })
        .into()
    }

    fn of_message(&self, id: u64) -> Register<'_> {
        let messages = format!(
            "/v1/conversations/{}/messages",
            self.stage.author(AUTHOR).id
        );
        Register {
            user: &self.visitor,
            path: format!("{messages}/{id}"),
            change: Change::Delete,
            source: format!("{messages}?limit=1&after={}", id - 1),
            shown: ("/items/0", "deleted"),
        }
    }
}

impl Register<'_> {
    async fn write(&self, client: &mut Client) {
        let value = i64::from(client.rng.below(2) == 0);
        let request = |method| client.target.request(client.node, method, &self.path);
        let (request, value) = match self.change {
            Change::PutOrDelete => (request(if value == 1 { "PUT" } else { "DELETE" }), value),
            Change::Patch(body) => (request("PATCH").json(&body(value)), value),
            Change::Delete => (request("DELETE"), 1),
        };
        let key = self.path.clone();
        let action = Action::Write { key, value };
        client.invoke(action.clone());
        let request = request.bearer_auth(&self.user.token);
        let failure = client.target.v1(client.node, request).await.err();
        let done = ApiResponse::Done(Body {
            json: Value::Null,
            position: None,
        });
        client.wrote(failure.unwrap_or(done), action);
    }

    /// Returns whether the node responded.
    async fn read(&self, client: &mut Client) -> bool {
        let (object, member) = self.shown;
        let ones = [json!(true), json!("1"), json!(["1"]), json!("accepted")];
        let action = |body: Option<&Value>| Action::Read {
            key: self.path.clone(),
            value: body
                .and_then(|it| it.pointer(object))
                .map(|it| i64::from(ones.contains(&it[member]))),
        };
        client.invoke(action(None));
        let request = client.target.request(client.node, "GET", &self.source);
        let request = request.bearer_auth(&self.user.token);
        let response = client.target.v1(client.node, request).await;
        client
            .has_read(response.map_or_else(|it| it, ApiResponse::from), action)
            .is_some()
    }
}
