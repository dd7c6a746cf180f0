//! Helpers for building responses.
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use http::HeaderValue;
use http::header::CONTENT_TYPE;

pub const JSON: HeaderValue = HeaderValue::from_static("application/json; charset=utf-8");

/// The approximate number of headers in a response, including those that the middleware adds.
const HEADERS: usize = 13;

/// Marks a response whose chunks must reach the client immediately. Compression would buffer them.
#[derive(Clone, Copy, Debug)]
pub struct Unbuffered;

/// Returns a 200 response with a JSON body.
pub fn json(body: impl Into<Body>) -> Response {
    let mut response = body.into().into_response();
    response.headers_mut().reserve(HEADERS);
    response.headers_mut().insert(CONTENT_TYPE, JSON);
    response
}

/// Returns the name of an enum's variant in `snake_case`.
pub fn variant_name(variant: impl std::fmt::Debug) -> String {
    let mut name = String::new();
    for character in format!("{variant:?}").chars() {
        if character.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(character.to_ascii_lowercase());
    }
    name
}

/// Escapes text for an HTML element or a quoted attribute.
pub fn escape_html(text: &str) -> String {
    let entities = [
        ('&', "&amp;"),
        ('<', "&lt;"),
        ('>', "&gt;"),
        ('"', "&quot;"),
        ('\'', "&#39;"),
    ];
    let escape = |text: String, (character, entity): (char, &str)| text.replace(character, entity);
    entities.into_iter().fold(text.to_owned(), escape)
}
