//! Overwrites vendor data inside H.264 and H.265 frames.
//!
//! Camcorders and drones record their position, model and serial number in SEI messages of the type "unregistered
//! user data", which decoders skip. Each such message is replaced by one of the same size that contains only 0xFF,
//! so no size or offset changes. Other messages, such as HDR metadata and captions, are not touched.

const USER_DATA: usize = 5;

/// User data that encoders write about the encoding itself. Decoders read x264's to work around its old bugs.
const KEPT_UUIDS: [u128; 4] = [
    0xdc45e9bd_e6d9_48b7_962c_d820d923eeef, // x264
    0x2ca2de09_b517_47db_bb55_a4fe7fc2fc4e, // x265
    0x47564adc_5c4c_433f_94ef_c5113cd143a8, // Apple VideoToolbox
    0xb9edb930_5d21_4b71_8371_2c10a314bb29, // Apple, without a payload
];

/// How the NAL units of a track's frames are delimited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NalFormat {
    is_hevc: bool,
    /// The size of the length before each unit. 0: units are separated by start codes.
    length_bytes: usize,
}

impl NalFormat {
    /// Reads an `avcC` or `hvcC` record. Without a record, as in browser recordings, frames have start codes.
    pub(crate) fn new(is_hevc: bool, record: &[u8]) -> Self {
        let has_start_code = record.starts_with(&[0, 0, 1]) || record.starts_with(&[0, 0, 0, 1]);
        let length = record.get(if is_hevc { 21 } else { 4 });
        let length = length.filter(|_| !has_start_code);
        Self {
            is_hevc,
            length_bytes: length.map_or(0, |byte| usize::from(byte & 3) + 1),
        }
    }

    /// Overwrites the user data in a frame. Stops at a unit that is truncated.
    pub(crate) fn scrub(self, mut frame: &mut [u8]) {
        while let Some((unit, rest)) = self.split_unit(frame) {
            self.scrub_unit(unit);
            frame = rest;
        }
    }

    /// Overwrites the user data in the record that was given to [`NalFormat::new`]. `avcC` has no place for SEI.
    pub(crate) fn scrub_record(self, record: &mut [u8]) {
        if self.length_bytes == 0 {
            return self.scrub(record);
        }
        let in_record = Self {
            length_bytes: 2,
            ..self
        };
        let arrays = record.get_mut(23..).filter(|_| self.is_hevc);
        let mut arrays = arrays.unwrap_or_default();
        // Each array has a unit type, a count and its units.
        while let [_, high, low, units @ ..] = arrays {
            arrays = units;
            for _ in 0..u16::from_be_bytes([*high, *low]) {
                let Some((unit, rest)) = in_record.split_unit(arrays) else {
                    return;
                };
                self.scrub_unit(unit);
                arrays = rest;
            }
        }
    }

    /// Returns the first unit and the bytes after it.
    fn split_unit(self, bytes: &mut [u8]) -> Option<(&mut [u8], &mut [u8])> {
        if self.length_bytes == 0 {
            let start_code = |bytes: &[u8]| bytes.windows(3).position(|three| three == [0, 0, 1]);
            let start = start_code(bytes)? + 3;
            let rest = &mut bytes[start..];
            let end = start_code(rest).unwrap_or(rest.len());
            return Some(rest.split_at_mut(end));
        }
        let (length, rest) = bytes.split_at_mut_checked(self.length_bytes)?;
        let digits = length.iter().map(|byte| usize::from(*byte));
        rest.split_at_mut_checked(digits.fold(0, |sum, digit| sum << 8 | digit))
    }

    fn scrub_unit(self, unit: &mut [u8]) {
        let messages = match unit {
            [first, _, rest @ ..] if self.is_hevc && matches!(*first >> 1, 39 | 40) => rest,
            [first, rest @ ..] if !self.is_hevc && *first & 0x1f == 6 => rest,
            _ => return,
        };
        // The last byte that is not zero marks the end.
        let end = messages.iter().rposition(|byte| *byte != 0).unwrap_or(0);
        let mut rest = &mut messages[..end];
        let mut zeros = 0;
        while let Some((bytes, is_private)) = message(rest, &mut zeros) {
            let (message, after) = rest.split_at_mut(bytes);
            if is_private {
                blank(message);
                zeros = 0;
            }
            rest = after;
        }
    }
}

/// Returns the encoded size of the first message, and whether it must be overwritten. `zeros` counts the zero bytes
/// before it: after two of them, a 3 is an emulation prevention byte and not data.
fn message(bytes: &[u8], zeros: &mut u8) -> Option<(usize, bool)> {
    let mut at = 0;
    let mut data = std::iter::from_fn(|| {
        let byte = *bytes.get(at)?;
        at += 1;
        *zeros = if byte == 0 {
            zeros.saturating_add(1)
        } else {
            0
        };
        if *zeros >= 2 && bytes.get(at) == Some(&3) {
            at += 1;
            *zeros = 0;
        }
        Some(byte)
    });
    let mut number = || {
        let mut sum = 0;
        data.find(|byte| {
            sum += usize::from(*byte);
            *byte != 0xff
        })?;
        Some(sum)
    };
    let kind = number()?;
    let size = number()?;
    let mut uuid = 0;
    for (index, byte) in data.take(size).enumerate() {
        if index < 16 {
            uuid = uuid << 8 | u128::from(byte);
        }
    }
    let is_private = kind == USER_DATA && size > 0 && !KEPT_UUIDS.contains(&uuid);
    Some((at, is_private))
}

/// Fills at least two bytes with empty user data messages, each short enough for a size of one byte.
fn blank(mut bytes: &mut [u8]) {
    while !bytes.is_empty() {
        let length = if bytes.len() > 256 { 128 } else { bytes.len() };
        let (message, rest) = bytes.split_at_mut(length);
        message.fill(0xff);
        message[..2].copy_from_slice(&[5, u8::try_from(length - 2).unwrap_or(0)]);
        bytes = rest;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{KEPT_UUIDS, NalFormat};

    #[test]
    fn only_unknown_user_data_is_overwritten() {
        let light_level = [144, 4, 0, 0, 3, 1, 9];
        let encoder = [&[5, 18][..], &KEPT_UUIDS[0].to_be_bytes(), b"ok"].concat();
        // 20 bytes of data and an emulation prevention byte.
        let private = [&[5, 20][..], &[7; 16], b"N\0\0\x03\x01"].concat();
        let blanked = [&[5, 21][..], &[0xff; 21]].concat();
        for (is_hevc, header) in [(false, &[6][..]), (true, &[78, 1]), (true, &[80, 1])] {
            let unit = |data: &[u8]| [header, &light_level, data, &encoder, &[0x80]].concat();
            let length = u8::try_from(unit(&private).len()).unwrap();
            // A slice with the bytes of a message.
            let slice = [&[0x21, 1][..], &private].concat();
            for (record, prefixes) in [([3; 23], [25, length]), ([0; 23], [1, 1])] {
                let record = if record[0] == 0 { &[][..] } else { &record };
                let [first, second] = prefixes.map(|last| [0, 0, 0, last]);
                let frame = |data| [&first[..], &slice, &second, &unit(data)].concat();
                let mut found = frame(&private);
                NalFormat::new(is_hevc, record).scrub(&mut found);
                assert_eq!(found, frame(&blanked), "{header:?}, {record:?}");
            }
            let record = |data| [&[3; 23][..], &[39, 0, 1, 0, length], &unit(data)].concat();
            let mut found = record(&private);
            NalFormat::new(is_hevc, &found).scrub_record(&mut found);
            assert_eq!(found == record(&blanked), is_hevc);
        }
    }

    proptest! {
        #[test]
        fn scrubbing_any_unit_twice_changes_nothing(
            messages in prop::collection::vec(prop::sample::select(vec![0_u8, 3, 5, 20, 255]), 0..700),
        ) {
            let format = NalFormat::new(false, &[3; 5]);
            let mut once = [&[6][..], &messages].concat();
            format.scrub_unit(&mut once);
            let mut twice = once.clone();
            format.scrub_unit(&mut twice);
            prop_assert_eq!(once, twice);
        }
    }
}
