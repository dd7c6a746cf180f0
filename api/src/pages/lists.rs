//! Lists for programs: RSS feeds, the sitemap and `robots.txt`. They have only videos that pass [`reach::is_listed`].
use std::collections::BTreeSet;
use std::io;

use api_common::http::base_url::BaseUrl;
use api_common::http::error::{ApiError, Code};
use api_common::http::form::parameter;
use api_common::http::response::escape_html;
use api_common::runtime;
use api_video::delivery::url;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::response::Response;
use http::request::Parts;
use jiff::fmt::rfc2822::DateTimePrinter;
use model::privacy::reach;
use model::video::{self, VideoItem, feed};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quick_xml::Writer;
use quick_xml::events::{BytesDecl, BytesText, Event};
use storage::state::SharedView;

use crate::pages::share::{author_name, document, label, measures, published, summary};
use crate::service::account::user;
use crate::service::app::App;
use crate::service::call::{Call, admit};
use crate::service::discovery::search::{SearchRequest, Target};
use crate::service::identity::Identity;
use crate::service::video::labelled_title;
use crate::service::video::media_access::MediaUrls;

/// The number of videos in a feed, and of the newest ones from which they are chosen.
const FEED_VIDEOS: usize = 30;
const FEED_CANDIDATES: usize = 100;
const RSS: &str = "application/rss+xml; charset=utf-8";
const SITEMAP: (&str, &str) = ("xmlns", "http://www.sitemaps.org/schemas/sitemap/0.9");

type Xml = Writer<Vec<u8>>;

/// A feed without its videos. All members are plain text.
struct Channel {
    title: String,
    description: String,
    page: String,
    own_url: String,
}

/// `GET /@{name}/feed.xml`
pub(crate) async fn user_feed(
    State(app): State<App>,
    name: Result<Path<String>, PathRejection>,
    head: Parts,
) -> Response {
    let body = async {
        let call = admit(&app, &head)?;
        let Path(name) = name.map_err(|_| Code::UserNotFound)?;
        let found = call.find(call.read_locally().await?, |view, _| {
            user::named(view, None, &name)
        });
        let (reader, profile) = found.await?.ok_or(Code::UserNotFound)?;
        let view = &reader.view;
        if profile.standing.privacy.is_private || !reach::of_user(view, profile.id)? {
            return Err(Code::UserNotFound.into());
        }
        let videos = video::published_by(view, None, profile.id, None, FEED_CANDIDATES)?;
        let page = url::user_page(call.site(), &profile.name);
        let channel = Channel {
            title: format!("{} · {}", label(&profile), Identity::read(view)?.name),
            description: profile.bio,
            own_url: format!("{page}/feed.xml"),
            page,
        };
        rss(
            &call,
            view,
            &channel,
            &reach::listed(view, videos.unwrap_or_default().items, FEED_VIDEOS)?,
        )
    };
    document(RSS, body.await)
}

/// `GET /tags/{tag}/feed.xml`. A hashtag without videos has an empty feed, so that it can be subscribed to early.
pub(crate) async fn tag_feed(
    State(app): State<App>,
    tag: Result<Path<String>, PathRejection>,
    head: Parts,
) -> Response {
    let body = async {
        let call = admit(&app, &head)?;
        let Path(tag) = tag.map_err(|_| Code::PathUnknown)?;
        let reader = call.read_locally().await?;
        let view = &reader.view;
        let site = call.site().as_str();
        if !reach::of_site(view)? || tag.chars().count() > 100 {
            return Err(Code::PathUnknown.into());
        }
        let request = SearchRequest {
            target: Target::TaggedVideos,
            text: tag.clone(),
            after: None,
            limit: FEED_CANDIDATES,
            position: (reader.position.epoch, reader.position.index),
        };
        let found = app
            .search
            .find(&request)
            .await
            .ok_or(Code::SearchUnavailable)?;
        let videos = feed::among(
            view,
            None,
            found.videos.into_iter().map(|id| (id.0, id)),
            FEED_CANDIDATES,
        )?;
        let encoded = utf8_percent_encode(&tag, NON_ALPHANUMERIC);
        let channel = Channel {
            title: format!("#{tag} · {}", Identity::read(view)?.name),
            description: format!("The newest videos with #{tag}"),
            page: format!("{site}/#/tag/{encoded}"),
            own_url: format!("{site}/tags/{encoded}/feed.xml"),
        };
        rss(
            &call,
            view,
            &channel,
            &reach::listed(view, videos.items, FEED_VIDEOS)?,
        )
    };
    document(RSS, body.await)
}

/// `GET /sitemap.xml`. On a site with several parts it is their index, and `?part=` selects one.
pub(crate) async fn sitemap(State(app): State<App>, head: Parts) -> Response {
    let body = async {
        let call = admit(&app, &head)?;
        let view = call.read_locally().await?.view;
        let part = parameter(&head, "part").map(|it| it.parse::<u64>());
        let part = part.transpose().map_err(|_| Code::PathUnknown)?;
        if !reach::of_site(&view)? {
            return Err(Code::PathUnknown.into());
        }
        let site = call.site().clone();
        let urls = MediaUrls::public(call.base().clone());
        let write = move || match &part.map_or_else(|| reach::parts(&view), |it| Ok(vec![it]))?[..]
        {
            [] => url_set(&view, &site, &urls, &[]),
            [part] => url_set(&view, &site, &urls, &reach::part(&view, *part)?),
            parts => xml("sitemapindex", &[SITEMAP], |out| {
                let url = |part| format!("{}/sitemap.xml?part={part}", site.as_str());
                parts
                    .iter()
                    .try_for_each(|part| group(out, "sitemap", |out| text(out, "loc", &url(part))))
            }),
        };
        // With the priority of long lists, so that crawlers do not delay viewers.
        runtime::run(&app.parts.hashing, write).await?
    };
    document("application/xml; charset=utf-8", body.await)
}

/// `GET /robots.txt`. Pages are always allowed: a crawler must fetch one to see its `noindex`, or to make a preview.
/// Feeds and search are not, because a crawler that runs the app would index everybody's videos under `/`.
pub(crate) async fn robots(State(app): State<App>, head: Parts) -> Response {
    let body = async {
        let call = admit(&app, &head)?;
        let rest = match reach::of_site(&call.read_locally().await?.view)? {
            true => format!(
                "Disallow: /v1/feeds/\nDisallow: /v1/search/\nDisallow: /v1/tags/\n\nSitemap: {}/sitemap.xml",
                call.site().as_str()
            ),
            false => "Disallow: /v1/\nDisallow: /media/".to_owned(),
        };
        Ok(format!(
            "User-agent: *\nDisallow: /douyin/\nDisallow: /edge/\n{rest}\n"
        ))
    };
    document("text/plain; charset=utf-8", body.await)
}

/// Writes RSS 2.0. Readers find the file either as an enclosure or through Media RSS, so it has both.
fn rss(
    call: &Call,
    view: &SharedView,
    channel: &Channel,
    videos: &[VideoItem],
) -> Result<String, ApiError> {
    let urls = MediaUrls::public(call.base().clone());
    let attributes = [
        ("version", "2.0"),
        ("xmlns:atom", "http://www.w3.org/2005/Atom"),
        ("xmlns:dc", "http://purl.org/dc/elements/1.1/"),
        ("xmlns:media", "http://search.yahoo.com/mrss/"),
    ];
    let item = |out: &mut Xml, item: &VideoItem| {
        let page = url::video_page(call.site(), item);
        let file = item.playable();
        let source = urls.url("video", item, file);
        let bytes = file.bytes.to_string();
        let date = DateTimePrinter::new().timestamp_to_rfc9110_string(&published(item));
        text(out, "title", &labelled_title(item))?;
        text(out, "link", &page)?;
        text(out, "guid", &page)?;
        text(out, "pubDate", &date.map_err(io::Error::other)?)?;
        text(out, "dc:creator", author_name(&item.author))?;
        // Readers display this as HTML.
        text(
            out,
            "description",
            &escape_html(&summary(view, item).map_err(io::Error::other)?).replace('\n', "<br>"),
        )?;
        let common = [("url", &*source), ("type", &*file.content_type)];
        empty(
            out,
            "enclosure",
            common.into_iter().chain([("length", &*bytes)]),
        )?;
        let seconds = measures(item).map(|it| it.2.to_string());
        empty(
            out,
            "media:content",
            common
                .into_iter()
                .chain(seconds.as_deref().map(|it| ("duration", it))),
        )?;
        empty(
            out,
            "media:thumbnail",
            [("url", &*urls.url("cover", item, &item.cover))],
        )
    };
    xml("rss", &attributes, |out| {
        group(out, "channel", |out| {
            text(out, "title", &channel.title)?;
            text(out, "link", &channel.page)?;
            text(out, "description", &escape_html(&channel.description))?;
            let own = [
                ("href", &*channel.own_url),
                ("rel", "self"),
                ("type", "application/rss+xml"),
            ];
            empty(out, "atom:link", own)?;
            videos
                .iter()
                .try_for_each(|it| group(out, "item", |out| item(out, it)))
        })
    })
}

/// Writes a sitemap with the pages of `videos` and of their authors. The home page keeps it from being empty, which
/// is invalid.
fn url_set(
    view: &SharedView,
    site: &BaseUrl,
    urls: &MediaUrls,
    videos: &[VideoItem],
) -> Result<String, ApiError> {
    let mut pages = BTreeSet::from([format!("{}/", site.as_str())]);
    pages.extend(
        videos
            .iter()
            .map(|it| url::user_page(site, &it.author.name)),
    );
    let video = |out: &mut Xml, item: &VideoItem| {
        text(
            out,
            "video:thumbnail_loc",
            &urls.url("cover", item, &item.cover),
        )?;
        text(out, "video:title", &labelled_title(item))?;
        // The limit of the schema.
        text(
            out,
            "video:description",
            &String::from_iter(
                summary(view, item)
                    .map_err(io::Error::other)?
                    .chars()
                    .take(2_048),
            ),
        )?;
        text(
            out,
            "video:content_loc",
            &urls.url("video", item, item.playable()),
        )?;
        text(out, "video:player_loc", &url::embed_page(site, item))?;
        if let Some((.., seconds @ 1..=28_800)) = measures(item) {
            text(out, "video:duration", &seconds.to_string())?;
        }
        text(out, "video:publication_date", &published(item).to_string())
    };
    let extension = (
        "xmlns:video",
        "http://www.google.com/schemas/sitemap-video/1.1",
    );
    xml("urlset", &[SITEMAP, extension], |out| {
        pages
            .iter()
            .try_for_each(|page| group(out, "url", |out| text(out, "loc", page)))?;
        videos.iter().try_for_each(|item| {
            group(out, "url", |out| {
                text(out, "loc", &url::video_page(site, item))?;
                group(out, "video:video", |out| video(out, item))
            })
        })
    })
}

fn xml(
    root: &str,
    attributes: &[(&str, &str)],
    content: impl FnOnce(&mut Xml) -> io::Result<()>,
) -> Result<String, ApiError> {
    let mut out = Writer::new(Vec::new());
    out.write_event(Event::Decl(BytesDecl::new("1.0", Some("UTF-8"), None)))?;
    let root = out
        .create_element(root)
        .with_attributes(attributes.iter().copied());
    root.write_inner_content(content)?;
    Ok(String::from_utf8(out.into_inner()).expect("only strings were written"))
}

fn group(
    out: &mut Xml,
    name: &str,
    content: impl FnOnce(&mut Xml) -> io::Result<()>,
) -> io::Result<()> {
    out.create_element(name)
        .write_inner_content(content)
        .map(drop)
}

/// Omits the characters that XML 1.0 cannot represent: one of them would invalidate the whole document.
fn text(out: &mut Xml, name: &str, text: &str) -> io::Result<()> {
    let text = text.replace(
        |it| matches!(it, '\0'..='\x08' | '\x0b'..='\x1f' | '\u{fffe}' | '\u{ffff}'),
        "",
    );
    out.create_element(name)
        .write_text_content(BytesText::new(&text))
        .map(drop)
}

fn empty<'a>(
    out: &mut Xml,
    name: &str,
    attributes: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> io::Result<()> {
    out.create_element(name)
        .with_attributes(attributes)
        .write_empty()
        .map(drop)
}
