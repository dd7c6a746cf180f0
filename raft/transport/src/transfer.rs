//! Transfers: large bodies, each on its own stream with the lowest priority. Either side can cancel one.
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use crate::connection::{PeerConnection, priority};
use crate::frame::{FrameError, FrameReader, HEADER_BYTES, RpcFrame, StreamKind, TransferPart};
use crate::network::{Error, HandlerError, PeerId, Receiver, Service, TrafficClass};
use crate::shared_stream::StreamError;
use crate::tls::STREAM_WINDOW_BYTES;
use crate::writer::{OutgoingFrame, RequestStream};

/// Longest piece of a chunk. Small pieces show progress on a slow link.
const PIECE_BYTES: usize = 256 << 10;
/// When everything is written, up to a whole window may still be on its way. This is the time that it takes on
/// the slowest line on which transfers end, with 16 KiB/s.
const LAST_WINDOW_TIME: Duration = Duration::from_secs(STREAM_WINDOW_BYTES as u64 / (16 << 10));
/// Chunks that may wait for the receiver. The sender holds back the rest.
const CHUNKS_WAITING: usize = 4;

impl PeerConnection {
    /// Sends `head` and `chunks`, then returns the receiver's response.
    pub(crate) async fn transfer(
        &self,
        service: Service,
        head: Bytes,
        chunks: mpsc::Receiver<Bytes>,
        stalled: Duration,
    ) -> Result<Bytes, StreamError> {
        let started = Instant::now();
        let opened = timeout(stalled, self.quic.open_bi())
            .await
            .map_err(|_| StreamError::Unsent("timed out waiting for a free stream".into()))?;
        let (stream, receive) = opened.map_err(|error| StreamError::Unsent(error.to_string()))?;
        let mut sending = RequestStream::new(stream, priority::BULK);
        let mut reader = FrameReader::new(receive);
        let response = self
            .exchange(&mut sending, &mut reader, service, head, chunks, stalled)
            .await;
        if matches!(response, Ok(_) | Err(StreamError::Rejected(_))) {
            sending.complete();
        }
        self.close_if_silent(started, &response);
        response
    }

    async fn exchange(
        &self,
        sending: &mut RequestStream,
        reader: &mut FrameReader,
        service: Service,
        head: Bytes,
        chunks: mpsc::Receiver<Bytes>,
        stalled: Duration,
    ) -> Result<Bytes, StreamError> {
        let head = OutgoingFrame {
            code: service.number,
            number: 0,
            deadline: Some(Instant::now() + stalled),
            body: head,
        };
        let sent = timeout(stalled, sending.begin(StreamKind::Transfer, head)).await;
        self.count(progress(sent)?);
        let response = self.read_response(reader, TrafficClass::Bulk);
        tokio::pin!(response);
        // The receiver may reject before it has read everything.
        tokio::select! {
            biased;
            early = &mut response => return early,
            sent = self.send_chunks(sending, chunks, stalled) => sent?,
        }
        tokio::select! {
            biased;
            response = &mut response => return response,
            // If it does not arrive, neither does the response.
            _ = timeout(LAST_WINDOW_TIME, sending.delivered()) => {}
        }
        timeout(stalled, response)
            .await
            .unwrap_or(Err(StreamError::TimedOut))
    }

    /// Also returns `Ok` when the receiver stops reading. Its response then tells the reason.
    async fn send_chunks(
        &self,
        sending: &mut RequestStream,
        mut chunks: mpsc::Receiver<Bytes>,
        stalled: Duration,
    ) -> Result<(), StreamError> {
        let mut number = 1;
        loop {
            let next = timeout(stalled, chunks.recv()).await;
            let next = next.map_err(|_| {
                StreamError::Lost("timed out waiting for the next chunk to send".into())
            })?;
            let Some(mut chunk) = next else { break };
            while !chunk.is_empty() {
                let piece = chunk.split_to(chunk.len().min(PIECE_BYTES));
                let sent = timeout(
                    stalled,
                    sending.write(transfer_frame(TransferPart::Chunk, number, piece)),
                )
                .await;
                if let Ok(Err(quinn::WriteError::Stopped(_))) = sent {
                    return Ok(());
                }
                self.count(progress(sent)?);
                number += 1;
            }
        }
        let sent = timeout(
            stalled,
            sending.write(transfer_frame(TransferPart::End, number, Bytes::new())),
        )
        .await;
        if let Ok(Err(quinn::WriteError::Stopped(_))) = sent {
            return Ok(());
        }
        self.count(progress(sent)?);
        sending.finish();
        Ok(())
    }

    fn count(&self, bytes: usize) {
        let counters = self.counters.class(TrafficClass::Bulk);
        counters.bytes_sent.increment(bytes as u64);
    }
}

/// Builds the frame for one part of a transfer.
fn transfer_frame(part: TransferPart, number: u64, body: Bytes) -> OutgoingFrame {
    OutgoingFrame {
        code: part as u8,
        number,
        deadline: None,
        body,
    }
}

fn progress(
    sent: Result<Result<usize, quinn::WriteError>, tokio::time::error::Elapsed>,
) -> Result<usize, StreamError> {
    match sent {
        Ok(Ok(bytes)) => Ok(bytes),
        Ok(Err(error)) => Err(StreamError::Lost(error.to_string())),
        Err(_elapsed) => Err(StreamError::TimedOut),
    }
}

/// Gives a transfer's chunks to `receiver` and returns its response. An error means an invalid frame.
pub(crate) async fn receive(
    receiver: Arc<dyn Receiver>,
    from: PeerId,
    head: RpcFrame,
    reader: &mut FrameReader,
    received: impl Fn(usize),
) -> Result<Result<Bytes, HandlerError>, String> {
    let (chunks, rest) = mpsc::channel(CHUNKS_WAITING);
    let receiving = receiver.receive(from, head.body, rest);
    tokio::pin!(receiving);
    let pumped = tokio::select! {
        // A receiver that responds early needs no more chunks.
        response = &mut receiving => {
            reader.stop();
            return Ok(response);
        }
        pumped = pump(from, reader, chunks, received) => pumped,
    };
    let response = receiving.await;
    pumped.map(|()| response)
}

/// Forwards all chunks. It drops `chunks` at the end of a complete transfer.
async fn pump(
    from: PeerId,
    reader: &mut FrameReader,
    chunks: mpsc::Sender<Result<Bytes, Error>>,
    received: impl Fn(usize),
) -> Result<(), String> {
    let broken_off = |reason: String| {
        Err(Error::NoResponse {
            peer: from,
            reason: format!("the transfer was aborted: {reason}"),
        })
    };
    let mut expected = 1;
    loop {
        let (item, end) = match reader.next().await {
            Ok(Some(frame)) => {
                received(HEADER_BYTES + frame.body.len());
                match frame.code {
                    _ if frame.number != expected => {
                        let reason =
                            format!("received part {} instead of {expected}", frame.number);
                        (broken_off(reason.clone()), Some(Err(reason)))
                    }
                    code if code == TransferPart::End as u8 => return Ok(()),
                    code if code == TransferPart::Chunk as u8 => (Ok(frame.body), None),
                    code => {
                        let reason = format!("unknown part kind {code}");
                        (broken_off(reason.clone()), Some(Err(reason)))
                    }
                }
            }
            Ok(None) => (broken_off("the stream ended".into()), Some(Ok(()))),
            Err(FrameError::Lost(reason)) => (broken_off(reason), Some(Ok(()))),
            Err(FrameError::Malformed(reason)) => (broken_off(reason.clone()), Some(Err(reason))),
        };
        expected += 1;
        // The receiver dropped its end, so it is about to respond. The `select!` in `receive` takes
        // the response.
        if chunks.send(item).await.is_err() {
            return std::future::pending().await;
        }
        if let Some(end) = end {
            return end;
        }
    }
}
