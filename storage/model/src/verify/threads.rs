//! Checks that replies, thread entries, likes, pins and the counts of comments agree.
use super::Audit;
use crate::engine::key::{self, Newest};
use crate::engine::read::Read;
use crate::engine::record::Comment;
use crate::engine::view::View;
use crate::error::Fault;
use crate::social::comment::comment_key;

/// Checks the thread entry of a reply, and the reply count of a comment that has one.
pub(super) fn comment<V: View>(
    audit: &mut Audit<'_, V>,
    key: &key::CommentOn,
    record: &Comment,
) -> Result<(), Fault> {
    let video = key.video;
    let id = key.comment.0;
    if let Some(parent) = record.reply_to {
        audit.expect(
            key,
            &key::ReplyTo {
                video,
                parent,
                reply: id,
            },
            (),
        )?;
    }
    // A count that is wrongly zero is found from the thread's entries, which saves a scan per comment.
    if record.reply_count > 0 {
        let mut replies = audit.view.list::<key::ReplyTo>((video, id), None);
        let count = replies.try_fold(0, |count, entry| entry.map(|_| count + 1))?;
        audit.compare(
            || format!("comment {id} reply_count"),
            &record.reply_count,
            &count,
        );
    }
    if record.like_count > 0 {
        let mut likes = audit.view.list::<key::CommentLike>((video, id), None);
        let count = likes.try_fold(0, |count, entry| entry.map(|_| count + 1))?;
        audit.compare(
            || format!("comment {id} like_count"),
            &record.like_count,
            &count,
        );
    }
    super::ranking::comment(audit, key, record)
}

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (
            key @ key::ReplyTo {
                video,
                parent,
                reply,
            },
            (),
        ) = entry?;
        let stored = |id| key::CommentOn {
            video,
            comment: Newest(id),
        };
        let is_reply = move |it: &Comment| it.reply_to == Some(parent);
        audit.expect_that(&key, &stored(reply), "a reply in this thread", is_reply)?;
        let is_parent = |it: &Comment| it.reply_to.is_none() && it.reply_count > 0;
        audit.expect_that(
            &key,
            &stored(parent),
            "a top-level comment with replies",
            is_parent,
        )?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::PinnedComment { video }, id) = entry?;
        let claim = "a top-level comment";
        audit.expect_that(&key, &comment_key(video, id), claim, |it| {
            it.reply_to.is_none()
        })?;
    }
    likes(audit)
}

fn likes<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (
            key @ key::CommentLike {
                video,
                comment,
                user,
            },
            (),
        ) = entry?;
        audit.expect(&key, &key::CommentLikeBy { user, comment }, video)?;
        audit.lookup(&comment_key(video, comment), move |audit, stored| {
            let is_counted = stored.is_none_or(|it| it.like_count > 0);
            audit.compare(
                || format!("comment {comment} counts its likes"),
                &is_counted,
                &true,
            );
            Ok(())
        })?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::CommentLikeBy { user, comment }, video) = entry?;
        audit.expect(
            &key,
            &key::CommentLike {
                video,
                comment,
                user,
            },
            (),
        )?;
    }
    Ok(())
}
