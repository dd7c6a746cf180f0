//! The oracle's rules for registration and quotas. The queues of webhooks affect no reply; the recount checks them.
use std::collections::BTreeSet;

use model::account::CodeHash;
use model::command::{Command, Operation, Reply};
use model::error::Rejection;
use model::id::UserId;
use model::quota::Daily;
use model::registration::{Invitation, Join};
use model::time::Timestamp;
use model::user::fold_name;

use super::{DAY_MS, Expected, Oracle};

#[derive(Debug, Default)]
pub(super) struct Site {
    /// The log time of the running command.
    pub(super) now: u64,
    invitations: Vec<Invitation>,
    forms: BTreeSet<u64>,
    /// The files whose videos count against the quota for stored bytes.
    counted: BTreeSet<model::id::VideoId>,
    /// Each counted action: its user, its day, and the setting or the comment text that limits it.
    actions: Vec<(UserId, u64, String)>,
}

impl Oracle {
    pub(super) fn act_on_site(&mut self, command: &Command, now: u64) -> Option<Expected> {
        let moderator = self.actor(command.actor, now).and_then(|user| self.moderator(user));
        Some(match &command.operation {
            Operation::Join(it) => self.join(command, it, now),
            Operation::IndexNames(it) => {
                self.site.forms.extend(&it.forms);
                Ok(Reply::Done)
            }
            Operation::CreateInvitation(it) if !it.is_operator && moderator.is_err() => moderator.map(|()| Reply::Done),
            Operation::CreateInvitation(it) => {
                let all = &mut self.site.invitations;
                let id = all.iter().map(|other| other.id + 1).fold(now, u64::max);
                all.retain(|other| other.expires.0 > now && other.code != it.code);
                all.push(Invitation {
                    code: it.code,
                    id,
                    uses_left: it.uses,
                    expires: Timestamp(now + it.lifetime_ms),
                    note: String::new(),
                });
                Ok(Reply::Done)
            }
            Operation::WithdrawInvitation(it) => moderator.and_then(|()| {
                let all = &mut self.site.invitations;
                let place = all.iter().position(|other| other.id == it.id && other.expires.0 > now);
                all.remove(place.ok_or(Rejection::InvitationNotFound)?);
                Ok(Reply::Done)
            }),
            Operation::CountVideos(_) => {
                self.site.counted = self.videos.iter().map(|video| video.id).collect();
                Ok(Reply::Done)
            }
            Operation::SetWebhook(_) | Operation::AckEvents(_) => Ok(Reply::Done),
            _ => return None,
        })
    }

    /// Returns the place of the invitation that a registration would use.
    pub(super) fn admission(&self, code: Option<CodeHash>) -> Result<Option<usize>, Rejection> {
        match self.site_setting("registration") {
            Some("closed") => Err(Rejection::RegistrationClosed),
            Some("invite") => {
                let code = code.ok_or(Rejection::InvitationRequired)?;
                let is_valid = |it: &Invitation| it.code == code && it.expires.0 > self.site.now;
                let place = self.site.invitations.iter().position(is_valid);
                place.map(Some).ok_or(Rejection::InvitationNotFound)
            }
            _ => Ok(None),
        }
    }

    pub(in super::super) fn invitation_ids(&self) -> Vec<u64> {
        self.site.invitations.iter().map(|it| it.id).collect()
    }
}
