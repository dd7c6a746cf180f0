//! Checks that a node serves the users and records of a fixture.
use harness::client::{Client, Login, expect_response, login_of};
use harness::cluster::Node;
use reqwest::Method;
use serde_json::{Value, json};

use super::site::Site;
use crate::http::contract;

/// Returns a login of one of the users.
pub(super) async fn check(site: &Site, node: &Node) -> Login {
    if site.has("known.json") {
        repeats_the_recorded_responses(&site.json("known.json"), &node.client()).await
    } else {
        serves_the_released_site(&node.client()).await
    }
}

pub(super) async fn log_in(client: &Client, name: &str, password: &str) -> Login {
    let credentials = [("username", name), ("password", password)];
    let response = client.post("/douyin/user/login/", &credentials).await;
    assert_eq!(response["status_code"], 0, "{name:?}: {response}");
    login_of(&response)
}

/// Reads a path of the Douyin API, with everything that is committed.
pub(super) async fn read(client: &Client, token: &str, path: &str) -> Value {
    let path = format!("/douyin/{path}");
    client.get_newest(&path, &[("token", token)]).await
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}

pub(super) fn list(value: &Value) -> &[Value] {
    value.as_array().expect("a list")
}

/// The old tokens and the old URLs of the videos must still work too.
async fn repeats_the_recorded_responses(known: &Value, client: &Client) -> Login {
    let mut logins = Vec::new();
    for user in list(&known["users"]) {
        let name = text(&user["name"]);
        for (path, recorded) in user["responses"].as_object().expect("an object") {
            let response = read(client, text(&user["token"]), path).await;
            assert_includes(&response, recorded, &format!("{path} for {name:?}"));
        }
        let login = log_in(client, name, text(&user["password"])).await;
        assert_eq!(login.id, user["id"], "{name:?}");
        logins.push(login);
    }
    for path in list(&known["media"]).iter().map(text) {
        let response = client.fetch(|| client.raw(Method::GET, path)).await;
        assert_eq!(response.expect("a response").status(), 200, "{path}");
    }
    logins.swap_remove(0)
}

/// Objects may have gained fields.
fn assert_includes(actual: &Value, recorded: &Value, place: &str) {
    match (actual, recorded) {
        (Value::Object(_), Value::Object(fields)) => {
            for (name, value) in fields {
                assert_includes(&actual[name], value, &format!("{place}.{name} in {actual}"));
            }
        }
        (Value::Array(items), Value::Array(old)) if items.len() == old.len() => {
            for (item, old) in items.iter().zip(old) {
                assert_includes(item, old, place);
            }
        }
        _ => assert_eq!(actual, recorded, "{place}"),
    }
}

/// Checks what `make-site.py` has done in every release.
async fn serves_the_released_site(client: &Client) -> Login {
    let ben = log_in(client, "ben ali", "correct horse").await;
    let feed = client.get("/douyin/feed/", &[]).await;
    let video = &feed["video_list"][0];
    let expected = json!({
        "title": "Paper lanterns #night",
        "author": { "id": ben.id },
    });
    assert_includes(video, &expected, "the feed");
    contract::media_is_reachable(video).await;

    let id = video["id"].as_u64().expect("an id");
    let comments = read(client, &ben.token, &format!("comment/list/?video_id={id}")).await;
    let comments = list(&comments["comment_list"]);
    let is_reply = |it: &Value| it["content"] == "Thanks, mei";
    assert!(comments.iter().any(is_reply), "{comments:?}");
    let (_, me) = client.v1(&ben.token, "GET /me", Value::Null).await;
    assert_includes(&me, &json!({ "display_name": "Ben", "bio": "Hello" }), "me");
    // In 0.9.0, the setting has the value `refuse`.
    let comment = client.comment(&ben, id, "forbidden").await;
    assert_eq!(expect_response("comment", comment)["status_code"], 1010);
    ben
}
