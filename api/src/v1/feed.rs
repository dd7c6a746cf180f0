//! The feed of the latest videos, and the caches of all feeds: JSON without the members that depend on the viewer.
use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use api_common::http::base_url::BaseUrl;
use api_common::http::error::{ApiError, HandlerResult};
use api_common::http::response::json;
use bytes::Bytes;
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::page::Page;
use model::privacy::block::Barrier;
use model::social::marks;
use model::time::Timestamp;
use model::video::VideoItem;
use model::video::details::{self, Details};
use parking_lot::RwLock;
use serde::Serialize;
use storage::state::SharedView;

use crate::service::call::Call;
use crate::service::call::session::Reader;
use crate::service::discovery::feed::{PageCache, SharedVideos};
use crate::service::video::media_access::MediaUrls;
use crate::v1::call::{V1Call, write_json};
use crate::v1::discovery::FeedReason;
use crate::v1::paging::Paging;
use crate::v1::video::{self, Marks, Video, VideoPage};

/// The maximum length of the members that a viewer adds to a video.
const VIEWER_BYTES: usize = 140;
/// The cache of rendered videos is emptied when it has this many, which usually take about 10 MB.
const RENDERED_MAX: usize = 4_096;

/// First pages by media base URL, site base URL and limit.
pub(super) type FirstPages = PageCache<(BaseUrl, BaseUrl, usize), FirstPage>;

pub(super) struct FirstPage {
    videos: SharedVideos,
    /// The authors of the videos that this page omits because they are not ready. They get their own page.
    unlisted: Vec<UserId>,
    /// The response without a viewer.
    text: Bytes,
    /// For each video, the offset in `text` of the `}}` that closes its author and itself.
    ends: Vec<usize>,
    /// For each video, the member that only its author gets, with a leading comma. It may be empty.
    for_author: Vec<Vec<u8>>,
}

/// Caches the videos of ranked feeds. An entry is used only while all that it was made from is unchanged.
#[derive(Default)]
pub(super) struct RenderedVideos(RwLock<HashMap<VideoId, Arc<Rendered>>>);

struct Rendered {
    item: VideoItem,
    details: Details,
    urls: (BaseUrl, BaseUrl),
    /// For a guest, and without the final `}}`.
    text: Vec<u8>,
}

/// The members that a viewer adds to a video's author.
#[derive(Clone, Copy, Default, PartialEq, Serialize)]
struct AuthorFlags {
    blocked: bool,
    muted: bool,
    requested: bool,
    followed: bool,
    follows_you: bool,
}

/// The members that a viewer adds to a video.
#[derive(Clone, Copy, PartialEq, Serialize)]
struct VideoFlags {
    liked: bool,
    bookmarked: bool,
    reposted: bool,
}

/// Writes the flags of one response. Most videos have the same ones, so it remembers where the first few combinations
/// are in the text, and copies them.
#[derive(Default)]
struct FlagWriter([Option<(AuthorFlags, VideoFlags, Range<usize>)>; 8]);

/// List the videos of all users
#[utoipa::path(
    get, path = "/v1/feeds/latest", tag = "feeds", params(Paging),
    responses((status = 200, description = "Newest first", body = VideoPage))
)]
pub(super) async fn latest_feed(call: V1Call) -> HandlerResult {
    let paging = Paging::of(&call)?;
    let reader = paging.read().await?;
    let view = &reader.view;
    let newest = &call.app.newest_videos;
    let read = |viewer| {
        video::fill(paging.range(), viewer, |after, limit| {
            newest.page(view, viewer, after.map(Timestamp), limit)
        })
    };
    // Signed URLs differ for each viewer.
    if paging.after.is_none() && !call.is_members_only() {
        let key = (call.base().clone(), call.site().clone(), paging.limit);
        let page = call.api.first_pages.get(reader.position, &key, || {
            let Page { items, next } = read(None)?;
            FirstPage::render(&call, view, items, paging.cursor(&reader, next))
        })?;
        let Some(viewer) = reader.viewer() else {
            return Ok(json(page.text.clone()));
        };
        if !page.unlisted.contains(&viewer) && page.videos.are_for(view, Some(viewer))? {
            return Ok(json(page.for_viewer(view, viewer)?));
        }
    }
    video::respond(&call, &reader, &paging, read(reader.viewer())?)
}

impl FirstPage {
    fn render(
        call: &Call,
        view: &SharedView,
        mut items: Vec<VideoItem>,
        next_cursor: Option<String>,
    ) -> Result<Self, Fault> {
        let unlisted = items.extract_if(.., |item| !video::is_listed(item, None));
        let unlisted = unlisted.map(|item| item.author.id).collect();
        let videos = SharedVideos::of(&items);
        let urls = MediaUrls::public(call.base().clone());
        let mut text = Vec::with_capacity((items.len() + 1) << 10);
        let mut ends = Vec::with_capacity(items.len());
        let mut for_author = Vec::with_capacity(items.len());
        text.extend_from_slice(br#"{"items":["#);
        for item in items {
            if !ends.is_empty() {
                text.push(b',');
            }
            let download_url = urls.download(call.site(), &item);
            let video = Video::new(call, view, &urls, item, None)?;
            write_json(&video, &mut text);
            ends.push(text.len() - "}}".len());
            let mut member = Vec::new();
            if let Some(url) = download_url.filter(|_| video.download_url.is_none()) {
                member.extend_from_slice(br#","download_url":"#);
                write_json(&url, &mut member);
            }
            for_author.push(member);
        }
        end_page(next_cursor, &mut text);
        Ok(Self {
            videos,
            unlisted,
            text: text.into(),
            ends,
            for_author,
        })
    }

    /// Returns the response for `viewer`. `view` is at this page's position. The viewer neither blocks nor mutes any
    /// of the authors, and none of them has a private account.
    fn for_viewer(&self, view: &SharedView, viewer: UserId) -> Result<Bytes, Fault> {
        let followed = marks::follows(view, viewer, &self.videos.authors)?;
        let liked = marks::likes(view, viewer, &self.videos.ids)?;
        let marks = Marks::read(view, viewer, &self.videos.ids, &self.videos.authors)?;
        let mut text = Vec::with_capacity(self.text.len() + VIEWER_BYTES * self.ends.len());
        let mut copied = 0;
        let mut flags = FlagWriter::default();
        for (index, &end) in self.ends.iter().enumerate() {
            text.extend_from_slice(&self.text[copied..end]);
            flags.write(followed[index], liked[index], marks[index], &mut text);
            if self.videos.authors[index] == viewer {
                text.extend_from_slice(&self.for_author[index]);
            }
            copied = end + "}".len();
        }
        text.extend_from_slice(&self.text[copied..]);
        Ok(text.into())
    }
}

impl RenderedVideos {
    /// Responds with a page of videos that were read for the viewer of `reader`.
    pub(super) fn respond(
        &self,
        call: &Call,
        reader: &Reader,
        items: Vec<VideoItem>,
        mut reasons: impl Iterator<Item = FeedReason>,
        next_cursor: Option<String>,
    ) -> HandlerResult {
        let view = &reader.view;
        let mut marks = Marks::of(reader, &items)?;
        let urls = MediaUrls::of(call, view, reader.viewer(), &items)?;
        let mut text = Vec::with_capacity((items.len() + 2) * 1_536);
        text.extend_from_slice(br#"{"items":["#);
        let mut flags = FlagWriter::default();
        for (index, mut item) in items.into_iter().enumerate() {
            text.extend((index > 0).then_some(b','));
            let marks = marks.next().flatten();
            if !urls.signs(&item)
                && reader.viewer() != Some(item.author.id)
                && item.author.barrier == Barrier::default()
                && !item.author.is_requested
            {
                let followed = std::mem::take(&mut item.author.is_follow);
                let liked = std::mem::take(&mut item.is_favorite);
                item.author.viewer = Default::default();
                text.extend_from_slice(&self.get(call, view, &urls, item)?.text);
                match marks {
                    Some(marks) => flags.write(followed, liked, marks, &mut text),
                    None => text.push(b'}'),
                }
            } else {
                write_json(&Video::new(call, view, &urls, item, marks)?, &mut text);
                text.pop();
            }
            if let Some(reason) = reasons.next() {
                text.extend_from_slice(br#","reason":"#);
                write_json(&reason, &mut text);
            }
            text.push(b'}');
        }
        end_page(next_cursor, &mut text);
        Ok(json(text))
    }

    fn get(
        &self,
        call: &Call,
        view: &SharedView,
        urls: &MediaUrls,
        item: VideoItem,
    ) -> Result<Arc<Rendered>, ApiError> {
        let details = details::get(view, item.id)?;
        if let Some(known) = self.0.read().get(&item.id)
            && (&known.item, &known.details, &known.urls.0, &known.urls.1)
                == (&item, &details, call.base(), call.site())
        {
            return Ok(Arc::clone(known));
        }
        let video = Video::new(call, view, urls, item.clone(), None)?;
        let mut text = Vec::with_capacity(1 << 10);
        write_json(&video, &mut text);
        text.truncate(text.len() - "}}".len());
        let urls = (call.base().clone(), call.site().clone());
        let rendered = Arc::new(Rendered {
            item,
            details,
            urls,
            text,
        });
        // A mention also depends on which users exist.
        if video.mentions.is_empty() {
            let mut all = self.0.write();
            if all.len() >= RENDERED_MAX {
                all.clear();
            }
            all.insert(rendered.item.id, Arc::clone(&rendered));
        }
        Ok(rendered)
    }
}

impl FlagWriter {
    /// Appends the flags of an author who is neither blocked nor muted, closes the author, and appends those of the
    /// video.
    fn write(&mut self, followed: bool, liked: bool, marks: Marks, text: &mut Vec<u8>) {
        let author = AuthorFlags {
            followed,
            follows_you: marks.follows_you,
            ..AuthorFlags::default()
        };
        let video = VideoFlags {
            liked,
            bookmarked: marks.saved.bookmark != 0,
            reposted: marks.saved.repost != 0,
        };
        let mut written = self.0.iter().flatten();
        if let Some((.., range)) = written.find(|it| (it.0, it.1) == (author, video)) {
            text.extend_from_within(range.clone());
            return;
        }
        let start = text.len();
        write_members(&author, text);
        text.push(b'}');
        write_members(&video, text);
        if let Some(free) = self.0.iter_mut().find(|it| it.is_none()) {
            *free = Some((author, video, start..text.len()));
        }
    }
}

/// Appends the members of a struct to an open JSON object that already has some.
fn write_members(value: &impl Serialize, text: &mut Vec<u8>) {
    let start = text.len();
    write_json(value, text);
    text[start] = b',';
    text.pop();
}

fn end_page(next_cursor: Option<String>, text: &mut Vec<u8>) {
    text.push(b']');
    if let Some(cursor) = next_cursor {
        text.extend_from_slice(br#","next_cursor":"#);
        write_json(&cursor, text);
    }
    text.push(b'}');
}
