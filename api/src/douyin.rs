//! The Douyin API: 16 endpoints whose requests and responses are frozen, because existing apps depend on them.
//!
//! There is one file of handlers per noun. This module has the route table and renders errors.
pub(crate) mod call;
mod comment;
mod favorite;
mod feed;
mod feed_cache;
mod json;
mod keepalive;
mod list;
mod message;
mod number;
pub(crate) mod params;
mod publish;
mod relation;
mod seconds;
mod user;
mod wire;

use std::sync::Arc;

use api_common::http::error::ApiError;
use api_common::http::response::JSON;
use api_common::http::route::Entry::Anybody;
use api_common::http::route::RouteClass::{Login, Read, Upload, Write};
use api_common::http::route::{PUBLIC, READ, Route, Row, Tag, UPLOAD, WRITE, row};
use axum::body::Body;
use axum::response::Response;
use http::Method;
use http::header::CONTENT_TYPE;

use self::feed_cache::FirstPages;
use self::seconds::LeaderTime;
use crate::service::app::App;

/// The state of this API's handlers.
pub(crate) type Douyin = Arc<DouyinState>;

pub(crate) struct DouyinState {
    app: App,
    first_pages: FirstPages,
    leader_time: LeaderTime,
}

const NO_COMMENT: &str = r#","comment":null"#;
const NO_COMMENTS: &str = r#","comment_list":[]"#;
const NO_FEED: &str = r#","video_list":[],"next_time":0"#;
const NO_SESSION: &str = r#","user_id":0,"token":"""#;
const NO_MESSAGES: &str = r#","message_list":[]"#;
/// Strict decoders throw on `null`.
const NO_USER: &str = concat!(
    r#","user":{"id":0,"name":"","follow_count":0,"follower_count":0,"is_follow":false,"avatar":"","#,
    r#""background_image":"","signature":"","total_favorited":0,"work_count":0,"favorite_count":0}"#
);
const NO_USERS: &str = r#","user_list":[]"#;
const NO_VIDEOS: &str = r#","video_list":[]"#;

#[rustfmt::skip]
pub(crate) fn routes() -> Vec<Row<Douyin>> {
    vec![
        row(Read,   Method::GET,  "/douyin/feed",                   feed::feed).needs(READ).on_error(NO_FEED).tag(Tag::Feed),
        row(Login,  Method::POST, "/douyin/user/register",          user::register).needs(PUBLIC).on_error(NO_SESSION).tag(Tag::Registration).admits(Anybody),
        row(Login,  Method::POST, "/douyin/user/login",             user::login).needs(PUBLIC).on_error(NO_SESSION).admits(Anybody),
        row(Read,   Method::GET,  "/douyin/user",                   user::profile).needs(READ).on_error(NO_USER),
        row(Upload, Method::POST, "/douyin/publish/action",         publish::action).needs(UPLOAD),
        row(Read,   Method::GET,  "/douyin/publish/list",           publish::list).needs(READ).on_error(NO_VIDEOS),
        row(Write,  Method::POST, "/douyin/favorite/action",        favorite::action).needs(WRITE),
        row(Read,   Method::GET,  "/douyin/favorite/list",          favorite::list).needs(READ).on_error(NO_VIDEOS),
        row(Write,  Method::POST, "/douyin/comment/action",         comment::action).needs(WRITE).on_error(NO_COMMENT),
        row(Read,   Method::GET,  "/douyin/comment/list",           comment::list).needs(READ).on_error(NO_COMMENTS),
        row(Write,  Method::POST, "/douyin/relation/action",        relation::action).needs(WRITE),
        row(Read,   Method::GET,  "/douyin/relation/follow/list",   relation::following).needs(READ).on_error(NO_USERS),
        row(Read,   Method::GET,  "/douyin/relation/follower/list", relation::followers).needs(READ).on_error(NO_USERS),
        row(Read,   Method::GET,  "/douyin/relation/friend/list",   relation::friends).needs(READ).on_error(NO_USERS),
        row(Write,  Method::POST, "/douyin/message/action",         message::action).needs(WRITE),
        row(Read,   Method::GET,  "/douyin/message/chat",           message::chat).needs(READ).on_error(NO_MESSAGES),
    ]
}

pub(crate) fn state(app: App) -> Douyin {
    Arc::new(DouyinState {
        app,
        first_pages: FirstPages::default(),
        leader_time: LeaderTime::default(),
    })
}

/// Sets the status and body of an error response: usually HTTP 200, with the code in `status_code`.
pub(crate) fn render_error(error: &ApiError, route: Option<&Route>, response: &mut Response) {
    let members = route.map_or("", |route| route.error_members);
    *response.status_mut() = error.code.douyin_status();
    response.headers_mut().insert(CONTENT_TYPE, JSON);
    *response.body_mut() = Body::from(wire::error_body(error.code, &error.message, members));
}
