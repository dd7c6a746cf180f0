//! Recognizes the standard reasons of moderation, which are texts of the web app.
//!
//! The audit log stores only the wording. Its key is derived from that, so it cannot contradict the wording, and
//! decisions of earlier releases have one too. If a release rewords a reason, earlier decisions keep their own text.
use std::collections::BTreeMap;
use std::sync::LazyLock;

use rust_embed::Embed;
use serde_json::{Map, Value};

#[derive(Embed)]
#[folder = "web/locales"]
struct Locales;

/// The names of the standard reasons in a locale begin with one of these.
const PREFIXES: [&str; 2] = ["reason.", "reasonFor."];

/// The key of each wording, in all languages.
static KEYS: LazyLock<BTreeMap<String, String>> = LazyLock::new(|| {
    // A translation that is not valid JSON is logged when it is served.
    Locales::iter()
        .filter_map(|name| Locales::get(&name))
        .filter_map(|file| serde_json::from_slice::<Map<String, Value>>(&file.data).ok())
        .flatten()
        .filter(|(key, _)| PREFIXES.iter().any(|prefix| key.starts_with(prefix)))
        .filter_map(|(key, text)| Some((text.as_str()?.to_owned(), key)))
        .collect()
});

/// Returns a key such as `reason.spam` if `reason` is exactly a standard reason, in any language.
pub(crate) fn key_of(reason: &str) -> Option<&'static str> {
    KEYS.get(reason).map(String::as_str)
}
