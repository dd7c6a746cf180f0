//! Groups: every response must be the one that a [reference model](reference) predicts.
//!
//! One client makes all changes of a group, as any of its users, so their order is known. A change with an unknown
//! outcome may take effect at any later time. It is therefore the group's last, and reads may show either state.
pub(super) mod reference;

use checkers::visibility::requests::Request;
use http::StatusCode;
use serde_json::{Value, json};

use self::reference::{Change, Page, State, USERS};
use super::{Client, OUTCOME, header};
use crate::endpoints::CallResult;

const CHANGES_PER_STEP: usize = 3;
/// A group with so many messages gets no more changes. They fit into one page.
const MESSAGES_MAX: usize = 30;
/// The number of groups that the final reads cover.
const LAST_GROUPS: usize = 4;

#[derive(Clone)]
pub(crate) struct Group {
    id: String,
    state: State,
    /// The state if a change with an unknown outcome has taken effect.
    alternative: Option<State>,
}

/// The result of a request to `/v1`.
enum Outcome {
    Done(Value),
    /// The rules forbid it.
    Rejected(StatusCode),
    /// It was not done, for a reason that the model does not have, such as a fault, a limit or the feature level.
    NotDone,
    Unknown,
}

impl Client {
    /// Makes a few changes at `node`. Each is followed at once by a read at any node. Then reads a finished group.
    pub(super) async fn use_groups(&mut self, node: u64) {
        if self.group.is_none() {
            self.group = self.create_group(node).await;
        }
        for _ in 0..CHANGES_PER_STEP {
            let Some(mut group) = self.group.take() else {
                break;
            };
            self.change_group(node, &mut group).await;
            let other = self.rng.pick(&self.context.endpoints.nodes()).copied();
            let user = self.rng.index(USERS);
            self.read_group(other.unwrap_or(node), &group, user).await;
            if group.is_finished() {
                self.context.groups.lock().push(group);
            } else {
                self.group = Some(group);
            }
        }
        let finished = self.rng.pick(&self.context.groups.lock()).cloned();
        if let Some(group) = finished {
            let user = self.rng.index(USERS);
            self.read_group(node, &group, user).await;
        }
    }

    /// Reads the newest finished groups as every user.
    pub(super) async fn read_groups(&self, node: u64) {
        let groups = self.context.groups.lock().clone();
        for group in groups.iter().rev().take(LAST_GROUPS) {
            for user in 0..USERS {
                self.read_group(node, group, user).await;
            }
        }
    }

    /// Returns `None` if it fails, as it does during an upgrade.
    async fn create_group(&mut self, node: u64) -> Option<Group> {
        let owner = self.rng.index(USERS);
        let count = 2 + self.rng.index(USERS - 1);
        let members = Vec::from_iter((owner..owner + count).map(|it| it % USERS));
        let ids = self.friend_ids();
        let others = Vec::from_iter(members[1..].iter().map(|it| &ids[*it]));
        let body = json!({"name": self.text(), "member_ids": others});
        let request = self.request_as(owner, "POST", "/v1/groups".to_owned(), Some(body));
        let outcome = Outcome::of(self.send(node, &request).await);
        self.evaluate_outcome(&request, &outcome, true);
        let Outcome::Done(created) = outcome else {
            return None;
        };
        Some(Group {
            id: created["id"]
                .as_str()
                .expect("a group has an id")
                .to_owned(),
            state: State::new(members),
            alternative: None,
        })
    }

    async fn change_group(&mut self, node: u64, group: &mut Group) {
        let member = self.rng.pick(&group.state.members).copied();
        let member = member.filter(|_| self.rng.below(4) > 0);
        let actor = member.unwrap_or_else(|| self.rng.index(USERS));
        let text = self.text();
        let change = group.state.choose(actor, text, &mut self.rng);
        let is_allowed = group.state.allows(actor, &change);
        let request = self.request_for(group, actor, &change);
        let outcome = Outcome::of(self.send(node, &request).await);
        self.evaluate_outcome(&request, &outcome, is_allowed);
        match outcome {
            Outcome::Done(body) => {
                self.context.watch.count(|it| it.group_changes += 1);
                let id = body["id"].as_str().map(str::to_owned);
                group.state.apply(actor, change, id);
            }
            Outcome::Unknown if is_allowed => {
                let mut alternative = group.state.clone();
                alternative.apply(actor, change, None);
                group.alternative = Some(alternative);
            }
            // A forbidden change could take effect later, once it is allowed.
            Outcome::Unknown => group.alternative = Some(group.state.clone()),
            Outcome::Rejected(_) | Outcome::NotDone => {}
        }
    }

    async fn read_group(&self, node: u64, group: &Group, user: usize) {
        let path = format!("/v1/conversations/{}/messages?limit=100", group.id);
        let request = self.request_as(user, "GET", path, None);
        let read = match Outcome::of(self.send(node, &request).await) {
            Outcome::Done(body) => Some(Page::of(&body)),
            Outcome::Rejected(StatusCode::NOT_FOUND) => None,
            other => return self.evaluate_outcome(&request, &other, true),
        };
        self.context.watch.count(|it| it.group_reads += 1);
        let ids = self.friend_ids();
        let states = std::iter::once(&group.state).chain(&group.alternative);
        let possible = Vec::from_iter(states.map(|it| it.page(user, &ids)));
        let evaluated = match possible.contains(&read) {
            true => Ok(()),
            false => Err(format!(
                "user {} read {read:?} from group {} at node {node}, but expected one of {possible:?}",
                ids[user], group.id
            )),
        };
        self.evaluate("a user reads exactly their part of a group", evaluated);
    }

    fn evaluate_outcome(&self, request: &Request, outcome: &Outcome, is_allowed: bool) {
        let evaluated = match outcome {
            Outcome::Done(_) if !is_allowed => Err(format!("{request:?} was accepted")),
            Outcome::Rejected(status) if is_allowed => Err(format!("{request:?} got {status}")),
            _ => Ok(()),
        };
        self.evaluate("a group accepts exactly the allowed requests", evaluated);
    }

    fn request_for(&self, group: &Group, actor: usize, change: &Change) -> Request {
        let chat = format!("/v1/conversations/{}", group.id);
        let member = |user: usize| {
            let user = self.stage.friends[user].id;
            format!("/v1/groups/{}/members/{user}", group.id)
        };
        let id_of = |message: usize| {
            let id = group.state.messages[message].id.as_ref();
            id.expect("only acknowledged messages are chosen")
        };
        let method = |is_on| if is_on { "PUT" } else { "DELETE" };
        let request = |method, path, body| self.request_as(actor, method, path, body);
        match change {
            Change::Send { text, reply_to } => {
                let mut body = json!({"text": text});
                if let Some(message) = reply_to {
                    body["reply_to"] = json!(id_of(*message));
                }
                request("POST", format!("{chat}/messages"), Some(body))
            }
            Change::React { message, emoji } => {
                let path = format!("{chat}/messages/{}/reaction", id_of(*message));
                let body = emoji.map(|it| json!({"emoji": it}));
                request(method(emoji.is_some()), path, body)
            }
            Change::Mute(is_on) => request(method(*is_on), format!("{chat}/mute"), None),
            Change::Clear => request("DELETE", chat, None),
            Change::Add(user) => request("PUT", member(*user), None),
            Change::Remove(user) => request("DELETE", member(*user), None),
        }
    }

    fn request_as(
        &self,
        user: usize,
        method: &'static str,
        path: String,
        body: Option<Value>,
    ) -> Request {
        Request {
            method,
            path,
            token: Some(self.stage.friends[user].token.clone()),
            body: body.map(|it| it.to_string()).unwrap_or_default(),
        }
    }

    fn friend_ids(&self) -> Vec<String> {
        let friends = self.stage.friends.iter();
        friends.map(|it| it.id.to_string()).collect()
    }
}

impl Group {
    fn is_finished(&self) -> bool {
        self.alternative.is_some()
            || self.state.members.is_empty()
            || self.state.messages.len() >= MESSAGES_MAX
    }
}

impl Outcome {
    fn of(heard: CallResult) -> Self {
        let response = match heard {
            CallResult::HttpResponse(response) => response,
            CallResult::Rejected => return Self::NotDone,
            CallResult::Nothing => return Self::Unknown,
        };
        let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        match response.status.as_u16() {
            200..300 => Self::Done(body),
            // All clients share the users, so a long run reaches this limit.
            409 if body["name"] == "too_many_groups" => Self::NotDone,
            // 408 and 423 request a retry.
            status @ 400..429 if ![408, 423].contains(&status) => Self::Rejected(response.status),
            _ if header(&response.headers, OUTCOME) == Some("not_applied") => Self::NotDone,
            _ => Self::Unknown,
        }
    }
}
