//! Publishes videos: uploads the blob, then writes the record to the log.
use std::time::Duration;

use checkers::history::Action;
use http::Method;
use model::engine::command::{Operation, Reply as Replied};
use model::error::Rejection;
use model::time::Timestamp;
use model::video::import::Source;
use raft::interface::{Error, Proposal, Written};
use serde_json::Value;

use super::super::invariants::clocks;
use super::stage::{proposal, token_hash};
use super::{Client, Freshness, Reply, column};
use crate::host::CLUSTER;

fn key_of(author: u64) -> String {
    format!("videos/{author}")
}

impl Client {
    /// Like the router, but without a temporary file.
    pub(super) async fn publish(&mut self, node: u64) {
        let mut title = self.text();
        let is_import = self.texts % 4 == 1;
        let is_scheduled = self.texts % 4 == 2;
        if is_scheduled {
            // Its author sees it earlier than others, so the history omits it.
            title.insert_str(0, "video");
        }
        let (Ok(Operation::Publish(mut publish)), Ok(actor)) = (
            self.context.upload(&format!("{CLUSTER}/"), &title).await,
            token_hash(&self.me.token),
        ) else {
            return;
        };
        // All imports have one date, and all schedules are due at once.
        let key = title.clone();
        let created = Some(Timestamp(1_000_000));
        publish.is_current = is_import || is_scheduled;
        publish.import = is_import.then_some(Source { key, created });
        publish.publish_at = created.filter(|_| is_scheduled);
        let proposal = Proposal {
            actor: Some(actor),
            ..proposal(&mut self.rng, publish.into())
        };
        if is_scheduled {
            self.propose(node, proposal).await;
            return;
        }
        let add = Action::Add {
            key: key_of(self.me.id),
            element: title,
        };
        let begun = self.context.record.begin(node, add);
        let proposed = self.propose(node, proposal).await;
        if let Some(Ok(written)) = &proposed {
            let is_rejected = written.reply == Replied::Rejected(Rejection::RequestExpired);
            let code = if is_rejected { 3010 } else { 0 };
            self.evaluate(
                "clock skew never causes a rejection",
                clocks::check(node, code),
            );
        }
        match proposed {
            Some(Ok(written)) if matches!(written.reply, Replied::Published { .. }) => {
                self.context.record.ok(begun);
            }
            Some(Ok(_) | Err(Error::Unavailable { .. })) => self.context.record.fail(begun),
            Some(Err(_)) | None => self.context.record.unknown(begun),
        }
    }

    pub(super) async fn propose(
        &self,
        node: u64,
        proposal: Proposal,
    ) -> Option<Result<Written, Error>> {
        let timeout = Duration::from_millis(self.context.run_config.write_timeout_ms);
        let doing = self.context.endpoints.on(node, move |replica| async move {
            replica.write(proposal, timeout).await
        });
        tokio::time::timeout(timeout * 2, doing).await.ok()?
    }

    /// Reads a user's videos and the comment count of another video.
    pub(super) async fn read_published(&mut self, node: u64) {
        let users: Vec<u64> = self.stage.users.iter().map(|user| user.id).collect();
        let Some(author) = self.rng.pick(&users).copied() else {
            return;
        };
        let video = self
            .rng
            .pick(&self.stage.videos)
            .copied()
            .unwrap_or_default();
        let read = |elements| Action::ReadSet {
            key: key_of(author),
            elements,
        };
        let count = |count| Action::ReadCount {
            key: format!("comments/{video}"),
            count,
        };
        let begun = self.context.record.begin(node, read(None));
        let counting = self.context.record.begin(node, count(None));
        let path = format!("/douyin/publish/list/?user_id={author}");
        let Reply::Done(body) = self
            .send_request(node, Method::GET, &path, Freshness::Newest)
            .await
        else {
            self.context.record.fail(begun);
            self.context.record.fail(counting);
            return;
        };
        let titles = column(&body, "video_list", "title", |title: &Value| {
            title.as_str().map(str::to_owned)
        });
        let own = titles
            .into_iter()
            .filter(|title| !title.starts_with("video"));
        self.context
            .record
            .ok_with(begun, read(Some(own.collect())));
        let ids = column(&body, "video_list", "id", Value::as_u64);
        let is_unique = std::collections::BTreeSet::from_iter(&ids).len() == ids.len();
        let verdict = is_unique.then_some(()).ok_or_else(|| format!("{ids:?}"));
        self.evaluate("a profile has each video once", verdict);
        let counts = column(&body, "video_list", "comment_count", Value::as_i64);
        match ids.iter().zip(counts).find(|(id, _)| **id == video) {
            Some((_, found)) => self.context.record.ok_with(counting, count(Some(found))),
            // The video belongs to another author.
            None => self.context.record.fail(counting),
        }
    }
}
