//! The sample table of a track: where each sample is and when it is shown. It is read directly from the
//! lists in the file.

use std::ops::Range;

use super::boxes::{child, list, needed, word};
use crate::byte_reader::ByteReader;
use crate::invalid::InvalidVideo;

/// One picture or one piece of sound.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sample {
    /// Offset in the file.
    pub(super) at: u64,
    pub(super) bytes: u64,
    /// It is a keyframe: it can be decoded without other samples.
    pub(super) is_key: bool,
    /// From its decoding time to that of the next sample, in the track's timescale.
    pub(super) duration: u64,
    /// From its decoding time to the time when it is shown, in the track's timescale.
    pub(super) shift: i32,
}

/// The lists of `stbl`. In a fragmented file they are empty.
#[derive(Clone, Copy)]
pub(super) struct SampleTable<'a> {
    samples: u32,
    sizes: SampleSizes<'a>,
    chunks: ChunkOffsets<'a>,
    /// Records of (first chunk from 1, samples per chunk, description).
    runs: &'a [u8],
    /// Numbers of the keyframes, from 1 on. Without the list every sample is one.
    keys: Option<&'a [u8]>,
    durations: RunLengthReader<'a>,
    shifts: RunLengthReader<'a>,
}

#[derive(Clone, Copy)]
enum SampleSizes<'a> {
    Same(u32),
    Each(&'a [u8]),
    /// `stz2`: 4, 8 or 16 bits each.
    Packed {
        bits: u8,
        list: &'a [u8],
    },
}

impl SampleSizes<'_> {
    fn of(&self, sample: u32) -> Option<u64> {
        let number = usize::try_from(sample).ok()?;
        match *self {
            SampleSizes::Same(bytes) => Some(bytes.into()),
            SampleSizes::Each(list) => word(list, number).map(u64::from),
            SampleSizes::Packed { bits: 4, list } => {
                let pair = *list.get(number / 2)?;
                Some(u64::from(if number % 2 == 0 {
                    pair >> 4
                } else {
                    pair & 15
                }))
            }
            SampleSizes::Packed { bits: 8, list } => {
                list.get(number).map(|bytes| u64::from(*bytes))
            }
            SampleSizes::Packed { list, .. } => {
                let bytes = list.get(number.checked_mul(2)?..)?.first_chunk::<2>()?;
                Some(u16::from_be_bytes(*bytes).into())
            }
        }
    }
}

/// Records of (number of samples, the value that they share).
#[derive(Clone, Copy, Default)]
struct RunLengthReader<'a> {
    list: &'a [u8],
    /// The next record.
    next: usize,
    /// How many more samples have `value`.
    left: u32,
    value: u32,
}

impl<'a> RunLengthReader<'a> {
    fn new(list: &'a [u8]) -> Self {
        Self {
            list,
            ..Self::default()
        }
    }

    /// Skips some samples and returns the sum of their values. Behind the last record the values are 0.
    fn pass(&mut self, mut samples: u32) -> u64 {
        let mut sum = 0_u64;
        while samples > 0 {
            if self.left == 0 {
                let at = self.next * 2;
                let Some((left, value)) = word(self.list, at).zip(word(self.list, at + 1)) else {
                    break;
                };
                self.left = left;
                self.value = value;
                self.next += 1;
            }
            let passed = samples.min(self.left);
            sum = sum.saturating_add(u64::from(passed) * u64::from(self.value));
            samples -= passed;
            self.left -= passed;
        }
        sum
    }

    /// Returns the value of the next sample.
    fn value(&mut self) -> u32 {
        u32::try_from(self.pass(1)).unwrap_or(u32::MAX)
    }
}

#[derive(Clone, Copy)]
enum ChunkOffsets<'a> {
    Short(&'a [u8]),
    Long(&'a [u8]),
}

impl ChunkOffsets<'_> {
    fn at(self, number: usize) -> Option<u64> {
        match self {
            ChunkOffsets::Short(list) => word(list, number).map(u64::from),
            ChunkOffsets::Long(list) => {
                let (high, low) = (word(list, number * 2)?, word(list, number * 2 + 1)?);
                Some(u64::from(high) << 32 | u64::from(low))
            }
        }
    }
}

const RUN_BYTES: usize = 12;
const VALUE_BYTES: usize = 8;

impl<'a> SampleTable<'a> {
    pub(super) fn parse(stbl: &'a [u8]) -> Result<Self, InvalidVideo> {
        let (samples, sizes) = sizes(stbl)?;
        let chunks = match child(stbl, b"co64")? {
            Some(body) => ChunkOffsets::Long(records(body, 8)?),
            None => ChunkOffsets::Short(records(needed(stbl, b"stco")?, 4)?),
        };
        let runs = records(needed(stbl, b"stsc")?, RUN_BYTES)?;
        let keys = child(stbl, b"stss")?
            .map(|body| records(body, 4))
            .transpose()?;
        let durations = records(needed(stbl, b"stts")?, VALUE_BYTES)?;
        let shifts = child(stbl, b"ctts")?
            .map(|body| records(body, VALUE_BYTES))
            .transpose()?;
        Ok(Self {
            samples,
            sizes,
            chunks,
            runs,
            keys,
            durations: RunLengthReader::new(durations),
            shifts: RunLengthReader::new(shifts.unwrap_or_default()),
        })
    }

    /// Returns the number of samples.
    pub(super) fn len(&self) -> u32 {
        self.samples
    }

    /// Older QuickTime writers give 1 as the sample size of uncompressed audio. Replaces it by the real size.
    pub(super) fn set_pcm_size(&mut self, bytes: u32) {
        if matches!(self.sizes, SampleSizes::Same(1)) {
            self.sizes = SampleSizes::Same(bytes);
        }
    }

    /// Returns the bytes of each chunk in the file. A chunk without samples is empty.
    pub(super) fn chunks(&self) -> impl Iterator<Item = Range<u64>> {
        let mut walk = self.samples();
        std::iter::from_fn(move || {
            let at = self.chunks.at(walk.chunk)?;
            walk.chunk += 1;
            let first = walk.number;
            let count = walk
                .samples_in_chunk()
                .unwrap_or(0)
                .min(self.samples - first);
            walk.number += count;
            let bytes = match self.sizes {
                SampleSizes::Same(bytes) => u64::from(bytes) * u64::from(count),
                sizes => (first..walk.number).filter_map(|one| sizes.of(one)).sum(),
            };
            Some(at..at.saturating_add(bytes))
        })
    }

    /// Returns each sample in decoding order. Every step uses up a sample or an entry of a list. So the
    /// size of the index or the caller's limit bounds the walk, even if the numbers are false.
    pub(super) fn samples(&self) -> Samples<'_> {
        Samples {
            table: self,
            is_whole_chunks: false,
            number: 0,
            chunk: 0,
            run: 0,
            left: 0,
            at: 0,
            key: 0,
            durations: self.durations,
            shifts: self.shifts,
        }
    }

    /// Like [`SampleTable::samples`], but joins the samples of a chunk if all have the same size.
    /// Uncompressed sound has one sample per tick, 48,000 a second.
    pub(super) fn pieces(&self) -> Samples<'_> {
        Samples {
            is_whole_chunks: matches!(self.sizes, SampleSizes::Same(_)),
            ..self.samples()
        }
    }
}

/// Returns the number of samples and their sizes, from `stsz` or `stz2`.
fn sizes(stbl: &[u8]) -> Result<(u32, SampleSizes<'_>), InvalidVideo> {
    if let Some(stsz) = child(stbl, b"stsz")? {
        let mut stsz = ByteReader::new(stsz);
        stsz.version_and_flags()?;
        let same = stsz.u32()?;
        if same > 0 {
            return Ok((stsz.u32()?, SampleSizes::Same(same)));
        }
        let each = list(&mut stsz, 4)?;
        let samples = u32::try_from(each.len() / 4).unwrap_or(u32::MAX);
        return Ok((samples, SampleSizes::Each(each)));
    }
    let Some(stz2) = child(stbl, b"stz2")? else {
        return Err(InvalidVideo::corrupt(
            "it does not say how large its samples are",
        ));
    };
    let mut stz2 = ByteReader::new(stz2);
    stz2.version_and_flags()?;
    let [.., bits] = stz2.u32()?.to_be_bytes();
    if !matches!(bits, 4 | 8 | 16) {
        return Err(InvalidVideo::corrupt(format!(
            "it gives the size of a sample in {bits} bits"
        )));
    }
    let samples = stz2.u32()?;
    let needs = (u64::from(samples) * u64::from(bits)).div_ceil(8);
    let list = stz2.rest();
    if needs > list.len() as u64 {
        return Err(InvalidVideo::corrupt(format!(
            "one of its tables claims {samples} entries that are not there"
        )));
    }
    Ok((samples, SampleSizes::Packed { bits, list }))
}

fn records(body: &[u8], record: usize) -> Result<&[u8], InvalidVideo> {
    let mut reader = ByteReader::new(body);
    reader.version_and_flags()?;
    list(&mut reader, record)
}

pub(super) struct Samples<'t> {
    table: &'t SampleTable<'t>,
    is_whole_chunks: bool,
    number: u32,
    /// How many chunks were opened.
    chunk: usize,
    /// The run that the open chunk belongs to.
    run: usize,
    /// Samples left in the open chunk.
    left: u32,
    at: u64,
    /// How many keyframes were passed.
    key: usize,
    durations: RunLengthReader<'t>,
    shifts: RunLengthReader<'t>,
}

impl Iterator for Samples<'_> {
    type Item = Result<Sample, InvalidVideo>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.number >= self.table.samples {
            return None;
        }
        let sample = self.sample();
        if sample.is_none() {
            // An error ends the walk.
            self.number = self.table.samples;
        }
        Some(sample.ok_or_else(|| {
            InvalidVideo::corrupt("its index names samples in parts that are not there")
        }))
    }
}

impl Samples<'_> {
    /// Returns the number of the last sample's description, from 1 on.
    pub(super) fn description(&self) -> u32 {
        word(self.table.runs, self.run * 3 + 2).unwrap_or(1)
    }

    fn sample(&mut self) -> Option<Sample> {
        while self.left == 0 {
            self.at = self.table.chunks.at(self.chunk)?;
            self.chunk += 1;
            self.left = self.samples_in_chunk()?;
        }
        let samples = if self.is_whole_chunks {
            self.left.min(self.table.samples - self.number)
        } else {
            1
        };
        let bytes = self
            .table
            .sizes
            .of(self.number)?
            .checked_mul(samples.into())?;
        let sample = Sample {
            at: self.at,
            bytes,
            is_key: self.is_key(),
            duration: self.durations.pass(samples),
            shift: self.shifts.value().cast_signed(),
        };
        self.number += samples;
        self.left -= samples;
        self.at = self.at.checked_add(bytes)?;
        Some(sample)
    }

    /// Returns how many samples the open chunk has.
    fn samples_in_chunk(&mut self) -> Option<u32> {
        let first_chunk = |run: usize| {
            word(self.table.runs, run * 3).and_then(|chunk| usize::try_from(chunk).ok())
        };
        while first_chunk(self.run + 1).is_some_and(|first| first <= self.chunk) {
            self.run += 1;
        }
        word(self.table.runs, self.run * 3 + 1)
    }

    fn is_key(&mut self) -> bool {
        let Some(keys) = self.table.keys else {
            return true;
        };
        while word(keys, self.key).is_some_and(|key| key <= self.number) {
            self.key += 1;
        }
        word(keys, self.key) == self.number.checked_add(1)
    }
}

#[cfg(test)]
mod tests {
    use super::{ChunkOffsets, RunLengthReader, Sample, SampleSizes, SampleTable};

    fn words(words: &[u32]) -> Vec<u8> {
        words.iter().flat_map(|word| word.to_be_bytes()).collect()
    }

    #[test]
    fn samples_follow_chunks_runs_and_keys() {
        let sizes = words(&[10, 20, 30, 40, 50]);
        let chunks = words(&[100, 500, 900]);
        let runs = words(&[1, 2, 1, 3, 1, 1]);
        let keys = words(&[1, 4]);
        let durations = words(&[4, 100, 1, 50]);
        let shifts = words(&[1, 0, 2, 300, 1, u32::MAX]);
        let table = SampleTable {
            samples: 5,
            sizes: SampleSizes::Each(&sizes),
            chunks: ChunkOffsets::Short(&chunks),
            runs: &runs,
            keys: Some(&keys),
            durations: RunLengthReader::new(&durations),
            shifts: RunLengthReader::new(&shifts),
        };
        let found: Vec<_> = table.samples().map(Result::unwrap).collect();
        let sample = |at, bytes, is_key, duration, shift| Sample {
            at,
            bytes,
            is_key,
            duration,
            shift,
        };
        assert_eq!(
            found,
            [
                sample(100, 10, true, 100, 0),
                sample(110, 20, false, 100, 300),
                sample(500, 30, false, 100, 300),
                sample(530, 40, true, 100, -1),
                sample(900, 50, false, 50, 0),
            ]
        );
    }

    #[test]
    fn a_count_that_lies_ends_in_one_error() {
        let chunks = words(&[100]);
        let runs = words(&[1, 3, 1]);
        let table = SampleTable {
            samples: u32::MAX,
            sizes: SampleSizes::Same(1),
            chunks: ChunkOffsets::Short(&chunks),
            runs: &runs,
            keys: None,
            durations: RunLengthReader::default(),
            shifts: RunLengthReader::default(),
        };
        let found: Vec<_> = table.samples().collect();
        assert_eq!(found.len(), 4);
        assert!(found[..3].iter().all(Result::is_ok));
        assert!(found[3].is_err());
    }

    #[test]
    fn plain_sound_is_walked_by_the_chunk() {
        let chunks = words(&[100, 5_000_000]);
        let runs = words(&[1, 1_000_000, 1]);
        let table = SampleTable {
            samples: 1_500_000,
            sizes: SampleSizes::Same(4),
            chunks: ChunkOffsets::Short(&chunks),
            runs: &runs,
            keys: None,
            durations: RunLengthReader::default(),
            shifts: RunLengthReader::default(),
        };
        let found: Vec<_> = table
            .pieces()
            .map(Result::unwrap)
            .map(|piece| (piece.at, piece.bytes))
            .collect();
        assert_eq!(found, [(100, 4_000_000), (5_000_000, 2_000_000)]);
    }

    #[test]
    fn packed_sizes_are_four_eight_or_sixteen_bits() {
        let list = [0x12, 0x34, 0x56, 0x78];
        for (bits, expected) in [
            (4, vec![1, 2, 3, 4, 5, 6, 7, 8]),
            (8, vec![0x12, 0x34, 0x56, 0x78]),
            (16, vec![0x1234, 0x5678]),
        ] {
            let sizes = SampleSizes::Packed { bits, list: &list };
            let found: Vec<_> = (0..).map_while(|number| sizes.of(number)).collect();
            assert_eq!(found, expected, "{bits} bits");
        }
    }

    #[test]
    fn empty_chunks_and_missing_runs_end() {
        let chunks = words(&[1, 2, 3]);
        let runs = words(&[1, 0, 1]);
        for runs in [&runs[..], &[]] {
            let table = SampleTable {
                samples: 1,
                sizes: SampleSizes::Same(1),
                chunks: ChunkOffsets::Short(&chunks),
                runs,
                keys: None,
                durations: RunLengthReader::default(),
                shifts: RunLengthReader::default(),
            };
            let found: Vec<_> = table.samples().collect();
            assert_eq!(found.len(), 1);
            assert!(found[0].is_err());
        }
    }
}
