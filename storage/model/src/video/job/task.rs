//! The kinds of media jobs.
use serde::{Deserialize, Serialize};

/// What a job does. The order of variants is a stored format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Task {
    /// Makes the largest rendition of a video that is processing.
    Transcode,
    /// Replaces the cover.
    Cover,
    /// Like [`Task::Transcode`], for a video that is already ready, or has waited for a transcoder.
    Backfill,
    /// Hashes the frames of a video that was taken down; see [`crate::moderation::copies`].
    Fingerprint,
    /// Compares a video with the fingerprints.
    Compare,
    /// Makes the missing smaller renditions from the largest.
    Downscale,
    /// Makes a small copy of the cover.
    Thumbnail,
    /// Makes a rendition with AV1.
    Av1,
    /// Makes automatic captions.
    Transcribe,
    /// Encodes the largest rendition of a [popular](crate::video::popular) video again, with fewer bytes.
    Refine,
}

impl Task {
    pub const ALL: [Self; 10] = [
        Self::Transcode,
        Self::Cover,
        Self::Backfill,
        Self::Fingerprint,
        Self::Compare,
        Self::Downscale,
        Self::Thumbnail,
        Self::Av1,
        Self::Transcribe,
        Self::Refine,
    ];
    /// The tasks that a video has only while it [is current](crate::video::media::Media::is_current).
    pub(crate) const AFTER_LARGEST: [Self; 5] = [
        Self::Downscale,
        Self::Thumbnail,
        Self::Av1,
        Self::Transcribe,
        Self::Refine,
    ];

    /// Returns whether a failure is recorded, so that an operator can repeat the job.
    pub(crate) fn is_repeatable(self) -> bool {
        !matches!(self, Self::Cover | Self::Fingerprint | Self::Compare)
    }

    /// Returns the name that operators see.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Transcode => "transcode",
            Self::Cover => "cover",
            Self::Backfill => "backfill",
            Self::Fingerprint => "fingerprint",
            Self::Compare => "compare",
            Self::Downscale => "downscale",
            Self::Thumbnail => "thumbnail",
            Self::Av1 => "av1",
            Self::Transcribe => "transcribe",
            Self::Refine => "refine",
        }
    }
}
