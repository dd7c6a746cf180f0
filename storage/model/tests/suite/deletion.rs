//! Purges in steps of every size: consistency after each step, racing commands, legal holds, and what remains.
use model::account::profile::SetAvatar;
use model::account::{CodeHash, IssueResetCode, ResetPassword};
use model::cluster::import::{Import, OldComment, OldMessage, OldRecord, OldUser};
use model::engine::apply::apply;
use model::engine::command::{Operation, Reply};
use model::engine::idempotency::Idempotent;
use model::engine::key::{self, Key};
use model::engine::level;
use model::engine::overlay::Changes;
use model::engine::record::Record as _;
use model::id::{CommentId, NodeId, UserId, VideoId};
use model::moderation::Subject;
use model::moderation::action::Measure;
use model::privacy::SetPrivacy;
use model::privacy::block::{SetBlock, SetMute};
use model::privacy::deletion::{DeleteAccount, DeleteVideo, ForceDelete};
use model::privacy::purge::{self, Part, Pending, Position, Purge, PurgeId};
use model::social::comment::{AddComment, AddReply};
use model::social::favorite::{Like, Unlike};
use model::social::message::SendMessage;
use model::social::relation::{Follow, Unfollow};
use model::time::Timestamp;
use model::video::EditVideo;
use model::video::job::{ClaimJob, JobId, Task};
use model::video::media::{ChooseCover, Need, RecordCleaning};

use crate::samples::{blob, properties};
use crate::world::{World, idempotency_key};

/// The kinds of keys that name a file until it is swept.
const REPLACED: [&str; 3] = ["ReplacedBlob", "ReplacedOf", "ReplacedOwner"];

const CODE: CodeHash = CodeHash([1; 32]);

pub(crate) fn operations() -> Vec<Operation> {
    let user = UserId(1025);
    let video = VideoId(2049);
    let verified_hash = "$h".to_owned();
    let id = PurgeId::of_video(user, video);
    vec![
        DeleteVideo { video }.into(),
        DeleteAccount { verified_hash }.into(),
        ForceDelete::Account(user).into(),
        Purge { id, limit: 300 }.into(),
    ]
}

pub(crate) fn pending() -> Pending {
    Pending {
        queued: Timestamp(9),
        comments: 300,
        position: Position {
            stage: 4,
            from: vec![0x52],
            messages: 7,
        },
        skipped: Some(UserId(1025)),
    }
}

/// Adds a deleted account whose purges have not begun.
pub(crate) fn add_data(world: &mut World, video: VideoId) {
    let user = world.register("leaver");
    let text = "bye".to_owned();
    world.run("leaver", AddComment { video, text }.into());
    world.run("", ForceDelete::Account(user).into());
}

/// The user "gone" has data of every kind and level. All texts and files of that user contain the name.
struct Fixture {
    world: World,
    gone: UserId,
    video: VideoId,
    bob: UserId,
    bobs: VideoId,
}

impl Fixture {
    fn new() -> Self {
        let mut world = World::at_level(1000, level::V0_11);
        let [gone, bob, carol, dora] =
            ["gone", "bob", "carol", "dora"].map(|it| world.register(it));
        let video = world.publish("gone", "gone-1");
        let bobs = world.publish("bob", "bob-1");
        let second = world.publish("gone", "gone-2");
        let mut fixture = Self {
            world,
            gone,
            video,
            bob,
            bobs,
        };
        let first = fixture.comment("gone", bobs, None);
        fixture.comment("bob", video, None);
        fixture.run("", level::raise(level::LATEST));
        fixture.run("gone", crate::pins::pin(second));
        for name in ["gone-a", "gone-b"] {
            let mut image = blob(name, "image/jpeg");
            image.sha256[0] = name.as_bytes()[5];
            fixture.run("gone", SetAvatar { image: Some(image) });
        }
        fixture.run(
            "",
            IssueResetCode {
                user: gone,
                code: CODE,
                mailed_to: None,
            },
        );
        fixture.world.remove_media(video);
        let cleaned = Some(blob("gone-clean", "video/mp4"));
        let properties = properties(Need::Playable);
        fixture.run(
            "",
            RecordCleaning {
                video,
                cleaned,
                properties,
            },
        );
        fixture.comment("carol", bobs, Some(first));
        let thread = fixture.comment("bob", bobs, None);
        fixture.comment("gone", bobs, Some(thread));
        fixture.comment("carol", second, None);
        fixture.add_relations([carol, dora], second);
        fixture
    }

    fn add_relations(&mut self, [carol, dora]: [UserId; 2], second: VideoId) {
        let Self {
            gone,
            video,
            bob,
            bobs,
            ..
        } = *self;
        for (name, user, video) in [
            ("gone", bob, bobs),
            ("bob", gone, video),
            ("carol", gone, second),
        ] {
            for operation in [
                Operation::from(Follow { user }),
                Unfollow { user }.into(),
                Follow { user }.into(),
                Like { video }.into(),
                Unlike { video }.into(),
                Like { video }.into(),
                SendMessage::text(user, name.to_owned()).into(),
                SendMessage::text(user, name.to_owned()).into(),
            ] {
                self.run(name, operation);
            }
        }
        for (name, user) in [("gone", carol), ("dora", gone)] {
            self.run(name, Follow { user });
            self.run(name, Unfollow { user });
        }
        for name in ["gone", "dora"] {
            self.run(
                name,
                SetPrivacy {
                    is_private: Some(true),
                    ..SetPrivacy::default()
                },
            );
        }
        self.run("dora", Follow { user: gone });
        self.run("gone", Follow { user: dora });
        self.run(
            "gone",
            SetMute {
                user: carol,
                is_on: true,
            },
        );
        let operation = Box::new(Like { video }.into());
        self.run(
            "gone",
            Idempotent {
                key: idempotency_key("k"),
                operation,
                fingerprint: None,
            },
        );
    }

    fn run(&mut self, actor: &str, operation: impl Into<Operation>) -> Reply {
        let reply = self.world.run(actor, operation.into());
        assert!(!matches!(reply, Reply::Rejected(_)), "{reply:?}");
        assert_eq!(self.world.recount().differences, []);
        reply
    }

    fn comment(&mut self, actor: &str, video: VideoId, parent: Option<CommentId>) -> CommentId {
        let text = actor.to_owned();
        let reply = match parent {
            Some(reply_to) => self.run(
                actor,
                AddReply {
                    video,
                    reply_to,
                    text,
                },
            ),
            None => self.run(actor, AddComment { video, text }),
        };
        match reply {
            Reply::Commented { comment } | Reply::Replied { comment, .. } => comment.id,
            other => panic!("{other:?}"),
        }
    }

    /// Runs all purges that do not have to wait, and calls `between` before each step. Returns their number.
    fn purge(&mut self, limit: u32, mut between: impl FnMut(&mut Self)) -> usize {
        for steps in 0..500 {
            between(self);
            let next = |part| purge::next(&self.world.memory, part, UserId(0)).unwrap();
            let Some(id) = Part::ALL.into_iter().find_map(next) else {
                return steps;
            };
            self.run("", Purge { id, limit });
        }
        panic!("the purges do not end");
    }

    /// Returns the records as text. Deduplication records and the clock are omitted.
    fn records(&self) -> Vec<String> {
        let rows = self
            .world
            .memory
            .pairs()
            .map(|it| (key::row(it.0).unwrap(), it));
        rows.filter(|(row, _)| !["Request", "Watermarks"].contains(&row.name))
            .map(|(row, (key, value))| {
                key::describe(key) + " = " + &(row.describe_value)(value).unwrap()
            })
            .collect()
    }

    /// Returns the kinds of keys whose records contain `text`.
    fn kinds_with(&self, text: &str) -> Vec<String> {
        let records = self.records().into_iter().filter(|it| it.contains(text));
        let mut kinds: Vec<_> = records
            .map(|it| it.split(' ').next().unwrap().to_owned())
            .collect();
        kinds.dedup();
        kinds
    }

    /// Returns the kinds of keys that contain `id`, except the erasure journal, which records the deletion itself.
    fn kinds_naming(&self, id: impl std::fmt::Debug) -> Vec<String> {
        let mut kinds = self.kinds_with(&format!("{id:?}"));
        kinds.retain(|kind| kind != key::Journal::NAME);
        kinds
    }

    fn set_hold(&mut self, user: UserId, is_on: bool) {
        let measure = if is_on {
            Measure::LegalHold
        } else {
            Measure::ReleaseHold
        };
        self.run("", crate::moderation::decide(Subject::User(user), measure));
    }
}

#[test]
fn an_account_is_purged_completely_in_steps_of_any_size() {
    let mut previous = usize::MAX;
    for limit in [1, 2, 5, 1000] {
        let mut fixture = Fixture::new();
        fixture.run("", ForceDelete::Account(fixture.gone));
        let steps = fixture.purge(limit, |_| ());
        assert!(steps < previous, "{steps} steps of {limit} keys");
        previous = steps;

        assert_eq!(fixture.kinds_with("gone"), REPLACED);
        let kinds = fixture.kinds_naming(fixture.gone);
        assert_eq!(
            kinds,
            [
                "UserById",
                "VideoById",
                "ConversationOf",
                "MessageIn",
                "Inbox",
                "ReplacedOf",
                "ReplacedOwner"
            ]
        );
        assert_eq!(
            fixture.kinds_naming(fixture.video),
            ["VideoById", "ReplacedOf"]
        );
        let report = fixture.world.recount();
        assert_eq!(
            [report.comments, report.favorites, report.follows],
            [1, 0, 0]
        );
        assert_eq!(
            fixture.kinds_with("text: \"bob\""),
            ["CommentOn", "MessageIn"]
        );
    }
}

/// Returns commands about a deleted user and that user's video.
fn racing(user: UserId, video: VideoId) -> [Operation; 10] {
    let text = String::new;
    [
        Like { video }.into(),
        AddComment {
            video,
            text: text(),
        }
        .into(),
        EditVideo::title(video, Some(text())).into(),
        ChooseCover { video, time_ms: 0 }.into(),
        Follow { user }.into(),
        SetBlock { user, is_on: true }.into(),
        SendMessage::text(user, text()).into(),
        IssueResetCode {
            user,
            code: CODE,
            mailed_to: None,
        }
        .into(),
        ResetPassword {
            user,
            code: CODE,
            password_hash: text(),
        }
        .into(),
        ForceDelete::Account(user).into(),
    ]
}

#[test]
fn commands_that_race_with_a_purge_are_rejected() {
    let mut fixture = Fixture::new();
    let Fixture {
        gone: user, video, ..
    } = fixture;
    fixture.run(
        "gone",
        DeleteAccount {
            verified_hash: "$h".to_owned(),
        },
    );
    fixture.purge(1, |fixture| {
        let is_video_deleted = fixture.kinds_with(&format!("Newest({video:?})")).is_empty();
        let job = JobId {
            task: Task::Backfill,
            author: user,
            video,
        };
        let cleaned = None;
        let properties = properties(Need::Smaller);
        let media = [
            ClaimJob {
                job,
                node: NodeId(1),
                lease: 1,
                lease_ms: 1,
            }
            .into(),
            RecordCleaning {
                video,
                cleaned,
                properties,
            }
            .into(),
        ];
        for operation in racing(user, video)
            .into_iter()
            .chain(media.into_iter().filter(|_| is_video_deleted))
        {
            for actor in ["gone", "bob"] {
                let command = fixture.world.command(Some(actor), operation.clone());
                let reply = apply(&fixture.world.memory, command).unwrap().reply;
                assert!(
                    matches!(reply, Reply::Rejected(_)),
                    "{operation:?}: {reply:?}"
                );
            }
        }
    });
}

#[test]
fn slow_others_may_undo_their_own_actions_at_any_step() {
    for undo_at in 0..60 {
        let mut fixture = Fixture::new();
        let mut step = 0;
        let Fixture {
            gone: user, video, ..
        } = fixture;
        fixture.run("", ForceDelete::Account(user));
        fixture.purge(1, |fixture| {
            if step == undo_at {
                fixture.world.run("bob", Unlike { video }.into());
                fixture.world.run("bob", Unfollow { user }.into());
            }
            step += 1;
        });
        assert_eq!(fixture.kinds_with("Ended"), [""; 0], "at step {undo_at}");
    }
}

#[test]
fn a_legal_hold_keeps_everything_that_its_user_owns_or_wrote() {
    let mut fixture = Fixture::new();
    let Fixture {
        gone,
        video,
        bob,
        bobs,
        ..
    } = fixture;
    fixture.purge(1000, |_| ());
    fixture.set_hold(gone, true);
    fixture.run("gone", DeleteVideo { video });
    fixture.run("bob", DeleteVideo { video: bobs });
    fixture.run("", ForceDelete::Account(gone));
    let texts = |fixture: &Fixture| {
        let records = fixture.records().into_iter();
        records.filter(|it| it.contains("\"gone")).count()
    };
    let before = texts(&fixture);
    fixture.purge(2, |_| ());
    assert_eq!(texts(&fixture), before);
    assert_eq!(fixture.kinds_with("bob-1"), REPLACED);
    let id = PurgeId::of_video(bob, bobs);
    let reply = fixture.world.run("", Purge { id, limit: 9 }.into());
    assert!(matches!(reply, Reply::Rejected(_)), "{reply:?}");

    fixture.set_hold(gone, false);
    fixture.purge(2, |_| ());
    assert_eq!(fixture.kinds_with("gone"), REPLACED);
    assert_eq!(fixture.world.recount().comments, 0);
    assert_eq!(purge::oldest(&fixture.world.memory), Ok(None));
}

#[test]
fn an_import_adds_nothing_for_a_deleted_user() {
    let mut fixture = Fixture::new();
    let user = |old, name: &str| {
        let name = name.to_owned();
        let password_hash = String::new();
        OldRecord::User(OldUser {
            old,
            name,
            password_hash,
            registered: Timestamp(1),
        })
    };
    let text = "left".to_owned();
    let created = Timestamp(1);
    let message = |old, from, to| {
        OldRecord::Message(OldMessage {
            old,
            from,
            to,
            text: text.clone(),
            created,
        })
    };
    fixture.run(
        "",
        Import {
            records: vec![user(1, "left"), user(2, "stays"), message(1, 1, 2)],
        },
    );
    let left = model::account::user::named(&fixture.world.memory, "left")
        .unwrap()
        .unwrap();
    let imported = key::Imported { noun: 2, old: 1 }.encode();
    fixture
        .world
        .memory
        .commit(Changes::from([(imported, Some(fixture.bobs.0.encode()))]));
    fixture.run("", ForceDelete::Account(left));
    fixture.purge(3, |_| ());

    let before = fixture.records();
    let records = vec![
        user(1, "other"),
        user(3, "LEFT"),
        message(2, 1, 2),
        message(3, 2, 1),
        OldRecord::Comment(OldComment {
            old: 1,
            video: 1,
            author: 1,
            text: text.clone(),
            created,
        }),
        OldRecord::Like { user: 1, video: 1 },
        OldRecord::Follow {
            follower: 1,
            followee: 2,
        },
        OldRecord::Follow {
            follower: 2,
            followee: 1,
        },
    ];
    fixture.run("", Import { records });
    assert_eq!(fixture.records(), before);
    assert_eq!(fixture.kinds_with("left"), [""; 0]);
}
