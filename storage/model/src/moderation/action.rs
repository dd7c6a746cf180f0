//! The audit log, the notices that users get from it, and their appeals.
//!
//! No command changes or removes an [`Action`]. It contains ids and the moderator's reason, but no copied text.
use serde::{Deserialize, Serialize};

use super::outcome::{self, Restriction};
use super::queue::Queue;
use super::{Subject, Target, below, case, named, set};
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key::{self, Newest};
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::engine::{level, slot};
use crate::error::{Fault, Rejection};
use crate::id::{UserId, VideoId};
use crate::privacy::visibility::{Labels, Role};
use crate::time::Timestamp;

/// How many of an author's notices are searched for an appeal about a video.
const SEARCHED_NOTICES_MAX: usize = 100;

crate::named! {
    /// What a decision does. Measures about an account apply to the user who is responsible for the subject.
    #[derive(Serialize, Deserialize)]
    pub enum Measure {
        /// Hides a video and bars its file, deletes a comment or a reported message in a group, or resets a reported name of one.
        TakeDown = "take_down": "for a video, a comment, or a reported message or name of a group",
        Restore = "restore": "for a video",
        Hold = "hold": "for a video",
        /// Publishes a held video, with the current time as its feed time.
        Approve = "approve": "for a video",
        /// Replaces the labels of a video.
        Label(Labels = Labels { is_sensitive: false, is_ai_generated: false }) = "label": "for a video",
        /// For this many milliseconds, or indefinitely.
        Suspend(Option<u64> = None) = "suspend",
        Unsuspend = "unsuspend",
        RemoveComments = "remove_comments",
        ResetAvatar = "reset_avatar",
        ResetBio = "reset_bio",
        ResetDisplayName = "reset_display_name",
        LegalHold = "legal_hold",
        ReleaseHold = "release_hold": "admins only",
        /// Closes a case or an appeal without a change.
        Dismiss = "dismiss": "for reports",
        SetRole(Role = Role::User) = "set_role",
        /// This and the following ones only record an [`Administer`](super::admin::Administer). The target of a changed
        /// setting is the admin, and the reason is its name.
        ChangeSetting = "change_setting": "`reason` is the name of the setting",
        RetryJobs = "retry_jobs",
        ResetLink = "reset_link",
        /// Hides a video without a bar, because only this post is at fault: spam, or a stolen copy.
        TakeDownPost = "take_down",
        /// Ends the bar of a video, which stays taken down or deleted.
        LiftBar = "lift_bar": "for a video",
        /// Closes a case as actioned, and only notifies the user.
        Warn = "warn": "for reports",
        /// Replaces a member's user name with a neutral one. Needs level 13.
        ResetName = "reset_name": "with the feature `renaming`",
        /// Only records an accepted appeal that had nothing to reverse, from level 15 on.
        Overturn = "overturn": "an appeal was accepted, but nothing was restored",
    }
}

/// An entry of the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Action {
    pub target: Target,
    pub measure: Measure,
    pub reason: String,
    /// `None` for an operator, and for the end of a timed suspension.
    pub by: Option<UserId>,
    /// No person made this decision.
    pub is_automated: bool,
    pub created: Timestamp,
    /// The log time at which a timed suspension ends.
    pub expires: Option<Timestamp>,
    /// The action whose appeal this one decided.
    pub appeal: Option<u64>,
    /// The case that was open for the subject.
    pub case: Option<u64>,
}

crate::named! {
    #[derive(Serialize, Deserialize)]
    pub enum AppealStatus {
        Open = "open",
        Upheld = "upheld": "the action stands",
        Overturned = "overturned",
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Appeal {
    pub status: AppealStatus,
    pub text: String,
    pub created: Timestamp,
}

/// The actor, who may be suspended, appeals against an action. The text is already validated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileAppeal {
    pub action: u64,
    pub text: String,
}

/// An action with its appeal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActionItem {
    pub id: u64,
    pub action: Action,
    pub appeal: Option<Appeal>,
    /// The action is against its user, was not reversed or replaced, and has no appeal since the latest code from staff.
    pub can_appeal: bool,
    /// The action is the takedown, hold or suspension that applies now.
    pub is_in_force: bool,
    /// Of a reversal: what still applies now.
    pub restriction: Option<Restriction>,
    /// The action took down a video that has a [bar](super::bar) now.
    pub is_barred: bool,
}

impl Measure {
    /// Returns all measures that a [`Decide`](super::Decide) can take, with these arguments.
    pub fn decisions(
        labels: Labels,
        duration_ms: Option<u64>,
        role: Role,
    ) -> impl Iterator<Item = Self> {
        Self::ALL.into_iter().filter_map(move |it| match it {
            Self::ChangeSetting | Self::RetryJobs | Self::ResetLink | Self::Overturn => None,
            Self::Label(_) => Some(Self::Label(labels)),
            Self::Suspend(_) => Some(Self::Suspend(duration_ms)),
            Self::SetRole(_) => Some(Self::SetRole(role)),
            other => Some(other),
        })
    }

    /// Returns the role that it assigns.
    #[must_use]
    pub fn role(self) -> Option<Role> {
        match self {
            Self::SetRole(role) => Some(role),
            _ => None,
        }
    }

    /// Returns whether this is a takedown of either scope.
    #[must_use]
    pub fn is_takedown(self) -> bool {
        matches!(self, Self::TakeDown | Self::TakeDownPost)
    }

    /// Returns whether the measure deals with `subject` itself. Content returns after a timed suspension.
    pub(crate) fn settles(self, subject: Subject) -> bool {
        match self {
            Self::Suspend(Some(_)) => matches!(subject, Subject::User(_) | Subject::Message(..)),
            Self::RemoveComments => matches!(subject, Subject::Comment(..)),
            Self::ResetAvatar | Self::ResetBio | Self::ResetDisplayName | Self::ResetName => {
                matches!(subject, Subject::User(_))
            }
            _ => true,
        }
    }

    /// Returns whether the measure restricts its user or removes content.
    pub(crate) fn is_adverse(self) -> bool {
        match self {
            Self::Label(labels) => labels != Labels::default(),
            Self::TakeDown | Self::Hold | Self::Suspend(_) | Self::RemoveComments => true,
            Self::ResetAvatar | Self::ResetBio | Self::ResetDisplayName | Self::ResetName => true,
            Self::TakeDownPost | Self::Warn => true,
            Self::Restore | Self::Approve | Self::Unsuspend | Self::Dismiss => false,
            Self::LegalHold | Self::ReleaseHold | Self::SetRole(_) | Self::LiftBar => false,
            Self::ChangeSetting | Self::RetryJobs | Self::ResetLink | Self::Overturn => false,
        }
    }
}

impl Action {
    /// Returns whether this is a takedown of the content, and not only of the post. Those of a removal as spam, which
    /// have no actor, are not: nobody has seen the video.
    #[must_use]
    pub fn forbids_content(&self) -> bool {
        self.measure == Measure::TakeDown && (self.by.is_some() || !self.is_automated)
    }

    /// Returns whether the affected user is notified.
    pub(crate) fn has_notice(&self) -> bool {
        match self.measure {
            Measure::LegalHold
            | Measure::ReleaseHold
            | Measure::LiftBar
            | Measure::ChangeSetting
            | Measure::RetryJobs => false,
            Measure::Dismiss => self.appeal.is_some(),
            _ => true,
        }
    }

    /// Returns whether this action, whose id is `id`, was neither reversed nor replaced.
    fn is_current(&self, view: &impl View, id: u64) -> Result<bool, Fault> {
        let current = self.in_force().map(|key| view.read(&key)).transpose()?;
        Ok(current.is_none_or(|current| current == Some(id)))
    }

    /// Returns the key that names this action until it is reversed or replaced; `None` if it cannot be.
    pub(crate) fn in_force(&self) -> Option<key::InForce> {
        match (self.measure, self.target.subject) {
            (
                Measure::TakeDown | Measure::TakeDownPost | Measure::Hold,
                video @ Subject::Video(_),
            ) => Some(video.in_force()),
            (Measure::Suspend(_), _) => Some(Subject::User(self.target.user).in_force()),
            _ => None,
        }
    }
}

/// Returns the action `id`, which a reply or another record names.
///
/// # Errors
/// [`Fault`] if the state cannot be read, or the action is not stored.
pub fn get(view: &impl View, id: u64) -> Result<ActionItem, Fault> {
    let action = named(view, &key::ActionById { action: Newest(id) })?;
    let appeal = view.read(&key::AppealOf { action: id })?;
    let is_current = action.is_current(view, id)?;
    let is_first_instance = match appeal.as_ref().map(|it: &Appeal| it.status) {
        None => action.appeal.is_none(),
        Some(AppealStatus::Overturned) => false,
        Some(AppealStatus::Open | AppealStatus::Upheld) => view.has(&Queue::renewable_key(id))?,
    };
    let is_barred = match action.target.subject {
        Subject::Video(video) if action.measure.is_takedown() => view.has(&key::BarOf { video })?,
        _ => false,
    };
    Ok(ActionItem {
        id,
        is_barred,
        can_appeal: action.measure.is_adverse() && is_first_instance && is_current,
        is_in_force: is_current && action.in_force().is_some(),
        restriction: outcome::restriction(view, &action)?,
        action,
        appeal,
    })
}

/// Returns up to `limit` entries of the audit log, or of its part about `user`: latest first, after `after`.
///
/// Decisions about `viewer` are omitted, since they would reveal reports, legal holds and moderators.
pub fn audit_log(
    view: &impl View,
    viewer: Option<UserId>,
    user: Option<UserId>,
    after: Option<u64>,
    limit: usize,
) -> Result<Vec<ActionItem>, Fault> {
    let is_hidden = |it: &Action| {
        Some(it.target.user) == viewer
            && !matches!(it.measure, Measure::ChangeSetting | Measure::RetryJobs)
    };
    let is_shown =
        |item: &Result<ActionItem, Fault>| !matches!(item, Ok(it) if is_hidden(&it.action));
    if let Some(user) = user {
        let listed = view.list_from::<key::ActionOn>(user, below::<key::ActionOn>(user, after));
        let items = listed.map(|entry| get(view, entry?.0.action.0));
        return items.filter(is_shown).take(limit).collect();
    }
    let listed = view.list_from::<key::ActionById>((), below::<key::ActionById>((), after));
    let items = listed.map(|entry| get(view, entry?.0.action.0));
    items.filter(is_shown).take(limit).collect()
}

/// Like [`audit_log`], for the actions about one video. It reads those about its author.
pub fn about_video(
    view: &impl View,
    viewer: Option<UserId>,
    video: VideoId,
    after: Option<u64>,
    limit: usize,
) -> Result<Vec<ActionItem>, Fault> {
    let author = view.read(&key::VideoById { video })?.map(|it| it.author);
    let Some(user) = author.filter(|_| author != viewer) else {
        return Ok(Vec::new());
    };
    let listed = view.list_from::<key::ActionOn>(user, below::<key::ActionOn>(user, after));
    let items = listed.map(|entry| {
        let action = entry?.0.action;
        let subject = named(view, &key::ActionById { action })?.target.subject;
        let is_about = subject == Subject::Video(video);
        is_about.then(|| get(view, action.0)).transpose()
    });
    items.filter_map(Result::transpose).take(limit).collect()
}

/// Returns the actions that `user` is told about: latest first, after `after`. Do not show [`Action::by`].
pub fn notices(
    view: &impl View,
    user: UserId,
    after: Option<u64>,
) -> impl Iterator<Item = Result<ActionItem, Fault>> {
    let listed = view.list_from::<key::Notice>(user, below::<key::Notice>(user, after));
    listed.map(|entry| get(view, entry?.0.action.0))
}

/// Returns the [`case::version`] of `target`. From level 15 on, it covers the text of the appeal against `appealed`,
/// which can be replaced.
pub(super) fn version(
    view: &impl View,
    target: Target,
    appealed: Option<u64>,
) -> Result<u64, Fault> {
    let appeal = match appealed {
        Some(action) if level::of(view)? >= level::V0_14 => view.read(&key::AppealOf { action })?,
        _ => None,
    };
    Ok(case::version(view, target)? ^ appeal.map_or(0, |it| slot::fnv1a(it.text.as_bytes())))
}

/// Returns whether `author` has an open appeal against a decision about `video`. Older notices than the latest
/// [`SEARCHED_NOTICES_MAX`] do not count.
pub(crate) fn is_video_appealed(
    view: &impl View,
    author: UserId,
    video: VideoId,
) -> Result<bool, Fault> {
    use Measure::{Hold, Label, TakeDown, TakeDownPost, Warn};
    for entry in view
        .list::<key::Notice>(author, None)
        .take(SEARCHED_NOTICES_MAX)
    {
        let action = entry?.0.action;
        if view.has(&Queue::Appeals.key(action.0))? {
            let it = named(view, &key::ActionById { action })?;
            let is_about_content =
                matches!(it.measure, TakeDown | TakeDownPost | Hold | Label(_) | Warn);
            if is_about_content && it.target.subject == Subject::Video(video) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// Lets `user` appeal again, because a thief may have filed the earlier appeals. Rejected ones are removed, and the
/// decisions about them stay in the audit log.
///
/// An open appeal stays until the owner replaces it. Below level 15, it is removed if it can be filed again.
pub(crate) fn allow_appeals_again(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
) -> Result<(), Fault> {
    let notices = tx.db.list::<key::Notice>(user, None);
    for (notice, ()) in notices.collect::<Result<Vec<_>, _>>()? {
        let action = notice.action.0;
        let key = key::AppealOf { action };
        match tx.db.read(&key)?.map(|it| it.status) {
            Some(AppealStatus::Upheld) => {
                tx.db.delete(&key);
                set(tx, &Queue::renewable_key(action), false)?;
            }
            Some(AppealStatus::Open) if tx.has_v0_14() => {
                set(tx, &Queue::renewable_key(action), true)?;
            }
            Some(AppealStatus::Open)
                if get(&tx.db, action)?.action.is_current(&tx.db, action)? =>
            {
                tx.db.delete(&key);
                tx.db.delete(&Queue::Appeals.key(action));
            }
            _ => {}
        }
    }
    Ok(())
}

impl FileAppeal {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = tx.actor()?;
        let id = self.action;
        let action = Newest(id);
        if !tx.db.has(&key::Notice { user, action })? {
            return Err(Rejection::ActionNotFound.into());
        }
        let item = get(&tx.db, id)?;
        if !item.can_appeal {
            return Err(Rejection::CannotAppeal.into());
        }

        let appeal = Appeal {
            status: AppealStatus::Open,
            text: self.text,
            created: tx.stamp,
        };
        tx.db.put(&key::AppealOf { action: id }, &appeal);
        tx.db.put(&Queue::Appeals.key(id), &());
        set(tx, &Queue::renewable_key(id), false)?;
        let target = item.action.target;
        tx.emit(Event::AppealFiled { action: id, target });
        Ok(Reply::Recorded { id })
    }
}
