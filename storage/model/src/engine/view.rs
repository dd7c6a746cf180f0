//! The read interface between the state machine and its storage.
use std::sync::Arc;

use crate::error::Fault;
use crate::page::gap::Gaps;
use crate::social::adjacency::Adjacency;

/// One stored pair.
pub type Pair = (Vec<u8>, Vec<u8>);

/// A consistent, read-only view of the key space.
pub trait View {
    /// Returns the value under `key`.
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault>;

    /// Like [`View::get`], for a key that is rarely read again: the engine need not cache it.
    ///
    /// # Errors
    /// As [`View::get`].
    fn get_once(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        self.get(key)
    }

    /// Returns the pairs under `prefix` with keys from `from` on, in key order.
    ///
    /// `from` either starts with `prefix` or is empty (from the first one on).
    fn scan<'a>(
        &'a self,
        prefix: &[u8],
        from: &[u8],
    ) -> Box<dyn Iterator<Item = Result<Pair, Fault>> + 'a>;

    /// Returns the values under `keys`, in the same order. An engine may read them together.
    fn get_many(&self, keys: &[Vec<u8>]) -> Result<Vec<Option<Vec<u8>>>, Fault> {
        keys.iter().map(|key| self.get(key)).collect()
    }

    /// Returns all pairs under `prefix`, which is the tag of one of [`crate::social::adjacency::KINDS`] and
    /// an id. `None` if they are too many to pack, or were when the engine last read them. Then
    /// read single keys.
    fn adjacency(&self, prefix: &[u8]) -> Result<Option<Adjacency>, Fault> {
        Adjacency::pack(self.scan(prefix, &[]), prefix.len())
    }

    /// Returns the engine's cache of hidden list entries, if it has one.
    fn gaps(&self) -> Option<&dyn Gaps> {
        None
    }
}

impl<V: View + ?Sized> View for Arc<V> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        (**self).get(key)
    }
    fn get_once(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        (**self).get_once(key)
    }
    fn scan<'a>(
        &'a self,
        prefix: &[u8],
        from: &[u8],
    ) -> Box<dyn Iterator<Item = Result<Pair, Fault>> + 'a> {
        (**self).scan(prefix, from)
    }
    fn get_many(&self, keys: &[Vec<u8>]) -> Result<Vec<Option<Vec<u8>>>, Fault> {
        (**self).get_many(keys)
    }
    fn adjacency(&self, prefix: &[u8]) -> Result<Option<Adjacency>, Fault> {
        (**self).adjacency(prefix)
    }
    fn gaps(&self) -> Option<&dyn Gaps> {
        (**self).gaps()
    }
}
