//! A wall clock for each node that can jump and drift. A small library in the node adds an offset
//! from a file.
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};

use crate::preload;
use crate::process::path;

const SOURCE: &str = include_str!("clock.c");

/// The wall clock of one node.
#[derive(Clone, Debug)]
pub struct Clock {
    library: PathBuf,
    /// The file that the node has mapped.
    pub setting: PathBuf,
}

/// Builds the library that all clocks of a run share.
pub fn build(dir: &Path) -> Result<PathBuf> {
    preload::build(dir, "clock.so", SOURCE)
}

impl Clock {
    /// Builds the library and a clock that uses it, both into `dir`.
    pub fn build(dir: &Path) -> Result<Self> {
        Self::new(build(dir)?, dir.join("clock"))
    }

    /// At first the clock is right.
    ///
    /// # Errors
    /// When the file `setting` cannot be written.
    pub fn new(library: PathBuf, setting: PathBuf) -> Result<Self> {
        let clock = Self { library, setting };
        clock.set(0, 0)?;
        Ok(clock)
    }

    /// From now on the clock is `offset_ns` ahead and gains `rate_ppm` microseconds a second.
    pub fn set(&self, offset_ns: i64, rate_ppm: i64) -> Result<()> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let now = now.context("this machine's clock is before 1970")?;
        let since = i64::try_from(now.as_nanos()).context("this machine's clock is wrong")?;
        let numbers = [offset_ns, rate_ppm, since].map(i64::to_ne_bytes);
        // In place, because the node has the file mapped. For a moment it may read a half-written
        // value: one more wrong time.
        let mut options = File::options();
        let file = options.write(true).create(true).truncate(false);
        let file = file.open(&self.setting).context("opening the clock")?;
        let bytes = numbers.concat();
        file.write_all_at(&bytes, 0).context("setting the clock")
    }

    /// From now on the clock is `seconds` ahead; negative: behind.
    pub fn set_ahead(&self, seconds: i64) -> Result<()> {
        self.set(seconds * 1_000_000_000, 0)
    }

    /// Returns the environment variables that make a process use this clock.
    pub fn environment(&self) -> Vec<(String, String)> {
        let variables = [
            ("LD_PRELOAD", &self.library),
            ("JEPSEN_CLOCK", &self.setting),
        ];
        let variables = variables.map(|(name, file)| (name.to_owned(), path(file).to_owned()));
        variables.to_vec()
    }

    /// Like [`Self::environment`], but NTP confirms this clock.
    pub fn true_environment(&self) -> Vec<(String, String)> {
        let mut variables = self.environment();
        variables.push(("JEPSEN_CLOCK_IS_TRUE".to_owned(), "1".to_owned()));
        variables
    }
}
