//! The pages `/`, `/v/{id}` and `/@{name}`: the web app, with its first video and Open Graph tags for link previews.
use std::time::Duration;

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use http::request::Parts;
use model::account::user::Profile;
use model::id::VideoId;
use model::privacy::visibility::VideoRef;
use model::video::{self, VideoItem};

use crate::delivery::url;
use crate::http::error::{ApiError, Code, HandlerResult};
use crate::http::response::escape_html;
use crate::server::page;
use crate::service::app::App;
use crate::service::call::Call;
use crate::service::media_access::MediaUrls;
use crate::service::{ranking, user};
use crate::v1::source::sources;

/// Open Graph properties without their prefix `og:`, and their unescaped values.
type Tags = Vec<(&'static str, String)>;

/// The home page does not wait longer for its first video. The app then requests it.
const FIRST_VIDEO_TIMEOUT: Duration = Duration::from_millis(100);

/// `GET /`
pub(crate) async fn home(State(app): State<App>, head: Parts) -> HandlerResult {
    let first = async {
        let call = admit(&app, &head).ok()?;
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
    page::render(&app, &head, None, &first.ok().flatten().unwrap_or_default())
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
    let mut first = None;
    let tags = async {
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
        first = first_video(&app, &urls, &item);
        // Link previews cannot blur a picture.
        let shown = |kind, file| match item.access.labels.is_sensitive {
            true => String::new(),
            false => urls.url(kind, &item, file),
        };
        Ok(vec![
            ("type", "video.other".to_owned()),
            ("title", item.title.clone()),
            ("description", label(&item.author)),
            ("url", url::video_page(call.site(), &item)),
            ("image", shown("cover", &item.cover)),
            ("video", shown("video", item.playable())),
            ("video:type", item.playable().content_type.clone()),
        ])
    };
    let tags = tags.await;
    respond(&app, &head, Some("../"), tags, first)
}

/// `GET /@{name}`
pub(crate) async fn profile(
    State(app): State<App>,
    name: Result<Path<String>, PathRejection>,
    head: Parts,
) -> HandlerResult {
    let tags = async {
        let Path(name) = name.map_err(|_| Code::UserNotFound)?;
        let call = admit(&app, &head)?;
        let found = call.find(call.read_locally().await?, |view, _| {
            user::named(view, None, &name)
        });
        let (_, profile) = found.await?.ok_or(Code::UserNotFound)?;
        Ok(vec![
            ("type", "profile".to_owned()),
            ("title", label(&profile)),
            ("url", url::user_page(call.site(), &profile.name)),
            ("image", url::avatar(call.base(), &profile)),
            ("description", profile.bio),
        ])
    };
    respond(&app, &head, None, tags.await, None)
}

fn admit(app: &App, head: &Parts) -> Result<Call, ApiError> {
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
fn respond(
    app: &App,
    head: &Parts,
    root: Option<&str>,
    tags: Result<Tags, ApiError>,
    first_video: Option<String>,
) -> HandlerResult {
    let shown = tags.iter().flatten().filter(|(_, value)| !value.is_empty());
    let shown = shown.map(|(name, value)| {
        format!(
            r#"<meta property="og:{name}" content="{}">"#,
            escape_html(value)
        )
    });
    let mut response = page::render(
        app,
        head,
        root,
        &shown.chain(first_video).collect::<Vec<_>>().join("\n"),
    )?;
    if let Err(error) = tags {
        *response.status_mut() = error.code.status();
    }
    Ok(response)
}
