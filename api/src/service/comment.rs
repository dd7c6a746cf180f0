//! Comments on videos.
use model::engine::command::Reply;
use model::engine::idempotency::fingerprint;
use model::engine::key::{CommentOn, Newest};
use model::engine::read::Read as _;
use model::id::CommentId;
use model::privacy::visibility::VideoRef;
use model::social::comment::{AddComment, AddReply, CommentItem};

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
    let sent = fingerprint(&operation(lines.clone()));
    let filtered = call.app.filtered(text.field, lines, |words| words.comments);
    let written = call
        .write_checked(caller, sent, filtered.map(operation))
        .await?;
    let (comment, reply_to) = match &written.reply {
        Reply::Commented { comment } => (comment, None),
        Reply::Replied { comment, reply_to } => (comment, Some(*reply_to)),
        other => return Err(call.unexpected(other)),
    };
    let reader = call.read_on(caller, &written).await?;
    let author = model::account::user::profile(&reader.view, Some(caller.user), comment.author)?
        .ok_or(Code::UserNotFound)?;
    // A retry shows the text as the first request stored it.
    let stored = reader.view.read(&CommentOn {
        video,
        comment: Newest(comment.id),
    })?;
    Ok(CommentItem {
        id: comment.id,
        author,
        text: stored.map_or_else(|| comment.text.clone(), |it| it.text),
        created: comment.created,
        reply_to,
        reply_count: 0,
    })
}
