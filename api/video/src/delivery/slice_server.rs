//! Serves slices to the other nodes of the zone; see `zone`.
//!
//! A request names an owner and a version, never a key in the bucket. This node's state decides what they refer to, so a
//! peer gets only files that some viewer could get, and only within one generation. The peer has authorised its viewer.
use std::time::Duration;

use bytes::Bytes;
use model::id::NodeId;
use raft::interface::Consistency;
use raft::replica::Replica;
use tokio::sync::Semaphore;
use tokio::time;

use crate::delivery::fetch::Fetcher;
use crate::delivery::generation::Generation;
use crate::delivery::slice::{MediaFile, Owner, SliceKey, content};
use crate::delivery::zone::{Action, REQUEST_TIMEOUT, Request, Status, Zone, ZoneNetwork};

/// A response waits this long for bytes from the bucket. An empty one shows the peer that this node is alive.
const WAIT: Duration = Duration::from_millis(500);
/// The concurrency limit for all peers together. Further requests are declined.
const REQUESTS_MAX: usize = 256;

/// Responds to the requests that other nodes send through their [`ZoneNetwork`].
pub struct SliceServer {
    fetcher: Fetcher,
    replica: Replica,
    requests: Semaphore,
}

impl SliceServer {
    /// Also makes `fetcher` request slices through `network`.
    /// Makes `fetcher` fill the media cache through `network`, and returns what responds to its peers. Call it once.
    #[must_use]
    pub fn connect(
        fetcher: Fetcher,
        replica: Replica,
        me: NodeId,
        network: Box<dyn ZoneNetwork>,
    ) -> Self {
        fetcher.set_zone(Zone::new(me, network));
        let requests = Semaphore::new(REQUESTS_MAX);
        Self {
            fetcher,
            replica,
            requests,
        }
    }

    /// Returns the response to a request: one byte, and at most 512 KiB of a file.
    ///
    /// # Errors
    /// The reason, if the request is malformed or the state cannot be read.
    pub async fn respond(&self, body: &[u8]) -> Result<Bytes, String> {
        let request: Request = postcard::from_bytes(body).map_err(|it| it.to_string())?;
        let Ok(_permit) = self.requests.try_acquire() else {
            return Ok(encode(Status::Declined, &[]));
        };
        Ok(match self.find(request.0).await? {
            Some(file) => respond(&self.fetcher, &file, request).await,
            None => encode(Status::Declined, &[]),
        })
    }

    async fn find(&self, key: SliceKey) -> Result<Option<MediaFile>, String> {
        let reading = self.replica.read(Consistency::Local, REQUEST_TIMEOUT).await;
        let view = reading.map_err(|it| it.to_string())?.view;
        let generation = Generation::of(&view).map_err(|it| it.to_string())?;
        let owner = Owner::from_number(key.owner);
        let served = owner.served_files(&view).map_err(|it| it.to_string())?;
        let blob = served
            .into_iter()
            .find(|it| content(it, generation) == key.content);
        let owner = Some(owner);
        Ok(blob.map(|blob| MediaFile {
            owner,
            blob,
            generation,
        }))
    }
}

/// Returns the response to a request for a slice of `file`.
pub(super) async fn respond(fetcher: &Fetcher, file: &MediaFile, request: Request) -> Bytes {
    match read(fetcher, file, request).await {
        Ok(bytes) => encode(Status::Found, &bytes),
        Err(status) => encode(status, &[]),
    }
}

async fn read(fetcher: &Fetcher, file: &MediaFile, request: Request) -> Result<Bytes, Status> {
    let (key, offset, action) = request;
    let is_valid = key.index < file.slices() && offset < file.slice_bytes(key.index);
    let cache = fetcher
        .cache(file)
        .filter(|_| is_valid && fetcher.check_intact(file).is_ok())
        .ok_or(Status::Declined)?;
    if action == Action::Probe {
        return cache.contains(key).then(Bytes::new).ok_or(Status::Declined);
    }
    let cached = || async {
        let slice = cache.read_verified(file, key.index).await;
        slice.map(|it| it.slice(offset..)).ok_or(Status::Declined)
    };
    // In this order, because a fetch stores its slice before it ends.
    let mut fetch = match fetcher.join(key) {
        Some(fetch) => fetch,
        None => match cached().await {
            Err(status) if action == Action::Fetch && fetcher.can_fetch_for_peers() => {
                fetcher.prefetch(None, file, key.index).ok_or(status)?
            }
            result => return result,
        },
    };
    match time::timeout(WAIT, fetch.read_arrived(offset)).await {
        Ok(Ok(Some(bytes))) => Ok(bytes),
        Ok(Ok(None)) => cached().await,
        // The peer requests the slice from the bucket itself, and reports that error.
        Ok(Err(_)) => Err(Status::BucketFailed),
        Err(_) => Ok(Bytes::new()),
    }
}

fn encode(status: Status, bytes: &[u8]) -> Bytes {
    let mut response = postcard::to_vec(&status).expect("a status is a number");
    response.extend_from_slice(bytes);
    response.into()
}
