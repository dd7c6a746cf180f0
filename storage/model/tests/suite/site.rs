//! Registration, quotas and webhooks: their samples, script syntax and bounds.
use model::account::CodeHash;
use model::account::quota::{Daily, DailyUse};
use model::account::registration::Register;
use model::account::registration::{
    CreateInvitation, FIRST_ADMIN, INVITATIONS_MAX, IndexNames, Invitation, NameForms,
    WithdrawInvitation,
};
use model::cluster::setting::{ChangeSettings, SettingEdit};
use model::engine::command::{Operation, Reply};
use model::engine::key::{self, Key as _};
use model::engine::level;
use model::engine::record::Record as _;
use model::error::Rejection;
use model::id::UserId;
use model::legacy::commands::CountVideos;
use model::moderation::outbox::{
    self, ACKED_MAX, AckEvents, Hook, QUEUED_MAX, QueuedEvent, SetWebhook, Subject, Target, Webhook,
};
use model::privacy::visibility::Role;
use model::time::Timestamp;

use crate::formats::line;
use crate::scripts::line::Args;
use crate::world::{World, token};

/// One of each, in the order of variants.
pub(crate) fn operations() -> Vec<Operation> {
    let hook = Hook::Cdn;
    let last = UserId(1025);
    let forms = vec![300];
    vec![
        join("Al", Some("i1"), Some(300)),
        IndexNames { last, forms }.into(),
        invite("i1", 2, 300, true),
        WithdrawInvitation { id: 300 }.into(),
        CountVideos {}.into(),
        set_webhook(hook, Some("u")),
        AckEvents { hook, until: 300 }.into(),
    ]
}

/// The forms with which an inviter and a new user follow each other.
pub(crate) fn follow_operations() -> [Operation; 2] {
    let mut all = [invite("i1", 2, 300, false), join("Al", Some("i1"), None)];
    for operation in &mut all {
        match operation {
            Operation::CreateInvitation(it) => it.follows = true,
            Operation::Register(it) => it.follows_inviter = true,
            _ => unreachable!(),
        }
    }
    all
}

pub(crate) fn follow_records(out: &mut String) {
    let invitation = Invitation {
        code: CodeHash([1; 32]),
        id: 300,
        uses_left: 2,
        expires: Timestamp(9),
        note: "n".to_owned(),
        creator: Some(UserId(1025)),
        follows: true,
    };
    line(out, "Invitation", &invitation);
}

pub(crate) fn rejections() -> Vec<Rejection> {
    let quota = Daily::Comments;
    let limit = 2;
    let retry_ms = 300;
    vec![
        Rejection::RegistrationClosed,
        Rejection::InvitationRequired,
        Rejection::InvitationNotFound,
        Rejection::TooManyInvitations,
        Rejection::NameConfusable,
        Rejection::StorageQuota { limit, used: 300 },
        Rejection::DailyQuota {
            quota,
            limit,
            retry_ms,
        },
        Rejection::RepeatedComment { limit, retry_ms },
    ]
}

pub(crate) fn records(out: &mut String) {
    let code = CodeHash([1; 32]);
    let time = Timestamp(9);
    let note = "n".to_owned();
    line(
        out,
        "Invitation",
        &Invitation {
            code,
            id: 300,
            uses_left: 2,
            expires: time,
            note,
            creator: None,
            follows: false,
        },
    );
    line(
        out,
        "DailyUse",
        &DailyUse {
            day: 300,
            counts: [1, 2, 3],
            texts: vec![(4, 5)],
            new_account_actions: 0,
            imports: 0,
        },
    );
    let target = Some(Target {
        url: "u".to_owned(),
        secret: [1; 32],
    });
    line(
        out,
        "Webhook",
        &Webhook {
            first: 1,
            next: 300,
            dropped: 2,
            target,
        },
    );
    let subject = Subject::AvatarRemoved(UserId(1025));
    line(
        out,
        "QueuedEvent",
        &QueuedEvent {
            created: time,
            subject,
        },
    );
}

/// Parses a line of a script. `user` is the one that the first word names.
pub(crate) fn operation(word: &str, args: &Args, user: UserId) -> Option<Operation> {
    let hook = || Hook::ALL.into_iter().find(|it| it.name() == args.word(0));
    let form = args.number("form");
    Some(match word {
        "index_names" => IndexNames {
            last: user,
            forms: vec![form?],
        }
        .into(),
        "create_invitation" | "invite_to_follow" => {
            let is_operator = args.option("by") == Some("operator");
            let uses = args.number("uses")?;
            let mut invitation = invite(args.word(0), uses, args.number("ms")?, is_operator);
            if let Operation::CreateInvitation(it) = &mut invitation {
                it.follows = word == "invite_to_follow";
                if args.has("first_admin") {
                    it.note = FIRST_ADMIN.to_owned();
                }
            }
            invitation
        }
        "withdraw_invitation" => WithdrawInvitation {
            id: args.number("id")?,
        }
        .into(),
        "set_webhook" => set_webhook(hook()?, args.option("url")),
        "ack_events" => AckEvents {
            hook: hook()?,
            until: args.number("until")?,
        }
        .into(),
        _ => return None,
    })
}

/// Makes a world store all keys of this area, if it then has a user and an upload.
pub(crate) fn prepare(world: &mut World) {
    let edits = vec![SettingEdit {
        name: "quota.uploads_per_day".to_owned(),
        value: "99".to_owned(),
        seen: 0,
    }];
    let (author, reason) = Default::default();
    let last = UserId(0);
    let forms = vec![300];
    for operation in [
        ChangeSettings {
            edits,
            author,
            reason,
        }
        .into(),
        invite("i1", 2, 300, true),
        IndexNames { last, forms }.into(),
        set_webhook(Hook::Moderation, Some("u")),
    ] {
        assert_eq!(world.run("", operation), Reply::Done);
    }
}

#[test]
fn slow_invitations_and_queues_are_bounded() {
    let mut world = World::default();
    let hook = Hook::Moderation;
    world.run("", level::raise(level::LATEST));
    for number in 0..=INVITATIONS_MAX {
        let reply = world.run("", invite(&number.to_string(), 1, 5_000, true));
        let is_rejected = reply == Reply::Rejected(Rejection::TooManyInvitations);
        assert_eq!(is_rejected, number == INVITATIONS_MAX);
    }
    world.now += 5_000;
    assert_eq!(world.run("", invite("i1", 1, 1, true)), Reply::Done);

    world.run("", set_webhook(hook, Some("u")));
    world.register("alice");
    let webhook = |world: &World| outbox::webhook(&world.memory, hook).unwrap();
    let full = Webhook {
        next: QUEUED_MAX,
        ..webhook(&world)
    };
    world
        .memory
        .commit([(key::WebhookOf { hook: 0 }.encode(), Some(full.encode()))].into());
    world.register("bob");
    let kept = world
        .memory
        .pairs()
        .filter(|(key, _)| key.starts_with(key::Outbox::TAG));
    assert_eq!((kept.count(), webhook(&world).dropped), (1, 1));
    world.run(
        "",
        AckEvents {
            hook,
            until: u64::MAX,
        }
        .into(),
    );
    assert_eq!(webhook(&world).first, 1 + ACKED_MAX);
}

#[test]
fn only_the_first_user_with_the_marked_invitation_becomes_an_admin() {
    for (note, first) in [(FIRST_ADMIN, Role::Admin), ("a friend", Role::User)] {
        let mut world = World::default();
        world.run("", level::raise(level::LATEST));
        let name = "registration".to_owned();
        let value = "invite".to_owned();
        let seen = 0;
        let change = ChangeSettings {
            edits: vec![SettingEdit { name, value, seen }],
            author: String::new(),
            reason: String::new(),
        };
        world.run("", change.into());
        let invitation = CreateInvitation {
            code: CodeHash(token("i1").0),
            uses: 2,
            lifetime_ms: 300,
            note: note.to_owned(),
            is_operator: true,
            follows: false,
        };
        world.run("", invitation.into());
        for (name, role) in [("alice", first), ("bob", Role::User)] {
            let Reply::Registered { user } = world.run("", join(name, Some("i1"), None)) else {
                panic!("{name} cannot register");
            };
            let found = model::moderation::role::effective(&world.memory, user);
            assert_eq!(found, Ok(role), "{name} with {note:?}");
        }
        assert_eq!(world.recount().differences, []);
    }
}

fn join(name: &str, invitation: Option<&str>, form: Option<u64>) -> Operation {
    let invitation = invitation.map(|label| CodeHash(token(label).0));
    let forms = NameForms {
        own: Vec::from_iter(form),
        conflicting: Vec::from_iter(form),
    };
    Register {
        invitation,
        forms,
        ..Register::new(name.to_owned(), "$old".to_owned(), token(name))
    }
    .into()
}

fn invite(label: &str, uses: u64, lifetime_ms: u64, is_operator: bool) -> Operation {
    let code = CodeHash(token(label).0);
    let note = "n".to_owned();
    CreateInvitation {
        code,
        uses,
        lifetime_ms,
        note,
        is_operator,
        follows: false,
    }
    .into()
}

fn set_webhook(hook: Hook, url: Option<&str>) -> Operation {
    let target = url.map(|url| Target {
        url: url.to_owned(),
        secret: [0; 32],
    });
    SetWebhook { hook, target }.into()
}
