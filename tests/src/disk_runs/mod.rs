//! Tests the real storage engines, the segment log and RocksDB, on a real directory. The seed determines
//! what is truncated, corrupted and killed.
//!
//! The simulator replaces both engines, so these tests cover them. [`log`] corrupts the log's files, and
//! [`flip`] those of an open state. [`state`] kills a process during commits, and [`install`] during
//! snapshot installation.
mod flip;
pub mod install;
mod log;
pub mod state;

use std::fmt;
use std::fs;
use std::ops::AddAssign;
use std::path::Path;

use storage::directory_owner::DirectoryOwner;

use harness::rng::Rng;

/// Why a seed did not pass.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// A broken law: its name, and what was seen.
    Violation(&'static str, String),
    /// The test itself could not do its work.
    Harness(String),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Violation(law, what) => write!(f, "violation of {law}: {what}"),
            Self::Harness(reason) => write!(f, "the harness failed: {reason}"),
        }
    }
}

/// Turns an error into a failure of the test itself.
pub(crate) fn own_failure(error: impl fmt::Display) -> Failure {
    Failure::Harness(error.to_string())
}

/// Counts of events. A run in which one of them is 0 proves little.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Corrupt logs that did not open, and logs that opened because the corruption changed nothing.
    pub rejected: u64,
    pub untouched: u64,
    /// Flipped bits in an open state that a read found, and that no read found.
    pub flips_met: u64,
    pub flips_unmet: u64,
    /// Processes killed while committing, and commits that were lost.
    pub state_kills: u64,
    pub commits_lost: u64,
    pub snapshots: u64,
    pub kills: u64,
}

impl AddAssign for Stats {
    fn add_assign(&mut self, other: Self) {
        self.rejected += other.rejected;
        self.untouched += other.untouched;
        self.flips_met += other.flips_met;
        self.flips_unmet += other.flips_unmet;
        self.state_kills += other.state_kills;
        self.commits_lost += other.commits_lost;
        self.snapshots += other.snapshots;
        self.kills += other.kills;
    }
}

impl fmt::Display for Stats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "corrupted logs: {} rejected, {} unaffected; bits flipped in open states: {} detected, {} never read; {} \
             kills while committing with {} commits lost; {} snapshots, {} kills while installing",
            self.rejected,
            self.untouched,
            self.flips_met,
            self.flips_unmet,
            self.state_kills,
            self.commits_lost,
            self.snapshots,
            self.kills
        )
    }
}

impl Stats {
    /// Returns whether everything happened at least once.
    #[must_use]
    pub fn is_conclusive(&self) -> bool {
        let all = [
            self.rejected,
            self.untouched,
            self.flips_met,
            self.state_kills,
            self.commits_lost,
            self.snapshots,
            self.kills,
        ];
        all.iter().all(|count| *count > 0)
    }
}

/// Plays one seed in an empty directory under `scratch`. `me` is this program, which also runs as
/// the child processes that are killed.
///
/// # Errors
/// [`Failure`].
pub fn run_seed(seed: u64, scratch: &Path, me: &Path) -> Result<Stats, Failure> {
    let mut rng = Rng::new(seed);
    let mut stats = Stats::default();
    for _ in 0..4 {
        let dir = tempfile::tempdir_in(scratch).map_err(own_failure)?;
        stats += log::play(&mut rng, dir.path())?;
    }
    let dir = tempfile::tempdir_in(scratch).map_err(own_failure)?;
    stats += flip::play(&mut rng, dir.path())?;
    let dir = tempfile::tempdir_in(scratch).map_err(own_failure)?;
    stats += state::play(&mut rng, dir.path(), me)?;
    let dir = tempfile::tempdir_in(scratch).map_err(own_failure)?;
    stats += install::play(&mut rng, dir.path(), me)?;
    Ok(stats)
}

fn owner(node: u64) -> DirectoryOwner {
    DirectoryOwner {
        cluster_id: "00112233445566778899aabbccddeeff".to_owned(),
        node,
        incarnation: [7; 16],
    }
}

/// Copies the files as they are, unsynced writes included: what a killed process would leave.
fn copy_dir(from: &Path, to: &Path) -> std::io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_dir(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}
