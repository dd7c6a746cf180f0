//! The heap profile: live allocations by call stack. jemalloc takes one sample per 512 KiB allocated.
use axum::http::StatusCode;

use crate::telemetry::pprof::ErrorResponse;

/// Returns the file for `go tool pprof`. Blocks for up to some seconds.
///
/// # Errors
/// When jemalloc does not count, with what to set. Or when it cannot write its temporary file.
#[cfg(feature = "jemalloc")]
pub(crate) fn file() -> Result<Vec<u8>, ErrorResponse> {
    let jemalloc = jemalloc_pprof::PROF_CTL.as_ref();
    let mut jemalloc = jemalloc.map(|it| it.blocking_lock());
    let Some(jemalloc) = jemalloc.as_mut().filter(|it| it.activated()) else {
        return Err((
            StatusCode::NOT_IMPLEMENTED,
            "heap profiling is disabled: restart the node with MALLOC_CONF=prof:true in its environment, \
             which slows it down slightly\n"
                .to_owned(),
        ));
    };
    jemalloc.dump_pprof().map_err(|error| {
        let reason = format!(
            "could not write the profile to a temporary file: {error:#}. Set TMPDIR to a writable directory\n"
        );
        (StatusCode::INTERNAL_SERVER_ERROR, reason)
    })
}

/// Reports that this build cannot make the profile.
#[cfg(not(feature = "jemalloc"))]
pub(crate) fn file() -> Result<Vec<u8>, ErrorResponse> {
    Err((
        StatusCode::NOT_IMPLEMENTED,
        "this build does not support heap profiling: use one from `make release`, which has jemalloc, and \
         start it with MALLOC_CONF=prof:true in its environment\n"
            .to_owned(),
    ))
}
