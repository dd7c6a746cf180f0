//! Ownership marks that this cluster has written to its bucket.
//!
//! A cluster deletes blobs that none of its videos references. That is safe only while no other
//! cluster uses the same prefix. Prefixes contain the cluster id, but a cluster started from a copy
//! of the data has the same id. The leader therefore periodically writes a random *mark*, first to
//! the log and then to the bucket. A cluster that finds a mark missing from its own log is sharing
//! the bucket, and deletes nothing.
use serde::{Deserialize, Serialize};

use crate::account::profile::{self, AvatarId};
use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::{UserId, VideoId};
use crate::video::BlobRef;
use crate::video::replaced::{self, ReplacedFile};

/// How many marks the state remembers: the latest. The sweeper deletes older ones from the bucket.
pub const MARKS_MAX: usize = 64;

/// A random number that is used once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark(pub [u8; 16]);

/// Remembers a mark that will be written to the bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MarkBucket {
    pub mark: Mark,
}

/// What the log knows about the bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bucket {
    /// Oldest first, at most [`MARKS_MAX`].
    pub marks: Vec<Mark>,
    /// Set by a `ClaimBucket` of release 0.9.0, and never read.
    pub is_claimed: bool,
}

/// Returns what the log knows about the bucket.
pub fn known(view: &impl View) -> Result<Bucket, Fault> {
    Ok(view.read(&key::BucketKnown {})?.unwrap_or_default())
}

/// The object that references a blob.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlobOwner {
    /// The blob is this video's file, a rendition or its cover.
    Video(VideoId),
    Avatar(AvatarId),
}

impl BlobOwner {
    /// Returns what a replaced blob of `user` has belonged to.
    fn former(user: UserId, record: &ReplacedFile) -> Self {
        let tag = profile::avatar_tag(&record.file);
        let avatar = Self::Avatar(AvatarId { user, tag });
        record.video.map_or(avatar, Self::Video)
    }
}

/// Returns whether a video or an avatar references the blob `key`, or a legal hold keeps it.
pub fn is_used(view: &impl View, key: &str) -> Result<bool, Fault> {
    Ok(owner(view, key)?.is_some())
}

/// Returns whether the state references the blob `key`, or once did.
pub fn is_known(view: &impl View, key: &str) -> Result<bool, Fault> {
    Ok(is_used(view, key)?
        || replaced::since(view, key)?.is_some()
        || view.has(&key::RetiredBlob { key: key.into() })?)
}

/// Returns the video or avatar that references the blob `key`, or for which a legal hold keeps it.
pub fn owner(view: &impl View, key: &str) -> Result<Option<BlobOwner>, Fault> {
    if let Some(video) = view.read(&key::UsedBlob { key: key.into() })? {
        return Ok(Some(BlobOwner::Video(video)));
    }
    if let Some(avatar) = view.read(&key::UsedAvatar { key: key.into() })? {
        return Ok(Some(BlobOwner::Avatar(avatar)));
    }
    let kept = replaced::kept(view, key)?;
    Ok(kept.map(|(user, record)| BlobOwner::former(user, &record)))
}

/// Returns up to `limit` referenced or kept blobs with their owners, in key order, after the key `after`.
pub fn used(
    view: &impl View,
    after: Option<&str>,
    limit: usize,
) -> Result<Vec<(String, BlobOwner)>, Fault> {
    let video = after.map(|key| key::UsedBlob { key: key.into() });
    let videos = view.list((), video.as_ref()).take(limit);
    let videos = videos.map(|entry| entry.map(|(blob, id)| (blob.key, BlobOwner::Video(id))));
    let avatar = after.map(|key| key::UsedAvatar { key: key.into() });
    let avatars = view.list((), avatar.as_ref()).take(limit);
    let avatars = avatars.map(|entry| entry.map(|(blob, id)| (blob.key, BlobOwner::Avatar(id))));
    let mut blobs = videos.chain(avatars).collect::<Result<Vec<_>, _>>()?;
    for hold in view.list((), None) {
        let (key::LegalHold { user }, _) = hold?;
        let last = after.map(|key| key::ReplacedOf {
            user,
            key: key.into(),
        });
        for entry in view.list(user, last.as_ref()).take(limit) {
            let (kept, record) = entry?;
            blobs.push((kept.key, BlobOwner::former(user, &record)));
        }
    }
    blobs.sort_by(|one, other| one.0.cmp(&other.0));
    blobs.truncate(limit);
    Ok(blobs)
}

/// Returns the size, checksum and type of a blob that [`used`] listed.
///
/// # Errors
/// [`Fault`] if the state cannot be read, or `owner` does not reference `key`.
pub fn blob(view: &impl View, key: &str, owner: BlobOwner) -> Result<BlobRef, Fault> {
    let found = match owner {
        BlobOwner::Video(video) => view
            .read(&key::VideoById { video })?
            .and_then(|it| it.blobs().find(|it| it.key == key).cloned()),
        BlobOwner::Avatar(AvatarId { user, tag }) => view.read(&key::AvatarOf { user, tag })?,
    };
    // An avatar that was set again has the same tag, and another blob.
    let found = match found.filter(|it| it.key == key) {
        None => replaced::kept(view, key)?.map(|(_, record)| record.file),
        found => found,
    };
    found.ok_or_else(|| Fault(format!("{owner:?} does not reference the blob {key}")))
}

/// Rejects a blob that was retired or replaced, or that already has an owner.
pub(crate) fn check_unreferenced(view: &impl View, key: &str) -> Result<(), Error> {
    if is_known(view, key)? {
        return Err(Rejection::BlobRetired.into());
    }
    Ok(())
}

impl MarkBucket {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let mut bucket = known(&tx.db)?;

        bucket.marks.push(self.mark);
        let too_many = bucket.marks.len().saturating_sub(MARKS_MAX);
        bucket.marks.drain(..too_many);
        tx.db.put(&key::BucketKnown {}, &bucket);
        Ok(Reply::Done)
    }
}
