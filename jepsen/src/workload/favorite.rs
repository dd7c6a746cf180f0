//! Whether a user likes a video: a linearizable register for each pair. Several clients change it,
//! and read it in two ways.
use std::sync::Arc;

use anyhow::Result;
use checkers::history::{Action, Call};
use checkers::register;
use checkers::verdict::Verdict;
use futures_util::future::BoxFuture;

use crate::target::Request;
use crate::workload::Workload;
use crate::workload::client::{Boxed, Client, find};
use crate::workload::stage::{Rotation, User, WorkloadContext};

/// After this many changes comes the next video.
const TOGGLES_MAX: u64 = 900;

struct Favorite {
    stage: WorkloadContext,
    videos: Rotation<String>,
}

pub(super) fn make(stage: &WorkloadContext) -> Boxed<'_, Result<Arc<dyn Workload>>> {
    Box::pin(async move {
        let first = stage.video(stage.author(1), "favorite-0").await?;
        let made: Arc<dyn Workload> = Arc::new(Favorite {
            stage: stage.clone(),
            videos: Rotation::new(first, TOGGLES_MAX),
        });
        Ok(made)
    })
}

pub(super) fn check(calls: &[Call]) -> Verdict {
    register::check(calls, 0)
}

fn key(user: &User, video: &str) -> String {
    format!("{} likes {video}", user.id)
}

impl Workload for Favorite {
    fn step<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            client.roam();
            let user = self.stage.any_user(&mut client.rng).clone();
            if client.rng.below(2) == 0 {
                return self.toggle(client, &user).await;
            }
            let video = self.videos.any(&mut client.rng);
            if client.rng.below(2) == 0 {
                self.listed(client, &user, &video).await;
            } else {
                self.flagged(client, &user, &video).await;
            }
        })
    }

    fn last_reads<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            for video in self.videos.all() {
                for user in &self.stage.pool {
                    if !self.listed(client, user, &video).await {
                        return false;
                    }
                    if !self.flagged(client, user, &video).await {
                        return false;
                    }
                }
            }
            true
        })
    }
}

impl Favorite {
    async fn toggle(&self, client: &mut Client, user: &User) {
        let make = |n| async move {
            let title = format!("favorite-{n}");
            self.stage.video(self.stage.author(1), &title).await
        };
        let video = self.videos.take(make).await;
        let is_like = client.rng.below(2) == 0;
        let request = Request::new("/douyin/favorite/action/")
            .with("token", &user.token)
            .with("video_id", &video)
            .with("action_type", if is_like { "1" } else { "2" });
        let action = Action::Write {
            key: key(user, &video),
            value: i64::from(is_like),
        };
        client.write(&request, action).await;
    }

    /// Returns whether the video is in the user's favourites.
    async fn listed(&self, client: &mut Client, user: &User, video: &str) -> bool {
        let request = Request::new("/douyin/favorite/list/")
            .with("token", &user.token)
            .with("user_id", &user.id);
        let read = client.read(&request, |body| Action::Read {
            key: key(user, video),
            value: body.map(|body| i64::from(find(body, video).is_some())),
        });
        read.await.is_some()
    }

    /// Returns whether the video is marked as a favourite in its author's list.
    async fn flagged(&self, client: &mut Client, user: &User, video: &str) -> bool {
        let request = Request::new("/douyin/publish/list/")
            .with("token", &user.token)
            .with("user_id", &self.stage.author(1).id);
        let read = client.read(&request, |body| Action::Read {
            key: key(user, video),
            value: body.map(|body| {
                let video = find(body, video);
                i64::from(video.is_some_and(|video| video["is_favorite"] == true))
            }),
        });
        read.await.is_some()
    }
}
