//! Bookmarks, reposts, muted words, changes to comments, and message requests.
use model::privacy::visibility::Role;
use reqwest::Method;
use serde_json::json;

use super::{Api, id, start};

impl Api {
    async fn run(&self, route: String) {
        self.call(&route).await.is(204);
    }

    async fn douyin(&self, path: &str) -> String {
        let path = format!("/douyin/{path}&token={}", self.user.as_ref().unwrap().token);
        self.client
            .send(self.client.request(Method::GET, &path))
            .await
            .text
    }
}

#[tokio::test]
async fn a_repost_reaches_followers_once_and_only_while_everybody_may_see_it() {
    let (_cluster, guest) = start(1).await;
    let (anna, bert) = (guest.register("anna").await, guest.register("bert").await);
    let (carl, fan) = (guest.register("carl").await, guest.register("fan").await);
    for user in [&bert, &carl] {
        fan.run(format!("PUT /users/{}/follow", user.id())).await;
    }
    let (video, older) = (anna.publish("shared").await, carl.publish("older").await);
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

#[tokio::test]
async fn muted_words_change_all_feeds_of_their_user_only() {
    let (_cluster, guest) = start(1).await;
    let (anna, bert) = (guest.register("anna").await, guest.register("bert").await);
    bert.run(format!("PUT /users/{}/follow", anna.id())).await;
    let mut video = String::new();
    for title in ["category", "dog", "my CAT", "#cat", "#dog", "described"] {
        video = anna.publish(title).await;
        bert.run(format!("PUT {video}/bookmark")).await;
        bert.run(format!("PUT {video}/repost")).await;
    }
    anna.send(&format!("PATCH {video}"), json!({"description": "a\ncat"}))
        .await
        .is(200);
    let change = async |words| {
        bert.send(
            "PATCH /me/feed-preferences",
            json!({"muted_words": words, "personalized": false}),
        )
        .await
    };
    assert_eq!(
        change(json!([" cat", "#dog", "cat"])).await.is(200),
        json!({"muted_words": ["cat", "#dog"], "personalized": false})
    );
    for wrong in [
        json!([""]),
        json!(["#"]),
        json!(["a".repeat(51)]),
        json!(vec!["a"; 101]),
    ] {
        change(wrong)
            .await
            .problem(400, "text_invalid", "muted_words");
    }
    for list in ["/me/bookmarks", "/me/reposts"] {
        assert_eq!(
            bert.titles(list).await,
            "described #dog #cat my CAT dog category"
        );
    }
    for feed in ["latest", "following", "trending", "for-you"] {
        let mut titles = bert.list(&format!("/feeds/{feed}"), "/title").await;
        titles.sort();
        assert_eq!(titles, ["category", "dog"], "{feed}");
    }
    assert!(
        !bert.douyin("feed/?").await.contains("my CAT")
            && anna.douyin("feed/?").await.contains("my CAT")
    );
}

#[tokio::test]
async fn a_comment_can_be_liked_pinned_and_edited() {
    let (_cluster, guest) = start(1).await;
    let (anna, bert) = (guest.register("anna").await, guest.register("bert").await);
    let (comments, mut paths) = (anna.publish("t").await + "/comments", Vec::new());
    for text in ["a", "b", "c"] {
        let comment = bert
            .send(&format!("POST {comments}"), json!({"text": text}))
            .await
            .is(201);
        paths.push(format!("{comments}/{}", id(&comment)));
    }
    bert.run(format!("PUT {}/like", paths[0])).await;
    anna.run(format!("PUT {}/pin", paths[0])).await;
    assert_eq!(guest.list(&comments, "/text").await, ["a", "c", "b"]);
    let first = bert.get(&format!("{comments}?limit=1")).await;
    let shown = ["pinned", "liked", "like_count"].map(|it| first["items"][0][it].clone());
    assert_eq!(shown, [json!(true), json!(true), json!(1)]);
    let next = bert
        .get(&format!(
            "{comments}?cursor={}",
            first["next_cursor"].as_str().unwrap()
        ))
        .await;
    assert_eq!(next["items"][0]["text"], "c");
    let edit = async |user: &Api| {
        user.send(&format!("PATCH {}", paths[0]), json!({"text": " new "}))
            .await
    };
    edit(&anna).await.problem(403, "not_the_author", "");
    assert!(edit(&bert).await.is(200)["edited_at"].is_string());
    assert_eq!(guest.list(&comments, "/text").await, ["c", "b", "new"]);
    // A block by the thread's author ends edits, as it ends replies.
    let (carl, parent) = (guest.register("carl").await, paths[0].rsplit('/').next());
    let reply = json!({"text": "r", "reply_to": parent});
    let reply = carl.send(&format!("POST {comments}"), reply).await.is(201);
    bert.run(format!("PUT /users/{}/block", carl.id())).await;
    let route = format!("PATCH {comments}/{}", id(&reply));
    carl.send(&route, json!({"text": "x"})).await.is(404);
}

#[tokio::test]
async fn a_moderator_sees_the_edit_of_a_reported_comment_unless_its_video_is_hidden() {
    let (cluster, guest) = start(1).await;
    let (anna, bert) = (guest.register("anna").await, guest.register("bert").await);
    let mia = guest.register_as(&cluster, "mia", Role::Moderator).await;
    let video = anna.publish("t").await;
    let route = format!("POST {video}/comments");
    let comment = bert.send(&route, json!({"text": "rude"})).await.is(201);
    let comment = id(&comment);
    let report =
        json!({"video_id": video.rsplit('/').next(), "comment_id": comment, "category": "spam"});
    anna.send("POST /reports", report).await.is(201);
    let route = format!("PATCH {video}/comments/{comment}");
    bert.send(&route, json!({"text": "worse"})).await.is(200);
    bert.run(format!("PUT /users/{}/block", mia.id())).await;
    let case = &mia.queue("reports").await[0];
    assert!(
        case["copied_text"] == "rude" && case["current_text"] == "worse",
        "{case}"
    );
    anna.send(&format!("PATCH {video}"), json!({"audience": "private"}))
        .await
        .is(200);
    assert!(!mia.queue("reports").await.to_string().contains("worse"));
}

#[tokio::test]
async fn a_strangers_message_waits_as_a_request_and_can_be_deleted() {
    let (cluster, guest) = start(1).await;
    let (anna, bert) = (guest.register("anna").await, guest.register("bert").await);
    let messages = format!("/conversations/{}/messages", anna.id());
    let sent = bert
        .send(&format!("POST {messages}"), json!({"text": "secret"}))
        .await
        .is(201);
    let request = format!("/me/message-requests/{}", bert.id());
    for (method, folder, counts) in [
        ("", "requests", [1, 1]),
        ("DELETE", "declined", [0, 0]),
        ("PUT", "accepted", [1, 0]),
    ] {
        if !method.is_empty() {
            anna.run(format!("{method} {request}")).await;
        }
        for other in ["requests", "declined", "accepted"] {
            let listed = anna
                .list(&format!("/conversations?folder={other}"), "/folder")
                .await;
            assert_eq!(listed, Vec::from_iter((other == folder).then_some(folder)));
        }
        let unread = anna.get("/me/unread").await;
        assert_eq!(
            ["messages", "request_messages"].map(|it| unread[it].as_u64().unwrap()),
            counts
        );
        assert_eq!(bert.list("/conversations", "/folder").await, ["accepted"]);
        assert!(
            anna.douyin(&format!("message/chat/?to_user_id={}", bert.id()))
                .await
                .contains("secret")
        );
    }
    let received = format!("/conversations/{}/messages", bert.id());
    anna.call(&format!("DELETE {received}/{}", id(&sent)))
        .await
        .problem(404, "message_not_found", "");
    bert.run(format!("DELETE {messages}/{}", id(&sent))).await;
    let page = anna.get(&received).await;
    assert!(page["items"][0]["deleted"] == true && !page.to_string().contains("secret"));
    assert!(
        anna.douyin(&format!("message/chat/?to_user_id={}", bert.id()))
            .await
            .contains("[deleted]")
    );
    for (user, other) in [(&anna, &bert), (&bert, &anna)] {
        user.run(format!("PUT /users/{}/follow", other.id())).await;
    }
    let friends = format!("relation/friend/list/?user_id={}", anna.id());
    assert!(anna.douyin(&friends).await.contains("[deleted]"));
    assert_eq!(anna.get("/me/unread").await["messages"], 0);
    // The deletion does not prevent a report.
    let report = json!({"user_id": bert.id(), "message_id": id(&sent), "category": "spam"});
    let filed = anna.send("POST /reports", report).await.is(201);
    let mia = guest.register_as(&cluster, "mia", Role::Moderator).await;
    assert_eq!(mia.queue("reports").await[0]["copied_text"], "secret");
    assert!(!filed.to_string().contains("secret"));
}
