//! Builds the routes and the OpenAPI document from the same table.
//!
//! A handler's `#[utoipa::path]` describes only what is specific to it. Path parameters, common headers,
//! authentication and the error response are added here.
use std::sync::LazyLock;

use api_common::http::error::HandlerResult;
use api_common::http::response::json;
use api_common::http::route::{Access, Entry, Route, RouteClass, Row, Tag};
use axum::response::Response;
use axum::routing::MethodRouter;
use futures_util::future::BoxFuture;
use http::Method;
use utoipa::openapi::path::{Operation, Parameter, ParameterBuilder, ParameterIn, PathItem};
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityRequirement, SecurityScheme};
use utoipa::openapi::{self, Content, Info, OpenApi, Ref, RefOr, Required, Schema, Server};
use utoipa::{PartialSchema, ToSchema};
use utoipa_axum::router::UtoipaMethodRouter;

use crate::v1::call::V1Call;
use crate::v1::event::Event;
use crate::v1::problem::{self, Problem};
use crate::v1::{ENDPOINTS, V1, known_values};

const DESCRIPTION: &str = "Short videos, users, comments and chat. Ids are strings, and times are RFC 3339 in UTC. \
    Optional members are absent, never null, and later versions may add members. Send a token as \
    `Authorization: Bearer TOKEN`. A list has `items` and, unless it is the last page, `next_cursor`. Errors are \
    `application/problem+json` (RFC 9457). For resumable uploads, point a tus 1.0 client at `/v1/uploads`.";
const IDEMPOTENCY_KEY: &str = "A unique key of 1 to 255 characters. A retry with the same key within an hour, \
    on any node, takes effect only once.";

/// The server in the reference document. A node names the site instead.
pub(super) const DEFAULT_SITE: &str = "http://localhost:8080";

/// The document as JSON.
pub(super) static DOCUMENT: LazyLock<String> = LazyLock::new(|| known_values::fill(template()));

/// Whether an endpoint needs a token. A test checks that its handler agrees.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Auth {
    Public,
    /// With a token, the response has additional members for the viewer.
    Optional,
    Required,
    /// Needs this role or a higher one. The document names it in the security requirement.
    Moderator,
    Admin,
}

/// A row of the route table.
pub(super) struct Endpoint {
    class: RouteClass,
    access: Access,
    entry: Entry,
    tag: Option<Tag>,
    method: Method,
    path: String,
    item: Box<PathItem>,
    schemas: Vec<(String, RefOr<Schema>)>,
    handler: MethodRouter<V1>,
}

/// A handler whose future has been boxed.
pub(super) type BoxedHandler = fn(V1Call) -> BoxFuture<'static, HandlerResult>;

/// Like `routes!`, for an `async fn(V1Call) -> HandlerResult`. All such handlers get one type, so that axum's code for
/// a handler is compiled once.
macro_rules! handler {
    ($module:ident::$name:ident) => {{
        // `routes!` finds the description by the handler's name.
        use $module::*;
        let $name: openapi::BoxedHandler = |call| Box::pin($module::$name(call));
        routes!($name)
    }};
}
pub(super) use handler;

/// Returns the row for `|| handler!(…)`, or for `|| routes!(…)` with a single handler.
///
/// The closure gives each row its own stack frame. Without optimisation, one frame for all rows takes 1.5 MB.
pub(super) fn endpoint(
    class: RouteClass,
    auth: Auth,
    access: Access,
    routes: fn() -> UtoipaMethodRouter<V1>,
) -> Endpoint {
    let (schemas, mut paths, handler) = routes();
    let (path, mut item) = paths.paths.pop_first().expect("a handler has a path");
    let operations = [
        (Method::GET, &mut item.get),
        (Method::POST, &mut item.post),
        (Method::PUT, &mut item.put),
        (Method::PATCH, &mut item.patch),
        (Method::DELETE, &mut item.delete),
    ];
    let found = operations
        .into_iter()
        .find_map(|(method, operation)| Some((method, operation.as_mut()?)));
    let (method, operation) = found.expect("a handler has a method");
    let takes_key = !matches!(auth, Auth::Public | Auth::Optional) && class.takes_idempotency_key();
    complete(operation, &path, auth, takes_key);
    describe_access(operation, access);
    Endpoint {
        class,
        access,
        entry: Entry::default(),
        tag: None,
        method,
        path,
        item: Box::new(item),
        schemas,
        handler,
    }
}

impl Endpoint {
    pub(super) fn tag(self, tag: Tag) -> Self {
        Self {
            tag: Some(tag),
            ..self
        }
    }

    pub(super) fn admits(self, entry: Entry) -> Self {
        Self { entry, ..self }
    }

    pub(super) fn row(&'static self) -> Row<V1> {
        let row = Row {
            route: Route::new(self.class, self.method.clone(), &self.path),
            handler: self.handler.clone(),
        };
        let row = row.needs(self.access).admits(self.entry);
        self.tag.into_iter().fold(row, Row::tag)
    }
}

/// Describes a string parameter.
pub(super) fn parameter(place: ParameterIn, name: &str, description: Option<&str>) -> Parameter {
    let required = if place == ParameterIn::Path {
        Required::True
    } else {
        Required::False
    };
    ParameterBuilder::new()
        .name(name)
        .parameter_in(place)
        .required(required)
        .description(description)
        .schema(Some(String::schema()))
        .build()
}

/// Adds what all operations have in common.
fn complete(operation: &mut Operation, path: &str, auth: Auth, takes_key: bool) {
    let names = path
        .split('/')
        .filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
    let mut parameters: Vec<_> = names
        .map(|name| parameter(ParameterIn::Path, name, None).into())
        .collect();
    parameters.extend(operation.parameters.take().unwrap_or_default());
    if takes_key {
        parameters.push(
            parameter(
                ParameterIn::Header,
                "Idempotency-Key",
                Some(IDEMPOTENCY_KEY),
            )
            .into(),
        );
    }
    operation.parameters = Some(parameters).filter(|all| !all.is_empty());

    let bearer = SecurityRequirement::new("bearer", [""; 0]);
    operation.security = Some(match auth {
        Auth::Public => Vec::new(),
        Auth::Optional => vec![bearer, SecurityRequirement::default()],
        Auth::Required => vec![bearer],
        Auth::Moderator => vec![SecurityRequirement::new("bearer", ["moderator"])],
        Auth::Admin => vec![SecurityRequirement::new("bearer", ["admin"])],
    });
    let content = Content::new(Some(Ref::from_schema_name(Problem::name())));
    let error = openapi::ResponseBuilder::new()
        .description("An error")
        .content(problem::CONTENT_TYPE, content);
    operation
        .responses
        .responses
        .insert("default".to_owned(), error.into());
}

/// Names the scope in the description, and as `x-scope`.
fn describe_access(operation: &mut Operation, access: Access) {
    let sentence = match access {
        Access::Public => return,
        Access::Scope(scope) => format!("An API token needs the scope `{}`.", scope.name()),
        Access::Session => "API tokens are rejected.".to_owned(),
        Access::Recent => "Needs a session whose login was within the last 10 minutes.".to_owned(),
    };
    let paragraphs = operation.description.take().into_iter().chain([sentence]);
    operation.description = Some(paragraphs.collect::<Vec<_>>().join("\n\n"));
    operation.extensions = Some([("x-scope", access.name())].into_iter().collect());
}

/// Returns the document as JSON, with the placeholders of [`known_values`].
pub(super) fn template() -> String {
    let mut info = Info::new("yin", "1");
    info.description = Some(DESCRIPTION.to_owned());
    let mut paths = openapi::Paths::new();
    let mut schemas = vec![(Problem::name().into_owned(), Problem::schema())];
    Problem::schemas(&mut schemas);
    // No operation names it, because generators cannot read a stream that has a schema.
    schemas.push((Event::name().into_owned(), Event::schema()));
    for endpoint in &*ENDPOINTS {
        let item = paths.paths.entry(endpoint.path.clone()).or_default();
        item.merge_operations(PathItem::clone(&endpoint.item));
        schemas.extend(endpoint.schemas.iter().cloned());
    }
    let components = openapi::ComponentsBuilder::new()
        .schemas_from_iter(schemas)
        .security_scheme(
            "bearer",
            SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer)),
        );
    let mut document = OpenApi::new(info, paths);
    document.servers = Some(vec![Server::new(DEFAULT_SITE)]);
    document.components = Some(components.build());
    document.to_pretty_json().expect("the document is JSON") + "\n"
}

/// `GET /v1/openapi.json`
pub(super) async fn serve(call: V1Call) -> Response {
    let quoted = |url: &str| serde_json::Value::from(url).to_string();
    json(DOCUMENT.replacen(&quoted(DEFAULT_SITE), &quoted(call.site().as_str()), 1))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Collects the constructs that break client generators. `is_named`: `value` is in `components/schemas`.
    fn violations(value: &Value, at: &str, is_named: bool, found: &mut Vec<String>) {
        let members = match value {
            Value::Object(members) => members,
            Value::Array(all) => return all.iter().for_each(|it| violations(it, at, false, found)),
            _ => return,
        };
        let forbidden = [
            "oneOf",
            "anyOf",
            "enum",
            "discriminator",
            "contentMediaType",
        ];
        let mut broken: Vec<_> = forbidden
            .into_iter()
            .filter(|it| members.contains_key(*it))
            .collect();
        let rules = [
            (
                "nullable",
                value["type"].is_array() || value["type"] == "null",
            ),
            ("int32", value["format"] == "int32"),
            ("inline object", value["type"] == "object" && !is_named),
            ("open object", value["additionalProperties"] == true),
            (
                "no default response",
                members.contains_key("responses") && value["responses"]["default"].is_null(),
            ),
        ];
        broken.extend(rules.into_iter().filter(|rule| rule.1).map(|rule| rule.0));
        found.extend(broken.into_iter().map(|rule| format!("{at}: {rule}")));
        for (name, member) in members {
            violations(
                member,
                &format!("{at}/{name}"),
                at == "/components/schemas",
                found,
            );
        }
    }

    #[test]
    fn the_document_avoids_what_breaks_client_generators() {
        let mut found = Vec::new();
        violations(
            &serde_json::from_str(&DOCUMENT).unwrap(),
            "",
            false,
            &mut found,
        );
        assert_eq!(found, [""; 0]);
    }

    #[test]
    fn each_schema_rule_finds_its_violation() {
        for bad in [
            json!({"oneOf": []}),
            json!({"type": "string", "enum": ["a"]}),
            json!({"type": ["string", "null"]}),
            json!({"type": "integer", "format": "int32"}),
            json!({"type": "array", "items": {"type": "object"}}),
            json!({"additionalProperties": true}),
            json!({"responses": {"200": {}}}),
        ] {
            let mut found = Vec::new();
            violations(
                &json!({"components": {"schemas": {"A": bad}}}),
                "",
                false,
                &mut found,
            );
            assert_eq!(found.len(), 1, "{bad}");
        }
    }

    #[test]
    fn the_reference_page_is_current() {
        expect_test::expect_file!["../../../docs/reference/openapi.json"].assert_eq(&DOCUMENT);
    }
}
