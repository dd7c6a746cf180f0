//! The oracle's rules for key rotation and export links.
use model::engine::command::{Command, Operation, Reply};
use model::error::Rejection;

use super::{Expected, Oracle};

#[derive(Debug, Default)]
pub(super) struct Rotations {
    requested: u64,
    is_pending: bool,
    is_marking: bool,
}

impl Oracle {
    pub(in super::super) fn requested_rotations(&self) -> u64 {
        self.rotations.requested
    }

    pub(super) fn act_on_secrets(&mut self, command: &Command, now: u64) -> Option<Expected> {
        let own = &mut self.rotations;
        match &command.operation {
            Operation::RequestRotation(_) => {
                own.requested += 1;
                own.is_pending = true;
                return Some(Ok(Reply::Recorded { id: own.requested }));
            }
            Operation::RotateKeys(it) => {
                if self.is_bootstrapped && own.is_pending && it.rotation == own.requested {
                    own.is_pending = false;
                    own.is_marking = true;
                }
            }
            Operation::MarkExposedTotp(_) => {
                // One step covers all users of a history.
                let is_marking = std::mem::take(&mut own.is_marking);
                for user in &mut self.users {
                    user.account.methods.is_totp_pending &= !is_marking;
                }
            }
            Operation::CreateExportLink(_) => {
                if self.is_api_token || self.actor(command.actor, now).is_err() {
                    return Some(Err(Rejection::InvalidToken));
                }
            }
            _ => return None,
        }
        Some(Ok(Reply::Done))
    }
}
