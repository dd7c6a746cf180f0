//! One step of a purge: what each of its [stages](super::stages) does.
mod chat;
mod kept;
mod remix;

use super::stages::{
    AccountStage, CommentIndexStage, CommentsStage, GroupStage, KeptStage, ReferencesStage,
    RemixStage, SpamStage, Stage, VideoStage,
};
use super::{Part, Pending, Position, PurgeId, first_held, hold, list};
use crate::account::profile;
use crate::engine::key::{self, Key, KeyPart};
use crate::engine::read::Read;
use crate::engine::record::{self, UserCounts};
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{CommentId, SLOT_BITS, UserId, VideoId};
use crate::legacy;
use crate::moderation::report::CaseStatus;
use crate::moderation::{case, spam};
use crate::privacy::block::{self, Barrier};
use crate::privacy::deletion;
use crate::privacy::visibility;
use crate::privacy::visibility::{Access, UserState, VideoState};
use crate::social::comment::change;
use crate::social::message;
use crate::social::notification::{self, Notification};
use crate::social::post_alert::announcement;
use crate::social::saved::{self, Collection};
use crate::social::{comment, favorite, relation};
use crate::video::dates::Origin;
use crate::video::job::{self, Task};
use crate::video::replaced;
use crate::{moderation, video};

/// The maximum number of accounts that share one scan for references.
const SHARED_MAX: usize = 100;

/// Whether a stage has reached its end.
type Ended = Result<bool, Fault>;

/// One running step.
struct Step<'t, 'a, V> {
    tx: &'t mut Transaction<'a, V>,
    id: PurgeId,
    pending: Pending,
    /// The number of keys that this step may still visit.
    budget: usize,
    /// The purges of [`Part::References`] that this step advances, including its own.
    shared: Vec<(PurgeId, Pending)>,
}

/// Visits up to `budget` keys, and then stores the position or removes the purge from the queue.
pub(super) fn run<V: View>(
    tx: &mut Transaction<'_, V>,
    id: PurgeId,
    mut pending: Pending,
    budget: usize,
) -> Result<(), Fault> {
    if pending.position == Position::default() {
        pending.skipped = None;
    }
    let mut shared = Vec::new();
    if id.part == Part::References {
        for entry in list(&tx.db, id.part, id.owner).take(SHARED_MAX) {
            let (id, other) = entry?;
            if other.position == pending.position && hold(&tx.db, id, &other)?.is_none() {
                shared.push((id, other));
            }
        }
    }
    let mut step = Step {
        tx,
        id,
        pending,
        budget,
        shared,
    };
    while let Some(has_ended) = step.stage()? {
        if !has_ended {
            step.store();
            return Ok(());
        }
        step.pending.position = Position {
            stage: step.pending.position.stage + 1,
            ..Position::default()
        };
    }
    step.finish()
}

impl<V: View> Step<'_, '_, V> {
    /// Works on the current stage. Returns whether it has ended, or `None` after the last stage.
    fn stage(&mut self) -> Result<Option<bool>, Fault> {
        let PurgeId { part, owner, video } = self.id;
        let stage = Stage::of(part, self.pending.position.stage);
        let Some(stage) = stage.filter(|it| it.level() <= self.tx.totals.level) else {
            return Ok(None);
        };
        let has_ended = match stage {
            Stage::Video(stage) => self.video_stage(owner, video, stage),
            Stage::Account(stage) => self.account_stage(owner, stage),
            Stage::Comments(CommentsStage::Comments) => self.comments(owner),
            Stage::CommentIndex(_) if self.tx.has_v0_10() => return Ok(None),
            Stage::CommentIndex(CommentIndexStage::Comments) => {
                self.each((), |step, key, record| {
                    legacy::indexes::add_comment(step.tx, &key, &record);
                    Ok(())
                })
            }
            Stage::References(stage) => self.references_stage(stage),
            Stage::Spam(_)
                if visibility::standing(&self.tx.db, owner)?.state == UserState::Active =>
            {
                return Ok(None);
            }
            Stage::Spam(stage) => self.spam_stage(owner, stage),
            Stage::Group(GroupStage::Messages) => self.group_messages(owner),
            Stage::Group(GroupStage::Name) => self.group_name(owner),
            Stage::Remix(RemixStage::Files) => self.remix_files(video),
            Stage::Kept(KeptStage::Files) => self.kept_files(owner),
            Stage::Kept(KeptStage::Copies) => self.kept_copies(owner),
        };
        has_ended.map(Some)
    }

    fn video_stage(&mut self, owner: UserId, video: VideoId, stage: VideoStage) -> Ended {
        match stage {
            VideoStage::Record => {
                job::cancel(self.tx, Task::Fingerprint.of(owner, video))?;
                self.video_record()
            }
            VideoStage::FormerFiles => self.delete_all::<key::FormerFile>(video),
            VideoStage::Likes => self.each(video, |step, key: key::Favorite, _| {
                favorite::remove(step.tx, key.user, video).map(drop)
            }),
            VideoStage::EndedLikes => self.delete_all::<key::FavoriteEnded>(video),
            VideoStage::Comments => self.each(video, |step, key: key::CommentOn, _| {
                step.comment(video, key.comment.0)
            }),
            VideoStage::Details => self.details(video),
            VideoStage::Statistics => {
                video::recall::forget_video(self.tx, video)?;
                self.delete_all::<key::StatisticsOf>(video)
            }
            VideoStage::CommentLikes => self.each(video, |step, key, ()| {
                change::unlike(step.tx, &key).map(drop)
            }),
            VideoStage::Remixes => self.remixes(video),
        }
    }

    fn spam_stage(&mut self, owner: UserId, stage: SpamStage) -> Ended {
        match stage {
            SpamStage::Videos => self.each(owner, |step, key: key::PublishedBy, ()| {
                spam::take_down(step.tx, key.video.0)
            }),
            SpamStage::Cases => {
                self.each(owner, |step, key: key::OpenCaseOf, summary| {
                    let case = key.case;
                    let subject = step.referenced(&key::CaseById { case })?.target.subject;
                    // The group keeps its name, so a moderator must still decide about it.
                    let group = moderation::group::of(&step.tx.db, subject)?;
                    if summary.is_urgent() || group.is_some_and(|it| it.is_name) {
                        return Ok(());
                    }
                    case::close(step.tx, case, CaseStatus::Actioned)
                })
            }
            SpamStage::Likes => self.account_stage(owner, AccountStage::Likes),
            SpamStage::Following => self.account_stage(owner, AccountStage::Following),
            SpamStage::SentRequests => self.account_stage(owner, AccountStage::SentRequests),
            SpamStage::CommentLikes => self.account_stage(owner, AccountStage::CommentLikes),
            SpamStage::Reposts => self.account_stage(owner, AccountStage::Reposts),
            SpamStage::Comments => self.comments(owner),
        }
    }

    fn references_stage(&mut self, stage: ReferencesStage) -> Ended {
        match stage {
            ReferencesStage::EndedLikes => self.delete_shared(|key: &key::FavoriteEnded| key.user),
            ReferencesStage::EndedFollows => {
                self.delete_shared(|key: &key::FollowEnded| key.followee)
            }
            ReferencesStage::UnreadNotifications => self.remove_actors::<key::UnreadNotification>(),
            ReferencesStage::ReadNotifications => self.remove_actors::<key::ReadNotification>(),
        }
    }

    fn account_stage(&mut self, user: UserId, stage: AccountStage) -> Ended {
        use AccountStage as S;
        match stage {
            S::Profile => self.profile(user),
            S::Avatars => self.each(user, |step, key: key::AvatarOf, image| {
                profile::release_avatar(step.tx, &key, image);
                Ok(())
            }),
            S::Videos => self.each(user, |step, key: key::PublishedBy, ()| {
                deletion::delete_video(step.tx, key.video.0).map(drop)
            }),
            S::IdempotencyKeys => self.delete_all::<key::UsedKey>(user),
            S::Messages => self.messages(user),
            S::Likes => self.each(user, |step, _: key::FavoriteBy, video| {
                favorite::remove(step.tx, user, video).map(drop)
            }),
            S::Following => self.each(user, |step, _: key::Following, it| step.follow(user, it)),
            S::Followers => self.each(user, |step, _: key::Follower, it| step.follow(it, user)),
            S::EndedFollows => self.delete_all::<key::FollowEnded>(user),
            S::SentRequests => self.each(user, |step, key: key::Requested, _| {
                relation::end_request(step.tx, user, key.followee).map(drop)
            }),
            S::ReceivedRequests => self.each(user, |step, key: key::FollowRequest, _| {
                relation::end_request(step.tx, key.follower, user).map(drop)
            }),
            S::Barriers => self.each(user, |step, key: key::BarrierOf, _| {
                block::store(step.tx, user, key.other, Barrier::default());
                Ok(())
            }),
            S::CopiedTexts => self.delete_all::<key::CopiedText>(user),
            S::Reports => self.each(user, |step, key, report| {
                moderation::forget_report(step.tx, &key, report)
            }),
            S::Notices => self.each(user, |step, key, ()| {
                moderation::forget_notice(step.tx, &key)
            }),
            S::Evidence => self.each(user, |step, key: key::EvidenceOf, evidence| {
                case::remove(step.tx, &key, evidence.since);
                Ok(())
            }),
            S::Invitation => self.delete_all::<key::InvitedWith>(user),
            S::Mail => self.delete_all::<key::QueuedMail>(user),
            S::CommentLikes => self.comment_likes(user),
            S::Reposts => self.each(user, |step, _: key::RepostBy, it| {
                saved::remove(step.tx, user, Collection::Reposts, it.id).map(drop)
            }),
            S::Bookmarks => self.each(user, |step, _: key::BookmarkBy, it| {
                saved::remove(step.tx, user, Collection::Bookmarks, it.id).map(drop)
            }),
            S::MutedWords => self.delete_all::<key::MutedWordsOf>(user),
            S::DeletedMessages => self.each(user, |step, _: key::DeletedMessage, copy| {
                message::deletion::discard(step.tx, &copy);
                Ok(())
            }),
            S::EdgeIds => self.delete_all::<key::EdgeById>(user),
            S::Receipts => self.delete_all::<key::ReceiptOf>(user),
            S::Flags => self.delete_all::<key::FlagBy>(user),
            S::Actor => self.delete_all::<key::RemoteOf>(user),
            S::EndedIds => self.delete_all::<key::EndedBy>(user),
            S::Recheck => self.delete_all::<key::RecheckOf>(user),
            S::Participations => self.participations(user),
            S::EarlierMemberships => self.delete_all::<key::EarlierMembership>(user),
            S::KnownLinks => self.delete_all::<key::KnownLink>(user),
        }
    }

    fn comment_likes(&mut self, user: UserId) -> Ended {
        self.each(user, |step, key::CommentLikeBy { comment, .. }, video| {
            let like = key::CommentLike {
                video,
                comment,
                user,
            };
            change::unlike(step.tx, &like).map(drop)
        })
    }

    /// Deletes the comments that `author` wrote before the purge was queued.
    fn comments(&mut self, author: UserId) -> Ended {
        let last = self.pending.comments;
        let is_due = |key: &key::CommentBy| key.comment.0 >> SLOT_BITS <= last;
        self.each_while(author, is_due, |step, key, video| {
            step.comment(video, key.comment)
        })
    }

    /// Visits the keys under `prefix` from the stored position on, as far as the budget allows.
    fn each<K: Key>(
        &mut self,
        prefix: impl KeyPart,
        visit: impl FnMut(&mut Self, K, K::Value) -> Result<(), Fault>,
    ) -> Ended {
        self.each_while(prefix, |_| true, visit)
    }

    /// Like [`Step::each`], but the stage ends at the first key that is not due.
    fn each_while<K: Key>(
        &mut self,
        prefix: impl KeyPart,
        is_due: impl Fn(&K) -> bool,
        mut visit: impl FnMut(&mut Self, K, K::Value) -> Result<(), Fault>,
    ) -> Ended {
        let from = self.pending.position.from.clone();
        let listed = self.tx.db.list_from::<K>(prefix, from).take(self.budget);
        let due = listed.take_while(|entry| entry.as_ref().map_or(true, |(key, _)| is_due(key)));
        let entries = due.collect::<Result<Vec<_>, _>>()?;
        let is_last = entries.len() < self.budget;
        for (key, value) in entries {
            // A comment with replies costs more than one key.
            if self.budget == 0 {
                return Ok(false);
            }
            self.budget -= 1;
            self.continue_after(&key);
            visit(self, key, value)?;
        }
        Ok(is_last)
    }

    fn continue_after(&mut self, key: &impl Key) {
        let position = &mut self.pending.position;
        position.from = key.encode();
        position.messages = 0;
        position.from.push(0);
    }

    fn delete_all<K: Key>(&mut self, prefix: impl KeyPart) -> Ended {
        self.each(prefix, |step, key: K, _| {
            step.tx.db.delete(&key);
            Ok(())
        })
    }

    /// Scans all keys of a kind, and deletes those whose `user` shares this step.
    fn delete_shared<K: Key>(&mut self, user: fn(&K) -> UserId) -> Ended {
        self.each((), |step, key: K, _| {
            if step.shared.iter().any(|(id, _)| id.owner == user(&key)) {
                step.tx.db.delete(&key);
            }
            Ok(())
        })
    }

    /// Scans all notifications of a kind, and removes the actors that share this step.
    fn remove_actors<K: Key<Value = Notification>>(&mut self) -> Ended {
        self.each((), |step, key: K, mut group| {
            let before = group.actors.len();
            let is_purged = |user| step.shared.iter().any(|(id, _)| id.owner == user);
            group.actors.retain(|it| !is_purged(it.user));
            group.earlier.retain(|it| !is_purged(it.user));
            if group.actors.len() < before {
                step.tx.db.put(&key, &group);
            }
            Ok(())
        })
    }

    fn referenced<K: Key>(&self, key: &K) -> Result<K::Value, Fault> {
        let name = || key::describe(&key.encode());
        let missing = || Fault(format!("{} is referenced but not stored", name()));
        self.tx.db.read(key)?.ok_or_else(missing)
    }

    fn video_record(&mut self) -> Ended {
        let video = self.id.video;
        let record = self.referenced(&key::VideoById { video })?;
        for file in record.blobs().cloned() {
            replaced::add_of_video(self.tx, record.author, video, file)?;
        }
        self.tx.db.put(&key::VideoById { video }, &record.stub());
        Ok(true)
    }

    fn details(&mut self, video: VideoId) -> Ended {
        if let Some(details) = self.tx.db.read(&key::DetailsOf { video })? {
            for language in details.tracks.into_iter().map(|it| it.language) {
                self.tx.db.delete(&key::CaptionsOf { video, language });
            }
            self.tx.db.delete(&key::DetailsOf { video });
        }
        Ok(true)
    }

    fn profile(&mut self, user: UserId) -> Ended {
        let record = self.referenced(&key::UserById { user })?;
        self.tx.db.put(&key::UserById { user }, &record.stub());
        if self.tx.db.has(&key::FeedOf { user })? {
            self.tx.db.delete(&key::FeedOf { user });
        }
        if self.tx.db.has(&key::LimitedReach { user })? {
            self.tx.db.delete(&key::LimitedReach { user });
        }
        if self.tx.db.has(&key::LanguageOf { user })? {
            self.tx.db.delete(&key::LanguageOf { user });
        }
        if self.tx.db.has(&key::PinsOf { user })? {
            self.tx.db.delete(&key::PinsOf { user });
        }
        video::recall::forget(self.tx, user)?;
        video::upload::forget(&mut self.tx.db, user)?;
        self.tx.db.delete(&key::RecoveryOf { user });
        notification::forget_user(self.tx, user)?;
        announcement::forget_user(self.tx, user)?;
        crate::account::quota::forget_user(self.tx, user)?;
        Ok(true)
    }

    fn follow(&mut self, follower: UserId, followee: UserId) -> Result<(), Fault> {
        relation::end_follow(self.tx, follower, followee)?;
        self.tx.db.delete(&key::FollowEnded { follower, followee });
        Ok(())
    }

    /// Deletes a comment and its replies, unless one of their authors is under legal hold.
    fn comment(&mut self, video: VideoId, id: CommentId) -> Result<(), Fault> {
        let authors = comment::authors(&self.tx.db, video, id)?;
        self.budget = self.budget.saturating_sub(authors.len().saturating_sub(1));
        match first_held(&self.tx.db, authors)? {
            Some(user) => self.pending.skipped = Some(user),
            None => drop(comment::delete(self.tx, video, id)?),
        }
        Ok(())
    }

    fn store(self) {
        self.tx.db.put(&self.id.key(), &self.pending);
        for (id, mut pending) in self.shared {
            pending.position = self.pending.position.clone();
            self.tx.db.put(&id.key(), &pending);
        }
    }

    fn finish(mut self) -> Result<(), Fault> {
        let PurgeId { part, owner, video } = self.id;
        self.pending.position = Position::default();
        if self.pending.skipped.is_some() {
            self.store();
            return Ok(());
        }
        let db = &mut self.tx.db;
        db.delete(&self.id.key());
        for (id, _) in &self.shared {
            db.delete(&id.key());
        }
        match part {
            Part::Video => db.delete(&key::VideoCount { video }),
            Part::Account => db.put(
                &PurgeId::of_user(Part::References, owner).key(),
                &self.pending,
            ),
            Part::Comments
            | Part::References
            | Part::CommentIndex
            | Part::Spam
            | Part::Group
            | Part::Remix
            | Part::Kept => {
                return Ok(());
            }
        }
        // The owner's counters reach zero with the last of these purges.
        let counts = key::UserCount { user: owner };
        if db.read(&counts)? == Some(UserCounts::default()) {
            db.delete(&counts);
        }
        Ok(())
    }
}

impl record::Video {
    /// Returns what remains of the record after a purge.
    #[must_use]
    pub fn stub(&self) -> Self {
        Self {
            author: self.author,
            title: String::new(),
            video: video::BlobRef::default(),
            cover: video::BlobRef::default(),
            published: self.published,
            media: None,
            origin: self
                .origin
                .imported()
                .map_or(Origin::Upload, |arrived| Origin::Import {
                    key: String::new(),
                    arrived,
                }),
            schedule: None,
            remix: None,
            access: Access {
                state: VideoState::Deleted,
                ..Access::default()
            },
        }
    }
}

impl record::User {
    /// Returns what remains of the record after a purge.
    #[must_use]
    pub fn stub(&self) -> Self {
        let mut stub = Self::new(String::new(), self.registered);
        stub.standing.state = UserState::Deleted;
        stub
    }
}
