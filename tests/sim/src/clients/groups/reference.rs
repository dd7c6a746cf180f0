//! The reference model of one group: the changes that it allows, and what each user then reads.
use harness::rng::Rng;
use serde_json::{Value, json};

/// The number of users who may be in a group. Here, a user is an index below it.
pub(crate) const USERS: usize = 3;
const EMOJIS: [Option<&str>; 3] = [Some("👍"), Some("😂"), None];

#[derive(Clone, Debug)]
pub(super) struct State {
    /// In the order in which they joined. The first is the owner.
    pub(super) members: Vec<usize>,
    pub(super) messages: Vec<Message>,
    /// By user: the index of the first message that the user may read.
    first: [usize; USERS],
    is_muted: [bool; USERS],
}

#[derive(Clone, Debug, Default)]
pub(super) struct Message {
    /// Known for an ordinary message that was acknowledged.
    pub(super) id: Option<String>,
    sender: usize,
    kind: Option<&'static str>,
    text: String,
    reply_to: Option<usize>,
    /// Oldest first.
    reactions: Vec<(usize, &'static str)>,
}

/// What a user requests. A message is named by its index.
#[derive(Clone, Debug)]
pub(super) enum Change {
    Send {
        text: String,
        reply_to: Option<usize>,
    },
    React {
        message: usize,
        emoji: Option<&'static str>,
    },
    Mute(bool),
    Clear,
    Add(usize),
    /// Users who remove themselves leave.
    Remove(usize),
}

/// One page of messages, reduced to what the model predicts.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Page {
    is_muted: Value,
    /// Newest first.
    lines: Vec<Line>,
}

#[derive(Debug, PartialEq, Eq)]
struct Line {
    sender: Value,
    kind: Value,
    text: Value,
    is_reply: bool,
    quoted: Value,
    reactions: Vec<Value>,
}

impl State {
    /// Returns a new group. Its owner is the first of `members`.
    pub(super) fn new(members: Vec<usize>) -> Self {
        let mut state = Self {
            members,
            messages: Vec::new(),
            first: [0; USERS],
            is_muted: [false; USERS],
        };
        state.announce(state.members[0], "created");
        state
    }

    /// Returns a random change by `actor`, which may be forbidden. A new message gets `text`.
    pub(super) fn choose(&self, actor: usize, text: String, rng: &mut Rng) -> Change {
        let known = (0..self.messages.len()).filter(|it| self.messages[*it].id.is_some());
        let target = rng.pick(&Vec::from_iter(known)).copied();
        let emoji = EMOJIS[rng.index(EMOJIS.len())];
        match (rng.below(16), target) {
            (0..3, Some(message)) => Change::React { message, emoji },
            (0..6, _) => Change::Send {
                text,
                reply_to: None,
            },
            (6..9, reply_to) => Change::Send { text, reply_to },
            (9, _) => Change::Mute(!self.is_muted[actor]),
            (10, _) => Change::Clear,
            (11..14, _) => Change::Add(rng.index(USERS)),
            (14, _) => Change::Remove(rng.index(USERS)),
            _ => Change::Remove(actor),
        }
    }

    pub(super) fn allows(&self, actor: usize, change: &Change) -> bool {
        let is_member = self.members.contains(&actor);
        let is_owner = self.members.first() == Some(&actor);
        let sees = |message: usize| is_member && message >= self.first[actor];
        match *change {
            Change::Send { reply_to, .. } => reply_to.map_or(is_member, sees),
            Change::React { message, emoji } => {
                let reactions = &self.messages[message].reactions;
                sees(message) || (emoji.is_none() && reactions.iter().any(|it| it.0 == actor))
            }
            Change::Mute(_) | Change::Clear => is_member,
            Change::Add(_) => is_owner,
            Change::Remove(user) => is_owner || (is_member && user == actor),
        }
    }

    /// Applies a change that is allowed. A new ordinary message gets `id`.
    pub(super) fn apply(&mut self, actor: usize, change: Change, id: Option<String>) {
        match change {
            Change::Send { text, reply_to } => self.messages.push(Message {
                id,
                sender: actor,
                text,
                reply_to,
                ..Message::default()
            }),
            Change::React { message, emoji } => {
                let reactions = &mut self.messages[message].reactions;
                let new = emoji.map(|emoji| (actor, emoji));
                if new.is_none_or(|it| !reactions.contains(&it)) {
                    reactions.retain(|it| it.0 != actor);
                    reactions.extend(new);
                }
            }
            Change::Mute(is_on) => self.is_muted[actor] = is_on,
            Change::Clear => self.first[actor] = self.messages.len(),
            Change::Add(user) if !self.members.contains(&user) => {
                self.members.push(user);
                self.first[user] = self.messages.len();
                self.announce(user, "joined");
            }
            Change::Remove(user) if self.members.contains(&user) => {
                self.members.retain(|it| *it != user);
                self.announce(user, if user == actor { "left" } else { "removed" });
            }
            Change::Add(_) | Change::Remove(_) => {}
        }
    }

    /// Returns what `user` reads; `None` if the group looks missing. `ids` are those of all users.
    pub(super) fn page(&self, user: usize, ids: &[String]) -> Option<Page> {
        let first = self.first[user];
        let lines = self.messages[first..].iter().rev().map(|message| {
            let quoted = message.reply_to.filter(|it| *it >= first);
            let reactions = message.reactions.iter();
            let reactions = reactions.map(|it| json!({"user_id": ids[it.0], "emoji": it.1}));
            Line {
                sender: json!(ids[message.sender]),
                kind: json!(message.kind),
                text: json!(message.text),
                is_reply: message.reply_to.is_some(),
                quoted: json!(quoted.map(|it| &self.messages[it].text)),
                reactions: reactions.collect(),
            }
        });
        self.members.contains(&user).then(|| Page {
            is_muted: self.is_muted[user].into(),
            lines: lines.collect(),
        })
    }

    fn announce(&mut self, sender: usize, kind: &'static str) {
        self.messages.push(Message {
            sender,
            kind: Some(kind),
            ..Message::default()
        });
    }
}

impl Page {
    /// Reduces the body of a response.
    pub(super) fn of(body: &Value) -> Self {
        let items = body["items"].as_array().into_iter().flatten();
        let lines = items.map(|item| Line {
            sender: item["sender_id"].clone(),
            kind: item["kind"].clone(),
            text: item["text"].clone(),
            is_reply: item["reply_to"].is_string(),
            quoted: item["quoted"]["text"].clone(),
            reactions: item["reactions"].as_array().cloned().unwrap_or_default(),
        });
        Self {
            is_muted: body["muted"].clone(),
            lines: lines.collect(),
        }
    }
}
