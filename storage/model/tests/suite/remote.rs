//! Remote accounts: samples, script syntax, and a site that receives activities.
mod histories;
mod rules;

use model::engine::command::{Operation, Reply};
use model::engine::read::Read as _;
use model::engine::{key, level};
use model::federation::delivery::{AddHost, PostCopy};
use model::federation::member::Federate;
use model::federation::note::{CheckNotes, Note, RemoteNote};
use model::federation::receive::{Activity, Effect, Post, Receive, Relation};
use model::federation::remote::{self, Actor, Endpoints};
use model::federation::site::{SetFederationKey, SigningKey, needs_key};
use model::id::{CommentId, UserId, VideoId};
use model::moderation::action::Measure;
use model::moderation::{Decide, Subject};
use model::privacy::purge::{self, Part, Purge};
use model::social::comment::{self, CommentItem};
use model::time::Timestamp;

use crate::formats::line;
use crate::scripts::line::Args;
use crate::world::World;

const ANN: &str = "ann@a.example";
const BEN: &str = "ben@b.example";

/// A site on which mei has opted in, and has published `video`.
struct Site {
    world: World,
    mei: UserId,
    video: VideoId,
}

pub(crate) fn operations() -> [Operation; 4] {
    let kept = vec![CommentId(3)];
    let gone = vec![CommentId(300)];
    [
        from(ANN, reply(Post::Video(VideoId(2)), ANN, "1")).into(),
        CheckNotes { kept, gone }.into(),
        add_host(UserId(1), VideoId(2), 300),
        suspension(ANN).into(),
    ]
}

/// Parses `receive NAME@HOST VERB LABEL`, where the label makes the id of the activity or note.
pub(crate) fn operation(
    word: &str,
    args: &Args,
    video: Option<VideoId>,
    user: Option<UserId>,
) -> Option<Operation> {
    if word == "add_host" {
        return Some(add_host(user?, video?, args.number("id")?));
    }
    if word == "receive_suspended" {
        return Some(suspension(args.word(0)).into());
    }
    if word == "check_notes" {
        let [kept, gone] =
            ["kept", "gone"].map(|it| Vec::from_iter(args.number(it).map(CommentId)));
        return Some(CheckNotes { kept, gone }.into());
    }
    let (name, label) = (word == "receive").then(|| (args.word(0), args.word(2)))?;
    let activity = match args.word(1) {
        "follow" => add(label, Relation::Follow(user?)),
        "like" => add(label, Relation::Like(Post::Video(video?))),
        "undo" => Activity::UndoId(label.to_owned()),
        "unlike" => undo(label, Relation::Like(Post::Video(video?))),
        "create" => reply(Post::Video(video?), name, label),
        "delete" => Activity::DeleteActor,
        _ => return None,
    };
    Some(from(name, activity).into())
}

/// Adds a follow, a comment, a report, an early `Undo` and an edit of the profile. `user` has opted in, and `video` is published.
pub(crate) fn add_data(world: &mut World, user: UserId, video: VideoId) {
    for activity in [
        add("f", Relation::Follow(user)),
        reply(Post::Video(video), ANN, "1"),
        flag(user, None),
        undo("l", Relation::Like(Post::Video(video))),
    ] {
        assert_eq!(world.run("", from(ANN, activity).into()), Reply::Done);
    }
    for update in [suspension(ANN), from(ANN, Activity::UpdateActor)] {
        assert_eq!(world.run("", update.into()), Reply::Done);
    }
}

pub(crate) fn records(out: &mut String) {
    fn first<K: key::Key>(world: &World) -> K::Value {
        world.memory.list::<K>((), None).next().unwrap().unwrap().1
    }
    let Site {
        mut world,
        mei,
        video,
    } = Site::new();
    add_data(&mut world, mei, video);
    line(
        out,
        "remote::RemoteAccount",
        &first::<key::RemoteOf>(&world),
    );
    line(out, "edge::Receipt", &first::<key::ReceiptOf>(&world));
    line(out, "edge::Edge", &first::<key::EdgeById>(&world));
    let note = RemoteNote {
        checked: Timestamp(1008),
        ..first::<key::NoteOf>(&world)
    };
    line(out, "note::RemoteNote", &note);
    world.run("", suspension(ANN).into());
    line(
        out,
        "remote::RemoteAccount",
        &first::<key::RemoteOf>(&world),
    );
    line(out, "ended::EndedIds", &first::<key::EndedBy>(&world));
    line(out, "recheck::Recheck", &first::<key::RecheckOf>(&world));
}

fn url(address: &str) -> String {
    let (name, host) = address.split_once('@').unwrap();
    format!("https://{host}/{name}")
}

fn from(address: &str, activity: Activity) -> Receive {
    let actor = url(address);
    let document = Some(Box::new(Actor {
        name: address.split('@').next().unwrap().to_owned(),
        display_name: "d".to_owned(),
        bio: "b".to_owned(),
        is_suspended: false,
        endpoints: Endpoints {
            url: format!("{actor}.html"),
            inbox: format!("{actor}/inbox"),
            shared_inbox: None,
            key_id: format!("{actor}#key"),
            key: vec![1],
        },
    }));
    Receive {
        actor,
        document,
        activity,
    }
}

fn suspension(address: &str) -> Receive {
    let mut update = from(address, Activity::UpdateActor);
    update.document.as_mut().unwrap().is_suspended = true;
    update
}

fn add_host(author: UserId, video: VideoId, id: u64) -> Operation {
    let post = model::federation::post::Post::video(video);
    let inbox = "https://h.test/inbox".to_owned();
    let copies = vec![PostCopy { author, post, id }];
    AddHost { inbox, copies }.into()
}

fn add(id: &str, relation: Relation) -> Activity {
    let id = id.to_owned();
    Activity::Add { id, relation }
}

fn undo(id: &str, relation: Relation) -> Activity {
    let id = id.to_owned();
    Activity::UndoActivity { id, relation }
}

/// Returns a note whose text is its label.
fn note(address: &str, label: &str) -> Note {
    let id = format!("{}/{label}", url(address));
    Note {
        url: format!("{id}.html"),
        id,
        text: label.to_owned(),
        mentions: Vec::new(),
        updated: Some(Timestamp(5)),
    }
}

fn reply(parent: Post, address: &str, label: &str) -> Activity {
    let note = note(address, label);
    Activity::Create { parent, note }
}

fn flag(user: UserId, video: Option<VideoId>) -> Activity {
    Activity::Flag {
        id: "r".to_owned(),
        users: vec![user],
        posts: Vec::from_iter(video.map(Post::Video)),
        text: "t".to_owned(),
    }
}

fn decision(subject: Subject, measure: Measure) -> Decide {
    Decide {
        subject: Some(subject),
        appeal: None,
        measure,
        reason: "r".to_owned(),
        is_operator: true,
        version: None,
    }
}

impl Site {
    fn new() -> Self {
        let mut world = World::at(1000);
        world.run("", level::raise(level::LATEST));
        let mut site = Self {
            world,
            mei: UserId(0),
            video: VideoId(0),
        };
        site.set("federation.mode", "open");
        let rotation = needs_key(&site.world.memory).unwrap().unwrap();
        let origin = "https://yin.example".to_owned();
        let key = SigningKey(vec![1]);
        site.run(
            "",
            SetFederationKey {
                origin,
                key,
                rotation,
            },
        );
        site.mei = site.member("mei");
        site.video = site.world.publish("mei", "v");
        site
    }

    /// Registers a user who opts in.
    fn member(&mut self, name: &str) -> UserId {
        let user = self.world.register(name);
        let handle = Some(name.to_owned());
        let forms = Default::default();
        self.run(name, Federate { handle, forms });
        user
    }

    #[track_caller]
    fn run(&mut self, actor: &str, operation: impl Into<Operation>) {
        let reply = self.world.run(actor, operation.into());
        assert!(!matches!(reply, Reply::Rejected(_)), "{reply:?}");
    }

    fn set(&mut self, name: &str, value: &str) {
        self.run("", self.world.setting(name, value));
    }

    fn send(&mut self, address: &str, activity: Activity) -> Effect {
        self.receive(from(address, activity))
    }

    /// Applies the command, and checks that the dry run predicted it and that the state stays consistent.
    fn receive(&mut self, receive: Receive) -> Effect {
        let effect = receive.dry_run(&self.world.memory).unwrap();
        let command = self.world.command(None, receive.into());
        let outcome = self.world.apply(command);
        let writes = matches!(effect, Effect::Write | Effect::NewAccount);
        // A rejected command stores only its reply.
        assert_eq!(outcome.changes.len() > 1, writes, "{effect:?} {outcome:?}");
        assert_eq!(self.world.recount().differences, []);
        effect
    }

    fn reply(&mut self, address: &str, label: &str) -> Effect {
        self.send(address, reply(Post::Video(self.video), address, label))
    }

    fn user(&self, address: &str) -> Option<UserId> {
        remote::find(&self.world.memory, &url(address))
            .unwrap()
            .map(|it| it.0)
    }

    fn comments(&self) -> Vec<CommentItem> {
        let page = comment::of_video(&self.world.memory, None, self.video, None, 100);
        page.unwrap().unwrap().items
    }

    fn texts(&self) -> String {
        Vec::from_iter(self.comments().into_iter().map(|it| it.text)).join(" ")
    }

    fn purge(&mut self) {
        for part in Part::ALL {
            while let Some(id) = purge::next(&self.world.memory, part, UserId(0)).unwrap() {
                self.run("", Purge { id, limit: 2 });
                assert_eq!(self.world.recount().differences, []);
            }
        }
    }
}
