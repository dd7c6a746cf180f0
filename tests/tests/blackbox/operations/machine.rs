//! Problems with a node's machine: signals, little memory, few open files, file systems without
//! sockets, a wrong clock.
use std::path::Path;
use std::time::Instant;

use harness::client::{clip, expect_response};
use harness::clock::Clock;
use harness::cluster::Node;
use harness::preload;
use harness::process::{path, words};
use harness::wait::{self, TIMEOUT};
use rustix::process::Signal;
use serde_json::Value;
use tests::cluster::Cluster;
use tests::process::run;
use tokio::net::TcpStream;

use crate::video::renditions::{HEVC, publish};

#[tokio::test]
async fn a_hangup_ends_nothing() {
    let mut cluster = Cluster::start(1).await;
    let node = cluster.nodes[0].process.as_mut().expect("it runs");
    let s3 = cluster.s3.process.as_mut().expect("it runs");
    for process in [node, s3] {
        for (name, signal) in [("SIGHUP", Signal::HUP), ("SIGUSR1", Signal::USR1)] {
            process.signal(signal).expect("it runs");
            let process = &*process;
            wait::until("a line about the signal", TIMEOUT, || async {
                let log = process.log().expect("a log");
                log.contains(name).then_some(())
            })
            .await;
        }
    }
    cluster.nodes[0].ready().await;
}

#[tokio::test]
async fn a_node_starts_with_a_file_that_sets_only_one_of_the_raft_times() {
    let times = "[raft]\nheartbeat_ms = 250\n";
    let cluster = Cluster::start_with_defaults(1, times, |_, _| {}).await;
    cluster.nodes[0].ready().await;
}

/// Returns the warning about conversions in the status of `node`, if it has one.
fn conversion_warning(node: &Node) -> Option<String> {
    let status = node.query("status").expect("a status");
    let warnings = status["warnings"].as_array().expect("warnings").iter();
    warnings
        .map(Value::to_string)
        .find(|it| it.contains("need a conversion"))
}

#[tokio::test]
async fn a_small_node_serves_and_says_that_it_does_not_transcode() {
    let budget = words(&["--memory-bytes", "256000000"]);
    let mut cluster = Cluster::start_with(1, |_, node| node.extra.clone_from(&budget)).await;
    let node = &cluster.nodes[0];
    let ada = node.client().register("ada").await;
    let status = node.query("status").expect("a status");
    assert_eq!(status["memory"]["budget_bytes"], 256_000_000);
    assert!(status["memory"]["users"][0]["bytes"].as_u64() > Some(0));
    assert!(status["ffmpeg_problem"].is_string(), "{status}");
    let notes = status["suggestions"].to_string();
    assert!(notes.contains("allows 0 of 1 media jobs"), "{notes}");
    let pid = node.process.as_ref().expect("it runs").pid();
    let process = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("a process");
    assert!(!process.contains("THP_enabled:\t1"), "{process}");

    publish(node, &ada, clip()).await;
    assert_eq!(conversion_warning(node), None, "the clip plays everywhere");
    publish(node, &ada, HEVC.to_vec()).await;
    let warning = wait::until("a warning", TIMEOUT, || async { conversion_warning(node) }).await;
    assert!(warning.contains("raise `memory_bytes` to"), "{warning}");

    cluster.stop(0).await;
    cluster.configure("[media]\nffmpeg = ''\n");
    cluster.run(0);
    let node = &cluster.nodes[0];
    node.ready().await;
    wait::until("its report", TIMEOUT, || async {
        let members = node.query("members").ok()?;
        (members[0]["version"] != "").then_some(())
    })
    .await;
    assert_eq!(conversion_warning(node), None, "ffmpeg is turned off");
}

/// The node may open fewer files than clients hold connections. Snapshots must still be taken.
#[tokio::test]
async fn slow_idle_clients_do_not_take_the_files_that_snapshots_need() {
    let mut cluster = Cluster::start(1).await;
    cluster.stop(0).await;
    cluster.configure("[raft]\nsnapshot_entries = 20\nkeep_entries = 5\n");
    cluster.nodes[0].under = words(&["prlimit", "--nofile=200:200"]);
    cluster.run(0);
    let node = &cluster.nodes[0];
    node.ready().await;
    let mut idle = Vec::new();
    for _ in 0..260 {
        idle.push(TcpStream::connect(node.http).await.expect("connected"));
    }
    let client = node.client();
    let from = client.register("from").await;
    let to = client.register("to").await;
    let built = node.snapshots_built();
    let began = Instant::now();
    for number in 0.. {
        let sent = client.message(&from, to.id, &format!("{number}")).await;
        expect_response("a message", sent);
        if node.snapshots_built() > built + 2 {
            break;
        }
        assert!(began.elapsed() < TIMEOUT, "snapshots are not taken");
    }
    node.wait_for_log("open file limit is low").await;
    let log = node.log();
    assert!(!log.contains("the replica failed; restarting"), "{log}");
}

#[tokio::test]
async fn the_soft_limit_of_open_files_is_raised() {
    let mut cluster = Cluster::start(1).await;
    cluster.stop(0).await;
    cluster.nodes[0].under = words(&["prlimit", "--nofile=200:4000"]);
    cluster.run(0);
    cluster.nodes[0].ready().await;
    let process = cluster.nodes[0].process.as_ref().expect("it runs");
    let limits = std::fs::read_to_string(format!("/proc/{}/limits", process.pid()));
    let limits = limits.expect("limits");
    let files = limits
        .lines()
        .find(|line| line.starts_with("Max open files"));
    let numbers: Vec<&str> = files.expect("a line").split_whitespace().skip(3).collect();
    assert_eq!(numbers[..2], ["4000", "4000"]);
}

/// Simulates a file system without Unix sockets, like some folders that containers share.
const NO_SOCKETS: &str = "
#include <errno.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

int bind(int socket, const struct sockaddr *address, socklen_t bytes) {
    if (address->sa_family != AF_UNIX) return (int)syscall(SYS_bind, socket, address, bytes);
    errno = EOPNOTSUPP;
    return -1;
}
";

#[tokio::test]
async fn a_node_bootstraps_its_cluster_and_serves_without_an_admin_socket() {
    let mut cluster = Cluster::start(1).await;
    cluster.stop(0).await;
    std::fs::remove_dir_all(&cluster.nodes[0].data).expect("a new node");
    let (status, _, errors) = run(&words(&["init", "--data", path(&cluster.nodes[0].data)]));
    assert!(status.success(), "{errors}");
    let library = preload::build(cluster.dir.path(), "no-sockets.so", NO_SOCKETS);
    let library = library.expect("a C compiler");
    cluster.nodes[0].environment = vec![("LD_PRELOAD".to_owned(), path(&library).to_owned())];
    cluster.run(0);
    let node = &cluster.nodes[0];
    node.ready().await;
    node.client().register("served").await;
    assert!(node.admin("status").is_err());
    node.wait_for_log("the admin socket is disabled").await;
}

/// The usual path is too long for a socket, so another one is configured.
#[tokio::test]
async fn the_admin_socket_may_be_anywhere() {
    let place = |dir: &Path, _| dir.join("d".repeat(200)).join("n1");
    let mut cluster = Cluster::start_in(1, place).await;
    cluster.stop(0).await;
    let elsewhere = cluster.dir.path().join("elsewhere.sock");
    cluster.nodes[0].extra = words(&["--admin-socket", path(&elsewhere)]);
    cluster.run(0);
    cluster.nodes[0].ready().await;
    assert!(elsewhere.exists());
    let status = cluster.nodes[0].admin("status");
    assert_eq!(status.expect("found without a flag")["role"], "leader");
}

#[tokio::test]
async fn slow_a_clock_before_the_certificates_first_day_is_waited_for() {
    let mut cluster = Cluster::start(1).await;
    cluster.stop(0).await;
    let clock = Clock::build(cluster.dir.path()).expect("a C compiler");
    clock.set_ahead(-40 * 24 * 3_600).expect("it is set");
    cluster.nodes[0].environment = clock.environment();
    cluster.run(0);
    let node = &cluster.nodes[0];
    wait::until("a line about the clock", TIMEOUT, || async {
        node.log().contains("set the clock").then_some(())
    })
    .await;
    let response = reqwest::get(format!("{}/readyz", node.url())).await;
    assert_eq!(response.expect("it responds").status(), 503);
    let reason = node.admin_output("readyz").await;
    assert!(reason.contains("clock"), "{reason}");
    let requested = node.admin("status").expect_err("it does not run yet");
    assert!(requested.contains("clock"), "{requested}");
    clock.set_ahead(0).expect("it is set");
    node.ready().await;
}
