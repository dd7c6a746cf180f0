//! The site's own pages, its icon, and the manifest of the installed app.
use std::fmt::Write as _;

use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::http::response::escape_html;
use axum::extract::State;
use http::request::Parts;
use model::cluster::site;
use model::engine::key;
use model::engine::read::Read as _;
use model::moderation::admin::ICON_SIDES;
use serde_json::json;

use crate::pages::page;
use crate::pages::page::{ALWAYS_REVALIDATE, Content, IMMUTABLE};
use crate::pages::share::respond;
use crate::service::app::App;
use crate::service::call::{Call, admit};
use crate::service::identity::Identity;

/// The background of the dark theme.
const BACKGROUND: &str = "#121214";

/// `GET /about`, `/terms` and `/privacy`. The HTML has the text, so reading it needs no scripts.
pub(crate) async fn text(State(app): State<App>, head: Parts) -> HandlerResult {
    let content = async {
        let call = admit(&app, &head)?;
        let path = head.uri.path();
        let view = call.read_locally().await?.view;
        let (title, text) = match path {
            "/terms" => ("Rules", site::lines(&view, &site::RULES)?),
            "/privacy" => ("Privacy policy", site::lines(&view, &site::PRIVACY)?),
            _ => ("About this site", site::value(&view, &site::DESCRIPTION)?),
        };
        let mut body = format!("<article><h1>{title}</h1>");
        for text in [text, site::lines(&view, &site::CONTACT)?].iter().flatten() {
            write!(body, r#"<p dir="auto">{}</p>"#, escape_html(text))
                .expect("a string accepts any text");
        }
        body += r#"<p><a href="about">About</a> · <a href="terms">Rules</a> · <a href="privacy">Privacy policy</a></p></article>"#;
        let mut content = Content {
            title: Some(title.to_owned()),
            body: Some(body),
            ..Content::default()
        };
        describe(&call, path, &mut content).await?;
        Ok(content)
    };
    respond(&app, &head, None, content.await).await
}

/// Adds the link preview of a page that is about the whole site.
pub(super) async fn describe(
    call: &Call,
    path: &str,
    content: &mut Content,
) -> Result<(), ApiError> {
    let base = call.site().as_str();
    content.property("type", "website");
    content.url(&format!("{base}{path}"));
    if let Some(icon) = Identity::of(&call.app).await?.icon_path(ICON_SIDES[1]) {
        content.property("image", &format!("{base}/{icon}"));
    }
    Ok(())
}

/// `GET /manifest.webmanifest`
pub(crate) async fn manifest(State(app): State<App>, head: Parts) -> HandlerResult {
    let view = admit(&app, &head)?.read_locally().await?.view;
    let site = Identity::read(&view)?;
    let side = ICON_SIDES[1];
    // A small image is not enlarged, and browsers reject an icon whose size is misstated. A PNG file has it here.
    let width = view
        .read(&key::IconFile { side })?
        .and_then(|png| Some(u32::from_be_bytes(*png.get(16..)?.first_chunk()?)));
    let png = |src: &str, sizes: &str| json!({"src": src, "sizes": sizes, "type": "image/png"});
    let icons = match site.icon_path(side).zip(width) {
        Some((path, width)) => json!([png(&path, &format!("{width}x{width}"))]),
        None => json!([
            {"src": "app/current/icons/icon.svg", "sizes": "any", "type": "image/svg+xml"},
            png("app/current/icons/icon-192.png", "192x192"),
            {"src": "app/current/icons/icon-512.png", "sizes": "512x512", "type": "image/png", "purpose": "maskable"},
        ]),
    };
    let manifest = json!({
        "name": site.name,
        "short_name": site.name,
        "description": site.description.unwrap_or_default(),
        "start_url": "./",
        "scope": "./",
        "display": "standalone",
        "background_color": BACKGROUND,
        "theme_color": site.color.as_deref().unwrap_or(BACKGROUND),
        "icons": icons,
    });
    Ok(page::file_response(
        ".webmanifest",
        manifest.to_string(),
        ALWAYS_REVALIDATE,
    ))
}

/// `GET /static/site/{TAG}-{SIDE}.png`. Any other tag, such as an outdated one, also gets the current icon.
pub(crate) async fn icon(State(app): State<App>, head: Parts) -> HandlerResult {
    let view = admit(&app, &head)?.read_locally().await?.view;
    let path = head.uri.path();
    let side = ICON_SIDES
        .into_iter()
        .find(|side| path.ends_with(&format!("-{side}.png")));
    let side = side.ok_or(Code::FileNotFound)?;
    let is_current = Identity::read(&view)?
        .icon_path(side)
        .is_some_and(|it| path.ends_with(&it));
    let png = match view.read(&key::IconFile { side })? {
        Some(png) => png.into(),
        None => page::app_file("icons/icon-192.png").ok_or(Code::FileNotFound)?,
    };
    let cache_control = if is_current {
        IMMUTABLE
    } else {
        ALWAYS_REVALIDATE
    };
    Ok(page::file_response(path, png, cache_control))
}
