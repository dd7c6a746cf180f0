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

use super::host::{Host, HttpResponse, Running};

/// The result of a request, as the client sees it.
#[derive(Clone, Debug)]
pub(crate) enum CallResult {
    HttpResponse(HttpResponse),
    /// The node did not listen, so certainly nothing was done.
    Rejected,
    /// The connection broke or the time was up: it may have been done.
    Nothing,
}

#[derive(Clone)]
struct Endpoint {
    handle: Handle,
    running: Running,
}

/// The reachable nodes. Clones share them.
#[derive(Clone)]
pub(crate) struct Endpoints {
    open: Arc<Mutex<BTreeMap<u64, Endpoint>>>,
    rng: Arc<Mutex<Rng>>,
}

impl Endpoints {
    pub(crate) fn new(rng: Rng) -> Self {
        Self {
            open: Arc::default(),
            rng: Arc::new(Mutex::new(rng)),
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Endpoint>> {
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
        open.insert(host.id, Endpoint { handle, running });
    }

    /// The nodes that listen.
    pub(crate) fn nodes(&self) -> Vec<u64> {
        self.lock().keys().copied().collect()
    }

    fn endpoint(&self, node: u64) -> Option<Endpoint> {
        self.lock().get(&node).cloned()
    }

    /// Runs `action` on a node, with its replica.
    pub(crate) async fn on<T, F>(
        &self,
        node: u64,
        action: impl FnOnce(Replica) -> F + Send + 'static,
    ) -> Option<T>
    where
        F: Future<Output = T> + Send + 'static,
        T: Send + 'static,
    {
        let endpoint = self.endpoint(node)?;
        let doing = endpoint.handle.spawn(async move {
            let replica = endpoint.running.replica;
            action(replica).await
        });
        doing.await.ok()
    }

    /// Sends an HTTP request to a node.
    pub(crate) async fn send_request(
        &self,
        node: u64,
        request: Request<Full<Bytes>>,
        time_limit: Duration,
    ) -> CallResult {
        sleep(Duration::from_millis(self.roll(0, 4))).await;
        let Some(endpoint) = self.endpoint(node) else {
            return CallResult::Rejected;
        };
        let mut pending = endpoint.handle.spawn((endpoint.running.front)(request));
        drop(endpoint);
        match timeout(time_limit, &mut pending).await {
            Ok(Ok(Ok(response))) => {
                sleep(Duration::from_millis(self.roll(0, 4))).await;
                CallResult::HttpResponse(response)
            }
            // The node died during the request, or its response was interrupted.
            Ok(Ok(Err(_)) | Err(_)) => CallResult::Nothing,
            Err(_) => {
                // The server may notice that its client is gone, or not.
                if self.roll(0, 1) == 0 {
                    pending.abort();
                }
                CallResult::Nothing
            }
        }
    }
}
