//! Pages of lists whose entries may be hidden from the viewer.
pub(crate) mod filter;
pub mod gap;

use std::ops::Deref;

use crate::engine::key::{Key, KeyPart};
use crate::engine::read::Read as _;
use crate::engine::view::View;
use crate::error::Fault;

/// A page ends early once this many entries were skipped, which bounds its cost.
pub const SKIPPED_MAX: usize = 2_000;
/// The same limit for an empty page, and for the entries that one scan adds to [gaps](gap). The next scan continues
/// behind those.
pub const SCANNED_MAX: usize = 100_000;

/// One page of a list. It dereferences to its items.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T> {
    /// Fewer than the limit only at the end of the list, or after [`SKIPPED_MAX`] hidden entries.
    pub items: Vec<T>,
    /// The sort key after which the next page begins; `None` at the end of the list.
    pub next: Option<u64>,
}

impl<T> Page<T> {
    /// Returns whether to read further entries for this page, after `skipped` hidden ones.
    #[must_use]
    pub fn may_skip(&self, skipped: usize) -> bool {
        skipped
            < if self.is_empty() {
                SCANNED_MAX
            } else {
                SKIPPED_MAX
            }
    }

    /// Reads a page of at most `limit` items from `entries`, which come with their sort keys. `resolve` turns a
    /// batch of entries into the items that the viewer may see, in the same order.
    pub(crate) fn collect<E>(
        entries: impl Iterator<Item = Result<(u64, E), Fault>>,
        limit: usize,
        mut resolve: impl FnMut(Vec<E>) -> Result<Vec<T>, Fault>,
    ) -> Result<Self, Fault> {
        let mut entries = entries.fuse();
        let mut page = Self::default();
        let mut scanned = 0;
        while page.items.len() < limit && page.may_skip(scanned - page.items.len()) {
            let wanted = limit - page.items.len();
            let mut batch = Vec::with_capacity(wanted.min(128));
            for entry in entries.by_ref().take(wanted) {
                let (key, entry) = entry?;
                page.next = Some(key);
                batch.push(entry);
            }
            if batch.is_empty() {
                break;
            }
            scanned += batch.len();
            let items = resolve(batch)?;
            if page.items.is_empty() {
                page.items = items;
            } else {
                page.items.extend(items);
            }
        }
        if entries.next().transpose()?.is_none() {
            page.next = None;
        }
        Ok(page)
    }
}

impl<T> Default for Page<T> {
    fn default() -> Self {
        Self {
            items: Vec::new(),
            next: None,
        }
    }
}

impl<T> Deref for Page<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        &self.items
    }
}

impl<T> IntoIterator for Page<T> {
    type Item = T;
    type IntoIter = std::vec::IntoIter<T>;

    fn into_iter(self) -> Self::IntoIter {
        self.items.into_iter()
    }
}

/// Returns the keys of one step of a scan that commands share: those under `parts`, from the encoded key `from` on.
///
/// It spends one of `budget` for each key, and at least one. After the last key, `from` is empty again.
pub(crate) fn next_keys<K: Key>(
    view: &impl View,
    parts: impl KeyPart,
    from: &mut Vec<u8>,
    budget: &mut usize,
) -> Result<Vec<K>, Fault> {
    let listed = view.list_from::<K>(parts, std::mem::take(from));
    let keys = listed.take(*budget + 1).map(|entry| entry.map(|it| it.0));
    let mut keys = keys.collect::<Result<Vec<_>, _>>()?;
    *from = keys.get(*budget).map(K::encode).unwrap_or_default();
    keys.truncate(*budget);
    *budget -= keys.len().max(1);
    Ok(keys)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_have_every_visible_entry_once_and_skip_a_bounded_number() {
        let is_visible = |number: &u64| number.is_multiple_of(3) && !(10..150_000).contains(number);
        let mut seen = Vec::new();
        let mut after = Some(0);
        let mut empty = 0;
        while let Some(last) = after {
            let mut scanned = 0;
            let entries = (last + 1..=150_020).map(|number| Ok((number, number)));
            let page = Page::collect(entries, 4, |batch| {
                scanned += batch.len();
                Ok(batch.into_iter().filter(is_visible).collect())
            });
            let page = page.unwrap();
            assert!(page.len() <= 4 && scanned < SCANNED_MAX + 2 * 4);
            empty += usize::from(page.is_empty());
            after = page.next;
            seen.extend(page);
        }
        assert_eq!(seen, (1..=150_020).filter(is_visible).collect::<Vec<_>>());
        assert_eq!(empty, 1);
    }
}
