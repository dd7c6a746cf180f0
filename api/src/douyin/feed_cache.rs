//! Caches the first page of the feed as JSON text, for all readers at the same log position.
//!
//! Every applied write makes the cached page stale, even a chat message. Writes need not invalidate it: the first
//! reader at the new position renders a new page. Two flags of each video depend on the viewer (following the
//! author, liking the video), so they are omitted from the text and inserted per request. A viewer who blocks or
//! filters any of the videos gets a page of their own.
//!
//! ```text
//! log entry                  reader                what it gets
//! 41 Anna publishes a video  the first at 41       page 41, written now and cached
//!                            Berta, at 41          page 41 from the cache, with her flags
//! 42 Berta likes the video   the first at 42       page 42, written now: its favorite_count is 1
//!                            Anna, at 42           page 42 from the cache, with her flags
//! 43 Anna writes to Berta    the first at 43       page 43, written now, with the content of page 42
//!                            a slow one, at 42     page 42, written now for this reader only
//!                            Berta, at 43          page 43 from the cache, with her flags
//! ```

use api_common::http::base_url::BaseUrl;
use bytes::Bytes;
use model::engine::view::View;
use model::error::Fault;
use model::id::UserId;
use model::social::marks;
use model::time::Timestamp;
use model::video::VideoItem;

use crate::douyin::json::Json;
use crate::douyin::wire::{self, RenderContext};
use crate::service::discovery::feed::{PageCache, SharedVideos};

/// The length of `false`, the longer value of a flag.
const FLAG_BYTES: usize = 5;

/// First pages by base URL; `None` while the feed is empty.
pub(crate) type FirstPages = PageCache<BaseUrl, Option<FirstPage>>;

/// The page of one position and one base URL.
pub(crate) struct FirstPage {
    pub(crate) videos: SharedVideos,
    /// The publish time of the last video.
    pub(crate) last: Option<Timestamp>,
    /// The whole response without the flags.
    text: Bytes,
    /// Where in `text` the flags belong: for each video whether its author is followed, then whether it is
    /// liked.
    flags: Vec<usize>,
    /// The response without a viewer: all flags are false.
    anonymous: Bytes,
}

impl FirstPage {
    /// Writes the page as JSON, once without the flags and once for readers without a login.
    pub(crate) fn render(context: &RenderContext, items: &[VideoItem]) -> Self {
        let mut json = Json::with_capacity((items.len() + 1) * wire::ITEM_BYTES);
        let mut flags = Vec::with_capacity(2 * items.len());
        wire::write_feed(items, context, &mut json, |json, _| flags.push(json.len()));
        let text = json.into_bytes();
        let anonymous = filled(&text, &flags, std::iter::repeat(false));
        Self {
            videos: SharedVideos::of(items),
            last: items.last().map(|item| item.published),
            text,
            flags,
            anonymous,
        }
    }

    /// Returns the response for `viewer`, with the flags from `view`, which is at this page's position.
    pub(crate) fn body(&self, view: &impl View, viewer: Option<UserId>) -> Result<Bytes, Fault> {
        let Some(viewer) = viewer else {
            return Ok(self.anonymous.clone());
        };
        let follows = marks::follows(view, viewer, &self.videos.authors)?;
        let likes = marks::likes(view, viewer, &self.videos.ids)?;
        let pairs = follows.into_iter().zip(likes);
        let marks = pairs.flat_map(|(is_follow, is_favorite)| [is_follow, is_favorite]);
        Ok(filled(&self.text, &self.flags, marks))
    }
}

/// `text` with `marks` where the flags belong.
fn filled(text: &[u8], flags: &[usize], marks: impl Iterator<Item = bool>) -> Bytes {
    let mut json = Json::with_capacity(text.len() + FLAG_BYTES * flags.len());
    let mut done = 0;
    for (&place, mark) in flags.iter().zip(marks) {
        json.copy(&text[done..place]);
        json.flag(mark);
        done = place;
    }
    json.copy(&text[done..]);
    json.into_bytes()
}

#[cfg(test)]
mod tests {
    use jiff::tz::TimeZone;
    use model::account::registration::Register;
    use model::account::token::TokenHash;
    use model::engine::apply::apply;
    use model::engine::command::{Command, Operation, Reply, RequestId};
    use model::engine::level;
    use model::engine::memory::Memory;
    use model::id::VideoId;
    use model::social::favorite::Like;
    use model::social::relation::Follow;
    use model::video::{BlobRef, Publish, feed};

    use super::*;
    use crate::service::video::media_access::MediaUrls;

    /// A state and the number of its last change.
    #[derive(Default)]
    struct Fixture {
        state: Memory,
        changes: u64,
    }

    impl Fixture {
        fn change(&mut self, actor: Option<TokenHash>, operation: Operation) -> Reply {
            self.changes += 1;
            let number = self.changes;
            let command = Command {
                request: RequestId(u128::from(number).to_be_bytes()),
                issued: Timestamp(number),
                stamp: Timestamp(number),
                actor,
                operation,
            };
            let outcome = apply(&self.state, command).unwrap();
            self.state.commit(outcome.changes);
            assert!(!matches!(outcome.reply, Reply::Rejected(_)));
            outcome.reply
        }

        fn register(&mut self, name: &str) -> (UserId, TokenHash) {
            let token = TokenHash([u8::try_from(self.changes).unwrap(); 32]);
            let register = Register::new(name.to_owned(), "$".to_owned(), token);
            match self.change(None, Operation::Register(register)) {
                Reply::Registered { user } => (user, token),
                other => panic!("{other:?}"),
            }
        }

        fn publish(&mut self, by: TokenHash, title: &str) -> VideoId {
            let blob = |kind: &str| BlobRef {
                key: format!("{kind}/{}", self.changes),
                bytes: 1,
                sha256: [7; 32],
                content_type: "video/mp4".to_owned(),
            };
            let publish = Publish {
                title: title.to_owned(),
                video: blob("v"),
                cover: blob("c"),
                ..Publish::default()
            };
            match self.change(Some(by), Operation::Publish(publish)) {
                Reply::Published { video, .. } => video,
                other => panic!("{other:?}"),
            }
        }

        fn items(&self, viewer: Option<UserId>) -> Vec<VideoItem> {
            feed::before(&self.state, viewer, None, 30).unwrap().items
        }

        fn prepared(&self, base: &BaseUrl, viewer: Option<UserId>) -> Bytes {
            let page = FirstPage::render(&context(base), &self.items(None));
            page.body(&self.state, viewer).unwrap()
        }

        fn written(&self, base: &BaseUrl, viewer: Option<UserId>) -> Bytes {
            let mut json = Json::default();
            let items = self.items(viewer);
            wire::write_feed(&items, &context(base), &mut json, Json::flag);
            json.into_bytes()
        }
    }

    fn context(base: &BaseUrl) -> RenderContext {
        RenderContext {
            base: base.clone(),
            media: MediaUrls::public(base.clone()),
            zone: TimeZone::UTC,
        }
    }

    #[test]
    fn everybody_is_shown_what_would_be_written_for_them() {
        let mut fixture = Fixture::default();
        fixture.change(None, level::raise(level::LATEST));
        let bases = ["http://a", "https://b/prefix"].map(|url| BaseUrl::parse(url).unwrap());
        let (anna, hers) = fixture.register("anna");
        let (berta, of_berta) = fixture.register("berta");
        let outsider = UserId(77);
        for number in 0..40_u64 {
            let author = if number % 3 == 0 { of_berta } else { hers };
            let title = format!("\"is_follow\":false {number}");
            let video = fixture.publish(author, &title);
            if number % 4 == 0 {
                fixture.change(Some(of_berta), Operation::Like(Like { video }));
            }
            if number == 20 {
                fixture.change(Some(of_berta), Operation::Follow(Follow { user: anna }));
            }
            for base in &bases {
                for viewer in [None, Some(anna), Some(berta), Some(outsider)] {
                    let prepared = fixture.prepared(base, viewer);
                    assert_eq!(
                        prepared,
                        fixture.written(base, viewer),
                        "{number} {viewer:?}"
                    );
                }
            }
        }
    }
}
