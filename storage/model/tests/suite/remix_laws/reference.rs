//! A naive reference for remixes. It reads only what users and moderators have chosen from the state: audiences, states,
//! follows and blocks. Which video and which file contains what, it knows from the history.
use std::collections::{BTreeMap, BTreeSet};

use model::engine::key;
use model::engine::memory::Memory;
use model::engine::read::Read as _;
use model::engine::record::Video;
use model::id::{UserId, VideoId};
use model::privacy::visibility::{Audience, Standing, UserState, VideoState};
use model::video::{self, details};

#[derive(Clone, Default)]
pub(super) struct Lineage {
    pub(super) videos: BTreeMap<VideoId, Origin>,
    /// The sources in the results of jobs, by the name with which their keys and texts begin.
    pub(super) contents: BTreeMap<String, Vec<VideoId>>,
}

#[derive(Clone)]
pub(super) struct Origin {
    pub(super) author: UserId,
    /// The key of the upload, if it was published as a remix.
    pub(super) upload: Option<String>,
    /// It was published as a duet or a stitch.
    pub(super) has_pictures: bool,
    /// Direct and indirect ones.
    pub(super) sources: Vec<VideoId>,
    /// Its author has asked to remove them, and that still waits.
    pub(super) awaits_removal: bool,
}

pub(super) struct Reference<'a> {
    view: &'a Memory,
    pub(super) lineage: &'a Lineage,
    records: BTreeMap<VideoId, Video>,
    standings: BTreeMap<UserId, Standing>,
    blocks: BTreeSet<(UserId, UserId)>,
}

impl Lineage {
    /// Returns the sources that a file or a text contains.
    pub(super) fn sources_in(&self, name: &str) -> &[VideoId] {
        let (job, _) = name.split_once('.').unwrap();
        self.contents.get(job).map_or(&[], Vec::as_slice)
    }

    /// Notes the removals that have ended, and returns their number.
    pub(super) fn follow_removals(&mut self, view: &Memory) -> u64 {
        let mut count = 0;
        for (id, origin) in self.videos.iter_mut().filter(|it| it.1.awaits_removal) {
            let record = video::record(view, *id).unwrap().unwrap();
            if record.remix_sources().is_empty() {
                origin.sources.clear();
                origin.awaits_removal = false;
                count += 1;
            }
        }
        count
    }

    /// Takes from the `later` lineage which sources were removed from the videos that `latest` still has.
    pub(super) fn repeat_removals(&mut self, later: Self, latest: &Memory) {
        for (id, origin) in &mut self.videos {
            let record = video::record(latest, *id).unwrap().unwrap();
            if record.access.state != VideoState::Deleted {
                origin.clone_from(&later.videos[id]);
            }
        }
        self.contents = later.contents;
    }
}

impl<'a> Reference<'a> {
    pub(super) fn new(view: &'a Memory, lineage: &'a Lineage) -> Self {
        let users = view.list::<key::UserById>((), None).map(Result::unwrap);
        let barriers = view.list::<key::BarrierOf>((), None).map(Result::unwrap);
        let blocks = barriers.filter(|it| it.1.blocks);
        Self {
            view,
            lineage,
            records: video::records(view, VideoId(0))
                .map(Result::unwrap)
                .collect(),
            standings: users.map(|(key, it)| (key.user, it.standing)).collect(),
            blocks: blocks.map(|(key, _)| (key.user, key.other)).collect(),
        }
    }

    /// Returns the videos that are not deleted.
    pub(super) fn videos(&self) -> impl Iterator<Item = (VideoId, &Video)> {
        let all = self.records.iter().map(|(id, it)| (*id, it));
        all.filter(|it| !self.is_deleted(it.0))
    }

    pub(super) fn author(&self, video: VideoId) -> UserId {
        self.lineage.videos[&video].author
    }

    pub(super) fn sources(&self, video: VideoId) -> &[VideoId] {
        &self.lineage.videos[&video].sources
    }

    pub(super) fn is_deleted(&self, video: VideoId) -> bool {
        self.records[&video].access.state == VideoState::Deleted
            || self.standings[&self.author(video)].state == UserState::Deleted
    }

    pub(super) fn is_user_deleted(&self, user: UserId) -> bool {
        self.standings[&user].state == UserState::Deleted
    }

    pub(super) fn is_active(&self, user: UserId) -> bool {
        self.standings[&user].state == UserState::Active
    }

    /// The law: guests may see each source, and no block separates the authors.
    pub(super) fn is_available(&self, video: VideoId) -> bool {
        !self.lineage.videos[&video].awaits_removal
            && self.sources(video).iter().all(|&source| {
                self.sees(None, source)
                    && !self.is_separated(self.author(video), self.author(source))
            })
    }

    /// Returns whether a viewer other than the author sees a video, without a link or a role.
    pub(super) fn sees(&self, viewer: Option<UserId>, video: VideoId) -> bool {
        let author = self.author(video);
        let access = self.records[&video].access;
        let follows = || viewer.is_some_and(|it| self.is_active(it) && self.follows(it, author));
        let is_invited = match access.audience {
            Audience::Public => !self.standings[&author].privacy.is_private || follows(),
            Audience::Followers => follows(),
            Audience::Friends => follows() && viewer.is_some_and(|it| self.follows(author, it)),
            Audience::Unlisted | Audience::Private => false,
        };
        is_invited
            && access.state == VideoState::Live
            && self.is_active(author)
            && viewer.is_none_or(|it| !self.is_separated(it, author))
            && self.is_available(video)
    }

    /// Returns whether the lists of `viewer` omit a video because of the users who appear in it.
    pub(super) fn shows_blocked(&self, viewer: Option<UserId>, video: VideoId) -> bool {
        let viewer = viewer.filter(|it| *it != self.author(video));
        let is_hidden =
            |source| viewer.is_some_and(|it| self.is_separated(it, self.author(source)));
        self.lineage.videos[&video].has_pictures
            && self.sources(video).iter().copied().any(is_hidden)
    }

    /// Returns whether a video counts as one of its author's works, and as a remix of its sources.
    pub(super) fn is_counted(&self, video: VideoId) -> bool {
        let access = self.records[&video].access;
        access.state == VideoState::Live
            && access.audience == Audience::Public
            && self.is_available(video)
    }

    /// Returns whether a source's own author has hidden or deleted it.
    pub(super) fn has_withdrawn_source(&self, video: VideoId) -> bool {
        self.sources(video).iter().any(|&it| {
            self.is_deleted(it)
                || self.records[&it].access.audience != Audience::Public
                || self.standings[&self.author(it)].privacy.is_private
        })
    }

    /// Returns whether a source is deleted or taken down, or its author is suspended.
    pub(super) fn has_removed_source(&self, video: VideoId) -> bool {
        self.sources(video).iter().any(|&it| {
            matches!(
                self.records[&it].access.state,
                VideoState::TakenDown | VideoState::Deleted
            ) || !self.is_active(self.author(it))
        })
    }

    /// Returns whether other servers may have a video.
    pub(super) fn may_leave(&self, video: VideoId) -> bool {
        let is_limited = |it: &VideoId| {
            let user = self.author(*it);
            self.view.has(&key::LimitedReach { user }).unwrap()
        };
        self.sees(None, video)
            && self.has_file(video)
            && !self.sources(video).iter().chain([&video]).any(is_limited)
    }

    pub(super) fn has_file(&self, video: VideoId) -> bool {
        let media = self.records[&video].media.as_ref();
        self.lineage.videos[&video].upload.is_none()
            || media.is_some_and(|it| !it.renditions.is_empty())
    }

    /// Returns the keys of a video's files, and the texts of its captions.
    pub(super) fn contents(&self, video: VideoId) -> Vec<String> {
        let mut names = Vec::from_iter(self.records[&video].blobs().map(|it| it.key.clone()));
        for track in details::get(self.view, video).unwrap().tracks {
            let cues = details::cues(self.view, video, &track.language).unwrap();
            names.extend(cues.0.into_iter().map(|it| it.text));
        }
        names
    }

    pub(super) fn is_separated(&self, one: UserId, other: UserId) -> bool {
        self.blocks.contains(&(one, other)) || self.blocks.contains(&(other, one))
    }

    fn follows(&self, follower: UserId, followee: UserId) -> bool {
        self.view.has(&key::Follows { follower, followee }).unwrap()
    }
}
