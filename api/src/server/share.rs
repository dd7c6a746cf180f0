//! The pages `/`, `/v/{id}` and `/@{name}`: the web app, with its first video and Open Graph tags for link previews.
use std::time::Duration;

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use http::StatusCode;
use http::request::Parts;
use model::account::user::Profile;
use model::id::VideoId;
use model::privacy::visibility::VideoRef;
use model::video::{self, VideoItem};

use crate::delivery::url;
use crate::http::error::{ApiError, Code, HandlerResult};
use crate::http::response::escape_html;
use crate::server::page::{self, Content};
use crate::server::site;
use crate::service::app::App;
use crate::service::call::Call;
use crate::service::identity::Identity;
use crate::service::media_access::MediaUrls;
use crate::service::{ranking, user};
use crate::v1::source::sources;

/// The home page does not wait longer for its first video. The app then requests it.
const FIRST_VIDEO_TIMEOUT: Duration = Duration::from_millis(100);

/// `GET /`
pub(crate) async fn home(State(app): State<App>, head: Parts) -> HandlerResult {
    let mut content = Content::default();
    let first = async {
        let call = admit(&app, &head).ok()?;
        site::describe(&call, "", &mut content).await.ok()?;
        let (reader, mut walk) = (call.read_locally().await.ok()?, ranking::Walk::default());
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
        "sources": sources(urls, item),
    });
    Some(format!(
        r#"<meta name="yin-first" content="{}">"#,
        escape_html(&video.to_string())
    ))
}

/// `GET /v/{id}`
pub(crate) async fn video(
    State(app): State<App>,
    id: Result<Path<u64>, PathRejection>,
    head: Parts,
) -> HandlerResult {
    let content = async {
        let Path(id) = id.map_err(|_| Code::VideoNotFound)?;
        let call = admit(&app, &head)?;
        let mut query = head.uri.query().unwrap_or_default().split('&');
        let link = query.find_map(|pair| url::link(pair.strip_prefix("key=")?));
        let id = VideoId(id);
        let found = call.find(call.read_locally().await?, |view, _| {
            video::item(view, None, VideoRef { id, link })
        });
        let (reader, item) = found.await?.ok_or(Code::VideoNotFound)?;
        let urls = MediaUrls::of(&call, &reader.view, None, std::slice::from_ref(&item))?;
        let mut content = Content {
            title: Some(item.title.clone()),
            description: Some(label(&item.author)),
            tags: Vec::from_iter(first_video(&app, &urls, &item)),
            body: None,
        };
        content.property("type", "video.other");
        content.property("url", &url::video_page(call.site(), &item));
        // Link previews cannot blur a picture.
        if !item.access.labels.is_sensitive {
            content.property("image", &urls.url("cover", &item, &item.cover));
            content.property("video", &urls.url("video", &item, item.playable()));
            content.property("video:type", &item.playable().content_type);
        }
        Ok(content)
    };
    respond(&app, &head, Some("../"), content.await).await
}

/// `GET /@{name}`
pub(crate) async fn profile(
    State(app): State<App>,
    name: Result<Path<String>, PathRejection>,
    head: Parts,
) -> HandlerResult {
    let content = async {
        let Path(name) = name.map_err(|_| Code::UserNotFound)?;
        let call = admit(&app, &head)?;
        let found = call.find(call.read_locally().await?, |view, _| {
            user::named(view, None, &name)
        });
        let (_, profile) = found.await?.ok_or(Code::UserNotFound)?;
        let mut content = Content {
            title: Some(label(&profile)),
            description: Some(profile.bio.clone()).filter(|it| !it.is_empty()),
            ..Content::default()
        };
        content.property("type", "profile");
        content.property("url", &url::user_page(call.site(), &profile.name));
        content.property("image", &url::avatar(call.base(), &profile));
        Ok(content)
    };
    respond(&app, &head, None, content.await).await
}

pub(super) fn admit(app: &App, head: &Parts) -> Result<Call, ApiError> {
    let mut call = Call::of_head(app, head)?;
    call.take_slot()?;
    Ok(call)
}

fn label(profile: &Profile) -> String {
    match profile.display_name.as_str() {
        "" => format!("@{}", profile.name),
        display_name => format!("{display_name} (@{})", profile.name),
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
    let mut response = page::render(app, head, root, &site, content.unwrap_or_default())?;
    *response.status_mut() = status;
    Ok(response)
}
