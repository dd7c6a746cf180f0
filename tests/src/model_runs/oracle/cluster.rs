//! The oracle's rules for first, join tokens, nodes and settings.
use model::account::token::TokenHash;
use model::cluster::RenewNode;
use model::cluster::secrets::RecordNodeKey;
use model::cluster::setting::ChangeSettings;
use model::engine::command::{Operation, Reply};
use model::error::Rejection;
use model::id::NodeId;

use super::{DAY_MS, Expected, Oracle, ValidJoinToken};

impl Oracle {
    pub(super) fn act_on_cluster(&mut self, operation: &Operation, now: u64) -> Expected {
        match operation {
            Operation::Bootstrap(_) => {
                if std::mem::replace(&mut self.is_bootstrapped, true) {
                    return Err(Rejection::AlreadyBootstrapped);
                }
                Ok(self.admit())
            }
            Operation::CreateJoinToken(it) => {
                if it.uses == 0 || it.expires.0 <= now {
                    return Err(Rejection::InvalidJoinToken);
                }
                self.is_token_free(it.token)?;
                let join_token = ValidJoinToken {
                    expires: it.expires.0,
                    uses: it.uses,
                };
                self.join_tokens.insert(it.token, join_token);
                Ok(Reply::Done)
            }
            Operation::AdmitNode(it) => self.admit_node(it.token, it.replaces, now),
            Operation::RetireNode(it) => {
                let retired = self.member(it.node).ok_or(Rejection::NodeNotFound)?;
                *retired = true;
                Ok(Reply::Done)
            }
            Operation::ChangeSettings(it) => self.change_settings(it),
            Operation::RaiseLevel(it) => {
                if self.level == 14 && it.to >= 15 {
                    self.set("backup.with_blobs", Some("local"));
                }
                if self.level < 15 && it.to >= 15 {
                    self.queue_approvals();
                }
                self.level = self.level.max(it.to);
                Ok(Reply::Done)
            }
            Operation::AdvanceClock(it) => {
                if it.to.0 > self.stamped + 7 * DAY_MS && !it.is_ordered {
                    return Err(Rejection::LeapTooLong);
                }
                self.clock = self.clock.max(it.to.0);
                Ok(Reply::Done)
            }
            Operation::MarkBucket(_) => Ok(Reply::Done),
            Operation::ReportErasure(_) | Operation::UpdateAcme(_) => Ok(Reply::Done),
            Operation::RenewNode(RenewNode { node, .. })
            | Operation::RecordNodeKey(RecordNodeKey { node, .. }) => {
                let retired = self.member(*node).filter(|is_retired| !**is_retired);
                retired.map(|_| Reply::Done).ok_or(Rejection::NodeNotFound)
            }
            Operation::WithdrawJoinToken(it) => {
                let join_token = self.join_tokens.remove(&it.token);
                join_token
                    .map(|_| Reply::Done)
                    .ok_or(Rejection::InvalidJoinToken)
            }
            other => unreachable!("the oracle has no rule for {}", other.name()),
        }
    }

    fn admit_node(
        &mut self,
        token: Option<TokenHash>,
        replaces: Option<NodeId>,
        now: u64,
    ) -> Expected {
        let is_valid =
            |join_token: &ValidJoinToken| join_token.uses > 0 && join_token.expires > now;
        if let Some(token) = token
            && !self.join_tokens.get(&token).is_some_and(is_valid)
        {
            return Err(Rejection::InvalidJoinToken);
        }
        let may_replace = match replaces {
            Some(node) => !*self.member(node).ok_or(Rejection::NodeNotFound)?,
            None => false,
        };
        if token.is_none() && !may_replace {
            return Err(Rejection::InvalidJoinToken);
        }
        if let Some(token) = token
            && let Some(join_token) = self.join_tokens.get_mut(&token)
        {
            join_token.uses -= 1;
            if join_token.uses == 0 {
                self.join_tokens.remove(&token);
            }
        }
        if let Some(retired) = replaces.and_then(|node| self.member(node)) {
            *retired = true;
        }
        Ok(self.admit())
    }

    fn admit(&mut self) -> Reply {
        self.members.push(false);
        Reply::Admitted {
            node: NodeId(self.nodes()),
        }
    }

    fn member(&mut self, node: NodeId) -> Option<&mut bool> {
        let place = usize::try_from(node.0).ok()?.checked_sub(1)?;
        self.members.get_mut(place)
    }

    /// Changes all of them or none.
    fn change_settings(&mut self, it: &ChangeSettings) -> Expected {
        let before = (self.settings.clone(), self.revisions.clone());
        for edit in &it.edits {
            let result = if self.revision(&edit.name) != edit.seen {
                Err(Rejection::InvalidSetting(String::new()))
            } else if edit.value.is_empty() {
                self.set(&edit.name, None);
                Ok(Reply::Done)
            } else {
                self.configure(&edit.name, edit.value.trim())
            };
            if result.is_err() {
                (self.settings, self.revisions) = before;
                return result;
            }
        }
        Ok(Reply::Done)
    }

    fn configure(&mut self, name: &str, value: &str) -> Expected {
        let is_fitting = match name {
            "chat.friends_only" => value == "true" || value == "false",
            "token.lifetime_days" => value
                .parse()
                .is_ok_and(|days: u32| (1..=3650).contains(&days)),
            "cluster.voters" => ["1", "3", "5"].contains(&value),
            // Commands do not read it.
            _ => true,
        };
        if !is_fitting {
            return Err(Rejection::InvalidSetting(String::new()));
        }
        self.set(name, Some(value));
        Ok(Reply::Done)
    }

    fn set(&mut self, name: &str, value: Option<&str>) {
        if self.settings.get(name).map(String::as_str) == value {
            return;
        }
        let latest = self.revisions.values().max().copied().unwrap_or(0);
        self.revisions.insert(name.to_owned(), latest + 1);
        self.settings.remove(name);
        if let Some(value) = value {
            self.settings.insert(name.to_owned(), value.to_owned());
        }
    }

    /// Returns the number of a setting's last change; 0 if there was none.
    pub(in super::super) fn revision(&self, name: &str) -> u64 {
        self.revisions.get(name).copied().unwrap_or(0)
    }

    /// Returns how many nodes were ever admitted.
    pub(in super::super) fn nodes(&self) -> u64 {
        self.members.len() as u64
    }

    pub(in super::super) fn join_tokens(&self) -> Vec<TokenHash> {
        self.join_tokens.keys().copied().collect()
    }
}
