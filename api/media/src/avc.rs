//! Converts H.264 from length-prefixed NAL units, as in MP4, to the start codes (Annex B) that decoders read.

use crate::byte_reader::ByteReader;
use crate::invalid::InvalidVideo;
use crate::sps::Sps;

const START_CODE: [u8; 4] = [0, 0, 0, 1];

/// What stands in `avcC`.
pub(crate) struct Avc {
    /// Sequence and picture parameter sets behind start codes: the decoder's first bytes.
    pub(crate) parameters: Vec<u8>,
    /// Bytes of the length in front of each unit: 1, 2 or 4 (3 is read as well). 0: there is a start code.
    length_bytes: usize,
    /// What the first sequence parameter set says, if it is whole.
    pub(crate) sps: Option<Sps>,
}

impl Avc {
    pub(crate) fn parse(avcc: &[u8]) -> Result<Self, InvalidVideo> {
        let mut reader = ByteReader::new(avcc);
        reader.take(4)?;
        let length_bytes = usize::from(reader.u8()? & 3) + 1;
        let mut parameters = Vec::new();
        let mut sps = None;
        for mask in [0x1f, 0xff] {
            for _ in 0..reader.u8()? & mask {
                let bytes = reader.u16()?;
                let unit = reader.take(bytes.into())?;
                sps = sps.or_else(|| Sps::parse(unit));
                push(unit, &mut parameters);
            }
        }
        Ok(Self {
            parameters,
            length_bytes,
            sps,
        })
    }

    /// The same for samples whose units stand behind start codes, as browsers record them.
    pub(crate) fn with_start_codes(self) -> Self {
        Self {
            length_bytes: 0,
            ..self
        }
    }

    /// Returns the number of pixels in a coded picture; 0 if the video does not say it.
    pub(crate) fn pixels(&self) -> u64 {
        let coded = self.sps.as_ref().map_or((0, 0), |sps| sps.coded);
        u64::from(coded.0) * u64::from(coded.1)
    }

    /// Appends the units of a sample to `out`, each behind a start code.
    pub(crate) fn append(&self, sample: &[u8], out: &mut Vec<u8>) -> Result<(), InvalidVideo> {
        self.each_unit(sample, |unit| push(unit, out))
    }

    /// Calls `take` for the units of a sample, up to the first that is cut off.
    pub(crate) fn each_unit(
        &self,
        sample: &[u8],
        mut take: impl FnMut(&[u8]),
    ) -> Result<(), InvalidVideo> {
        if self.length_bytes == 0 {
            units_between_start_codes(sample).for_each(take);
            return Ok(());
        }
        for unit in units(sample, self.length_bytes) {
            take(unit?);
        }
        Ok(())
    }

    /// Some files have their parameter sets in front of the pictures only. Finds the first in a sample, or
    /// in the beginning of one.
    pub(crate) fn learn(&mut self, sample: &[u8]) {
        self.sps = units(sample, self.length_bytes)
            .map_while(Result::ok)
            .find_map(Sps::parse);
    }
}

/// The units of a sample, each of which stands behind its length.
fn units(sample: &[u8], length_bytes: usize) -> impl Iterator<Item = Result<&[u8], InvalidVideo>> {
    let mut reader = ByteReader::new(sample);
    std::iter::from_fn(move || {
        if reader.rest().len() <= length_bytes {
            return None;
        }
        let unit = reader.take(length_bytes).and_then(|length| {
            let length = length
                .iter()
                .fold(0_usize, |sum, byte| sum << 8 | usize::from(*byte));
            reader.take(length)
        });
        if unit.is_err() {
            // An error ends the sample.
            reader = ByteReader::new(&[]);
        }
        Some(unit)
    })
}

/// What stands between start codes.
pub(crate) fn units_between_start_codes(stream: &[u8]) -> impl Iterator<Item = &[u8]> {
    let next = |stream: &[u8]| stream.windows(3).position(|window| *window == [0, 0, 1]);
    let mut rest = next(stream).map(|at| &stream[at + 3..]);
    std::iter::from_fn(move || {
        let unit = rest?;
        let end = next(unit);
        rest = end.map(|end| &unit[end + 3..]);
        let mut unit = &unit[..end.unwrap_or(unit.len())];
        // A start code may have any number of zeros, and no unit ends with one.
        while let [shorter @ .., 0] = unit {
            unit = shorter;
        }
        Some(unit)
    })
}

/// Appends a start code and the unit to `out`.
fn push(unit: &[u8], out: &mut Vec<u8>) {
    out.extend(START_CODE);
    out.extend(unit);
}

#[cfg(test)]
mod tests {
    use super::{Avc, units_between_start_codes};

    #[test]
    fn units_stand_between_start_codes() {
        let stream = [
            0, 0, 0, 1, 9, 0xf0, 0, 0, 1, 7, 1, 0, 0, 0, 0, 1, 8, 2, 0, 0,
        ];
        let found: Vec<_> = units_between_start_codes(&stream).collect();
        assert_eq!(found, [&[9_u8, 0xf0][..], &[7, 1], &[8, 2]]);
        assert_eq!(units_between_start_codes(&[1, 2, 3]).count(), 0);
        assert_eq!(units_between_start_codes(&[]).count(), 0);
    }

    #[test]
    fn lengths_become_start_codes() {
        let avcc = [1, 100, 0, 31, 0xff, 0xe1, 0, 2, 7, 8, 1, 0, 1, 9];
        let mut avc = Avc::parse(&avcc).unwrap();
        assert_eq!(avc.parameters, [0, 0, 0, 1, 7, 8, 0, 0, 0, 1, 9]);
        let mut out = Vec::new();
        avc.append(&[0, 0, 0, 1, 5, 0, 0, 0, 2, 6, 7], &mut out)
            .unwrap();
        assert_eq!(out, [0, 0, 0, 1, 5, 0, 0, 0, 1, 6, 7]);
        assert!(avc.append(&[0, 0, 0, 9, 5], &mut out).is_err());
        assert!(Avc::parse(&avcc[..9]).is_err());
        assert_eq!(avc.sps, None, "what can't be read says nothing");

        // A delimiter, the parameter set of clip3.mp4, and the beginning of a picture.
        let mut sample = vec![0, 0, 0, 2, 9, 0xf0, 0, 0, 0, 26];
        sample.extend([
            0x67, 0x4d, 0x40, 0x1f, 0xb9, 0x02, 0x20, 0xb8, 0x28, 0xf2, 0xf8,
        ]);
        sample.extend([
            0x08, 0x80, 0, 0, 3, 0, 0x80, 0, 0, 0x14, 0x07, 0x8c, 0x18, 0xc2, 0x30,
        ]);
        sample.extend([0, 0, 9, 9, 5, 1]);
        avc.learn(&sample);
        assert_eq!(avc.sps.as_ref().unwrap().size, (360, 640));

        out.clear();
        avc.with_start_codes()
            .append(&[0, 0, 1, 5, 0, 0, 1, 6], &mut out)
            .unwrap();
        assert_eq!(out, [0, 0, 0, 1, 5, 0, 0, 0, 1, 6]);
    }
}
