//! The laws of `docs/guides/accounts.md#stolen-accounts`, checked in random histories of a thief and a moderator.
//!
//! The checks know no rule of the model. The owner does what a person would try, and the laws say what must come of it.
//! They also run on the rules of release 0.12, where they must fail.
mod theft;

use std::collections::{BTreeMap, BTreeSet};

use harness::rng::Rng;
use model::account::rename::{self, INTERVAL_MS};
use model::account::{
    self, CodeHash, IssueResetCode, ResetPassword, SetEmail, SetRecoveryCodes, VerifyEmail, regain,
    user,
};
use model::engine::command::{Operation, Reply};
use model::engine::key;
use model::engine::level;
use model::engine::read::Read;
use model::id::{NodeId, UserId, VideoId};
use model::moderation::action::{self, Measure};
use model::moderation::queue::Queue;
use model::moderation::{Decide, FileAppeal, Subject};
use model::privacy::SetPrivacy;
use model::privacy::visibility::Audience;
use model::social::relation::AcceptFollower;
use model::video::job::{self, ClaimJob, FinishJob, JobResult, Task};
use model::video::media::Status;
use model::video::schedule::PublishDue;
use model::video::{self, upload};

use crate::abuse::decision;
use crate::samples::blob;
use crate::world::{World, token};

const STEPS: usize = 40;
const OWN_CODE: CodeHash = CodeHash([1; 32]);
const OWN_ADDRESS: &str = "owner@x";

const ACCOUNT: &str = "the owner gets the account back";
const NAME: &str = "the owner gets the name back";
const ALLOWANCE: &str = "the owner can write";
const NOTHING_LATER: &str = "nothing happens later";
const NOTHING_LOST: &str = "what was stopped is kept and shown";
const NO_ESCAPE: &str = "a recovery evades no limit";

/// What the owner tries in order to get in.
#[derive(Clone, Copy, PartialEq)]
enum Way {
    Secure,
    RecoveryCode,
    Mail,
    Staff,
}

struct History {
    world: World,
    rng: Rng,
    user: UserId,
    /// Has a private account, which the thief asks to follow.
    friend: UserId,
    /// The name that the account had before the theft.
    known: String,
    has_owner_renamed: bool,
    /// The label of the session that acts for the account.
    session: String,
    /// Makes tokens, codes, files and names unique.
    serial: u64,
    /// The names that the account has had, folded.
    names: BTreeSet<String>,
    /// The folded names that moderators have removed, by their actions, until those are overturned.
    removed: BTreeMap<u64, String>,
    /// When the account last took a new name, unless a moderator has acted on its name since.
    renamed_at: Option<u64>,
    /// The thief has gone through a recovery too, so only staff can tell who the owner is.
    is_contested: bool,
    violated: BTreeSet<&'static str>,
}

impl History {
    /// Returns the laws that the history of `seed` violates. Every fourth owner has records of release 0.12.
    fn run(seed: u64, at_level: u32) -> BTreeSet<&'static str> {
        let first_level = match seed % 4 {
            0 => level::V0_12,
            _ => at_level,
        };
        let mut history = Self::new(seed, first_level);
        history.world.run("", level::raise(at_level));
        let owners_session = history.session.clone();
        history.log_in();
        for _ in 0..history.rng.index(STEPS) {
            history.step();
        }
        let thiefs_session = std::mem::replace(&mut history.session, owners_session);
        let before = history.audiences();
        history.recover_account();
        history.check_stopped(&before);
        let appealed = history.appealed();
        let shown = history.shown(&appealed);
        history.check_allowance();
        history.recover_name();
        history.complete_everything(&thiefs_session);
        history.require(NOTHING_LATER, history.shown(&appealed) == shown);
        assert_eq!(history.world.recount().differences, [], "seed {seed}");
        history.violated
    }

    fn new(seed: u64, at_level: u32) -> Self {
        let mut world = World::at(1_000);
        world.run("", level::raise(at_level));
        let user = world.register("alice");
        let friend = world.register("friend");
        let private = SetPrivacy {
            is_private: Some(true),
            ..SetPrivacy::default()
        };
        world.run("friend", private.into());
        world.publish("alice", "first");
        world.run("", world.setting("quota.comments_per_day", "1"));
        let mut history = Self {
            world,
            rng: Rng::new(seed),
            user,
            friend,
            known: String::new(),
            has_owner_renamed: false,
            session: "alice".to_owned(),
            serial: 0,
            names: ["alice".to_owned()].into(),
            removed: BTreeMap::new(),
            renamed_at: None,
            is_contested: false,
            violated: BTreeSet::new(),
        };
        if history.rng.in_thousand(300) {
            history.operate(history.world.setting("review", "all"));
        }
        history.set_codes(OWN_CODE);
        history.set_address(OWN_ADDRESS);
        for _ in 0..history.rng.below(3) {
            history.wait();
            history.rename_somehow();
        }
        if history.rng.in_thousand(100) {
            history.reset_name();
        }
        history.known = history.name();
        history.has_owner_renamed = history.known != "alice";
        history
    }

    fn recover_account(&mut self) {
        let mut ways = [Way::Secure, Way::RecoveryCode, Way::Mail];
        self.rng.shuffle(&mut ways);
        let is_found = rename::owner(&self.world.memory, &self.known).unwrap() == Some(self.user);
        let mut ways = ways.into_iter().chain([Way::Staff]);
        let is_in = ways.any(|way| self.try_way(way));
        let login = user::account(&self.world.memory, &self.known).unwrap();
        self.require(ACCOUNT, is_found && is_in && login.is_some());
        self.decide(Subject::User(self.user), Measure::Unsuspend);
    }

    /// Returns whether the owner has a session afterwards.
    fn try_way(&mut self, way: Way) -> bool {
        let user = self.user;
        let code = match way {
            Way::Secure => {
                return self.password() == "$h" && self.secure() && self.log_in_plainly();
            }
            Way::RecoveryCode => OWN_CODE,
            Way::Mail => self.issue_code(Some(OWN_ADDRESS)),
            Way::Staff => self.issue_code(None),
        };
        let reset = ResetPassword {
            user,
            code,
            password_hash: "$owner".to_owned(),
        };
        self.operate(reset) && self.log_in_plainly()
    }

    fn issue_code(&mut self, mailed_to: Option<&str>) -> CodeHash {
        let code = CodeHash(token(&self.unique("code")).0);
        self.operate(IssueResetCode {
            user: self.user,
            code,
            mailed_to: mailed_to.map(str::to_owned),
        });
        code
    }

    fn recover_name(&mut self) {
        if self.rng.in_thousand(300) {
            self.reset_name();
        }
        let known = self.known.clone();
        let folded = user::fold_name(&known);
        let mut removals = self.removed.clone();
        removals.retain(|_, name| *name == folded);
        // A thief who returns to an earlier name of the owner looks exactly like an owner.
        let is_ambiguous = self.is_contested && self.has_owner_renamed;
        if !self.rename(&known) && (is_ambiguous || !removals.is_empty()) {
            self.try_way(Way::Staff);
            for action in removals.into_keys() {
                // A moderator grants only the owner's appeal, and not one that the thief has left open.
                if self.appeal(action) {
                    self.decide_appeal(action, Measure::Restore);
                }
            }
            self.rename(&known);
        }
        self.require(NAME, self.name() == known);
    }

    fn check_allowance(&mut self) {
        let can_write =
            self.comment() || (self.is_contested && self.try_way(Way::Staff) && self.comment());
        self.require(ALLOWANCE, can_write);
    }

    fn check_stopped(&mut self, before: &BTreeMap<VideoId, (Audience, bool)>) {
        let after = self.audiences();
        let latest = regain::latest(&self.world.memory, self.user).unwrap();
        let listed = latest.unwrap_or_default().stopped.videos;
        for (video, old) in before {
            let new = after.get(video);
            let is_shown = new == Some(old) || listed.contains(video);
            self.require(NOTHING_LOST, new.is_some() && is_shown);
        }
    }

    /// Lets time pass, and everybody but the owner finish what is pending.
    fn complete_everything(&mut self, thiefs_session: &str) {
        let user = self.user;
        let uploads = upload::reserved_bytes(&self.world.memory, user, self.log_time()).unwrap();
        let thief = account::token::user(&self.world.memory, token(thiefs_session)).unwrap();
        let tokens = account::token::api_tokens(&self.world.memory, user).unwrap();
        let recovery = account::recovery(&self.world.memory, user).unwrap();
        let has_access = thief.is_some() || !tokens.is_empty() || recovery.pending_email.is_some();
        self.require(NOTHING_LATER, uploads == 0 && !has_access);
        assert!(self.operate(crate::regain::login(self.friend, "friend again")));
        self.world
            .run("friend again", AcceptFollower { user }.into());
        self.world.now += 3 * INTERVAL_MS;
        self.finish_jobs();
        for action in self.notices() {
            self.decide_appeal(action, Measure::Restore);
        }
        for video in self.audiences().into_keys() {
            self.operate(PublishDue {});
            self.decide(Subject::Video(video), Measure::Approve);
        }
    }

    fn finish_jobs(&mut self) {
        for task in [Task::Transcode, Task::Cover] {
            let queued = job::list(&self.world.memory, task, UserId(0));
            for job in Vec::from_iter(queued.map(|it| it.unwrap().0)) {
                let lease = 1;
                let result = match task {
                    Task::Cover => JobResult::Cover(blob(&self.unique("cover"), "image/jpeg")),
                    _ => JobResult::Renditions(Vec::new()),
                };
                assert!(self.operate(ClaimJob {
                    job,
                    node: NodeId(1),
                    lease,
                    lease_ms: 9,
                }));
                assert!(self.operate(FinishJob { job, lease, result }));
            }
        }
    }

    /// Returns the published videos whose takedown is appealed. A moderator who accepts that restores them.
    fn appealed(&self) -> Vec<Subject> {
        let view = &self.world.memory;
        let actions = Queue::Appeals.ids(view, None);
        let items = actions.map(|id| action::get(view, id.unwrap()).unwrap());
        let in_force = items.filter(|it| {
            let before = view.read(&key::BeforeAction { action: it.id }).unwrap();
            it.is_in_force
                && it.action.measure.is_takedown()
                && !before.unwrap_or_default().was_held
        });
        in_force.map(|it| it.action.target.subject).collect()
    }

    /// Returns the covers of the other videos that a guest can play, and whether the account follows the friend.
    fn shown(&self, appealed: &[Subject]) -> (Vec<String>, bool) {
        let view = &self.world.memory;
        let videos = self.audiences().into_keys();
        let videos = videos.filter(|id| !appealed.contains(&Subject::Video(*id)));
        let items = videos.filter_map(|id| video::item(view, None, id).unwrap());
        let ready = items.filter(|it| *it.status() == Status::Ready);
        let follow = key::Follows {
            follower: self.user,
            followee: self.friend,
        };
        let covers = ready.map(|it| it.cover.key).collect();
        (covers, view.has(&follow).unwrap())
    }

    /// Returns the audience of each video that the account has, and whether it is scheduled.
    fn audiences(&self) -> BTreeMap<VideoId, (Audience, bool)> {
        let user = self.user;
        let page = video::published_by(&self.world.memory, Some(user), user, None, 100);
        let items = page.unwrap().unwrap().items.into_iter();
        items
            .map(|it| (it.id, (it.access.audience, it.schedule.is_some())))
            .collect()
    }

    /// Returns whether the account has `name` afterwards.
    fn rename(&mut self, name: &str) -> bool {
        let mut change = crate::names::change(name, None);
        change.verified_hash = self.password();
        if !self.act(change) {
            return false;
        }
        let folded = user::fold_name(name);
        self.require(NO_ESCAPE, self.removed.values().all(|it| *it != folded));
        if self.names.insert(folded) {
            let now = self.world.now;
            let previous = self.renamed_at.replace(now);
            self.require(NO_ESCAPE, previous.is_none_or(|it| now - it >= INTERVAL_MS));
        }
        true
    }

    fn reset_name(&mut self) {
        let old = self.name();
        let reply = self.world.run("", crate::names::reset(self.user));
        let Reply::Recorded { id } = reply else {
            panic!("{reply:?}");
        };
        if self.name() != old {
            self.removed.insert(id, user::fold_name(&old));
            self.names.insert(self.name());
            self.renamed_at = None;
        }
    }

    fn appeal(&mut self, action: u64) -> bool {
        let text = "please".to_owned();
        self.act(FileAppeal { action, text })
    }

    fn decide_appeal(&mut self, action: u64, measure: Measure) {
        let verdict = Decide {
            appeal: Some(action),
            is_operator: true,
            ..decision(Subject::User(self.user), measure)
        };
        if self.operate(verdict)
            && measure == Measure::Restore
            && self.removed.remove(&action).is_some()
        {
            self.renamed_at = None;
        }
    }

    fn decide(&mut self, subject: Subject, measure: Measure) {
        self.operate(Decide {
            is_operator: true,
            ..decision(subject, measure)
        });
    }

    fn set_codes(&mut self, code: CodeHash) {
        self.act(SetRecoveryCodes {
            verified_hash: self.password(),
            codes: vec![code],
        });
    }

    fn request_address(&mut self, address: &str) -> CodeHash {
        let code = CodeHash(token(&self.unique("code")).0);
        self.act(SetEmail {
            verified_hash: self.password(),
            pending: Some((address.to_owned(), code)),
        });
        code
    }

    fn set_address(&mut self, address: &str) {
        let user = self.user;
        let code = self.request_address(address);
        self.operate(VerifyEmail { user, code });
    }

    /// Runs a command of the account, and returns whether it succeeded.
    fn act(&mut self, operation: impl Into<Operation>) -> bool {
        let reply = self.world.run(&self.session, operation.into());
        !matches!(reply, Reply::Rejected(_))
    }

    /// Like [`Self::act`], without a session.
    fn operate(&mut self, operation: impl Into<Operation>) -> bool {
        !matches!(self.world.run("", operation.into()), Reply::Rejected(_))
    }

    fn require(&mut self, law: &'static str, holds: bool) {
        self.violated.extend((!holds).then_some(law));
    }
}

fn assert_laws_hold(histories: u64) {
    let first = harness::tier::seed() << 20;
    for seed in first..first + histories {
        let violated = History::run(seed, level::LATEST);
        assert_eq!(violated, BTreeSet::new(), "seed {seed}");
    }
}

#[test]
fn the_laws_fail_on_the_rules_of_0_12() {
    let expected = BTreeSet::from([ACCOUNT, NAME, ALLOWANCE, NOTHING_LATER]);
    let mut violated = BTreeSet::new();
    for seed in 0..2_000 {
        violated.extend(History::run(seed, level::V0_12));
        if violated.is_superset(&expected) {
            break;
        }
    }
    assert_eq!(violated, expected);
}

#[test]
fn the_laws_hold() {
    assert_laws_hold(50);
}

#[test]
#[ignore = "long: 2,000 histories"]
fn the_laws_hold_in_2000_histories() {
    assert_laws_hold(2_000);
}
