//! Views, history and the feeds that depend on them. The tests do the work of the background jobs themselves.
use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{Api, start};
use crate::support::node::Cluster;

impl Api {
    pub(super) async fn watch(&self, videos: &[&String], watched_ms: u64) {
        let views = videos
            .iter()
            .map(|it| json!({"video_id": it["/videos/".len()..], "watched_ms": watched_ms}));
        let got = self
            .send("POST /views", json!({"views": views.collect::<Value>()}))
            .await;
        assert_eq!(got.status, 202, "{}", got.text);
    }

    async fn titles(&self, path: &str) -> String {
        self.list(path, "/title").await.join(" ")
    }
}

/// Commits and counts the views of all nodes.
pub(super) async fn settle(cluster: &Cluster) {
    for node in cluster.nodes.iter().rev() {
        node.views.flush().await.unwrap();
    }
    // The first node has applied all batches once it has applied this.
    cluster
        .propose(model::sweep::Sweep { limit: 0 }.into())
        .await;
    cluster.first().views.count().await.unwrap();
}

#[tokio::test]
async fn a_user_counts_once_on_any_node_and_can_clear_the_history() {
    let (cluster, guest) = start(2).await;
    let (anna, bert) = (guest.register("anna").await, guest.register("bert").await);
    let [one, two, brief, secret] = [
        anna.publish("one").await,
        anna.publish("two").await,
        anna.publish("brief").await,
        anna.publish("secret").await,
    ];
    anna.send(&format!("PATCH {secret}"), json!({"audience": "private"}))
        .await
        .is(200);
    let elsewhere = Api {
        client: cluster.nodes[1].client(),
        ..bert.clone()
    };
    for api in [&guest, &bert, &elsewhere, &bert] {
        api.watch(
            &[&one, &one, &two, &secret, &"/videos/999".to_owned()],
            9_000,
        )
        .await;
    }
    bert.watch(&[&brief], 0).await;
    // Nothing is committed yet.
    assert_eq!(bert.titles("/feeds/for-you").await, "");
    anna.watch(&[&one], 9_000).await;
    settle(&cluster).await;
    assert_eq!(bert.titles("/me/history").await, "two one");
    assert_eq!(guest.titles("/feeds/trending").await, "one two brief");

    // Clearing also covers what another node has yet to commit, and allows no second count.
    elsewhere.watch(&[&brief], 9_000).await;
    bert.call("DELETE /me/history").await.is(204);
    assert_eq!(bert.titles("/me/history").await, "");
    bert.watch(&[&one], 9_000).await;
    settle(&cluster).await;
    assert_eq!(bert.titles("/me/history").await, "one");
    assert_eq!(bert.list("/feeds/for-you", "/title").await.len(), 2);
    for (video, count) in [(one, 2), (two, 1), (brief, 1), (secret, 0)] {
        assert_eq!(anna.get(&video).await["view_count"], count, "{video}");
    }
}

#[tokio::test]
async fn for_you_follows_taste_and_preferences() {
    let (cluster, guest) = start(1).await;
    let mut videos = Vec::new();
    for title in ["cat1", "cat2", "cat3", "hit"] {
        videos.push(guest.register(title).await.publish(title).await);
    }
    let [cat1, cat2, cat3, hit] = [0, 1, 2, 3].map(|it| &videos[it]);
    guest
        .register("fan")
        .await
        .watch(&[cat1, cat2, cat3], 9_000)
        .await;
    for name in ["a", "b"] {
        guest.register(name).await.watch(&[hit], 9_000).await;
    }
    let anna = guest.register("anna").await;
    anna.call(&format!("PUT {cat1}/like")).await.is(204);
    settle(&cluster).await;
    assert_eq!(anna.titles("/feeds/for-you").await, "cat3 cat2 hit");
    let reason = json!({"kind": "similar", "video_id": cat1["/videos/".len()..], "title": "cat1"});
    assert_eq!(
        anna.get("/feeds/for-you").await["items"][0]["reason"],
        reason
    );
    for (route, body, expected) in [
        (format!("PUT {cat3}/not-interested"), json!({}), "hit cat2"),
        (
            format!("DELETE {cat3}/not-interested"),
            json!({}),
            "cat3 cat2 hit",
        ),
        (
            "PATCH /me/feed-preferences".to_owned(),
            json!({"personalized": false}),
            "hit cat3 cat2",
        ),
    ] {
        assert!(anna.send(&route, body).await.status.is_success());
        assert_eq!(anna.titles("/feeds/for-you").await, expected, "{route}");
    }
}

#[tokio::test]
async fn pages_from_different_nodes_neither_repeat_videos_nor_authors() {
    let (cluster, guest) = start(2).await;
    let (anna, mut videos) = (guest.register("anna").await, Vec::new());
    for name in ["bert", "carl"] {
        let author = guest.register(name).await;
        anna.call(&format!("PUT /users/{}/follow", author.id()))
            .await
            .is(204);
        for _ in 0..5 {
            videos.push(author.publish(name).await);
        }
    }
    for (viewer, reason) in [(&guest, "new"), (&anna, "following")] {
        let (mut items, mut query) = (Vec::<Value>::new(), String::new());
        for number in 0..4 {
            let api = Api {
                client: cluster.nodes[number % 2].client(),
                ..viewer.clone()
            };
            let page = api.get(&format!("/feeds/for-you?limit=3{query}")).await;
            items.extend(page["items"].as_array().unwrap().clone());
            query = page["next_cursor"]
                .as_str()
                .map(|it| format!("&cursor={it}"))
                .unwrap_or_default();
            assert_eq!(query.is_empty(), number == 3);
            // The ranks change between pages.
            let fan = guest.register(&format!("{reason}{number}")).await;
            fan.watch(&[&videos[number]], 9_000).await;
            settle(&cluster).await;
        }
        assert_eq!(
            items.iter().map(super::id).collect::<BTreeSet<_>>().len(),
            10
        );
        assert!(items.len() == 10 && items.windows(2).all(|it| it[0]["title"] != it[1]["title"]));
        assert!(
            items.iter().any(|it| it["reason"]["kind"] == reason),
            "{reason}"
        );
    }
    videos.reverse();
    let following = anna.list("/feeds/following", "/id").await;
    assert!(
        following
            .iter()
            .map(|id| format!("/videos/{id}"))
            .eq(videos)
    );
}
