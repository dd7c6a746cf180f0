//! The oracle's rules for registration and quotas. The queues of webhooks affect no reply; the recount checks them.
use std::collections::BTreeSet;

use model::account::CodeHash;
use model::account::quota::{self, Daily};
use model::account::registration::Invitation;
use model::account::registration::Register;
use model::account::user::fold_name;
use model::engine::command::{Command, Operation, Reply};
use model::engine::memory::Memory;
use model::error::{Fault, Rejection};
use model::id::{UserId, VideoId};
use model::privacy::visibility::{UserState, VideoState};
use model::time::Timestamp;
use model::video;
use model::video::media::Status;

use super::{DAY_MS, Expected, Oracle, Video};

#[derive(Debug, Default)]
pub(in super::super) struct Site {
    /// The log time of the running command.
    pub(super) now: u64,
    pub(super) invitations: Vec<Invitation>,
    /// The action, the creator and the user of each reset link.
    pub(super) reset_links: Vec<(u64, UserId, UserId)>,
    pub(super) forms: BTreeSet<u64>,
    pub(super) icon: Option<[Vec<u8>; 2]>,
    /// The videos that count against the quota with only their uploads.
    outdated: Vec<VideoId>,
    /// Each counted action: its user, its day, and the setting or the comment text that limits it.
    pub(super) actions: Vec<(UserId, u64, String)>,
}

impl Oracle {
    pub(super) fn act_on_site(&mut self, command: &Command, now: u64) -> Option<Expected> {
        let moderator = self
            .actor(command.actor, now)
            .and_then(|user| self.moderator(user));
        Some(match &command.operation {
            Operation::IndexNames(it) => {
                self.site.forms.extend(&it.forms);
                Ok(Reply::Done)
            }
            Operation::CreateInvitation(it) if !it.is_operator && moderator.is_err() => {
                moderator.map(|()| Reply::Done)
            }
            Operation::CreateInvitation(it) => {
                let creator = self
                    .actor(command.actor, now)
                    .ok()
                    .filter(|_| !it.is_operator);
                let all = &mut self.site.invitations;
                let id = all.iter().map(|other| other.id + 1).fold(now, u64::max);
                all.retain(|other| other.expires.0 > now && other.code != it.code);
                all.push(Invitation {
                    code: it.code,
                    id,
                    uses_left: it.uses,
                    expires: Timestamp(now + it.lifetime_ms),
                    note: String::new(),
                    creator,
                    follows: it.follows && creator.is_some(),
                });
                Ok(Reply::Done)
            }
            Operation::WithdrawInvitation(it) => moderator.and_then(|()| {
                let all = &mut self.site.invitations;
                let index = all
                    .iter()
                    .position(|other| other.id == it.id && other.expires.0 > now);
                all.remove(index.ok_or(Rejection::InvitationNotFound)?);
                Ok(Reply::Done)
            }),
            Operation::ReportWarnings(_) | Operation::SetWebhook(_) | Operation::AckEvents(_) => {
                Ok(Reply::Done)
            }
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
                let index = self.site.invitations.iter().position(is_valid);
                index.map(Some).ok_or(Rejection::InvitationNotFound)
            }
            _ => Ok(None),
        }
    }

    pub(super) fn spend_upload(&mut self, user: UserId, bytes: u64) -> Result<(), Rejection> {
        self.check_storage(user, bytes)?;
        self.spend(user, Daily::Uploads, None)
    }

    pub(super) fn check_storage(&self, user: UserId, bytes: u64) -> Result<(), Rejection> {
        let own = self
            .videos
            .iter()
            .filter(|it| it.author == user && it.access.state != VideoState::Deleted);
        let used = own.map(|it| self.counted_size(it)).sum::<u64>() + self.reserved(user);
        match self.limit("quota.stored_bytes") {
            Some(limit) if used + bytes > limit => Err(Rejection::StorageQuota { limit, used }),
            _ => Ok(()),
        }
    }

    /// Notes which videos from before level 15 the model has not counted again. The oracle does not predict when it does.
    pub(in super::super) fn note_outdated_sizes(&mut self, state: &Memory) -> Result<(), Fault> {
        if self.level < 15 {
            self.site.outdated = self.videos.iter().map(|it| it.id).collect();
            return Ok(());
        }
        for id in std::mem::take(&mut self.site.outdated) {
            if let Some(record) = video::record(state, id)?
                && quota::is_outdated(state, id, &record)?
            {
                self.site.outdated.push(id);
            }
        }
        Ok(())
    }

    fn counted_size(&self, video: &Video) -> u64 {
        // A file's size is the number in its key.
        let size = |key: &String| {
            key.strip_prefix("v/")
                .and_then(|it| it.parse().ok())
                .unwrap_or(0)
        };
        let upload: u64 = size(&video.file);
        let Some(media) = video
            .media
            .as_ref()
            .filter(|_| !self.site.outdated.contains(&video.id))
        else {
            return upload;
        };
        let renditions: u64 = media.renditions.iter().map(|it| it.file.bytes).sum();
        match (video.sources(), &media.status) {
            ([], _) => upload,
            (_, Status::Processing) => upload + 400 * media.original.duration_ms,
            _ => upload + renditions + video.covers.last().map_or(0, size),
        }
    }

    /// Call it after all other checks of the command.
    pub(super) fn spend(
        &mut self,
        user: UserId,
        quota: Daily,
        text: Option<&str>,
    ) -> Result<(), Rejection> {
        let day = self.site.now / DAY_MS;
        let retry_ms = DAY_MS - self.site.now % DAY_MS;
        let name = ["uploads", "comments", "conversations", "imports"][quota as usize];
        let daily = self.limit(&format!("quota.{name}_per_day"));
        let daily = daily.map(|limit| {
            (
                name,
                limit,
                Rejection::DailyQuota {
                    quota,
                    limit,
                    retry_ms,
                },
            )
        });
        let repeated = text.zip(self.limit("quota.identical_comments_per_day"));
        let repeated = repeated
            .map(|(text, limit)| (text, limit, Rejection::RepeatedComment { limit, retry_ms }));
        let mut actions = Vec::new();
        for (what, limit, rejection) in daily.into_iter().chain(repeated) {
            let action = (user, day, what.to_owned());
            if self.site.actions.iter().filter(|it| **it == action).count() as u64 >= limit {
                return Err(rejection);
            }
            actions.push(action);
        }
        self.site.actions.extend(actions);
        Ok(())
    }

    pub(super) fn join(&mut self, it: &Register, now: u64) -> Expected {
        let introduction = self.site.invitations.iter().position(|other| {
            it.follows_inviter
                && other.follows
                && Some(other.code) == it.invitation
                && other.expires.0 > now
        });
        let invitation = self.admission(it.invitation)?.or(introduction);
        let name = fold_name(&it.name);
        let is_taken = self
            .users
            .iter()
            .any(|user| fold_name(&user.name) == name && user.standing.state != UserState::Deleted);
        let holder = self.handles.get(&name).map(|it| self.standing(*it).state);
        if !is_taken
            && holder.is_none_or(|it| it == UserState::Deleted)
            && it
                .forms
                .conflicting
                .iter()
                .any(|form| self.site.forms.contains(form))
        {
            return Err(Rejection::NameConfusable);
        }
        let reply = self.register(it, now)?;

        let inviter = introduction.and_then(|place| self.site.invitations[place].creator);
        if let (Some(inviter), &Reply::Registered { user }) = (inviter, &reply)
            && self.active(inviter).is_ok()
        {
            self.follows.extend([(user, inviter), (inviter, user)]);
        }
        self.site.forms.extend(&it.forms.own);
        if let Some(place) = invitation {
            self.site.invitations[place].uses_left -= 1;
        }
        self.site.invitations.retain(|it| it.uses_left > 0);
        Ok(reply)
    }

    pub(super) fn site_setting(&self, name: &str) -> Option<&str> {
        self.settings
            .get(name)
            .filter(|_| !self.is_import)
            .map(String::as_str)
    }

    pub(super) fn limit(&self, name: &str) -> Option<u64> {
        self.site_setting(name)?.parse().ok()
    }

    pub(in super::super) fn invitation_ids(&self) -> Vec<u64> {
        self.site.invitations.iter().map(|it| it.id).collect()
    }
}
