//! Samples and script syntax of bookmarks, reposts, muted words, statistics, and changes to comments and messages.
use model::engine::command::{Operation, Reply};
use model::engine::level;
use model::engine::record;
use model::id::{CommentId, MessageId, UserId, VideoId};
use model::privacy::journal;
use model::privacy::visibility::VideoRef;
use model::social::comment::change::{EditComment, LikeComment, PinComment};
use model::social::conversation::{Folder, ResolveMessageRequest};
use model::social::message::{self, DeleteMessage, Part, SendMessage};
use model::social::saved::{Collection, Saved, SetSaved};
use model::time::Timestamp;
use model::video::statistics::{PlayList, Plays, Statistics};
use model::video::viewing::{self, CountViews, Group, MuteWords, RecordViews, Signal};

use crate::formats::line;
use crate::scripts::line::Args;
use crate::world::World;

/// What a command is about.
pub(crate) type Ids = (VideoId, CommentId, UserId, MessageId);

fn plays(video: VideoId) -> PlayList {
    PlayList(vec![(
        video,
        Plays {
            guests: 1,
            ..Plays::one(300, 1_000)
        },
    )])
}

fn all(
    (video, comment, user, message): Ids,
    collection: Collection,
    is_on: bool,
) -> [Operation; 8] {
    let (words, views) = (
        Vec::from_iter(is_on.then(|| "w".to_owned())),
        RecordViews {
            groups: vec![Group::new(user, 0, vec![(video, Signal::Skipped)])],
            plays: None,
        },
    );
    [
        SetSaved {
            collection,
            video,
            is_on,
        }
        .into(),
        MuteWords {
            words,
            personalize: None,
        }
        .into(),
        RecordViews {
            plays: Some(plays(video)),
            ..views
        }
        .into(),
        LikeComment {
            video,
            comment,
            is_on,
        }
        .into(),
        EditComment {
            video,
            comment,
            text: "edited".to_owned(),
        }
        .into(),
        PinComment {
            video,
            comment,
            is_on,
        }
        .into(),
        DeleteMessage { to: user, message }.into(),
        ResolveMessageRequest {
            peer: user,
            is_accepted: is_on,
        }
        .into(),
    ]
}

pub(crate) fn operations() -> [Operation; 8] {
    all(
        (VideoId(2), CommentId(3), UserId(4), MessageId(300)),
        Collection::Reposts,
        true,
    )
}

/// The words `repost` and `off` select the variants.
pub(crate) fn operation(word: &str, args: &Args, ids: Ids) -> Option<Operation> {
    let has = |flag| args.words.iter().any(|it| it == flag);
    let collection = if has("repost") {
        Collection::Reposts
    } else {
        Collection::Bookmarks
    };
    all(ids, collection, !has("off"))
        .into_iter()
        .find(|it| crate::samples::word(it) == word)
}

/// `video` is by alice and has comments. Carol has written to her.
pub(crate) fn add_data(world: &mut World, video: VideoId, carol: UserId) {
    let text = "deleted".to_owned();
    let Reply::Sent { message, .. } = world.run(
        "alice",
        SendMessage {
            to: carol,
            text,
            video: None,
        }
        .into(),
    ) else {
        panic!("the message was not sent");
    };
    assert_eq!(
        world.run("alice", DeleteMessage { to: carol, message }.into()),
        Reply::Done
    );
    let comments = model::social::comment::of_video(&world.memory, None, video, None, 1);
    let ids = (video, comments.unwrap().unwrap()[0].id, carol, MessageId(0));
    let [bookmark, mute, plays, like, _, pin, ..] = all(ids, Collection::Bookmarks, true);
    let [repost, ..] = all(ids, Collection::Reposts, true);
    let [.., decline] = all(ids, Collection::Reposts, false);
    for (actor, operation) in [
        ("bob", bookmark),
        ("bob", repost),
        ("bob", mute),
        ("bob", like),
        ("alice", pin),
        ("alice", decline),
        ("", plays.clone()),
    ] {
        assert_eq!(world.run(actor, operation), Reply::Done);
    }
    let batches = (Timestamp(0), viewing::progress(&world.memory).unwrap().last);
    world.run(
        "",
        CountViews {
            batches,
            views: Vec::new(),
        }
        .into(),
    );
    world.run("", plays);
}

pub(crate) fn records(out: &mut String) {
    let (video, time) = (VideoId(2049), Timestamp(9));
    line(
        out,
        "Saved",
        &Saved {
            bookmark: 1,
            repost: 300,
        },
    );
    line(
        out,
        "VideoRef",
        &VideoRef {
            id: video,
            link: Some(300),
        },
    );
    line(out, "Vec<String>", &vec!["w".to_owned()]);
    line(out, "CommentId", &CommentId(3073));
    line(out, "Folder", &Folder::Declined);
    line(out, "PlayList", &plays(video));
    line(
        out,
        "Statistics",
        &Statistics {
            plays: plays(video).0[0].1,
            days: [(300, (2, 1))].into(),
        },
    );
    line(
        out,
        "VideoCounts",
        &record::VideoCounts {
            guest_play_count: 300,
            ..Default::default()
        },
    );
    line(
        out,
        "Preferences",
        &viewing::Preferences {
            cleared: 300,
            ..Default::default()
        },
    );
    let (author, text, edited) = (UserId(1025), "e".to_owned(), Some(time));
    line(
        out,
        "Comment",
        &record::Comment {
            author,
            text,
            created: time,
            reply_to: None,
            reply_count: 0,
            like_count: 300,
            edited,
        },
    );
}

#[test]
fn a_restore_deletes_a_message_again() {
    let mut world = World::at(1_000);
    world.run("", level::raise(level::LATEST));
    let (alice, to) = (world.register("alice"), world.register("bob"));
    let Reply::Sent { message, .. } = world.run(
        "alice",
        SendMessage {
            to,
            text: "secret".to_owned(),
            video: None,
        }
        .into(),
    ) else {
        panic!("the message was not sent");
    };
    let mut restored = world.memory.clone();
    world.run("alice", DeleteMessage { to, message }.into());
    let entries = journal::entries(&world.memory, 1..=1).unwrap();
    restored.commit(journal::repeat(&restored, &entries).unwrap());
    assert!(
        message::between(&restored, to, alice, Part::Latest, 1)
            .unwrap()
            .unwrap()[0]
            .is_deleted()
    );
}
