//! An outgoing connection, and the requests sent over it.
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use quinn::{Connection, ConnectionError};
use tokio::sync::OnceCell;
use tokio::time::{Instant, timeout_at};

use crate::activity::Activity;
use crate::close_codes;
use crate::counters::Counters;
use crate::frame::{FrameError, FrameReader, HEADER_BYTES, StreamKind, VERSION};
use crate::issuer::Credential;
use crate::network::{PeerId, Service, TrafficClass};
use crate::shared_stream::{SharedStream, StreamError, read_response_frame};
use crate::socket::REQUIRED_MTU;
use crate::writer::{OutgoingFrame, RequestStream};

/// Priorities of the streams. When a connection is full, the highest number is sent first.
pub(crate) mod priority {
    pub(crate) const URGENT: i32 = 10;
    pub(crate) const LOG: i32 = 5;
    pub(crate) const FORWARD: i32 = 0;
    pub(crate) const MESSAGE: i32 = -5;
    pub(crate) const BULK: i32 = -10;
}

/// A silent connection is dropped after this many timeouts in a row.
const TIMEOUTS_MAX: u32 = 3;
/// A connection is not silent if something arrived within this time, even when requests had less
/// time.
const SILENCE_MIN: Duration = Duration::from_millis(500);

/// A quiet connection is dropped if a message is not acknowledged within this time.
const ACKNOWLEDGEMENT_TIMEOUT: Duration = Duration::from_millis(1_500);

/// A connection to a peer that has proved its identity.
pub(crate) struct PeerConnection {
    pub(crate) peer: PeerId,
    pub(crate) credential: Credential,
    pub(crate) quic: Connection,
    pub(crate) activity: Activity,
    pub(crate) counters: Arc<Counters>,
    log: OnceCell<SharedStream>,
    forward: OnceCell<SharedStream>,
    silence: Mutex<Silence>,
}

/// What is known about a connection that gives no responses.
struct Silence {
    timeouts: u32,
    datagrams: u64,
    heard: Instant,
}

impl PeerConnection {
    pub(crate) fn new(
        credential: Credential,
        quic: Connection,
        activity: Activity,
        counters: Arc<Counters>,
    ) -> PeerConnection {
        PeerConnection {
            peer: credential.peer,
            credential,
            quic,
            activity,
            counters,
            log: OnceCell::new(),
            forward: OnceCell::new(),
            silence: Mutex::new(Silence {
                timeouts: 0,
                datagrams: 0,
                heard: Instant::now(),
            }),
        }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.quic.close_reason().is_none()
    }

    /// Returns `true` when the peer did not accept this node. Then it is of no use to dial again at
    /// once. On this side the handshake looks complete before the peer has checked the certificate.
    pub(crate) fn is_rejected(&self) -> bool {
        match self.quic.close_reason() {
            Some(ConnectionError::ApplicationClosed(close)) => {
                close.error_code == close_codes::BAD_CERTIFICATE
            }
            Some(ConnectionError::ConnectionClosed(_) | ConnectionError::TransportError(_)) => true,
            _ => false,
        }
    }

    /// Reports why the connection was closed.
    pub(crate) fn close_reason(&self) -> String {
        self.quic
            .close_reason()
            .map_or_else(|| "open".into(), |reason| reason.to_string())
    }

    /// Sends one request and waits for its response.
    pub(crate) async fn request(
        &self,
        service: Service,
        body: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, StreamError> {
        let started = Instant::now();
        let response = match service.class {
            TrafficClass::Urgent => {
                self.request_alone(
                    StreamKind::Urgent,
                    priority::URGENT,
                    service,
                    body,
                    deadline,
                )
                .await
            }
            TrafficClass::Bulk => {
                self.request_alone(StreamKind::Bulk, priority::BULK, service, body, deadline)
                    .await
            }
            TrafficClass::Log => {
                let open =
                    self.open_shared_stream(TrafficClass::Log, StreamKind::Log, priority::LOG);
                let stream = self.log.get_or_try_init(|| open);
                let stream = in_time(deadline, stream).await?;
                stream.request(service.number, body, deadline).await
            }
            TrafficClass::Forward => {
                let open = self.open_shared_stream(
                    TrafficClass::Forward,
                    StreamKind::Forward,
                    priority::FORWARD,
                );
                let stream = self.forward.get_or_try_init(|| open);
                let stream = in_time(deadline, stream).await?;
                stream.request(service.number, body, deadline).await
            }
        };
        self.close_if_silent(started, &response);
        response
    }

    /// Closes a silent connection: several requests timed out in a row, and nothing at all arrived.
    /// A slow handler does not cause this, because acknowledgements still arrive.
    pub(crate) fn close_if_silent<T>(&self, started: Instant, response: &Result<T, StreamError>) {
        let mut silence = self.silence.lock();
        match response {
            Ok(_) | Err(StreamError::Rejected(_)) => {
                silence.timeouts = 0;
                return;
            }
            Err(StreamError::Unsent(_) | StreamError::Lost(_)) => return,
            Err(StreamError::TimedOut) => {}
        }
        let now = Instant::now();
        let datagrams = self.quic.stats().udp_rx.datagrams;
        if datagrams != silence.datagrams {
            silence.datagrams = datagrams;
            silence.heard = now;
            silence.timeouts = 0;
        }
        // An older request proves neither silence nor that the connection works.
        if silence.heard >= started {
            return;
        }
        silence.timeouts += 1;
        if silence.timeouts >= TIMEOUTS_MAX && now - silence.heard >= SILENCE_MIN {
            tracing::warn!(
                peer = %self.peer,
                timeouts = silence.timeouts,
                "closing an unresponsive connection: if that node runs, check that UDP passes, with {REQUIRED_MTU}"
            );
            self.quic.close(close_codes::SILENT, b"no response");
        }
    }

    /// Sends one message on its own stream.
    pub(crate) async fn message(&self, body: Bytes) -> Result<(), String> {
        let mut stream = self
            .quic
            .open_uni()
            .await
            .map_err(|error| error.to_string())?;
        // This fails only on a closed stream, and then the next write fails, too.
        let _ = stream.set_priority(priority::MESSAGE);
        let mut pieces = [Bytes::from_static(&[VERSION]), body];
        stream
            .write_all_chunks(&mut pieces)
            .await
            .map_err(|error| error.to_string())?;
        stream.finish().map_err(|error| error.to_string())?;
        if self.activity == Activity::Quiet
            && tokio::time::timeout(ACKNOWLEDGEMENT_TIMEOUT, stream.stopped())
                .await
                .is_err()
        {
            self.quic.close(close_codes::SILENT, b"no response");
        }
        Ok(())
    }

    /// Sends one request on its own stream.
    async fn request_alone(
        &self,
        kind: StreamKind,
        priority: i32,
        service: Service,
        body: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, StreamError> {
        let (stream, receive) = in_time(deadline, async {
            let opened = self.quic.open_bi().await;
            opened.map_err(|error| StreamError::Unsent(error.to_string()))
        })
        .await?;
        let counters = self.counters.class(service.class);
        let mut sending = RequestStream::new(stream, priority);
        let exchange = async {
            let frame = OutgoingFrame {
                code: service.number,
                number: 0,
                deadline: Some(deadline),
                body,
            };
            let sent = sending.begin(kind, frame).await;
            let sent = sent.map_err(|error| StreamError::Lost(error.to_string()))?;
            counters.bytes_sent.increment(sent as u64);
            sending.finish();
            let mut reader = FrameReader::new(receive);
            self.read_response(&mut reader, service.class).await
        };
        let response = timeout_at(deadline, exchange)
            .await
            .unwrap_or(Err(StreamError::TimedOut));
        if matches!(response, Ok(_) | Err(StreamError::Rejected(_))) {
            sending.complete();
        }
        response
    }

    /// Reads the only response of a stream.
    pub(crate) async fn read_response(
        &self,
        reader: &mut FrameReader,
        class: TrafficClass,
    ) -> Result<Bytes, StreamError> {
        let response = match reader.next().await {
            Ok(Some(frame)) => {
                let bytes = HEADER_BYTES + frame.body.len();
                self.counters
                    .class(class)
                    .bytes_received
                    .increment(bytes as u64);
                read_response_frame(&frame)
            }
            Ok(None) => Ok(Err(StreamError::Lost("the peer closed the stream".into()))),
            Err(error) => Err(error),
        };
        response.unwrap_or_else(|error| {
            if let FrameError::Malformed(reason) = &error {
                self.quic.close(close_codes::MALFORMED, reason.as_bytes());
            }
            Err(StreamError::Lost(error.to_string()))
        })
    }

    async fn open_shared_stream(
        &self,
        class: TrafficClass,
        kind: StreamKind,
        priority: i32,
    ) -> Result<SharedStream, StreamError> {
        SharedStream::open(&self.quic, class, kind, priority, self.counters.clone()).await
    }
}

impl Drop for PeerConnection {
    fn drop(&mut self) {
        // This does nothing on a closed connection.
        self.quic.close(close_codes::BYE, b"");
    }
}

/// Runs a step that comes before the request is sent, until `deadline`.
async fn in_time<T>(
    deadline: Instant,
    step: impl Future<Output = Result<T, StreamError>>,
) -> Result<T, StreamError> {
    timeout_at(deadline, step).await.unwrap_or_else(|_| {
        Err(StreamError::Unsent(
            "timed out waiting for a free stream".into(),
        ))
    })
}
