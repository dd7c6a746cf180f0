//! Search on several nodes. The rules for matching are tested in the crate `index`.
use serde_json::json;

use super::{Api, start};

#[tokio::test]
async fn an_author_finds_a_new_video_at_once_on_every_node() {
    let (cluster, guest) = start(2).await;
    let anna = guest.register("猫王").await;
    let elsewhere = Api {
        client: cluster.nodes[1].client(),
        ..anna.clone()
    };
    let mut titles = Vec::new();
    for tag in ["猫粮", "貓", "猫咪"] {
        guest.register(tag).await;
        titles.insert(0, format!("@猫王 #{tag}#Pets"));
        let video = anna.get(&anna.publish(&titles[0]).await).await;
        assert_eq!(
            [&video["tags"], &video["mentions"]],
            [&json!([tag, "Pets"]), &json!(["猫王"])]
        );
        // A login emits no events, and the index must still reach its position.
        let login = json!({"name": "猫王", "password": "secret-猫王"});
        anna.send("POST /sessions", login).await.is(201);
        for path in ["/search/videos?q=pet", "/tags/PETS/videos"] {
            assert_eq!(elsewhere.list(path, "/title").await, titles);
        }
    }
    let names = elsewhere.list("/search/users?q=猫", "/name").await;
    assert_eq!(names, ["貓", "猫咪", "猫粮", "猫王"]);
    assert_eq!(guest.list("/search/tags?q=猫", "/name").await.len(), 3);
    let pets = json!({"items": [{"name": "Pets", "video_count": 3}]});
    assert_eq!(guest.get("/search/tags?q=pe").await, pets);

    let page = guest.get("/search/users?q=mao&limit=1").await;
    let other = format!(
        "GET /search/users?q=m&cursor={}",
        page["next_cursor"].as_str().unwrap()
    );
    guest
        .call(&other)
        .await
        .problem(400, "cursor_invalid", "cursor");
    let long = format!("GET /search/videos?q={}", "猫".repeat(101));
    guest.call(&long).await.problem(400, "text_invalid", "q");

    for (private, tags) in [(true, json!({"items": []})), (false, pets)] {
        anna.send("PATCH /me/privacy", json!({"private": private}))
            .await
            .is(200);
        assert_eq!(elsewhere.get("/search/tags?q=pe").await, tags);
    }
}
