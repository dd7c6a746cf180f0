//! Common mistakes in the settings of a bucket. Each gives one line that reports what to change.
use std::path::Path;

use harness::client::{Outcome, clip, expect_response};
use harness::cluster::{Node, command};
use harness::process::{Process, path, words, yin};
use harness::wait::{self, TIMEOUT};
use rcgen::{BasicConstraints, CertificateParams, CertifiedKey, IsCa, KeyPair};
use serde_json::json;
use tests::cluster::Cluster;
use tests::process::{fatal, run};

use crate::http::https::PemFiles;
use crate::video::stores::rejecting_store;

/// Starts a node with other bucket settings than the cluster's.
fn serve(cluster: &Cluster, data: &Path, flags: &[&str], environment: &[(&str, &str)]) -> Process {
    let config = cluster.dir.path().join("yin.toml");
    let mut command = command(yin());
    command.args(["serve", "--config", path(&config), "--data", path(data)]);
    command.args(flags).envs(environment.iter().copied());
    let process = Process::start(command, &data.with_extension("log"));
    process.expect("a node can be started")
}

/// Waits until a process fails, and returns why: the last line of its log.
async fn last_words(mut process: Process) -> String {
    let status = process.ended(TIMEOUT).await.expect("it ends");
    let printed = process.log().expect("a log");
    assert!(!status.success(), "{printed}");
    fatal(&printed).expect("the last line is the reason")
}

#[tokio::test]
async fn slow_a_setting_that_cannot_work_ends_a_first_start_before_it_joins() {
    let cluster = Cluster::start(1).await;
    let by_address = format!("http://{}", cluster.s3.address);
    let by_name = format!("http://localhost:{}", cluster.s3.address.port());
    let web_page = cluster.nodes[0].url();
    let first = cluster.nodes[0].cluster.to_string();
    let cases = [
        (
            vec!["--s3-endpoint", &by_address],
            None,
            "s3.path_style = true",
        ),
        (
            vec!["--s3-endpoint", &by_name],
            None,
            "s3.path_style = true",
        ),
        (
            vec!["--s3-endpoint", &web_page, "--s3-path-style"],
            None,
            "s3.endpoint",
        ),
        (
            vec![
                "--s3-endpoint",
                &by_address,
                "--s3-path-style",
                "--s3-bucket",
                "yni",
            ],
            None,
            "s3.bucket",
        ),
        (
            vec!["--s3-endpoint", &by_address, "--s3-path-style"],
            Some(("YIN_S3_ACCESS_KEY", "tset")),
            "YIN_S3_ACCESS_KEY",
        ),
        (
            vec!["--s3-endpoint", &by_address, "--s3-path-style"],
            Some(("YIN_S3_SECRET_KEY", "wrong")),
            "YIN_S3_SECRET_KEY",
        ),
    ];
    for (n, (mut flags, environment, word)) in cases.into_iter().enumerate() {
        flags.extend([
            "--http-listen",
            "127.0.0.1:0",
            "--cluster-listen",
            "127.0.0.1:0",
        ]);
        flags.extend(["--join", &first, "--token", &cluster.token]);
        let data = cluster.dir.path().join(format!("new{n}"));
        let process = serve(&cluster, &data, &flags, environment.as_slice());
        let line = last_words(process).await;
        assert!(line.contains(word), "{word}: {line}");
        assert!(!data.join("identity.json").exists(), "{line}");
    }
    let status = cluster.nodes[0].query("status").expect("status responds");
    assert_eq!(status["learners"], json!([]));
    assert_eq!(status["voters"], json!([1]));
    assert!(!cluster.dir.path().join("s3/yni").exists());
    let left: Vec<_> = std::fs::read_dir(cluster.dir.path().join("s3/yin"))
        .expect("the bucket is there")
        .map(|entry| entry.expect("it can be read").file_name())
        .filter(|name| {
            Some(name.as_encoded_bytes()) != status["cluster_id"].as_str().map(str::as_bytes)
        })
        .collect();
    assert!(left.is_empty(), "only its mark may be there: {left:?}");
}

#[tokio::test]
async fn slow_a_later_start_continues_without_a_bucket_and_reports_the_reason() {
    let mut cluster = Cluster::start(1).await;
    let http = cluster.nodes[0].http;
    let address = cluster.nodes[0].cluster;
    let http = http.to_string();
    let address = address.to_string();
    let listen = ["--http-listen", &http, "--cluster-listen", &address];
    let endpoint = format!("http://{}", cluster.s3.address);

    // Settings that cannot even be tried.
    cluster.kill(0);
    let flags = [&listen[..], &["--s3-endpoint", &endpoint]].concat();
    let data = cluster.nodes[0].data.clone();
    cluster.nodes[0].process = Some(serve(&cluster, &data, &flags, &[]));
    let node = &cluster.nodes[0];
    node.ready().await;
    assert!(
        problem(node)
            .expect("told at once")
            .contains("s3.path_style = true")
    );
    let author = node.client().register("author").await;
    let published = node
        .client()
        .once()
        .publish(&author, "nowhere", clip())
        .await;
    assert!(
        matches!(&published, Outcome::NotApplied(reason) if reason.contains("5005")),
        "{published:?}"
    );

    // A bucket that is missing at first and is made while the node runs.
    cluster.kill(0);
    let flags = [&flags[..], &["--s3-path-style", "--s3-bucket", "late"]].concat();
    cluster.nodes[0].process = Some(serve(&cluster, &data, &flags, &[]));
    let node = &cluster.nodes[0];
    node.ready().await;
    let named = wait::until("the problem to be named", TIMEOUT, || async {
        problem(node)
    });
    let named = named.await;
    assert!(named.contains("s3.bucket"), "{named}");
    node.wait_for_log("there is no bucket").await;
    let (_, table, _) = run(&words(&["status", "--data", path(&node.data)]));
    assert!(table.contains(&format!("warning: {named}")), "{table}");
    std::fs::create_dir(cluster.dir.path().join("s3/late")).expect("the bucket is made");
    no_problem(node).await;
    let published = node.client().publish(&author, "here", clip()).await;
    assert_eq!(expect_response("publish", published)["status_code"], 0);
}

#[tokio::test]
async fn slow_a_bucket_that_is_only_down_ends_no_start() {
    let mut cluster = Cluster::start(1).await;
    cluster.s3.kill();
    let new = cluster.add();
    cluster.nodes[new].ready().await;
    let node = &cluster.nodes[new];
    let named = problem(node).expect("a first start asks before it joins");
    assert!(
        named.contains("does not respond") && named.contains("s3.endpoint"),
        "{named}"
    );
    cluster.start_s3().await;
    let node = &cluster.nodes[new];
    no_problem(node).await;
    let author = node.client().register("author").await;
    let published = node.client().publish(&author, "here", clip()).await;
    assert_eq!(expect_response("publish", published)["status_code"], 0);

    // The bucket goes away again while the node runs. A failed request makes the node check it.
    cluster.s3.kill();
    let node = &cluster.nodes[new];
    wait::until("the problem to be named", TIMEOUT, || async {
        let published = node
            .client()
            .once()
            .publish(&author, "nowhere", clip())
            .await;
        assert!(!matches!(published, Outcome::Responded(_)), "{published:?}");
        problem(node)
    })
    .await;
}

/// Returns the bucket's problem as `yin status` shows it.
fn problem(node: &Node) -> Option<String> {
    let status = node.query("status").expect("status responds");
    let problem = status["bucket_problem"].as_str()?;
    let warnings = status["warnings"].as_array().expect("a list");
    assert!(warnings.contains(&problem.into()), "{status:#}");
    Some(problem.to_owned())
}

async fn no_problem(node: &Node) {
    wait::until("the bucket to respond", TIMEOUT, || async {
        problem(node).is_none().then_some(())
    })
    .await;
}

/// Rejections as Ceph and versitygw word them, and a certificate as `openssl req -x509` makes it.
#[tokio::test]
async fn a_rejection_by_the_store_is_reported_in_plain_words() {
    let cluster = Cluster::start_with(1, |folder, node| {
        let signing_key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::new(["localhost".to_owned()]).expect("a name");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let cert = params.self_signed(&signing_key).expect("a certificate");
        let files = PemFiles::new(folder);
        files.write_pair(&CertifiedKey { cert, signing_key });
        node.extra = files.flags();
    })
    .await;
    let silent = rejecting_store(404, "<Code>NoSuchThing</Code><Message/>").await;
    let escaped = "<Code>Odd</Code><Message>not &#34;this&#34;</Message>";
    let escaped = rejecting_store(400, escaped).await;
    let tls = format!("https://localhost:{}", cluster.nodes[0].http.port());
    let data = cluster.dir.path().join("new");
    let (status, _, errors) = run(&words(&["init", "--data", path(&data)]));
    assert!(status.success(), "{errors}");
    for (endpoint, output) in [
        (format!("http://{silent}"), "(404) without a message"),
        (format!("http://{escaped}"), "(400): not \"this\""),
        (tls, "CA:FALSE"),
    ] {
        let listen = "127.0.0.1:0";
        let listen = ["--http-listen", listen, "--cluster-listen", listen];
        let flags = [
            &listen[..],
            &["--s3-path-style", "--s3-endpoint", &endpoint],
        ]
        .concat();
        let line = last_words(serve(&cluster, &data, &flags, &[])).await;
        assert!(line.contains(output), "{output}: {line}");
    }
}
