//! The oracle's rules for handles. Publications affect no reply; the recount checks them.
use model::account::user::fold_name;
use model::engine::command::{Operation, Reply};
use model::error::Rejection;
use model::id::UserId;

use super::{Expected, Oracle};

impl Oracle {
    pub(in super::super) fn federates(&self) -> bool {
        self.settings.contains_key("federation.mode")
    }

    pub(super) fn act_on_federation(
        &mut self,
        operation: &Operation,
        actor: &Result<UserId, Rejection>,
    ) -> Option<Expected> {
        Some(match operation {
            Operation::Federate(it) => actor.clone().and_then(|user| match &it.handle {
                Some(handle) => self.opt_in(user, handle),
                None => {
                    self.opted_in.remove(&user);
                    Ok(Reply::Done)
                }
            }),
            Operation::SetSearchable(it) => actor.clone().and_then(|user| {
                if it.is_on {
                    self.active(user)?;
                    if !self.opted_in.contains(&user) {
                        return Err(Rejection::ActionNotApplicable);
                    }
                }
                Ok(Reply::Done)
            }),
            Operation::SetFederationKey(_)
            | Operation::AddHost(_)
            | Operation::ReviewPosts(_)
            | Operation::SettleDeliveries(_) => Ok(Reply::Done),
            _ => return None,
        })
    }

    fn opt_in(&mut self, user: UserId, handle: &str) -> Expected {
        self.active(user)?;
        if !self.federates() {
            return Err(Rejection::FederationOff);
        }
        if self
            .handles
            .iter()
            .any(|it| *it.1 == user && it.0 != handle)
        {
            return Err(Rejection::HandlePermanent);
        }
        let is_own =
            fold_name(&self.user(user)?.name) == handle || self.handles.get(handle) == Some(&user);
        if (self.was_name(handle) && !is_own)
            || *self.handles.entry(handle.to_owned()).or_insert(user) != user
        {
            return Err(Rejection::NameTaken);
        }
        self.opted_in.insert(user);
        Ok(Reply::Done)
    }
}
