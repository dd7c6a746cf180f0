//! The opt-in to federation, and the documents that other servers fetch.
use model::privacy::visibility::Role;
use reqwest::Method;
use serde_json::{Value, json};

use super::fediverse::{ORIGIN, Site, set};
use super::{Api, id};
use crate::support::client::TestResponse;

const MEI: &str = "/.well-known/webfinger?resource=acct:mei@yin.example";

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

async fn opt_in(user: &Api, handle: &str) -> TestResponse {
    user.send("PUT /me/federation", json!({"handle": handle}))
        .await
}

#[tokio::test]
async fn a_handle_is_unique_and_permanent() {
    let site = Site::start(1).await;
    let admin = site
        .guest
        .register_as(&site.cluster, "ada", Role::Admin)
        .await;
    let lin = site.guest.register("小林").await;
    for (handle, status, name) in [
        ("site.actor", 400, "text_invalid"),
        ("mei", 409, "name_taken"),
        ("ada", 409, "name_taken"),
        ("admin", 409, "name_reserved"),
    ] {
        opt_in(&lin, handle).await.problem(status, name, "handle");
    }
    opt_in(&lin, "lin").await.is(204);
    let profile = format!("/users/{}", lin.id());
    assert_eq!(
        site.guest.get(&profile).await["fediverse_address"],
        "@lin@yin.example"
    );
    let actor = site.document("/@lin").await.is(200);
    assert_eq!(
        [&actor["preferredUsername"], &actor["name"]],
        ["lin", "小林"]
    );
    assert_eq!(site.document(text(&actor["url"])).await.is(200), actor);

    lin.call("DELETE /me/federation").await.is(204);
    assert!(site.guest.get(&profile).await["fediverse_address"].is_null());
    assert_eq!(lin.get("/me").await["federation_handle"], "lin");
    assert_eq!(admin.get("/admin/federation").await["member_count"], 1);
    // Peers fetch the actor to verify the update that blanks it.
    let blank = site.document(text(&actor["id"])).await.is(200);
    assert!(!blank.to_string().contains("小林"), "{blank}");
    assert_eq!(blank["discoverable"], false);
    site.document(text(&actor["outbox"])).await.is(404);
    opt_in(&lin, "other")
        .await
        .problem(409, "handle_permanent", "handle");

    set(&site.cluster, "federation.mode", "off").await;
    opt_in(&lin, "lin").await.problem(409, "federation_off", "");
    for url in [MEI, "/nodeinfo/2.0", "/ap/actor", &site.actor, &site.note] {
        site.document(url).await.is(404);
    }
}

#[tokio::test]
async fn slow_a_server_finds_a_creator_and_plays_a_video() {
    let site = Site::start(1).await;
    let finger = async |resource: &str| {
        let path = format!("/.well-known/webfinger?resource={resource}");
        site.document(&path).await
    };
    for resource in [
        "acct%3AMEI%40Yin.Example",
        "https://yin.example/@mei",
        &site.actor,
    ] {
        assert_eq!(
            finger(resource).await.is(200)["subject"],
            "acct:mei@yin.example"
        );
    }
    finger("acct:site.actor@yin.example").await.is(200);
    finger("acct:mei@other.example").await.is(404);
    finger("").await.is(400);
    let follow = async |link: &Value| site.document(text(link)).await.is(200);
    let links = site.document("/.well-known/nodeinfo").await.is(200);
    assert_eq!(
        follow(&links["links"][0]["href"]).await["software"]["name"],
        "yin"
    );

    for _ in 0..20 {
        site.mei.publish("<b> #cats").await;
    }
    let actor = site.document(&site.actor).await.is(200);
    let first = follow(&follow(&actor["outbox"]).await["first"]).await;
    let newest = &first["orderedItems"][0]["object"];
    assert!(text(&newest["content"]).contains("&lt;b&gt;"));
    assert_eq!(newest["tag"][0]["name"], "#cats");
    let featured = &follow(&actor["featured"]).await["orderedItems"];
    assert_eq!(
        *featured,
        json!([0, 1, 2].map(|it| &first["orderedItems"][it]["object"]["id"]))
    );
    let last = follow(&first["next"]).await;
    let note = &last["orderedItems"][0]["object"];
    assert!(last["next"].is_null() && note["id"] == site.note, "{last}");

    let client = &site.guest.client;
    let file = text(&note["attachment"][0]["url"]).replace(ORIGIN, "");
    let head = client.send(client.request(Method::HEAD, &file)).await;
    assert_eq!(head.header("content-type"), Some("video/mp4"));
    assert_eq!(head.header("access-control-allow-origin"), Some("*"));

    for object in [&actor, note] {
        let path = text(&object["url"]).replace(ORIGIN, "");
        let page = client.get(&path).await;
        let document = site.document(&path).await;
        assert!(page.text.contains(id(object)));
        assert_eq!(page.header("vary"), Some("accept"));
        assert_eq!(document.header("cache-control"), Some("no-store"));
        assert_eq!(id(&document.is(200)), id(object));
    }
}

#[tokio::test]
async fn a_withdrawn_video_is_in_no_document_and_returns_with_a_new_id() {
    let site = Site::start(1).await;
    let edit = format!("PATCH {}", site.video);
    let page = site.video.replace("/videos/", "/v/");
    let outbox = format!("{}/outbox?page=first", site.actor);
    let audience = |name: &str| (edit.as_str(), json!({"audience": name}));
    let private = |is_on: bool| ("PATCH /me/privacy", json!({"private": is_on}));
    let plain = |route| (route, json!({}));
    let again = ("PUT /me/federation", json!({"handle": "mei"}));
    for (hide, show) in [
        (audience("unlisted"), audience("public")),
        (audience("followers"), audience("public")),
        (private(true), private(false)),
        (
            plain("PUT /me/reach-limit"),
            plain("DELETE /me/reach-limit"),
        ),
        (plain("DELETE /me/federation"), again),
    ] {
        // Each day has its own allowance of withdrawals.
        site.skip_seconds(86_400);
        let note = site.document(&page).await.is(200);
        assert!(site.mei.send(hide.0, hide.1).await.status.is_success());
        for url in [id(&note), &page, &outbox] {
            let got = site.document(url).await.text;
            assert!(!got.contains("/ap/videos/"), "{}: {got}", hide.0);
        }
        assert!(site.mei.send(show.0, show.1).await.status.is_success());
        site.document(id(&note)).await.is(404);
    }
}

#[tokio::test]
async fn a_reply_mentions_its_remote_parent_and_the_key_outlasts_an_opt_out() {
    let site = Site::start(1).await;
    let ann = site.remote("social.example", "ann");
    let parent = ann.reply(1, &site.note, "Hello");
    assert_eq!(ann.send("Create", parent.clone()).await.status, 202);
    let comments = format!("{}/comments", site.video);
    let body = json!({"text": "Thanks", "reply_to": site.mei.list(&comments, "/id").await[0]});
    let reply = site
        .mei
        .send(&format!("POST {comments}"), body)
        .await
        .is(201);
    let page = format!(
        "{}?comment={}",
        site.video.replace("/videos/", "/v/"),
        id(&reply)
    );
    let note = site.document(&page).await.is(200);
    assert_eq!(note["inReplyTo"], parent["id"]);
    assert_eq!(note["tag"][0]["href"], ann.id);
    assert_eq!(site.document(id(&note)).await.is(200), note);

    site.mei
        .send("PATCH /me", json!({"bio": "Potter"}))
        .await
        .is(200);
    site.mei.call("DELETE /me/federation").await.is(204);
    site.document(id(&note)).await.is(404);
    site.document(MEI).await.is(404);
    let actor = site.document(&site.actor).await.text;
    assert!(actor.contains("PUBLIC KEY") && !actor.contains("Potter"));
}

#[tokio::test]
async fn every_address_takes_replies_and_a_video_lists_those_that_peers_can_fetch() {
    let site = Site::start(1).await;
    let ann = site.remote("a.example", "ann");
    let bob = site.guest.register("bob").await;
    let post = format!("POST {}/comments", site.video);
    let local = bob.send(&post, json!({"text": "Where?"})).await.is(201);
    site.mei
        .send(&post, json!({"text": "Here", "reply_to": local["id"]}))
        .await
        .is(201);
    let shared = site.mei.send(&post, json!({"text": "Hello"})).await.is(201);
    let page = |folder| format!("{ORIGIN}{}", site.video.replace("/videos/", folder));
    let address = |comment| format!("{}?comment={}", page("/v/"), id(comment));
    ann.gets(202, "Create", ann.reply(9, &address(&local), "hi"))
        .await;
    let mut expected = vec![site.document(&address(&shared)).await.is(200)["id"].clone()];
    for (number, target) in (0..).zip([
        address(&shared),
        page("/v/") + "?t=3",
        page("/embed/"),
        page("/#/video/"),
    ]) {
        let reply = ann.reply(number, &target, "hi");
        expected.push(reply["id"].clone());
        ann.gets(202, "Create", reply).await;
    }
    let replies = format!("{}/comments/{}/replies", site.video, id(&shared));
    assert_eq!(site.mei.list(&replies, "/text").await, ["hi"]);
    ann.gets(202, "Like", page("/v/")).await;
    site.mei
        .send(
            &format!("PATCH {}", site.video),
            json!({"language": "de", "ai_generated": true}),
        )
        .await
        .is(200);
    let note = site.document(&site.note).await.is(200);
    assert_eq!(note["replies"]["items"], json!(expected));
    assert_eq!(note["likes"]["totalItems"], 1);
    assert_eq!(note["contentMap"]["de"], note["content"]);
    assert!(text(&note["content"]).starts_with("<p>[AI-generated] "));
}
