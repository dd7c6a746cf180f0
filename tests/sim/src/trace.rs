//! The trace of a run, one line per event. It is always hashed, so that runs can be compared, and
//! optionally written to a file.
use std::collections::VecDeque;
use std::fmt;
use std::fs::File;
use std::hash::{DefaultHasher, Hasher};
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;

use super::clock;

/// Number of lines that are printed with a violation.
const LAST: usize = 60;

/// Clones share it.
#[derive(Clone, Default)]
pub struct Trace(Arc<Mutex<Inner>>);

#[derive(Default)]
struct Inner {
    hasher: DefaultHasher,
    lines: u64,
    last: VecDeque<String>,
    file: Option<BufWriter<File>>,
    broken: Option<io::Error>,
}

impl Trace {
    /// Returns a trace that is also written to this file.
    pub fn to_file(path: &Path) -> io::Result<Self> {
        let inner = Inner {
            file: Some(BufWriter::new(File::create(path)?)),
            ..Inner::default()
        };
        Ok(Self(Arc::new(Mutex::new(inner))))
    }

    /// Adds a line. It begins with the simulated time.
    pub(crate) fn note(&self, what: fmt::Arguments<'_>) {
        let line = format!("{:>7} {what}", clock::now_ms());
        let mut inner = self.0.lock();
        inner.hasher.write(line.as_bytes());
        inner.hasher.write_u8(b'\n');
        inner.lines += 1;
        if let Some(file) = &mut inner.file
            && let Err(error) = writeln!(file, "{line}")
        {
            inner.broken.get_or_insert(error);
        }
        if inner.last.len() == LAST {
            inner.last.pop_front();
        }
        inner.last.push_back(line);
    }

    /// Returns the number of lines and their hash.
    pub fn digest(&self) -> (u64, u64) {
        let inner = self.0.lock();
        (inner.lines, inner.hasher.finish())
    }

    /// Returns the last lines.
    pub(crate) fn last(&self) -> Vec<String> {
        self.0.lock().last.iter().cloned().collect()
    }

    /// Writes buffered lines to the file.
    pub fn finish(&self) -> io::Result<()> {
        let mut inner = self.0.lock();
        if let Some(error) = inner.broken.take() {
            return Err(error);
        }
        inner.file.as_mut().map_or(Ok(()), Write::flush)
    }
}

/// Adds a formatted line to a [`Trace`].
macro_rules! note {
    ($trace:expr, $($what:tt)*) => { $trace.note(format_args!($($what)*)) };
}
pub(crate) use note;

/// Returns a short hash, the same in every process.
pub(crate) fn stamp(bytes: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(bytes);
    hasher.finish()
}
