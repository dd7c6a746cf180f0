//! `/douyin/message/…`: chat between two users. A group counts as an unknown user.
use std::time::Duration;

use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::http::response::json;
use api_common::runtime;
use model::id::{MessageId, UserId};
use model::social::chat::{self, ChatMessage, Part};
use tokio::time::Instant;

use crate::douyin::call::{DouyinCall, NoFields, respond};
use crate::douyin::keepalive::with_keepalive;
use crate::douyin::list;
use crate::douyin::number::Moment;
use crate::douyin::seconds::{MESSAGES_PER_SECOND, WholeSeconds};
use crate::service;
use crate::service::call::session::{Caller, Reader};
use crate::service::long_list;
use crate::service::message::Extras;

/// Read on the async thread: most polls find nothing new.
const INLINE_MAX: usize = 50;

/// `POST /douyin/message/action/`: 1 sends.
pub(crate) async fn action(call: DouyinCall) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let to = call.params.id("to_user_id", UserId)?;
    if !call.params.is_first_action()? {
        return Err(ApiError::new(Code::ActionUnknown, "action_type must be 1"));
    }
    let text = call.params.input("content")?;
    if to.is_group() {
        return Err(Code::UserNotFound.into());
    }
    service::message::send(&call, caller, to, text, Extras::default()).await?;
    respond(&NoFields {})
}

/// `GET /douyin/message/chat/`: ascending; with `pre_msg_time` only later messages. With `wait_ms`,
/// the request waits that long if there is no message. With `cursor`, the latest messages before that one.
pub(crate) async fn chat(mut call: DouyinCall) -> HandlerResult {
    let peer = call.params.id("to_user_id", UserId)?;
    let after = call.params.moment("pre_msg_time");
    let before = list::cursor(&call)?.map(MessageId);
    let part = match (after, before) {
        (None, None) => Part::Latest,
        (None, Some(message)) => Part::Before(message),
        (Some(_), Some(_)) => {
            let reason =
                "cursor selects older messages and pre_msg_time newer ones: send only one of them";
            return Err(ApiError::new(Code::NumberInvalid, reason));
        }
        (Some(moment), None) => Part::After {
            time: moment.last,
            includes_own: call.app.options().chat_poll_includes_own,
        },
    };
    let limit = list::limit(&call, call.app.options().chat_messages_max)?;
    let wait = call.params.number("wait_ms")?.map(Duration::from_millis);
    let (reader, caller) = call.read_as_caller().await?;
    let query = ChatQuery {
        user: caller.user,
        peer,
        part,
        limit,
        is_in_seconds: after.and_then(Moment::second).is_some(),
    };
    let found = query.find(&call, reader).await?;
    long_list::charge(&call, found.messages.len() as u64)?;
    match wait {
        Some(wait) if found.messages.is_empty() && before.is_none() => {
            // Long polls have a separate concurrency limit.
            call.shared.release_slot();
            let trace = call.trace.clone();
            let response = async move {
                let messages = query.wait(&call, caller, wait).await?;
                Ok::<_, ApiError>(call.list_body(MESSAGES, &messages))
            };
            with_keepalive(response, &trace).await
        }
        _ => Ok(json(call.list_body(MESSAGES, &found.messages))),
    }
}

/// The field of the response.
const MESSAGES: &str = "message_list";

/// The messages that a client requests.
#[derive(Clone, Copy)]
struct ChatQuery {
    user: UserId,
    peer: UserId,
    part: Part,
    limit: usize,
    /// The client keeps times in seconds.
    is_in_seconds: bool,
}

impl ChatQuery {
    async fn find(self, call: &DouyinCall, reader: Reader) -> Result<WholeSeconds, ApiError> {
        if !self.is_in_seconds {
            return Ok(WholeSeconds {
                messages: self.read(call, reader).await?,
                next_in: None,
            });
        }
        let now = call.leader_time(&reader.view)?;
        let more = Self {
            limit: self.limit + MESSAGES_PER_SECOND,
            ..self
        };
        let messages = more.read(call, reader).await?;
        Ok(WholeSeconds::of(messages, self.limit, now))
    }

    async fn read(self, call: &DouyinCall, reader: Reader) -> Result<Vec<ChatMessage>, ApiError> {
        let Self {
            user,
            peer,
            part,
            limit,
            ..
        } = self;
        let few = limit.min(INLINE_MAX);
        let mut found = chat::between(&reader.view, user, peer, part, few)?;
        if limit > few && found.as_ref().is_some_and(|messages| messages.len() == few) {
            found = runtime::run(&call.app.parts.blocking, move || {
                chat::between(&reader.view, user, peer, part, limit)
            })
            .await??;
        }
        Ok(found.ok_or(Code::UserNotFound)?)
    }

    /// Reads again whenever a message arrives, until one is found, the time is up, or this node
    /// drains. It holds no view while it waits.
    async fn wait(
        self,
        call: &DouyinCall,
        caller: Caller,
        wait: Duration,
    ) -> Result<Vec<ChatMessage>, ApiError> {
        let app = &call.app;
        let Some(_place) = app.poll_slots.slot(call.origin.client) else {
            return Ok(Vec::new());
        };
        let _waiting = app.parts.load.wait(call.origin.address);
        let poll = app
            .listeners
            .listen(&app.parts.replica, self.user, Some(self.peer));
        let began = Instant::now();
        let end = began + wait.min(app.options().chat_wait());
        loop {
            let WholeSeconds { messages, next_in } =
                self.find(call, call.read_again(caller).await?).await?;
            let looking = Instant::now();
            let is_over = !messages.is_empty()
                || tokio::select! {
                    () = poll.woken() => false,
                    () = tokio::time::sleep_until(end) => true,
                    () = app.drains() => true,
                    () = tokio::time::sleep(next_in.unwrap_or_default()), if next_in.is_some() => false,
                };
            call.trace.waited(looking.elapsed());
            if is_over {
                return Ok(messages);
            }
        }
    }
}
