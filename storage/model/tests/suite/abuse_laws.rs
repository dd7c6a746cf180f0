//! The laws of `docs/concepts/moderation-laws.md`, checked after every step of random histories.
//!
//! The checks know no rule of the model. They compare what its queries show before and after a command, so they also
//! run on the rules of release 0.9.0, where each must fail.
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
use model::moderation::{Decide, FileAppeal, FileReport, Subject};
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

use crate::abuse::{decision, spam};
use crate::world::World;

const NAMES: [&str; 4] = ["admin", "moderator", "alice", "bob"];
const STEPS: usize = 60;

/// What the queries show at one moment.
#[derive(Clone, Default)]
struct Snapshot {
    users: BTreeMap<UserId, Standing>,
    /// The author, the access and the title.
    videos: BTreeMap<VideoId, (UserId, Access, String)>,
    /// Who can play what, without a link.
    plays: BTreeSet<(Option<UserId>, VideoId)>,
}

struct History {
    world: World,
    users: [UserId; 4],
    videos: [VideoId; 3],
    /// The title at each report of an open case.
    reported: Vec<(VideoId, String)>,
    /// The latest decision and the state before it, if nothing but its appeal has followed.
    reversible: Option<(u64, Subject, Snapshot)>,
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

    fn is_public(&self, video: VideoId) -> bool {
        let (author, access, _) = &self.videos[&video];
        access.audience == Audience::Public && !self.users[author].privacy.is_private
    }
}

impl History {
    /// Returns the laws that the history of `seed` violates.
    fn run(seed: u64, at_level: u32) -> BTreeSet<&'static str> {
        let (mut rng, mut world) = (Rng::new(seed), World::at(1_000));
        world.run("", level::raise(at_level));
        let users = NAMES.map(|name| world.register(name));
        for (user, role) in users.into_iter().zip([Role::Admin, Role::Moderator]) {
            let mut promotion = decision(Subject::User(user), M::SetRole(role));
            promotion.is_operator = true;
            world.run("", promotion.into());
        }
        let videos = ["admin", "alice", "bob"].map(|name| world.publish(name, name));
        let mut history = Self {
            world,
            users,
            videos,
            reported: Vec::new(),
            reversible: None,
            violated: BTreeSet::new(),
        };
        let mut before = history.snapshot();
        for _ in 0..STEPS {
            let (actor, operation) = history.choose(&mut rng, &before);
            let reply = history.world.run(NAMES[actor], operation.clone());
            let after = history.snapshot();
            history.check_access(users[actor], &before, &after);
            history.check_command(users[actor], &operation, &reply, &before, &after);
            history.check_cases(&after);
            before = after;
        }
        assert_eq!(history.world.recount().differences, [], "seed {seed}");
        history.violated
    }

#[rustfmt::skip]
    fn choose(&self, rng: &mut Rng, now: &Snapshot) -> (usize, Operation) {
        let (anybody, user, video) = (rng.index(4), self.users[rng.index(4)], self.videos[rng.index(3)]);
        let index = |user| self.users.iter().position(|it| *it == user).unwrap();
        let owner = |subject: Subject| index(now.videos[&subject.ids().0.unwrap()].0);
        let (subject, is_on, text) = (Subject::Video(video), rng.in_thousand(600), rng.below(9).to_string());
        let labels = Labels { is_sensitive: is_on, is_ai_generated: rng.in_thousand(500) };
        if let Some((action, subject, _)) = self.reversible && rng.in_thousand(600) {
            return match self.world.memory.has(&key::AppealOf { action }).unwrap() {
                true => (0, Decide { appeal: Some(action), ..decision(subject, M::Restore) }.into()),
                false => (owner(subject), FileAppeal { action, text }.into()),
            };
        }
        let measures = [
            M::TakeDown, M::Restore, M::Hold, M::Approve, M::Label(labels), M::Suspend(is_on.then_some(99_999)),
            M::Unsuspend, M::Unsuspend, M::RemoveComments, M::ResetAvatar, M::ResetBio, M::ResetDisplayName,
            M::LegalHold, M::ReleaseHold, M::Dismiss, M::SetRole(Role::ALL[rng.index(3)]),
        ];
        let mut edit = EditVideo { labels, ..EditVideo::title(video, Some(text.clone())) };
        let audiences = [Audience::Public, Audience::Unlisted, Audience::Followers, Audience::Private];
        (edit.sharing.audience, edit.sharing.link) = (audiences.get(rng.index(6)).copied(), 7);
        let (category, link) = (Category::NAMED[rng.index(11)].1, is_on.then_some(7));
        let purge = purge::next(&self.world.memory, Part::ALL[rng.index(6)], user).unwrap();
        match (rng.below(100), purge) {
            (_, Some(id)) => (0, Purge { id, limit: PURGE_MAX }.into()),
            (0, _) => (anybody, DeleteAccount { verified_hash: "$h".to_owned() }.into()),
            (1, _) => (owner(subject), DeleteVideo { video }.into()),
            (2, _) => (anybody, spam(user)),
            (3..20, _) => (owner(subject), edit.into()),
            (20..26, _) => (anybody, SetPrivacy { is_private: Some(is_on), ..SetPrivacy::default() }.into()),
            (26..32, _) => (anybody, SetBlock { user, is_on }.into()),
            (32..42, _) => (anybody, Follow { user }.into()),
            (42..44, _) => (anybody, Unfollow { user }.into()),
            (44..50, _) => (anybody, WithLink { link: 7, operation: Box::new(Like { video }.into()) }.into()),
            (50..65, _) => (anybody, FileReport { subject, link, category, text, is_guest: anybody == 0 }.into()),
            (65..72, _) => (anybody, decision(Subject::User(user), measures[5 + rng.index(11)]).into()),
            _ => (rng.index(2), decision(subject, measures[rng.index(16)]).into()),
        }
    }

    fn snapshot(&self) -> Snapshot {
        let (view, mut snapshot) = (&self.world.memory, Snapshot::default());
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
                let (pair, role) = ((Some(follower), video), after.role(follower));
                let (plays, is_staff) = (after.plays.contains(&pair), role > Some(Role::User));
                self.require("nobody hides", plays || !(is_staff && is_open));
                let follows = role.is_some()
                    && matches!(access.audience, Audience::Public | Audience::Followers)
                    && self
                        .world
                        .memory
                        .has(&key::Follows { follower, followee })
                        .unwrap();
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
                let video = it.subject.ids().0.unwrap();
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
                    self.reported.push((video, title));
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
                if let (Some(_), Some((.., old))) = (it.appeal, reversible) {
                    // A video that returns to view may be held, because all videos here have the same file.
                    let same = |(id, (_, new, _)): (_, &(_, Access, _))| {
                        old.videos[id].1 == *new || new.state == VideoState::Held
                    };
                    self.require(
                        "a reversal is exact",
                        old.users == after.users && after.videos.iter().all(same),
                    );
                } else if let Subject::Video(video) = target.subject {
                    let is_new =
                        it.measure != M::Hold || before.videos[&video].1.state == VideoState::Live;
                    self.reversible = is_new.then(|| (id, target.subject, before.clone()));
                    if matches!(
                        it.measure,
                        M::TakeDown | M::Dismiss | M::Label(_) | M::Suspend(None)
                    ) {
                        self.reported.retain(|it| it.0 != video);
                    }
                }
            }
            (Operation::Purge(it), _) if it.id.part == Part::Spam => self
                .reported
                .retain(|(video, _)| before.videos[video].0 != it.id.owner),
            _ => {}
        }
    }

    fn check_cases(&mut self, now: &Snapshot) {
        let cases = self.queue(Queue::Reports, None);
        for (video, title) in self.reported.clone() {
            let case = cases
                .iter()
                .find(|it| it.target.subject == Subject::Video(video));
            let has_text = case.is_some_and(|it| {
                it.evidence
                    .iter()
                    .map(|it| &it.text)
                    .chain(&it.copied_text)
                    .any(|it| *it == title)
            });
            let mut staff = self
                .users
                .into_iter()
                .filter(|it| now.role(*it) > Some(Role::User) && *it != now.videos[&video].0);
            self.require(
                "cases are protected",
                has_text && staff.all(|it| now.plays.contains(&(Some(it), video))),
            );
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
        assert_eq!(
            History::run(seed, level::LATEST),
            BTreeSet::new(),
            "seed {seed}"
        );
    }
}

#[test]
fn each_law_fails_on_the_rules_of_0_9() {
    let (mut violated, mut seeds) = (BTreeSet::new(), 0..5_000);
    while violated.len() < 6
        && let Some(seed) = seeds.next()
    {
        violated.extend(History::run(seed, level::OLDEST));
    }
    assert_eq!(violated.len(), 6, "{violated:?}");
}

#[test]
fn the_laws_hold() {
    assert_laws_hold(100);
}

#[test]
#[ignore = "long: 10,000 histories"]
fn the_laws_hold_in_many_histories() {
    assert_laws_hold(10_000);
}
