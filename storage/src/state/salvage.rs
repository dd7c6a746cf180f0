//! Examines a stopped, possibly corrupt state, and copies its parts for `yin repair`. Changes no file of the original.
use std::path::Path;
use std::{fs, io};

use model::engine::key::{Key as _, Watermarks};
use model::engine::level;
use model::engine::record::{Record as _, Totals};
use model::error::Fault;
use rocksdb::DB;

use super::StateOpenError;
use super::common::fault;
use super::database::{DATABASE, Database, STATE};
use super::durable_file::DurableFile;
use super::options::{self, Options};
use super::rocks_view::RocksView;
use crate::directory_owner::DirectoryOwner;

/// Copies the database of the state `from` to the new state `to`, and assigns the copy to `owner`. RocksDB may open it
/// at an earlier commit. Returns the reason if a node would have rejected the original.
///
/// # Errors
/// When RocksDB cannot open the copy, or the disk fails.
pub fn copy_database(
    from: &Path,
    to: &Path,
    owner: &DirectoryOwner,
    options: &Options,
) -> Result<Option<String>, StateOpenError> {
    copy(&from.join(DATABASE), &to.join(DATABASE))?;
    let db = match Database::open(to, owner, options) {
        Err(StateOpenError::Foreign { .. }) => Database::open_unchecked(to, options)?,
        opened => opened?,
    };
    db.set_owner(owner)?;
    let record = RocksView::take(&db)?.record()?;
    DurableFile::create(to, record.commit_count())
        .map_err(|error| fault("the state cannot be copied", &error))?;
    Ok(
        match Database::check_dir(from).and_then(|()| DurableFile::open(from)) {
            Ok(durable)
                if durable
                    .commits_min(&record)
                    .is_some_and(|min| min <= record.commits) =>
            {
                None
            }
            Ok(_) => Some("it has lost durable commits".to_owned()),
            Err(error) => Some(error.to_string()),
        },
    )
}

/// Copies the snapshots of the state `from` to `to`, where a state can then be created.
///
/// # Errors
/// When there are none, or the disk fails.
pub fn copy_snapshots(from: &Path, to: &Path) -> Result<(), Fault> {
    copy(&from.join("snapshots"), &to.join("snapshots"))
}

/// Returns the feature level that the state in `dir` has on disk. Unlike opening the state, this writes no file.
///
/// # Errors
/// When the state is missing or unreadable.
pub fn stored_level(dir: &Path) -> Result<u32, Fault> {
    // The Rust binding creates a missing directory, even for reading.
    Database::check_dir(dir).map_err(|error| Fault(error.to_string()))?;
    let failed = |error| fault("the state cannot be read", &error);
    let settings = Options::default();
    let families = [(STATE, options::of_state(&settings)?)];
    let rocks = options::of_database(&settings)?;
    let db = DB::open_cf_with_opts_for_read_only(&rocks, dir.join(DATABASE), families, false)
        .map_err(failed)?;
    let state = db.cf_handle(STATE).expect("it was just opened");
    match db.get_cf(&state, Watermarks {}.encode()).map_err(failed)? {
        Some(bytes) => Ok(Totals::decode(&bytes)?.level),
        None => Ok(level::UNSET),
    }
}

/// Table files never change, so they are linked where possible, which needs no space.
fn copy(from: &Path, to: &Path) -> Result<(), Fault> {
    let failed = |error: io::Error| Fault(format!("{} cannot be copied: {error}", from.display()));
    if fs::metadata(from).map_err(failed)?.is_file() {
        if from.extension().is_some_and(|it| it == "sst") && fs::hard_link(from, to).is_ok() {
            return Ok(());
        }
        return fs::copy(from, to)
            .and_then(|_| fs::File::open(to)?.sync_all())
            .map_err(failed);
    }
    fs::create_dir_all(to).map_err(failed)?;
    for entry in fs::read_dir(from).map_err(failed)? {
        let name = entry.map_err(failed)?.file_name();
        copy(&from.join(&name), &to.join(&name))?;
    }
    super::files::sync_dir(to).map_err(failed)
}
