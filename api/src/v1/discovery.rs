//! Views, the feeds that depend on views or follows, and the user's history and feed preferences.
use std::collections::BTreeMap;

use api_common::http::address::subnet;
use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::limits::rate_limit::{Cost, LimitKey, LimitScope};
use api_video::delivery::url;
use axum::response::IntoResponse;
use http::StatusCode;
use index::feed::{FeedIndex, Reason, VideoSet};
use index::search::MutedWords;
use model::account::user;
use model::engine::key;
use model::engine::read::Read as _;
use model::engine::view::View;
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::page::Page;
use model::privacy::visibility::{self, Context, UserState, VideoRef};
use model::video::VideoItem;
use model::video::following::{self, Reposts};
use model::video::statistics::Plays;
use model::video::viewing::{self, MuteWords, Signal, TuneFeed};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::service::call::session::Reader;
use crate::service::discovery::feed::Muted;
use crate::service::discovery::ranking::{self, Walk};
use crate::service::long_list::{self, Turn};
use crate::service::text;
use crate::v1::call::{V1Call, ok};
use crate::v1::paging::{Paging, invalid_cursor};
use crate::v1::scalar::{Id, parse_id};
use crate::v1::user::User;
use crate::v1::video::{self, VideoPage};

/// The feed of a user with more follows takes milliseconds, and is read like a long list.
const INLINE_FOLLOWS_MAX: u64 = 2_000;
/// Finding the videos of this many follows costs as much as one element of a list.
const FOLLOWS_PER_ELEMENT: u64 = 10;
const REPORTS_MAX: usize = 100;
/// About what one reported view adds to the log, with its statistics.
const REPORT_BYTES: u64 = 16;
const MUTED_WORDS_MAX: usize = 100;
const MUTED_CHARACTERS_MAX: usize = 50;
/// A cursor of the following feed lists this many of the latest reposts, so that their videos are not shown again.
const REPOSTS_MAX: usize = 100;

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ViewReports {
    /// Oldest first.
    #[schema(max_items = 100)]
    views: Vec<ViewReport>,
}

/// A video that has played, however briefly, or that the user has passed (0 ms). Omit one that failed to load.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ViewReport {
    video_id: String,
    /// How much of it played, in the time of the video: a second at double speed counts as 2,000. Stalls do not count.
    /// By default, 3 seconds or half of its duration count as a view.
    watched_ms: u64,
    /// For an unlisted video: the `key` in its `share_url`.
    #[schema(nullable = false)]
    key: Option<String>,
}

/// Why a video is in the for-you feed.
#[derive(Serialize, ToSchema)]
pub(super) struct FeedReason {
    /// Known values: `{Reason}`.
    kind: &'static str,
    /// For `similar`: the video that you watched or liked, if you can still see it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    video_id: Option<Id>,
    /// The title of that video.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    title: Option<String>,
}

#[derive(Serialize, ToSchema)]
struct FeedPreferences {
    /// If `false`, the order of the for-you feed does not depend on what you watch, like or follow.
    personalized: bool,
    /// Your feeds omit the videos whose title or description has one of these words or phrases, also as a hashtag. An
    /// entry that begins with `#` matches only the hashtag. Case, accents and width are ignored.
    muted_words: Vec<String>,
}

/// An absent member stays unchanged.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct FeedPreferencesUpdate {
    #[schema(nullable = false)]
    personalized: Option<bool>,
    /// Replaces the list. An entry has at most 50 characters.
    #[schema(nullable = false, max_items = 100)]
    muted_words: Option<Vec<String>>,
}

/// Report watch times
///
/// With a token, repeats are harmless. Without one, each report counts in `guest_play_count`, up to a limit per address.
/// Reports of suspended users, and of videos that neither you nor guests can see, are ignored.
///
#[utoipa::path(
    post, path = "/v1/views", tag = "feeds", request_body = ViewReports,
    responses((status = 202, description = "The views will be stored within about a second"))
)]
pub(super) async fn report_views(call: V1Call) -> HandlerResult {
    call.check_write_limit()?;
    let reader = call.read().await?;
    let ViewReports { views } = call.json()?;
    if views.len() > REPORTS_MAX {
        let message = format!("views has more than {REPORTS_MAX} items: send several requests");
        return Err(ApiError::invalid(Code::BodyMalformed, "views", message));
    }
    let view = &reader.view;
    let user = reader.viewer();
    reader.caller.map_or(Ok(()), |caller| {
        call.limit_user(LimitScope::WritePerUser, caller)
    })?;
    let mut signals = Vec::with_capacity(views.len());
    let mut plays = Vec::new();
    for report in views {
        let id = VideoId(parse_id("video_id", &report.video_id)?);
        let link = report.key.as_deref().and_then(url::link);
        let video = VideoRef { id, link };
        // A guest's view needs half the reads, and anybody may watch what a guest may.
        let visible = |viewer| visibility::video(view, viewer, video, Context::Interaction);
        let Some(record) = visible(None)?.map_or_else(|| visible(user), |it| Ok(Some(it)))? else {
            continue;
        };
        let duration_ms = record.media.map(|it| it.original.duration_ms);
        let signal = Signal::of_play(report.watched_ms, duration_ms);
        signals.push((id, signal));
        if report.watched_ms > 0 && user != Some(record.author) {
            let guests = u64::from(signal.is_view() && user.is_none());
            plays.push((
                id,
                signal,
                Plays {
                    guests,
                    ..Plays::one(report.watched_ms, duration_ms.unwrap_or(0))
                },
            ));
        }
    }
    let mut client = LimitKey::Address(subnet(call.origin.address));
    if let Some(user) = user.filter(|_| !signals.is_empty()) {
        if visibility::standing(view, user)?.state != UserState::Active {
            return Ok(StatusCode::ACCEPTED.into_response());
        }
        call.charge(user, Cost::Bytes(signals.len() as u64 * REPORT_BYTES))?;
        call.app.views.add(view, user, signals)?;
        client = LimitKey::User(user);
    }
    call.app
        .views
        .add_plays(client, call.app.parts.clock.now(), plays);
    Ok(StatusCode::ACCEPTED.into_response())
}

/// List recommended videos
///
/// Each video has a `reason`. After the last video that you have not seen come those that you saw longest ago. Your own
/// appear only if there are no others. The feed ends after about 400 videos.
#[utoipa::path(
    get, path = "/v1/feeds/for-you", tag = "feeds", params(Paging),
    responses((status = 200, description = "Best first", body = VideoPage))
)]
pub(super) async fn for_you_feed(call: V1Call) -> HandlerResult {
    ranked_feed(&call, true).await
}

/// List trending videos
///
/// The latest videos follow those with recent long views. The feed ends after about 400 videos.
#[utoipa::path(
    get, path = "/v1/feeds/trending", tag = "feeds", params(Paging),
    responses((status = 200, description = "Most watched recently first", body = VideoPage))
)]
pub(super) async fn trending_feed(call: V1Call) -> HandlerResult {
    ranked_feed(&call, false).await
}

async fn ranked_feed(call: &V1Call, is_for_you: bool) -> HandlerResult {
    let paging = Paging::of(call)?;
    let mut walk = Walk::default();
    if paging.after.is_some() {
        walk = postcard::from_bytes(&paging.payload).map_err(|_| invalid_cursor())?;
    }
    let reader = paging.read().await?;
    let page = ranking::page(&call.app, &reader, is_for_you, &mut walk, paging.limit);
    let (ranked, has_more) = page.await?;
    let (items, reasons): (Vec<_>, Vec<_>) = ranked.into_iter().unzip();
    call.app.fetcher.warm(&items);
    let reasons = explain(&reader, if is_for_you { &reasons } else { &[] })?;
    let payload = postcard::to_vec(&walk).expect("numbers can be encoded");
    let next_cursor = has_more.then(|| paging.encode(0, reader.position.index, &payload));
    call.api
        .rendered_videos
        .respond(call, &reader, items, reasons.into_iter(), next_cursor)
}

fn explain(reader: &Reader, reasons: &[Reason]) -> Result<Vec<FeedReason>, ApiError> {
    let mut explained = Vec::with_capacity(reasons.len());
    let mut titles = BTreeMap::new();
    for reason in reasons {
        let source = match *reason {
            Reason::Similar(source) => Some(source),
            _ => None,
        };
        if let Some(source) = source.filter(|it| !titles.contains_key(it)) {
            let record = visibility::video(&reader.view, reader.viewer(), source, Context::List)?;
            titles.insert(source, record.map(|it| it.title));
        }
        let title = source.and_then(|it| titles[&it].clone());
        let video_id = source.filter(|_| title.is_some()).map(|it| Id(it.0));
        explained.push(FeedReason {
            kind: reason.name(),
            video_id,
            title,
        });
    }
    Ok(explained)
}

/// List the videos and reposts of the users that you follow
///
/// A reposted video has `reposted_by`, and appears once, at its latest repost.
#[utoipa::path(
    get, path = "/v1/feeds/following", tag = "feeds", params(Paging),
    responses((status = 200, description = "Newest first", body = VideoPage))
)]
pub(super) async fn following_feed(call: V1Call) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    let paging = Paging::of(&call)?;
    let reader = paging.catch_up(reader).await?;
    let view = &reader.view;
    let viewer = reader.viewer();
    let mut reposts = Reposts::new();
    if !paging.payload.is_empty() {
        reposts = postcard::from_bytes(&paging.payload).map_err(|_| invalid_cursor())?;
    }
    let earlier = reposts.len();
    let (page, reposts) = read_following(&call, &reader, caller.user, &paging, reposts).await?;
    let Page { mut items, next } = page;
    items.retain(|item| video::is_listed(item, viewer));
    call.app.fetcher.warm(&items);
    let reposter = |id| {
        reposts[earlier..]
            .iter()
            .find(|it| it.0 == id)
            .map(|it| it.1)
    };
    let reposters: Vec<_> = items.iter().map(|it| reposter(it.id)).collect();
    let mut items = video::render(&call, &reader, items)?;
    for (item, reposter) in items.iter_mut().zip(reposters) {
        let profile = reposter
            .map(|it| user::profile(view, viewer, it))
            .transpose()?
            .flatten();
        item.reposted_by = profile.map(|it| User::of(&call, &reader, it)).transpose()?;
    }
    let latest = &reposts[reposts.len().saturating_sub(REPOSTS_MAX)..];
    let payload = postcard::to_vec(latest).expect("numbers can be encoded");
    let next_cursor = next.map(|next| paging.encode(next, reader.position.index, &payload));
    Ok(ok(&VideoPage { items, next_cursor }))
}

/// Reads a page of the following feed, and appends its reposts to `reposts`.
async fn read_following(
    call: &V1Call,
    reader: &Reader,
    user: UserId,
    paging: &Paging<'_>,
    mut reposts: Reposts,
) -> Result<(Page<VideoItem>, Reposts), ApiError> {
    let counts = reader.view.read(&key::UserCount { user })?;
    let follows = counts.map_or(0, |it| it.follow_count);
    let mut turn = None;
    if follows > INLINE_FOLLOWS_MAX {
        long_list::charge(call, follows / FOLLOWS_PER_ELEMENT)?;
        turn = Some(Turn::take(call).await?);
    }
    let view = reader.view.clone();
    let list = move || following::sources(&view, user);
    let mut sources = long_list::run(call, turn.as_ref(), list).await??;
    let index = &call.app.views.index;
    // While the index is being built, every source costs a seek.
    let bounded = index.read(reader.position, |it| it.bound_sources(&mut sources));
    bounded.await;
    let view = reader.view.clone();
    let range = paging.range();
    let merge = move || -> Result<_, ApiError> {
        let muted = Muted::of(&view, Some(user))?;
        let mut read = |after, limit| {
            following::page(&view, user, sources.clone(), &mut reposts, after, limit)
        };
        let page = video::fill(range, Some(user), |after, limit| {
            muted.page(&view, (after, limit), &mut read)
        })?;
        Ok((page, reposts))
    };
    long_list::run(call, turn.as_ref(), merge).await?
}

/// List the videos that you have watched
///
/// A view appears on other nodes after about a second, and stays for 6 days by default.
#[utoipa::path(
    get, path = "/v1/me/history", tag = "feeds", params(Paging),
    responses((status = 200, description = "Latest first, by the first view", body = VideoPage))
)]
pub(super) async fn list_history(call: V1Call) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    let paging = Paging::of(&call)?;
    let index = &call.app.views.index;
    let reader = paging.catch_up(reader).await?;
    let generation = viewing::preferences(&reader.view, caller.user)?.generation;
    index.built().await;
    let recent = call.app.views.recent(caller.user, generation);
    let listed = index.read(reader.position, |index: &FeedIndex| -> Vec<_> {
        let stored = || index.history(caller.user, generation);
        let mut distinct = VideoSet::new();
        let recent = recent
            .iter()
            .rev()
            .filter(|it| it.1.is_view() && distinct.insert(it.0));
        let recent = recent.take(paging.limit).map(|it| (u64::MAX, it.0));
        let new = recent.filter(|it| stored().all(|old| old.1 != it.1));
        let rest = new
            .chain(stored())
            .skip_while(|it| paging.after.is_some_and(|after| it.0 >= after));
        rest.collect()
    });
    let mut listed = listed.await.ok_or(Code::Unavailable)?.into_iter();
    let mut items = Vec::new();
    let mut next = None;
    while items.len() < paging.limit
        && let Some((key, id)) = listed.next()
    {
        items.extend(model::video::item(&reader.view, reader.viewer(), id)?);
        next = (listed.len() > 0).then_some(key);
    }
    video::respond(&call, &reader, &paging, Page { items, next })
}

/// Clear your history
///
/// The for-you feed also forgets your taste and what you have seen. View counts stay.
#[utoipa::path(
    delete, path = "/v1/me/history", tag = "feeds",
    responses((status = 204, description = "The history is empty"))
)]
pub(super) async fn clear_history(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    call.write_and_respond(caller, TuneFeed::ClearHistory).await
}

/// Mark a video as not interesting
///
/// Your for-you feed omits it, and ranks similar videos lower. The latest 1,000 marks are kept.
#[utoipa::path(
    put, path = "/v1/videos/{id}/not-interested", tag = "feeds",
    responses((status = 204, description = "The video is marked"))
)]
pub(super) async fn dismiss_video(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let operation = TuneFeed::Dismiss(call.id("id", VideoId)?);
    call.write_and_respond(caller, operation).await
}

/// Remove the mark "not interesting"
#[utoipa::path(
    delete, path = "/v1/videos/{id}/not-interested", tag = "feeds",
    responses((status = 204, description = "The video is not marked"))
)]
pub(super) async fn undismiss_video(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let operation = TuneFeed::Undismiss(call.id("id", VideoId)?);
    call.write_and_respond(caller, operation).await
}

/// Get your feed preferences
#[utoipa::path(
    get, path = "/v1/me/feed-preferences", tag = "feeds",
    responses((status = 200, description = "The preferences", body = FeedPreferences))
)]
pub(super) async fn get_feed_preferences(call: V1Call) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    Ok(ok(&FeedPreferences::read(&reader.view, caller.user)?))
}

/// Change your feed preferences
#[utoipa::path(
    patch, path = "/v1/me/feed-preferences", tag = "feeds", request_body = FeedPreferencesUpdate,
    responses((status = 200, description = "The new preferences", body = FeedPreferences))
)]
pub(super) async fn update_feed_preferences(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let FeedPreferencesUpdate {
        personalized,
        muted_words,
    } = call.json()?;
    let operation = match (muted_words.map(checked_words).transpose()?, personalized) {
        (Some(words), personalize) => MuteWords { words, personalize }.into(),
        (None, Some(is_on)) => TuneFeed::Personalize(is_on).into(),
        (None, None) => return get_feed_preferences(call).await,
    };
    let written = call.write(Some(caller.token), operation).await?;
    Ok(ok(&FeedPreferences::read(
        &call.read_on(caller, &written).await?.view,
        caller.user,
    )?))
}

/// Returns the distinct entries, trimmed.
fn checked_words(sent: Vec<String>) -> Result<Vec<String>, ApiError> {
    let invalid = |reason: String| Err(ApiError::invalid(Code::TextInvalid, "muted_words", reason));
    if sent.len() > MUTED_WORDS_MAX {
        return invalid(format!(
            "muted_words has more than {MUTED_WORDS_MAX} entries: remove some"
        ));
    }
    let mut words = Vec::new();
    for word in sent.iter().map(|it| it.trim().to_owned()) {
        text::check_line("an entry of muted_words", &word, MUTED_CHARACTERS_MAX)
            .map_err(|it| it.about("muted_words"))?;
        if MutedWords::new([&word]).is_empty() {
            return invalid(format!(
                "{word:?} cannot be muted: it needs a letter, a digit or an emoji"
            ));
        }
        if !words.contains(&word) {
            words.push(word);
        }
    }
    Ok(words)
}

impl FeedPreferences {
    fn read(view: &impl View, user: UserId) -> Result<Self, Fault> {
        Ok(Self {
            personalized: !viewing::preferences(view, user)?.is_unpersonalized,
            muted_words: viewing::muted_words(view, user)?,
        })
    }
}
