//! The oracle's rules for imported and scheduled videos.
use model::engine::command::Reply;
use model::error::Rejection;
use model::id::{UserId, VideoId};
use model::privacy::Sharing;
use model::privacy::visibility::{Audience, Labels, UserState, VideoState};
use model::time::Timestamp;
use model::video::schedule::PublishAt;
use model::video::{EditVideo, Publish};

use super::privacy::share;
use super::{Oracle, Video};

impl Oracle {
    pub(in super::super) fn newest(&self) -> Option<Timestamp> {
        self.videos
            .iter()
            .map(|it| it.published.max(it.arrived))
            .max()
    }

    pub(super) fn next_time(&self, stamp: Timestamp) -> Timestamp {
        stamp.max(Timestamp(self.newest().unwrap_or_default().0 + 1))
    }

    /// Returns whether the profile is ordered by time.
    pub(in super::super) fn is_dated(&self, author: UserId) -> bool {
        self.videos_of(author).any(|it| it.is_dated)
    }

    pub(super) fn earlier_import(&self, me: UserId, it: &Publish) -> Option<Reply> {
        let key = &it.import.as_ref()?.key;
        let found = self
            .videos_of(me)
            .find(|it| it.import.as_ref() == Some(key))?;
        let video = found.id;
        let published = found.published;
        Some(Reply::Published { video, published })
    }

    /// Applies the author's choices to the newest video.
    pub(super) fn share_new(&mut self, it: &Publish) {
        let index = self.videos.len() - 1;
        let mut sharing = it.sharing;
        if let Some(at) = it.publish_at {
            self.videos[index].schedule = self.schedule(&self.videos[index], at, sharing);
            sharing.audience = Some(Audience::Private);
        }
        share(&mut self.videos[index].access, sharing, it.labels);
        if it.import.is_some() {
            self.date_profile(self.videos[index].author);
        }
    }

    pub(super) fn edit_and_share(
        &mut self,
        me: UserId,
        mut it: EditVideo,
    ) -> Result<(), Rejection> {
        self.owns(me, it.video)?;
        let old = self.open(Some(me), it.video)?;
        let mut schedule = old
            .schedule
            .filter(|_| it.publish_at.is_none() && it.sharing.audience.is_none());
        if let Some(PublishAt::Time(at)) = it.publish_at {
            if old.access.audience != Audience::Private {
                return Err(Rejection::AlreadyPublished);
            }
            schedule = self.schedule(old, at, it.sharing);
            it.sharing.audience = None;
        }
        self.edit_video(me, &it)?;
        for video in self.videos.iter_mut().filter(|video| video.id == it.video) {
            share(&mut video.access, it.sharing, it.labels);
            video.choose(it.labels);
            video.schedule = schedule;
        }
        Ok(())
    }

    pub(super) fn publish_due(&mut self, stamp: Timestamp) -> Reply {
        let all = self.videos.iter().enumerate();
        let mut due = Vec::from_iter(all.filter_map(|(index, it)| Some((it.schedule?, index))));
        due.sort_by_key(|it| it.0.0);
        for ((_, sharing), index) in due.into_iter().filter(|it| it.0.0 <= stamp) {
            self.videos[index].schedule = None;
            let Video {
                id, author, access, ..
            } = self.videos[index];
            if self.standing(author).state != UserState::Active
                || !matches!(access.state, VideoState::Live | VideoState::Held)
            {
                continue;
            }
            if self.videos[index].import.is_none() && self.release_of(id).is_none() {
                self.videos[index].published = self.next_time(stamp);
                self.reposts.push((UserId(0), id, self.videos.len()));
                self.date_profile(author);
            }
            share(&mut self.videos[index].access, sharing, Labels::default());
            self.hold_copy(id);
        }
        Reply::Done
    }

    /// Returns where a schedule has put the video in the following feed.
    pub(in super::super) fn release_of(&self, id: VideoId) -> Option<(usize, usize)> {
        let index = self
            .reposts
            .iter()
            .position(|it| (it.0, it.1) == (UserId(0), id))?;
        Some((self.reposts[index].2, index + 1))
    }

    fn schedule(
        &self,
        video: &Video,
        at: Timestamp,
        mut sharing: Sharing,
    ) -> Option<(Timestamp, Sharing)> {
        let default = Some(self.standing(video.author).privacy.default_audience);
        sharing.comments_off = None;
        sharing.audience = sharing
            .audience
            .or(video.schedule.and_then(|it| it.1.audience))
            .or(default);
        (sharing.audience != Some(Audience::Private)).then_some((at, sharing))
    }

    fn videos_of(&self, author: UserId) -> impl Iterator<Item = &Video> {
        self.videos
            .iter()
            .filter(move |it| it.author == author && it.access.state != VideoState::Deleted)
    }

    fn date_profile(&mut self, author: UserId) {
        for video in &mut self.videos {
            video.is_dated |= video.author == author;
        }
    }
}
