//! The laws of `docs/guides/moderation.md#moderation-laws`, checked after every step of random histories.
//!
//! The checks know no rule of the model. They compare what its queries show before and after a command.
mod decisions;
mod texts;

use std::collections::{BTreeMap, BTreeSet};

use harness::rng::Rng;
use model::engine::command::{Operation, Reply};
use model::engine::read::Read;
use model::engine::{key, level};
use model::error::Rejection;
use model::id::{UserId, VideoId};
use model::moderation::action::Measure as M;
use model::moderation::queue::{Filter, Queue};
use model::moderation::report::Category;
use model::moderation::{Decide, FileAppeal, FileReport, Subject, Target};
use model::privacy::block::SetBlock;
use model::privacy::deletion::{DeleteAccount, DeleteVideo};
use model::privacy::purge::{self, PURGE_MAX, Part, Purge};
use model::privacy::visibility::{
    self, Access, Audience, Context, Labels, Role, Standing, UserState, VideoState,
};
use model::privacy::{SetPrivacy, WithLink};
use model::social::favorite::Like;
use model::social::relation::{Follow, Unfollow};
use model::video::{self, EditVideo};

use self::texts::Text;
use crate::abuse::{decision, spam};
use crate::bars::barred;
use crate::world::World;

const NAMES: [&str; 4] = ["admin", "moderator", "alice", "bob"];
const STEPS: usize = 80;
/// All open decisions are tried after every so many steps, and after the deletion of an account.
const ATTEMPT_STEPS: usize = 10;

/// What the queries show at one moment.
#[derive(Clone, Default)]
struct Snapshot {
    users: BTreeMap<UserId, Standing>,
    /// The author, the access and the title.
    videos: BTreeMap<VideoId, (UserId, Access, String)>,
    /// Who can play what, without a link.
    plays: BTreeSet<(Option<UserId>, VideoId)>,
    barred: BTreeSet<VideoId>,
    /// The content and the version of each of [`History::texts`].
    texts: Vec<(Target, Option<String>, Option<u64>)>,
}

struct History {
    world: World,
    users: [UserId; 4],
    videos: [VideoId; 3],
    texts: Vec<Text>,
    /// The text at each report of an open case.
    reported: Vec<(Target, String)>,
    /// The latest decision and the state before it, if nothing but its appeal has followed.
    reversible: Option<(u64, Target, Snapshot)>,
    violated: BTreeSet<&'static str>,
}

impl Snapshot {
    fn role(&self, user: UserId) -> Option<Role> {
        (self.users[&user].state == UserState::Active).then_some(self.users[&user].role)
    }

    fn has_admin(&self) -> bool {
        self.users
            .keys()
            .any(|it| self.role(*it) == Some(Role::Admin))
    }

    fn has_returned_to(&self, old: &Self) -> bool {
        // A video that returns to view may be held, because all videos here have the same file.
        let same = |(id, (_, new, _)): (_, &(_, Access, _))| {
            old.videos[id].1 == *new || new.state == VideoState::Held
        };
        old.users == self.users && old.barred == self.barred && self.videos.iter().all(same)
    }

    fn is_public(&self, video: VideoId) -> bool {
        let (author, access, _) = &self.videos[&video];
        access.audience == Audience::Public && !self.users[author].privacy.is_private
    }
}

impl History {
    /// Returns the laws that the history of `seed` violates. Every fourth one begins at the oldest level.
    fn run(seed: u64) -> BTreeSet<&'static str> {
        let mut rng = Rng::new(seed);
        let mut world = World::at(1_000);
        let upgrades = seed.is_multiple_of(4);
        let first_level = if upgrades {
            level::V0_11
        } else {
            level::LATEST
        };
        world.run("", level::raise(first_level));
        let users = NAMES.map(|name| world.register(name));
        for (user, role) in users.into_iter().zip([Role::Admin, Role::Moderator]) {
            let mut promotion = decision(Subject::User(user), M::SetRole(role));
            promotion.is_operator = true;
            world.run("", promotion.into());
        }
        let videos = ["admin", "alice", "bob"].map(|name| world.publish(name, name));
        let profile = |user| Text {
            target: Target {
                user,
                subject: Subject::User(user),
            },
            sent: None,
        };
        let mut history = Self {
            texts: users.map(profile).into(),
            world,
            users,
            videos,
            reported: Vec::new(),
            reversible: None,
            violated: BTreeSet::new(),
        };
        let mut before = history.snapshot();
        for step in 1..=STEPS {
            if upgrades && step == STEPS / 2 {
                history.world.run("", level::raise(level::LATEST));
                before = history.snapshot();
            }
            let (actor, operation) = history.choose(&mut rng, &before);
            let reply = history.world.run(NAMES[actor], operation.clone());
            history.remember_text(users[actor], &operation, &reply);
            let after = history.snapshot();
            history.check_access(users[actor], &before, &after);
            history.check_command(users[actor], &operation, &reply, &before, &after);
            history.check_cases(&after);
            history.check_effects(&operation, &reply, &before, &after);
            let text = history.texts[rng.index(history.texts.len())].clone();
            history.check_readers(&text, &after);
            if step % ATTEMPT_STEPS == 0 || matches!(reply, Reply::SessionsEnded { .. }) {
                history.check_decidable(&after);
            }
            before = after;
        }
        assert_eq!(history.world.recount().differences, [], "seed {seed}");
        history.violated
    }

    fn index(&self, user: UserId) -> usize {
        self.users.iter().position(|it| *it == user).unwrap()
    }

    #[rustfmt::skip]
    fn choose(&self, rng: &mut Rng, now: &Snapshot) -> (usize, Operation) {
        let anybody = rng.index(4);
        let user = self.users[rng.index(4)];
        let video = self.videos[rng.index(3)];
        let owner = self.index(now.videos[&video].0);
        let is_hidden = now.videos[&video].1.state != VideoState::Live;
        let other = self.texts[rng.index(self.texts.len())].target.subject;
        let subject = if rng.in_thousand(600) { Subject::Video(video) } else { other };
        let is_on = rng.in_thousand(600);
        let text = rng.below(9).to_string();
        let labels = Labels { is_sensitive: is_on, is_ai_generated: rng.in_thousand(500) };
        let contested = match self.reversible {
            Some((action, target, _)) if rng.in_thousand(600) => Some((action, target, self.world.memory.has(&key::AppealOf { action }).unwrap())),
            _ => rng.in_thousand(60).then(|| self.contested(rng.index(3))).flatten(),
        };
        match contested {
            Some((action, _, true)) => return (0, Decide { appeal: Some(action), ..decision(subject, M::Restore) }.into()),
            Some((action, target, false)) => return (self.index(target.user), FileAppeal { action, text }.into()),
            None => {}
        }
        let mut measures = Vec::from_iter(M::decisions(labels, is_on.then_some(99_999), Role::ALL[rng.index(3)]));
        measures.extend([M::Unsuspend, M::TakeDown]);
        let mut edit = EditVideo { labels, ..EditVideo::title(video, Some(text.clone())) };
        let audiences = [Audience::Public, Audience::Unlisted, Audience::Followers, Audience::Friends, Audience::Private];
        edit.sharing.audience = audiences.get(rng.index(7)).copied();
        edit.sharing.link = 7;
        let category = Category::ALL[rng.index(11)];
        let link = is_on.then_some(7);
        let purge = purge::next(&self.world.memory, Part::ALL[rng.index(6)], user).unwrap();
        match (rng.below(130), purge) {
            (_, Some(id)) => (0, Purge { id, limit: PURGE_MAX }.into()),
            (0, _) => (anybody, DeleteAccount { verified_hash: "$h".to_owned() }.into()),
            (1, _) => (owner, DeleteVideo { video }.into()),
            (95..100, _) if is_hidden => (owner, DeleteAccount { verified_hash: "$h".to_owned() }.into()),
            (100..105, _) if is_hidden => (owner, DeleteVideo { video }.into()),
            (2, _) => (anybody, spam(user)),
            (3..20, _) => (owner, edit.into()),
            (20..26, _) => (anybody, SetPrivacy { is_private: Some(is_on), ..SetPrivacy::default() }.into()),
            (26..32, _) => (anybody, SetBlock { user, is_on }.into()),
            (32..42, _) => (anybody, Follow { user }.into()),
            (42..44, _) => (anybody, Unfollow { user }.into()),
            (44..50, _) => (anybody, WithLink { link: 7, operation: Box::new(Like { video }.into()) }.into()),
            (110..130, _) => self.choose_text(rng, text),
            (50..65 | 105..110, _) => (anybody, FileReport { subject, link, category, text, is_guest: anybody == 0, group: None }.into()),
            (65..72, _) => (anybody, decision(Subject::User(user), measures[5 + rng.index(11)]).into()),
            _ => (rng.index(2), decision(subject, measures[rng.index(measures.len())]).into()),
        }
    }

    fn snapshot(&self) -> Snapshot {
        let view = &self.world.memory;
        let mut snapshot = Snapshot::default();
        for user in self.users {
            snapshot.users.insert(
                user,
                view.read(&key::UserById { user })
                    .unwrap()
                    .unwrap()
                    .standing,
            );
        }
        for id in self.videos {
            let it = video::record(view, id).unwrap().unwrap();
            snapshot.videos.insert(id, (it.author, it.access, it.title));
            for viewer in self.users.map(Some).into_iter().chain([None]) {
                let found = visibility::video(view, viewer, id, Context::Media).unwrap();
                snapshot.plays.extend(found.map(|_| (viewer, id)));
            }
        }
        snapshot.barred = barred(view);
        let read = |it: &Text| (it.target, self.content(it), self.version(it.target));
        snapshot.texts = self.texts.iter().map(read).collect();
        snapshot
    }

    fn require(&mut self, law: &'static str, holds: bool) {
        self.violated.extend((!holds).then_some(law));
    }

    fn check_access(&mut self, actor: UserId, before: &Snapshot, after: &Snapshot) {
        self.require("an admin remains", after.has_admin() || !before.has_admin());
        let mut pending = Vec::new();
        for queue in [Queue::Reports, Queue::Appeals] {
            pending.extend(self.queue(queue, None).iter().map(|it| it.target.subject));
        }
        for (&video, &(followee, access, _)) in &after.videos {
            let is_open = after.plays.contains(&(None, video));
            for follower in self.users.into_iter().filter(|it| *it != followee) {
                let pair = (Some(follower), video);
                let role = after.role(follower);
                let plays = after.plays.contains(&pair);
                let is_staff = role > Some(Role::User);
                self.require("nobody hides", plays || !(is_staff && is_open));
                let view = &self.world.memory;
                let has_follow =
                    |follower, followee| view.has(&key::Follows { follower, followee }).unwrap();
                let follow_suffices = match access.audience {
                    Audience::Public | Audience::Followers => true,
                    Audience::Friends => has_follow(followee, follower),
                    Audience::Unlisted | Audience::Private => false,
                };
                let follows = role.is_some() && follow_suffices && has_follow(follower, followee);
                let is_offered = after.is_public(video) || pending.contains(&Subject::Video(video));
                let is_held =
                    access.state == VideoState::Held && access.audience != Audience::Private;
                let has_reason = is_open || follows || (is_staff && is_offered);
                self.require(
                    "access has a reason",
                    !plays || has_reason || (is_staff && is_held),
                );
                let has_gained = follower == actor && plays && !before.plays.contains(&pair);
                self.require("no action grants access", !has_gained || has_reason);
            }
        }
    }

    fn check_command(
        &mut self,
        actor: UserId,
        operation: &Operation,
        reply: &Reply,
        before: &Snapshot,
        after: &Snapshot,
    ) {
        let reversible = self.reversible.take();
        match (operation, reply) {
            (Operation::FileReport(it), _) => {
                let subject @ Subject::Video(video) = it.subject else {
                    return self.check_text_report(actor, it, reply, after);
                };
                let is_open = before.plays.contains(&(None, video));
                self.require(
                    "nobody hides",
                    !is_open || *reply != Reply::Rejected(Rejection::VideoNotFound),
                );
                if matches!(reply, Reply::Recorded { .. }) {
                    let (author, access, title) = before.videos[&video].clone();
                    let could_see = is_open
                        || author == actor
                        || it.link == Some(access.link)
                        || before.plays.contains(&(Some(actor), video));
                    self.require("no action grants access", could_see);
                    let user = author;
                    self.reported.push((Target { user, subject }, title));
                }
            }
            (Operation::FileAppeal(_), Reply::Recorded { .. }) => self.reversible = reversible,
            (Operation::Decide(it), &Reply::Recorded { id }) => {
                let target = model::moderation::action::get(&self.world.memory, id)
                    .unwrap()
                    .action
                    .target;
                self.require(
                    "cases are protected",
                    target.user != actor || matches!(it.measure, M::SetRole(_)),
                );
                if it.appeal.is_none() {
                    let is_held = |video| before.videos[&video].1.state == VideoState::Held;
                    let is_new =
                        it.measure != M::Hold || !target.subject.ids().0.is_some_and(is_held);
                    self.reversible = is_new.then(|| (id, target, before.clone()));
                    self.forget_settled(target, it.measure, after);
                } else if let Some((.., old)) = reversible.filter(|old| it.appeal == Some(old.0)) {
                    self.require("a reversal is exact", after.has_returned_to(&old));
                }
            }
            (Operation::Purge(it), _) if it.id.part == Part::Spam => self
                .reported
                .retain(|(target, _)| target.user != it.id.owner),
            _ => {}
        }
    }

    /// Forgets the reports that a decision may close.
    fn forget_settled(&mut self, decided: Target, measure: M, now: &Snapshot) {
        let is_deleted = now.users[&decided.user].state == UserState::Deleted;
        self.reported.retain(|(it, _)| match (measure, it.subject) {
            (M::RemoveComments, Subject::Comment(..)) => it.user != decided.user,
            (M::Suspend(Some(_)), Subject::Video(_) | Subject::Comment(..)) if !is_deleted => true,
            (M::TakeDown | M::TakeDownPost | M::Dismiss | M::Warn, _)
            | (M::Label(_) | M::Suspend(_), _)
            | (
                M::ResetAvatar | M::ResetBio | M::ResetDisplayName | M::ResetName,
                Subject::User(_),
            ) => *it != decided,
            _ => true,
        });
    }

    fn check_cases(&mut self, now: &Snapshot) {
        let cases = self.queue(Queue::Reports, None);
        for (target, text) in self.reported.clone() {
            let case = cases.iter().find(|it| it.target == target);
            let has_text = case.is_some_and(|it| {
                it.evidence
                    .iter()
                    .map(|it| &it.text)
                    .chain(&it.copied_text)
                    .any(|it| *it == text)
            });
            let mut staff = self
                .users
                .into_iter()
                .filter(|it| now.role(*it) > Some(Role::User) && *it != target.user);
            let is_playable = match target.subject {
                Subject::Video(video) => staff.all(|it| now.plays.contains(&(Some(it), video))),
                _ => true,
            };
            self.require("cases are protected", has_text && is_playable);
        }
        let own = self.queue(Queue::Reports, Some(self.users[0]));
        self.require(
            "cases are protected",
            own.iter().all(|it| it.target.user != self.users[0]),
        );
    }

    fn queue(
        &self,
        queue: Queue,
        viewer: Option<UserId>,
    ) -> Vec<model::moderation::queue::QueueItem> {
        queue
            .page(&self.world.memory, viewer, Filter::default(), None, 100)
            .unwrap()
            .items
    }
}

fn assert_laws_hold(histories: u64) {
    let first = harness::tier::seed() << 20;
    for seed in first..first + histories {
        assert_eq!(History::run(seed), BTreeSet::new(), "seed {seed}");
    }
}

#[test]
fn slow_the_laws_hold() {
    assert_laws_hold(40);
}

#[test]
#[ignore = "long: 10,000 histories"]
fn the_laws_hold_in_many_histories() {
    assert_laws_hold(10_000);
}
