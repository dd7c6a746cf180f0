//! A read view that consults the value cache before the memtables and the database.
use std::sync::Arc;

use model::engine::key::KeyBytes;
use model::engine::view::{Pair, View};
use model::error::Fault;
use model::page::gap::{Gap, Gaps, Scope};
use model::social::adjacency::Adjacency;
use parking_lot::RwLock;

use super::cache_shard::CacheLookup;
use super::common::Version;
use super::gap_cache::GapCache;
use super::key;
use super::lsm_tree::MergedView;
use super::value_cache::{ValueCache, list_key};

/// A view with the value cache in front.
pub(super) struct CachedView {
    pub(super) base: MergedView,
    pub(super) cache: Arc<ValueCache>,
    pub(super) gaps: Arc<RwLock<GapCache>>,
    /// `None` if the cache is switched off.
    pub(super) version: Option<Version>,
}

impl CachedView {
    fn known(&self, key: &[u8], version: Version) -> Result<Option<Option<Vec<u8>>>, Fault> {
        match self.cache.get(key, version) {
            CacheLookup::Hit(value) => Ok(Some(value)),
            CacheLookup::HitToCheck(value) if self.base.get(key)? == value => Ok(Some(value)),
            CacheLookup::HitToCheck(value) => Err(Fault(format!(
                "the cache has {value:02x?} under {key:02x?} at {version}, the database has not"
            ))),
            CacheLookup::Miss => Ok(None),
        }
    }

    /// `None` only says that the list was too long. That is a hint, so it is not checked.
    fn check_list(&self, prefix: &[u8], kept: &Option<Adjacency>) -> Result<(), Fault> {
        if kept.is_none() || self.base.adjacency(prefix)? == *kept {
            return Ok(());
        }
        Err(Fault(format!(
            "the cache has {kept:02x?} as the list {prefix:02x?}, the database has not"
        )))
    }
}

impl Gaps for CachedView {
    fn any_in(&self, list: &[u8]) -> bool {
        self.gaps.read().any_in(list)
    }

    fn end_of(&self, scope: Scope, key: &[u8], excluded: Option<&[u8]>) -> Option<KeyBytes> {
        self.gaps
            .read()
            .end_of(self.base.version(), scope, key, excluded)
    }

    fn insert(&self, gap: Gap) {
        self.gaps.write().insert(self.base.version(), gap);
    }
}

impl View for CachedView {
    fn gaps(&self) -> Option<&dyn Gaps> {
        Some(self)
    }

    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        let Some(version) = self.version.filter(|_| key::is_models(key)) else {
            return self.base.get(key);
        };
        if let Some(value) = self.known(key, version)? {
            return Ok(value);
        }
        let value = self.base.get(key)?;
        self.cache.offer(key, value.as_deref(), version);
        Ok(value)
    }

    /// Does not use the cache: the response would take the place of a value that is requested again.
    fn get_once(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        self.base.get(key)
    }

    fn scan<'a>(
        &'a self,
        prefix: &[u8],
        from: &[u8],
    ) -> Box<dyn Iterator<Item = Result<Pair, Fault>> + 'a> {
        self.base.scan(prefix, from)
    }

    fn get_many(&self, keys: &[Vec<u8>]) -> Result<Vec<Option<Vec<u8>>>, Fault> {
        let Some(version) = self.version else {
            return self.base.get_many(keys);
        };
        let mut values = Vec::with_capacity(keys.len());
        let mut missing = Vec::new();
        for (index, key) in keys.iter().enumerate() {
            let known = self.known(key, version)?;
            if known.is_none() {
                missing.push((index, key.clone()));
            }
            values.push(known.flatten());
        }
        if missing.is_empty() {
            return Ok(values);
        }
        let (places, keys): (Vec<_>, Vec<_>) = missing.into_iter().unzip();
        let read = self.base.get_many(&keys)?;
        for ((index, key), value) in places.into_iter().zip(keys).zip(read) {
            if key::is_models(&key) {
                self.cache.offer(&key, value.as_deref(), version);
            }
            values[index] = value;
        }
        Ok(values)
    }

    fn adjacency(&self, prefix: &[u8]) -> Result<Option<Adjacency>, Fault> {
        let Some((version, key)) = self.version.zip(list_key(prefix)) else {
            return self.base.adjacency(prefix);
        };
        match self.cache.get(&key, version) {
            CacheLookup::Hit(packed) => return Ok(packed.map(Adjacency::from_bytes)),
            CacheLookup::HitToCheck(packed) => {
                let list = packed.map(Adjacency::from_bytes);
                self.check_list(prefix, &list)?;
                return Ok(list);
            }
            CacheLookup::Miss => {}
        }
        let list = self.base.adjacency(prefix)?;
        let packed = list.as_ref().map(Adjacency::bytes);
        self.cache.offer(&key, packed, version);
        Ok(list)
    }
}
