//! Uploads HEVC videos, which the nodes transcode with ffmpeg. No fault makes such a video `failed`. Each one gets a
//! rendition in the end, and that rendition never changes.
use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::Result;
use checkers::history::{ABSENT, Action, Call, Kind};
use checkers::verdict::Verdict;
use futures_util::future::BoxFuture;
use serde_json::Value;

use crate::target::ApiResponse;
use crate::workload::Workload;
use crate::workload::blob::{digest, titles};
use crate::workload::client::{Boxed, Client, items, text};
use crate::workload::stage::{Rotation, User, WorkloadContext};

const CLIP: &[u8] = include_bytes!("../../../tests/fixtures/hevc.mp4");
/// The number of uploads after which the next author is used. One page lists them all.
const UPLOADS_MAX: u64 = 20;
/// One step in this many is an upload, which limits the CPU time spent on transcoding.
const UPLOAD_ONE_IN: u64 = 8;

struct Renditions {
    stage: WorkloadContext,
    authors: Rotation<User>,
}

pub(super) fn make(stage: &WorkloadContext) -> Boxed<'_, Result<Arc<dyn Workload>>> {
    Box::pin(async move {
        let made: Arc<dyn Workload> = Arc::new(Renditions {
            stage: stage.clone(),
            authors: Rotation::new(stage.user("hevc-0").await?, UPLOADS_MAX),
        });
        Ok(made)
    })
}

/// A video without a rendition makes the run inconclusive: its job may still be waiting for a lease to expire.
pub(super) fn check(calls: &[Call]) -> Verdict {
    let mut listed = BTreeSet::new();
    let mut played = BTreeSet::new();
    for call in calls {
        match &call.action {
            Action::ReadSet { elements, .. } => listed.extend(elements.iter().flatten()),
            Action::Download { name, digest, .. } if digest.is_some() => played.extend([name]),
            _ => {}
        }
    }
    let reason = match listed.difference(&played).next() {
        Some(name) => format!("{name} got no rendition in time; is ffmpeg installed?"),
        None if played.is_empty() => "no video was uploaded".into(),
        None => return checkers::blob::check(calls),
    };
    checkers::blob::check(calls).and(Verdict::Unknown { reason })
}

impl Workload for Renditions {
    fn step<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            client.roam();
            if client.rng.below(UPLOAD_ONE_IN) == 0 {
                return self.upload(client).await;
            }
            let author = self.authors.any(&mut client.rng);
            if let Some(videos) = list(client, &author).await.filter(|it| !it.is_empty()) {
                let video = &videos[client.rng.index(videos.len())];
                play(client, &author, video).await;
            }
        })
    }

    fn last_reads<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            // The newest first, because they are the ones that may be unfinished.
            for author in self.authors.all().iter().rev() {
                let Some(videos) = list(client, author).await else {
                    return false;
                };
                for video in &videos {
                    if !play(client, author, video).await {
                        return false;
                    }
                }
            }
            true
        })
    }
}

impl Renditions {
    async fn upload(&self, client: &mut Client) {
        let make = |n| async move { self.stage.user(&format!("hevc-{n}")).await };
        let author = self.authors.take(make).await;
        let title = client.unique(&self.stage.run);
        let action = Action::Upload {
            key: author.id,
            name: title.clone(),
            digest: digest(CLIP),
        };
        client.invoke(action.clone());
        let response = client
            .target
            .publish(client.node, &author.token, &title, CLIP.into(), None)
            .await;
        client.wrote(response, action);
    }
}

/// Lists the videos as their author, who also sees those that are processing or have failed.
async fn list(client: &mut Client, author: &User) -> Option<Vec<Value>> {
    let path = format!("/v1/users/{}/videos?limit=100", author.id);
    let request = client.target.request(client.node, "GET", &path);
    client.invoke(titles(author, None));
    let response = client
        .target
        .v1(client.node, request.bearer_auth(&author.token))
        .await;
    let body = client.has_read(response.map_or_else(|it| it, ApiResponse::from), |page| {
        titles(author, page)
    })?;
    Some(items(&body.json["items"]).to_vec())
}

/// Downloads the first rendition. Returns whether the result of the video's job is now recorded.
async fn play(client: &mut Client, author: &User, video: &Value) -> bool {
    let url = video["sources"][1]["url"].as_str();
    if url.is_none() && video["status"] != "failed" {
        return false;
    }
    let action = |digest| Action::Download {
        key: author.id.clone(),
        name: text(&video["title"]),
        part: "rendition".into(),
        digest,
    };
    client.invoke(action(None));
    let Some(url) = url else {
        let reason = text(&video["failure_reason"]);
        client.end(Kind::Ok, action(Some(ABSENT.into())), Some(reason));
        return true;
    };
    let fetched = client.target.fetch(client.node, url).await;
    match &fetched {
        Ok((_, None)) => client.end(Kind::Ok, action(Some(ABSENT.into())), None),
        Ok((_, Some(bytes))) => client.end(Kind::Ok, action(Some(digest(bytes))), None),
        Err(error) => client.end(Kind::Fail, action(None), Some(format!("{error:#}"))),
    }
    fetched.is_ok()
}
