//! The forms with which an inviter and a new user agree to follow each other.
use serde::{Deserialize, Serialize};

use super::Form;
use crate::account::login::Challenge;
use crate::account::methods::ExternalIdentity;
use crate::account::registration::{CreateInvitation, Register};

#[derive(Deserialize)]
pub(in crate::engine) struct InviteToFollow(CreateInvitation);

impl Form for InviteToFollow {
    type Command = CreateInvitation;

    fn encode(it: &CreateInvitation) -> Option<impl Serialize> {
        it.follows.then_some(it)
    }

    fn decode(self) -> CreateInvitation {
        CreateInvitation {
            follows: true,
            ..self.0
        }
    }
}

#[derive(Deserialize)]
pub(in crate::engine) struct RegisterFollowing(Register, Option<(ExternalIdentity, Challenge)>);

impl Form for RegisterFollowing {
    type Command = Register;

    fn encode(it: &Register) -> Option<impl Serialize> {
        it.follows_inviter.then_some((it, &it.identity))
    }

    fn decode(self) -> Register {
        let Self(base, identity) = self;
        Register {
            identity,
            follows_inviter: true,
            ..base
        }
    }
}
