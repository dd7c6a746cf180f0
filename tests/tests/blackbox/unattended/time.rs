//! What outages and quiet months do to dates, sessions and the feed.
use std::time::Duration;

use harness::client::{Client, Login, clip, expect_response};
use harness::clock::Clock;
use harness::wait::{self, TIMEOUT};
use serde_json::{Value, json};
use tests::cluster::Cluster;

use super::{DAY_S, until, warnings, warns};

pub(super) async fn get(client: &Client, user: &Login, path: &str) -> Value {
    let (status, body) = client
        .v1(&user.token, &format!("GET {path}"), Value::Null)
        .await;
    assert_eq!(status, 200, "{path}: {body}");
    body
}

pub(super) async fn column(client: &Client, user: &Login, path: &str, field: &str) -> Vec<String> {
    let page = get(client, user, path).await;
    let items = page["items"].as_array().unwrap().iter();
    items
        .map(|it| it[field].as_str().unwrap().to_owned())
        .collect()
}

pub(super) fn days_ahead(time: &str) -> i64 {
    let time: jiff::Timestamp = time.parse().unwrap();
    (time.as_second() - jiff::Timestamp::now().as_second() + DAY_S / 2) / DAY_S
}

/// Publishes a video, and returns its id and how many days ahead of this machine it is dated.
pub(super) async fn publish(client: &Client, user: &Login, title: &str) -> (String, i64) {
    let published = expect_response("publish", client.publish(user, title, clip()).await);
    assert_eq!(published["status_code"], 0, "{published}");
    let video = &get(client, user, &format!("/users/{}/videos", user.id)).await["items"][0];
    (
        video["id"].as_str().unwrap().to_owned(),
        days_ahead(video["created_at"].as_str().unwrap()),
    )
}

pub(super) async fn watch(client: &Client, user: &Login, video: &str, watched_ms: u64) {
    let views = json!({"views": [{"video_id": video, "watched_ms": watched_ms}]});
    assert_eq!(client.v1(&user.token, "POST /views", views).await.0, 202);
}

/// Uses the session until it lasts to `day`.
pub(super) async fn use_session(client: &Client, user: &Login, day: i64) {
    wait::until(&format!("a session until day {day}"), TIMEOUT, || async {
        let ends = column(client, user, "/me/sessions", "expires_at").await;
        (days_ahead(&ends[0]) >= day).then_some(())
    })
    .await;
}

async fn restart_s3(cluster: &mut Cluster, clock: &Clock) {
    cluster.s3.kill();
    let mut s3 = tests::cluster::server();
    s3.args(["dev", "s3"]).envs(clock.environment());
    let address = cluster.s3.address;
    cluster
        .s3
        .start(s3)
        .unwrap()
        .listening(address)
        .await
        .unwrap();
}

#[tokio::test]
async fn slow_only_a_confirmed_clock_ends_a_long_outage() {
    let dir = tempfile::tempdir().unwrap();
    let clock = Clock::build(dir.path()).unwrap();
    let mut cluster = Cluster::start_without_transcoding().await;
    let client = cluster.nodes[0].client();
    let anna = client.register("anna").await;
    let (video, _) = publish(&client, &anna, "later").await;
    let at = jiff::Timestamp::now() + jiff::SignedDuration::from_hours(5 * 24);
    for edit in [
        json!({"audience": "private"}),
        json!({"audience": "public", "publish_at": at.to_string()}),
    ] {
        cluster.nodes[0]
            .call(&anna.token, &format!("PATCH /videos/{video}"), edit, 200)
            .await;
    }

    // The bucket has the same wrong clock, because it is on the same machine.
    cluster.stop(0).await;
    clock.set_ahead(3_650 * DAY_S).unwrap();
    restart_s3(&mut cluster, &clock).await;
    cluster.nodes[0].environment = clock.environment();
    cluster.run(0);
    let node = &cluster.nodes[0];
    node.ready().await;
    warns(node, "ahead of cluster time").await;
    let last_index = || {
        node.query("status").unwrap()["last_log_index"]
            .as_u64()
            .unwrap()
    };
    wait::until(
        "an idle log, although a post is due by the clock",
        TIMEOUT,
        || async {
            let before = last_index();
            let has_grown = || async { (last_index() > before).then_some(()) };
            wait::within(Duration::from_secs(4), has_grown)
                .await
                .is_none()
                .then_some(())
        },
    )
    .await;
    let ends = column(&client, &anna, "/me/sessions", "expires_at").await;
    assert_eq!(days_ahead(&ends[0]), 90);

    cluster.stop(0).await;
    clock.set_ahead(14 * DAY_S).unwrap();
    // Its files have the times of this machine, so with a shifted clock it would take new uploads for old ones.
    cluster.s3.kill();
    cluster.start_s3().await;
    cluster.nodes[0].environment = clock.true_environment();
    cluster.run(0);
    let node = &cluster.nodes[0];
    node.ready().await;
    wait::until("the scheduled post", TIMEOUT, || async {
        let latest = column(&client, &anna, "/feeds/latest", "title").await;
        (latest == ["later"]).then_some(())
    })
    .await;
    assert_eq!(publish(&client, &anna, "right").await.1, 14);
    until("no warning", || {
        warnings(node).is_some_and(|it| !it.contains("cluster time"))
    })
    .await;
}

#[tokio::test]
async fn slow_a_session_lasts_while_it_is_used_unless_its_lifetime_is_set() {
    let dir = tempfile::tempdir().unwrap();
    let clock = Clock::build(dir.path()).unwrap();
    let cluster = Cluster::start_with(1, |_, node| node.environment = clock.environment()).await;
    let node = &cluster.nodes[0];
    let client = node.client();
    let daily = client.register("daily").await;
    let absent = client.register("absent").await;
    let pass = async |day: i64| {
        clock.set_ahead(day * DAY_S).unwrap();
        node.yin(&["clock", "--accept"]).await;
    };
    let status = async |user: &Login| client.v1(&user.token, "GET /me", Value::Null).await.0;
    for day in [50, 100] {
        pass(day).await;
        use_session(&client, &daily, day + 90).await;
    }
    assert_eq!(status(&absent).await, 401);

    node.yin(&["config", "set", "token.lifetime_days", "90"])
        .await;
    pass(150).await;
    assert_eq!(status(&daily).await, 200);
    let is_extended = || async {
        let ends = column(&client, &daily, "/me/sessions", "expires_at").await;
        (days_ahead(&ends[0]) > 190).then_some(())
    };
    assert_eq!(
        wait::within(Duration::from_secs(3), is_extended).await,
        None
    );
    pass(191).await;
    assert_eq!(status(&daily).await, 401);
}

#[tokio::test]
async fn slow_the_feed_remembers_quality_and_what_was_seen_until_the_history_is_cleared() {
    let mut cluster = Cluster::start_without_transcoding().await;
    let client = cluster.nodes[0].client();
    let mut videos = Vec::new();
    for title in ["good", "seen", "dull"] {
        videos.push(
            publish(&client, &client.register(title).await, title)
                .await
                .0,
        );
    }
    cluster.nodes[0]
        .yin(&["config", "set", "erasure.deadline_s", "30"])
        .await;
    for name in ["one", "two", "three"] {
        let fan = client.register(name).await;
        watch(&client, &fan, &videos[0], 60_000).await;
        watch(&client, &fan, &videos[2], 0).await;
    }
    let anna = client.register("anna").await;
    watch(&client, &anna, &videos[0], 60_000).await;
    let has_history = || async {
        !column(&client, &anna, "/me/history", "title")
            .await
            .is_empty()
    };
    let stored =
        |cluster: &Cluster| cluster.nodes[0].query("status").unwrap()["views"]["stored"].clone();
    until("the views", || stored(&cluster) == 7).await;
    wait::until("their expiry", 2 * TIMEOUT, || async {
        (stored(&cluster) == 0).then_some(())
    })
    .await;
    let newcomer = client.register("newcomer").await;
    let feed = async |user: &Login| column(&client, user, "/feeds/for-you", "title").await;
    for is_restarted in [false, true] {
        if is_restarted {
            cluster.stop(0).await;
            cluster.run(0);
            cluster.nodes[0].ready().await;
            until("the index", || {
                cluster.nodes[0].query("status").unwrap()["views"]["is_building"] == false
            })
            .await;
        }
        assert!(!has_history().await);
        assert_eq!(feed(&newcomer).await, ["good", "seen", "dull"]);
        assert_eq!(feed(&anna).await, ["seen", "dull", "good"]);
    }
    cluster.nodes[0]
        .call(&anna.token, "DELETE /me/history", Value::Null, 204)
        .await;
    assert_eq!(feed(&anna).await, ["good", "seen", "dull"]);
    cluster.verify().await;
}

#[tokio::test]
async fn slow_passing_a_video_again_after_its_views_expired_does_not_lower_its_quality() {
    let cluster = Cluster::start_without_transcoding().await;
    let node = &cluster.nodes[0];
    let client = node.client();
    let mut videos = Vec::new();
    for title in ["good", "fair"] {
        let author = client.register(title).await;
        videos.push(publish(&client, &author, title).await.0);
    }
    let mut regulars = Vec::new();
    for name in ["one", "two", "three", "four"] {
        let regular = client.register(name).await;
        watch(&client, &regular, &videos[0], 60_000).await;
        regulars.push(regular);
    }
    for regular in &regulars[..3] {
        watch(&client, regular, &videos[1], 60_000).await;
    }
    let stored = || node.query("status").unwrap()["views"]["stored"].clone();
    until("the views", || stored() == 7).await;
    node.yin(&["config", "set", "erasure.deadline_s", "30"])
        .await;
    wait::until("their expiry", 2 * TIMEOUT, || async {
        (stored() == 0).then_some(())
    })
    .await;
    node.yin(&["config", "set", "erasure.deadline_s", "86400"])
        .await;
    for regular in &regulars {
        watch(&client, regular, &videos[0], 0).await;
    }
    until("the skips", || stored() == 4).await;
    let newcomer = client.register("newcomer").await;
    let feed = column(&client, &newcomer, "/feeds/for-you", "title").await;
    assert_eq!(feed, ["good", "fair"]);
}
