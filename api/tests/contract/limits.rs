//! Rate limits and concurrency limits.
use api_common::options::{Rate, RateLimits};
use reqwest::Method;
use reqwest::multipart::{Form, Part};

use crate::support::client::{Client, TestResponse, User};
use crate::support::clip::H264;
use crate::support::node::{Cluster, TIMEOUT, options};

const TIGHT: Rate = Rate {
    per_second: 1,
    burst: 2,
};

/// Asks until the response is that this is too often. One more is allowed each second, and a request may take that
/// long on a busy machine.
async fn rejected_soon(send: impl AsyncFn(usize) -> TestResponse) -> TestResponse {
    // Concurrently, because a slow machine would stay within the rate otherwise.
    let responses = futures_util::future::join_all((0..10).map(|number| send(number))).await;
    let limited = responses.into_iter().find(|got| got.code() == 4004);
    limited.expect("ten more are allowed").failed(429, 4004)
}

#[tokio::test]
async fn too_many_registrations_logins_writes_and_uploads_are_rejected() {
    let mut options = options();
    options.limits = RateLimits {
        register_per_address: Rate {
            per_second: 1,
            burst: 3,
        },
        login_per_address: TIGHT,
        write_per_user: TIGHT,
        upload_per_user: TIGHT,
        ..RateLimits::default()
    };
    let cluster = Cluster::with(1, options).await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    let berta = client.register("berta").await;
    client.register("carla").await;
    let rejected = rejected_soon(async |number| {
        let path = format!("/douyin/user/register/?username=dora{number}&password=x");
        client.post(&path).await
    });
    let rejected = rejected.await;
    assert_eq!(rejected.header("x-yin-outcome"), Some("not_applied"));
    let rejected = rejected.json();
    assert_eq!(
        (&rejected["user_id"], &rejected["token"]),
        (&0.into(), &"".into())
    );

    let login = "/douyin/user/login/?username=anna&password=secret-anna";
    rejected_soon(async |_| client.post(login).await).await;

    for _ in 0..2 {
        client.follow(&anna, berta.id, 1).await.ok();
    }
    rejected_soon(async |_| client.send_message(&anna, berta.id, "x").await).await;
    client.follow(&berta, anna.id, 1).await.ok();
    // Reads have no limit.
    client
        .get(&format!("/douyin/user/?token={}", anna.token))
        .await
        .ok();

    let form = || {
        Form::new()
            .part("data", Part::bytes(H264))
            .text("token", anna.token.clone())
            .text("title", "x")
    };
    for _ in 0..2 {
        client.upload(form()).await.ok();
    }
    rejected_soon(async |_| client.upload(form()).await).await;
    assert_eq!(cluster.first().spooled(), 0);
}

/// Asks until a limit rejects. One more request is allowed each second, so that takes a few on a busy machine.
async fn until_rejected(client: &Client, path: &str) -> TestResponse {
    for _ in 0..100 {
        let got = client.get(path).await;
        if got.status != 200 {
            return got;
        }
    }
    panic!("{path} has no limit");
}

#[tokio::test]
async fn reads_routes_and_the_whole_node_can_be_limited() {
    let mut options = options();
    options.limits.read_per_user = TIGHT;
    options.limits.per_route = "/douyin/comment/list=1/1".to_owned();
    let cluster = Cluster::with(1, options).await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    let berta = client.register("berta").await;
    let profile = |user: &User| format!("/douyin/user/?token={}", user.token);
    client.get(&profile(&anna)).await.ok();
    let rejected = until_rejected(&client, &profile(&anna)).await;
    let rejected = rejected.failed(429, 4004);
    let policy = rejected.header("ratelimit-policy");
    assert_eq!(policy, Some("\"read_per_user\";q=2;w=2"));
    let rest = rejected.header("ratelimit");
    assert_eq!(rest, Some("\"read_per_user\";r=0;t=1"));
    client.get(&profile(&berta)).await.ok();
    // A thief may have used up the limit, and the owner must find its session.
    for path in ["/v1/me", "/v1/me/sessions"].repeat(3) {
        let request = client.request(Method::GET, path).bearer_auth(&anna.token);
        assert_eq!(client.send(request).await.status, 200, "{path}");
    }

    let carla = client.register("carla").await;
    let video = client.publish(&carla, "one").await;
    let comments = format!("/douyin/comment/list/?video_id={video}");
    let last = client.get(&comments).await;
    let rest = last.header("ratelimit");
    assert_eq!(rest, Some("\"/douyin/comment/list\";r=0"));
    let rejected = until_rejected(&client, &comments).await;
    // The client is not the cause, and may query another node.
    rejected.failed(503, 5004);
    client.get("/douyin/feed/").await.ok();
}

#[tokio::test]
async fn a_node_enforces_its_request_rate() {
    let mut options = options();
    options.limits.requests = TIGHT;
    let cluster = Cluster::with(1, options).await;
    let client = cluster.client();
    let rejected = until_rejected(&client, "/douyin/feed/").await;
    rejected.failed(503, 5004);
    assert_eq!(client.get("/healthz").await.status, 200);
}

#[tokio::test]
async fn a_client_over_its_own_limit_uses_up_nothing_of_others() {
    let mut options = options();
    options.limits.read_per_address = TIGHT;
    options.limits.login_per_address = TIGHT;
    options.limits.requests = Rate {
        per_second: 4,
        burst: 20,
    };
    let cluster = Cluster::with(1, options).await;
    let node = cluster.first();
    let flood = node.client_from([127, 0, 0, 9].into());
    let mut rejected = 0;
    for _ in 0..100 {
        let login = flood.post("/douyin/user/login/?username=a&password=b");
        for got in [login.await, flood.get("/douyin/feed/").await] {
            assert_ne!(got.status, 503, "{}", got.text);
            rejected += usize::from(got.status == 429);
        }
    }
    assert!(rejected > 0);
    cluster.client().get("/douyin/feed/").await.ok();
}

#[tokio::test]
async fn addresses_behind_a_trusted_proxy_are_distinguished() {
    let mut options = options();
    options.limits.register_per_address = TIGHT;
    options.trusted_proxies = vec!["127.0.0.1".to_owned()];
    let cluster = Cluster::with(1, options).await;
    let client = cluster.client();
    let register = async |name: &str, from: &str| {
        let request = client
            .request(Method::POST, "/douyin/user/register/")
            .query(&[("username", name), ("password", "x")])
            .header("X-Forwarded-For", from);
        client.send(request).await
    };
    register("a", "1.1.1.1").await.ok();
    register("b", "1.1.1.1").await.ok();
    rejected_soon(async |number| register(&format!("c{number}"), "1.1.1.1").await).await;
    register("d", "1.1.1.1, 2.2.2.2").await.ok();
}

#[tokio::test]
async fn slow_a_node_that_is_full_reports_it_and_still_serves_health_checks() {
    let mut options = options();
    options.requests_max = 1;
    options.password.parallel_max = 1;
    options.password.memory_kib = 64 * 1_024;
    options.password.passes = 20;
    let cluster = Cluster::with(1, options).await;
    let client = cluster.client();
    let load = cluster.first().load.clone();
    let mut rejected = None;
    // On a busy machine, the slow request may end before another one begins.
    for number in 0..5 {
        let slow = client.clone();
        let slow = tokio::spawn(async move { slow.register(&format!("anna{number}")).await });
        while load.in_flight() == 0 && !slow.is_finished() {
            tokio::task::yield_now().await;
        }
        // Others may succeed until this one has its place.
        while rejected.is_none() && !slow.is_finished() {
            let got = client.get("/douyin/feed/").await;
            rejected = Some(got).filter(|got| got.status != 200);
        }
        if rejected.is_some() {
            assert_eq!(client.get("/healthz").await.status, 200);
        }
        slow.await.unwrap();
        if rejected.is_some() {
            break;
        }
    }
    rejected.expect("one is rejected").failed(503, 5004);
    client.get("/douyin/feed/").await.ok();
    tokio::time::timeout(TIMEOUT, async {
        while load.in_flight() > 0 {
            tokio::task::yield_now().await;
        }
    })
    .await
    .unwrap();
}

#[tokio::test]
async fn slow_a_timeout_reports_the_outcome() {
    let mut options = options();
    options.request_timeout_ms = 200;
    options.password.memory_kib = 64 * 1_024;
    options.password.passes = 50;
    let cluster = Cluster::with(1, options).await;
    let client = cluster.client();
    let got = client
        .post("/douyin/user/register/?username=a&password=b")
        .await
        .failed(503, 5001);
    // The hash was not done, so nothing was written.
    assert_eq!(got.header("x-yin-outcome"), Some("not_applied"));
    assert_eq!(got.json()["token"], "");
}
