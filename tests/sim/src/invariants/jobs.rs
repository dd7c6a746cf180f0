//! A video gets each rendition from one attempt only, however often its job is claimed.
use std::collections::{BTreeMap, BTreeSet};

use model::engine::key::{self, Key};
use model::engine::overlay::Changes;
use model::engine::record::{Record, Video};
use model::video::media::Rendition;

use crate::processor::REFINED;

/// The renditions that a video has had, by their codecs. Each attempt stores its files under new keys.
type Made = BTreeMap<String, Rendition>;

#[derive(Default)]
pub(super) struct Jobs {
    /// By the key of a video and its number of sources, because a remix is rendered again after their removal.
    finished: BTreeMap<(Vec<u8>, usize), Made>,
    /// The keys of the videos whose originals were released.
    released: BTreeSet<Vec<u8>>,
}

impl Jobs {
    pub(super) fn finished(&self) -> u64 {
        self.finished.len() as u64
    }

    pub(super) fn refined(&self) -> u64 {
        let refined = self.finished.values().filter(|it| it.contains_key(REFINED));
        refined.count() as u64
    }

    pub(super) fn released(&self) -> u64 {
        self.released.len() as u64
    }

    pub(super) fn on_commit(&mut self, changes: &Changes) -> Result<(), String> {
        for (key, value) in changes {
            let Some(value) = value
                .as_ref()
                .filter(|_| key.starts_with(key::VideoById::TAG))
            else {
                continue;
            };
            let video = Video::decode(value).map_err(|fault| fault.to_string())?;
            let sources = video.remix_sources().len();
            let media = video.media;
            if media.as_ref().is_some_and(|it| it.is_released()) {
                self.released.insert(key.clone());
            }
            let Some(new) = media
                .filter(|it| it.is_current)
                .map(|it| it.renditions)
                .filter(|it| !it.is_empty())
            else {
                continue;
            };
            let made = self.finished.entry((key.clone(), sources)).or_default();
            let mut listed = BTreeSet::new();
            for rendition in &new {
                let codecs = rendition.fragments.as_ref().map_or("", |it| &it.codecs);
                let first = made.entry(codecs.to_owned());
                let first = first.or_insert_with(|| rendition.clone());
                // The simulator makes two sizes.
                if first != rendition
                    || !listed.insert(codecs)
                    || new.iter().filter(|it| !it.is_av1()).count() > 2
                {
                    let video = key::describe(key);
                    return Err(format!("{video} got {first:?}, and then {new:?}"));
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use model::id::{UserId, VideoId};
    use model::time::Timestamp;
    use model::video::BlobRef;
    use model::video::media::{Media, Need, Properties, Status};

    use super::*;

    fn finished_with(key: &str) -> Changes {
        let width = 16;
        let height = 9;
        let need = Need::Playable;
        let file = BlobRef {
            key: key.to_owned(),
            bytes: 1,
            sha256: [0; 32],
            content_type: String::new(),
        };
        let video = Video {
            access: Default::default(),
            origin: Default::default(),
            schedule: None,
            remix: None,
            author: UserId(1),
            title: String::new(),
            video: file.clone(),
            cover: file.clone(),
            published: Timestamp(1),
            media: Some(Media {
                original: Properties {
                    width,
                    height,
                    duration_ms: 1,
                    need,
                },
                status: Status::Ready,
                trim: Default::default(),
                thumbnail: None,
                is_current: true,
                renditions: vec![Rendition {
                    file,
                    width,
                    height,
                    fragments: None,
                }],
            }),
        };
        Changes::from([(
            key::VideoById { video: VideoId(1) }.encode(),
            Some(video.encode()),
        )])
    }

    #[test]
    fn a_second_result_is_found() {
        let mut jobs = Jobs::default();
        let results = ["a", "a", "b"].map(|key| jobs.on_commit(&finished_with(key)).is_ok());
        assert_eq!(results, [true, true, false]);
    }
}
