//! Reads H.264 bit streams, with emulation prevention so that no NAL unit contains a start code.

/// Reads bits from the front.
pub(super) struct BitReader<'a> {
    bytes: &'a [u8],
    /// How many bits are read.
    at: usize,
}

impl<'a> BitReader<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, at: 0 }
    }

    /// Reads at most 32 bits.
    pub(super) fn take(&mut self, bits: u32) -> Option<u32> {
        let mut taken = 0;
        for _ in 0..bits {
            let byte = self.bytes.get(self.at / 8)?;
            taken = taken << 1 | u32::from(byte >> (7 - self.at % 8) & 1);
            self.at += 1;
        }
        Some(taken)
    }

    pub(super) fn byte(&mut self) -> Option<u8> {
        u8::try_from(self.take(8)?).ok()
    }

    /// Reads an Exp-Golomb number: it begins with as many zeros as it has bits after its first one.
    pub(super) fn exp_golomb(&mut self) -> Option<u32> {
        let mut more = 0;
        while self.take(1)? == 0 {
            more += 1;
            if more == 32 {
                return None;
            }
        }
        Some((1 << more) - 1 + self.take(more)?)
    }

    /// Reads a signed Exp-Golomb number, in the order 0, 1, -1, 2, -2.
    pub(super) fn signed_exp_golomb(&mut self) -> Option<i64> {
        let number = i64::from(self.exp_golomb()?);
        Some(if number % 2 == 0 {
            -number / 2
        } else {
            number / 2 + 1
        })
    }
}

/// Removes the bytes of value 3 that keep a unit from containing a start code.
pub(super) fn unescaped(unit: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(unit.len());
    let mut zeros = 0;
    for byte in unit {
        if zeros >= 2 && *byte == 3 {
            zeros = 0;
            continue;
        }
        zeros = if *byte == 0 { zeros + 1 } else { 0 };
        bytes.push(*byte);
    }
    bytes
}

#[cfg(test)]
pub(super) fn escaped(bytes: &[u8]) -> Vec<u8> {
    let mut unit = Vec::with_capacity(bytes.len() + 8);
    let mut zeros = 0;
    for byte in bytes {
        if zeros >= 2 && *byte <= 3 {
            unit.push(3);
            zeros = 0;
        }
        zeros = if *byte == 0 { zeros + 1 } else { 0 };
        unit.push(*byte);
    }
    unit
}
