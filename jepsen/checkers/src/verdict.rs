//! The result of a checker.
use serde::{Deserialize, Serialize};

/// The evaluation of one history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "verdict")]
pub enum Verdict {
    /// No violation found.
    Valid,
    /// A promise was broken. `operations` are indexes into the history.
    Invalid {
        reason: String,
        operations: Vec<usize>,
    },
    /// Too little happened, or the check took too long. This never counts as a pass.
    Unknown { reason: String },
}

impl Verdict {
    /// Returns the worse of two verdicts: `Invalid` before `Unknown` before `Valid`.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        match (&self, &other) {
            (Self::Invalid { .. }, _) => self,
            (_, Self::Invalid { .. }) => other,
            (Self::Unknown { .. }, _) => self,
            (Self::Valid, _) => other,
        }
    }

    pub fn is_valid(&self) -> bool {
        matches!(self, Self::Valid)
    }

    pub fn is_invalid(&self) -> bool {
        matches!(self, Self::Invalid { .. })
    }
}
