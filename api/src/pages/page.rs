//! `/` and `/app/…`: the web app. A release embeds the files of `api/web`. A development build reads them from the
//! source tree, so an edit needs only a reload in the browser.
use std::borrow::Cow;
use std::sync::{Arc, LazyLock};

use api_common::http::address::Origin;
use api_common::http::base_url::BaseUrl;
use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::http::response::escape_html;
use arc_swap::ArcSwapOption;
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
use model::moderation::admin::ICON_SIDES;
use rust_embed::Embed;
use sha2::{Digest, Sha256};

use crate::edge::nodes::check_url;
use crate::pages::offer::other_nodes;
use crate::service::app::App;
use crate::service::identity::Identity;

#[derive(Embed)]
#[folder = "web"]
struct WebFiles;

/// Files that have no URL of their own. `boot.js` is inlined in the page.
const NOT_SERVED: [&str; 4] = ["README.md", "boot.js", "index.html", "types.d.ts"];

/// How many other nodes the page and its policy name. This also bounds the app's attempts at failover.
const NODES_MAX: usize = 8;

const CHARSET: &str = r#"<meta charset="utf-8">"#;

/// A URL with [`Page::version`] never gets another content.
pub(super) const IMMUTABLE: HeaderValue =
    HeaderValue::from_static("public, max-age=31536000, immutable");
pub(super) const ALWAYS_REVALIDATE: HeaderValue = HeaderValue::from_static("no-cache");
const NOSNIFF: HeaderValue = HeaderValue::from_static("nosniff");

/// The page as it was last loaded.
static PAGE: LazyLock<ArcSwapOption<Page>> = LazyLock::new(|| ArcSwapOption::new(Page::load()));

struct Page {
    /// A hash of all files, which is part of their URLs.
    version: String,
    /// Complete except for the URLs of the nodes.
    html: String,
    /// The hashes of the inline scripts, for the content security policy.
    scripts: String,
}

impl Page {
    fn current() -> Result<Arc<Self>, ApiError> {
        PAGE.load_full().ok_or_else(|| {
            let message = "this development build cannot read api/web in its source tree: \
                           rebuild it, or use `make release`";
            ApiError::new(Code::FileNotFound, message)
        })
    }

    /// Returns whether `name` is a script that the app loads after its start. `boot.js` lists the others.
    fn loads_later(&self, name: &str) -> bool {
        content_type(name).starts_with("text/javascript") && !self.html.contains(name)
    }

    /// Returns `None` if this is a development build and its source tree cannot be read.
    fn load() -> Option<Arc<Self>> {
        let text = |name| String::from_utf8(WebFiles::get(name)?.data.into_owned()).ok();
        let html = text("index.html")?.replace("{boot}", &text("boot.js")?);
        let mut hash = Sha256::new();
        for name in WebFiles::iter() {
            hash.update(name.as_bytes());
            hash.update(WebFiles::get(&name)?.metadata.sha256_hash());
        }
        let version = URL_SAFE_NO_PAD.encode(&hash.finalize()[..9]);
        let html = html.replace("{languages}", &languages().collect::<Vec<_>>().join(" "));
        let html = html.replace("{version}", &version);
        let scripts = html.split("<script").skip(1).filter_map(|part| {
            let (_, rest) = part.split_once('>')?;
            let (script, _) = rest.split_once("</script>")?;
            let hash = STANDARD.encode(Sha256::digest(script));
            Some(format!("'sha256-{hash}'"))
        });
        let scripts = scripts.collect::<Vec<_>>().join(" ");
        Some(Arc::new(Self {
            version,
            html,
            scripts,
        }))
    }
}

/// What distinguishes a page for clients that run no scripts. The default is the home page.
#[derive(Default)]
pub(crate) struct Content {
    /// As plain text, without the site's name.
    pub(crate) title: Option<String>,
    /// As plain text. Default: that of the site.
    pub(crate) description: Option<String>,
    /// HTML for the head.
    pub(crate) tags: Vec<String>,
    /// HTML for the body.
    pub(crate) body: Option<String>,
    /// Search engines must not index the page.
    pub(crate) is_unlisted: bool,
    /// The browser keeps the page for a later outage, when the loads of the nodes will be different.
    pub(crate) is_copy: bool,
}

impl Content {
    /// Adds an Open Graph property, named without `og:`, unless its value is empty.
    pub(crate) fn property(&mut self, name: &str, value: &str) {
        if !value.is_empty() {
            let value = escape_html(value);
            self.tags
                .push(format!(r#"<meta property="og:{name}" content="{value}">"#));
        }
    }

    /// Adds a `<meta>` element.
    pub(crate) fn meta(&mut self, name: &str, value: &str) {
        let value = escape_html(value);
        self.tags
            .push(format!(r#"<meta name="{name}" content="{value}">"#));
    }

    /// Adds a `<link>` to another representation of the page.
    pub(crate) fn alternate(&mut self, content_type: &str, url: &str) {
        let url = escape_html(url);
        self.tags.push(format!(
            r#"<link rel="alternate" type="{content_type}" href="{url}">"#
        ));
    }

    /// Names the page's own URL, which the app replaces with a route.
    pub(crate) fn url(&mut self, url: &str) {
        self.property("url", url);
        if !self.is_unlisted {
            self.tags.push(format!(
                r#"<link rel="canonical" href="{}">"#,
                escape_html(url)
            ));
        }
    }

    fn into_head(mut self, site: &Identity, version: &str) -> String {
        let title = self.title.take();
        // An error page gets no preview.
        if title.is_some() || !self.is_unlisted {
            self.property("title", title.as_ref().unwrap_or(&site.name));
        }
        self.property("site_name", &site.name);
        if let Some(text) = self.description.take().or_else(|| site.description.clone()) {
            self.meta("description", &text);
            self.property("description", &text);
        }
        if self.is_unlisted || !site.has_reach {
            self.meta("robots", "noindex");
        }
        if site.is_members_only {
            self.meta("yin-access", model::cluster::site::MEMBERS);
        }
        // The app shows these before it has loaded `/v1/site`.
        let [small, large] = ICON_SIDES.map(|side| site.icon_path(side));
        let shown = serde_json::json!({"name": site.name, "color": site.color, "icon_url": small});
        self.meta("yin-site", &shown.to_string());
        let title = title.map_or_else(
            || site.name.clone(),
            |it| format!("{} · {}", isolated(&it), site.name),
        );
        format!(
            "<title>{}</title>\n<link rel=\"icon\" href=\"{}\">\n<link rel=\"apple-touch-icon\" href=\"{}\">\n{}",
            escape_html(&title),
            small.unwrap_or_else(|| format!("app/{version}/icons/icon.svg")),
            large.unwrap_or_else(|| format!("app/{version}/icons/icon-180.png")),
            self.tags.join("\n")
        )
    }
}

/// Returns the web app's page. The page has relative URLs, so one that is served below `/` needs `root`, the relative
/// URL of `/`.
pub(crate) fn render(
    app: &App,
    head: &Parts,
    root: Option<&str>,
    site: &Identity,
    content: Content,
) -> HandlerResult {
    // This hashes all files, so only the home page does it. The app turns every other URL into that one.
    if cfg!(debug_assertions) && head.uri.path() == "/" {
        PAGE.store(Page::load());
    }
    let page = Page::current()?;
    let (html, policy) = complete(&page, app, head, root, site, content);
    let policy = HeaderValue::try_from(policy.into_bytes()).map_err(|error| {
        tracing::error!(%error, "a node's URL is not a valid header value");
        ApiError::from(Code::Internal)
    })?;
    let mut response = file_response("index.html", html, ALWAYS_REVALIDATE);
    let headers = response.headers_mut();
    headers.insert(CONTENT_SECURITY_POLICY, policy);
    headers.insert(REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    Ok(response)
}

/// `GET /app/release.json`: what `lib/copy.js` needs to keep the app in a browser. The page has no user's content.
pub(crate) async fn release(State(app): State<App>, head: Parts) -> HandlerResult {
    let page = Page::current()?;
    let site = Identity::of(&app).await?;
    let content = Content {
        is_copy: true,
        ..Content::default()
    };
    let (html, policy) = complete(&page, &app, &head, Some("./"), &site, content);
    let files = WebFiles::iter().filter(|name| !NOT_SERVED.contains(&&**name));
    let release = serde_json::json!({
        "version": page.version,
        "files": files.collect::<Vec<_>>(),
        "html": html,
        "policy": policy,
    });
    let body = release.to_string();
    Ok(file_response("release.json", body, ALWAYS_REVALIDATE))
}

/// Returns the HTML of `page` for a request, and its content security policy.
fn complete(
    page: &Page,
    app: &App,
    head: &Parts,
    root: Option<&str>,
    site: &Identity,
    mut content: Content,
) -> (String, String) {
    let origin = Origin::of(&head.extensions, &head.headers, &app.parsed.proxies);
    let own = BaseUrl::of_request(&head.uri, &head.headers, &origin);
    let map = app.parts.edge.nodes();
    let reached = own.as_ref().map_or("", BaseUrl::as_str);
    // With a public URL, links have this spelling of the node's URL, which may differ from the client's.
    let me = map.nodes.get(&app.parts.node);
    let me = me.filter(|me| me.has_origin_of(reached) && check_url(&me.url).is_ok());
    let own_url = me.map_or("", |me| &me.url);
    let offer = other_nodes(app, head, &origin, reached, NODES_MAX);
    let nodes = offer.urls;
    if content.is_copy {
        content.meta("yin-copy", "");
    } else if offer.is_first_better {
        content.meta("yin-node", &nodes[0]);
    }
    if let Some(public) = public_url(app) {
        content.meta("yin-public-url", public);
    }
    // Without a public URL, links repeat the request's host, which a proxy may have replaced.
    let alias = match app.parsed.public {
        Some(_) => own_url,
        None => reached,
    };
    let html = page.html.replacen("{ownUrl}", &escape_html(alias), 1);
    let mut policy = policy(&page.scripts, reached, &nodes, &app.media_base(own.clone()));
    let mut html = html.replace("{nodes}", &nodes.join(" "));
    if let Some(root) = root {
        policy = policy.replace("base-uri 'none'", "base-uri 'self'");
        html = html.replacen(CHARSET, &format!("{CHARSET}\n<base href=\"{root}\">"), 1);
    }
    // From the end to the start, because the inserted texts may contain placeholders.
    let body = content.body.take();
    let html = html.replacen(
        "{body}",
        body.as_deref().unwrap_or("This page needs JavaScript."),
        1,
    );
    let html = html.replacen("{tags}", &content.into_head(site, &page.version), 1);
    (html, policy)
}

/// Returns the site's public URL, whose files the app may load from any node, unless the CDN is at or below it.
fn public_url(app: &App) -> Option<&str> {
    let public = app.parsed.public.as_ref()?.as_str();
    let options = app.options();
    let cdn = options.cdn.as_ref();
    let rest = cdn.and_then(|cdn| cdn.as_str().strip_prefix(public));
    let has_cdn = rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
    (!has_cdn).then_some(public)
}

/// `GET /app/{version}/{file}`. The version `current` is for URLs that outlive releases.
///
/// During an upgrade, a page of another release may ask this node. It gets the files of the first screen, because
/// it cannot ask another node for those. Other scripts are not found, so it tries the next node.
pub(crate) async fn file(path: Result<Path<(String, String)>, PathRejection>) -> HandlerResult {
    let Path((version, name)) = path.map_err(|_| Code::FileNotFound)?;
    let bytes = app_file(&name).ok_or(Code::FileNotFound)?;
    let page = Page::current()?;
    if version == page.version {
        return Ok(file_response(&name, bytes, IMMUTABLE));
    }
    if version != "current" && page.loads_later(&name) {
        let message = "this node runs another release: reload the page";
        return Err(ApiError::new(Code::FileNotFound, message));
    }
    let mut response = file_response(&name, bytes, ALWAYS_REVALIDATE);
    if name == "reload_worker.js" {
        // The whole site, also under a path prefix.
        let scope = HeaderValue::from_static("../../");
        let headers = response.headers_mut();
        headers.insert("service-worker-allowed", scope);
    }
    Ok(response)
}

/// Returns a file of the web app by its name in `api/web`, such as `vendor/preact.mjs`. The operator page uses
/// some, too.
#[must_use]
pub fn app_file(name: &str) -> Option<Cow<'static, [u8]>> {
    // In a development build, the name becomes a path.
    let is_plain = |part: &str| !part.is_empty() && !part.starts_with('.');
    if NOT_SERVED.contains(&name) || !name.split(['/', '\\']).all(is_plain) {
        return None;
    }
    let data = WebFiles::get(name)?.data;
    if language(name).is_none_or(|tag| tag == "en") {
        return Some(data);
    }
    let english = WebFiles::get("locales/en.json")?.data;
    Some(complete_translation(&english, &data).map_or_else(
        |error| {
            tracing::error!(%error, name, "a translation is not valid JSON; serving English");
            english.clone()
        },
        Cow::Owned,
    ))
}

/// Returns the tags of the app's languages.
fn languages() -> impl Iterator<Item = String> {
    WebFiles::iter().filter_map(|name| language(&name).map(str::to_owned))
}

/// Returns the language tag of a file such as `locales/de.json`.
fn language(name: &str) -> Option<&str> {
    name.strip_prefix("locales/")?.strip_suffix(".json")
}

/// Adds the English texts that `translation` lacks, so that the app needs only one file.
fn complete_translation(english: &[u8], translation: &[u8]) -> serde_json::Result<Vec<u8>> {
    let mut texts: serde_json::Map<_, _> = serde_json::from_slice(english)?;
    let translated: serde_json::Map<_, _> = serde_json::from_slice(translation)?;
    texts.extend(translated.into_iter().filter(|(_, text)| text != ""));
    serde_json::to_vec(&texts)
}

/// The page may run only its own scripts, and talk only to this cluster. `lib/code.js` imports modules as blobs.
/// `lib/workers.js` needs the Trusted Types policy `worker` to register service workers.
fn policy(scripts: &str, reached: &str, nodes: &[String], media: &BaseUrl) -> String {
    let hosts = nodes.iter().map(String::as_str).chain([media.as_str()]);
    let hosts = policy_sources(hosts, reached);
    format!(
        "default-src 'none'; script-src 'self' blob: {scripts}; style-src 'self'; connect-src 'self'{hosts}; \
         img-src 'self' blob:{hosts}; media-src 'self' blob:{hosts}; manifest-src 'self'; base-uri 'none'; \
         form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types worker"
    )
}

/// Returns the sources of a policy that allow all below `urls`, each after a space, for a page at `reached`.
///
/// A source cannot contain an IPv6 address. Unless `'self'` covers it, any host is allowed at that port and path.
pub(super) fn policy_sources<'a>(urls: impl Iterator<Item = &'a str>, reached: &str) -> String {
    let source = |url: &str| match url.split_once("://[").zip(url.split_once(']')) {
        Some(_) if url == reached => String::new(),
        Some(((scheme, _), (_, rest))) => format!(" {scheme}://*{rest}/"),
        None => format!(" {url}/"),
    };
    urls.map(source).collect()
}

pub(super) fn file_response(
    name: &str,
    body: impl IntoResponse,
    cache_control: HeaderValue,
) -> Response {
    let mut response = body.into_response();
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type(name)));
    headers.insert(CACHE_CONTROL, cache_control);
    headers.insert(X_CONTENT_TYPE_OPTIONS, NOSNIFF);
    response
}

fn content_type(name: &str) -> &'static str {
    match name.rsplit_once('.').map(|(_, extension)| extension) {
        Some("html") => "text/html; charset=utf-8",
        Some("js" | "mjs") => "text/javascript; charset=utf-8",
        Some("json") => "application/json",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some("png") => "image/png",
        Some("webmanifest") => "application/manifest+json",
        _ => "text/plain; charset=utf-8",
    }
}

/// Returns a user's text in a form whose direction cannot affect the plain text around it, like `lib/direction.js`.
pub(super) fn isolated(text: &str) -> String {
    let is_control = |it: char| matches!(it, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let is_right_to_left = |it: char| {
        matches!(it, '\u{590}'..='\u{8ff}' | '\u{200f}' | '\u{fb1d}'..='\u{fdff}' | '\u{fe70}'..='\u{fefc}'
            | '\u{10800}'..='\u{10fff}' | '\u{1e800}'..='\u{1efff}')
    };
    let text = text.replace(is_control, "");
    match text.contains(is_right_to_left) {
        true => format!("\u{2068}{text}\u{2069}"),
        false => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_incomplete_translation_falls_back_to_english() {
        let texts = complete_translation(br#"{"a":"Home","b":"Save"}"#, br#"{"a":"Start"}"#);
        assert_eq!(texts.unwrap(), br#"{"a":"Start","b":"Save"}"#);
    }

    #[test]
    fn only_files_of_the_app_are_served() {
        assert!(app_file("lib/store.js").is_some());
        for name in ["README.md", "./README.md", "lib", "", "lib/../main.js"] {
            assert!(app_file(name).is_none(), "{name}");
        }
    }

    #[test]
    fn the_page_needs_nothing_from_elsewhere() {
        let Page { html, scripts, .. } = &*Page::load().unwrap();
        assert!(!html.contains("{version}") && !html.contains("{boot}"));
        for elsewhere in ["http://", "https://", " src=\"//", "@import"] {
            assert!(!html.contains(elsewhere), "{elsewhere}");
        }
        assert_eq!(scripts.split(' ').count(), 2, "import map and boot.js");
    }

    #[test]
    fn the_policy_names_whole_nodes() {
        let media = BaseUrl::parse("https://cdn.example").unwrap();
        let policy = policy("", "", &["http://a:1".to_owned()], &media);
        assert!(policy.contains("connect-src 'self' http://a:1/ https://cdn.example/;"));
    }

    #[test]
    fn the_policy_has_no_ipv6_address() {
        let own = "http://[fd00::1]:1";
        let sources = policy_sources([own, "http://[fd00::2]:2/yin"].into_iter(), own);
        assert_eq!(sources, " http://*:2/yin/");
    }
}
