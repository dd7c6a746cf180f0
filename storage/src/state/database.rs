//! Opens the state's RocksDB database, and records whether it is corrupt.
//!
//! Corruption means a wrong checksum or a missing file. A file that is unreadable for another reason
//! (permissions, too many open files, an unresponsive disk) may be intact. That is an ordinary error, and the
//! node remains a voter.
//!
//! RocksDB reads few blocks when it opens, so corruption usually appears later, in a read or a compaction. It
//! is then recorded in the file `damaged` next to the database, and the next open fails.
//!
//! After any other error in a compaction or in its manifest, except a full disk, RocksDB *halts*: it returns that error
//! for every change until it is opened again.
use std::fs;
use std::io;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use model::error::Fault;
use parking_lot::Mutex;
use rocksdb::{ColumnFamilyDescriptor, DB, ErrorKind, WaitForCompactOptions, properties};

use super::StateOpenError;
use super::common::fault;
use super::files::{is_there, unreadable, write_durably};
use super::options::{self, Options};
use crate::directory_owner::DirectoryOwner;

pub(super) const DATABASE: &str = "db";
/// Name of the column family that holds the state.
pub(super) const STATE: &str = "state";
const CORRUPT: &str = "damaged";
const OWNER: &[u8] = b"owner";
const FORMAT: &[u8] = b"format";
const FORMAT_NUMBER: u32 = 1;
/// After a failed read, the node reports trouble for this long.
const READ_ERROR_FOR: Duration = Duration::from_secs(60);

/// The handle of RocksDB, which also remembers corruption.
pub(super) struct Database {
    db: DB,
    /// The file that records corruption.
    corrupted: PathBuf,
    corruption: OnceLock<String>,
    halt: OnceLock<String>,
    /// The last read that failed, and when.
    read_error: Mutex<Option<(Instant, String)>>,
    /// The number of background errors of RocksDB that were already checked.
    background_errors: AtomicU64,
}

impl Deref for Database {
    type Target = DB;

    fn deref(&self) -> &DB {
        &self.db
    }
}

impl Database {
    /// Creates an empty database for `owner` in the state directory `dir`.
    pub(super) fn create(
        dir: &Path,
        owner: &DirectoryOwner,
        options: &Options,
    ) -> Result<Arc<Self>, Fault> {
        let path = dir.join(DATABASE);
        let failed = |error: &dyn std::fmt::Display| fault("the state cannot be created", error);
        match fs::remove_dir_all(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed(&error)),
            Ok(()) | Err(_) => {}
        }
        fs::create_dir_all(&path).map_err(|error| failed(&error))?;
        let db = open(&path, options, true)?.map_err(|error| failed(&error))?;
        db.put(FORMAT, FORMAT_NUMBER.to_be_bytes())
            .map_err(|error| failed(&error))?;
        let db = Self::new(db, dir);
        db.set_owner(owner)?;
        Ok(Arc::new(db))
    }

    /// Writes down which node the database belongs to.
    pub(super) fn set_owner(&self, owner: &DirectoryOwner) -> Result<(), Fault> {
        let what = "the owner of the state cannot be recorded";
        let encoded = postcard::to_vec(owner).map_err(|error| fault(what, &error))?;
        self.db
            .put(OWNER, encoded)
            .and_then(|()| self.db.flush())
            .map_err(|error| fault(what, &error))
    }

    /// Checks that `dir` contains a database that was not found corrupt before.
    ///
    /// # Errors
    /// When there is none, or when it was found corrupt.
    pub(super) fn check_dir(dir: &Path) -> Result<(), StateOpenError> {
        if !is_there(&dir.join(DATABASE).join("CURRENT"))? {
            return Err(StateOpenError::Missing {
                dir: dir.display().to_string(),
            });
        }
        match fs::read_to_string(dir.join(CORRUPT)) {
            Ok(what) => Err(StateOpenError::Corrupt { what }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(unreadable(&dir.join(CORRUPT), &error).into()),
        }
    }

    /// Opens the database and checks that it belongs to `owner`.
    pub(super) fn open(
        dir: &Path,
        owner: &DirectoryOwner,
        options: &Options,
    ) -> Result<Arc<Self>, StateOpenError> {
        let db = Self::open_unchecked(dir, options)?;
        db.undamaged(db.check_owner(dir, owner))?;
        Ok(db)
    }

    /// Opens the database, whoever owns it.
    pub(super) fn open_unchecked(
        dir: &Path,
        options: &Options,
    ) -> Result<Arc<Self>, StateOpenError> {
        let db = match open(&dir.join(DATABASE), options, false)? {
            Ok(db) => Self::new(db, dir),
            Err(error) if is_corruption(&error) => {
                return Err(StateOpenError::Corrupt {
                    what: error.to_string(),
                });
            }
            Err(error) => return Err(fault("the state cannot be opened", &error).into()),
        };
        Ok(Arc::new(db))
    }

    fn new(db: DB, dir: &Path) -> Self {
        Self {
            db,
            corrupted: dir.join(CORRUPT),
            corruption: OnceLock::new(),
            halt: OnceLock::new(),
            read_error: Mutex::default(),
            background_errors: AtomicU64::new(0),
        }
    }

    /// Turns an error of RocksDB into a fault. Corruption is remembered.
    pub(super) fn fault(&self, what: &str, error: &rocksdb::Error) -> Fault {
        if is_corruption(error) {
            self.record_corruption(error.to_string());
        }
        // RocksDB does not count the errors of an ingestion, although they can halt it.
        self.background_errors.store(u64::MAX, Ordering::Relaxed);
        fault(what, error)
    }

    /// Like [`Database::fault`] for a read. For a minute,
    /// [`Database::recent_read_error`] then reports the error.
    pub(super) fn read_fault(&self, what: &str, error: &rocksdb::Error) -> Fault {
        *self.read_error.lock() = Some((Instant::now(), error.to_string()));
        self.fault(what, error)
    }

    /// Returns why a read failed in the last minute, if one did.
    pub(super) fn recent_read_error(&self) -> Option<String> {
        let failed = self.read_error.lock().clone();
        let recent = failed.filter(|(since, _)| since.elapsed() < READ_ERROR_FOR);
        recent.map(|(_, what)| what)
    }

    /// Returns `result`, or an error if corruption was found meanwhile.
    pub(super) fn undamaged<T, E: Into<StateOpenError>>(
        &self,
        result: Result<T, E>,
    ) -> Result<T, StateOpenError> {
        match self.corruption.get() {
            Some(what) => Err(StateOpenError::Corrupt { what: what.clone() }),
            None => result.map_err(Into::into),
        }
    }

    /// Checks that no corruption was found.
    pub(super) fn check(&self) -> Result<(), Fault> {
        match self.corruption.get() {
            Some(what) => Err(Fault(format!("it is corrupt: {what}"))),
            None => Ok(()),
        }
    }

    /// Returns what is corrupt, if corruption was found since the opening.
    pub(super) fn corruption(&self) -> Option<&str> {
        self.check_background_errors();
        self.corruption.get().map(String::as_str)
    }

    /// Returns the error that has halted RocksDB, if one has.
    pub(super) fn halt(&self) -> Option<&str> {
        self.check_background_errors();
        self.halt.get().map(String::as_str)
    }

    /// Asks RocksDB for errors of its compaction threads. It reports them only on request.
    fn check_background_errors(&self) {
        let errors = self.db.property_int_value(properties::BACKGROUND_ERRORS);
        let Ok(Some(errors)) = errors else {
            return;
        };
        if self.background_errors.load(Ordering::Relaxed) == errors {
            return;
        }
        let mut at_once = WaitForCompactOptions::default();
        at_once.set_timeout(1);
        match self.db.wait_for_compact(&at_once) {
            // Another compaction still runs, so RocksDB does not report what failed. The next call asks again.
            Err(error) if error.kind() == ErrorKind::TimedOut => return,
            Err(error) if is_corruption(&error) => self.record_corruption(error.to_string()),
            Err(error)
                if error.kind() == ErrorKind::IOError
                    && !error.as_ref().contains("No space left") =>
            {
                self.halt.get_or_init(|| error.to_string());
            }
            Ok(()) | Err(_) => {}
        }
        self.background_errors.store(errors, Ordering::Relaxed);
    }

    /// Records that the state is corrupt. From now on all calls fail, and so does the next opening.
    pub(super) fn record_corruption(&self, what: String) {
        if self.corruption.set(what).is_err() {
            return;
        }
        let what = self.corruption.get().map_or("", String::as_str);
        tracing::error!(
            what,
            "the state is corrupt; this node stops serving from it"
        );
        if let Err(error) = write_durably(&self.corrupted, what.as_bytes()) {
            tracing::error!(%error, "could not record the corruption; the next start may not detect it");
        }
    }

    fn check_owner(&self, dir: &Path, owner: &DirectoryOwner) -> Result<(), StateOpenError> {
        let read = |key| {
            let read = self.db.get(key);
            read.map_err(|error| self.read_fault("the owner cannot be read", &error))
        };
        let format = read(FORMAT)?;
        if format.is_none() {
            // RocksDB opens a database with a truncated MANIFEST as it was earlier, which may be empty.
            let what = "the record of its format is missing".to_owned();
            return Err(StateOpenError::Corrupt { what });
        }
        if format.as_deref() != Some(&FORMAT_NUMBER.to_be_bytes()) {
            let what = format!(
                "the state in {} has format {format:?}, but this version of yin supports \
                 {FORMAT_NUMBER}: start the version that wrote it",
                dir.display()
            );
            return Err(Fault(what).into());
        }
        let found = read(OWNER)?.unwrap_or_default();
        let found: DirectoryOwner = postcard::from_bytes(&found)
            .map_err(|error| fault("the owner of the state cannot be decoded", &error))?;
        if found == *owner {
            return Ok(());
        }
        Err(StateOpenError::Foreign {
            dir: dir.display().to_string(),
            found: found.to_string(),
            expected: owner.to_string(),
        })
    }
}

fn open(path: &Path, options: &Options, is_new: bool) -> Result<Result<DB, rocksdb::Error>, Fault> {
    let mut of_database = options::of_database(options)?;
    of_database.create_if_missing(is_new);
    of_database.create_missing_column_families(is_new);
    let families = [
        ColumnFamilyDescriptor::new("default", rocksdb::Options::default()),
        ColumnFamilyDescriptor::new(STATE, options::of_state(options)?),
    ];
    Ok(DB::open_cf_descriptors(&of_database, path, families))
}

/// Returns true for a wrong checksum or a missing file. RocksDB also returns "corruption" when the
/// system refused to open a file. Only the text of the error tells them apart.
fn is_corruption(error: &rocksdb::Error) -> bool {
    let words = error.as_ref();
    let is_gone = words.contains("No such file or directory");
    let is_rejected = words.contains("IO error") || words.contains("newer version");
    match error.kind() {
        ErrorKind::Corruption => is_gone || !is_rejected,
        ErrorKind::IOError => is_gone,
        _ => false,
    }
}
