//! Machines with a bad or full disk, or a wrong clock.
use std::fs::File;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use harness::client::{Outcome, clip, expect_response};
use harness::clock::{self, Clock};
use harness::process::{path, words, yin};
use harness::wait::{self, TIMEOUT};
use rustix::fs::{FallocateFlags, fallocate};
use tests::cluster::Cluster;

use super::{
    FollowLoad, NO_FAULT, SYNCS_FAIL, SYNCS_HANG, Watched, add_faults, count, run_command,
    set_fault,
};

const DAY_S: i64 = 24 * 3_600;

#[tokio::test]
#[ignore = "long: waits for alerts to fire"]
async fn alerts_about_a_bad_disk() {
    let Some(mut watched) = Watched::start(1, add_faults).await else {
        return;
    };
    let fan = FollowLoad::at(&watched.cluster.nodes[0]).await;
    let slow = ["YinLogSyncSlow", "YinCommitSlow", "YinRequestsSlow"];
    // Passwords take long in a build for tests.
    watched.until_silent(&slow).await;
    set_fault(&watched.cluster, 1_300);
    watched
        .until_firing(&slow, async || fan.write().await)
        .await;
    set_fault(&watched.cluster, NO_FAULT);
    watched.until_silent(&slow).await;

    set_fault(&watched.cluster, SYNCS_HANG);
    watched.until_firing(&["YinDiskHangs"], async || {}).await;
    set_fault(&watched.cluster, NO_FAULT);
    watched.until_silent(&["YinDiskHangs"]).await;

    watched.cluster.stop(0).await;
    let lines = "[raft]\nsnapshot_entries = 20\nkeep_entries = 5\n";
    watched.cluster.configure(lines);
    watched.start_again(0).await;
    watched.until_silent(&["YinSnapshotsFail"]).await;
    let snapshots = watched.cluster.nodes[0].data.join("state/snapshots");
    let aside = snapshots.with_extension("aside");
    std::fs::rename(&snapshots, &aside).expect("snapshots");
    std::fs::write(&snapshots, "no folder").expect("written");
    watched
        .until_firing(&["YinSnapshotsFail"], async || fan.write().await)
        .await;
    std::fs::remove_file(&snapshots).expect("removed");
    std::fs::rename(&aside, &snapshots).expect("snapshots");
    watched.until_silent(&["YinSnapshotsFail"]).await;

    watched.until_silent(&["YinNodeFails"]).await;
    set_fault(&watched.cluster, SYNCS_FAIL);
    fan.write().await;
    let process = watched.cluster.nodes[0].process.as_mut();
    let ended = process.expect("it ran").ended(TIMEOUT).await;
    assert!(!ended.expect("it ends").success());
    set_fault(&watched.cluster, NO_FAULT);
    watched.start_again(0).await;
    watched.until_firing(&["YinNodeFails"], async || {}).await;
    watched.until_silent(&["YinNodeFails"]).await;
}

#[tokio::test]
async fn slow_an_idle_node_reports_its_hung_disk_and_rejects_uploads() {
    let mut is_first = true;
    let cluster = Cluster::start_with_defaults(3, "", |folder, node| {
        if std::mem::take(&mut is_first) {
            add_faults(folder, node);
        }
    })
    .await;
    let [hung, other] = [0, 1].map(|n| cluster.nodes[n].client());
    let author = hung.register("author").await;
    set_fault(&cluster, SYNCS_HANG);
    let began = std::time::Instant::now();
    for node in &cluster.nodes {
        wait::until("the warning, and another leader", TIMEOUT, || async {
            let status = node.query("status").ok()?;
            let is_named = status["warnings"]
                .to_string()
                .contains("the disk of node 1 does not respond");
            (is_named && status["failures_left"] == 0 && status["leader"].as_u64()? != 1)
                .then_some(())
        })
        .await;
    }
    println!("all nodes reported it after {:?}", began.elapsed());
    let readiness = hung.raw(reqwest::Method::GET, "/readyz").send().await;
    assert_eq!(readiness.expect("a response").status(), 503);
    let rejected = hung.once().publish(&author, "rejected", vec![0; 16]).await;
    assert!(matches!(rejected, Outcome::NotApplied(_)), "{rejected:?}");
    other.register("viewer").await;

    set_fault(&cluster, NO_FAULT);
    cluster.nodes[0].ready().await;
    let accepted = hung.publish(&author, "accepted", clip()).await;
    assert_eq!(expect_response("an upload", accepted)["status_code"], 0);
}

/// Takes so many more bytes of the disk.
fn fill(file: &File, bytes: u64) {
    let end = file.metadata().expect("a file").len();
    fallocate(file, FallocateFlags::empty(), end, bytes).expect("there is space");
}

/// Starts the node again with this reserve.
async fn reserve(watched: &mut Watched, bytes: u64) {
    watched.cluster.stop(0).await;
    let flags = &mut watched.cluster.nodes[0].extra;
    // Those of the admin port come first.
    flags.truncate(4);
    flags.extend(words(&["--disk-reserve-bytes", &bytes.to_string()]));
    watched.start_again(0).await;
}

#[tokio::test]
#[ignore = "long: waits for alerts to fire"]
async fn alerts_about_a_full_disk() {
    let Some(mut watched) = Watched::start(1, |_, _| {}).await else {
        return;
    };
    let fan = FollowLoad::at(&watched.cluster.nodes[0]).await;
    let free = count(&watched.cluster.nodes[0], "yin_disk_free_bytes").await;
    let filler = watched.cluster.dir.path().join("filler");

    reserve(&mut watched, free / 5).await;
    watched.until_silent(&["YinDiskFillsUp"]).await;
    let file = File::create(&filler).expect("made");
    watched
        // Some thirty times a second: it would be full within hours.
        .until_firing(&["YinDiskFillsUp"], async || fill(&file, free / 500_000))
        .await;
    std::fs::remove_file(&filler).expect("removed");
    drop(file);
    watched.until_silent(&["YinDiskFillsUp"]).await;

    let margin = 512 << 20;
    reserve(&mut watched, free - margin).await;
    let full = ["YinDiskFull", "YinWritesRejected"];
    watched.until_silent(&full).await;
    let file = File::create(&filler).expect("made");
    fill(&file, 2 * margin);
    watched
        .until_firing(&full, async || fan.write().await)
        .await;
    std::fs::remove_file(&filler).expect("removed");
    drop(file);
    watched.until_silent(&full).await;
}

/// Creates a program that starts `yin` with this clock.
fn with_clock(folder: &Path, name: &str, clock: &Clock) -> PathBuf {
    let variables = clock.environment().into_iter();
    let variables = variables.map(|(variable, value)| format!("export {variable}='{value}'\n"));
    let variables: String = variables.collect();
    let script = folder.join(name);
    let text = format!("#!/bin/sh\n{variables}exec '{}' \"$@\"\n", path(&yin()));
    std::fs::write(&script, text).expect("written");
    let executable = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(&script, executable).expect("it is ours");
    script
}

/// All clocks are 50 days behind. So the certificates that the cluster makes end 50 days too early, and its time does
/// not come to the day of their renewal.
#[tokio::test]
#[ignore = "long: waits for alerts to fire"]
async fn alerts_about_clocks_certificates_and_backups() {
    let mut clocks = Vec::new();
    let watched = Watched::start(3, |folder, node| {
        let name = format!("clock{}", clocks.len());
        let library = clock::build(folder).expect("a C compiler");
        let clock = Clock::new(library, folder.join(&name)).expect("it is set");
        clock.set_ahead(-50 * DAY_S).expect("it is set");
        node.program = Some(with_clock(folder, &format!("{name}.sh"), &clock));
        clocks.push(clock);
    });
    let Some(watched) = watched.await else { return };
    watched.until_silent(&["YinClockWrong"]).await;
    clocks[0].set_ahead(60 - 50 * DAY_S).expect("it is set");
    watched.until_firing(&["YinClockWrong"], async || {}).await;

    let node = &watched.cluster.nodes[0];
    let place = watched.cluster.dir.path().join("backups");
    let backup = ["backup", "--to", path(&place)];
    assert!(run_command(node, &backup), "no backup");
    let old = ["YinCertificateNotRenewed", "YinBackupOld"];
    watched.until_firing(&old, async || {}).await;
    // The place is a file.
    let file = watched.cluster.dir.path().join("yin.toml");
    let fail = async || assert!(!run_command(node, &["backup", "--to", path(&file)]));
    watched.until_firing(&["YinBackupFails"], fail).await;
    for clock in &clocks {
        clock.set_ahead(0).expect("it is set");
    }
    watched.until_silent(&["YinClockWrong"]).await;
    wait::until("the cluster to accept its clocks", TIMEOUT, || async {
        run_command(node, &["clock", "--accept"]).then_some(())
    })
    .await;
    assert!(run_command(node, &backup), "no backup");
    watched.until_silent(&old).await;
    watched.until_silent(&["YinBackupFails"]).await;

    assert!(run_command(
        node,
        &["config", "set", "backup.to", path(&place)]
    ));
    std::fs::rename(&place, place.with_extension("away")).expect("moved");
    std::fs::write(&place, "").expect("the location is a file now");
    watched
        .until_firing(&["YinBackupUnhealthy"], async || {})
        .await;
    let deadline = ["config", "set", "erasure.deadline_s"];
    assert!(run_command(node, &[&deadline[..], &["10"]].concat()));
    let overdue = ["YinErasureOverdue"];
    watched.until_firing(&overdue, async || {}).await;
    assert!(run_command(node, &[&deadline[..], &["--default"]].concat()));
    assert!(run_command(
        node,
        &["config", "set", "backup.to", "--default"]
    ));
    watched.until_silent(&["YinBackupUnhealthy"]).await;
    watched.until_silent(&overdue).await;
}
