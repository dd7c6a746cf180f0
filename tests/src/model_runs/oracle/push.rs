//! The oracle's rules for Web Push. The queue affects no reply; the recount checks it.
use model::engine::command::{Operation, Reply};
use model::error::Rejection;
use model::id::UserId;

use super::Expected;

pub(super) fn act(operation: &Operation, actor: &Result<UserId, Rejection>) -> Option<Expected> {
    match operation {
        Operation::SubscribePush(_) | Operation::UnsubscribePush(_) => {
            Some(actor.clone().map(|_| Reply::Done))
        }
        Operation::SettlePushes(_) => Some(Ok(Reply::Done)),
        _ => None,
    }
}
