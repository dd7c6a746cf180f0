//! Records what a request does, for its response headers, its access log line and its trace.
use std::sync::Arc;
use std::time::{Duration, Instant};

use model::id::UserId;
use parking_lot::{Mutex, MutexGuard};
use raft::position::Position;
use storage::blob::trace_context;

use crate::http::route::Route;
use crate::limits::rate_limit::Allowance;
use crate::traces::{TimedStep, TraceOrigin};

/// Shorter waits for a read are not noted. Most reads need none.
const WAIT_MIN: Duration = Duration::from_micros(100);
/// Later steps of a request are omitted.
const STEPS_MAX: usize = 32;

tokio::task_local! {
    /// The request for which the current task works.
    static CURRENT: RequestTrace;
}

/// Returns the id of the trace of the request for which the current task works. `None` also in a panic, which may
/// have come while the id was made.
pub(crate) fn current_id() -> Option<u128> {
    if std::thread::panicking() {
        return None;
    }
    CURRENT.try_with(RequestTrace::id).ok()
}

/// What a request did so far. It outlives a handler that was dropped or panicked.
#[derive(Clone, Debug, Default)]
pub struct RequestTrace(Arc<TracedRequest>);

#[derive(Debug)]
struct TracedRequest {
    began: Instant,
    origin: TraceOrigin,
    noted: Mutex<RecordedSteps>,
}

#[derive(Debug, Default)]
struct RecordedSteps {
    steps: TracedSteps,
    timed: Vec<TimedStep>,
    /// The trace's id, once it is needed.
    trace: Option<u128>,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct TracedSteps {
    pub position: Option<Position>,
    /// The last view that the request read, or its write, covers everything before this time of the node's
    /// boot clock. `None`: not known.
    pub complete_until: Option<Duration>,
    pub write: WriteStatus,
    pub user: Option<UserId>,
    /// Time that the client asked to wait; it does not count as slowness.
    pub waited: Duration,
    /// `None` if this node does not serve the path.
    pub route: Option<&'static Route>,
    /// What a limit still allows, if the client should know.
    pub allowance: Option<Allowance>,
}

/// What became of this request's write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WriteStatus {
    /// No write was begun.
    #[default]
    None,
    /// Begun, and its outcome is not known.
    Unknown,
    NotApplied,
    Applied,
}

impl Default for TracedRequest {
    fn default() -> Self {
        Self {
            began: Instant::now(),
            origin: TraceOrigin::default(),
            noted: Mutex::default(),
        }
    }
}

impl RequestTrace {
    pub fn new(began: Instant, origin: TraceOrigin, route: Option<&'static Route>) -> Self {
        let steps = TracedSteps {
            route,
            ..TracedSteps::default()
        };
        Self(Arc::new(TracedRequest {
            began,
            origin,
            noted: Mutex::new(RecordedSteps {
                steps,
                ..RecordedSteps::default()
            }),
        }))
    }

    /// Returns the trace of the request for which the current task works; a new one outside of requests.
    pub fn current() -> Self {
        CURRENT.try_with(Self::clone).unwrap_or_default()
    }

    /// Does `work` for this request, so that its handler and log lines know its trace.
    pub fn within<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self.clone(), work)
    }

    pub fn steps(&self) -> TracedSteps {
        self.noted().steps
    }

    pub fn began(&self) -> Instant {
        self.0.began
    }

    pub fn origin(&self) -> TraceOrigin {
        self.0.origin
    }

    /// Returns the id of the client's trace, or of a new one.
    pub fn id(&self) -> u128 {
        let parent = self.0.origin.parent;
        let id = parent.map_or_else(
            || *self.noted().trace.get_or_insert_with(rand::random),
            |it| it.trace,
        );
        // An id of zeros means "none".
        id.max(1)
    }

    /// Returns the steps that took time. They are gone then.
    pub fn take_timed(&self) -> Vec<TimedStep> {
        std::mem::take(&mut self.noted().timed)
    }

    /// Records a position that the response depends on, and up to when the state there is complete.
    pub fn saw(&self, position: Position, complete_until: Option<Duration>) {
        let mut noted = self.noted();
        let steps = &mut noted.steps;
        steps.position = steps.position.max(Some(position));
        steps.complete_until = complete_until;
    }

    /// Adds time in which the request only waited for an event.
    pub fn waited(&self, time: Duration) {
        self.noted().steps.waited += time;
    }

    pub fn set_write(&self, write: WriteStatus) {
        self.noted().steps.write = write;
    }

    pub fn set_allowance(&self, allowance: Allowance) {
        self.noted().steps.allowance = Some(allowance);
    }

    pub fn set_user(&self, user: Option<UserId>) {
        self.noted().steps.user = user;
    }

    /// Returns a step that began at `began` and ends now.
    pub fn step_since(&self, name: &'static str, began: Instant, is_failed: bool) -> TimedStep {
        TimedStep {
            name,
            after: began.saturating_duration_since(self.0.began),
            took: began.elapsed(),
            is_failed,
            span: None,
            entry: None,
        }
    }

    pub fn add(&self, step: TimedStep) {
        let mut noted = self.noted();
        if noted.timed.len() < STEPS_MAX {
            noted.timed.push(step);
        }
    }

    /// Records a read, if it had to wait.
    pub fn read(&self, began: Instant, is_failed: bool) {
        let step = self.step_since("read", began, is_failed);
        if step.took >= WAIT_MIN {
            self.add(step);
        }
    }

    /// Does a part of the request, and notes how long it took.
    pub async fn time<T, E>(
        &self,
        name: &'static str,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let began = Instant::now();
        let result = work.await;
        self.add(self.step_since(name, began, result.is_err()));
        result
    }

    /// As [`RequestTrace::time`], for requests to the bucket. They carry the trace's id there.
    pub async fn time_bucket<T, E>(
        &self,
        name: &'static str,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let began = Instant::now();
        let span = rand::random::<u64>().max(1);
        let flags = u8::from(self.0.origin.is_sampled);
        let parent = format!("00-{:032x}-{span:016x}-{flags:02x}", self.id());
        let result = trace_context::within(parent, work).await;
        self.add(TimedStep {
            span: Some(span),
            ..self.step_since(name, began, result.is_err())
        });
        result
    }

    fn noted(&self) -> MutexGuard<'_, RecordedSteps> {
        self.0.noted.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn work_for_a_request_knows_its_trace() {
        assert_eq!(current_id(), None);
        let trace = RequestTrace::default();
        let seen = trace.within(async { current_id() }).await;
        assert_eq!(seen, Some(trace.id()));
    }

    #[tokio::test]
    async fn steps_are_noted_up_to_a_limit() {
        let trace = RequestTrace::default();
        let failed = trace.time("cover", async { Err::<(), _>(7) });
        assert_eq!(failed.await, Err(7));
        let stored = trace.time_bucket("bucket write", async { Ok::<_, ()>(8) });
        assert_eq!(stored.await, Ok(8));
        assert_eq!(trace.id(), trace.id());
        for _ in 0..2 * STEPS_MAX {
            let long_ago = Instant::now().checked_sub(WAIT_MIN).unwrap();
            trace.read(long_ago, false);
        }
        let steps = trace.take_timed();
        assert_eq!(steps.len(), STEPS_MAX);
        let names: Vec<_> = steps
            .iter()
            .map(|step| (step.name, step.is_failed))
            .collect();
        assert_eq!(
            names[..3],
            [("cover", true), ("bucket write", false), ("read", false)]
        );
        assert!(steps[1].span.is_some());
    }
}
