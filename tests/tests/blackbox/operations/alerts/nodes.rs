//! Nodes that are dead, paused, or behind a slow link.
use std::time::Duration;

use futures_util::future::join_all;
use harness::cluster::Node;
use harness::process::words;
use harness::wait::{self, PAUSE, TIMEOUT};
use rustix::process::{Pid, Signal, kill_process};

use super::slow_link::SlowLink;
use super::{FollowLoad, Watched, run_command};
use crate::video::renditions;

fn signal(node: &Node, signal: Signal) {
    let pid = node.process.as_ref().expect("it runs").pid();
    let pid = i32::try_from(pid).ok().and_then(Pid::from_raw);
    kill_process(pid.expect("an id"), signal).expect("it runs");
}

fn leads(node: &Node) -> bool {
    let status = node.query("status");
    status.is_ok_and(|status| status["role"] == "leader")
}

#[tokio::test]
#[ignore = "long: waits for alerts to fire"]
async fn alerts_about_dead_nodes() {
    let Some(mut watched) = Watched::start(3, |_, _| {}).await else {
        return;
    };
    let leader = watched.cluster.leader().await;
    let left = (leader + 1) % 3;
    let other = (leader + 2) % 3;
    let fan = FollowLoad::at(&watched.cluster.nodes[left]).await;
    let one = [
        "YinNodeDown",
        "YinMemberDead",
        "YinNoFaultTolerance",
        "YinPeerUnreachable",
    ];
    let most = [
        "YinQuorumLost",
        "YinNoLeader",
        "YinNotReady",
        "YinRequestsFail",
    ];
    watched.until_silent(&[&one[..], &most].concat()).await;
    watched.cluster.kill(other);
    watched.until_firing(&one, async || {}).await;
    watched.cluster.kill(leader);
    watched
        .until_firing(&most, async || {
            join_all((0..20).map(|_| fan.write())).await;
        })
        .await;

    watched.until_silent(&["YinClusterDown"]).await;
    watched.cluster.kill(left);
    watched.until_firing(&["YinClusterDown"], async || {}).await;
    for n in 0..3 {
        watched.cluster.run(n);
    }
    watched.until_silent(&["YinClusterDown"]).await;
    watched.until_silent(&[&one[..], &most].concat()).await;
}

#[tokio::test]
#[ignore = "long: waits for alerts to fire"]
async fn alerts_about_nodes_that_stall() {
    let Some(watched) = Watched::start(3, |_, _| {}).await else {
        return;
    };
    let nodes = &watched.cluster.nodes;
    let leader = watched.cluster.leader().await;
    let others = [&nodes[(leader + 1) % 3], &nodes[(leader + 2) % 3]];
    let fan = FollowLoad::at(&nodes[leader]).await;
    let alerts = ["YinLeaderChangesOften", "YinProposalsFail"];
    watched.until_silent(&alerts).await;
    let number = (leader + 1).to_string();
    let again = async || {
        let writing = (0..20).map(|_| async {
            for _ in 0..10 {
                fan.write().await;
            }
        });
        let standing_still = async {
            // Some writes are in progress then.
            tokio::time::sleep(PAUSE).await;
            signal(&nodes[leader], Signal::STOP);
            wait::until("another leader", TIMEOUT, || async {
                others.iter().any(|other| leads(other)).then_some(())
            })
            .await;
            signal(&nodes[leader], Signal::CONT);
        };
        tokio::join!(join_all(writing), standing_still);
        wait::until("the old leader to lead again", TIMEOUT, || async {
            if !leads(&nodes[leader]) {
                run_command(others[0], &["transfer", "--to", &number]);
                return None;
            }
            Some(())
        })
        .await;
    };
    watched.until_firing(&alerts, again).await;
    watched.until_silent(&alerts).await;

    watched.until_silent(&["YinFollowerBehind"]).await;
    signal(others[0], Signal::STOP);
    watched
        .until_firing(&["YinFollowerBehind"], async || fan.write().await)
        .await;
    signal(others[0], Signal::CONT);
    watched.until_silent(&["YinFollowerBehind"]).await;
}

// The line needs a thread while this test waits for a command.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: waits for alerts to fire"]
async fn alerts_about_a_slow_line() {
    let mut lines = Vec::new();
    let watched = Watched::start(3, |_, node| {
        let line = SlowLink::to(node.cluster);
        let address = line.address.to_string();
        node.extra.extend(words(&["--cluster-advertise", &address]));
        lines.push(line);
    });
    let Some(watched) = watched.await else { return };
    watched.until_silent(&["YinPeerSlow"]).await;
    for line in &lines {
        line.delay.send_replace(Duration::from_millis(300));
    }
    watched.until_firing(&["YinPeerSlow"], async || {}).await;
    for line in &lines {
        line.delay.send_replace(Duration::ZERO);
    }
    watched.until_silent(&["YinPeerSlow"]).await;
}

#[tokio::test]
#[ignore = "long: waits for alerts to fire"]
async fn an_alert_about_uploads_that_wait_for_a_dead_transcoder() {
    if harness::tier::lacks(&["ffmpeg"]) {
        return;
    }
    let idle =
        |_: &std::path::Path, node: &mut Node| node.extra.extend(words(&["--media-jobs-max", "0"]));
    let Some(mut watched) = Watched::start(3, idle).await else {
        return;
    };
    let learner = watched.cluster.add();
    let has_transcoder = |it: &serde_json::Value| it["transcoders"][0].is_u64();
    renditions::until_backlog(&watched.cluster.nodes[0], "a transcoder", has_transcoder).await;
    watched.cluster.kill(learner);
    let node = &watched.cluster.nodes[0];
    let author = node.client().register("anna").await;
    renditions::publish(node, &author, renditions::HEVC.to_vec()).await;
    watched
        .until_firing(&["YinTranscodingBacklog"], async || {})
        .await;
    watched.start_again(learner).await;
    watched.until_silent(&["YinTranscodingBacklog"]).await;
}
