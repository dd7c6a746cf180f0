//! Deletes videos and accounts, blocks a viewer and changes audiences. After such a change is acknowledged, no
//! node returns the video to a read that must see the change: in neither API, and not as media.
//!
//! In the workload `moderation`, the changes are reports, takedowns and suspensions instead.
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context, Result, bail};
use checkers::history::{Action, Kind};
use checkers::visibility::requests::{self, Account, Probe, Subject, is_conclusive};
use futures_util::future::BoxFuture;

use crate::target::{ApiResponse, Request, classify};
use crate::workload::Workload;
use crate::workload::client::{Boxed, Client, id};
use crate::workload::stage::{PASSWORD, Rotation, TRIES, User, WorkloadContext};

/// It has no perceptual hashes, so a takedown causes no other video to be held as a copy.
const CLIP: &[u8] = include_bytes!("../../../tests/fixtures/flat.mp4");

/// The number of changes after which the next video is used.
const CHANGES_MAX: u64 = 10;
/// The number of videos that the final reads cover.
const LAST_SUBJECTS: usize = 8;

struct Visibility {
    factory: SubjectFactory,
    subjects: Rotation<Subject>,
    moderator: Option<User>,
}

/// Creates the subjects.
struct SubjectFactory {
    stage: WorkloadContext,
    /// The beginning of the authors' names.
    prefix: &'static str,
    viewer: User,
    attempts: AtomicUsize,
}

pub(super) fn make(stage: &WorkloadContext) -> Boxed<'_, Result<Arc<dyn Workload>>> {
    Box::pin(prepare(stage, "visibility", None))
}

pub(super) fn make_moderated(stage: &WorkloadContext) -> Boxed<'_, Result<Arc<dyn Workload>>> {
    Box::pin(async move {
        let moderator = stage.user("mod").await?;
        let name = stage.account_name("mod");
        stage
            .world()?
            .administer(&["user", "role", &name, "moderator"])
            .await?;
        prepare(stage, "moderated", Some(moderator)).await
    })
}

async fn prepare(
    stage: &WorkloadContext,
    prefix: &'static str,
    moderator: Option<User>,
) -> Result<Arc<dyn Workload>> {
    let factory = SubjectFactory {
        stage: stage.clone(),
        prefix,
        viewer: stage.user(&format!("{prefix}-viewer")).await?,
        attempts: AtomicUsize::new(0),
    };
    let mut first = factory.subject().await;
    for _ in 1..TRIES {
        if first.is_err() {
            first = factory.subject().await;
        }
    }
    let subjects = Rotation::new(first?, CHANGES_MAX);
    Ok(Arc::new(Visibility {
        factory,
        subjects,
        moderator,
    }))
}

impl Workload for Visibility {
    fn step<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            client.roam();
            if client.rng.below(4) == 0 {
                let subject = self.subjects.take(|_| self.factory.subject()).await;
                let (request, action) = match &self.moderator {
                    Some(it) => {
                        subject.moderation(client.rng.index(Subject::MODERATIONS), &it.token)
                    }
                    None => subject.change(client.rng.index(Subject::CHANGES)),
                };
                return change(client, &request, action, self.moderator.is_none()).await;
            }
            let subject = self.subjects.any(&mut client.rng);
            let probe = subject.probe(client.rng.index(Subject::PROBES));
            read(client, &probe).await;
        })
    }

    fn last_reads<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            for subject in self.subjects.all().iter().rev().take(LAST_SUBJECTS) {
                for number in 0..Subject::PROBES {
                    if !read(client, &subject.probe(number)).await {
                        return false;
                    }
                }
            }
            true
        })
    }
}

impl SubjectFactory {
    /// Each attempt has a new author and uploads once, because an author must have exactly one video.
    async fn subject(&self) -> Result<Subject> {
        let stage = &self.stage;
        let target = &self.stage.target;
        let attempt = self.attempts.fetch_add(1, Ordering::Relaxed);
        let node = attempt % target.node_count();
        let name = format!("{}-{attempt}", self.prefix);
        let author = stage.user(&name).await?;
        // A takedown bars the file, so no other video may have it.
        let clip = harness::clip::with_filler(CLIP, name.as_bytes());
        let sent = target.publish(node, &author.token, &name, clip, None);
        let published = sent.await;
        let list = Request::new("/douyin/publish/list/")
            .with("user_id", &author.id)
            .with("token", &author.token);
        let ApiResponse::Done(listed) = target.get(node, &list).await else {
            bail!("listing the videos of {name} failed");
        };
        let video = listed.json["video_list"].get(0);
        let video = video.with_context(|| format!("publishing {name}: {published:?}"))?;
        let account = |User { id, token }| Account { id, token };
        let subject = Subject {
            is_for_friends: false,
            video: id(&video["id"]),
            author: account(author),
            password: &PASSWORD,
            viewer: account(self.viewer.clone()),
            media: ["play_url", "cover_url"]
                .map(|url| video[url].as_str().unwrap_or_default().into()),
        };
        target
            .exchange(node, &subject.change(Subject::LIKE).0)
            .await?;
        Ok(subject)
    }
}

async fn change(
    client: &mut Client,
    request: &requests::Request,
    action: Option<Action>,
    may_delete: bool,
) {
    if let Some(action) = &action {
        client.invoke(action.clone());
    }
    let exchanged = client.target.exchange(client.node, request).await;
    let Some(action) = action else {
        return;
    };
    let lifts = matches!(action, Action::Restrict { is_on: false, .. });
    let is_deleted =
        |reason: &str| reason.contains("token_invalid") || reason.contains("video_not_found");
    let response = match classify(exchanged) {
        Ok(_) => return client.end(Kind::Ok, action, None),
        Err(ApiResponse::Rejected(_, reason)) if may_delete && is_deleted(&reason) => {
            ApiResponse::Unknown(reason)
        }
        // The node claims that the restriction is already lifted, so later reads must agree.
        Err(ApiResponse::Rejected(_, reason))
            if lifts && reason.contains("action_not_applicable") =>
        {
            return client.end(Kind::Ok, action, None);
        }
        Err(response) => response,
    };
    client.wrote(response, action);
}

/// Returns whether the node responded.
async fn read(client: &mut Client, probe: &Probe) -> bool {
    client.invoke(probe.action(None));
    let mut action = probe.action(None);
    for request in probe.barrier.iter().chain([&probe.request]) {
        let reason = match client.target.exchange(client.node, request).await {
            Ok(response) if is_conclusive(response.status) => {
                action = probe.action(Some((response.status, &response.body)));
                continue;
            }
            Ok(response) => format!(
                "{}: {}",
                response.status,
                String::from_utf8_lossy(&response.body)
            ),
            Err(error) => format!("{error:?}"),
        };
        client.end(Kind::Fail, probe.action(None), Some(reason));
        return false;
    }
    client.end(Kind::Ok, action, None);
    true
}
