//! Flips one bit in a file of an open state. Every later read must be correct or fail. After a failed read,
//! the state must report corruption and fail to reopen.
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use harness::rng::Rng;
use storage::state::options::Options;
use storage::state::rocks::RocksState;
use storage::state::{StateOpenError, StateStore as _};

use super::state::{Pairs, changes, contents, options, state_after};
use super::{Failure, Stats, own_failure, owner};

const COMMITS: usize = 300;

pub(super) fn play(rng: &mut Rng, dir: &Path) -> Result<Stats, Failure> {
    // Without caches, because they would respond with the right bit.
    let options = || Options {
        value_cache_bytes: 0,
        block_cache_bytes: 0,
        ..options()
    };
    let seed = rng.next_u64();
    let state = RocksState::create(dir, &owner(1), options()).map_err(own_failure)?;
    for number in 1..=COMMITS {
        let marker = Bytes::copy_from_slice(&(number as u64).to_be_bytes());
        let changes = changes(&mut Rng::new(seed ^ number as u64));
        state.commit(changes, marker).map_err(own_failure)?;
    }
    state.make_durable().map_err(own_failure)?;
    drop(state);
    let state = RocksState::open(dir, &owner(1), options()).map_err(own_failure)?;
    let corruption = flip(rng, &dir.join("db"))?;
    let Some(what) = read(&state, &state_after(seed, COMMITS), &corruption)? else {
        return Ok(Stats {
            flips_unmet: 1,
            ..Stats::default()
        });
    };
    let silent = |when: &str| {
        let what = format!("{corruption}: a read failed ({what}), and {when}");
        Err(Failure::Violation("read-corruption-is-reported", what))
    };
    if state.corruption().is_none() {
        return silent("the state reports no corruption");
    }
    drop(state);
    match RocksState::open(dir, &owner(1), options()) {
        Err(StateOpenError::Corrupt { .. }) => Ok(Stats {
            flips_met: 1,
            ..Stats::default()
        }),
        Err(error) => Err(own_failure(error)),
        Ok(_) => silent("the state opens again"),
    }
}

/// Reads the whole state. Returns the error if a read failed.
fn read(state: &RocksState, known: &Pairs, corruption: &str) -> Result<Option<String>, Failure> {
    match contents(state) {
        Err(Failure::Harness(error)) => Ok(Some(error)),
        Err(violation) => Err(violation),
        Ok((COMMITS, found)) if found == *known => Ok(None),
        Ok((marker, found)) => {
            let what = format!(
                "{corruption}, and it shows {} of {} pairs at commit {marker} without an error",
                found.len(),
                known.len()
            );
            Err(Failure::Violation("corruption-is-never-served", what))
        }
    }
}

/// Flips one random bit in the largest `.sst` file. RocksDB may remove files at any moment.
fn flip(rng: &mut Rng, dir: &Path) -> Result<String, Failure> {
    let mut largest: Option<(u64, PathBuf)> = None;
    for entry in fs::read_dir(dir).map_err(own_failure)? {
        let path = entry.map_err(own_failure)?.path();
        let bytes = path.metadata().map_or(0, |metadata| metadata.len());
        if path.extension().is_some_and(|it| it == "sst") {
            largest = largest.max(Some((bytes, path)));
        }
    }
    let (bytes, path) = largest.ok_or_else(|| own_failure("nothing reached the disk"))?;
    let at = rng.below(bytes);
    match crate::corruption::try_flip_bit(&path, at) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => flip(rng, dir),
        flipped => flipped
            .map(|()| format!("a bit flipped at byte {at} of {bytes}"))
            .map_err(own_failure),
    }
}
