//! Search on several nodes. The rules for matching are tested in the crate `index`.
use model::moderation::action::Measure;
use serde_json::json;

use super::discovery::settle;
use super::{Api, start};
use crate::support::node::Cluster;

#[tokio::test]
async fn an_author_finds_a_new_video_at_once_on_every_node() {
    let (cluster, guest) = start(2).await;
    let anna = guest.register("猫王").await;
    let elsewhere = Api {
        client: cluster.nodes[1].client(),
        ..anna.clone()
    };
    let mut titles = Vec::new();
    for tag in ["猫粮", "貓", "猫咪"] {
        guest.register(tag).await;
        titles.insert(0, format!("@猫王 #{tag}#Pets"));
        let video = anna.get(&anna.publish(&titles[0]).await).await;
        assert_eq!(
            [&video["tags"], &video["mentions"]],
            [&json!([tag, "Pets"]), &json!(["猫王"])]
        );
        // A login emits no events, and the index must still reach its position.
        let login = json!({"name": "猫王", "password": "secret-猫王"});
        anna.send("POST /sessions", login).await.is(201);
        for path in ["/search/videos?q=pet", "/tags/PETS/videos"] {
            assert_eq!(elsewhere.list(path, "/title").await, titles);
        }
    }
    let names = elsewhere.list("/search/users?q=猫", "/name").await;
    assert_eq!(names, ["貓", "猫咪", "猫粮", "猫王"]);
    assert_eq!(guest.list("/search/tags?q=猫", "/name").await.len(), 3);
    let pets = json!({"items": [{"name": "Pets", "video_count": 3}]});
    assert_eq!(guest.get("/search/tags?q=pe").await, pets);

    let page = guest.get("/search/users?q=mao&limit=1").await;
    let other = format!(
        "GET /search/users?q=m&cursor={}",
        page["next_cursor"].as_str().unwrap()
    );
    guest
        .call(&other)
        .await
        .problem(400, "cursor_invalid", "cursor");
    let long = format!("GET /search/videos?q={}", "猫".repeat(101));
    guest.call(&long).await.problem(400, "text_invalid", "q");

    for (private, tags) in [(true, json!({"items": []})), (false, pets)] {
        anna.send("PATCH /me/privacy", json!({"private": private}))
            .await
            .is(200);
        assert_eq!(elsewhere.get("/search/tags?q=pe").await, tags);
    }
}

/// Registers authors whose names say how they are related to `viewer`. Each name is also the hashtag of a video.
async fn add_authors(cluster: &Cluster, guest: &Api, viewer: &Api) {
    let names = [
        "popular",
        "followed",
        "blocked",
        "blocking",
        "muted",
        "word",
        "private",
        "suspended",
        "unlisted",
        "latest",
    ];
    for name in names {
        let author = guest.register(name).await;
        let video = author.publish(&format!("#{name}")).await;
        let relation = |kind| format!("PUT /users/{}/{kind}", author.id());
        match name {
            "popular" => viewer.watch(&[&video], 60_000).await,
            "followed" => viewer.run(relation("follow")).await,
            "blocked" => viewer.run(relation("block")).await,
            "blocking" => {
                author
                    .run(format!("PUT /users/{}/block", viewer.id()))
                    .await;
            }
            "muted" => viewer.run(relation("mute")).await,
            "word" => {
                let words = json!({"muted_words": ["#word"]});
                viewer
                    .send("PATCH /me/feed-preferences", words)
                    .await
                    .is(200);
            }
            "private" => {
                author
                    .send("PATCH /me/privacy", json!({"private": true}))
                    .await
                    .is(200);
                viewer.call(&relation("follow")).await;
                assert_eq!(
                    viewer.get(&format!("/users/{}", author.id())).await["requested"],
                    true
                );
            }
            "suspended" => author.decide(cluster, Measure::Suspend(None)).await,
            "unlisted" => {
                author
                    .send(&format!("PATCH {video}"), json!({"audience": "unlisted"}))
                    .await
                    .is(200);
            }
            _ => drop(author.publish("a second video").await),
        }
    }
}

#[tokio::test]
async fn suggestions_omit_what_the_feed_hides_and_who_is_followed() {
    let (cluster, guest) = start(1).await;
    let viewer = guest.register("viewer").await;
    guest.register("silent").await;
    add_authors(&cluster, &guest, &viewer).await;
    viewer.publish("#viewer").await;
    settle(&cluster).await;
    assert_eq!(
        viewer.list("/search/users", "/name").await,
        ["popular", "latest"]
    );
    assert_eq!(
        viewer.list("/search/tags", "/name").await,
        ["popular", "viewer", "latest", "followed"]
    );
    let public = [
        "popular", "viewer", "latest", "word", "muted", "blocking", "blocked", "followed",
    ];
    for path in ["/search/users", "/search/tags"] {
        assert_eq!(guest.list(path, "/name").await, public);
        assert_eq!(guest.get(&format!("{path}?q=")).await, json!({"items": []}));
    }

    // A follow between two pages skips nobody.
    let first = viewer.get("/search/users?limit=1").await;
    viewer
        .run(format!(
            "PUT /users/{}/follow",
            super::id(&first["items"][0])
        ))
        .await;
    let cursor = first["next_cursor"].as_str().unwrap();
    let second = viewer.get(&format!("/search/users?cursor={cursor}")).await;
    assert_eq!(second["items"][0]["name"], "latest");
}

#[tokio::test]
async fn one_author_cannot_fill_the_suggested_hashtags() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    anna.publish("#貓").await;
    anna.publish("#猫").await;
    let cats = json!({"name": "猫", "video_count": 2});
    assert_eq!(anna.get("/search/tags").await, json!({"items": [cats]}));
    let spammer = guest.register("spammer").await;
    for letter in ['a', 'b', 'c'] {
        let tags = Vec::from_iter((0..20).map(|number| format!("#{letter}{number}")));
        spammer.publish(&tags.join(" ")).await;
    }
    let page = spammer.get("/search/tags?limit=100").await;
    assert_eq!(page["items"][5], cats);
    // Two of the 50 candidates are the same hashtag.
    assert_eq!(page["items"].as_array().unwrap().len(), 49);
    assert_eq!(page.get("next_cursor"), None);
}
