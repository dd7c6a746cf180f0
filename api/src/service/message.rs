//! Chat messages.
use model::id::UserId;
use model::message::{SendMessage, SendVideo};
use model::visibility::VideoRef;
use raft::interface::Written;

use crate::http::error::ApiError;
use crate::service::call::Call;
use crate::service::session::Caller;
use crate::service::text::{self, Input};
use crate::service::video::with_link;

const TEXT_CHARACTERS_MAX: usize = 500;

/// Validates and sends a message. One with a video needs no text.
pub(crate) async fn send(
    call: &Call,
    caller: Caller,
    to: UserId,
    text: Input<'_>,
    video: Option<VideoRef>,
) -> Result<Written, ApiError> {
    let lines = match video {
        Some(_) if text.value.trim().is_empty() => String::new(),
        _ => text::lines(text.field, text.value, TEXT_CHARACTERS_MAX)?,
    };
    let text = call
        .app
        .filtered(text.field, lines, |words| words.messages)?;
    let message = SendMessage { to, text };
    let operation = match video {
        Some(VideoRef { id: video, link }) => with_link(link, SendVideo { message, video }),
        None => message.into(),
    };
    call.write(Some(caller.token), operation).await
}
