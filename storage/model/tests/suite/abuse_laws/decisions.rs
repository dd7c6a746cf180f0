//! Laws 7 and 8. What must be possible is tried on a copy of the state.
use model::engine::command::{Operation, Reply};
use model::engine::key;
use model::engine::memory::Memory;
use model::engine::read::Read;
use model::error::Rejection;
use model::moderation::action::{self, AppealStatus, Measure as M};
use model::moderation::queue::Queue;
use model::moderation::report::{self, CaseStatus};
use model::moderation::{Decide, Subject, Target, case};
use model::privacy::visibility::{Audience, Role, VideoState};

use super::{History, NAMES, Snapshot};
use crate::abuse::decision;
use crate::bars::barred;

impl History {
    /// Returns the state after a decision of another admin, or of the operator if there is none.
    fn attempt(&mut self, now: &Snapshot, target: Target, mut decide: Decide) -> Option<Memory> {
        let may_decide = |it| it != target.user && now.role(it) == Some(Role::Admin);
        let admin = self.users.into_iter().position(may_decide);
        decide.is_operator = admin.is_none();
        let before = self.world.memory.clone();
        let reply = self.world.run(NAMES[admin.unwrap_or(0)], decide.into());
        let after = std::mem::replace(&mut self.world.memory, before);
        matches!(reply, Reply::Recorded { .. }).then_some(after)
    }

    #[rustfmt::skip]
    pub(super) fn check_decidable(&mut self, now: &Snapshot) {
        for item in self.queue(Queue::Reports, None) {
            let target = item.target;
            let subject = item.target.subject;
            let mut closes = |measure, status| {
                let after = self.attempt(now, target, decision(subject, measure));
                after.is_some_and(|it| report::get(&it, item.id).unwrap().unwrap().status == status)
            };
            let adverse = if subject.ids().0.is_some() { &[M::TakeDown][..] } else { &[M::Suspend(None), M::Warn] };
            let holds = closes(M::Dismiss, CaseStatus::Dismissed) && adverse.iter().any(|it| closes(*it, CaseStatus::Actioned));
            self.require("a case can be decided", holds);
        }
        for item in self.queue(Queue::Appeals, None) {
            for (measure, status) in [(M::Dismiss, AppealStatus::Upheld), (M::Restore, AppealStatus::Overturned)] {
                let decide = Decide { appeal: Some(item.id), ..decision(item.target.subject, measure) };
                let appeal = self.attempt(now, item.target, decide).and_then(|it| action::get(&it, item.id).unwrap().appeal);
                self.require("an appeal can be decided", appeal.is_some_and(|it| it.status == status));
            }
        }
        for item in self.queue(Queue::Review, None) {
            for measure in [M::Approve, M::TakeDown] {
                let after = self.attempt(now, item.target, decision(item.target.subject, measure));
                let has_left = after.is_some_and(|it| Queue::Review.ids(&it, None).all(|id| id.unwrap() != item.id));
                self.require("a review can be decided", has_left);
            }
        }
        for &video in &now.barred {
            let target = Target { user: now.videos[&video].0, subject: Subject::Video(video) };
            let after = [M::LiftBar, M::Restore].into_iter().find_map(|it| self.attempt(now, target, decision(target.subject, it)));
            self.require("a bar can be lifted", after.is_some_and(|it| !barred(&it).contains(&video)));
        }
    }

    /// Checks that a command affects only what it is about, or else gives a notice.
    #[rustfmt::skip]
    pub(super) fn check_effects(&mut self, operation: &Operation, reply: &Reply, before: &Snapshot, after: &Snapshot) {
        for (&video, &(author, new, _)) in &after.videos {
            let old = before.videos[&video].1;
            let subject = Subject::Video(video);
            let is_decided = matches!(operation, Operation::Decide(it) if (it.subject, it.measure) == (Some(subject), M::TakeDown));
            self.require("a bar needs a decision", is_decided || before.barred.contains(&video) || !after.barred.contains(&video));
            self.require("a deletion is final", old.state != VideoState::Deleted || new.state == old.state);
            if (old.state, new.state) == (VideoState::Live, VideoState::Held) {
                let has_notice = action::notices(&self.world.memory, author, None).map(Result::unwrap)
                    .any(|it| it.can_appeal && (it.action.target.subject, it.action.measure) == (subject, M::Hold));
                self.require("a hold has a notice", has_notice);
            }
            let is_narrowed = |new| match old.audience {
                Audience::Private => false,
                Audience::Friends => new == Some(Audience::Private),
                _ => matches!(new, Some(Audience::Followers | Audience::Friends)),
            };
            if let Operation::EditVideo(it) = operation && it.video == video
                && (before.is_public(video) || is_narrowed(it.sharing.audience))
            {
                self.require("narrowing works", *reply != Reply::Rejected(Rejection::FileBarred) && old.state == new.state);
            }
        }
        let decided = match (operation, reply) {
            (Operation::Decide(_), &Reply::Recorded { id }) => Some(action::get(&self.world.memory, id).unwrap().action.target.user),
            _ => None,
        };
        for ((target, old, seen), (_, new, version)) in before.texts.iter().zip(&after.texts) {
            let is_bystander = decided.is_some_and(|it| it != target.user);
            let is_same_user = before.users[&target.user] == after.users[&target.user];
            let is_noticed = old == new || seen.is_none() || seen != version;
            self.require("a decision affects what was seen", is_noticed && (!is_bystander || (old == new && is_same_user)));
        }
    }

    /// Returns the version that a moderator would see, if `target` has been reported.
    pub(super) fn version(&self, target: Target) -> Option<u64> {
        let is_reported = self.reported.iter().any(|it| it.0 == target);
        is_reported.then(|| case::version(&self.world.memory, target).unwrap())
    }

    /// Returns an action that can be appealed or awaits its verdict, and whether it has an appeal.
    pub(super) fn contested(&self, skipped: usize) -> Option<(u64, Target, bool)> {
        let view = &self.world.memory;
        let items = view
            .list::<key::ActionById>((), None)
            .map(|it| action::get(view, it.unwrap().0.action.0).unwrap());
        let it = items
            .filter(|it| {
                it.can_appeal
                    || it
                        .appeal
                        .as_ref()
                        .is_some_and(|it| it.status == AppealStatus::Open)
            })
            .nth(skipped)?;
        Some((it.id, it.action.target, it.appeal.is_some()))
    }
}
