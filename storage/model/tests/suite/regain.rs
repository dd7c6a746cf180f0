//! The limits of a recovery. `theft_laws` checks its promises.
use model::account::login::{Challenge, Proof};
use model::account::methods::{ExternalIdentity, LinkIdentity};
use model::account::regain::{self, Means, Regained, Stopped};
use model::account::registration::{self, CreateInvitation};
use model::account::rename::{self, FORMER_MAX, INTERVAL_MS};
use model::account::ticket::{self, IssueTicket};
use model::account::user::Login;
use model::account::{
    self, ChangePassword, CodeHash, IssueResetCode, ResetPassword, SecureAccount,
};
use model::engine::command::{Operation, Reply, RequestId};
use model::engine::key::{self, Key as _};
use model::engine::level;
use model::engine::record::Record as _;
use model::federation::member::{self, Member};
use model::id::{UserId, VideoId};
use model::moderation::action::Measure;
use model::moderation::{Decide, Subject};
use model::privacy::deletion::ForceDelete;
use model::privacy::visibility::Role;
use model::social::comment::AddComment;
use model::time::{self, Timestamp};
use model::video::job::{self, Task};
use model::video::media::{ChooseCover, Need};
use model::video::{self, Publish};

use crate::abuse::decision;
use crate::samples::blob;
use crate::world::{World, token};

const CODE: CodeHash = CodeHash([8; 32]);

/// The user `anna`, whose password is always `$h`.
struct Anna {
    world: World,
    user: UserId,
    session: String,
}

/// Keeps the password `$h`, and leaves one recovery code.
fn secure() -> SecureAccount {
    SecureAccount {
        verified_hash: "$h".to_owned(),
        password_hash: "$h".to_owned(),
        codes: vec![CODE],
        kept_email: None,
    }
}

/// Begins the session with this label, by the password `$h`.
pub(crate) fn login(user: UserId, session: &str) -> Login {
    Login {
        user,
        verified_hash: "$h".to_owned(),
        rehashed: None,
        token: token(session),
        user_agent: String::new(),
        proof: Proof::Password,
        code: None,
    }
}

pub(crate) fn records(out: &mut String) {
    let record = Regained {
        at: Timestamp(300),
        means: Means::Secured,
        stopped: Stopped {
            videos: vec![VideoId(9)],
            video_count: 1,
            covers: 2,
            uploads: 3,
            follow_requests: 4,
        },
        next_quota_renewal: Timestamp(5),
        next_withdrawal_renewal: Timestamp(6),
    };
    crate::formats::line(out, "Regained", &record);
}

impl Anna {
    fn at_level(at_level: u32) -> Self {
        let mut world = World::at(1_000);
        world.run("", level::raise(at_level));
        let user = world.register("anna");
        let session = "anna".to_owned();
        Self {
            world,
            user,
            session,
        }
    }

    fn succeeds(&mut self, operation: impl Into<Operation>) -> bool {
        let reply = self.world.run(&self.session, operation.into());
        !matches!(reply, Reply::Rejected(_))
    }

    fn rename(&mut self, name: &str) -> bool {
        self.succeeds(crate::names::change(name, None))
    }

    fn log_in(&mut self) {
        self.session = format!("session {}", self.world.now);
        assert!(self.succeeds(login(self.user, &self.session)));
    }

    fn secure(&mut self) {
        assert!(self.succeeds(secure()));
        self.log_in();
    }

    fn issue_staff_code(&mut self) {
        assert!(self.succeeds(IssueResetCode {
            user: self.user,
            code: CodeHash([9; 32]),
            mailed_to: None,
        }));
    }

    fn reset(&mut self, code: CodeHash) -> bool {
        let is_reset = self.succeeds(ResetPassword {
            user: self.user,
            code,
            password_hash: "$h".to_owned(),
        });
        self.log_in();
        is_reset
    }

    fn recover_by_staff(&mut self) {
        self.issue_staff_code();
        assert!(self.reset(CodeHash([9; 32])));
    }

    fn decide(&mut self, measure: Measure) {
        assert!(self.succeeds(Decide {
            is_operator: true,
            ..decision(Subject::User(self.user), measure)
        }));
    }
}

#[test]
fn recoveries_do_not_allow_alternating_between_names() {
    let mut anna = Anna::at_level(level::LATEST);
    assert!(anna.rename("other"));
    assert!(!anna.rename("anna"));
    anna.secure();
    assert!(!anna.rename("third"));
    assert!(anna.rename("anna"));
    anna.secure();
    assert!(!anna.rename("other"));
    anna.recover_by_staff();
    assert!(!anna.rename("third"));
    assert!(anna.rename("other"));
}

#[test]
fn a_name_that_was_stolen_under_0_12_returns_after_the_upgrade() {
    let mut anna = Anna::at_level(level::V0_12);
    assert!(anna.rename("stolen"));
    anna.secure();
    assert!(!anna.rename("anna"));
    anna.world.run("", level::raise(level::LATEST));
    anna.decide(Measure::ResetName);
    assert!(anna.rename("again"));
    anna.secure();
    assert!(!anna.rename("stolen"));
    assert!(anna.rename("anna"));
}

#[test]
fn the_history_is_bounded_keeps_the_first_names_and_ends_with_the_account() {
    let mut anna = Anna::at_level(level::LATEST);
    for number in 0..2 * FORMER_MAX {
        anna.world.now += INTERVAL_MS;
        anna.log_in();
        assert!(anna.rename(&format!("name{number}")));
    }
    let history = rename::history(&anna.world.memory, anna.user).unwrap();
    assert_eq!(history.former.len(), FORMER_MAX);
    let owner = |name| rename::owner(&anna.world.memory, name).unwrap();
    assert_eq!(["name30", "name95"].map(owner), [Some(anna.user); 2]);
    assert_eq!(["name31", "name94"].map(owner), [None; 2]);
    anna.secure();
    assert!(anna.rename("anna"));
    assert_eq!(anna.world.recount().differences, []);

    assert!(anna.succeeds(ForceDelete::Account(anna.user)));
    let tags = [
        key::NameHistoryOf::TAG,
        key::UserByPreviousName::TAG,
        key::RegainedOf::TAG,
    ];
    let mut keys = anna.world.memory.pairs();
    assert!(keys.all(|(key, _)| !tags.contains(&key::tag::of(key))));
}

#[test]
fn only_staff_renew_allowances_repeatedly() {
    let mut anna = Anna::at_level(level::LATEST);
    let user = anna.user;
    let video = anna.world.publish("anna", "v");
    assert!(anna.succeeds(anna.world.setting("quota.comments_per_day", "1")));
    // Returns which allowances were left, and uses them up.
    let use_up = |anna: &mut Anna| {
        let old = member::of(&anna.world.memory, user).unwrap();
        let exhausted = Member {
            handle: "anna".to_owned(),
            withdrawals: (0, 5_000),
            ..Member::default()
        };
        let change = (key::MemberOf { user }.encode(), Some(exhausted.encode()));
        anna.world.memory.commit([change].into());
        let text = "t".to_owned();
        let can_comment = anna.succeeds(AddComment { video, text });
        [can_comment, old != Some(exhausted)]
    };
    // A recovery that has nothing to renew does not count.
    anna.secure();
    assert_eq!(use_up(&mut anna), [true; 2]);
    assert_eq!(use_up(&mut anna), [false; 2]);
    anna.secure();
    assert_eq!(use_up(&mut anna), [true; 2]);
    anna.secure();
    assert_eq!(use_up(&mut anna), [false; 2]);
    anna.recover_by_staff();
    assert_eq!(use_up(&mut anna), [true; 2]);
}

#[test]
fn a_recovery_without_staff_renews_only_an_exhausted_daily_quota() {
    let mut anna = Anna::at_level(level::LATEST);
    let video = anna.world.publish("anna", "v");
    assert!(anna.succeeds(anna.world.setting("quota.comments_per_day", "2")));
    assert!(anna.succeeds(anna.world.setting("quota.identical_comments_per_day", "1")));
    let comment = |anna: &mut Anna, text: &str| {
        let text = text.to_owned();
        anna.succeeds(AddComment { video, text })
    };
    assert!(comment(&mut anna, "a"));
    anna.secure();
    assert!(comment(&mut anna, "b"));
    assert!(!comment(&mut anna, "c"));
    anna.secure();
    assert!(!comment(&mut anna, "a"));
    assert!(comment(&mut anna, "c"));
    anna.recover_by_staff();
    assert!(comment(&mut anna, "a"));
}

#[test]
fn a_suspended_account_cannot_cancel_an_operators_code() {
    for at_level in [level::V0_12, level::LATEST] {
        let mut anna = Anna::at_level(at_level);
        anna.decide(Measure::Suspend(None));
        anna.issue_staff_code();
        assert!(anna.succeeds(ChangePassword {
            verified_hash: "$h".to_owned(),
            password_hash: "$h".to_owned(),
        }));
        anna.secure();
        assert!(anna.reset(CODE));
        for change in ["begin_totp", "activate_totp"] {
            let command = format!("change_login_method {change} hash=$h");
            assert!(anna.succeeds(crate::login::parse(&command, anna.user)));
        }
        let left = account::recovery(&anna.world.memory, anna.user).unwrap();
        assert_eq!(left.operator_reset.is_some(), at_level == level::LATEST);
    }
}

#[test]
fn a_recovery_code_ends_invitations_and_tickets() {
    for at_level in [level::V0_12, level::LATEST] {
        let mut anna = Anna::at_level(at_level);
        anna.secure();
        anna.decide(Measure::SetRole(Role::Moderator));
        assert!(anna.succeeds(CreateInvitation {
            code: CODE,
            uses: 1,
            lifetime_ms: INTERVAL_MS,
            note: String::new(),
            is_operator: false,
            follows: false,
        }));
        let identity = ExternalIdentity {
            issuer: "https://i".to_owned(),
            subject: "s".to_owned(),
        };
        assert!(anna.succeeds(LinkIdentity {
            user: anna.user,
            identity: identity.clone(),
        }));
        let challenges = [(254, None), (255, Some(identity))].map(|(id, identity)| {
            let challenge = Challenge {
                issued: time::request_time(&anna.world.memory).unwrap(),
                id: RequestId([id; 16]),
            };
            assert!(anna.succeeds(IssueTicket {
                challenge,
                identity,
                login_age_ms: None,
            }));
            challenge
        });
        assert!(anna.reset(CODE));
        let view = &anna.world.memory;
        let remains = at_level == level::V0_12;
        let invitation = registration::invitation(view, CODE).unwrap();
        assert_eq!(invitation.is_some(), remains);
        let tickets = challenges.map(|it| ticket::exists(view, it).unwrap());
        assert_eq!(tickets, [remains; 2]);
    }
}

#[test]
fn a_restore_neither_revives_a_schedule_nor_forgets_the_recovery() {
    let mut anna = Anna::at_level(level::LATEST);
    assert!(anna.succeeds(Publish {
        video: blob("v", "video/mp4"),
        cover: blob("c", "image/jpeg"),
        publish_at: Some(Timestamp(INTERVAL_MS)),
        ..Publish::default()
    }));
    anna.world.back_up();
    assert!(anna.rename("stolen"));
    anna.secure();
    anna.world.restore();

    assert_eq!(video::schedule::next_due(&anna.world.memory), Ok(None));
    let latest = regain::latest(&anna.world.memory, anna.user).unwrap();
    assert_eq!(latest.unwrap().stopped.video_count, 1);
    anna.log_in();
    assert!(anna.rename("anna"));
}

#[test]
fn a_cancelled_cover_gives_way_to_the_automatic_one_even_after_a_restore() {
    let mut anna = Anna::at_level(level::LATEST);
    let mut publish = Publish {
        video: blob("v", "video/mp4"),
        cover: blob("c", "image/jpeg"),
        needs_cover: true,
        ..Publish::default()
    };
    publish.properties.need = Need::Playable;
    let Reply::Published { video, .. } = anna.world.run("anna", publish.into()) else {
        panic!("the video was rejected");
    };
    assert!(anna.succeeds(ChooseCover { video, time_ms: 5 }));
    let id = Task::Cover.of(anna.user, video);
    let chosen = |anna: &Anna| job::get(&anna.world.memory, id).unwrap().unwrap().cover_ms;
    anna.world.back_up();
    anna.secure();
    assert_eq!(chosen(&anna), None);
    anna.world.restore();
    assert_eq!(chosen(&anna), None);
}
