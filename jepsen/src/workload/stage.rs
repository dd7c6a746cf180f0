//! The users and videos that the workloads use.
//!
//! Passwords are slow to hash deliberately, and videos are large. So most workloads share a pool of
//! users. A key (a video or user) is replaced after a number of operations.

use std::sync::{Arc, LazyLock};

use anyhow::{Context, Result, bail};
use harness::rng::Rng;
use parking_lot::Mutex;

use crate::target::{ApiResponse, Body, Request, Target};
use crate::workload::accounts::{Accounts, NAME_TAKEN, random_text};
use crate::workload::client::{id, items};
use crate::world::World;

#[derive(Clone, Debug)]
pub(crate) struct User {
    pub(crate) id: String,
    pub(crate) token: String,
}

/// What all workloads share.
#[derive(Clone)]
pub(crate) struct WorkloadContext {
    pub(crate) target: Target,
    pub(crate) clip: Vec<u8>,
    /// They like, comment, follow and chat.
    pub(crate) pool: Vec<User>,
    /// Part of all names and texts of this run. It differs for the same seed, because names can never be reused.
    pub(crate) run: String,
    pub(crate) accounts: Arc<Accounts>,
    world: Option<Arc<World>>,
}

const POOL: usize = 8;
/// Random, because the site may be public.
pub(crate) static PASSWORD: LazyLock<String> = LazyLock::new(random_text);

/// How often an operation is tried that must work on a healthy cluster.
pub(crate) const TRIES: usize = 5;

impl WorkloadContext {
    /// Registers the pool.
    pub(crate) async fn set(target: Target, options: &super::Options) -> Result<Self> {
        let mut stage = Self {
            target,
            clip: options.clip.clone(),
            world: options.world.clone(),
            accounts: options.accounts.clone(),
            pool: Vec::new(),
            run: random_text()[..8].into(),
        };
        for n in 0..POOL {
            let user = stage.user(&format!("p{n}")).await?;
            stage.pool.push(user);
        }
        Ok(stage)
    }

    /// Returns the cluster, for a workload that must administer it.
    pub(crate) fn world(&self) -> Result<&World> {
        self.world
            .as_deref()
            .context("only `jepsen chaos` can run this workload")
    }

    /// Returns the name under which [`WorkloadContext::user`] registers `name`.
    pub(crate) fn account_name(&self, name: &str) -> String {
        format!("j{}-{name}", self.run)
    }

    /// Returns the author of a workload's videos.
    pub(crate) fn author(&self, number: usize) -> &User {
        &self.pool[number % self.pool.len()]
    }

    pub(crate) fn any_user(&self, rng: &mut Rng) -> &User {
        &self.pool[rng.index(self.pool.len())]
    }

    /// Requests all videos of an author, as a random user.
    pub(crate) fn published_by(&self, author: &User, rng: &mut Rng) -> Request {
        Request::new("/douyin/publish/list/")
            .with("user_id", &author.id)
            .with("token", &self.any_user(rng).token)
    }

    /// Registers a user, or logs in if it already exists.
    pub(crate) async fn user(&self, name: &str) -> Result<User> {
        let name = self.account_name(name);
        let login = Request::new("/douyin/user/login/")
            .with("username", &name)
            .with("password", &*PASSWORD);
        let mut reported = String::new();
        for node in (0..self.target.node_count()).cycle().take(TRIES) {
            let response = match self
                .accounts
                .register(&self.target, node, &name, &PASSWORD)
                .await
            {
                // An earlier attempt may have succeeded, although its response was lost.
                ApiResponse::Rejected(NAME_TAKEN, _) | ApiResponse::Unknown(_) => {
                    self.target.post(node, &login).await
                }
                ApiResponse::Rejected(_, reason) => bail!("registering {name}: {reason}"),
                response => response,
            };
            match response {
                ApiResponse::Done(body) => return Ok(user_of(&body)),
                other => reported = format!("{other:?}"),
            }
        }
        bail!("registering {name}: {reported}")
    }

    /// Publishes a video and returns its id.
    pub(crate) async fn video(&self, author: &User, title: &str) -> Result<String> {
        let title = format!("j{}-{title}", self.run);
        let mut reported = String::new();
        for node in (0..self.target.node_count()).cycle().take(TRIES) {
            let clip = self.clip.clone();
            let sent = self.target.publish(node, &author.token, &title, clip, None);
            reported = format!("{:?}", sent.await);
            if let Some(video) = self.find(node, author, &title).await {
                return Ok(video);
            }
        }
        bail!("publishing {title}: {reported}")
    }

    async fn find(&self, node: usize, author: &User, title: &str) -> Option<String> {
        let request = Request::new("/douyin/publish/list/")
            .with("user_id", &author.id)
            .with("token", &author.token);
        let ApiResponse::Done(body) = self.target.get(node, &request).await else {
            return None;
        };
        let mut videos = items(&body.json["video_list"]).iter();
        let video = videos.find(|video| video["title"] == title)?;
        Some(id(&video["id"]))
    }
}

fn user_of(body: &Body) -> User {
    User {
        id: id(&body.json["user_id"]),
        token: body.json["token"].as_str().unwrap_or_default().to_owned(),
    }
}

/// Gives out a key for a number of operations, then the next one.
pub(crate) struct Rotation<T> {
    share: u64,
    state: Mutex<Rotated<T>>,
    /// Held by the client that makes the next key.
    making: tokio::sync::Mutex<()>,
}

struct Rotated<T> {
    /// The last one is in use.
    all: Vec<T>,
    used: u64,
}

/// One read in so many goes back to an old key, because corruption may show late.
const BACK_ONE_IN: u64 = 8;

impl<T: Clone> Rotation<T> {
    pub(crate) fn new(first: T, share: u64) -> Self {
        let state = Rotated {
            all: vec![first],
            used: 0,
        };
        Self {
            share,
            state: Mutex::new(state),
            making: tokio::sync::Mutex::default(),
        }
    }

    /// Returns the current key. The client that uses it up makes the next one, from its number.
    /// Meanwhile the others continue with the old key. If that fails, all do.
    pub(crate) async fn take<F>(&self, make: impl FnOnce(u64) -> F) -> T
    where
        F: Future<Output = Result<T>>,
    {
        let (now, count, is_used_up) = {
            let mut state = self.state.lock();
            state.used += 1;
            let now = state.all.last().expect("never empty").clone();
            (now, state.all.len() as u64, state.used > self.share)
        };
        if !is_used_up {
            return now;
        }
        let Ok(_making) = self.making.try_lock() else {
            return now;
        };
        match make(count).await {
            Ok(next) => {
                let mut state = self.state.lock();
                state.all.push(next.clone());
                state.used = 0;
                next
            }
            Err(_) => {
                // The cluster has faults. The next try follows after some more operations.
                let mut state = self.state.lock();
                state.used = self.share.saturating_sub(self.share / 10);
                now
            }
        }
    }

    pub(crate) fn now(&self) -> T {
        let state = self.state.lock();
        state.all.last().expect("never empty").clone()
    }

    /// Returns the current key, or rarely an old one.
    pub(crate) fn any(&self, rng: &mut Rng) -> T {
        let state = self.state.lock();
        if rng.below(BACK_ONE_IN) == 0 {
            return state.all[rng.index(state.all.len())].clone();
        }
        state.all.last().expect("never empty").clone()
    }

    pub(crate) fn all(&self) -> Vec<T> {
        self.state.lock().all.clone()
    }
}
