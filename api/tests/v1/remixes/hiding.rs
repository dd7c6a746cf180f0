//! What users are shown and told when a block or a withdrawal hides a source.
use serde_json::json;

use super::{Api, Site, id, path};

#[tokio::test]
async fn no_list_shows_a_duet_with_a_blocked_user() {
    let site = Site::start().await;
    let eve = site.guest.register("eve").await;
    let duet = site.duet().await;
    eve.run(format!("PUT /users/{}/follow", site.bert.id()))
        .await;
    for action in ["like", "bookmark", "repost"] {
        eve.run(format!("PUT {}/{action}", path(&duet))).await;
    }
    site.bert.run(format!("PUT {}/pin", path(&duet))).await;
    let mention = json!({"text": "@eve"});
    site.bert
        .send(&format!("POST {}/comments", path(&duet)), mention)
        .await
        .is(201);
    let routes_with_it = async |viewer: &Api| {
        let mut found = Vec::new();
        for route in api::read_routes() {
            for user in [site.bert.id(), eve.id()] {
                if let Some(requested) = super::super::visibility::path(route, &user, "bert", id(&site.source), "1")
                    // Share pages and RSS feeds are for guests.
                    && (route.starts_with("/v1/") || route.starts_with("/douyin/"))
                    && viewer.fetch(&requested).await.text.contains("own title")
                {
                    found.push(route);
                }
            }
        }
        found
    };
    let all = routes_with_it(&eve).await;
    assert!(all.len() >= 8, "{all:?}");

    for (blocker, blocked) in [(&eve, &site.anna), (&site.anna, &eve)] {
        blocker
            .run(format!("PUT /users/{}/block", blocked.id()))
            .await;
        // A guest fills the caches of the feeds.
        assert!(!routes_with_it(&site.guest).await.is_empty());
        assert_eq!(routes_with_it(&eve).await, [""; 0]);
        blocker
            .run(format!("DELETE /users/{}/block", blocked.id()))
            .await;
        assert_eq!(routes_with_it(&eve).await, all);
    }
}

#[tokio::test]
async fn the_author_of_a_hidden_remix_is_notified_and_douyin_omits_it() {
    let site = Site::start().await;
    let bert = &site.bert;
    let duet = site.duet().await;
    let own = format!("publish/list/?user_id={}", bert.id());
    assert!(bert.douyin(&own).await.contains("own title"));
    bert.run("PUT /notifications/read".to_owned()).await;

    site.edit_source(json!({"audience": "followers"})).await;
    let latest = bert.get("/notifications").await["items"][0].take();
    assert_eq!(
        (&latest["kind"], &latest["read"]),
        (&json!("upload"), &json!(false))
    );
    assert_eq!(latest["video"]["id"], duet["id"]);
    assert_eq!(latest["video"]["status"], "source_unavailable");
    assert!(!latest.to_string().contains("anna"));
    assert!(!bert.douyin(&own).await.contains("own title"));
}
