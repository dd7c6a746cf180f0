//! Connects clients to running nodes, over a separate network.
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use harness::rng::Rng;
use http::Request;
use http_body_util::Full;
use parking_lot::{Mutex, MutexGuard};
use raft::replica::Replica;
use tokio::runtime::Handle;
use tokio::time::{sleep, timeout};

use super::host::{Answer, Host, Running};

/// The result of a request, as the client sees it.
#[derive(Clone, Debug)]
pub(crate) enum Heard {
    Answer(Answer),
    /// The node did not listen, so certainly nothing was done.
    Refused,
    /// The connection broke or the time was up: it may have been done.
    Nothing,
}

#[derive(Clone)]
struct Door {
    handle: Handle,
    running: Running,
}

/// The reachable nodes. Clones share them.
#[derive(Clone)]
pub(crate) struct Doors {
    open: Arc<Mutex<BTreeMap<u64, Door>>>,
    rng: Arc<Mutex<Rng>>,
}

impl Doors {
    pub(crate) fn new(rng: Rng) -> Self {
        Self {
            open: Arc::default(),
            rng: Arc::new(Mutex::new(rng)),
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Door>> {
        self.open.lock()
    }

    fn roll(&self, low: u64, high: u64) -> u64 {
        let mut rng = self.rng.lock();
        rng.between(low, high)
    }

    /// Updates whether a node is reachable.
    pub(crate) fn look(&self, host: &Host) {
        let mut open = self.lock();
        let (Some(handle), Some(running)) = (host.handle(), host.running()) else {
            open.remove(&host.id);
            return;
        };
        open.insert(host.id, Door { handle, running });
    }

    /// The nodes that listen.
    pub(crate) fn nodes(&self) -> Vec<u64> {
        self.lock().keys().copied().collect()
    }

    fn door(&self, node: u64) -> Option<Door> {
        self.lock().get(&node).cloned()
    }

    /// Runs `deed` on a node, with its replica.
    pub(crate) async fn on<T, F>(
        &self,
        node: u64,
        deed: impl FnOnce(Replica) -> F + Send + 'static,
    ) -> Option<T>
    where
        F: Future<Output = T> + Send + 'static,
        T: Send + 'static,
    {
        let door = self.door(node)?;
        let doing = door.handle.spawn(async move {
            let replica = door.running.replica;
            deed(replica).await
        });
        doing.await.ok()
    }

    /// Sends an HTTP request to a node.
    pub(crate) async fn ask(
        &self,
        node: u64,
        request: Request<Full<Bytes>>,
        patience: Duration,
    ) -> Heard {
        sleep(Duration::from_millis(self.roll(0, 4))).await;
        let Some(door) = self.door(node) else {
            return Heard::Refused;
        };
        let mut asking = door.handle.spawn((door.running.front)(request));
        drop(door);
        match timeout(patience, &mut asking).await {
            Ok(Ok(Ok(answer))) => {
                sleep(Duration::from_millis(self.roll(0, 4))).await;
                Heard::Answer(answer)
            }
            // The node died during the request, or its answer broke off.
            Ok(Ok(Err(_)) | Err(_)) => Heard::Nothing,
            Err(_) => {
                // The server may notice that its client is gone, or not.
                if self.roll(0, 1) == 0 {
                    asking.abort();
                }
                Heard::Nothing
            }
        }
    }
}
