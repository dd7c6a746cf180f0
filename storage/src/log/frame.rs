//! The format of a log record, and its validation.
//!
//! ```text
//! crc32c u32 | payload bytes u32 | kind u8 | flags u8 | 0 u16 | batch u32 | index u64 | payload | 0 … (to 8)
//! ```
//! The checksum also covers the segment's sequence number and the frame's offset, so stale data in a reused
//! file and misplaced data fail validation. Frames that are synced together form a batch and share its number,
//! counted from 1 in each segment. The last frame of a batch has a flag; without it, the whole batch is
//! ignored.

/// Size of the frame's header.
pub(super) const FRAME_HEADER_BYTES: usize = 24;
/// Frames begin at multiples of this.
pub(super) const ALIGN: usize = 8;
/// The largest allowed payload. A corrupt length cannot request more.
pub(super) const PAYLOAD_BYTES_MAX: usize = 256 << 20;

const FLAG_LAST: u8 = 1;

/// The kind of a record. The numbers are part of the disk format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FrameKind {
    /// The first frame of a segment. It repeats what recovery needs from earlier segments.
    Summary,
    Entry,
    Vote,
    Committed,
    Truncate,
    Purge,
}

impl FrameKind {
    fn number(self) -> u8 {
        match self {
            FrameKind::Summary => 1,
            FrameKind::Entry => 2,
            FrameKind::Vote => 3,
            FrameKind::Committed => 4,
            FrameKind::Truncate => 5,
            FrameKind::Purge => 6,
        }
    }

    fn from_number(number: u8) -> Option<FrameKind> {
        Some(match number {
            1 => FrameKind::Summary,
            2 => FrameKind::Entry,
            3 => FrameKind::Vote,
            4 => FrameKind::Committed,
            5 => FrameKind::Truncate,
            6 => FrameKind::Purge,
            _ => return None,
        })
    }
}

/// A frame with a right checksum.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct LogFrame<'a> {
    pub(super) kind: FrameKind,
    pub(super) is_last: bool,
    pub(super) batch: u32,
    pub(super) index: u64,
    pub(super) payload: &'a [u8],
}

/// What `decode` found at an offset.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Decoded<'a> {
    Frame(LogFrame<'a>),
    /// Nothing was written here yet, or there is no space for a frame.
    End,
    /// Bytes that are no frame of this segment at this offset.
    Bad,
}

/// Returns the size on disk of a frame with a payload of `payload_bytes`.
pub(super) fn frame_bytes(payload_bytes: usize) -> usize {
    (FRAME_HEADER_BYTES + payload_bytes).next_multiple_of(ALIGN)
}

/// Decodes the frame at the start of `bytes`, which are at `offset` of segment `sequence`.
pub(super) fn decode(bytes: &[u8], sequence: u64, offset: u64) -> Decoded<'_> {
    let Some(header) = bytes.first_chunk::<FRAME_HEADER_BYTES>() else {
        return Decoded::End;
    };
    if header.iter().all(|byte| *byte == 0) {
        return Decoded::End;
    }
    let Some((kind, payload_bytes)) = plausible(header) else {
        return Decoded::Bad;
    };
    let Some(whole) = bytes.get(..frame_bytes(payload_bytes)) else {
        return Decoded::Bad;
    };
    if checksum(whole, sequence, offset) != u32_at(header, 0) {
        return Decoded::Bad;
    }
    Decoded::Frame(LogFrame {
        kind,
        is_last: header[9] & FLAG_LAST != 0,
        batch: u32_at(header, 12),
        index: u64_at(header, 16),
        payload: &whole[FRAME_HEADER_BYTES..FRAME_HEADER_BYTES + payload_bytes],
    })
}

/// Returns whether `bytes` contain a complete frame of a batch after `batch`, at any aligned place
/// after `offset`.
///
/// A batch is written only after the previous one was synced. So such a frame proves that all earlier
/// batches had been synced.
pub(super) fn has_frame_after(bytes: &[u8], batch: u32, sequence: u64, offset: u64) -> bool {
    let from = usize::try_from(offset)
        .unwrap_or(usize::MAX)
        .next_multiple_of(ALIGN);
    (from..bytes.len()).step_by(ALIGN).any(|at| {
        let rest = &bytes[at..];
        let Some(header) = rest.first_chunk::<FRAME_HEADER_BYTES>() else {
            return false;
        };
        if plausible(header).is_none() || u32_at(header, 12) <= batch {
            return false;
        }
        matches!(decode(rest, sequence, at as u64), Decoded::Frame(_))
    })
}

fn plausible(header: &[u8; FRAME_HEADER_BYTES]) -> Option<(FrameKind, usize)> {
    let kind = FrameKind::from_number(header[8])?;
    let payload_bytes = u32_at(header, 4) as usize;
    let is_plausible = header[9] <= FLAG_LAST
        && header[10] == 0
        && header[11] == 0
        && payload_bytes <= PAYLOAD_BYTES_MAX;
    is_plausible.then_some((kind, payload_bytes))
}

fn checksum(frame: &[u8], sequence: u64, offset: u64) -> u32 {
    let seed = crc32c::crc32c_append(
        crc32c::crc32c(&sequence.to_le_bytes()),
        &offset.to_le_bytes(),
    );
    crc32c::crc32c_append(seed, &frame[4..])
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    let part: [u8; 4] = bytes[at..at + 4].try_into().expect("four bytes were cut");
    u32::from_le_bytes(part)
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    let part: [u8; 8] = bytes[at..at + 8].try_into().expect("eight bytes were cut");
    u64::from_le_bytes(part)
}

/// Collects the frames of one batch for one write.
#[derive(Debug)]
pub(super) struct RecordBatch {
    bytes: Vec<u8>,
    last_frame: Option<usize>,
    sequence: u64,
    offset: u64,
    number: u32,
}

impl RecordBatch {
    /// Begins a batch at `offset` of segment `sequence`. `buffer` is reused.
    pub(super) fn new(mut buffer: Vec<u8>, sequence: u64, offset: u64, number: u32) -> RecordBatch {
        buffer.clear();
        RecordBatch {
            bytes: buffer,
            last_frame: None,
            sequence,
            offset,
            number,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Returns the offset of the next frame.
    pub(super) fn end(&self) -> u64 {
        self.offset + self.bytes.len() as u64
    }

    /// Adds a frame and returns its offset in the segment. The payload has at most
    /// [`PAYLOAD_BYTES_MAX`] bytes.
    pub(super) fn push(&mut self, kind: FrameKind, index: u64, payload: &[u8]) -> u64 {
        let start = self.bytes.len();
        let payload_bytes =
            u32::try_from(payload.len()).expect("payloads are bounded when they are taken in");
        self.bytes.extend_from_slice(&[0; 4]);
        self.bytes.extend_from_slice(&payload_bytes.to_le_bytes());
        self.bytes.extend_from_slice(&[kind.number(), 0, 0, 0]);
        self.bytes.extend_from_slice(&self.number.to_le_bytes());
        self.bytes.extend_from_slice(&index.to_le_bytes());
        self.bytes.extend_from_slice(payload);
        self.bytes.resize(start + frame_bytes(payload.len()), 0);
        self.sign(start);
        self.last_frame = Some(start);
        self.offset + start as u64
    }

    /// Sets the flag of the last frame.
    pub(super) fn seal(&mut self) {
        if let Some(start) = self.last_frame {
            self.bytes[start + 9] |= FLAG_LAST;
            self.sign(start);
        }
    }

    pub(super) fn into_buffer(self) -> Vec<u8> {
        self.bytes
    }

    fn sign(&mut self, start: usize) {
        let sum = checksum(
            &self.bytes[start..],
            self.sequence,
            self.offset + start as u64,
        );
        self.bytes[start..start + 4].copy_from_slice(&sum.to_le_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch() -> Vec<u8> {
        let mut batch = RecordBatch::new(Vec::new(), 7, 4096, 3);
        assert_eq!(batch.push(FrameKind::Entry, 11, b"eleven"), 4096);
        assert_eq!(batch.push(FrameKind::Purge, 12, &[]), 4096 + 32);
        batch.seal();
        assert_eq!(batch.end(), 4096 + 56);
        batch.into_buffer()
    }

    #[test]
    fn frames_come_back() {
        let bytes = batch();
        let first = LogFrame {
            kind: FrameKind::Entry,
            is_last: false,
            batch: 3,
            index: 11,
            payload: b"eleven",
        };
        let second = LogFrame {
            kind: FrameKind::Purge,
            is_last: true,
            batch: 3,
            index: 12,
            payload: &[],
        };
        assert_eq!(decode(&bytes, 7, 4096), Decoded::Frame(first));
        assert_eq!(decode(&bytes[32..], 7, 4096 + 32), Decoded::Frame(second));
        assert_eq!(decode(&bytes[56..], 7, 4096 + 56), Decoded::End);
        assert_eq!(decode(&[0; 64], 7, 4096), Decoded::End);
    }

    #[test]
    fn a_frame_is_one_only_in_its_segment_and_place_and_unchanged() {
        let bytes = batch();
        assert_eq!(decode(&bytes, 8, 4096), Decoded::Bad);
        assert_eq!(decode(&bytes, 7, 4096 + 32), Decoded::Bad);
        assert_eq!(decode(&bytes[..31], 7, 4096), Decoded::Bad);
        for at in 0..32 {
            for bit in 0..8 {
                let mut changed = bytes.clone();
                changed[at] ^= 1 << bit;
                assert_eq!(
                    decode(&changed, 7, 4096),
                    Decoded::Bad,
                    "byte {at} bit {bit}"
                );
            }
        }
    }

    #[test]
    fn later_batches_are_found_behind_garbage() {
        let mut bytes = vec![0xa5; 4096];
        bytes.extend(batch());
        assert!(has_frame_after(&bytes, 2, 7, 100));
        assert!(!has_frame_after(&bytes, 3, 7, 100), "not later than that");
        assert!(!has_frame_after(&bytes, 2, 8, 100), "of another segment");
        assert!(!has_frame_after(&bytes, 2, 7, 4096 + 40), "behind it");
    }
}
