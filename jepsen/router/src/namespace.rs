//! A member's network namespace, and the thread that lives in it as long as the network exists.
//!
//! A child process inherits the namespace of the thread that starts it. So this thread starts all
//! processes of the member, and they are killed when it ends.
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::process::{Child, Command};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::interface;
use crate::member::Member;
use crate::network::Error;
use crate::system;

/// Further requests for a process block.
const ORDERS_MAX: usize = 16;

/// A process to start, and the channel for the result.
struct SpawnRequest {
    command: Command,
    response: SyncSender<io::Result<Child>>,
}

/// The namespace of one member. Dropping it kills the processes in it.
pub(crate) struct Namespace {
    orders: Option<SyncSender<SpawnRequest>>,
    /// Keeps the namespace alive, and lets other threads enter it.
    handle: OwnedFd,
    thread: Option<JoinHandle<()>>,
}

/// Starts processes in a namespace, without keeping it alive.
#[derive(Clone)]
pub(crate) struct Spawner(SyncSender<SpawnRequest>);

impl Namespace {
    /// Makes a namespace and a TUN device. The second value is the descriptor of the device.
    pub(crate) fn start(member: Member) -> Result<(Self, OwnedFd), Error> {
        let (orders, inbox) = sync_channel(ORDERS_MAX);
        let (ready, is_ready) = sync_channel(1);
        let live = move || match set_up(member) {
            Err(error) => report(&ready, Err(error)),
            Ok(made) => {
                report(&ready, Ok(made));
                serve(&inbox);
            }
        };
        let thread = std::thread::Builder::new()
            .name(member.to_string())
            .spawn(live)
            .map_err(Error::Thread)?;
        let made = is_ready.recv().expect("the thread tells how it went");
        let (handle, device) = made?;
        let namespace = Self {
            orders: Some(orders),
            handle,
            thread: Some(thread),
        };
        Ok((namespace, device))
    }

    /// Moves the calling thread into the namespace.
    pub(crate) fn enter(&self) -> io::Result<()> {
        let kind = Some(LinkNameSpaceType::Network);
        move_into_link_name_space(self.handle.as_fd(), kind)?;
        Ok(())
    }

    pub(crate) fn spawner(&self) -> Spawner {
        Spawner(self.orders.clone().expect("taken only when dropped"))
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        // The thread ends when the last sender is gone.
        self.orders = None;
        if let Some(thread) = self.thread.take() {
            thread.join().expect("it does not panic");
        }
    }
}

impl Spawner {
    pub(crate) fn spawn(self, command: Command) -> io::Result<Child> {
        let is_over = || io::Error::other("the network has ended");
        let (response, responded) = sync_channel(1);
        let order = SpawnRequest { command, response };
        self.0.send(order).map_err(|_| is_over())?;
        responded.recv().map_err(|_| is_over())?
    }
}

/// Makes the namespace and its devices. Runs in the new thread.
fn set_up(member: Member) -> Result<(OwnedFd, OwnedFd), Error> {
    system::leave_network().map_err(Error::Namespace)?;
    let handle = File::open("/proc/thread-self/ns/net").map_err(Error::Namespace)?;
    let device = interface::open_device().map_err(Error::Device)?;
    interface::configure(member.address()).map_err(|source| Error::Configure { member, source })?;
    Ok((handle.into(), device))
}

type Created = Result<(OwnedFd, OwnedFd), Error>;

fn report(ready: &SyncSender<Created>, made: Created) {
    ready.send(made).expect("`start` waits for it");
}

fn serve(inbox: &Receiver<SpawnRequest>) {
    for mut order in inbox {
        system::die_with_this_thread(&mut order.command);
        let started = order.command.spawn();
        if let Err(unheard) = order.response.send(started) {
            // The caller is gone, so no thread would ever wait for the process.
            end(unheard.0);
        }
    }
}

fn end(started: io::Result<Child>) {
    if let Ok(mut child) = started {
        let ended = child.kill().and_then(|()| child.wait());
        // Otherwise it dies with this thread at the latest.
        drop(ended);
    }
}
