//! Remixes and chains of them, whose sources are hidden, deleted and removed. Reads must agree with a
//! [reference model](reference).
//!
//! One client at a time continues the story, as any of its users. It retries each change until the outcome is known.
pub(crate) mod reference;

use std::time::Duration;

use checkers::visibility::requests::{Request, is_conclusive};
use futures_util::future::join_all;
use harness::rng::Rng;
use model::engine::command::{Operation, Reply};
use model::error::Rejection;
use model::id::{UserId, VideoId};
use model::privacy::block::SetBlock;
use model::privacy::deletion::DeleteVideo;
use model::privacy::visibility::{Audience, Labels};
use model::privacy::{SetPrivacy, Sharing};
use model::time::{self, Timestamp};
use model::video::EditVideo;
use model::video::media::Need;
use model::video::remix::{Kind, NewRemix, Recipe, RemoveSource, VOLUME_MAX};
use raft::interface::{Consistency, Proposal};
use serde_json::Value;
use tokio::time::{sleep, timeout};

use self::reference::{Change, Clip, REMIXERS, Restriction, Story};
use super::Client;
use super::stage::{proposal, token_hash};
use crate::endpoints::CallResult;
use crate::host::{CLUSTER, HttpResponse};
use crate::invariants::remixes;

const CHANGES_PER_STEP: usize = 5;
/// A command reviews 50 remixes itself. The leader's job has to review the others.
const CROWD: usize = 56;
/// The number of remixes that the final reads cover.
const LAST_REMIXES: usize = 3;
/// The time for one attempt at a change.
const ATTEMPT: Duration = Duration::from_millis(500);
/// With the pauses between them, the attempts outlast all faults of a run.
const ATTEMPTS_MAX: usize = 3_000;
const PAUSE: Duration = Duration::from_millis(50);

/// The outcome of a change is unknown, so the story cannot continue.
struct Lost;

impl Client {
    /// Makes a few changes, unless another client does. Each is followed at once by a read at any node.
    pub(super) async fn use_remixes(&mut self, node: u64) {
        let Some(issued) = self.request_time(node).await else {
            return;
        };
        let Some(mut story) = self.stage.story.lock().take() else {
            return;
        };
        for _ in 0..CHANGES_PER_STEP {
            let change = story.choose(&mut self.rng);
            if self.change_story(&mut story, change, issued).await.is_err() {
                return;
            }
            let other = self.rng.pick(&self.context.endpoints.nodes()).copied();
            if let Some(number) = story.recent(&mut self.rng) {
                self.read_clip(other.unwrap_or(node), &mut story, number)
                    .await;
            }
        }
        *self.stage.story.lock() = Some(story);
    }

    /// Reads the newest remixes that had files, and have lost a source since.
    pub(super) async fn read_remixes(&mut self, node: u64) {
        let mut story = self.stage.story.lock().clone().unwrap_or_default();
        let has_lost = |clip: &Clip| {
            clip.sources.is_empty() || clip.sources.iter().any(|it| story.clips[*it].is_deleted)
        };
        let clips = story.clips.iter().enumerate().rev();
        let chosen = clips.filter(|(_, it)| it.is_remix && !it.urls.is_empty() && has_lost(it));
        for number in Vec::from_iter(chosen.map(|(number, _)| number).take(LAST_REMIXES)) {
            self.read_clip(node, &mut story, number).await;
        }
    }

    /// Returns the request time at `node`; `None` if it is down.
    async fn request_time(&self, node: u64) -> Option<Timestamp> {
        let reading = self.context.endpoints.on(node, |replica| async move {
            let view = replica.read(Consistency::Local, ATTEMPT).await.ok()?.view;
            time::request_time(&view).ok()
        });
        timeout(ATTEMPT, reading).await.ok()??
    }

    async fn change_story(
        &mut self,
        story: &mut Story,
        change: Change,
        issued: Timestamp,
    ) -> Result<(), Lost> {
        let (actor, operation) = match change {
            Change::Publish => return self.add_clips(story, None, 1, issued).await,
            Change::Remix(source) => return self.add_clips(story, Some(source), 1, issued).await,
            Change::Crowd(source) => {
                return self.add_clips(story, Some(source), CROWD, issued).await;
            }
            Change::Restrict(restriction, is_on) => self.restriction(story, restriction, is_on),
            Change::Delete(number) => {
                let Clip { id, author, .. } = story.clips[number];
                (author, DeleteVideo { video: VideoId(id) }.into())
            }
            Change::RemoveSource(number) => {
                let Clip { id, author, .. } = story.clips[number];
                (author, RemoveSource { video: VideoId(id) }.into())
            }
        };
        let rng = self.request_rng();
        let evaluated = match self.commit(actor, operation, issued, rng).await? {
            Reply::Rejected(rejection) => Err(format!("{change:?}: {rejection}")),
            _ => Ok(()),
        };
        self.evaluate("authors can withdraw and separate videos", evaluated);
        story.apply(change);
        Ok(())
    }

    /// Returns the user who sets or lifts a restriction, and the operation.
    fn restriction(&self, story: &Story, kind: Restriction, is_on: bool) -> (usize, Operation) {
        match kind {
            Restriction::PrivateClip(number) => {
                let audience = match is_on {
                    true => Audience::Private,
                    false => Audience::Public,
                };
                let edit = EditVideo {
                    video: VideoId(story.clips[number].id),
                    title: None,
                    sharing: Sharing {
                        audience: Some(audience),
                        ..Sharing::default()
                    },
                    labels: Labels::default(),
                    details: None,
                    publish_at: None,
                    cover_ms: None,
                };
                (story.clips[number].author, edit.into())
            }
            Restriction::PrivateAccount(user) => {
                let privacy = SetPrivacy {
                    is_private: Some(is_on),
                    ..SetPrivacy::default()
                };
                (user, privacy.into())
            }
            Restriction::Block(actor, other) => {
                let user = UserId(self.stage.remixers[other].id);
                (actor, SetBlock { user, is_on }.into())
            }
        }
    }

    /// Publishes `count` videos concurrently: remixes of `source`, if there is one.
    async fn add_clips(
        &mut self,
        story: &mut Story,
        source: Option<usize>,
        count: usize,
        issued: Timestamp,
    ) -> Result<(), Lost> {
        let sources = source.map_or(Vec::new(), |it| story.sources_with(it));
        let mut requests = Vec::new();
        for _ in 0..count {
            let author = self.rng.index(REMIXERS);
            let title = remixes::title(&self.text(), source.map(|it| &story.clips[it]));
            let uploaded = self.context.upload(&format!("{CLUSTER}/"), &title).await;
            let Ok(Operation::Publish(mut publish)) = uploaded else {
                continue;
            };
            publish.is_current = true;
            publish.details.permissions.allows_remixes = Some(true);
            publish.remix = source.map(|it| NewRemix {
                source: VideoId(story.clips[it].id),
                recipe: recipe(&mut self.rng),
            });
            if self.rng.below(4) > 0 {
                publish.properties.need = Need::Nothing;
            }
            let clip = Clip {
                author,
                upload: publish.video.key.clone(),
                sources: sources.clone(),
                is_remix: source.is_some(),
                ..Clip::default()
            };
            requests.push((clip, publish, self.request_rng()));
        }
        let client = &*self;
        let commits = requests.into_iter().map(|(clip, publish, rng)| async move {
            let reply = client.commit(clip.author, publish.into(), issued, rng);
            Ok((reply.await?, clip))
        });
        for committed in join_all(commits).await {
            // A source may not be ready, and a sweep may have retired the upload.
            if let (Reply::Published { video, .. }, clip) = committed? {
                self.add_clip(
                    story,
                    Clip {
                        id: video.0,
                        ..clip
                    },
                );
            }
        }
        Ok(())
    }

    fn add_clip(&self, story: &mut Story, clip: Clip) {
        let evaluated = match story.permits(&clip.sources, clip.author) {
            true => Ok(()),
            false => Err(format!("{clip:?} with {:?}", story.restrictions)),
        };
        self.evaluate("only available videos are remixed", evaluated);
        self.context.watch.count(|it| {
            it.remixes += u64::from(clip.is_remix);
            it.remix_chains += u64::from(clip.sources.len() > 1);
        });
        story.clips.push(clip);
    }

    /// Returns a generator for one request, which may run concurrently with others.
    fn request_rng(&mut self) -> Rng {
        Rng::for_purpose(self.rng.next_u64(), "a remixer's request")
    }

    /// Sends an operation to random nodes until one replies.
    async fn commit(
        &self,
        actor: usize,
        operation: Operation,
        issued: Timestamp,
        mut rng: Rng,
    ) -> Result<Reply, Lost> {
        let proposal = Proposal {
            issued: Some(issued),
            actor: token_hash(&self.stage.remixers[actor].token).ok(),
            ..proposal(&mut rng, operation)
        };
        let endpoints = &self.context.endpoints;
        for _ in 0..ATTEMPTS_MAX {
            let node = rng.pick(&endpoints.nodes()).copied();
            let proposal = proposal.clone();
            let writing = endpoints.on(node.unwrap_or(1), move |replica| async move {
                replica.write(proposal, ATTEMPT).await
            });
            if let Ok(Some(Ok(written))) = timeout(ATTEMPT, writing).await {
                // After a jump of the clocks, an earlier attempt may be forgotten.
                let is_expired = written.reply == Reply::Rejected(Rejection::RequestExpired);
                return (!is_expired).then_some(written.reply).ok_or(Lost);
            }
            sleep(PAUSE).await;
        }
        Err(Lost)
    }

    /// Reads a clip as a guest, which also brings `node` up to date, and then one of its present or former files.
    async fn read_clip(&mut self, node: u64, story: &mut Story, number: usize) {
        let path = format!("/v1/videos/{}", story.clips[number].id);
        let Some(response) = self.get_as_guest(node, path).await else {
            return;
        };
        if response.status.is_success() {
            let evaluated = match story.is_public(number) {
                true => Ok(()),
                false => Err(format!("node {node} shows {:?}", story.clips[number])),
            };
            self.evaluate("a remix is hidden with its sources", evaluated);
            let video: Value = serde_json::from_slice(&response.body).expect("a video is JSON");
            let urls = &mut story.clips[number].urls;
            let shown = ["play_url", "cover_url"].map(|name| video[name].as_str());
            for url in shown.into_iter().flatten() {
                if !urls.iter().any(|it| it == url) {
                    urls.push(url.to_owned());
                }
            }
        }
        let Some(url) = self.rng.pick(&story.clips[number].urls).cloned() else {
            return;
        };
        let Some(file) = self.get_as_guest(node, url).await else {
            return;
        };
        if file.status.is_success() {
            let contents = String::from_utf8_lossy(&file.body);
            let evaluated = remixes::check_served(story, number, &contents);
            let evaluated = evaluated.map_err(|reason| format!("node {node} {reason}"));
            self.evaluate("no file of a withdrawn source is served", evaluated);
        }
    }

    /// Returns `None` unless the response shows what the node has.
    async fn get_as_guest(&self, node: u64, path: String) -> Option<HttpResponse> {
        let request = Request {
            method: "GET",
            path,
            token: None,
            body: String::new(),
        };
        match self.send(node, &request).await {
            CallResult::HttpResponse(it) if is_conclusive(it.status.as_u16()) => Some(it),
            CallResult::HttpResponse(_) | CallResult::Rejected | CallResult::Nothing => None,
        }
    }
}

fn recipe(rng: &mut Rng) -> Recipe {
    let kinds = [Kind::Sound, Kind::Duet, Kind::Stitch];
    let kind = kinds[rng.index(kinds.len())];
    Recipe {
        kind,
        start_ms: 0,
        end_ms: (kind == Kind::Stitch).then_some(1),
        own_volume: VOLUME_MAX,
        source_volume: VOLUME_MAX,
    }
}
