//! Views, the feeds that depend on views or follows, and the user's history and feed preferences.
use std::collections::BTreeMap;

use axum::response::IntoResponse;
use http::StatusCode;
use index::feed::{FeedIndex, Reason, Tuning};
use model::id::VideoId;
use model::page::Page;
use model::privacy::visibility::{self, Context, UserState, VideoRef};
use model::video::feed;
use model::video::viewing::{self, Signal, TuneFeed};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::delivery::url;
use crate::http::error::{ApiError, Code, HandlerResult};
use crate::limits::rate_limit::LimitScope;
use crate::service::ranking::{self, Walk};
use crate::service::session::Caller;
use crate::v1::call::{V1Call, ok};
use crate::v1::paging::{Paging, invalid_cursor};
use crate::v1::scalar::{Id, parse_id};
use crate::v1::video::{self, VideoPage};

const REPORTS_MAX: usize = 100;

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ViewReports {
    /// Oldest first.
    #[schema(max_items = 100)]
    views: Vec<ViewReport>,
}

/// A video that was on the screen, however briefly.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ViewReport {
    video_id: String,
    /// How long it played. By default, 3 seconds or half of its duration count as a view.
    watched_ms: u64,
    /// For an unlisted video: the `key` in its `share_url`.
    #[schema(nullable = false)]
    key: Option<String>,
}

/// Why a video is in the for-you feed.
#[derive(Serialize, ToSchema)]
pub(super) struct FeedReason {
    /// Known values: `similar`, `trending`, `new`, `following`, `latest`.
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
}

/// An absent member stays unchanged.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct FeedPreferencesUpdate {
    #[schema(nullable = false)]
    personalized: Option<bool>,
}

/// Report watch times
///
/// Repeats are harmless. Reports of guests and suspended users, and of videos that neither you nor guests can see, are ignored.
/// Requires the feature `discovery`.
#[utoipa::path(
    post, path = "/v1/views", tag = "feeds", request_body = ViewReports,
    responses((status = 202, description = "The views will be stored within about a second"))
)]
pub(super) async fn report_views(call: V1Call) -> HandlerResult {
    let reader = call.read().await?;
    let ViewReports { views } = call.json()?;
    if views.len() > REPORTS_MAX {
        let message = format!("views has more than {REPORTS_MAX} items: send several requests");
        return Err(ApiError::invalid(Code::BodyMalformed, "views", message));
    }
    let accepted = Ok(StatusCode::ACCEPTED.into_response());
    let Some(caller @ Caller { user, .. }) = reader.caller else {
        return accepted;
    };
    call.limit_user(LimitScope::WritePerUser, caller)?;
    let (view, mut signals) = (&reader.view, Vec::with_capacity(views.len()));
    let least_ms = Tuning::read(view)?.watched_ms_min;
    for report in views {
        let id = VideoId(parse_id("video_id", &report.video_id)?);
        let link = report.key.as_deref().and_then(url::link);
        let video = VideoRef { id, link };
        // A guest's view needs half the reads, and anybody may watch what a guest may.
        let visible = |viewer| visibility::video(view, viewer, video, Context::Interaction);
        if let Some(record) =
            visible(None)?.map_or_else(|| visible(Some(user)), |it| Ok(Some(it)))?
        {
            let half_ms = record.media.map(|it| it.original.duration_ms / 2);
            signals.push(match half_ms.unwrap_or(u64::MAX).min(least_ms) {
                needed_ms if report.watched_ms >= needed_ms => (id, Signal::Watched),
                _ => (id, Signal::Skipped),
            });
        }
    }
    if !signals.is_empty() && visibility::standing(view, user)?.state == UserState::Active {
        call.app.views.add(view, user, signals)?;
    }
    accepted
}

/// List recommended videos
///
/// Each video has a `reason`. The feed omits what you have seen, so it may be empty. It ends after about 400 videos.
#[utoipa::path(
    get, path = "/v1/feeds/for-you", tag = "feeds", params(Paging),
    responses((status = 200, description = "Best first", body = VideoPage))
)]
pub(super) async fn for_you_feed(call: V1Call) -> HandlerResult {
    ranked_feed(&call, true).await
}

/// List trending videos
///
/// The latest videos follow those with recent views. The feed ends after about 400 videos.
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
    let (mut items, mut titles) = (video::render(call, &reader, items)?, BTreeMap::new());
    for (item, reason) in items.iter_mut().zip(reasons).filter(|_| is_for_you) {
        let (kind, source) = match reason {
            Reason::Similar(source) => ("similar", Some(source)),
            Reason::Trending => ("trending", None),
            Reason::New => ("new", None),
            Reason::Following => ("following", None),
            Reason::Latest => ("latest", None),
        };
        if let Some(source) = source.filter(|it| !titles.contains_key(it)) {
            let record = visibility::video(&reader.view, reader.viewer(), source, Context::List)?;
            titles.insert(source, record.map(|it| it.title));
        }
        let title = source.and_then(|it| titles[&it].clone());
        let video_id = source.filter(|_| title.is_some()).map(|it| Id(it.0));
        item.reason = Some(FeedReason {
            kind,
            video_id,
            title,
        });
    }
    let payload = postcard::to_stdvec(&walk).expect("numbers can be encoded");
    let next_cursor = has_more.then(|| paging.encode(0, reader.position.index, &payload));
    Ok(ok(&VideoPage { items, next_cursor }))
}

/// List the videos of the users that you follow
#[utoipa::path(
    get, path = "/v1/feeds/following", tag = "feeds", params(Paging),
    responses((status = 200, description = "Newest first, from your latest 2,000 follows", body = VideoPage))
)]
pub(super) async fn following_feed(call: V1Call) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    let paging = Paging::of(&call)?;
    let reader = paging.catch_up(reader).await?;
    let mut authors = feed::followed(&reader.view, caller.user)?;
    // While the index is being built, every author costs a seek.
    call.app
        .views
        .index
        .read(reader.position, |index| index.bound_authors(&mut authors))
        .await;
    let page = video::fill(&paging, reader.viewer(), |after, limit| {
        feed::following(
            &reader.view,
            caller.user,
            authors.clone(),
            after.map(VideoId),
            limit,
        )
    })?;
    call.app.fetcher.warm(&page.items);
    video::respond(&call, &reader, &paging, page)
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
    let (paging, index) = (Paging::of(&call)?, &call.app.views.index);
    let reader = paging.catch_up(reader).await?;
    let generation = viewing::preferences(&reader.view, caller.user)?.generation;
    index.built().await;
    let recent = call.app.views.recent(caller.user, generation);
    let listed = index.read(reader.position, |index: &FeedIndex| -> Vec<_> {
        let stored = || index.history(caller.user, generation);
        let recent = recent.iter().rev().filter(|it| it.1 == Signal::Watched);
        let recent = recent.take(paging.limit).map(|it| (u64::MAX, it.0));
        let new = recent.filter(|it| stored().all(|old| old.1 != it.1));
        let rest = new
            .chain(stored())
            .skip_while(|it| paging.after.is_some_and(|after| it.0 >= after));
        rest.collect()
    });
    let mut listed = listed.await.ok_or(Code::Unavailable)?.into_iter();
    let (mut items, mut next) = (Vec::new(), None);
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
    let caller = call.authenticate_writer().await?;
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
    let personalized = !viewing::preferences(&reader.view, caller.user)?.is_unpersonalized;
    Ok(ok(&FeedPreferences { personalized }))
}

/// Change your feed preferences
#[utoipa::path(
    patch, path = "/v1/me/feed-preferences", tag = "feeds", request_body = FeedPreferencesUpdate,
    responses((status = 200, description = "The new preferences", body = FeedPreferences))
)]
pub(super) async fn update_feed_preferences(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let Some(personalized) = call.json::<FeedPreferencesUpdate>()?.personalized else {
        return get_feed_preferences(call).await;
    };
    let operation = TuneFeed::Personalize(personalized);
    call.write(Some(caller.token), operation.into()).await?;
    Ok(ok(&FeedPreferences { personalized }))
}
