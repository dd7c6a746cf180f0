//! The stages of each kind of purge. Their numbers are a stored format: append only, at a new feature level.
use super::Part;
use crate::engine::level;

/// Generates an enum for each [`Part`], and [`Stage`].
macro_rules! stages {
    ($($part:ident: $name:ident { $($stage:ident = $number:literal,)* })*) => {
        $(
            #[derive(Clone, Copy, PartialEq, PartialOrd)]
            pub(super) enum $name { $($stage = $number,)* }

            const _: () = {
                let numbers = [$($number),*];
                assert!(numbers[numbers.len() - 1] + 1 == numbers.len(), "a purge ends at the first unused number");
            };
        )*

        #[derive(Clone, Copy)]
        pub(super) enum Stage { $($part($name),)* }

        impl Stage {
            /// Returns the stage with a stored number, or `None` after the last one.
            pub(super) fn of(part: Part, number: u8) -> Option<Self> {
                match (part, number) {
                    $($((Part::$part, $number) => Some(Self::$part($name::$stage)),)*)*
                    _ => None,
                }
            }
        }
    };
}

stages! {
    Video: VideoStage {
        Record = 0,
        FormerFiles = 1,
        Likes = 2,
        EndedLikes = 3,
        Comments = 4,
        Details = 5,
        Statistics = 6,
        CommentLikes = 7,
        Remixes = 8,
    }
    Account: AccountStage {
        Profile = 0,
        Avatars = 1,
        Videos = 2,
        IdempotencyKeys = 3,
        Messages = 4,
        Likes = 5,
        Following = 6,
        Followers = 7,
        EndedFollows = 8,
        SentRequests = 9,
        ReceivedRequests = 10,
        Barriers = 11,
        CopiedTexts = 12,
        Reports = 13,
        Notices = 14,
        Evidence = 15,
        Invitation = 16,
        Mail = 17,
        CommentLikes = 18,
        Reposts = 19,
        Bookmarks = 20,
        MutedWords = 21,
        DeletedMessages = 22,
        EdgeIds = 23,
        Receipts = 24,
        Flags = 25,
        Actor = 26,
        EndedIds = 27,
        Recheck = 28,
        Participations = 29,
        EarlierMemberships = 30,
        KnownLinks = 31,
    }
    Comments: CommentsStage {
        Comments = 0,
    }
    References: ReferencesStage {
        EndedLikes = 0,
        EndedFollows = 1,
        // In this order, because reading a notification moves it from the first kind to the second.
        UnreadNotifications = 2,
        ReadNotifications = 3,
    }
    CommentIndex: CommentIndexStage {
        Comments = 0,
    }
    Spam: SpamStage {
        Videos = 0,
        Cases = 1,
        Likes = 2,
        Following = 3,
        SentRequests = 4,
        CommentLikes = 5,
        Reposts = 6,
        Comments = 7,
    }
    Group: GroupStage {
        Messages = 0,
        Name = 1,
    }
    Remix: RemixStage {
        Files = 0,
    }
    Kept: KeptStage {
        Files = 0,
        Copies = 1,
    }
}

impl Stage {
    /// Returns the feature level below which a purge ends before this stage.
    pub(super) fn level(self) -> u32 {
        match self {
            Self::Account(AccountStage::KnownLinks) => level::V0_14,
            Self::Account(stage) if stage >= AccountStage::EndedIds => level::V0_13,
            Self::Account(stage) if stage >= AccountStage::EdgeIds => level::V0_11,
            Self::Account(stage) if stage >= AccountStage::Evidence => level::V0_10,
            Self::Video(VideoStage::Remixes) => level::V0_13,
            Self::Video(stage) if stage >= VideoStage::Details => level::V0_10,
            Self::References(stage) if stage >= ReferencesStage::UnreadNotifications => level::V0_9,
            _ => level::UNSET,
        }
    }
}
