//! The switch for mutants: bugs injected deliberately, to show that the tests detect them.
//!
//! Each mutant is a patch in this package's folder. `make mutants` applies all of them to a copy of the
//! repository. There, each bug is behind a call of [`is`], and the environment variable `YIN_MUTANT`
//! switches one of them on.
use std::sync::OnceLock;

/// The names of all mutants. The first one has number 1, and its patch is `01-log-unsynced.patch`.
pub const ALL: &[&str] = &[
    "log-unsynced",
    "vote-unsynced",
    "ack-before-commit",
    "stale-linearizable-read",
    "long-lease",
    "session-ignored",
    "retry-without-request",
    "memory-not-in-snapshot",
    "memory-forgets-early",
    "forwarded-twice",
    "follow-in-two",
    "repeated-like-counts",
    "applied-apart",
    "snapshot-omits",
    "install-in-steps",
    "purged-too-early",
    "order-by-wall-clock",
    "page-by-offset",
    "shortened-log",
    "sync-error-ignored",
    "false-not-applied",
    "removed-serves",
    "wiped-keeps-id",
    "chance-in-apply",
    "row-before-bytes",
    "commit-without-quorum",
    "canary",
    "issued-by-wall-clock",
    "clock-believed",
    "level-too-early",
    "copy-believed",
    "bucket-its-own",
    "corruption-forgotten",
    "waiter-not-woken",
    "late-not-applied",
    "session-not-revoked",
    "settings-apart",
    "job-unfenced",
    "restricted-media-served",
    "purge-keeps-count",
    "resume-skips-event",
    "lagging-peer-forgotten",
    "remix-waits-for-review",
    "remix-keeps-source",
];

/// Returns whether this mutant is switched on in this process.
///
/// # Panics
/// If `YIN_MUTANT` is not a known name. A run without a bug would prove nothing.
pub fn is(mutant: &str) -> bool {
    static CHOSEN: OnceLock<Option<String>> = OnceLock::new();
    let chosen = CHOSEN.get_or_init(|| {
        let name = std::env::var("YIN_MUTANT").ok();
        let name = name.filter(|name| !name.is_empty())?;
        assert!(
            ALL.contains(&name.as_str()),
            "YIN_MUTANT={name} is no known mutant"
        );
        Some(name)
    });
    chosen.as_deref() == Some(mutant)
}
