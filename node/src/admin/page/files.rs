//! Serves the static files of the operator page.
use std::borrow::Cow;
use std::sync::LazyLock;

use axum::extract::Path;
use axum::http::StatusCode;
use axum::http::header::{
    CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::digest::{Context, SHA256};

const HTML: &str = include_str!("web/index.html");
const FILES: [(&str, &str); 5] = [
    ("details.js", include_str!("web/details.js")),
    ("main.js", include_str!("web/main.js")),
    ("nodes.js", include_str!("web/nodes.js")),
    ("parts.js", include_str!("web/parts.js")),
    ("style.css", include_str!("web/style.css")),
];
/// Files of the web app that this page uses, too.
const SHARED: [(&str, &str); 3] = [
    ("htm.mjs", "vendor/htm.mjs"),
    ("icon.svg", "icons/icon.svg"),
    ("preact.mjs", "vendor/preact.mjs"),
];

/// The page may only load its own files, and only talk to its own node.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
                      connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
                      require-trusted-types-for 'script'; trusted-types 'none'";

/// A hash of the files. An open page reloads when it changes.
pub(super) static VERSION: LazyLock<String> = LazyLock::new(|| {
    let mut hash = Context::new(&SHA256);
    hash.update(HTML.as_bytes());
    for (_, text) in FILES {
        hash.update(text.as_bytes());
    }
    URL_SAFE_NO_PAD.encode(&hash.finish().as_ref()[..9])
});

pub(super) async fn page() -> Response {
    let headers = [
        (CONTENT_TYPE, "text/html; charset=utf-8"),
        (CONTENT_SECURITY_POLICY, POLICY),
        (REFERRER_POLICY, "no-referrer"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (headers, HTML).into_response()
}

pub(super) async fn file(Path(name): Path<String>) -> Response {
    let Some(content) = content(&name) else {
        return (StatusCode::NOT_FOUND, "the page has no such file\n").into_response();
    };
    let headers = [
        (CONTENT_TYPE, content_type(&name)),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (headers, content).into_response()
}

fn content(name: &str) -> Option<Cow<'static, [u8]>> {
    let own = FILES.into_iter().find(|(known, _)| *known == name);
    if let Some((_, text)) = own {
        return Some(text.as_bytes().into());
    }
    let (_, path) = SHARED.into_iter().find(|(known, _)| *known == name)?;
    api::app_file(path)
}

fn content_type(name: &str) -> &'static str {
    match name.rsplit_once('.') {
        Some((_, "css")) => "text/css; charset=utf-8",
        Some((_, "svg")) => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_page_has_all_that_it_names_and_needs_nothing_from_elsewhere() {
        let texts = FILES.into_iter().chain([("index.html", HTML)]);
        let mut named = BTreeSet::new();
        for (file, text) in texts {
            // `page/main.js` in the page, and `./parts.js` in a module.
            for quoted in text.split('"') {
                let name = quoted
                    .strip_prefix("page/")
                    .or_else(|| quoted.strip_prefix("./"));
                if let Some(name) = name {
                    assert!(content(name).is_some(), "{file} names {name}");
                    named.insert(name);
                }
            }
            for elsewhere in ["http://", "https://", "\"//", "@import", "url("] {
                assert!(!text.contains(elsewhere), "{file}: {elsewhere}");
            }
        }
        assert_eq!(named.len(), FILES.len() + SHARED.len(), "{named:?}");
    }
}
