//! A few users follow and unfollow each other. Both ends are read: lists, friends and counts.
use std::sync::Arc;

use anyhow::Result;
use checkers::graph;
use checkers::history::{Action, Call, View};
use checkers::verdict::Verdict;
use futures_util::future::BoxFuture;

use crate::target::Request;
use crate::workload::Workload;
use crate::workload::client::{Boxed, Client, id, items};
use crate::workload::stage::{Rotation, User, WorkloadContext};

/// After this many changes comes the next group.
const CHANGES_MAX: u64 = 400;

const GROUP: usize = 4;

/// How often both ends of each edge are read at the end. A write with an unknown outcome can
/// explain one change in between, but not several.
const LAST_ROUNDS: usize = 3;

type Group = Arc<Vec<User>>;

struct Graph {
    stage: WorkloadContext,
    groups: Rotation<Group>,
}

pub(super) fn make(stage: &WorkloadContext) -> Boxed<'_, Result<Arc<dyn Workload>>> {
    Box::pin(async move {
        let made: Arc<dyn Workload> = Arc::new(Graph {
            stage: stage.clone(),
            groups: Rotation::new(group(stage, 0).await?, CHANGES_MAX),
        });
        Ok(made)
    })
}

pub(super) fn check(calls: &[Call]) -> Verdict {
    graph::check(calls)
}

async fn group(stage: &WorkloadContext, n: u64) -> Result<Group> {
    let mut users = Vec::new();
    for k in 0..GROUP {
        users.push(stage.user(&format!("graph-{n}-{k}")).await?);
    }
    Ok(Arc::new(users))
}

impl Workload for Graph {
    fn step<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            client.roam();
            if client.rng.below(2) == 0 {
                return self.change(client).await;
            }
            let group = self.groups.any(&mut client.rng);
            let user = &group[client.rng.index(group.len())];
            match client.rng.below(6) {
                0 | 1 => self.list(client, user, View::Follows).await,
                2 | 3 => self.list(client, user, View::Followers).await,
                4 => self.list(client, user, View::Friends).await,
                _ => self.degree(client, user).await,
            };
        })
    }

    fn last_reads<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            for group in self.groups.all() {
                for _ in 0..LAST_ROUNDS {
                    for view in [View::Follows, View::Followers, View::Friends] {
                        for user in group.iter() {
                            if !self.list(client, user, view).await {
                                return false;
                            }
                        }
                    }
                }
                for user in group.iter() {
                    if !self.degree(client, user).await {
                        return false;
                    }
                }
            }
            true
        })
    }
}

impl Graph {
    async fn change(&self, client: &mut Client) {
        let group = self.groups.take(|n| group(&self.stage, n)).await;
        let from = client.rng.index(GROUP);
        let to = (from + 1 + client.rng.index(GROUP - 1)) % GROUP;
        let from = &group[from];
        let to = &group[to];
        let edge = (from.id.clone(), to.id.clone());
        let (number, action) = if client.rng.below(2) == 0 {
            let (from, to) = edge;
            ("1", Action::Follow { from, to })
        } else {
            let (from, to) = edge;
            ("2", Action::Unfollow { from, to })
        };
        let request = Request::new("/douyin/relation/action/")
            .with("token", &from.token)
            .with("to_user_id", &to.id)
            .with("action_type", number);
        client.write(&request, action).await;
    }

    async fn list(&self, client: &mut Client, user: &User, view: View) -> bool {
        let path = match view {
            View::Follows => "/douyin/relation/follow/list/",
            View::Followers => "/douyin/relation/follower/list/",
            View::Friends => "/douyin/relation/friend/list/",
        };
        let request = Request::new(path)
            .with("token", &user.token)
            .with("user_id", &user.id);
        let read = client.read(&request, |body| Action::ReadGraph {
            of: user.id.clone(),
            view,
            users: body.map(|body| {
                let users = items(&body["user_list"]).iter();
                users.map(|user| id(&user["id"])).collect()
            }),
        });
        read.await.is_some()
    }

    async fn degree(&self, client: &mut Client, user: &User) -> bool {
        let request = Request::new("/douyin/user/")
            .with("token", &user.token)
            .with("user_id", &user.id);
        let read = client.read(&request, |body| Action::ReadDegree {
            of: user.id.clone(),
            follows: body.and_then(|body| body["user"]["follow_count"].as_i64()),
            followers: body.and_then(|body| body["user"]["follower_count"].as_i64()),
        });
        read.await.is_some()
    }
}
