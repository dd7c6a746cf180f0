//! Samples, script syntax and stored data of audiences, privacy settings, blocks and follow requests.
use model::engine::command::Operation;
use model::engine::record;
use model::error::Rejection;
use model::id::{UserId, VideoId};
use model::privacy::block::{Barrier, SetBlock, SetMute};
use model::privacy::visibility::{
    Access, Audience, Labels, MessagesFrom, Privacy, Role, Standing, UserState, VideoState,
};
use model::privacy::{SetPrivacy, Sharing, WithLink};
use model::social::favorite::Like;
use model::social::relation::{AcceptFollower, Follow, RemoveFollower};
use model::time::Timestamp;
use model::video::EditVideo;
use model::video::Publish;

use crate::formats::line;
use crate::samples::{self, blob};
use crate::scripts::line::Args;
use crate::world::World;

const SENSITIVE: Labels = Labels {
    is_sensitive: true,
    is_ai_generated: false,
};

pub(crate) const REJECTIONS: [Rejection; 5] = [
    Rejection::Suspended,
    Rejection::Blocked,
    Rejection::CommentsOff,
    Rejection::MessagesRestricted,
    Rejection::CannotBlockSelf,
];

pub(crate) fn operations() -> Vec<Operation> {
    let user = UserId(1025);
    let video = VideoId(2049);
    let link = 300;
    let sharing = Sharing {
        audience: Some(Audience::Unlisted),
        comments_off: Some(true),
        link,
    };
    let operation = Box::new(Like { video }.into());
    let privacy = SetPrivacy {
        is_private: Some(true),
        hides_likes: Some(false),
        messages_from: Some(MessagesFrom::Nobody),
        default_audience: Some(Audience::Private),
        hides_sensitive: None,
        hides_ai_generated: Some(true),
    };
    let labels = SENSITIVE;
    vec![
        Publish {
            sharing,
            labels,
            ..samples::publish_video()
        }
        .into(),
        EditVideo {
            video,
            title: None,
            sharing,
            labels,
            details: None,
            publish_at: None,
            cover_ms: None,
        }
        .into(),
        WithLink { link, operation }.into(),
        privacy.into(),
        SetBlock { user, is_on: true }.into(),
        SetMute { user, is_on: true }.into(),
        AcceptFollower { user }.into(),
        RemoveFollower { user }.into(),
    ]
}

pub(crate) fn records(out: &mut String) {
    let standing = Standing {
        state: UserState::Suspended,
        role: Role::Admin,
        privacy: Privacy {
            is_private: true,
            hides_likes: false,
            messages_from: MessagesFrom::Nobody,
            default_audience: Audience::Private,
            hidden_labels: SENSITIVE,
        },
    };
    let user = record::User::new("Al".to_owned(), Timestamp(9));
    line(out, "User", &record::User { standing, ..user });
    let video = record::Video {
        origin: Default::default(),
        schedule: None,
        remix: None,
        author: UserId(1025),
        title: "t".to_owned(),
        video: blob("v", "video/mp4"),
        cover: blob("c", "image/jpeg"),
        published: Timestamp(9),
        media: None,
        access: Access {
            audience: Audience::Unlisted,
            state: VideoState::TakenDown,
            link: 300,
            comments_off: false,
            labels: SENSITIVE,
            is_source_unavailable: false,
        },
    };
    line(out, "Video", &video);
    crate::dates::records(out, video);
    let barrier = Barrier {
        blocks: true,
        is_muted: true,
        ..Barrier::default()
    };
    line(out, "Barrier", &barrier);
}

/// Makes `video` of alice private, and leaves a mute and a follow request.
pub(crate) fn add_data(world: &mut World, bob: UserId, video: VideoId) {
    let sharing = Sharing {
        audience: Some(Audience::Private),
        ..Sharing::default()
    };
    world.run(
        "alice",
        EditVideo {
            video,
            title: None,
            sharing,
            labels: Labels::default(),
            details: None,
            publish_at: None,
            cover_ms: None,
        }
        .into(),
    );
    world.run(
        "alice",
        SetMute {
            user: bob,
            is_on: true,
        }
        .into(),
    );
    let private = SetPrivacy {
        is_private: Some(true),
        ..SetPrivacy::default()
    };
    let user = world.register("hermit");
    world.run("hermit", private.into());
    world.run("carol", Follow { user }.into());
}

/// `user` and `video` are those that the first word names.
pub(crate) fn operation(
    word: &str,
    args: &Args,
    user: UserId,
    video: VideoId,
) -> Option<Operation> {
    let flag = |name| args.option(name).map(|value| value == "yes");
    let audience = args.option("audience").map(|name| match name {
        "unlisted" => Audience::Unlisted,
        "followers" => Audience::Followers,
        "friends" => Audience::Friends,
        "private" => Audience::Private,
        _ => Audience::Public,
    });
    let sharing = Sharing {
        audience,
        comments_off: flag("comments_off"),
        link: args.number("link").unwrap_or(0),
    };
    let is_on = flag("on").unwrap_or(true);
    Some(match word {
        "publish" => Publish {
            sharing,
            labels: flag("sensitive").map_or(Labels::default(), |_| SENSITIVE),
            ..crate::scripts::media::publish(args)
        }
        .into(),
        "edit_video" => EditVideo {
            sharing,
            labels: Labels {
                is_sensitive: args.has("sensitive"),
                ..Labels::default()
            },
            ..EditVideo::title(video, args.option("title").map(str::to_owned))
        }
        .into(),
        "set_privacy" => SetPrivacy {
            is_private: flag("private"),
            hides_likes: flag("hides_likes"),
            messages_from: args.option("messages").map(|it| match it {
                "everyone" => MessagesFrom::Everyone,
                "nobody" => MessagesFrom::Nobody,
                _ => MessagesFrom::Following,
            }),
            default_audience: audience,
            hides_sensitive: flag("hides_sensitive"),
            hides_ai_generated: None,
        }
        .into(),
        "set_block" => SetBlock { user, is_on }.into(),
        "set_mute" => SetMute { user, is_on }.into(),
        "approve_requests" => model::social::relation::approval::ApproveRequests {}.into(),
        "accept_follower" => AcceptFollower { user }.into(),
        "remove_follower" => RemoveFollower { user }.into(),
        _ => return None,
    })
}
