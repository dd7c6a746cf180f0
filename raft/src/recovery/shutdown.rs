//! Closes openraft's stores safely: signals shutdown to all their users, and waits until the last one has
//! finished. The supervisor creates a new pair of this module's types each time it opens openraft.
use std::convert::Infallible;

use tokio::sync::{mpsc, watch};

/// Held by each part that may use the stores. When the last one is dropped, they may be opened
/// again.
#[derive(Clone)]
pub(crate) struct ShutdownGuard {
    _holder: mpsc::Sender<Infallible>,
    is_begun: watch::Receiver<bool>,
}

/// The supervisor's half, which begins the shutdown.
pub(crate) struct Shutdown {
    holders: mpsc::Receiver<Infallible>,
    is_begun: watch::Sender<bool>,
}

pub(crate) fn channel() -> (ShutdownGuard, Shutdown) {
    let (holder, holders) = mpsc::channel(1);
    let (begin, is_begun) = watch::channel(false);
    let guard = ShutdownGuard {
        _holder: holder,
        is_begun,
    };
    let shutdown = Shutdown {
        holders,
        is_begun: begin,
    };
    (guard, shutdown)
}

impl ShutdownGuard {
    /// Returns true once the shutdown has begun: long work should stop early.
    pub(crate) fn is_shutting_down(&self) -> bool {
        *self.is_begun.borrow()
    }

    /// Waits until the shutdown begins.
    pub(crate) async fn shutdown_begun(&self) {
        let mut is_begun = self.is_begun.clone();
        if is_begun.wait_for(|is_begun| *is_begun).await.is_err() {
            // No `Shutdown` is left that could begin it.
            std::future::pending::<()>().await;
        }
    }
}

impl Shutdown {
    /// Tells long work to stop early.
    pub(crate) fn begin(&self) {
        self.is_begun.send_replace(true);
    }

    /// Tells long work to stop, and waits until no part uses the stores any more.
    pub(crate) async fn complete(mut self) {
        self.begin();
        // No message is ever sent: this returns when the last holder is gone.
        while self.holders.recv().await.is_some() {}
    }
}
