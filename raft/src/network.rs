//! Implements openraft's network interface on the `Network` trait: outgoing requests to peers.
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::OptionFuture;
use futures_util::stream::FuturesOrdered;
use futures_util::{Stream, StreamExt};
use openraft::OptionalSend;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderError,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use serde::de::DeserializeOwned;
use storage::state::SnapshotInfo;
use tokio::sync::{Semaphore, SemaphorePermit, mpsc};
use transport::network::{Error, Network, PeerId, Service};

use crate::codec::{self, Raw};
use crate::core::Core;
use crate::members::{old_builds, pacing};
use crate::message::{
    Appended, SnapshotHead, SnapshotRest, SnapshotTaken, Transfer, Transferred, WireVoteRequest,
    WireVoteResponse, encode_append, service,
};
use crate::options::FAR_IN_FLIGHT_MAX;
use crate::recovery::stale_copy;
use crate::store::snapshot::{SnapshotData, SnapshotOf};
use crate::store::snapshot_schedule;
use crate::store::snapshot_transfer;
use crate::types::{LogId, Member, Payload, Types, Vote, index_of};
use crate::write::commit_index;

/// Bytes of appends to one follower that are in progress at once, unless a single append is larger.
const APPEND_BYTES_IN_FLIGHT: usize = 2 << 20;
/// Appends get more time for each byte in progress, so that a follower behind a line as slow as this, in bytes
/// per second, still catches up. A follower that is gone is noticed by its connection.
const SLOWEST_LINK: usize = 16 << 10;
/// Chunks of a snapshot that are read ahead.
const CHUNKS_AHEAD: usize = 4;

pub(crate) struct Peers {
    /// Weak, because `Core` owns openraft, and openraft owns this.
    core: Weak<Core>,
    network: Arc<dyn Network>,
    /// The extra time for an append with entries: the follower syncs up to 1 MiB, and earlier appends.
    sync_timeout: Duration,
    appends_max: usize,
    transfer_stall: Duration,
}

impl Peers {
    pub(crate) fn new(core: &Arc<Core>) -> Self {
        Self {
            core: Arc::downgrade(core),
            network: Arc::clone(&core.network),
            sync_timeout: Duration::from_millis(core.options.timing.election_max_ms * 2 / 3),
            appends_max: core.options.limits.requests_in_flight_max.max(1),
            transfer_stall: core.options.limits.transfer_stall,
        }
    }

    fn client(&self, target: u64, address: SocketAddr, is_heartbeat: bool) -> Peer {
        let peer = PeerId(target);
        // An address that is known already, from gossip for example, is newer than the one in the membership.
        if self.network.address(peer).is_none() {
            self.network.set_address(peer, address);
        }
        Peer {
            core: Weak::clone(&self.core),
            is_renewed: false,
            network: Arc::clone(&self.network),
            peer,
            is_heartbeat,
            space: Arc::new(Semaphore::new(APPEND_BYTES_IN_FLIGHT)),
            sync_timeout: self.sync_timeout,
            appends_max: self.appends_max,
            transfer_stall: self.transfer_stall,
        }
    }
}

impl RaftNetworkFactory<Types> for Peers {
    type Network = Peer;

    async fn new_client(&mut self, target: u64, node: &Member) -> Peer {
        self.client(target, node.address, false)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Member) -> Peer {
        self.client(target, node.address, true)
    }
}

/// The client of one peer.
#[derive(Clone)]
pub(crate) struct Peer {
    core: Weak<Core>,
    /// Whether a newer snapshot was taken for this peer. That happens only once.
    is_renewed: bool,
    network: Arc<dyn Network>,
    peer: PeerId,
    is_heartbeat: bool,
    /// Has a permit for each byte of appends that may be in progress.
    space: Arc<Semaphore>,
    sync_timeout: Duration,
    /// Appends that are in progress at once. The second arrives while the first is being synced, and entries
    /// that come meanwhile share the third. With more, appends are smaller, and commits are sent on their own.
    appends_max: usize,
    transfer_stall: Duration,
}

type RpcResult<T> = Result<T, RPCError<Types>>;

impl Peer {
    async fn call_service<T: DeserializeOwned>(
        &self,
        service: Service,
        body: Bytes,
        timeout: Duration,
    ) -> RpcResult<T> {
        let response = self
            .network
            .request(self.peer, service, body, timeout)
            .await
            .map_err(rpc_error)?;
        decode_response(service, &response)
    }

    /// Requests a vote, after the peer could check whether this node is an older copy of itself.
    async fn request_vote(
        &self,
        service: Service,
        rpc: VoteRequest<Types>,
        timeout: Duration,
    ) -> RpcResult<VoteResponse<Types>> {
        if let Some(core) = self.core.upgrade() {
            let may_request = stale_copy::before_voting(&core, self.peer).await;
            may_request.map_err(|rejection| RPCError::Unreachable(Unreachable::new(&rejection)))?;
        }
        let body = codec::encode(&WireVoteRequest::from(rpc));
        let give: WireVoteResponse = self.call_service(service, body, timeout).await?;
        Ok(give.into())
    }

    /// Waits until `bytes` more may be in progress, in the order of the calls. Returns their place, and the time
    /// that the slowest line needs for everything in progress.
    async fn place(&self, bytes: usize) -> (Option<SemaphorePermit<'_>>, Duration) {
        // An append without commands takes a permit too. Otherwise it would overtake those that wait.
        let bytes = bytes.clamp(1, APPEND_BYTES_IN_FLIGHT);
        let bytes = u32::try_from(bytes).expect("the limit fits");
        // The semaphore is never closed.
        let place = self.space.acquire_many(bytes).await.ok();
        let under_way = APPEND_BYTES_IN_FLIGHT - self.space.available_permits();
        let time = under_way * 1_000 / SLOWEST_LINK;
        (place, Duration::from_millis(time as u64))
    }

    /// Returns how long to wait instead of sending this client's request, if it is a heartbeat that is not due.
    fn dropped_heartbeat(&self) -> Option<Duration> {
        let core = self.core.upgrade().filter(|_| self.is_heartbeat)?;
        (!pacing::admit_heartbeat(&core, self.peer.0)).then(|| core.heartbeat() / 2)
    }

    /// Returns whether `request` has only a commit index, for a learner that lacks committed entries. openraft would
    /// wait for its response before it sends those, after each step of finding the end of the learner's log.
    fn delays_catching_up(&self, request: &AppendEntriesRequest<Types>) -> bool {
        let awaits_entries = |core: Arc<Core>| pacing::awaits_entries(&core, self.peer);
        !self.is_heartbeat
            && request.entries.is_empty()
            && request.prev_log_id < request.leader_commit
            && self.core.upgrade().is_some_and(awaits_entries)
    }

    /// Returns whether another append may start while `in_flight` are in progress.
    fn has_capacity(&self, in_flight: usize) -> bool {
        let is_far = |core: Arc<Core>| core.is_far(self.peer.0);
        in_flight < self.appends_max
            || (in_flight < FAR_IN_FLIGHT_MAX && self.core.upgrade().is_some_and(is_far))
    }

    /// Pauses between the appends to a learner. openraft builds each one when it is polled, from all entries so far.
    fn paced<S>(&self, input: S) -> BoxStream<'static, AppendEntriesRequest<Types>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        let next = |(peer, mut input, pause): (Self, S, Option<_>)| async move {
            OptionFuture::from(pause).await;
            let request = input.next().await?;
            let [last, committed] =
                [last_of(&request), request.leader_commit].map(|id| index_of(id.as_ref()));
            let core = peer.core.upgrade().filter(|_| !peer.is_heartbeat);
            let pause = core.and_then(|core| pacing::pause(&core, peer.peer.0, last, committed));
            Some((request, (peer, input, pause)))
        };
        Box::pin(futures_util::stream::unfold(
            (self.clone(), input, None),
            next,
        ))
    }

    async fn append(self, request: AppendEntriesRequest<Types>) -> AppendResponse {
        if let Some(pause) = self.dropped_heartbeat() {
            // Meanwhile openraft merges the heartbeats of further reads, without waking this task.
            tokio::time::sleep(pause).await;
            return Err(RPCError::Network(NetworkError::from_string(
                "heartbeats to learners are paced",
            )));
        }
        if self.delays_catching_up(&request) {
            let reason = "the commit index follows with the entries that the learner lacks";
            return Err(RPCError::Network(NetworkError::from_string(reason)));
        }
        let previous = request.prev_log_id;
        let last = last_of(&request);
        let (_place, sending) = self.place(bytes_of(&request)).await;
        let core = self.core.upgrade();
        let usual = core.map_or(Duration::ZERO, |core| core.request_timeout(self.peer.0));
        let (service, timeout) = if self.is_heartbeat {
            (service::HEARTBEAT, usual)
        } else {
            (service::APPEND, usual + sending + self.sync_timeout)
        };
        let body = encode_append(&request);
        drop(request);
        let appended: Appended = self.call_service(service, body, timeout).await?;
        appended.into_result(previous, last).ok_or_else(|| {
            let reason = format!(
                "node {} sent an invalid response to an append request",
                self.peer
            );
            RPCError::Network(NetworkError::from_string(reason))
        })
    }
}

impl Peer {
    /// Returns the service and the head for sending a snapshot, and how many bytes of it the peer has already.
    ///
    /// # Errors
    /// When the peer does not respond. It may have a part of the snapshot, and would drop that part if all of
    /// the snapshot came again.
    async fn announce(&self, vote: Vote, info: &SnapshotInfo) -> RpcResult<(Bytes, u64)> {
        if let Some(core) = self.core.upgrade() {
            let checked = old_builds::check(&core, self.peer).await;
            checked.map_err(|rejection| RPCError::Unreachable(Unreachable::new(&rejection)))?;
        }
        let head = SnapshotHead {
            vote: vote.into(),
            bytes: info.bytes,
            marker: Raw(&info.marker),
        };
        let request = codec::encode(&info.id);
        let kept = service::SNAPSHOT_KEPT;
        let timeout = self.transfer_stall;
        let response = self
            .network
            .request(self.peer, kept, request, timeout)
            .await;
        let skipped = decode_response(kept, &response.map_err(rpc_error)?)?;
        let id = info.id.clone();
        Ok((codec::encode(&SnapshotRest { head, id, skipped }), skipped))
    }

    /// Has a new snapshot taken, because this one cannot be read. To openraft the peer seems unreachable
    /// meanwhile: an error of the storage would end openraft.
    async fn take_another_snapshot(&self, error: &io::Error) -> StreamingError<Types> {
        tracing::warn!(%error, peer = %self.peer, "could not send a snapshot; building a new one");
        if let Some(core) = self.core.upgrade()
            && let Ok(raft) = core.raft()
            && let Err(error) = raft.trigger().snapshot().await
        {
            tracing::warn!(%error, "could not build a replacement snapshot");
        }
        StreamingError::from(RPCError::Unreachable(Unreachable::new(error)))
    }
}

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        _option: RPCOption,
    ) -> AppendResponse {
        self.clone().append(rpc).await
    }

    /// Sends appends without waiting for each response; the transport keeps their order. The stream ends at the
    /// first append that did not succeed in full.
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, RpcResult<BoxStream<'s, AppendResponse>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        let peer = self.clone();
        let mut requests = self.paced(input);
        if !self.is_heartbeat {
            requests = commit_index::defer(Weak::clone(&self.core), self.peer.0, requests);
        }
        let mut requests = requests.fuse();
        let mut in_flight = FuturesOrdered::new();
        // Like `buffered`, with a limit that can change.
        let responses = futures_util::stream::poll_fn(move |context| {
            while peer.has_capacity(in_flight.len())
                && let Poll::Ready(Some(request)) = requests.poll_next_unpin(context)
            {
                let sent = last_of(&request);
                let append = peer.clone().append(request);
                in_flight.push_back(async move { (sent, append.await) });
            }
            match in_flight.poll_next_unpin(context) {
                Poll::Ready(None) if !requests.is_done() => Poll::Pending,
                response => response,
            }
        });
        let session = Session {
            responses,
            acked: None,
        };
        let responses =
            futures_util::stream::unfold(Some(session), |session| async { session?.next().await });
        let responses: BoxStream<'s, _> = Box::pin(responses);
        Box::pin(std::future::ready(Ok(responses)))
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<Types>> {
        self.request_vote(service::VOTE, rpc, option.soft_ttl())
            .await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<Types>> {
        self.request_vote(service::PRE_VOTE, rpc, option.soft_ttl())
            .await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        tokio::pin!(cancel);
        if let Some(core) = self.core.upgrade().filter(|_| !self.is_renewed) {
            let reach = index_of(snapshot.meta.last_log_id.as_ref());
            let bytes = snapshot.snapshot.info.bytes;
            let renewed = tokio::select! {
                closed = &mut cancel => return Err(StreamingError::Closed(closed)),
                renewed = snapshot_schedule::renew(&core, reach, bytes) => renewed,
            };
            self.is_renewed = true;
            if renewed {
                // openraft requests the snapshot again at once, and gets the newer one.
                let reason = "a newer snapshot was built for this peer";
                return Err(NetworkError::from_string(reason).into());
            }
        }
        let data = snapshot.snapshot;
        let service = service::SNAPSHOT_REST;
        let (head, skipped) = tokio::select! {
            closed = &mut cancel => return Err(StreamingError::Closed(closed)),
            announced = self.announce(vote, &data.info) => announced?,
        };
        let core = self.core.upgrade();
        let _transfer = core.map(|core| core.outgoing_snapshots.begin(self.peer));
        let (chunks, taken) = mpsc::channel(CHUNKS_AHEAD);
        let reading = snapshot_transfer::send(data, skipped, chunks);
        let sending = self
            .network
            .transfer(self.peer, service, head, taken, self.transfer_stall);
        tokio::pin!(reading, sending);
        let mut is_read = false;
        let response = loop {
            tokio::select! {
                closed = &mut cancel => return Err(StreamingError::Closed(closed)),
                read = &mut reading, if !is_read => match read {
                    Ok(()) => is_read = true,
                    // Dropping the transfer tells the receiver that the snapshot is incomplete.
                    Err(error) => return Err(self.take_another_snapshot(&error).await),
                },
                response = &mut sending => break response,
            }
        };
        let response = response.map_err(|error| StreamingError::from(rpc_error(error)))?;
        let taken: SnapshotTaken = decode_response(service::SNAPSHOT_REST, &response)?;
        Ok(SnapshotResponse::new(taken.vote.into()))
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<Types>,
        _option: RPCOption,
    ) -> RpcResult<TransferLeaderResponse<Types>> {
        let body = codec::encode(&Transfer {
            from: (*req.from_leader()).into(),
            to: *req.to_node_id(),
            last: req.last_log_id().map(|id| (*id).into()),
        });
        // The successor responds once it has synced the leader's log.
        let timeout = self.core.upgrade().map_or(Duration::ZERO, |core| {
            core.election() + core.slack(self.peer.0)
        });
        let transferred = self.call_service(service::TRANSFER, body, timeout).await?;
        Ok(match transferred {
            Transferred::Done => Ok(()),
            Transferred::VoteChanged { expected, actual } => {
                Err(TransferLeaderError::VoteChanged {
                    expected: expected.into(),
                    actual: actual.into(),
                })
            }
            Transferred::NotFlushed { expected, actual } => {
                Err(TransferLeaderError::LogNotFlushed {
                    expected: expected.map(LogId::from),
                    actual: actual.map(LogId::from),
                })
            }
        })
    }
}

/// The responses to one stream of appends.
struct Session<S> {
    responses: S,
    /// The last entry that the follower has acknowledged in this stream, if there is a response.
    acked: Option<Option<LogId>>,
}

type AppendResponse = RpcResult<AppendResult<Types>>;

impl<S: Stream<Item = (Option<LogId>, AppendResponse)> + Unpin> Session<S> {
    /// Returns the next response, and the session if more responses may follow.
    async fn next(mut self) -> Option<(AppendResponse, Option<Self>)> {
        let (sent, mut response) = self.responses.next().await?;
        if let Ok(Err(AppendError::Conflict {
            log_id: previous, ..
        })) = &response
            && self.acked == Some(Some(*previous))
        {
            // The follower has acknowledged the entry that it now misses, so this append overtook the one
            // before it. It must not count as a loss of the follower's log.
            let error = NetworkError::from_string("append requests arrived out of order");
            response = Err(RPCError::Network(error));
        }
        let is_complete = matches!(&response, Ok(Ok(appended)) if *appended == sent);
        self.acked = Some(sent);
        Some((response, is_complete.then_some(self)))
    }
}

/// Returns the bytes of the commands in `request`.
fn bytes_of(request: &AppendEntriesRequest<Types>) -> usize {
    let commands = request.entries.iter().map(|entry| match &entry.payload {
        Payload::Normal(batch) => batch.0.len(),
        Payload::Blank | Payload::Membership(_) => 0,
    });
    commands.sum()
}

fn last_of(request: &AppendEntriesRequest<Types>) -> Option<LogId> {
    let last = request.entries.last().map(|entry| entry.log_id);
    last.or(request.prev_log_id)
}

fn decode_response<T: DeserializeOwned>(service: Service, response: &[u8]) -> RpcResult<T> {
    codec::decode(service.name, response)
        .map_err(|error| RPCError::Network(NetworkError::new(&error)))
}

/// openraft pauses before it calls a peer that is away or rejects. It calls one that gave no response again at
/// once.
fn rpc_error(error: Error) -> RPCError<Types> {
    match error {
        Error::Unreachable { .. } | Error::Rejected { .. } => {
            RPCError::Unreachable(Unreachable::new(&error))
        }
        Error::NoResponse { .. } => RPCError::Network(NetworkError::new(&error)),
    }
}
