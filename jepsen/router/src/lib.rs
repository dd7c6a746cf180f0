//! A simulated network between network namespaces. Every packet between members passes one thread,
//! which can delay, drop, duplicate and reorder it.
//!
//! Nothing is left behind when the process exits: the namespaces are anonymous, and the devices are tied to
//! its file descriptors.
//!
//! Read `switch` first: it decides each packet's fate, without clocks or sockets. `forward` is the thread
//! that moves packets. `namespace` is the thread that starts processes in a member's namespace. `system`
//! contains the calls that need `unsafe`.
mod decision;
mod forward;
mod interface;
mod link;
mod member;
mod namespace;
mod network;
mod switch;
mod system;

pub use link::{Count, Link};
pub use member::{Member, NODES_MAX};
pub use network::{Error, Network};
