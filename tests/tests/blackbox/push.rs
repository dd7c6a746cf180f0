//! Web Push on three nodes, across a change of leader. `tests/clients/push.py` checks the encrypted content.
use std::sync::Arc;

use harness::client::{Login, answered};
use harness::cluster::Node;
use harness::wait::{self, PATIENCE};
use parking_lot::Mutex;
use reqwest::Method;
use serde_json::{Value, json};
use tests::cluster::Cluster;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

/// The paths of the requests that the push service has received.
type Received = Arc<Mutex<Vec<String>>>;

/// Acts as a push service whose behaviour depends on the path.
async fn serve(stream: TcpStream, received: Received) -> Option<()> {
    let (mut stream, mut line) = (BufReader::new(stream), String::new());
    stream.read_line(&mut line).await.ok()?;
    let path = line.split(' ').nth(1)?.to_owned();
    let is_first = !received.lock().contains(&path);
    received.lock().push(path.clone());
    let status = match path.as_str() {
        "/gone" => "410 -",
        "/busy" if is_first => "503 -",
        "/moved" => "307 -\r\nlocation: /redirected",
        "/slow" => std::future::pending().await,
        _ => "201 -",
    };
    let response = format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
    stream.write_all(response.as_bytes()).await.ok()?;
    // Closing with unread data would reset the connection.
    let drained = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
    drained.ok().map(drop)
}

async fn v1(node: &Node, user: &Login, method: Method, path: &str, body: Value) {
    let request = node.client().raw(method, &format!("/v1{path}"));
    let response = request.bearer_auth(&user.token).json(&body).send().await;
    let response = response.expect("a response");
    assert!(
        response.status().is_success(),
        "{:?}",
        response.text().await
    );
}

#[tokio::test]
async fn what_stays_unread_is_pushed_by_the_next_leader() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let origin = format!("http://{}", listener.local_addr().unwrap());
    let received = Received::default();
    let log = received.clone();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, log.clone()));
        }
    });
    let config = format!("[api]\npush_trusted_origins = [\"{origin}\"]\n");
    let mut cluster = Cluster::start_configured(3, &config).await;
    let (node, client) = (&cluster.nodes[0], cluster.nodes[0].client());
    let key = wait::until("the feature level", PATIENCE, || async {
        let site = client.raw(Method::GET, "/v1/site").send().await.ok()?;
        site.json::<Value>()
            .await
            .ok()?
            .get("push_public_key")
            .cloned()
    });
    // Any point on the curve will do.
    let keys = json!({"p256dh": key.await, "auth": "A".repeat(22)});
    let sender = client.register("sender").await;
    let mut users = Vec::new();
    for (name, paths) in [
        ("reader", "/read"),
        ("away", "/slow /gone /moved /busy /ok"),
    ] {
        let user = client.register(name).await;
        for path in paths.split(' ') {
            let body = json!({"endpoint": origin.clone() + path, "keys": keys});
            v1(node, &user, Method::POST, "/me/push-subscriptions", body).await;
        }
        answered("a message", client.message(&sender, user.id, "one").await);
        if name == "reader" {
            let path = format!("/conversations/{}/read", sender.id);
            v1(node, &user, Method::PUT, &path, json!({})).await;
        }
        users.push(user);
    }
    answered(
        "a message",
        client.message(&sender, users[1].id, "two").await,
    );
    let old_leader = cluster.leader().await;
    cluster.kill(old_leader);

    let leader = &cluster.nodes[cluster.leader().await];
    let count = |path: &str| received.lock().iter().filter(|it| *it == path).count();
    let is_retried = || async { (count("/busy") == 2).then_some(()) };
    wait::until("a retry", PATIENCE, is_retried).await;
    let paths = ["/ok", "/gone", "/moved", "/redirected", "/read"];
    assert_eq!(paths.map(count), [1, 1, 1, 0, 0], "{received:?}");
    // A notification is pushed too, and not to the dead subscription.
    answered(
        "a follow",
        leader.client().follow(&sender, users[1].id, true).await,
    );
    let is_pushed = || async { (count("/ok") == 2).then_some(()) };
    wait::until("the second push", PATIENCE, is_pushed).await;
    assert_eq!(count("/gone"), 1);
    cluster.verify().await;
}
