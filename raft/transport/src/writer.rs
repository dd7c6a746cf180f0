//! Writes frames to a stream, coalescing many into one write.
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use quinn::{SendStream, VarInt, WriteError};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::close_codes;
use crate::frame::{HEADER_BYTES, StreamKind, put_header};

/// Maximum number of frames in one write.
pub(crate) const BATCH_FRAMES: usize = 256;
/// Bodies up to this size are copied next to their headers. Larger ones are written without a copy.
const COPY_BYTES_MAX: usize = 4 << 10;

/// A frame that waits to be written.
pub(crate) struct OutgoingFrame {
    pub(crate) code: u8,
    pub(crate) number: u64,
    /// How long a response is of use; `None` in responses.
    pub(crate) deadline: Option<Instant>,
    pub(crate) body: Bytes,
}

/// The bytes of one write. Small frames share one piece.
#[derive(Default)]
pub(crate) struct FrameBatch {
    small: BytesMut,
    pieces: Vec<Bytes>,
    bytes: usize,
}

impl FrameBatch {
    /// Adds a frame.
    pub(crate) fn push(&mut self, frame: OutgoingFrame) {
        let left_ms = frame.deadline.map_or(0, left_ms);
        put_header(
            &mut self.small,
            frame.code,
            frame.number,
            left_ms,
            frame.body.len(),
        );
        self.bytes += HEADER_BYTES + frame.body.len();
        if frame.body.len() <= COPY_BYTES_MAX {
            self.small.extend_from_slice(&frame.body);
        } else {
            self.pieces.push(self.small.split().freeze());
            self.pieces.push(frame.body);
        }
    }

    /// Returns all pieces in the order of writing. No piece is empty. The caller clears them after
    /// the write.
    pub(crate) fn pieces(&mut self) -> &mut Vec<Bytes> {
        if !self.small.is_empty() {
            self.pieces.push(self.small.split().freeze());
        }
        &mut self.pieces
    }

    /// Writes everything and returns the number of bytes.
    async fn write(&mut self, stream: &mut SendStream) -> Result<usize, WriteError> {
        stream.write_all_chunks(self.pieces()).await?;
        self.pieces.clear();
        Ok(std::mem::take(&mut self.bytes))
    }
}

/// Writes the frames of `queue` until it is closed, then ends the stream.
///
/// Right before a frame is written, `keep` tells whether its caller still waits. If not, the frame
/// is omitted. `written` gets the number of bytes of each write.
pub(crate) async fn write_frames(
    stream: &mut SendStream,
    mut queue: mpsc::Receiver<OutgoingFrame>,
    keep: impl Fn(&OutgoingFrame) -> bool,
    written: impl Fn(usize),
) -> Result<(), WriteError> {
    let mut frames = Vec::with_capacity(BATCH_FRAMES);
    let mut batch = FrameBatch::default();
    while queue.recv_many(&mut frames, BATCH_FRAMES).await > 0 {
        for frame in frames.drain(..).filter(|frame| keep(frame)) {
            batch.push(frame);
        }
        written(batch.write(stream).await?);
    }
    // An error only means that the other end has already stopped the stream.
    let _ = stream.finish();
    Ok(())
}

/// A stream for one request or transfer. If its sender drops it early, the stream is reset. A plain
/// `SendStream` would end as if it were complete.
pub(crate) struct RequestStream {
    stream: SendStream,
    is_complete: bool,
}

impl RequestStream {
    pub(crate) fn new(stream: SendStream, priority: i32) -> RequestStream {
        // This fails only on a closed stream, and then the next write fails, too.
        let _ = stream.set_priority(priority);
        RequestStream {
            stream,
            is_complete: false,
        }
    }

    /// Writes the kind of the stream and its first frame. Returns the number of bytes.
    pub(crate) async fn begin(
        &mut self,
        kind: StreamKind,
        frame: OutgoingFrame,
    ) -> Result<usize, WriteError> {
        let mut batch = FrameBatch::default();
        batch.small.extend_from_slice(&[kind as u8]);
        batch.push(frame);
        Ok(1 + batch.write(&mut self.stream).await?)
    }

    pub(crate) async fn write(&mut self, frame: OutgoingFrame) -> Result<usize, WriteError> {
        let mut batch = FrameBatch::default();
        batch.push(frame);
        batch.write(&mut self.stream).await
    }

    /// Ends the stream: everything was sent.
    pub(crate) fn finish(&mut self) {
        // An error only means that the other end has already stopped the stream.
        let _ = self.stream.finish();
    }

    /// Returns a future that ends when the peer has received everything, stops reading, or is gone.
    pub(crate) fn delivered(&self) -> impl Future<Output = ()> + use<> {
        let stopped = self.stream.stopped();
        async move {
            // Which of them it was shows in the response.
            let _ = stopped.await;
        }
    }

    /// Records that the response has arrived, so nothing is left to cancel.
    pub(crate) fn complete(mut self) {
        self.is_complete = true;
    }
}

impl Drop for RequestStream {
    fn drop(&mut self) {
        if !self.is_complete {
            self.cancel(close_codes::CANCELLED);
        }
    }
}

impl RequestStream {
    fn cancel(&mut self, code: VarInt) {
        // An error only means that the stream has already ended.
        let _ = self.stream.reset(code);
    }
}

/// Milliseconds until `deadline`, rounded up, so that a request with time left never says 0.
fn left_ms(deadline: Instant) -> u32 {
    let left = deadline.saturating_duration_since(Instant::now());
    let ms = left.saturating_add(Duration::from_micros(999)).as_millis();
    u32::try_from(ms).unwrap_or(u32::MAX)
}
