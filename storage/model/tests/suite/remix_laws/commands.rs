//! Chooses the commands of a history, and records in its lineage what they make.
use model::cluster::bucket;
use model::engine::command::Reply;
use model::engine::key;
use model::engine::read::Read as _;
use model::federation::review::ReviewPosts;
use model::id::{UserId, VideoId};
use model::moderation::action::Measure;
use model::moderation::report::Category;
use model::moderation::{FileReport, Subject};
use model::privacy::SetPrivacy;
use model::privacy::block::SetBlock;
use model::privacy::deletion::{DeleteVideo, ForceDelete};
use model::privacy::purge::Purge;
use model::privacy::reach::LimitReach;
use model::privacy::visibility::Audience;
use model::social::favorite::Like;
use model::social::relation::Follow;
use model::social::saved::{Collection, SetSaved};
use model::video::details::{self, Changes};
use model::video::job::{FinishJob, JobId, JobResult};
use model::video::media::ChooseCover;
use model::video::original::ConfirmRenditions;
use model::video::remix::review::ReviewRemixes;
use model::video::remix::{Kind, RemoveSource, SOURCES_MAX};
use model::video::{self, BlobRef, EditVideo};

use super::History;
use super::reference::{Origin, Reference};
use crate::remix::{self, work};

impl History {
    /// Publishes the first videos. A crowd is more remixes of one video by one user than one command reviews.
    pub(super) fn populate(&mut self, has_crowd: bool) {
        let first = self.publish(self.users[0], None).unwrap();
        self.publish(self.users[1], None);
        let crowd_at = self.rng.index(5);
        for round in 0..5 {
            if has_crowd && round == crowd_at {
                for _ in 0..52 {
                    self.publish(self.users[1], Some(first));
                }
            }
            let user = self.user();
            let source = self.video();
            if let Some(video) = self.publish(user, Some(source)) {
                self.render(video);
            }
        }
    }

    pub(super) fn step(&mut self) {
        let user = self.user();
        let video = self.video();
        let author = self.lineage.videos[&video].author;
        let limit = [1, 3, 20, 200][self.rng.index(4)];
        match self.rng.below(100) {
            0..3 => drop(self.publish(user, None)),
            3..15 => {
                if let Some(remix) = self.publish(user, Some(video)).filter(|_| limit > 1) {
                    self.render(remix);
                }
            }
            15..21 => self.claim_any(),
            21..27 => self.finish_any(),
            27..53 => self.withdraw_or_return(user, video, author),
            53..64 => self.moderate(user, video, author),
            64..67 => drop(self.act(author, DeleteVideo { video })),
            67 if limit > 3 => drop(self.operate(ForceDelete::Account(user))),
            67..73 => self.remove_source(video, author),
            73..81 => self.interact(user, video, author),
            81..87 => drop(self.operate(ReviewRemixes { limit })),
            87..90 => drop(self.operate(ReviewPosts { limit })),
            90..97 => {
                if let Some(&id) = self.rng.choose(&work::purges(&self.world)) {
                    assert!(self.operate(Purge { id, limit }));
                }
            }
            _ => work::settle(&mut self.world),
        }
    }

    fn withdraw_or_return(&mut self, user: UserId, video: VideoId, author: UserId) {
        let is_on = self.rng.in_thousand(350);
        let mut edit = EditVideo::title(video, None);
        match self.rng.below(11) {
            10 => self.act(author, LimitReach { is_on }),
            0..4 => {
                let audience = Audience::ALL[self.rng.index(Audience::ALL.len())];
                edit.sharing.audience = Some(if is_on { audience } else { Audience::Public });
                edit.sharing.link = 7;
                self.act(author, edit)
            }
            4 => {
                let mut changes = Changes::default();
                changes.permissions.allows_remixes = Some(!is_on);
                edit.details = Some(changes);
                self.act(author, edit)
            }
            5..7 => {
                let privacy = SetPrivacy {
                    is_private: Some(is_on),
                    ..SetPrivacy::default()
                };
                self.act(author, privacy)
            }
            _ => {
                // An unblock works in both directions, so that it usually finds a block.
                if !is_on {
                    self.act(
                        user,
                        SetBlock {
                            user: author,
                            is_on,
                        },
                    );
                }
                self.act(author, SetBlock { user, is_on })
            }
        };
    }

    fn moderate(&mut self, user: UserId, video: VideoId, author: UserId) {
        let of_video = [
            Measure::Hold,
            Measure::Approve,
            Measure::Approve,
            Measure::TakeDown,
            Measure::Restore,
            Measure::Restore,
            Measure::Dismiss,
        ];
        let of_user = [
            Measure::Suspend(None),
            Measure::Unsuspend,
            Measure::Unsuspend,
            Measure::LegalHold,
            Measure::ReleaseHold,
        ];
        match self.rng.index(14) {
            index @ 0..7 => self.decide(Subject::Video(video), of_video[index]),
            index @ 7..12 => self.decide(Subject::User(author), of_user[index - 7]),
            _ => {
                let report = FileReport {
                    subject: Subject::Video(video),
                    link: None,
                    category: Category::Spam,
                    text: String::new(),
                    is_guest: false,
                    group: None,
                };
                self.act(user, report);
            }
        }
    }

    fn interact(&mut self, user: UserId, video: VideoId, author: UserId) {
        let reference = Reference::new(&self.world.memory, &self.lineage);
        let is_available = reference.is_available(video);
        let is_liked = self.act(user, Like { video }) == Reply::Done;
        assert!(
            is_available || !is_liked,
            "seed {}: {video} is liked",
            self.seed
        );
        let collection = [Collection::Bookmarks, Collection::Reposts][self.rng.index(2)];
        self.act(
            user,
            SetSaved {
                collection,
                video,
                is_on: true,
            },
        );
        self.act(user, Follow { user: author });
        match self.rng.below(4) {
            0 => self.act(author, crate::pins::pin(video)),
            1 => self.act(author, ChooseCover { video, time_ms: 1 }),
            2 => self.act(author, crate::ladder::retry(video)),
            _ => self.act(author, ConfirmRenditions { video }),
        };
    }

    /// Checks that the author cannot destroy files under legal hold this way.
    fn remove_source(&mut self, video: VideoId, user: UserId) {
        let before = video::record(&self.world.memory, video).unwrap().unwrap();
        if self.act(user, RemoveSource { video }) == Reply::Done {
            let origin = self.lineage.videos.get_mut(&video).unwrap();
            origin.awaits_removal = !origin.sources.is_empty();
        }
        let view = &self.world.memory;
        let is_held = before.author == user && view.has(&key::LegalHold { user }).unwrap();
        let is_kept = |file: &BlobRef| bucket::is_used(view, &file.key).unwrap();
        assert!(
            !is_held || before.blobs().all(is_kept),
            "seed {}",
            self.seed
        );
    }

    /// Publishes a video, and checks that a remix is accepted only if the reference allows it.
    fn publish(&mut self, author: UserId, source: Option<VideoId>) -> Option<VideoId> {
        let kind = Kind::ALL[self.rng.index(Kind::ALL.len())];
        let name = format!("u{}", self.world.now);
        let upload = remix::upload(&name, source.map(|it| remix::of(it, kind)));
        let mut sources = Vec::from_iter(source);
        sources.extend(
            source
                .iter()
                .flat_map(|it| &self.lineage.videos[it].sources),
        );
        let origin = Origin {
            author,
            upload: source.map(|_| upload.video.key.clone()),
            has_pictures: upload.remix.is_some_and(|it| it.recipe.kind != Kind::Sound),
            sources,
            awaits_removal: false,
        };
        let Reply::Published { video, .. } = self.act(author, upload) else {
            return None;
        };
        let view = &self.world.memory;
        let length = origin.sources.len();
        self.lineage.videos.insert(video, origin);
        let reference = Reference::new(view, &self.lineage);
        let has_consent = |&it: &VideoId| {
            reference.author(it) == author || details::get(view, it).unwrap().allows_remixes
        };
        let is_allowed =
            reference.is_available(video) && reference.sources(video).iter().all(has_consent);
        assert!(
            is_allowed && length <= SOURCES_MAX,
            "seed {}: {video} is accepted",
            self.seed
        );
        self.count(["originals", "direct remixes", "remixes in chains"][length.min(2)]);
        Some(video)
    }

    /// Finishes the jobs of a video, including those that they queue.
    fn render(&mut self, video: VideoId) {
        while let Some(job) = work::jobs(&self.world)
            .into_iter()
            .find(|it| it.video == video)
        {
            let lease = self.claim(job);
            let result = work::result(job.task, &lease.to_string());
            assert!(self.operate(FinishJob { job, lease, result }));
        }
    }

    fn claim_any(&mut self) {
        let video = self.video();
        let jobs = work::jobs(&self.world);
        let own = jobs.iter().find(|it| it.video == video);
        if let Some(&job) = own.or(self.rng.choose(&jobs)) {
            let lease = self.claim(job);
            self.running.push((job, lease));
        }
    }

    /// Returns the lease. The worker reads the video now, so its result contains the present sources.
    fn claim(&mut self, job: JobId) -> u64 {
        let lease = self.world.now;
        work::claim(&mut self.world, job, lease);
        let sources = self.lineage.videos[&job.video].sources.clone();
        self.lineage.contents.insert(lease.to_string(), sources);
        lease
    }

    fn finish_any(&mut self) {
        if self.running.is_empty() {
            return;
        }
        let (job, lease) = self.running.swap_remove(self.rng.index(self.running.len()));
        let result = match self.rng.in_thousand(200) {
            true => JobResult::Failed("undecodable".to_owned()),
            false => work::result(job.task, &lease.to_string()),
        };
        if !self.operate(FinishJob { job, lease, result }) {
            self.count("rejected results");
        }
    }

    fn user(&mut self) -> UserId {
        self.users[self.rng.index(self.users.len())]
    }

    /// Prefers the first and the latest videos to a crowd.
    fn video(&mut self) -> VideoId {
        let all = Vec::from_iter(self.lineage.videos.keys().copied());
        let offset = self.rng.index(all.len().min(7));
        match self.rng.below(5) {
            0 => all[0],
            1..3 => all[offset],
            _ => all[all.len() - 1 - offset],
        }
    }
}
