//! A restore of an earlier moment does not bring back what was withdrawn since.
use model::engine::command::{Operation, Reply};
use model::engine::key;
use model::engine::level;
use model::engine::memory::Memory;
use model::engine::read::Read as _;
use model::id::{CommentId, MessageId, UserId, VideoId};
use model::moderation::action::Measure;
use model::moderation::admin::Administer;
use model::moderation::{Decide, Subject};
use model::privacy::deletion::DeleteVideo;
use model::privacy::visibility::Role;
use model::social::comment::AddComment;
use model::social::comment::change::LikeComment;
use model::social::conversation::{self, Folder, ResolveMessageRequest};
use model::social::favorite::{Like, Unlike};
use model::social::message::{DeleteMessage, Emoji, React, SendMessage};
use model::social::saved::{Collection, SetSaved};
use model::video::pin::{self, PinVideo};

use crate::world::World;

/// Anna, an admin, has a video with a comment, and has sent a message request to Ben.
struct Scene {
    world: World,
    anna: UserId,
    ben: UserId,
    video: VideoId,
    comment: CommentId,
    message: MessageId,
}

impl Scene {
    fn new() -> Self {
        let mut world = World::default();
        world.run("", level::raise(level::LATEST));
        let anna = world.register("anna");
        let ben = world.register("ben");
        let promotion = Decide {
            subject: Some(Subject::User(anna)),
            appeal: None,
            measure: Measure::SetRole(Role::Admin),
            reason: "founder".to_owned(),
            is_operator: true,
            version: None,
        };
        world.run("", promotion.into());
        let video = world.publish("anna", "film");
        let text = "hello".to_owned();
        let added = AddComment {
            video,
            text: text.clone(),
        };
        let Reply::Commented { comment } = world.run("anna", added.into()) else {
            panic!("no comment");
        };
        let sent = SendMessage {
            to: ben,
            text,
            video: None,
            keeps_unread: false,
            reply_to: None,
        };
        let Reply::Sent { message, .. } = world.run("anna", sent.into()) else {
            panic!("no message");
        };
        Self {
            world,
            anna,
            ben,
            video,
            comment: comment.id,
            message,
        }
    }

    fn run(&mut self, actor: &str, operation: impl Into<Operation>) {
        let reply = self.world.run(actor, operation.into());
        assert!(!matches!(reply, Reply::Rejected(_)), "{reply:?}");
    }

    /// Adds or withdraws everything that [`Self::present`] lists.
    fn set_all(&mut self, is_on: bool) {
        let Self {
            video,
            comment,
            message,
            ben: peer,
            ..
        } = *self;
        match is_on {
            true => self.run("ben", Like { video }),
            false => self.run("ben", Unlike { video }),
        }
        self.run(
            "ben",
            LikeComment {
                video,
                comment,
                is_on,
            },
        );
        for collection in [Collection::Bookmarks, Collection::Reposts] {
            self.run(
                "ben",
                SetSaved {
                    collection,
                    video,
                    is_on,
                },
            );
        }
        self.run("anna", PinVideo { video, is_on });
        let emoji = is_on.then_some(Emoji::Heart);
        self.run(
            "anna",
            React {
                peer,
                message,
                emoji,
            },
        );
        self.run("anna", Administer::Icon(is_on.then(|| [vec![1], vec![2]])));
    }

    fn present(&self) -> Vec<&'static str> {
        let Self {
            video,
            comment,
            ben: user,
            ..
        } = *self;
        let state = &self.world.memory;
        let saved = state
            .read(&key::SavedOf { user, video })
            .unwrap()
            .unwrap_or_default();
        let all = [
            ("like", state.has(&key::Favorite { video, user }).unwrap()),
            (
                "comment like",
                state
                    .has(&key::CommentLike {
                        video,
                        comment,
                        user,
                    })
                    .unwrap(),
            ),
            ("bookmark", saved.bookmark > 0),
            ("repost", saved.repost > 0),
            ("pin", pin::ids(state, self.anna).unwrap() == [video]),
            ("reaction", !reactions(state).is_empty()),
            ("icon", state.has(&key::IconTag {}).unwrap()),
        ];
        all.into_iter().filter(|it| it.1).map(|it| it.0).collect()
    }
}

fn reactions(state: &Memory) -> Vec<Emoji> {
    let messages = state.list::<key::MessageIn>((), None);
    let reactions = messages.flat_map(|it| it.unwrap().1.reactions);
    reactions.map(|it| it.emoji).collect()
}

#[test]
fn a_restore_keeps_only_what_both_states_have() {
    for (later, kept) in [(&[false][..], 0), (&[false, true], 7)] {
        let mut scene = Scene::new();
        scene.set_all(true);
        scene.world.back_up();
        later.iter().for_each(|is_on| scene.set_all(*is_on));
        scene.world.restore();
        assert_eq!(scene.present().len(), kept, "{:?}", scene.present());
    }
    let mut scene = Scene::new();
    scene.world.back_up();
    scene.set_all(true);
    scene.world.restore();
    assert_eq!(scene.present(), [""; 0]);
}

#[test]
fn a_restore_keeps_a_replaced_reaction_and_a_declined_request() {
    let mut scene = Scene::new();
    let Scene {
        anna, ben, message, ..
    } = scene;
    scene.set_all(true);
    scene.world.back_up();
    let emoji = Some(Emoji::Sadness);
    scene.run(
        "anna",
        React {
            peer: ben,
            message,
            emoji,
        },
    );
    scene.run(
        "ben",
        ResolveMessageRequest {
            peer: anna,
            is_accepted: false,
        },
    );
    scene.world.restore();

    let state = &scene.world.memory;
    let folder = conversation::folder(state, ben, anna).unwrap();
    assert_eq!(
        (reactions(state), folder),
        (vec![Emoji::Sadness], Folder::Declined)
    );
}

#[test]
fn what_a_deletion_has_removed_returns_when_that_is_undone() {
    let mut scene = Scene::new();
    let Scene {
        ben: to,
        video,
        message,
        ..
    } = scene;
    scene.set_all(true);
    let before = scene.present();
    scene.world.back_up();
    scene.run("anna", DeleteVideo { video });
    scene.run("anna", DeleteMessage { to, message });
    scene.world.restore_with(true);
    assert_eq!(scene.present(), before);
}
