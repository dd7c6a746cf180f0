//! Makes the process's randomness and clocks deterministic by overriding the libc functions that the
//! standard library, tokio, rand and ring call. Otherwise hash map order and `select!` would differ between
//! runs.
//!
//! Active only during a run. The parent of many runs uses real time.
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use harness::rng::Rng;
use libc::{c_int, c_long, c_uint, c_void, clockid_t, size_t, ssize_t, timespec};
use sim::clock;

static IS_ON: AtomicBool = AtomicBool::new(false);
/// Number of reads of the clock while it races: see [`begin`].
static LOOKS: AtomicU64 = AtomicU64::new(0);
static IS_RACING: AtomicBool = AtomicBool::new(true);
static RNG: Mutex<Option<Rng>> = Mutex::new(None);

/// Some day in 2027, and some time after the machine's start.
const REAL_S: u64 = 1_800_000_000;
const MONOTONIC_S: u64 = 1_000;

/// Takes all randomness and time from the seed from now on.
///
/// `warm_up` runs first, under a clock that moves with every read. Some libraries compare the
/// processor's counter with the clock until enough time has passed. They would wait forever on a
/// clock that stalls.
pub(crate) fn begin(seed: u64, warm_up: impl FnOnce()) {
    if let Ok(mut rng) = RNG.lock() {
        *rng = Some(Rng::for_purpose(seed, "the process"));
    }
    IS_ON.store(true, Ordering::SeqCst);
    warm_up();
    IS_RACING.store(false, Ordering::SeqCst);
}

/// Replaces libc's function of this name.
///
/// # Safety
/// As for libc's: `buffer` has space for `length` bytes.
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn getrandom(
    buffer: *mut c_void,
    length: size_t,
    flags: c_uint,
) -> ssize_t {
    if !IS_ON.load(Ordering::SeqCst) {
        // SAFETY: the arguments are passed on unchanged.
        let got = unsafe { libc::syscall(libc::SYS_getrandom, buffer, length, flags) };
        return got.try_into().unwrap_or(-1);
    }
    // SAFETY: the caller says that there is space.
    let bytes = unsafe { std::slice::from_raw_parts_mut(buffer.cast::<u8>(), length) };
    if let Ok(mut rng) = RNG.lock()
        && let Some(rng) = rng.as_mut()
    {
        for part in bytes.chunks_mut(8) {
            part.copy_from_slice(&rng.next_u64().to_le_bytes()[..part.len()]);
        }
    }
    length.try_into().unwrap_or(-1)
}

/// Replaces libc's function of this name.
///
/// # Safety
/// As for libc's: `time` must be valid for writing.
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn clock_gettime(id: clockid_t, time: *mut timespec) -> c_int {
    if !IS_ON.load(Ordering::SeqCst) {
        // SAFETY: the arguments are passed on unchanged.
        let got = unsafe { libc::syscall(libc::SYS_clock_gettime, c_long::from(id), time) };
        return got.try_into().unwrap_or(-1);
    }
    let base = if id == libc::CLOCK_REALTIME {
        REAL_S
    } else {
        MONOTONIC_S
    };
    let now = if IS_RACING.load(Ordering::SeqCst) {
        LOOKS.fetch_add(1, Ordering::SeqCst)
    } else {
        clock::now_ms()
    };
    let simulated = timespec {
        tv_sec: (base + now / 1_000).try_into().unwrap_or(0),
        tv_nsec: (now % 1_000 * 1_000_000).try_into().unwrap_or(0),
    };
    // SAFETY: the caller promises that it may be written.
    unsafe { time.write(simulated) };
    0
}
