//! System calls without a safe wrapper: per-thread network namespaces, interface ioctls, and killing
//! children when this process exits.
#![allow(
    unsafe_code,
    reason = "unshare, ioctl and pre_exec have no safe face in std or rustix"
)]
use std::io;
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use rustix::ioctl::{Opcode, Updater, ioctl};
use rustix::process::{Signal, getpid, getppid, set_parent_process_death_signal};
use rustix::thread::{UnshareFlags, unshare_unsafe};

/// Linux' `struct ifreq`: a name and a union of 24 bytes.
#[repr(C)]
#[derive(Clone, Copy)]
pub(crate) struct InterfaceRequest {
    pub(crate) name: [u8; 16],
    pub(crate) value: [u8; 24],
}

/// Moves the calling thread into a new network namespace, which has only a loopback device that is
/// down.
pub(crate) fn leave_network() -> io::Result<()> {
    // SAFETY: only the flag that unshares the descriptor table is unsafe, and it is not set here.
    unsafe { unshare_unsafe(UnshareFlags::NEWNET) }?;
    Ok(())
}

/// Sends a request to an interface. `OPCODE` must be one that reads or writes a `struct ifreq`.
pub(crate) fn query_interface<const OPCODE: Opcode>(
    descriptor: impl AsFd,
    mut request: InterfaceRequest,
) -> io::Result<()> {
    // SAFETY: the callers in `interface` use opcodes with a `struct ifreq` as argument.
    // `InterfaceRequest` has exactly that layout. The kernel keeps no pointer to it.
    unsafe { ioctl(descriptor, Updater::<OPCODE, _>::new(&mut request)) }?;
    Ok(())
}

/// Makes the kernel kill the child when the calling thread ends, and so at the latest with this
/// process.
pub(crate) fn die_with_this_thread(command: &mut Command) {
    let parent = getpid();
    let prepare = move || {
        set_parent_process_death_signal(Some(Signal::KILL))?;
        // The parent may have died before. Then no signal comes any more.
        if getppid() == Some(parent) {
            Ok(())
        } else {
            Err(io::Error::other("the parent process has exited"))
        }
    };
    // SAFETY: after the fork, the closure makes only two system calls. It does not allocate or
    // lock.
    unsafe { command.pre_exec(prepare) };
}
