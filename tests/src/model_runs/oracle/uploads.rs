//! The oracle's rules for resumable uploads. Their pieces are small, so each one replaces the one before.
use model::engine::command::{Command, Operation, Reply};
use model::error::Rejection;
use model::id::UserId;
use model::video::Publish;
use model::video::upload::{AppendUpload, CreateUpload};

use super::{Expected, Oracle};

#[derive(Clone, Debug, Default)]
pub(in super::super) struct Upload {
    pub(super) expires: u64,
    pub(in super::super) length: Option<u64>,
    pub(in super::super) offset: u64,
    pub(super) published: Option<Reply>,
}

impl Oracle {
    /// Returns `None` for other operations.
    pub(super) fn act_on_uploads(
        &mut self,
        command: &Command,
        now: u64,
        time: u64,
    ) -> Option<Expected> {
        let actor = self.actor(command.actor, now);
        Some(match &command.operation {
            Operation::CreateUpload(it) => actor.and_then(|me| self.create_upload(me, it, now)),
            Operation::AppendUpload(it) => actor.and_then(|me| self.append(me, it)),
            Operation::EndUpload(it) => actor.and_then(|me| {
                self.unfinished(me, it.upload)?;
                self.uploads.remove(&(me, it.upload));
                Ok(Reply::Done)
            }),
            Operation::Publish(it) if it.is_current && it.upload.is_none() => {
                if let Some(reply) = actor.ok().and_then(|me| self.earlier_import(me, it)) {
                    return Some(Ok(reply));
                }
                let mut publish = command.clone();
                publish.operation = Publish {
                    is_current: false,
                    ..it.clone()
                }
                .into();
                let reply = self.act(&publish, now, time);
                if let (Ok(_), Some(media)) = (
                    &reply,
                    self.videos.last_mut().and_then(|it| it.media.as_mut()),
                ) {
                    media.is_current = media.original.need == model::video::media::Need::Nothing;
                }
                if let Ok(Reply::Published { video, .. }) = reply {
                    self.queue_transcript(video);
                }
                reply
            }
            Operation::Publish(
                it @ Publish {
                    upload: Some(id), ..
                },
            ) => actor.and_then(|me| {
                let id = *id;
                let known = self.uploads.get(&(me, id));
                let known = known.filter(|it| it.expires > now);
                if let Some(reply) = known.and_then(|it| it.published.clone()) {
                    return Ok(reply);
                }
                let mut upload @ Upload { offset, .. } = self.unfinished(me, id)?;
                if upload.length != Some(offset) {
                    return Err(Rejection::UploadOffset { offset });
                }
                self.uploads.remove(&(me, id));
                let mut share = command.clone();
                share.operation = Publish {
                    upload: None,
                    ..it.clone()
                }
                .into();
                let reply = self.act(&share, now, time);
                upload.published = reply.clone().ok();
                self.uploads.insert((me, id), upload);
                reply
            }),
            _ => return None,
        })
    }

    pub(super) fn reserved(&self, user: UserId) -> u64 {
        let own = self.uploads.keys().filter(|it| it.0 == user);
        let own = own.filter_map(|it| self.unfinished(user, it.1).ok());
        own.map(|it| it.length.unwrap_or(it.offset)).sum()
    }

    fn unfinished(&self, user: UserId, id: u64) -> Result<Upload, Rejection> {
        let found = self.uploads.get(&(user, id)).cloned();
        let found = found.filter(|it| it.expires > self.site.now && it.published.is_none());
        found.ok_or(Rejection::UploadNotFound)
    }

    fn create_upload(&mut self, me: UserId, it: &CreateUpload, now: u64) -> Expected {
        if self.uploads.contains_key(&(self.active(me)?, it.upload)) {
            return Err(Rejection::RequestExpired);
        }
        // The daily quota is checked now, and spent by the publication.
        let spent = self.site.actions.len();
        let before = self.uploads.clone();
        let bytes = it.length.unwrap_or(0);
        // There are two ids, so at most one other upload can make space.
        if self.check_storage(me, bytes).is_err() {
            self.uploads
                .retain(|key, it| key.0 != me || it.published.is_some());
        }
        self.spend_upload(me, bytes)
            .inspect_err(|_| self.uploads = before)?;
        self.site.actions.truncate(spent);
        let upload = Upload {
            expires: now + it.lifetime_ms,
            length: it.length,
            ..Upload::default()
        };
        self.uploads.insert((me, it.upload), upload);
        Ok(Reply::Recorded { id: it.upload })
    }

    fn append(&mut self, me: UserId, it: &AppendUpload) -> Expected {
        let mut upload @ Upload { offset, .. } = self.unfinished(self.active(me)?, it.upload)?;
        let end = it.piece.map_or(offset, |piece| piece.bytes);
        let length = upload.length.or(it.length);
        let is_miscounted = it.added.is_some_and(|added| offset + added != end);
        if it.offset != offset || is_miscounted || (it.piece.is_some() && end <= offset) {
            return Err(Rejection::UploadOffset { offset });
        } else if length.is_some_and(|length| end > length) || it.length.or(length) != length {
            return Err(Rejection::UploadLength);
        } else if let more @ 1.. = length.unwrap_or(end) - upload.length.unwrap_or(offset) {
            self.check_storage(me, more)?;
        }
        upload.length = length;
        upload.offset = end;
        self.uploads.insert((me, it.upload), upload);
        Ok(Reply::Done)
    }
}
