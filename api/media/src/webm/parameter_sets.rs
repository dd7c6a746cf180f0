//! Finds the parameter sets of H.264 in Matroska. Most writers store them in the track, as MP4 does.
//! Browsers' recorders write the stream as their encoder produced it: units behind start codes, with the
//! parameter sets before the first picture.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};

use crate::avc::{Avc, units_between_start_codes};
use crate::invalid::InvalidVideo;
use crate::movie::CodedPicture;

const SEQUENCE: u8 = 7;
const PICTURE: u8 = 8;

/// What a decoder needs first.
#[derive(Debug, PartialEq)]
pub(super) struct ParameterSets {
    /// In the form of MP4's `avcC`.
    record: Vec<u8>,
    has_start_codes: bool,
}

/// Looks for them in `private`, the data of the track, then in the `first` picture; `None` if they are in
/// neither.
pub(super) fn parameters(
    file: &mut File,
    private: &[u8],
    first: Option<&CodedPicture>,
) -> Result<Option<ParameterSets>, InvalidVideo> {
    /// Parameter sets and whatever precedes them are smaller.
    const HEAD_BYTES_MAX: u64 = 64 << 10;
    // `avcC` begins with its version, a start code with zeros.
    if private.first() == Some(&1) {
        return Ok(Some(ParameterSets {
            record: private.to_vec(),
            has_start_codes: false,
        }));
    }
    let Some(first) = first else {
        return Ok(None);
    };
    file.seek(SeekFrom::Start(first.at))?;
    let mut head = Vec::new();
    file.take(first.bytes.min(HEAD_BYTES_MAX))
        .read_to_end(&mut head)?;
    Ok(record(&head).map(|record| ParameterSets {
        record,
        has_start_codes: true,
    }))
}

impl ParameterSets {
    /// Returns what RFC 6381 adds to the codec's name, such as `.64001f`.
    pub(super) fn profile(&self) -> String {
        match self.record.get(1..4) {
            Some([profile, flags, level]) => format!(".{profile:02x}{flags:02x}{level:02x}"),
            _ => String::new(),
        }
    }

    pub(super) fn avc(&self) -> Result<Avc, InvalidVideo> {
        let avc = Avc::parse(&self.record)?;
        Ok(if self.has_start_codes {
            avc.with_start_codes()
        } else {
            avc
        })
    }
}

/// Returns the parameter sets before a picture in the form of `avcC`.
fn record(picture: &[u8]) -> Option<Vec<u8>> {
    if !picture.starts_with(&[0, 0, 1]) && !picture.starts_with(&[0, 0, 0, 1]) {
        return None;
    }
    let sets = |kind: u8| {
        let is_one = move |unit: &&[u8]| unit.first().is_some_and(|first| first & 0x1f == kind);
        // The record's counter of sequence parameter sets allows 31.
        units_between_start_codes(picture)
            .filter(is_one)
            .take(31)
            .collect::<Vec<_>>()
    };
    let sequences = sets(SEQUENCE);
    let pictures = sets(PICTURE);
    let profile = sequences.first()?.get(1..4)?;
    // The version, the profile, and a length size of four bytes.
    let mut record = [&[1][..], profile, &[0xff]].concat();
    for (list, reserved) in [(sequences, 0xe0), (pictures, 0)] {
        record.push(reserved | u8::try_from(list.len()).ok()?);
        for set in list {
            record.extend(u16::try_from(set.len()).ok()?.to_be_bytes());
            record.extend(set);
        }
    }
    Some(record)
}

#[cfg(test)]
mod tests {
    use super::record;

    #[test]
    fn parameter_sets_become_a_record() {
        let picture = [
            0, 0, 0, 1, 0x67, 0x42, 0xc0, 0x1f, 5, 0, 0, 0, 1, 0x68, 6, 0, 0, 1, 0x65, 7,
        ];
        let expected = [
            1, 0x42, 0xc0, 0x1f, 0xff, 0xe1, 0, 5, 0x67, 0x42, 0xc0, 0x1f, 5, 1, 0, 2, 0x68, 6,
        ];
        assert_eq!(record(&picture).unwrap(), expected);
        assert_eq!(record(&picture[9..]), None, "no sequence, no record");
        assert_eq!(
            record(&[0, 0, 0, 9, 0, 0, 1, 0x67, 1, 2, 3]),
            None,
            "lengths"
        );
    }
}
