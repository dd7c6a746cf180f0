//! What users are told about follow requests, message requests, and unlisted videos whose link they have.
use serde_json::{Value, json};

use super::{Api, id, start};

impl Api {
    async fn set_privacy_to(&self, change: Value) {
        self.send("PATCH /me/privacy", change).await.is(200);
    }
}

#[tokio::test]
async fn follow_requests_are_counted_and_both_users_learn_of_an_approval() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    anna.set_privacy_to(json!({"private": true})).await;
    let mut fans = Vec::new();
    for name in ["bert", "carl", "dora"] {
        let fan = guest.register(name).await;
        fan.run(format!("PUT /users/{}/follow", anna.id())).await;
        fans.push(fan);
    }
    // The count does not depend on notifications.
    let off = json!({"follows": false});
    anna.send("PATCH /me/notification-preferences", off)
        .await
        .is(200);
    let mut events = anna.events("", "ping").await;
    let mut count =
        async || events.until("unread").await.unwrap()["unread"]["follow_requests"].take();
    assert_eq!(count().await, 3);
    fans[2]
        .run(format!("DELETE /users/{}/follow", anna.id()))
        .await;
    assert_eq!(count().await, 2);
    fans[2]
        .run(format!("PUT /users/{}/follow", anna.id()))
        .await;
    assert_eq!(count().await, 3);
    let on = json!({"follows": true});
    anna.send("PATCH /me/notification-preferences", on)
        .await
        .is(200);

    anna.run(format!("PUT /me/follow-requests/{}", fans[0].id()))
        .await;
    assert_eq!(
        anna.list("/notifications", "/kind").await,
        ["follow", "follow_request"]
    );
    anna.set_privacy_to(json!({"private": false})).await;
    assert_eq!(anna.get("/me/unread").await.get("follow_requests"), None);
    assert_eq!(anna.get("/me").await["follower_count"], 3);
    for fan in &fans {
        let told = fan.get("/notifications").await["items"][0].take();
        assert_eq!(told["kind"], "follow_accepted");
        assert_eq!(
            [&told["actor"]["followed"], &told["actor"]["requested"]],
            [true, false]
        );
    }
}

#[tokio::test]
async fn message_requests_are_counted_once_and_a_profile_says_who_cannot_write() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
    let carl = guest.register("carl").await;
    for sender in [&bert, &bert, &carl] {
        let route = format!("POST /conversations/{}/messages", anna.id());
        sender.send(&route, json!({"text": "hi"})).await.is(201);
    }
    let unread = anna.get("/me/unread").await;
    assert_eq!(
        [&unread["message_requests"], &unread["request_messages"]],
        [2, 3]
    );

    anna.run(format!("PUT /users/{}/follow", bert.id())).await;
    for (senders, expected) in [
        ("everyone", [false, false, false]),
        ("following", [false, true, false]),
        ("nobody", [true, true, true]),
    ] {
        anna.set_privacy_to(json!({"messages_from": senders})).await;
        for (viewer, is_restricted) in [&bert, &carl, &guest].into_iter().zip(expected) {
            let profile = viewer.get(&format!("/users/{}", anna.id())).await;
            assert_eq!(
                profile["messages_restricted"] == true,
                is_restricted,
                "{senders}"
            );
        }
    }
}

#[tokio::test]
async fn only_users_who_have_used_the_link_of_an_unlisted_video_get_it_back() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
    let carl = guest.register("carl").await;
    let video = anna.publish("secret").await;
    carl.run(format!("PUT {video}/like")).await;
    let unlisted = anna
        .send(&format!("PATCH {video}"), json!({"audience": "unlisted"}))
        .await
        .is(200);
    let (_, key) = unlisted["share_url"]
        .as_str()
        .unwrap()
        .split_once('?')
        .unwrap();
    bert.run(format!("PUT {video}/like?{key}")).await;
    let comment = bert
        .send(
            &format!("POST {video}/comments?{key}"),
            json!({"text": "nice"}),
        )
        .await
        .is(201);
    let reply = json!({"text": "thanks, and hello @carl", "reply_to": id(&comment)});
    anna.send(&format!("POST {video}/comments"), reply)
        .await
        .is(201);

    let likes = format!("/users/{}/likes", bert.id());
    assert_eq!(bert.titles(&likes).await, "secret");
    let told = bert.get("/notifications").await["items"][0].take();
    assert_eq!(told["kind"], "reply");
    assert_eq!(told["video"]["share_url"], unlisted["share_url"]);
    let douyin = format!("favorite/list/?user_id={}", bert.id());
    assert!(!bert.douyin(&douyin).await.contains("secret"));
    for viewer in [&guest, &carl] {
        assert_eq!(viewer.titles(&likes).await, "");
    }
    assert_eq!(
        carl.titles(&format!("/users/{}/likes", carl.id())).await,
        ""
    );
    assert_eq!(carl.get("/notifications").await["items"], json!([]));
}
