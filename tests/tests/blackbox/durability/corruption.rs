//! Disks that return wrong data, fill up or lose power. Some tests need root to mount file systems.
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::client::Outcome;
use harness::process::{path, words};
use harness::tier;
use harness::wait::{self, TIMEOUT};
use tests::cluster::Cluster;
use tests::corruption::flip_bit;

use crate::durability::bit_flips::files;
use crate::load::Load;

/// Waits until no other test uses mounts, and returns the lock. A new mount namespace copies all mounts, and would
/// keep another test's disks mounted. Skips the test and returns `None` without the privilege to mount.
pub(crate) fn lock_mounts() -> Option<std::fs::File> {
    let lock = std::env::current_exe().and_then(std::fs::File::open);
    let lock = lock.expect("the test binary is readable");
    lock.lock().expect("the file can be locked");
    let probe = Command::new("unshare").args(["--mount", "true"]).output();
    if !probe.is_ok_and(|output| output.status.success()) {
        tier::skip("needs root, to mount file systems");
        return None;
    }
    (!tier::lacks(&["mount", "mkfs.ext4"])).then_some(lock)
}

fn command(words: &[&str]) {
    let output = Command::new(words[0])
        .args(&words[1..])
        .output()
        .unwrap_or_else(|error| panic!("{words:?}: {error}"));
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{words:?}: {errors}");
}

/// A mounted file system; unmounted when dropped.
pub(crate) struct Mount {
    at: PathBuf,
    image: Option<PathBuf>,
}

impl Mount {
    /// Mounts a small file system in memory.
    pub(crate) fn tmpfs(at: &Path, mebibytes: u32) -> Self {
        std::fs::create_dir_all(at).expect("made");
        let size = format!("size={mebibytes}m");
        command(&["mount", "-t", "tmpfs", "-o", &size, "yin-test", path(at)]);
        Self {
            at: at.to_owned(),
            image: None,
        }
    }

    /// Mounts a real ext4 from an image file. Its power can be cut.
    pub(crate) fn ext4(at: &Path, mebibytes: u64) -> Self {
        std::fs::create_dir_all(at).expect("made");
        let image = at.with_extension("img");
        let file = std::fs::File::create(&image).expect("made");
        file.set_len(mebibytes << 20).expect("sized");
        command(&["mkfs.ext4", "-q", "-F", path(&image)]);
        let mount = Self {
            at: at.to_owned(),
            image: Some(image),
        };
        mount.mount();
        mount
    }

    pub(crate) fn mount(&self) {
        let image = self.image.as_ref().expect("an image");
        command(&["mount", "-o", "loop", path(image), path(&self.at)]);
    }

    pub(crate) fn unmount(&self) {
        command(&["umount", path(&self.at)]);
    }

    /// From now on nothing reaches the image, not even earlier writes that were not synced
    /// (`EXT4_IOC_SHUTDOWN` without flushing the journal).
    pub(crate) fn cut_power(&self) {
        const EXT4_IOC_SHUTDOWN: u32 = 0x8004_587d;
        const NO_LOG_FLUSH: u32 = 2;
        command(&[
            "python3",
            "-c",
            "import fcntl,os,struct,sys\n\
             fd=os.open(sys.argv[1],os.O_RDONLY)\n\
             fcntl.ioctl(fd,int(sys.argv[2]),struct.pack('I',int(sys.argv[3])))",
            path(&self.at),
            &EXT4_IOC_SHUTDOWN.to_string(),
            &NO_LOG_FLUSH.to_string(),
        ]);
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        let unmounted = Command::new("umount").arg("-l").arg(&self.at).status();
        if !unmounted.is_ok_and(|status| status.success()) {
            eprintln!("could not unmount {}", self.at.display());
        }
    }
}

#[tokio::test]
async fn slow_power_cut_on_all_three_at_once() {
    let Some(_mounts) = lock_mounts() else { return };
    let disks = tempfile::tempdir().expect("a directory");
    let mounts: Vec<Mount> = (1..=3)
        .map(|n| Mount::ext4(&disks.path().join(format!("d{n}")), 700))
        .collect();
    // This file is never synced. If it survives, the power cut was not a real one.
    let canary = mounts[0].at.join("canary");
    let place = |_: &Path, n: usize| mounts[n - 1].at.join("yin");
    let mut cluster = Cluster::start_in(3, place).await;
    for round in 0..2 {
        let mut load = Load::begin(&cluster, &format!("cut{round}")).await;
        wait::until("a hundred acknowledged writes", TIMEOUT, || async {
            let ledger = load.ledger.lock();
            (ledger.acknowledged_at.len() >= 100).then_some(())
        })
        .await;
        std::fs::write(&canary, [7; 4096]).expect("written, not synced");
        for mount in &mounts {
            mount.cut_power();
        }
        for n in 0..3 {
            cluster.kill(n);
        }
        load.end().await;
        for mount in &mounts {
            mount.unmount();
            mount.mount();
        }
        let kept = std::fs::read(&canary).unwrap_or_default();
        assert!(
            kept.is_empty(),
            "the cut dropped nothing: it proves nothing"
        );
        for n in 0..3 {
            cluster.run(n);
        }
        for node in &cluster.nodes {
            node.ready().await;
        }
        for client in cluster.clients() {
            load.check(&client).await;
        }
        let status = cluster.nodes[0].query("status").expect("status responds");
        assert_eq!(
            status["voters"],
            serde_json::json!([1, 2, 3]),
            "a torn tail costs no vote"
        );
        cluster.verify().await;
    }
    drop(cluster);
}

/// Returns the log segment with the most data, and an offset in the middle of that data.
fn middle_of_the_log(data: &Path) -> (PathBuf, u64) {
    let mut best = (PathBuf::new(), 0);
    for entry in std::fs::read_dir(data.join("log")).expect("a log") {
        let segment = entry.expect("readable").path();
        let bytes = std::fs::read(&segment).expect("readable");
        let used = bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0);
        if used > best.1 {
            best = (segment, used);
        }
    }
    (best.0, best.1 as u64 / 2)
}

#[tokio::test]
async fn slow_one_flipped_bit_in_the_log_costs_the_vote_not_the_data() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(3).await;
    let mut load = Load::begin(&cluster, "flip").await;
    wait::until("fifty acknowledged writes", TIMEOUT, || async {
        let ledger = load.ledger.lock();
        (ledger.acknowledged_at.len() >= 50).then_some(())
    })
    .await;
    let victim = (cluster.leader().await + 1) % 3;
    let old = cluster.nodes[victim].query("status").expect("status")["node"].clone();
    cluster.kill(victim);
    let (segment, offset) = middle_of_the_log(&cluster.nodes[victim].data);
    flip_bit(&segment, offset);
    cluster.run(victim);
    cluster.nodes[victim].ready().await;
    load.end().await;

    cluster.nodes[victim].wait_for_log("data is corrupt").await;
    let new = cluster.nodes[victim].query("status").expect("status")["node"].clone();
    assert_ne!(old, new, "it must not vote under its old id");
    wait::until("the old id to be gone", TIMEOUT, || async {
        let status = cluster.nodes[victim].query("status").ok()?;
        let voters = status["voters"].as_array()?;
        (voters.len() == 3 && !voters.contains(&old) && voters.contains(&new)).then_some(())
    })
    .await;
    assert!(
        cluster.nodes[victim]
            .data
            .join("damaged-1")
            .join("log")
            .exists()
    );
    for client in cluster.clients() {
        load.check(&client).await;
    }
    cluster.verify().await;
}

#[tokio::test]
async fn slow_a_wiped_or_foreign_directory_is_rejected() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(3).await;
    cluster.kill(2);
    std::fs::remove_dir_all(cluster.nodes[2].data.join("log")).expect("wiped");
    cluster.run(2);
    let status = {
        let process = cluster.nodes[2].process.as_mut().expect("started");
        process.ended(TIMEOUT).await.expect("it ends")
    };
    assert!(!status.success());
    let log = cluster.nodes[2].log();
    assert!(
        log.contains("wiped") && !log.contains("yin repair"),
        "{log}"
    );
    let (_, _, errors) = tests::process::run(&words(&[
        "repair",
        "--yes",
        "--data",
        path(&cluster.nodes[2].data),
    ]));
    assert!(errors.contains("a cluster with other nodes"), "{errors}");

    // The log of another node under this identity.
    cluster.kill(1);
    copy_dir(
        &cluster.nodes[1].data.join("log"),
        &cluster.nodes[2].data.join("log"),
    );
    cluster.nodes[2].process = None;
    cluster.run(2);
    let status = {
        let process = cluster.nodes[2].process.as_mut().expect("started");
        process.ended(TIMEOUT).await.expect("it ends")
    };
    assert!(!status.success());
    let log = cluster.nodes[2].log();
    assert!(log.contains("belongs to"), "{log}");
}

/// One file of each kind that a start reads loses its read permission in turn.
#[tokio::test]
async fn slow_a_file_that_cannot_be_read_ends_the_start_and_costs_nothing() {
    let mut cluster = Cluster::start(3).await;
    cluster.configure("[raft]\nsnapshot_entries = 5\nkeep_entries = 2\n");
    cluster.stop(2).await;
    if rustix::process::geteuid().is_root() {
        // After it loses these capabilities, permissions count for root, too.
        let lost = "--bounding-set=-dac_override,-dac_read_search";
        cluster.nodes[2].under = words(&["setpriv", lost]);
    }
    cluster.run(2);
    cluster.nodes[2].ready().await;
    let client = cluster.nodes[2].client();
    for n in 0..6 {
        client.register(&format!("kept{n}")).await;
    }
    wait::until("a snapshot", TIMEOUT, || async {
        let status = cluster.nodes[2].query("status").ok()?;
        (status["snapshot_index"].as_u64()? > 0).then_some(())
    })
    .await;
    cluster.stop(2).await;
    let data = cluster.nodes[2].data.clone();
    for kind in [
        "identity.json",
        "log/synced",
        "log/.segment",
        "durable",
        "db/CURRENT",
        "db/MANIFEST-",
        "db/.sst",
        "snapshots/manifest",
    ] {
        let file = match kind {
            "identity.json" => data.join(kind),
            kind => files(&data, kind).pop().expect("one of the kind"),
        };
        let permit = |mode| {
            let permissions = std::fs::Permissions::from_mode(mode);
            std::fs::set_permissions(&file, permissions).expect("it is ours");
        };
        permit(0o000);
        let before = cluster.nodes[2].log().len();
        cluster.run(2);
        let process = cluster.nodes[2].process.as_mut().expect("started");
        let ended = process.ended(TIMEOUT).await.expect("it ends");
        assert!(!ended.success(), "{kind}");
        let log = cluster.nodes[2].log()[before..].to_owned();
        let name = file.file_name().expect("a name").to_string_lossy();
        assert!(log.contains(&*name), "{kind} is not named: {log}");
        assert!(
            !log.contains("damaged") && !log.contains("corrupt"),
            "{kind}: {log}"
        );
        permit(0o600);
    }
    assert!(!data.join("damaged-1").exists(), "nothing was set aside");
    cluster.run(2);
    cluster.nodes[2].ready().await;
    let status = cluster.nodes[2].query("status").expect("status responds");
    assert_eq!(status["node"], 3);
    assert_eq!(status["voters"], serde_json::json!([1, 2, 3]));
    cluster.verify().await;
}

/// The disk fills up while the node is down.
#[tokio::test]
async fn slow_a_full_disk_at_the_start_is_waited_for() {
    let Some(_mounts) = lock_mounts() else { return };
    let disks = tempfile::tempdir().expect("a directory");
    let mount = Mount::tmpfs(&disks.path().join("d1"), 512);
    let mut cluster = Cluster::start_in(1, |_, _| mount.at.join("yin")).await;
    cluster.stop(0).await;
    let ballast = mount.at.join("ballast");
    fill(&ballast, &mount.at);
    cluster.run(0);
    let node = &cluster.nodes[0];
    wait::until("a line about the disk", TIMEOUT, || async {
        node.log().contains("free up disk space").then_some(())
    })
    .await;
    let response = reqwest::get(format!("{}/readyz", node.url())).await;
    assert_eq!(response.expect("it responds").status(), 503);
    std::fs::remove_file(&ballast).expect("room again");
    node.ready().await;

    // A node with a media cache deletes that instead of waiting.
    cluster.stop(0).await;
    fill(&mount.at.join("yin/cache/ballast"), &mount.at);
    cluster.run(0);
    cluster.nodes[0].ready().await;
    cluster.verify().await;
    drop(cluster);
}

fn copy_dir(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("made");
    for entry in std::fs::read_dir(from).expect("readable") {
        let file = entry.expect("readable").path();
        let name = file.file_name().expect("a name");
        std::fs::copy(&file, to.join(name)).expect("copied");
    }
}

#[tokio::test]
async fn slow_a_full_disk_rejects_writes_hands_over_and_recovers() {
    let Some(_mounts) = lock_mounts() else { return };
    let disks = tempfile::tempdir().expect("a directory");
    let mounts: Vec<Mount> = (1..=3)
        .map(|n| Mount::tmpfs(&disks.path().join(format!("d{n}")), 512))
        .collect();
    let place = |_: &Path, n: usize| mounts[n - 1].at.join("yin");
    let cluster = Cluster::start_in(3, place).await;
    let full = cluster.leader().await;
    let ballast = mounts[full].at.join("ballast");
    fill(&ballast, &mounts[full].at);
    // A busy machine may change the leader without a reason, so the node must also know of its disk.
    wait::until("another leader", TIMEOUT, || async {
        let status = cluster.nodes[full].query("status").ok()?;
        (status["is_disk_low"] == true && cluster.leader().await != full).then_some(())
    })
    .await;

    let elsewhere = cluster.nodes[(full + 1) % 3].client();
    let login = elsewhere.register("roomy").await;
    let rejected = cluster.nodes[full]
        .client()
        .try_post(
            "/douyin/user/register/",
            &[("username", "cramped"), ("password", "secret-1")],
        )
        .await;
    assert!(
        matches!(&rejected, Outcome::NotApplied(reason) if reason.contains("disk space")),
        "{rejected:?}"
    );

    std::fs::remove_file(&ballast).expect("room again");
    wait::until("writes at the node that was full", TIMEOUT, || async {
        let client = cluster.nodes[full].client();
        match client.follow(&login, login.id + (1 << 10), true).await {
            Outcome::Responded(_) => Some(()),
            _ => None,
        }
    })
    .await;
    cluster.verify().await;
    drop(cluster);
}

/// Writes until less than 8 MiB are free.
fn fill(ballast: &Path, at: &Path) {
    use std::io::Write as _;
    let mut file = std::fs::File::create(ballast).expect("made");
    let block = vec![1; 1 << 20];
    loop {
        let free = rustix::fs::statvfs(at).expect("asked");
        if free.f_bavail * free.f_frsize < 8 << 20 {
            return;
        }
        file.write_all(&block).expect("written");
    }
}
