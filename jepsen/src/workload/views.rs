//! Users report views of one video again and again. Its count never falls, and no user is counted twice.
use std::sync::Arc;

use anyhow::Result;
use checkers::history::{Action, Call};
use checkers::verdict::Verdict;
use futures_util::future::BoxFuture;
use serde_json::json;

use crate::target::ApiResponse;
use crate::workload::Workload;
use crate::workload::client::{Boxed, Client};
use crate::workload::stage::{Rotation, WorkloadContext};

/// The number of reports after which the next video is used.
const REPORTS_MAX: u64 = 40;

/// The author of the videos, by number in the pool.
const AUTHOR: usize = 5;

struct Views {
    stage: WorkloadContext,
    videos: Rotation<String>,
}

pub(super) fn make(stage: &WorkloadContext) -> Boxed<'_, Result<Arc<dyn Workload>>> {
    Box::pin(async move {
        let first = stage.video(stage.author(AUTHOR), "views-0").await?;
        let made: Arc<dyn Workload> = Arc::new(Views {
            stage: stage.clone(),
            videos: Rotation::new(first, REPORTS_MAX),
        });
        Ok(made)
    })
}

pub(super) fn check(calls: &[Call]) -> Verdict {
    let is_counted = |it: &Call| {
        matches!(
            it.action,
            Action::ReadCount {
                count: Some(1..),
                ..
            }
        )
    };
    if !calls.iter().any(is_counted) {
        let reason = "no view was counted".into();
        return Verdict::Unknown { reason };
    }
    checkers::counter::check(calls)
}

impl Workload for Views {
    fn step<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            client.roam();
            if client.rng.below(4) == 0 {
                return self.report(client).await;
            }
            let video = self.videos.any(&mut client.rng);
            count(client, &video).await;
        })
    }

    fn last_reads<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            for video in self.videos.all() {
                if !count(client, &video).await {
                    return false;
                }
            }
            true
        })
    }
}

impl Views {
    async fn report(&self, client: &mut Client) {
        let make = |n| async move {
            let title = format!("views-{n}");
            self.stage.video(self.stage.author(AUTHOR), &title).await
        };
        let key = self.videos.take(make).await;
        let user = self.stage.any_user(&mut client.rng);
        let body = json!({"views": [{"video_id": key, "watched_ms": 9_000}]});
        let element = user.id.clone();
        let action = Action::Add { key, element };
        client.invoke(action.clone());
        let request = client.target.request(client.node, "POST", "/v1/views");
        let request = request.bearer_auth(&user.token).json(&body);
        let response = client.target.v1(client.node, request).await.err();
        // An accepted view is counted later, or is lost in a crash.
        client.wrote(
            response.unwrap_or(ApiResponse::Unknown("accepted".into())),
            action,
        );
    }
}

async fn count(client: &mut Client, video: &str) -> bool {
    let path = format!("/v1/videos/{video}");
    let read = client.read_v1(&path, |body| Action::ReadCount {
        key: video.to_owned(),
        count: body.and_then(|body| body["view_count"].as_i64()),
    });
    read.await.is_some()
}
