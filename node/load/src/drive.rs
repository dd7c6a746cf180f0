//! Starts operations and times them.
//!
//! *Closed loop*: each connection starts its next operation when the last one has ended. A slow
//! server therefore gets less load, which is right for measuring maximum throughput.
//!
//! *Open loop*: operations arrive on a schedule that is fixed before the run, and latency counts
//! from the scheduled moment. Example: a server stalls for 500 ms at 1,000 arrivals a second. The
//! 500 operations that arrive meanwhile all count with their waiting time, 250 ms on average.
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::cpu;
use crate::error::LoadError;
use crate::record::{Record, Window};
use crate::stats::Stats;
use crate::work::Work;
use crate::worker::Worker;

/// How operations are started.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Pace {
    Closed,
    /// Needs [`Until::Time`].
    Open {
        per_second: f64,
    },
}

/// When a run ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Until {
    /// After this time, which starts at the end of the warm-up.
    Time(Duration),
    /// After this number of operations.
    Count(u64),
}

#[derive(Clone, Copy, Debug)]
pub struct Plan {
    pub connections: usize,
    pub pace: Pace,
    pub until: Until,
    /// Operations that end during the warm-up are not counted.
    pub warm_up: Duration,
    /// Number of client threads; at most one per connection is started.
    pub threads: usize,
    pub seed: u64,
}

/// Reported to the caller of `drive` on its own thread, so that it can read its own counters
/// then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// The window begins.
    Begin,
    /// The window has ended.
    End,
}

/// Runs the plan and blocks until its end.
///
/// # Errors
/// [`LoadError::Broken`] when a node cannot be reached or a thread cannot be started. Later failures
/// are counted in the results.
pub fn drive<W: Work>(
    plan: &Plan,
    work: &W,
    report: &mut dyn FnMut(Moment),
) -> Result<Stats, LoadError> {
    let pool = WorkerPool::hire(plan, work)?;
    pool.await_ready()?;
    let begin = Instant::now() + plan.warm_up;
    let window = Window {
        begin,
        end: match plan.until {
            Until::Time(length) => Some(begin + length),
            Until::Count(_) => None,
        },
    };
    pool.start(window)?;
    wait_until(begin);
    let before = cpu::own();
    report(Moment::Begin);
    let (record, used, length) = match window.end {
        Some(end) => {
            let end = pool.await_end(end, work);
            let used = cpu::own().saturating_sub(before);
            report(Moment::End);
            (pool.finish()?, used, end.duration_since(begin))
        }
        None => {
            let record = pool.finish()?;
            let used = cpu::own().saturating_sub(before);
            report(Moment::End);
            (record, used, begin.elapsed())
        }
    };
    Ok(Stats {
        scenario: work.name().to_owned(),
        connections: plan.connections,
        rate: match plan.pace {
            Pace::Closed => None,
            Pace::Open { per_second } => Some(per_second),
        },
        ..Stats::new(&record, length, used)
    })
}

/// The threads of one run.
struct WorkerPool {
    ready: Receiver<Result<(), LoadError>>,
    starts: Vec<SyncSender<Window>>,
    threads: Vec<JoinHandle<Result<Record, LoadError>>>,
}

impl WorkerPool {
    fn hire<W: Work>(plan: &Plan, work: &W) -> Result<Self, LoadError> {
        let count = plan.threads.clamp(1, plan.connections.max(1));
        let left = Arc::new(AtomicU64::new(match plan.until {
            Until::Count(count) => count,
            Until::Time(_) => u64::MAX,
        }));
        let (report_ready, ready) = sync_channel(count);
        let mut starts = Vec::new();
        let mut threads = Vec::new();
        for number in 0..count {
            let (start, started) = sync_channel(1);
            let worker = Worker {
                plan: *plan,
                work: work.clone(),
                number,
                count,
                left: Arc::clone(&left),
            };
            let report_ready = report_ready.clone();
            // If a later thread cannot be started, the channels are dropped and the earlier threads
            // end.
            let thread = std::thread::Builder::new()
                .name(format!("load-{number}"))
                .spawn(move || worker.work(&report_ready, &started))
                .map_err(|error| LoadError::Broken(format!("starting a thread: {error}")))?;
            starts.push(start);
            threads.push(thread);
        }
        Ok(Self {
            ready,
            starts,
            threads,
        })
    }

    /// Waits until all clients are connected, since connecting is not measured.
    fn await_ready(&self) -> Result<(), LoadError> {
        for _ in &self.threads {
            self.ready.recv().map_err(|_| ended())??;
        }
        Ok(())
    }

    fn start(&self, window: Window) -> Result<(), LoadError> {
        self.starts
            .iter()
            .try_for_each(|start| start.send(window).map_err(|_| ended()))
    }

    /// Waits for the end of the window and returns its moment. That is earlier than `end` when the
    /// work has enough operations.
    fn await_end<W: Work>(&self, end: Instant, work: &W) -> Instant {
        // The threads send nothing more on this channel. So the call returns at the timeout, or as
        // soon as all threads have ended.
        let left = end.saturating_duration_since(Instant::now());
        if self.ready.recv_timeout(left).is_err() && work.is_enough() {
            return end.min(Instant::now());
        }
        wait_until(end);
        end
    }

    fn finish(self) -> Result<Record, LoadError> {
        let mut whole = Record::new();
        for thread in self.threads {
            whole.add(&thread.join().map_err(|_| ended())??);
        }
        Ok(whole)
    }
}

fn ended() -> LoadError {
    LoadError::Broken("a client thread exited unexpectedly".to_owned())
}

fn wait_until(moment: Instant) {
    std::thread::sleep(moment.saturating_duration_since(Instant::now()));
}
