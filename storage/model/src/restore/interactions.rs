//! The rules for likes, reposts, bookmarks, alerts and pinned videos. Only those that both states have are kept.
use super::content::both_videos;
use super::has_user;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::{Error, Fault};
use crate::id::{UserId, VideoId};
use crate::social::notification::{self, Kind};
use crate::social::saved::{self, Collection, Saved};
use crate::social::{comment, favorite, post_alert};
use crate::video::pin;

pub(super) fn like<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::Favorite,
) -> Result<(), Error> {
    let key::Favorite { video, user } = key;
    if !latest.has(&key)?
        && both_remain(tx, latest, user, video)?
        && let Some(sequence) = favorite::remove(tx, user, video)?
    {
        tx.db.put(&key::FavoriteEnded { video, user }, &sequence);
    }
    Ok(())
}

pub(super) fn comment_like<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::CommentLike,
) -> Result<(), Error> {
    if !latest.has(&key)? && both_remain(tx, latest, key.user, key.video)? {
        comment::change::unlike(tx, &key)?;
    }
    Ok(())
}

pub(super) fn saved<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::SavedOf,
) -> Result<(), Error> {
    let Saved { bookmark, repost } = latest.read(&key)?.unwrap_or_default();
    for (collection, position) in [
        (Collection::Bookmarks, bookmark),
        (Collection::Reposts, repost),
    ] {
        if position == 0 && has_user(tx, latest, key.user)? {
            saved::remove(tx, key.user, collection, key.video)?;
        }
    }
    Ok(())
}

pub(super) fn alerts<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::SubscribedTo,
) -> Result<(), Error> {
    let key::SubscribedTo { user, author } = key;
    if !latest.has(&key)? && has_user(tx, latest, user)? && has_user(tx, latest, author)? {
        post_alert::unsubscribe(tx, user, author)?;
    }
    Ok(())
}

pub(super) fn notifications<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::NotificationSummary,
) -> Result<(), Error> {
    let mut summary = notification::settings(&tx.db, key.user)?;
    let mut added = notification::settings(latest, key.user)?.disabled & !summary.disabled;
    if !tx.has_v0_14() {
        added &= !(1 << Kind::Post as u64);
    }
    if added != 0 && has_user(tx, latest, key.user)? {
        summary.disabled |= added;
        tx.db.put(&key, &summary);
    }
    Ok(())
}

pub(super) fn pins<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::PinsOf,
) -> Result<(), Error> {
    let kept = pin::ids(latest, key.user)?;
    for video in pin::ids(&tx.db, key.user)? {
        if !kept.contains(&video) && both_remain(tx, latest, key.user, video)? {
            pin::remove(tx, key.user, video)?;
        }
    }
    Ok(())
}

/// Returns whether both states have `user`, `video` and its author, so that no purge explains a difference.
fn both_remain<V: View>(
    tx: &Transaction<'_, V>,
    latest: &V,
    user: UserId,
    video: VideoId,
) -> Result<bool, Fault> {
    let Some((record, _)) = both_videos(tx, latest, video)? else {
        return Ok(false);
    };
    Ok(has_user(tx, latest, user)? && has_user(tx, latest, record.author)?)
}
