//! Feeds. The first page of the latest videos is cached as JSON, without the members that depend on the viewer.
use bytes::Bytes;
use model::error::Fault;
use model::id::UserId;
use model::page::Page;
use model::social::marks;
use model::time::Timestamp;
use model::video::VideoItem;
use storage::state::SharedView;

use crate::http::base_url::BaseUrl;
use crate::http::error::HandlerResult;
use crate::http::response::json;
use crate::service::call::Call;
use crate::service::feed::{PageCache, SharedVideos};
use crate::service::media_access::MediaUrls;
use crate::v1::call::{V1Call, write_json};
use crate::v1::paging::Paging;
use crate::v1::video::{self, Video, VideoPage};

/// The maximum length of the members that a viewer adds to a video.
const VIEWER_BYTES: usize = 100;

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
}

/// List the videos of all users
#[utoipa::path(
    get, path = "/v1/feeds/latest", tag = "feeds", params(Paging),
    responses((status = 200, description = "Newest first", body = VideoPage))
)]
pub(super) async fn latest_feed(call: V1Call) -> HandlerResult {
    let paging = Paging::of(&call)?;
    let reader = paging.read().await?;
    let (view, newest) = (&reader.view, &call.app.newest_videos);
    let read = |viewer| {
        video::fill(&paging, viewer, |after, limit| {
            newest.page(view, viewer, after.map(Timestamp), limit)
        })
    };
    if paging.after.is_none() {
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
        let (videos, urls) = (
            SharedVideos::of(&items),
            MediaUrls::public(call.base().clone()),
        );
        let mut text = Vec::with_capacity((items.len() + 1) << 10);
        let mut ends = Vec::with_capacity(items.len());
        text.extend_from_slice(br#"{"items":["#);
        for item in items {
            if !ends.is_empty() {
                text.push(b',');
            }
            write_json(&Video::new(call, view, &urls, item, None)?, &mut text);
            ends.push(text.len() - "}}".len());
        }
        text.push(b']');
        if let Some(cursor) = next_cursor {
            text.extend_from_slice(br#","next_cursor":"#);
            write_json(&cursor, &mut text);
        }
        text.push(b'}');
        Ok(Self {
            videos,
            unlisted,
            text: text.into(),
            ends,
        })
    }

    /// Returns the response for `viewer`. `view` is at this page's position. The viewer neither blocks nor mutes any
    /// of the authors, and none of them has a private account.
    fn for_viewer(&self, view: &SharedView, viewer: UserId) -> Result<Bytes, Fault> {
        let followed = marks::follows(view, viewer, &self.videos.authors)?;
        let follows_you = marks::followed_by(view, viewer, &self.videos.authors)?;
        let liked = marks::likes(view, viewer, &self.videos.ids)?;
        let mut text = Vec::with_capacity(self.text.len() + VIEWER_BYTES * self.ends.len());
        let mut copied = 0;
        for (index, &end) in self.ends.iter().enumerate() {
            text.extend_from_slice(&self.text[copied..end]);
            for (member, flag) in [
                (
                    r#","blocked":false,"muted":false,"requested":false,"followed":"#,
                    followed[index],
                ),
                (r#","follows_you":"#, follows_you[index]),
                (r#"},"liked":"#, liked[index]),
            ] {
                text.extend_from_slice(member.as_bytes());
                text.extend_from_slice(if flag { b"true" } else { b"false" });
            }
            copied = end + "}".len();
        }
        text.extend_from_slice(&self.text[copied..]);
        Ok(text.into())
    }
}
