//! Imported and scheduled videos.
use reqwest::multipart::{Form, Part};
use serde_json::{Value, json};

use super::site::set;
use super::{Api, id, start};
use crate::support::client::TestResponse;
use crate::support::clip::H264;

const OLD: &str = "2020-03-01T10:00:00.000Z";
const FUTURE: &str = "2999-01-01T00:00:00.000Z";

async fn upload(api: &Api, fields: &[(&'static str, &'static str)]) -> TestResponse {
    let form = Form::new()
        .part("file", Part::bytes(H264))
        .text("title", "@sam");
    api.upload(fields.iter().fold(form, |form, it| form.text(it.0, it.1)))
        .await
}

#[tokio::test]
async fn imports_are_dated_quiet_and_unique_and_have_their_own_quota() {
    let (cluster, guest) = start(1).await;
    let ana = guest.register("ana").await;
    let sam = guest.register("sam").await;
    set(
        &cluster,
        &[
            ("quota.uploads_per_day", "1"),
            ("quota.imports_per_day", "2"),
        ],
    )
    .await;
    sam.run(format!("PUT /users/{}/follow", ana.id())).await;
    let new = ana.get(&ana.publish("new").await).await;
    assert_eq!(guest.list("/feeds/latest", "/id").await, [id(&new)]);
    for (metadata, status) in [("name YQ==", 429), ("name YQ==, import MQ==", 201)] {
        let request = ana
            .request("POST /uploads")
            .header("Tus-Resumable", "1.0.0");
        let request = request
            .header("Upload-Length", 9)
            .header("Upload-Metadata", metadata);
        assert_eq!(ana.client.send(request).await.status, status);
    }

    let import = async |key| upload(&ana, &[("import_key", key), ("created_at", OLD)]).await;
    let first = import("a").await.is(201);
    let second = import("b").await.is(201);
    assert_eq!([&first["created_at"], &first["import_key"]], [OLD, "a"]);
    assert_eq!(import("a").await.is(201)["id"], first["id"]);
    import("c").await.problem(429, "daily_quota", "");
    assert_eq!(ana.get("/me/usage").await["imports_per_day"], 2);

    let profile = format!("/users/{}/videos", ana.id());
    for path in ["/feeds/latest", &profile] {
        assert_eq!(
            guest.list(path, "/id").await,
            [&new, &second, &first].map(id)
        );
        assert!(!sam.get(path).await.to_string().contains("import_key"));
    }
    let rest = format!("publish/list/?user_id={}&cursor={}", ana.id(), id(&second));
    let rest: Value = serde_json::from_str(&sam.douyin(&rest).await).unwrap();
    assert_eq!(rest["video_list"][0]["id"].to_string(), id(&first));
    assert_eq!(ana.get(&profile).await["items"][2]["import_key"], "a");
    assert_eq!(sam.list("/feeds/following", "/id").await, [id(&new)]);
    assert_eq!(sam.get("/notifications").await["items"], json!([]));
}

#[tokio::test]
async fn times_are_validated_and_a_schedule_can_be_changed() {
    let (_cluster, guest) = start(1).await;
    let ana = guest.register("ana").await;
    for fields in [
        [("created_at", FUTURE), ("import_key", "k")],
        [("created_at", "1970-01-01T00:00:00Z"), ("import_key", "k")],
        [("publish_at", "2999-01-01"), ("audience", "public")],
        [("publish_at", OLD), ("audience", "public")],
        [("audience", "private"), ("publish_at", FUTURE)],
    ] {
        upload(&ana, &fields)
            .await
            .problem(400, "text_invalid", fields[0].0);
    }
    let video = upload(&ana, &[("publish_at", FUTURE), ("audience", "followers")])
        .await
        .is(201);
    let route = format!("PATCH /videos/{}", id(&video));
    let at = json!({"publish_at": FUTURE});
    for (change, expected) in [
        (at.clone(), json!(["private", FUTURE, "followers"])),
        (json!({"publish_at": null}), json!(["private", null, null])),
        (at.clone(), json!(["private", FUTURE, "public"])),
        (json!({"audience": "public"}), json!(["public", null, null])),
    ] {
        let got = ana.send(&route, change).await.is(200);
        let got = ["audience", "publish_at", "publish_audience"].map(|it| &got[it]);
        assert_eq!(json!(got), expected);
    }
    ana.send(&route, at)
        .await
        .problem(409, "already_published", "");
}

#[tokio::test]
async fn a_schedule_does_not_override_a_private_default_audience() {
    let (_cluster, guest) = start(1).await;
    let ana = guest.register("ana").await;
    ana.send("PATCH /me/privacy", json!({"default_audience": "private"}))
        .await
        .is(200);
    upload(&ana, &[("publish_at", FUTURE)])
        .await
        .problem(400, "parameter_missing", "audience");

    let video = upload(&ana, &[]).await.is(201);
    let route = format!("PATCH /videos/{}", id(&video));
    let at = json!({"publish_at": FUTURE});
    ana.send(&route, at.clone())
        .await
        .problem(400, "parameter_missing", "audience");
    for change in [json!({"publish_at": FUTURE, "audience": "followers"}), at] {
        let got = ana.send(&route, change).await.is(200);
        assert_eq!(got["publish_audience"], "followers");
    }
}

#[tokio::test]
async fn lists_of_new_videos_are_ordered_by_date_and_not_by_arrival() {
    let (_cluster, guest) = start(1).await;
    let ana = guest.register("ana").await;
    let description = ("description", "#cats purr");
    let new = upload(&ana, &[description]).await.is(201);
    let mut expected = vec![id(&new).to_owned()];
    for date in [OLD, "2019-01-01T00:00:00Z"] {
        let fields = [description, ("import_key", date), ("created_at", date)];
        expected.push(id(&upload(&ana, &fields).await.is(201)).to_owned());
    }
    for list in [
        "/feeds/latest",
        "/feeds/trending",
        "/tags/cats/videos",
        "/search/videos?q=cats",
        "/search/videos?q=sam",
        "/search/videos?q=purr",
    ] {
        assert_eq!(guest.list(list, "/id").await, expected, "{list}");
    }
}
