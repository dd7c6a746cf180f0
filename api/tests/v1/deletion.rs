//! Deleting a video and an account.
use serde_json::json;

use super::{Api, start};

#[tokio::test]
async fn a_video_and_then_its_account_are_deleted() {
    let (cluster, anonymous) = start(2).await;
    let mut anna = anonymous.register("anna").await;
    let ben = anonymous.register("ben").await;
    let first = anna.publish("first").await;
    let second = anna.publish("second").await;
    let own = ben.publish("his").await;
    let hers = format!("/users/{}", anna.id());
    ben.call(&format!("PUT {first}/like")).await.is(204);
    let text = json!({"text": "hi"});
    anna.send(&format!("POST {own}/comments"), text.clone())
        .await
        .is(201);
    let message = format!("POST /conversations/{}/messages", ben.id());
    anna.send(&message, text.clone()).await.is(201);
    let file = anna.get(&first).await["play_url"].take();

    let delete = format!("DELETE {first}");
    ben.call(&delete).await.problem(403, "not_the_author", "");
    anna.call(&delete).await.is(204);
    for route in [
        &delete,
        &format!("GET {first}"),
        &format!("PUT {first}/like"),
    ] {
        anna.call(route).await.problem(404, "video_not_found", "");
    }
    let file = reqwest::get(file.as_str().unwrap()).await.unwrap();
    assert_eq!(file.status(), 404);
    assert_eq!(
        anna.list("/feeds/latest", "/title").await,
        ["his", "second"]
    );
    assert_eq!(anna.get(&hers).await["video_count"], 1);

    // The other node holds the read lease of this session.
    let elsewhere = Api {
        client: cluster.nodes[1].client(),
        ..anna.clone()
    };
    elsewhere.get("/me").await;
    let login = json!({"name": "anna", "password": "secret-anna"});
    let token = anonymous
        .send("POST /sessions", login.clone())
        .await
        .is(201)["token"]
        .take();
    token
        .as_str()
        .unwrap()
        .clone_into(&mut anna.user.as_mut().unwrap().token);
    let wrong = anna
        .send("POST /me/deletion", json!({"password": "wrong"}))
        .await;
    wrong.problem(403, "password_wrong", "password");
    let deleted = anna
        .send("POST /me/deletion", json!({"password": "secret-anna"}))
        .await;
    assert_eq!(deleted.status, 202, "{}", deleted.text);
    elsewhere.call("GET /me").await.is(401);
    anonymous
        .send("POST /sessions", login.clone())
        .await
        .is(401);
    anonymous
        .send("POST /users", login)
        .await
        .problem(409, "name_taken", "name");
    for path in [&hers, &second] {
        ben.call(&format!("GET {path}")).await.is(404);
    }
    for path in ["/conversations", &format!("{own}/comments")] {
        assert_eq!(ben.get(path).await, json!({"items": []}));
    }
}
