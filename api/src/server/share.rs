//! The share pages `/v/{id}` and `/@{name}`: the web app, with Open Graph tags for link previews.
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use http::request::Parts;
use model::account::user::Profile;
use model::id::VideoId;
use model::privacy::visibility::VideoRef;
use model::video;

use crate::delivery::url;
use crate::http::error::{ApiError, Code, HandlerResult};
use crate::http::response::escape_html;
use crate::server::page;
use crate::service::app::App;
use crate::service::call::Call;
use crate::service::media_access::MediaUrls;
use crate::service::user;

/// Open Graph properties without their prefix `og:`, and their unescaped values.
type Tags = Vec<(&'static str, String)>;

/// `GET /v/{id}`
pub(crate) async fn video(
    State(app): State<App>,
    id: Result<Path<u64>, PathRejection>,
    head: Parts,
) -> HandlerResult {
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
    respond(&app, &head, Some("../"), tags.await)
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
    respond(&app, &head, None, tags.await)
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
) -> HandlerResult {
    let shown = tags.iter().flatten().filter(|(_, value)| !value.is_empty());
    let shown = shown.map(|(name, value)| {
        format!(
            r#"<meta property="og:{name}" content="{}">"#,
            escape_html(value)
        )
    });
    let mut response = page::render(app, head, root, &shown.collect::<Vec<_>>().join("\n"))?;
    if let Err(error) = tags {
        *response.status_mut() = error.code.status();
    }
    Ok(response)
}
