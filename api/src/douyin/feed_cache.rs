//! Caches the first page of the feed as JSON text, for all readers at the same log position.
//!
//! Every applied write makes the cached page stale, even a chat message. Writes need not invalidate it: the first
//! reader at the new position renders a new page. Two flags of each video depend on the viewer (following the
//! author, liking the video), so they are omitted from the text and inserted per request.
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
use std::sync::Arc;

use bytes::Bytes;
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::marks;
use model::video::VideoItem;
use model::view::View;
use parking_lot::RwLock;
use raft::position::Position;

use crate::douyin::json::Json;
use crate::douyin::wire::{self, RenderContext};
use crate::http::base_url::BaseUrl;

/// For how many base URLs of this node a page is cached; most nodes have one.
const BASES_MAX: usize = 4;
/// The length of `false`, the longer value of a flag.
const FLAG_BYTES: usize = 5;

/// First pages, shared by all requests: one for each base URL, that of the newest position asked for.
#[derive(Default)]
pub(crate) struct FirstPages(RwLock<Vec<Arc<FirstPage>>>);

/// The page of one position and one base URL.
pub(crate) struct FirstPage {
    position: Position,
    base: BaseUrl,
    videos: Vec<VideoId>,
    /// The author of each video.
    authors: Vec<UserId>,
    /// The whole answer without the flags.
    text: Bytes,
    /// Where in `text` the flags belong: for each video whether its author is followed, then whether it is
    /// liked.
    flags: Vec<usize>,
    /// The answer without a viewer: all flags are false.
    anonymous: Bytes,
}

impl FirstPages {
    /// Returns the page of `position`; `None` when the feed is empty.
    ///
    /// If the page is not cached, `items` reads its videos without a viewer. Meanwhile other readers wait,
    /// for microseconds.
    ///
    /// # Errors
    /// Those of `items`.
    pub(crate) fn of(
        &self,
        position: Position,
        base: &BaseUrl,
        context: impl FnOnce() -> RenderContext,
        items: impl FnOnce() -> Result<Vec<VideoItem>, Fault>,
    ) -> Result<Option<Arc<FirstPage>>, Fault> {
        let is_it = |page: &&Arc<FirstPage>| page.position == position && page.base == *base;
        let kept = self.0.read();
        if let Some(page) = kept.iter().find(is_it) {
            return Ok(Some(Arc::clone(page)));
        }
        drop(kept);
        let mut kept = self.0.write();
        if let Some(page) = kept.iter().find(is_it) {
            return Ok(Some(Arc::clone(page)));
        }
        let items = items()?;
        if items.is_empty() {
            return Ok(None);
        }
        let page = Arc::new(FirstPage::render(position, base, &context(), &items));
        keep(&mut kept, &page);
        Ok(Some(page))
    }
}

/// Caches `page`, unless a newer page of the same base URL is there.
fn keep(kept: &mut Vec<Arc<FirstPage>>, page: &Arc<FirstPage>) {
    match kept.iter().position(|other| other.base == page.base) {
        Some(place) if kept[place].position > page.position => {}
        Some(place) => kept[place] = Arc::clone(page),
        None => {
            if kept.len() == BASES_MAX {
                kept.remove(0);
            }
            kept.push(Arc::clone(page));
        }
    }
}

impl FirstPage {
    /// Writes the page as JSON, once without the flags and once for readers without a login.
    fn render(
        position: Position,
        base: &BaseUrl,
        context: &RenderContext,
        items: &[VideoItem],
    ) -> Self {
        let mut json = Json::with_capacity((items.len() + 1) * wire::ITEM_BYTES);
        let mut flags = Vec::with_capacity(2 * items.len());
        wire::write_feed(items, context, &mut json, |json, _| flags.push(json.len()));
        let text = json.into_bytes();
        let anonymous = filled(&text, &flags, std::iter::repeat(false));
        Self {
            position,
            base: base.clone(),
            videos: items.iter().map(|item| item.id).collect(),
            authors: items.iter().map(|item| item.author.id).collect(),
            text,
            flags,
            anonymous,
        }
    }

    /// Returns the answer for `viewer`, with the flags from `view`, which is of this page's position.
    ///
    /// # Errors
    /// When this machine could not read its state.
    pub(crate) fn body(&self, view: &impl View, viewer: Option<UserId>) -> Result<Bytes, Fault> {
        let Some(viewer) = viewer else {
            return Ok(self.anonymous.clone());
        };
        let follows = marks::follows(view, viewer, &self.authors)?;
        let likes = marks::likes(view, viewer, &self.videos)?;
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
    use model::apply::apply;
    use model::command::{Command, Operation, Reply, RequestId};
    use model::favorite::Like;
    use model::feed;
    use model::memory::Memory;
    use model::relation::Follow;
    use model::time::Timestamp;
    use model::token::TokenHash;
    use model::user::Register;
    use model::video::{BlobRef, Publish};

    use super::*;

    /// A state and the number of its last change.
    #[derive(Default)]
    struct Town {
        state: Memory,
        changes: u64,
    }

    impl Town {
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
            let register = Register {
                name: name.to_owned(),
                password_hash: "$".to_owned(),
                token,
            };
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
            };
            match self.change(Some(by), Operation::Publish(publish)) {
                Reply::Published { video, .. } => video,
                other => panic!("{other:?}"),
            }
        }

        fn position(&self) -> Position {
            let index = self.changes;
            Position { epoch: 1, index }
        }

        fn items(&self, viewer: Option<UserId>) -> Vec<VideoItem> {
            feed::before(&self.state, viewer, None, 30).unwrap()
        }

        fn prepared(&self, pages: &FirstPages, base: &BaseUrl, viewer: Option<UserId>) -> Bytes {
            let items = || Ok(self.items(None));
            let page = pages.of(self.position(), base, || context(base), items);
            page.unwrap().unwrap().body(&self.state, viewer).unwrap()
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
            zone: TimeZone::UTC,
        }
    }

    #[test]
    fn everybody_is_shown_what_would_be_written_for_them() {
        let mut town = Town::default();
        let pages = FirstPages::default();
        let bases = ["http://a", "https://b/prefix"].map(|url| BaseUrl::parse(url).unwrap());
        let (anna, hers) = town.register("anna");
        let (berta, of_berta) = town.register("berta");
        let stranger = UserId(77);
        let mut older = Vec::new();
        for number in 0..40_u64 {
            let author = if number % 3 == 0 { of_berta } else { hers };
            let title = format!("\"is_follow\":false {number}");
            let video = town.publish(author, &title);
            if number % 4 == 0 {
                town.change(Some(of_berta), Operation::Like(Like { video }));
            }
            if number == 20 {
                town.change(Some(of_berta), Operation::Follow(Follow { user: anna }));
            }
            for base in &bases {
                for viewer in [None, Some(anna), Some(berta), Some(stranger)] {
                    let prepared = town.prepared(&pages, base, viewer);
                    assert_eq!(prepared, town.written(base, viewer), "{number} {viewer:?}");
                }
            }
            older.push((town.position(), town.items(None)));
        }
        // A reader at an older position gets that page, which does not replace the newest one.
        let (position, items) = older.swap_remove(5);
        let first = pages.of(position, &bases[0], || context(&bases[0]), || Ok(items));
        assert_eq!(first.unwrap().unwrap().position, position);
        let fail = || panic!("it is kept");
        let newest = pages.of(town.position(), &bases[0], || context(&bases[0]), fail);
        assert_eq!(newest.unwrap().unwrap().position, town.position());
    }

    #[test]
    fn only_so_many_names_are_kept_and_no_empty_page() {
        let mut town = Town::default();
        let pages = FirstPages::default();
        let base = BaseUrl::parse("http://a").unwrap();
        let nothing = pages.of(town.position(), &base, || context(&base), || Ok(Vec::new()));
        assert!(nothing.unwrap().is_none());
        let (_, hers) = town.register("anna");
        town.publish(hers, "one");
        for number in 0..3 * BASES_MAX {
            let base = BaseUrl::parse(&format!("http://host{number}")).unwrap();
            town.prepared(&pages, &base, None);
        }
        assert_eq!(pages.0.read().len(), BASES_MAX);
    }
}
