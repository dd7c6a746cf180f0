//! The event stream: a client that resumes at any node receives each acknowledged message exactly once, and in order.
//!
//! Several users write to one recipient, whose listeners connect for a moment, often hang up in the middle of a
//! backlog, and resume elsewhere. The history records everything that a listener has received so far as one read of
//! the recipient's log, so [`checkers::ordered_log`] finds gaps, duplicates and reordering.
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use async_trait::async_trait;
use checkers::history::{Action, Kind, Level};
use futures_util::future::join_all;
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::target::{Request, Target};
use crate::workload::Workload;
use crate::workload::client::{Boxed, Client};
use crate::workload::stage::{Rotation, Stage, TRIES, User};

/// The number of messages after which the next recipient is used.
const MESSAGES_MAX: u64 = 200;
/// The longest connection during the run, in milliseconds.
const LISTEN_MS_MAX: u64 = 800;
/// The timeout of a connection that must reach a certain event.
const PATIENCE: Duration = Duration::from_secs(10);

struct Events {
    stage: Stage,
    attempts: AtomicUsize,
    inboxes: Rotation<Arc<Inbox>>,
}

struct Inbox {
    user: User,
    /// As many as there are nodes, so that the final reads use each once.
    listeners: Vec<Mutex<Listener>>,
}

#[derive(Clone, Default)]
struct Listener {
    last_id: Option<String>,
    texts: Vec<String>,
}

/// When a listener hangs up.
#[derive(Clone, Copy)]
enum Until {
    Events(u64),
    /// At the second ping, which follows only when the node has nothing else to send.
    Idle,
}

pub(super) fn make(stage: &Stage) -> Boxed<'_, Result<Arc<dyn Workload>>> {
    Box::pin(async move {
        let made: Arc<dyn Workload> = Arc::new(Events {
            stage: stage.clone(),
            attempts: AtomicUsize::new(1),
            inboxes: Rotation::new(inbox(stage, 0).await?, MESSAGES_MAX),
        });
        Ok(made)
    })
}

/// Registers a recipient, and gives its listeners a position before the first message.
async fn inbox(stage: &Stage, number: usize) -> Result<Arc<Inbox>> {
    let user = stage.user(&format!("events-{number}")).await?;
    let (target, mut first) = (&stage.target, Listener::default());
    let mut result = Ok(());
    for node in (0..target.node_count()).cycle().skip(number).take(TRIES) {
        let connected = first.follow(target, node, &user, Until::Events(1));
        result = timeout(PATIENCE, connected)
            .await
            .context("no event")
            .flatten();
        if result.is_ok() {
            break;
        }
    }
    result?;
    let listeners = (0..target.node_count()).map(|_| Mutex::new(first.clone()));
    let listeners = listeners.collect();
    Ok(Arc::new(Inbox { user, listeners }))
}

#[async_trait]
impl Workload for Events {
    async fn step(&self, client: &mut Client) {
        client.roam();
        if client.rng.below(4) == 0 {
            let inbox = self.inboxes.any(&mut client.rng);
            let listener = client.rng.index(inbox.listeners.len());
            let until = Until::Events(1 + client.rng.below(30));
            inbox.listen(client, listener, until).await;
            return;
        }
        let make = |_| inbox(&self.stage, self.attempts.fetch_add(1, Ordering::Relaxed));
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
    }

    async fn last_reads(&self, client: &mut Client) -> bool {
        let node = client.node;
        // Concurrently, because each read waits for a ping.
        let reads = self.inboxes.all().into_iter().map(|inbox| {
            let mut client = client.fork();
            client.node = node;
            async move { inbox.listen(&mut client, node, Until::Idle).await }
        });
        join_all(reads).await.into_iter().all(|is_read| is_read)
    }
}

impl Inbox {
    /// Connects one listener to the client's node, unless it is connected already. Returns whether that succeeded.
    async fn listen(&self, client: &mut Client, number: usize, until: Until) -> bool {
        let Ok(mut listener) = self.listeners[number].try_lock() else {
            return false;
        };
        let (level, limit) = match until {
            Until::Idle => (Level::Fresh, PATIENCE),
            Until::Events(_) => (
                Level::Local,
                Duration::from_millis(1 + client.rng.below(LISTEN_MS_MAX)),
            ),
        };
        let action = |texts| Action::SessionRead {
            session: format!("listener {number}"),
            key: self.user.id.clone(),
            level,
            texts,
        };
        client.invoke(action(None));
        let before = listener.texts.len();
        let followed = listener.follow(&client.target, client.node, &self.user, until);
        match timeout(limit, followed)
            .await
            .context("timed out")
            .flatten()
        {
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
    /// Reads the stream like a client that follows the manual. Cancel safe.
    async fn follow(
        &mut self,
        target: &Target,
        node: usize,
        user: &User,
        until: Until,
    ) -> Result<()> {
        let mut request = target.events(node).bearer_auth(&user.token);
        if let Some(id) = &self.last_id {
            request = request.header("last-event-id", id);
        }
        let mut response = request.send().await?.error_for_status()?;
        let (mut buffer, mut events, mut pings) = (String::new(), 0, 0);
        while let Some(chunk) = response.chunk().await? {
            // All texts of this workload are ASCII.
            buffer.push_str(str::from_utf8(&chunk)?);
            while let Some(end) = buffer.find("\n\n") {
                let event: String = buffer.drain(..end + 2).collect();
                let field = |name| event.lines().find_map(|line| line.strip_prefix(name));
                let data: Value =
                    serde_json::from_str(field("data:").context("an event has no data")?)?;
                self.last_id = Some(
                    field("id:")
                        .context("an event has no id")?
                        .trim()
                        .to_owned(),
                );
                let text = data["message"]["text"].as_str().unwrap_or_default();
                match data["kind"].as_str() {
                    Some("message") => self.texts.push(text.to_owned()),
                    // No position of this run is too old, so the checker rejects this text as never sent.
                    Some("reset") => self.texts.push("the event `reset`".to_owned()),
                    Some("ping") => pings += 1,
                    _ => {}
                }
                events += 1;
                match until {
                    Until::Events(count) if events == count => return Ok(()),
                    Until::Idle if pings == 2 => return Ok(()),
                    _ => {}
                }
            }
        }
        bail!("the stream ended")
    }
}
