//! Runs the whole client contract on three nodes. Each request goes to a different node, and every write
//! must be visible there immediately.
use harness::client::{Client, Login, clip, expect_response};
use serde_json::Value;
use tests::cluster::Cluster;

/// A client that sends each request to another node.
struct Roaming {
    clients: Vec<Client>,
    next: std::cell::Cell<usize>,
}

impl Roaming {
    fn new(cluster: &Cluster) -> Self {
        Self {
            clients: cluster.clients(),
            next: std::cell::Cell::new(0),
        }
    }

    fn hop(&self) -> &Client {
        let next = self.next.get();
        self.next.set(next + 1);
        &self.clients[next % self.clients.len()]
    }

    async fn get(&self, path: &str, parameters: &[(&str, &str)]) -> Value {
        let body = self.hop().get(path, parameters).await;
        assert_eq!(body["status_code"], 0, "{path}: {body}");
        body
    }

    async fn user(&self, login: &Login) -> Value {
        let id = login.id.to_string();
        let parameters = [("token", login.token.as_str()), ("user_id", &id)];
        let body = self.hop().get_newest("/douyin/user/", &parameters).await;
        ok(&body)["user"].clone()
    }

    /// Returns a list in which other users changed something.
    async fn list(&self, path: &str, name: &str, login: &Login, about: u64) -> Vec<Value> {
        let about = about.to_string();
        let body = self.hop().get_newest(path, &list_of(login, &about)).await;
        ok(&body)[name].as_array().expect("a list").clone()
    }

    /// Returns a list that only this user changed. Its token alone is enough to see that.
    async fn own_list(&self, path: &str, name: &str, login: &Login, about: u64) -> Vec<Value> {
        let about = about.to_string();
        let body = self.get(path, &list_of(login, &about)).await;
        body[name].as_array().expect("a list").clone()
    }
}

fn list_of<'a>(login: &'a Login, about: &'a str) -> [(&'static str, &'a str); 4] {
    [
        ("token", login.token.as_str()),
        ("user_id", about),
        ("video_id", about),
        ("to_user_id", about),
    ]
}

fn ok(body: &Value) -> &Value {
    assert_eq!(body["status_code"], 0, "{body}");
    assert!(!body["status_msg"].as_str().expect("a text").is_empty());
    body
}

#[tokio::test]
async fn story_every_request_at_another_node() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let cluster = Cluster::start(3).await;
    check(&cluster, 0).await;
    cluster.verify().await;
}

/// Runs the contract. Each `run` on one cluster needs its own number.
pub(crate) async fn check(cluster: &Cluster, run: usize) {
    let roaming = Roaming::new(cluster);
    // Each round starts at another node, so that every step runs on every node.
    for round in 3 * run..3 * run + 3 {
        roaming.next.set(round);
        one_round(&roaming, round).await;
    }
    official_demo(&roaming, run).await;
}

async fn one_round(roaming: &Roaming, round: usize) {
    let ann = roaming.hop().register(&format!("ann{round}")).await;
    let bob = roaming.hop().register(&format!("bob{round}")).await;
    assert_eq!(roaming.user(&ann).await["name"], format!("ann{round}"));

    let title = format!("clip {round}");
    ok(&expect_response(
        "publish",
        roaming.hop().publish(&ann, &title, clip()).await,
    ));
    let published = roaming
        .own_list("/douyin/publish/list/", "video_list", &ann, ann.id)
        .await;
    assert_eq!(published.len(), 1);
    assert_eq!(published[0]["title"], title);
    let feed = roaming.list("/douyin/feed/", "video_list", &bob, 0).await;
    assert_eq!(feed[0]["title"], title, "the newest is first");
    let video = feed[0]["id"].as_u64().expect("an id");
    media_is_reachable(&feed[0]).await;

    like_and_comment(roaming, &ann, &bob, video).await;
    follow(roaming, &ann, &bob).await;
    chat(roaming, &ann, &bob).await;
}

pub(crate) async fn media_is_reachable(video: &Value) {
    for (field, kind) in [("play_url", "video/"), ("cover_url", "image/")] {
        let url = video[field].as_str().expect("a url");
        let response = reqwest::get(url).await.expect("reachable");
        assert!(
            response.status().is_success(),
            "{url}: {}",
            response.status()
        );
        let sent = response.headers()["content-type"].to_str().expect("text");
        assert!(sent.starts_with(kind), "{url} is {sent}");
    }
}

async fn like_and_comment(roaming: &Roaming, ann: &Login, bob: &Login, video: u64) {
    for likes in [true, true, false, false, true] {
        ok(&expect_response(
            "like",
            roaming.hop().favorite(bob, video, likes).await,
        ));
        let feed = roaming.own_list("/douyin/feed/", "video_list", bob, 0);
        let feed = feed.await;
        assert_eq!(feed[0]["is_favorite"], likes);
        assert_eq!(feed[0]["favorite_count"], u64::from(likes));
    }
    let liked = roaming
        .own_list("/douyin/favorite/list/", "video_list", bob, bob.id)
        .await;
    assert_eq!(liked[0]["id"], video);
    assert_eq!(roaming.user(ann).await["total_favorited"], 1);

    let output = expect_response("comment", roaming.hop().comment(bob, video, "nice").await);
    assert_eq!(ok(&output)["comment"]["user"]["id"], bob.id);
    let comments = roaming
        .list("/douyin/comment/list/", "comment_list", ann, video)
        .await;
    assert_eq!(comments[0]["content"], "nice");
    let video = video.to_string();
    let comment = comments[0]["id"].to_string();
    let parameters = [
        ("token", ann.token.as_str()),
        ("video_id", &video),
        ("action_type", "2"),
        ("comment_id", &comment),
    ];
    let path = "/douyin/comment/action/";
    let deleted = roaming.hop().post(path, &parameters).await;
    assert_eq!(ok(&deleted)["comment"], Value::Null);
    let twice = roaming.hop().post(path, &parameters).await;
    assert_ne!(twice["status_code"], 0);
}

async fn follow(roaming: &Roaming, ann: &Login, bob: &Login) {
    for _ in 0..2 {
        ok(&expect_response(
            "follow",
            roaming.hop().follow(ann, bob.id, true).await,
        ));
    }
    let followers = roaming
        .list("/douyin/relation/follower/list/", "user_list", bob, bob.id)
        .await;
    assert_eq!(followers[0]["id"], ann.id);
    ok(&expect_response(
        "follow",
        roaming.hop().follow(bob, ann.id, true).await,
    ));
    let friends = roaming
        .list("/douyin/relation/friend/list/", "user_list", ann, ann.id)
        .await;
    assert_eq!(friends[0]["id"], bob.id);
    assert_eq!(friends[0]["follower_count"], 1);
}

async fn chat(roaming: &Roaming, ann: &Login, bob: &Login) {
    for n in 0..6 {
        let (from, to) = if n % 2 == 0 { (ann, bob) } else { (bob, ann) };
        let text = format!("message {n}");
        ok(&expect_response(
            "send",
            roaming.hop().message(from, to.id, &text).await,
        ));
        for (me, peer) in [(ann, bob), (bob, ann)] {
            let seen = roaming
                .list("/douyin/message/chat/", "message_list", me, peer.id)
                .await;
            assert_eq!(seen.len(), n + 1);
            assert_eq!(seen[n]["content"], text);
        }
    }
}

/// Checks what the test suite of the original demo app checks.
async fn official_demo(roaming: &Roaming, run: usize) {
    let taken = [("username", "ann0"), ("password", "other-password")];
    let body = roaming.hop().post("/douyin/user/register/", &taken).await;
    assert_ne!(body["status_code"], 0);
    assert_eq!((&body["token"], &body["user_id"]), (&"".into(), &0.into()));

    let dave = roaming.hop().register(&format!("dave{run}")).await;
    let erin = roaming.hop().register(&format!("erin{run}")).await;
    let own = [("token", dave.token.as_str())];
    let user = roaming.get("/douyin/user/", &own).await;
    assert_eq!(user["user"]["id"], dave.id, "the token alone is enough");

    // Go clients print float64 ids like this.
    #[allow(clippy::cast_precision_loss, reason = "that is what such clients do")]
    let exponent = format!("{:e}", erin.id as f64).replace('e', "e+0");
    let parameters = [
        ("token", dave.token.as_str()),
        ("to_user_id", &exponent),
        ("action_type", "1"),
        ("content", "no friendship needed"),
    ];
    for path in ["/douyin/relation/action/", "/douyin/message/action/"] {
        ok(&roaming.hop().post(path, &parameters).await);
        ok(&roaming.hop().post(path, &parameters).await);
    }
}
