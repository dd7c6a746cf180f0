//! Reposts and bookmarks.
use serde_json::json;

use super::start;

#[tokio::test]
async fn a_repost_reaches_followers_once_and_only_while_everybody_may_see_it() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
    let carl = guest.register("carl").await;
    let fan = guest.register("fan").await;
    for user in [&bert, &carl] {
        fan.run(format!("PUT /users/{}/follow", user.id())).await;
    }
    let video = anna.publish("shared").await;
    let older = carl.publish("older").await;
    bert.run(format!("PUT {video}/repost")).await;
    bert.publish("one").await;
    bert.publish("two").await;
    carl.run(format!("PUT {video}/repost")).await;
    bert.run(format!("PUT {older}/repost")).await;
    assert_eq!(fan.titles("/feeds/following").await, "older shared two one");
    assert_eq!(
        fan.get("/feeds/following").await["items"][1]["reposted_by"]["name"],
        "carl"
    );
    anna.run(format!("PUT /users/{}/block", carl.id())).await;
    assert_eq!(fan.titles("/feeds/following").await, "older two one shared");
    assert_eq!(bert.titles("/me/reposts").await, "older shared");
    assert_eq!(
        bert.get("/feeds/latest").await["items"][3],
        bert.get(&video).await
    );

    let unlisted = anna
        .send(&format!("PATCH {video}"), json!({"audience": "unlisted"}))
        .await
        .is(200);
    let (_, key) = unlisted["share_url"]
        .as_str()
        .unwrap()
        .split_once('?')
        .unwrap();
    assert_eq!(fan.titles("/feeds/following").await, "older two one");
    fan.call(&format!("PUT {video}/repost?{key}"))
        .await
        .problem(409, "cannot_repost", "");
    // A bookmark lasts as long as its link.
    fan.call(&format!("PUT {video}/bookmark")).await.is(404);
    fan.run(format!("PUT {video}/bookmark?{key}")).await;
    assert_eq!(fan.titles("/me/bookmarks").await, "shared");
    for audience in ["private", "unlisted"] {
        anna.send(&format!("PATCH {video}"), json!({"audience": audience}))
            .await
            .is(200);
        assert_eq!(fan.titles("/me/bookmarks").await, "");
    }
    // With the new link, the video is not shown as bookmarked until it is saved again.
    let url = anna.get(&video).await["share_url"].take();
    let (_, key) = url.as_str().unwrap().split_once('?').unwrap();
    for is_saved in [false, true] {
        let shown = fan.get(&format!("{video}?{key}")).await;
        assert_eq!(shown["bookmarked"], is_saved);
        fan.run(format!("PUT {video}/bookmark?{key}")).await;
    }
    fan.run(format!("DELETE {video}/bookmark")).await;
}
