//! The commands by which users choose who sees their videos and accounts. The rule is in
//! [`crate::privacy::visibility`].
mod audience;
pub mod block;
pub mod deletion;
pub mod erasure;
pub mod hold;
pub mod journal;
pub(crate) mod link;
pub mod purge;
pub mod reach;
pub mod visibility;
pub mod withdrawal;

use serde::{Deserialize, Serialize};

use crate::account::user;
use crate::engine::command::{Operation, Reply};
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::privacy::visibility::{Access, Audience, MessagesFrom};
use crate::social::relation::approval;

/// What an author chooses about a video. `None` means unchanged, or the default for a new video.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sharing {
    pub audience: Option<Audience>,
    pub comments_off: Option<bool>,
    /// A random number from the entry node. It becomes the [`Access::link`] if the video becomes unlisted.
    pub link: u64,
}

/// Runs `operation` for a viewer who came by the link of an unlisted video.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WithLink {
    pub link: u64,
    pub operation: Box<Operation>,
}

/// Changes the actor's [`visibility::Privacy`]. `None` leaves a setting unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetPrivacy {
    pub is_private: Option<bool>,
    pub hides_likes: Option<bool>,
    pub messages_from: Option<MessagesFrom>,
    pub default_audience: Option<Audience>,
    pub hides_sensitive: Option<bool>,
    pub hides_ai_generated: Option<bool>,
}

impl Sharing {
    /// Returns `old` with these choices. A link stays valid only while its video stays unlisted.
    pub(crate) fn applied_to(self, old: Access) -> Access {
        let audience = self.audience.unwrap_or(old.audience);
        Access {
            audience,
            link: match (audience, old.link) {
                (Audience::Unlisted, 0) => self.link,
                (Audience::Unlisted, link) => link,
                _ => 0,
            },
            comments_off: self.comments_off.unwrap_or(old.comments_off),
            ..old
        }
    }
}

impl WithLink {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        tx.link = Some(self.link);
        self.operation.dispatch(tx)
    }
}

impl SetPrivacy {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        fn set<T: Copy>(setting: &mut T, value: Option<T>) {
            *setting = value.unwrap_or(*setting);
        }
        let user = tx.actor()?;
        let mut standing = visibility::standing(&tx.db, user)?;

        let privacy = &mut standing.privacy;
        let becomes_public = privacy.is_private && self.is_private == Some(false);
        set(&mut privacy.is_private, self.is_private);
        set(&mut privacy.hides_likes, self.hides_likes);
        set(&mut privacy.messages_from, self.messages_from);
        set(&mut privacy.default_audience, self.default_audience);
        let labels = &mut privacy.hidden_labels;
        set(&mut labels.is_sensitive, self.hides_sensitive);
        set(&mut labels.is_ai_generated, self.hides_ai_generated);
        user::set_standing(tx, user, standing)?;
        if becomes_public && tx.has_v0_14() {
            approval::begin(tx, user)?;
        }
        Ok(Reply::Done)
    }
}
