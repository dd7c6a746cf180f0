//! What an export contains: the stored data of one user, as JSON.
//!
//! Lists are read in pages, each from a newer view. They are ordered by keys that never change, so an element
//! that exists throughout the download appears exactly once.
use api_common::http::response::variant_name;
use api_video::delivery::url;
use model::account::quota::{self, Daily};
use model::account::token;
use model::engine::key::{self, Key, KeyPart, Newest};
use model::engine::read::Read;
use model::engine::record;
use model::error::Fault;
use model::id::{CommentId, UserId, VideoId};
use model::moderation::action::{self, ActionItem};
use model::moderation::{Target, report};
use model::privacy::visibility::{self, Context, VideoRef, VideoState};
use model::social::notification;
use model::video::remix::Remix;
use model::video::{BlobRef, details, viewing};
use model::{account, time};
use serde_json::{Value, json};
use storage::state::SharedView;

use crate::v1::api_token::ApiToken;
use crate::v1::login_method::Passkey;
use crate::v1::me::AccountRecovery;
use crate::v1::notification::NotificationPreferences;
use crate::v1::scalar::{Id, Time};
use crate::v1::statistics::VideoStats;

/// The number of keys that one page visits.
pub(super) const PAGE_KEYS: usize = 500;

/// Reads the page of a user's list that begins at an encoded key, which is empty for the first page.
pub(super) type List = fn(&SharedView, UserId, Vec<u8>) -> Result<Page<Value>, Fault>;

pub(super) struct Page<T> {
    pub(super) items: Vec<T>,
    /// The first key of the next page, if there is one.
    pub(super) next: Option<Vec<u8>>,
}

/// A JSON object, and the media files that belong to it with their names.
pub(super) type Document = (Value, Vec<(String, BlobRef)>);

/// The files that are JSON arrays.
pub(super) const LISTS: &[(&str, List)] = &[
    ("sessions.json", sessions),
    ("tokens.json", |view, user, _| {
        let all = token::api_tokens(view, user)?.into_iter();
        let items = all.map(|it| json!(ApiToken::new(it))).collect();
        Ok(Page { items, next: None })
    }),
    ("push.json", |view, user, _| {
        let all = model::social::push::subscriptions(view, user)?.into_iter();
        let items = all.map(|it| json!({"endpoint": it.endpoint})).collect();
        Ok(Page { items, next: None })
    }),
    ("likes.json", |view, user, from| {
        page::<key::FavoriteBy, _>(view, user, from, |_, video| {
            Ok(Some(json!({"video_id": Id(video.0)})))
        })
    }),
    ("unlisted.json", |view, user, from| {
        page::<key::KnownLink, _>(view, user, from, |key, _| {
            Ok(Some(json!({"video_id": Id(key.video.0)})))
        })
    }),
    ("seen.json", |view, user, _| {
        let all = model::video::recall::seen(view, user)?.0.into_iter();
        let items = all.map(|it| json!({"video_id": Id(it.0)})).collect();
        Ok(Page { items, next: None })
    }),
    ("bookmarks.json", saved::<key::BookmarkBy>),
    ("reposts.json", saved::<key::RepostBy>),
    ("comment-likes.json", |view, user, from| {
        page::<key::CommentLikeBy, _>(view, user, from, |key, video| {
            Ok(Some(
                json!({"video_id": Id(video.0), "comment_id": Id(key.comment.0)}),
            ))
        })
    }),
    ("comments.json", comments),
    ("following.json", |view, user, from| {
        users::<key::Following>(view, user, from, |_, other| Some(other))
    }),
    ("followers.json", |view, user, from| {
        users::<key::Follower>(view, user, from, |_, other| Some(other))
    }),
    ("alerts.json", |view, user, from| {
        users::<key::SubscribedTo>(view, user, from, |key, _| Some(key.author))
    }),
    ("requests-sent.json", |view, user, from| {
        users::<key::Requested>(view, user, from, |key, _| Some(key.followee))
    }),
    ("requests-received.json", |view, user, from| {
        users::<key::FollowRequest>(view, user, from, |key, _| Some(key.follower))
    }),
    // A barrier also records who blocks and mutes this user, which must stay secret.
    ("blocks.json", |view, user, from| {
        users::<key::BarrierOf>(view, user, from, |key, it| it.blocks.then_some(key.other))
    }),
    ("mutes.json", |view, user, from| {
        users::<key::BarrierOf>(view, user, from, |key, it| it.mutes.then_some(key.other))
    }),
    ("conversations.json", super::chat::conversations),
    ("reports.json", reports),
    ("decisions.json", decisions),
    ("notifications.json", notifications),
];

pub(super) fn account(view: &SharedView, user: UserId) -> Result<Document, Fault> {
    let missing = || Fault(format!("user {user} has an account but no record"));
    let record = view.read(&key::UserById { user })?.ok_or_else(missing)?;
    let recovery = account::recovery(view, user)?;
    let privacy = record.standing.privacy;
    let today = quota::today(view, user, time::log_time(view)?)?;
    let feed = viewing::preferences(view, user)?;
    let methods = account::methods::of(view, user)?;
    let names = account::rename::history(view, user)?;
    let pins = model::video::pin::ids(view, user)?;
    let federation = model::federation::member::of(view, user)?.map(|it| {
        json!({
            "handle": it.handle,
            "enabled": it.is_on,
            "searchable": it.search().is_chosen,
            "created_at": Time(it.since),
        })
    });
    let account = json!({
        "id": Id(user.0),
        "name": record.name,
        "name_reset": names.is_assigned,
        "next_name_change_at": (names.next_change.0 > 0).then_some(Time(names.next_change)),
        "former_name_count": names.former.len(),
        "recovery": account::regain::latest(view, user)?.map(AccountRecovery::from),
        "display_name": record.display_name,
        "bio": record.bio,
        "pinned_video_ids": Vec::from_iter(pins.iter().map(|it| Id(it.0))),
        "created_at": Time(record.registered),
        "status": variant_name(record.standing.state),
        "role": variant_name(record.standing.role),
        "email": recovery.email,
        "pending_email": recovery.pending_email,
        "language": account::profile::language(view, user)?,
        "recovery_code_count": recovery.codes.len(),
        "reach_limited": model::privacy::reach::is_limited(view, user)?,
        "federation": federation,
        "has_totp": methods.totp.is_some(),
        "totp_exposed": account::methods::is_totp_exposed(view, user)?,
        "passkeys": methods.passkeys.into_iter().map(Passkey::from).collect::<Vec<_>>(),
        "identity": methods.identity,
        "privacy": {
            "private": privacy.is_private,
            "hide_likes": privacy.hides_likes,
            "messages_from": variant_name(privacy.messages_from),
            "default_audience": variant_name(privacy.default_audience),
            "hide_sensitive": privacy.hidden_labels.is_sensitive,
            "hide_ai_generated": privacy.hidden_labels.is_ai_generated,
        },
        "feed": {
            "personalized": !feed.is_unpersonalized,
            "muted_words": viewing::muted_words(view, user)?,
            "not_interested": feed.dismissed.iter().map(|it| Id(it.0)).collect::<Vec<_>>(),
        },
        "notifications": NotificationPreferences::from(notification::settings(view, user)?),
        "usage": {
            "stored_bytes": quota::stored_bytes(view, user)?,
            "uploads_per_day": today.counts[Daily::Uploads as usize],
            "imports_per_day": today.imports,
            "comments_per_day": today.counts[Daily::Comments as usize],
            "conversations_per_day": today.counts[Daily::Conversations as usize],
            "new_account_actions_per_day": today.new_account_actions,
        },
    });
    let avatar = record
        .avatar
        .map(|tag| view.read(&key::AvatarOf { user, tag }));
    let avatar = avatar.transpose()?.flatten();
    let avatar = avatar.map(|blob| file("avatar", blob));
    Ok((account, avatar.into_iter().collect()))
}

pub(super) fn videos(
    view: &SharedView,
    user: UserId,
    from: Vec<u8>,
) -> Result<Page<VideoId>, Fault> {
    page::<key::PublishedBy, _>(view, user, from, |key, ()| Ok(Some(key.video.0)))
}

/// Returns one of the user's videos, unless it has been deleted meanwhile.
pub(super) fn video(
    view: &SharedView,
    user: UserId,
    video: VideoId,
) -> Result<Option<Document>, Fault> {
    let Some(record) = visibility::video(view, Some(user), video, Context::Direct)? else {
        return Ok(None);
    };
    let counts = view.read(&key::VideoCount { video })?.unwrap_or_default();
    let item = model::video::item(view, Some(user), video)?;
    let now = time::last_stamp(view)?;
    let stored = details::get(view, video)?;
    let tracks = stored.tracks.iter();
    let tracks = tracks.map(|it| json!({"language": it.language, "automatic": it.is_automatic}));
    let media = record.media.as_ref();
    let details = json!({
        "id": Id(video.0),
        "title": record.title,
        "description": stored.description,
        "language": Some(&stored.language).filter(|it| !it.is_empty()),
        "captions": Vec::from_iter(tracks),
        "automatic_captions": !stored.is_opted_out,
        "created_at": Time(record.published),
        "imported_at": record.origin.imported().map(Time),
        "import_key": record.origin.import_key(),
        "publish_at": record.schedule.map(|it| Time(it.at)),
        "publish_audience": record.schedule.map(|it| variant_name(it.audience)),
        "duration_ms": media.map(|it| it.original.duration_ms),
        "trim_start_ms": media.map(|it| it.trim.start_ms).filter(|it| *it > 0),
        "trim_end_ms": media.and_then(|it| it.trim.end_ms),
        "status": variant_name(record.access.state),
        "audience": variant_name(record.access.audience),
        "comments_enabled": !record.access.comments_off,
        "downloads_enabled": stored.allows_downloads,
        "remixes_enabled": stored.allows_remixes,
        "remix": record.remix.as_deref().map(remix),
        "sensitive": record.access.labels.is_sensitive,
        "ai_generated": record.access.labels.is_ai_generated,
        "view_count": counts.view_count,
        "like_count": counts.favorite_count,
        "pinned_comment_id": view.read(&key::PinnedComment { video })?.map(|it| Id(it.0)),
        "statistics": item.map(|it| VideoStats::read(view, &it, now)).transpose()?,
        "comment_count": counts.comment_count,
    });
    let mut files = Vec::new();
    if record.access.state != VideoState::TakenDown {
        files.push(file("video", record.source().clone()));
    }
    // The cover of a remix contains its source.
    if let Some(record) = visibility::video(view, Some(user), video, Context::Media)? {
        files.extend(record.covers().next().map(|it| file("cover", it.clone())));
    }
    Ok(Some((details, files)))
}

/// Describes how an upload is, or was, combined with a source.
fn remix(remix: &Remix) -> Value {
    let recipe = remix.recipe;
    json!({
        "kind": recipe.kind.name(),
        "source_id": remix.sources.first().map(|it| Id(it.video.0)),
        "start_ms": recipe.start_ms,
        "end_ms": recipe.end_ms,
        "own_volume": recipe.own_volume,
        "source_volume": recipe.source_volume,
    })
}

/// Returns the names and the contents of a video's caption files. Like its other files, they end with a takedown.
/// The automatic captions of a remix contain its source, so they are omitted while that is unavailable.
pub(super) fn captions(
    view: &SharedView,
    user: UserId,
    video: VideoId,
) -> Result<Vec<(String, String)>, Fault> {
    let record = visibility::video(view, Some(user), video, Context::Direct)?;
    if record.is_none_or(|it| it.access.state == VideoState::TakenDown) {
        return Ok(Vec::new());
    }
    let is_available = visibility::video(view, Some(user), video, Context::Media)?.is_some();
    let file = |details::Track { language, .. }| {
        let cues = details::cues(view, video, &language)?;
        Ok((
            format!("captions.{language}.vtt"),
            api_video::captions::write(&cues),
        ))
    };
    details::get(view, video)?
        .tracks
        .into_iter()
        .filter(|it| is_available || !it.is_automatic)
        .map(file)
        .collect()
}

fn saved<K: Key<Value = VideoRef>>(
    view: &SharedView,
    user: UserId,
    from: Vec<u8>,
) -> Result<Page<Value>, Fault> {
    page::<K, _>(view, user, from, |_, video| {
        Ok(Some(json!({"video_id": Id(video.id.0)})))
    })
}

fn sessions(view: &SharedView, user: UserId, _: Vec<u8>) -> Result<Page<Value>, Fault> {
    // The number of sessions per user is limited.
    let sessions = token::sessions(view, user, None, usize::MAX)?.into_iter();
    let items = sessions.map(|session| {
        json!({
            "expires_at": Time(session.expires),
            "created_at": session.origin.as_ref().map(|it| Time(it.created)),
            "user_agent": session.origin.map(|it| it.user_agent),
        })
    });
    Ok(Page {
        items: items.collect(),
        next: None,
    })
}

fn comments(view: &SharedView, user: UserId, from: Vec<u8>) -> Result<Page<Value>, Fault> {
    let describe = |video: VideoId, id: CommentId, comment: record::Comment| {
        json!({
            "id": Id(id.0),
            "video_id": Id(video.0),
            "reply_to": comment.reply_to.map(|it| Id(it.0)),
            "text": comment.text,
            "created_at": Time(comment.created),
            "edited_at": comment.edited.map(Time),
        })
    };
    page::<key::CommentBy, _>(view, user, from, |key, video| {
        let comment = Newest(key.comment);
        let stored = view.read(&key::CommentOn { video, comment })?;
        Ok(stored.map(|comment| describe(video, key.comment, comment)))
    })
}

fn reports(view: &SharedView, user: UserId, from: Vec<u8>) -> Result<Page<Value>, Fault> {
    page::<key::ReportBy, _>(view, user, from, |_, id| {
        Ok(report::get(view, id)?.map(|item| {
            json!({
                "id": Id(id),
                "target": target(item.target),
                "category": item.report.category.name(),
                "text": item.report.text,
                "status": item.status.name(),
                "created_at": Time(item.report.created),
            })
        }))
    })
}

fn decisions(view: &SharedView, user: UserId, from: Vec<u8>) -> Result<Page<Value>, Fault> {
    page::<key::Notice, _>(view, user, from, |key, ()| {
        let ActionItem {
            id, action, appeal, ..
        } = action::get(view, key.action.0)?;
        let appeal = appeal.map(|it| json!({"text": it.text, "status": it.status.name(), "created_at": Time(it.created)}));
        Ok(Some(json!({
            "id": Id(id),
            "kind": action.measure.name(),
            "target": target(action.target),
            "reason": action.reason,
            "automated": action.is_automated,
            "created_at": Time(action.created),
            "expires_at": action.expires.map(Time),
            "appeal": appeal,
        })))
    })
}

fn notifications(view: &SharedView, user: UserId, _: Vec<u8>) -> Result<Page<Value>, Fault> {
    // The number of notifications per user is limited.
    let items = notification::list(view, user, None, usize::MAX)?.into_iter();
    let is_shut_out = model::cluster::access::is_shut_out(view, user)?;
    let items = items.filter(|it| !is_shut_out || it.actor.is_none());
    let items = items.map(|it| {
        json!({
            "kind": it.kind.name(),
            "actor": it.actor.map(|it| json!({"id": Id(it.id.0), "name": it.name})),
            "actor_count": it.actor_count,
            "video_id": it.video.map(|it| Id(it.id.0)),
            "comment_id": it.comment.map(|it| Id(it.id.0)),
            "created_at": Time(it.created),
            "read": it.is_read,
        })
    });
    let items = items.collect();
    Ok(Page { items, next: None })
}

fn target(Target { user, subject }: Target) -> Value {
    let (video, comment, message) = subject.ids();
    json!({
        "kind": subject.name(),
        "user_id": Id(user.0),
        "video_id": video.map(|it| Id(it.0)),
        "comment_id": comment.map(|it| Id(it.0)),
        "message_id": message.map(|it| Id(it.0)),
    })
}

/// Returns a page of the users that `other` finds in the keys under `user`. Hidden users have no name.
fn users<K: Key>(
    view: &SharedView,
    user: UserId,
    from: Vec<u8>,
    other: fn(K, K::Value) -> Option<UserId>,
) -> Result<Page<Value>, Fault> {
    page::<K, _>(view, user, from, |key, value| {
        let Some(other) = other(key, value) else {
            return Ok(None);
        };
        let name = visibility::user(view, Some(user), other)?.map(|it| it.name);
        Ok(Some(json!({"id": Id(other.0), "name": name})))
    })
}

/// Visits up to [`PAGE_KEYS`] keys that begin with `parts`, and collects the items that `item` returns.
pub(super) fn page<K: Key, T>(
    view: &SharedView,
    parts: impl KeyPart,
    from: Vec<u8>,
    mut item: impl FnMut(K, K::Value) -> Result<Option<T>, Fault>,
) -> Result<Page<T>, Fault> {
    let mut entries = view.list_from::<K>(parts, from);
    let mut items = Vec::new();
    for entry in entries.by_ref().take(PAGE_KEYS) {
        let (key, value) = entry?;
        items.extend(item(key, value)?);
    }
    let next = entries.next().transpose()?.map(|(key, _)| key.encode());
    Ok(Page { items, next })
}

fn file(stem: &str, blob: BlobRef) -> (String, BlobRef) {
    (
        format!("{stem}.{}", url::extension(&blob.content_type)),
        blob,
    )
}
