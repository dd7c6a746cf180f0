//! Several nodes with one bucket. Time is simulated, so delays are exact on any machine.
use std::sync::atomic::AtomicBool;

use futures_util::future::BoxFuture;
use model::id::NodeId;
use parking_lot::Mutex;
use tempfile::TempDir;

use super::*;
use crate::delivery::slice_server::respond;
use crate::delivery::zone::{Action, SUSPENSION, Zone, ZoneNetwork};

const BYTES: u64 = 8 * SLICE + 100;

/// How node 0 responds.
#[derive(Clone, Copy, Debug)]
enum Fault {
    Dead,
    OlderRelease,
    Stalled,
    Trickling,
    Malformed,
    TooLong,
    Lying,
}

struct Site {
    nodes: Vec<Node>,
    directories: Vec<TempDir>,
    video: Video,
    fault: Mutex<Option<Fault>>,
    /// Whether each node sees only its two neighbours.
    is_ring: AtomicBool,
}

struct Link(std::sync::Weak<Site>, u64);

impl ZoneNetwork for Link {
    fn peers(&self) -> Vec<NodeId> {
        let site = self.0.upgrade().unwrap();
        let count = site.nodes.len() as u64;
        let is_seen =
            |id: &u64| !site.is_ring.load(Relaxed) || [1, count - 1].contains(&id.abs_diff(self.1));
        (0..count)
            .filter(|id| *id != self.1)
            .filter(is_seen)
            .map(NodeId)
            .collect()
    }

    fn rotation(&self) -> u64 {
        0
    }

    fn request(
        &self,
        peer: NodeId,
        body: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Bytes, String>> {
        Box::pin(async move {
            let site = self.0.upgrade().unwrap();
            let request = postcard::from_bytes(&body).unwrap();
            let fault = site.fault.lock().filter(|_| peer.0 == 0);
            let node = &site.nodes[usize::try_from(peer.0).unwrap()];
            let correct = respond(&node.fetcher, &site.video.file, request);
            match fault {
                None => Ok(correct.await),
                Some(Fault::Dead) => {
                    time::sleep(timeout).await;
                    Err("no response".to_owned())
                }
                Some(Fault::OlderRelease) => Err("unknown service".to_owned()),
                Some(fault @ (Fault::Stalled | Fault::Trickling)) => {
                    time::sleep(timeout / 3).await;
                    let mut response = correct.await;
                    response.truncate(if matches!(fault, Fault::Stalled) {
                        1
                    } else {
                        99
                    });
                    Ok(response)
                }
                Some(Fault::Malformed) => Ok(vec![99; 9].into()),
                Some(Fault::TooLong) => Ok(vec![0; SLICE_BYTES + 2].into()),
                Some(Fault::Lying) => Ok(vec![0; correct.await.len()].into()),
            }
        })
    }
}

impl Site {
    /// Starts a node for each cache size.
    async fn start(sizes: &[u64]) -> Arc<Self> {
        let origin = Node::new();
        let mut nodes = Vec::new();
        let mut directories = Vec::new();
        for size in sizes {
            let mut node = Node::new();
            let directory = tempfile::tempdir().unwrap();
            node.bucket = origin.bucket.clone();
            node.restart(directory.path(), *size, 0);
            nodes.push(node);
            directories.push(directory);
        }
        Arc::new(Self {
            nodes,
            directories,
            video: origin.publish(1, BYTES).await,
            fault: Mutex::default(),
            is_ring: false.into(),
        })
    }

    fn connect(self: Arc<Self>) -> Arc<Self> {
        for (id, node) in (0..).zip(&self.nodes) {
            let link = Box::new(Link(Arc::downgrade(&self), id));
            node.fetcher.set_zone(Zone::new(NodeId(id), link));
        }
        self
    }

    /// Plays the video at these nodes at once. Returns the bytes that were requested from the bucket.
    async fn watch(&self, nodes: Range<usize>) -> u64 {
        let viewers = self.nodes[nodes].iter();
        future::join_all(viewers.map(|it| it.check(&self.video, 0..BYTES, None))).await;
        future::join_all(self.nodes.iter().map(Node::requested))
            .await
            .iter()
            .sum()
    }
}

#[tokio::test(start_paused = true)]
async fn a_video_enters_a_zone_once_even_from_a_slow_bucket() {
    for (count, latency_ms) in [(4, 2_000), (8, 100)] {
        let site = Site::start(&vec![1 << 30; count]).await.connect();
        site.nodes[0]
            .bucket
            .blobs
            .set_slow(Duration::from_millis(latency_ms));
        assert_eq!(site.watch(0..count).await, BYTES, "{count} nodes");
    }
}

#[tokio::test(start_paused = true)]
async fn nodes_with_different_members_do_not_wait_for_each_other() {
    let site = Site::start(&[1 << 30; 5]).await.connect();
    let began = time::Instant::now();
    site.is_ring.store(true, Relaxed);
    // At most two of five nodes rank above both their neighbours.
    assert!(site.watch(0..5).await <= 2 * BYTES);
    assert!(began.elapsed() < Duration::from_secs(1));
}

#[tokio::test(start_paused = true)]
async fn a_full_peer_is_skipped_and_any_cache_replaces_the_bucket() {
    let site = Site::start(&[0, 1 << 30, 1 << 30, 1 << 30]).await.connect();
    assert_eq!(site.watch(1..3).await, BYTES);
    assert_eq!(site.watch(0..4).await, 0);

    // As after an upload, the owners lack the slices.
    let site = Site::start(&[1 << 30; 4]).await;
    site.watch(0..1).await;
    site.nodes[0].bucket.blobs.set_down(true);
    site.connect().watch(1..4).await;
}

#[tokio::test(start_paused = true)]
async fn a_failing_peer_costs_one_delay_and_is_used_again_later() {
    for (fault, delay_s) in [
        (Fault::Dead, 4),
        (Fault::OlderRelease, 1),
        (Fault::Stalled, 6),
        (Fault::Trickling, 8),
        (Fault::Malformed, 1),
        (Fault::TooLong, 1),
    ] {
        let site = Site::start(&[1 << 30, 0]).await;
        site.watch(0..1).await;
        *site.fault.lock() = Some(fault);
        let site = site.connect();
        let began = time::Instant::now();
        assert!(site.watch(1..2).await > BYTES - SLICE, "{fault:?}");
        assert!(began.elapsed().as_secs() < delay_s, "{fault:?}");
        *site.fault.lock() = None;
        time::advance(SUSPENSION).await;
        assert_eq!(site.watch(1..2).await, 0, "{fault:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn corruption_on_the_disk_of_a_running_peer_does_not_spread() {
    let site = Site::start(&[1 << 30; 2]).await;
    site.watch(0..1).await;
    for path in files(site.directories[0].path()) {
        let mut bytes = fs::read(&path).unwrap();
        bytes[50] ^= 1;
        fs::write(path, bytes).unwrap();
    }
    assert_eq!(site.connect().watch(1..2).await, BYTES);
}

#[tokio::test(start_paused = true)]
async fn a_file_with_the_wrong_hash_is_next_fetched_from_the_bucket() {
    let site = Site::start(&[1 << 30; 2]).await;
    site.watch(0..1).await;
    *site.fault.lock() = Some(Fault::Lying);
    let site = site.connect();
    let frames = site.nodes[1].play(&site.video, 0..BYTES, None).await;
    frames.unwrap().count().await;
    let requested = site.nodes[1].requested().await;
    assert!(requested + site.watch(1..2).await >= BYTES);
}

#[tokio::test(start_paused = true)]
async fn requests_outside_a_file_are_declined() {
    let site = Site::start(&[1 << 30]).await;
    let fetcher = &site.nodes[0].fetcher;
    let file = &site.video.file;
    for (index, offset) in [(9, 0), (u64::MAX, 0), (8, 100), (0, usize::MAX)] {
        let request = (file.key(index), offset, Action::Fetch);
        assert_eq!(respond(fetcher, file, request).await[..], [1]);
    }
}

/// The network still admits the lying peer, as it does for a moment after a node has caught up.
#[tokio::test(start_paused = true)]
async fn a_running_response_sends_no_altered_byte_after_a_rotation() {
    let site = Site::start(&[1 << 30; 2]).await;
    site.watch(0..1).await;
    *site.fault.lock() = Some(Fault::Lying);
    let site = site.connect();
    let node = &site.nodes[1];
    let mut frames = node.play(&site.video, 0..BYTES, None).await.unwrap();
    let mut sent = 0;
    // By then, further slices are being fetched.
    while sent <= 2 * SLICE_BYTES {
        let frame = frames.next().await.unwrap().unwrap();
        assert!(!site.video.body[sent..].starts_with(&frame));
        sent += frame.len();
    }
    node.cache.as_ref().unwrap().set_generation(Generation {
        rotation: 1,
        salt: [1; 32],
    });
    let rest: Vec<Bytes> = frames.try_collect().await.unwrap();
    assert!(rest.concat() == site.video.body[sent..]);
    node.requested().await;
    assert_eq!(site.watch(1..2).await, 2 * SLICE);
}
