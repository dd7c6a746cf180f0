//! What other servers fetch: WebFinger, NodeInfo, actors, objects and collections.
//!
//! A server keeps what it fetches. So responses are read behind a barrier and are never cached: otherwise a post could
//! return after its `Delete`. While federation is off, the status is 404, because 410 makes servers delete an account.
use activitypub::{MEDIA_TYPE, discovery, outgoing};
use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::http::form::parameter;
use api_common::http::route::RouteClass::Read;
use api_common::http::route::{Entry, Row, row};
use axum::extract::State;
use axum::response::{IntoResponse, Redirect, Response};
use http::header::{ACCEPT, CACHE_CONTROL, CONTENT_TYPE, VARY, X_CONTENT_TYPE_OPTIONS};
use http::request::Parts;
use http::{HeaderMap, Method, StatusCode};
use model::account::user;
use model::cluster::site;
use model::error::Fault;
use model::federation::post::Post;
use model::federation::{change, member};
use model::id::UserId;
use model::video;
use percent_encoding::percent_decode_str;
use serde_json::Value;
use storage::state::SharedView;

use crate::federation::documents::{self, Documents, SITE_HANDLE};
use crate::federation::hosts;
use crate::federation::urls::Local;
use crate::service;
use crate::service::app::App;
use crate::service::call::admit;
use crate::service::identity::Identity;

const OUTBOX_PAGE_VIDEOS: usize = 20;
/// Each server that looks a profile up downloads this many videos.
const FEATURED_VIDEOS: usize = 3;

type Site<'a> = Documents<'a, SharedView>;

#[rustfmt::skip]
pub(crate) fn routes() -> Vec<Row<App>> {
    let rows = [
        row(Read, Method::GET, "/.well-known/webfinger",   webfinger),
        row(Read, Method::GET, "/.well-known/nodeinfo",    nodeinfo_links),
        row(Read, Method::GET, "/nodeinfo/2.0",            nodeinfo),
        row(Read, Method::GET, "/ap/actor",                object),
        row(Read, Method::GET, "/ap/actor/outbox",         collection),
        row(Read, Method::GET, "/ap/users/{id}",           object),
        row(Read, Method::GET, "/ap/users/{id}/outbox",    collection),
        row(Read, Method::GET, "/ap/users/{id}/followers", collection),
        row(Read, Method::GET, "/ap/users/{id}/following", collection),
        row(Read, Method::GET, "/ap/users/{id}/featured",  collection),
        row(Read, Method::GET, "/ap/videos/{id}/{publication}", object),
        row(Read, Method::GET, "/ap/videos/{id}/comments/{comment_id}/{publication}", object),
    ];
    rows.map(|row| row.admits(Entry::Nobody)).into()
}

/// `GET /.well-known/webfinger?resource=`, with an address, an actor's id or the URL of a profile.
async fn webfinger(State(app): State<App>, head: Parts) -> HandlerResult {
    serve(&app, &head, |site| {
        let resource = parameter(&head, "resource").filter(|it| !it.is_empty());
        let resource = resource.ok_or_else(|| ApiError::missing("resource"))?;
        let actor = match resolve(site, &resource)? {
            Some(Local::Site) => Some(site.site_actor()?),
            Some(Local::User(user)) => site.person(user)?,
            Some(Local::Video(..) | Local::Comment(..)) | None => None,
        };
        let it = actor.ok_or(Code::UserNotFound)?;
        let body = discovery::webfinger(&it.handle, site.urls.authority(), &it.id, &it.url);
        Ok(respond(discovery::WEBFINGER_MEDIA_TYPE, &body))
    })
    .await
}

/// `GET /.well-known/nodeinfo`
async fn nodeinfo_links(State(app): State<App>, head: Parts) -> HandlerResult {
    serve(&app, &head, |site| {
        let body = discovery::nodeinfo_links(&format!("{}/nodeinfo/2.0", site.urls.origin()));
        Ok(respond("application/json", &body))
    })
    .await
}

/// `GET /nodeinfo/2.0`. It has no counts, which only the site's staff may see.
async fn nodeinfo(State(app): State<App>, head: Parts) -> HandlerResult {
    serve(&app, &head, |site| {
        let registration = site::value(site.view, &site::REGISTRATION)?;
        let info = discovery::NodeInfo {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            site_name: Identity::read(site.view)?.name,
            open_registrations: registration.is_some_and(|it| it == "open"),
            users: None,
            posts: None,
        };
        Ok(respond("application/json", &info.to_json()))
    })
    .await
}

/// `GET` of the id of an actor or a note. A browser is redirected to its page.
async fn object(State(app): State<App>, head: Parts) -> HandlerResult {
    serve(&app, &head, |site| {
        let note = |post, id| {
            let note = site
                .note_with_replies(post, Some(id))?
                .ok_or(Code::PathUnknown)?;
            Ok::<_, ApiError>(note.to_json())
        };
        let body = match Local::parse(head.uri.path()).ok_or(Code::PathUnknown)? {
            Local::Site => site.site_actor()?.to_json(),
            Local::User(user) => match site.person(user)? {
                Some(actor) => actor.to_json(),
                None => return former_actor(site, user),
            },
            Local::Video(video, id) => note(Post::video(video), id)?,
            Local::Comment(video, comment, id) => note(Post::comment(video, comment), id)?,
        };
        let is_browser = !wants_object(&head.headers)
            && accepted(&head.headers).any(|it| it.contains("text/html"));
        Ok(match body["url"].as_str().filter(|_| is_browser) {
            Some(page) => Redirect::to(page).into_response(),
            None => respond(MEDIA_TYPE, &body),
        })
    })
    .await
}

/// `GET` of an actor's `outbox`, `featured`, `followers` or `following`. Only the outbox has pages; the last two name nobody.
async fn collection(State(app): State<App>, head: Parts) -> HandlerResult {
    serve(&app, &head, |site| {
        let id = [site.urls.origin(), head.uri.path()].concat();
        let (owner, name) = id.rsplit_once('/').ok_or(Code::PathUnknown)?;
        let counted = |total| outgoing::collection(&id, Some(total), None);
        let profile = match site.urls.parse(owner) {
            Some(Local::Site) => return Ok(respond(MEDIA_TYPE, &counted(0))),
            Some(Local::User(user)) if member::is_federated(site.view, user)? => {
                user::profile(site.view, None, user)?
            }
            _ => None,
        };
        let profile = profile.ok_or(Code::UserNotFound)?;
        let first = format!("{id}?page=first");
        let body = match (name, parameter(&head, "page")) {
            ("followers", _) => counted(profile.follower_count),
            ("following", _) => counted(profile.follow_count),
            ("featured", _) => outgoing::short_collection(&id, &featured(site, profile.id)?),
            (_, Some(page)) => outbox_page(site, profile.id, &id, &page)?,
            (_, None) => outgoing::collection(&id, Some(profile.work_count), Some(&first)),
        };
        Ok(respond(MEDIA_TYPE, &body))
    })
    .await
}

/// Returns whether a request asks for an ActivityPub document.
pub(crate) fn wants_object(headers: &HeaderMap) -> bool {
    accepted(headers).any(activitypub::accepts_media_type)
}

/// Returns the object of a share page, if the request asks for it and it may leave the site.
pub(crate) async fn negotiate(app: &App, head: &Parts) -> Option<Response> {
    // The object needs a current view. The page does not, so it must not wait for a leader.
    if !wants_object(&head.headers) || app.parts.replica.lacks_leader() {
        return None;
    }
    let object = serve(app, head, |site| {
        let page = [site.urls.origin(), head.uri.path()].concat();
        let query = head.uri.query().unwrap_or_default();
        let body = if let Some(post) = site.urls.parse_page(&format!("{page}?{query}")) {
            site.note_with_replies(post, None)?.map(|it| it.to_json())
        } else {
            let user = page_owner(site, &page)?.ok_or(Code::UserNotFound)?;
            site.person(user)?.map(|it| it.to_json())
        };
        Ok(respond(MEDIA_TYPE, &body.ok_or(Code::PathUnknown)?))
    });
    // After an error, the client gets the page, which is all that it needs for a link preview.
    object.await.ok()
}

async fn serve(
    app: &App,
    head: &Parts,
    render: impl FnOnce(&Site<'_>) -> HandlerResult,
) -> HandlerResult {
    let call = admit(app, head)?;
    let view = call.read_behind_barrier().await?.view;
    let site = Documents::of(&view)?.filter(|_| !call.is_members_only());
    let site = site.ok_or(Code::PathUnknown)?;
    let response = render(&site)?;
    hosts::note_fetch(&call, &view, head, site.copies.take())?;
    Ok(response)
}

fn resolve(site: &Site<'_>, resource: &str) -> Result<Option<Local>, Fault> {
    Ok(match discovery::parse_account(resource) {
        Some((_, host)) if !host.eq_ignore_ascii_case(site.urls.authority()) => None,
        Some((handle, _)) if handle.eq_ignore_ascii_case(SITE_HANDLE) => Some(Local::Site),
        Some((handle, _)) => member::by_handle(site.view, handle)?.map(Local::User),
        None if resource.trim_end_matches('/') == site.urls.origin() => Some(Local::Site),
        None => {
            let owner = page_owner(site, resource)?.map(Local::User);
            owner.or_else(|| site.urls.parse(resource))
        }
    })
}

/// Returns the user whose profile page is `url`.
fn page_owner(site: &Site<'_>, url: &str) -> Result<Option<UserId>, Fault> {
    let Some(name) = url.strip_prefix(&format!("{}/@", site.urls.origin())) else {
        return Ok(None);
    };
    let name = percent_decode_str(name).decode_utf8_lossy();
    Ok(service::account::user::named(site.view, None, &name)?.map(|it| it.id))
}

/// Responds for a user who is not federated. While deletions are undelivered, their recipients may need the key.
fn former_actor(site: &Site<'_>, user: UserId) -> HandlerResult {
    let member = member::of(site.view, user)?.ok_or(Code::UserNotFound)?;
    let is_key_needed = change::bounds(site.view)?.deletions > 0;
    let local = Local::User(user);
    let is_deleted = member.handle.is_empty();
    let handle = match (is_key_needed, is_deleted) {
        (true, true) => format!("deleted.{user}"),
        (true, false) => member.handle,
        (false, true) => {
            let tombstone = outgoing::tombstone(&site.urls.id(local));
            return Ok((StatusCode::GONE, respond(MEDIA_TYPE, &tombstone)).into_response());
        }
        (false, false) => return Err(Code::UserNotFound.into()),
    };
    let actor = site.bare_actor(local, &handle)?;
    Ok(respond(MEDIA_TYPE, &actor.to_json()))
}

/// Returns the ids of the newest videos of `user`. Peers do not read the outbox, so a profile would otherwise be empty.
fn featured(site: &Site<'_>, user: UserId) -> Result<Vec<String>, Fault> {
    let videos = video::published_by(site.view, None, user, None, OUTBOX_PAGE_VIDEOS)?;
    let videos = videos.unwrap_or_default().into_iter();
    let ids = videos.filter_map(|it| site.current_id(Post::video(it.id)).transpose());
    ids.take(FEATURED_VIDEOS).collect()
}

/// `page` is `first`, or the sort key at which the previous page ended.
fn outbox_page(site: &Site<'_>, user: UserId, outbox: &str, page: &str) -> Result<Value, ApiError> {
    let after = (page != "first").then(|| page.parse::<u64>()).transpose();
    let after = after.map_err(|_| ApiError::from(Code::CursorInvalid).about("page"))?;
    let videos = video::published_by(site.view, None, user, after, OUTBOX_PAGE_VIDEOS)?;
    let videos = videos.unwrap_or_default();
    let mut items = Vec::new();
    for video in &videos.items {
        let note = site.note(Post::video(video.id), None)?;
        items.extend(note.as_ref().map(documents::create));
    }
    let id = format!("{outbox}?page={page}");
    let next = videos.next.map(|it| format!("{outbox}?page={it}"));
    Ok(outgoing::collection_page(
        &id,
        outbox,
        items,
        next.as_deref(),
    ))
}

fn accepted(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    let values = headers.get_all(ACCEPT).into_iter();
    values.filter_map(|it| it.to_str().ok())
}

fn respond(content_type: &'static str, body: &Value) -> Response {
    let headers = [
        (CONTENT_TYPE, content_type),
        (CACHE_CONTROL, "no-store"),
        (VARY, "accept"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (headers, body.to_string()).into_response()
}
