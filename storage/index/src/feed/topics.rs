//! The authors and hashtags of the newest videos. They relate videos that nobody has watched yet.
use std::collections::BTreeMap;

use hashbrown::HashMap;
use model::engine::record;
use model::engine::view::View;
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::video::details;
use smallvec::SmallVec;

use crate::search;

/// Only this many of the newest public videos have topics. That takes about 20 MB.
pub(super) const VIDEOS_MAX: usize = 100_000;
/// Further hashtags of a video are ignored, so that a long list reaches no more users.
const TAGS_MAX: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Topic {
    Author(UserId),
    /// A hash of the folded hashtag.
    Tag(u64),
}

#[derive(Debug, Default)]
pub(super) struct Topics {
    of_video: BTreeMap<VideoId, SmallVec<[Topic; 2]>>,
    /// In ascending order, and never empty.
    videos: HashMap<Topic, Vec<VideoId>>,
}

impl Topics {
    /// Stores the current topics of a video.
    pub(super) fn set(
        &mut self,
        view: &impl View,
        video: VideoId,
        record: &record::Video,
    ) -> Result<(), Fault> {
        self.remove(video);
        if !record.access.is_published() {
            return Ok(());
        }
        let description = details::get(view, video)?.description;
        let tags = search::video_tags(&record.title, &description)
            .into_iter()
            .take(TAGS_MAX);
        let mut topics = SmallVec::from_iter([Topic::Author(record.author)]);
        topics.extend(tags.map(|it| Topic::Tag(search::tag_hash(it))));
        topics.sort_unstable();
        topics.dedup();
        for topic in &topics {
            let videos = self.videos.entry(*topic).or_default();
            videos.insert(videos.partition_point(|it| *it < video), video);
        }
        self.of_video.insert(video, topics);
        if self.of_video.len() > VIDEOS_MAX
            && let Some((&oldest, _)) = self.of_video.first_key_value()
        {
            self.remove(oldest);
        }
        Ok(())
    }

    pub(super) fn of(&self, video: VideoId) -> &[Topic] {
        self.of_video.get(&video).map_or(&[], SmallVec::as_slice)
    }

    /// Returns the videos of a topic, oldest first.
    pub(super) fn videos(&self, topic: Topic) -> &[VideoId] {
        self.videos.get(&topic).map_or(&[], Vec::as_slice)
    }

    /// Returns how well a topic with this many videos distinguishes them from others, from 0 to 1.
    pub(super) fn rarity(&self, videos: usize) -> f64 {
        let all = self.of_video.len() as f64;
        (all / videos as f64).ln_1p() / all.ln_1p()
    }

    fn remove(&mut self, video: VideoId) {
        for topic in self.of_video.remove(&video).into_iter().flatten() {
            let videos = self.videos.entry(topic).or_default();
            videos.remove(videos.partition_point(|it| *it < video));
            if videos.is_empty() {
                self.videos.remove(&topic);
            }
        }
    }
}
