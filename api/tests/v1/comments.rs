//! Getting, liking, pinning and editing comments.
use model::privacy::visibility::Role;
use serde_json::json;

use super::{Api, id, start};

#[tokio::test]
async fn a_comment_can_be_liked_pinned_and_edited() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
    let comments = anna.publish("t").await + "/comments";
    let mut paths = Vec::new();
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
    let carl = guest.register("carl").await;
    let parent = paths[0].rsplit('/').next();
    let reply = json!({"text": "r", "reply_to": parent});
    let reply = carl.send(&format!("POST {comments}"), reply).await.is(201);
    bert.run(format!("PUT /users/{}/block", carl.id())).await;
    let route = format!("PATCH {comments}/{}", id(&reply));
    carl.send(&route, json!({"text": "x"})).await.is(404);
}

#[tokio::test]
async fn a_moderator_sees_the_edit_of_a_reported_comment_unless_its_video_is_hidden() {
    let (cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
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
async fn a_pin_that_changes_between_pages_neither_repeats_nor_skips_a_comment() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let comments = anna.publish("t").await + "/comments";
    let mut ids = Vec::new();
    for text in ["a", "b", "c"] {
        let comment = anna
            .send(&format!("POST {comments}"), json!({"text": text}))
            .await
            .is(201);
        ids.push(id(&comment).to_owned());
    }
    // Each change follows the first page, and remains for the next row.
    for (method, index, expected) in [("PUT", 0, "cba"), ("PUT", 1, "acb"), ("DELETE", 1, "bca")] {
        let mut page = guest.get(&format!("{comments}?limit=1")).await;
        anna.run(format!("{method} {comments}/{}/pin", ids[index]))
            .await;
        let mut seen = String::new();
        loop {
            seen.extend(page["items"][0]["text"].as_str());
            let Some(cursor) = page["next_cursor"].as_str() else {
                break;
            };
            page = guest
                .get(&format!("{comments}?limit=1&cursor={cursor}"))
                .await;
        }
        assert_eq!(seen, expected);
    }
}

#[tokio::test]
async fn a_comment_is_found_by_its_id_unless_it_is_hidden_or_deleted() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
    let carl = guest.register("carl").await;
    let comments = anna.publish("t").await + "/comments";
    let post = format!("POST {comments}");
    let parent = anna.send(&post, json!({"text": "a"})).await.is(201);
    let reply = json!({"text": "b", "reply_to": id(&parent)});
    let reply = bert.send(&post, reply).await.is(201);
    let path = format!("{comments}/{}", id(&reply));
    carl.run(format!("PUT /users/{}/follow", bert.id())).await;
    let listed = carl
        .get(&format!("{comments}/{}/replies", id(&parent)))
        .await;
    assert_eq!(carl.get(&path).await, listed["items"][0]);

    for user in [&anna, &carl] {
        bert.run(format!("PUT /users/{}/block", user.id())).await;
    }
    let get = format!("GET {path}");
    carl.call(&get).await.problem(404, "comment_not_found", "");
    anna.call(&get).await.is(200);
    anna.run(format!("DELETE {comments}/{}", id(&parent))).await;
    anna.call(&get).await.problem(404, "comment_not_found", "");
}
