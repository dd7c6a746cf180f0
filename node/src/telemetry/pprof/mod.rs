//! CPU, heap and wait profiles for `go tool pprof`. They use Go's URL paths, on a separate port with its
//! own token.
mod cpu;
mod heap;
pub(crate) mod sampler;
mod stack_table;
mod waits;

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use metrics_exporter_prometheus::PrometheusHandle;
use serde::Deserialize;
use tokio::sync::{Mutex, OwnedMutexGuard};

use crate::telemetry::pprof::sampler::Sampling;
use crate::telemetry::pprof::waits::Waits;

/// The longest profile, in seconds.
const SECONDS_MAX: u64 = 60;
/// The length of a processor profile if the request names none. Go takes the same.
const SECONDS: u64 = 30;

const NOT_FOUND_TEXT: &str = "not found: use /debug/pprof/profile?seconds=30, /debug/pprof/heap or \
                            /debug/pprof/block?seconds=30\n";

/// The status and the text of a response without a profile.
type ErrorResponse = (StatusCode, String);

#[derive(Clone)]
struct PprofState {
    metrics: PrometheusHandle,
    /// Locked while a profile is made.
    in_progress: Arc<Mutex<()>>,
}

#[derive(Deserialize)]
struct PprofQuery {
    seconds: Option<u64>,
}

/// Returns the responses of the port for profiles.
pub(crate) fn router(metrics: PrometheusHandle) -> Router {
    let state = PprofState {
        metrics,
        in_progress: Arc::default(),
    };
    Router::new()
        .route("/debug/pprof/profile", get(profile))
        .route("/debug/pprof/heap", get(heap))
        .route("/debug/pprof/block", get(block))
        .fallback(|| async { (StatusCode::NOT_FOUND, NOT_FOUND_TEXT) })
        .with_state(state)
}

impl PprofState {
    /// Begins a profile, unless another one is running.
    fn begin(&self) -> Result<OwnedMutexGuard<()>, ErrorResponse> {
        let guard = Arc::clone(&self.in_progress).try_lock_owned();
        guard.map_err(|_| {
            let reason = format!(
                "another profile is in progress: try again when it has finished, in at most {SECONDS_MAX} s\n"
            );
            (StatusCode::CONFLICT, reason)
        })
    }
}

impl PprofQuery {
    fn time(&self) -> Result<Duration, ErrorResponse> {
        let seconds = self.seconds.unwrap_or(SECONDS);
        if (1..=SECONDS_MAX).contains(&seconds) {
            return Ok(Duration::from_secs(seconds));
        }
        let reason = format!("`seconds` must be from 1 to {SECONDS_MAX}\n");
        Err((StatusCode::BAD_REQUEST, reason))
    }
}

/// Which functions used the CPUs in the next seconds. If the client leaves, the profile ends.
async fn profile(
    State(state): State<PprofState>,
    Query(query): Query<PprofQuery>,
) -> Result<Response, ErrorResponse> {
    let time = query.time()?;
    let guard = state.begin()?;
    let sampling = Sampling::start().map_err(failed)?;
    tokio::time::sleep(time).await;
    let make = || cpu::file(&sampling.end()?);
    respond(guard, move || make().map_err(failed)).await
}

/// Which functions requested the memory that is in use now.
async fn heap(State(state): State<PprofState>) -> Result<Response, ErrorResponse> {
    respond(state.begin()?, heap::file).await
}

/// Where requests waited in the next seconds, or since the start of this node if the request names none.
async fn block(
    State(state): State<PprofState>,
    Query(query): Query<PprofQuery>,
) -> Result<Response, ErrorResponse> {
    let read = || Waits::read(&state.metrics.render());
    let mut before = Waits::default();
    let mut lasted = Duration::ZERO;
    let time = query.time()?;
    let guard = state.begin()?;
    if query.seconds.is_some() {
        before = read();
        lasted = time;
        tokio::time::sleep(time).await;
    }
    let waits = read();
    respond(guard, move || waits.file(&before, lasted).map_err(failed)).await
}

/// Makes the file on a thread of its own. The next profile may begin when it is done.
async fn respond(
    guard: OwnedMutexGuard<()>,
    make: impl FnOnce() -> Result<Vec<u8>, ErrorResponse> + Send + 'static,
) -> Result<Response, ErrorResponse> {
    let made = tokio::task::spawn_blocking(move || {
        let file = make();
        drop(guard);
        file
    });
    let file = made.await.map_err(failed)??;
    let headers = [
        (CONTENT_TYPE, "application/octet-stream"),
        (
            CONTENT_DISPOSITION,
            "attachment; filename=\"profile.pb.gz\"",
        ),
    ];
    Ok((headers, file).into_response())
}

fn failed(error: impl Display) -> ErrorResponse {
    let reason = format!("profiling failed: {error}\n");
    (StatusCode::INTERNAL_SERVER_ERROR, reason)
}
