//! Groups, whose members all send and read. To the checker, a group is a conversation with more senders.
use std::collections::BTreeMap;

use anyhow::{Context, Result, bail};
use checkers::history::{Action, Event, Kind};
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::{BY, MESSAGES_MAX};
use crate::target::{ApiResponse, Body};
use crate::workload::client::{Client, items, text};
use crate::workload::stage::{Rotation, TRIES, User, WorkloadContext};

const MEMBERS: usize = 3;
/// A user is in at most 100 groups, and a creation with an unknown outcome may add an unused one.
const GROUPS_PER_USER: u64 = 25;
/// The beginning of a group's key in the history.
const KEY_PREFIX: &str = "group ";

pub(super) struct Groups {
    stage: WorkloadContext,
    rotation: Rotation<Group>,
    /// By client and group: the last message that it has read, as any member.
    cursors: Mutex<BTreeMap<(usize, String), Cursor>>,
}

#[derive(Clone)]
struct Group {
    id: String,
    /// The owner is first. They are not from the pool, whose follows other workloads check.
    members: Vec<User>,
}

#[derive(Clone)]
struct Cursor {
    id: String,
    text: String,
}

/// Returns the number of acknowledged messages to groups; `None` if the history has no groups.
pub(crate) fn acknowledged(history: &[Event]) -> Option<u64> {
    let mut count = None;
    for event in history {
        let (Action::Append { key, .. } | Action::ReadLog { key, .. }) = &event.action else {
            continue;
        };
        if key.starts_with(KEY_PREFIX) {
            let is_message = matches!(event.action, Action::Append { .. });
            *count.get_or_insert(0) += u64::from(is_message && event.kind == Kind::Ok);
        }
    }
    count
}

impl Groups {
    /// Creates the first group.
    pub(super) async fn new(stage: &WorkloadContext) -> Result<Self> {
        Ok(Self {
            stage: stage.clone(),
            rotation: Rotation::new(create(stage, 0, None).await?, MESSAGES_MAX),
            cursors: Mutex::default(),
        })
    }

    /// Does one operation.
    pub(super) async fn step(&self, client: &mut Client) {
        let rotation = &self.rotation;
        let member = client.rng.index(MEMBERS);
        let choice = client.rng.below(10);
        if choice < 5 {
            let make = |number| create(&self.stage, number, Some(rotation.now()));
            let group = rotation.take(make).await;
            return self.send(client, &group, member).await;
        }
        let group = rotation.any(&mut client.rng);
        let key = (client.number, group.id.clone());
        let cursor = self.cursors.lock().get(&key).cloned();
        let cursor = cursor.filter(|_| choice < 8);
        self.read(client, &group, member, cursor).await;
    }

    /// Reads every group as every member. Returns whether the node responded.
    pub(super) async fn last_reads(&self, client: &mut Client) -> bool {
        for group in self.rotation.all() {
            for member in 0..MEMBERS {
                if !self.read(client, &group, member, None).await {
                    return false;
                }
            }
        }
        true
    }

    async fn send(&self, client: &mut Client, group: &Group, member: usize) {
        let sender = &group.members[member];
        let text = format!("{}{BY}{}", client.unique(&self.stage.run), sender.id);
        let request = client.target.request(client.node, "POST", &group.path());
        let request = request
            .bearer_auth(&sender.token)
            .json(&json!({"text": text}));
        let action = Action::Append {
            key: group.key(),
            sender: sender.id.clone(),
            text,
        };
        client.invoke(action.clone());
        let response = client.target.v1(client.node, request).await;
        client.wrote(response.map_or_else(|it| it, ApiResponse::from), action);
    }

    /// Reads all messages, or those after `cursor`. All pages together are one operation.
    async fn read(
        &self,
        client: &mut Client,
        group: &Group,
        member: usize,
        cursor: Option<Cursor>,
    ) -> bool {
        let action = |messages: Option<&Value>| Action::ReadLog {
            key: group.key(),
            after: cursor.as_ref().map(|it| it.text.clone()),
            from: None,
            texts: messages.map(|it| texts(items(it))),
        };
        client.invoke(action(None));
        let after = cursor.as_ref().map(|it| it.id.as_str());
        let response = group.messages(client, member, after).await;
        let Some(body) = client.has_read(response, action) else {
            return false;
        };
        if let Some(last) = items(&body.json).last() {
            let cursor = Cursor {
                id: text(&last["id"]),
                text: text(&last["text"]),
            };
            let key = (client.number, group.id.clone());
            self.cursors.lock().insert(key, cursor);
        }
        true
    }
}

impl Group {
    fn key(&self) -> String {
        format!("{KEY_PREFIX}{}", self.id)
    }

    fn path(&self) -> String {
        format!("/v1/conversations/{}/messages", self.id)
    }

    /// Returns the messages of all pages as an array, oldest first, without the one about the group's creation.
    async fn messages(&self, client: &Client, member: usize, after: Option<&str>) -> ApiResponse {
        let mut messages = Vec::new();
        let mut start = after.map(|id| ("after", id.to_owned()));
        loop {
            let request = client.target.request(client.node, "GET", &self.path());
            let request = request
                .bearer_auth(&self.members[member].token)
                .query(&[("limit", "100")])
                .query(start.as_slice());
            let response = client.target.v1(client.node, request).await;
            let page = match response.map_or_else(|it| it, ApiResponse::from) {
                ApiResponse::Done(body) => body.json,
                failure => return failure,
            };
            messages.extend_from_slice(items(&page["items"]));
            let Some(next) = page["next_cursor"].as_str() else {
                break;
            };
            start = Some(("cursor", next.to_owned()));
        }
        messages.retain(|it| it["kind"] != "created");
        if after.is_none() {
            messages.reverse();
        }
        ApiResponse::Done(Body {
            json: messages.into(),
            position: None,
        })
    }
}

/// Creates the group with this number. `last` is the one before.
async fn create(stage: &WorkloadContext, number: u64, last: Option<Group>) -> Result<Group> {
    let members = match last {
        Some(last) if !number.is_multiple_of(GROUPS_PER_USER) => last.members,
        _ => friends(stage, number / GROUPS_PER_USER).await?,
    };
    let ids = Vec::from_iter(members[1..].iter().map(|it| &it.id));
    let new = json!({"name": format!("j{}-{number}", stage.run), "member_ids": ids});
    let created = persist(stage, members.first(), "POST", "/v1/groups", Some(&new)).await?;
    let id = created["id"].as_str().context("the group has no id")?;
    Ok(Group {
        id: id.to_owned(),
        members,
    })
}

/// Registers users, of whom the first is a friend of all others.
async fn friends(stage: &WorkloadContext, number: u64) -> Result<Vec<User>> {
    let mut users = Vec::new();
    for member in 0..MEMBERS {
        users.push(stage.user(&format!("group-{number}-{member}")).await?);
    }
    let owner = &users[0];
    for member in &users[1..] {
        for (follower, followed) in [(owner, member), (member, owner)] {
            let path = format!("/v1/users/{}/follow", followed.id);
            persist(stage, Some(follower), "PUT", &path, None).await?;
        }
    }
    Ok(users)
}

/// Tries a request at one node after the other, and does not record it. Returns its body, or null if it has none.
async fn persist(
    stage: &WorkloadContext,
    user: Option<&User>,
    method: &str,
    path: &str,
    body: Option<&Value>,
) -> Result<Value> {
    let mut reported = String::new();
    for node in (0..stage.target.node_count()).cycle().take(TRIES) {
        let mut request = stage.target.request(node, method, path);
        if let Some(user) = user {
            request = request.bearer_auth(&user.token);
        }
        if let Some(body) = body {
            request = request.json(body);
        }
        match stage.target.v1(node, request).await {
            Ok(response) => return Ok(serde_json::from_slice(&response.body).unwrap_or_default()),
            Err(failure) => reported = format!("{failure:?}"),
        }
    }
    bail!("{method} {path}: {reported}")
}

/// Returns the texts in their order. A text with a wrong sender or id is changed, so that the checker does not know it.
fn texts(messages: &[Value]) -> Vec<String> {
    let mut last_id = None;
    let texts = messages.iter().map(|message| {
        let content = text(&message["text"]);
        let id = text(&message["id"]).parse::<u64>().ok();
        let is_after = std::mem::replace(&mut last_id, id) < id;
        let from = text(&message["sender_id"]);
        if is_after && content.ends_with(&format!("{BY}{from}")) {
            return content;
        }
        format!(
            "{content}, returned as message {} from {from}",
            message["id"]
        )
    });
    texts.collect()
}

#[cfg(test)]
mod tests {
    use checkers::history::{Builder, calls};
    use checkers::verdict::Verdict;

    use super::*;
    use crate::workload::chat::check;

    const KEY: &str = "group 9";
    /// Two members send these concurrently, and both are acknowledged.
    const A: &str = "a by 1";
    const B: &str = "b by 2";
    /// The third member sends this afterwards. Its outcome is unknown.
    const C: &str = "c by 3";

    fn append(text: &str) -> Action {
        Action::Append {
            key: KEY.into(),
            sender: text.rsplit_once(BY).unwrap().1.into(),
            text: text.into(),
        }
    }

    /// Returns the history in which each member then reads one of `reads`.
    fn history(reads: [&[&str]; MEMBERS]) -> Vec<Event> {
        let mut history = Builder::default()
            .event(1, Kind::Invoke, append(A))
            .event(2, Kind::Invoke, append(B))
            .event(1, Kind::Ok, append(A))
            .event(2, Kind::Ok, append(B))
            .event(3, Kind::Invoke, append(C))
            .event(3, Kind::Info, append(C));
        for (process, read) in (4..).zip(reads) {
            let action = Action::ReadLog {
                key: KEY.into(),
                after: None,
                from: None,
                texts: Some(read.iter().map(|it| (*it).to_owned()).collect()),
            };
            history = history.ok(process, action);
        }
        history.build()
    }

    fn evaluate(reads: [&[&str]; MEMBERS]) -> Verdict {
        check(&calls(&history(reads)).unwrap())
    }

    #[track_caller]
    fn assert_violation(reads: [&[&str]; MEMBERS], expected: &str) {
        let verdict = evaluate(reads);
        let is_found =
            matches!(&verdict, Verdict::Invalid { reason, .. } if reason.contains(expected));
        assert!(is_found, "{verdict:?}");
    }

    #[test]
    fn any_common_order_passes_with_or_without_an_unknown_message() {
        assert_eq!(evaluate([&[A, B]; MEMBERS]), Verdict::Valid);
        assert_eq!(evaluate([&[B, A], &[B, A, C], &[B, A, C]]), Verdict::Valid);
    }

    #[test]
    fn members_with_different_orders_are_found() {
        assert_violation([&[A, B], &[A, B], &[B, A]], "to one reader");
    }

    #[test]
    fn a_message_that_one_member_or_all_lack_is_found() {
        assert_violation([&[A, B], &[A], &[A, B]], "is missing");
        assert_violation([&[A, C]; MEMBERS], "is missing");
    }

    #[test]
    fn a_repeated_message_is_found_whatever_its_outcome() {
        assert_violation([&[A, B, B]; MEMBERS], "appears twice");
        assert_violation([&[A, B, C, C]; MEMBERS], "appears twice");
    }

    #[test]
    fn a_message_with_another_sender_or_an_older_id_is_not_the_one_that_was_sent() {
        let message = |id: &str, from: &str| json!({"id": id, "sender_id": from, "text": A});
        assert_eq!(texts(&[message("9", "1"), message("10", "1")]), [A, A]);
        assert_ne!(texts(&[message("9", "2")]), [A]);
        assert_ne!(texts(&[message("10", "1"), message("9", "1")]), [A, A]);
    }

    #[test]
    fn only_acknowledged_messages_count() {
        let events = history([&[A, B, C]; MEMBERS]);
        assert_eq!(acknowledged(&events), Some(2));
        assert_eq!(acknowledged(&events[4..]), Some(0));
        assert_eq!(acknowledged(&[]), None);
    }
}
