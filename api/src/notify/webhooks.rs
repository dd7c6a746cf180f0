//! The leader's jobs that deliver the [outbox] as Standard Webhooks: in order, and at least once.
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use api_common::calendar::calendar_time;
use api_common::options::Current;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use metrics::counter;
use model::engine::key::{self, Newest};
use model::engine::read::Read as _;
use model::id::{UserId, VideoId};
use model::moderation;
use model::moderation::outbox::{self, AckEvents, Hook, QueuedEvent, Subject, Target};
use model::privacy::visibility;
use raft::interface::Consistency;
use raft::replica::Replica;
use reqwest::header::CONTENT_TYPE;
use reqwest::{Client, redirect};
use ring::hmac;
use serde_json::{Value, json};
use storage::state::SharedView;
use tokio::time::{Instant, sleep};

/// The timeout of one delivery, and of one read or write of the state.
const TIMEOUT: Duration = Duration::from_secs(15);
const POLL_EVERY: Duration = Duration::from_secs(1);
/// Every node stops serving a hidden file within this time. After an earlier purge, a CDN could fetch it again.
const PURGE_DELAY: Duration = Duration::from_secs(5);
/// Maximum number of events between two acknowledgements, and of videos in one purge request.
const BATCH_MAX: usize = 100;

pub(crate) struct Deliver {
    hook: Hook,
    replica: Replica,
    /// The start of the URLs that a CDN caches, if one is configured.
    media_url: Current<Option<String>>,
    /// Built on first use, because that loads the trusted certificates.
    client: Option<Client>,
    /// Events with lower numbers are older than [`PURGE_DELAY`].
    settled: u64,
    is_failing: bool,
}

impl Job for Deliver {
    fn spec(&self) -> Spec {
        let name = match self.hook {
            Hook::Moderation => "webhook-moderation",
            Hook::Cdn => "webhook-cdn",
        };
        Spec::leader(name)
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let progress = self.deliver_batch().await;
            self.is_failing = progress.is_err();
            progress
        })
    }

    /// After a failure, the runner's exponential backoff applies.
    fn wait(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if self.is_failing {
                std::future::pending::<()>().await;
            }
            sleep(POLL_EVERY).await;
        })
    }
}

impl Deliver {
    pub(crate) fn job(
        hook: Hook,
        replica: Replica,
        media_url: Current<Option<String>>,
    ) -> Box<dyn Job> {
        Box::new(Self {
            hook,
            replica,
            media_url,
            client: None,
            settled: 0,
            is_failing: false,
        })
    }

    async fn deliver_batch(&mut self) -> Result<Progress> {
        let hook = self.hook;
        let view = self.view().await?;
        let webhook = outbox::webhook(&view, hook)?;
        if webhook.first == webhook.next {
            return Ok(Progress::Done);
        }
        let events = outbox::queued(&view, hook, BATCH_MAX)?;
        drop(view);
        let mut until = webhook.next;
        let mut result = Ok(());
        // Without a target, the queue is discarded.
        if let Some(target) = &webhook.target {
            if hook == Hook::Cdn && events.last().is_some_and(|it| it.0 >= self.settled) {
                sleep(PURGE_DELAY).await;
                self.settled = webhook.next;
            }
            let started = Instant::now();
            until = webhook.first;
            for (number, event) in events {
                result = self.deliver(target, number, event).await;
                until += u64::from(result.is_ok());
                // A slow receiver must not delay the acknowledgement, or a change of the target, for long.
                if result.is_err() || started.elapsed() > TIMEOUT {
                    break;
                }
            }
        }
        if until > webhook.first {
            let ack = AckEvents { hook, until }.into();
            let acked = self.replica.propose(ack, TIMEOUT).await;
            acked.context("removing delivered events")?;
        }
        result.map(|()| Progress::More)
    }

    async fn deliver(&mut self, target: &Target, number: u64, event: QueuedEvent) -> Result<()> {
        // A restored cluster reuses numbers, but at other times.
        let id = format!("{}_{}_{number}", self.hook.name(), event.created.0);
        let timestamp = format!("{:.3}", calendar_time(event.created.0));
        let body = |(kind, data)| json!({"type": kind, "timestamp": timestamp, "data": data});
        let first = self.describe(&self.view().await?, event.subject)?;
        self.post(target, &id, &body(first)).await?;
        let Subject::UserHidden(author) = event.subject else {
            return Ok(());
        };
        let mut after = None;
        loop {
            let videos = videos_of(&self.view().await?, author, after)?;
            let (Some(first), Some(last)) = (videos.first(), videos.last()) else {
                return Ok(());
            };
            let page = body(self.purge(videos.iter().copied().flat_map(video_paths)));
            let id = format!("{id}_{first}_{last}");
            self.post(target, &id, &page).await?;
            after = Some(*last);
        }
    }

    /// Returns the `type` and `data` of an event.
    fn describe(&self, view: &SharedView, subject: Subject) -> Result<(&'static str, Value)> {
        let of_user = |user: UserId| json!({"user_id": user.to_string()});
        let of_video = |video: VideoId| json!({"video_id": video.to_string()});
        Ok(match subject {
            Subject::UserCreated(user) => ("user.created", of_user(user)),
            Subject::UserUpdated(user) => ("user.updated", of_user(user)),
            Subject::VideoCreated(video) => ("video.created", of_video(video)),
            Subject::VideoUpdated(video) => ("video.updated", of_video(video)),
            Subject::CommentCreated(video, id) | Subject::CommentUpdated(video, id) => {
                let mut data = of_video(video);
                data["comment_id"] = id.to_string().into();
                let comment = Newest(id);
                if visibility::video(view, None, video, visibility::Context::Direct)?.is_some()
                    && let Some(comment) = view.read(&key::CommentOn { video, comment })?
                {
                    data["user_id"] = comment.author.to_string().into();
                    data["text"] = comment.text.into();
                }
                let is_new = matches!(subject, Subject::CommentCreated(..));
                (
                    if is_new {
                        "comment.created"
                    } else {
                        "comment.updated"
                    },
                    data,
                )
            }
            Subject::ReportCreated(id, target) => {
                let data = json!({"report_id": id.to_string(), "target": target_of(target)});
                ("report.created", data)
            }
            Subject::AppealCreated(id, target) => {
                let data = json!({"action_id": id.to_string(), "target": target_of(target)});
                ("appeal.created", data)
            }
            Subject::VideoHidden(video) => self.purge(video_paths(video)),
            Subject::SiteClosed => self.purge(["/media/".to_owned()]),
            Subject::UserHidden(user) | Subject::AvatarRemoved(user) => {
                self.purge([format!("/media/avatar/{user}-")])
            }
        })
    }

    fn purge(&self, paths: impl IntoIterator<Item = String>) -> (&'static str, Value) {
        let base = (self.media_url)().unwrap_or_default();
        let base = base.trim_end_matches('/');
        let prefixes: Vec<_> = paths.into_iter().map(|it| base.to_owned() + &it).collect();
        ("media.removed", json!({"prefixes": prefixes}))
    }

    async fn post(&mut self, target: &Target, id: &str, body: &Value) -> Result<()> {
        let client = match &self.client {
            Some(client) => client,
            None => {
                let builder = Client::builder().redirect(redirect::Policy::none());
                let builder = builder.user_agent("yin").timeout(TIMEOUT);
                self.client.insert(builder.build()?)
            }
        };
        let body = body.to_string();
        let now = jiff::Timestamp::now().as_second();
        let request = client
            .post(&target.url)
            .header(CONTENT_TYPE, "application/json")
            .header("webhook-id", id)
            .header("webhook-timestamp", now)
            .header("webhook-signature", sign(&target.secret, id, now, &body));
        let status = request.body(body).send().await.map(|it| it.status());
        let is_accepted = status.as_ref().is_ok_and(|it| it.is_success());
        let result = if is_accepted { "ok" } else { "failed" };
        counter!("yin_webhook_requests_total", "hook" => self.hook.name(), "result" => result)
            .increment(1);
        // The URL may contain a credential.
        let status = status.map_err(reqwest::Error::without_url);
        let status = status.with_context(|| format!("delivering the event {id}"))?;
        if !is_accepted {
            bail!("the receiver responded to the event {id} with {status}");
        }
        Ok(())
    }

    async fn view(&self) -> Result<SharedView> {
        Ok(self.replica.read(Consistency::Local, TIMEOUT).await?.view)
    }
}

/// Returns a page of the author's videos. Those that are deleted meanwhile have events of their own.
fn videos_of(view: &SharedView, author: UserId, after: Option<VideoId>) -> Result<Vec<VideoId>> {
    let after = after.map(Newest);
    let after = after.map(|video| key::PublishedBy { author, video });
    let listed = view.list(author, after.as_ref()).take(BATCH_MAX);
    listed.map(|entry| Ok(entry?.0.video.0)).collect()
}

fn video_paths(video: VideoId) -> [String; 2] {
    ["video", "cover"].map(|kind| format!("/media/{kind}/{video}-"))
}

/// Returns a target in the form that `/v1` uses.
fn target_of(target: moderation::Target) -> Value {
    use moderation::Subject::{Comment, Message, User, Video};
    let mut json = match target.subject {
        User(_) => json!({"kind": "user"}),
        Video(video) => json!({"kind": "video", "video_id": video.to_string()}),
        Comment(video, id) => {
            json!({"kind": "comment", "video_id": video.to_string(), "comment_id": id.to_string()})
        }
        Message(_, id) => json!({"kind": "message", "message_id": id.to_string()}),
    };
    json["user_id"] = target.user.to_string().into();
    json
}

fn sign(secret: &[u8], id: &str, timestamp: i64, body: &str) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret);
    let tag = hmac::sign(&key, format!("{id}.{timestamp}.{body}").as_bytes());
    format!("v1,{}", STANDARD.encode(tag))
}

#[cfg(test)]
mod tests {
    /// The expected value is from the Python package standardwebhooks.
    #[test]
    fn a_signature_matches_the_reference_library() {
        let signature = super::sign(&[7; 32], "cdn_1_0", 1_700_000_000, "{}");
        assert_eq!(signature, "v1,hFBAucdhZxXy/NE5c70klRO7CmhEkaoOgqKosDkhLVo=");
    }
}
