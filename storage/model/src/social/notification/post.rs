//! The notifications for [alerts about new posts](crate::social::post_alert).
use super::{Kind, join, knows, mentioned, settings, text_of};
use crate::engine::read::Read;
use crate::engine::record::Video;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{UserId, VideoId};

/// Returns the users who have a more specific notification about a new video: it mentions them, or remixes their video.
pub(crate) fn told_otherwise(
    view: &impl View,
    video: VideoId,
    record: &Video,
) -> Result<Vec<UserId>, Fault> {
    let topic = Kind::Mention.about(Some(video), 0);
    let named = mentioned(view, video, &text_of(view, video, record)?)?;
    let mut told = Vec::new();
    for user in named.into_iter().chain(record.remixed_author()) {
        if settings(view, user)?.wants(Kind::Mention) && knows(view, user, topic, record.author)? {
            told.push(user);
        }
    }
    Ok(told)
}

/// Tells `user`, who may see it, of a new video. Returns false if the user has turned these notifications off.
pub(crate) fn add(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    video: VideoId,
    author: UserId,
) -> Result<bool, Fault> {
    let events = tx.events.len();
    let topic = Kind::Post.about(Some(video), 0);
    let group = tx.db.read_once(&topic.key(user))?;
    join(tx, user, topic, Some((author, None)), group)?;
    Ok(tx.events.len() > events)
}
