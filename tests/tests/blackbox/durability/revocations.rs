//! What was revoked or restricted stays so when an earlier moment is restored.
use std::fs;

use harness::client::{clip, expect_response};
use harness::process::path;
use serde_json::{Value, json};
use tests::cluster::Cluster;

use super::backups::{files_below, run, start};
use crate::operations::config::has_risen;

#[tokio::test]
#[rustfmt::skip]
async fn slow_a_secured_account_and_a_private_video_stay_so_after_a_restore() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let cluster = Cluster::start_configured(1, "[media]\njobs_max = 0\n").await;
    let old = &cluster.nodes[0];
    let place = cluster.dir.path().join("backups");
    has_risen(old).await;
    let client = old.client();
    let [anna, ben] = [client.register("anna").await, client.register("ben").await];
    for title in ["deleted", "private"] {
        expect_response("publish", client.publish(&anna, title, clip()).await);
    }
    let list = format!("GET /users/{}/videos", anna.id);
    let videos = old.call(&ben.token, &list, Value::Null, 200).await;
    let [private, deleted] = [0, 1].map(|at| videos["items"][at]["id"].as_str().expect("an id"));
    let body = json!({"name": "thief", "scopes": ["read"], "password": "secret-1"});
    let stolen = old.call(&anna.token, "POST /me/tokens", body, 201).await;
    let backup = ["backup", "--data", path(&old.data), "--to", path(&place)];
    run(&backup).await.expect("a backup");
    let first = files_below(&place);
    let index = old.query("status").expect("a status")["applied_index"].to_string();

    old.call(&anna.token, &format!("PATCH /videos/{private}"), json!({"audience": "private"}), 200).await;
    old.call(&anna.token, &format!("DELETE /videos/{deleted}"), Value::Null, 204).await;
    let body = json!({"old_password": "secret-1", "new_password": "secret-2"});
    old.call(&anna.token, "POST /me/security-reset", body, 201).await;
    old.call(&ben.token, "PUT /me/name", json!({"name": "zeno", "password": "secret-1"}), 200).await;
    run(&backup).await.expect("a second backup");

    for (flags, visible) in [(&[][..], 0), (&["--undelete"], 1), (&["--exact"], 2)] {
        let new = cluster.dir.path().join(format!("new{visible}"));
        let is_exact = visible == 2;
        let restore = ["restore", "--from", path(&place), "--data", path(&new), "--index", &index];
        let output = run(&[&restore, flags].concat()).await.expect("restored");
        let node = start(&cluster, &new, &[]).await;
        node.call(stolen["token"].as_str().expect("a token"), "GET /me", Value::Null, if is_exact { 200 } else { 401 }).await;
        for (password, works) in [("secret-1", is_exact), ("secret-2", !is_exact)] {
            let (status, body) = node.v1(&ben.token, "POST /sessions", json!({"name": "anna", "password": password})).await;
            assert_eq!(status == 201, works, "{flags:?}, {password}: {body}");
        }
        let me = node.call(&ben.token, "GET /me", Value::Null, 200).await;
        assert_eq!(me["name"], if is_exact { "ben" } else { "zeno" });
        let found = node.call(&ben.token, "GET /users?name=ben", Value::Null, 200).await;
        assert_eq!(found["items"] != json!([]), is_exact, "{found}");
        node.call(&ben.token, "POST /users", json!({"name": "ben", "password": "secret-3"}), 409).await;
        let videos = node.call(&ben.token, &list, Value::Null, 200).await;
        assert_eq!(videos["items"].as_array().map(Vec::len), Some(visible), "{videos}");
        for line in ["Repeated: ended sessions and tokens: 2", "Not known: "] {
            assert_eq!(output.contains(line), !is_exact, "{output}");
        }
        assert!(!new.join("source").exists());
    }

    // The first backup is intact, but the revocations after it cannot be read.
    for file in files_below(&place).iter().filter(|it| !first.contains(it) && !path(it).contains("/journal/")) {
        fs::write(file, "corrupt").expect("written");
    }
    let name = first.iter().find(|it| it.parent().is_some_and(|it| it.ends_with("backups")));
    let name = name.and_then(|it| it.file_name()?.to_str()).expect("a manifest");
    let new = cluster.dir.path().join("new");
    let restore = ["restore", "--from", path(&place), "--data", path(&new), "--backup", name, "--allow-incomplete"];
    let error = run(&restore[..7]).await.expect_err("it must be accepted");
    assert!(error.contains("revoked credentials may work again"), "{error}");
    run(&restore).await.expect("restored");
}
