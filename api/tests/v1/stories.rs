//! One end-to-end scenario per resource.
use reqwest::multipart::{Form, Part};
use serde_json::json;

use super::{Api, id, start};
use crate::support::clip::H264;
use crate::support::node::{Cluster, options};

#[tokio::test]
async fn users_are_found_and_followed() {
    let (cluster, anonymous) = start(1).await;
    let anna = anonymous.register("anna").await;
    let path = format!("/users/{}", anna.id());
    let mut fans = Vec::new();
    for name in ["b", "c", "d"] {
        let fan = anonymous.register(name).await;
        for _ in 0..2 {
            fan.call(&format!("PUT {path}/follow")).await.is(204);
        }
        anna.call(&format!("PUT /users/{}/follow", fan.id()))
            .await
            .is(204);
        fans.push(fan);
    }
    assert_eq!(
        anonymous.list(&format!("{path}/followers"), "/name").await,
        ["d", "c", "b"]
    );
    assert_eq!(
        anna.list(&format!("{path}/following"), "/name").await,
        ["d", "c", "b"]
    );
    fans[0].call(&format!("DELETE {path}/follow")).await.is(204);
    let seen = fans[0].get(&path).await;
    assert_eq!(
        json!([seen["followed"], seen["follows_you"]]),
        json!([false, true])
    );
    let following = anna.get(&format!("{path}/following")).await;
    let marks = [0, 2].map(|at| &following["items"][at]["follows_you"]);
    assert_eq!(marks, [true, false]);

    let url = |path: &str| cluster.first().url(path);
    let expected = json!({
        "id": anna.id(), "name": "anna", "display_name": "", "bio": "", "private": false,
        "avatar_url": url(&format!("/static/avatar/{}.png", anna.id())), "share_url": url("/@anna"),
        "follower_count": 2, "following_count": 3, "video_count": 0, "liked_count": 0, "received_like_count": 0,
    });
    assert_eq!(
        anonymous.get("/users?name=ANNA").await,
        json!({"items": [expected]})
    );
    assert_eq!(
        anonymous.get("/users?name=nobody").await,
        json!({"items": []})
    );
    anna.call(&format!("PUT {path}/follow"))
        .await
        .problem(400, "cannot_follow_self", "id");
    anna.call("GET /users/7")
        .await
        .problem(404, "user_not_found", "");
}

#[tokio::test]
async fn an_upload_has_a_file_and_a_title_in_any_order() {
    let (cluster, anonymous) = start(1).await;
    let anna = anonymous.register("anna").await;
    let file = |bytes: &'static [u8]| Form::new().part("file", Part::bytes(bytes));
    for (form, name, field) in [
        (file(H264), "parameter_missing", "title"),
        (file(H264).text("title", "a\nb"), "text_invalid", "title"),
        (file(b"text").text("title", "a"), "not_a_video", "file"),
        (Form::new().text("title", "a"), "parameter_missing", "file"),
    ] {
        anna.upload(form).await.problem(400, name, field);
    }
    assert_eq!(cluster.first().spooled(), 0);

    let title_first = Form::new()
        .text("title", " one ")
        .part("file", Part::bytes(H264));
    let video = anna.upload(title_first).await.is(201);
    let one = format!("/videos/{}", id(&video));
    assert_eq!(anna.get(&one).await, video);
    video["created_at"]
        .as_str()
        .unwrap()
        .parse::<jiff::Timestamp>()
        .unwrap();
    let played = reqwest::get(video["play_url"].as_str().unwrap())
        .await
        .unwrap();
    assert_eq!(played.headers()["content-type"], "video/mp4");
}

#[tokio::test]
async fn videos_are_edited_and_liked() {
    let (_cluster, anonymous) = start(1).await;
    let anna = anonymous.register("anna").await;
    let berta = anonymous.register("berta").await;
    let one = anna.publish("one").await;
    let two = anna.publish("two").await;
    let three = berta.publish("three").await;
    assert_eq!(
        anna.list("/feeds/latest", "/title").await,
        ["three", "two", "one"]
    );

    let edit = format!("PATCH {two}");
    berta
        .send(&edit, json!({"title": "mine"}))
        .await
        .problem(403, "not_the_author", "");
    anna.send(&edit, json!({"title": ""}))
        .await
        .problem(400, "text_invalid", "title");
    assert_eq!(
        anna.send(&edit, json!({"title": null})).await.is(200)["title"],
        "two"
    );
    assert_eq!(
        anna.send(&edit, json!({"title": "2"})).await.is(200)["title"],
        "2"
    );
    assert_eq!(
        anonymous.list("/feeds/latest", "/title").await,
        ["three", "2", "one"]
    );
    assert_eq!(
        anonymous
            .list(&format!("/users/{}/videos", anna.id()), "/title")
            .await,
        ["2", "one"]
    );

    for video in [&two, &three, &one] {
        berta.call(&format!("PUT {video}/like")).await.is(204);
    }
    assert_eq!(
        anonymous
            .list(&format!("/users/{}/likes", berta.id()), "/title")
            .await,
        ["one", "three", "2"]
    );
    berta.call(&format!("DELETE {two}/like")).await.is(204);
    berta
        .call(&format!("PUT /users/{}/follow", anna.id()))
        .await
        .is(204);
    let liked = berta.get(&one).await;
    assert_eq!(
        json!([
            liked["liked"],
            liked["like_count"],
            liked["author"]["followed"]
        ]),
        json!([true, 1, true])
    );
    // The cached first page has the same members as the videos themselves, for every viewer.
    for viewer in [&anonymous, &anna, &berta] {
        let items = [
            viewer.get(&three).await,
            viewer.get(&two).await,
            viewer.get(&one).await,
        ];
        assert_eq!(viewer.get("/feeds/latest").await, json!({"items": items}));
    }
}

#[tokio::test]
async fn comments_have_one_level_of_replies() {
    let (_cluster, anonymous) = start(1).await;
    let anna = anonymous.register("anna").await;
    let berta = anonymous.register("berta").await;
    let path = anna.publish("one").await + "/comments";
    let post = format!("POST {path}");
    let mut last = anna.send(&post, json!({"text": "a"})).await.is(201);
    let top = id(&last).to_owned();
    for text in ["b", "c"] {
        berta.send(&post, json!({"text": text})).await.is(201);
    }
    for text in ["x", "y", "z"] {
        last = berta
            .send(&post, json!({"text": text, "reply_to": id(&last)}))
            .await
            .is(201);
        assert_eq!(last["reply_to"], top);
    }
    let replies = format!("{path}/{top}/replies");
    assert_eq!(anonymous.list(&path, "/text").await, ["c", "b", "a"]);
    assert_eq!(anonymous.list(&replies, "/text").await, ["x", "y", "z"]);
    assert_eq!(berta.get(&replies).await["items"][2], last);
    assert_eq!(berta.get(&path).await["items"][2]["reply_count"], 3);

    let delete = format!("DELETE {path}/{top}");
    berta.call(&delete).await.problem(403, "not_the_author", "");
    anna.call(&delete).await.is(204);
    anna.call(&format!("GET {replies}"))
        .await
        .problem(404, "comment_not_found", "");
    anna.send(&post, json!({"text": "a", "reply_to": top}))
        .await
        .problem(404, "comment_not_found", "reply_to");
    anna.send(&post, json!({"text": "a", "reply_to": "x"}))
        .await
        .problem(400, "number_invalid", "reply_to");
    assert_eq!(anonymous.list(&path, "/text").await, ["c", "b"]);
}

#[tokio::test]
async fn an_outsiders_messages_are_unread_until_marked() {
    let (_cluster, anonymous) = start(1).await;
    let anna = anonymous.register("anna").await;
    let send = format!("POST /conversations/{}/messages", anna.id());
    for name in ["b", "c"] {
        anonymous
            .register(name)
            .await
            .send(&send, json!({"text": "hi"}))
            .await
            .is(201);
    }
    let dora = anonymous.register("d").await;
    let mut sent = Vec::new();
    for text in ["1", "2", "3", "4", "5"] {
        // A retry with the same key gets the same message.
        let request = || {
            dora.request(&send)
                .header("idempotency-key", text)
                .body(json!({"text": text}).to_string())
        };
        sent.push(dora.client.send(request()).await.is(201));
        assert_eq!(
            sent.last(),
            Some(&dora.client.send(request()).await.is(201))
        );
    }
    assert_eq!(
        anna.list("/conversations", "/user/name").await,
        ["d", "c", "b"]
    );
    let path = format!("/conversations/{}", dora.id());
    let texts = async |query: &str| {
        anna.list(&format!("{path}/messages{query}"), "/text")
            .await
            .concat()
    };
    assert_eq!(texts("").await, "54321");
    assert_eq!(texts("?after=0").await, "12345");
    assert_eq!(texts(&format!("?after={}", id(&sent[1]))).await, "345");

    let latest = async || anna.get("/conversations").await["items"][0].take();
    assert_eq!(latest().await["last_message"], sent[4]);
    assert_eq!(latest().await["unread_count"], 5);
    anna.send(
        &format!("PUT {path}/read"),
        json!({"message_id": id(&sent[1])}),
    )
    .await
    .is(204);
    assert_eq!(latest().await["unread_count"], 3);
    anna.call(&format!("PUT {path}/read")).await.is(204);
    assert_eq!(latest().await["unread_count"], 0);
    anna.send(&send, json!({"text": "me"}))
        .await
        .problem(400, "cannot_message_self", "user_id");
}

#[tokio::test]
async fn share_pages_have_escaped_previews() {
    let mut options = options();
    options.cdn_url = Some("https://cdn.example".to_owned());
    let cluster = Cluster::with(1, options).await;
    let client = cluster.client();
    // The name is `"><b>/?`.
    let author = Api::new(client.clone())
        .register("%22%3E%3Cb%3E%2F%3F")
        .await;
    let video = author.get(&author.publish("\"><script>&").await).await;
    let open = async |url: &serde_json::Value| {
        let page = client
            .get(
                url.as_str()
                    .unwrap()
                    .strip_prefix(&cluster.first().url(""))
                    .unwrap(),
            )
            .await;
        assert_eq!(page.status, 200);
        assert!(!page.text.contains("<b>") && !page.text.contains("<script>&"));
        page
    };
    let page = open(&video["share_url"]).await;
    let play_url = video["play_url"].as_str().unwrap();
    assert!(play_url.starts_with("https://cdn.example/"));
    for expected in [
        r#"<meta property="og:title" content="&quot;&gt;&lt;script&gt;&amp;">"#,
        &format!(r#"<meta property="og:video" content="{play_url}">"#),
        r#"<base href="../">"#,
    ] {
        assert!(page.text.contains(expected), "{expected} in {}", page.text);
    }
    assert!(
        page.header("content-security-policy")
            .unwrap()
            .contains("base-uri 'self'")
    );
    let page = open(&video["author"]["share_url"]).await;
    assert!(
        page.text
            .contains(r#""og:title" content="@&quot;&gt;&lt;b&gt;/?""#)
    );
    for unknown in [
        "/v/7",
        "/v/x",
        "/v/18446744073709551615",
        "/@nobody",
        "/@%ff",
    ] {
        let page = client.get(unknown).await;
        assert_eq!(page.status, 404, "{unknown}");
        assert!(page.text.contains("importmap") && !page.text.contains("og:title"));
    }
}
