//! Log content and format: JSON lines, correct levels, and journal priorities. Any node can return the logs
//! of all nodes.
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use harness::cluster::Node;
use harness::process::{Process, path, words, yin};
use harness::wait::{self, TIMEOUT};
use serde_json::Value;
use tests::cluster::{Cluster, server};
use tests::process::{fatal, log_lines, run};

/// Starts a server that must fail, and returns why: the last line of its log.
async fn fails(folder: &Path, flags: &[&str], environment: &[(&str, &str)]) -> String {
    let log = folder.join("failed.log");
    let mut command = server();
    command.args(flags).envs(environment.iter().copied());
    let process = Process::start(command, &log);
    let mut process = process.expect("it can be started");
    let status = process.ended(TIMEOUT).await.expect("it ends");
    let printed = process.log().expect("a log");
    process.forget_log().expect("the log can be cut");
    assert!(!status.success(), "{printed}");
    fatal(&printed).unwrap_or_else(|| panic!("no reason: {printed}"))
}

/// Flags and environment of a server that can't start, and a word of the reason.
type Case<'a> = (&'a [&'a str], &'a [(&'a str, &'a str)], &'a str);

#[tokio::test]
async fn a_fatal_error_is_logged() {
    let cluster = Cluster::start(1).await;
    let folder = cluster.dir.path();
    let data = folder.join("new");
    let taken = cluster.nodes[0].http.to_string();
    let wrong = folder.join("wrong.toml");
    std::fs::write(&wrong, "data = \"x\"\n[http]\nlisten = 1\n").expect("written");
    let late = folder.join("late.toml");
    std::fs::write(&late, "[api]\ntime_zone = \"Mars/Olympus\"\n").expect("written");
    let serve = ["serve", "--data", path(&data)];
    let cases: [Case<'_>; 6] = [
        (&["--http-listen", &taken], &[], "listening for clients"),
        (&["--config", path(&wrong)], &[], "wrong.toml"),
        (
            // The usual port may be in use.
            &["--config", path(&late), "--http-listen", "127.0.0.1:0"],
            &[],
            "api.time_zone",
        ),
        (&["--http-listen", "nowhere"], &[], "--http-listen"),
        (
            &[],
            &[("YIN_DISK_RESERVE_BYTES", "much")],
            "--disk-reserve-bytes",
        ),
        (&[], &[("YIN_LOG", "error,raft=loud")], "raft=loud"),
    ];
    for (flags, environment, word) in cases {
        let reason = fails(folder, &[&serve[..], flags].concat(), environment).await;
        assert!(reason.contains(word), "{word}: {reason}");
        assert!(!data.join("identity.json").exists(), "{word}: it joined");
    }
}

#[tokio::test]
async fn the_journal_gets_priorities_and_other_readers_do_not() {
    let folder = tempfile::tempdir().expect("a directory");
    let log = folder.path().join("journal.log");
    std::fs::write(&log, "").expect("written");
    let file = log.metadata().expect("a file");
    // So systemd names the socket of the journal.
    let here = format!("{}:{}", file.dev(), file.ino());
    for (stream, begin) in [(here.as_str(), "<3>{"), ("1:2", "{")] {
        let mut command = server();
        command.args(["serve", "--data", ""]);
        command.env("JOURNAL_STREAM", stream);
        let process = Process::start(command, &log);
        let mut process = process.expect("it can be started");
        process.ended(TIMEOUT).await.expect("it ends");
        let printed = process.log().expect("a log");
        process.forget_log().expect("the log can be cut");
        assert!(printed.starts_with(begin), "{stream}: {printed}");
    }
}

/// An alert on errors must not fire at each release.
#[tokio::test]
async fn slow_a_clean_stop_under_load_logs_no_error() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.nodes[0].client();
    let fan = client.register("fan").await;
    let star = client.register("star").await.id;
    let fans = cluster.clients().into_iter().map(|client| {
        let fan = fan.clone();
        tokio::spawn(async move {
            for count in 0..u64::MAX {
                // Some fail while the node is down.
                drop(client.follow(&fan, star, count % 2 == 0).await);
                // A steady load, and not all that this machine can do.
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        })
    });
    let fans: Vec<_> = fans.collect();
    for n in 0..3 {
        cluster.stop(n).await;
        let lines = log_lines(&cluster.nodes[n].log());
        let is_error = |line: &&Value| line["level"] == "ERROR";
        let errors: Vec<&Value> = lines.iter().filter(is_error).collect();
        assert!(errors.is_empty(), "node {}: {errors:?}", n + 1);
        cluster.run(n);
        cluster.nodes[n].ready().await;
    }
    for fan in fans {
        fan.abort();
    }
}

/// Runs `yin logs` or `yin log-level` at a node. Returns both outputs, or an error with them.
fn output_of(node: &Node, command: &str, flags: &[&str]) -> Result<(String, String), String> {
    let place = [command, "--data", path(&node.data)];
    let (status, output, errors) = run(&words(&[&place[..], flags].concat()));
    let printed = status.success().then(|| (output.clone(), errors.clone()));
    printed.ok_or_else(|| format!("{command} {flags:?}: {status}: {output}{errors}"))
}

/// Waits until `yin logs` at `node` prints lines that `find` accepts.
async fn logged(node: &Node, flags: &[&str], find: impl Fn(&str, &str) -> bool) -> String {
    let what = format!("lines from `yin logs {}`", flags.join(" "));
    wait::until(&what, TIMEOUT, || async {
        let (output, errors) = output_of(node, "logs", flags).expect("it reads the logs");
        find(&output, &errors).then_some(output)
    })
    .await
}

#[tokio::test]
async fn slow_operators_read_the_logs_of_all_nodes_and_choose_what_is_logged() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(3).await;
    let [first, second, third] = &cluster.nodes[..] else {
        panic!("three nodes");
    };
    let serving = |output: &str, _: &str| output.matches("\"serving\"").count() == 3;
    let lines = log_lines(&logged(first, &["--output", "json"], serving).await);
    // They started one after the other.
    let nodes = lines.iter().filter(|line| line["message"] == "serving");
    let nodes: Vec<_> = nodes.map(|line| line["node"].as_u64()).collect();
    assert_eq!(nodes, [1, 2, 3].map(Some));

    // One node says more from now on, and a reader at another node sees it at once.
    let follow = cluster.dir.path().join("follow.log");
    let mut command = std::process::Command::new(yin());
    command.args([
        "logs",
        "--follow",
        "--lines",
        "1",
        "--data",
        path(&first.data),
    ]);
    let reader = Process::start(command, &follow).expect("it can be started");
    let wrong = output_of(second, "log-level", &["access=loud"]).expect_err("rejected");
    assert!(wrong.contains("access=debug"), "{wrong}");
    let (filter, _) = output_of(second, "log-level", &["info,access=debug"]).expect("changed");
    assert!(filter.contains("access=debug"), "{filter}");
    wait::until("the reader to see a request", TIMEOUT, || async {
        // The reader may begin after the first ones.
        second.client().get("/douyin/feed/", &[]).await;
        let seen = reader.log().expect("a log");
        let mut lines = seen.lines();
        let is_it = |line: &str| line.contains(" node 2 access: a request succeeded");
        lines.any(is_it).then_some(())
    })
    .await;
    reader.kill();
    let (filter, _) = output_of(second, "log-level", &["--reset"]).expect("changed");
    assert!(!filter.contains("access=debug"), "{filter}");

    third
        .client()
        .raw(reqwest::Method::GET, "/douyin/user/")
        .send()
        .await
        .expect("a response");
    let failed = |output: &str, _: &str| output.contains("requests to /douyin/user: error");
    logged(first, &["--summary"], failed).await;

    // The dead node's log can still be read on its own machine.
    cluster.kill(2);
    let [first, _, third] = &cluster.nodes[..] else {
        panic!("three nodes");
    };
    let is_missed = |output: &str, errors: &str| {
        output.contains(" node 1 ") && errors.contains("the log of node 3 is unavailable")
    };
    logged(first, &[], is_missed).await;
    let (own, errors) = output_of(third, "logs", &["--since", "1d"]).expect("its own lines");
    let of_another = |line: &str| line.split_whitespace().nth(3) == Some("1");
    assert!(
        own.contains(" node 3 ") && !own.lines().any(of_another),
        "{own}"
    );
    assert!(errors.contains("on this machine's disk"), "{errors}");
}
