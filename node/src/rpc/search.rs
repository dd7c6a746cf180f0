//! Forwards searches to a peer while this node builds its index, and serves those of peers.
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use api::search::{Candidates, SearchPeers, SearchRequest, Searcher};
use futures_util::future::BoxFuture;
use gossip::members::MemberList;
use tokio::sync::watch;
use transport::network::{HandlerError, HandlerFuture, Network, PeerId, TrafficClass};
use transport::rpc::{Responder, Rpc};

/// Searches a peer's index. Rejected while the index is not ready.
pub(crate) const SEARCH: Rpc<SearchRequest, Candidates> =
    Rpc::new(71, TrafficClass::Forward, "search");

/// The timeout for one peer.
const TIMEOUT: Duration = Duration::from_secs(1);
/// How many peers one search tries. The next search begins with the last of them.
const ATTEMPTS_MAX: usize = 4;

#[derive(Default)]
pub(crate) struct SearchHandler(OnceLock<Weak<Searcher>>);

struct Peers {
    network: Arc<dyn Network>,
    members: watch::Receiver<Arc<MemberList>>,
    last_tried: AtomicU64,
}

impl SearchHandler {
    pub(crate) fn connect(
        &self,
        searcher: &Arc<Searcher>,
        network: Arc<dyn Network>,
        members: watch::Receiver<Arc<MemberList>>,
    ) {
        self.0.get_or_init(|| Arc::downgrade(searcher));
        searcher.set_peers(Peers {
            network,
            members,
            last_tried: AtomicU64::new(0),
        });
    }
}

impl Responder<SearchRequest, Candidates> for SearchHandler {
    fn respond(
        &self,
        _from: PeerId,
        request: SearchRequest,
        _left: Duration,
    ) -> HandlerFuture<'_, Candidates> {
        Box::pin(async move {
            let unready = || HandlerError("the search index is not ready".to_owned());
            let searcher = self.0.get().and_then(Weak::upgrade).ok_or_else(unready)?;
            searcher.find_locally(&request).await.ok_or_else(unready)
        })
    }
}

impl SearchPeers for Peers {
    fn find<'a>(&'a self, request: &'a SearchRequest) -> BoxFuture<'a, Option<Candidates>> {
        Box::pin(async move {
            let members = self.members.borrow().clone();
            let first = self.last_tried.load(Ordering::Relaxed);
            // Just after its start, this node has not yet seen any member alive.
            let mut peers =
                Vec::from_iter(members.values().filter(|it| it.peer != self.network.me()));
            peers.sort_by_key(|it| (!it.is_alive, it.peer.0.wrapping_sub(first)));
            peers.truncate(ATTEMPTS_MAX);
            for member in peers {
                self.last_tried.store(member.peer.0, Ordering::Relaxed);
                let response = SEARCH.call(&*self.network, member.peer, request, TIMEOUT);
                match response.await {
                    Ok(found) => return Some(found),
                    Err(error) => {
                        tracing::debug!(%error, peer = %member.peer, "a peer did not serve a search");
                    }
                }
            }
            None
        })
    }
}
