//! The CPU sampler. During a profile, the kernel signals a running thread after every 10 ms of CPU time,
//! and the signal handler records its stack. Unwinding in a signal handler is not async-signal-safe, so
//! profiling can hang or crash the node.
//!
//! There is no overhead outside a profile. Frame pointers are not needed: the unwinder reads the same
//! tables as panics and C++ exceptions.
#![allow(
    unsafe_code,
    reason = "std has no signal handlers and no timers, and allocates memory when it walks a stack"
)]

use std::ffi::c_int;
use std::io;
use std::ptr;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::{Duration, Instant};

/// CPU time between two samples.
pub(crate) const PERIOD: Duration = Duration::from_millis(10);
/// `setitimer` counts the CPU time of the whole process with this timer. The crate `libc` lacks it.
const ITIMER_PROF: c_int = 2;
/// Deeper stacks lose their outermost functions.
const DEPTH_MAX: usize = 256;
/// All samples of a profile together have this many addresses: 8 MiB. That is enough for a minute of one
/// processor, with 170 functions in each stack.
const WORDS_MAX: usize = 1 << 20;
/// A handler takes microseconds, but its thread may have to wait for a processor.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);

/// The samples: the depth of a stack, then its addresses, then the next depth. A depth of 0 ends them. The
/// system only gives memory to the part that was used.
static WORDS: [AtomicUsize; WORDS_MAX] = [const { AtomicUsize::new(0) }; WORDS_MAX];
static WORDS_USED: AtomicUsize = AtomicUsize::new(0);
static IS_ON: AtomicBool = AtomicBool::new(false);
/// Threads that are in the handler now.
static IN_HANDLER: AtomicUsize = AtomicUsize::new(0);
/// Where the kernel's own code in this process begins and ends. Its tables for the unwinder are wrong in some
/// kernels, so no stack is followed beyond it.
static KERNEL_CODE: [AtomicUsize; 2] = [const { AtomicUsize::new(0) }; 2];

/// The running profile. A drop ends it. The caller makes sure that there is only one.
pub(crate) struct Sampling {
    begun: Instant,
}

/// What a profile has seen.
pub(crate) struct StackSamples {
    /// The addresses of each stack, the innermost function first.
    pub(crate) stacks: Vec<Vec<usize>>,
    pub(crate) lasted: Duration,
}

impl Sampling {
    /// Begins a profile.
    ///
    /// # Errors
    /// When the last one has not ended completely, or the system rejects the timer.
    pub(crate) fn start() -> io::Result<Self> {
        if IN_HANDLER.load(SeqCst) > 0 {
            return Err(io::Error::other(
                "the previous profile is still finishing: try again",
            ));
        }
        // The unwinder may prepare itself at its first use. It must not do that in a signal handler.
        backtrace::trace(|_| true);
        let kernel_code = kernel_code()?;
        KERNEL_CODE[0].store(kernel_code[0], Relaxed);
        KERNEL_CODE[1].store(kernel_code[1], Relaxed);
        WORDS_USED.store(0, SeqCst);
        IS_ON.store(true, SeqCst);
        let sampling = Self {
            begun: Instant::now(),
        };
        react(on_signal as *const () as libc::sighandler_t)?;
        set_timer(PERIOD)?;
        Ok(sampling)
    }

    /// Ends the profile. Blocks until no thread writes to it any more, usually for less than a millisecond.
    pub(crate) fn end(self) -> io::Result<StackSamples> {
        let lasted = self.begun.elapsed();
        drop(self);
        let ended = Instant::now();
        while IN_HANDLER.load(SeqCst) > 0 {
            if ended.elapsed() > SETTLE_TIMEOUT {
                return Err(io::Error::other(
                    "a thread is still recording its stack: this machine is too busy to profile",
                ));
            }
            std::thread::yield_now();
        }
        Ok(StackSamples {
            stacks: stacks(),
            lasted,
        })
    }
}

impl Drop for Sampling {
    fn drop(&mut self) {
        halt();
    }
}

/// Ends the profile that may be running. A program that replaces itself needs this: the timer would continue,
/// and its signal would end the new program.
pub(crate) fn halt() {
    IS_ON.store(false, SeqCst);
    // Ignoring the signal also drops one that is on its way.
    if let Err(error) = set_timer(Duration::ZERO).and_then(|()| react(libc::SIG_IGN)) {
        tracing::error!(%error, "could not stop the profiling timer: restart this node");
    }
}

/// Returns whether the kernel put this code into the process, for example to read the clock.
pub(crate) fn is_kernel_code(address: usize) -> bool {
    (KERNEL_CODE[0].load(Relaxed)..KERNEL_CODE[1].load(Relaxed)).contains(&address)
}

/// Returns the samples that were noted.
fn stacks() -> Vec<Vec<usize>> {
    let used = WORDS_USED.load(SeqCst);
    if used > WORDS_MAX {
        tracing::warn!("the sample buffer is full: the end of the profile is missing");
    }
    let words = &WORDS[..used.min(WORDS_MAX)];
    let mut words = words.iter().map(|word| word.load(Relaxed));
    let mut stacks = Vec::new();
    while let Some(depth) = words.next().filter(|depth| *depth > 0) {
        stacks.push(words.by_ref().take(depth).collect());
    }
    stacks
}

/// Runs on the thread that the signal interrupts, at any point of its work. So it neither allocates nor
/// waits.
extern "C" fn on_signal(_: c_int) {
    // SAFETY: the pointer leads to a variable of this thread, which lives as long as the thread.
    let errno = unsafe { *libc::__errno_location() };
    IN_HANDLER.fetch_add(1, SeqCst);
    if IS_ON.load(SeqCst) {
        note_stack();
    }
    IN_HANDLER.fetch_sub(1, SeqCst);
    // SAFETY: as above. The interrupted code may be about to read it.
    unsafe { *libc::__errno_location() = errno };
}

fn note_stack() {
    let mut addresses = [0; DEPTH_MAX];
    let mut depth = 0;
    let note = |frame: &backtrace::Frame| {
        let address = frame.ip().addr();
        addresses[depth] = address;
        depth += 1;
        depth < DEPTH_MAX && !is_kernel_code(address)
    };
    // SAFETY: only the search for names needs the lock that this call omits, and nothing is searched
    // here.
    unsafe { backtrace::trace_unsynchronized(note) };
    if depth == 0 {
        return;
    }
    let begin = WORDS_USED.fetch_add(depth + 1, SeqCst);
    if let Some(place) = WORDS.get(begin..=begin + depth) {
        place[0].store(depth, Relaxed);
        for (word, address) in place[1..].iter().zip(addresses) {
            word.store(address, Relaxed);
        }
    } else if let Some(end) = WORDS.get(begin) {
        end.store(0, Relaxed);
    }
}

/// Returns the begin and the end of the kernel's code in this process, or zeros if there is none.
fn kernel_code() -> io::Result<[usize; 2]> {
    // Other processors have the code there that calls signal handlers, and its tables are right.
    if cfg!(not(target_arch = "x86_64")) {
        return Ok([0; 2]);
    }
    let maps = std::fs::read_to_string("/proc/self/maps")?;
    let line = maps.lines().find(|line| line.ends_with("[vdso]"));
    let range = line.and_then(|line| line.split(' ').next()?.split_once('-'));
    let Some((begin, end)) = range else {
        return Ok([0; 2]);
    };
    let read = |text| usize::from_str_radix(text, 16).map_err(io::Error::other);
    Ok([read(begin)?, read(end)?])
}

/// Sets what the process does at the timer's signal.
fn react(handler: libc::sighandler_t) -> io::Result<()> {
    // SAFETY: zeros are valid in all fields of this structure: no flags, and no blocked signals.
    let mut action: libc::sigaction = unsafe { std::mem::zeroed() };
    action.sa_sigaction = handler;
    // Interrupted calls of the system continue.
    action.sa_flags = libc::SA_RESTART;
    // SAFETY: the system copies `action`, and may be told to return no old one. The handler is one that may
    // interrupt any code.
    checked(unsafe { libc::sigaction(libc::SIGPROF, &raw const action, ptr::null_mut()) })
}

/// Sends the signal each time when the process has used the CPUs for `every`; never for 0.
fn set_timer(every: Duration) -> io::Result<()> {
    let every = libc::timeval {
        tv_sec: 0,
        tv_usec: every.subsec_micros().into(),
    };
    let timer = libc::itimerval {
        it_interval: every,
        it_value: every,
    };
    // SAFETY: the system copies `timer`, and may be told to return no old one.
    checked(unsafe { libc::setitimer(ITIMER_PROF, &raw const timer, ptr::null_mut()) })
}

fn checked(result: c_int) -> io::Result<()> {
    match result {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}
