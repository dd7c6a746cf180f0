//! The wire format of requests, responses and chunks.
//!
//! A bidirectional stream begins with one byte, its [`StreamKind`]. Big-endian frames follow:
//!
//! | bytes | field |
//! |---|---|
//! | 4 | length of the rest of the frame, header included |
//! | 1 | format version, [`VERSION`] |
//! | 1 | code: a service number, an [`ResponseCode`] or a [`TransferPart`] |
//! | 8 | request number, repeated in the response |
//! | 4 | the sender's remaining timeout in ms; 0 in responses |
//! | … | body |
//!
//! Each message has its own unidirectional stream: the version byte, then the body.
use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use quinn::{ReadError, RecvStream};

/// Version of the layout of frames and messages.
pub(crate) const VERSION: u8 = 1;
/// Longest body of a request or response. Longer bodies are sent as transfers.
pub(crate) const BODY_BYTES_MAX: usize = 64 << 20;
/// Bytes of a frame before its body.
pub(crate) const HEADER_BYTES: usize = 18;
/// Longest message. Gossip's longest has 65,507 bytes.
pub(crate) const MESSAGE_BYTES_MAX: usize = 70_000;

/// Bytes of the header that the length field counts.
const COUNTED_BYTES: usize = HEADER_BYTES - 4;
/// Maximum number of bytes in one read from a stream.
const READ_BYTES: usize = 256 << 10;

/// What a bidirectional stream is for. The numbers never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum StreamKind {
    /// One urgent request.
    Urgent = 1,
    /// Log requests, started and completed in order.
    Log = 2,
    /// Forwarded requests, handled concurrently and completed in any order.
    Forward = 3,
    /// One request of low priority.
    Bulk = 4,
    Transfer = 5,
}

impl StreamKind {
    /// Returns the kind with this number, or `None` for an unknown number.
    pub fn from_byte(byte: u8) -> Option<StreamKind> {
        match byte {
            1 => Some(StreamKind::Urgent),
            2 => Some(StreamKind::Log),
            3 => Some(StreamKind::Forward),
            4 => Some(StreamKind::Bulk),
            5 => Some(StreamKind::Transfer),
            _ => None,
        }
    }
}

/// The code of a response. The numbers never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum ResponseCode {
    /// The body is the handler's response.
    Response = 0,
    /// The body is the message of the handler's rejection.
    HandlerError = 1,
    /// The time ended before the handler was done. The request may or may not have had an effect.
    Late = 2,
}

/// The code of a frame that follows a transfer's head. The numbers never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum TransferPart {
    Chunk = 0,
    /// The transfer is complete. A stream that ends without this part was broken off.
    End = 1,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RpcFrame {
    pub(crate) code: u8,
    pub(crate) number: u64,
    pub(crate) left_ms: u32,
    pub(crate) body: Bytes,
}

/// Why there is no next frame.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The sender sent an invalid frame. The connection must be closed.
    #[error("{0}")]
    Malformed(String),
    /// The stream or the connection ended without a protocol violation.
    #[error("{0}")]
    Lost(String),
}

/// Writes a frame's header. Its body, of at most [`BODY_BYTES_MAX`] bytes, must follow.
pub(crate) fn put_header(
    buffer: &mut BytesMut,
    code: u8,
    number: u64,
    left_ms: u32,
    body_len: usize,
) {
    let length = u32::try_from(COUNTED_BYTES + body_len).expect("bodies are far below 4 GiB");
    buffer.put_u32(length);
    buffer.put_u8(VERSION);
    buffer.put_u8(code);
    buffer.put_u64(number);
    buffer.put_u32(left_ms);
}

/// Takes the first frame out of `buffer`; `None` while it is incomplete.
///
/// # Errors
/// [`FrameError::Malformed`] as soon as the header is invalid.
pub fn take(buffer: &mut BytesMut) -> Result<Option<RpcFrame>, FrameError> {
    let Some(length) = buffer.first_chunk::<4>() else {
        return Ok(None);
    };
    let length = u32::from_be_bytes(*length) as usize;
    // Checked before the body arrives, so that no peer makes this node wait for or store a long
    // one.
    if length < COUNTED_BYTES {
        return Err(FrameError::Malformed(format!(
            "a frame of {length} bytes is too short"
        )));
    }
    if length > COUNTED_BYTES + BODY_BYTES_MAX {
        return Err(FrameError::Malformed(format!(
            "a frame of {length} bytes is too long: a body has at most {BODY_BYTES_MAX}"
        )));
    }
    if let Some(&version) = buffer.get(4)
        && version != VERSION
    {
        return Err(FrameError::Malformed(format!(
            "unsupported frame version {version}; expected {VERSION}"
        )));
    }
    if buffer.len() < 4 + length {
        return Ok(None);
    }
    let mut frame = buffer.split_to(4 + length);
    frame.advance(5);
    let code = frame.get_u8();
    let number = frame.get_u64();
    let left_ms = frame.get_u32();
    Ok(Some(RpcFrame {
        code,
        number,
        left_ms,
        body: frame.freeze(),
    }))
}

/// Reads frames from a stream. It is cancel-safe: it keeps the bytes of an incomplete frame.
pub(crate) struct FrameReader {
    stream: RecvStream,
    buffer: BytesMut,
}

impl FrameReader {
    pub(crate) fn new(stream: RecvStream) -> FrameReader {
        FrameReader {
            stream,
            buffer: BytesMut::new(),
        }
    }

    /// Reads the first byte of the stream.
    pub(crate) async fn kind(&mut self) -> Result<StreamKind, FrameError> {
        while self.buffer.is_empty() {
            if !self.fill().await? {
                return Err(FrameError::Lost(
                    "the stream ended before its first byte".into(),
                ));
            }
        }
        let byte = self.buffer.get_u8();
        StreamKind::from_byte(byte)
            .ok_or_else(|| FrameError::Malformed(format!("unknown stream kind {byte}")))
    }

    /// Reads the next frame; `None` when the stream ended between two frames.
    pub(crate) async fn next(&mut self) -> Result<Option<RpcFrame>, FrameError> {
        loop {
            if let Some(frame) = take(&mut self.buffer)? {
                return Ok(Some(frame));
            }
            if !self.fill().await? {
                if self.buffer.is_empty() {
                    return Ok(None);
                }
                return Err(FrameError::Lost(
                    "the stream ended in the middle of a frame".into(),
                ));
            }
        }
    }

    /// Tells the sender that this node reads no further.
    pub(crate) fn stop(&mut self) {
        // An error only means that the stream has already ended.
        let _ = self.stream.stop(crate::close_codes::STOPPED);
    }

    /// Reads more bytes; `false` at the end of the stream.
    async fn fill(&mut self) -> Result<bool, FrameError> {
        match self.stream.read_chunk(READ_BYTES, true).await {
            Ok(Some(chunk)) => {
                self.buffer.extend_from_slice(&chunk.bytes);
                Ok(true)
            }
            Ok(None) => Ok(false),
            Err(ReadError::Reset(_)) => {
                Err(FrameError::Lost("the sender aborted the transfer".into()))
            }
            Err(error) => Err(FrameError::Lost(error.to_string())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(code: u8, number: u64, left_ms: u32, body: &'static [u8]) -> BytesMut {
        let mut buffer = BytesMut::new();
        put_header(&mut buffer, code, number, left_ms, body.len());
        buffer.extend_from_slice(body);
        buffer
    }

    #[test]
    fn the_layout_is_frozen() {
        assert_eq!(
            frame(7, 0x0102_0304_0506_0708, 250, b"hi").to_vec(),
            [
                0, 0, 0, 16, 1, 7, 1, 2, 3, 4, 5, 6, 7, 8, 0, 0, 0, 250, b'h', b'i'
            ]
        );
    }

    #[test]
    fn a_frame_is_read_completely_or_not_at_all() {
        let whole = frame(3, 9, 100, b"body");
        for cut in 0..whole.len() {
            let mut part = BytesMut::from(&whole[..cut]);
            assert_eq!(take(&mut part), Ok(None), "cut at {cut}");
        }
        let mut two = whole.clone();
        two.extend_from_slice(&whole);
        for _ in 0..2 {
            let taken = take(&mut two).unwrap().unwrap();
            assert_eq!((taken.code, taken.number, taken.left_ms), (3, 9, 100));
            assert_eq!(taken.body, "body");
        }
        assert_eq!(take(&mut two), Ok(None));
    }

    #[test]
    fn impossible_frames_are_rejected_at_their_header() {
        let cases: [(&[u8], &str); 3] = [
            (&[0, 0, 0, 3], "too short"),
            (&[0xff; 4], "too long"),
            (&[0, 0, 0, 16, 2], "version 2"),
        ];
        for (bytes, word) in cases {
            match take(&mut BytesMut::from(bytes)) {
                Err(FrameError::Malformed(reason)) => assert!(reason.contains(word), "{reason}"),
                other => panic!("{bytes:?} gave {other:?}"),
            }
        }
    }
}
