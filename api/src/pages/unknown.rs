//! Responds to a path without a route: with a page for a browser, and with an error for other clients.
use api_common::http::error::{Code, HandlerResult};
use axum::extract::State;
use axum::response::{IntoResponse, Redirect};
use http::header::ACCEPT;
use http::request::Parts;
use http::{Method, Uri};

use crate::pages::share;
use crate::service::app::App;
use crate::{federation, v1};

/// The router's fallback.
pub(crate) async fn respond(State(app): State<App>, head: Parts) -> HandlerResult {
    let path = head.uri.path();
    let is_api = v1::owns(path) || federation::owns(path) || path.starts_with("/douyin/");
    if is_api || ![Method::GET, Method::HEAD].contains(&head.method) {
        return Err(Code::PathUnknown.into());
    }
    if let Some(page) = without_slash(&head.uri) {
        return Ok(Redirect::permanent(&page).into_response());
    }
    let accepted = head.headers.get(ACCEPT).and_then(|it| it.to_str().ok());
    if !accepted.is_some_and(|it| it.contains("text/html")) {
        return Err(Code::PathUnknown.into());
    }
    let root = match path.matches('/').count() {
        0 | 1 => "./".to_owned(),
        slashes => "../".repeat(slashes - 1),
    };
    share::respond(&app, &head, Some(&root), Err(Code::PathUnknown.into())).await
}

/// Returns the relative URL of the page that `uri` names with a trailing slash, if it does.
fn without_slash(uri: &Uri) -> Option<String> {
    let (folder, name) = uri.path().strip_suffix('/')?.rsplit_once('/')?;
    let is_page = match folder {
        "" => name.starts_with('@') || ["about", "terms", "privacy"].contains(&name),
        "/v" | "/embed" => !name.is_empty(),
        _ => false,
    };
    is_page.then(|| match uri.query() {
        Some(query) => format!("../{name}?{query}"),
        None => format!("../{name}"),
    })
}
