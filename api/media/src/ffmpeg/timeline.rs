//! Decides which frames a rendition has, and when it shows them. All times are in microseconds.
//!
//! Frames keep their times. Only a video with pauses gets a constant rate, by repeating frames: a browser needs several
//! decoded frames before it plays, so it would wait for all data up to the end of the pause.
//!
//! ffmpeg rebuilds its filters when the stream's format changes, so no filter here depends on having seen the start.

use std::ops::Range;

pub(super) const SECOND: i64 = 1_000_000;
/// Containers and clients round times to milliseconds.
pub(super) const ROUNDING: i64 = 1_000;
/// If the first frame follows within this time, the video begins with it.
const LEAD_MAX: i64 = 100_000;
const PAUSE: i64 = SECOND / 2 + ROUNDING;

/// A frame rate above `rate_max` is divided by dropping each frame that follows its predecessor within `distance_min`.
#[derive(Clone, Copy)]
pub(super) struct RateLimit {
    rate_max: i64,
    distance_min: i64,
}

impl RateLimit {
    /// Turns 120 and 240 into 60, 100 into 50, and 90 into 45.
    pub(super) const FULL: Self = Self {
        rate_max: crate::clip::FRAME_RATE_MAX as i64,
        distance_min: 14_600,
    };
    /// Halves 45 to 60.
    pub(super) const HALF: Self = Self {
        rate_max: 42,
        distance_min: 25_000,
    };
}

pub(super) struct Timeline {
    /// The part of the source that is shown.
    pub(super) span: Range<i64>,
    /// The source's frames in that part, in ascending order; at least one.
    pub(super) frames: Vec<i64>,
    limit: RateLimit,
}

impl Timeline {
    /// Selects the part `span` of `frames`, which are in ascending order. Returns `None` if it shows nothing.
    pub(super) fn new(frames: &[i64], mut span: Range<i64>, limit: RateLimit) -> Option<Self> {
        let before = |time: i64| frames.partition_point(|it| *it <= time - ROUNDING);
        let mut first = before(span.start);
        let end = before(span.end);
        match frames.get(first) {
            Some(&time) if first < end && time - span.start <= LEAD_MAX => span.start = time,
            // The frame that is on the screen at the start, or else the first one.
            _ => first = first.saturating_sub(1),
        }
        let frames = frames.get(first..end)?.to_vec();
        (!frames.is_empty() && !span.is_empty()).then_some(Self {
            span,
            frames,
            limit,
        })
    }

    /// Returns `count` frames, at least one, with `rate` of them per second.
    pub(super) fn constant(count: i64, rate: i64) -> Self {
        let count = count.max(1);
        Self {
            span: 0..count * SECOND / rate,
            frames: (0..count).map(|it| it * SECOND / rate).collect(),
            limit: RateLimit::FULL,
        }
    }

    pub(super) fn duration(&self) -> i64 {
        self.span.end - self.span.start
    }

    /// Returns how much of the span precedes `time`, from 0 to 99.
    pub(super) fn percent(&self, time: i64) -> u8 {
        let percent = (time - self.span.start) * 100 / self.duration();
        u8::try_from(percent.min(99)).unwrap_or(0)
    }

    fn intervals(&self) -> impl Iterator<Item = i64> {
        self.frames.windows(2).map(|pair| pair[1] - pair[0])
    }

    /// Returns the usual time between two frames of the source.
    pub(super) fn interval(&self) -> i64 {
        let mut all: Vec<_> = self.intervals().collect();
        all.sort_unstable();
        let median = all.get(all.len() / 2).copied().unwrap_or(0);
        all.retain(|it| (it - median).abs() <= median / 4);
        let mean = all
            .iter()
            .sum::<i64>()
            .checked_div(i64::try_from(all.len()).unwrap_or(0));
        mean.unwrap_or(SECOND / 25).max(1)
    }

    fn is_too_fast(&self) -> bool {
        let mut runs = self.frames.windows(9);
        runs.any(|run| (run[8] - run[0]).saturating_mul(self.limit.rate_max) < 8 * SECOND)
    }

    fn has_pauses(&self) -> bool {
        let tail = self.span.end - self.frames[self.frames.len() - 1];
        self.frames.len() == 1
            || self.frames[0] != self.span.start
            || tail > self.interval() + 2 * LEAD_MAX
            || self.intervals().any(|it| it > PAUSE)
    }

    /// Returns the usual time between two frames of the rendition: a multiple or a fraction of the source's.
    fn output_interval(&self) -> i64 {
        match self.interval() {
            short if short * self.limit.rate_max < SECOND => {
                short * (self.limit.distance_min / short + 1)
            }
            long if self.has_pauses() => long / (long / (SECOND / 20)).max(1),
            usual => usual,
        }
    }

    pub(super) fn frame_rate(&self) -> i64 {
        (SECOND / self.output_interval()).max(1)
    }

    /// Returns whether the rendition's frames have similar durations.
    pub(super) fn is_even(&self) -> bool {
        let longest = self.intervals().max().unwrap_or(0);
        self.has_pauses() || longest <= (2 * self.interval()).max(LEAD_MAX + ROUNDING)
    }

    /// Returns the filter that divides a high frame rate. It also keeps the frames for which `kept` is not zero.
    pub(super) fn rate_filter(&self, kept: &str) -> String {
        let distance = self.limit.distance_min;
        match self.is_too_fast() {
            true => format!("select='{kept}+not(lt(t-prev_selected_t,{distance}/{SECOND}))'"),
            false => "null".to_owned(),
        }
    }

    /// Returns the filter that drops the frames outside the span. The decoder's times are later by `shift`.
    pub(super) fn trim_filter(&self, shift: i64) -> String {
        let [start, end] = [self.frames[0], self.span.end].map(|time| time + shift - ROUNDING + 1);
        format!("trim=start_pts={start}:end_pts={end}")
    }

    /// Returns the output options that keep the times of frames.
    pub(super) fn variable_rate_args(&self) -> String {
        // In ffmpeg 7, `setpts` clears the durations, and the edit list would end before the last frame.
        let duration = format!(
            "if(gt(DURATION,0),DURATION,{}/{SECOND}/TB)",
            self.output_interval()
        );
        format!(
            "-fps_mode vfr -enc_time_base:v 1/90000 -bsf:v setts=pts=PTS:dts=DTS:duration='{duration}'"
        )
    }

    /// Returns an expression for a frame's time in the rendition. The decoder's times are later by `shift`.
    fn moved(&self, shift: i64) -> String {
        let first = self.frames[0] + shift + ROUNDING;
        let start = self.span.start + shift;
        format!("if(lt(PTS,{first}),0,max(0,PTS-({start})))")
    }

    /// Like [`Self::output`], but does not fill pauses.
    pub(super) fn variable_output(&self, shift: i64) -> (String, String) {
        let filters = format!("settb=AVTB,setpts='{}'", self.moved(shift));
        (filters, self.variable_rate_args())
    }

    /// Returns the last filters, which make the rendition begin at 0, and the output options that belong to them.
    pub(super) fn output(&self, shift: i64) -> (String, String) {
        if !self.has_pauses() {
            return self.variable_output(shift);
        }
        let moved = self.moved(shift);
        // A frame takes the next step if that is near. Rounding alone would drop and repeat frames that jitter.
        let step = self.output_interval();
        let aligned = format!(
            "if(lt(abs({moved}-PREV_OUTPTS-{step}),0.75*{step}),PREV_OUTPTS+{step},round({moved}/{step})*{step})"
        );
        let rate = format!("{SECOND}/{step}");
        (
            format!("tpad=stop=-1:stop_mode=clone,settb=AVTB,setpts='{aligned}',fps={rate}"),
            format!("-fps_mode cfr -r {rate} -t {}us", self.duration().max(step)),
        )
    }

    /// Returns whether at least 95 % of the frames have one of `decoded`, which is sorted, nearby. A packet need not
    /// become a frame of its own: it may be a field, or an invisible reference.
    pub(super) fn is_covered_by(&self, decoded: &[i64]) -> bool {
        let is_missing = |time: &&i64| {
            let next = decoded.get(decoded.partition_point(|it| *it < **time - SECOND / 4));
            next.is_none_or(|next| *next > **time + SECOND / 4)
        };
        self.frames.iter().filter(is_missing).count() * 20 <= self.frames.len()
    }
}
