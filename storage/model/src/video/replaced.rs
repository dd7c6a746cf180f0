//! Blobs that a video or an avatar referenced until they were replaced.
//!
//! Such a blob is no longer served. It stays in the bucket while a backup from before its replacement
//! exists, because a restore would reference it. Each backup location therefore has a *hold*: the time
//! of its oldest backup. A backup's time is a stamp and a replacement's time is log time, which is at
//! least every earlier stamp. So no wrong clock releases a blob early.
//!
//! From level 15 on, a replaced blob has an owner. While that user is under [legal hold](crate::privacy::hold), the
//! blob is *kept*: it is not served, but counts as [in use](crate::cluster::bucket::used).
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::cluster::backup;
use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{NodeId, UserId, VideoId};
use crate::privacy::hold;
use crate::privacy::visibility::VideoState;
use crate::time::Timestamp;
use crate::video::BlobRef;

/// The location that stands for the backups from before level 6, which the state did not record.
pub const BEFORE_UPGRADE: &str = "before-upgrade";

/// What a replaced blob was.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplacedFile {
    /// `None` for an avatar.
    pub video: Option<VideoId>,
    pub file: BlobRef,
}

/// The time of the oldest backup in each location. A directory is listed with the node that sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holds(pub BTreeMap<(String, Option<NodeId>), Timestamp>);

/// Sets the hold of a backup location.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldBlobs {
    pub location: String,
    pub node: Option<NodeId>,
    /// `None` removes the location's holds, of all nodes.
    pub oldest: Option<Timestamp>,
}

/// Returns the holds of all backup locations.
pub fn holds(view: &impl View) -> Result<Holds, Fault> {
    Ok(view.read(&key::BlobHolds {})?.unwrap_or_default())
}

/// Returns the log time at which the blob `key` was replaced; `None` if it was not, or is retired.
pub fn since(view: &impl View, key: &str) -> Result<Option<Timestamp>, Fault> {
    view.read(&key::ReplacedBlob { key: key.into() })
}

/// Returns whether `key` is a replaced blob that a backup may reference.
pub fn is_held(view: &impl View, key: &str) -> Result<bool, Fault> {
    let Some(replaced) = since(view, key)? else {
        return Ok(false);
    };
    for ((location, _), oldest) in holds(view)?.0 {
        if oldest <= replaced && (location != BEFORE_UPGRADE || may_be_original(view, key)?) {
            return Ok(true);
        }
    }
    // The backups from the time of a legal hold reference it too. The purge after the release moves its time past them.
    owner(view, key)?.map_or(Ok(false), |user| hold::is_purge_queued(view, user))
}

/// Returns whether a replaced blob may be an earlier file of a video that still exists. [`BEFORE_UPGRADE`] holds no
/// others, because it never ends by itself.
fn may_be_original(view: &impl View, key: &str) -> Result<bool, Fault> {
    let Some(user) = owner(view, key)? else {
        return Ok(true);
    };
    let key = key.to_owned();
    let Some(video) = view
        .read(&key::ReplacedOf { user, key })?
        .and_then(|it| it.video)
    else {
        return Ok(false);
    };
    let record = view.read(&key::VideoById { video })?;
    Ok(record.is_some_and(|it| it.access.state != VideoState::Deleted))
}

/// Returns the owner and the description of the blob `key`, if it is replaced and a legal hold keeps it.
pub fn kept(view: &impl View, key: &str) -> Result<Option<(UserId, ReplacedFile)>, Fault> {
    match owner(view, key)? {
        Some(user) if view.has(&key::LegalHold { user })? => {
            let key = key.to_owned();
            let record = view.read(&key::ReplacedOf { user, key })?;
            Ok(record.map(|it| (user, it)))
        }
        _ => Ok(None),
    }
}

/// Marks a blob of `user` as replaced.
pub(crate) fn add(tx: &mut Transaction<'_, impl View>, user: UserId, record: ReplacedFile) {
    let now = tx.now;
    let key = record.file.key.clone();
    tx.db.put(&key::ReplacedBlob { key: key.clone() }, &now);
    if tx.has_v0_14() {
        tx.db.put(&key::ReplacedOwner { key: key.clone() }, &user);
        tx.db.put(&key::ReplacedOf { user, key }, &record);
    }
}

/// Marks a blob that `video` no longer names as replaced. A lost one gets no owner, because a legal hold would keep it
/// in use, and so have it reported as lost.
pub(crate) fn add_of_video(
    tx: &mut Transaction<'_, impl View>,
    author: UserId,
    video: VideoId,
    file: BlobRef,
) -> Result<(), Fault> {
    let key = file.key.clone();
    tx.db.delete(&key::UsedBlob { key: key.clone() });
    let video = Some(video);
    add(tx, author, ReplacedFile { video, file });
    let lost = key::LostBlob { key };
    if tx.has_v0_14() && tx.db.has(&lost)? {
        tx.db.delete(&lost);
        forget_owner(tx, &lost.key)?;
    }
    Ok(())
}

/// Removes the owner of a replaced blob, if it has one.
pub(crate) fn forget_owner(tx: &mut Transaction<'_, impl View>, key: &str) -> Result<(), Fault> {
    if let Some(user) = owner(&tx.db, key)? {
        let key = key.to_owned();
        tx.db.delete(&key::ReplacedOwner { key: key.clone() });
        tx.db.delete(&key::ReplacedOf { user, key });
    }
    Ok(())
}

fn owner(view: &impl View, key: &str) -> Result<Option<UserId>, Fault> {
    view.read(&key::ReplacedOwner { key: key.into() })
}

impl HoldBlobs {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let mut holds = holds(&tx.db)?;

        if let Some(oldest) = self.oldest {
            // An earlier archiver with the same oldest backup has the same directory, and would never release its hold.
            if tx.has_v0_14() && backup::location(&tx.db)?.as_ref() == Some(&self.location) {
                holds
                    .0
                    .retain(|(location, _), time| (location, *time) != (&self.location, oldest));
            }
            holds.0.insert((self.location, self.node), oldest);
        } else {
            holds
                .0
                .retain(|(location, _), _| *location != self.location);
        }
        tx.db.put(&key::BlobHolds {}, &holds);
        Ok(Reply::Done)
    }
}
