//! The same shapes, declared for serde. A test checks that the handwritten JSON has the same bytes.
use model::engine::record::Message;
use model::id::{CommentId, MessageId, UserId, VideoId};
use model::time::Timestamp;
use model::video::BlobRef;
use proptest::prelude::*;
use serde::Serialize;

use super::*;

#[derive(Serialize)]
struct UserShape<'a> {
    id: UserId,
    name: &'a str,
    follow_count: u64,
    follower_count: u64,
    is_follow: bool,
    avatar: String,
    background_image: String,
    signature: &'a str,
    total_favorited: u64,
    work_count: u64,
    favorite_count: u64,
}

#[derive(Serialize)]
struct FriendShape<'a> {
    #[serde(flatten)]
    user: UserShape<'a>,
    message: &'a str,
    #[serde(rename = "msgType")]
    msg_type: u8,
}

#[derive(Serialize)]
struct VideoShape<'a> {
    id: VideoId,
    author: UserShape<'a>,
    play_url: String,
    cover_url: String,
    favorite_count: u64,
    comment_count: u64,
    is_favorite: bool,
    title: &'a str,
}

#[derive(Serialize)]
struct CommentShape<'a> {
    id: CommentId,
    user: UserShape<'a>,
    content: &'a str,
    create_date: String,
}

#[derive(Serialize)]
struct MessageShape<'a> {
    id: MessageId,
    to_user_id: UserId,
    from_user_id: UserId,
    content: &'a str,
    create_time: Timestamp,
}

/// Content types and their extensions.
const KINDS: [(&str, &str); 7] = [
    ("video/mp4", "mp4"),
    ("video/quicktime", "mov"),
    ("video/webm", "webm"),
    ("video/x-matroska", "mkv"),
    ("image/png", "png"),
    ("image/jpeg", "jpg"),
    ("what", "bin"),
];
const BASE: &str = "https://host.example:8443/prefix";

fn user(profile: &Profile) -> UserShape<'_> {
    let id = profile.id;
    UserShape {
        id,
        name: &profile.name,
        follow_count: profile.follow_count,
        follower_count: profile.follower_count,
        is_follow: profile.is_follow,
        avatar: match profile.avatar {
            Some(tag) => format!("{BASE}/media/avatar/{id}-{tag:016x}.jpg"),
            None => format!("{BASE}/static/avatar/{id}.png"),
        },
        background_image: format!("{BASE}/static/background/{id}.jpg"),
        signature: match profile.bio.as_str() {
            "" => "Nothing written here yet.",
            bio => bio,
        },
        total_favorited: profile.total_favorited,
        work_count: profile.work_count,
        favorite_count: profile.favorite_count,
    }
}

fn blob_url(kind: &str, id: VideoId, blob: &BlobRef) -> String {
    let [a, b, c, d, e, f, ..] = blob.sha256;
    let tag = format!("{a:02x}{b:02x}{c:02x}{d:02x}{e:02x}{f:02x}");
    let (_, extension) = KINDS.iter().find(|it| it.0 == blob.content_type).unwrap();
    format!("{BASE}/media/{kind}/{id}-{tag}.{extension}")
}

fn video(item: &VideoItem) -> VideoShape<'_> {
    VideoShape {
        id: item.id,
        author: user(&item.author),
        play_url: blob_url("video", item.id, &item.video),
        cover_url: blob_url("cover", item.id, &item.cover),
        favorite_count: item.favorite_count,
        comment_count: item.comment_count,
        is_favorite: item.is_favorite,
        title: &item.title,
    }
}

fn any_profile() -> impl Strategy<Value = Profile> {
    let counts = any::<(u64, u64, u64, u64, u64)>();
    (any::<(u64, String, String, Option<u64>, bool)>(), counts).prop_map(
        |((id, name, bio, avatar, is_follow), counts)| Profile {
            viewer: model::privacy::visibility::ViewerStanding::Ordinary,
            id: UserId(id),
            name,
            display_name: String::new(),
            bio,
            avatar,
            follow_count: counts.0,
            follower_count: counts.1,
            is_follow,
            total_favorited: counts.2,
            work_count: counts.3,
            favorite_count: counts.4,
            remote_url: None,
            standing: Default::default(),
            barrier: Default::default(),
            is_requested: false,
        },
    )
}

fn any_blob() -> impl Strategy<Value = BlobRef> {
    let kind = prop::sample::select(KINDS.as_slice());
    (any::<[u8; 32]>(), kind).prop_map(|(sha256, (kind, _))| BlobRef {
        key: "key".to_owned(),
        bytes: 1,
        sha256,
        content_type: kind.to_owned(),
    })
}

fn any_video() -> impl Strategy<Value = VideoItem> {
    let counts = any::<(u64, u64, bool)>();
    (
        any::<u64>(),
        any_profile(),
        any::<String>(),
        (any_blob(), any_blob()),
        counts,
    )
        .prop_map(|(id, author, title, (video, cover), counts)| VideoItem {
            id: VideoId(id),
            author,
            title,
            video,
            cover,
            published: Timestamp(1),
            favorite_count: counts.0,
            comment_count: counts.1,
            view_count: 0,
            guest_play_count: 0,
            is_favorite: counts.2,
            is_viewer_followed: false,
            media: None,
            access: Default::default(),
            origin: Default::default(),
            schedule: None,
            remix: None,
            remix_count: 0,
        })
}

fn written(item: &impl Shape) -> Vec<u8> {
    let context = RenderContext {
        base: BaseUrl::parse(BASE).unwrap(),
        media: MediaUrls::public(BaseUrl::parse(BASE).unwrap()),
        zone: TimeZone::UTC,
    };
    let mut json = Json::default();
    item.write(&context, &mut json);
    json.into_bytes().to_vec()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 500, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn handwritten_json_matches_serde(
        item in any_video(),
        text in ".+",
        numbers in any::<(u64, u64, u64)>(),
        is_sent in any::<bool>(),
    ) {
        prop_assert_eq!(written(&item), serde_json::to_vec(&video(&item)).unwrap());
        let profile = item.author;
        prop_assert_eq!(written(&profile), serde_json::to_vec(&user(&profile)).unwrap());

        let created = Timestamp(numbers.1 >> 20);
        let comment = CommentItem {
            id: CommentId(numbers.0),
            author: profile.clone(),
            text: text.clone(),
            created,
            reply_to: None,
            reply_count: 0,
            like_count: 0,
            edited: None,
            is_pinned: false,
        };
        let shape = CommentShape {
            id: comment.id,
            user: user(&profile),
            content: &text,
            create_date: month_and_day(created, &TimeZone::UTC),
        };
        prop_assert_eq!(written(&comment), serde_json::to_vec(&shape).unwrap());

        let stored = Message::new(MessageId(numbers.0), UserId(numbers.2), text.clone(), created);
        let message = ChatMessage::new(UserId(numbers.1), stored);
        let shape = MessageShape {
            id: message.id,
            to_user_id: message.to,
            from_user_id: message.from,
            content: &text,
            create_time: created,
        };
        prop_assert_eq!(written(&message), serde_json::to_vec(&shape).unwrap());

        let friend = FriendItem { profile: profile.clone(), message: Some(message), is_sent };
        let shape = FriendShape {
            user: user(&profile),
            message: &text,
            msg_type: u8::from(is_sent),
        };
        prop_assert_eq!(written(&friend), serde_json::to_vec(&shape).unwrap());
    }
}
