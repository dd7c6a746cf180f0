//! Search for videos, users and hashtags.
//!
//! Except to moderators, the index returns only what guests may see. Its results depend on the state alone, not on when it was built, so
//! all nodes with the same [`Coverage`] return the same ones.
mod accounts;
mod content;
mod muted;
mod query;
mod table;
#[cfg(test)]
mod tests;
mod text;

use std::collections::BTreeMap;

use model::engine::event::Event;
use model::engine::key::{self, Key};
use model::engine::read::Read as _;
use model::engine::record;
use model::engine::view::View;
use model::error::Fault;
use model::federation::remote;
use model::id::{ID_MAX, SLOT_BITS, UserId, VideoId};
use model::moderation::spam::{AccountFilter, Shortlist};
use model::page::Page;
use model::privacy::visibility::{self, Access, Context, Labels, Standing, Viewpoint};
use model::video::media::Status;
use model::video::{self, details};

use self::accounts::Accounts;
pub use self::muted::MutedWords;
pub use self::query::Query;
use self::table::{Hit, Kind, Table};
pub(crate) use self::text::tag_hash;
pub use self::text::{simplified, tags, video_tags};
use crate::{Coverage, Index, newest};

/// Marks the sort keys of results that match only by description or captions, which follow all others.
const CONTENT: u64 = 1 << 62;
/// A tag's rank has its number of videos above this many bits of a hash.
const TAG_HASH_BITS: u32 = 40;
/// A video's [`recency`] has its publish time above this many bits of its number.
const NUMBER_BITS: u32 = 10;

/// The search index. Each query returns a page of at most `limit` results, which is at least 1. `after` is the `next`
/// of the previous page. A page may be short or empty before the end.
pub struct Search {
    videos: Ring,
    /// See [`content::document`].
    contents: Ring,
    users: Ring,
    accounts: Accounts,
    tags: Table,
    free_tags: Vec<usize>,
}

/// A hashtag of public videos.
#[derive(Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Tag {
    key: String,
    /// Its most popular video.
    example: VideoId,
    pub video_count: u64,
}

/// A table in which each object replaces the one that was created `capacity` earlier.
struct Ring {
    capacity: u64,
    table: Table,
    entries: Vec<Entry>,
}

/// Hidden objects have an entry too, because their score is counted from events.
#[derive(Clone, Copy, Default)]
struct Entry {
    id: u64,
    author: u64,
    /// Likes or followers.
    score: u32,
    /// Whether the video can be played. It counts for its tags from then on, unless it is hidden.
    is_ready: bool,
}

impl Search {
    /// Finds videos by title: those with the query as a hashtag first, then by likes and by age. The videos that
    /// match only with their description and captions come last.
    #[must_use]
    pub fn videos(&self, query: &Query, after: Option<u64>, limit: usize) -> Page<VideoId> {
        let resumed = after.filter(|it| it & CONTENT != 0);
        let mut page = match resumed {
            Some(_) => Page::default(),
            None => self.videos.table.find(query, after, limit),
        };
        let is_new = |slot: usize| {
            let title = self.videos.slot(self.contents.entries[slot].id);
            (query.check(self.videos.table.text(title), Kind::Titles)).is_none()
        };
        let contents = &self.contents.table;
        contents.append(&mut page, query, (resumed, limit), CONTENT, is_new);
        self.video_ids(page)
    }

    /// Finds users by name and display name: exact matches first, then by followers and by age.
    ///
    /// `named` is the user whose name is the query. That one comes before all others, even if it is too old for the index.
    #[must_use]
    pub fn users(
        &self,
        query: &Query,
        named: Option<UserId>,
        after: Option<u64>,
        limit: usize,
    ) -> Page<UserId> {
        let mut hits = self
            .users
            .table
            .find(query, after, limit + usize::from(named.is_some()));
        if let Some(UserId(id)) = named {
            hits.items.retain(|(key, _)| key & ID_MAX != id);
            hits.items
                .splice(..0, after.is_none().then_some((!ID_MAX | id, 0)));
            if hits.len() > limit {
                hits.items.truncate(limit);
                hits.next = hits.last().map(|(key, _)| *key);
            }
        }
        let Page { items, next } = hits;
        let items = items.iter().map(|(key, _)| UserId(key & ID_MAX)).collect();
        Page { items, next }
    }

    /// Narrows a moderator's search to the accounts that may pass `filter`. `after` is as for their list.
    #[must_use]
    pub fn accounts(&self, filter: AccountFilter<'_>, after: Option<u64>) -> Shortlist {
        self.accounts.shortlist(filter, after.unwrap_or(u64::MAX))
    }

    /// Finds hashtags: an exact match first, then by their number of videos.
    #[must_use]
    pub fn tags(&self, query: &Query, after: Option<u64>, limit: usize) -> Page<Tag> {
        let Page { items, next } = self.tags.find(query, after, limit);
        let tag = |(_, slot)| {
            let key = text::keys(self.tags.text(slot)).next()?;
            let best = self.videos.table.with_key(key, !0, None, 1);
            Some(Tag {
                key: key.to_owned(),
                example: *self.video_ids(best).first()?,
                video_count: self.tags.ranks[slot] >> TAG_HASH_BITS,
            })
        };
        let items = items.into_iter().filter_map(tag).collect();
        Page { items, next }
    }

    /// Lists the videos whose hashtag is `tag`, by their publish times, newest first.
    #[must_use]
    pub fn tagged(&self, tag: &Query, after: Option<u64>, limit: usize) -> Page<VideoId> {
        let hits = self.videos.table.with_key(&tag.key, ID_MAX, after, limit);
        self.video_ids(hits)
    }

    fn video_ids(&self, Page { items, next }: Page<Hit>) -> Page<VideoId> {
        let id = |(key, slot): Hit| match key & CONTENT {
            0 => VideoId(self.videos.entries[slot].id),
            _ => VideoId(self.contents.entries[slot].id),
        };
        let items = items.into_iter().map(id).collect();
        Page { items, next }
    }

    fn set_video(
        &mut self,
        view: &impl View,
        id: VideoId,
        record: &record::Video,
    ) -> Result<(), Fault> {
        let Some(slot) = self.videos.claim(id.0, recency(id, record)) else {
            return Ok(());
        };
        let is_indexed = is_public(&record.access, &Standing::default());
        let title = if is_indexed { &record.title[..] } else { "" };
        let description = match is_indexed {
            true => details::get(view, id)?.description,
            false => String::new(),
        };
        let new = text::document(title, video_tags(title, &description));
        let is_hidden = is_hidden(view, record.author)?;
        let is_ready = (record.media.as_ref()).is_none_or(|it| it.status == Status::Ready);
        self.videos.entries[slot].author = record.author.0;
        self.set_title(slot, new, is_ready, is_hidden);
        Ok(())
    }

    fn set_title(&mut self, slot: usize, new: String, is_ready: bool, is_hidden: bool) {
        let was_ready = std::mem::replace(&mut self.videos.entries[slot].is_ready, is_ready);
        let was_hidden = std::mem::replace(&mut self.videos.table.hidden[slot], is_hidden);
        if is_ready && !is_hidden {
            self.count_tags(&new, 1);
        }
        let old = self.videos.table.set(slot, new);
        if was_ready && !was_hidden {
            self.count_tags(&old, -1);
        }
    }

    fn set_content(
        &mut self,
        view: &impl View,
        id: VideoId,
        record: &record::Video,
    ) -> Result<(), Fault> {
        if let Some(slot) = self.contents.claim(id.0, recency(id, record)) {
            let document = match is_public(&record.access, &Standing::default()) {
                true => content::document(view, id, &record.title)?,
                false => String::new(),
            };
            self.contents.table.set(slot, document);
            self.contents.table.hidden[slot] = is_hidden(view, record.author)?;
        }
        Ok(())
    }

    fn refresh_video(&mut self, view: &impl View, id: VideoId) -> Result<(), Fault> {
        if let Some(record) = video::record(view, id)? {
            self.set_video(view, id, &record)?;
            return self.set_content(view, id, &record);
        }
        // The video was purged.
        if let Some(slot) = self.videos.find(id.0) {
            self.set_title(slot, String::new(), false, true);
        }
        if let Some(slot) = self.contents.find(id.0) {
            self.contents.table.set(slot, String::new());
        }
        Ok(())
    }

    /// Hides or shows the videos of each author, without reading or indexing any of them.
    fn set_hidden(&mut self, authors: &BTreeMap<u64, bool>) {
        for slot in 0..self.videos.entries.len() {
            let entry = self.videos.entries[slot];
            let Some(&is_hidden) = authors.get(&entry.author) else {
                continue;
            };
            let was_hidden = std::mem::replace(&mut self.videos.table.hidden[slot], is_hidden);
            if entry.is_ready && was_hidden != is_hidden {
                let document = self.videos.table.text(slot).to_owned();
                self.count_tags(&document, if is_hidden { -1 } else { 1 });
            }
            if let Some(slot) = self.contents.find(entry.id) {
                self.contents.table.hidden[slot] = is_hidden;
            }
        }
    }

    fn add_likes(&mut self, video: VideoId, step: i64) {
        self.videos.add(video.0, step);
        self.contents.add(video.0, step);
    }

    fn set_user(&mut self, id: UserId, record: &record::User) {
        let is_shown = Viewpoint::default().lists_user(&record.standing);
        let names = [&record.name[..], &record.display_name];
        let names = if is_shown { &names[..] } else { &[] };
        if !id.is_remote()
            && let Some(slot) = self.users.claim(id.0, id.0)
        {
            let text = text::document(&names.join(" "), names.iter().copied());
            self.users.table.set(slot, text);
        }
    }

    fn refresh_user(&mut self, view: &impl View, user: UserId) -> Result<(), Fault> {
        if let Some(record) = view.read(&key::UserById { user })? {
            self.set_user(user, &record);
            self.accounts.set(view, user, &record)?;
        }
        Ok(())
    }

    fn count_tags(&mut self, document: &str, step: i64) {
        for key in text::keys(document) {
            let slot = self.tags.slot_of(key).unwrap_or_else(|| {
                let slot = self.free_tags.pop().unwrap_or(self.tags.ranks.len());
                self.tags.set(slot, format!("#{key}"));
                self.tags.ranks[slot] = text::hash(key) >> (u64::BITS - TAG_HASH_BITS);
                slot
            });
            let rank = &mut self.tags.ranks[slot];
            *rank = rank.saturating_add_signed(step << TAG_HASH_BITS);
            if self.tags.ranks[slot] >> TAG_HASH_BITS == 0 {
                self.tags.set(slot, String::new());
                self.free_tags.push(slot);
            }
        }
    }
}

impl Index for Search {
    fn build(view: &impl View, coverage: Coverage) -> Result<Self, Fault> {
        let capacity = coverage.searched();
        let ring = |kind, capacity| Ring {
            capacity,
            table: Table::new(kind),
            entries: Vec::new(),
        };
        let mut search = Self {
            videos: ring(Kind::Titles, capacity),
            contents: ring(Kind::Titles, coverage.contents()),
            users: ring(Kind::Names, capacity),
            accounts: Accounts::build(view, capacity)?,
            tags: Table::new(Kind::Titles),
            free_tags: Vec::new(),
        };
        let totals = view.read(&key::Watermarks {})?.unwrap_or_default();
        for entry in Ring::records(view, totals.users, capacity, |key: &key::UserById| {
            key.user.0
        })? {
            let (key::UserById { user }, record) = entry?;
            search.set_user(user, &record);
            let counts = view.read_once(&key::UserCount { user })?;
            let followers = counts.unwrap_or_default().follower_count;
            search.users.add(user.0, followers.cast_signed());
        }
        let id = |key: &key::VideoById| key.video.0;
        let with_content = newest::start(view, totals.videos, coverage.contents(), id)?;
        for entry in Ring::records(view, totals.videos, capacity, id)? {
            let (key::VideoById { video }, record) = entry?;
            search.set_video(view, video, &record)?;
            if video.0 >> SLOT_BITS >= with_content {
                search.set_content(view, video, &record)?;
            }
            let counts = view.read_once(&key::VideoCount { video })?;
            let likes = counts.unwrap_or_default().favorite_count;
            search.add_likes(video, likes.cast_signed());
        }
        // One server can invent any number of accounts, so their likes and follows do not rank.
        for entry in remote::entries::<key::FavoriteBy>(view) {
            search.add_likes(entry?.1, -1);
        }
        for entry in remote::entries::<key::Following>(view) {
            search.users.add(entry?.1.0, -1);
        }
        Ok(search)
    }

    fn update(&mut self, view: &impl View, events: &[Event]) -> Result<(), Fault> {
        let mut authors = BTreeMap::new();
        for event in events {
            match *event {
                Event::Liked { user, .. }
                | Event::Unliked { user, .. }
                | Event::Followed { follower: user, .. }
                | Event::Unfollowed { follower: user, .. }
                    if user.is_remote() => {}
                Event::Liked { video, .. } => self.add_likes(video, 1),
                Event::Unliked { video, .. } => self.add_likes(video, -1),
                Event::Followed { followee, .. } => self.users.add(followee.0, 1),
                Event::Unfollowed { followee, .. } => self.users.add(followee.0, -1),
                Event::VideoPublished { video, .. }
                | Event::VideoReleased { video, .. }
                | Event::VideoEdited { video }
                | Event::DetailsEdited { video }
                | Event::VideoAccessChanged { video, .. } => self.refresh_video(view, video)?,
                Event::UserRegistered { user }
                | Event::ProfileEdited { user }
                | Event::IdentityLinked { user } => self.refresh_user(view, user)?,
                Event::StandingChanged { user, old, new } => {
                    self.refresh_user(view, user)?;
                    if is_public(&Access::default(), &old) != is_public(&Access::default(), &new) {
                        authors.insert(user.0, is_hidden(view, user)?);
                    }
                }
                _ => {}
            }
        }
        if !authors.is_empty() {
            self.set_hidden(&authors);
        }
        Ok(())
    }

    /// A change of standing can show or hide all videos of a user. Captions have thousands of grams.
    fn is_slow(events: &[Event]) -> bool {
        events.iter().any(|it| {
            matches!(
                it,
                Event::StandingChanged { .. } | Event::DetailsEdited { .. }
            )
        })
    }
}

impl Tag {
    /// Returns the tag as its most popular video spells it; `None` if `view` is too old to have that.
    pub fn name(&self, view: &impl View) -> Result<Option<String>, Fault> {
        let description = details::get(view, self.example)?.description;
        Ok(video::record(view, self.example)?.and_then(|record| {
            let mut written = video_tags(&record.title, &description).into_iter();
            let name = written.find(|it| text::key(it) == self.key);
            name.map(str::to_owned)
        }))
    }
}

impl Ring {
    /// Lists the newest of `count` records in the order of their slots, so that a build only appends to posting lists.
    fn records<K: Key>(
        view: &impl View,
        count: u64,
        capacity: u64,
        id: fn(&K) -> u64,
    ) -> Result<impl Iterator<Item = Result<(K, K::Value), Fault>>, Fault> {
        let from = move |number: u64| view.list_from::<K>((), K::prefix(number << SLOT_BITS));
        let wrap = newest::start(view, count, count % capacity + 1, id)?;
        let older = from(newest::start(view, count, capacity, id)?);
        Ok(from(wrap).chain(older.take_while(move |entry| {
            !entry
                .as_ref()
                .is_ok_and(|(key, _)| id(key) >> SLOT_BITS >= wrap)
        })))
    }

    fn slot(&self, id: u64) -> usize {
        usize::try_from((id >> SLOT_BITS) % self.capacity).expect("the capacity is small")
    }

    /// Returns the slot that has `id`.
    fn find(&self, id: u64) -> Option<usize> {
        let slot = self.slot(id);
        (self.entries.get(slot)?.id == id).then_some(slot)
    }

    /// Returns the slot of `id`, unless a newer object has it. `recency` is at most [`ID_MAX`], and orders objects
    /// with similar scores.
    fn claim(&mut self, id: u64, recency: u64) -> Option<usize> {
        let slot = self.slot(id);
        if slot >= self.entries.len() {
            self.entries.resize(slot + 1, Entry::default());
            self.table.grow(slot);
        }
        let entry = &mut self.entries[slot];
        if entry.id > id {
            return None;
        }
        if entry.id < id {
            entry.id = id;
            entry.score = 0;
        }
        self.table.ranks[slot] = rank(entry.score, recency);
        Some(slot)
    }

    /// Changes a score.
    fn add(&mut self, id: u64, step: i64) {
        if let Some(slot) = self.find(id) {
            let entry = &mut self.entries[slot];
            entry.score = u32::try_from(i64::from(entry.score) + step).unwrap_or(entry.score);
            self.table.ranks[slot] = rank(entry.score, self.table.ranks[slot] & ID_MAX);
        }
    }
}

/// A rank has only the binary magnitude of the score, so that results rarely move between two pages.
fn rank(score: u32, recency: u64) -> u64 {
    let magnitude = u64::from(u32::BITS - score.leading_zeros());
    magnitude * (ID_MAX + 1) + recency
}

/// Orders videos by publish time. That is unique in the feed; the number separates videos that have yet to enter it.
fn recency(id: VideoId, record: &record::Video) -> u64 {
    let time = record.published.0.min(ID_MAX >> NUMBER_BITS);
    let number = (id.0 >> SLOT_BITS) % (1 << NUMBER_BITS);
    time << NUMBER_BITS | number
}

/// Returns whether guests see no video of `author`.
pub(crate) fn is_hidden(view: &impl View, author: UserId) -> Result<bool, Fault> {
    Ok(!is_public(
        &Access::default(),
        &visibility::standing(view, author)?,
    ))
}

pub(crate) fn is_public(video: &Access, author: &Standing) -> bool {
    Viewpoint::default().sees_video(video, author, Context::Feed(Labels::default()))
}
