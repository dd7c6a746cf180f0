//! Keeps the last inputs of each kind and the faults, so that a failure shows what led to it.
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::Path;

use parking_lot::Mutex;

/// Inputs to keep of each kind. They cover the second between a panic and its discovery.
const KEPT: usize = 200;
/// Faults to keep. Later ones usually follow from them.
const FAULTS_MAX: usize = 20;

/// Shared by all senders of a run.
#[derive(Default)]
pub struct Record(Mutex<Inner>);

#[derive(Default)]
struct Inner {
    kinds: BTreeMap<&'static str, Kind>,
    faults: Vec<String>,
}

#[derive(Default)]
struct Kind {
    sent: u64,
    responded: u64,
    last: VecDeque<Vec<u8>>,
}

impl Record {
    /// Records an input before it is sent. After the first fault, inputs are only counted.
    pub fn sent(&self, kind: &'static str, input: &[u8]) {
        let mut inner = self.0.lock();
        let is_well = inner.faults.is_empty();
        let kind = inner.kinds.entry(kind).or_default();
        kind.sent += 1;
        if is_well {
            kind.last.truncate(KEPT - 1);
            kind.last.push_front(input.to_vec());
        }
    }

    /// Counts a response to an input of this kind.
    pub fn record_response(&self, kind: &'static str) {
        self.0.lock().kinds.entry(kind).or_default().responded += 1;
    }

    /// Records something that must not happen.
    pub fn fault(&self, what: String) {
        let mut inner = self.0.lock();
        if inner.faults.len() < FAULTS_MAX {
            inner.faults.push(what);
        }
    }

    pub fn faults(&self) -> Vec<String> {
        self.0.lock().faults.clone()
    }

    /// Returns how many inputs of each kind were sent, and how many were served.
    pub fn counts(&self) -> BTreeMap<&'static str, (u64, u64)> {
        let inner = self.0.lock();
        let counts = inner.kinds.iter();
        counts
            .map(|(name, kind)| (*name, (kind.sent, kind.responded)))
            .collect()
    }

    /// Writes the last inputs into `dir`, a file each: `requests-001` is the last request before the first
    /// fault was noticed, `requests-002` the one before it.
    pub fn save(&self, dir: &Path) -> io::Result<()> {
        std::fs::create_dir_all(dir)?;
        for (name, kind) in &self.0.lock().kinds {
            for (number, input) in (1..).zip(&kind.last) {
                std::fs::write(dir.join(format!("{name}-{number:03}")), input)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_inputs_before_a_fault_are_kept() {
        let record = Record::default();
        for number in 0..500_u64 {
            record.sent("frames", &number.to_be_bytes());
        }
        record.fault("a panic".to_owned());
        record.sent("frames", b"later");
        record.record_response("frames");
        let dir = tempfile::tempdir().unwrap();
        record.save(dir.path()).unwrap();
        let last = std::fs::read(dir.path().join("frames-001")).unwrap();
        assert_eq!(last, 499_u64.to_be_bytes());
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), KEPT);
        assert_eq!(record.counts()["frames"], (501, 1));
        assert_eq!(record.faults(), ["a panic"]);
    }
}
