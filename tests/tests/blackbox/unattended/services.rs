//! Push services, a trace collector, and Google as the OpenID provider.
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use harness::client::Login;
use harness::process::path;
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTracePartialSuccess, ExportTraceServiceResponse,
};
use parking_lot::Mutex;
use prost::Message as _;
use ring::hmac;
use serde_json::{Value, json};
use tests::cluster::Cluster;

use super::mock::{Mock, Request, response};
use super::{metric, until};
use crate::durability::backups::send_message;

const GOOGLE: &str = "https://accounts.google.com";

type Requests = Arc<Mutex<Vec<Request>>>;

/// Starts a server that responds to its first request with `first`, and to all others with `later`. Returns its origin.
fn recorder(first: Vec<u8>, later: Vec<u8>) -> (String, Requests) {
    let requests = Requests::default();
    let shared = requests.clone();
    let address = Mock::default().serve(move |request| {
        let mut all = shared.lock();
        all.push(request);
        if all.len() == 1 {
            first.clone()
        } else {
            later.clone()
        }
    });
    (format!("http://{address}"), requests)
}

/// Causes one push to the endpoint `origin` + `path`. Also returns its recipient and its sender.
async fn push(origin: &str, path: &str) -> (Cluster, [Login; 2]) {
    let cluster =
        Cluster::start_configured(1, &format!("[api]\npush_trusted_origins = ['{origin}']")).await;
    let node = &cluster.nodes[0];
    let client = node.client();
    let anna = client.register("anna").await;
    let ben = client.register("ben").await;
    let point = &node.call("", "GET /site", Value::Null, 200).await["push_public_key"];
    let device = json!({"endpoint": format!("{origin}{path}"), "keys": {"p256dh": point, "auth": "A".repeat(22)}});
    node.call(&anna.token, "POST /me/push-subscriptions", device, 201)
        .await;
    client.follow(&anna, ben.id, true).await;
    send_message(&client, &ben, &anna, "hello").await;
    (cluster, [anna, ben])
}

#[tokio::test]
async fn slow_a_push_to_chrome_has_no_topic() {
    let (origin, requests) = recorder(response(201, "", ""), response(201, "", ""));
    let _cluster = push(&origin, "/fcm/send/device").await;
    until("the push", || !requests.lock().is_empty()).await;
    assert_eq!(requests.lock()[0].header("topic"), None);
}

#[tokio::test]
async fn slow_a_throttled_push_is_repeated_after_the_pause() {
    let (origin, requests) = recorder(
        response(429, "retry-after: 5\r\n", ""),
        response(201, "", ""),
    );
    let _cluster = push(&origin, "/device").await;
    until("the retry", || requests.lock().len() > 1).await;
    let requests = requests.lock();
    assert!(requests[1].at - requests[0].at >= Duration::from_secs(5));
    assert_eq!(requests[1].body.len(), requests[0].body.len());
    assert_eq!(
        requests[1].header("topic").unwrap(),
        requests[0].header("topic").unwrap()
    );
}

#[tokio::test]
async fn slow_a_push_that_is_answered_before_its_retry_is_not_sent() {
    // The retries would be 2 and 10 s after the first attempt.
    let failure = response(503, "", "");
    let (origin, requests) = recorder(failure.clone(), failure);
    let (cluster, [anna, ben]) = push(&origin, "/device").await;
    until("the retry", || requests.lock().len() > 1).await;
    answer_and_expect_another(&cluster, [anna, ben], &requests, 2).await;
}

#[tokio::test]
async fn slow_a_push_that_is_answered_during_a_pause_is_not_sent() {
    let (origin, requests) = recorder(
        response(429, "retry-after: 8\r\n", ""),
        response(201, "", ""),
    );
    let (cluster, users) = push(&origin, "/device").await;
    until("the attempt", || !requests.lock().is_empty()).await;
    answer_and_expect_another(&cluster, users, &requests, 1).await;
}

/// Checks that the push after the first `count` is for another conversation.
async fn answer_and_expect_another(
    cluster: &Cluster,
    [anna, ben]: [Login; 2],
    requests: &Requests,
    count: usize,
) {
    let client = cluster.nodes[0].client();
    send_message(&client, &anna, &ben, "seen").await;
    // Its push is due after the retry would be.
    let cem = client.register("cem").await;
    client.follow(&anna, cem.id, true).await;
    send_message(&client, &cem, &anna, "hello").await;
    until("the next push", || requests.lock().len() > count).await;
    let requests = requests.lock();
    assert_ne!(requests[count].header("topic"), requests[0].header("topic"));
}

#[tokio::test]
async fn slow_a_push_after_a_pause_covers_the_messages_since() {
    let (origin, requests) = recorder(
        response(429, "retry-after: 6\r\n", ""),
        response(201, "", ""),
    );
    let (cluster, [anna, ben]) = push(&origin, "/device").await;
    let client = cluster.nodes[0].client();
    let cem = client.register("cem").await;
    client.follow(&anna, cem.id, true).await;
    until("the attempt", || !requests.lock().is_empty()).await;
    send_message(&client, &ben, &anna, "hello again").await;
    until("the retry", || requests.lock().len() > 1).await;
    send_message(&client, &cem, &anna, "hello").await;
    until("the next push", || requests.lock().len() > 2).await;
    let requests = requests.lock();
    assert_ne!(requests[2].header("topic"), requests[0].header("topic"));
}

async fn traced(origin: &str) -> Cluster {
    let cluster = Cluster::start_configured(
        1,
        &format!("[trace]\nendpoint = '{origin}'\nsample_one_in = 1"),
    )
    .await;
    for name in ["anna", "ben"] {
        cluster.nodes[0].client().register(name).await;
    }
    cluster
}

#[tokio::test]
async fn slow_a_busy_collector_gets_the_same_traces_after_its_pause() {
    let (origin, requests) = recorder(
        response(503, "retry-after: 3\r\n", ""),
        response(200, "", ""),
    );
    let cluster = traced(&origin).await;
    until("the export", || {
        metric(&cluster.nodes[0], "yin_traces_sent_total") > 0
    })
    .await;
    let requests = requests.lock();
    assert!(requests[1].at - requests[0].at >= Duration::from_secs(3));
    assert!(requests[1].body == requests[0].body);
}

#[tokio::test]
async fn slow_spans_that_the_collector_rejects_count_as_lost() {
    let partial_success = Some(ExportTracePartialSuccess {
        rejected_spans: 1_000,
        error_message: "too old".to_owned(),
    });
    let partial = response(
        200,
        "",
        ExportTraceServiceResponse { partial_success }.encode_to_vec(),
    );
    let (origin, _) = recorder(partial.clone(), partial);
    let cluster = traced(&origin).await;
    let node = &cluster.nodes[0];
    let counts = || {
        [
            "yin_traces_sent_total",
            "yin_traces_lost_total{reason=\"collector\"}",
        ]
        .map(|it| metric(node, it))
    };
    until("the exports", || counts().iter().sum::<u64>() >= 2).await;
    assert_eq!(counts()[0], 0);
    node.wait_for_log("too old").await;
    assert_eq!(node.log().matches("too old").count(), 1);
}

/// It sends no `auth_time`. The code is the nonce, so that it needs no state.
fn google(request: &Request) -> Vec<u8> {
    let body = if request.target() == "/token" {
        let form = String::from_utf8_lossy(&request.body);
        let nonce = form.split('&').find_map(|it| it.strip_prefix("code="));
        let now = jiff::Timestamp::now().as_second();
        let claims = json!({"iss": GOOGLE, "aud": "yin", "sub": "7", "nonce": nonce, "iat": now, "exp": now + 3_600});
        let signed = [json!({"alg": "HS256"}), claims]
            .map(|it| BASE64.encode(it.to_string()))
            .join(".");
        let signature = hmac::sign(
            &hmac::Key::new(hmac::HMAC_SHA256, b"client-secret"),
            signed.as_bytes(),
        );
        json!({"id_token": format!("{signed}.{}", BASE64.encode(signature))})
    } else {
        json!({
            "issuer": GOOGLE, "authorization_endpoint": format!("{GOOGLE}/auth"), "token_endpoint": format!("{GOOGLE}/token"),
            "id_token_signing_alg_values_supported": ["HS256"],
        })
    };
    response(200, "content-type: application/json\r\n", body.to_string())
}

#[tokio::test]
async fn slow_a_user_of_google_can_export_and_delete_the_account() {
    let (mock, pem) = Mock::with_tls("accounts.google.com");
    let proxy = format!("http://{}", mock.serve(|request| google(&request)));
    let lines = format!("[oidc]\nissuer = '{GOOGLE}'\nclient_id = 'yin'");
    let cluster = Cluster::start_as(
        1,
        &lines,
        |dir: &Path, _| dir.join("node"),
        |dir, node| {
            let roots = dir.join("roots.pem");
            std::fs::write(&roots, &pem).unwrap();
            let variables = [
                ("HTTPS_PROXY", proxy.as_str()),
                ("https_proxy", &proxy),
                ("NO_PROXY", "127.0.0.1"),
                ("no_proxy", "127.0.0.1"),
                ("SSL_CERT_FILE", path(&roots)),
                ("YIN_OIDC_CLIENT_SECRET", "client-secret"),
            ];
            node.environment = variables
                .map(|(name, it)| (name.to_owned(), it.to_owned()))
                .into();
        },
    )
    .await;
    let node = &cluster.nodes[0];
    let begun = node
        .call("", "POST /oidc/authorizations", json!({}), 201)
        .await;
    let url: reqwest::Url = begun["url"].as_str().unwrap().parse().unwrap();
    let query = std::collections::HashMap::<_, _>::from_iter(url.query_pairs());
    let redeemed =
        json!({"ceremony": begun["ceremony"], "state": query["state"], "code": query["nonce"]});
    let ticket = node.call("", "POST /oidc/tickets", redeemed, 201).await;
    let user = json!({"ticket": ticket["ticket"], "name": "anna"});
    let session = node.call("", "POST /oidc/users", user, 201).await;
    let token = session["token"].as_str().unwrap();
    node.call(token, "POST /me/exports", json!({"password": ""}), 201)
        .await;
    node.call(token, "POST /me/deletion", json!({"password": ""}), 202)
        .await;
}
