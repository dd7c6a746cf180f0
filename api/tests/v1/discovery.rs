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

    pub(super) async fn titles(&self, path: &str) -> String {
        self.list(path, "/title").await.join(" ")
    }
}

/// Commits and counts the views of all nodes.
pub(super) async fn settle(cluster: &Cluster) {
    for node in cluster.nodes.iter().rev() {
        api::views::flush(&node.app).await.unwrap();
    }
    // The first node has applied all batches once it has applied this.
    cluster.propose(model::engine::level::raise(0)).await;
    api::views::count(&cluster.first().app, std::time::Duration::ZERO)
        .await
        .unwrap();
}

#[tokio::test]
async fn views_count_once_and_shape_the_feed_until_the_history_is_cleared() {
    let (cluster, guest) = start(2).await;
    let mut authors = Vec::new();
    let mut videos = Vec::new();
    for title in ["cat1", "cat2", "cat3", "hit"] {
        authors.push(guest.register(title).await);
        videos.push(authors.last().unwrap().publish(title).await);
    }
    let [cat1, cat2, cat3, hit] = [0, 1, 2, 3].map(|it| &videos[it]);
    let fan = guest.register("fan").await;
    let anna = guest.register("anna").await;
    let mut elsewhere = fan.clone();
    elsewhere.client = cluster.nodes[1].client();
    for api in [&guest, &fan, &elsewhere, &fan] {
        api.watch(&[cat1, cat1, cat2, cat3], 9_000).await;
    }
    // Nothing is committed yet.
    assert_eq!(fan.titles("/feeds/for-you").await, "hit cat1 cat2 cat3");
    for api in &authors[..3] {
        api.watch(&[hit, &"/videos/999".to_owned()], 9_000).await;
    }
    anna.call(&format!("PUT {cat1}/like")).await.is(204);
    fan.watch(&[hit], 0).await;
    settle(&cluster).await;
    assert_eq!(fan.titles("/me/history").await, "cat3 cat2 cat1");
    assert_eq!(fan.titles("/feeds/for-you").await, "cat1 cat2 cat3 hit");
    assert_eq!(fan.titles("/feeds/trending").await, "hit cat1 cat3 cat2");
    let page = anna.get("/feeds/for-you").await;
    let reason = json!({"kind": "similar", "video_id": cat1[8..], "title": "cat1"});
    assert_eq!(page["items"][0]["reason"], reason);
    for (route, expected) in [
        (format!("PUT {cat3}/not-interested"), "hit cat2 cat1"),
        (
            format!("DELETE {cat3}/not-interested"),
            "cat3 cat2 hit cat1",
        ),
        (
            "PATCH /me/feed-preferences".to_owned(),
            "hit cat3 cat2 cat1",
        ),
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
    for (video, count) in [(cat1, 1), (cat2, 1), (hit, 4)] {
        assert_eq!(anna.get(video).await["view_count"], count, "{video}");
    }
}

#[tokio::test]
async fn slow_pages_from_different_nodes_repeat_neither_videos_nor_authors() {
    let (cluster, guest) = start(2).await;
    let mut anna = guest.register("anna").await;
    let mut videos = Vec::new();
    for name in ["bert", "carl"] {
        let author = guest.register(name).await;
        let follow = format!("PUT /users/{}/follow", author.id());
        anna.call(&follow).await.is(204);
        for _ in 0..5 {
            videos.push(author.publish(name).await);
        }
    }
    let mut items = Vec::<Value>::new();
    let mut cursor = Some(String::new());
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
    let ann = guest.register("ann").await;
    let bob = guest.register("bob").await;
    let bot = guest.register("bot").await;
    let good = ann.publish("good").await;
    let pushed = bob.publish("pushed").await;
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
    // Nor does the like of a suspended user link a video to those that the user has watched.
    let advert = guest.register("cy").await.publish("advert").await;
    bot.call(&format!("DELETE {pushed}/like")).await.is(204);
    bot.call(&format!("PUT {good}/like")).await.is(204);
    bot.watch(&[&advert], 9_000).await;
    for (kind, is_similar) in [("reset_bio", true), ("suspend", false)] {
        settle(&cluster).await;
        let action = json!({"kind": kind, "user_id": bot.id(), "reason": "r"});
        mia.send("POST /moderation/actions", action).await.is(201);
        let kinds = mia.list("/feeds/for-you", "/reason/kind").await;
        assert_eq!(kinds.iter().any(|it| it == "similar"), is_similar, "{kind}");
    }
}

#[tokio::test]
async fn the_home_feed_follows_lasting_likes_and_then_repeats_what_was_seen_longest_ago() {
    let (cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let mut videos = Vec::new();
    anna.publish("own").await;
    assert_eq!(anna.titles("/feeds/for-you").await, "own");
    for (number, title) in ["a#Cats", "b#cats", "c#dogs", "d#dogs"]
        .into_iter()
        .enumerate()
    {
        videos.push(
            guest
                .register(&format!("author{number}"))
                .await
                .publish(title)
                .await,
        );
    }
    let [a, b, c, d] = [0, 1, 2, 3].map(|it| &videos[it]);
    // The like's signal is never committed, as if it had expired.
    anna.call(&format!("PUT {a}/like")).await.is(204);
    assert_eq!(
        anna.titles("/feeds/for-you").await,
        "b#cats d#dogs c#dogs a#Cats"
    );
    let kinds = anna.list("/feeds/for-you", "/reason/kind").await;
    assert_eq!((&*kinds[0], &*kinds[3]), ("similar", "seen"));
    // The cached and the plain form of a video are the same.
    for _ in 0..2 {
        let mut listed = anna.get("/feeds/for-you").await["items"][3].take();
        listed.as_object_mut().unwrap().remove("reason");
        assert_eq!(listed, anna.get(a).await);
        anna.call(&format!("PUT {a}/bookmark")).await.is(204);
        guest.watch(&[a], 9_000).await;
        settle(&cluster).await;
    }
    for (watched, expected) in [
        (&[c, b, d][..], "a#Cats c#dogs b#cats d#dogs"),
        (&[a, c], "b#cats d#dogs a#Cats c#dogs"),
    ] {
        anna.watch(watched, 9_000).await;
        settle(&cluster).await;
        assert_eq!(anna.titles("/feeds/for-you").await, expected);
    }
    anna.call("DELETE /me/history").await.is(204);
    assert_eq!(
        anna.titles("/feeds/for-you").await,
        "d#dogs c#dogs b#cats a#Cats"
    );
}

#[tokio::test]
async fn guests_plays_count_separately_and_only_the_author_reads_statistics() {
    let (cluster, guest) = start(2).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
    let video = anna.publish("old").await;
    let _newer = anna.publish("new").await;
    // A video that was only passed has not played.
    guest.watch(&[&video], 0).await;
    guest.watch(&[&video], 1).await;
    guest.watch(&[&video; 100], 9_000).await;
    settle(&cluster).await;
    assert_eq!(guest.titles("/feeds/trending").await, "new old");
    bert.watch(&[&video], 1).await;
    for user in [&anna, &bert, &bert] {
        user.watch(&[&video], 9_000).await;
    }
    settle(&cluster).await;
    let stats = anna.get(&format!("{video}/stats")).await;
    assert_eq!(
        (&stats["view_count"], &stats["guest_play_count"]),
        (&json!(2), &json!(20))
    );
    assert_eq!(
        stats["retention"],
        json!([23, 21, 21, 21, 21, 21, 21, 21, 21, 21, 21])
    );
    let days = stats["days"].as_array().unwrap().iter();
    assert_eq!(
        days.map(|it| it["views"].as_u64().unwrap() + it["guest_plays"].as_u64().unwrap())
            .sum::<u64>(),
        22
    );
    bert.call(&format!("GET {video}/stats"))
        .await
        .problem(403, "not_the_author", "");
}

#[tokio::test]
async fn the_home_feed_ends_wherever_a_reserved_slot_meets_an_own_video() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
    bert.publish("own").await;
    for count in 1..=5 {
        anna.publish("other").await;
        let mut path = Some("/feeds/for-you?limit=1".to_owned());
        let mut shown = 0;
        for _ in 0..count + 2 {
            let Some(next) = path.take() else { break };
            let page = bert.get(&next).await;
            shown += page["items"].as_array().unwrap().len();
            path = page["next_cursor"]
                .as_str()
                .map(|it| format!("/feeds/for-you?limit=1&cursor={it}"));
        }
        assert_eq!((path, shown), (None, count));
    }
}
