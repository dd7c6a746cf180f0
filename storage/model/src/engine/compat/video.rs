//! The forms that carry a remix, the permissions in [`Changes`], a chosen cover, or the version of captions.
use serde::{Deserialize, Serialize};

use super::{Form, PublishDated, PublishVideo};
use crate::video::details::{Changes, Permissions, SetCaptions, Version};
use crate::video::remix::NewRemix;
use crate::video::schedule::PublishAt;
use crate::video::{EditVideo, Publish};

#[derive(Deserialize)]
pub(in crate::engine) struct PublishExtended(PublishDated, Permissions, Option<NewRemix>);

impl Form for PublishExtended {
    type Command = Publish;

    fn encode(it: &Publish) -> Option<impl Serialize> {
        let dated = (PublishVideo::encode(it)?, &it.import, it.publish_at);
        let permissions = it.details.permissions;
        let is_needed = permissions != Permissions::default() || it.remix.is_some();
        is_needed.then_some((dated, permissions, it.remix))
    }

    fn decode(self) -> Publish {
        let Self(base, permissions, remix) = self;
        let mut publish = base.decode();
        publish.details.permissions = permissions;
        publish.remix = remix;
        publish
    }
}

#[derive(Deserialize)]
pub(in crate::engine) struct EditPermissions(EditVideo, Changes, Option<PublishAt>, Permissions);

impl Form for EditPermissions {
    type Command = EditVideo;

    fn encode(it: &EditVideo) -> Option<impl Serialize> {
        let details = it.details.as_ref()?;
        let permissions = details.permissions;
        (permissions != Permissions::default()).then_some((it, details, it.publish_at, permissions))
    }

    fn decode(self) -> EditVideo {
        let Self(base, mut details, publish_at, permissions) = self;
        details.permissions = permissions;
        EditVideo {
            details: Some(details),
            publish_at,
            ..base
        }
    }
}

#[derive(Deserialize)]
pub(in crate::engine) struct EditWithCover(
    EditVideo,
    Option<(Changes, Permissions)>,
    Option<PublishAt>,
    u64,
);

impl Form for EditWithCover {
    type Command = EditVideo;

    fn encode(it: &EditVideo) -> Option<impl Serialize> {
        let details = it.details.as_ref().map(|all| (all, all.permissions));
        Some((it, details, it.publish_at, it.cover_ms?))
    }

    fn decode(self) -> EditVideo {
        let Self(base, details, publish_at, cover_ms) = self;
        EditVideo {
            details: details.map(|(all, permissions)| Changes { permissions, ..all }),
            publish_at,
            cover_ms: Some(cover_ms),
            ..base
        }
    }
}

#[derive(Deserialize)]
pub(in crate::engine) struct ReplaceCaptions(SetCaptions, Version);

impl Form for ReplaceCaptions {
    type Command = SetCaptions;

    fn encode(it: &SetCaptions) -> Option<impl Serialize> {
        Some((it, it.replaces?))
    }

    fn decode(self) -> SetCaptions {
        let Self(base, version) = self;
        SetCaptions {
            replaces: Some(version),
            ..base
        }
    }
}
