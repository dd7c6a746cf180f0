//! An inverted index. It lists the documents that have each gram, and checks candidates against their text.
use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};

use model::page::Page;
use smallvec::SmallVec;

use super::query::{Match, Query};
use super::text::{self, Gram};

/// A sort key has the kind of match above this many bits of rank.
const RANK_BITS: u32 = 60;

/// A page ends early after this many candidates for one kind of match, which bounds its cost.
const CHECKS_MAX: usize = if cfg!(test) { 20 } else { 1_000 };
/// A candidate is in this many of the shortest lists of a query.
const LISTS_MAX: usize = 6;

/// A sort key and a slot.
pub(super) type Hit = (u64, usize);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Titles,
    /// These are also found by their pinyin.
    Names,
}

pub(super) struct Table {
    kind: Kind,
    /// By slot: a [`text::document`], or nothing.
    texts: Vec<Box<str>>,
    /// By slot: a unique number of at most [`RANK_BITS`] bits. Higher ranks come first.
    pub(super) ranks: Vec<u64>,
    /// By slot: whether queries skip the document. It stays in the lists, because removing it moves half of each.
    pub(super) hidden: Vec<bool>,
    /// Ascending slots. Most hashtags have very few.
    postings: HashMap<Gram, SmallVec<u32, 4>>,
}

impl Table {
    pub(super) fn new(kind: Kind) -> Self {
        Self {
            kind,
            texts: Vec::new(),
            ranks: Vec::new(),
            hidden: Vec::new(),
            postings: HashMap::new(),
        }
    }

    pub(super) fn text(&self, slot: usize) -> &str {
        &self.texts[slot]
    }

    pub(super) fn grow(&mut self, slot: usize) {
        let length = self.texts.len().max(slot + 1);
        self.texts.resize(length, Box::default());
        self.ranks.resize(length, 0);
        self.hidden.resize(length, false);
    }

    /// Replaces a document, and returns the previous one.
    pub(super) fn set(&mut self, slot: usize, new: String) -> Box<str> {
        self.grow(slot);
        if *self.texts[slot] != *new {
            let number = u32::try_from(slot).expect("the capacity is small");
            let old = self.grams(&self.texts[slot]);
            let mut grams = self.grams(&new);
            grams.sort_unstable();
            // The longest lists are of grams that both have, and each change moves half of a list.
            for gram in old
                .into_iter()
                .filter(|it| grams.binary_search(it).is_err())
            {
                let list = self.postings.entry(gram).or_default();
                if let Ok(at) = list.binary_search(&number) {
                    list.remove(at);
                }
                if list.is_empty() {
                    self.postings.remove(&gram);
                }
            }
            for gram in grams {
                let list = self.postings.entry(gram).or_default();
                // Doubling would waste a third of the index.
                if list.len() == list.capacity() {
                    list.reserve_exact(list.len() / 8 + 4);
                }
                if list.last() < Some(&number) {
                    list.push(number);
                } else if let Err(at) = list.binary_search(&number) {
                    list.insert(at, number);
                }
            }
        }
        std::mem::replace(&mut self.texts[slot], new.into())
    }

    /// Returns the best matches, by the kind of match and then by rank.
    pub(super) fn find(&self, query: &Query, after: Option<u64>, limit: usize) -> Page<Hit> {
        let mut page = Page::default();
        self.append(&mut page, query, (after, limit), 0, |_| true);
        page
    }

    /// Like [`Self::find`], but continues `page` with the slots that `is_wanted` accepts. Their sort keys have the bits
    /// of `group` too.
    pub(super) fn append(
        &self,
        page: &mut Page<Hit>,
        query: &Query,
        bounds: (Option<u64>, usize),
        group: u64,
        is_wanted: impl Fn(usize) -> bool,
    ) {
        for wanted in [Match::Key, Match::Words, Match::Loose] {
            let sort_key = |rank| group | (wanted as u64) << RANK_BITS | rank;
            let is_match =
                |slot| query.check(self.text(slot), self.kind) == Some(wanted) && is_wanted(slot);
            if page.next.is_none() {
                let grams = query.grams(wanted, self.kind);
                self.fill(page, &grams, sort_key, bounds, is_match);
            }
        }
    }

    /// Returns the documents that have `key`, by the bits of their ranks that are in `mask`.
    pub(super) fn with_key(
        &self,
        key: &str,
        mask: u64,
        after: Option<u64>,
        limit: usize,
    ) -> Page<Hit> {
        let mut page = Page::default();
        let grams = [text::key_gram(key)];
        let has_key = |slot| text::keys(self.text(slot)).any(|it| it == key);
        self.fill(&mut page, &grams, |it| it & mask, (after, limit), has_key);
        page
    }

    /// Returns the slot of the document that has only `key`.
    pub(super) fn slot_of(&self, key: &str) -> Option<usize> {
        let mut slots = self.list(text::key_gram(key)).iter().map(|it| *it as usize);
        slots.find(|slot| text::keys(&self.texts[*slot]).eq([key]))
    }

    /// Appends matches, each of which has all `grams`. Sets `page.next` if there may be more.
    fn fill(
        &self,
        page: &mut Page<Hit>,
        grams: &[Gram],
        sort_key: impl Fn(u64) -> u64,
        (mut after, limit): (Option<u64>, usize),
        is_match: impl Fn(usize) -> bool,
    ) {
        // Most candidates match, so the first round usually suffices.
        for count in [2 * limit + 1, CHECKS_MAX] {
            let candidates = self.best(grams, &sort_key, after, count);
            for &hit in candidates.iter().filter(|it| is_match(it.1)) {
                if page.len() == limit {
                    page.next = page.last().map(|it| it.0);
                    return;
                }
                page.items.push(hit);
            }
            if candidates.len() < count {
                return;
            }
            after = candidates.last().map(|it| it.0);
        }
        page.next = after;
    }

    /// Returns the `count` candidates with the highest sort keys below `after`. It reads no texts.
    fn best(
        &self,
        grams: &[Gram],
        sort_key: impl Fn(u64) -> u64,
        after: Option<u64>,
        count: usize,
    ) -> Vec<Hit> {
        let mut lists = Vec::from_iter(grams.iter().map(|it| self.list(*it)));
        lists.sort_by_key(|it| it.len());
        lists.dedup_by_key(|it| it.as_ptr());
        lists.truncate(LISTS_MAX);
        let Some((shortest, others)) = lists.split_first_mut() else {
            return Vec::new();
        };
        let mut best = BinaryHeap::new();
        let mut keys = 0..after.unwrap_or(u64::MAX);
        for &slot in shortest.iter().rev() {
            let key = sort_key(self.ranks[slot as usize]);
            if keys.contains(&key)
                && !self.hidden[slot as usize]
                && others.iter_mut().all(|it| cut_after(it, slot))
            {
                best.push(Reverse((key, slot as usize)));
                if best.len() > count {
                    keys.start = best.pop().map_or(0, |Reverse((key, _))| key);
                }
            }
        }
        best.into_sorted_vec().into_iter().map(|it| it.0).collect()
    }

    fn list(&self, gram: Gram) -> &[u32] {
        self.postings.get(&gram).map_or(&[], SmallVec::as_slice)
    }

    fn grams(&self, document: &str) -> Vec<Gram> {
        let mut grams = text::word_grams(document);
        for key in text::keys(document) {
            grams.push(text::key_gram(key));
            if self.kind == Kind::Names {
                grams.extend(text::spelling_grams(key, text::readings));
            }
        }
        grams
    }
}

/// Removes the slots above `slot`, and returns whether the list has it. It is usually near the end.
fn cut_after(list: &mut &[u32], slot: u32) -> bool {
    let near = list.len().saturating_sub(16);
    let from = if list.get(near) <= Some(&slot) {
        near
    } else {
        0
    };
    *list = &list[..from + list[from..].partition_point(|it| *it <= slot)];
    list.last() == Some(&slot)
}
