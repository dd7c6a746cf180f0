//! Buckets with a lock, a slow line, the keys of other programs, and a long archived log.
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures_util::future::join_all;
use harness::client::{Client, clip, expect_response};
use harness::wait::{self, TIMEOUT};
use tests::cluster::Cluster;

use super::mock::{Mock, Request, response};
use super::warns;
use crate::durability::backups::{files_below, run, send_message};

/// Restarts the only node, so that it reaches its S3 server through `mock`. `front` also gets that server's address.
pub(super) async fn reroute(
    cluster: &mut Cluster,
    mock: Mock,
    front: impl Fn(Request, SocketAddr) -> Vec<u8> + Send + Sync + 'static,
) {
    cluster.stop(0).await;
    let s3 = cluster.s3.address;
    cluster.s3.address = mock.serve(move |request| front(request, s3));
    cluster.run(0);
    cluster.nodes[0].ready().await;
}

/// Publishes a video that is padded to `bytes`.
async fn publish_large(client: &Client, name: &str, bytes: usize) {
    let video = harness::clip::with_filler(&clip(), &vec![0xff; bytes]);
    let user = client.register(name).await;
    let published = expect_response("publish", client.publish(&user, name, video).await);
    assert_eq!(published["status_code"], 0, "{published}");
}

/// Returns the bucket's name and directory.
fn bucket(cluster: &Cluster) -> (String, std::path::PathBuf) {
    let entries = std::fs::read_dir(cluster.dir.path().join("s3")).unwrap();
    let mut paths = entries.map(|it| it.unwrap().path());
    let name = |it: &Path| it.file_name().unwrap().to_string_lossy().into_owned();
    let path = paths
        .find(|it| it.is_dir() && !name(it).starts_with('.'))
        .unwrap();
    (name(&path), path)
}

/// Sends backups to the video bucket, archives often, and waits for the first backup. Returns the location.
pub(super) async fn back_up(cluster: &Cluster) -> String {
    let to = format!("s3://{}/saved", bucket(cluster).0);
    let node = &cluster.nodes[0];
    node.yin(&["config", "set", "backup.log_every_s", "10"])
        .await;
    node.yin(&["config", "set", "backup.to", &to]).await;
    archived(cluster).await;
    to
}

/// Waits until all that is applied can be restored.
pub(super) async fn archived(cluster: &Cluster) {
    let status = || cluster.nodes[0].query("status").unwrap();
    let applied = status()["applied_index"].as_u64();
    wait::until("the archive", TIMEOUT, || async {
        (status()["restorable"]["index"].as_u64() >= applied).then_some(())
    })
    .await;
}

#[tokio::test]
async fn slow_a_bucket_with_an_object_lock_takes_videos_and_backups() {
    let mut cluster = Cluster::start_without_transcoding().await;
    let parts = Arc::new(AtomicUsize::new(0));
    let counted = parts.clone();
    reroute(&mut cluster, Mock::default(), move |request, s3| {
        let is_signed = request.header("authorization").is_some_and(|it| it.contains("content-md5"));
        if request.method() == "PUT" && !is_signed {
            let error = "<Error><Code>InvalidRequest</Code><Message>Content-MD5 OR x-amz-checksum- HTTP header is \
                required for Put Object requests with Object Lock parameters</Message></Error>";
            return response(400, "", error);
        }
        counted.fetch_add(request.target().matches("partNumber").count(), Ordering::Relaxed);
        request.forward(s3)
    })
    .await;
    back_up(&cluster).await;
    publish_large(&cluster.nodes[0].client(), "anna", 9 << 20).await;
    assert!(parts.load(Ordering::Relaxed) >= 2);
}

#[tokio::test]
async fn slow_the_status_notes_that_deleted_backups_remain_as_versions() {
    let mut cluster = Cluster::start_without_transcoding().await;
    reroute(&mut cluster, Mock::default(), |request, s3| {
        let forwarded = request.forward(s3);
        match request.method() == "DELETE" && request.target().contains("/saved/") {
            true => response(204, "x-amz-delete-marker: true\r\n", ""),
            false => forwarded,
        }
    })
    .await;
    let to = back_up(&cluster).await;
    let notes = cluster.nodes[0].query("status").unwrap()["suggestions"].to_string();
    assert!(
        notes.contains(&format!("{to} retains deleted backups")),
        "{notes}"
    );
}

#[tokio::test]
async fn slow_the_keys_of_other_programs_do_not_hide_the_backups() {
    let cluster = Cluster::start(1).await;
    let to = back_up(&cluster).await;
    let s3 = cluster.s3.address;
    let front = Mock::default().serve(move |request| {
        let raw = request.forward(s3);
        let text = String::from_utf8_lossy(&raw);
        let is_top = request
            .target()
            .split(['?', '&'])
            .any(|it| it == "prefix=saved%2F");
        let Some((_, page)) = text.split_once("\r\n\r\n").filter(|_| is_top) else {
            return raw;
        };
        let date = "<LastModified>2026-01-01T00:00:00.000Z</LastModified><Size>1</Size>";
        let mut foreign = format!("<Contents><Key>saved/a&#x1;</Key>{date}</Contents>");
        foreign += &match request.target().contains("delimiter") {
            true => "<CommonPrefixes><Prefix>saved/../</Prefix></CommonPrefixes>".to_owned(),
            false => format!("<Contents><Key>saved/dumps//db.sql</Key>{date}</Contents>"),
        };
        response(
            200,
            "",
            page.replace(
                "</ListBucketResult>",
                &format!("{foreign}</ListBucketResult>"),
            ),
        )
    });
    let endpoint = format!("--s3-endpoint=http://{front}");
    let listed = run(&[
        "backup",
        "list",
        "--from",
        &to,
        &endpoint,
        "--s3-path-style",
    ])
    .await;
    assert!(listed.unwrap().contains("original"));
}

#[tokio::test]
async fn slow_a_round_of_archiving_reads_little_and_still_finds_another_writer() {
    let mut cluster = Cluster::start(1).await;
    back_up(&cluster).await;
    let client = cluster.nodes[0].client();
    let anna = client.register("anna").await;
    let ben = client.register("ben").await;
    archived(&cluster).await;
    let saved = bucket(&cluster).1.join("saved");
    let segments = || {
        let all = files_below(&saved)
            .into_iter()
            .filter(|it| it.parent().unwrap().ends_with("log"));
        Vec::from_iter(all)
    };
    let folder = segments()[0].parent().unwrap().to_owned();
    // A week has 10,080. These have no entries, and names of the usual length.
    for number in 0..if harness::tier::is_long() {
        10_080
    } else {
        1_500
    } {
        std::fs::write(folder.join(format!("900000-900000-{number:056}")), "").unwrap();
    }
    let bytes = Arc::new(AtomicUsize::new(0));
    let counted = bytes.clone();
    reroute(&mut cluster, Mock::default(), move |request, s3| {
        let response = request.forward(s3);
        counted.fetch_add(response.len(), Ordering::Relaxed);
        response
    })
    .await;
    let mut rounds = Vec::new();
    for _ in 0..3 {
        send_message(&client, &anna, &ben, "hello").await;
        archived(&cluster).await;
        rounds.push(bytes.swap(0, Ordering::Relaxed));
    }
    println!("bytes read until each write was archived: {rounds:?}");
    assert!(
        rounds[1..].iter().min().unwrap() * 20 < rounds[0],
        "{rounds:?}"
    );

    // It continues the log with entries that this cluster does not have.
    let names = segments()
        .into_iter()
        .map(|it| it.file_name().unwrap().to_string_lossy().into_owned());
    let parts = names
        .map(|it| Vec::from_iter(it.split('-').map(str::to_owned)))
        .filter(|it| it.len() > 3);
    let tip = parts
        .max_by_key(|it| it[1].parse::<u64>().unwrap())
        .unwrap();
    let other = format!(
        "{}-800000-{}-{}-{}-{:012}-{}",
        tip[1], tip[2], tip[3], tip[5], 1, tip[6]
    );
    std::fs::write(folder.join(other), "").unwrap();
    send_message(&client, &anna, &ben, "hello").await;
    warns(&cluster.nodes[0], "another cluster with the same id").await;
}

#[tokio::test]
#[ignore = "long: sends 93 MB over 10 Mbit/s"]
async fn three_uploads_share_a_slow_line_to_the_bucket() {
    let mut cluster = Cluster::start_with_defaults(1, "[media]\njobs_max = 0\n", |_, _| {}).await;
    reroute(&mut cluster, Mock::with_line(1_250_000), |request, s3| {
        request.forward(s3)
    })
    .await;
    let node = &cluster.nodes[0];
    let patient = reqwest::Client::builder()
        .no_proxy()
        .timeout(5 * TIMEOUT)
        .build()
        .unwrap();
    let client = node.client().once().over(patient);
    join_all(["anna", "ben", "carl"].map(|name| publish_large(&client, name, 31_000_000))).await;
    assert_eq!(super::warnings(node).unwrap(), "[]");
}
