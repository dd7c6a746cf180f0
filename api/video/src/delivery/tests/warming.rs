//! Warming and read-ahead on a narrow line. Time is simulated, so delays are exact on any machine.
use tempfile::TempDir;
use tokio::time::Instant;

use super::*;
use crate::delivery::warming::{IDLE_MIN, QUEUED_MAX, Queue};

const BYTES: u64 = 2 * SLICE;
/// The time for one byte at 4 Mbit/s.
const BYTE_TIME: Duration = Duration::from_micros(2);
const PACKET_BYTES: usize = 8_000;

/// Passes a response through a line that all responses share equally.
pub(super) fn through_line(
    line: Arc<tokio::sync::Mutex<()>>,
    response: BoxStream<'static, Result<Bytes, Error>>,
) -> BoxStream<'static, Result<Bytes, Error>> {
    let packets = response.map_ok(|chunk| {
        let packets = chunk.chunks(PACKET_BYTES);
        let packets = packets.map(|it| Ok::<_, Error>(chunk.slice_ref(it)));
        stream::iter(packets.collect::<Vec<_>>())
    });
    let delayed = packets.try_flatten().and_then(move |packet| {
        let line = line.clone();
        async move {
            let _turn = line.lock().await;
            time::sleep(BYTE_TIME * u32::try_from(packet.len()).unwrap()).await;
            Ok(packet)
        }
    });
    delayed.boxed()
}

async fn start() -> (Node, Vec<Video>, TempDir) {
    let mut node = Node::new();
    let directory = tempfile::tempdir().unwrap();
    node.restart(directory.path(), 1 << 30, 0);
    let videos = future::join_all((1..=3).map(|id| node.publish(id, BYTES))).await;
    (node, videos, directory)
}

fn warm(node: &Node, videos: &[Video]) {
    let files = videos.iter().map(|it| &it.file);
    let page = files.map(|it| (VideoId(it.key(0).owner), &it.blob));
    node.fetcher.warm_files(page);
}

/// Checks that the beginning of a video gets the whole line, within two packets.
async fn check_start(node: &Node, video: &Video) {
    let begun = Instant::now();
    node.check(video, 0..250_000, None).await;
    let took = begun.elapsed();
    assert!(took <= BYTE_TIME * 266_000, "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn a_viewer_gets_the_whole_line_and_warming_continues_afterwards() {
    for watched in [0, 2] {
        for delay in [IDLE_MIN / 2, 3 * IDLE_MIN] {
            let (node, videos, _directory) = start().await;
            node.bucket.line.set(Arc::default()).unwrap();
            warm(&node, &videos);
            time::sleep(delay).await;
            check_start(&node, &videos[watched]).await;
            // An interrupted fetch requests only the rest again.
            assert!(node.requested().await < 4 * SLICE);
            node.bucket.blobs.set_rejecting(true);
            for video in &videos {
                node.check(video, 0..SLICE, None).await;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_viewer_resumes_interrupted_warming_while_others_are_downloading() {
    let (node, videos, _directory) = start().await;
    node.bucket.line.set(Arc::default()).unwrap();
    warm(&node, &videos);
    time::sleep(2 * IDLE_MIN).await;
    node.check(&videos[2], 0..1, None).await;
    node.check(&videos[0], 0..150_000, None).await;
    assert!(!node.fetcher.is_cached(&videos[2].file, 0));
}

#[tokio::test(start_paused = true)]
async fn read_ahead_ends_when_its_viewer_leaves() {
    let (node, videos, _directory) = start().await;
    node.bucket.line.set(Arc::default()).unwrap();
    let mut frames = node.play(&videos[0], 0..BYTES, None).await.unwrap();
    let mut sent = 0;
    while sent < SLICE_BYTES {
        sent += frames.next().await.unwrap().unwrap().len();
    }
    assert_eq!(node.bucket.requested.load(Relaxed), BYTES);
    drop(frames);
    check_start(&node, &videos[1]).await;
}

#[tokio::test(start_paused = true)]
async fn repeated_pages_do_not_speed_up_warming_and_a_missing_file_does_not_stop_it() {
    let (node, videos, _directory) = start().await;
    node.bucket.delete("v1").await.unwrap();
    for _ in 0..100 {
        warm(&node, &videos);
    }
    time::sleep(IDLE_MIN * 5 / 2).await;
    assert!(node.bucket.requested.load(Relaxed) <= SLICE);
    assert_eq!(node.requested().await, 2 * SLICE);
}

#[tokio::test]
async fn pages_take_turns_in_a_bounded_queue() {
    let blob = Node::new().publish(1, 1).await.file.blob;
    let page = |ids: Range<u64>| ids.rev().map(|id| (VideoId(id), &blob));
    let mut queue = Queue::default();
    assert!(queue.push_page(page(100..1_000), Generation::default()));
    assert!(!queue.push_page(page(1..3), Generation::default()));
    let taken = std::iter::from_fn(|| queue.pop());
    let taken: Vec<_> = taken.map(|it| it.key(0).owner).collect();
    assert_eq!(taken[..5], [2, 999, 1, 998, 997]);
    assert_eq!(taken.len(), QUEUED_MAX);
    assert!(queue.push_page(page(1..3), Generation::default()));
}
