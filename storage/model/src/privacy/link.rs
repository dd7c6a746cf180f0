//! Which users have the link of an unlisted video.
//!
//! A user who likes, comments on or bookmarks it has shown the link. That user's own likes and notifications may
//! therefore contain the video, and with it the link, until its author changes the audience.
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::record::Video;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{UserId, VideoId};
use crate::privacy::visibility::Access;

/// Records that `user` has the link of `video`, if the running command came with it.
pub(crate) fn remember(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    video: VideoId,
    record: &Video,
) {
    let link = record.access.link;
    if tx.has_v0_14() && link != 0 && tx.link == Some(link) && user != record.author {
        tx.db.put(&key::KnownLink { user, video }, &link);
    }
}

/// Returns whether `user` has shown the current link of `video`. It reads nothing unless the video has one.
pub(crate) fn is_known(
    view: &impl View,
    user: UserId,
    video: VideoId,
    access: &Access,
) -> Result<bool, Fault> {
    Ok(access.link != 0 && view.read(&key::KnownLink { user, video })? == Some(access.link))
}
