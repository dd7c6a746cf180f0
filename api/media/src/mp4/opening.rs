//! Selects the frames that a decoder needs for the first displayed frame and a few following ones.

use super::sample_table::Sample;
use crate::movie::CodedPicture;

/// The maximum number of pictures that are kept and decoded: 20 s of a phone's video. Real videos have a keyframe at
/// least every 10 s. If players begin farther behind a keyframe than this, the cover is the next keyframe.
const PICTURES_MAX: usize = 600;

/// In seconds from the first picture. By then a video that fades in is light.
const FADE_S: i64 = 4;

pub(super) struct Opening {
    /// Where players begin, in the track's timescale. `None`: at the first picture.
    begins: Option<i64>,
    timescale: i64,
    /// In decoding order, with the times at which they are shown.
    kept: Vec<(Sample, i64)>,
    /// When the first kept picture that players show is shown.
    first: Option<i64>,
    is_complete: bool,
}

impl Opening {
    pub(super) fn new(begins: Option<i64>, timescale: u32) -> Self {
        Self {
            begins,
            timescale: timescale.max(1).into(),
            kept: Vec::new(),
            first: None,
            is_complete: false,
        }
    }

    /// Adds the next picture, which is shown at `time` in the track's timescale.
    pub(super) fn add(&mut self, sample: Sample, time: i64) {
        if self.is_complete {
            return;
        }
        let is_full = self.kept.len() >= PICTURES_MAX;
        let is_shown = self.begins.is_none_or(|begins| time >= begins);
        // Pictures shown with a keyframe or later need nothing decoded before it. Pictures shown earlier
        // may need it, even if they are decoded later.
        let is_early = self.begins.is_some_and(|begins| time <= begins);
        let is_fresh = self.kept.is_empty() || is_early || (is_full && self.first.is_none());
        if sample.is_key && is_fresh {
            self.kept.clear();
            self.first = None;
        } else if self.kept.is_empty() {
            return;
        } else if let Some(first) = self.first {
            let is_late = time.saturating_sub(first) > FADE_S * self.timescale;
            self.is_complete = is_full || is_late;
        }
        if self.is_complete || self.kept.len() >= PICTURES_MAX {
            return;
        }
        if is_shown && self.first.is_none() {
            self.first = Some(time);
        }
        self.kept.push((sample, time));
    }

    /// Returns the pictures, with times relative to the moment at which players begin.
    pub(super) fn pictures(self) -> Vec<CodedPicture> {
        let first = self.kept.iter().map(|(_, time)| *time).min();
        let begins = i128::from(self.begins.or(first).unwrap_or_default());
        let us = |time: i64| {
            let us = (i128::from(time) - begins) * 1_000_000 / i128::from(self.timescale);
            i64::try_from(us).unwrap_or(if us < 0 { i64::MIN } else { i64::MAX })
        };
        let coded = |(sample, time): &(Sample, i64)| CodedPicture {
            at: sample.at,
            bytes: sample.bytes,
            shown_us: us(*time),
            is_key: sample.is_key,
        };
        self.kept.iter().map(coded).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::{Opening, PICTURES_MAX, Sample};

    /// Returns the numbers and times in ms of the kept pictures. Input: (time, is a keyframe), 1000 ticks
    /// per second.
    fn kept(
        begins: Option<i64>,
        pictures: impl IntoIterator<Item = (i64, bool)>,
    ) -> Vec<(u64, i64)> {
        let mut opening = Opening::new(begins, 1000);
        for (at, (time, is_key)) in (0..).zip(pictures) {
            let sample = Sample {
                at,
                bytes: 1,
                is_key,
                duration: 40,
                shift: 0,
            };
            opening.add(sample, time);
        }
        let pictures = opening.pictures();
        pictures
            .iter()
            .map(|picture| (picture.at, picture.shown_us / 1000))
            .collect()
    }

    /// 25 pictures per second, with a keyframe every `keys` pictures.
    fn plain(keys: i64) -> impl Iterator<Item = (i64, bool)> {
        (0..10_000).map(move |number| (number * 40, number % keys == 0))
    }

    #[test]
    fn begins_with_the_last_key_picture_that_is_needed() {
        let whole = kept(None, plain(250));
        assert_eq!((whole[0], whole.len()), ((0, 0), 101), "four seconds");
        let cut = kept(Some(1200), plain(250));
        assert_eq!((cut[0], cut[30]), ((0, -1200), (30, 0)));
        let far = kept(Some(21_210), plain(250));
        assert_eq!(far[0], (500, -1210));
        assert_eq!(far[31], (531, 30), "the first one behind the cut");
        let exact = kept(Some(20_000), plain(250));
        assert_eq!(exact[0], (500, 0));
    }

    #[test]
    fn leading_frames_may_need_the_previous_keyframe() {
        // Decoded as 0, 120, 40, 80, key 240, 160, 200; players begin at 160.
        let times = [0, 120, 40, 80, 240, 160, 200];
        let pictures = times.map(|time| (time, time % 240 == 0));
        let found = kept(Some(160), pictures);
        assert_eq!((found[0], found[5]), ((0, -160), (5, 0)));
        // Pictures before the first keyframe can't be decoded.
        let found = kept(None, [(80, false), (120, true), (40, false), (160, false)]);
        assert_eq!(found, [(1, 80), (2, 0), (3, 120)]);
    }

    #[test]
    fn a_beginning_out_of_reach_is_replaced_by_the_next_key_picture() {
        let found = kept(Some(100_000), plain(3000));
        assert_eq!(found[0], (3000, 20_000));
        let never = kept(Some(100_000), plain(20_000));
        assert_eq!((never[0], never.len()), ((0, -100_000), PICTURES_MAX));
        let behind_the_end = kept(Some(i64::MAX), plain(250));
        assert_eq!(behind_the_end[0].0, 9750);
        assert_eq!(kept(Some(i64::MIN), plain(250))[0].1, i64::MAX / 1000);
    }
}
