//! Chat messages.
use model::command::Operation;
use model::id::UserId;
use model::message::SendMessage;
use raft::interface::Written;

use crate::http::error::ApiError;
use crate::service::call::Call;
use crate::service::session::Caller;
use crate::service::text::{self, Input};

const TEXT_CHARACTERS_MAX: usize = 500;

/// Validates and sends a message.
pub(crate) async fn send(
    call: &Call,
    caller: Caller,
    to: UserId,
    text: Input<'_>,
) -> Result<Written, ApiError> {
    let lines = text::lines(text.field, text.value, TEXT_CHARACTERS_MAX)?;
    let text = call
        .app
        .filtered(text.field, lines, |words| words.messages)?;
    let operation = Operation::SendMessage(SendMessage { to, text });
    call.write(Some(caller.token), operation).await
}
