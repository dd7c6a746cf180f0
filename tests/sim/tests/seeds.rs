//! Runs the simulator in CI: fixed seeds, scripts, and one seed twice to check determinism.
//! `make explore` and `make sim` run new seeds.
use std::path::Path;
use std::process::{Command, Output};

use harness::tier;
use sim::scenario::SCENARIOS;

/// First seed and number of the fixed seeds, so that a code change shows against older runs.
const FIXED: (u64, u64) = (1, 50);
/// Number of seeds with the profile `machines`.
const MACHINES: &str = "8";
/// Number of seeds that depend on `YIN_SEED`, in `make explore` and in long runs.
const NEW: usize = 100;
const NEW_LONG: usize = 1_000;

fn sim(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_sim"))
        .args(arguments)
        .output()
        .expect("the simulator starts")
}

/// Returns the output of a run that passed.
#[track_caller]
fn passed(output: &Output) -> String {
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    let errors = String::from_utf8_lossy(&output.stderr);
    // Omit the seeds that passed, so that a truncated CI log still shows the cause.
    let failures = stdout.lines().filter(|line| !line.contains(" pass: "));
    assert!(
        output.status.success(),
        "{}\n{}\n{errors}",
        output.status,
        failures.collect::<Vec<_>>().join("\n")
    );
    stdout
}

fn traced(seed: u64, file: &Path) -> Vec<u8> {
    let file = file.to_str().expect("a temporary path is text");
    let seed = seed.to_string();
    passed(&sim(&["--seed", &seed, "--seconds", "10", "--trace", file]));
    std::fs::read(file).expect("the trace was written")
}

/// Returns the sum of a count of `Coverage` over all runs.
fn total(stdout: &str, name: &str) -> u64 {
    let label = format!(" {name}: ");
    let counts = stdout.split(&label).skip(1);
    let counts = counts.filter_map(|rest| rest.split([',', ' ']).next()?.parse::<u64>().ok());
    counts.sum()
}

/// The same seed gives the same trace, byte for byte. Another seed gives another trace.
#[test]
fn a_seed_repeats_bit_for_bit() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let [first, again, other] = ["first", "again", "other"].map(|name| dir.path().join(name));
    for seed in [7, 42] {
        let trace = traced(seed, &first);
        assert!(trace.len() > 10_000, "{} bytes are no run", trace.len());
        assert!(
            trace == traced(seed, &again),
            "seed {seed} differs from itself"
        );
        assert!(
            trace != traced(seed + 1, &other),
            "seed {seed} is its neighbour"
        );
    }
}

#[test]
fn seeds_with_learners_pass() {
    let count = if tier::is_long() { "6" } else { "2" };
    passed(&sim(&["--seed", "1", "--count", count, "--learners", "3"]));
}

#[test]
fn the_first_seeds_pass() {
    let stdout = passed(&sim(&["--seed", "1", "--count", "10"]));
    for name in ["settings", "transcodes", "deletions", "views", "uploads"] {
        assert!(total(&stdout, name) > 0, "no {name}");
    }
    passed(&sim(&[
        "--seed",
        "1",
        "--count",
        "2",
        "--seconds",
        "20",
        "--profile",
        "machines",
    ]));
}

#[test]
#[ignore = "long: about ten CPU minutes"]
fn fixed_seeds_pass() {
    let (first, count) = FIXED;
    let stdout = passed(&sim(&[
        "--seed",
        &first.to_string(),
        "--count",
        &count.to_string(),
    ]));
    println!("{stdout}");
    assert!(total(&stdout, "rotations") > 0, "no keys were rotated");
    assert!(total(&stdout, "releases") > 0, "no original was released");
    // Registrations read a setting, so nodes that applied one by different settings would differ.
    assert!(
        total(&stdout, "settings") > count,
        "settings hardly changed"
    );
    assert!(
        total(&stdout, "transcodes") > count,
        "hardly any job finished"
    );
    assert!(total(&stdout, "deletions") > count, "hardly any deletions");
    assert!(total(&stdout, "views") > count, "hardly any views");
    assert!(total(&stdout, "uploads") > count, "hardly any uploads");
    for name in ["group_changes", "group_reads", "remixes"] {
        assert!(total(&stdout, name) > count, "hardly any {name}");
    }
    assert!(total(&stdout, "group_purges") > 0, "no group was purged");
    for name in ["refinements", "remix_chains", "remix_purges"] {
        assert!(total(&stdout, name) > 0, "no {name}");
    }
    let machines = passed(&sim(&[
        "--seed",
        "1",
        "--count",
        MACHINES,
        "--seconds",
        "20",
        "--profile",
        "machines",
    ]));
    println!("{machines}");
}

#[test]
fn peers_end_with_exactly_the_videos_that_may_leave() {
    let stdout = passed(&sim(&[
        "--seed",
        "1",
        "--count",
        "3",
        "--profile",
        "federation",
    ]));
    assert!(total(&stdout, "withdrawals") > 20, "{stdout}");
}

#[test]
fn scripts_reach_their_situations_and_pass() {
    for script in sim::script::SCRIPTS {
        let seed = tier::seed().to_string();
        passed(&sim(&[
            "--seed",
            &seed,
            "--seconds",
            "1",
            "--script",
            script.name,
        ]));
    }
}

#[test]
#[ignore = "long: about three CPU minutes"]
fn scenarios_stay_within_their_budgets() {
    let seed = tier::seed().to_string();
    for name in SCENARIOS.iter().map(|it| it.name) {
        passed(&sim(&["--seed", &seed, "--scenario", name]));
    }
}

#[test]
#[ignore = "long: with a constant seed, these are only more fixed seeds; `make explore` varies it"]
fn new_seeds_pass() {
    let first = (tier::seed() * 1_000).to_string();
    let count = if tier::is_long() { NEW_LONG } else { NEW };
    let stdout = passed(&sim(&["--seed", &first, "--count", &count.to_string()]));
    println!("{stdout}");
    let runs = stdout.lines().filter(|line| line.starts_with("seed "));
    assert_eq!(runs.count(), count);
}

/// Without the extension, these runs would have no fault and be inconclusive.
#[test]
#[ignore = "long: about a CPU minute or more"]
fn faults_continue_until_coverage_is_sufficient() {
    passed(&sim(&["--seed", "1", "--count", "6", "--seconds", "0"]));
}

/// A check that cannot fail proves nothing, so the history is corrupted first.
#[test]
fn checker_detects_corrupted_history() {
    let output = sim(&["--seed", "7", "--seconds", "5", "--canary"]);
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(1), "{stdout}");
    assert!(stdout.contains("reproduce: sim --seed 7"), "{stdout}");
}
