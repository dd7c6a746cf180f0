//! Tests the latencies that closed-loop and open-loop runs record, against stalling and fast
//! servers.
use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use load::{LoadError, Moment, Pace, Plan, Until, Work, drive};

/// A server that stalls once per connection, for `length`, and is quick otherwise.
#[derive(Clone)]
struct StallingWork {
    length: Duration,
    operations: Arc<AtomicU64>,
}

impl StallingWork {
    fn new(length: Duration) -> Self {
        Self {
            length,
            operations: Arc::default(),
        }
    }
}

impl Work for StallingWork {
    type Client = Cell<bool>;

    fn name(&self) -> &str {
        "stands still"
    }

    async fn connect(&self, _: usize, _: u64) -> Result<Cell<bool>, LoadError> {
        Ok(Cell::new(false))
    }

    async fn perform(&self, has_stood: &mut Cell<bool>) -> Result<(), LoadError> {
        self.operations.fetch_add(1, Ordering::Relaxed);
        if !has_stood.replace(true) {
            tokio::time::sleep(self.length).await;
        }
        Ok(())
    }
}

fn plan(pace: Pace, until: Until) -> Plan {
    Plan {
        connections: 1,
        pace,
        until,
        warm_up: Duration::ZERO,
        threads: 1,
        seed: 1,
    }
}

#[test]
fn an_open_loop_charges_for_everybody_who_came_meanwhile() {
    let work = StallingWork::new(Duration::from_millis(500));
    let pace = Pace::Open {
        per_second: 1_000.0,
    };
    let plan = plan(pace, Until::Time(Duration::from_millis(1_000)));
    let stats = drive(&plan, &work, &mut |_| {}).unwrap();
    assert_eq!(stats.rate, Some(1_000.0));
    let served = work.operations.load(Ordering::Relaxed);
    // Half of the operations arrived during the stall and waited 250 ms on average. A busy machine only adds to that.
    let median = stats.latency.p50_us;
    let p90 = stats.latency.p90_us;
    assert!(p90 >= 300_000.0 && served < 1_150, "{served}: {stats:?}");
    if harness::tier::is_long() {
        let is_exact = (100.0..150_000.0).contains(&median) && p90 < 900_000.0 && served >= 850;
        assert!(is_exact, "{served}: {stats:?}");
    }
}

#[test]
fn a_closed_loop_counts_one_slow_operation_once() {
    let work = StallingWork::new(Duration::from_millis(200));
    let stats = drive(
        &plan(Pace::Closed, Until::Count(10_000)),
        &work,
        &mut |_| {},
    )
    .unwrap();
    assert_eq!(stats.done, 10_000);
    assert!(stats.latency.max_us >= 199_000.0, "{:?}", stats.latency);
    assert!(stats.latency.p999_us < 100_000.0, "{:?}", stats.latency);
}

/// Only its first operation fails.
#[derive(Clone, Default)]
struct FailsFirst(Arc<AtomicU64>);

impl Work for FailsFirst {
    type Client = ();

    fn name(&self) -> &str {
        "fails first"
    }

    async fn connect(&self, _: usize, _: u64) -> Result<(), LoadError> {
        Ok(())
    }

    async fn perform(&self, (): &mut ()) -> Result<(), LoadError> {
        match self.0.fetch_add(1, Ordering::Relaxed) {
            0 => Err(LoadError::Code(1)),
            _ => Ok(()),
        }
    }
}

#[test]
fn slow_the_caller_is_notified_of_the_window_which_excludes_the_warm_up() {
    let work = FailsFirst::default();
    let plan = Plan {
        warm_up: Duration::from_secs(2),
        ..plan(Pace::Closed, Until::Time(Duration::from_secs(2)))
    };
    let mut reported = Vec::new();
    let stats = drive(&plan, &work, &mut |moment| {
        reported.push((moment, work.0.load(Ordering::Relaxed)));
    })
    .unwrap();
    let [(Moment::Begin, before), (Moment::End, after)] = reported[..] else {
        panic!("{reported:?}");
    };
    let all = work.0.load(Ordering::Relaxed);
    assert!(0 < before && before < after, "{reported:?}");
    assert_eq!(stats.error_count(), 0, "the failure was in the warm-up");
    assert!(0 < stats.done && stats.done < all, "{all}: {stats:?}");
}

/// Has enough after [`ENOUGH`] operations.
#[derive(Clone, Default)]
struct HasEnough {
    noted: Arc<AtomicU64>,
    slowest_ns: Arc<AtomicU64>,
}

const ENOUGH: u64 = 50;

impl Work for HasEnough {
    type Client = Cell<bool>;

    fn name(&self) -> &str {
        "has enough"
    }

    async fn connect(&self, _: usize, _: u64) -> Result<Cell<bool>, LoadError> {
        Ok(Cell::new(false))
    }

    async fn perform(&self, has_stood: &mut Cell<bool>) -> Result<(), LoadError> {
        if !has_stood.replace(true) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }

    fn note(&self, due: Instant, end: Instant, became: &Result<(), LoadError>) {
        assert_eq!(*became, Ok(()));
        self.noted.fetch_add(1, Ordering::Relaxed);
        let latency = u64::try_from(end.duration_since(due).as_nanos());
        let latency = latency.expect("a short time");
        self.slowest_ns.fetch_max(latency, Ordering::Relaxed);
    }

    fn is_enough(&self) -> bool {
        self.noted.load(Ordering::Relaxed) >= ENOUGH
    }
}

#[test]
fn an_open_loop_ends_when_it_is_enough_and_every_operation_was_noted() {
    let work = HasEnough::default();
    let pace = Pace::Open {
        per_second: 1_000.0,
    };
    let began = Instant::now();
    let plan = plan(pace, Until::Time(Duration::from_secs(60)));
    let stats = drive(&plan, &work, &mut |_| {}).unwrap();
    assert!(began.elapsed() < Duration::from_secs(30));
    assert!(stats.seconds < 30.0, "{}", stats.seconds);
    let noted = work.noted.load(Ordering::Relaxed);
    assert!(stats.done <= noted, "{}", stats.done);
    let slowest = work.slowest_ns.load(Ordering::Relaxed);
    assert!(slowest >= 19_000_000, "waiting counts: {slowest}");
    let limit = if harness::tier::is_long() {
        1_000
    } else {
        30_000
    };
    assert!((ENOUGH..limit).contains(&noted), "{noted}");
}

/// Accepts the first connection only, and fails every operation.
#[derive(Clone)]
struct Rejecting;

impl Work for Rejecting {
    type Client = ();

    fn name(&self) -> &str {
        "refuses"
    }

    async fn connect(&self, index: usize, _: u64) -> Result<(), LoadError> {
        match index {
            0 => Ok(()),
            _ => Err(LoadError::Broken("refused".to_owned())),
        }
    }

    async fn perform(&self, (): &mut ()) -> Result<(), LoadError> {
        Err(LoadError::Code(1_009))
    }
}

#[test]
fn errors_are_counted_by_message_and_are_no_operations() {
    let stats = drive(
        &plan(Pace::Closed, Until::Count(30)),
        &Rejecting,
        &mut |_| {},
    )
    .unwrap();
    assert_eq!(stats.errors["status_code 1009"], 30);
    assert_eq!((stats.done, stats.latency.max_us), (0, 0.0));
}

#[test]
fn a_server_that_is_not_there_is_reported_before_anything_starts() {
    let plan = Plan {
        connections: 2,
        threads: 2,
        ..plan(Pace::Closed, Until::Count(30))
    };
    let error = drive(&plan, &Rejecting, &mut |_| {}).unwrap_err();
    assert_eq!(error, LoadError::Broken("refused".to_owned()));
}
