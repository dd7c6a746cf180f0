//! Message requests, answers, and the deletion of messages.

use model::privacy::visibility::Role;
use serde_json::json;

use super::site::set;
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

#[tokio::test]
async fn an_answer_moves_the_read_mark_unless_it_opts_out() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
    let to_anna = format!("POST /conversations/{}/messages", anna.id());
    let first = bert.send(&to_anna, json!({"text": "one"})).await.is(201);
    bert.send(&to_anna, json!({"text": "two"})).await.is(201);
    let chat = format!("/conversations/{}/messages", bert.id());
    let answer = async |key: &str, body| {
        let request = anna
            .request(&format!("POST {chat}"))
            .header("Idempotency-Key", key);
        anna.client.send(request.json(&body)).await.is(201)
    };
    let queued = json!({"text": "queued", "keep_unread": true});
    let sent = answer("a", queued.clone()).await;
    assert_eq!(answer("a", queued).await, sent);
    assert_eq!(anna.get(&chat).await.get("read_up_to"), None);

    let mark = format!("PUT /conversations/{}/read", bert.id());
    anna.send(&mark, json!({"message_id": id(&first)}))
        .await
        .is(204);
    assert_eq!(anna.get(&chat).await["read_up_to"], id(&first));
    assert_eq!(anna.get("/me/unread").await["messages"], 1);
    let last = answer("c", json!({"text": "seen"})).await;
    assert_eq!(anna.get(&chat).await["read_up_to"], id(&last));
    assert_eq!(anna.get("/me/unread").await["messages"], 0);

    anna.send("PATCH /me/privacy", json!({"messages_from": "following"}))
        .await
        .is(200);
    let shared = json!({"video_id": anna.publish("one").await["/videos/".len()..]});
    anna.send(&format!("POST {chat}"), shared)
        .await
        .problem(403, "own_messages_restricted", "");
}

#[tokio::test]
async fn the_usage_shows_the_quota_of_new_accounts_while_it_applies() {
    const QUOTA: &str = "new_account_actions_per_day";
    let (cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let mia = guest.register_as(&cluster, "mia", Role::Moderator).await;
    assert_eq!(anna.get("/me/usage").await.get("new_account_until"), None);
    set(&cluster, &[(&format!("quota.{QUOTA}"), "1")]).await;
    assert_eq!(guest.get("/site").await["quotas"][QUOTA], 1);
    let route = format!("POST /conversations/{}/messages", mia.id());
    let send = async || anna.send(&route, json!({"text": "hi"})).await;
    send().await.is(201);
    send().await.problem(429, "new_account_limit", "");
    mia.run(format!("PUT /me/message-requests/{}", anna.id()))
        .await;
    send().await.is(201);
    let usage = anna.get("/me/usage").await;
    assert_eq!(usage[QUOTA], 1);
    assert!(usage["new_account_until"].is_string());
    assert_eq!(mia.get("/me/usage").await.get("new_account_until"), None);
}
