//! Describes a route to the middleware and the limits. Each API has its own table of routes.
use axum::Router;
use axum::handler::Handler;
use axum::routing::{MethodFilter, MethodRouter, on};
use http::Method;
use model::account::api_token::Scope;

use self::RouteClass::{Login, Read, Upload, Write};

/// A method and a path that this node serves.
#[derive(Clone, Debug)]
pub struct Route {
    pub class: RouteClass,
    pub method: Method,
    /// The path template, which is also the label in metrics and logs.
    pub path: &'static str,
    tag: Option<Tag>,
    pub access: Access,
    pub entry: Entry,
    /// JSON members that the route's error responses must contain, each preceded by a comma. Strict Douyin
    /// clients fail if a member is missing.
    pub error_members: &'static str,
}

/// The kind of work that a route does, which determines its limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RouteClass {
    /// An API endpoint that writes nothing to the log.
    Read,
    /// An API endpoint that writes. Its error responses report the outcome of the write.
    Write,
    /// Like [`RouteClass::Write`], but checks a password or a code. Hashing is slow, and guessing must be.
    Login,
    /// Like [`RouteClass::Write`], with separate limits for size and duration.
    Upload,
    /// A page, an image or a video.
    File,
    /// Must be served even under overload.
    Health,
}

impl RouteClass {
    /// Returns whether `Idempotency-Key` has an effect. Commands with a password contain a fresh salt or code, so a
    /// retry would not be recognized as the same request.
    pub fn takes_idempotency_key(self) -> bool {
        matches!(self, Self::Write | Self::Upload)
    }
}

/// Which tokens a route accepts. A route that declares nothing accepts no API token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// It ignores tokens.
    Public,
    /// A session, or an API token with this scope.
    Scope(Scope),
    Session,
    /// A session with a recent login.
    Recent,
}

// Short names for the route tables.
pub const PUBLIC: Access = Access::Public;
pub const READ: Access = Access::Scope(Scope::Read);
pub const WRITE: Access = Access::Scope(Scope::Write);
pub const UPLOAD: Access = Access::Scope(Scope::Upload);
pub const MODERATE: Access = Access::Scope(Scope::Moderate);
pub const SESSION: Access = Access::Session;
pub const RECENT: Access = Access::Recent;

impl Access {
    pub fn name(self) -> &'static str {
        match self {
            Self::Public => "public",
            Self::Scope(scope) => scope.name(),
            Self::Session => "session",
            Self::Recent => "recent login",
        }
    }
}

/// Who may use a route on a members-only site. A route that declares nothing admits only members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Entry {
    /// It responds with 404.
    Nobody,
    #[default]
    Members,
    /// Also a suspended user, if the path ends with their own id.
    Owner,
    /// Also suspended users. It must show nothing that others have posted.
    Accounts,
    /// Also guests. It must show nothing of any user, or demand a secret of its own.
    Anybody,
}

/// Marks a route that gets special treatment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tag {
    /// Its clients are reported to the node.
    Feed,
    /// Has its own rate limit.
    Registration,
    /// A video or a cover: may take long to send, and can be fetched from any node.
    Media,
    /// An event stream: has no end, and can be resumed at any node.
    Events,
    /// The web app's page, which any node can serve. Its other files must come from the same node as the page.
    Page,
    /// Belongs to the tus protocol.
    Tus,
}

/// A row of a route table: a route and its handler, which has the state `S`.
pub struct Row<S> {
    pub route: Route,
    pub handler: MethodRouter<S>,
}

impl Route {
    pub fn new(class: RouteClass, method: Method, path: &'static str) -> Self {
        Self {
            class,
            method,
            path,
            tag: None,
            access: SESSION,
            entry: Entry::default(),
            error_members: "",
        }
    }

    /// Finds a route by method and path template, ignoring a trailing slash. For a method that the path does not
    /// have, such as `OPTIONS`, returns the path's `GET` route, or else its first one.
    pub fn find<'a>(routes: &'a [Self], method: &Method, path: &str) -> Option<&'a Self> {
        let path = match path.strip_suffix('/').unwrap_or(path) {
            "" => "/",
            path => path,
        };
        let mut candidates = routes.iter().filter(|route| route.path == path);
        let with = |method: &Method| candidates.clone().find(|route| route.method == method);
        let found = with(method).or_else(|| with(&Method::GET));
        found.or_else(|| candidates.next())
    }

    pub fn is(&self, tag: Tag) -> bool {
        self.tag == Some(tag)
    }

    /// Returns whether this is an API endpoint, as opposed to a file or a health check.
    pub fn is_endpoint(&self) -> bool {
        matches!(self.class, Read | Write | Login | Upload)
    }

    pub fn is_write(&self) -> bool {
        matches!(self.class, Write | Login | Upload)
    }

    /// Returns whether a request is about an existing resumable upload.
    pub fn is_resumption(&self) -> bool {
        self.is(Tag::Tus) && self.path.ends_with('}')
    }

    /// Returns whether a client may be redirected to another node.
    pub fn can_redirect(&self) -> bool {
        self.is(Tag::Media) || self.is(Tag::Page)
    }
}

/// Returns the metric label for a method. Clients can invent methods, which must not become labels.
pub fn method_label(method: &Method) -> &'static str {
    match *method {
        Method::GET => "GET",
        Method::HEAD => "HEAD",
        Method::POST => "POST",
        Method::PUT => "PUT",
        Method::PATCH => "PATCH",
        Method::DELETE => "DELETE",
        Method::OPTIONS => "OPTIONS",
        _ => "other",
    }
}

/// Returns a row for a route table. A `GET` route also serves `HEAD`.
pub fn row<S: Clone + Send + Sync + 'static, T: 'static>(
    class: RouteClass,
    method: Method,
    path: &'static str,
    handler: impl Handler<T, S>,
) -> Row<S> {
    let filter = MethodFilter::try_from(method.clone()).expect("routes use standard methods");
    Row {
        route: Route::new(class, method, path),
        handler: on(filter, handler),
    }
}

impl<S> Row<S> {
    #[must_use]
    pub fn tag(mut self, tag: Tag) -> Self {
        self.route.tag = Some(tag);
        self
    }

    #[must_use]
    pub fn needs(mut self, access: Access) -> Self {
        self.route.access = access;
        self
    }

    #[must_use]
    pub fn admits(mut self, entry: Entry) -> Self {
        self.route.entry = entry;
        self
    }

    /// Sets [`Route::error_members`].
    #[must_use]
    pub fn on_error(mut self, members: &'static str) -> Self {
        self.route.error_members = members;
        self
    }
}

/// Returns the router for a table. Endpoints are also served with a trailing slash, without a redirect.
pub fn router<S: Clone + Send + Sync + 'static>(rows: Vec<Row<S>>, state: S) -> Router {
    let mut router = Router::new();
    for Row { route, handler } in rows {
        if route.is_endpoint() {
            router = router.route(&format!("{}/", route.path), handler.clone());
        }
        router = router.route(route.path, handler);
    }
    router.with_state(state)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_are_found_by_method_and_path() {
        let routes = [
            Route::new(Write, Method::DELETE, "/a/{id}"),
            Route::new(Read, Method::GET, "/a/{id}"),
            Route::new(Login, Method::POST, "/"),
        ];
        let class = |method, path| Route::find(&routes, &method, path).map(|route| route.class);
        assert_eq!(class(Method::DELETE, "/a/{id}"), Some(Write));
        assert_eq!(class(Method::GET, "/a/{id}/"), Some(Read));
        assert_eq!(class(Method::HEAD, "/a/{id}"), Some(Read));
        assert_eq!(class(Method::OPTIONS, "/"), Some(Login));
        assert_eq!(class(Method::GET, "/a"), None);
    }
}
