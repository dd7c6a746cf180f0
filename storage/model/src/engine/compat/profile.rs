//! The form that changes the texts and the avatar of a profile together.
use serde::{Deserialize, Serialize};

use super::Form;
use crate::account::profile::{EditProfile, SetAvatar};

#[derive(Deserialize)]
pub(in crate::engine) struct EditWithAvatar(EditProfile, SetAvatar);

impl Form for EditWithAvatar {
    type Command = EditProfile;

    fn encode(it: &EditProfile) -> Option<impl Serialize> {
        Some((it, it.avatar.as_ref()?))
    }

    fn decode(self) -> EditProfile {
        let Self(base, avatar) = self;
        EditProfile {
            avatar: Some(avatar),
            ..base
        }
    }
}
