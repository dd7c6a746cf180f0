//! Bookmarks, reposts, and the likes, pin and text of a comment: each is a linearizable register.
use std::sync::Arc;

use anyhow::{Result, anyhow};
use async_trait::async_trait;
use checkers::history::{Action, Call};
use checkers::verdict::Verdict;
use serde_json::{Value, json};

use crate::target::{ApiResponse, Body, Request};
use crate::workload::Workload;
use crate::workload::client::{Boxed, Client, id};
use crate::workload::stage::{Rotation, User, WorkloadContext};

/// After this many changes comes the next video.
const CHANGES_MAX: u64 = 900;
/// The author of the videos and of their comments, by number in the pool.
const AUTHOR: usize = 3;

/// The member that shows a register, whether it is about the comment, and the end of the path that changes it. Only
/// the author changes the last two, and only others change the rest.
const MARKS: [(&str, bool, &str); 5] = [
    ("bookmarked", false, "/bookmark"),
    ("reposted", false, "/repost"),
    ("liked", true, "/like"),
    ("pinned", true, "/pin"),
    ("text", true, ""),
];

struct Marks {
    stage: WorkloadContext,
    /// Each with its only comment.
    videos: Rotation<(String, String)>,
}

pub(super) fn make(stage: &WorkloadContext) -> Boxed<'_, Result<Arc<dyn Workload>>> {
    Box::pin(async move {
        let made: Arc<dyn Workload> = Arc::new(Marks {
            stage: stage.clone(),
            videos: Rotation::new(commented_video(stage, 0).await?, CHANGES_MAX),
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

#[async_trait]
impl Workload for Marks {
    async fn step(&self, client: &mut Client) {
        client.roam();
        let mark = client.rng.index(MARKS.len());
        if client.rng.below(2) == 0 {
            let video = self.videos.any(&mut client.rng);
            self.read(client, mark, &video).await;
            return;
        }
        let (video, comment) = self
            .videos
            .take(|number| commented_video(&self.stage, number))
            .await;
        let ((member, is_comment, end), is_on) = (MARKS[mark], client.rng.below(2) == 0);
        let path = match is_comment {
            true => format!("/v1/videos/{video}/comments/{comment}{end}"),
            false => format!("/v1/videos/{video}{end}"),
        };
        let method = match member {
            "text" => "PATCH",
            _ if is_on => "PUT",
            _ => "DELETE",
        };
        let (key, value) = (format!("{video} {member}"), i64::from(is_on));
        client.invoke(Action::Write {
            key: key.clone(),
            value,
        });
        let request = client.target.request(client.node, method, &path);
        let request = request
            .bearer_auth(&self.user(mark).token)
            .json(&json!({"text": value.to_string()}));
        let failure = client.target.v1(client.node, request).await.err();
        let done = ApiResponse::Done(Body {
            json: Value::Null,
            position: None,
        });
        client.wrote(failure.unwrap_or(done), Action::Write { key, value });
    }

    async fn last_reads(&self, client: &mut Client) -> bool {
        for video in self.videos.all() {
            for mark in 0..MARKS.len() {
                if !self.read(client, mark, &video).await {
                    return false;
                }
            }
        }
        true
    }
}

impl Marks {
    fn user(&self, mark: usize) -> &User {
        self.stage.author(AUTHOR + usize::from(mark < 3))
    }

    async fn read(&self, client: &mut Client, mark: usize, (video, _): &(String, String)) -> bool {
        let (member, is_comment, _) = MARKS[mark];
        let (list, item) = if is_comment {
            ("/comments", "/items/0")
        } else {
            ("", "")
        };
        let action = |body: Option<&Value>| {
            let shown = body.and_then(|it| it.pointer(&format!("{item}/{member}")));
            let value = shown.map(|it| i64::from(*it == true || it == "1"));
            Action::Read {
                key: format!("{video} {member}"),
                value,
            }
        };
        client.invoke(action(None));
        let request =
            client
                .target
                .request(client.node, "GET", &format!("/v1/videos/{video}{list}"));
        let response = client
            .target
            .v1(client.node, request.bearer_auth(&self.user(mark).token))
            .await;
        client
            .has_read(response.map_or_else(|it| it, ApiResponse::from), action)
            .is_some()
    }
}
