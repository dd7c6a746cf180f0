//! Comments in the order of their likes.
use model::engine::level;
use serde_json::json;

use super::{Api, id, start};
use crate::support::node::Cluster;

/// Posts a comment for each of `texts`, and returns their paths.
async fn post<const N: usize>(user: &Api, comments: &str, texts: [&str; N]) -> Vec<String> {
    let mut paths = Vec::new();
    for text in texts {
        let route = format!("POST {comments}");
        let comment = user.send(&route, json!({"text": text})).await.is(201);
        paths.push(format!("{comments}/{}", id(&comment)));
    }
    paths
}

#[tokio::test]
async fn top_comments_keep_the_order_of_the_first_page() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
    let comments = anna.publish("t").await + "/comments";
    let paths = post(&bert, &comments, ["a", "b", "c", "d", "e"]).await;
    for (user, index) in [(&anna, 0), (&bert, 0), (&anna, 2)] {
        user.run(format!("PUT {}/like", paths[index])).await;
    }
    anna.run(format!("PUT {}/pin", paths[3])).await;
    let top = format!("{comments}?sort=top");
    assert_eq!(guest.list(&top, "/text").await.concat(), "daceb");
    for newest in [comments.clone(), format!("{comments}?sort=newest")] {
        assert_eq!(guest.list(&newest, "/text").await.concat(), "decba");
    }

    let first = guest.get(&format!("{top}&limit=2")).await;
    assert_eq!(first["items"][0]["pinned"], true);
    for user in [&anna, &bert] {
        user.run(format!("DELETE {}/like", paths[0])).await;
        user.run(format!("PUT {}/like", paths[1])).await;
    }
    anna.run(format!("PUT {}/pin", paths[4])).await;
    let cursor = first["next_cursor"].as_str().unwrap();
    let rest = guest.get(&format!("{top}&cursor={cursor}")).await;
    let texts = rest["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| &it["text"]);
    assert_eq!(Vec::from_iter(texts), ["c", "e", "b"]);
    assert_eq!(rest.get("next_cursor"), None);
    assert_eq!(guest.list(&top, "/text").await.concat(), "ebcda");
}

#[tokio::test]
async fn an_unknown_order_and_the_cursor_of_another_order_are_rejected() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let comments = anna.publish("t").await + "/comments";
    post(&anna, &comments, ["a", "b"]).await;
    let unknown = guest.call(&format!("GET {comments}?sort=best")).await;
    assert_eq!(unknown.is(400)["errors"][0]["field"], "sort");
    assert!(unknown.text.contains("newest") && unknown.text.contains("top"));
    for (one, other) in [("top", "newest"), ("newest", "top")] {
        let page = guest.get(&format!("{comments}?sort={one}&limit=1")).await;
        let cursor = page["next_cursor"].as_str().unwrap();
        let route = format!("GET {comments}?sort={other}&cursor={cursor}");
        guest
            .call(&route)
            .await
            .problem(400, "cursor_invalid", "cursor");
    }
}

#[tokio::test]
async fn likes_from_before_the_upgrade_count_after_it() {
    let cluster = Cluster::at_level(level::PREVIOUS).await;
    let guest = Api::new(cluster.client());
    let anna = guest.register("anna").await;
    let comments = anna.publish("t").await + "/comments";
    let paths = post(&anna, &comments, ["a", "b"]).await;
    anna.run(format!("PUT {}/like", paths[0])).await;
    let top = format!("{comments}?sort=top");
    let early = guest.call(&format!("GET {top}")).await;
    early.problem(503, "upgrade_in_progress", "");
    cluster.propose(level::raise(level::LATEST)).await;
    assert_eq!(guest.list(&top, "/text").await, ["a", "b"]);
}
