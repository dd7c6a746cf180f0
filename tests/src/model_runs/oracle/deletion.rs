//! The oracle's rules for deletions. One step does a whole purge here; [`super::super::purges`] checks that
//! smaller steps have the same result.
use model::engine::command::{Operation, Reply};
use model::error::Rejection;
use model::id::{UserId, VideoId};
use model::privacy::deletion::ForceDelete;
use model::privacy::purge::{Part, PurgeId};
use model::privacy::visibility::{Audience, Labels, Privacy, Role, UserState, VideoState};

use super::{Expected, Oracle};

impl Oracle {
    /// Returns `None` for other operations.
    pub(super) fn act_on_deletion(
        &mut self,
        operation: &Operation,
        actor: &Result<UserId, Rejection>,
        now: u64,
    ) -> Option<Expected> {
        Some(match operation {
            Operation::DeleteVideo(it) => actor.clone().and_then(|me| {
                if self.open(Some(me), it.video)?.author != me {
                    return Err(Rejection::NotTheAuthor);
                }
                self.delete_video(it.video)
            }),
            Operation::DeleteAccount(it) => actor.clone().and_then(|me| {
                self.verified(me, &it.verified_hash)?;
                self.delete_account(me)
            }),
            Operation::ForceDelete(ForceDelete::Video(video)) => self.delete_video(*video),
            Operation::ForceDelete(ForceDelete::Account(user)) => self.delete_account(*user),
            Operation::Purge(it) => self.purge(it.id, now),
            _ => return None,
        })
    }

    /// Removes the threads and replies of the purge's owner among the first `count` comments ever made.
    pub(super) fn remove_comments(&mut self, purge: PurgeId, count: usize) {
        let owner = purge.owner;
        let own = self
            .comments
            .iter()
            .filter(|it| it.author == owner && self.ever[..count].contains(&(it.video, it.id)));
        self.purge_comments(purge, own.map(|it| it.id).collect());
    }

    pub(super) fn delete_video(&mut self, id: VideoId) -> Expected {
        let video = self.video(id)?;
        video.access.state = VideoState::Deleted;
        let author = video.author;
        self.processing.jobs.retain(|job, _| job.video != id);
        self.purges.remove(&PurgeId::of_remix(author, id));
        self.purges.insert(PurgeId::of_video(author, id));
        Ok(Reply::Done)
    }

    fn delete_account(&mut self, user: UserId) -> Expected {
        self.keep_admin(user)?;
        self.user(user)?.standing.state = UserState::Deleted;
        self.leave(user, None);
        let parts = [Part::Account, Part::Comments];
        self.purges
            .extend(parts.map(|part| PurgeId::of_user(part, user)));
        Ok(self.end(user, |_| true))
    }

    fn purge(&mut self, id: PurgeId, now: u64) -> Expected {
        let PurgeId { part, owner, video } = id;
        let is_again = self.take_purge(id)?;
        let mut files = Vec::new();
        match part {
            Part::Video => {
                self.queue_remix_purges(video);
                self.likes.retain(|like| like.1 != video);
                self.comment_likes.retain(|it| it.1 != video);
                let comments = self.comments.iter().rev().filter(|it| it.video == video);
                self.purge_comments(id, comments.map(|it| it.id).collect());
                for it in self
                    .videos
                    .iter_mut()
                    .filter(|it| it.id == video && !is_again)
                {
                    it.access.audience = Audience::Public;
                    it.access.labels = Labels::default();
                    it.remix = None;
                    let renditions = it.media.iter().flat_map(|media| &media.renditions);
                    files.extend(renditions.map(|it| it.file.key.clone()));
                    files.extend(it.covers.last().into_iter().chain(it.original()).cloned());
                }
            }
            Part::Account => {
                let own = self.videos.iter().filter(|it| it.author == owner);
                let own = own.filter(|it| it.access.state != VideoState::Deleted);
                for video in own.map(|it| it.id).collect::<Vec<_>>() {
                    self.delete_video(video)?;
                }
                for user in self.users.iter_mut().filter(|it| it.id == owner) {
                    user.standing.role = Role::default();
                    user.standing.privacy = Privacy::default();
                    files.extend(user.account.avatars.drain(..).map(|it| it.1));
                }
                self.forget_appeals(owner);
                self.likes.retain(|like| like.0 != owner);
                self.comment_likes.retain(|it| it.0 != owner);
                let relations = &mut self.relations;
                for edges in [
                    &mut self.follows,
                    &mut relations.requests,
                    &mut relations.blocks,
                    &mut relations.mutes,
                ] {
                    edges.retain(|edge| edge.0 != owner && edge.1 != owner);
                }
                self.purges
                    .insert(PurgeId::of_user(Part::References, owner));
            }
            Part::Comments => self.remove_comments(id, self.ever.len()),
            Part::Spam | Part::CommentIndex => self.purge_spam(owner),
            Part::Group => self.purge_group(id),
            Part::Kept => self.purge_kept(owner, now),
            Part::Remix => self.purge_remix(video, now)?,
            Part::References => self.purges.retain(|it| {
                it.part != part || it.owner < owner || self.legal.users.contains(&it.owner)
            }),
        }
        self.processing
            .replaced
            .extend(files.into_iter().map(|file| (file, now)));
        Ok(Reply::Done)
    }
}
