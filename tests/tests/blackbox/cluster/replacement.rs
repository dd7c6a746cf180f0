//! Machines that are replaced, moved, retired and drained.
use std::path::Path;
use std::time::{Duration, Instant};

use harness::client::Outcome;
use harness::cluster::Node;
use harness::ports::free_address;
use harness::process::{path, words};
use harness::tier;
use harness::wait::{self, TIMEOUT};
use serde_json::{Value, json};
use tests::cluster::Cluster;
use tests::process::run;

use crate::cluster::failover::{RESUME_MAX, acknowledged};
use crate::durability::corruption::lock_mounts;
use crate::load::Load;

/// Runs a command that must succeed, and returns its output.
pub(crate) fn output_of(node: &Node, command: &[&str]) -> String {
    let arguments = [command, &["--data", path(&node.data)]].concat();
    let (status, output, errors) = run(&words(&arguments));
    assert!(status.success(), "{command:?}: {output}{errors}");
    output
}

pub(crate) async fn status_when(
    node: &Node,
    what: &str,
    is_expected: impl Fn(&Value) -> bool,
) -> Value {
    wait::until(what, TIMEOUT, || async {
        node.query("status")
            .ok()
            .filter(|status| is_expected(status))
    })
    .await
}

/// Each machine in turn loses its disk and joins again at its old address. The operator
/// waits only for `/readyz`.
#[tokio::test]
async fn slow_three_machines_are_replaced_one_after_the_other() {
    let mut cluster = Cluster::start(3).await;
    let mut load = Load::begin(&cluster, "replace").await;
    let mut begun = Vec::new();
    let leader = cluster.leader().await;
    for n in [leader, (leader + 1) % 3, (leader + 2) % 3] {
        begun.push(Instant::now());
        cluster.kill(n);
        std::fs::remove_dir_all(&cluster.nodes[n].data).expect("the disk is lost");
        let other = (n + 1) % 3;
        let token = output_of(&cluster.nodes[other], &["token"]);
        token.trim().clone_into(&mut cluster.token);
        if n == 0 {
            // All others join through this node. The name may also lead to IPv6.
            let join = format!("localhost:{}", cluster.nodes[other].cluster.port());
            cluster.nodes[n].extra = words(&["--join", &join, "--token", &cluster.token]);
        }
        cluster.run(n);
        cluster.nodes[n].ready().await;
        let status = cluster.nodes[n].query("status").expect("status responds");
        let voters = status["voters"].as_array().expect("a list");
        assert!(
            voters.len() == 3 && voters.contains(&status["node"]),
            "{status:#}"
        );
    }
    let count = load.ledger.lock().acknowledged_at.len();
    acknowledged(&load, count + 20).await;
    load.end().await;
    let ends = begun.iter().copied().skip(1).chain([Instant::now()]);
    let pauses = begun.iter().zip(ends);
    let pauses = pauses.map(|(begin, end)| load.longest_pause(*begin, end));
    let pauses: Vec<Duration> = pauses.collect();
    println!("longest time without an acknowledged write, for each machine: {pauses:?}");
    // A busy machine may need more than one election.
    if tier::is_long() {
        assert!(pauses.iter().min() < Some(&RESUME_MAX), "{pauses:?}");
    }
    for node in &cluster.nodes {
        let status = status_when(node, "the old ones to be gone", |it| {
            it["learners"] == json!([])
        });
        let status = status.await;
        assert_eq!(status["voters"], json!([4, 5, 6]), "{status:#}");
    }
    for client in cluster.clients() {
        load.check(&client).await;
    }
    cluster.verify().await;
}

/// All containers come back with new addresses, which are in the configuration.
#[tokio::test]
async fn slow_a_cluster_whose_machines_all_got_new_addresses_finds_itself_again() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(3).await;
    let old = cluster.nodes[0].client().register("anna").await;
    for n in 0..3 {
        cluster.stop(n).await;
    }
    for node in &mut cluster.nodes {
        node.cluster = free_address().expect("a free port");
    }
    // The configuration of all others names the first node.
    let second = cluster.nodes[1].cluster.to_string();
    cluster.nodes[0].extra = words(&["--join", &second]);
    for n in 0..3 {
        cluster.run(n);
    }
    for node in &cluster.nodes {
        node.ready().await;
    }
    let friend = cluster.nodes[2].client().register("ben").await;
    let sent = cluster.nodes[1]
        .client()
        .message(&old, friend.id, "here again")
        .await;
    assert!(matches!(sent, Outcome::Responded(_)), "{sent:?}");
    for node in &cluster.nodes {
        let status = node.query("status").expect("status responds");
        assert_eq!(status["voters"], json!([1, 2, 3]), "{status:#}");
    }
}

/// Kubernetes and Docker give the addresses of ended containers to the next ones, in any order.
#[tokio::test]
async fn slow_nodes_that_got_the_addresses_of_each_other_find_each_other() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(3).await;
    // First all three move on by one. Then two swap.
    for from in [[1, 2, 0], [1, 0, 2]] {
        let addresses = from.map(|n| cluster.nodes[n].cluster);
        for n in 0..3 {
            cluster.kill(n);
        }
        for (n, address) in addresses.into_iter().enumerate() {
            cluster.nodes[n].cluster = address;
            cluster.run(n);
        }
        for node in &cluster.nodes {
            node.ready().await;
        }
        let is_well = |it: &Value| it["voters"] == json!([1, 2, 3]) && it["warnings"] == json!([]);
        for node in &cluster.nodes {
            status_when(node, "three voters and no warning", is_well).await;
        }
    }
}

/// Starts three nodes. The third one has a name, which leads to the address in the file `hosts`.
async fn with_a_name(hosts: &Path) -> Cluster {
    std::fs::write(hosts, "127.0.0.1 third.test\n").expect("written");
    let cluster = Cluster::start_with(3, |_, node| {
        if node.data.ends_with("n3") {
            let see = "mount --bind \"$0\" /etc/hosts && exec \"$@\"";
            node.under = ["unshare", "--mount", "sh", "-c", see, path(hosts)]
                .map(str::to_owned)
                .into();
            node.name = Some("third.test".to_owned());
        }
    });
    cluster.await
}

/// A pod of Kubernetes lost its disk. It comes back with an empty one and another address, but under its name.
#[tokio::test]
async fn slow_a_node_with_an_empty_disk_takes_the_vote_of_the_one_with_its_name() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let hosts = dir.path().join("hosts");
    let Some(_mounts) = lock_mounts() else { return };
    let mut cluster = with_a_name(&hosts).await;
    let anna = cluster.nodes[0].client().register("anna").await;
    cluster.kill(2);
    std::fs::remove_dir_all(&cluster.nodes[2].data).expect("the disk is lost");
    std::fs::write(&hosts, "127.0.0.2 third.test\n").expect("written");
    // Otherwise the old one might still seem to be alive.
    let is_noticed = |it: &Value| it["voters_alive"] == 2;
    status_when(&cluster.nodes[0], "its death to be noticed", is_noticed).await;
    cluster.run(2);
    cluster.nodes[2].ready().await;
    // Any other learner would get the vote after ten minutes.
    let votes = |it: &Value| it["voters"] == json!([1, 2, 4]);
    status_when(&cluster.nodes[2], "the new node to vote", votes).await;
    let is_gone = |it: &Value| it["learners"] == json!([]);
    status_when(&cluster.nodes[0], "the old one to be gone", is_gone).await;
    let status = cluster.nodes[0].query("status").expect("a status");
    assert!(
        !status["warnings"].to_string().contains("is down"),
        "{status}"
    );
    // So the next disk can be lost.
    cluster.kill(1);
    let ben = cluster.nodes[2].client().register("ben").await;
    let client = cluster.nodes[0].client();
    let sent = client.message(&anna, ben.id, "hello").await;
    assert!(matches!(sent, Outcome::Responded(_)), "{sent:?}");
}

/// A container keeps its name but gets a new address, even while a node runs.
#[tokio::test]
async fn slow_a_node_follows_its_name_to_another_address() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let hosts = dir.path().join("hosts");
    let Some(_mounts) = lock_mounts() else { return };
    let mut cluster = with_a_name(&hosts).await;
    let old = cluster.nodes[0].client().register("anna").await;
    std::fs::write(&hosts, "127.0.0.2 third.test\n").expect("written");
    let new = format!("127.0.0.2:{}", cluster.nodes[2].cluster.port());
    status_when(
        &cluster.nodes[0],
        "the others to know the new address",
        |_| {
            let members = cluster.nodes[0].query("members").unwrap_or_default();
            members.to_string().contains(&new)
        },
    )
    .await;
    cluster.nodes[2].ready().await;
    cluster.kill(1);
    let friend = cluster.nodes[2].client().register("ben").await;
    let client = cluster.nodes[0].client();
    let sent = client.message(&old, friend.id, "moved").await;
    assert!(
        matches!(sent, Outcome::Responded(_)),
        "the node at its new address is half of the majority"
    );
}

/// A node is gone for good, and its address is unused.
#[tokio::test]
async fn slow_a_dead_node_is_retired_by_one_command() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(3).await;
    cluster.kill(2);
    let node = &cluster.nodes[0];
    status_when(node, "the dead node to be noticed", |it| {
        it["voters_alive"] == 2
    })
    .await;
    // Without the living node no write would succeed.
    let arguments = words(&["retire", "2", "--data", path(&node.data)]);
    wait::until("the refusal to name node 3", TIMEOUT, || async {
        let (status, _, errors) = run(&arguments);
        assert!(!status.success(), "node 2 was retired");
        errors.contains("first restart node 3").then_some(())
    })
    .await;
    wait::until("a dry run with two living nodes", TIMEOUT, || async {
        let dry = output_of(node, &["retire", "3", "--dry-run"]);
        let is_before = dry.contains("before: voters 1, 2, 3 (2 of 3 alive)");
        (is_before && dry.contains("after: voters 1, 2 (2 of 2 alive)")).then_some(())
    })
    .await;
    let status = node.query("status").expect("status responds");
    assert_eq!(
        status["voters"],
        json!([1, 2, 3]),
        "a dry run changes nothing"
    );
    output_of(node, &["retire", "3"]);
    let status = node.query("status").expect("status responds");
    assert_eq!(
        (&status["voters"], &status["learners"]),
        (&json!([1, 2]), &json!([]))
    );
    status_when(node, "two members", |_| {
        let members = node.query("members").unwrap_or_default();
        members.as_array().map(Vec::len) == Some(2)
    })
    .await;

    // It starts again, learns that it was retired, and ends.
    cluster.run(2);
    let process = cluster.nodes[2].process.as_mut().expect("it was started");
    process.ended(TIMEOUT).await.expect("it ends");
    let log = cluster.nodes[2].log();
    assert!(log.contains("empty its data directory"), "{log}");
}

/// Two operators retire the same node at the same time, through two other nodes.
#[tokio::test]
async fn slow_a_node_that_is_retired_twice_leaves_once() {
    let cluster = Cluster::start(3).await;
    let rest = &cluster.nodes[..2];
    for node in rest {
        let is_whole = |it: &Value| it["voters_alive"] == 3;
        status_when(node, "three living voters", is_whole).await;
    }
    let retire = |node: &Node| {
        let arguments = words(&["retire", "3", "--data", path(&node.data)]);
        tokio::task::spawn_blocking(move || run(&arguments))
    };
    let (one, other) = tokio::join!(retire(&rest[0]), retire(&rest[1]));
    for response in [one, other] {
        let (status, output, errors) = response.expect("it ran");
        assert!(status.success(), "{output}{errors}");
        assert!(output.contains("after: voters 1, 2 ("), "{output}");
    }
    for node in rest {
        let is_gone = |it: &Value| it["voters"] == json!([1, 2]) && it["learners"] == json!([]);
        status_when(node, "the node to be gone", is_gone).await;
        let again = output_of(node, &["retire", "3"]);
        assert!(again.contains("already retired"), "{again}");
    }
    rest[1].client().register("anna").await;
}

/// A voter is silent for a long time, and there is a learner.
#[tokio::test]
async fn slow_a_learner_replaces_a_voter_that_is_silent_for_long() {
    let mut cluster = Cluster::start(3).await;
    cluster.configure("[cluster]\nreplace_after_s = 3\n");
    for n in 0..3 {
        cluster.stop(n).await;
        cluster.run(n);
        cluster.nodes[n].ready().await;
    }
    let voteless = cluster.add_with(&["--may-vote", "false"]);
    cluster.nodes[voteless].ready().await;
    let spare = cluster.add();
    cluster.nodes[spare].ready().await;
    cluster.kill(1);
    let node = &cluster.nodes[0];
    let is_replaced = |it: &Value| it["voters"] == json!([1, 3, 5]);
    status_when(node, "the spare node to vote", is_replaced).await;
    // The old voter comes back as a learner.
    cluster.run(1);
    let is_learner = |it: &Value| it["learners"] == json!([2, 4]);
    status_when(&cluster.nodes[0], "the old one to learn", is_learner).await;
    cluster.nodes[1].ready().await;
}

/// A node serves requests while it drains.
#[tokio::test]
async fn slow_a_drained_node_ends_after_balancers_had_time() {
    let mut cluster = Cluster::start(3).await;
    // A machine that stalls may use up that time, but not each time.
    for number in 0..5 {
        let leader = cluster.leader().await;
        let is_served = drain(&mut cluster, leader, &format!("late{number}")).await;
        let next = cluster.nodes[(leader + 1) % 3].client();
        next.register(&format!("after{number}")).await;
        if is_served {
            return;
        }
        cluster.run(leader);
        cluster.nodes[leader].ready().await;
    }
    panic!("it closes its port at once");
}

/// Drains node `n` until it has ended. Returns whether it still registered a user after it was not ready.
async fn drain(cluster: &mut Cluster, n: usize, name: &str) -> bool {
    let node = &cluster.nodes[n];
    let data = node.data.clone();
    let draining = tokio::task::spawn_blocking(move || {
        run(&words(&["drain", "--wait-s", "3", "--data", path(&data)]))
    });
    wait::until("it to say that it is not ready", TIMEOUT, || async {
        (!node.is_ready().await).then_some(())
    })
    .await;
    let parameters = [("username", name), ("password", "secret-1")];
    let client = node.client();
    let registered = client.try_post("/douyin/user/register/", &parameters);
    let registered = registered.await;
    let (status, _, errors) = draining.await.expect("it ran");
    assert!(status.success(), "{errors}");
    let process = cluster.nodes[n].process.as_mut().expect("it was started");
    let ended = process.ended(TIMEOUT).await;
    assert!(ended.expect("it ends").success());
    matches!(registered, Outcome::Responded(body) if body["status_code"] == 0)
}

pub(crate) fn is_warned(status: &Value, of: &str) -> bool {
    let mut warnings = status["warnings"].as_array().into_iter().flatten();
    warnings.any(|it| it.as_str().is_some_and(|it| it.contains(of)))
}

/// The same configuration was copied to all machines.
#[tokio::test]
async fn slow_a_copied_address_is_rejected_and_an_undialable_node_serves_without_a_vote() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(2).await;
    let taken = cluster.nodes[0].cluster.to_string();
    let nowhere = free_address().expect("a free port").to_string();
    let copy = cluster.add_with(&["--cluster-advertise", &taken]);
    let lost = cluster.add_with(&["--cluster-advertise", &nowhere]);
    let words = "node 1 already uses";
    status_when(&cluster.nodes[copy], "it to be told", |it| {
        is_warned(it, words)
    })
    .await;
    wait::until("a member to log it", TIMEOUT, || async {
        let mut logs = cluster.nodes[..2].iter().map(Node::log);
        logs.any(|log| log.contains(words)).then_some(())
    })
    .await;
    assert!(!cluster.nodes[copy].is_ready().await);
    cluster.nodes[lost].ready().await;
    cluster.nodes[lost].client().register("anna").await;
    let is_explained = |it: &Value| it["roles"].to_string().contains("cannot dial");
    status_when(&cluster.nodes[0], "the reason for its role", is_explained).await;
    // Nodes count as dead after some seconds of silence. If this machine stalls, that may happen for a
    // moment.
    let end = Instant::now() + Duration::from_secs(10);
    let mut right = 0;
    let mut all = 0;
    while Instant::now() < end {
        for node in &cluster.nodes[..2] {
            let status = node.query("status").expect("status responds");
            assert_eq!(status["voters"], serde_json::json!([1, 2]));
            right += u32::from(status["voters_alive"] == 2);
            all += 1;
        }
    }
    assert!(3 * right > 2 * all, "{right} of {all} answers");
    // With an address of their own the first is promoted, and the second admitted.
    for n in [lost, copy] {
        cluster.stop(n).await;
        cluster.nodes[n].extra.clear();
        cluster.run(n);
        cluster.nodes[n].ready().await;
        status_when(&cluster.nodes[0], "a third voter", |it| {
            it["voters_alive"] == 3
        })
        .await;
    }
}

/// Two of three machines are gone for good.
#[tokio::test]
async fn slow_a_cluster_continues_from_its_last_survivor() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(3).await;
    let anna = cluster.nodes[0].client().register("anna").await;
    let recover = words(&["recover", "--data", path(&cluster.nodes[2].data)]);
    cluster.kill(2);
    let (status, _, errors) = run(&recover);
    assert!(
        !status.success() && errors.contains("3 of 3 voters are alive"),
        "{errors}"
    );
    // As if the command had been killed before its last step. That must change nothing.
    let note = cluster.nodes[2].data.join("former.json");
    std::fs::write(&note, "[1, 2]").expect("written");
    cluster.run(2);
    cluster.nodes[2].ready().await;
    let status = cluster.nodes[2].query("status").expect("status responds");
    assert_eq!(status["voters"], json!([1, 2, 3]), "{status:#}");
    assert!(!note.exists());

    for n in 0..3 {
        cluster.kill(n);
    }
    std::fs::remove_dir_all(&cluster.nodes[0].data).expect("the disk is lost");
    // Nothing can be sent to the broadcast address, so its silence proves nothing.
    let unasked = words(&["--peer", "255.255.255.255:7001", "--force"]);
    let (status, _, errors) = run(&[&recover[..], &unasked].concat());
    assert!(
        !status.success() && errors.contains("could not be asked"),
        "{errors}"
    );
    let requested = [&recover[..], &words(&["--dry-run"])].concat();
    let (status, output, before) = run(&requested);
    assert!(status.success(), "{output}{before}");
    assert!(output.contains("Nothing was changed"), "{output}");
    let (status, output, errors) = run(&recover);
    assert!(status.success(), "{output}{errors}");
    // The same entry is named by the dry run, before the change, and after it.
    let start = before.find("Writes may be missing from entry ");
    let loss = before[start.expect("a first entry")..].lines().next();
    for printed in [&errors, &output] {
        assert!(
            printed.contains(loss.expect("a line")),
            "{loss:?}: {printed}"
        );
    }
    cluster.run(2);
    cluster.nodes[2].ready().await;
    let client = cluster.nodes[2].client();
    let ben = client.register("ben").await;
    let sent = client.message(&anna, ben.id, "still here").await;
    assert!(matches!(sent, Outcome::Responded(_)), "{sent:?}");

    // One of the lost machines comes back after all.
    cluster.run(1);
    let process = cluster.nodes[1].process.as_mut().expect("it was started");
    process.ended(TIMEOUT).await.expect("it ends");
    let log = cluster.nodes[1].log();
    assert!(log.contains("empty its data directory"), "{log}");
    std::fs::remove_dir_all(&cluster.nodes[1].data).expect("it is emptied");
    let token = output_of(&cluster.nodes[2], &["token", "--uses", "2"]);
    token.trim().clone_into(&mut cluster.token);
    // All others join through the first node.
    let join = cluster.nodes[2].cluster.to_string();
    cluster.nodes[0].extra = words(&["--join", &join, "--token", &cluster.token]);
    for n in 0..2 {
        cluster.run(n);
        cluster.nodes[n].ready().await;
    }
    // The lost voters may have admitted nodes, so a recovery skips their ids.
    let is_whole = |it: &Value| it["voters"] == json!([3, 1004, 1005]);
    status_when(&cluster.nodes[2], "three voters", is_whole).await;
    cluster.verify().await;
}

/// An autoscaler removes a node, and its disk with it.
#[tokio::test]
async fn slow_a_node_without_a_vote_can_retire_itself_after_its_drain() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(1).await;
    let n = cluster.add_with(&["--may-vote", "false"]);
    cluster.nodes[n].ready().await;
    let drain = ["drain", "--retire", "--wait-s", "0"];
    let voter = &cluster.nodes[0];
    let (status, _, errors) = run(&words(
        &[&drain[..], &["--data", path(&voter.data)]].concat(),
    ));
    assert!(
        !status.success() && errors.contains("is a voter"),
        "{errors}"
    );
    output_of(&cluster.nodes[n], &drain);
    // A node that only stops stays a member for ten minutes.
    let is_gone = |it: &Value| it["learners"] == json!([]) && it["warnings"] == json!([]);
    status_when(voter, "the node to be gone without a trace", is_gone).await;
}
