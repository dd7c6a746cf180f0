//! Checks that replies, thread entries and reply counts agree.
use super::Audit;
use crate::engine::key::{self, Newest};
use crate::engine::read::Read;
use crate::engine::record::Comment;
use crate::engine::view::View;
use crate::error::Fault;

/// Checks the thread entry of a reply, and the reply count of a comment that has one.
pub(super) fn comment<V: View>(
    audit: &mut Audit<'_, V>,
    key: &key::CommentOn,
    record: &Comment,
) -> Result<(), Fault> {
    let (video, id) = (key.video, key.comment.0);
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
    Ok(())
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
    Ok(())
}
