//! The oracle's rules for descriptions and captions. Languages in histories have no variants.
use std::collections::BTreeMap;

use model::engine::command::{Operation, Reply};
use model::error::Rejection;
use model::id::{UserId, VideoId};
use model::privacy::visibility::VideoState;
use model::video::Publish;
use model::video::details::{Captions, Changes, Cues, SetCaptions};
use model::video::job::Task;

use super::{Expected, MINUTE_MS, Oracle};

#[derive(Clone, Debug, Default, PartialEq)]
pub(in super::super) struct Details {
    pub(in super::super) description: String,
    /// By language: whether they are automatic, and their cues.
    pub(in super::super) captions: BTreeMap<String, (bool, Cues)>,
    /// The language, and whether the author has opted out.
    choices: (String, bool),
    is_transcribed: bool,
    pub(in super::super) allows_downloads: bool,
    pub(in super::super) allows_remixes: bool,
}

impl Details {
    /// Uploads in histories have no texts besides their titles.
    pub(super) fn of_upload(it: &Publish) -> Self {
        Self {
            allows_downloads: it.details.permissions.allows_downloads == Some(true),
            allows_remixes: it.details.permissions.allows_remixes == Some(true),
            ..Self::default()
        }
    }

    pub(super) fn add_transcript(&mut self, it: &Captions) {
        self.is_transcribed = true;
        if !it.cues.0.is_empty() {
            self.captions
                .entry(it.language.clone())
                .or_insert((true, it.cues.clone()));
        }
    }

    pub(super) fn remove_transcript(&mut self) {
        self.is_transcribed &= !self.captions.values().any(|it| it.0);
        self.captions.retain(|_, it| !it.0);
    }

    fn wants_transcript(&self) -> bool {
        let covers = |it: &String| ["", it].contains(&&*self.choices.0);
        !self.choices.1 && !self.is_transcribed && !self.captions.keys().any(covers)
    }
}

impl Oracle {
    /// `time` is request time. Returns `None` for other operations.
    pub(super) fn act_on_details(
        &mut self,
        operation: &Operation,
        actor: &Result<UserId, Rejection>,
        time: u64,
    ) -> Option<Expected> {
        let done = match operation {
            Operation::SetCaptions(it) => actor.clone().and_then(|me| self.set_captions(me, it)),
            Operation::AnnounceTranscriber(_) => {
                self.processing.transcribing = time + 3 * MINUTE_MS;
                Ok(())
            }
            _ => return None,
        };
        Some(done.map(|()| Reply::Done))
    }

    /// Returns whether the video needed the job. A transcriber counts by the time of the previous command.
    pub(super) fn queue_transcript(&mut self, id: VideoId) -> bool {
        let Ok(video) = self.video(id) else {
            return false;
        };
        let job = Task::Transcribe.of(video.author, id);
        let is_needed = video.access.state != VideoState::TakenDown
            && video.media.as_ref().is_some_and(|it| it.is_current)
            && video.details.wants_transcript()
            && self.processing.transcribing > self.request_time
            && !self.processing.jobs.contains_key(&job)
            && !self.processing.failed.contains(&job);
        self.processing
            .jobs
            .extend(is_needed.then_some((job, Vec::new())));
        is_needed
    }

    pub(super) fn edit_details(
        &mut self,
        me: UserId,
        id: VideoId,
        changes: Changes,
    ) -> Result<(), Rejection> {
        let details = &mut self.video(id)?.details;
        let old = details.clone();
        details.description = changes.description.unwrap_or(old.description.clone());
        details.choices.0 = changes.language.unwrap_or(old.choices.0.clone());
        details.choices.1 = changes.is_opted_out.unwrap_or(old.choices.1);
        let permissions = changes.permissions;
        details.allows_downloads = permissions.allows_downloads.unwrap_or(old.allows_downloads);
        details.allows_remixes = permissions.allows_remixes.unwrap_or(old.allows_remixes);
        let is_changed = *details != old;
        let (language, is_opted_out) = details.choices.clone();
        let has_new_text = ![&old.description, ""].contains(&&*details.description);
        if details.choices != old.choices {
            details.is_transcribed = false;
            let stays = |it: &String| !is_opted_out && (language.is_empty() || language == *it);
            details
                .captions
                .retain(|it, (is_automatic, _)| !*is_automatic || stays(it));
            self.cancel_transcript(me, id);
        }
        if is_changed {
            self.queue_transcript(id);
        }
        self.review_text(me, id, has_new_text)
    }

    fn set_captions(&mut self, me: UserId, it: &SetCaptions) -> Result<(), Rejection> {
        self.owns(me, it.video)?;
        let details = &mut self.video(it.video)?.details;
        let Captions { language, cues } = it.captions.clone();
        let new = (!cues.0.is_empty()).then_some((false, cues));
        let tag = |track: Option<&(bool, Cues)>| track.map(|it| it.1.tag());
        let current = tag(details.captions.get(&language));
        if it.replaces.is_some_and(|it| it.0 != current) && tag(new.as_ref()) != current {
            return Err(Rejection::CaptionsChanged);
        }
        let has_new_text = details.captions.remove(&language) != new && new.is_some();
        details.captions.extend(new.map(|it| (language, it)));
        if !details.wants_transcript() {
            self.cancel_transcript(me, it.video);
        }
        self.review_text(me, it.video, has_new_text)
    }

    fn cancel_transcript(&mut self, author: UserId, video: VideoId) {
        let job = Task::Transcribe.of(author, video);
        self.processing.jobs.remove(&job);
        self.processing.failed.retain(|it| *it != job);
    }

    pub(super) fn review_text(
        &mut self,
        author: UserId,
        id: VideoId,
        is_new: bool,
    ) -> Result<(), Rejection> {
        if is_new && self.is_reviewed(author) && self.video(id)?.access.state == VideoState::Live {
            self.video(id)?.access.state = VideoState::Held;
        }
        Ok(())
    }
}
