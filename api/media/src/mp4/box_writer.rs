//! Writes boxes, for cleaned files and renditions.

use super::boxes::{FourCc, needed};
use crate::byte_reader::ByteReader;
use crate::invalid::InvalidVideo;

/// `iso4` allows a frame to be shown before its decoding time (`ctts` of version 1).
pub(super) const MP4_TYPE: &[u8] = b"\0\0\0\x20ftypisom\0\0\x02\0isomiso2iso4mp41";

/// `mvhd`, `tkhd` or `mdhd`, without the creation and modification times.
pub(super) struct Header<'a> {
    pub(super) flags: u32,
    /// The track number in `tkhd`, the timescale in the others.
    pub(super) number: u32,
    /// `u64::MAX` if it is unknown.
    pub(super) duration: u64,
    pub(super) rest: &'a [u8],
}

impl<'a> Header<'a> {
    pub(super) fn parse(parent: &'a [u8], name: &FourCc) -> Result<Self, InvalidVideo> {
        let mut reader = ByteReader::new(needed(parent, name)?);
        let (version, flags) = reader.version_and_flags()?;
        reader.take(if version == 0 { 8 } else { 16 })?;
        let number = reader.u32()?;
        reader.take(if name == b"tkhd" { 4 } else { 0 })?;
        let duration = reader.u32_or_u64(version)?;
        let is_unknown = version == 0 && duration == u64::from(u32::MAX);
        Ok(Self {
            flags,
            number,
            duration: if is_unknown { u64::MAX } else { duration },
            rest: reader.rest(),
        })
    }

    pub(super) fn write(&self, out: &mut Vec<u8>, name: &FourCc, rest: &[u8]) {
        let is_long = (u64::from(u32::MAX)..u64::MAX).contains(&self.duration);
        let mut body = vec![0; if is_long { 16 } else { 8 }];
        body.extend(self.number.to_be_bytes());
        if name == b"tkhd" {
            body.extend([0; 4]);
        }
        number(&mut body, self.duration, is_long);
        body.extend(rest);
        part(out, name, &[u32::from(is_long) << 24 | self.flags], &body);
    }
}

/// Writes a box with some numbers and a list.
pub(super) fn part(out: &mut Vec<u8>, name: &FourCc, numbers: &[u32], list: &[u8]) {
    out.extend(size(8 + numbers.len() * 4 + list.len()));
    out.extend(name);
    out.extend(numbers.iter().flat_map(|number| number.to_be_bytes()));
    out.extend(list);
}

/// Writes a number with 64 or 32 bits.
pub(super) fn number(out: &mut Vec<u8>, number: u64, is_long: bool) {
    let skipped = if is_long { 0 } else { 4 };
    out.extend(&number.to_be_bytes()[skipped..]);
}

/// Returns the size of a box. The whole index is far below 4 GiB.
pub(super) fn size(bytes: usize) -> [u8; 4] {
    u32::try_from(bytes).unwrap_or(u32::MAX).to_be_bytes()
}
