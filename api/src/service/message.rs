//! Chat messages.
use api_common::http::error::ApiError;
use model::engine::idempotency::fingerprint;
use model::id::{MessageId, UserId};
use model::privacy::visibility::VideoRef;
use model::social::message::SendMessage;
use raft::interface::Written;

use crate::service::call::Call;
use crate::service::call::session::Caller;
use crate::service::text::{self, Input};
use crate::service::video::with_link;

const TEXT_CHARACTERS_MAX: usize = 500;

/// The optional parts of a new message.
#[derive(Clone, Copy, Default)]
pub(crate) struct Extras {
    pub(crate) video: Option<VideoRef>,
    pub(crate) reply_to: Option<MessageId>,
    /// Sending does not mark the conversation as read.
    pub(crate) keeps_unread: bool,
}

/// Validates and sends a message to a user or a group. One with a video needs no text.
pub(crate) async fn send(
    call: &Call,
    caller: Caller,
    to: UserId,
    text: Input<'_>,
    extras: Extras,
) -> Result<Written, ApiError> {
    let Extras {
        video,
        reply_to,
        keeps_unread,
    } = extras;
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
                reply_to,
            },
        )
    };
    // Stored fingerprints do not depend on `keeps_unread`.
    let sent = fingerprint(&operation(lines.clone(), false));
    let filtered = call.app.filtered(text.field, lines, |words| words.messages);
    let checked = filtered.map(|text| operation(text, keeps_unread));
    call.write_checked(caller, sent, checked).await
}
