//! The rule of [`Publish`].
use std::mem::take;

use super::dates::{self, Origin};
use super::job::{self, Task};
use super::media::{Media, Need, Status};
use super::schedule::{self, PublishAt};
use super::{Publish, details, import, ladder, record, remix, upload};
use crate::account::quota::{self, Daily};
use crate::cluster::bucket;
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::record::Video;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::engine::{key, slot};
use crate::error::Error;
use crate::id::{UserId, VideoId};
use crate::moderation;
use crate::privacy::visibility::{self, Access, Audience};
use crate::social::notification;
use crate::social::post_alert::announcement;
use crate::time::Timestamp;

impl Publish {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        match self.upload {
            Some(id) => upload::publish(tx, id, |tx| self.publish(tx)),
            None => self.publish(tx),
        }
    }

    fn publish(mut self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let author = tx.actor()?;
        if let Some(source) = &self.import
            && let Some(reply) = import::earlier(&tx.db, author, &source.key)?
        {
            return Ok(reply);
        }
        if self.remix.is_some() {
            self.properties.need = Need::Withheld;
        }
        let (status, task) = match self.properties.need {
            Need::Nothing => (Status::Ready, None),
            Need::Playable if job::has_transcoder(&tx.db, tx.request_time)? => {
                (Status::Processing, Some(Task::Transcode))
            }
            Need::Withheld | Need::Undecided | Need::Released { .. } => {
                (Status::Processing, Some(Task::Transcode))
            }
            Need::Playable | Need::Smaller | Need::Exposed | Need::Agreed => {
                (Status::Ready, Some(Task::Backfill))
            }
        };
        let media = Media::new(self.properties, status);
        let tasks = [task, self.needs_cover.then_some(Task::Cover)];
        let is_current = self.is_current;
        let trim = self.trim;
        let changes = take(&mut self.details);
        let captions = take(&mut self.captions);
        let (video, published) = self.insert(tx, Some(media))?;
        for task in tasks.into_iter().flatten() {
            job::enqueue(tx, task.of(author, video), None);
        }
        if is_current
            && let Some(mut record) = record(&tx.db, video)?
            && let Some(media) = &mut record.media
        {
            media.trim = trim;
            media.is_current = media.original.need == Need::Nothing;
            tx.db.put(&key::VideoById { video }, &record);
            details::insert(tx, (video, &record), changes, captions)?;
            ladder::queue_missing(tx, video, &record)?;
        }
        Ok(Reply::Published { video, published })
    }

    /// Stores the video; an imported one has no `media` yet. Returns its id and publish time.
    pub(crate) fn insert(
        mut self,
        tx: &mut Transaction<'_, impl View>,
        media: Option<Media>,
    ) -> Result<(VideoId, Timestamp), Error> {
        let author = tx.active_actor()?;
        for blob in [&self.video, &self.cover] {
            bucket::check_unreferenced(&tx.db, &blob.key)?;
        }
        let mut remix = None;
        if let Some(new) = self.remix {
            let mut admitted = remix::admit(&tx.db, author, new)?;
            if tx.has_v0_14() {
                admitted.inherited_labels = admitted.source_labels.without(self.labels);
            }
            self.labels = self.labels.union(admitted.source_labels);
            remix = Some(admitted);
        }
        self.spend_quotas(tx, author)?;
        let mut chosen = self.sharing;
        if self.publish_at.is_some() {
            self.sharing.audience = Some(Audience::Private);
        }
        let standing = visibility::standing(&tx.db, author)?;
        let access = self.sharing.applied_to(Access {
            audience: standing.privacy.default_audience,
            state: moderation::admit(tx, author, &self.video)?,
            labels: self.labels,
            ..Access::default()
        });

        let published = dates::next(tx);
        let video = VideoId(tx.next_id(|totals| &mut totals.videos, slot::of_id(author.0))?);
        for blob in [&self.video, &self.cover] {
            let key = blob.key.clone();
            tx.db.put(&key::UsedBlob { key }, &video);
        }
        let mut record = Video {
            author,
            title: self.title,
            video: self.video,
            cover: self.cover,
            published,
            media,
            access,
            origin: Origin::Upload,
            schedule: None,
            remix,
        };
        tx.db.put(&key::VideoById { video }, &record);
        dates::list(tx, video, &record)?;
        remix::link(tx, video, &record);
        if let Some(source) = self.import {
            source.apply_to(tx, video, &mut record)?;
        }
        schedule::edit(
            tx,
            (video, &mut record),
            self.publish_at.map(PublishAt::Time),
            &mut chosen,
        )?;
        tx.emit(Event::VideoPublished { video, author });
        if access.is_published() {
            dates::set_in_feed(tx, video, &mut record, true)?;
        } else {
            moderation::track(tx, video, &record)?;
        }
        notification::shown(tx, video, &record)?;
        announcement::uploaded(tx, video, &record)?;
        Ok((video, record.published))
    }

    fn spend_quotas(
        &self,
        tx: &mut Transaction<'_, impl View>,
        author: UserId,
    ) -> Result<(), Error> {
        let daily = import::quota(self.import.as_ref(), tx.now);
        quota::spend_upload(tx, author, self.video.bytes, daily)?;
        if daily == Daily::Uploads {
            // The mentions in an import notify nobody.
            let text = if self.import.is_some() {
                ""
            } else {
                &self.title
            };
            quota::spend_as_new(tx, author, text)?;
        }
        Ok(())
    }
}
