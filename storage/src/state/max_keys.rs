//! Tracks the greatest key of each kind in the database, so that reads of greater keys can skip the lookup.
//!
//! For example, each like first looks up its deduplication record. That key begins with the time of the
//! request, so it is almost always greater than all such keys in the database.
use model::engine::key::tag;
use model::error::Fault;

use super::key;
use super::rocks_view::RocksView;

/// For each tag: the greatest such key in the database, or a greater one.
#[derive(Clone, Default)]
pub(super) struct MaxKeys(Vec<Vec<u8>>);

impl MaxKeys {
    /// Finds them with one seek for each kind of key.
    pub(super) fn of(view: &RocksView) -> Result<Self, Fault> {
        let mut max_keys = Self::default();
        let mut keys = view.raw_iterator();
        keys.seek_for_prev(key::END);
        while let Some(last) = keys.key().filter(|last| key::is_models(last)) {
            let kind = tag::of(last).to_vec();
            max_keys.add(last);
            keys.seek_for_prev(&kind);
            // The tag may itself be a key.
            if keys.key() == Some(kind.as_slice()) {
                keys.prev();
            }
        }
        keys.status()
            .map_err(|error| view.fault("the last keys cannot be read", &error))?;
        Ok(max_keys)
    }

    /// With unknown keys, every read must ask the database.
    pub(super) fn unknown() -> Self {
        Self(vec![key::END.to_vec(); tag::INDEXES])
    }

    /// Adds `key`.
    pub(super) fn add(&mut self, key: &[u8]) {
        let kind = tag::index(key);
        if self.0.len() <= kind {
            self.0.resize(kind + 1, Vec::new());
        }
        let greatest = &mut self.0[kind];
        if greatest.as_slice() < key {
            greatest.clear();
            greatest.extend_from_slice(key);
        }
    }

    /// Combines both.
    pub(super) fn with(&self, other: &Self) -> Self {
        let mut both = self.clone();
        let keys = other.0.iter().filter(|key| !key.is_empty());
        keys.for_each(|key| both.add(key));
        both
    }

    /// Returns true if the database certainly has no such key.
    pub(super) fn are_below(&self, key: &[u8]) -> bool {
        let greatest = self.0.get(tag::index(key));
        greatest.is_none_or(|greatest| greatest.as_slice() < key)
    }
}
