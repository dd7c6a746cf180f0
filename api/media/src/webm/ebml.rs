//! The syntax of Matroska: elements with an id, a size and a body, which may contain elements.

use std::fs::File;
use std::io::{BufReader, Read, Seek, SeekFrom};

use crate::clip::VideoLimits;
use crate::invalid::InvalidVideo;

/// Walks through a file from one element to the next.
pub(super) struct Elements<'f> {
    file: BufReader<&'f mut File>,
    limits: &'f VideoLimits,
    /// The current offset in the file.
    pub(super) at: u64,
    /// The size of the file.
    bytes: u64,
    opened: u64,
}

impl<'f> Elements<'f> {
    pub(super) fn new(file: &'f mut File, limits: &'f VideoLimits) -> Result<Self, InvalidVideo> {
        let bytes = file.seek(SeekFrom::End(0))?;
        file.seek(SeekFrom::Start(0))?;
        Ok(Self {
            file: BufReader::new(file),
            limits,
            at: 0,
            bytes,
            opened: 0,
        })
    }

    /// Reads the id and the size of the next element. No size: it reaches to the end of its parent.
    pub(super) fn next(&mut self) -> Result<Option<(u32, Option<u64>)>, InvalidVideo> {
        if self.at >= self.bytes {
            return Ok(None);
        }
        self.opened += 1;
        InvalidVideo::at_most(
            "the number of its parts",
            self.opened,
            self.limits.samples_max,
        )?;
        let id = self.vint(4, false)?;
        let size = self.vint(8, true)?;
        let id = u32::try_from(id)
            .map_err(|_| InvalidVideo::corrupt("it has an element without an id"))?;
        Ok(Some((id, (size != u64::MAX).then_some(size))))
    }

    /// Reads a number that contains its own length: the number of zeros before its first one bit. All
    /// ones mean "unknown".
    fn vint(&mut self, bytes_max: u32, is_size: bool) -> Result<u64, InvalidVideo> {
        let first = self.byte()?;
        let more = first.leading_zeros();
        if more >= bytes_max {
            return Err(InvalidVideo::corrupt(format!(
                "bytes before {} are no part of a WebM or Matroska file",
                self.at
            )));
        }
        let marker = 0x80_u64 >> more;
        let mut value = u64::from(first) & if is_size { marker - 1 } else { u64::MAX };
        let mut is_unknown = is_size && value == marker - 1;
        for _ in 0..more {
            let byte = self.byte()?;
            is_unknown &= byte == 0xff;
            value = value << 8 | u64::from(byte);
        }
        Ok(if is_unknown { u64::MAX } else { value })
    }

    fn byte(&mut self) -> Result<u8, InvalidVideo> {
        self.check(1)?;
        let mut byte = [0];
        self.file.read_exact(&mut byte)?;
        self.at += 1;
        Ok(byte[0])
    }

    /// Returns where a part of this size ends. Rejects one that ends outside of the file.
    fn check(&self, size: u64) -> Result<u64, InvalidVideo> {
        match self.at.checked_add(size) {
            Some(end) if end <= self.bytes => Ok(end),
            end => Err(InvalidVideo::Truncated {
                needs: end.unwrap_or(u64::MAX),
                bytes: self.bytes,
            }),
        }
    }

    /// Returns where the element that was just opened ends.
    pub(super) fn end(&self, size: Option<u64>) -> Result<u64, InvalidVideo> {
        let size = size.ok_or_else(|| InvalidVideo::corrupt("one of its elements has no size"))?;
        self.check(size)
    }

    /// Like [`Elements::end`], but an element without a size reaches to the end of the file, as
    /// recorders write it.
    pub(super) fn open_end(&self, size: Option<u64>) -> Result<u64, InvalidVideo> {
        size.map_or(Ok(self.bytes), |size| self.check(size))
    }

    pub(super) fn body(&mut self, size: Option<u64>) -> Result<Vec<u8>, InvalidVideo> {
        let end = self.end(size)?;
        let size = end - self.at;
        InvalidVideo::at_most(
            "the size of its index in bytes",
            size,
            self.limits.index_bytes_max,
        )?;
        let mut body = Vec::new();
        self.file.by_ref().take(size).read_to_end(&mut body)?;
        self.at = end;
        Ok(body)
    }

    /// Reads the header of a block and skips its content; `None` if the header is incomplete.
    pub(super) fn block(&mut self, size: Option<u64>) -> Result<Option<Block>, InvalidVideo> {
        let start = self.at;
        let end = self.end(size)?;
        let mut head = [0; Block::HEAD_BYTES_MAX];
        let bytes = usize::try_from(end - start).map_or(head.len(), |size| size.min(head.len()));
        let head = &mut head[..bytes];
        self.file.read_exact(head)?;
        self.at += bytes as u64;
        self.skip_to(end)?;
        Ok(Block::parse(head, start, end))
    }

    pub(super) fn skip(&mut self, size: Option<u64>) -> Result<(), InvalidVideo> {
        self.skip_to(self.end(size)?)
    }

    fn skip_to(&mut self, end: u64) -> Result<(), InvalidVideo> {
        let bytes = i64::try_from(end - self.at)
            .map_err(|_| InvalidVideo::corrupt("one of its elements has an invalid size"))?;
        self.file.seek_relative(bytes)?;
        self.at = end;
        Ok(())
    }
}

/// One coded picture or one piece of sound.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Block {
    pub(super) track: u64,
    /// In ticks from the time of its cluster.
    pub(super) time: i16,
    pub(super) flags: u8,
    /// It is a keyframe. Only simple blocks have this flag.
    pub(super) is_key: bool,
    /// It contains several pieces, preceded by their sizes.
    pub(super) is_laced: bool,
    /// Offset of its content in the file.
    pub(super) at: u64,
    pub(super) bytes: u64,
}

impl Block {
    /// Track number, time, flags.
    const HEAD_BYTES_MAX: usize = 8 + 2 + 1;

    /// Parses the first bytes of a block that reaches from `start` to `end` in the file.
    fn parse(head: &[u8], start: u64, end: u64) -> Option<Self> {
        let (track, rest) = vint(head)?;
        let [high, low, flags, rest @ ..] = rest else {
            return None;
        };
        let at = start + (head.len() - rest.len()) as u64;
        Some(Self {
            track,
            time: i16::from_be_bytes([*high, *low]),
            flags: *flags,
            is_key: flags & 0x80 != 0,
            is_laced: flags & 0x06 != 0,
            at,
            bytes: end - at,
        })
    }
}

/// Returns the elements in a body.
pub(super) fn parts(mut rest: &[u8]) -> impl Iterator<Item = Result<(u32, &[u8]), InvalidVideo>> {
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let part = split(rest);
        rest = part.map_or(&[], |(_, _, rest)| rest);
        Some(match part {
            Some((id, body, _)) => Ok((id, body)),
            None => Err(InvalidVideo::corrupt(
                "one of its elements is larger than the enclosing element",
            )),
        })
    })
}

/// Returns id, body and the rest.
fn split(bytes: &[u8]) -> Option<(u32, &[u8], &[u8])> {
    let more = usize::try_from(bytes.first()?.leading_zeros())
        .ok()
        .filter(|more| *more < 4)?;
    let (id, rest) = bytes.split_at_checked(more + 1)?;
    let id = id
        .iter()
        .fold(0_u32, |sum, byte| sum << 8 | u32::from(*byte));
    let (size, rest) = vint(rest)?;
    let (body, rest) = rest.split_at_checked(usize::try_from(size).ok()?)?;
    Some((id, body, rest))
}

/// Reads a number that contains its own length. Returns it without the length marker, and the rest.
pub(super) fn vint(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let first = *bytes.first()?;
    let more = usize::try_from(first.leading_zeros())
        .ok()
        .filter(|more| *more < 8)?;
    let (value, rest) = bytes.split_at_checked(more + 1)?;
    let value = value
        .iter()
        .fold(0_u64, |sum, byte| sum << 8 | u64::from(*byte));
    Some((value & !(1 << (7 * (more + 1))), rest))
}

/// Reads a big-endian number of up to eight bytes. Longer ones count as 0, like a missing number.
pub(super) fn number(body: &[u8]) -> u64 {
    if body.len() > 8 {
        return 0;
    }
    body.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte))
}

pub(super) fn float(body: &[u8]) -> f64 {
    if let Ok(bytes) = <[u8; 8]>::try_from(body) {
        return f64::from_be_bytes(bytes);
    }
    <[u8; 4]>::try_from(body).map_or(0.0, |bytes| f32::from_be_bytes(bytes).into())
}

/// Returns the letters before the first zero byte. GStreamer ends its strings with one.
pub(super) fn letters(body: &[u8]) -> &[u8] {
    body.split(|byte| *byte == 0).next().unwrap_or(body)
}

/// Returns the id and the size of an element whose body has `bytes`.
pub(super) fn element_header(id: u32, bytes: u64) -> Vec<u8> {
    // Each byte of a size holds seven bits. All ones would mean "unknown".
    let width = (1..8)
        .find(|width| bytes < (1 << (7 * width)) - 1)
        .unwrap_or(8);
    let size = (1 << (7 * width) | bytes).to_be_bytes();
    let id = id.to_be_bytes().into_iter().skip_while(|byte| *byte == 0);
    id.chain(size.into_iter().skip(8 - width)).collect()
}

pub(super) fn element(id: u32, body: &[u8]) -> Vec<u8> {
    [&element_header(id, body.len() as u64), body].concat()
}

/// Returns an element with an unsigned number.
pub(super) fn uint(id: u32, value: u64) -> Vec<u8> {
    let zeros = (value.leading_zeros() / 8).min(7);
    element(id, &value.to_be_bytes()[zeros as usize..])
}

#[cfg(test)]
mod tests {
    use super::{Block, float, letters, number, parts, vint};

    #[test]
    fn variable_length_integers_are_decoded() {
        assert_eq!(vint(&[0x81, 9]), Some((1, &[9][..])));
        assert_eq!(vint(&[0x41, 0x02]), Some((0x102, &[][..])));
        assert_eq!(vint(&[0x40]), None);
        assert_eq!(vint(&[0]), None);
        assert_eq!(number(&[1, 0]), 256);
        assert_eq!(number(&[0xff; 9]), 0);
        assert_eq!(float(&90.0_f64.to_be_bytes()), 90.0);
        assert_eq!(float(&90.0_f32.to_be_bytes()), 90.0);
        assert_eq!(float(&[]), 0.0);
    }

    #[test]
    fn letters_may_end_with_zeros() {
        assert_eq!(letters(b"webm"), b"webm");
        assert_eq!(letters(b"V_VP8\0\0"), b"V_VP8");
        assert_eq!(letters(b""), b"");
    }

    #[test]
    fn parts_in_order_until_one_lies() {
        let found: Vec<_> =
            parts(&[0xD7, 0x81, 5, 0x42, 0x86, 0x82, 1, 2, 0x83, 0x85, 1]).collect();
        assert_eq!(found.len(), 3);
        assert_eq!(found[0], Ok((0xD7, &[5][..])));
        assert_eq!(found[1], Ok((0x4286, &[1, 2][..])));
        assert!(found[2].is_err());
    }

    #[test]
    fn blocks_begin_with_track_time_and_flags() {
        let block = Block {
            track: 1,
            time: -2,
            flags: 0x80,
            is_key: true,
            is_laced: false,
            at: 104,
            bytes: 5,
        };
        assert_eq!(
            Block::parse(&[0x81, 0xff, 0xfe, 0x80, 7], 100, 109),
            Some(block)
        );
        let laced = Block::parse(&[0x81, 0, 0, 0x06], 0, 4).unwrap();
        assert!(laced.is_laced && !laced.is_key && laced.bytes == 0);
        assert_eq!(Block::parse(&[0x81, 0, 0], 0, 3), None);
        assert_eq!(Block::parse(&[], 0, 0), None);
    }
}
