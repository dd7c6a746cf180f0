//! Typed reads on any view: encodes the key and decodes the record.
use crate::engine::key::{Key, KeyPart};
use crate::engine::record::Record;
use crate::engine::view::View;
use crate::error::Fault;

/// How many keys the engine gets in one call, so that long lists need little memory.
const READ_MANY_MAX: usize = 1024;

/// Reads typed keys from any [`View`].
pub trait Read: View {
    /// Returns the record under `key`.
    ///
    /// # Errors
    /// [`Fault`] when it could not be read or understood.
    fn read<K: Key>(&self, key: &K) -> Result<Option<K::Value>, Fault> {
        self.get(&key.bytes())?
            .map(|bytes| decode::<K>(&bytes))
            .transpose()
    }

    /// Like [`Read::read`], but calls [`View::get_once`].
    ///
    /// # Errors
    /// As [`Read::read`].
    fn read_once<K: Key>(&self, key: &K) -> Result<Option<K::Value>, Fault> {
        self.get_once(&key.bytes())?
            .map(|bytes| decode::<K>(&bytes))
            .transpose()
    }

    /// Returns whether `key` exists.
    fn has<K: Key>(&self, key: &K) -> Result<bool, Fault> {
        Ok(self.get(&key.bytes())?.is_some())
    }

    /// Returns the records under `keys`, in the same order.
    ///
    /// # Errors
    /// [`Fault`] when one could not be read or understood.
    fn read_many<K: Key>(
        &self,
        keys: impl IntoIterator<Item = K>,
    ) -> Result<Vec<Option<K::Value>>, Fault> {
        let mut reads = MultiGet::default();
        let all = reads.add(keys);
        reads.fetch(self)?.take(all)
    }

    /// Returns the keys of one kind that begin with `parts` (see [`Key::prefix`]), with their
    /// records. They come in order, and strictly after the key `after`.
    fn list<K: Key>(
        &self,
        parts: impl KeyPart,
        after: Option<&K>,
    ) -> impl Iterator<Item = Result<(K, K::Value), Fault>> {
        let from = after.map_or_else(Vec::new, |key| {
            let mut from = key.encode();
            from.push(0); // the smallest key that is greater
            from
        });
        self.list_from(parts, from)
    }

    /// Like [`Read::list`], but from the encoded key `from` on, including it.
    fn list_from<K: Key>(
        &self,
        parts: impl KeyPart,
        from: Vec<u8>,
    ) -> impl Iterator<Item = Result<(K, K::Value), Fault>> {
        self.scan(&K::prefix(parts), &from).map(|pair| {
            let (key, value) = pair?;
            Ok((K::decode(&key)?, decode::<K>(&value)?))
        })
    }
}

impl<V: View + ?Sized> Read for V {}

/// Collects reads of several kinds of keys, for one call of the engine.
#[derive(Debug, Default)]
pub(crate) struct MultiGet {
    keys: Vec<Vec<u8>>,
}

/// A handle to the results of one call of [`MultiGet::add`]. Take them in the order of the calls.
#[derive(Debug)]
pub(crate) struct Pending<K> {
    count: usize,
    kind: std::marker::PhantomData<K>,
}

#[derive(Debug)]
pub(crate) struct Fetched {
    values: std::vec::IntoIter<Option<Vec<u8>>>,
}

impl MultiGet {
    pub(crate) fn add<K: Key>(&mut self, keys: impl IntoIterator<Item = K>) -> Pending<K> {
        let before = self.keys.len();
        self.keys.extend(keys.into_iter().map(|key| key.encode()));
        Pending {
            count: self.keys.len() - before,
            kind: std::marker::PhantomData,
        }
    }

    pub(crate) fn fetch<V: View + ?Sized>(self, view: &V) -> Result<Fetched, Fault> {
        let mut values = Vec::with_capacity(self.keys.len());
        for keys in self.keys.chunks(READ_MANY_MAX) {
            let read = view.get_many(keys)?;
            if read.len() != keys.len() {
                return Err(Fault(
                    "the storage engine returned the wrong number of values".to_owned(),
                ));
            }
            values.extend(read);
        }
        Ok(Fetched {
            values: values.into_iter(),
        })
    }
}

impl Fetched {
    /// Returns the records of one call of [`MultiGet::add`], in its order.
    pub(crate) fn take<K: Key>(
        &mut self,
        pending: Pending<K>,
    ) -> Result<Vec<Option<K::Value>>, Fault> {
        self.values
            .by_ref()
            .take(pending.count)
            .map(|value| value.map(|bytes| decode::<K>(&bytes)).transpose())
            .collect()
    }
}

/// Decodes a record. The error names the kind of key.
pub(crate) fn decode<K: Key>(bytes: &[u8]) -> Result<K::Value, Fault> {
    K::Value::decode(bytes).map_err(|Fault(reason)| Fault(format!("{}: {reason}", K::NAME)))
}
