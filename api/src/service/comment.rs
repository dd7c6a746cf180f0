//! Comments on videos.
use model::command::{Operation, Reply};
use model::comment::{AddComment, AddReply, CommentItem};
use model::id::CommentId;
use model::visibility::VideoRef;

use crate::http::error::{ApiError, Code};
use crate::service::call::Call;
use crate::service::session::Caller;
use crate::service::text::{self, Input};
use crate::service::video::with_link;

const TEXT_CHARACTERS_MAX: usize = 500;

/// Validates and adds a comment or a reply, and returns it.
pub(crate) async fn add(
    call: &Call,
    caller: Caller,
    VideoRef { id: video, link }: VideoRef,
    reply_to: Option<CommentId>,
    text: Input<'_>,
) -> Result<CommentItem, ApiError> {
    let lines = text::lines(text.field, text.value.trim(), TEXT_CHARACTERS_MAX)?;
    let text = call
        .app
        .filtered(text.field, lines, |words| words.comments)?;
    let operation = match reply_to {
        None => Operation::AddComment(AddComment { video, text }),
        Some(reply_to) => Operation::AddReply(AddReply {
            video,
            reply_to,
            text,
        }),
    };
    let written = call
        .write(Some(caller.token), with_link(link, operation))
        .await?;
    let (comment, reply_to) = match &written.reply {
        Reply::Commented { comment } => (comment, None),
        Reply::Replied { comment, reply_to } => (comment, Some(*reply_to)),
        other => return Err(call.unexpected(other)),
    };
    let reader = call.read_on(caller, &written).await?;
    let author = model::user::profile(&reader.view, Some(caller.user), comment.author)?
        .ok_or(Code::UserNotFound)?;
    Ok(CommentItem {
        id: comment.id,
        author,
        text: comment.text.clone(),
        created: comment.created,
        reply_to,
        reply_count: 0,
    })
}
