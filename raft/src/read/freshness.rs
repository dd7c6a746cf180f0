//! Bounds the staleness of this node's state without comparing clocks.
//!
//! This node requests a read index from the leader, and records when it sent the request. The index covers
//! everything committed before that time. Once this node has applied the log up to the index, its state is
//! therefore complete up to the time of the request, by its own clock:
//!
//! ```text
//! node 2's clock
//! 12.000 s        requests the commit index from the leader
//! 12.080 s        receives the response: 700
//! 12.090 s        has applied entry 700: its state is complete up to 12.000 s
//! 12.300 s        responds to a client: "at most 300 ms stale"
//! 17.000 s        partitioned since then: "at most 5000 ms stale"
//! ```
use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

/// A node that lags keeps this many responses that it has not reached yet. With more, the bound gets coarser.
const PROOFS_MAX: usize = 16;

/// The responses of leaders that say up to when a state is complete.
#[derive(Debug, Default)]
pub(crate) struct Proofs(Mutex<VecDeque<IndexProof>>);

/// A state with the log up to `index` has everything that was committed before `requested`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct IndexProof {
    /// By this node's boot clock.
    requested: Duration,
    index: u64,
}

impl Proofs {
    /// Records the response `index` to a request that this node sent at `requested`. `applied`: how far it has
    /// applied the log.
    pub(crate) fn note(&self, requested: Duration, index: u64, applied: u64) {
        let mut proofs = self.lock();
        if proofs
            .iter()
            .any(|it| it.requested >= requested && it.index <= index)
        {
            return;
        }
        // Kept in ascending order of both.
        proofs.retain(|it| it.requested > requested || it.index < index);
        let place = proofs.partition_point(|it| it.requested < requested);
        proofs.insert(place, IndexProof { requested, index });
        // A view from a moment ago may still need the last proof but one.
        while proofs.get(2).is_some_and(|it| it.index <= applied) {
            proofs.pop_front();
        }
        if proofs.len() > PROOFS_MAX {
            proofs.remove(PROOFS_MAX / 2);
        }
    }

    /// Returns the time up to which a state with the log up to `index` is complete; `None` if that is not
    /// known.
    pub(crate) fn complete_until(&self, index: u64) -> Option<Duration> {
        let proofs = self.lock();
        let mut latest_first = proofs.iter().rev();
        let proof = latest_first.find(|it| it.index <= index)?;
        Some(proof.requested)
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<IndexProof>> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn a_state_is_complete_up_to_the_last_request_whose_index_it_has() {
        let proofs = Proofs::default();
        assert_eq!(proofs.complete_until(u64::MAX), None);
        for (requested, index) in [(100, 7), (300, 9), (200, 8)] {
            proofs.note(ms(requested), index, 7);
        }
        let complete = [6, 7, 8, 9, 99].map(|index| proofs.complete_until(index));
        let expected = [None, Some(100), Some(200), Some(300), Some(300)];
        assert_eq!(complete, expected.map(|it| it.map(ms)));
    }

    #[test]
    fn a_less_recent_response_changes_nothing() {
        let proofs = Proofs::default();
        proofs.note(ms(200), 8, 0);
        proofs.note(ms(100), 9, 0);
        assert_eq!(proofs.complete_until(9), Some(ms(200)));
        assert_eq!(proofs.lock().len(), 1);
        // While nothing is written, the index stays.
        proofs.note(ms(300), 8, 0);
        assert_eq!(proofs.complete_until(8), Some(ms(300)));
        assert_eq!(proofs.lock().len(), 1);
    }

    #[test]
    fn a_node_that_lags_for_long_keeps_its_first_and_its_last_proof() {
        let proofs = Proofs::default();
        for number in 1..=1_000 {
            proofs.note(ms(number), number, 1);
        }
        assert_eq!(proofs.lock().len(), PROOFS_MAX);
        assert_eq!(proofs.complete_until(1), Some(ms(1)));
        assert_eq!(proofs.complete_until(1_000), Some(ms(1_000)));
        proofs.note(ms(1_001), 1_001, 1_000);
        assert_eq!(proofs.lock().len(), 3);
        assert_eq!(proofs.complete_until(1_000), Some(ms(1_000)));
    }
}
