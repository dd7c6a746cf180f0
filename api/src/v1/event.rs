//! `GET /v1/events`: one stream of server-sent events for each client.
//!
//! A stream is a function of the replicated state, so any node can continue it: see [`cursor`]. This file decides
//! when to read, and when a stream ends. A stream holds no view between reads, and at most one batch of events.
mod cursor;
mod queues;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use api_common::http::address::ConnectionInfo;
use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::http::response::Unbuffered;
use api_common::limits::connections::Usage;
use api_common::limits::rejections::{NODE_FULL, STREAMS};
use axum::Extension;
use axum::body::Body;
use axum::extract::{FromRequest as _, Request, State};
use axum::response::IntoResponse;
use bytes::Bytes;
use http::Version;
use http::header::CONTENT_TYPE;
use raft::interface::Consistency;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{self, Instant};

use self::cursor::{Cursor, EventId};
pub(super) use self::cursor::{Event, EventKind};
use crate::service::call::Call;
use crate::service::call::session::{Caller, Reader};
use crate::service::listeners::Listener;
use crate::v1::V1;
use crate::v1::call::V1Call;

/// Maximum number of streams on one node. One client address gets at most half.
pub(super) const STREAMS_MAX: u64 = 25_000;
/// Maximum number of streams of one user on one node.
const STREAMS_PER_USER_MAX: usize = 32;
/// The longest silence. With its default settings, httpx gives up after 5 s.
const PING_EVERY: Duration = Duration::from_secs(3);
/// A client that accepts nothing for this long is disconnected.
const STALL_MAX: Duration = Duration::from_secs(10);
/// A node that may lag by more, for example in a partition, ends its streams so that their clients try another.
const STALENESS_MAX: Duration = Duration::from_secs(10);
/// Changes to notifications are read at most this often, which bounds the cost of a popular user's stream.
const NOTIFICATIONS_EVERY: Duration = Duration::from_millis(250);
/// Deletions and undone actions wake no stream, so unread counts other than zero are checked this often.
const RECOUNT_EVERY: Duration = Duration::from_secs(30);
/// The time for the last events to leave the server's buffer, which an abort discards.
const ABORT_AFTER: Duration = Duration::from_millis(100);

struct Stream {
    call: Call,
    caller: Caller,
    listener: Listener,
    cursor: Cursor,
    body: mpsc::Sender<io::Result<Bytes>>,
    /// Has one permit, which the [`Batch`] that is being sent holds.
    sending: Arc<Semaphore>,
    /// The connection, unless it is shared with other requests.
    connection: Option<Arc<Usage>>,
}

/// Encoded events. The server drops them once the connection has accepted them, which lets the stream read the next.
struct Batch {
    text: Box<[u8]>,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Batch {
    fn as_ref(&self) -> &[u8] {
        &self.text
    }
}

/// Follow your messages and notifications
///
/// A stream of server-sent events. The data of each is an `Event`, and its name is that event's `kind`. The node may end
/// the stream at any time. Reconnect to any node with the last event's id, until you get a 401: no message or
/// notification is then lost or repeated. Without an id, the stream begins at the present.
#[utoipa::path(
    get, path = "/v1/events", tag = "notifications",
    params(
        ("Last-Event-ID" = Option<String>, Header, nullable = false, description = "The id of the last event that you got."),
        ("after" = Option<String>, Query, nullable = false, description = "The same, if you cannot set the header."),
    ),
    responses((status = 200, description = "The stream", body = String, content_type = "text/event-stream"))
)]
pub(super) async fn stream_events(State(api): State<V1>, request: Request) -> HandlerResult {
    let header = request.headers().get("last-event-id");
    let header = header.map(|it| String::from_utf8_lossy(it.as_bytes()).into_owned());
    let peer = request.extensions().get::<ConnectionInfo>();
    if let Some(peer) = peer {
        peer.usage.note_stream();
    }
    let peer = peer.filter(|_| request.version() < Version::HTTP_2);
    let connection = peer.map(|it| Arc::clone(&it.usage));
    let call = V1Call::from_request(request, &api).await?;
    let (_, caller) = call.read_as_caller().await?;
    let (field, after) = match header.as_deref() {
        None | Some("") => ("after", call.query("after")?.filter(|it| !it.is_empty())),
        header => ("Last-Event-ID", header),
    };
    let reason = "this is not the id of an event: connect without it";
    let invalid = || ApiError::invalid(Code::CursorInvalid, field, reason);
    let after = after.map(|it| EventId::parse(it).ok_or_else(invalid));
    let after = after.transpose()?;

    let app = &api.app;
    if app.listeners.streams_of(caller.user) >= STREAMS_PER_USER_MAX {
        let reason = "you have too many event streams: close some, and use one for each device";
        return Err(ApiError::new(Code::RateLimited, reason).by(STREAMS));
    }
    let open = usize::try_from(api.streams.taken()).unwrap_or(usize::MAX);
    if !app.parts.memory.process.allows_stream(open) {
        return Err(ApiError::from(Code::Overloaded).by(NODE_FULL));
    }
    let slot = api.streams.slot(call.origin.client);
    let slot = slot.ok_or_else(|| ApiError::from(Code::Overloaded).by(STREAMS))?;
    let listener = app.listeners.listen(&app.parts.replica, caller.user, None);
    // The id may come from a node that is ahead of this one.
    let view = call.read_behind_barrier().await?.view;
    let cursor = Cursor::begin(&view, caller.user, after)?;

    let (body, mut batches) = mpsc::channel(1);
    let stream = Stream {
        call: call.into_waiting(),
        caller,
        listener,
        cursor,
        body,
        sending: Arc::new(Semaphore::new(1)),
        connection,
    };
    tokio::spawn(async move {
        metrics::gauge!("yin_event_streams").increment(1);
        stream.run().await;
        metrics::gauge!("yin_event_streams").decrement(1);
        drop(slot);
    });
    let batches = futures_util::stream::poll_fn(move |context| batches.poll_recv(context));
    let headers = [
        (CONTENT_TYPE.as_str(), "text/event-stream"),
        // Otherwise nginx holds back the events, and even the headers.
        ("x-accel-buffering", "no"),
    ];
    Ok((headers, Extension(Unbuffered), Body::from_stream(batches)).into_response())
}

impl Stream {
    /// Sends events until the stream ends. Only the end of the session closes it cleanly, because some clients
    /// reconnect only after an abort.
    async fn run(mut self) {
        match self.follow().await {
            Err(error) if error.code == Code::TokenInvalid => return,
            Err(error) => tracing::debug!(reason = error.message, "an event stream failed"),
            Ok(()) => {}
        }
        time::sleep(ABORT_AFTER).await;
        // This fails only if the client has left or stalled.
        let _ = self.body.try_send(Err(io::Error::other("the stream ends")));
        // A connection that is not being read never polls its body.
        let is_stalled = self.sending.available_permits() == 0;
        if is_stalled && let Some(connection) = self.connection {
            connection.close();
        }
    }

    /// Returns when the client has left or stalled, or the node drains.
    async fn follow(&mut self) -> Result<(), ApiError> {
        let app = self.call.app.clone();
        let mut ping_at = Instant::now();
        let mut scan_at = Instant::now();
        let mut recount_at = Instant::now() + RECOUNT_EVERY;
        loop {
            let Ok(Ok(permit)) =
                time::timeout(STALL_MAX, Arc::clone(&self.sending).acquire_owned()).await
            else {
                return Ok(());
            };
            let changes = self.listener.take_changes();
            let now = Instant::now();
            if changes.has_ended {
                return Err(Code::Stopped.into());
            }
            self.cursor.note(changes);
            if now >= recount_at {
                self.cursor.recount();
                recount_at = now + RECOUNT_EVERY;
            }
            let may_scan = now >= scan_at;
            if may_scan && self.cursor.awaits_notifications {
                scan_at = now + NOTIFICATIONS_EVERY;
            }
            // Boxed, so that an idle stream needs little memory.
            let reader = Box::pin(self.read()).await?;
            let may_ping = now >= ping_at;
            let batch = self.cursor.next(&self.call, &reader, may_scan, may_ping)?;
            drop(reader);
            if !batch.is_empty() {
                let batch = Bytes::from_owner(Batch {
                    text: batch.into(),
                    _permit: permit,
                });
                if self.body.send(Ok(batch)).await.is_err() {
                    return Ok(());
                }
                ping_at = Instant::now() + PING_EVERY;
            }
            let wake_at = match &self.cursor {
                it if it.awaits_messages => now,
                it if it.awaits_notifications => ping_at.min(scan_at),
                _ => ping_at,
            };
            tokio::select! {
                biased;
                () = app.drains() => return Ok(()),
                () = self.body.closed() => return Ok(()),
                () = self.listener.woken() => {}
                () = time::sleep_until(wake_at) => {}
            }
        }
    }

    /// Returns a recent view in which the session is still valid. That is a use of the session.
    async fn read(&mut self) -> Result<Reader, ApiError> {
        self.call.forget_access();
        let app = &self.call.app;
        let recent = Consistency::Bounded(STALENESS_MAX);
        let timeout = app.options().read_timeout();
        let reading = app.parts.replica.read(recent, timeout).await?;
        let hash = self.caller.token;
        let record = model::account::token::valid(&reading.view, hash)?;
        let record = record.ok_or(Code::TokenInvalid)?;
        app.used_sessions.note(&reading.view, hash, &record)?;
        Ok(Reader {
            caller: Some(self.caller),
            ..self.call.see(reading, recent)?
        })
    }
}
