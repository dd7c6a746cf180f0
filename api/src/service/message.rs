//! Chat messages.
use api_common::http::error::ApiError;
use model::engine::idempotency::fingerprint;
use model::engine::level;
use model::id::UserId;
use model::privacy::visibility::VideoRef;
use model::social::message::SendMessage;
use raft::interface::Written;

use crate::service::call::Call;
use crate::service::call::session::Caller;
use crate::service::text::{self, Input};
use crate::service::video::with_link;

const TEXT_CHARACTERS_MAX: usize = 500;

/// Validates and sends a message. One with a video needs no text. Unless `keeps_unread`, it marks the conversation as
/// read.
pub(crate) async fn send(
    call: &Call,
    caller: Caller,
    to: UserId,
    text: Input<'_>,
    video: Option<VideoRef>,
    keeps_unread: bool,
) -> Result<Written, ApiError> {
    let lines = match video {
        Some(_) if text.value.trim().is_empty() => String::new(),
        _ => text::lines(text.field, text.value, TEXT_CHARACTERS_MAX)?,
    };
    let operation = |text, keeps_unread| {
        let link = video.and_then(|it| it.link);
        let video = video.map(|it| it.id);
        with_link(
            link,
            SendMessage {
                to,
                text,
                video,
                keeps_unread,
            },
        )
    };
    // A retry may differ in `keeps_unread`, if the cluster was upgraded in between.
    let sent = fingerprint(&operation(lines.clone(), false));
    // Below this level, no message moves the read mark.
    let keeps_unread = keeps_unread && call.has_level(level::V0_13).await?;
    let filtered = call.app.filtered(text.field, lines, |words| words.messages);
    let checked = filtered.map(|text| operation(text, keeps_unread));
    call.write_checked(caller, sent, checked).await
}
