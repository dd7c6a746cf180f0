//! The oracle's rules for remixes. Histories have so few that each command finishes their reviews; the laws in the
//! model's suite cover reviews that lag.
use model::engine::command::{Operation, Reply};
use model::error::Rejection;
use model::id::{UserId, VideoId};
use model::moderation::Subject;
use model::privacy::purge::PurgeId;
use model::privacy::visibility::{Audience, Labels, UserState, VideoState};
use model::video::job::Task;
use model::video::media::{Need, Status};
use model::video::remix::{Kind, NewRemix, SOURCE_DELETED};

use super::{Expected, Oracle, Video};

#[derive(Clone, Debug)]
pub(in super::super) struct Remix {
    /// Empty once its author has removed them.
    sources: Vec<VideoId>,
    /// In histories, the source's part of a stitch is longer than all cues.
    is_stitch: bool,
    has_pictures: bool,
    is_purged: bool,
    awaits_removal: bool,
    /// Those of its sources after the previous command.
    pub(super) labels: Labels,
    /// The labels that only they have supplied.
    pub(super) inherited: Labels,
}

impl Video {
    pub(in super::super) fn sources(&self) -> &[VideoId] {
        self.remix.as_ref().map_or(&[], |it| &it.sources)
    }

    pub(super) fn is_purged_remix(&self) -> bool {
        self.remix.as_ref().is_some_and(|it| it.is_purged)
    }

    /// Returns whether changes of its sources still affect it.
    fn follows_sources(&self) -> bool {
        self.access.state != VideoState::Deleted && !self.is_purged_remix()
    }
}

impl Oracle {
    /// Returns `None` for other operations.
    pub(super) fn act_on_remixes(
        &mut self,
        operation: &Operation,
        actor: &Result<UserId, Rejection>,
        now: u64,
    ) -> Option<Expected> {
        let done = match operation {
            Operation::RemoveSource(it) => actor
                .clone()
                .and_then(|me| self.request_removal(me, it.video, now)),
            Operation::ReviewRemixes(_) => Ok(()),
            _ => return None,
        };
        Some(done.map(|()| Reply::Done))
    }

    /// Returns whether `video` is another user's duet or stitch with somebody whom a block hides from `viewer`.
    pub(in super::super) fn shows_blocked(&self, viewer: Option<UserId>, video: &Video) -> bool {
        let Some(me) = viewer.filter(|it| *it != video.author) else {
            return false;
        };
        let blocks = &self.relations.blocks;
        let is_hidden = |user| {
            blocks.contains(&(me, user)) || blocks.contains(&(user, me)) && !self.moderates(viewer)
        };
        let mut sources = self
            .videos
            .iter()
            .filter(|it| video.sources().contains(&it.id));
        video.remix.as_ref().is_some_and(|it| it.has_pictures)
            && sources.any(|it| is_hidden(it.author))
    }

    pub(in super::super) fn admit_remix(
        &self,
        me: UserId,
        new: NewRemix,
    ) -> Result<Remix, Rejection> {
        let mut sources = vec![self.open(Some(me), new.source)?];
        for &id in sources[0].sources() {
            sources.push(self.open(Some(me), id)?);
        }
        let is_allowed = |it: &&Video| {
            let is_ready = it
                .media
                .as_ref()
                .is_some_and(|it| it.status == Status::Ready && !it.is_unavailable());
            is_ready
                && !it.has_file_with(Need::Exposed)
                && self.shows(None, it)
                && !self.is_separated(me, it.author)
                && (it.author == me || it.details.allows_remixes)
        };
        if !sources.iter().all(is_allowed) {
            return Err(Rejection::RemixNotAllowed);
        }
        if sources.len() > 4 {
            return Err(Rejection::TooManySources);
        }
        Ok(Remix {
            sources: sources.iter().map(|it| it.id).collect(),
            has_pictures: new.recipe.kind != Kind::Sound,
            is_stitch: new.recipe.end_ms.is_some(),
            is_purged: false,
            awaits_removal: false,
            labels: Labels::default(),
            inherited: Labels::default(),
        })
    }

    /// Updates all remixes after a command. One that returns with a barred file is held, which hides its own remixes.
    pub(super) fn follow_sources(&mut self) {
        let mut returned = Vec::new();
        for index in 0..self.videos.len() {
            let was_unavailable = self.videos[index].access.is_source_unavailable;
            self.update_remix(index);
            let Video {
                id, author, access, ..
            } = self.videos[index];
            let is_shared = access.audience != Audience::Private
                && matches!(access.state, VideoState::Live | VideoState::Held)
                && self.standing(author).state != UserState::Deleted;
            if was_unavailable && !access.is_source_unavailable && is_shared {
                returned.push(id);
            }
        }
        returned.into_iter().for_each(|id| self.hold_copy(id));
        (0..self.videos.len()).for_each(|index| self.update_remix(index));
    }

    /// Gives a remix the availability and the new labels of its sources, which are older.
    fn update_remix(&mut self, index: usize) {
        let video = &self.videos[index];
        if video.remix.is_none() || !video.follows_sources() {
            return;
        }
        let sources = Vec::from_iter(self.sources_of(video));
        let is_hidden =
            |it: &&Video| !self.shows(None, it) || self.is_separated(video.author, it.author);
        let has_hidden_source = sources.iter().any(is_hidden);
        let new = Labels {
            is_sensitive: sources.iter().any(|it| it.access.labels.is_sensitive),
            is_ai_generated: sources.iter().any(|it| it.access.labels.is_ai_generated),
        };
        self.videos[index].inherit(new, self.level);
        let Video { access, remix, .. } = &mut self.videos[index];
        let remix = remix.as_mut().expect("it is a remix");
        access.is_source_unavailable = has_hidden_source || remix.awaits_removal;
    }

    /// Returns whether the authors of all sources still offer them to everybody.
    pub(super) fn has_public_sources(&self, video: &Video) -> bool {
        self.sources_of(video).all(|it| {
            let author = self.standing(it.author);
            it.access.audience == Audience::Public
                && it.access.state != VideoState::Deleted
                && author.state != UserState::Deleted
                && !author.privacy.is_private
        })
    }

    pub(super) fn queue_remix_purges(&mut self, source: VideoId) {
        let remixes = self
            .videos
            .iter()
            .filter(|it| it.follows_sources() && it.sources().contains(&source));
        self.purges
            .extend(remixes.map(|it| PurgeId::of_remix(it.author, it.id)));
    }

    pub(super) fn purge_remix(&mut self, id: VideoId, now: u64) -> Result<(), Rejection> {
        match &mut self.video(id)?.remix {
            Some(remix) if !remix.awaits_removal => remix.is_purged = true,
            _ => return self.remove_source(id, now),
        }
        self.release_mix(id, Status::Failed(SOURCE_DELETED.to_owned()), now)
    }

    /// It waits for a report, and for the fingerprint of a barred video, which no history makes.
    fn request_removal(&mut self, me: UserId, id: VideoId, now: u64) -> Result<(), Rejection> {
        self.owns(me, id)?;
        let is_needed =
            self.is_reported(Subject::Video(id)) || self.is_held_back(PurgeId::of_remix(me, id));
        let has_transcoder = self.has_transcoder(self.request_time);
        let video = self.video(id)?;
        let waits = is_needed || (video.is_barred && has_transcoder);
        match &mut video.remix {
            Some(remix) if remix.sources.is_empty() => {}
            Some(remix) if waits && !remix.is_purged => {
                remix.awaits_removal = true;
                self.purges.insert(PurgeId::of_remix(me, id));
            }
            Some(_) => self.remove_source(id, now)?,
            None => {}
        }
        Ok(())
    }

    fn remove_source(&mut self, id: VideoId, now: u64) -> Result<(), Rejection> {
        let video = self.video(id)?;
        let me = video.author;
        video.inherit(Labels::default(), 0);
        let remix = video.remix.as_mut().expect("it has sources");
        remix.awaits_removal = false;
        remix.sources.clear();
        remix.is_purged = false;
        if remix.is_stitch {
            video
                .details
                .captions
                .retain(|_, (is_automatic, _)| *is_automatic);
        }
        self.purges.remove(&PurgeId::of_remix(me, id));
        self.release_mix(id, Status::Processing, now)?;
        self.processing
            .jobs
            .insert(Task::Transcode.of(me, id), Vec::new());
        self.review_text(me, id, true)
    }

    /// Leaves only the upload and the author's captions.
    fn release_mix(&mut self, id: VideoId, status: Status, now: u64) -> Result<(), Rejection> {
        let video = self.video(id)?;
        let mut files = Vec::from_iter(std::mem::take(&mut video.covers).pop());
        if let Some(media) = &mut video.media {
            files.extend(media.renditions.drain(..).map(|it| it.file.key));
            media.status = status;
            media.is_current = false;
        }
        video.details.remove_transcript();
        self.processing
            .replaced
            .extend(files.into_iter().map(|it| (it, now)));
        self.processing.jobs.retain(|job, _| job.video != id);
        self.processing.failed.retain(|job| job.video != id);
        Ok(())
    }

    fn sources_of<'a>(&'a self, video: &'a Video) -> impl Iterator<Item = &'a Video> {
        self.videos
            .iter()
            .filter(|it| video.sources().contains(&it.id))
    }

    fn is_separated(&self, one: UserId, other: UserId) -> bool {
        let blocks = &self.relations.blocks;
        blocks.contains(&(one, other)) || blocks.contains(&(other, one))
    }
}
