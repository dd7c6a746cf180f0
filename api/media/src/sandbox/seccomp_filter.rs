//! Lists the system calls that a sandboxed process may make, for a seccomp filter.
//!
//! The list names what is allowed: a list of forbidden calls would miss those of the next kernel. All
//! other calls fail with `ENOSYS`, as on a kernel without them, and libraries can handle that. For
//! example, glibc starts a thread by `clone3`, which a filter can't check, and falls back to `clone`.

use std::collections::BTreeMap;

use seccompiler::{
    BackendError, BpfProgram, Error, SeccompAction, SeccompCmpArgLen, SeccompCmpOp,
    SeccompCondition, SeccompFilter, SeccompRule, TargetArch, apply_filter,
};

/// For decoding: read and write open files, allocate memory, exit or crash.
const DECODING: &[i64] = &[
    libc::SYS_brk,
    libc::SYS_clock_gettime,
    libc::SYS_close,
    libc::SYS_exit,
    libc::SYS_exit_group,
    libc::SYS_futex,
    libc::SYS_getcpu,
    libc::SYS_getpid,
    libc::SYS_getrandom,
    libc::SYS_gettid,
    libc::SYS_lseek,
    libc::SYS_madvise,
    libc::SYS_mmap,
    libc::SYS_mprotect,
    libc::SYS_mremap,
    libc::SYS_munmap,
    libc::SYS_pread64,
    libc::SYS_read,
    libc::SYS_readv,
    libc::SYS_restart_syscall,
    libc::SYS_rt_sigaction,
    libc::SYS_rt_sigprocmask,
    libc::SYS_rt_sigreturn,
    libc::SYS_sched_getaffinity,
    libc::SYS_sched_yield,
    libc::SYS_sigaltstack,
    libc::SYS_write,
    libc::SYS_writev,
];

/// What a program needs in addition, to start and to find its libraries.
const STARTING: &[i64] = &[
    libc::SYS_clock_getres,
    libc::SYS_clock_nanosleep,
    libc::SYS_dup,
    libc::SYS_dup3,
    libc::SYS_eventfd2,
    libc::SYS_execve,
    libc::SYS_faccessat,
    libc::SYS_faccessat2,
    libc::SYS_fadvise64,
    libc::SYS_fstat,
    libc::SYS_fstatfs,
    libc::SYS_getcwd,
    libc::SYS_getdents64,
    libc::SYS_getegid,
    libc::SYS_geteuid,
    libc::SYS_getgid,
    libc::SYS_getppid,
    libc::SYS_getrusage,
    libc::SYS_gettimeofday,
    libc::SYS_getuid,
    libc::SYS_membarrier,
    libc::SYS_mlock,
    libc::SYS_munlock,
    libc::SYS_nanosleep,
    libc::SYS_newfstatat,
    libc::SYS_pipe2,
    libc::SYS_ppoll,
    libc::SYS_pselect6,
    libc::SYS_readlinkat,
    libc::SYS_rseq,
    libc::SYS_set_robust_list,
    libc::SYS_set_tid_address,
    libc::SYS_statfs,
    libc::SYS_statx,
    libc::SYS_sysinfo,
    libc::SYS_times,
    libc::SYS_uname,
];

/// Older forms of these calls, which exist only on x86-64.
#[cfg(target_arch = "x86_64")]
const OLD: &[i64] = &[
    libc::SYS_access,
    libc::SYS_arch_prctl,
    libc::SYS_dup2,
    libc::SYS_getrlimit,
    libc::SYS_lstat,
    libc::SYS_pipe,
    libc::SYS_poll,
    libc::SYS_readlink,
    libc::SYS_select,
    libc::SYS_stat,
    libc::SYS_time,
];
#[cfg(not(target_arch = "x86_64"))]
const OLD: &[i64] = &[];

/// A call, the index of one of its arguments, a bit mask for that argument, and the required value.
type Condition = (i64, u8, i32, i32);
const ALL_BITS: i32 = -1;

/// Allows this thread, and those that it starts, what a decoder with open files needs.
pub(super) fn allow_decoding() -> Result<(), Error> {
    apply_filter(&filter(DECODING, &[own_signals()])?)
}

/// Allows this thread what it needs to become another program, which decodes. That program may read
/// files and start threads, but opens files for writing only if `may_write`. Landlock decides which.
pub(super) fn allow_program(may_write: bool) -> Result<(), Error> {
    let writing = libc::O_ACCMODE | libc::O_CREAT | libc::O_TRUNC;
    let mut conditions = vec![
        own_signals(),
        // Only threads: another process would outlive the child that the server kills.
        (libc::SYS_clone, 0, libc::CLONE_THREAD, libc::CLONE_THREAD),
        (libc::SYS_openat, 2, writing, 0),
        #[cfg(target_arch = "x86_64")]
        (libc::SYS_open, 1, writing, 0),
        // Other commands of `fcntl` can make the kernel send signals to any process.
        (libc::SYS_fcntl, 1, ALL_BITS, libc::F_DUPFD),
        (libc::SYS_fcntl, 1, ALL_BITS, libc::F_DUPFD_CLOEXEC),
        (libc::SYS_fcntl, 1, ALL_BITS, libc::F_GETFD),
        (libc::SYS_fcntl, 1, ALL_BITS, libc::F_GETFL),
        (libc::SYS_fcntl, 1, ALL_BITS, libc::F_SETFD),
        (libc::SYS_prctl, 0, ALL_BITS, libc::PR_SET_NAME),
        // Only for this process: otherwise it could also change the limits of the server.
        (libc::SYS_prlimit64, 0, ALL_BITS, 0),
    ];
    if may_write {
        // `O_RDONLY | O_TRUNC` stays forbidden: before Linux 6.2, Landlock allows it for every readable file.
        conditions.push((libc::SYS_openat, 2, libc::O_ACCMODE, libc::O_WRONLY));
        #[cfg(target_arch = "x86_64")]
        conditions.push((libc::SYS_open, 1, libc::O_ACCMODE, libc::O_WRONLY));
    }
    apply_filter(&filter(&[DECODING, STARTING, OLD].concat(), &conditions)?)
}

/// A crash sends a signal to the process itself.
fn own_signals() -> Condition {
    let own = rustix::process::getpid().as_raw_pid();
    (libc::SYS_tgkill, 0, ALL_BITS, own)
}

/// With several conditions for one call, one of them is enough.
fn filter(calls: &[i64], conditions: &[Condition]) -> Result<BpfProgram, BackendError> {
    let mut rules: BTreeMap<i64, Vec<SeccompRule>> =
        calls.iter().map(|&call| (call, Vec::new())).collect();
    for &(call, argument, bits, value) in conditions {
        let [bits, value] = [bits, value].map(|number| u64::from(number.cast_unsigned()));
        let flag = SeccompCmpOp::MaskedEq(bits);
        let condition = SeccompCondition::new(argument, SeccompCmpArgLen::Dword, flag, value)?;
        let rule = SeccompRule::new(vec![condition])?;
        rules.entry(call).or_default().push(rule);
    }
    let reject = SeccompAction::Errno(libc::ENOSYS.cast_unsigned());
    let processor = TargetArch::try_from(std::env::consts::ARCH)?;
    SeccompFilter::new(rules, reject, SeccompAction::Allow, processor)?.try_into()
}
