//! Comments on videos.
use model::command::{Operation, Reply};
use model::comment::{AddComment, CommentItem};
use model::id::VideoId;

use crate::http::error::{ApiError, Code};
use crate::service::call::Call;
use crate::service::session::Caller;
use crate::service::text::{self, Input};

const TEXT_CHARACTERS_MAX: usize = 500;

/// Validates and adds a comment, and returns it.
pub(crate) async fn add(
    call: &Call,
    caller: Caller,
    video: VideoId,
    text: Input<'_>,
) -> Result<CommentItem, ApiError> {
    let lines = text::lines(text.field, text.value.trim(), TEXT_CHARACTERS_MAX)?;
    let text = call
        .app
        .filtered(text.field, lines, |words| words.comments)?;
    let operation = Operation::AddComment(AddComment { video, text });
    let written = call.write(Some(caller.token), operation).await?;
    let Reply::Commented { comment } = &written.reply else {
        return Err(call.unexpected(&written.reply));
    };
    let reader = call.read_on(caller, &written).await?;
    let author = model::user::profile(&reader.view, Some(caller.user), comment.author)?
        .ok_or(Code::UserNotFound)?;
    Ok(CommentItem {
        id: comment.id,
        author,
        text: comment.text.clone(),
        created: comment.created,
    })
}
