//! Comments: each video has a set to which all users add. Authors delete their own comments.
use std::collections::{BTreeMap, BTreeSet};

use checkers::history::Action;
use http::Method;
use serde_json::Value;

use super::{Client, Freshness, Reply, column};

/// What a client knows of its own comments.
#[derive(Default)]
pub(crate) struct OwnComments {
    /// Certainly there. By text: the video and the comment's id.
    there: BTreeMap<String, (u64, u64)>,
    /// Certainly deleted.
    gone: BTreeSet<String>,
}

fn key_of(video: u64) -> String {
    format!("comments/{video}")
}

impl Client {
    pub(super) async fn comment(&mut self, node: u64) {
        if let Some(video) = self.rng.pick(&self.stage.videos).copied() {
            self.comment_on(node, video).await;
        }
    }

    pub(super) async fn comment_on(&mut self, node: u64, video: u64) {
        let text = self.text();
        let path =
            format!("/douyin/comment/action/?video_id={video}&action_type=1&comment_text={text}");
        let begun = self.context.record.begin(
            node,
            Action::Add {
                key: key_of(video),
                element: text.clone(),
            },
        );
        match self.post(node, &path).await {
            Reply::Done(body) => {
                self.context.record.ok(begun);
                if let Some(id) = body["comment"]["id"].as_u64() {
                    self.mine.there.insert(text, (video, id));
                }
            }
            Reply::No(_) => self.context.record.fail(begun),
            Reply::Unknown => self.context.record.unknown(begun),
        }
    }

    /// Deletes one of its own comments.
    pub(super) async fn uncomment(&mut self, node: u64) {
        let texts: Vec<String> = self.mine.there.keys().cloned().collect();
        let Some(text) = self.rng.pick(&texts).cloned() else {
            return;
        };
        let Some((video, id)) = self.mine.there.remove(&text) else {
            return;
        };
        let path =
            format!("/douyin/comment/action/?video_id={video}&action_type=2&comment_id={id}");
        let begun = self.context.record.begin(
            node,
            Action::Remove {
                key: key_of(video),
                element: text.clone(),
            },
        );
        match self.post(node, &path).await {
            Reply::Done(_) => {
                self.context.record.ok(begun);
                self.mine.gone.insert(text);
            }
            Reply::No(code) => {
                let evaluated = if code == NOT_FOUND {
                    Err(format!("comment {text} was acknowledged but is missing"))
                } else {
                    Ok(())
                };
                self.evaluate("acknowledged writes are never lost", evaluated);
                self.context.record.fail(begun);
                self.mine.there.insert(text, (video, id));
            }
            Reply::Unknown => self.context.record.unknown(begun),
        }
    }

    pub(crate) async fn read_comments(&mut self, node: u64) {
        let Some(video) = self.rng.pick(&self.stage.videos).copied() else {
            return;
        };
        let fresh = self.freshness();
        self.read_comments_of(node, video, fresh).await;
    }

    pub(super) async fn read_comments_of(&mut self, node: u64, video: u64, fresh: Freshness) {
        let path = format!("/douyin/comment/list/?video_id={video}");
        let read = |elements| Action::ReadSet {
            key: key_of(video),
            elements,
        };
        let begun =
            (fresh == Freshness::Newest).then(|| self.context.record.begin(node, read(None)));
        let reply = self.send_request(node, Method::GET, &path, fresh).await;
        let Reply::Done(body) = reply else {
            if let Some(begun) = begun {
                self.context.record.fail(begun);
            }
            return;
        };
        let texts = column(&body, "comment_list", "content", |content: &Value| {
            content.as_str().map(str::to_owned)
        });
        self.evaluate_comments(video, &texts);
        if let Some(begun) = begun {
            self.context.record.ok_with(begun, read(Some(texts)));
        }
    }

    fn evaluate_comments(&self, video: u64, texts: &[String]) {
        let seen: BTreeSet<&String> = texts.iter().collect();
        let there = self.mine.there.iter();
        let missing = there
            .filter(|(_, (under, _))| *under == video)
            .find(|(text, _)| !seen.contains(text));
        let back = self.mine.gone.iter().find(|text| seen.contains(text));
        let evaluated = match (missing, back) {
            (Some((text, _)), _) => Err(format!("comment {text} on video {video} is missing")),
            (None, Some(text)) => Err(format!(
                "deleted comment {text} on video {video} reappeared"
            )),
            (None, None) => Ok(()),
        };
        self.evaluate("read your writes", evaluated);
    }
}

const NOT_FOUND: i64 = 3003;
