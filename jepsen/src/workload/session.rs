//! Clients switch nodes, and send either their position (`X-Yin-Session`) or only their token, as existing
//! apps do. They must get read-your-writes and monotonic reads. A `linearizable` read must be fresh; a
//! `local` read may return any earlier state.
//!
//! The logs are the comments under three videos. They are never deleted, and the newest comes
//! first.
use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Result;
use checkers::history::{Action, Call, Level};
use checkers::session;
use checkers::verdict::Verdict;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use serde_json::Value;

use crate::target::{CONSISTENCY, POSITION, Request};
use crate::workload::Workload;
use crate::workload::client::{Boxed, Client, items};
use crate::workload::stage::{Rotation, User, WorkloadContext};

const LOGS: usize = 3;

/// After this many comments come the next three videos. Every read lists all comments of one.
const TEXTS_MAX: u64 = 240;

/// The longest stay at one node, in operations.
const STAY_MAX: u64 = 20;

/// Once in so many operations, a client forgets its position and begins a new session.
const FORGETS_ONE_IN: u64 = 60;

/// The author of the videos, by number in the pool.
const AUTHOR: usize = 3;

type Logs = Arc<Vec<String>>;

/// What a client carries from node to node.
#[derive(Clone)]
struct ClientState {
    name: String,
    position: Option<String>,
    /// It never sends a position, so its token alone has to do.
    is_app: bool,
    /// Operations before it changes its node.
    stay: u64,
}

impl ClientState {
    fn saw(&mut self, position: Option<String>) {
        if !self.is_app {
            self.position = position.or(self.position.take());
        }
    }
}

struct Session {
    stage: WorkloadContext,
    logs: Rotation<Logs>,
    /// By client.
    carried: Mutex<BTreeMap<usize, ClientState>>,
}

pub(super) fn make(stage: &WorkloadContext) -> Boxed<'_, Result<Arc<dyn Workload>>> {
    Box::pin(async move {
        let made: Arc<dyn Workload> = Arc::new(Session {
            stage: stage.clone(),
            logs: Rotation::new(logs(stage, 0).await?, TEXTS_MAX),
            carried: Mutex::default(),
        });
        Ok(made)
    })
}

pub(super) fn check(calls: &[Call]) -> Verdict {
    session::check(calls)
}

async fn logs(stage: &WorkloadContext, n: u64) -> Result<Logs> {
    let mut videos = Vec::new();
    for k in 0..LOGS {
        let title = format!("session-{n}-{k}");
        videos.push(stage.video(stage.author(AUTHOR), &title).await?);
    }
    Ok(Arc::new(videos))
}

impl Workload for Session {
    fn step<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let mut carried = self.take(client);
            if carried.stay == 0 {
                client.roam();
                carried.stay = 1 + client.rng.below(STAY_MAX);
            }
            carried.stay -= 1;
            if client.rng.below(5) < 2 {
                self.append(client, &mut carried).await;
            } else {
                let logs = self.logs.any(&mut client.rng);
                let log = &logs[client.rng.index(LOGS)];
                let level = match client.rng.below(10) {
                    0 => Level::Local,
                    1 => Level::Fresh,
                    _ => Level::Session,
                };
                self.hear(client, &mut carried, log, level).await;
            }
            let mut all = self.carried.lock();
            all.insert(client.number, carried);
        })
    }

    fn last_reads<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let mut carried = ClientState {
                is_app: false,
                ..self.new_session(client)
            };
            for logs in self.logs.all() {
                for log in logs.iter() {
                    if !self.hear(client, &mut carried, log, Level::Fresh).await {
                        return false;
                    }
                }
            }
            true
        })
    }
}

impl Session {
    fn take(&self, client: &mut Client) -> ClientState {
        let carried = {
            let mut all = self.carried.lock();
            all.remove(&client.number)
        };
        match carried {
            Some(carried) if client.rng.below(FORGETS_ONE_IN) > 0 => carried,
            _ => self.new_session(client),
        }
    }

    fn new_session(&self, client: &mut Client) -> ClientState {
        ClientState {
            name: client.unique("s"),
            position: None,
            is_app: client.rng.below(2) == 0,
            stay: 0,
        }
    }

    fn user(&self, client: &Client) -> &User {
        &self.stage.pool[client.number % self.stage.pool.len()]
    }

    async fn append(&self, client: &mut Client, carried: &mut ClientState) {
        let logs = self.logs.take(|n| logs(&self.stage, n)).await;
        let log = logs[client.rng.index(LOGS)].clone();
        let text = client.unique(&self.stage.run);
        let mut request = Request::new("/douyin/comment/action/")
            .with("token", &self.user(client).token)
            .with("video_id", &log)
            .with("action_type", "1")
            .with("comment_text", &text);
        if let Some(position) = &carried.position {
            request = request.header(POSITION, position);
        }
        let action = Action::SessionAppend {
            session: carried.name.clone(),
            key: log,
            text,
        };
        if let Some(body) = client.write(&request, action).await {
            carried.saw(body.position);
        }
    }

    async fn hear(
        &self,
        client: &mut Client,
        carried: &mut ClientState,
        log: &str,
        level: Level,
    ) -> bool {
        let mut request = Request::new("/douyin/comment/list/").with("video_id", log);
        let mut level = level;
        match (level, &carried.position) {
            // What such a client sees at other levels is not part of the promise.
            _ if carried.is_app => {
                level = Level::Session;
                let token = &self.user(client).token;
                request = request.with("token", token).of_app();
            }
            (Level::Local, _) => request = request.header(CONSISTENCY, "local"),
            (Level::Session, Some(position)) => {
                request = request.header(POSITION, position);
                // With a position, no token is needed.
                if client.rng.below(2) == 0 {
                    request = request.with("token", &self.user(client).token);
                }
            }
            (Level::Session | Level::Fresh, _) => {
                level = Level::Fresh;
                request = request.header(CONSISTENCY, "linearizable");
            }
        }
        let read = client.read(&request, |body| Action::SessionRead {
            session: carried.name.clone(),
            key: log.to_owned(),
            level,
            texts: body.map(texts),
        });
        let Some(body) = read.await else {
            return false;
        };
        if level != Level::Local {
            carried.saw(body.position);
        }
        true
    }
}

/// Oldest first.
fn texts(body: &Value) -> Vec<String> {
    let comments = items(&body["comment_list"]).iter().rev();
    comments
        .map(|comment| comment["content"].as_str().unwrap_or_default().to_owned())
        .collect()
}
