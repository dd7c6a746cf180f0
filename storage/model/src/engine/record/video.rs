//! The records of videos.
use serde::{Deserialize, Serialize};

use super::{Record, encode_as, is_default, read_body, split_version, unknown_version};
use crate::engine::compat;
use crate::error::Fault;
use crate::id::UserId;
use crate::privacy::visibility::{Access, Labels};
use crate::time::Timestamp;
use crate::video::BlobRef;
use crate::video::dates::Origin;
use crate::video::media::Media;
use crate::video::remix::Remix;
use crate::video::schedule::Schedule;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Video {
    pub author: UserId,
    pub title: String,
    /// The original. Its key is empty once it is released; see [`Self::source`].
    pub video: BlobRef,
    /// Its key is empty while a remix has none, after its source was removed.
    pub cover: BlobRef,
    pub published: Timestamp,
    /// `None` until the file has been cleaned. This field came with version 2, and was extended in version 4.
    pub media: Option<Media>,
    /// This field came with version 3.
    pub access: Access,
    /// This field and the next one came with version 5.
    pub origin: Origin,
    /// Only a private video has one.
    pub schedule: Option<Schedule>,
    /// This field and [`Access::is_source_unavailable`] came with version 6, which appends them. Version 7 also
    /// appends [`Remix::inherited_labels`].
    #[serde(skip)]
    pub remix: Option<Box<Remix>>,
}

/// The oldest version that has all fields with other values than their defaults is written.
impl Record for Video {
    const VERSION: u8 = 7;

    fn encode(&self) -> Vec<u8> {
        let files = (&self.video, &self.cover);
        let first = (self.author, &self.title, files, self.published);
        let media = self.media.clone().map(compat::Media::from);
        if let Some(remix) = &self.remix {
            let is_unavailable = self.access.is_source_unavailable;
            let sixth = (self, remix, is_unavailable);
            match is_default(&remix.inherited_labels) {
                true => encode_as(6, &sixth),
                false => encode_as(Self::VERSION, &(sixth, remix.inherited_labels)),
            }
        } else if !is_default(&self.origin) || self.schedule.is_some() {
            encode_as(5, self)
        } else if media.clone().map(Media::from) != self.media {
            encode_as(4, &(first, &self.media, self.access))
        } else if !is_default(&self.access) {
            encode_as(3, &(first, media, self.access))
        } else if self.media.is_some() {
            encode_as(2, &(first, media))
        } else {
            encode_as(1, &first)
        }
    }

    fn decode(bytes: &[u8]) -> Result<Self, Fault> {
        let (version, body) = split_version(bytes)?;
        let ((mut record, mut remix, is_unavailable), inherited): ((Self, Box<Remix>, _), _) =
            match version {
                6 => (read_body(body)?, Labels::default()),
                Self::VERSION => read_body(body)?,
                _ => return Self::migrate(version, body),
            };
        remix.inherited_labels = inherited;
        record.remix = Some(remix);
        record.access.is_source_unavailable = is_unavailable;
        Ok(record)
    }

    fn migrate(version: u8, body: &[u8]) -> Result<Self, Fault> {
        let convert = |(first, media): (_, Option<compat::Media>)| (first, media.map(Media::from));
        let (((author, title, video, cover, published), media), access) = match version {
            1 => ((read_body(body)?, None), Access::default()),
            2 => (convert(read_body(body)?), Access::default()),
            3 => read_body(body).map(|(old, access)| (convert(old), access))?,
            4 => read_body(body)?,
            5 => return read_body(body),
            _ => return Err(unknown_version(version, Self::VERSION)),
        };
        Ok(Self {
            author,
            title,
            video,
            cover,
            published,
            media,
            access,
            origin: Origin::Upload,
            schedule: None,
            remix: None,
        })
    }
}

/// The first two are the sizes of sets that are stored as well.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VideoCounts {
    pub favorite_count: u64,
    pub comment_count: u64,
    /// This field came with version 2.
    pub view_count: u64,
    /// This field came with version 3.
    pub guest_play_count: u64,
    /// The number of published videos among its `RemixOf` keys. This field came with version 4.
    pub remix_count: u64,
}
