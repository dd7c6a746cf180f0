//! Compares every reader of videos with the reference. None may show more at any time. Once the reviews are done, none
//! may show less.
use std::collections::BTreeSet;

use model::account::user;
use model::engine::key;
use model::engine::memory::Memory;
use model::engine::read::Read as _;
use model::federation::post::{self, Post};
use model::id::{UserId, VideoId};
use model::privacy::visibility::{self, Context, VideoState};
use model::social::saved::{self, Collection};
use model::social::{comment, favorite, notification};
use model::video::{self, VideoItem, feed, following, media, pin, remix};

use super::reference::Reference;

const LIMIT: usize = 200;

pub(super) struct Readers<'a> {
    pub(super) seed: u64,
    pub(super) view: &'a Memory,
    pub(super) reference: &'a Reference<'a>,
    /// No review of remixes is queued.
    pub(super) is_reviewed: bool,
}

impl Readers<'_> {
    pub(super) fn check(&self, viewer: Option<UserId>, users: &[UserId]) {
        // A deleted user has no session.
        let viewer = viewer.filter(|it| !self.reference.is_user_deleted(*it));
        self.check_ids(viewer);
        self.check_lists(viewer, users);
        if let Some(user) = viewer {
            self.check_own_lists(user);
        }
    }

    /// A role does not open what the author of a source has withdrawn, unless the remix awaits a decision.
    pub(super) fn check_moderator(&self, moderator: UserId) {
        let cases = self.view.list::<key::OpenCase>((), None);
        let reported = BTreeSet::from_iter(cases.map(|it| it.unwrap().0.object));
        for (video, record) in self.reference.videos() {
            let is_submitted =
                record.access.state == VideoState::Held || reported.contains(&video.0);
            if self.reference.has_withdrawn_source(video) && !is_submitted {
                let found = visibility::video(self.view, Some(moderator), video, Context::Media);
                self.require(found.unwrap().is_none(), "a moderator plays", video);
            }
        }
    }

    /// A remix keeps its upload and never plays it. No file contains a source that its video has lost.
    pub(super) fn check_files(&self) {
        let lineage = self.reference.lineage;
        for (video, record) in self.reference.videos() {
            let origin = &lineage.videos[&video];
            let Some(upload) = &origin.upload else {
                continue;
            };
            let is_kept = record.video.key == *upload;
            self.require(
                is_kept || origin.sources.is_empty(),
                "the upload is lost",
                video,
            );
            let media = record.media.as_ref().unwrap();
            let is_played = media::playable(&record.video, Some(media)).key == *upload;
            let is_attached = post::attachment(&record.video, Some(media))
                .is_some_and(|it| it.file.key == *upload);
            let is_withheld = media.is_withheld() && (media.is_unavailable() || !is_played);
            self.require(is_withheld && !is_attached, "the upload plays", video);
            for name in self.reference.contents(video) {
                let is_allowed = lineage
                    .sources_in(&name)
                    .iter()
                    .all(|it| origin.sources.contains(it));
                self.require(is_allowed, "a file has a removed source", video);
            }
        }
    }

    pub(super) fn check_publications(&self) {
        for &video in self.reference.lineage.videos.keys() {
            if !self.reference.may_leave(video) {
                let found = post::current(self.view, Post::video(video)).unwrap();
                self.require(found.is_none(), "other servers can fetch", video);
            }
        }
    }

    fn check_ids(&self, viewer: Option<UserId>) {
        let reference = self.reference;
        for (video, record) in reference.videos() {
            let is_shown = self.shows(viewer, video);
            let item = video::item(self.view, viewer, video).unwrap();
            self.compare(item.is_some(), is_shown, "by id", video);
            let is_playable = is_shown
                && reference.is_available(video)
                && record.access.state != VideoState::TakenDown;
            let file = visibility::video(self.view, viewer, video, Context::Media).unwrap();
            self.compare(file.is_some(), is_playable, "media", video);
            if !is_shown {
                let comments = comment::of_video(self.view, viewer, video, None, 1).unwrap();
                self.require(comments.is_none(), "comments", video);
            }
            let Some(item) = item else { continue };
            self.compare(
                !item.access.is_source_unavailable,
                reference.is_available(video),
                "the status",
                video,
            );
            let source = item.remix.as_ref().and_then(|it| it.source.as_ref());
            let is_named = reference
                .sources(video)
                .first()
                .is_some_and(|it| self.shows(viewer, *it));
            self.compare(source.is_some(), is_named, "the source", video);
            self.check_remixes(viewer, &item);
        }
    }

    fn check_remixes(&self, viewer: Option<UserId>, source: &VideoItem) {
        let reference = self.reference;
        let origins = reference.lineage.videos.iter();
        let remixes = BTreeSet::from_iter(
            origins
                .filter(|it| it.1.sources.contains(&source.id))
                .map(|it| *it.0),
        );
        let count = remixes
            .iter()
            .filter(|it| reference.is_counted(**it))
            .count();
        self.require(
            !self.is_reviewed || source.remix_count == count as u64,
            "remix_count",
            source.id,
        );
        if !remixes.is_empty() {
            let page = remix::list(self.view, viewer, source.id.into(), None, LIMIT).unwrap();

            let is_listed = |it| remixes.contains(&it) && reference.sees(viewer, it);
            self.compare_list(viewer, &page.unwrap(), is_listed, "remixes");
        }
    }

    fn check_lists(&self, viewer: Option<UserId>, users: &[UserId]) {
        let reference = self.reference;
        let is_in_feed =
            |it| reference.sees(None, it) && reference.sees(viewer, it) && reference.has_file(it);
        self.compare_list(
            viewer,
            &feed::before(self.view, viewer, None, LIMIT).unwrap(),
            is_in_feed,
            "feed",
        );
        for &user in users {
            let published = video::published_by(self.view, viewer, user, None, LIMIT).unwrap();
            let is_listed = |it| reference.author(it) == user && self.shows(viewer, it);
            self.compare_list(
                viewer,
                &published.map_or(Vec::new(), |it| it.items),
                is_listed,
                "profile",
            );
            let liked = favorite::liked_by(self.view, viewer, user, None, LIMIT).unwrap();
            let pinned = pin::list(self.view, viewer, user).unwrap();
            for item in liked.into_iter().chain(pinned).flat_map(|it| it.items) {
                self.require(self.lists(viewer, item.id), "likes or pins", item.id);
            }
            if let Some(profile) = user::profile(self.view, viewer, user)
                .unwrap()
                .filter(|_| self.is_reviewed)
            {
                let works = reference
                    .videos()
                    .filter(|it| it.1.author == user && reference.is_counted(it.0));
                assert_eq!(
                    profile.work_count,
                    works.count() as u64,
                    "seed {}",
                    self.seed
                );
            }
        }
    }

    fn check_own_lists(&self, user: UserId) {
        let view = self.view;
        let sources = following::sources(view, user).unwrap();
        let mut items = following::page(view, user, sources, &mut Vec::new(), None, LIMIT)
            .unwrap()
            .items;
        for collection in [Collection::Bookmarks, Collection::Reposts] {
            items.extend(saved::list(view, user, collection, None, LIMIT).unwrap());
        }
        let notifications = notification::list(view, user, None, LIMIT).unwrap();
        items.extend(notifications.into_iter().filter_map(|it| it.video));
        for item in items {
            self.require(
                self.lists(Some(user), item.id),
                "a user's own lists",
                item.id,
            );
        }
    }

    /// Returns whether `viewer` may get the record of a video.
    fn shows(&self, viewer: Option<UserId>, video: VideoId) -> bool {
        let is_own = viewer == Some(self.reference.author(video));
        (is_own && !self.reference.is_deleted(video)) || self.reference.sees(viewer, video)
    }

    fn lists(&self, viewer: Option<UserId>, video: VideoId) -> bool {
        self.shows(viewer, video) && !self.reference.shows_blocked(viewer, video)
    }

    fn compare_list(
        &self,
        viewer: Option<UserId>,
        items: &[VideoItem],
        is_expected: impl Fn(VideoId) -> bool,
        reader: &str,
    ) {
        let listed = BTreeSet::from_iter(items.iter().map(|it| it.id));
        for &video in self.reference.lineage.videos.keys() {
            let is_listed = is_expected(video) && !self.reference.shows_blocked(viewer, video);
            self.compare(listed.contains(&video), is_listed, reader, video);
        }
    }

    fn compare(&self, is_shown: bool, is_expected: bool, reader: &str, video: VideoId) {
        let seed = self.seed;
        assert!(
            is_expected || !is_shown,
            "seed {seed}: {reader}: {video} is shown"
        );
        assert!(
            is_shown || !is_expected || !self.is_reviewed,
            "seed {seed}: {reader}: {video} is missing"
        );
    }

    fn require(&self, holds: bool, violation: &str, video: VideoId) {
        assert!(holds, "seed {}: {violation}: {video}", self.seed);
    }
}
