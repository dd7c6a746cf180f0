//! Logs of messages, and of comments that sessions read.
use std::collections::BTreeMap;

use checkers::history::{Action, Level};
use harness::rng::Rng;

use super::key;
use crate::store::Model;

/// The logs of all keys in one order.
#[derive(Default)]
pub(super) struct Log {
    pub(super) has_sessions: bool,
    /// The maximum number of texts of one response.
    pub(super) shown_max: Option<usize>,
    /// Key, sender, text.
    pub(super) entries: Vec<(String, String, String)>,
    /// How far each session has read.
    pub(super) positions: BTreeMap<String, usize>,
    pub(super) count: usize,
}

impl Log {
    fn texts(&self, key: &str, until: usize) -> Vec<String> {
        let entries = self.entries[..until].iter().filter(|entry| entry.0 == key);
        entries.map(|entry| entry.2.clone()).collect()
    }

    /// Returns a random position that this level allows.
    fn position(&self, session: &str, level: Level, rng: &mut Rng) -> usize {
        let end = self.entries.len();
        let least = match level {
            Level::Local => 0,
            Level::Session => self.positions.get(session).copied().unwrap_or(0),
            Level::Fresh => end,
        };
        least + rng.index(end - least + 1)
    }
}

impl Model for Log {
    fn propose(&mut self, client: usize, rng: &mut Rng) -> Action {
        let key = key(rng);
        let session = format!("s{client}");
        self.count += 1;
        let text = format!("{key}{}", self.count);
        let is_append = rng.index(5) < 2;
        if self.has_sessions {
            if is_append {
                return Action::SessionAppend { session, key, text };
            }
            let level = [Level::Session, Level::Fresh, Level::Local][rng.index(3)];
            return Action::SessionRead {
                session,
                key,
                level,
                texts: None,
            };
        }
        if is_append {
            let sender = session;
            return Action::Append { key, sender, text };
        }
        let known = self.texts(&key, self.entries.len());
        let after = rng.choose(&known).cloned().filter(|_| rng.index(2) == 0);
        let is_partial = after.is_some() || (self.shown_max.is_some() && rng.index(4) == 0);
        let from = is_partial.then(|| format!("s{}", rng.index(3)));
        Action::ReadLog {
            key,
            after,
            from: from.filter(|_| rng.index(3) > 0),
            texts: None,
        }
    }

    fn apply(&mut self, action: &Action, rng: &mut Rng) -> Action {
        let mut action = action.clone();
        match &mut action {
            Action::Append { key, sender, text } => {
                self.entries
                    .push((key.clone(), sender.clone(), text.clone()));
            }
            Action::SessionAppend { session, key, text } => {
                self.entries
                    .push((key.clone(), session.clone(), text.clone()));
                self.positions.insert(session.clone(), self.entries.len());
            }
            Action::SessionRead {
                session,
                key,
                level,
                texts,
            } => {
                let position = self.position(session, *level, rng);
                if *level != Level::Local {
                    self.positions.insert(session.clone(), position);
                }
                *texts = Some(self.texts(key, position));
            }
            Action::ReadLog {
                key,
                after,
                from,
                texts,
            } => {
                let entries = self.entries.iter().filter(|entry| entry.0 == *key);
                let mut is_after = after.is_none();
                let mut found = Vec::new();
                for (_, sender, text) in entries {
                    if is_after && from.as_ref().is_none_or(|from| from == sender) {
                        found.push(text.clone());
                    }
                    is_after |= after.as_ref() == Some(text);
                }
                let most = self.shown_max.unwrap_or(found.len());
                if after.is_none() && from.is_none() {
                    found.drain(..found.len().saturating_sub(most));
                }
                found.truncate(most);
                *texts = Some(found);
            }
            other => panic!("{other:?}"),
        }
        action
    }

    fn last(&self) -> Vec<Action> {
        let keys = ["k", "l"].into_iter();
        keys.map(|key| match self.has_sessions {
            true => Action::SessionRead {
                session: "last".into(),
                key: key.into(),
                level: Level::Fresh,
                texts: None,
            },
            false => Action::ReadLog {
                key: key.into(),
                after: None,
                from: None,
                texts: None,
            },
        })
        .collect()
    }
}
