//! The client side of a long-lived stream that multiplexes many requests.
//!
//! One task owns the stream. It writes queued requests and matches responses to callers by request number. If
//! the stream fails, each caller learns whether its request was written. Only a written request may have
//! reached the peer.
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use quinn::{Connection, RecvStream, SendStream};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use crate::close_codes;
use crate::counters::Counters;
use crate::frame::{
    BODY_BYTES_MAX, FrameError, FrameReader, HEADER_BYTES, ResponseCode, RpcFrame, StreamKind,
};
use crate::network::{Error, PeerId, TrafficClass};
use crate::writer::{OutgoingFrame, write_frames};

/// Requests that can wait in the queue of one stream.
const QUEUE_FRAMES: usize = 1024;
/// Requests per stream that have no response yet.
const IN_FLIGHT_MAX: usize = 4096;

/// Why a request has no response, as its stream knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StreamError {
    /// Certainly not written to the stream.
    Unsent(String),
    /// Written to the stream, which then broke.
    Lost(String),
    /// Written to the stream, but no response came in time.
    TimedOut,
    /// The handler rejected, with this message.
    Rejected(String),
}

impl StreamError {
    /// Returns the error for the caller that asked `peer`.
    pub(crate) fn at(self, peer: PeerId) -> Error {
        match self {
            StreamError::Unsent(reason) => Error::Unreachable { peer, reason },
            StreamError::Lost(reason) => Error::NoResponse { peer, reason },
            StreamError::TimedOut => Error::NoResponse {
                peer,
                reason: "timed out".into(),
            },
            StreamError::Rejected(reason) => Error::Rejected { peer, reason },
        }
    }
}

/// Checks that a body fits into one frame.
///
/// # Errors
/// [`StreamError::Rejected`] when it is too long.
pub(crate) fn check_body_length(body: &Bytes) -> Result<(), StreamError> {
    if body.len() <= BODY_BYTES_MAX {
        return Ok(());
    }
    Err(StreamError::Rejected(format!(
        "the request has {} bytes, which exceeds the frame limit of {BODY_BYTES_MAX}; send it as \
         a transfer",
        body.len()
    )))
}

/// One shared stream.
pub(crate) struct SharedStream {
    queue: mpsc::Sender<OutgoingFrame>,
    pending: Arc<PendingRequests>,
    in_flight: Semaphore,
    next: AtomicU64,
}

impl SharedStream {
    /// Opens a stream of this class on `connection` and starts its task. When the stream ends, for
    /// any reason, the task closes the connection.
    pub(crate) async fn open(
        connection: &Connection,
        class: TrafficClass,
        kind: StreamKind,
        priority: i32,
        counters: Arc<Counters>,
    ) -> Result<SharedStream, StreamError> {
        let (send, receive) = connection
            .open_bi()
            .await
            .map_err(|error| StreamError::Unsent(error.to_string()))?;
        // This fails only on a closed stream, and then the first write fails, too.
        let _ = send.set_priority(priority);
        let (stream, frames) = SharedStream::new();
        let task = SharedStreamTask {
            connection: connection.clone(),
            pending: stream.pending(),
            class,
            counters,
        };
        tokio::spawn(task.run(kind, send, receive, frames));
        Ok(stream)
    }

    /// Returns a stream and the frames that its task must write. [`SharedStream::pending`]
    /// has their callers.
    pub(crate) fn new() -> (SharedStream, mpsc::Receiver<OutgoingFrame>) {
        let (queue, frames) = mpsc::channel(QUEUE_FRAMES);
        let stream = SharedStream {
            queue,
            pending: Arc::new(PendingRequests::new()),
            in_flight: Semaphore::new(IN_FLIGHT_MAX),
            next: AtomicU64::new(0),
        };
        (stream, frames)
    }

    /// Returns the callers that wait for responses.
    pub(crate) fn pending(&self) -> Arc<PendingRequests> {
        self.pending.clone()
    }

    /// Sends a request and waits for its response.
    ///
    /// # Errors
    /// See [`StreamError`].
    pub(crate) async fn request(
        &self,
        service: u8,
        body: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, StreamError> {
        let crowded =
            |_| StreamError::Unsent("timed out while queued behind other requests".into());
        let _permit = timeout_at(deadline, self.in_flight.acquire())
            .await
            .map_err(crowded)?
            .expect("the semaphore is never closed");
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let response = self.pending.add(number)?;
        let _forget = ForgetOnDrop(&self.pending, number);
        let frame = OutgoingFrame {
            code: service,
            number,
            deadline: Some(deadline),
            body,
        };
        match timeout_at(deadline, self.queue.send(frame)).await {
            Ok(Ok(())) => {}
            Ok(Err(_closed)) => return Err(StreamError::Unsent("the connection was lost".into())),
            Err(elapsed) => return Err(crowded(elapsed)),
        }
        match timeout_at(deadline, response).await {
            Ok(Ok(response)) => response,
            Ok(Err(_dropped)) => Err(StreamError::Lost("the stream's task ended".into())),
            Err(elapsed) => match self.pending.remove(number) {
                Some(request) if !request.is_written => Err(crowded(elapsed)),
                _ => Err(StreamError::TimedOut),
            },
        }
    }
}

struct SharedStreamTask {
    connection: Connection,
    pending: Arc<PendingRequests>,
    class: TrafficClass,
    counters: Arc<Counters>,
}

impl SharedStreamTask {
    async fn run(
        self,
        kind: StreamKind,
        mut send: SendStream,
        receive: RecvStream,
        frames: mpsc::Receiver<OutgoingFrame>,
    ) {
        let counters = self.counters.class(self.class);
        let write = async {
            send.write_all(&[kind as u8]).await?;
            write_frames(
                &mut send,
                frames,
                |frame| self.pending.is_about_to_be_written(frame.number),
                |bytes| counters.bytes_sent.increment(bytes as u64),
            )
            .await
        };
        let mut reader = FrameReader::new(receive);
        let read = async {
            while let Some(frame) = reader.next().await? {
                let bytes = HEADER_BYTES + frame.body.len();
                counters.bytes_received.increment(bytes as u64);
                self.pending.respond(frame)?;
            }
            Err(FrameError::Lost("the peer closed the stream".into()))
        };
        let (code, reason) = tokio::select! {
            written = write => match written {
                // The stream was dropped, so no caller is left.
                Ok(()) => (close_codes::BYE, "no longer needed".to_owned()),
                Err(error) => (close_codes::STREAM_ENDED, error.to_string()),
            },
            read = read => match read {
                Ok(()) => (close_codes::STREAM_ENDED, String::new()),
                Err(FrameError::Malformed(reason)) => (close_codes::MALFORMED, reason),
                Err(FrameError::Lost(reason)) => (close_codes::STREAM_ENDED, reason),
            },
        };
        self.pending.fail_all(&reason);
        self.connection.close(code, reason.as_bytes());
    }
}

/// The requests that have no response yet, by number; `None` once the stream is broken.
pub(crate) struct PendingRequests(Mutex<Option<HashMap<u64, PendingRequest>>>);

struct PendingRequest {
    response: oneshot::Sender<Result<Bytes, StreamError>>,
    is_written: bool,
}

impl PendingRequests {
    fn new() -> PendingRequests {
        PendingRequests(Mutex::new(Some(HashMap::new())))
    }

    fn with<T>(&self, act: impl FnOnce(&mut Option<HashMap<u64, PendingRequest>>) -> T) -> T {
        act(&mut self.0.lock())
    }

    fn add(
        &self,
        number: u64,
    ) -> Result<oneshot::Receiver<Result<Bytes, StreamError>>, StreamError> {
        let (response, waiter) = oneshot::channel();
        let request = PendingRequest {
            response,
            is_written: false,
        };
        self.with(|requests| match requests {
            Some(requests) => {
                requests.insert(number, request);
                Ok(waiter)
            }
            None => Err(StreamError::Unsent("the connection was lost".into())),
        })
    }

    fn remove(&self, number: u64) -> Option<PendingRequest> {
        self.with(|requests| requests.as_mut()?.remove(&number))
    }

    /// Records that a request may reach the peer from now on. Returns `false` if its caller has gone.
    pub(crate) fn is_about_to_be_written(&self, number: u64) -> bool {
        self.with(
            |requests| match requests.as_mut().and_then(|all| all.get_mut(&number)) {
                Some(request) => {
                    request.is_written = true;
                    true
                }
                None => false,
            },
        )
    }

    /// Gives a response to the caller that waits for it.
    ///
    /// # Errors
    /// [`FrameError::Malformed`] when the frame is no valid response.
    pub(crate) fn respond(&self, frame: RpcFrame) -> Result<(), FrameError> {
        let response = read_response_frame(&frame)?;
        // If the request is no longer there, the response came too late, which is no error.
        if let Some(request) = self.remove(frame.number) {
            let _ = request.response.send(response);
        }
        Ok(())
    }

    /// Gives an error to every caller, now and later: the stream is broken.
    pub(crate) fn fail_all(&self, reason: &str) {
        let requests = self.with(Option::take).unwrap_or_default();
        for request in requests.into_values() {
            let error = if request.is_written {
                StreamError::Lost(reason.to_owned())
            } else {
                StreamError::Unsent(reason.to_owned())
            };
            // This fails only for a caller that has gone.
            let _ = request.response.send(Err(error));
        }
    }
}

/// Removes the request when its caller goes away, so that it is not written in vain.
struct ForgetOnDrop<'a>(&'a PendingRequests, u64);

impl Drop for ForgetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.remove(self.1);
    }
}

/// Returns the result that a response frame carries.
pub(crate) fn read_response_frame(
    frame: &RpcFrame,
) -> Result<Result<Bytes, StreamError>, FrameError> {
    match frame.code {
        code if code == ResponseCode::Response as u8 => Ok(Ok(frame.body.clone())),
        code if code == ResponseCode::HandlerError as u8 => {
            let reason = String::from_utf8_lossy(&frame.body).into_owned();
            Ok(Err(StreamError::Rejected(reason)))
        }
        code if code == ResponseCode::Late as u8 => Ok(Err(StreamError::TimedOut)),
        code => Err(FrameError::Malformed(format!(
            "unknown response code {code}"
        ))),
    }
}
