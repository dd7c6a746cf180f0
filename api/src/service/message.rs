//! Chat messages.
use api_common::http::error::ApiError;
use model::engine::idempotency::fingerprint;
use model::id::UserId;
use model::privacy::visibility::VideoRef;
use model::social::message::SendMessage;
use raft::interface::Written;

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
    let operation = |text| {
        let link = video.and_then(|it| it.link);
        let video = video.map(|it| it.id);
        with_link(link, SendMessage { to, text, video })
    };
    let sent = fingerprint(&operation(lines.clone()));
    let filtered = call.app.filtered(text.field, lines, |words| words.messages);
    call.write_checked(caller, sent, filtered.map(operation))
        .await
}
