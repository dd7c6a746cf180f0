//! Deleting videos and accounts.
//!
//! A deletion takes effect in one log entry of bounded size: it changes the object's state, which hides it
//! from everybody, and queues a [purge] of its data. The record then stays as a *stub*, with
//! ids and times only, so that no reference to it becomes invalid.
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::account::token::{self, SessionId};
use crate::account::user;
use crate::account::{self, Recovery};
use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::record::User;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::{UserId, VideoId};
use crate::legacy;
use crate::privacy::purge::{self, Part, PurgeId};
use crate::privacy::visibility::{Access, Standing, UserState, VideoState};
use crate::social::post_alert::announcement;
use crate::video;
use crate::video::job;
use crate::video::job::Task;

/// The author deletes a video, in any state. A suspended author may do so too.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteVideo {
    pub video: VideoId,
}

/// The actor deletes their account. The entry node has checked the password against `verified_hash`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteAccount {
    pub verified_hash: String,
}

/// An operator deletes a video or an account. Needs no session. The order of variants is the log's format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ForceDelete {
    Video(VideoId),
    Account(UserId),
}

/// Returns the key that bars `name`, and names that look alike, after its account was deleted or renamed.
pub(crate) fn barred_name(name: &str) -> key::BarredName {
    let hash = name_hash(&user::canonical_name(name));
    key::BarredName { hash }
}

/// Returns the first 8 bytes of the SHA-256 of `name`, big-endian.
pub(crate) fn name_hash(name: &str) -> u64 {
    let digest = Sha256::digest(name);
    let bytes = digest.iter().take(8);
    bytes.fold(0, |hash, byte| hash << 8 | u64::from(*byte))
}

/// Deletes a video. Returns false, and changes nothing, if it is missing or already deleted.
pub(crate) fn delete_video(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
) -> Result<bool, Fault> {
    let record = video::record(&tx.db, video)?;
    let Some(mut record) = record.filter(|it| it.access.state != VideoState::Deleted) else {
        return Ok(false);
    };
    let author = record.author;
    let access = Access {
        state: VideoState::Deleted,
        ..record.access
    };
    video::set_access(tx, video, &mut record, access)?;
    // Their workers are then rejected, and the sweep removes whatever they have stored.
    // The fingerprint is still needed, or a prompt deletion would let the author upload a copy.
    for task in Task::ALL.into_iter().filter(|it| *it != Task::Fingerprint) {
        job::cancel(tx, task.of(author, video))?;
    }
    video::consent::unmark(tx, video)?;
    video::original::forget(tx, video)?;
    announcement::forget_video(tx, video)?;
    video::remake::set_cover_frame(tx, video, None)?;
    purge::enqueue(tx, PurgeId::of_video(author, video))?;
    Ok(true)
}

/// Deletes an account, and returns its sessions, which have ended. Returns `None`, and changes nothing, if it
/// is missing or already deleted.
pub(crate) fn delete_account(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
) -> Result<Option<Vec<SessionId>>, Error> {
    let record = tx.db.read(&key::UserById { user })?;
    let Some(record) = record.filter(|it| it.standing.state != UserState::Deleted) else {
        return Ok(None);
    };
    // A member may have the same name as a remote account.
    let sessions = match user.is_remote() {
        true => Vec::new(),
        false => end_membership(tx, user, &record)?,
    };
    let standing = Standing {
        state: UserState::Deleted,
        ..record.standing
    };
    user::set_standing(tx, user, standing)?;
    purge::enqueue(tx, PurgeId::of_user(Part::Account, user))?;
    remove_comments_of(tx, user)?;
    Ok(Some(sessions))
}

/// Removes a member's credentials and memberships of groups, and bars the name. Returns the sessions, which have ended.
fn end_membership(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    record: &User,
) -> Result<Vec<SessionId>, Error> {
    let sessions = token::end_sessions(tx, user, |_| true)?;
    tx.db.delete(&key::AccountOf { user });
    account::methods::remove_all(tx, user)?;
    if record.standing.state != UserState::Suspended {
        account::former_identity::release_if_due(tx, user)?;
    }
    if tx.db.has(&key::AdmissionOf { user })? {
        tx.db.delete(&key::AdmissionOf { user });
    }
    // All codes end now. The address stays until the purge, because a legal hold may require it.
    let recovery = Recovery {
        email: account::recovery(&tx.db, user)?.email,
        ..Recovery::default()
    };
    account::store(tx, user, &recovery)?;
    legacy::names::remove(tx, user, &record.name)?;
    tx.db.put(&barred_name(&record.name), &());
    account::rename::remove_history(tx, user)?;
    account::regain::forget_user(tx, user)?;
    crate::social::group::leave_all(tx, user)?;
    crate::federation::member::erase(tx, user)?;
    Ok(sessions)
}

/// Queues the removal of all comments that `user` has written so far, with their replies.
pub(crate) fn remove_comments_of(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
) -> Result<(), Fault> {
    purge::enqueue(tx, PurgeId::of_user(Part::Comments, user))
}

impl DeleteVideo {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        video::own(tx, self.video)?;

        delete_video(tx, self.video)?;
        Ok(Reply::Done)
    }
}

impl DeleteAccount {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = account::verified_actor(tx, &self.verified_hash)?;

        ForceDelete::Account(user).apply(tx)
    }
}

impl ForceDelete {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        match self {
            Self::Video(video) if delete_video(tx, video)? => {
                // This must free the space at once, and a node with a full disk runs no jobs.
                if let Some(record) = video::record(&tx.db, video)? {
                    job::cancel(tx, Task::Fingerprint.of(record.author, video))?;
                }
                Ok(Reply::Done)
            }
            Self::Video(_) => Err(Rejection::VideoNotFound.into()),
            Self::Account(user) => {
                let sessions = delete_account(tx, user)?.ok_or(Rejection::UserNotFound)?;
                Ok(Reply::SessionsEnded { sessions })
            }
        }
    }
}
