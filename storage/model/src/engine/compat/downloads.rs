//! The forms that carry [`Changes::allows_downloads`].
use serde::{Deserialize, Serialize};

use super::{Form, PublishDated, PublishVideo};
use crate::video::details::Changes;
use crate::video::schedule::PublishAt;
use crate::video::{EditVideo, Publish};

#[derive(Deserialize)]
pub(in crate::engine) struct PublishWithDownloads(PublishDated, bool);

impl Form for PublishWithDownloads {
    type Command = Publish;

    fn encode(it: &Publish) -> Option<impl Serialize> {
        let dated = (PublishVideo::encode(it)?, &it.import, it.publish_at);
        Some((dated, it.details.allows_downloads?))
    }

    fn decode(self) -> Publish {
        let Self(base, allows_downloads) = self;
        let mut publish = base.decode();
        publish.details.allows_downloads = Some(allows_downloads);
        publish
    }
}

#[derive(Deserialize)]
pub(in crate::engine) struct EditDownloads(EditVideo, Changes, Option<PublishAt>, bool);

impl Form for EditDownloads {
    type Command = EditVideo;

    fn encode(it: &EditVideo) -> Option<impl Serialize> {
        let details = it.details.as_ref()?;
        Some((it, details, it.publish_at, details.allows_downloads?))
    }

    fn decode(self) -> EditVideo {
        let Self(base, mut details, publish_at, allows_downloads) = self;
        details.allows_downloads = Some(allows_downloads);
        EditVideo {
            details: Some(details),
            publish_at,
            ..base
        }
    }
}
