//! The checkers accept every correct history.
use checkers::verdict::Verdict;
use harness::rng::Rng;

use crate::store::{ROUGH, history};
use crate::{SUBJECTS, evaluate};

const HISTORIES: u64 = 10_000;

#[test]
fn slow_ten_thousand_clean_histories_raise_no_alarm() {
    let mut unknown = 0;
    for seed in 0..HISTORIES {
        let subject = SUBJECTS[usize::try_from(seed).unwrap() % SUBJECTS.len()];
        let mut rng = Rng::new(seed);
        let steps = 20 + rng.index(180);
        let clients = 1 + rng.index(7);
        let history = history(subject, steps, clients, ROUGH, &mut rng);
        match evaluate(subject, &history) {
            Verdict::Valid => {}
            // Too short to contain a read.
            Verdict::Unknown { .. } => unknown += 1,
            Verdict::Invalid { reason, operations } => {
                panic!("{subject:?}, seed {seed}: {reason} {operations:?}")
            }
        }
    }
    assert!(unknown * 100 < HISTORIES, "{unknown} were not decided");
}
