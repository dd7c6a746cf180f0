//! Message requests, and the deletion of messages.
use model::privacy::visibility::Role;
use serde_json::json;

use super::{id, start};

#[tokio::test]
async fn a_strangers_message_waits_as_a_request_and_can_be_deleted() {
    let (cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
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
