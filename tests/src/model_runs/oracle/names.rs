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
    /// Those that still belong to the user. Histories are too short to reach the model's limit.
    kept: Vec<Kept>,
    is_recovered: bool,
    /// The id and the time of each action that reset the name.
    actions: Vec<(u64, Timestamp)>,
    is_assigned: bool,
    next_change: u64,
}

#[derive(Debug)]
struct Kept {
    name: String,
    /// When a moderator removed it.
    reset: Option<Timestamp>,
    allows_return: bool,
}

impl Names {
    pub(super) fn allow_return(&mut self, is_by_staff: bool) {
        self.is_recovered = !self.kept.is_empty();
        for kept in &mut self.kept {
            kept.allows_return |= is_by_staff;
        }
    }

    /// Returns the place of the kept name that lets the user take `name` without waiting.
    fn early_return(&self, name: &str) -> Option<usize> {
        let mut kept = self.kept.iter();
        kept.position(|it| self.is_recovered && it.allows_return && it.name == name)
    }
}

impl User {
    fn replace_name(&mut self, name: String, reset: Option<Timestamp>, allows_return: bool) {
        let old = std::mem::replace(&mut self.name, name);
        let folded = fold_name(&old);
        let is_other = folded != fold_name(&self.name);
        let names = &mut self.account.names;
        if let Some(kept) = names.kept.iter_mut().find(|it| it.name == old) {
            kept.allows_return |= allows_return;
        } else {
            names.kept.push(Kept {
                name: old,
                reset,
                allows_return,
            });
        }
        for kept in &mut names.kept {
            if fold_name(&kept.name) == folded {
                kept.reset = reset;
            }
        }
        names.former.extend(is_other.then_some(folded));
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
        let names = &mut user.account.names;
        if user.name == it.name {
            return Ok(Reply::Done);
        }
        let is_early = now < names.next_change;
        let early_return = names.early_return(&it.name).filter(|_| is_early);
        if is_early && early_return.is_none() {
            let retry_ms = names.next_change - now;
            return Err(Rejection::NameChangedRecently { retry_ms });
        }
        let own = || names.kept.iter().filter(|it| it.reset.is_none());
        let is_own =
            fold_name(&user.name) == folded || own().any(|it| fold_name(&it.name) == folded);
        if is_taken && !is_own {
            return Err(Rejection::NameTaken);
        }
        if is_confusable && own().all(|kept| kept.name != it.name) {
            return Err(Rejection::NameConfusable);
        }
        if let Some(place) = early_return {
            for kept in &mut names.kept[place..] {
                kept.allows_return = false;
            }
        } else {
            names.next_change = now + 30 * DAY_MS;
        }
        names.is_recovered = false;
        user.replace_name(it.name.clone(), None, !is_early);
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
            user.replace_name(name, Some(stamp), true);
            user.account.names.next_change = 0;
        }
    }

    /// Does nothing unless `action` has removed a kept name.
    pub(super) fn overturn_reset(&mut self, id: UserId, action: u64) {
        let Ok(user) = self.user(id) else { return };
        let names = &mut user.account.names;
        for kept in &mut names.kept {
            let removal = kept.reset.map(|time| (action, time));
            if removal.is_some_and(|it| names.actions.contains(&it)) {
                kept.reset = None;
                names.next_change = 0;
            }
        }
    }
}
