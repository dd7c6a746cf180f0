//! The heap profile: which functions asked for the memory that is in use. jemalloc counts it, a sample for
//! each 512 KiB.
use axum::http::StatusCode;

use crate::telemetry::pprof::Refusal;

/// Returns the file for `go tool pprof`. Blocks for up to some seconds.
///
/// # Errors
/// When jemalloc does not count, with what to set. Or when it cannot write its temporary file.
#[cfg(feature = "jemalloc")]
pub(crate) fn file() -> Result<Vec<u8>, Refusal> {
    let jemalloc = jemalloc_pprof::PROF_CTL.as_ref();
    let mut jemalloc = jemalloc.map(|it| it.blocking_lock());
    let Some(jemalloc) = jemalloc.as_mut().filter(|it| it.activated()) else {
        return Err((
            StatusCode::NOT_IMPLEMENTED,
            "this node does not count its memory: start it again with MALLOC_CONF=prof:true in its \
             environment, which makes it a little slower\n"
                .to_owned(),
        ));
    };
    jemalloc.dump_pprof().map_err(|error| {
        let why = format!(
            "the profile could not be written to a temporary file: {error:#}. Set TMPDIR to a folder in which \
             this node may write\n"
        );
        (StatusCode::INTERNAL_SERVER_ERROR, why)
    })
}

/// Says that this build cannot make the profile.
#[cfg(not(feature = "jemalloc"))]
pub(crate) fn file() -> Result<Vec<u8>, Refusal> {
    Err((
        StatusCode::NOT_IMPLEMENTED,
        "this build cannot count its memory: use one from `make release`, which has jemalloc, and start it \
         with MALLOC_CONF=prof:true in its environment\n"
            .to_owned(),
    ))
}
