//! Search, suggestions, and the videos of a hashtag.
use api_common::http::error::{ApiError, Code, HandlerResult};
use index::search::Query;
use model::account::directory;
use model::account::user::{self, Profile};
use model::error::Fault;
use model::id::UserId;
use model::page::Page;
use model::video::feed;
use serde::Serialize;
use sha2::{Digest as _, Sha256};
use utoipa::ToSchema;

use crate::service::call::session::Reader;
use crate::service::discovery::search::{Candidates, SearchRequest, Target};
use crate::service::discovery::suggestions::{self, SUGGESTIONS_MAX};
use crate::v1::call::{V1Call, ok};
use crate::v1::caption::SpokenMatch;
use crate::v1::paging::{Paging, invalid_cursor, page};
use crate::v1::user::UserPage;
use crate::v1::video::VideoPage;
use crate::v1::{self, video};

/// The length limit of titles.
const QUERY_CHARACTERS_MAX: usize = 100;
/// How often a page is refilled because the viewer has blocked or muted candidates.
const ROUNDS_MAX: usize = 25;

/// A hashtag.
#[derive(Serialize, ToSchema)]
pub(super) struct Hashtag {
    /// Without `#`, as its most popular video spells it.
    name: String,
    /// The number of public videos.
    video_count: u64,
}

impl Hashtag {
    /// Identifies the hashtag in a cursor, on every node.
    fn digest(&self) -> u64 {
        let hash = Sha256::digest(self.name.to_lowercase());
        u64::from_le_bytes(*hash.first_chunk().expect("a hash has 32 bytes"))
    }
}

page!(HashtagPage of Hashtag);

#[derive(utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
#[expect(dead_code, reason = "only describes the parameter")]
struct Words {
    /// Words or their beginnings; a result has all of them. Case, width, accents, the kind of kana, and traditional
    /// or simplified forms do not matter.
    #[param(max_length = 100)]
    q: String,
}

#[derive(utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
#[expect(dead_code, reason = "only describes the parameter")]
struct OptionalWords {
    /// Words or their beginnings, as in the search for videos. Omit it to get suggestions.
    #[param(max_length = 100, nullable = false)]
    q: Option<String>,
}

/// Reduces `items` to the requested page of suggestions, and returns the next cursor. Ranks and follows change between
/// pages, so the cursor lists the `key` of each item shown so far.
fn page_suggestions<T>(
    reader: &Reader,
    paging: &Paging<'_>,
    items: &mut Vec<T>,
    key: fn(&T) -> u64,
) -> Result<Option<String>, ApiError> {
    let mut shown = Shown::of(paging)?;
    let has_more = shown.take_next(paging, items, key);
    Ok(has_more.then(|| shown.cursor(reader, paging, 0)))
}

/// The keys of the suggestions on earlier pages.
struct Shown(Vec<u64>);

impl Shown {
    fn of(paging: &Paging<'_>) -> Result<Self, ApiError> {
        if paging.after.is_none() {
            return Ok(Self(Vec::new()));
        }
        let decoded = postcard::from_bytes::<Vec<u64>>(&paging.payload).ok();
        let valid = decoded.filter(|it| it.len() <= SUGGESTIONS_MAX);
        valid.map(Self).ok_or_else(invalid_cursor)
    }

    /// Reduces `items` to the next page, and adds their keys. Returns whether more follow.
    fn take_next<T>(
        &mut self,
        paging: &Paging<'_>,
        items: &mut Vec<T>,
        key: fn(&T) -> u64,
    ) -> bool {
        items.retain(|it| !self.0.contains(&key(it)));
        items.truncate(SUGGESTIONS_MAX - self.0.len());
        let has_more = paging.trim(items).is_some();
        self.0.extend(items.iter().map(key));
        has_more
    }

    fn cursor(&self, reader: &Reader, paging: &Paging<'_>, after: u64) -> String {
        let payload = postcard::to_vec(&self.0).expect("numbers can be encoded");
        paging.encode(after, reader.position.index, &payload)
    }
}

/// Responds with the suggested authors, and then the other members. The cursor's sort key is 0 until those begin.
async fn list_members(call: &V1Call, reader: &Reader, paging: &Paging<'_>) -> HandlerResult {
    let mut shown = Shown::of(paging)?;
    let after = paging.after.filter(|it| *it != 0);
    let mut users = Vec::new();
    if after.is_none() {
        users = suggestions::users(&call.app, reader).await?;
        if shown.take_next(paging, &mut users, |it| it.id.0) {
            return v1::user::respond(call, reader, Some(shown.cursor(reader, paging, 0)), users);
        }
    }
    let viewer = reader.viewer();
    let is_new = |it: &Profile| {
        let is_known = it.is_follow || Some(it.id) == viewer || shown.0.contains(&it.id.0);
        !is_known && !it.barrier.mutes && !it.barrier.separates()
    };
    let next = match paging.limit - users.len() {
        0 => Some(u64::MAX),
        limit => {
            let page = directory::page(&reader.view, viewer, after, limit, is_new)?;
            users.extend(page.items);
            page.next
        }
    };
    let next_cursor = next.map(|it| shown.cursor(reader, paging, it));
    v1::user::respond(call, reader, next_cursor, users)
}

/// Returns the request for the text of the parameter `name`.
fn request(
    reader: &Reader,
    paging: &Paging<'_>,
    (name, text): (&str, Option<&str>),
    target: Target,
) -> Result<SearchRequest, ApiError> {
    let text = text.ok_or_else(|| ApiError::missing(name))?.to_owned();
    if text.chars().count() > QUERY_CHARACTERS_MAX {
        let message = format!("{name} is longer than {QUERY_CHARACTERS_MAX} characters");
        return Err(ApiError::invalid(Code::TextInvalid, name, message));
    }
    let position = (reader.position.epoch, reader.position.index);
    Ok(SearchRequest {
        target,
        text,
        after: paging.after,
        limit: paging.limit,
        position,
    })
}

/// Returns a page of the candidates that `resolve` accepts, within [`ROUNDS_MAX`] queries.
async fn find<T>(
    call: &V1Call,
    mut request: SearchRequest,
    resolve: impl Fn(Candidates) -> Result<Vec<T>, Fault>,
) -> Result<Page<T>, ApiError> {
    let mut page = Page::default();
    for _ in 0..ROUNDS_MAX {
        let found = call
            .app
            .search
            .find(&request)
            .await
            .ok_or(Code::SearchUnavailable)?;
        let count = found.videos.len() + found.users.len() + found.tags.len();
        page.next = found.next;
        request.after = found.next;
        let items = resolve(found)?;
        // Otherwise the index has ended the page, for its cost.
        let has_hidden = items.len() < count;
        request.limit -= items.len();
        page.items.extend(items);
        if !has_hidden || page.next.is_none() {
            break;
        }
    }
    Ok(page)
}

async fn videos(call: &V1Call, parameter: (&str, Option<&str>), target: Target) -> HandlerResult {
    let paging = Paging::of(call)?;
    let reader = paging.read().await?;
    let page = find(
        call,
        request(&reader, &paging, parameter, target)?,
        |found| {
            let ids = found.videos.into_iter().map(|id| (id.0, id));
            let mut items = feed::among(&reader.view, reader.viewer(), ids, paging.limit)?.items;
            items.retain(|item| video::is_listed(item, reader.viewer()));
            Ok(items)
        },
    );
    let Page { items, next } = page.await?;
    let query = parameter.1.filter(|_| matches!(target, Target::Videos));
    let query = query.map(Query::new);
    let view = reader.view.clone();
    let titles = Vec::from_iter(items.iter().map(|it| (it.id, it.title.clone())));
    let mut items = video::render(call, &reader, items)?;
    if let Some(query) = query.filter(|_| items.iter().any(|it| !it.captions.is_empty())) {
        let find = move || {
            Result::<Vec<_>, _>::from_iter(
                titles
                    .iter()
                    .map(|(id, title)| query.find_cue(&view, *id, title)),
            )
        };
        let cues = api_common::runtime::run(&call.app.parts.blocking, find).await??;
        for (item, cue) in items.iter_mut().zip(cues) {
            item.spoken = cue.map(|(language, cue)| SpokenMatch {
                start_ms: cue.start_ms,
                text: cue.text,
                language,
            });
        }
    }
    let next_cursor = paging.cursor(&reader, next);
    Ok(ok(&VideoPage { items, next_cursor }))
}

/// Search for videos
///
/// Finds public videos by their titles. Those that have the query as a hashtag come first. Those that match only with
/// their description or captions come last; `spoken` says where.
#[utoipa::path(
    get, path = "/v1/search/videos", tag = "search", params(Words, Paging),
    responses((status = 200, description = "Popular and new videos first", body = VideoPage))
)]
pub(super) async fn search_videos(call: V1Call) -> HandlerResult {
    videos(&call, ("q", call.query("q")?), Target::Videos).await
}

/// List the videos with a hashtag
///
/// `tag` is any spelling of the hashtag, without `#`.
#[utoipa::path(
    get, path = "/v1/tags/{tag}/videos", tag = "search", params(Paging),
    responses((status = 200, description = "Newest first", body = VideoPage))
)]
pub(super) async fn list_tag_videos(call: V1Call) -> HandlerResult {
    videos(
        &call,
        ("tag", Some(call.path("tag")?)),
        Target::TaggedVideos,
    )
    .await
}

/// Search for users
///
/// Finds users by their names and display names, and by the pinyin of those or its initials.
///
/// Without `q`, suggests at most 50 authors of your trending feed, in its order, except you and those you follow.
/// On a members-only site, the other members follow, newest first.
#[utoipa::path(
    get, path = "/v1/search/users", tag = "search", params(OptionalWords, Paging),
    responses((status = 200, description = "Exact matches first, then by followers", body = UserPage))
)]
pub(super) async fn search_users(call: V1Call) -> HandlerResult {
    let paging = Paging::of(&call)?;
    let reader = paging.read().await?;
    if call.query("q")?.is_none() {
        if call.is_members_only() {
            return list_members(&call, &reader, &paging).await;
        }
        let mut users = suggestions::users(&call.app, &reader).await?;
        let next_cursor = page_suggestions(&reader, &paging, &mut users, |it| it.id.0)?;
        return v1::user::respond(&call, &reader, next_cursor, users);
    }
    let listed = |users: &[UserId]| {
        let profiles = user::profiles(&reader.view, reader.viewer(), users)?
            .into_iter()
            .flatten();
        Ok::<_, Fault>(Vec::from_iter(
            profiles.filter(|it| it.is_listed(reader.viewer())),
        ))
    };
    let mut request = request(
        &reader,
        &paging,
        ("q", call.query("q")?),
        Target::Users(None),
    )?;
    let named = user::named(&reader.view, request.text.trim().trim_start_matches('@'))?;
    request.target = Target::Users(listed(named.as_slice())?.pop().map(|it| it.id));
    let page = find(&call, request, |found| listed(&found.users)).await?;
    v1::user::respond(
        &call,
        &reader,
        paging.cursor(&reader, page.next),
        page.items,
    )
}

/// Search for hashtags
///
/// Finds the hashtags of public videos.
///
/// Without `q`, suggests at most 50 hashtags of your trending feed.
#[utoipa::path(
    get, path = "/v1/search/tags", tag = "search", params(OptionalWords, Paging),
    responses((status = 200, description = "An exact match first, then by videos", body = HashtagPage))
)]
pub(super) async fn search_tags(call: V1Call) -> HandlerResult {
    let paging = Paging::of(&call)?;
    let reader = paging.read().await?;
    if call.query("q")?.is_none() {
        let tags = suggestions::tags(&call.app, &reader).await?.into_iter();
        let mut items =
            Vec::from_iter(tags.map(|(name, video_count)| Hashtag { name, video_count }));
        let next_cursor = page_suggestions(&reader, &paging, &mut items, Hashtag::digest)?;
        return Ok(ok(&HashtagPage { items, next_cursor }));
    }
    let request = request(&reader, &paging, ("q", call.query("q")?), Target::Tags)?;
    let page = find(&call, request, |found| Ok(found.tags)).await?;
    let next_cursor = paging.cursor(&reader, page.next);
    let mut items = Vec::new();
    for tag in page {
        let name = tag.name(&reader.view)?;
        let video_count = tag.video_count;
        items.extend(name.map(|name| Hashtag { name, video_count }));
    }
    Ok(ok(&HashtagPage { items, next_cursor }))
}
