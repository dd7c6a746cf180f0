//! Object ids. They are allocated from counters in the state, stay below 2^53, and have a
//! [slot](crate::engine::slot) in their low 10 bits.
use std::fmt;

use serde::{Deserialize, Serialize};

/// The largest possible id. JavaScript and other float64 clients represent it exactly.
pub const ID_MAX: u64 = (1 << 53) - 1;
/// Bits of an id that carry its slot.
pub const SLOT_BITS: u32 = 10;

macro_rules! ids {
    ($($(#[$doc:meta])* $name:ident;)*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub u64);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    )*};
}

ids! {
    /// A user, or a [group](crate::social::group). Slot: the hash of the folded name, or that of the group's creator.
    UserId;
    /// A video. Slot: its author's.
    VideoId;
    /// A comment. Slot: its video's.
    CommentId;
    /// A chat message. Slot: the hash of the pair of users.
    MessageId;
    /// A node of the cluster; never used twice. No slot.
    NodeId;
}

impl UserId {
    /// The lowest id of a [remote account](crate::federation::remote). They have the upper half of all ids.
    pub const FIRST_REMOTE: Self = Self(1 << 52);
    /// The lowest id of a [group](crate::social::group). Their range ends at [`Self::FIRST_REMOTE`].
    pub const FIRST_GROUP: Self = Self(1 << 51);

    /// Returns whether the id is in the range of groups. No user has such an id.
    #[must_use]
    pub const fn is_group(self) -> bool {
        self.0 >= Self::FIRST_GROUP.0 && self.0 < Self::FIRST_REMOTE.0
    }

    /// Returns whether the id is in the range of accounts on other servers.
    #[must_use]
    pub const fn is_remote(self) -> bool {
        self.0 >= Self::FIRST_REMOTE.0 && self.0 <= ID_MAX
    }
}
