//! The oracle's rules for changes of names.
use model::account::rename::ChangeName;
use model::account::user::fold_name;
use model::engine::command::Reply;
use model::error::Rejection;
use model::id::UserId;
use model::time::Timestamp;

use super::{DAY_MS, Expected, Oracle, User};

#[derive(Debug, Default)]
pub(super) struct Names {
    /// Folded.
    former: Vec<String>,
    previous: Option<String>,
    /// When a moderator removed the previous name.
    reset: Option<Timestamp>,
    /// The id and the time of each action that reset the name.
    actions: Vec<(u64, Timestamp)>,
    is_assigned: bool,
    next_change: u64,
}

impl User {
    fn replace_name(&mut self, name: String, reset: Option<Timestamp>) {
        let old = std::mem::replace(&mut self.name, name);
        let names = &mut self.account.names;
        if fold_name(&old) != fold_name(&self.name) {
            names.former.push(fold_name(&old));
            if !names.is_assigned {
                names.previous = Some(old);
                names.reset = reset;
            }
        }
        names.is_assigned = reset.is_some();
    }
}

impl Oracle {
    /// Returns whether any user has or had this folded name.
    pub(super) fn was_name(&self, folded: &str) -> bool {
        self.users.iter().any(|user| {
            fold_name(&user.name) == folded
                || user.account.names.former.iter().any(|it| it == folded)
        })
    }

    pub(super) fn change_name(&mut self, id: UserId, it: &ChangeName, now: u64) -> Expected {
        self.verified(id, &it.verified_hash)?;
        self.active(id)?;
        let folded = fold_name(&it.name);
        let is_taken =
            self.was_name(&folded) || self.handles.get(&folded).is_some_and(|it| *it != id);
        let is_confusable = it
            .forms
            .conflicting
            .iter()
            .any(|it| self.site.forms.contains(it));
        let user = self.user(id)?;
        let names = &user.account.names;
        if user.name == it.name {
            return Ok(Reply::Done);
        }
        if now < names.next_change {
            let retry_ms = names.next_change - now;
            return Err(Rejection::NameChangedRecently { retry_ms });
        }
        let previous = names.previous.as_ref().filter(|_| names.reset.is_none());
        let is_own =
            fold_name(&user.name) == folded || previous.is_some_and(|it| fold_name(it) == folded);
        if is_taken && !is_own {
            return Err(Rejection::NameTaken);
        }
        if is_confusable && previous != Some(&it.name) {
            return Err(Rejection::NameConfusable);
        }
        user.replace_name(it.name.clone(), None);
        user.account.names.next_change = now + 30 * DAY_MS;
        self.site.forms.extend(&it.forms.own);
        Ok(Reply::Done)
    }

    /// Applies the recorded action `action`. It has no effect on a deleted account.
    pub(super) fn reset_name(&mut self, id: UserId, action: u64, stamp: Timestamp) {
        let numbered = (2..u64::MAX).map(|number| format!("user{id}_{number}"));
        let mut candidates = [format!("user{id}")].into_iter().chain(numbered);
        let name = candidates
            .find(|it| !self.was_name(it))
            .expect("one is free");
        let Ok(user) = self.user(id) else { return };
        user.account.names.actions.push((action, stamp));
        if !user.account.names.is_assigned {
            user.replace_name(name, Some(stamp));
            user.account.names.next_change = 0;
        }
    }

    /// Does nothing unless `action` has removed the previous name.
    pub(super) fn overturn_reset(&mut self, id: UserId, action: u64) {
        let Ok(user) = self.user(id) else { return };
        let names = &mut user.account.names;
        if names
            .reset
            .is_some_and(|time| names.actions.contains(&(action, time)))
        {
            names.reset = None;
            names.next_change = 0;
        }
    }
}
