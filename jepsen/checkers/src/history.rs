//! A history is the list of requests that clients sent, with their outcomes.
//!
//! The rules are Jepsen's. A process has at most one operation in flight. An operation with an unknown
//! outcome ends in `Info`, and its process is never reused. `Fail` means that the operation certainly did
//! not take effect.
use serde::{Deserialize, Serialize};

/// The beginning of an operation, or one of its possible ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    Invoke,
    Ok,
    Fail,
    Info,
}

/// An operation. Fields that only the response fills are `None` until then.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    Add {
        key: String,
        element: String,
    },
    Remove {
        key: String,
        element: String,
    },
    ReadSet {
        key: String,
        elements: Option<Vec<String>>,
    },
    /// Queries whether one element is in the set `key`.
    ReadMember {
        key: String,
        element: String,
        is_in: Option<bool>,
    },
    /// Reads how many elements the set `key` has.
    ReadCount {
        key: String,
        count: Option<i64>,
    },
    /// Writes the register `key`.
    Write {
        key: String,
        value: i64,
    },
    /// Reads the register `key`.
    Read {
        key: String,
        value: Option<i64>,
    },
    /// Appends a unique text to the log `key`.
    Append {
        key: String,
        sender: String,
        text: String,
    },
    /// Reads the log `key` strictly after the text `after`, or from the start. `from` restricts it
    /// to one sender.
    ReadLog {
        key: String,
        after: Option<String>,
        from: Option<String>,
        texts: Option<Vec<String>>,
    },
    /// Appends a unique text to the log `key` within a session.
    SessionAppend {
        session: String,
        key: String,
        text: String,
    },
    /// Reads the whole log `key` within a session.
    SessionRead {
        session: String,
        key: String,
        level: Level,
        texts: Option<Vec<String>>,
    },
    Follow {
        from: String,
        to: String,
    },
    Unfollow {
        from: String,
        to: String,
    },
    /// Reads one list of the user `of`.
    ReadGraph {
        of: String,
        view: View,
        users: Option<Vec<String>>,
    },
    /// Reads how many users `of` follows, and how many users follow `of`.
    ReadDegree {
        of: String,
        follows: Option<i64>,
        followers: Option<i64>,
    },
    /// Registers a unique name with a password. `granted` is the response.
    Register {
        name: String,
        password: String,
        granted: Option<Grant>,
    },
    Login {
        name: String,
        password: String,
        granted: Option<Grant>,
    },
    /// Reads a list page by page, newest first. `is_whole`: to its end.
    ReadPages {
        key: String,
        /// The first page must hold everything that was acknowledged before the read began.
        is_fresh: bool,
        is_whole: bool,
        pages: Option<Vec<Vec<String>>>,
    },
    /// Stores bytes with this digest under a unique name in the list `key`.
    Upload {
        key: String,
        name: String,
        digest: String,
    },
    /// Downloads one part (`play`, `cover`) of an upload. The digest is [`ABSENT`] if the bytes
    /// certainly do not exist.
    Download {
        key: String,
        name: String,
        part: String,
        digest: Option<String>,
    },
    /// Imposes a restriction on a video, or lifts it.
    Restrict {
        video: String,
        by: Restriction,
        is_on: bool,
    },
    /// Queries whether `route` returns a video, to its one viewer or to a guest. The read must see all acknowledged
    /// writes. `is_shown` stays `None` if the response allows no conclusion.
    ReadVideo {
        video: String,
        route: String,
        is_guest: bool,
        is_shown: Option<bool>,
    },
}

/// A reason why a video is hidden.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Restriction {
    /// The video or its author's account is deleted.
    Deletion,
    /// The video is private, or for followers only.
    Audience,
    /// The author has blocked the viewer. Guests still see the video.
    Block,
    /// A moderator has taken the video down.
    Takedown,
    /// A moderator has suspended the author.
    Suspension,
    /// The video is for friends, and the viewer has unfollowed the author.
    ViewerUnfollow,
    /// The video is for friends, and the author has unfollowed the viewer.
    AuthorUnfollow,
}

/// Stands for the digest of bytes that certainly do not exist.
pub const ABSENT: &str = "absent";

/// How fresh a read must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Level {
    /// Any state that once existed.
    Local,
    /// At least everything that this session wrote or read.
    Session,
    /// At least everything that was acknowledged to any client before.
    Fresh,
}

/// A list of users in the graph.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum View {
    /// The users that this user follows.
    Follows,
    /// The users that follow this user.
    Followers,
    /// The users in both lists.
    Friends,
}

/// The response to a registration or a login.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Grant {
    /// Accepted, as the user with this id.
    To(String),
    /// Rejected: the name is taken, or name and password do not match.
    Rejected,
}

impl Action {
    pub fn is_read(&self) -> bool {
        match self {
            Self::ReadSet { .. }
            | Self::ReadMember { .. }
            | Self::ReadCount { .. }
            | Self::Read { .. }
            | Self::ReadLog { .. }
            | Self::SessionRead { .. }
            | Self::ReadGraph { .. }
            | Self::ReadDegree { .. }
            | Self::Login { .. }
            | Self::ReadPages { .. }
            | Self::ReadVideo { .. }
            | Self::Download { .. } => true,
            Self::Add { .. }
            | Self::Remove { .. }
            | Self::Write { .. }
            | Self::Append { .. }
            | Self::SessionAppend { .. }
            | Self::Follow { .. }
            | Self::Unfollow { .. }
            | Self::Register { .. }
            | Self::Restrict { .. }
            | Self::Upload { .. } => false,
        }
    }
}

/// One line of a history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Counted from 0, without gaps.
    pub index: usize,
    /// Monotonic, since the test began.
    pub time_ns: u64,
    pub process: u64,
    pub kind: Kind,
    pub action: Action,
    /// The node that received the request.
    pub node: String,
    /// The error that the client saw, if the operation did not succeed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// An operation from its invocation to its end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    pub invoked: usize,
    /// `None`: the outcome is unknown, and the operation may still take effect.
    pub ended: Option<usize>,
    pub outcome: Outcome,
    /// As completed if it succeeded, otherwise as invoked.
    pub action: Action,
    pub process: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Ok,
    Fail,
    Unknown,
}

/// Pairs each invocation with its end.
///
/// # Errors
/// Names the rule that the history breaks. Then the harness is wrong, not the cluster.
pub fn calls(history: &[Event]) -> Result<Vec<Call>, String> {
    let mut calls: Vec<Call> = Vec::new();
    let mut under_way: std::collections::BTreeMap<u64, usize> = std::collections::BTreeMap::new();
    let mut retired = std::collections::BTreeSet::new();
    for (position, event) in history.iter().enumerate() {
        if event.index != position {
            return Err(format!("event {position} has index {}", event.index));
        }
        if retired.contains(&event.process) {
            return Err(format!(
                "event {position}: process {} was retired",
                event.process
            ));
        }
        if event.kind == Kind::Invoke {
            if under_way.insert(event.process, calls.len()).is_some() {
                return Err(format!(
                    "event {position}: concurrent operations of one process"
                ));
            }
            calls.push(Call {
                invoked: position,
                ended: None,
                outcome: Outcome::Unknown,
                action: event.action.clone(),
                process: event.process,
            });
            continue;
        }
        let Some(call) = under_way.remove(&event.process) else {
            return Err(format!(
                "event {position}: a completion without an invocation"
            ));
        };
        let call = &mut calls[call];
        match event.kind {
            Kind::Ok => {
                call.ended = Some(position);
                call.outcome = Outcome::Ok;
                call.action = event.action.clone();
            }
            Kind::Fail => {
                call.ended = Some(position);
                call.outcome = Outcome::Fail;
            }
            Kind::Info | Kind::Invoke => {
                retired.insert(event.process);
            }
        }
    }
    Ok(calls)
}

/// Builds histories by hand, for tests.
#[derive(Default)]
pub struct Builder {
    events: Vec<Event>,
}

impl Builder {
    /// Adds an event at the next index.
    #[must_use]
    pub fn event(mut self, process: u64, kind: Kind, action: Action) -> Self {
        let index = self.events.len();
        self.events.push(Event {
            index,
            time_ns: index as u64 * 1_000,
            process,
            kind,
            action,
            node: String::new(),
            error: None,
        });
        self
    }

    /// Adds an operation that succeeds at once.
    #[must_use]
    pub fn ok(self, process: u64, action: Action) -> Self {
        self.event(process, Kind::Invoke, action.clone())
            .event(process, Kind::Ok, action)
    }

    pub fn build(self) -> Vec<Event> {
        self.events
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(element: &str) -> Action {
        Action::Add {
            key: "s".into(),
            element: element.into(),
        }
    }

    #[test]
    fn a_retired_process_may_not_come_back() {
        let history = Builder::default()
            .event(1, Kind::Invoke, add("a"))
            .event(1, Kind::Info, add("a"))
            .event(1, Kind::Invoke, add("b"))
            .build();
        assert!(calls(&history).unwrap_err().contains("retired"));
    }

    #[test]
    fn an_operation_without_end_may_still_take_effect() {
        let history = Builder::default().event(1, Kind::Invoke, add("a")).build();
        let calls = calls(&history).unwrap();
        assert_eq!((calls[0].outcome, calls[0].ended), (Outcome::Unknown, None));
    }
}
