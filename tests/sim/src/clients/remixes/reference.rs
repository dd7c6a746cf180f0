//! What the acknowledged requests of the remixers have led to, computed without the product's state.
use std::collections::BTreeSet;

use harness::rng::Rng;

/// The number of users who publish and remix.
pub(crate) const REMIXERS: usize = 3;
/// Requests concern this many of the newest clips, and their sources.
const RECENT: usize = 5;

/// A video of the remixers. Its number is its index in [`Story::clips`].
#[derive(Clone, Debug, Default)]
pub(crate) struct Clip {
    pub(crate) id: u64,
    pub(crate) author: usize,
    /// The key of its upload. See [`crate::invariants::remixes`] for the mark in it.
    pub(crate) upload: String,
    /// The direct source, followed by its sources. Empty after their removal.
    pub(crate) sources: Vec<usize>,
    pub(crate) is_remix: bool,
    pub(crate) is_deleted: bool,
    /// The URLs of all files and covers that it was seen with.
    pub(crate) urls: Vec<String>,
}

/// Something that hides videos until it is lifted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Restriction {
    PrivateClip(usize),
    PrivateAccount(usize),
    /// The first user blocks the second.
    Block(usize, usize),
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Change {
    Publish,
    Remix(usize),
    /// More remixes than the command that withdraws them can review.
    Crowd(usize),
    Restrict(Restriction, bool),
    Delete(usize),
    RemoveSource(usize),
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Story {
    pub(crate) clips: Vec<Clip>,
    pub(crate) restrictions: BTreeSet<Restriction>,
}

impl Story {
    /// Returns whether guests may see a clip once it is ready.
    pub(crate) fn is_public(&self, number: usize) -> bool {
        let clip = &self.clips[number];
        let own = [
            Restriction::PrivateClip(number),
            Restriction::PrivateAccount(clip.author),
        ];
        !clip.is_deleted
            && !own.iter().any(|it| self.restrictions.contains(it))
            && self.permits(&clip.sources, clip.author)
    }

    /// Returns whether a remix by `author` with these `sources` is available.
    pub(crate) fn permits(&self, sources: &[usize], author: usize) -> bool {
        sources.iter().all(|&source| {
            let other = self.clips[source].author;
            let blocks = [
                Restriction::Block(author, other),
                Restriction::Block(other, author),
            ];
            self.is_public(source) && !blocks.iter().any(|it| self.restrictions.contains(it))
        })
    }

    /// Returns the sources of a new remix of `source`.
    pub(super) fn sources_with(&self, source: usize) -> Vec<usize> {
        [&[source][..], &self.clips[source].sources].concat()
    }

    /// Returns one of the newest clips that are not deleted.
    pub(super) fn recent(&self, rng: &mut Rng) -> Option<usize> {
        let existing = (0..self.clips.len()).filter(|it| !self.clips[*it].is_deleted);
        rng.pick(&Vec::from_iter(existing.rev().take(RECENT)))
            .copied()
    }

    pub(super) fn choose(&self, rng: &mut Rng) -> Change {
        // Restrictions are short, so that most remixes are accepted.
        if let Some(&oldest) = self.restrictions.first()
            && rng.below(2) == 0
        {
            return Change::Restrict(oldest, false);
        }
        let Some(recent) = self.recent(rng) else {
            return Change::Publish;
        };
        let sources = &self.clips[recent].sources;
        let existing = sources.iter().filter(|it| !self.clips[**it].is_deleted);
        let source = rng
            .pick(&Vec::from_iter(existing))
            .map_or(recent, |it| **it);
        let author = self.clips[source].author;
        let other = (author + 1 + rng.index(REMIXERS - 1)) % REMIXERS;
        let mut pair = [author, other];
        rng.shuffle(&mut pair);
        let [blocker, blocked] = pair;
        let is_lost = sources.iter().any(|it| self.clips[*it].is_deleted);
        // A remix that nobody has seen with files is probably not ready to be a source.
        let ready = match self.clips[recent].urls.is_empty() {
            true => source,
            false => recent,
        };
        match rng.below(16) {
            _ if rng.below(300) == 0 => Change::Crowd(ready),
            roll if is_lost && roll < 8 => Change::RemoveSource(recent),
            _ if is_lost => Change::Publish,
            0..7 => Change::Remix(ready),
            roll if sources.is_empty() && roll < 14 => Change::Remix(ready),
            7 => Change::RemoveSource(recent),
            8..10 => Change::Delete(source),
            10..12 => Change::Restrict(Restriction::PrivateClip(source), true),
            12 => Change::Restrict(Restriction::PrivateAccount(author), true),
            13..15 => Change::Restrict(Restriction::Block(blocker, blocked), true),
            _ => Change::Publish,
        }
    }

    /// Records an acknowledged change to existing clips or their authors.
    pub(super) fn apply(&mut self, change: Change) {
        match change {
            Change::Restrict(restriction, true) => drop(self.restrictions.insert(restriction)),
            Change::Restrict(restriction, false) => drop(self.restrictions.remove(&restriction)),
            Change::Delete(number) => {
                self.clips[number].is_deleted = true;
                self.restrictions.remove(&Restriction::PrivateClip(number));
            }
            Change::RemoveSource(number) => self.clips[number].sources.clear(),
            Change::Publish | Change::Remix(_) | Change::Crowd(_) => {}
        }
    }
}
