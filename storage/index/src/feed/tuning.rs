//! The cluster settings of the feeds. They are read from the state, so all nodes rank alike.
use model::cluster::setting::{SettingKind, SettingSpec};
use model::cluster::site;
use model::engine::view::View;
use model::error::Fault;

const HALF_LIFE: (u64, u64, &str) = (60, 365 * 86_400, "s");
const PERCENT: (u64, u64, &str) = (0, 50, "%");

/// In the order in which [`Tuning::read`] reads them.
#[rustfmt::skip]
pub static SETTINGS: [SettingSpec; 7] = [
    spec("feed.half_life_short_s", HALF_LIFE, "7200", "The shortest of the three half-lives of a view in the trend."),
    spec("feed.half_life_medium_s", HALF_LIFE, "86400", "The second half-life of a view in the trend."),
    spec("feed.half_life_long_s", HALF_LIFE, "604800", "The longest half-life of a view in the trend, and that of the links between videos."),
    spec("feed.like_weight", (0, 100, "views"), "1", "What a like adds to the trend."),
    spec("feed.new_percent", PERCENT, "10", "The share of the for-you feed that is reserved for the trials of new videos."),
    spec("feed.following_percent", PERCENT, "20", "The share of the for-you feed that is reserved for new videos of followed users."),
    spec("feed.watched_ms_min", (0, 600_000, "ms"), "3000", "The watch time that counts as a view. Half of a video's duration always does."),
];

/// The values of [`SETTINGS`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tuning {
    pub half_lives_s: [u64; 3],
    pub like_weight: u64,
    pub new_percent: u64,
    pub following_percent: u64,
    pub watched_ms_min: u64,
}

impl Tuning {
    pub fn read(view: &impl View) -> Result<Self, Fault> {
        let value = |row: usize| site::limit(view, &SETTINGS[row]).map(Option::unwrap_or_default);
        Ok(Self {
            half_lives_s: [value(0)?, value(1)?, value(2)?],
            like_weight: value(3)?,
            new_percent: value(4)?,
            following_percent: value(5)?,
            watched_ms_min: value(6)?,
        })
    }

    pub(super) fn link_half_life_s(self) -> u64 {
        self.half_lives_s[2]
    }
}

const fn spec(
    name: &'static str,
    (min, max, unit): (u64, u64, &'static str),
    default: &'static str,
    purpose: &'static str,
) -> SettingSpec {
    SettingSpec {
        name,
        kind: SettingKind::Number { min, max },
        unit,
        default: Some(default),
        purpose,
    }
}
