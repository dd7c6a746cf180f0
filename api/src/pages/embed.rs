//! `/embed/{id}` and `/oembed`: a player without scripts for other sites' frames, and its [oEmbed](https://oembed.com)
//! description.
use api_common::http::base_url::BaseUrl;
use api_common::http::error::{ApiError, Code};
use api_common::http::form::parameter;
use api_common::http::response::escape_html;
use api_video::delivery::url;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY};
use http::request::Parts;
use model::privacy::reach;
use model::video::{VideoItem, details};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::json;

use crate::pages::offer::other_nodes;
use crate::pages::page::{Content, policy_sources};
use crate::pages::share::{author_name, document, find_video, label, measures};
use crate::service::app::App;
use crate::service::call::session::Reader;
use crate::service::call::{Call, admit};
use crate::service::identity::Identity;
use crate::service::video::labelled_title;
use crate::service::video::media_access::MediaUrls;

/// The default limit of a frame's width and height, in pixels.
const SIDE_MAX: u64 = 640;
/// How many other nodes the browser tries if this one does not serve the video, for example because it is full.
const FALLBACKS_MAX: usize = 3;

/// `GET /embed/{id}`
pub(crate) async fn page(State(app): State<App>, head: Parts) -> Response {
    let player = async {
        let call = admit(&app, &head)?;
        let (reader, item) = find_embeddable(&call, &head.uri.to_string()).await?;
        let reached = BaseUrl::of_request(&head.uri, &head.headers, &call.origin);
        let reached = reached.as_ref().map_or("", BaseUrl::as_str);
        let fallbacks = other_nodes(&app, &head, &call.origin, reached, FALLBACKS_MAX).urls;
        let own = [call.base().as_str(), call.site().as_str()];
        let urls = own.into_iter().chain(fallbacks.iter().map(String::as_str));
        let hosts = format!("'self'{}", policy_sources(urls, reached));
        Ok::<_, ApiError>((
            hosts,
            escape_html(&labelled_title(&item)),
            player(&call, &reader, &item, &fallbacks)?,
        ))
    };
    let (status, (hosts, title, body)) = match player.await {
        Ok(found) => (StatusCode::OK, found),
        Err(error) => {
            let text = "This video is unavailable";
            (
                error.code.status(),
                (
                    "'none'".to_owned(),
                    text.to_owned(),
                    format!("<p>{text}.</p>"),
                ),
            )
        }
    };
    // Any site may frame it: it has no scripts, forms or credentials.
    let policy = format!(
        "default-src 'none'; style-src 'self'; img-src {hosts}; media-src {hosts}; base-uri 'none'; form-action 'none'"
    );
    let html = format!(
        r#"<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="robots" content="noindex, indexifembedded">
<title>{title}</title>
<link rel="stylesheet" href="../app/current/style/embed.css">
<main>{body}</main>
</html>
"#
    );
    let headers = [
        (CONTENT_TYPE, "text/html; charset=utf-8"),
        (CACHE_CONTROL, "no-cache"),
        (REFERRER_POLICY, "no-referrer"),
        (CONTENT_SECURITY_POLICY, policy.as_str()),
    ];
    (status, headers, html).into_response()
}

/// `GET /oembed?url=`, with the optional `format`, `maxwidth` and `maxheight`.
pub(crate) async fn oembed(State(app): State<App>, head: Parts) -> Response {
    if parameter(&head, "format").is_some_and(|it| it != "json") {
        return (StatusCode::NOT_IMPLEMENTED, "only format=json is supported").into_response();
    }
    let body = async {
        let call = admit(&app, &head)?;
        let address = parameter(&head, "url").ok_or_else(|| ApiError::missing("url"))?;
        if !is_own(&call, &address) {
            return Err(Code::VideoNotFound.into());
        }
        let (reader, item) = find_embeddable(&call, &address).await?;
        let limit = |name| parameter(&head, name)?.parse().ok().filter(|it| *it > 0);
        let (width, height) = frame_size(&item, ["maxwidth", "maxheight"].map(limit));
        let [source, title] = [&url::embed_page(call.site(), &item), &labelled_title(&item)]
            .map(|it| escape_html(it));
        let mut body = json!({
            "version": "1.0",
            "type": "video",
            "title": labelled_title(&item),
            "author_name": author_name(&item.author),
            "author_url": url::user_page(call.site(), &item.author.name),
            "provider_name": Identity::read(&reader.view)?.name,
            "provider_url": format!("{}/", call.site().as_str()),
            "width": width,
            "height": height,
            "html": format!(
                r#"<iframe src="{source}" title="{title}" width="{width}" height="{height}" style="border:0" loading="lazy" allowfullscreen></iframe>"#
            ),
        });
        // Consumers keep the response, and a signed URL would expire.
        if item.has_public_media() {
            let cover = MediaUrls::public(call.base().clone()).url("cover", &item, &item.cover);
            body["thumbnail_url"] = cover.into();
            (body["thumbnail_width"], body["thumbnail_height"]) = (width.into(), height.into());
        }
        Ok(body.to_string())
    };
    document("application/json", body.await)
}

/// Adds the tags by which other sites find the player of an embeddable video.
pub(super) fn advertise(call: &Call, item: &VideoItem, content: &mut Content) {
    let site = call.site();
    let (width, height) = frame_size(item, [None; 2]);
    let page = url::video_page(site, item);
    let page = utf8_percent_encode(&page, NON_ALPHANUMERIC);
    content.alternate(
        "application/json+oembed",
        &format!("{}/oembed?url={page}", site.as_str()),
    );
    content.meta("twitter:card", "player");
    content.meta("twitter:player", &url::embed_page(site, item));
    for (name, pixels) in [("width", width), ("height", height)] {
        content.meta(&format!("twitter:player:{name}"), &pixels.to_string());
    }
    if let Some((width, height, _)) = measures(item) {
        content.property("video:width", &width.to_string());
        content.property("video:height", &height.to_string());
    }
}

async fn find_embeddable(call: &Call, address: &str) -> Result<(Reader, VideoItem), ApiError> {
    let (reader, item) = find_video(call, address).await?;
    match reach::is_embeddable(&reader.view, &item)? {
        true => Ok((reader, item)),
        false => Err(Code::VideoNotFound.into()),
    }
}

/// Returns whether `address` is a path, or a URL of this site or of one of its nodes, with either scheme.
fn is_own(call: &Call, address: &str) -> bool {
    let Some((_, rest)) = address.split_once("://") else {
        return address.starts_with('/') && !address.starts_with("//");
    };
    let site = call.site().as_str();
    let nodes = call.app.parts.edge.nodes();
    let is_usable = nodes.usable_from(site);
    let usable = nodes.offered().filter(|it| is_usable(it.node));
    let bases = usable.map(|it| it.node.url.as_str()).chain([site]);
    let mut paths = bases.filter_map(|base| rest.strip_prefix(base.split_once("://")?.1));
    paths.any(|path| path.starts_with('/'))
}

/// Returns the largest width and height with the video's proportions that are within `limits`.
fn frame_size(item: &VideoItem, limits: [Option<u64>; 2]) -> (u64, u64) {
    let (width, height) = measures(item).map_or((9, 16), |it| (it.0.max(1), it.1.max(1)));
    let [width_max, height_max] = limits.map(|it| it.unwrap_or(SIDE_MAX).min(SIDE_MAX));
    let fitted_width = width_max.min(height_max * width / height);
    (
        fitted_width.max(1),
        height_max.min(width_max * height / width).max(1),
    )
}

/// Returns `<source>` elements for the video at `url`, and for the same file at each of the nodes `fallbacks`.
fn sources(url: &str, fallbacks: &[String]) -> String {
    let path = url.rfind("/media/").map(|start| &url[start..]);
    let others = fallbacks
        .iter()
        .filter_map(|node| Some(format!("{node}{}", path?)));
    let urls = std::iter::once(url.to_owned()).chain(others);
    let elements = urls.map(|it| format!(r#"<source src="{}">"#, escape_html(&it)));
    Vec::from_iter(elements).concat()
}

/// Nothing but the cover is loaded until the viewer plays the video.
fn player(
    call: &Call,
    reader: &Reader,
    item: &VideoItem,
    fallbacks: &[String],
) -> Result<String, ApiError> {
    let urls = MediaUrls::of(call, &reader.view, None, std::slice::from_ref(item))?;
    let sources = sources(&urls.url("video", item, item.playable()), fallbacks);
    let [cover, page, title, author, site] = [
        urls.url("cover", item, &item.cover),
        url::video_page(call.site(), item),
        labelled_title(item),
        label(&item.author),
        Identity::read(&reader.view)?.name,
    ]
    .map(|it| escape_html(&it));
    let mut tracks = String::new();
    for (number, track) in details::get(&reader.view, item.id)?
        .tracks
        .iter()
        .enumerate()
    {
        let url = urls.captions(call.site(), item, track);
        let [url, language] = [&url, &track.language].map(|it| escape_html(it));
        let default = if number == 0 { " default" } else { "" };
        tracks += &format!(r#"<track kind="captions" src="{url}" srclang="{language}"{default}>"#);
    }
    // A sandboxed frame has no origin, so tracks need CORS. Other videos also play from a CDN that drops its headers.
    let cors = if tracks.is_empty() {
        ""
    } else {
        " crossorigin"
    };
    Ok(format!(
        r#"<a href="{page}" target="_blank" rel="noopener"><h1 dir="auto">{title}</h1><small>{author} · <bdi>{site}</bdi></small></a>
<video poster="{cover}" preload="none" controls playsinline{cors}>{sources}{tracks}</video>"#
    ))
}
