//! Runs a limited number of random histories against the state machine, and against the storage
//! engines. The binaries `model` and `disk` run more.
use std::path::Path;

use harness::tier;
use tests::disk_runs;
use tests::model_runs::{run_seed, run_seeds};

const STEPS: u64 = 300;

#[test]
fn four_histories_violate_no_invariant() {
    run_seeds(1, 4, STEPS).unwrap_or_else(|violation| panic!("{violation}"));
}

#[test]
fn slow_fixed_seeds_violate_no_invariant() {
    let (short, long) = if tier::is_long() { (296, 8) } else { (100, 3) };
    let mut stats = run_seeds(5, short, STEPS).unwrap_or_else(|violation| panic!("{violation}"));
    // Some bugs need long histories, and so do operations that depend on a rare earlier one.
    stats += run_seeds(1_000_000, long, 4_000).unwrap_or_else(|violation| panic!("{violation}"));
    // About one history in a thousand releases an original.
    stats += run_seeds(836, 1, STEPS).unwrap_or_else(|violation| panic!("{violation}"));
    // Only golden scripts cover these. Add every new command to `steps.rs` and to the oracle.
    // Remote activities have their own histories, in the model's `suite/remote/histories.rs`.
    let operational = "RegisterUntracked LoginUntracked PublishUncleaned ConfigureUnchecked MarkBucket ClaimBucket ReportTraffic StartTimeline ReportBackup EditTitle CountVideos Receive CheckNotes ReceiveSuspended";
    // Continues until everything is covered, so that a change of the generator cannot lose a rare case by chance.
    for from in (301..5_000).step_by(20) {
        if stats.gaps().is_empty() && stats.untested().join(" ") == operational {
            break;
        }
        stats += run_seeds(from, 20, STEPS).unwrap_or_else(|violation| panic!("{violation}"));
    }
    assert!(stats.gaps().is_empty(), "{stats}");
    assert_eq!(stats.untested().join(" "), operational);
}

/// The seeds follow from `YIN_SEED`. A failure prints the command that repeats it.
#[test]
#[ignore = "long: with a constant seed, these are only more fixed seeds; `make explore` varies it"]
fn new_seeds_violate_no_invariant() {
    let from = tier::seed() << 16;
    let seeds = if tier::is_long() { 20_000 } else { 500 };
    let played = run_seeds(from, seeds, STEPS);
    played.unwrap_or_else(|violation| panic!("{violation}"));
}

#[test]
fn a_seed_is_a_history() {
    let once = run_seed(7, STEPS).unwrap_or_else(|violation| panic!("{violation}"));
    let again = run_seed(7, STEPS).unwrap_or_else(|violation| panic!("{violation}"));
    assert_eq!(once, again);
    let other = run_seed(8, STEPS).unwrap_or_else(|violation| panic!("{violation}"));
    assert_ne!(once, other);
}

/// Corrupts, cuts and kills the log and RocksDB on a real directory.
#[test]
fn slow_engines_violate_no_invariant() {
    let scratch = tempfile::tempdir().expect("a directory for the files");
    let me = Path::new(env!("CARGO_BIN_EXE_disk"));
    let mut stats = disk_runs::Stats::default();
    // What a kill loses depends on timing, so this continues until every kind of outcome has occurred.
    for seed in 1..=120 {
        if seed > 12 && stats.is_conclusive() {
            break;
        }
        let played = disk_runs::run_seed(seed, scratch.path(), me);
        stats += played.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
    }
    assert!(stats.is_conclusive(), "{stats}");
}
