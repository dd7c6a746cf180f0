//! Uploads small videos, in one request or in chunks at different nodes, and aborts some of the uploads. The
//! author's list and the search index must have every published video, with exactly the published bytes.
use std::sync::Arc;

use anyhow::Result;
use checkers::blob;
use checkers::history::{ABSENT, Action, Call, Kind};
use checkers::verdict::Verdict;
use futures_util::future::BoxFuture;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::target::{ApiResponse, Response};
use crate::workload::Workload;
use crate::workload::client::{Boxed, Client, items, text};
use crate::workload::stage::{Rotation, User, WorkloadContext};

/// After this many uploads comes the next author. Every read lists them all.
const UPLOADS_MAX: u64 = 60;

/// How many listed videos are downloaded at the end, per node and author.
const LAST_FETCHED: usize = 6;

/// The maximum number of requests for the chunks of one resumable upload, which needs three without faults.
const CHUNK_ATTEMPTS_MAX: usize = 6;

const COVER: &str = "cover";

struct Blob {
    stage: WorkloadContext,
    authors: Rotation<User>,
}

pub(super) fn make(stage: &WorkloadContext) -> Boxed<'_, Result<Arc<dyn Workload>>> {
    Box::pin(async move {
        let first = stage.user("blob-0").await?;
        let made: Arc<dyn Workload> = Arc::new(Blob {
            stage: stage.clone(),
            authors: Rotation::new(first, UPLOADS_MAX),
        });
        Ok(made)
    })
}

pub(super) fn check(calls: &[Call]) -> Verdict {
    blob::check(calls)
}

impl Workload for Blob {
    fn step<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            client.roam();
            if client.rng.below(2) == 0 {
                return self.upload(client).await;
            }
            let author = self.authors.any(&mut client.rng);
            if client.rng.below(2) == 0 {
                search(client, &author).await;
            }
            let Some(body) = self.list(client, &author).await else {
                return;
            };
            let videos = items(&body["video_list"]);
            if !videos.is_empty() {
                let video = &videos[client.rng.index(videos.len())];
                self.fetch(client, &author, video).await;
            }
        })
    }

    fn last_reads<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            for author in self.authors.all() {
                if !search(client, &author).await {
                    return false;
                }
                let Some(body) = self.list(client, &author).await else {
                    return false;
                };
                for video in items(&body["video_list"]).iter().take(LAST_FETCHED) {
                    if !self.fetch(client, &author, video).await {
                        return false;
                    }
                }
            }
            true
        })
    }
}

impl Blob {
    async fn upload(&self, client: &mut Client) {
        let make = |n| async move { self.stage.user(&format!("blob-{n}")).await };
        let author = self.authors.take(make).await;
        let title = client.unique(&format!("#by{} {}", author.id, self.stage.run));
        // No two videos are the same.
        let clip = harness::clip::with_filler(&self.stage.clip, title.as_bytes());
        let torn_at = match client.rng.below(4) {
            0 => Some(client.rng.index(clip.len())),
            _ => None,
        };
        let action = Action::Upload {
            key: author.id.clone(),
            name: title.clone(),
            digest: digest(&clip),
        };
        client.invoke(action.clone());
        if torn_at.is_none() && client.rng.below(2) == 0 {
            let response = match send_chunks(client, &author, &clip).await {
                Ok(id) => {
                    let request = client.target.request(client.node, "POST", "/v1/videos");
                    let request = request.json(&json!({"upload_id": id, "title": title}));
                    let sent = client
                        .target
                        .v1(client.node, request.bearer_auth(&author.token));
                    sent.await.map_or_else(|it| it, ApiResponse::from)
                }
                // Nothing was published.
                Err(ApiResponse::Unknown(reason)) => ApiResponse::NotDone(reason),
                Err(response) => response,
            };
            client.wrote(response, action);
            return;
        }
        let sent = client
            .target
            .publish(client.node, &author.token, &title, clip, torn_at);
        let response = sent.await;
        if torn_at.is_some() {
            // Whatever the response was, no node received all bytes.
            client.end(Kind::Fail, action, Some("aborted deliberately".into()));
        } else {
            client.wrote(response, action);
        }
    }

    async fn list(&self, client: &mut Client, author: &User) -> Option<Value> {
        let request = self.stage.published_by(author, &mut client.rng);
        let read = client.read(&request, |body| Action::ReadSet {
            key: author.id.clone(),
            elements: body.map(|body| {
                let videos = items(&body["video_list"]).iter();
                videos.map(|video| text(&video["title"])).collect()
            }),
        });
        read.await.map(|body| body.json)
    }

    async fn fetch(&self, client: &mut Client, author: &User, video: &Value) -> bool {
        let mut is_whole = true;
        for (part, url) in [(blob::PLAY, "play_url"), (COVER, "cover_url")] {
            let action = |part: &str, digest| Action::Download {
                key: author.id.clone(),
                name: text(&video["title"]),
                part: part.into(),
                digest,
            };
            client.invoke(action(part, None));
            let fetched = client.target.fetch(client.node, &text(&video[url])).await;
            // A job replaces a cover that timed out during the upload, but never the content at a path.
            let part = match &fetched {
                Ok((path, _)) if part == COVER => format!("{COVER} {path}"),
                _ => part.into(),
            };
            let (kind, digest, error) = match fetched.map(|(_, bytes)| bytes) {
                Ok(Some(bytes)) => (Kind::Ok, Some(digest(&bytes)), None),
                Ok(None) => (Kind::Ok, Some(ABSENT.to_owned()), None),
                Err(error) => (Kind::Fail, None, Some(format!("{error:#}"))),
            };
            is_whole &= kind == Kind::Ok;
            client.end(kind, action(&part, digest), error);
        }
        is_whole
    }
}

/// Sends `clip` with tus, each request to a random node. Returns the id of the complete upload.
async fn send_chunks(
    client: &mut Client,
    author: &User,
    clip: &[u8],
) -> Result<String, ApiResponse> {
    let created = tus(
        client,
        author,
        ("POST", "/v1/uploads"),
        ("upload-length", clip.len()),
        &[],
    )
    .await?;
    let path = format!("/v1/{}", created.header("location"));
    let mut acknowledged = 0;
    for _ in 0..CHUNK_ATTEMPTS_MAX {
        let head = match tus(client, author, ("HEAD", &path), ("content-length", 0), &[]).await {
            Err(ApiResponse::NotDone(_) | ApiResponse::Unknown(_)) => continue,
            head => head?,
        };
        let offset = head.header("upload-offset").parse().unwrap_or(usize::MAX);
        if !(acknowledged..=clip.len()).contains(&offset) {
            let reason =
                format!("{path} is at offset {offset}, but {acknowledged} bytes were acknowledged");
            return Err(ApiResponse::Rejected(head.status.into(), reason));
        }
        let end = clip.len().min(offset + clip.len().div_ceil(3));
        match tus(
            client,
            author,
            ("PATCH", &path),
            ("upload-offset", offset),
            &clip[offset..end],
        )
        .await
        {
            Ok(_) if end == clip.len() => return Ok(path.replace("/v1/uploads/", "")),
            Ok(_) => acknowledged = end,
            // 409: an earlier chunk with an unknown outcome was stored after all.
            Err(
                ApiResponse::NotDone(_) | ApiResponse::Unknown(_) | ApiResponse::Rejected(409, _),
            ) => {}
            Err(rejected) => return Err(rejected),
        }
    }
    Err(ApiResponse::NotDone("too many chunks failed".into()))
}

async fn tus(
    client: &mut Client,
    author: &User,
    (method, path): (&str, &str),
    (header, number): (&str, usize),
    chunk: &[u8],
) -> Result<Response, ApiResponse> {
    client.roam();
    let request = client.target.request(client.node, method, path);
    let request = request.bearer_auth(&author.token).header(header, number);
    let request = request.header("tus-resumable", "1.0.0");
    let request = request.header("content-type", "application/offset+octet-stream");
    client
        .target
        .v1(client.node, request.body(chunk.to_vec()))
        .await
}

/// Lists the author's videos by their hashtag. Returns whether the node responded.
async fn search(client: &mut Client, author: &User) -> bool {
    let path = format!("/v1/tags/by{}/videos?limit=100", author.id);
    let read = client.read_v1(&path, |page| titles(author, page));
    read.await.is_some()
}

/// Returns the action to record for a `/v1` page of the author's videos.
pub(super) fn titles(author: &User, page: Option<&Value>) -> Action {
    Action::ReadSet {
        key: author.id.clone(),
        elements: page.filter(|it| it["next_cursor"].is_null()).map(|page| {
            let videos = items(&page["items"]).iter();
            videos.map(|video| text(&video["title"])).collect()
        }),
    }
}

/// Returns half of the SHA-256 in hex. That is enough to tell the videos apart.
pub(super) fn digest(bytes: &[u8]) -> String {
    let digest = Sha256::digest(bytes);
    hex::encode(&digest[..16])
}
