//! Quotas per user: stored bytes, and actions per UTC day of log time. The limits are in [`crate::cluster::site`].
//!
//! Stored bytes are always counted. Actions are counted only while their quota is set, so a site without
//! quotas writes nothing for them. An operator's [import](crate::cluster::import) is exempt from all quotas.
use serde::{Deserialize, Serialize};

use crate::account::user;
use crate::cluster::setting::SettingSpec;
use crate::cluster::site;
use crate::engine::event::Event;
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::engine::{key, level, record, slot};
use crate::error::{Error, Fault, Rejection};
use crate::id::{UserId, VideoId};
use crate::privacy::visibility::{Role, VideoState};
use crate::time::Timestamp;
use crate::video::media::Status;
use crate::video::upload;
use crate::{text, video};

const DAY_MS: u64 = 24 * 60 * 60 * 1000;
/// How long an account is new.
const NEW_ACCOUNT_MS: u64 = 3 * DAY_MS;
/// How many different comment texts of a user are remembered.
const TEXTS_MAX: usize = 64;
/// What a remix counts per millisecond until it is rendered: about the highest bit rate of 720p. Otherwise a user could
/// queue any number of them.
const UNRENDERED_BYTES_PER_MS: u64 = 400;

/// An action with a daily quota. The order of variants is a stored format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Daily {
    Uploads,
    Comments,
    Conversations,
    Imports,
}

/// What a user did on one day.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DailyUse {
    /// Days since the Unix epoch.
    pub day: u64,
    /// Indexed by the first variants of [`Daily`].
    pub counts: [u64; 3],
    /// Short hashes of the latest comment texts with their counts, least recently used first.
    pub texts: Vec<(u64, u64)>,
    /// See [`site::NEW_ACCOUNT_ACTIONS`]. This field came with version 2.
    pub new_account_actions: u64,
    /// This field came with version 3.
    pub imports: u64,
}

impl DailyUse {
    fn count_mut(&mut self, quota: Daily) -> &mut u64 {
        match quota {
            Daily::Imports => &mut self.imports,
            Daily::Uploads | Daily::Comments | Daily::Conversations => {
                &mut self.counts[quota as usize]
            }
        }
    }
}

impl Daily {
    const ALL: [Self; 4] = [
        Self::Uploads,
        Self::Comments,
        Self::Conversations,
        Self::Imports,
    ];

    pub(crate) fn noun(self) -> &'static str {
        match self {
            Self::Uploads => "uploads",
            Self::Comments => "comments",
            Self::Conversations => "new conversations",
            Self::Imports => "imports",
        }
    }

    fn setting(self) -> SettingSpec {
        match self {
            Self::Uploads => site::UPLOADS,
            Self::Comments => site::COMMENTS,
            Self::Conversations => site::CONVERSATIONS,
            Self::Imports => site::IMPORTS,
        }
    }
}

/// Returns what the videos of `user` count against the storage quota.
pub fn stored_bytes(view: &impl View, user: UserId) -> Result<u64, Fault> {
    Ok(view.read(&key::StoredBy { user })?.unwrap_or_default())
}

/// Returns whether a remix still counts with only its upload, as it did before level 15. Its next
/// change, or a [`QueueJobs`](video::ladder::QueueJobs), corrects that.
pub fn is_outdated(
    view: &impl View,
    video: VideoId,
    record: &record::Video,
) -> Result<bool, Fault> {
    let uploaded = record.video.bytes;
    let user = record.author;
    Ok(
        counted_size(record, level::LATEST).is_some_and(|it| it != uploaded)
            && level::of(view)? >= level::V0_14
            && view.read(&key::SizeOf { user, video })? == Some(uploaded),
    )
}

/// Returns what `user` did on the day of `now`.
pub fn today(view: &impl View, user: UserId, now: Timestamp) -> Result<DailyUse, Fault> {
    let day = now.0 / DAY_MS;
    let stored = view.read(&key::UsedToday { user })?;
    Ok(stored.filter(|it| it.day == day).unwrap_or(DailyUse {
        day,
        ..DailyUse::default()
    }))
}

/// Returns the log time until which `user` is a new account; `None` if that has passed, or the user has a role.
pub fn new_until(
    view: &impl View,
    user: UserId,
    now: Timestamp,
) -> Result<Option<Timestamp>, Fault> {
    let record = view.read(&key::UserById { user })?;
    Ok(record
        .filter(|it| it.standing.role == Role::User)
        .map(|it| Timestamp(it.registered.0.saturating_add(NEW_ACCOUNT_MS)))
        .filter(|end| now < *end))
}

/// Checks that `user` may upload a file of this size at log time `now`.
///
/// # Errors
/// A rejection that names the quota, if not.
pub fn check_upload(
    view: &impl View,
    user: UserId,
    bytes: u64,
    quota: Daily,
    now: Timestamp,
) -> Result<(), Error> {
    check_storage(view, user, bytes, now)?;
    use_once(view, user, quota, now).map(drop)
}

/// Checks that `bytes` more fit beside the videos and the unfinished uploads of `user`.
pub(crate) fn check_storage(
    view: &impl View,
    user: UserId,
    bytes: u64,
    now: Timestamp,
) -> Result<(), Error> {
    if let Some(limit) = site::limit(view, &site::STORED_BYTES)? {
        let used =
            stored_bytes(view, user)?.saturating_add(upload::reserved_bytes(view, user, now)?);
        if used.saturating_add(bytes) > limit {
            return Err(Rejection::StorageQuota { limit, used }.into());
        }
    }
    Ok(())
}

pub(crate) fn spend_upload(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    bytes: u64,
    quota: Daily,
) -> Result<(), Error> {
    if !tx.is_import() {
        check_upload(&tx.db, user, bytes, quota, tx.now)?;
    }
    spend(tx, user, quota)
}

/// Counts a comment. Texts that differ only in ASCII case, spaces or invisible characters are identical.
pub(crate) fn spend_comment(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    comment: &str,
) -> Result<(), Error> {
    spend(tx, user, Daily::Comments)?;
    spend_as_new(tx, user, comment)?;
    if !tx.is_import()
        && let Some(limit) = site::limit(&tx.db, &site::IDENTICAL_COMMENTS)?
    {
        let plain: String = text::visible_part(comment).split_whitespace().collect();
        let hash = slot::fnv1a(plain.to_ascii_lowercase().as_bytes()) & 0xffff_ffff;
        let mut used = today(&tx.db, user, tx.now)?;
        let index = used.texts.iter().position(|(other, _)| *other == hash);
        let count = index.map_or(0, |index| used.texts.remove(index).1);
        if count >= limit {
            let retry_ms = until_tomorrow(tx.now);
            return Err(Rejection::RepeatedComment { limit, retry_ms }.into());
        }
        if used.texts.len() == TEXTS_MAX {
            used.texts.remove(0);
        }
        used.texts.push((hash, count + 1));
        tx.db.put(&key::UsedToday { user }, &used);
    }
    Ok(())
}

/// If `user` is a new account without a role, counts an action that others notice, and each mention in its `text`.
pub(crate) fn spend_as_new(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    text: &str,
) -> Result<(), Error> {
    if tx.has_v0_10()
        && !tx.is_import()
        && let Some(limit) = site::limit(&tx.db, &site::NEW_ACCOUNT_ACTIONS)?
        && new_until(&tx.db, user, tx.now)?.is_some()
    {
        let mut used = today(&tx.db, user, tx.now)?;
        let mentions = match user.is_remote() {
            true => tx.tagged.len(),
            false => user::mentions(&tx.db, text)?.len(),
        };
        used.new_account_actions += 1 + mentions as u64;
        if used.new_account_actions > limit {
            let retry_ms = until_tomorrow(tx.now);
            return Err(Rejection::NewAccountLimit { limit, retry_ms }.into());
        }
        tx.db.put(&key::UsedToday { user }, &used);
    }
    Ok(())
}

/// Counts one action, or rejects it if the quota is used up.
pub(crate) fn spend(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    quota: Daily,
) -> Result<(), Error> {
    if !tx.is_import()
        && let Some(used) = use_once(&tx.db, user, quota, tx.now)?
    {
        tx.db.put(&key::UsedToday { user }, &used);
    }
    Ok(())
}

/// Updates the stored bytes of the videos that the running command has published, changed or deleted.
pub(crate) fn follow_events(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    for index in 0..tx.events.len() {
        if let Event::VideoPublished { video, .. }
        | Event::VideoEdited { video }
        | Event::VideoAccessChanged { video, .. } = tx.events[index]
            && let Some(record) = video::record(&tx.db, video)?
        {
            count(tx, video, &record)?;
        }
    }
    Ok(())
}

/// Resets today's counts of `user` for the [`Daily`] quotas if one of them is used up, and returns whether one was.
///
/// If `is_by_staff`, it always resets them, and also the limits on new accounts and on identical comments.
pub(super) fn renew(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    is_by_staff: bool,
) -> Result<bool, Fault> {
    let key = key::UsedToday { user };
    let mut used = today(&tx.db, user, tx.now)?;
    let mut is_exhausted = false;
    for quota in Daily::ALL {
        let count = std::mem::take(used.count_mut(quota));
        is_exhausted |= site::limit(&tx.db, &quota.setting())?.is_some_and(|limit| count >= limit);
    }
    if is_by_staff {
        forget_user(tx, user)?;
    } else if is_exhausted {
        tx.db.put(&key, &used);
    }
    Ok(is_exhausted)
}

/// Removes what is stored about a deleted user. The stored bytes end with the user's videos.
pub(crate) fn forget_user(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Fault> {
    if tx.db.has(&key::UsedToday { user })? {
        tx.db.delete(&key::UsedToday { user });
    }
    Ok(())
}

/// Returns the bytes that count against the author's quota at the feature level `level`; `None` for a deleted video.
pub(crate) fn counted_size(video: &record::Video, level: u32) -> Option<u64> {
    let mixed = if level < level::V0_14 {
        0
    } else {
        mixed_size(video)
    };
    (video.access.state != VideoState::Deleted).then_some(video.video.bytes.saturating_add(mixed))
}

/// Returns what a remix counts besides its upload, whose size says nothing about the files that contain the source.
fn mixed_size(video: &record::Video) -> u64 {
    match &video.media {
        Some(media) if !video.remix_sources().is_empty() => {
            if media.status == Status::Processing {
                let duration_ms = media.original.duration_ms;
                return duration_ms.saturating_mul(UNRENDERED_BYTES_PER_MS);
            }
            let renditions = media.renditions.iter().map(|it| &it.file);
            let files = renditions.chain(video.covers());
            files.map(|it| it.bytes).fold(0, u64::saturating_add)
        }
        _ => 0,
    }
}

/// Makes the author's sum include the video's current size. Idempotent.
pub(crate) fn count(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &record::Video,
) -> Result<(), Fault> {
    let user = record.author;
    let key = key::SizeOf { user, video };
    let old = tx.db.read(&key)?;
    let new = counted_size(record, tx.totals.level);
    match new {
        _ if new == old => return Ok(()),
        Some(size) => tx.db.put(&key, &size),
        None => tx.db.delete(&key),
    }
    let rest = stored_bytes(&tx.db, user)?.checked_sub(old.unwrap_or(0));
    let wrong =
        || Fault("a sum of stored bytes would become negative: run `yin verify`".to_owned());
    match rest.ok_or_else(wrong)?.saturating_add(new.unwrap_or(0)) {
        0 => tx.db.delete(&key::StoredBy { user }),
        bytes => tx.db.put(&key::StoredBy { user }, &bytes),
    }
    Ok(())
}

/// Returns the user's record after one more action; `None` if the quota is not set.
fn use_once(
    view: &impl View,
    user: UserId,
    quota: Daily,
    now: Timestamp,
) -> Result<Option<DailyUse>, Error> {
    let Some(limit) = site::limit(view, &quota.setting())? else {
        return Ok(None);
    };
    let mut used = today(view, user, now)?;
    let count = used.count_mut(quota);
    if *count >= limit {
        let retry_ms = until_tomorrow(now);
        return Err(Error::Rejected(Rejection::DailyQuota {
            quota,
            limit,
            retry_ms,
        }));
    }
    *count += 1;
    Ok(Some(used))
}

fn until_tomorrow(now: Timestamp) -> u64 {
    DAY_MS - now.0 % DAY_MS
}
