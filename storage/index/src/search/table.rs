//! An inverted index. It lists the documents that have each gram, and checks candidates against their text.
use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};

use super::query::{Match, Query};
use super::text::{self, Gram};

/// A sort key has the kind of match above this many bits of rank.
const RANK_BITS: u32 = 60;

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
    /// Ascending slots.
    postings: HashMap<Gram, Vec<u32>>,
}

impl Table {
    pub(super) fn new(kind: Kind) -> Self {
        Self {
            kind,
            texts: Vec::new(),
            ranks: Vec::new(),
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
    }

    /// Replaces a document, and returns the previous one.
    pub(super) fn set(&mut self, slot: usize, new: String) -> Box<str> {
        self.grow(slot);
        if *self.texts[slot] != *new {
            let number = u32::try_from(slot).expect("the capacity is small");
            for gram in self.grams(&self.texts[slot]) {
                let list = self.postings.entry(gram).or_default();
                if let Ok(at) = list.binary_search(&number) {
                    list.remove(at);
                }
            }
            for gram in self.grams(&new) {
                let list = self.postings.entry(gram).or_default();
                // Doubling would waste a third of the index.
                if list.len() == list.capacity() {
                    list.reserve_exact(list.len() / 4 + 2);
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
    pub(super) fn find(&self, query: &Query, after: Option<u64>, count: usize) -> Vec<Hit> {
        let mut hits = Vec::new();
        for wanted in [Match::Key, Match::Words, Match::Loose] {
            hits.extend(self.best(
                &query.grams(wanted, self.kind),
                |rank| (wanted as u64) << RANK_BITS | rank,
                after,
                count - hits.len(),
                |text| query.check(text, self.kind) == Some(wanted),
            ));
        }
        hits
    }

    /// Returns the documents that have `key`, by the bits of their ranks that are in `mask`.
    pub(super) fn with_key(
        &self,
        key: &str,
        mask: u64,
        after: Option<u64>,
        count: usize,
    ) -> Vec<Hit> {
        let has_key = |text: &str| text::keys(text).any(|it| it == key);
        let grams = [text::key_gram(key)];
        self.best(&grams, |rank| rank & mask, after, count, has_key)
    }

    /// Walks the shortest list of `grams`, all of which a match has. It reads the text only of documents that
    /// would be among the best so far.
    fn best(
        &self,
        grams: &[Gram],
        sort_key: impl Fn(u64) -> u64,
        after: Option<u64>,
        count: usize,
        is_match: impl Fn(&str) -> bool,
    ) -> Vec<Hit> {
        let list = |gram| self.postings.get(gram).map_or(&[][..], Vec::as_slice);
        let shortest = grams.iter().map(list).min_by_key(|it| it.len());
        let slots = shortest.filter(|_| count > 0).unwrap_or_default();
        let (mut best, mut keys) = (BinaryHeap::new(), 0..after.unwrap_or(u64::MAX));
        for slot in slots.iter().rev().map(|slot| *slot as usize) {
            let key = sort_key(self.ranks[slot]);
            if keys.contains(&key) && is_match(&self.texts[slot]) {
                best.push(Reverse((key, slot)));
                if best.len() > count {
                    keys.start = best.pop().map_or(0, |Reverse((key, _))| key);
                }
            }
        }
        best.into_sorted_vec().into_iter().map(|it| it.0).collect()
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
