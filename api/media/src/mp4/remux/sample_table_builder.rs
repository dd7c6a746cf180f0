//! Builds the sample lists of a plain file for one track, sample by sample.

use std::mem::take;
use std::ops::Range;

use crate::invalid::InvalidVideo;
use crate::mp4::box_writer::part;
use crate::mp4::sample_table::Sample;

/// The memory that is left for lists.
pub(super) struct MemoryBudget {
    pub(super) bytes: usize,
}

impl MemoryBudget {
    /// Makes space for `bytes` more bytes in a list. Lists grow by a quarter: doubling would need too much
    /// memory, and less would copy them too often.
    fn reserve(&mut self, list: &mut Vec<u8>, bytes: usize) -> Result<(), InvalidVideo> {
        let what = "the memory for its new index in bytes";
        InvalidVideo::at_most(what, bytes as u64, self.bytes as u64)?;
        self.bytes -= bytes;
        if list.capacity() - list.len() < bytes {
            list.reserve_exact(bytes.max(list.len() / 4).max(256));
        }
        Ok(())
    }

    fn put(&mut self, list: &mut Vec<u8>, numbers: &[u32]) -> Result<(), InvalidVideo> {
        self.reserve(list, numbers.len() * 4)?;
        list.extend(numbers.iter().flat_map(|number| number.to_be_bytes()));
        Ok(())
    }
}

/// Every sample of a track, in decoding order.
#[derive(Default)]
pub(super) struct SampleTableBuilder {
    pub(super) samples: u32,
    /// Decoding time of the first sample in the uploaded file. In the plain file it is 0.
    pub(super) begins: u64,
    /// From the decoding time of the last sample to its end.
    last: Range<u64>,
    /// The time that a fragment gives for its first sample.
    declared_time: Option<u64>,
    /// When the first picture is shown and when the last one ends, in the plain file.
    pub(super) shown: Range<i64>,
    durations: RunLengthList,
    shifts: RunLengthList,
    lowest_shift: i32,
    highest_shift: i32,
    sizes: SampleSizeList,
    keys: KeyframeList,
    chunks: ChunkList,
    /// Number of the sample description for the next samples.
    pub(super) description: u32,
}

impl SampleTableBuilder {
    /// Sets the decoding time of the next sample.
    pub(super) fn time(&mut self, time: u64) {
        self.declared_time = Some(time);
    }

    pub(super) fn push(
        &mut self,
        sample: &Sample,
        budget: &mut MemoryBudget,
    ) -> Result<(), InvalidVideo> {
        let at = self.declared_time.take().unwrap_or(self.last.end);
        if self.samples == 0 {
            self.begins = at;
        } else {
            // A gap makes the previous sample longer, a small overlap makes it shorter. So all times stay
            // the same.
            let lasts = at.checked_sub(self.last.start).map(u32::try_from);
            let Some(Ok(lasts)) = lasts else {
                return Err(InvalidVideo::corrupt(
                    "its fragments' timestamps are discontinuous",
                ));
            };
            self.durations.push(lasts, budget)?;
        }
        self.last = at..at.saturating_add(sample.duration);

        let shown = i64::try_from(at - self.begins)
            .unwrap_or(i64::MAX)
            .saturating_add(sample.shift.into());
        if self.samples == 0 {
            self.shown = shown..shown;
        }
        // Recorders give the last sample no duration, but it is shown all the same.
        let lasts = i64::try_from(sample.duration).unwrap_or(i64::MAX).max(1);
        self.shown.start = self.shown.start.min(shown);
        self.shown.end = self.shown.end.max(shown.saturating_add(lasts));

        self.shifts.push(sample.shift.cast_unsigned(), budget)?;
        self.lowest_shift = self.lowest_shift.min(sample.shift);
        self.highest_shift = self.highest_shift.max(sample.shift);
        self.sizes.push(self.samples, sample.bytes, budget)?;
        self.keys.push(self.samples, sample.is_key, budget)?;
        self.chunks.push(sample, self.description.max(1), budget)?;
        self.samples += 1;
        Ok(())
    }

    /// Finishes the lists after the last sample.
    pub(super) fn end(&mut self, budget: &mut MemoryBudget) -> Result<(), InvalidVideo> {
        if self.samples > 0 {
            let lasts = u32::try_from(self.last.end - self.last.start).unwrap_or(u32::MAX);
            self.durations.push(lasts, budget)?;
        }
        self.durations.end(budget)?;
        self.shifts.end(budget)?;
        self.chunks.end(budget)
    }

    /// Returns the sum of all samples, in the track's timescale.
    pub(super) fn duration(&self) -> u64 {
        self.last.end - self.begins
    }

    /// Returns the lists as the boxes of an `stbl`, with chunk offsets in the uploaded file. The lists are empty
    /// afterwards.
    pub(super) fn write(&mut self) -> Vec<u8> {
        let times = self.durations.list.len() + self.shifts.list.len();
        let samples = self.sizes.list.len() + self.keys.list.len();
        let chunks = self.chunks.records.len() + self.chunks.offsets.len();
        let mut stbl = Vec::with_capacity(times + samples + chunks + 128);
        let out = &mut stbl;
        let count = |list: &[u8], record: usize| u32::try_from(list.len() / record).unwrap_or(0);
        let durations = take(&mut self.durations.list);
        part(out, b"stts", &[0, count(&durations, 8)], &durations);
        let shifts = take(&mut self.shifts.list);
        if (self.lowest_shift, self.highest_shift) != (0, 0) {
            // In version 1 the shifts are signed.
            let version = u32::from(self.lowest_shift < 0) << 24;
            part(out, b"ctts", &[version, count(&shifts, 8)], &shifts);
        }
        let keys = take(&mut self.keys.list);
        // A track without any keyframe is a writer's mistake: some mark all sound as dependent on other
        // samples.
        if self.keys.has_others && !keys.is_empty() {
            part(out, b"stss", &[0, count(&keys, 4)], &keys);
        }
        let records = take(&mut self.chunks.records);
        part(out, b"stsc", &[0, count(&records, 12)], &records);
        let sizes = take(&mut self.sizes.list);
        let same = if sizes.is_empty() { self.sizes.same } else { 0 };
        part(out, b"stsz", &[0, same, self.samples], &sizes);
        let offsets = take(&mut self.chunks.offsets);
        part(out, b"co64", &[0, count(&offsets, 8)], &offsets);
        stbl
    }
}

/// Records of (number of samples, the value that they share).
#[derive(Default)]
struct RunLengthList {
    list: Vec<u8>,
    samples: u32,
    value: u32,
}

impl RunLengthList {
    fn push(&mut self, value: u32, budget: &mut MemoryBudget) -> Result<(), InvalidVideo> {
        if value != self.value {
            self.end(budget)?;
            self.value = value;
        }
        self.samples += 1;
        Ok(())
    }

    fn end(&mut self, budget: &mut MemoryBudget) -> Result<(), InvalidVideo> {
        if self.samples > 0 {
            budget.put(&mut self.list, &[self.samples, self.value])?;
            self.samples = 0;
        }
        Ok(())
    }
}

/// One size for all samples, or a list as soon as two differ.
#[derive(Default)]
struct SampleSizeList {
    same: u32,
    list: Vec<u8>,
}

impl SampleSizeList {
    fn push(
        &mut self,
        samples: u32,
        bytes: u64,
        budget: &mut MemoryBudget,
    ) -> Result<(), InvalidVideo> {
        let bytes = u32::try_from(bytes)
            .map_err(|_| InvalidVideo::corrupt("one of its samples has more than 4 GiB"))?;
        if samples == 0 {
            self.same = bytes;
        }
        // A common size of 0 means "there is a list".
        if self.list.is_empty() && (bytes != self.same || bytes == 0) {
            budget.reserve(&mut self.list, samples as usize * 4)?;
            let same = self.same.to_be_bytes();
            self.list.extend((0..samples).flat_map(|_| same));
        } else if self.list.is_empty() {
            return Ok(());
        }
        budget.put(&mut self.list, &[bytes])
    }
}

/// Numbers of the keyframes, from 1 on. No list while every sample is one.
#[derive(Default)]
struct KeyframeList {
    has_others: bool,
    list: Vec<u8>,
}

impl KeyframeList {
    fn push(
        &mut self,
        samples: u32,
        is_key: bool,
        budget: &mut MemoryBudget,
    ) -> Result<(), InvalidVideo> {
        if !is_key && !self.has_others {
            self.has_others = true;
            budget.reserve(&mut self.list, samples as usize * 4)?;
            let numbers = (0..samples).map(|before| before + 1);
            self.list.extend(numbers.flat_map(u32::to_be_bytes));
        }
        if is_key && self.has_others {
            budget.put(&mut self.list, &[samples + 1])?;
        }
        Ok(())
    }
}

/// Groups samples into chunks: consecutive bytes with the same sample description.
#[derive(Default)]
struct ChunkList {
    /// 64 bits each.
    offsets: Vec<u8>,
    /// (First chunk, samples per chunk, description), wherever it differs from the previous chunk.
    records: Vec<u8>,
    chunks: u32,
    /// Samples and description: of the last chunk, and of the last record.
    open: (u32, u32),
    written: (u32, u32),
    /// Where the last chunk ends.
    ends: u64,
}

impl ChunkList {
    fn push(
        &mut self,
        sample: &Sample,
        description: u32,
        budget: &mut MemoryBudget,
    ) -> Result<(), InvalidVideo> {
        let (samples, coded) = self.open;
        if samples == 0 || coded != description || sample.at != self.ends {
            self.end(budget)?;
            budget.reserve(&mut self.offsets, 8)?;
            self.offsets.extend(sample.at.to_be_bytes());
            self.chunks += 1;
            self.open = (0, description);
        }
        self.open.0 += 1;
        self.ends = sample.at.saturating_add(sample.bytes);
        Ok(())
    }

    fn end(&mut self, budget: &mut MemoryBudget) -> Result<(), InvalidVideo> {
        if self.open.0 > 0 && self.open != self.written {
            let (samples, description) = self.open;
            budget.put(&mut self.records, &[self.chunks, samples, description])?;
            self.written = self.open;
        }
        Ok(())
    }
}
