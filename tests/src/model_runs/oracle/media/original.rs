//! The oracle's rule for the release of an original.
use model::error::Rejection;
use model::id::VideoId;
use model::moderation::Subject;
use model::privacy::visibility::{UserState, VideoState};
use model::video::job::Task;
use model::video::media::Need;

use super::super::{DAY_MS, Oracle, User};

impl Oracle {
    pub(super) fn confirm_renditions(
        &mut self,
        id: VideoId,
        now: u64,
        time: u64,
    ) -> Result<(), Rejection> {
        let retention_ms = match self.site_setting("media.release_originals_after") {
            Some("0d") => 0,
            Some("1d") => DAY_MS,
            _ => return Err(Rejection::JobTaken),
        };
        let video = self.video(id).map_err(|_| Rejection::JobTaken)?;
        let author = video.author;
        let file = video.file.clone();
        let is_redundant = video.access.state == VideoState::Live && video.has_redundant_original();
        let is_active = |it: &User| it.id == author && it.standing.state == UserState::Active;
        let downscale = Task::Downscale.of(author, id);
        if !is_redundant
            || !self.users.iter().any(is_active)
            || self.processing.jobs.contains_key(&downscale)
            || self.is_reported(Subject::Video(id))
            || self.is_reported(Subject::User(author))
            || self.legal.users.contains(&author)
        {
            return Err(Rejection::JobTaken);
        }
        let verified = *self.processing.verified.entry(id).or_insert(time);
        if time - verified >= retention_ms {
            let upload = &mut self.media(id)?.original;
            let was_withheld = upload.need == Need::Withheld;
            upload.need = Need::Released { was_withheld };
            self.processing.replaced.insert(file, now);
            self.processing.changed.push(id);
        }
        Ok(())
    }
}
