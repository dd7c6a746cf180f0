//! Packs all likes, follows, followers, blocks or saved videos of one user into one value, which an engine can cache.
//!
//! A feed page must know which of 30 videos the viewer likes, which of 30 authors they follow, and which of
//! those follow them. That takes 90 point reads, mostly of missing keys, or three reads of packed lists.
use crate::engine::key::{BarrierOf, FavoriteBy, Follower, Following, Key as _, SavedOf};
use crate::engine::view::Pair;
use crate::error::Fault;

/// The tags of the keys that are packed. All these keys begin with the id of one object.
pub const KINDS: [u8; 5] = [
    one_byte(FavoriteBy::TAG),
    one_byte(Following::TAG),
    one_byte(Follower::TAG),
    one_byte(BarrierOf::TAG),
    one_byte(SavedOf::TAG),
];

/// The bytes that all keys of one list share: the tag and the object's id.
pub const PREFIX_BYTES: usize = 9;

/// Longer lists are not packed: reading one would cost more than reading single keys.
pub const EDGES_MAX: usize = 512;

/// All pairs under one prefix, in key order. Each pair is stored as the length of the rest of its
/// key, that rest, the length of the value, and the value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Adjacency {
    packed: Vec<u8>,
}

/// A change of one pair: the rest of its key and the new value, `None` if it is deleted.
pub type EdgeChange<'a> = (&'a [u8], Option<&'a [u8]>);

impl Adjacency {
    /// Packs `pairs`, which share the first `prefix_bytes` of their keys. `None` when there are
    /// more than [`EDGES_MAX`], or when one is longer than 255 bytes.
    ///
    /// # Errors
    /// [`Fault`] when one could not be read.
    pub fn pack(
        pairs: impl Iterator<Item = Result<Pair, Fault>>,
        prefix_bytes: usize,
    ) -> Result<Option<Self>, Fault> {
        let mut list = Self::default();
        for (count, pair) in pairs.enumerate() {
            let (key, value) = pair?;
            if count == EDGES_MAX || !list.push(&key[prefix_bytes..], &value) {
                return Ok(None);
            }
        }
        Ok(Some(list))
    }

    /// Takes the bytes that [`Adjacency::into_bytes`] returned.
    #[must_use]
    pub fn from_bytes(packed: Vec<u8>) -> Self {
        Self { packed }
    }

    /// Returns the packed bytes.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        &self.packed
    }

    /// Returns the packed bytes, for [`Adjacency::from_bytes`].
    #[must_use]
    pub fn into_bytes(self) -> Vec<u8> {
        self.packed
    }

    /// Returns the values, in the order of their keys.
    pub fn values(&self) -> impl Iterator<Item = &[u8]> {
        self.edges().map(|(_, value)| value)
    }

    /// Returns the list after `changes`, which are in key order. `None` as in [`Adjacency::pack`].
    #[must_use]
    pub fn changed(&self, changes: &[EdgeChange<'_>]) -> Option<Self> {
        let mut list = Self {
            packed: Vec::with_capacity(self.packed.len() + 32 * changes.len()),
        };
        let mut old = self.edges().peekable();
        let mut count = 0;
        let mut push = |rest: &[u8], value: &[u8]| {
            count += 1;
            count <= EDGES_MAX && list.push(rest, value)
        };
        for &(rest, value) in changes {
            while let Some((kept, value)) = old.next_if(|(kept, _)| *kept < rest) {
                if !push(kept, value) {
                    return None;
                }
            }
            old.next_if(|(kept, _)| *kept == rest);
            if let Some(value) = value
                && !push(rest, value)
            {
                return None;
            }
        }
        for (kept, value) in old {
            if !push(kept, value) {
                return None;
            }
        }
        Some(list)
    }

    /// Returns the pairs, each with the rest of its key after the prefix, in key order.
    pub(crate) fn edges(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let mut packed = self.packed.as_slice();
        std::iter::from_fn(move || Some((take(&mut packed)?, take(&mut packed)?)))
    }

    /// Adds a pair. Returns false when it is too long to be packed.
    fn push(&mut self, rest: &[u8], value: &[u8]) -> bool {
        let lengths = (u8::try_from(rest.len()), u8::try_from(value.len()));
        let (Ok(rest_bytes), Ok(value_bytes)) = lengths else {
            return false;
        };
        self.packed.push(rest_bytes);
        self.packed.extend_from_slice(rest);
        self.packed.push(value_bytes);
        self.packed.extend_from_slice(value);
        true
    }
}

/// Returns the prefix of the list that `key` belongs to, and the rest of the key. `None` for other
/// keys.
#[must_use]
pub fn list_of(key: &[u8]) -> Option<(&[u8; PREFIX_BYTES], &[u8])> {
    let (prefix, rest) = key.split_first_chunk::<PREFIX_BYTES>()?;
    KINDS.contains(&prefix[0]).then_some((prefix, rest))
}

/// The cache of packed lists has keys of a fixed size, so a two-byte tag fails the build.
const fn one_byte(tag: &[u8]) -> u8 {
    assert!(tag.len() == 1, "a packed list needs a one-byte tag");
    tag[0]
}

fn take<'a>(packed: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (bytes, rest) = packed.split_first()?;
    let (part, rest) = rest.split_at_checked(usize::from(*bytes))?;
    *packed = rest;
    Some(part)
}
