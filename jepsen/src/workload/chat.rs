//! Chat: both users see the same total order, and no message is lost, duplicated or reordered. Clients read
//! everything, or poll with a cursor like the app. For a long conversation they read the first and the
//! latest messages. The same holds for all members of a [group].
pub(super) mod group;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use checkers::history::{Action, Call, Kind};
use checkers::ordered_log;
use checkers::verdict::Verdict;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::Instant;

use crate::target::{ApiResponse, Request};
use crate::workload::Workload;
use crate::workload::chat::group::Groups;
use crate::workload::client::{Boxed, Client, items};
use crate::workload::stage::{Rotation, User, WorkloadContext};

/// After this many messages comes the next conversation. It takes more if its user cannot register.
const MESSAGES_MAX: u64 = 200;

/// One operation in so many is in a group.
const GROUP_ONE_IN: u64 = 3;

/// The maximum number of messages in one response (`chat_messages_max` of the API).
pub(super) const SHOWN_MAX: usize = 1_000;

/// A time before all messages.
const START: &str = "1";

/// How long one poll in three waits for a message. It is below the client's time limit.
const LONG_POLL_MS: u64 = 1_500;
/// The same for the last polls. The message must arrive within `LATE` after it was acknowledged.
const LAST_POLL_MS: u64 = 2_500;
const LATE: Duration = Duration::from_millis(1_500);
/// A busy machine may delay a message, so only this many late polls count as a violation.
const LATE_POLLS: u32 = 3;
/// If sending is slow, a poll may end empty less than `LATE` after it. That proves nothing, so the poll is repeated.
const LAST_POLLS_MAX: u32 = 8;
/// After this time the node certainly waits. It gives no sign when it begins to.
const WAITS_AFTER: Duration = Duration::from_millis(500);
/// In each text, before the id of its sender.
const BY: &str = " by ";

#[derive(Clone)]
struct Conversation {
    key: String,
    sides: [User; 2],
}

/// The last message that a client has seen on one side.
#[derive(Clone)]
struct Cursor {
    text: String,
    time: i64,
}

struct Chat {
    stage: WorkloadContext,
    conversations: Rotation<Conversation>,
    /// By client, conversation and side.
    cursors: Mutex<BTreeMap<(usize, String, usize), Cursor>>,
    groups: Groups,
}

pub(super) fn make(stage: &WorkloadContext) -> Boxed<'_, Result<Arc<dyn Workload>>> {
    Box::pin(async move {
        let chat = Chat {
            stage: stage.clone(),
            conversations: Rotation::new(conversation(stage, 0, None).await?, MESSAGES_MAX),
            cursors: Mutex::default(),
            groups: Groups::new(stage).await?,
        };
        let made: Arc<dyn Workload> = Arc::new(chat);
        Ok(made)
    })
}

pub(super) fn check(calls: &[Call]) -> Verdict {
    ordered_log::check_limited(calls, SHOWN_MAX)
}

/// Each new user talks to every user of the pool. `last` is the conversation before.
async fn conversation(
    stage: &WorkloadContext,
    n: u64,
    last: Option<Conversation>,
) -> Result<Conversation> {
    let per_user = stage.pool.len() as u64;
    let other = usize::try_from(n % per_user)?;
    let user = match last {
        // On a busy machine, a registration or login may fail for minutes.
        Some(Conversation {
            sides: [user, _], ..
        }) if other > 0 => user,
        _ => stage.user(&format!("chat-{}", n / per_user)).await?,
    };
    let sides = [user, stage.pool[other].clone()];
    let key = format!("{} and {}", sides[0].id, sides[1].id);
    Ok(Conversation { key, sides })
}

impl Workload for Chat {
    fn step<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            client.roam();
            if client.rng.below(GROUP_ONE_IN) == 0 {
                return self.groups.step(client).await;
            }
            let side = client.rng.index(2);
            match client.rng.below(10) {
                0..5 => self.send(client, side).await,
                5..8 => {
                    let conversation = self.conversations.any(&mut client.rng);
                    self.poll(client, &conversation, side).await;
                }
                _ => {
                    let conversation = self.conversations.any(&mut client.rng);
                    self.read(client, &conversation, side).await;
                }
            }
        })
    }

    fn last_reads<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            for conversation in self.conversations.all() {
                for side in 0..2 {
                    if !self.read(client, &conversation, side).await {
                        return false;
                    }
                }
            }
            self.groups.last_reads(client).await && self.last_poll(client).await
        })
    }
}

impl Chat {
    async fn send(&self, client: &mut Client, side: usize) {
        let make = |n| conversation(&self.stage, n, Some(self.conversations.now()));
        let conversation = self.conversations.take(make).await;
        let unique = client.unique(&self.stage.run);
        self.send_in(client, &conversation, side, &unique).await;
    }

    /// Returns whether the message was acknowledged. No other text of this history may begin with
    /// `unique`.
    async fn send_in(
        &self,
        client: &mut Client,
        conversation: &Conversation,
        side: usize,
        unique: &str,
    ) -> bool {
        let sender = &conversation.sides[side].id;
        let text = format!("{unique}{BY}{sender}");
        let request = chat_request("/douyin/message/action/", conversation, side)
            .with("action_type", "1")
            .with("content", &text);
        let action = Action::Append {
            key: conversation.key.clone(),
            sender: conversation.sides[side].id.clone(),
            text,
        };
        client.write(&request, action).await.is_some()
    }

    async fn read(&self, client: &mut Client, conversation: &Conversation, side: usize) -> bool {
        let request = chat_request("/douyin/message/chat/", conversation, side);
        let read = client.read(&request, |body| Action::ReadLog {
            key: conversation.key.clone(),
            after: None,
            from: None,
            texts: body.map(texts),
        });
        let Some(body) = read.await else {
            return false;
        };
        self.remember(client, conversation, side, &body.json);
        let is_full = items(&body.json["message_list"]).len() >= SHOWN_MAX;
        !is_full || self.read_first(client, conversation, side).await
    }

    /// Requests the first messages of the other side, which a full response omits.
    async fn read_first(
        &self,
        client: &mut Client,
        conversation: &Conversation,
        side: usize,
    ) -> bool {
        let request =
            chat_request("/douyin/message/chat/", conversation, side).with("pre_msg_time", START);
        let read = client.read(&request, |body| Action::ReadLog {
            key: conversation.key.clone(),
            after: None,
            from: Some(conversation.sides[1 - side].id.clone()),
            texts: body.map(texts),
        });
        read.await.is_some()
    }

    /// Requests the other side's messages after the last one that this client has.
    async fn poll(&self, client: &mut Client, conversation: &Conversation, side: usize) {
        let Some(cursor) = self.cursor(client, conversation, side) else {
            self.read(client, conversation, side).await;
            return;
        };
        let request = chat_request("/douyin/message/chat/", conversation, side)
            .with("pre_msg_time", cursor.time.to_string());
        let request = match client.rng.below(3) {
            0 => request.with("wait_ms", LONG_POLL_MS.to_string()),
            _ => request,
        };
        let read = client.read(&request, |body| Action::ReadLog {
            key: conversation.key.clone(),
            after: Some(cursor.text.clone()),
            from: Some(conversation.sides[1 - side].id.clone()),
            texts: body.map(texts),
        });
        if let Some(body) = read.await {
            self.remember(client, conversation, side, &body.json);
        }
    }

    /// A client that waits at this node must get a message that is sent meanwhile. Returns whether
    /// the node responded.
    async fn last_poll(&self, client: &mut Client) -> bool {
        let newest = self.conversations.all().pop().expect("never empty");
        let mut late_polls = 0;
        for _ in 0..LAST_POLLS_MAX {
            if !self.read(client, &newest, 0).await {
                return false;
            }
            let Some(cursor) = self.cursor(client, &newest, 0) else {
                // The conversation is empty.
                return true;
            };
            let action = |texts| Action::ReadLog {
                key: newest.key.clone(),
                after: Some(cursor.text.clone()),
                from: Some(newest.sides[1].id.clone()),
                texts,
            };
            client.invoke(action(None));
            let (sent, heard, response) = self.send_to_waiting(client, &newest, cursor.time).await;
            let late = sent.map_or(Duration::ZERO, |sent| heard.saturating_duration_since(sent));
            let is_late = late > LATE;
            late_polls += u32::from(is_late);
            match response {
                ApiResponse::Done(_) if is_late && late_polls < LATE_POLLS => {
                    client.end(Kind::Fail, action(None), Some("told late".to_owned()));
                }
                ApiResponse::Done(body) => {
                    let reported = if is_late {
                        vec![format!(
                            "delivered to a waiting client {late:?} after it was sent"
                        )]
                    } else {
                        texts(&body.json)
                    };
                    let has_heard = !reported.is_empty();
                    client.end(Kind::Ok, action(Some(reported)), None);
                    if has_heard || sent.is_none() {
                        return sent.is_some();
                    }
                }
                other => {
                    client.end(Kind::Fail, action(None), Some(format!("{other:?}")));
                    return false;
                }
            }
        }
        true
    }

    /// One client waits for messages after `time`, while another one sends one. Returns when that
    /// was acknowledged (if it was), when the first client got its response, and the response.
    async fn send_to_waiting(
        &self,
        client: &mut Client,
        conversation: &Conversation,
        time: i64,
    ) -> (Option<Instant>, Instant, ApiResponse) {
        let mut sender = client.fork();
        let number = client.next_number();
        let unique = format!("last-{}-{number}", client.target.name(client.node));
        let sending = async {
            tokio::time::sleep(WAITS_AFTER).await;
            let sent = self.send_in(&mut sender, conversation, 1, &unique).await;
            sent.then(Instant::now)
        };
        let request = chat_request("/douyin/message/chat/", conversation, 0)
            .with("pre_msg_time", time.to_string())
            .with("wait_ms", LAST_POLL_MS.to_string());
        let waiting = async {
            let response = client.target.get(client.node, &request).await;
            (Instant::now(), response)
        };
        let (sent, (heard, response)) = tokio::join!(sending, waiting);
        (sent, heard, response)
    }

    fn cursor(&self, client: &Client, conversation: &Conversation, side: usize) -> Option<Cursor> {
        let cursors = self.cursors.lock();
        let key = (client.number, conversation.key.clone(), side);
        cursors.get(&key).cloned()
    }

    fn remember(&self, client: &Client, conversation: &Conversation, side: usize, body: &Value) {
        let Some(last) = items(&body["message_list"]).last() else {
            return;
        };
        let cursor = Cursor {
            text: last["content"].as_str().unwrap_or_default().to_owned(),
            time: last["create_time"].as_i64().unwrap_or_default(),
        };
        let mut cursors = self.cursors.lock();
        cursors.insert((client.number, conversation.key.clone(), side), cursor);
    }
}

fn chat_request(path: &'static str, conversation: &Conversation, side: usize) -> Request {
    Request::new(path)
        .with("token", &conversation.sides[side].token)
        .with("to_user_id", &conversation.sides[1 - side].id)
}

/// Returns the texts in their order. A text with a wrong sender or id is changed, so that the
/// checker does not know it.
fn texts(body: &Value) -> Vec<String> {
    let mut last_id = i64::MIN;
    let messages = items(&body["message_list"]).iter();
    let texts = messages.map(|message| {
        let text = message["content"].as_str().unwrap_or_default();
        let id = message["id"].as_i64().unwrap_or(i64::MIN);
        let is_after = std::mem::replace(&mut last_id, id) < id;
        let from = &message["from_user_id"];
        let to = &message["to_user_id"];
        let sender = text.rsplit_once(BY).map(|(_, sender)| sender);
        if is_after && sender == Some(&from.to_string()) && from != to {
            return text.to_owned();
        }
        format!("{text}, returned as message {id} from {from} to {to}")
    });
    texts.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_message_with_another_sender_or_an_older_id_is_not_the_one_that_was_sent() {
        let reported = |id: i64, from: i64| json!({"id": id, "from_user_id": from, "to_user_id": 9, "content": "a by 7"});
        let is_right = |messages: &[Value]| {
            texts(&json!({ "message_list": messages }))
                .iter()
                .all(|text| text == "a by 7")
        };
        assert!(is_right(&[reported(1, 7), reported(2, 7)]));
        assert!(!is_right(&[reported(1, 8)]));
        assert!(!is_right(&[reported(2, 7), reported(1, 7)]));
    }
}
