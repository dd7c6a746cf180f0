//! Spreads the finding of a corrupt file, so that no node serves it.
//!
//! Gossip has a digest of each node's corrupt files. When it changes, the other nodes request the keys, and check those
//! files themselves. A node with a faulty connection to the bucket therefore cannot withdraw a file from the site.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use api_video::delivery::faults::FileFaults as _;
use futures_util::future::BoxFuture;
use gossip::members::MemberList;
use jobs::{Job, Progress, Spec};
use tokio::sync::watch;
use transport::network::{Handler, HandlerFuture, Network, PeerId, Service, TrafficClass};
use transport::rpc::{Responder, Rpc};
use yin_data::bucket::integrity::Integrity;

const CORRUPT_FILES: Rpc<(), BTreeSet<String>> = Rpc::new(95, TrafficClass::Bulk, "corrupt_files");
const TIMEOUT: Duration = Duration::from_secs(10);

struct ListCorrupt(Arc<Integrity>);

struct LearnCorrupt {
    integrity: Arc<Integrity>,
    network: Arc<dyn Network>,
    members: watch::Receiver<Arc<MemberList>>,
    /// The digest of each node when its keys were last requested.
    seen: BTreeMap<PeerId, u64>,
}

/// Returns the service that lists this node's corrupt files.
pub fn service(integrity: Arc<Integrity>) -> (Service, Arc<dyn Handler>) {
    CORRUPT_FILES.handler(Arc::new(ListCorrupt(integrity)))
}

/// Returns the job that makes this node check the corrupt files of other nodes.
pub fn job(
    integrity: Arc<Integrity>,
    network: Arc<dyn Network>,
    members: watch::Receiver<Arc<MemberList>>,
) -> Box<dyn Job> {
    Box::new(LearnCorrupt {
        integrity,
        network,
        members,
        seen: BTreeMap::new(),
    })
}

impl Responder<(), BTreeSet<String>> for ListCorrupt {
    fn respond(
        &self,
        _from: PeerId,
        (): (),
        _left: Duration,
    ) -> HandlerFuture<'_, BTreeSet<String>> {
        let keys = self.0.record.lock().corrupt.clone();
        Box::pin(async move { Ok(keys) })
    }
}

impl Job for LearnCorrupt {
    fn spec(&self) -> Spec {
        Spec::every_node("learn-corrupt-videos").every(Duration::from_secs(1))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let members = self.members.borrow().clone();
            let digest_of = |peer: &PeerId| members.get(peer).map(|it| it.report.corrupt_files);
            self.seen
                .retain(|peer, seen| digest_of(peer) == Some(*seen));
            for member in members.values().filter(|it| it.is_alive) {
                let peer = member.peer;
                let digest = member.report.corrupt_files;
                if digest == 0 || peer == self.network.me() || self.seen.contains_key(&peer) {
                    continue;
                }
                match CORRUPT_FILES.call(&*self.network, peer, &(), TIMEOUT).await {
                    Ok(keys) => {
                        for key in &keys {
                            self.integrity.suspect(key);
                        }
                        self.seen.insert(peer, digest);
                    }
                    // The next run asks again.
                    Err(error) => tracing::debug!(%error, "a node did not list its corrupt files"),
                }
            }
            Ok(Progress::Done)
        })
    }
}
