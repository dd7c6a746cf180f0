//! A view with pending changes on top. It is a view itself, so each command of a batch sees the changes of
//! the earlier ones.
use std::collections::BTreeMap;

use crate::engine::key::{Key, KeyBytes};
use crate::engine::read;
use crate::engine::record::Record;
use crate::engine::view::{Pair, View};
use crate::error::Fault;

/// Puts (`Some`) and deletes (`None`), in key order.
pub type Changes = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// One entry of [`Changes`].
pub type Change = (Vec<u8>, Option<Vec<u8>>);

/// Shows `base` as it will be after the commit of the pending changes.
#[derive(Debug)]
pub struct Overlay<'a, V> {
    base: &'a V,
    changes: Changes,
    /// Each key that was put or deleted since the savepoint, with the pending change that it had before.
    undo: Vec<(KeyBytes, Option<Option<Vec<u8>>>)>,
}

/// Shows an [`Overlay`] as it was at its savepoint.
pub(crate) struct Earlier<'a, V> {
    overlay: &'a Overlay<'a, V>,
    /// The position of each written key's first entry in `undo`.
    first: BTreeMap<&'a [u8], usize>,
}

impl<'a, V: View> Overlay<'a, V> {
    /// Creates an overlay without changes.
    pub fn new(base: &'a V) -> Self {
        Self {
            base,
            changes: Changes::new(),
            undo: Vec::new(),
        }
    }

    /// Adds `changes`. They replace pending changes to the same keys, and survive a rollback.
    pub fn absorb(&mut self, changes: Changes) {
        self.changes.extend(changes);
    }

    /// Returns all pending changes, to be committed together.
    pub fn into_changes(self) -> Changes {
        self.changes
    }

    pub(crate) fn put<K: Key>(&mut self, key: &K, value: &K::Value) {
        self.change(key.bytes(), Some(value.encode()));
    }

    pub(crate) fn delete<K: Key>(&mut self, key: &K) {
        self.change(key.bytes(), None);
    }

    /// Returns the keys that were put or deleted since the savepoint, with repeats.
    pub(crate) fn written(&self) -> impl Iterator<Item = &[u8]> {
        self.undo.iter().map(|(key, _)| key.as_slice())
    }

    /// Returns the state at the savepoint.
    pub(crate) fn earlier(&self) -> Earlier<'_, V> {
        let mut first = BTreeMap::new();
        for (position, key) in self.written().enumerate() {
            first.entry(key).or_insert(position);
        }
        Earlier {
            overlay: self,
            first,
        }
    }

    /// Marks the state to which [`Overlay::roll_back`] returns.
    pub(crate) fn set_savepoint(&mut self) {
        self.undo.clear();
    }

    /// Undoes all puts and deletes since the savepoint.
    pub(crate) fn roll_back(&mut self) {
        while let Some((key, before)) = self.undo.pop() {
            match before {
                Some(change) => self.changes.insert(key.to_vec(), change),
                None => self.changes.remove(key.as_slice()),
            };
        }
    }

    fn change(&mut self, key: KeyBytes, value: Option<Vec<u8>>) {
        let before = self.changes.insert(key.to_vec(), value);
        self.undo.push((key, before));
    }
}

impl<V: View> Earlier<'_, V> {
    /// Returns the keys that were put or deleted since the savepoint, in order and without repeats.
    pub(crate) fn written(&self) -> impl Iterator<Item = &[u8]> {
        self.first.keys().copied()
    }

    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        match self.first.get(key).map(|it| &self.overlay.undo[*it].1) {
            Some(Some(pending)) => Ok(pending.clone()),
            Some(None) => self.overlay.base.get(key),
            None => self.overlay.get(key),
        }
    }

    pub(crate) fn read<K: Key>(&self, key: &K) -> Result<Option<K::Value>, Fault> {
        let bytes = self.get(&key.bytes())?;
        bytes.map(|it| read::decode::<K>(&it)).transpose()
    }
}

impl<V: View> View for Overlay<'_, V> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        match self.changes.get(key) {
            Some(pending) => Ok(pending.clone()),
            None => self.base.get(key),
        }
    }

    fn get_once(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        match self.changes.get(key) {
            Some(pending) => Ok(pending.clone()),
            None => self.base.get_once(key),
        }
    }

    fn scan<'a>(
        &'a self,
        prefix: &[u8],
        from: &[u8],
    ) -> Box<dyn Iterator<Item = Result<Pair, Fault>> + 'a> {
        let stored = self.base.scan(prefix, from);
        let start = if from.is_empty() { prefix } else { from };
        let pending = self.changes.range(start.to_vec()..);
        let prefix = prefix.to_vec();
        let pending = pending
            .take_while(move |(key, _)| key.starts_with(&prefix))
            .map(|(key, value)| (key.clone(), value.clone()));
        Box::new(merge(stored, pending))
    }

    fn get_many(&self, keys: &[Vec<u8>]) -> Result<Vec<Option<Vec<u8>>>, Fault> {
        if self.changes.is_empty() {
            return self.base.get_many(keys);
        }
        let unchanged: Vec<_> = keys
            .iter()
            .filter(|key| !self.changes.contains_key(*key))
            .cloned()
            .collect();
        let mut stored = self.base.get_many(&unchanged)?.into_iter();
        let values = keys.iter().map(|key| match self.changes.get(key) {
            Some(pending) => Ok(pending.clone()),
            None => stored
                .next()
                .ok_or_else(|| Fault("the storage engine returned too few values".to_owned())),
        });
        values.collect()
    }
}

/// Returns the `stored` pairs with the `pending` changes applied. Both inputs are in key order.
pub fn merge(
    stored: impl Iterator<Item = Result<Pair, Fault>>,
    pending: impl Iterator<Item = Change>,
) -> impl Iterator<Item = Result<Pair, Fault>> {
    let mut stored = stored.peekable();
    let mut pending = pending.peekable();
    std::iter::from_fn(move || {
        loop {
            let Some((key, _)) = pending.peek() else {
                return stored.next();
            };
            match stored.peek() {
                Some(Err(_)) => return stored.next(),
                Some(Ok((other, _))) if other < key => return stored.next(),
                Some(Ok((other, _))) if other == key => {
                    stored.next();
                }
                _ => {}
            }
            if let Some((key, Some(value))) = pending.next() {
                return Some(Ok((key, value)));
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::key::Favorite;
    use crate::engine::memory::Memory;
    use crate::id::{UserId, VideoId};

    #[test]
    fn a_rollback_keeps_only_the_changes_before_the_savepoint() {
        let like = |video| Favorite {
            video: VideoId(video),
            user: UserId(1),
        };
        let empty = Memory::default();
        let mut overlay = Overlay::new(&empty);
        overlay.put(&like(1), &10);
        overlay.put(&like(2), &20);
        overlay.delete(&like(3));
        let before = overlay.changes.clone();

        overlay.set_savepoint();
        overlay.put(&like(1), &11);
        overlay.put(&like(1), &12);
        overlay.delete(&like(2));
        overlay.put(&like(3), &30);
        overlay.put(&like(4), &40);
        overlay.delete(&like(5));
        let earlier = overlay.earlier();
        let values = [1, 2, 3, 4].map(|video| earlier.read(&like(video)).unwrap());
        assert_eq!(values, [Some(10), Some(20), None, None]);
        overlay.roll_back();
        assert_eq!(overlay.into_changes(), before);
    }
}
