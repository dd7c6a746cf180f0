//! Checks that the ranking of comments has exactly the top-level comments with likes.
use super::Audit;
use crate::engine::key::{self, Key as _};
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::record::Comment;
use crate::engine::view::View;
use crate::error::Fault;
use crate::social::comment::{comment_key, ranking};

/// Checks that a comment has its entry, unless the upgrade has not reached it yet.
pub(super) fn comment<V: View>(
    audit: &mut Audit<'_, V>,
    key: &key::CommentOn,
    record: &Comment,
) -> Result<(), Fault> {
    let id = key.comment.0;
    let Some(entry) = ranking::entry(key.video, id, record) else {
        return Ok(());
    };
    let unranked = audit.view.read(&key::UnrankedFrom {})?;
    let is_reached = unranked.is_none_or(|from| key::CommentLike::prefix((key.video, id)) < from);
    if audit.totals.level >= level::V0_14 && is_reached {
        audit.expect(key, &entry, record.author)?;
    }
    Ok(())
}

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list::<key::TopComment>((), None) {
        let (key, author) = entry?;
        let expected = Some(key.clone());
        let video = key.video;
        let id = key.comment.0;
        let claim = "a top-level comment with this author and these likes";
        audit.expect_that(&key, &comment_key(video, id), claim, move |it| {
            it.author == author && ranking::entry(video, id, it) == expected
        })?;
    }
    if let Some(from) = audit.view.read(&key::UnrankedFrom {})? {
        let is_valid = from.starts_with(key::CommentLike::TAG);
        let what = || "the ranking of comments continues at a like".to_owned();
        audit.compare(what, &is_valid, &true);
    }
    Ok(())
}
