//! Estimates a video's rate of long views, and decides whether it needs more impressions for that.

/// The upper bounds of the length classes. The first class has the videos of unknown duration.
const CLASSES_S: [u64; 12] = [0, 6, 7, 8, 9, 10, 12, 14, 18, 30, 60, 120];
/// The rate of a site without impressions, as measured on Kuaishou.
const SITE_RATE: f64 = 0.35;
/// A video's rate is smoothed toward that of its class with this many impressions.
const VIDEO_PRIOR: f64 = 10.0;
/// The same for a class toward the site. Classes differ widely, so more would favour short videos on a small site.
const CLASS_PRIOR: f64 = 20.0;
/// The same for the site toward [`SITE_RATE`].
const SITE_PRIOR: f64 = 100.0;
/// The impressions after which each trial ends at the latest.
const FIRST_TRIAL: i32 = 10;
const SECOND_TRIAL: i32 = 60;
/// A video has begun badly if its rate falls below this share of the usual one, as it does after four skips.
const BAD_START: f64 = 0.75;
/// The second trial ignores this many skips: those of ten hostile accounts, and five for bad luck.
const FORGIVEN: i32 = 15;

/// The impressions of a video. Each user counts once while their signals are stored.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Outcomes {
    pub(super) impressions: i32,
    pub(super) long: i32,
    /// One bit for each of the last eight impressions, set unless it was long. The lowest is the latest.
    skips: u8,
    began_badly: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trial {
    First,
    Second,
    Over,
}

/// The site's rates of long views, by length class.
#[derive(Debug, Default)]
pub(super) struct Rates {
    /// Long views and impressions.
    counts: [(i32, i32); CLASSES_S.len() + 1],
    pub(super) site: f64,
    usual: [f64; CLASSES_S.len() + 1],
}

pub(super) fn length_class(duration_ms: u64) -> u8 {
    CLASSES_S.partition_point(|bound_s| 1_000 * bound_s < duration_ms) as u8
}

impl Outcomes {
    pub(super) fn quality(self, usual: f64) -> f64 {
        let impressions = f64::from(self.impressions);
        (f64::from(self.long) - usual * impressions) / (impressions + VIDEO_PRIOR)
    }

    pub(super) fn rate(self, usual: f64) -> f64 {
        usual + self.quality(usual)
    }

    pub(super) fn observe(&mut self, is_long: bool, usual: f64) {
        self.skips = (self.skips << 1) | u8::from(!is_long);
        self.began_badly |= self.skips == u8::MAX || self.rate(usual) < BAD_START * usual;
    }

    /// Forgets a bad start once its skips have expired or lost their weight.
    pub(super) fn forget_removed(&mut self) {
        if self.impressions == self.long {
            self.skips = 0;
            self.began_badly = false;
        }
    }

    pub(super) fn trial(self, usual: f64) -> Trial {
        let good_rate = usual + (1.0 - usual) / 4.0;
        let may_be_good = f64::from(self.long) > good_rate * f64::from(self.impressions - FORGIVEN);
        match self.began_badly {
            false if self.impressions < FIRST_TRIAL => Trial::First,
            true if self.impressions < SECOND_TRIAL && may_be_good => Trial::Second,
            _ => Trial::Over,
        }
    }

    /// Returns whether the last impression was long, or two of the last four.
    pub(super) fn is_recovering(self) -> bool {
        self.skips & 1 == 0 || (self.skips & 0b1111).count_ones() <= 2
    }
}

impl Rates {
    /// Returns the estimate of the last refresh.
    pub(super) fn usual(&self, class: u8) -> f64 {
        self.usual[usize::from(class)]
    }

    pub(super) fn estimate(&self, class: u8) -> f64 {
        smooth(
            self.counts[usize::from(class)],
            self.estimate_site(),
            CLASS_PRIOR,
        )
    }

    fn estimate_site(&self) -> f64 {
        let classes = self.counts.iter();
        let site = classes.fold((0, 0), |sum, it| (sum.0 + it.0, sum.1 + it.1));
        smooth(site, SITE_RATE, SITE_PRIOR)
    }

    pub(super) fn count(&mut self, class: u8, video: Outcomes, sign: i32) {
        let (long, impressions) = &mut self.counts[usize::from(class)];
        *long += sign * video.long;
        *impressions += sign * video.impressions;
    }

    pub(super) fn refresh(&mut self) {
        self.site = self.estimate_site();
        self.usual = std::array::from_fn(|class| self.estimate(class as u8));
    }
}

fn smooth((long, all): (i32, i32), rate: f64, weight: f64) -> f64 {
    (f64::from(long) + weight * rate) / (f64::from(all) + weight)
}
