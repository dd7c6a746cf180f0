//! The media cache of real nodes: uploads, warming, crashes, corruption, theft and a full disk.
use std::path::{Path, PathBuf};

use harness::client::{clip, expect_response};
use harness::cluster::Node;
use harness::rng::Rng;
use harness::wait::{self, TIMEOUT};
use reqwest::Method;
use tests::cluster::Cluster;
use tests::corruption::flip_bit;

/// The video has six slices, and its cover one.
const FILES: usize = 7;

/// Publishes a video of 3 MB. Returns its path, its bytes and the token of its author.
async fn publish(node: &Node, author: &str) -> (String, Vec<u8>, String) {
    let client = node.client();
    let mut rng = Rng::named(1, author);
    let filler = (0..3_000_000).map(|_| rng.next_u64().to_le_bytes()[0] | 0x80);
    let video = harness::clip::with_filler(&clip(), &filler.collect::<Vec<_>>());
    let login = client.register(author).await;
    expect_response("publish", client.publish(&login, "a", video.clone()).await);
    let feed = client.get_newest("/douyin/feed/", &[]).await;
    let url = feed["video_list"][0]["play_url"].as_str().expect("a URL");
    let path = url.strip_prefix(&node.url()).expect("of this node");
    (path.to_owned(), video, login.token)
}

/// Compares random ranges, and then the whole video, with what was uploaded.
async fn check(node: &Node, path: &str, video: &[u8]) {
    let client = node.client();
    let mut rng = Rng::new(2);
    let random = std::iter::repeat_with(|| {
        let first = rng.index(video.len());
        first..=(first + rng.index(700_000)).min(video.len() - 1)
    });
    let ranges: Vec<_> = random
        .take(12)
        .chain(std::iter::once(0..=video.len() - 1))
        .collect();
    for range in ranges {
        let header = format!("bytes={}-{}", range.start(), range.end());
        let request = client.raw(Method::GET, path).header("range", &header);
        let response = request.send().await.expect("a response");
        let body = response.bytes().await.expect("a body");
        assert!(body == video[range], "{header}");
    }
}

async fn await_files(node: &Node, count: usize) -> Vec<PathBuf> {
    wait::until(&format!("{count} cached slices"), TIMEOUT, || async {
        let entries = std::fs::read_dir(node.data.join("cache")).expect("a directory");
        let paths = entries.map(|entry| entry.expect("an entry").path());
        Some(paths.collect::<Vec<_>>()).filter(|paths| paths.len() == count)
    })
    .await
}

/// Sets an avatar, and fetches it once. Returns its path and its bytes.
async fn set_avatar(node: &Node, token: &str) -> (String, Vec<u8>) {
    let image = include_bytes!("../../../../api/web/icons/icon-180.png");
    let client = node.client();
    let request = client.raw(Method::PUT, "/v1/me/avatar").bearer_auth(token);
    let response = request.body(&image[..]).send().await.expect("a response");
    let profile = response.text().await.expect("a body");
    let start = profile.find("/media/avatar/").expect("a URL");
    let (path, _) = profile[start..].split_once('"').expect("a string");
    let fetched = client.raw(Method::GET, path).send().await;
    let avatar = fetched.expect("a response").bytes().await.expect("a body");
    (path.to_owned(), avatar.to_vec())
}

async fn restart(cluster: &mut Cluster, n: usize) {
    cluster.run(n);
    cluster.nodes[n].ready().await;
}

#[tokio::test]
async fn slow_cached_videos_stay_correct_after_a_crash_corruption_and_a_full_disk() {
    let mut cluster = Cluster::start_configured(2, "[media]\njobs_max = 0\n").await;
    let (path, video, _) = publish(&cluster.nodes[0], "anna").await;
    await_files(&cluster.nodes[0], FILES).await;
    // The other node warms the first slice and the cover.
    let other = cluster.nodes[1].client();
    other.get_newest("/douyin/feed/", &[]).await;
    await_files(&cluster.nodes[1], 2).await;

    let playing = other.raw(Method::GET, &path).send().await;
    let mut playing = playing.expect("a response");
    playing.chunk().await.expect("the first bytes");
    cluster.kill(1);
    restart(&mut cluster, 1).await;
    check(&cluster.nodes[1], &path, &video).await;

    cluster.s3.kill();
    check(&cluster.nodes[0], &path, &video).await;
    let status = cluster.nodes[0].query("status").expect("a status");
    assert_eq!(status["media_cache"]["miss_bytes"], 0);
    assert!(status["media_cache"]["hit_bytes"].as_u64() > Some(3_000_000));
    cluster.start_s3().await;

    cluster.kill(0);
    for file in await_files(&cluster.nodes[0], FILES).await {
        flip_bit(&file, 100);
    }
    restart(&mut cluster, 0).await;
    check(&cluster.nodes[0], &path, &video).await;
    cluster.nodes[0].wait_for_log("checksum mismatch").await;

    cluster.kill(0);
    let config = cluster.dir.path().join("yin.toml");
    let text = std::fs::read_to_string(&config).expect("a configuration");
    let full = "spool_reserve_bytes = 1_000_000_000_000_000 #";
    std::fs::write(config, text.replace("spool_reserve_bytes", full)).expect("written");
    restart(&mut cluster, 0).await;
    check(&cluster.nodes[0], &path, &video).await;
    await_files(&cluster.nodes[0], 0).await;
}

#[tokio::test]
async fn slow_a_deleted_video_leaves_every_cache() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start_configured(3, "[media]\njobs_max = 0\n").await;
    let (path, video, token) = publish(&cluster.nodes[0], "anna").await;
    check(&cluster.nodes[2], &path, &video).await;
    await_files(&cluster.nodes[2], FILES - 1).await;
    cluster.stop(2).await;
    // This response still fetches slices after the deletion.
    let viewer = cluster.nodes[1].client();
    let playing = viewer.raw(Method::GET, &path).send().await;
    let playing = playing.expect("a response");

    let author = cluster.nodes[0].client();
    let feed = author.get("/douyin/feed/", &[]).await;
    let target = format!("/v1/videos/{}", feed["video_list"][0]["id"]);
    let deleted = author.raw(Method::DELETE, &target).bearer_auth(token);
    assert_eq!(deleted.send().await.expect("a response").status(), 204);
    let gone = author.raw(Method::GET, &path).send().await;
    assert_eq!(gone.expect("a response").status(), 404);
    await_files(&cluster.nodes[1], 0).await;
    // The response is interrupted if the blob has already been deleted.
    drop(playing.bytes().await);
    restart(&mut cluster, 2).await;
    for node in &cluster.nodes {
        await_files(node, 0).await;
    }
}

#[tokio::test]
async fn slow_a_zone_shares_a_video_and_an_avatar_without_the_bucket_until_they_are_deleted() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster =
        Cluster::start_configured(3, "[cluster]\nzone = \"a\"\n[media]\njobs_max = 0\n").await;
    let (path, video, token) = publish(&cluster.nodes[0], "anna").await;
    check(&cluster.nodes[0], &path, &video).await;
    let (avatar_path, avatar) = set_avatar(&cluster.nodes[0], &token).await;
    await_files(&cluster.nodes[0], FILES + 1).await;
    cluster.s3.kill();
    for node in &cluster.nodes {
        // Gossip may not have reported the zones yet.
        let played = wait::until("the video", TIMEOUT, || async {
            let response = node.client().raw(Method::GET, &path).send().await.ok()?;
            response.error_for_status().ok()?.bytes().await.ok()
        });
        assert!(played.await == video);
        check(node, &avatar_path, &avatar).await;
    }
    let feed = cluster.nodes[0].client().get("/douyin/feed/", &[]).await;
    let route = format!("/v1/videos/{}", feed["video_list"][0]["id"]);
    let author = cluster.nodes[0].client();
    for (route, files) in [(&route[..], 1), ("/v1/me/avatar", 0)] {
        let deleted = author.raw(Method::DELETE, route).bearer_auth(&token);
        assert_eq!(deleted.send().await.expect("a response").status(), 204);
        for node in &cluster.nodes {
            await_files(node, files).await;
        }
    }
}

#[tokio::test]
async fn slow_no_node_serves_what_a_revoked_node_has_altered() {
    let mut cluster =
        Cluster::start_configured(4, "[cluster]\nzone = \"a\"\n[media]\njobs_max = 0\n").await;
    let (path, video, _) = publish(&cluster.nodes[3], "anna").await;
    let slices = await_files(&cluster.nodes[3], FILES).await;
    cluster.kill(3);
    for slice in slices {
        overwrite_with_zeros(&slice);
    }
    restart(&mut cluster, 3).await;
    // Only a part, because a node compares a complete file with its hash.
    let play = async |node: &Node| {
        wait::until("the video", TIMEOUT, || async {
            let request = node.client().raw(Method::GET, &path);
            let response = request.header("range", "bytes=0-99999").send().await.ok()?;
            let response = response.error_for_status().ok()?;
            let etag = response.headers()["etag"].clone();
            Some((response.bytes().await.ok()?, etag))
        })
        .await
    };
    cluster.s3.kill();
    for node in &cluster.nodes[..3] {
        assert!(play(node).await.0 == vec![0; 100_000]);
        await_files(node, 1).await;
    }
    let (_, altered_etag) = play(&cluster.nodes[0]).await;
    cluster.start_s3().await;

    cluster.stop(2).await;
    cluster.nodes[0].yin(&["revoke", "4"]).await;
    cluster.run(2);
    for node in &cluster.nodes[..3] {
        let (bytes, etag) = play(node).await;
        assert!(bytes == video[..100_000], "{} is altered", node.url());
        assert_ne!(etag, altered_etag);
        await_files(node, 1).await;
    }

    // The zone still shares slices.
    check(&cluster.nodes[0], &path, &video).await;
    await_files(&cluster.nodes[0], FILES - 1).await;
    cluster.s3.kill();
    check(&cluster.nodes[1], &path, &video).await;
}

/// Also corrects the checksum in the name of the slice's file.
fn overwrite_with_zeros(slice: &Path) {
    let mut bytes = std::fs::read(slice).expect("a slice");
    bytes.fill(0);
    let (stem, _) = harness::process::path(slice)
        .rsplit_once('-')
        .expect("a checksum");
    std::fs::write(format!("{stem}-{:08x}", crc32c::crc32c(&bytes)), bytes).expect("written");
    std::fs::remove_file(slice).expect("deleted");
}
