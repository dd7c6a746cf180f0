//! Search, and the videos of a hashtag.
use index::search::{Query, Search};
use model::account::user;
use model::id::VideoId;
use model::page::Page;
use model::video::feed;
use serde::Serialize;
use utoipa::ToSchema;

use crate::http::error::{ApiError, Code, HandlerResult};
use crate::service::session::Reader;
use crate::v1::call::{V1Call, ok};
use crate::v1::paging::{Paging, page};
use crate::v1::user::UserPage;
use crate::v1::video::VideoPage;
use crate::v1::{self, video};

/// The length limit of titles.
const QUERY_CHARACTERS_MAX: usize = 100;

/// A hashtag.
#[derive(Serialize, ToSchema)]
pub(super) struct Hashtag {
    /// Without `#`, as its most popular video spells it.
    name: String,
    /// The number of public videos.
    video_count: u64,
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

/// A method of [`Search`].
type Finder<T> = fn(&Search, &Query, Option<u64>, usize) -> Page<T>;

/// Returns a page of candidates for the text of the parameter `name`. They may be hidden from the viewer.
async fn find<T>(
    call: &V1Call,
    paging: &Paging<'_>,
    (name, text): (&str, Option<&str>),
    finder: Finder<T>,
) -> Result<(Reader, Page<T>), ApiError> {
    let reader = paging.read().await?;
    let text = text.ok_or_else(|| ApiError::missing(name))?;
    if text.chars().count() > QUERY_CHARACTERS_MAX {
        let message = format!("{name} is longer than {QUERY_CHARACTERS_MAX} characters");
        return Err(ApiError::invalid(Code::TextInvalid, name, message));
    }
    let (search, query) = (&call.app.search, Query::new(text));
    search.built().await;
    let find = |index: &Search| finder(index, &query, paging.after, paging.limit);
    let page = search.read(reader.position, find).await;
    Ok((reader, page.ok_or(Code::SearchUnavailable)?))
}

async fn videos(
    call: &V1Call,
    parameter: (&str, Option<&str>),
    finder: Finder<VideoId>,
) -> HandlerResult {
    let paging = Paging::of(call)?;
    let (reader, Page { items, next }) = find(call, &paging, parameter, finder).await?;
    let ids = items.into_iter().map(|id| (id.0, id));
    let items = feed::among(&reader.view, reader.viewer(), ids, paging.limit)?.items;
    video::respond(call, &reader, &paging, Page { items, next })
}

/// Search for videos
///
/// Finds public videos by their titles. Those that have the query as a hashtag come first.
#[utoipa::path(
    get, path = "/v1/search/videos", tag = "search", params(Words, Paging),
    responses((status = 200, description = "Popular and new videos first", body = VideoPage))
)]
pub(super) async fn search_videos(call: V1Call) -> HandlerResult {
    videos(&call, ("q", call.query("q")?), Search::videos).await
}

/// List the videos with a hashtag
///
/// `tag` is any spelling of the hashtag, without `#`.
#[utoipa::path(
    get, path = "/v1/tags/{tag}/videos", tag = "search", params(Paging),
    responses((status = 200, description = "Newest first", body = VideoPage))
)]
pub(super) async fn list_tag_videos(call: V1Call) -> HandlerResult {
    videos(&call, ("tag", Some(call.path("tag")?)), Search::tagged).await
}

/// Search for users
///
/// Finds users by their names and display names, and by the pinyin of those or its initials.
#[utoipa::path(
    get, path = "/v1/search/users", tag = "search", params(Words, Paging),
    responses((status = 200, description = "Exact matches first, then by followers", body = UserPage))
)]
pub(super) async fn search_users(call: V1Call) -> HandlerResult {
    let paging = Paging::of(&call)?;
    let (reader, page) = find(&call, &paging, ("q", call.query("q")?), Search::users).await?;
    let profiles = user::profiles(&reader.view, reader.viewer(), &page)?.into_iter();
    let listed = profiles
        .flatten()
        .filter(|it| it.is_listed(reader.viewer()));
    let next_cursor = paging.cursor(&reader, page.next);
    v1::user::respond(&call, &reader, next_cursor, listed.collect())
}

/// Search for hashtags
///
/// Finds the hashtags of public videos.
#[utoipa::path(
    get, path = "/v1/search/tags", tag = "search", params(Words, Paging),
    responses((status = 200, description = "An exact match first, then by videos", body = HashtagPage))
)]
pub(super) async fn search_tags(call: V1Call) -> HandlerResult {
    let paging = Paging::of(&call)?;
    let (reader, page) = find(&call, &paging, ("q", call.query("q")?), Search::tags).await?;
    let (next_cursor, mut items) = (paging.cursor(&reader, page.next), Vec::new());
    for tag in page {
        let (name, video_count) = (tag.name(&reader.view)?, tag.video_count);
        items.extend(name.map(|name| Hashtag { name, video_count }));
    }
    Ok(ok(&HashtagPage { items, next_cursor }))
}
