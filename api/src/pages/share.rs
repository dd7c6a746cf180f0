//! The pages `/`, `/v/{id}` and `/@{name}`: the web app, with its first video and metadata for previews and crawlers.
use std::time::Duration;

use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::http::response::escape_html;
use api_video::delivery::url;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use http::header::{CACHE_CONTROL, CONTENT_TYPE, RETRY_AFTER, VARY, X_CONTENT_TYPE_OPTIONS};
use http::request::Parts;
use http::{HeaderValue, StatusCode};
use model::account::user::Profile;
use model::error::Fault;
use model::federation::member;
use model::federation::post::Post;
use model::id::VideoId;
use model::privacy::reach;
use model::privacy::visibility::VideoRef;
use model::video::{self, VideoItem, details};
use serde_json::json;
use storage::state::SharedView;

use crate::federation::documents::Documents;
use crate::federation::routes::negotiate;
use crate::federation::urls::{Local, Urls};
use crate::pages::page::Content;
use crate::pages::{embed, page, site};
use crate::service::account::user;
use crate::service::app::App;
use crate::service::call::session::Reader;
use crate::service::call::{Call, admit};
use crate::service::discovery::ranking;
use crate::service::identity::Identity;
use crate::service::video::labelled_title;
use crate::service::video::media_access::MediaUrls;
use crate::v1::source::sources;

/// The home page does not wait longer for its first video. The app then requests it.
const FIRST_VIDEO_TIMEOUT: Duration = Duration::from_millis(100);

/// `GET /`
pub(crate) async fn home(State(app): State<App>, head: Parts) -> HandlerResult {
    let mut content = Content::default();
    let first = async {
        let call = admit(&app, &head).ok()?;
        site::describe(&call, "", &mut content).await.ok()?;
        let reader = call.read_locally().await.ok();
        let reader = reader.filter(|_| !call.is_members_only())?;
        let mut walk = ranking::Walk::default();
        let (ranked, _) = ranking::page(&app, &reader, true, &mut walk, 1)
            .await
            .ok()?;
        first_video(
            &app,
            &MediaUrls::public(call.base().clone()),
            &ranked.first()?.0,
        )
    };
    let first = tokio::time::timeout(FIRST_VIDEO_TIMEOUT, first).await;
    content.tags.extend(first.ok().flatten());
    respond(&app, &head, None, Ok(content)).await
}

/// Returns the tag from which `boot.js` plays a guest's first video, unless that needs a warning.
fn first_video(app: &App, urls: &MediaUrls, item: &VideoItem) -> Option<String> {
    let media = item
        .media
        .as_ref()
        .filter(|it| !it.is_unavailable() && !item.access.labels.is_sensitive)?;
    app.fetcher.warm(std::slice::from_ref(item));
    let video = serde_json::json!({
        "id": item.id.0.to_string(),
        "duration_ms": media.original.duration_ms,
        "play_url": urls.url("video", item, item.playable()),
        "hls_url": urls.hls(item),
        "sources": sources(urls, item),
    });
    Some(format!(
        r#"<meta name="yin-first" content="{}">"#,
        escape_html(&video.to_string())
    ))
}

/// `GET /v/{id}`
pub(crate) async fn video(State(app): State<App>, head: Parts) -> HandlerResult {
    if let Some(object) = negotiate(&app, &head).await {
        return Ok(object);
    }
    let content = async {
        let call = admit(&app, &head)?;
        let found = find_video(&call, &head.uri.to_string()).await;
        if call.is_members_only() {
            return for_members(&call).await;
        }
        let (reader, item) = found?;
        let urls = MediaUrls::of(&call, &reader.view, None, std::slice::from_ref(&item))?;
        let description = summary(&reader.view, &item)?;
        let mut content = Content {
            title: Some(labelled_title(&item)),
            description: Some(description.clone()),
            tags: Vec::from_iter(first_video(&app, &urls, &item)),
            is_unlisted: !reach::is_listed(&reader.view, &item)?,
            ..Content::default()
        };
        content.property("type", "video.other");
        content.url(&url::video_page(call.site(), &item));
        if let Some(documents) = Documents::of(&reader.view)?
            && let Some(id) = documents.current_id(Post::video(item.id))?
        {
            content.alternate(activitypub::MEDIA_TYPE, &id);
        }
        // Link previews cannot blur a picture.
        if !item.access.labels.is_sensitive {
            content.property("image", &urls.url("cover", &item, &item.cover));
            content.property("video", &urls.url("video", &item, item.playable()));
            content.property("video:type", &item.playable().content_type);
        }
        if reach::is_embeddable(&reader.view, &item)? {
            embed::advertise(&call, &item, &mut content);
        }
        if !content.is_unlisted {
            // Unescaped, `</script>` in a title would end the element.
            let data = linked_data(&call, &urls, &item, &description)
                .to_string()
                .replace('<', "\\u003c");
            content.tags.push(format!(
                r#"<script type="application/ld+json">{data}</script>"#
            ));
        }
        Ok(content)
    };
    respond(&app, &head, Some("../"), content.await).await
}

/// Returns the video that `address` names, as a guest with that link sees it. It is the URL of a share page, of an
/// embed page, or of the app's route for the video.
pub(super) async fn find_video(
    call: &Call,
    address: &str,
) -> Result<(Reader, VideoItem), ApiError> {
    let route = address.split_once("#/").map_or(address, |(_, route)| route);
    let (path, query) = route.split_once('?').unwrap_or((route, ""));
    let link = query
        .split(['&', '#'])
        .find_map(|pair| url::link(pair.strip_prefix("key=")?));
    let id = match path.rsplit('/').take(2).collect::<Vec<_>>()[..] {
        [id, "v" | "embed" | "video"] => id.split('#').next().and_then(|id| id.parse().ok()),
        _ => None,
    };
    let reader = call.read_locally().await?;
    let id = VideoId(id.ok_or(Code::VideoNotFound)?);
    let found = find_public(call, reader, |view| {
        video::item(view, None, VideoRef { id, link })
    });
    Ok(found.await?.ok_or(Code::VideoNotFound)?)
}

/// Like [`Call::find`] for a guest. On a members-only site it finds nothing, and asks no other node.
async fn find_public<T>(
    call: &Call,
    reader: Reader,
    query: impl Fn(&SharedView) -> Result<Option<T>, Fault>,
) -> Result<Option<(Reader, T)>, ApiError> {
    if call.is_members_only() {
        return Ok(None);
    }
    let found = call.find(reader, |view, _| query(view)).await?;
    Ok(found.filter(|_| !call.is_members_only()))
}

/// Returns what every share page of a members-only site has. The app opens its object after the login.
async fn for_members(call: &Call) -> Result<Content, ApiError> {
    let mut content = Content::default();
    site::describe(call, "/", &mut content).await?;
    Ok(content)
}

/// Returns the description of a video, or else its author.
pub(super) fn summary(view: &SharedView, item: &VideoItem) -> Result<String, Fault> {
    let description = details::get(view, item.id)?.description;
    Ok(match description.is_empty() {
        true => label(&item.author),
        false => description,
    })
}

/// Returns the width and height of a video in pixels, and its duration in whole seconds, rounded up. A video whose file
/// has not been inspected yet has none.
pub(super) fn measures(item: &VideoItem) -> Option<(u64, u64, u64)> {
    let it = &item.media.as_ref()?.original;
    Some((
        it.width.into(),
        it.height.into(),
        it.duration_ms.div_ceil(1_000),
    ))
}

/// Returns when a video was published, in whole seconds.
pub(super) fn published(item: &VideoItem) -> jiff::Timestamp {
    let seconds = i64::try_from(item.published.0 / 1_000).unwrap_or(0);
    jiff::Timestamp::from_second(seconds).unwrap_or_default()
}

/// Describes a listed video as a `VideoObject` of schema.org.
fn linked_data(
    call: &Call,
    urls: &MediaUrls,
    item: &VideoItem,
    description: &str,
) -> serde_json::Value {
    let site = call.site();
    let date = published(item).to_string();
    let count = |action: &str, count: u64| json!({"@type": "InteractionCounter", "interactionType": {"@type": action}, "userInteractionCount": count});
    let mut data = json!({
        "@context": "https://schema.org",
        "@type": "VideoObject",
        "name": labelled_title(item),
        "description": description,
        "url": url::video_page(site, item),
        "embedUrl": url::embed_page(site, item),
        "contentUrl": urls.url("video", item, item.playable()),
        "thumbnailUrl": urls.url("cover", item, &item.cover),
        "uploadDate": date,
        "datePublished": date,
        "author": {"@type": "Person", "name": author_name(&item.author), "url": url::user_page(site, &item.author.name)},
        "interactionStatistic": [count("WatchAction", item.view_count), count("LikeAction", item.favorite_count)],
    });
    if let Some((width, height, seconds)) = measures(item) {
        (data["width"], data["height"]) = (width.into(), height.into());
        data["duration"] = format!("PT{seconds}S").into();
    }
    data
}

/// `GET /@{name}`
pub(crate) async fn profile(
    State(app): State<App>,
    name: Result<Path<String>, PathRejection>,
    head: Parts,
) -> HandlerResult {
    if let Some(object) = negotiate(&app, &head).await {
        return Ok(object);
    }
    let content = async {
        let Path(name) = name.map_err(|_| Code::UserNotFound)?;
        let call = admit(&app, &head)?;
        let reader = call.read_locally().await?;
        let found = find_public(&call, reader, |view| user::named(view, None, &name)).await?;
        if call.is_members_only() {
            return for_members(&call).await;
        }
        let (reader, profile) = found.ok_or(Code::UserNotFound)?;
        let page = url::user_page(call.site(), &profile.name);
        let mut content = Content {
            title: Some(label(&profile)),
            description: Some(profile.bio.clone()).filter(|it| !it.is_empty()),
            is_unlisted: profile.standing.privacy.is_private
                || !reach::of_user(&reader.view, profile.id)?,
            ..Content::default()
        };
        content.property("type", "profile");
        content.url(&page);
        if !content.is_unlisted {
            content.alternate("application/rss+xml", &format!("{page}/feed.xml"));
        }
        if let Some(urls) = Urls::of(&reader.view)?
            && member::is_federated(&reader.view, profile.id)?
        {
            content.alternate(activitypub::MEDIA_TYPE, &urls.id(Local::User(profile.id)));
        }
        content.property("image", &call.avatar_url(&profile));
        Ok(content)
    };
    respond(&app, &head, None, content.await).await
}

/// Returns the display name, or else the user name.
pub(super) fn author_name(profile: &Profile) -> &str {
    match profile.display_name.as_str() {
        "" => &profile.name,
        display_name => display_name,
    }
}

pub(super) fn label(profile: &Profile) -> String {
    let name = page::isolated(&profile.name);
    match profile.display_name.as_str() {
        "" => format!("@{name}"),
        display_name => format!("{} (@{name})", page::isolated(display_name)),
    }
}

/// After an error, responds with its status and the app without tags: the app explains it, or tries another node.
pub(super) async fn respond(
    app: &App,
    head: &Parts,
    root: Option<&str>,
    content: Result<Content, ApiError>,
) -> HandlerResult {
    let status = content
        .as_ref()
        .map_or_else(|it| it.code.status(), |_| StatusCode::OK);
    // A node that cannot read its state still serves the app, which then uses another node.
    let site = Identity::of(app).await.unwrap_or_default();
    let content = content.unwrap_or_else(|_| Content {
        is_unlisted: true,
        ..Content::default()
    });
    let mut response = page::render(app, head, root, &site, content)?;
    *response.status_mut() = status;
    // The URL of a share page also serves its object.
    response
        .headers_mut()
        .insert(VARY, HeaderValue::from_static("accept"));
    Ok(response)
}

/// Returns a document, or the error as plain text with its real status. Caches must
/// revalidate it, so that a video disappears when it becomes private.
pub(super) fn document(content_type: &'static str, body: Result<String, ApiError>) -> Response {
    let headers = |content_type| {
        [
            (CONTENT_TYPE, content_type),
            (CACHE_CONTROL, "no-cache"),
            (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        ]
    };
    match body {
        Ok(body) => (headers(content_type), body).into_response(),
        Err(error) => {
            let retry = error
                .retry_after_s()
                .map(|seconds| [(RETRY_AFTER, seconds)]);
            (
                error.code.status(),
                retry,
                headers("text/plain; charset=utf-8"),
                error.message,
            )
                .into_response()
        }
    }
}
