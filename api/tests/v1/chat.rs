//! Replies and reactions, and muting and clearing a conversation between two users.

use serde_json::{Value, json};

use super::{Api, id, start};

impl Api {
    /// Sends a message to a user or a group, and returns its id.
    pub(super) async fn say(&self, peer: &str, body: Value) -> String {
        let route = format!("POST /conversations/{peer}/messages");
        id(&self.send(&route, body).await.is(201)).to_owned()
    }

    /// Returns the latest messages of a conversation, newest first.
    pub(super) async fn messages(&self, peer: &str) -> Value {
        let path = format!("/conversations/{peer}/messages");
        self.get(&path).await["items"].take()
    }

    pub(super) async fn befriend(&self, other: &Self) {
        self.run(format!("PUT /users/{}/follow", other.id())).await;
        other.run(format!("PUT /users/{}/follow", self.id())).await;
    }
}

#[tokio::test]
async fn a_quote_ends_with_its_message_and_a_reaction_changes_no_count() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
    let secret = bert.say(&anna.id(), json!({"text": "secret"})).await;
    let reply = json!({"text": "really?", "reply_to": secret});
    let reply = anna.say(&bert.id(), reply).await;
    let quote = json!({"id": secret, "sender_id": bert.id(), "text": "secret"});
    assert_eq!(bert.messages(&anna.id()).await[0]["quoted"], quote);

    let mut events = anna.events("", "ping").await;
    let reaction = format!("/conversations/{}/messages/{reply}/reaction", anna.id());
    let react = async |emoji| {
        bert.send(&format!("PUT {reaction}"), json!({"emoji": emoji}))
            .await
    };
    react("x").await.problem(400, "value_unknown", "emoji");
    for (sent, shown) in [("👍", "👍"), ("\u{2764}", "\u{2764}\u{fe0f}")] {
        react(sent).await.is(204);
        let event = events.until("message_changed").await.unwrap();
        assert_eq!(event["user_id"], bert.id());
        let expected = json!([{"user_id": bert.id(), "emoji": shown}]);
        assert_eq!(event["message"]["reactions"], expected);
    }
    assert_eq!(anna.get("/me/unread").await["messages"], 0);

    // A block ends the right to react, but not that to withdraw a reaction.
    anna.run(format!("PUT /users/{}/block", bert.id())).await;
    react("😂").await.problem(404, "user_not_found", "");
    bert.run(format!("DELETE {reaction}")).await;
    bert.run(format!(
        "DELETE /conversations/{}/messages/{secret}",
        anna.id()
    ))
    .await;
    let messages = anna.messages(&bert.id()).await;
    assert_eq!(messages[0]["reply_to"], secret);
    assert_eq!(messages[0].get("reactions"), None);
    assert!(!messages.to_string().contains("secret"), "{messages}");
}

#[tokio::test]
async fn a_cleared_conversation_is_hidden_from_every_reader_until_its_next_message() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
    anna.befriend(&bert).await;
    let before = anna.event_id().await;
    anna.say(&bert.id(), json!({"text": "mine"})).await;
    let old = bert.say(&anna.id(), json!({"text": "forgotten"})).await;
    let chat = format!("/conversations/{}", bert.id());
    anna.run(format!("DELETE {chat}")).await;
    assert_eq!(anna.get("/conversations").await["items"], json!([]));
    assert_eq!(anna.get("/me/unread").await["messages"], 0);
    let friends = format!("relation/friend/list/?user_id={}", anna.id());
    assert!(!anna.douyin(&friends).await.contains("forgotten"));
    let report = json!({"user_id": bert.id(), "message_id": old, "category": "spam"});
    anna.send("POST /reports", report)
        .await
        .problem(404, "message_not_found", "");
    let reply = json!({"text": "what?", "reply_to": old});
    let route = format!("POST {chat}/messages");
    anna.send(&route, reply)
        .await
        .problem(404, "message_not_found", "");

    // The second message arrives while she is clearing the first.
    let shown = bert.say(&anna.id(), json!({"text": "forgotten too"})).await;
    bert.say(&anna.id(), json!({"text": "kept", "reply_to": old}))
        .await;
    anna.run(format!("DELETE {chat}?up_to={shown}")).await;
    assert_eq!(anna.get("/me/unread").await["messages"], 1);
    let file = format!("messages/{}.json", bert.id());
    let [exported] = anna.exported("secret-anna", [&file]).await;
    assert_eq!(exported[0]["text"], "mine");
    let mut events = anna.events(&before, "ping").await;
    let poll = format!("message/chat/?to_user_id={}", bert.id());
    for seen in [
        anna.messages(&bert.id()).await.to_string(),
        anna.get(&format!("{chat}/messages?after=0"))
            .await
            .to_string(),
        anna.get("/conversations").await.to_string(),
        anna.douyin(&poll).await,
        anna.douyin(&format!("{poll}&pre_msg_time=1")).await,
        anna.douyin(&friends).await,
        events.until("message").await.unwrap().to_string(),
        exported.to_string(),
    ] {
        assert!(
            seen.contains("kept") && !seen.contains("forgotten"),
            "{seen}"
        );
    }
    assert_eq!(
        bert.messages(&anna.id()).await[0]["quoted"]["text"],
        "forgotten"
    );
}

#[tokio::test]
async fn a_muted_conversation_leaves_the_badge_and_keeps_its_messages() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
    bert.say(&anna.id(), json!({"text": "one"})).await;
    let mut events = anna.events("", "ping").await;
    assert_eq!(
        events.until("unread").await.unwrap()["unread"]["messages"],
        1
    );
    for (method, is_muted, badge) in [("PUT", true, 0), ("DELETE", false, 1)] {
        anna.run(format!("{method} /conversations/{}/mute", bert.id()))
            .await;
        let changed = events.until("conversation_changed").await.unwrap();
        assert_eq!(changed["user_id"], bert.id());
        assert_eq!(
            events.until("unread").await.unwrap()["unread"]["messages"],
            badge
        );
        let row = anna.get("/conversations").await["items"][0].take();
        assert_eq!(
            (&row["muted"], &row["unread_count"]),
            (&json!(is_muted), &json!(1))
        );
        assert_eq!(bert.get("/conversations").await["items"][0]["muted"], false);
    }
}
