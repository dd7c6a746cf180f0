//! Alerts for new posts.
use jobs::{Job, Progress};
use model::engine::level;
use reqwest::multipart::{Form, Part};
use serde_json::{Value, json};

use super::push::{PushService, pass_delay};
use super::site::set;
use super::{Api, id, start};
use crate::support::clip::H264;
use crate::support::node::{Cluster, TIMEOUT};

pub(super) fn job(cluster: &Cluster, name: &str) -> Box<dyn Job> {
    let mut jobs = api::background::jobs(&cluster.first().app, 0).into_iter();
    let found = jobs.find(|it| format!("{:?}", it.spec()).contains(&format!("{name:?}")));
    found.unwrap()
}

/// Sends all queued alerts.
async fn deliver(cluster: &Cluster) {
    let mut job = job(cluster, "send-alerts");
    while matches!(job.work().await.unwrap(), Progress::More) {}
}

impl Api {
    /// Registers a user who follows `author` and gets alerts.
    async fn subscriber(&self, name: &str, author: &Self) -> Self {
        let user = self.register(name).await;
        user.run(format!("PUT /users/{}/follow", author.id())).await;
        user.run(format!("PUT /users/{}/alerts", author.id())).await;
        user
    }

    async fn upload_with(&self, title: &str, field: (&'static str, &str)) -> Value {
        let form = Form::new().part("file", Part::bytes(H264));
        let form = form.text("title", title.to_owned());
        let form = form.text(field.0, field.1.to_owned());
        self.upload(form).await.is(201)
    }

    async fn notification_kinds(&self) -> Vec<String> {
        self.list("/notifications", "/kind").await
    }
}

#[tokio::test]
async fn a_subscriber_is_notified_of_a_new_video_and_the_author_learns_nothing() {
    let (cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
    let user = format!("/users/{}", anna.id());
    let enable = format!("PUT {user}/alerts");
    bert.call(&enable).await.problem(409, "not_following", "");
    bert.run(format!("PUT {user}/follow")).await;
    assert_eq!(bert.get(&user).await["alerts"], false);
    let followers = anna.get(&format!("{user}/followers")).await;

    bert.run(enable).await;
    assert_eq!(bert.get(&user).await["alerts"], true);
    let following = format!("/users/{}/following", bert.id());
    for list in ["/users?name=anna", &following] {
        assert_eq!(bert.get(list).await["items"][0]["alerts"], true, "{list}");
    }
    assert_eq!(guest.get(&user).await.get("alerts"), None);
    assert_eq!(anna.get(&format!("{user}/followers")).await, followers);
    let [own] = bert.exported("secret-bert", ["alerts.json"]).await;
    assert_eq!(own, json!([{"id": anna.id(), "name": "anna"}]));
    assert_eq!(
        anna.exported("secret-anna", ["alerts.json"]).await,
        [json!([])]
    );

    anna.publish("news").await;
    deliver(&cluster).await;
    let alert = &bert.get("/notifications").await["items"][0];
    let shown = [
        &alert["kind"],
        &alert["actor"]["name"],
        &alert["video"]["title"],
    ];
    assert_eq!(shown, ["post", "anna", "news"]);
    let preferences = bert.send(
        "PATCH /me/notification-preferences",
        json!({"posts": false}),
    );
    assert_eq!(preferences.await.is(200)["posts"], false);
    assert_eq!(bert.get("/me/unread").await["notifications"], 0);
    bert.run(format!("DELETE {user}/alerts")).await;
    assert_eq!(bert.get(&user).await["alerts"], false);
}

#[tokio::test]
async fn an_alert_reaches_only_those_whose_feeds_show_the_video() {
    let (cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let fan = guest.subscriber("fan", &anna).await;
    let friend = guest.subscriber("friend", &anna).await;
    let wordy = guest.subscriber("wordy", &anna).await;
    for user in [&friend, &wordy] {
        anna.run(format!("PUT /users/{}/follow", user.id())).await;
    }
    let muted = json!({"muted_words": ["café"]});
    wordy
        .send("PATCH /me/feed-preferences", muted)
        .await
        .is(200);

    anna.upload_with("secret", ("audience", "unlisted")).await;
    let video = anna
        .upload_with("At the CAFE", ("audience", "friends"))
        .await;
    deliver(&cluster).await;
    assert_eq!(friend.notification_kinds().await, ["post", "follow"]);
    assert_eq!(wordy.notification_kinds().await, ["follow"]);
    let route = format!("PATCH /videos/{}", id(&video));
    anna.send(&route, json!({"audience": "public"}))
        .await
        .is(200);
    deliver(&cluster).await;
    assert_eq!(fan.get("/notifications").await["items"], json!([]));
    anna.send(&route, json!({"audience": "private"}))
        .await
        .is(200);
    assert_eq!(friend.notification_kinds().await, ["follow"]);
}

#[tokio::test]
async fn an_import_causes_no_alert_and_does_not_use_up_the_hour() {
    let (cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bert = guest.subscriber("bert", &anna).await;
    anna.upload_with("old", ("import_key", "a")).await;
    deliver(&cluster).await;
    for title in ["new", "newer"] {
        anna.publish(title).await;
        deliver(&cluster).await;
    }
    assert_eq!(bert.list("/notifications", "/video/title").await, ["new"]);
}

#[tokio::test]
async fn on_a_members_only_site_a_new_follow_turns_the_alerts_on() {
    let (cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
    set(&cluster, &[("site.access", "members")]).await;
    let user = format!("/users/{}", anna.id());
    for (route, is_on) in [
        ("PUT {}/follow", true),
        ("DELETE {}/alerts", false),
        ("PUT {}/follow", false),
        ("DELETE {}/follow", false),
        ("PUT {}/follow", true),
    ] {
        bert.run(route.replace("{}", &user)).await;
        assert_eq!(bert.get(&user).await["alerts"], is_on, "{route}");
    }
}

#[tokio::test]
async fn alerts_wait_for_the_upgrade() {
    let cluster = Cluster::at_level(level::PREVIOUS).await;
    let guest = Api::new(cluster.client());
    let anna = guest.register("anna").await;
    let enable = anna.call(&format!("PUT /users/{}/alerts", anna.id())).await;
    enable.problem(503, "upgrade_in_progress", "");
    let route = "PATCH /me/notification-preferences";
    let posts = anna.send(route, json!({"posts": false})).await;
    posts.problem(503, "upgrade_in_progress", "");
    anna.send(route, json!({"likes": false})).await.is(200);
}

#[tokio::test]
async fn a_message_is_pushed_without_waiting_for_earlier_alerts() {
    let (cluster, mut service) = PushService::start().await;
    let guest = Api::new(cluster.client());
    let anna = guest.register("anna").await;
    let fan = guest.subscriber("fan", &anna).await;
    let peer = guest.register("peer").await;
    peer.run(format!("PUT /users/{}/follow", anna.id())).await;
    service.subscribe(&fan, "alert").await;
    service.subscribe(&peer, "message").await;
    anna.publish("news").await;
    deliver(&cluster).await;
    let route = format!("POST /conversations/{}/messages", peer.id());
    anna.send(&route, json!({"text": "hi"})).await.is(201);

    let mut jobs = [("web-push", "/message"), ("web-push-alerts", "/alert")]
        .map(|(name, path)| (job(&cluster, name), path));
    for (job, _) in &mut jobs {
        job.work().await.unwrap();
    }
    pass_delay().await;
    for (job, path) in &mut jobs {
        job.work().await.unwrap();
        let pushed = tokio::time::timeout(TIMEOUT, service.received.recv()).await;
        assert_eq!(pushed.unwrap().unwrap(), *path);
    }
}
