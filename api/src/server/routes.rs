//! The table of all routes, and the router made of it.
use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::response::IntoResponse;
use axum::routing::{MethodRouter, get, post};
use http::header::CONTENT_TYPE;
use http::{Extensions, HeaderMap, StatusCode, Version};
use tower::ServiceBuilder;
use tower_http::compression::predicate::{Predicate, SizeAbove};
use tower_http::compression::{CompressionLayer, CompressionLevel};

use self::RouteClass::{File, Health, Login, Read, Upload, Write};
use crate::answer::error::{ApiError, Code};
use crate::answer::patient::SentPieceByPiece;
use crate::contract::{comment, favorite, feed, message, publish, relation, user};
use crate::edge::{nearest, probe};
use crate::media::files;
use crate::server::app::App;
use crate::server::middleware::AroundHandler;
use crate::server::{health, page};

/// A path that this node serves, and all that it needs to know of it.
#[derive(Debug)]
pub(crate) struct HttpRoute {
    pub(crate) class: RouteClass,
    /// Also the template for metrics and logs.
    pub(crate) path: &'static str,
    handler: fn() -> MethodRouter<App>,
    /// The endpoint's fields in a failed answer, empty, each after a comma.
    pub(crate) blank: &'static str,
}

/// What a route is for. Its limits depend on this.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum RouteClass {
    /// An endpoint for clients that writes nothing to the log.
    Read,
    /// An endpoint for clients that writes. If it fails, the client is told the outcome.
    Write,
    /// As [`RouteClass::Write`], and hashes a password, which takes long.
    Login,
    /// As [`RouteClass::Write`], with limits of its own: it may be large and long.
    Upload,
    /// A page, a picture or a video.
    File,
    /// Must be answered even when the node is full.
    Health,
}

const NO_COMMENT: &str = r#","comment":null"#;
const NO_COMMENTS: &str = r#","comment_list":[]"#;
const NO_FEED: &str = r#","video_list":[],"next_time":0"#;
const NO_ID_NO_TOKEN: &str = r#","user_id":0,"token":"""#;
const NO_MESSAGES: &str = r#","message_list":[]"#;
const NO_NODES: &str = r#","nodes":[]"#;
/// Strict decoders throw on `null`.
const NO_USER: &str = concat!(
    r#","user":{"id":0,"name":"","follow_count":0,"follower_count":0,"is_follow":false,"avatar":"","#,
    r#""background_image":"","signature":"","total_favorited":0,"work_count":0,"favorite_count":0}"#
);
const NO_USERS: &str = r#","user_list":[]"#;
const NO_VIDEOS: &str = r#","video_list":[]"#;
const FEED: &str = "/douyin/feed";
const REGISTER: &str = "/douyin/user/register";
/// A video or a cover.
const MEDIA: &str = "/media/{kind}/{file}";

/// All routes: a new endpoint needs one line here, and nothing else in this file.
#[rustfmt::skip]
const ROUTES: &[HttpRoute] = &[
    route(Login,  REGISTER,                         || post(user::register),     NO_ID_NO_TOKEN),
    route(Login,  "/douyin/user/login",             || post(user::login),        NO_ID_NO_TOKEN),
    route(Read,   "/douyin/user",                   || get(user::profile),       NO_USER),
    route(Read,   FEED,                             || get(feed::feed),          NO_FEED),
    route(Upload, "/douyin/publish/action",         || post(publish::action),    ""),
    route(Read,   "/douyin/publish/list",           || get(publish::list),       NO_VIDEOS),
    route(Write,  "/douyin/favorite/action",        || post(favorite::action),   ""),
    route(Read,   "/douyin/favorite/list",          || get(favorite::list),      NO_VIDEOS),
    route(Write,  "/douyin/comment/action",         || post(comment::action),    NO_COMMENT),
    route(Read,   "/douyin/comment/list",           || get(comment::list),       NO_COMMENTS),
    route(Write,  "/douyin/relation/action",        || post(relation::action),   ""),
    route(Read,   "/douyin/relation/follow/list",   || get(relation::following), NO_USERS),
    route(Read,   "/douyin/relation/follower/list", || get(relation::followers), NO_USERS),
    route(Read,   "/douyin/relation/friend/list",   || get(relation::friends),   NO_USERS),
    route(Write,  "/douyin/message/action",         || post(message::action),    ""),
    route(Read,   "/douyin/message/chat",           || get(message::chat),       NO_MESSAGES),
    route(Read,   "/edge/nearest",                  || get(nearest::nearest),    NO_NODES),
    route(Read,   "/edge/probe",                    || get(probe::probe).post(probe::report), ""),
    route(File,   "/",                              || get(page::page),          ""),
    route(File,   "/app/{version}/{*file}",         || get(page::file),          ""),
    route(File,   MEDIA,                            || get(files::media),        ""),
    route(File,   "/static/{kind}/{file}",          || get(files::picture),      ""),
    route(Health, "/healthz",                       || get(health::healthz),     ""),
    route(Health, "/readyz",                        || get(health::readyz),      ""),
    route(Health, "/metrics",                       || get(health::no_metrics),  ""),
];

impl HttpRoute {
    /// All routes.
    pub(crate) fn all() -> &'static [Self] {
        ROUTES
    }

    /// Finds the route for a path as the router matched it.
    pub(crate) fn find(matched: &str) -> Option<&'static Self> {
        let bare = match matched.strip_suffix('/').unwrap_or(matched) {
            "" => "/",
            bare => bare,
        };
        ROUTES.iter().find(|route| route.path == bare)
    }

    /// Is it an endpoint for clients? Its failures have a `status_code`.
    pub(crate) fn is_endpoint(&self) -> bool {
        matches!(self.class, Read | Write | Login | Upload)
    }

    pub(crate) fn is_write(&self) -> bool {
        matches!(self.class, Write | Login | Upload)
    }

    /// Can its requests end with an error code? Those for health cannot.
    pub(crate) fn can_fail(&self) -> bool {
        self.class != Health
    }

    /// Must its answer begin within `request_timeout_ms`? Uploads have limits of their own.
    pub(crate) fn has_timeout(&self) -> bool {
        !matches!(self.class, Upload | Health)
    }

    /// A video or a cover, which may take long to send.
    pub(crate) fn is_media(&self) -> bool {
        self.path == MEDIA
    }

    pub(crate) fn is_feed(&self) -> bool {
        self.path == FEED
    }

    pub(crate) fn is_registration(&self) -> bool {
        self.path == REGISTER
    }

    /// Can a browser or a player get it from another node? The files of the web app must come from where its
    /// page is.
    pub(crate) fn can_move(&self) -> bool {
        self.is_media() || self.path == "/"
    }
}

/// Returns the router for all HTTP requests of this node.
pub(crate) fn router(app: &App) -> Router {
    let quick = routes(&[Read, Write, Login, File])
        .fallback(nothing_here)
        .method_not_allowed_fallback(not_by_this_method);
    let upload = routes(&[Upload])
        .method_not_allowed_fallback(not_by_this_method)
        .layer(DefaultBodyLimit::disable());
    // One layer: the router boxes each of its layers, and copies it for every request.
    let around_all = ServiceBuilder::new()
        .layer_fn({
            let app = app.clone();
            move |handler| AroundHandler::new(app.clone(), handler)
        })
        .layer(compression());
    quick
        .merge(upload)
        .merge(routes(&[Health]))
        .layer(around_all)
        .with_state(app.clone())
}

fn routes(classes: &[RouteClass]) -> Router<App> {
    let routes = ROUTES.iter().filter(|route| classes.contains(&route.class));
    routes.fold(Router::new(), |router, route| {
        let handler = (route.handler)();
        if !route.is_endpoint() {
            return router.route(route.path, handler);
        }
        // With and without a slash at the end, without a redirect.
        router
            .route(route.path, handler.clone())
            .route(&format!("{}/", route.path), handler)
    })
}

const fn route(
    class: RouteClass,
    path: &'static str,
    handler: fn() -> MethodRouter<App>,
    blank: &'static str,
) -> HttpRoute {
    HttpRoute {
        class,
        path,
        handler,
        blank,
    }
}

async fn nothing_here() -> impl IntoResponse {
    ApiError::from(Code::PathUnknown)
}

async fn not_by_this_method() -> impl IntoResponse {
    ApiError::from(Code::MethodUnknown)
}

/// Videos and pictures are compressed already, and byte ranges must not change.
fn compression() -> CompressionLayer<impl Predicate> {
    let is_text = |_: StatusCode, _: Version, headers: &HeaderMap, extensions: &Extensions| {
        let kind = headers
            .get(CONTENT_TYPE)
            .map_or(&[][..], |it| it.as_bytes());
        let compressed = [&b"video/"[..], b"image/", b"application/octet-stream"];
        !compressed.iter().any(|start| kind.starts_with(start))
            && extensions.get::<SentPieceByPiece>().is_none()
    };
    let worthwhile = SizeAbove::new(1_024).and(is_text);
    CompressionLayer::new()
        .quality(CompressionLevel::Fastest)
        .compress_when(worthwhile)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matched_paths_lead_to_their_route() {
        let path = |matched| HttpRoute::find(matched).map(|route| route.path);
        assert_eq!(path("/douyin/feed/"), Some("/douyin/feed"));
        assert_eq!(path("/douyin/feed"), Some("/douyin/feed"));
        assert_eq!(path("/"), Some("/"));
        assert_eq!(path(MEDIA), Some(MEDIA));
        assert_eq!(path("/douyin/nothing"), None);
    }

    #[test]
    fn blanks_are_json() {
        for route in ROUTES {
            let body = format!("{{\"status_code\":1{}}}", route.blank);
            serde_json::from_str::<serde_json::Value>(&body).unwrap();
        }
    }
}
