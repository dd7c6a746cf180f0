//! Backups when a cluster is copied, loses nodes, or loses its S3 server.
use std::fs;
use std::path::Path;
use std::process::Command;

use harness::client::{Login, clip, expect_response};
use harness::cluster::{Node, S3};
use harness::process::path;
use harness::wait::TIMEOUT;
use serde_json::Value;
use tests::cluster::{Cluster, server};

use crate::cluster::replacement::status_when;
use crate::durability::backups::{
    contents, files_below, messages, plays, run, send_message, start,
};
use crate::operations::config::{config, has_risen};

/// Waits until everything that `node` has applied is restorable. Returns its status.
async fn is_saved(node: &Node) -> Value {
    let applied = node.query("status").expect("a status")["applied_index"].as_u64();
    // The archiver runs at once when a setting changes.
    let every_s = (10 + applied.unwrap_or(0)).to_string();
    config(node, &["set", "backup.log_every_s", &every_s]).expect("it is set");
    status_when(node, "the log to be archived", |it| {
        it["restorable"]["index"].as_u64() >= applied
    })
    .await
}

async fn is_warned(node: &Node, words: &str) {
    status_when(node, words, |it| it["warnings"].to_string().contains(words)).await;
}

fn restore<'a>(from: &'a str, data: &'a Path) -> Vec<&'a str> {
    vec!["restore", "--from", from, "--data", path(data)]
}

#[tokio::test]
async fn slow_a_copy_of_a_cluster_is_kept_out_and_both_alert() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(1).await;
    let dir = cluster.dir.path().to_owned();
    let data = cluster.nodes[0].data.clone();
    has_risen(&cluster.nodes[0]).await;
    for broken in [
        data.join("backup"),
        dir.join("yin.toml/a"),
        "s3://missing/a".into(),
    ] {
        let set = config(&cluster.nodes[0], &["set", "backup.to", path(&broken)]);
        let error = set.expect_err("the location does not work");
        assert!(error.contains("cannot store backups"), "{error}");
    }
    let client = cluster.nodes[0].client();
    let [anna, ben] = [client.register("anna").await, client.register("ben").await];
    let location = dir.join("backups");
    config(&cluster.nodes[0], &["set", "backup.to", path(&location)]).expect("it is set");
    is_saved(&cluster.nodes[0]).await;

    // A clean stop archives the rest, and a restore takes it without being asked.
    send_message(&client, &anna, &ben, "before the stop").await;
    run(&["drain", "--wait-s", "0", "--data", path(&data)])
        .await
        .expect("drained");
    let process = cluster.nodes[0].process.as_mut().expect("it ran");
    process.ended(TIMEOUT).await.expect("it ends");
    let trial = dir.join("trial");
    let output = run(&restore(path(&location), &trial))
        .await
        .expect("restored");
    assert!(output.contains(" 1 messages"), "{output}");

    let copy = dir.join("copy");
    assert!(
        Command::new("cp")
            .arg("-a")
            .args([&data, &copy])
            .status()
            .expect("cp")
            .success()
    );
    cluster.run(0);
    cluster.nodes[0].ready().await;
    send_message(&cluster.nodes[0].client(), &anna, &ben, "real").await;
    is_saved(&cluster.nodes[0]).await;
    let copy = start(&cluster, &copy, &[]).await;
    send_message(&copy.client(), &anna, &ben, "test").await;
    is_warned(&copy, "owns the location").await;
    is_saved(&cluster.nodes[0]).await;
    is_warned(&cluster.nodes[0], "a copy of this cluster tried to write").await;
    let before = contents(&location);
    let backup = ["backup", "--keep", "1", "--data", path(&copy.data)];
    run(&backup).await.expect_err("not the owner");
    let drained = run(&["drain", "--wait-s", "0", "--data", path(&copy.data)]).await;
    assert!(
        drained
            .expect_err("not archived")
            .contains("not in the backup")
    );
    assert!(
        before == contents(&location),
        "the copy changed the location"
    );
    restores_the_owner(&cluster, &location, &anna, &ben).await;
}

/// Restores the contested location, which then holds two clusters. A claim ends the original's warning.
async fn restores_the_owner(cluster: &Cluster, location: &Path, anna: &Login, ben: &Login) {
    let dir = cluster.dir.path();
    let data = &cluster.nodes[0].data;
    let new = dir.join("new");
    let printed = run(&restore(path(location), &new))
        .await
        .expect_err("a warning");
    assert!(printed.contains("two histories"), "{printed}");

    let restored = start(cluster, &new, &[]).await;
    assert_eq!(
        messages(&restored.client(), anna, ben).await,
        ["before the stop", "real"]
    );
    is_saved(&restored).await;
    let printed = run(&restore(path(location), &dir.join("third")))
        .await
        .expect_err("two clusters");
    assert!(
        printed.contains("restored from cluster") && printed.contains("last write"),
        "{printed}"
    );
    run(&["backup", "claim", "--data", path(data)])
        .await
        .expect("claimed");
    status_when(&cluster.nodes[0], "no warning", |it| {
        it["warnings"] == serde_json::json!([])
    })
    .await;
}

#[tokio::test]
async fn slow_a_recovery_fetches_what_the_backup_and_a_learner_have() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(3).await;
    let learner = cluster.add_with(&["--may-vote", "false"]);
    cluster.nodes[learner].ready().await;
    let dir = cluster.dir.path().to_owned();
    let location = dir.join("backups");
    let client = cluster.nodes[0].client();
    let [anna, ben] = [client.register("anna").await, client.register("ben").await];
    config(&cluster.nodes[0], &["set", "backup.node", "3"]).expect("it is set");
    config(&cluster.nodes[0], &["set", "backup.to", path(&location)]).expect("it is set");
    is_saved(&cluster.nodes[0]).await;

    // Another node takes over from the archiver, and all nodes report it.
    cluster.stop(2).await;
    send_message(&client, &anna, &ben, "archived").await;
    is_saved(&cluster.nodes[0]).await;
    for n in [0, 1, learner] {
        is_warned(&cluster.nodes[n], "backup.node is 3").await;
    }
    let client = cluster.nodes[learner].client();
    send_message(&client, &anna, &ben, "only on the learner").await;
    cluster.kill(0);
    cluster.kill(1);

    let data = path(&cluster.nodes[2].data).to_owned();
    run(&["recover", "--data", &data]).await.expect("recovered");
    let again = run(&["recover", "--data", &data])
        .await
        .expect_err("it would ignore running nodes");
    assert!(again.contains("already recovered"), "{again}");
    cluster.run(2);
    cluster.nodes[2].ready().await;
    let client = cluster.nodes[2].client();
    assert!(
        client.register("carl").await.id > ben.id + 1_000_000,
        "ids are skipped"
    );
    send_message(&client, &anna, &ben, "afterwards").await;
    let is_new = |it: &Value| {
        it["backup"]["name"]
            .as_str()
            .is_some_and(|name| name.contains("-3-2."))
    };
    status_when(&cluster.nodes[2], "a backup on the new timeline", is_new).await;
    is_saved(&cluster.nodes[2]).await;
    cluster.verify().await;
    run(&restore(path(&location), &dir.join("new")))
        .await
        .expect("restored");
    let node = start(&cluster, &dir.join("new"), &[]).await;
    assert_eq!(
        messages(&node.client(), &anna, &ben).await,
        ["archived", "only on the learner", "afterwards"]
    );
}

/// Starts an S3 server with its own credentials, and configures it and `key` for the backups of `cluster`.
async fn use_second_server(cluster: &Cluster, key: &Path) -> S3 {
    let dir = cluster.dir.path();
    let mut second = S3::new(dir.join("second"), dir.join("second.log")).expect("a port");
    let address = second.address;
    let secret = dir.join("secret");
    fs::write(&secret, "second-secret").expect("written");
    let mut command = server();
    command
        .args(["dev", "s3"])
        .env("YIN_S3_ACCESS_KEY", "second-secret")
        .env("YIN_S3_SECRET_KEY", "second-secret");
    second
        .start(command)
        .expect("started")
        .listening(address)
        .await
        .expect("it listens");
    cluster.configure(&format!(
        "[backup]\nkey_file = {key:?}\n[backup.s3]\nendpoint = \"http://{address}\"\npath_style = true\n\
         access_key_file = {secret:?}\nsecret_key_file = {secret:?}\n"
    ));
    second
}

#[tokio::test]
async fn slow_an_encrypted_backup_on_a_second_server_outlives_the_first() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(1).await;
    let dir = cluster.dir.path().to_owned();
    let key = dir.join("key");
    let wrong = dir.join("wrong");
    let config_file = dir.join("yin.toml");
    for file in [&key, &wrong] {
        let printed = run(&["backup", "keygen", "--key-file", path(file)])
            .await
            .expect("a key");
        assert!(printed.contains("outside the cluster"), "{printed}");
    }
    let _second = use_second_server(&cluster, &key).await;
    cluster.stop(0).await;
    cluster.run(0);
    let node = &cluster.nodes[0];
    node.ready().await;
    let client = node.client();
    let [anna, ben] = [client.register("anna").await, client.register("ben").await];
    expect_response("publish", client.publish(&anna, "film", clip()).await);
    config(node, &["set", "backup.with_blobs", "true"]).expect("it is set");
    config(node, &["set", "backup.to", "s3://yin/safe"]).expect("it is set");
    is_saved(node).await;
    send_message(&client, &anna, &ben, "a secret").await;
    cluster.stop(0).await;
    let stored = files_below(&dir.join("second/yin/safe"));
    let is_encrypted = |file| {
        fs::read(file)
            .expect("a file")
            .starts_with(b"age-encryption.org/v1")
    };
    assert!(
        stored.len() > 5 && stored.iter().all(is_encrypted),
        "{stored:?}"
    );

    cluster.s3.kill();
    fs::remove_dir_all(dir.join("s3")).expect("the first server is deleted");
    cluster.start_s3().await;
    let new = dir.join("new");
    let endpoint = format!("http://{}", cluster.s3.address);
    let mut words = restore("s3://yin/safe", &new);
    words.extend([
        "--with-blobs",
        "--config",
        path(&config_file),
        "--s3-path-style",
        "--s3-endpoint",
        &endpoint,
    ]);
    let error = run(&[&words[..], &["--key-file", path(&wrong)]].concat())
        .await
        .expect_err("a wrong key");
    assert!(error.contains("wrong key"), "{error}");
    run(&words).await.expect("restored");
    let node = start(&cluster, &new, &[]).await;
    assert_eq!(messages(&node.client(), &anna, &ben).await, ["a secret"]);
    plays(&node).await;
}

#[tokio::test]
async fn slow_files_that_are_truncated_or_gone_are_reported() {
    let mut cluster = Cluster::start(1).await;
    let location = cluster.dir.path().join("backups");
    let node = &cluster.nodes[0];
    config(node, &["set", "backup.to", path(&location)]).expect("it is set");
    is_saved(node).await;
    // As if a network file system had been unmounted.
    fs::rename(&location, location.with_extension("gone")).expect("moved");
    is_saved(node).await;
    is_warned(node, "have disappeared").await;

    for folder in ["files", "log"] {
        let node = &cluster.nodes[0];
        is_saved(node).await;
        is_saved(node).await;
        let mut files = files_below(&location);
        files.retain(|file| file.parent().is_some_and(|it| it.ends_with(folder)));
        for file in files {
            fs::write(file, "").expect("truncated");
        }
        let drained = run(&["drain", "--wait-s", "0", "--data", path(&node.data)]).await;
        assert!(drained.expect_err(folder).contains("not in the backup"));
        let process = cluster.nodes[0].process.as_mut().expect("it ran");
        process.ended(TIMEOUT).await.expect("it ends");
        // The next start makes a new backup.
        cluster.run(0);
        cluster.nodes[0].ready().await;
        is_saved(&cluster.nodes[0]).await;
    }
    let new = cluster.dir.path().join("new");
    run(&restore(path(&location), &new))
        .await
        .expect("restored");
}
