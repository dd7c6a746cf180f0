//! Names, passwords, comments and messages: what is accepted, and how it is stored.
use harness::client::{Client, answered, clip};
use serde_json::Value;
use tests::cluster::Cluster;

const TEXT_INVALID: u64 = 1004;
const NAME_TAKEN: u64 = 2004;

async fn enter(client: &Client, action: &str, name: &str, password: &str) -> Value {
    let path = format!("/douyin/user/{action}/");
    let parameters = [("username", name), ("password", password)];
    client.post(&path, &parameters).await["status_code"].clone()
}

#[tokio::test]
async fn a_name_shows_something_and_is_no_copy_of_another() {
    let cluster = Cluster::start(1).await;
    let client = cluster.nodes[0].client();
    client.register("anna").await;
    for (name, code) in [
        ("\u{200b}", TEXT_INVALID),
        ("\u{3164}", TEXT_INVALID),
        ("\u{2800}", TEXT_INVALID),
        ("\u{a0}\u{ad}", TEXT_INVALID),
        ("\u{202e}atreb", TEXT_INVALID),
        ("anna\u{2060}", NAME_TAKEN),
        ("an\u{200d}na", NAME_TAKEN),
        ("\u{202e}anna", NAME_TAKEN),
        ("ＡＮＮＡ", NAME_TAKEN),
        // Letters of other scripts may have invisible joiners.
        ("می\u{200c}خواهم", 0),
        ("👩\u{200d}💻", 0),
    ] {
        let found = enter(&client, "register", name, "secret-1").await;
        assert_eq!(found, code, "{name:?}");
    }
}

#[tokio::test]
async fn passwords_may_be_long() {
    let cluster = Cluster::start(1).await;
    let client = cluster.nodes[0].client();
    for (name, letter) in [("anna", "a"), ("berta", "字")] {
        let longest = letter.repeat(128);
        assert_eq!(enter(&client, "register", name, &longest).await, 0);
        assert_eq!(enter(&client, "login", name, &longest).await, 0);
        let shorter = letter.repeat(127);
        assert_ne!(enter(&client, "login", name, &shorter).await, 0);
    }
    let too_long = "a".repeat(129);
    let refused = enter(&client, "register", "carla", &too_long).await;
    assert_eq!(refused, TEXT_INVALID);
}

#[tokio::test]
async fn comments_and_messages_may_have_lines() {
    let cluster = Cluster::start(1).await;
    let client = cluster.nodes[0].client();
    let (anna, berta) = (
        client.register("anna").await,
        client.register("berta").await,
    );
    answered("publish", client.publish(&anna, "a clip", clip()).await);
    let feed = client.get("/douyin/feed/", &[]).await;
    let video = feed["video_list"][0]["id"].as_u64().expect("an id");
    for (text, stored) in [
        ("one\ntwo", "one\ntwo"),
        ("one\r\n\r\ntwo", "one\n\ntwo"),
        ("one\rtwo", "one\ntwo"),
    ] {
        let comment = answered("comment", client.comment(&anna, video, text).await);
        assert_eq!(comment["comment"]["content"], stored, "{comment}");
        let sent = answered("message", client.message(&anna, berta.id, text).await);
        assert_eq!(sent["status_code"], 0, "{sent}");
        let peer = anna.id.to_string();
        let chat = [("token", berta.token.as_str()), ("to_user_id", &peer)];
        let chat = client.get_newest("/douyin/message/chat/", &chat).await;
        let messages = chat["message_list"].as_array().expect("a list");
        let last = messages.last().expect("a message");
        assert_eq!(last["content"], stored);
    }
    for text in ["a\tb", "a\u{0}b", "\r\n", "\u{200b}\n\u{3164}"] {
        let comment = answered("comment", client.comment(&anna, video, text).await);
        assert_ne!(comment["status_code"], 0, "{text:?}");
        let sent = answered("message", client.message(&anna, berta.id, text).await);
        assert_ne!(sent["status_code"], 0, "{text:?}");
    }
}
