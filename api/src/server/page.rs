//! `/` and `/app/…`: the web app, whose files are embedded in the binary from `api/web`.
use std::sync::LazyLock;

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use http::HeaderValue;
use http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use http::request::Parts;
use sha2::{Digest, Sha256};

use crate::http::address::Origin;
use crate::http::base_url::BaseUrl;
use crate::http::error::{ApiError, Code, HandlerResult};
use crate::service::app::App;

const HTML: &str = include_str!("../../web/index.html");
/// A part of [`HTML`].
const BOOT: &str = include_str!("../../web/boot.js");

/// Lists files of `api/web` by name.
macro_rules! web_files {
    ($($name:literal)*) => {
        &[$(web_file($name, include_bytes!(concat!("../../web/", $name)))),*]
    };
}

const FILES: &[(&str, &[u8])] = web_files![
    "feed/feed.js" "feed/keys.js" "feed/players.js" "feed/slide.js" "feed/sources.js" "feed/tabs.js"
    "feed/timeline.js" "feed/videos.js" "feed/views.js"
    "icons/icon-180.png" "icons/icon-192.png" "icons/icon-512.png" "icons/icon.svg"
    "lib/account.js" "lib/inbox.js" "lib/keys.js" "lib/live.js" "lib/me.js" "lib/nearest.js"
    "lib/notices.js" "lib/push.js" "lib/reactions.js" "lib/records.js" "lib/route.js"
    "lib/server.js" "lib/site.js" "lib/store.js" "lib/stream.js" "lib/texts.js" "lib/times.js"
    "lib/tus.js" "lib/unread.js" "lib/uploads.js" "lib/video.js"
    "main.js" "manifest.webmanifest"
    "moderation/action.js" "moderation/console.js" "moderation/decision.js" "moderation/invites.js"
    "moderation/log.js" "moderation/queue.js" "moderation/users.js"
    "pages/about.js" "pages/access.js" "pages/comments.js" "pages/conversation.js" "pages/data.js"
    "pages/edit_profile.js" "pages/edit_video.js" "pages/grid.js" "pages/login.js" "pages/me.js"
    "pages/messages.js" "pages/notifications.js" "pages/pages.js" "pages/people.js"
    "pages/privacy.js" "pages/processing.js" "pages/profile.js" "pages/recommendations.js"
    "pages/recovery.js" "pages/relations.js" "pages/report.js" "pages/search.js" "pages/security.js"
    "pages/sessions.js" "pages/settings.js" "pages/share_video.js" "pages/standing.js"
    "pages/upload.js" "pages/video_menu.js"
    "style/base.css" "style/community.css" "style/discovery.css" "style/feed.css" "style/pages.css"
    "texts/community.js" "texts/discovery.js" "texts/moderation.js" "texts/upload.js"
    "ui/codes.js" "ui/composer.js" "ui/cover.js" "ui/dialog.js" "ui/follow_button.js" "ui/form.js"
    "ui/html.js" "ui/icon.js" "ui/invitation.js" "ui/later.js" "ui/linked.js" "ui/lists.js"
    "ui/menu.js" "ui/modal.js" "ui/navigation.js" "ui/notice.js" "ui/person.js" "ui/preferences.js"
    "ui/search_field.js" "ui/share.js" "ui/subpage.js" "ui/theme.js"
    "vendor/hooks.mjs" "vendor/htm.LICENSE" "vendor/htm.mjs" "vendor/preact.LICENSE"
    "vendor/preact.mjs"
    "worker.js"
];

const CHARSET: &str = r#"<meta charset="utf-8">"#;

/// A URL with [`VERSION`] never gets another content.
const FOR_EVER: HeaderValue = HeaderValue::from_static("public, max-age=31536000, immutable");
const ALWAYS_ASK: HeaderValue = HeaderValue::from_static("no-cache");
const NOSNIFF: HeaderValue = HeaderValue::from_static("nosniff");

/// A hash of all files. It stands in their URLs.
static VERSION: LazyLock<String> = LazyLock::new(|| {
    let mut hash = Sha256::new_with_prefix(BOOT);
    for (name, bytes) in FILES {
        hash.update(name);
        hash.update(bytes);
    }
    URL_SAFE_NO_PAD.encode(&hash.finalize()[..9])
});

/// The page, but for the list of nodes.
static PAGE: LazyLock<String> = LazyLock::new(|| {
    HTML.replace("{boot}", BOOT)
        .replace("{version}", VERSION.as_str())
});

/// The scripts inside the page, as its policy names them.
static SCRIPTS: LazyLock<String> = LazyLock::new(|| {
    let scripts = PAGE.split("<script").skip(1).filter_map(|part| {
        let (_, rest) = part.split_once('>')?;
        let (script, _) = rest.split_once("</script>")?;
        Some(format!(
            "'sha256-{}'",
            STANDARD.encode(Sha256::digest(script))
        ))
    });
    scripts.collect::<Vec<_>>().join(" ")
});

/// `GET /`
pub(crate) async fn page(State(app): State<App>, head: Parts) -> HandlerResult {
    render(&app, &head, None, "")
}

/// Returns the web app's page with the HTML `tags` in its head. The page has relative URLs, so one that is served
/// below `/` needs `root`, the relative URL of `/`.
pub(crate) fn render(app: &App, head: &Parts, root: Option<&str>, tags: &str) -> HandlerResult {
    let origin = Origin::of(&head.extensions, &head.headers, &app.parsed.proxies);
    let own = BaseUrl::of_request(&head.uri, &head.headers, &origin);
    let nodes = match &own {
        Some(own) => app.parts.edge.nodes().others(own.as_str()),
        None => Vec::new(),
    };
    let mut policy = policy(&nodes, &app.media_base(own));
    let mut html = PAGE.replace("{nodes}", &nodes.join(" "));
    if let Some(root) = root {
        policy = policy.replace("base-uri 'none'", "base-uri 'self'");
        html = html.replacen(CHARSET, &format!("{CHARSET}\n<base href=\"{root}\">"), 1);
    }
    let html = html.replacen("</head>", &format!("{tags}</head>"), 1);
    let policy = HeaderValue::try_from(policy).map_err(|error| {
        tracing::error!(%error, "a node's URL is not a valid header value");
        ApiError::from(Code::Internal)
    })?;
    let mut response = sent("index.html", html, ALWAYS_ASK);
    let headers = response.headers_mut();
    headers.insert(CONTENT_SECURITY_POLICY, policy);
    headers.insert(REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    Ok(response)
}

/// `GET /app/{version}/{file}`
pub(crate) async fn file(path: Result<Path<(String, String)>, PathRejection>) -> HandlerResult {
    let Path((version, name)) = path.map_err(|_| Code::FileNotFound)?;
    let bytes = app_file(&name).ok_or(Code::FileNotFound)?;
    // During an upgrade, a page of another release may ask this node.
    let keep = if version == *VERSION {
        FOR_EVER
    } else {
        ALWAYS_ASK
    };
    Ok(sent(&name, bytes, keep))
}

/// Returns a file of the web app by its name in `api/web`, such as `vendor/preact.mjs`. The operator page uses
/// some, too.
#[must_use]
pub fn app_file(name: &str) -> Option<&'static [u8]> {
    let file = FILES.iter().find(|(known, _)| *known == name);
    file.map(|(_, bytes)| *bytes)
}

/// The page may run only its own scripts, and talk only to this cluster. `lib/push.js` needs the Trusted Types
/// policy `worker` to register the service worker.
fn policy(nodes: &[String], media: &BaseUrl) -> String {
    // With a slash at the end, a URL stands for all that begins with it.
    let hosts = nodes.iter().map(String::as_str).chain([media.as_str()]);
    let hosts: String = hosts.map(|host| format!(" {host}/")).collect();
    let scripts = SCRIPTS.as_str();
    format!(
        "default-src 'none'; script-src 'self' {scripts}; style-src 'self'; connect-src 'self'{hosts}; \
         img-src 'self'{hosts}; media-src 'self' blob:{hosts}; manifest-src 'self'; base-uri 'none'; \
         form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types worker"
    )
}

fn sent(name: &str, body: impl IntoResponse, keep: HeaderValue) -> Response {
    let mut response = body.into_response();
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type(name)));
    headers.insert(CACHE_CONTROL, keep);
    headers.insert(X_CONTENT_TYPE_OPTIONS, NOSNIFF);
    response
}

fn content_type(name: &str) -> &'static str {
    match name.rsplit_once('.').map(|(_, extension)| extension) {
        Some("html") => "text/html; charset=utf-8",
        Some("js" | "mjs") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some("png") => "image/png",
        Some("webmanifest") => "application/manifest+json",
        _ => "text/plain; charset=utf-8",
    }
}

const fn web_file(name: &'static str, bytes: &'static [u8]) -> (&'static str, &'static [u8]) {
    (name, bytes)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::*;

    #[test]
    fn every_file_of_the_app_is_served() {
        let web = Path::new(env!("CARGO_MANIFEST_DIR")).join("web");
        let served: BTreeSet<String> = FILES.iter().map(|(name, _)| (*name).to_owned()).collect();
        let parts = ["README.md", "boot.js", "index.html"];
        let mut found = BTreeSet::new();
        let mut folders = vec![web.clone()];
        while let Some(folder) = folders.pop() {
            for entry in std::fs::read_dir(folder).unwrap() {
                let path = entry.unwrap().path();
                if path.is_dir() {
                    folders.push(path);
                } else {
                    let name = path.strip_prefix(&web).unwrap().to_str().unwrap();
                    found.insert(name.to_owned());
                }
            }
        }
        found.retain(|name| !parts.contains(&name.as_str()));
        assert_eq!(found, served);
    }

    #[test]
    fn the_page_needs_nothing_from_elsewhere() {
        assert!(!PAGE.contains("{version}") && !PAGE.contains("{boot}"));
        for elsewhere in ["http://", "https://", " src=\"//", "@import"] {
            assert!(!PAGE.contains(elsewhere), "{elsewhere}");
        }
        assert_eq!(SCRIPTS.split(' ').count(), 2, "import map and boot.js");
    }

    #[test]
    fn the_policy_names_whole_nodes() {
        let media = BaseUrl::parse("https://cdn.example").unwrap();
        let policy = policy(&["http://a:1".to_owned()], &media);
        assert!(policy.contains("connect-src 'self' http://a:1/ https://cdn.example/;"));
    }
}
