//! Reads the big-endian numbers of MP4 boxes and of H.264's configuration.

use crate::invalid::InvalidVideo;

/// Reads numbers from the front of a body.
pub(crate) struct ByteReader<'a> {
    rest: &'a [u8],
}

impl<'a> ByteReader<'a> {
    pub(crate) fn new(body: &'a [u8]) -> Self {
        Self { rest: body }
    }

    pub(crate) fn take(&mut self, bytes: usize) -> Result<&'a [u8], InvalidVideo> {
        let Some((taken, rest)) = self.rest.split_at_checked(bytes) else {
            return Err(InvalidVideo::corrupt("one of its boxes is too short"));
        };
        self.rest = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], InvalidVideo> {
        let mut array = [0; N];
        array.copy_from_slice(self.take(N)?);
        Ok(array)
    }

    pub(crate) fn u8(&mut self) -> Result<u8, InvalidVideo> {
        self.array().map(u8::from_be_bytes)
    }

    pub(crate) fn u16(&mut self) -> Result<u16, InvalidVideo> {
        self.array().map(u16::from_be_bytes)
    }

    pub(crate) fn u32(&mut self) -> Result<u32, InvalidVideo> {
        self.array().map(u32::from_be_bytes)
    }

    pub(crate) fn i32(&mut self) -> Result<i32, InvalidVideo> {
        self.array().map(i32::from_be_bytes)
    }

    pub(crate) fn u64(&mut self) -> Result<u64, InvalidVideo> {
        self.array().map(u64::from_be_bytes)
    }

    /// Reads a number that has 32 bits in version 0 of its box and 64 in version 1.
    pub(crate) fn u32_or_u64(&mut self, version: u8) -> Result<u64, InvalidVideo> {
        if version == 0 {
            self.u32().map(u64::from)
        } else {
            self.u64()
        }
    }

    /// Reads the version and the flags at the start of a "full" box.
    pub(crate) fn version_and_flags(&mut self) -> Result<(u8, u32), InvalidVideo> {
        let word = self.u32()?;
        Ok((word.to_be_bytes()[0], word & 0x00ff_ffff))
    }

    pub(crate) fn rest(&self) -> &'a [u8] {
        self.rest
    }
}
