//! Views, history and the feeds that depend on them. The tests do the work of the background jobs themselves.
use serde_json::{Value, json};

use super::{Api, start};
use crate::support::node::Cluster;

impl Api {
    pub(super) async fn watch(&self, videos: &[&String], watched_ms: u64) {
        let view = |it: &&String| json!({"video_id": it[8..], "watched_ms": watched_ms});
        let body = json!({"views": Value::from_iter(videos.iter().map(view))});
        assert_eq!(self.send("POST /views", body).await.status, 202);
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
    cluster.propose(model::engine::level::raise(0)).await;
    cluster.first().views.count().await.unwrap();
}

#[tokio::test]
async fn views_count_once_and_shape_the_feed_until_the_history_is_cleared() {
    let (cluster, guest) = start(2).await;
    let (mut authors, mut videos) = (Vec::new(), Vec::new());
    for title in ["cat1", "cat2", "cat3", "hit"] {
        authors.push(guest.register(title).await);
        videos.push(authors.last().unwrap().publish(title).await);
    }
    let [cat1, cat2, cat3, hit] = [0, 1, 2, 3].map(|it| &videos[it]);
    let (fan, anna) = (guest.register("fan").await, guest.register("anna").await);
    let mut elsewhere = fan.clone();
    elsewhere.client = cluster.nodes[1].client();
    for api in [&guest, &fan, &elsewhere, &fan] {
        api.watch(&[cat1, cat1, cat2, cat3], 9_000).await;
    }
    // Nothing is committed yet.
    assert_eq!(fan.titles("/feeds/for-you").await, "hit");
    for api in &authors[..2] {
        api.watch(&[hit, &"/videos/999".to_owned()], 9_000).await;
    }
    anna.call(&format!("PUT {cat1}/like")).await.is(204);
    fan.watch(&[hit], 0).await;
    settle(&cluster).await;
    assert_eq!(fan.titles("/me/history").await, "cat3 cat2 cat1");
    assert_eq!(fan.titles("/feeds/for-you").await, "");
    assert_eq!(fan.titles("/feeds/trending").await, "hit cat1 cat3 cat2");
    let page = anna.get("/feeds/for-you").await;
    let reason = json!({"kind": "similar", "video_id": cat1[8..], "title": "cat1"});
    assert_eq!(page["items"][0]["reason"], reason);
    for (route, expected) in [
        (format!("PUT {cat3}/not-interested"), "hit cat2"),
        (format!("DELETE {cat3}/not-interested"), "cat3 cat2 hit"),
        ("PATCH /me/feed-preferences".to_owned(), "hit cat3 cat2"),
    ] {
        anna.send(&route, json!({"personalized": false})).await;
        assert_eq!(anna.titles("/feeds/for-you").await, expected, "{route}");
    }
    let unchanged = anna.send("PATCH /me/feed-preferences", json!({})).await;
    assert_eq!(unchanged.is(200)["personalized"], false);

    // Clearing also covers what another node has yet to commit, and allows no second count.
    elsewhere.watch(&[hit], 9_000).await;
    fan.call("DELETE /me/history").await.is(204);
    fan.watch(&[cat1], 9_000).await;
    settle(&cluster).await;
    assert_eq!(fan.titles("/me/history").await, "cat1");
    for (video, count) in [(cat1, 1), (cat2, 1), (hit, 3)] {
        assert_eq!(anna.get(video).await["view_count"], count, "{video}");
    }
}

#[tokio::test]
async fn pages_from_different_nodes_repeat_neither_videos_nor_authors() {
    let (cluster, guest) = start(2).await;
    let (mut anna, mut videos) = (guest.register("anna").await, Vec::new());
    for name in ["bert", "carl"] {
        let author = guest.register(name).await;
        let follow = format!("PUT /users/{}/follow", author.id());
        anna.call(&follow).await.is(204);
        for _ in 0..5 {
            videos.push(author.publish(name).await);
        }
    }
    let (mut items, mut cursor) = (Vec::<Value>::new(), Some(String::new()));
    for (number, video) in videos[..4].iter().enumerate() {
        anna.client = cluster.nodes[number % 2].client();
        let path = format!("/feeds/for-you?limit=3{}", cursor.unwrap());
        let page = anna.get(&path).await;
        items.extend(page["items"].as_array().unwrap().clone());
        cursor = page["next_cursor"]
            .as_str()
            .map(|it| format!("&cursor={it}"));
        // The ranks change between pages.
        let fan = guest.register(&format!("fan{number}")).await;
        fan.watch(&[video], 9_000).await;
        settle(&cluster).await;
    }
    assert!(cursor.is_none() && items.windows(2).all(|it| it[0]["title"] != it[1]["title"]));
    assert!(items.iter().any(|it| it["reason"]["kind"] == "following"));
    let mut ids: Vec<_> = items.iter().map(super::id).collect();
    ids.sort_by_key(|id| std::cmp::Reverse(id.parse::<u64>().unwrap()));
    assert!(ids.len() == 10 && anna.list("/feeds/following", "/id").await == ids);
}

#[tokio::test]
async fn trending_ignores_authors_and_suspended_viewers() {
    let (cluster, guest) = start(1).await;
    let mia = guest
        .register_as(&cluster, "mia", model::privacy::visibility::Role::Moderator)
        .await;
    let (ann, bob, bot) = (
        guest.register("ann").await,
        guest.register("bob").await,
        guest.register("bot").await,
    );
    let (good, pushed) = (ann.publish("good").await, bob.publish("pushed").await);
    mia.watch(&[&good], 9_000).await;
    for user in [&bob, &bot] {
        user.watch(&[&pushed], 9_000).await;
        user.call(&format!("PUT {pushed}/like")).await.is(204);
    }
    for (kind, first) in [
        ("reset_bio", "pushed"),
        ("suspend", "good"),
        ("unsuspend", "pushed"),
    ] {
        let action = json!({"kind": kind, "user_id": bot.id(), "reason": "r"});
        mia.send("POST /moderation/actions", action).await.is(201);
        settle(&cluster).await;
        let titles = mia.titles("/feeds/trending").await;
        assert!(titles.starts_with(first), "{kind}: {titles}");
    }
}
