//! The cluster settings of the feeds. They are read from the state, so all nodes rank alike.
use model::cluster::setting::{SettingKind, SettingSpec};
use model::cluster::site;
use model::engine::view::View;
use model::error::Fault;

const PERCENT: (u64, u64, &str) = (0, 50, "%");

/// In the order in which [`Tuning::read`] reads them.
#[rustfmt::skip]
pub static SETTINGS: [SettingSpec; 3] = [
    spec("feed.like_weight", (0, 100, "views"), "1", "What a like adds to the trend."),
    spec("feed.new_percent", PERCENT, "10", "The share of the for-you feed that is reserved for the trials of new videos."),
    spec("feed.following_percent", PERCENT, "20", "The share of the for-you feed that is reserved for new videos of followed users."),
];

/// The values of [`SETTINGS`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tuning {
    pub like_weight: u64,
    pub new_percent: u64,
    pub following_percent: u64,
}

impl Tuning {
    pub fn read(view: &impl View) -> Result<Self, Fault> {
        let value = |row: usize| site::limit(view, &SETTINGS[row]).map(Option::unwrap_or_default);
        Ok(Self {
            like_weight: value(0)?,
            new_percent: value(1)?,
            following_percent: value(2)?,
        })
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
