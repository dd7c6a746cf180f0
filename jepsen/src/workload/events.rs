//! The event stream: a client that resumes at any node receives each acknowledged message exactly once, and in order.
//!
//! Several users write to one recipient, whose listeners connect for a moment, often hang up in the middle of a
//! backlog, and resume elsewhere. The history records everything that a listener has received so far as one read of
//! the recipient's log, so [`checkers::ordered_log`] finds gaps, duplicates and reordering.
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use checkers::history::{Action, Kind, Level};
use futures_util::future::{BoxFuture, join_all};
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::target::Request;
use crate::workload::Workload;
use crate::workload::client::{Boxed, Client};
use crate::workload::stage::{Rotation, TRIES, User, WorkloadContext};

/// The number of messages after which the next recipient is used.
const MESSAGES_MAX: u64 = 200;
/// The timeout of a connection that must reach a certain event.
const TIMEOUT: Duration = Duration::from_secs(10);

struct Events {
    stage: WorkloadContext,
    inboxes: Rotation<Arc<Inbox>>,
}

struct Inbox {
    user: User,
    /// As many as there are nodes, so that the final reads use each once.
    listeners: Vec<Mutex<Listener>>,
}

#[derive(Clone, Default)]
struct Listener {
    last_id: String,
    texts: Vec<String>,
}

pub(super) fn make(stage: &WorkloadContext) -> Boxed<'_, Result<Arc<dyn Workload>>> {
    Box::pin(async move {
        let made: Arc<dyn Workload> = Arc::new(Events {
            stage: stage.clone(),
            inboxes: Rotation::new(inbox(stage, 0).await?, MESSAGES_MAX),
        });
        Ok(made)
    })
}

/// Registers a recipient, and gives its listeners a position before the first message.
async fn inbox(stage: &WorkloadContext, number: u64) -> Result<Arc<Inbox>> {
    let user = stage.user(&format!("events-{number}")).await?;
    let nodes = 0..stage.target.node_count();
    let mut first = Listener::default();
    for node in nodes.clone().cycle().take(TRIES) {
        let connected = first.follow(stage.target.events(node, &user.token), Some(1));
        if matches!(timeout(TIMEOUT, connected).await, Ok(Ok(()))) {
            let listeners = nodes.map(|_| Mutex::new(first.clone())).collect();
            return Ok(Arc::new(Inbox { user, listeners }));
        }
    }
    bail!("no node opened an event stream")
}

impl Workload for Events {
    fn step<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            client.roam();
            if client.rng.below(4) == 0 {
                let inbox = self.inboxes.any(&mut client.rng);
                let listener = client.rng.index(inbox.listeners.len());
                let count = Some(1 + client.rng.below(30));
                inbox.listen(client, listener, count).await;
                return;
            }
            let make = |number| inbox(&self.stage, number);
            let key = self.inboxes.take(make).await.user.id.clone();
            let text = client.unique(&self.stage.run);
            let sender = self.stage.any_user(&mut client.rng);
            let request = Request::new("/douyin/message/action/")
                .with("token", &sender.token)
                .with("to_user_id", &key)
                .with("action_type", "1")
                .with("content", &text);
            let sender = sender.id.clone();
            let action = Action::Append { key, sender, text };
            client.write(&request, action).await;
        })
    }

    fn last_reads<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let node = client.node;
            // Concurrently, because each read waits for a ping.
            let reads = self.inboxes.all().into_iter().map(|inbox| {
                let mut client = client.fork();
                client.node = node;
                async move { inbox.listen(&mut client, node, None).await }
            });
            join_all(reads).await.into_iter().all(|is_read| is_read)
        })
    }
}

impl Inbox {
    /// Connects one listener to the client's node, unless it is connected already. Returns whether that succeeded.
    async fn listen(&self, client: &mut Client, number: usize, count: Option<u64>) -> bool {
        let Ok(mut listener) = self.listeners[number].try_lock() else {
            return false;
        };
        let (level, limit) = match count {
            None => (Level::Fresh, TIMEOUT),
            Some(_) => (Level::Local, Duration::from_millis(client.rng.below(800))),
        };
        let action = |texts| Action::SessionRead {
            session: format!("listener {number}"),
            key: self.user.id.clone(),
            level,
            texts,
        };
        client.invoke(action(None));
        let before = listener.texts.len();
        let request = client.target.events(client.node, &self.user.token);
        let followed = timeout(limit, listener.follow(request, count)).await;
        match followed.context("timed out").flatten() {
            Err(error) if level == Level::Fresh || listener.texts.len() == before => {
                client.end(Kind::Fail, action(None), Some(format!("{error:#}")));
                return false;
            }
            _ => client.end(Kind::Ok, action(Some(listener.texts.clone())), None),
        }
        true
    }
}

impl Listener {
    /// Reads `count` events. `None`: until the second ping, before which the node has sent everything. Cancel safe.
    async fn follow(&mut self, request: reqwest::RequestBuilder, count: Option<u64>) -> Result<()> {
        let request = request.header("last-event-id", &self.last_id);
        let mut response = request.send().await?.error_for_status()?;
        let mut buffer = String::new();
        let mut events = 0;
        let mut pings = 0;
        while let Some(chunk) = response.chunk().await? {
            // All texts of this workload are ASCII.
            buffer.push_str(str::from_utf8(&chunk)?);
            while let Some(end) = buffer.find("\n\n") {
                let event: String = buffer.drain(..end + 2).collect();
                let field = |name| event.lines().find_map(|line| line.strip_prefix(name));
                let data: Value = serde_json::from_str(field("data: ").context("no data")?)?;
                self.last_id = field("id: ").context("no id")?.to_owned();
                let text = data["message"]["text"].as_str();
                // No id of this run is too old, so the checker must reject a reset, as a text that nobody sent.
                let text = text.or(data["kind"].as_str().filter(|it| *it == "reset"));
                self.texts.extend(text.map(str::to_owned));
                events += 1;
                pings += u64::from(data["kind"] == "ping");
                if count.map_or(pings == 2, |count| events == count) {
                    return Ok(());
                }
            }
        }
        bail!("the stream ended")
    }
}
