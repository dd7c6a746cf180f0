//! One load-generating thread and its share of a run.
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender};
use std::time::{Duration, Instant};

use tokio::sync::Semaphore;
use tokio::task::LocalSet;

use crate::drive::{Pace, Plan, Until};
use crate::error::LoadError;
use crate::record::{Record, Window};
use crate::schedule::arrivals;
use crate::timer::Timer;
use crate::work::Work;

/// Pause of a client after its connection broke, so that failed attempts do not flood the server.
const PAUSE: Duration = Duration::from_millis(10);

/// The task of one thread.
pub(crate) struct Worker<W> {
    pub(crate) plan: Plan,
    pub(crate) work: W,
    /// Number of this thread, below `count`.
    pub(crate) number: usize,
    pub(crate) count: usize,
    /// Number of operations that are not started yet, over all threads.
    pub(crate) left: Arc<AtomicU64>,
}

/// Data that the clients of one thread share.
struct WorkerState<W> {
    work: W,
    window: Window,
    left: Arc<AtomicU64>,
    record: RefCell<Record>,
}

/// Arrivals of an open loop.
struct Queue {
    moments: Vec<Instant>,
    next: Cell<usize>,
    /// Number of arrivals to serve; lowered when the work has enough.
    most: Cell<usize>,
    come: Semaphore,
}

impl<W: Work> Worker<W> {
    /// Connects, reports that on `ready`, waits for the start, runs, and returns the measurements.
    pub(crate) fn work(
        self,
        ready: &SyncSender<Result<(), LoadError>>,
        started: &Receiver<Window>,
    ) -> Result<Record, LoadError> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| LoadError::Broken(format!("starting a runtime: {error}")))?;
        let set = LocalSet::new();
        let connected = set.block_on(&runtime, self.connect());
        let (reported, clients) = match connected {
            Ok(clients) => (Ok(()), clients),
            Err(failure) => (Err(failure), Vec::new()),
        };
        let (true, Ok(window)) = (ready.send(reported).is_ok(), started.recv()) else {
            return Ok(Record::new());
        };
        set.block_on(&runtime, self.run(clients, window))
    }

    async fn connect(&self) -> Result<Vec<W::Client>, LoadError> {
        let mut clients = Vec::new();
        for index in (self.number..self.plan.connections).step_by(self.count) {
            clients.push(self.work.connect(index, self.plan.seed).await?);
        }
        Ok(clients)
    }

    async fn run(self, clients: Vec<W::Client>, window: Window) -> Result<Record, LoadError> {
        let queue = self.queue(window);
        let state = Rc::new(WorkerState {
            work: self.work,
            window,
            left: self.left,
            record: RefCell::new(Record::new()),
        });
        let mut tasks = Vec::new();
        for client in clients {
            let state = Rc::clone(&state);
            tasks.push(match queue.clone() {
                None => tokio::task::spawn_local(closed(state, client)),
                Some(queue) => tokio::task::spawn_local(open(state, queue, client)),
            });
        }
        if let Some(queue) = queue {
            queue.let_come(|| state.work.is_enough()).await?;
        }
        for task in tasks {
            task.await.map_err(|error| {
                LoadError::Broken(format!("a client exited unexpectedly: {error}"))
            })?;
        }
        let state = Rc::into_inner(state).expect("all clients have ended");
        Ok(state.record.into_inner())
    }

    /// Returns this thread's share of the arrivals, with those of the warm-up.
    fn queue(&self, window: Window) -> Option<Rc<Queue>> {
        let (Pace::Open { per_second }, Until::Time(length)) = (self.plan.pace, self.plan.until)
        else {
            return None;
        };
        let share = per_second / self.count as f64;
        let seed = self.plan.seed.wrapping_add(self.number as u64);
        let begin = window.begin - self.plan.warm_up;
        let moments = arrivals(share, self.plan.warm_up + length, seed);
        Some(Rc::new(Queue {
            most: Cell::new(moments.len()),
            moments: moments.into_iter().map(|moment| begin + moment).collect(),
            next: Cell::new(0),
            come: Semaphore::new(0),
        }))
    }
}

impl Queue {
    /// Admits each arrival at its scheduled moment, however many still wait, until the work has
    /// enough.
    async fn let_come(&self, is_enough: impl Fn() -> bool) -> Result<(), LoadError> {
        let timer = Timer::new().map_err(|error| LoadError::Broken(format!("a timer: {error}")))?;
        let mut come = 0;
        while come < self.moments.len() {
            if is_enough() {
                self.most.set(come);
                break;
            }
            let now = Instant::now();
            let due = self.moments[come..].partition_point(|moment| *moment <= now);
            if due == 0 {
                timer
                    .ring_at(self.moments[come])
                    .await
                    .map_err(|error| LoadError::Broken(format!("a timer: {error}")))?;
            } else {
                come += due;
                self.come.add_permits(due);
            }
        }
        // Wakes the idle clients, which end when no arrival is left.
        self.come.close();
        Ok(())
    }

    /// Waits for the next arrival and returns its scheduled moment; `None` after the last one.
    async fn next(&self) -> Option<Instant> {
        // A closed semaphore rejects even the permits that are left. Those arrivals are served
        // below.
        if let Ok(permit) = self.come.acquire().await {
            permit.forget();
        }
        let next = self.next.get();
        let moment = self.moments[..self.most.get()].get(next)?;
        self.next.set(next + 1);
        Some(*moment)
    }
}

async fn closed<W: Work>(state: Rc<WorkerState<W>>, mut client: W::Client) {
    loop {
        let begin = Instant::now();
        if state.window.is_over(begin) || !state.take() {
            return;
        }
        state.serve(&mut client, begin).await;
    }
}

async fn open<W: Work>(state: Rc<WorkerState<W>>, queue: Rc<Queue>, mut client: W::Client) {
    while let Some(begin) = queue.next().await {
        state.serve(&mut client, begin).await;
    }
}

impl<W: Work> WorkerState<W> {
    /// Claims one operation; returns `false` when none is left.
    fn take(&self) -> bool {
        let less = |left: u64| left.checked_sub(1);
        self.left
            .try_update(Ordering::Relaxed, Ordering::Relaxed, less)
            .is_ok()
    }

    async fn serve(&self, client: &mut W::Client, begin: Instant) {
        let became = self.work.perform(client).await;
        let end = Instant::now();
        let is_broken = matches!(became, Err(LoadError::Broken(_)));
        self.work.note(begin, end, &became);
        self.record
            .borrow_mut()
            .note(&self.window, begin, end, became);
        if is_broken {
            tokio::time::sleep(PAUSE).await;
        }
    }
}
