//! The order of audiences, and their feature levels.
use crate::engine::level;
use crate::privacy::visibility::{Audience, Standing};

impl Audience {
    /// Returns the feature level from which the log and the state may contain it.
    #[must_use]
    pub fn level(self) -> u32 {
        match self {
            Self::Public | Self::Unlisted | Self::Followers | Self::Private => level::UNSET,
            Self::Friends => level::V0_12,
        }
    }

    /// Orders audiences from the narrowest to the widest, which their variants do not.
    pub(crate) fn width(self) -> u8 {
        match self {
            Self::Private => 0,
            Self::Friends => 1,
            Self::Followers => 2,
            Self::Unlisted => 3,
            Self::Public => 4,
        }
    }

    /// Returns whether a change from `old` to this audience counts as showing a video of `author` to more users.
    pub(crate) fn widens(self, old: Self, author: &Standing) -> bool {
        match (old, self) {
            // The link reaches beyond the followers of a private account.
            (Self::Public, Self::Unlisted) => author.privacy.is_private,
            _ => self.width() > old.width(),
        }
    }
}
