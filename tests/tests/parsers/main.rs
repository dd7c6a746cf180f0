//! Fuzzes the parsers that read users' bytes in the node's own process, with inputs up to their size limits.
//!
//! No input may panic, overflow a worker's stack, or take more memory than its parser's bound. This is a program of its
//! own, because a counting allocator counts for a whole program.
mod inputs;
mod targets;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use harness::rng::Rng;
use harness::tier;
use rustix::time::{ClockId, clock_gettime};

use crate::targets::Target;

/// The stack of tokio's workers and blocking threads.
const STACK_BYTES: usize = 2 << 20;
/// A run that has had no valid input goes on for at most this many inputs.
const INPUTS_UNTIL_VALID_MAX: u64 = 1_000;
const LONG_RUN: Duration = Duration::from_mins(5);
/// A parser that takes more CPU time for one input is not linear.
const INPUT_TIME_MAX: Duration = Duration::from_secs(10);

/// Tries inputs while `goes_on` returns true for the number of the next one. The seed and that number determine it.
fn fuzz(target: &Target, goes_on: impl Fn(u64) -> bool) {
    let seed = tier::seed();
    let samples = (target.samples)();
    let mut tried = 0;
    let mut accepted = 0;
    let mut peak_bytes = 0;
    let mut slowest = Duration::ZERO;
    while goes_on(tried) || accepted == 0 && tried < INPUTS_UNTIL_VALID_MAX {
        let name = format!("{}: input {tried} of seed {seed}", target.name);
        let rng = &mut Rng::for_purpose(seed, &name);
        let is_non_ascii = tried < target.quick_inputs;
        let input = inputs::generate(&samples, target.bytes_max, is_non_ascii, rng);
        let began = cpu_time();
        let parse = AssertUnwindSafe(|| {
            allocation_counter::measure(|| accepted += u64::from((target.parse)(&input, rng)))
        });
        let memory = catch_unwind(parse).unwrap_or_else(|_| panic!("{name} caused a panic"));
        peak_bytes = peak_bytes.max(memory.bytes_max);
        assert!(
            peak_bytes <= target.memory_max,
            "{name} took {peak_bytes} bytes"
        );
        slowest = slowest.max(cpu_time().saturating_sub(began));
        tried += 1;
    }
    println!(
        "{}: {tried} inputs, {accepted} accepted; at most {peak_bytes} bytes and {slowest:?}",
        target.name
    );
    assert!(accepted > 0, "{} accepted no input", target.name);
    tier::assert_fast(slowest, INPUT_TIME_MAX);
}

/// Returns the CPU time of this thread.
fn cpu_time() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    time.try_into().expect("it is not negative")
}

fn on_a_workers_stack(target: &Target, goes_on: impl Fn(u64) -> bool + Send) {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name(target.name.to_owned());
        let thread = thread.stack_size(STACK_BYTES);
        let spawned = thread.spawn_scoped(scope, || fuzz(target, goes_on));
        spawned.expect("a thread can be started");
    });
}

macro_rules! fuzzers {
    ($($parser:ident: $target:expr,)*) => {$(
        mod $parser {
            use super::*;

            #[test]
            fn long_non_ascii_inputs_stay_within_bounds() {
                on_a_workers_stack(&$target, |number| number < $target.quick_inputs);
            }

            #[test]
            #[ignore = "long: fuzzes for five minutes"]
            fn survives_fuzzing() {
                let began = Instant::now();
                on_a_workers_stack(&$target, |_| began.elapsed() < LONG_RUN);
            }
        }
    )*};
}

fuzzers! {
    captions: targets::CAPTIONS,
    forms: targets::FORMS,
    multipart: targets::MULTIPART,
    containers: targets::CONTAINERS,
    activities: targets::ACTIVITIES,
    search_queries: targets::SEARCH_QUERIES,
}
