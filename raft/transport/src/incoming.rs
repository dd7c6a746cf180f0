//! Serves a stream that a peer opened: reads its requests or its transfer, and writes the responses.
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesOrdered;
use quinn::{Connection, RecvStream, SendStream};
use tokio::sync::{Semaphore, mpsc};

use crate::connection::priority;
use crate::endpoint::EndpointState;
use crate::frame::{FrameError, FrameReader, HEADER_BYTES, StreamKind};
use crate::network::{HandlerError, PeerId, TrafficClass};
use crate::order::begin;
use crate::serve::{
    HandlerTable, IncomingRequest, LOG_AT_ONCE, RESPONSES_WAITING, SourceAddress, response_frame,
    unknown_service,
};
use crate::writer::{OutgoingFrame, write_frames};
use crate::{close_codes, transfer};

/// One stream that a peer opened.
pub(crate) struct IncomingStream {
    pub(crate) shared: Arc<EndpointState>,
    pub(crate) connection: Connection,
    pub(crate) peer: PeerId,
    /// Counts the running forwarded requests of this connection.
    pub(crate) forward: Arc<Semaphore>,
    pub(crate) source: Arc<SourceAddress>,
}

impl IncomingStream {
    /// Responds to what arrives, until the stream ends.
    pub(crate) async fn serve(self, send: SendStream, receive: RecvStream) {
        let connection = self.connection.clone();
        let served = self.dispatch(send, FrameReader::new(receive)).await;
        if let Err(FrameError::Malformed(reason)) = served {
            tracing::warn!(peer = %self.peer, reason, "malformed frame, closing the connection");
            connection.close(close_codes::MALFORMED, reason.as_bytes());
        }
    }

    async fn dispatch(&self, send: SendStream, mut reader: FrameReader) -> Result<(), FrameError> {
        let kind = reader.kind().await?;
        let (class, priority) = match kind {
            StreamKind::Urgent => (TrafficClass::Urgent, priority::URGENT),
            StreamKind::Log => (TrafficClass::Log, priority::LOG),
            StreamKind::Forward => (TrafficClass::Forward, priority::FORWARD),
            StreamKind::Bulk | StreamKind::Transfer => (TrafficClass::Bulk, priority::BULK),
        };
        // This fails only on a closed stream, and then the response fails, too.
        let _ = send.set_priority(priority);
        let Some(table) = self.shared.table().await else {
            return Ok(());
        };
        match kind {
            StreamKind::Urgent | StreamKind::Bulk => {
                self.serve_one(class, table, send, reader).await
            }
            StreamKind::Log => self.serve_log(table, send, reader).await,
            StreamKind::Forward => self.serve_forward(table, send, reader).await,
            StreamKind::Transfer => self.serve_transfer(table, send, reader).await,
        }
    }

    async fn serve_one(
        &self,
        class: TrafficClass,
        table: Arc<HandlerTable>,
        send: SendStream,
        mut reader: FrameReader,
    ) -> Result<(), FrameError> {
        let Some(request) = self.next(class, &mut reader).await? else {
            return Ok(());
        };
        let response = self.shared.respond(&table, self.peer, request).await;
        self.respond_to_one(class, send, response).await;
        Ok(())
    }

    /// Starts requests in the order of arrival, without waiting for earlier ones. Responses go back
    /// in the same order.
    async fn serve_log(
        &self,
        table: Arc<HandlerTable>,
        send: SendStream,
        mut reader: FrameReader,
    ) -> Result<(), FrameError> {
        let responses = self.start_responses(TrafficClass::Log, send);
        let mut under_way = FuturesOrdered::new();
        let mut is_open = true;
        while is_open || !under_way.is_empty() {
            let has_place = under_way.len() < LOG_AT_ONCE;
            tokio::select! {
                biased;
                Some(response) = under_way.next(), if !under_way.is_empty() => {
                    if responses.send(response).await.is_err() {
                        break; // the connection has ended
                    }
                }
                request = self.next(TrafficClass::Log, &mut reader), if is_open && has_place => {
                    match request? {
                        Some(request) => {
                            let shared = self.shared.clone();
                            let table = table.clone();
                            let peer = self.peer;
                            let response =
                                async move { shared.respond(&table, peer, request).await };
                            under_way.push_back(begin(response).await);
                        }
                        None => is_open = false,
                    }
                }
            }
        }
        Ok(())
    }

    /// Handles up to [`crate::serve::FORWARD_AT_ONCE`] requests in parallel.
    async fn serve_forward(
        &self,
        table: Arc<HandlerTable>,
        send: SendStream,
        mut reader: FrameReader,
    ) -> Result<(), FrameError> {
        let responses = self.start_responses(TrafficClass::Forward, send);
        loop {
            let permit = self.forward.clone().acquire_owned().await;
            let permit = permit.expect("the semaphore is never closed");
            let Some(request) = self.next(TrafficClass::Forward, &mut reader).await? else {
                return Ok(());
            };
            let table = table.clone();
            let responses = responses.clone();
            let peer = self.peer;
            let shared = self.shared.clone();
            tokio::spawn(async move {
                let response = shared.respond(&table, peer, request).await;
                // This fails only when the connection has ended.
                let _ = responses.send(response).await;
                drop(permit);
            });
        }
    }

    async fn serve_transfer(
        &self,
        table: Arc<HandlerTable>,
        send: SendStream,
        mut reader: FrameReader,
    ) -> Result<(), FrameError> {
        let Some(IncomingRequest { frame, .. }) =
            self.next(TrafficClass::Bulk, &mut reader).await?
        else {
            return Ok(());
        };
        let receiver = table.transfers.get(&frame.code);
        let receiver = receiver.ok_or_else(|| unknown_service(frame.code));
        let barred = self.shared.barred(self.peer, frame.code);
        let response = match barred.map_or(receiver, Err) {
            Ok((_, receiver)) => {
                let bytes = &self
                    .shared
                    .counters()
                    .class(TrafficClass::Bulk)
                    .bytes_received;
                let received = |count: usize| bytes.increment(count as u64);
                transfer::receive(receiver.clone(), self.peer, frame, &mut reader, received)
                    .await
                    .map_err(FrameError::Malformed)?
            }
            Err(rejection) => {
                reader.stop();
                Err(rejection)
            }
        };
        self.respond_to_one(TrafficClass::Bulk, send, response_frame(0, response))
            .await;
        Ok(())
    }

    async fn next(
        &self,
        class: TrafficClass,
        reader: &mut FrameReader,
    ) -> Result<Option<IncomingRequest>, FrameError> {
        let Some(frame) = reader.next().await? else {
            return Ok(None);
        };
        self.source
            .update(&self.shared, &self.connection, self.peer);
        let counters = self.shared.counters().class(class);
        counters.handled.increment(1);
        let bytes = HEADER_BYTES + frame.body.len();
        counters.bytes_received.increment(bytes as u64);
        Ok(Some(frame.into()))
    }

    /// Starts the task that writes the responses of a shared stream.
    fn start_responses(
        &self,
        class: TrafficClass,
        mut send: SendStream,
    ) -> mpsc::Sender<OutgoingFrame> {
        let (responses, queue) = mpsc::channel(RESPONSES_WAITING);
        let shared = self.shared.clone();
        let peer = self.peer;
        tokio::spawn(async move {
            let bytes = &shared.counters().class(class).bytes_sent;
            let written = |count: usize| bytes.increment(count as u64);
            if let Err(error) = write_frames(&mut send, queue, |_| true, written).await {
                tracing::debug!(%peer, %error, "could not write responses");
            }
        });
        responses
    }

    async fn respond_to_one(
        &self,
        class: TrafficClass,
        mut send: SendStream,
        response: OutgoingFrame,
    ) {
        let (queue, frames) = mpsc::channel(1);
        queue
            .try_send(response)
            .expect("the queue is new and has space for one");
        drop(queue);
        let bytes = &self.shared.counters().class(class).bytes_sent;
        let written = |count: usize| bytes.increment(count as u64);
        if let Err(error) = write_frames(&mut send, frames, |_| true, written).await {
            tracing::debug!(peer = %self.peer, %error, "discarded a late response: the request was cancelled");
        }
    }
}

impl EndpointState {
    /// Returns the rejection if `peer` was retired and must not use this service.
    fn barred(&self, peer: PeerId, service: u8) -> Option<HandlerError> {
        let is_barred = self.dialler().access.borrow().bars(peer, service);
        is_barred.then(|| {
            tracing::debug!(%peer, service, "rejected a request from a retired node");
            HandlerError(format!("node {peer} was retired"))
        })
    }

    /// Lets the handler respond, unless `peer` was retired.
    async fn respond(
        &self,
        table: &HandlerTable,
        peer: PeerId,
        request: IncomingRequest,
    ) -> OutgoingFrame {
        match self.barred(peer, request.frame.code) {
            Some(rejection) => response_frame(request.frame.number, Err(rejection)),
            None => table.respond(peer, request).await,
        }
    }
}
