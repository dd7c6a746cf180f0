//! Samples and script syntax of descriptions and captions.
use model::engine::command::{Operation, Reply};
use model::error::Rejection;
use model::id::{NodeId, VideoId};
use model::video::EditVideo;
use model::video::details::{
    self, AnnounceTranscriber, Captions, Changes, Cue, Cues, Permissions, SetCaptions, Version,
};
use model::video::schedule::PublishAt;

use crate::scripts::line::Args;
use crate::world::World;

/// Has one cue, unless `text` is `None`.
pub(crate) fn captions(language: &str, text: Option<&str>) -> Captions {
    let cue = text.map(|text| Cue {
        start_ms: 1,
        end_ms: 300,
        text: text.to_owned(),
    });
    Captions {
        language: language.to_owned(),
        cues: Cues(Vec::from_iter(cue)),
    }
}

pub(crate) fn operations(video: VideoId) -> [Operation; 3] {
    let changes = Changes {
        description: Some("d".to_owned()),
        language: Some("de".to_owned()),
        is_opted_out: Some(true),
        permissions: Permissions::default(),
    };
    let edit = EditVideo::title(video, None);
    let captions = captions("en", Some("c"));
    [
        EditVideo {
            details: Some(changes),
            ..edit
        }
        .into(),
        SetCaptions {
            video,
            captions,
            replaces: None,
        }
        .into(),
        AnnounceTranscriber { node: NodeId(1) }.into(),
    ]
}

pub(crate) fn replace_captions(video: VideoId) -> Operation {
    SetCaptions {
        video,
        captions: captions("en", Some("c")),
        replaces: Some(Version(Some(300))),
    }
    .into()
}

/// Returns the two forms that have the permissions, each with all earlier fields.
pub(crate) fn permission_operations(video: VideoId) -> [Operation; 2] {
    let mut publish = crate::dates::dated("k", Some(300), Some(400));
    publish.details.permissions.allows_downloads = Some(true);
    publish.remix = Some(crate::remix::stitch(video));
    let changes = Changes {
        description: Some("d".to_owned()),
        permissions: Permissions {
            allows_downloads: Some(false),
            allows_remixes: Some(true),
        },
        ..Changes::default()
    };
    let edit = EditVideo {
        details: Some(changes),
        publish_at: Some(PublishAt::Never),
        ..EditVideo::title(video, None)
    };
    [publish.into(), edit.into()]
}

pub(crate) fn edit_with_cover(video: VideoId) -> Operation {
    let [_, Operation::EditVideo(edit)] = permission_operations(video) else {
        panic!("the second sample is an edit");
    };
    let cover_ms = Some(300);
    EditVideo { cover_ms, ..edit }.into()
}

pub(crate) fn operation(word: &str, args: &Args, video: VideoId) -> Option<Operation> {
    let text = |name| args.option(name).map(str::to_owned);
    Some(match word {
        "edit_details" | "edit_permissions" | "edit_with_cover" => {
            let changes = Changes {
                description: text("description"),
                language: text("language"),
                is_opted_out: args.option("automatic").map(|it| it == "no"),
                permissions: permissions(args),
            };
            EditVideo {
                details: Some(changes),
                cover_ms: args.number("time"),
                ..EditVideo::title(video, None)
            }
            .into()
        }
        "set_captions" | "replace_captions" => SetCaptions {
            video,
            replaces: args.option("edited").map(|text| {
                let edited = captions("", Some(text)).cues;
                Version((text != "none").then(|| edited.tag()))
            }),
            captions: captions(args.word(1), args.option("text")),
        }
        .into(),
        "announce_transcriber" => AnnounceTranscriber { node: NodeId(1) }.into(),
        _ => return None,
    })
}

pub(crate) fn permissions(args: &Args) -> Permissions {
    let flag = |name| args.option(name).map(|it| it == "yes");
    Permissions {
        allows_downloads: flag("downloads"),
        allows_remixes: flag("remixes"),
    }
}

pub(crate) fn add_data(world: &mut World, author: &str, video: VideoId) {
    for operation in operations(video) {
        assert_eq!(world.run(author, operation), Reply::Done);
    }
}

fn captioned() -> (World, VideoId) {
    let mut world = World::default();
    world.run(
        "",
        model::engine::level::raise(model::engine::level::LATEST),
    );
    world.register("alice");
    let video = world.publish("alice", "v");
    add_data(&mut world, "alice", video);
    (world, video)
}

pub(crate) fn records(out: &mut String) {
    let (world, video) = captioned();
    let mut details = details::get(&world.memory, video).unwrap();
    crate::formats::line(out, "Details", &details);
    details.allows_downloads = true;
    crate::formats::line(out, "Details", &details);
    details.allows_remixes = true;
    crate::formats::line(out, "Details", &details);
    crate::formats::line(
        out,
        "Cues",
        &details::cues(&world.memory, video, "en").unwrap(),
    );
}

#[test]
fn a_video_has_at_most_ten_languages() {
    let (mut world, video) = captioned();
    let mut set = |language: &str| {
        let captions = captions(language, Some("new"));
        world.run(
            "alice",
            SetCaptions {
                video,
                captions,
                replaces: None,
            }
            .into(),
        )
    };
    (1..details::TRACKS_MAX).for_each(|it| assert_eq!(set(&format!("l{it}")), Reply::Done));
    assert_eq!(set("fr"), Reply::Rejected(Rejection::TooManyCaptions));
    assert_eq!(set("en"), Reply::Done);
    assert_eq!(world.recount().difference_count, 0);
}
