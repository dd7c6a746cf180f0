//! Restricts a process that runs untrusted code on untrusted input.

mod landlock_rules;
mod seccomp_filter;

use std::path::Path;

use landlock::RulesetError;
use rustix::process::{Resource, Rlimit, setrlimit};
use serde::{Deserialize, Serialize};

/// Limits of a process that reads hostile bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResourceLimits {
    /// Address space.
    pub memory_bytes: u64,
    /// CPU time. At its end the kernel kills the process.
    pub cpu_s: u64,
    /// Size of the largest file that it may write.
    pub file_bytes: u64,
    /// Added to the `nice` value. With 7, the process gets about a sixth of a core that requests also want.
    pub niceness: i32,
}

impl Default for ResourceLimits {
    fn default() -> Self {
        // Decoding takes some 200 MB for a 4K picture and 600 MB for an 8K one; a cover is below 200 kB.
        Self {
            memory_bytes: 1 << 30,
            cpu_s: 8,
            file_bytes: 8 << 20,
            niceness: 7,
        }
    }
}

/// Limits this process's memory, CPU time, file size and priority, and forbids core dumps,
/// debuggers and new privileges. This can't be undone. Linux only.
pub fn limit_process(limits: &ResourceLimits) -> std::io::Result<()> {
    limit(Resource::As, limits.memory_bytes)?;
    limit(Resource::Cpu, limits.cpu_s)?;
    limit(Resource::Fsize, limits.file_bytes)?;
    limit(Resource::Core, 0)?;
    rustix::process::nice(limits.niceness)?;
    rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable)?;
    rustix::thread::set_no_new_privs(true)?;
    Ok(())
}

/// Limits this process's heap and its other writable mappings. Unlike [`ResourceLimits::memory_bytes`], that
/// leaves out programs and libraries, so it is close to the memory in use.
pub(crate) fn limit_data(bytes: u64) -> std::io::Result<()> {
    limit(Resource::Data, bytes)
}

/// Returns whether this machine may reject an allocation within `limits`: by a lower limit of the operator's, or by
/// strict accounting. Otherwise, a machine without free memory kills a process instead.
pub(crate) fn restricts_memory(limits: &ResourceLimits) -> bool {
    let allowed = rustix::process::getrlimit(Resource::As).maximum;
    allowed.is_some_and(|it| it < limits.memory_bytes)
        || std::fs::read("/proc/sys/vm/overcommit_memory").is_ok_and(|it| it.starts_with(b"2"))
}

/// Restricts this thread, and those that it starts, to what a decoder with open files needs: read,
/// write, allocate memory and exit. It can't reach any other file, the network or another process.
///
/// If the system rejects a part of that, the rest still holds. Returns what is missing, and why.
pub(crate) fn sandbox_decoder() -> std::io::Result<Vec<String>> {
    // The order matters: Landlock needs a descriptor for a moment, and the filter forbids to set
    // limits.
    let paths = landlock_rules::forbid_all();
    limit(Resource::Nofile, 0)?;
    Ok(missing(paths, seccomp_filter::allow_decoding()))
}

/// Restricts this thread to what it needs to become `program`, to read `readable`, and to write the existing file
/// `writable` and files that are open already. The program can't reach the network or another process.
///
/// Returns the same as [`sandbox_decoder`]. Without Landlock, `program` can read every file that this process
/// can read and, if there is a `writable`, write every file that it can write.
pub(crate) fn sandbox_program(
    program: &Path,
    readable: &[&Path],
    writable: Option<&Path>,
) -> Vec<String> {
    let paths = landlock_rules::allow_program(program, readable, writable);
    missing(paths, seccomp_filter::allow_program(writable.is_some()))
}

fn missing(
    paths: Result<bool, RulesetError>,
    calls: Result<(), seccompiler::Error>,
) -> Vec<String> {
    let paths = match paths {
        Ok(true) => None,
        Ok(false) => Some("Landlock (this kernel has none, or a container blocks it)".to_owned()),
        Err(error) => Some(format!("Landlock ({error})")),
    };
    let calls = calls.err().map(|error| format!("seccomp ({error})"));
    paths.into_iter().chain(calls).collect()
}

fn limit(resource: Resource, most: u64) -> std::io::Result<()> {
    // Never raises a limit that the operator has set.
    let allowed = rustix::process::getrlimit(resource).maximum;
    let most = Some(allowed.map_or(most, |allowed| allowed.min(most)));
    Ok(setrlimit(
        resource,
        Rlimit {
            current: most,
            maximum: most,
        },
    )?)
}
