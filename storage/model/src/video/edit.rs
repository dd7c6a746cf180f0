//! The rule of [`EditVideo`].
use super::media::ChooseCover;
use super::{EditVideo, details, own, remix, schedule, set_access};
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::id::VideoId;
use crate::moderation;
use crate::privacy::Sharing;
use crate::privacy::visibility::Labels;

impl EditVideo {
    /// Returns an edit of only the title.
    #[must_use]
    pub fn title(video: VideoId, title: Option<String>) -> Self {
        Self {
            video,
            title,
            sharing: Sharing::default(),
            labels: Labels::default(),
            details: None,
            publish_at: None,
            cover_ms: None,
        }
    }

    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self {
            video,
            title,
            mut sharing,
            labels,
            details,
            publish_at,
            cover_ms,
        } = self;
        tx.active_actor()?;
        let mut record = own(tx, video)?;
        let was_scheduled = record.schedule.is_some();
        schedule::edit(tx, (video, &mut record), publish_at, &mut sharing)?;

        if let Some(title) = title {
            let is_changed = record.title != title;
            record.title = title;
            tx.db.put(&key::VideoById { video }, &record);
            tx.emit(Event::VideoEdited { video });
            if is_changed {
                moderation::review_again(tx, video, &mut record)?;
            }
        }
        let mut access = sharing.applied_to(record.access);
        let old_audience = record.access.audience;
        let chosen = record.chosen_labels().union(labels);
        access.labels = access.labels.union(labels);
        set_access(tx, video, &mut record, access)?;
        remix::labels::set_chosen(tx, video, &mut record, chosen);
        moderation::bar::check_audience(tx, video, &record, old_audience)?;
        if was_scheduled {
            crate::social::post_alert::announcement::shown(tx, video)?;
        }
        if let Some(time_ms) = cover_ms {
            ChooseCover { video, time_ms }.apply(tx)?;
        }
        details.map_or(Ok(Reply::Done), |changes| details::edit(tx, video, changes))
    }
}
