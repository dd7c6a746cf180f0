//! The documents and HTTP signatures of ActivityPub, as pure functions. See `DESIGN.md`.
//!
//! All times are milliseconds since the Unix epoch.

pub mod actor;
pub mod address;
pub mod discovery;
pub mod incoming;
mod json;
pub mod key;
pub mod outgoing;
pub mod signature;
mod text;

pub use url::Url;

/// The `Content-Type` of our documents, and the `Accept` header of our fetches.
pub const MEDIA_TYPE: &str = "application/activity+json";

/// The maximum size of an activity or a fetched document.
pub const MAX_DOCUMENT_BYTES: usize = 256 * 1024;

const NAMESPACE: &str = "https://www.w3.org/ns/activitystreams";
const PUBLIC: &str = "https://www.w3.org/ns/activitystreams#Public";

/// Why input was rejected. The reason never quotes the input, so it is safe to return and to log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A document or a key has the wrong form.
    #[error("{0}")]
    Malformed(String),
    /// A signature is missing, incomplete, expired or wrong.
    #[error("{0}")]
    Signature(String),
    /// A document claims something that belongs to another server or actor.
    #[error("{0}")]
    Forbidden(String),
}

/// Tells whether a `Content-Type` denotes an ActivityPub document.
///
/// Require it of every fetched document: otherwise a file uploaded to a server could pose as its actor.
pub fn is_media_type(content_type: &str) -> bool {
    let content_type = content_type.to_ascii_lowercase();
    let mut parts = content_type.split(';').map(str::trim);
    match parts.next() {
        Some(MEDIA_TYPE) => true,
        Some("application/ld+json") => parts
            .filter_map(|parameter| parameter.strip_prefix("profile="))
            .flat_map(|profiles| profiles.trim_matches('"').split(' '))
            .any(|profile| profile == NAMESPACE),
        _ => false,
    }
}

/// Tells whether an `Accept` header lists a media type of ActivityPub.
pub fn accepts_media_type(accept: &str) -> bool {
    accept.split(',').any(is_media_type)
}

#[cfg(test)]
mod tests {
    mod documents;
    mod rendering;
    mod signatures;
}
