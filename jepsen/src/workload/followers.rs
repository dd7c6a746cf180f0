//! A user with many followers. The list and its count must match, while followers come and go.
use std::sync::Arc;

use anyhow::Result;
use checkers::history::{Action, Call};
use checkers::verdict::Verdict;
use checkers::{counter, members};
use futures_util::future::BoxFuture;

use crate::target::Request;
use crate::workload::Workload;
use crate::workload::client::{Boxed, Client, id, items};
use crate::workload::stage::{Rotation, User, WorkloadContext};

/// After this many changes comes the next user.
const CHANGES_MAX: u64 = 500;

struct Followers {
    stage: WorkloadContext,
    followed: Rotation<User>,
}

pub(super) fn make(stage: &WorkloadContext) -> Boxed<'_, Result<Arc<dyn Workload>>> {
    Box::pin(async move {
        let first = stage.user("followed-0").await?;
        let made: Arc<dyn Workload> = Arc::new(Followers {
            stage: stage.clone(),
            followed: Rotation::new(first, CHANGES_MAX),
        });
        Ok(made)
    })
}

pub(super) fn check(calls: &[Call]) -> Verdict {
    members::check(calls).and(counter::check(calls))
}

impl Workload for Followers {
    fn step<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            client.roam();
            match client.rng.below(10) {
                0..5 => self.change(client).await,
                5..8 => {
                    let user = self.followed.any(&mut client.rng);
                    self.count(client, &user).await;
                }
                _ => {
                    let user = self.followed.any(&mut client.rng);
                    self.list(client, &user).await;
                }
            }
        })
    }

    fn last_reads<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            for user in self.followed.all() {
                if !self.list(client, &user).await {
                    return false;
                }
                if !self.count(client, &user).await {
                    return false;
                }
            }
            true
        })
    }
}

impl Followers {
    async fn change(&self, client: &mut Client) {
        let make = |n| async move { self.stage.user(&format!("followed-{n}")).await };
        let followed = self.followed.take(make).await;
        let follower = self.stage.any_user(&mut client.rng);
        let key = followed.id.clone();
        let element = follower.id.clone();
        let (number, action) = if client.rng.below(2) == 0 {
            ("1", Action::Add { key, element })
        } else {
            ("2", Action::Remove { key, element })
        };
        let request = Request::new("/douyin/relation/action/")
            .with("token", &follower.token)
            .with("to_user_id", &followed.id)
            .with("action_type", number);
        client.write(&request, action).await;
    }

    async fn list(&self, client: &mut Client, user: &User) -> bool {
        let request = Request::new("/douyin/relation/follower/list/")
            .with("token", &user.token)
            .with("user_id", &user.id);
        let read = client.read(&request, |body| Action::ReadSet {
            key: user.id.clone(),
            elements: body.map(|body| {
                let users = items(&body["user_list"]).iter();
                users.map(|user| id(&user["id"])).collect()
            }),
        });
        read.await.is_some()
    }

    async fn count(&self, client: &mut Client, user: &User) -> bool {
        let request = Request::new("/douyin/user/")
            .with("token", &self.stage.any_user(&mut client.rng).token)
            .with("user_id", &user.id);
        let read = client.read(&request, |body| Action::ReadCount {
            key: user.id.clone(),
            count: body.and_then(|body| body["user"]["follower_count"].as_i64()),
        });
        read.await.is_some()
    }
}
