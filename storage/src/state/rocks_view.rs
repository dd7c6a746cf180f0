//! Read views of the database alone, without the memtables. Each view keeps the database open.
use std::sync::{Arc, OnceLock};

use model::engine::view::{Pair, View};
use model::error::Fault;
use rocksdb::{
    BoundColumnFamily, DB, DBRawIteratorWithThreadMode, IteratorMode, ReadOptions,
    SnapshotWithThreadMode,
};
use self_cell::self_cell;

use super::database::{Database, STATE};
use super::durable_file::CommitRecord;
use super::key;
use super::options::PREFIX_BYTES;

/// What a view borrows from its database.
pub(super) struct BorrowedHandles<'db> {
    /// `None` for a view that always shows the current contents.
    snapshot: Option<SnapshotWithThreadMode<'db, DB>>,
    pub(super) state: Arc<BoundColumnFamily<'db>>,
}

self_cell!(
    /// A RocksDB snapshot borrows its database. This holds both.
    pub(super) struct RocksView {
        owner: Arc<Database>,
        #[covariant]
        dependent: BorrowedHandles,
    }
);

impl RocksView {
    /// Takes a RocksDB snapshot. Until it ends, compactions keep its old values.
    pub(super) fn take(db: &Arc<Database>) -> Result<RocksView, Fault> {
        RocksView::try_new(Arc::clone(db), |db| {
            Ok(BorrowedHandles {
                snapshot: Some(db.snapshot()),
                state: state_of(db)?,
            })
        })
    }

    fn latest(db: &Arc<Database>) -> Result<RocksView, Fault> {
        RocksView::try_new(Arc::clone(db), |db| {
            Ok(BorrowedHandles {
                snapshot: None,
                state: state_of(db)?,
            })
        })
    }

    /// Returns the last commit that this view contains.
    pub(super) fn record(&self) -> Result<CommitRecord, Fault> {
        let handles = self.borrow_dependent();
        let db = self.borrow_owner();
        let record = db
            .get_cf_opt(&handles.state, key::RECORD, &self.options())
            .map_err(|error| db.read_fault("the last commit cannot be read", &error))?;
        CommitRecord::decode(&record.unwrap_or_default())
    }

    /// See [`Database::read_fault`].
    pub(super) fn fault(&self, what: &str, error: &rocksdb::Error) -> Fault {
        self.borrow_owner().read_fault(what, error)
    }

    /// Returns an iterator over all keys.
    pub(super) fn raw_iterator(&self) -> DBRawIteratorWithThreadMode<'_, DB> {
        let mut options = self.options();
        options.set_total_order_seek(true);
        let state = &self.borrow_dependent().state;
        self.borrow_owner().raw_iterator_cf_opt(state, options)
    }

    pub(super) fn options(&self) -> ReadOptions {
        let mut options = ReadOptions::default();
        if let Some(snapshot) = &self.borrow_dependent().snapshot {
            options.set_snapshot(snapshot);
        }
        options
    }
}

pub(super) fn state_of(db: &DB) -> Result<Arc<BoundColumnFamily<'_>>, Fault> {
    db.cf_handle(STATE)
        .ok_or_else(|| Fault("the database contains no state".to_owned()))
}

impl View for RocksView {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        if !key::is_models(key) {
            return Ok(None);
        }
        let db = self.borrow_owner();
        let state = &self.borrow_dependent().state;
        db.get_cf_opt(state, key, &self.options())
            .map_err(|error| db.read_fault("a key cannot be read", &error))
    }

    fn scan<'a>(
        &'a self,
        prefix: &[u8],
        from: &[u8],
    ) -> Box<dyn Iterator<Item = Result<Pair, Fault>> + 'a> {
        let Some((begin, end)) = key::scan_bounds(prefix, from) else {
            return Box::new(std::iter::empty());
        };
        let mut options = self.options();
        options.set_iterate_upper_bound(end);
        // The filters only know whole prefixes. A shorter one would hide existing keys.
        if prefix.len() >= PREFIX_BYTES {
            options.set_prefix_same_as_start(true);
        } else {
            options.set_total_order_seek(true);
        }
        let mode = IteratorMode::From(&begin, rocksdb::Direction::Forward);
        let state = &self.borrow_dependent().state;
        let db = self.borrow_owner();
        let pairs = db.iterator_cf_opt(state, options, mode);
        Box::new(pairs.map(|pair| match pair {
            Ok((key, value)) => Ok((key.into_vec(), value.into_vec())),
            Err(error) => Err(db.read_fault("keys cannot be scanned", &error)),
        }))
    }

    fn get_many(&self, keys: &[Vec<u8>]) -> Result<Vec<Option<Vec<u8>>>, Fault> {
        if !keys.iter().all(|key| key::is_models(key)) {
            return keys.iter().map(|key| self.get(key)).collect();
        }
        let db = self.borrow_owner();
        let state = &self.borrow_dependent().state;
        let options = self.options();
        let values = db.batched_multi_get_cf_opt(state, keys, keys.is_sorted(), &options);
        let values = values.into_iter().map(|value| {
            value
                .map(|value| value.map(|value| value.to_vec()))
                .map_err(|error| db.read_fault("keys cannot be read", &error))
        });
        values.collect()
    }
}

/// The database under the memtables. It shows the current contents, until [`FreezableView::freeze`].
pub(super) struct FreezableView {
    latest: RocksView,
    frozen: OnceLock<RocksView>,
}

impl FreezableView {
    pub(super) fn new(db: &Arc<Database>) -> Result<Self, Fault> {
        Ok(Self {
            latest: RocksView::latest(db)?,
            frozen: OnceLock::new(),
        })
    }

    /// Freezes what this shows, with a RocksDB snapshot.
    pub(super) fn freeze(&self) -> Result<(), Fault> {
        let now = RocksView::take(self.latest.borrow_owner())?;
        self.frozen.get_or_init(|| now);
        Ok(())
    }

    fn read<'a, T>(&'a self, read: impl Fn(&'a RocksView) -> T) -> T {
        if self.frozen.get().is_none() {
            let found = read(&self.latest);
            // `freeze` comes before any change of the database, so `found` is still right.
            if self.frozen.get().is_none() {
                return found;
            }
        }
        read(self.frozen.get().expect("it is never revoked"))
    }
}

impl View for FreezableView {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        self.read(|view| view.get(key))
    }

    fn scan<'a>(
        &'a self,
        prefix: &[u8],
        from: &[u8],
    ) -> Box<dyn Iterator<Item = Result<Pair, Fault>> + 'a> {
        // An iterator keeps showing the contents from the moment when it was created.
        self.read(|view| view.scan(prefix, from))
    }

    fn get_many(&self, keys: &[Vec<u8>]) -> Result<Vec<Option<Vec<u8>>>, Fault> {
        self.read(|view| view.get_many(keys))
    }
}
