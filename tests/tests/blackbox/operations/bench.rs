//! Checks that measuring works: `yin bench` against a running cluster, and a tiny run of the whole
//! bench.
use std::path::PathBuf;
use std::process::{Command, Stdio};

use harness::process::{words, yin};
use serde_json::Value;
use tests::cluster::Cluster;
use tests::process::run;

/// The results mean nothing here; the test checks that there are some.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: more than a CPU minute"]
async fn a_cluster_is_measured_and_a_bench_runs_to_its_report() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let cluster = Cluster::start(1).await;
    measure_with_yin_bench(&cluster.nodes[0].url());
    cluster.verify().await;
    run_the_bench();
}

fn measure_with_yin_bench(url: &str) {
    let flags = "--users 4 --videos 2 --seconds 0.5 --connections 2 --output json \
                 --scenario like,like-v1,feed,feed-v1,chat,read-linearizable,read-linearizable-v1";
    let mut arguments = words(&["bench", "--node", url]);
    arguments.extend(flags.split_whitespace().map(str::to_owned));
    let (status, output, errors) = run(&arguments);
    assert!(status.success(), "{errors}");
    assert!(errors.contains("This benchmark creates"), "{errors}");
    let all: Vec<Value> = serde_json::from_str(&output).expect("JSON");
    assert_eq!(all.len(), 7, "{output}");
    for stats in &all {
        assert_eq!(stats["errors"], serde_json::json!({}), "{stats:#}");
    }
    assert_progress(all.iter().map(|stats| &stats["done"]));
}

/// Checks the numbers of completed operations. A busy machine may complete none in half a second, so only the long
/// tier requires some in every case.
fn assert_progress<'a>(done: impl Iterator<Item = &'a Value>) {
    let done: Vec<u64> = done.map(|it| it.as_u64().expect("a count")).collect();
    assert!(done.iter().any(|count| *count > 0), "{done:?}");
    assert!(!harness::tier::is_long() || !done.contains(&0), "{done:?}");
}

fn run_the_bench() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let bench: PathBuf = yin().with_file_name("bench");
    let flags = "--nodes 1 --rounds 1 --seconds 0.5 --scale 0 --connections 4 \
                 --only like,feed,depth --depth 10000,20000";
    let output = Command::new(bench)
        .args(["run", "--yin"])
        .arg(yin())
        .arg("--dir")
        .arg(dir.path())
        .args(flags.split_whitespace())
        .stdin(Stdio::null())
        .output()
        .expect("the bench can be started");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
    let json = std::fs::read(dir.path().join("results.json")).expect("results");
    let json: Value = serde_json::from_slice(&json).expect("JSON");
    let cases = json["cases"].as_array().expect("cases");
    let names: Vec<&str> = cases
        .iter()
        .filter_map(|case| case["name"].as_str())
        .collect();
    assert_eq!(names, ["like", "feed"]);
    for case in cases {
        let sample = &case["samples"][0];
        assert_eq!(sample["stats"]["errors"], serde_json::json!({}), "{case:#}");
    }
    assert_progress(cases.iter().map(|it| &it["samples"][0]["stats"]["done"]));
    check_depth(&json["depth"]);
    assert!(!dir.path().join("run").exists(), "the data is removed");
}

/// Checks the results of two nodes that were filled from outside. One recounted its state, the
/// other was killed.
fn check_depth(depth: &Value) {
    assert_eq!(depth["missing"], Value::Null);
    let points = depth["points"].as_array().expect("points");
    assert_eq!(points.len(), 8, "four cases at two sizes: {depth:#}");
    for point in points {
        assert_eq!(point["rounds"][0]["errors"], 0, "{point:#}");
    }
    assert_progress(points.iter().map(|it| &it["rounds"][0]["done"]));
    assert_eq!(depth["restarts"].as_array().map(Vec::len), Some(1));
}
