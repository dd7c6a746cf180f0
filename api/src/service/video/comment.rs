//! Comments on videos.
use api_common::http::error::{ApiError, Code};
use model::engine::command::{Operation, Reply};
use model::engine::idempotency::fingerprint;
use model::id::CommentId;
use model::privacy::visibility::VideoRef;
use model::social::comment::change::EditComment;
use model::social::comment::{self, AddComment, AddReply, CommentItem};
use raft::interface::Written;

use crate::service::call::Call;
use crate::service::call::session::Caller;
use crate::service::text::{self, Input};
use crate::service::video::with_link;

pub(crate) const TEXT_CHARACTERS_MAX: usize = 500;

/// Validates and adds a comment or a reply, and returns it.
pub(crate) async fn add(
    call: &Call,
    caller: Caller,
    VideoRef { id: video, link }: VideoRef,
    reply_to: Option<CommentId>,
    text: Input<'_>,
) -> Result<CommentItem, ApiError> {
    let operation = |text| match reply_to {
        None => with_link(link, AddComment { video, text }),
        Some(reply_to) => with_link(
            link,
            AddReply {
                video,
                reply_to,
                text,
            },
        ),
    };
    let written = write(call, caller, text, operation).await?;
    let (comment, reply_to) = match &written.reply {
        Reply::Commented { comment } => (comment, None),
        Reply::Replied { comment, reply_to } => (comment, Some(*reply_to)),
        other => return Err(call.unexpected(other)),
    };
    let reader = call.read_on(caller, &written).await?;
    // A retry shows the comment as it is stored.
    if let Some(item) = comment::item(&reader.view, video, comment.id)? {
        return Ok(item);
    }
    let author = model::account::user::profile(&reader.view, Some(caller.user), comment.author)?;
    Ok(CommentItem {
        id: comment.id,
        author: author.ok_or(Code::UserNotFound)?,
        text: comment.text.clone(),
        created: comment.created,
        reply_to,
        reply_count: 0,
        like_count: 0,
        edited: None,
        is_pinned: false,
    })
}

/// Validates and replaces the text of a comment, and returns the comment.
pub(crate) async fn edit(
    call: &Call,
    caller: Caller,
    VideoRef { id: video, link }: VideoRef,
    comment: CommentId,
    text: Input<'_>,
) -> Result<CommentItem, ApiError> {
    let operation = |text| {
        with_link(
            link,
            EditComment {
                video,
                comment,
                text,
            },
        )
    };
    let written = write(call, caller, text, operation).await?;
    let view = call.read_on(caller, &written).await?.view;
    Ok(comment::item(&view, video, comment)?.ok_or(Code::CommentNotFound)?)
}

async fn write(
    call: &Call,
    caller: Caller,
    text: Input<'_>,
    operation: impl Fn(String) -> Operation,
) -> Result<Written, ApiError> {
    let lines = text::lines(text.field, text.value.trim(), TEXT_CHARACTERS_MAX)?;
    let sent = fingerprint(&operation(lines.clone()));
    let filtered = call.app.filtered(text.field, lines, |words| words.comments);
    call.write_checked(caller, sent, filtered.map(operation))
        .await
}
