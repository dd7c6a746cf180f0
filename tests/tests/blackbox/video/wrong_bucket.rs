//! A node with another bucket than the site's stores nothing, and a corrupt file is not served.
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::client::{Login, Outcome, clip, expect_response};
use harness::cluster::Node;
use harness::process::{path, words};
use harness::wait::{self, TIMEOUT};
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use tests::cluster::Cluster;
use tests::process::run;

const LEADER: usize = 0;
const FOLLOWER: usize = 1;
const AVATAR: &[u8] = include_bytes!("../../../../api/web/icons/icon-180.png");

/// Two nodes, of which only the first votes, so that it leads after every restart.
struct Site {
    cluster: Cluster,
    author: Login,
}

impl Site {
    async fn start() -> Self {
        let mut cluster = Cluster::start_without_transcoding().await;
        cluster.add_with(&["--may-vote=false"]);
        cluster.nodes[FOLLOWER].ready().await;
        let author = cluster.nodes[LEADER].client().register("author").await;
        Self { cluster, author }
    }

    fn bucket(&self, name: &str) -> PathBuf {
        self.cluster.dir.path().join("s3").join(name)
    }

    fn copy_bucket(&self, from: &str, to: &str) {
        let mut copy = Command::new("cp");
        copy.arg("-r").arg(self.bucket(from).join("."));
        assert!(
            copy.arg(self.bucket(to))
                .status()
                .expect("cp runs")
                .success()
        );
    }

    fn run(&mut self, n: usize, bucket: &str) {
        let flags = &mut self.cluster.nodes[n].extra;
        flags.retain(|it| !it.starts_with("--s3-bucket"));
        flags.push(format!("--s3-bucket={bucket}"));
        self.cluster.run(n);
    }

    async fn restart(&mut self, n: usize, bucket: &str) {
        self.cluster.kill(n);
        self.run(n, bucket);
        self.cluster.nodes[n].ready().await;
    }

    async fn publish(&self, n: usize, video: Vec<u8>) {
        let client = self.cluster.nodes[n].client();
        let published = client.publish(&self.author, "a", video).await;
        assert_eq!(expect_response("publish", published)["status_code"], 0);
    }

    /// Sends a request of the author once, with the headers of tus.
    fn request(&self, n: usize, method: Method, path: &str) -> RequestBuilder {
        let request = self.cluster.nodes[n].client().raw(method, path);
        request
            .bearer_auth(&self.author.token)
            .header("Tus-Resumable", "1.0.0")
    }

    fn create_upload(&self, n: usize) -> RequestBuilder {
        let request = self.request(n, Method::POST, "/v1/uploads");
        request.header("Upload-Length", clip().len())
    }

    fn send_chunk(&self, n: usize, upload: &str) -> RequestBuilder {
        self.request(n, Method::PATCH, &format!("/v1/uploads/{upload}"))
            .header("Upload-Offset", 0)
            .header("Content-Type", "application/offset+octet-stream")
            .body(clip())
    }

    fn post_upload(&self, n: usize, upload: &str) -> RequestBuilder {
        let request = self.request(n, Method::POST, "/v1/videos");
        request.json(&json!({"upload_id": upload, "title": "resumed"}))
    }

    /// Tries each kind of upload at the node `wrong`, and continues the resumable one at the node `right`.
    async fn check_rejects(&self, wrong: usize, right: usize) {
        let client = self.cluster.nodes[wrong].client().once();
        let published = client.publish(&self.author, "stray", clip()).await;
        assert!(matches!(published, Outcome::NotApplied(_)), "{published:?}");
        let avatar = self.request(wrong, Method::PUT, "/v1/me/avatar");
        assert_eq!(status_of(avatar.body(AVATAR)).await, 503);
        assert_eq!(status_of(self.create_upload(wrong)).await, 503);

        self.publish(right, clip()).await;
        let created = self.create_upload(right).send().await.expect("a response");
        let location = created.headers()["location"].to_str().expect("ASCII");
        let upload = location.rsplit('/').next().expect("an id");
        // Clients of tus retry after this status.
        assert_eq!(status_of(self.send_chunk(wrong, upload)).await, 423);
        assert_eq!(status_of(self.send_chunk(right, upload)).await, 204);
        assert_eq!(status_of(self.post_upload(wrong, upload)).await, 503);
        assert_eq!(status_of(self.post_upload(right, upload)).await, 201);

        let nodes = &self.cluster.nodes;
        until_warning(&nodes[wrong], "lacks the site's latest mark").await;
        let told = until_warning(&nodes[right], "accepts no uploads").await;
        assert!(told.iter().all(|it| it.starts_with("node ")), "{told:?}");
    }

    async fn until_healthy(&self) {
        for node in &self.cluster.nodes {
            wait::until("the warnings to end", TIMEOUT, || async {
                warnings(node).is_empty().then_some(())
            })
            .await;
        }
    }
}

async fn status_of(request: RequestBuilder) -> u16 {
    request.send().await.expect("a response").status().as_u16()
}

fn warnings(node: &Node) -> Vec<String> {
    let status = node.query("status").expect("status responds");
    serde_json::from_value(status["warnings"].clone()).expect("a list of texts")
}

/// Waits for a warning with `words`, and returns all warnings about buckets.
async fn until_warning(node: &Node, words: &str) -> Vec<String> {
    wait::until(words, TIMEOUT, || async {
        let mut all = warnings(node);
        all.retain(|it| it.contains("bucket"));
        all.iter().any(|it| it.contains(words)).then_some(all)
    })
    .await
}

/// Returns the files below `folder` in order, without those with which a node tests its permissions.
fn files(folder: &Path) -> Vec<PathBuf> {
    let mut find = Command::new("find");
    find.arg(folder)
        .args(["-type", "f", "!", "-path", "*/yin-check-*"]);
    let found = String::from_utf8(find.output().expect("find runs").stdout).expect("UTF-8");
    let mut files = Vec::from_iter(found.lines().map(PathBuf::from));
    files.sort();
    files
}

async fn check_wrong_node(wrong: usize, right: usize) {
    let mut site = Site::start().await;
    site.publish(FOLLOWER, clip()).await;
    for bucket in ["empty", "copy"] {
        std::fs::create_dir(site.bucket(bucket)).expect("a new bucket");
        if bucket == "copy" {
            site.copy_bucket("yin", bucket);
        }
        let before = files(&site.bucket(bucket));
        for _ in 0..2 {
            site.restart(wrong, bucket).await;
            site.check_rejects(wrong, right).await;
        }
        let data = path(&site.cluster.nodes[wrong].data);
        let (status, ..) = run(&words(&["bucket", "claim", "--force", "--data", data]));
        assert!(!status.success());
        let (_, listed, errors) = run(&words(&["verify", "--blobs", "--data", data]));
        assert!(listed.contains("/v/"), "no missing video: {listed}{errors}");
        assert_eq!(files(&site.bucket(bucket)), before);
        site.restart(wrong, "yin").await;
        site.publish(wrong, clip()).await;
        site.until_healthy().await;
    }
    site.cluster.nodes[right].yin(&["verify", "--blobs"]).await;
}

#[tokio::test]
async fn slow_a_follower_with_an_empty_bucket_or_a_copy_stores_nothing() {
    check_wrong_node(FOLLOWER, LEADER).await;
}

#[tokio::test]
async fn slow_a_leader_with_an_empty_bucket_or_a_copy_stores_nothing() {
    check_wrong_node(LEADER, FOLLOWER).await;
}

#[tokio::test]
async fn slow_the_bucket_changes_only_when_all_nodes_have_changed_it() {
    let mut site = Site::start().await;
    site.publish(FOLLOWER, clip()).await;
    site.copy_bucket("yin", "stray");
    let joined = site
        .cluster
        .add_with(&["--may-vote=false", "--s3-bucket=stray"]);
    site.cluster.nodes[joined].ready().await;
    site.check_rejects(joined, LEADER).await;

    // A planned change, although one file has been lost.
    for n in [LEADER, FOLLOWER, joined] {
        site.cluster.stop(n).await;
    }
    site.copy_bucket("yin", "new");
    let is_cover = |it: &PathBuf| path(it).contains("/c/");
    let cover = files(&site.bucket("new")).into_iter().find(is_cover);
    let cover = cover.unwrap();
    let aside = site.cluster.dir.path().join("cover");
    std::fs::rename(&cover, &aside).unwrap();
    site.run(LEADER, "new");
    site.run(FOLLOWER, "new");
    site.cluster.nodes[LEADER].ready().await;
    until_warning(&site.cluster.nodes[LEADER], "node 3 may use another one").await;
    site.run(joined, "new");
    for n in [LEADER, FOLLOWER, joined] {
        site.cluster.nodes[n].ready().await;
        site.publish(n, clip()).await;
    }
    std::fs::rename(&aside, &cover).unwrap();
    site.until_healthy().await;

    // The operator gives up a node that is down.
    for n in [LEADER, FOLLOWER, joined] {
        site.cluster.stop(n).await;
    }
    site.copy_bucket("new", "last");
    site.run(LEADER, "last");
    site.run(FOLLOWER, "last");
    site.cluster.nodes[LEADER].ready().await;
    let claim = ["bucket", "claim", "--force"];
    site.cluster.nodes[LEADER].yin(&claim).await;
    site.run(joined, "new");
    site.cluster.nodes[joined].ready().await;
    site.check_rejects(joined, FOLLOWER).await;
}

#[tokio::test]
async fn slow_a_corrupt_file_is_reported_and_not_served_until_it_is_put_back() {
    let mut site = Site::start().await;
    let video = harness::clip::with_filler(&clip(), &vec![0x80; 2 << 20]);
    site.publish(LEADER, video.clone()).await;
    let client = site.cluster.nodes[LEADER].client();
    let feed: Value = client.get_newest("/douyin/feed/", &[]).await;
    let url = feed["video_list"][0]["play_url"].as_str().unwrap();
    let url = &url[url.find("/media/").unwrap()..];
    let is_video = |it: &PathBuf| path(it).contains("/v/");
    let file = files(&site.bucket("yin"))
        .into_iter()
        .find(is_video)
        .unwrap();
    let mut altered = video.clone();
    altered[100_000] ^= 1;
    std::fs::write(&file, altered).unwrap();
    for n in [LEADER, FOLLOWER] {
        site.cluster.kill(n);
        std::fs::remove_dir_all(site.cluster.nodes[n].data.join("cache")).unwrap();
        site.cluster.run(n);
        site.cluster.nodes[n].ready().await;
    }
    let get = |site: &Site, n: usize| site.cluster.nodes[n].client().raw(Method::GET, url);
    let get_start = |site: &Site, n| get(site, n).header("range", "bytes=0-199999");
    // The follower caches the altered slice, but never has the whole file.
    for request in [get_start(&site, FOLLOWER), get(&site, LEADER)] {
        request.send().await.unwrap().bytes().await.unwrap();
    }

    for n in [LEADER, FOLLOWER] {
        let told = until_warning(&site.cluster.nodes[n], "do not match their SHA-256").await;
        assert_eq!(told.len(), 1, "{told:?}");
        assert_eq!(status_of(get(&site, n)).await, 404);
        assert_eq!(status_of(get_start(&site, n)).await, 404);
    }
    site.cluster.kill(FOLLOWER);
    site.cluster.run(FOLLOWER);
    site.cluster.nodes[FOLLOWER].ready().await;
    assert_eq!(status_of(get_start(&site, FOLLOWER)).await, 404);
    site.publish(FOLLOWER, clip()).await;

    std::fs::write(&file, &video).unwrap();
    site.until_healthy().await;
    for n in [FOLLOWER, LEADER] {
        let response = get(&site, n).send().await.unwrap();
        assert!(response.bytes().await.unwrap() == video);
    }

    // A missing file comes back with another size.
    std::fs::remove_file(&file).unwrap();
    let data = path(&site.cluster.nodes[LEADER].data);
    let (status, ..) = run(&words(&["verify", "--blobs", "--data", data]));
    assert!(!status.success());
    std::fs::write(&file, clip()).unwrap();
    until_warning(&site.cluster.nodes[LEADER], "do not match their SHA-256").await;
    assert_eq!(status_of(get(&site, LEADER)).await, 404);
}
