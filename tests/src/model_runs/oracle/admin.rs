//! The oracle's rules for the admin area.
use model::account::IssueResetCode;
use model::cluster::setting::ChangeSettings;
use model::engine::command::{Operation, Reply};
use model::error::Rejection;
use model::id::UserId;
use model::moderation::admin::Administer;
use model::privacy::visibility::{Role, UserState};
use model::video::ladder::QueueJobs;

use super::{Expected, Oracle};

impl Oracle {
    /// `times` are the log time and the request time.
    pub(super) fn administer(
        &mut self,
        it: &Administer,
        by: UserId,
        times: (u64, u64),
    ) -> Expected {
        if self.role(by) < Role::Admin || self.is_service(Some(by)) {
            return Err(Rejection::RoleRequired);
        }
        let now = times.0;
        let actor = Ok(by);
        let has_effect = match *it {
            Administer::Setting {
                ref name,
                ref value,
                seen,
            } => {
                let latest = self.revision(name);
                let is_new = self.settings.get(name).map_or("", String::as_str) != value;
                if is_new && seen.is_some_and(|seen| seen != latest) {
                    return Err(Rejection::SubjectChanged);
                }
                self.act_on_cluster(&ChangeSettings::one(name, value, latest).into(), now)?;
                is_new
            }
            Administer::Icon(ref files) => {
                std::mem::replace(&mut self.site.icon, files.clone()) != *files
            }
            Administer::RetryJobs(video) => {
                let retry = Operation::from(QueueJobs {
                    video,
                    repeats_failed: true,
                });
                self.act_on_media(&retry, &actor, times).transpose()?
                    != Some(Reply::Swept { removed: 0 })
            }
            Administer::ResetLink(user, code) => {
                match self.standing(user) {
                    it if it.state == UserState::Deleted => return Err(Rejection::UserNotFound),
                    it if it.role > Role::User => return Err(Rejection::RoleRequired),
                    _ => {}
                }
                let issue = IssueResetCode {
                    user,
                    code,
                    mailed_to: None,
                };
                self.act_on_account(&issue.into(), None, actor, now)?;
                true
            }
        };
        if has_effect {
            let id = self.next_moderation_id(now);
            if let Administer::ResetLink(user, _) = *it {
                self.site.reset_links.push((id, by, user));
            }
        }
        Ok(Reply::Done)
    }
}
