//! What admins do in the browser, and the warnings that they are alerted to.
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::action::{Action, Measure};
use super::{Subject, Target, enforce, role};
use crate::account::alert::Alert;
use crate::account::{self, CODE_LIFETIME_MS, CodeHash, IssueResetCode};
use crate::cluster::access;
use crate::cluster::setting::ChangeSettings;
use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::slot;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::{UserId, VideoId};
use crate::privacy::visibility::{Role, Standing, UserState};
use crate::time::{self, Timestamp};
use crate::video;
use crate::video::ladder::QueueJobs;

/// The width and height of each file of the site's icon, in pixels.
pub const ICON_SIDES: [u64; 2] = [96, 512];
/// A warning is new again after it has not been reported for this long.
const REMEMBERED_MS: u64 = 24 * 60 * 60 * 1000;
/// In the history of settings, this precedes the id of an admin. Unlike a name, an id needs no erasure.
const AUTHOR: &str = "user ";

/// The actor, who must be an admin, makes a change. The audit log records it, unless it had no effect.
///
/// The order of variants is the log's format: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Administer {
    /// The entry node has checked the value, and that admins may change this setting.
    Setting {
        name: String,
        /// Empty: reset to the default.
        value: String,
        /// The revision that the admin saw. If it is not the latest, the rejection is `SubjectChanged`.
        seen: Option<u64>,
    },
    /// PNG files with the [`ICON_SIDES`]. `None` restores the built-in icon.
    Icon(Option<[Vec<u8>; 2]>),
    /// Queues the failed jobs of a video again.
    RetryJobs(VideoId),
    /// Issues an operator's reset code, and alerts its user. Staff are excluded, so that no admin can act under the name
    /// of a colleague, and no stolen session can replace its own password.
    ResetLink(UserId, CodeHash),
}

/// The leader reports the topics of the current warnings. Admins are alerted if one is new.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportWarnings {
    pub topics: Vec<u64>,
}

/// When each topic was last reported, by log time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Warnings(pub BTreeMap<u64, Timestamp>);

/// Returns the admin whom an author in the history of settings names; `None` for an operator.
#[must_use]
pub fn author_id(author: &str) -> Option<UserId> {
    author.strip_prefix(AUTHOR)?.parse().ok().map(UserId)
}

/// Returns whether the site has an admin who can be alerted.
pub fn has_admin(view: &impl View) -> Result<bool, Fault> {
    Ok(!role::holders(view, Role::Admin)?.is_empty())
}

/// Returns the hash of the stored icon's files; `None` if there are none.
pub(crate) fn icon_hash(view: &impl View) -> Result<Option<u64>, Fault> {
    view.list((), None).try_fold(None, |hash, entry| {
        let (key::IconFile { side }, png) = entry?;
        Ok(Some(
            hash.unwrap_or(0) ^ slot::fnv1a(&png).wrapping_add(side),
        ))
    })
}

/// Ends the reset links that could no longer be created: those by a former admin, and those for new staff.
pub(crate) fn follow_standing(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    old: Standing,
    new: Standing,
) -> Result<(), Fault> {
    let is_admin = |it: Standing| it.role == Role::Admin && it.state == UserState::Active;
    if is_admin(old) && !is_admin(new) {
        cancel_reset_links(tx, |by, _| by == Some(user))?;
    } else if old.role == Role::User && new.role > Role::User {
        cancel_reset_links(tx, |_, owner| owner == user)?;
    }
    Ok(())
}

/// Ends the operator's code of each user with a recent reset link that `is_ended` selects by its
/// creator and its user. Reads the audit log of the last [`CODE_LIFETIME_MS`].
pub(crate) fn cancel_reset_links(
    tx: &mut Transaction<'_, impl View>,
    is_ended: impl Fn(Option<UserId>, UserId) -> bool,
) -> Result<(), Fault> {
    if !tx.has_v0_11() {
        return Ok(());
    }
    let mut users = Vec::new();
    for entry in tx.db.list::<key::ActionById>((), None) {
        let (key, action) = entry?;
        // An id is at least the log time of its action.
        if key.action.0.saturating_add(CODE_LIFETIME_MS) <= tx.now.0 {
            break;
        }
        if action.measure == Measure::ResetLink && is_ended(action.by, action.target.user) {
            users.push(action.target.user);
        }
    }
    for user in users {
        let mut recovery = account::recovery(&tx.db, user)?;
        recovery.operator_reset = None;
        account::store(tx, user, &recovery)?;
    }
    Ok(())
}

impl Administer {
    pub(crate) fn level(&self) -> u32 {
        match self {
            Self::Setting { name, value, .. } => access::level(name, value),
            _ => level::UNSET,
        }
    }

    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let admin = tx.actor_with(Role::Admin)?;
        let account = |user| Target {
            user,
            subject: Subject::User(user),
        };
        let entry = match self {
            Self::Setting { name, value, seen } => change_setting(tx, admin, &name, &value, seen)?
                .then_some((account(admin), Measure::ChangeSetting, name)),
            Self::Icon(files) => set_icon(tx, files)?.then(|| {
                (
                    account(admin),
                    Measure::ChangeSetting,
                    "site.icon".to_owned(),
                )
            }),
            Self::RetryJobs(video) => {
                retry_jobs(tx, video)?.map(|target| (target, Measure::RetryJobs, String::new()))
            }
            Self::ResetLink(user, code) => {
                issue_reset_code(tx, user, code)?;
                Some((account(user), Measure::ResetLink, String::new()))
            }
        };
        if let Some((target, measure, reason)) = entry {
            let action = Action {
                by: Some(admin),
                is_automated: false,
                ..enforce::automated(target, measure, reason, tx.stamp)
            };
            enforce::record(tx, &action)?;
        }
        Ok(Reply::Done)
    }
}

impl ReportWarnings {
    /// Returns whether the report has a new topic, or one that would otherwise be forgotten soon.
    pub fn is_due(&self, view: &impl View) -> Result<bool, Fault> {
        let known = view.read(&key::Warned {})?.unwrap_or_default();
        let now = time::log_time(view)?;
        let is_recent = |topic| {
            known
                .0
                .get(topic)
                .is_some_and(|at| at.0 + REMEMBERED_MS / 2 > now.0)
        };
        Ok(!self.topics.iter().all(is_recent))
    }

    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let mut known = tx.db.read(&key::Warned {})?.unwrap_or_default();
        known.0.retain(|_, at| at.0 + REMEMBERED_MS > tx.now.0);
        let count = known.0.len();

        known
            .0
            .extend(self.topics.iter().map(|topic| (*topic, tx.now)));
        tx.db.put(&key::Warned {}, &known);
        if known.0.len() > count {
            for admin in role::holders(&tx.db, Role::Admin)? {
                Alert::SiteWarning.send(tx, admin)?;
            }
        }
        Ok(Reply::Done)
    }
}

/// Returns whether the value has changed.
fn change_setting(
    tx: &mut Transaction<'_, impl View>,
    admin: UserId,
    name: &str,
    value: &str,
    seen: Option<u64>,
) -> Result<bool, Error> {
    let stored = tx.db.read(&key::Configured { name: name.into() })?;
    let (old, latest) = stored.map(|it| (it.value, it.revision)).unwrap_or_default();
    if old == value {
        return Ok(false);
    }
    if seen.is_some_and(|seen| seen != latest) {
        return Err(Rejection::SubjectChanged.into());
    }
    let change = ChangeSettings {
        author: format!("{AUTHOR}{admin}"),
        ..ChangeSettings::one(name, value, latest)
    };
    change.apply(tx).map(|_| true)
}

/// Returns whether the icon has changed.
fn set_icon(
    tx: &mut Transaction<'_, impl View>,
    files: Option<[Vec<u8>; 2]>,
) -> Result<bool, Fault> {
    let old = tx.db.read(&key::IconTag {})?;
    for (index, side) in ICON_SIDES.into_iter().enumerate() {
        match &files {
            Some(files) => tx.db.put(&key::IconFile { side }, &files[index]),
            None => tx.db.delete(&key::IconFile { side }),
        }
    }
    let new = icon_hash(&tx.db)?;
    match new {
        Some(tag) => tx.db.put(&key::IconTag {}, &tag),
        None => tx.db.delete(&key::IconTag {}),
    }
    Ok(new != old)
}

/// Returns `None` if no job of the video had failed.
fn retry_jobs(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
) -> Result<Option<Target>, Error> {
    let retry = QueueJobs {
        video,
        repeats_failed: true,
    };
    let is_queued = retry.apply(tx)? != Reply::Swept { removed: 0 };
    let record = video::record(&tx.db, video)?.filter(|_| is_queued);
    Ok(record.map(|it| Target {
        user: it.author,
        subject: Subject::Video(video),
    }))
}

fn issue_reset_code(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    code: CodeHash,
) -> Result<(), Error> {
    let standing = tx.db.read(&key::UserById { user })?.map(|it| it.standing);
    let standing = standing.filter(|it| it.state != UserState::Deleted);
    if standing.ok_or(Rejection::UserNotFound)?.role > Role::User {
        return Err(Rejection::RoleRequired.into());
    }
    account::provider::check_optional(&tx.db)?;
    let mailed_to = None;
    IssueResetCode {
        user,
        code,
        mailed_to,
    }
    .apply(tx)?;
    Ok(Alert::ResetLinkCreated.send(tx, user)?)
}
