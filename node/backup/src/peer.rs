//! Requests between nodes for backups and recovery: the extent of a log, its entries, and a test of a backup
//! location.
use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use raft::quorum_recovery::{self, LogExtent};
use serde::{Deserialize, Serialize};
use storage::log::LogStore as _;
use storage::log::segment::SegmentLog;
use storage::state::rocks::RocksState;
use transport::network::{
    Handler, HandlerError, HandlerFuture, Network, PeerId, Service, TrafficClass,
};
use transport::rpc::{Responder, Rpc};
use yin_data::backup_location::BackupLocation;
use yin_data::log_and_state::LogAndState;
use yin_data::random;

use crate::catalog::Catalog;
use crate::store::BackupAccess;

const SAFETY: Rpc<(), LogExtent> = Rpc::new(91, TrafficClass::Forward, "safety");
const BACKUP: Rpc<PeerRequest, PeerResponse> = Rpc::new(92, TrafficClass::Forward, "backup");
const TIMEOUT: Duration = Duration::from_secs(8);
/// Shorter, so that a slow location is reported as such.
const PROBE_TIMEOUT: Duration = Duration::from_secs(6);
/// The size of one response with entries.
const ENTRY_BYTES: usize = 1 << 20;

/// The order of variants is a wire format: append only.
#[derive(Serialize, Deserialize)]
enum PeerRequest {
    Entries { first: u64 },
    Probe(BackupLocation),
}

#[derive(Serialize)]
#[serde(untagged)]
enum PeerResponse {
    Entries(Vec<(u64, Vec<u8>)>),
    Probe(Result<ProbeResult, String>),
}

/// How a node writes to a location. All nodes must agree.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeResult {
    key_fingerprint: Option<String>,
    has_own_server: bool,
}

/// Responds to other nodes. It does not keep the log and the state open.
struct PeerHandler {
    log: Weak<SegmentLog>,
    state: Weak<RocksState>,
    cluster_id: String,
    access: BackupAccess,
}

/// Returns the services of this module.
pub fn services(
    stores: &LogAndState,
    cluster_id: &str,
    access: &BackupAccess,
) -> [(Service, Arc<dyn Handler>); 2] {
    let handler = Arc::new(PeerHandler {
        log: Arc::downgrade(&stores.log),
        state: Arc::downgrade(&stores.state),
        cluster_id: cluster_id.to_owned(),
        access: access.clone(),
    });
    [SAFETY.handler(handler.clone()), BACKUP.handler(handler)]
}

impl PeerHandler {
    fn stores(&self) -> Result<(Arc<SegmentLog>, Arc<RocksState>)> {
        let stores = self.log.upgrade().zip(self.state.upgrade());
        stores.context("this node is stopping")
    }

    fn extent(&self) -> Result<LogExtent> {
        let (log, state) = self.stores()?;
        Ok(quorum_recovery::extent(&*log, &*state)?)
    }

    async fn execute(&self, request: PeerRequest) -> Result<PeerResponse> {
        let (log, _) = self.stores()?;
        Ok(match request {
            PeerRequest::Entries { first } => {
                let entries = log.read(first..u64::MAX, ENTRY_BYTES)?;
                let entries = entries
                    .iter()
                    .map(|(index, entry)| (*index, entry.to_vec()));
                PeerResponse::Entries(entries.collect())
            }
            PeerRequest::Probe(location) => {
                let probed = probe(&self.access, &self.cluster_id, &location).await;
                PeerResponse::Probe(probed.map_err(|error| format!("{error:#}")))
            }
        })
    }
}

impl Responder<(), LogExtent> for PeerHandler {
    fn respond(&self, _from: PeerId, (): (), _left: Duration) -> HandlerFuture<'_, LogExtent> {
        Box::pin(async move {
            let extent = self.extent();
            extent.map_err(|error| HandlerError(format!("{error:#}")))
        })
    }
}

impl Responder<PeerRequest, PeerResponse> for PeerHandler {
    fn respond(
        &self,
        _from: PeerId,
        request: PeerRequest,
        _left: Duration,
    ) -> HandlerFuture<'_, PeerResponse> {
        Box::pin(async move {
            let response = self.execute(request).await;
            response.map_err(|error| HandlerError(format!("{error:#}")))
        })
    }
}

/// Queries how far the log of `peer` goes.
pub async fn extent(network: &dyn Network, peer: PeerId) -> Result<LogExtent> {
    Ok(SAFETY.call(network, peer, &(), TIMEOUT).await?)
}

/// Returns about 1 MiB of the entries of `peer` from `first` on; none if its log lacks that entry.
pub async fn entries(network: &dyn Network, peer: PeerId, first: u64) -> Result<Vec<(u64, Bytes)>> {
    let entries: Vec<(u64, Vec<u8>)> = BACKUP
        .returning()
        .call(network, peer, &PeerRequest::Entries { first }, TIMEOUT)
        .await?;
    Ok(entries
        .into_iter()
        .map(|(index, entry)| (index, entry.into()))
        .collect())
}

/// Has `peer` run [`probe`]. Returns its result.
pub async fn probe_at(
    network: &dyn Network,
    peer: PeerId,
    location: &BackupLocation,
) -> Result<Result<ProbeResult, String>> {
    let request = PeerRequest::Probe(location.clone());
    let response = BACKUP.returning().call(network, peer, &request, TIMEOUT);
    Ok(response.await?)
}

/// Checks that this node can list `location`, write a file there and read it back. Deletion is not required.
pub async fn probe(
    access: &BackupAccess,
    cluster_id: &str,
    location: &BackupLocation,
) -> Result<ProbeResult> {
    let store = access.open_for_writing(location)?.folder(cluster_id);
    let probing = async {
        Catalog::load(&store)
            .await?
            .check_key_for_writing(&store)
            .await?;
        let folder = store.folder("probes");
        let name = format!("{:016x}", u64::from_ne_bytes(random::bytes()));
        folder
            .write_whole(&name, Bytes::from_static(b"a test of this location\n"))
            .await?;
        ensure!(
            folder.names().await?.contains(&name),
            "a new file is missing in its listing"
        );
        folder.discard(&name).await;
        Ok(())
    };
    let probed = tokio::time::timeout(PROBE_TIMEOUT, probing).await;
    probed.with_context(|| format!("no response within {} s", PROBE_TIMEOUT.as_secs()))??;
    Ok(ProbeResult {
        key_fingerprint: store.key_fingerprint(),
        has_own_server: access.backup.s3.is_some() && store.directory().is_none(),
    })
}
