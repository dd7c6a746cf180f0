//! Checks the comments of a video in the order of their likes.
use std::cmp::Reverse;

use model::engine::level;
use model::engine::memory::Memory;
use model::id::{UserId, VideoId};
use model::social::comment::top;

use super::oracle::Oracle;
use super::replicas::faulty;
use super::{Broken, same};

/// Checks all pages of a video of which `viewer` sees every comment. No history has more than [`top::TOP_MAX`] liked ones.
pub(super) fn check(
    oracle: &Oracle,
    view: &Memory,
    viewer: Option<UserId>,
    video: VideoId,
) -> Result<(), Broken> {
    if oracle.level() < level::V0_14 {
        return Ok(());
    }
    let all = oracle.comments().iter();
    let top_level = all.filter(|it| it.video == video && it.reply_to.is_none());
    let mut known = Vec::from_iter(top_level.map(|it| it.id));
    known.sort_by_key(|&id| {
        let likes = oracle.comment_likes.iter().filter(|it| it.2 == id).count();
        Reverse((oracle.pins.contains(&(video, id)), likes, id))
    });
    let mut seen = Vec::new();
    let mut from = None;
    for _ in 0..=known.len() {
        let page = top::page(view, viewer, video, from, 2).map_err(faulty)?;
        let (items, next) = page.unwrap_or_default();
        seen.extend(items.iter().map(|it| it.id));
        from = next;
        if from.is_none() {
            break;
        }
    }
    same("top comments", &seen, &known)
}
