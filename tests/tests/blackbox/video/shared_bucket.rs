//! Clusters that share a bucket must not delete each other's videos.
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

use harness::client::clip;
use harness::cluster::serve;
use harness::ports::free_address;
use harness::process::{Process, path, words};
use harness::wait::{self, TIMEOUT};
use serde_json::Value;
use tests::cluster::{Cluster, server};
use tests::process::run;

/// A node of another cluster that uses the bucket of `cluster`. For it, blobs are old after a
/// second.
struct Other {
    data: PathBuf,
    _process: Process,
}

impl Other {
    fn start(cluster: &Cluster, data: PathBuf) -> Self {
        let config = data.with_extension("toml");
        std::fs::write(&config, "[api.upload]\norphan_age_s = 1\n").expect("it is written");
        let address = || free_address().expect("a free port");
        let http = address();
        let own = address().to_string();
        let s3 = cluster.s3.address;
        let mut command = server();
        command.args(serve(&data, http, &own, s3));
        command.arg("--config").arg(config);
        let process = Process::start(command, &data.with_extension("log"));
        Self {
            data,
            _process: process.expect("a node can be started"),
        }
    }

    fn status(&self) -> Option<Value> {
        let request = words(&["status", "--output", "json", "--data", path(&self.data)]);
        serde_json::from_str(&run(&request).1).ok()
    }
}

/// Puts a blob into the bucket and makes it an hour old.
fn put(cluster: &Cluster, key: &str) -> PathBuf {
    let file = cluster.dir.path().join("s3/yin").join(key);
    let folder = file.parent().expect("it lies in the bucket");
    std::fs::create_dir_all(folder).expect("the folder is made");
    let blob = File::create(&file).expect("the blob is written");
    let long_ago = SystemTime::now() - Duration::from_secs(3_600);
    blob.set_modified(long_ago).expect("its age is set");
    file
}

fn all_blobs_are_there(data: &Path) -> bool {
    let (status, printed, _) = run(&words(&["verify", "--blobs", "--data", path(data)]));
    println!("{printed}");
    status.success()
}

#[tokio::test]
async fn slow_neither_a_new_cluster_nor_a_copy_deletes_videos() {
    let mut cluster = Cluster::start(1).await;
    let author = cluster.nodes[0].client().register("author").await;
    cluster.nodes[0]
        .client()
        .publish(&author, "one", clip())
        .await;
    let old = put(&cluster, "v/20260101/of-an-older-build.mp4");

    cluster.kill(0);
    let copy = cluster.dir.path().join("copy");
    let copied = Command::new("cp")
        .args(["-a", path(&cluster.nodes[0].data), path(&copy)])
        .status();
    assert!(copied.expect("cp runs").success());
    cluster.run(0);
    cluster.nodes[0].ready().await;
    cluster.nodes[0]
        .client()
        .publish(&author, "two", clip())
        .await;
    assert!(all_blobs_are_there(&cluster.nodes[0].data));

    let fresh = cluster.dir.path().join("fresh");
    let (status, _, errors) = run(&words(&["init", "--data", path(&fresh)]));
    assert!(status.success(), "{errors}");
    // This orphan disappears when the new cluster has swept.
    let orphan = put(
        &cluster,
        &format!("{}/v/20260101/orphan.mp4", id_of(&fresh)),
    );
    let fresh = Other::start(&cluster, fresh);
    wait::until("the new cluster to sweep", TIMEOUT, || async {
        (!orphan.exists()).then_some(())
    })
    .await;
    let advice = format!("(cluster {})", id_of(&cluster.nodes[0].data));
    wait::until("the new cluster to name the old one", TIMEOUT, || async {
        let warnings = fresh.status()?["warnings"].to_string();
        (warnings.contains(&advice) && warnings.contains("yin restore")).then_some(())
    })
    .await;
    let copy = Other::start(&cluster, copy);
    wait::until("the copy to see that it is not alone", TIMEOUT, || async {
        let status = copy.status()?;
        let warnings = status["warnings"].as_array()?.clone();
        let is_reported = |it: &Value| {
            it.as_str()
                .is_some_and(|it| it.contains("yin bucket claim"))
        };
        warnings.iter().any(is_reported).then_some(())
    })
    .await;
    // The original still runs, and would lose its second video.
    let (status, _, errors) = run(&words(&["bucket", "claim", "--data", path(&copy.data)]));
    assert!(
        !status.success() && errors.contains("may still be running"),
        "{errors}"
    );
    assert!(all_blobs_are_there(&cluster.nodes[0].data));
    assert!(old.exists());
    let forced = ["bucket", "claim", "--force", "--data", path(&copy.data)];
    let (status, _, errors) = run(&words(&forced));
    assert!(status.success(), "{errors}");

    // The check does find missing videos.
    let videos = cluster
        .dir
        .path()
        .join("s3/yin")
        .join(id_of(&cluster.nodes[0].data))
        .join("v");
    std::fs::remove_dir_all(videos).expect("the videos are deleted");
    assert!(!all_blobs_are_there(&cluster.nodes[0].data));
}

/// Returns the id of the cluster that a data directory belongs to.
fn id_of(data: &Path) -> String {
    let identity = std::fs::read(data.join("identity.json")).expect("it has an identity");
    let identity: Value = serde_json::from_slice(&identity).expect("it is JSON");
    identity["cluster_id"].as_str().expect("an id").to_owned()
}
