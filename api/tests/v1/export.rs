//! The export of a user's data. Python's `zipfile` reads the archives.
use std::process::Command;

use model::id::{UserId, VideoId};
use model::moderation::Decide;
use model::moderation::Subject;
use model::moderation::action::Measure;
use reqwest::Response;
use serde_json::{Value, json};
use storage::blob::Blobs;
use tempfile::TempDir;

use super::{Api, id, start};

/// An extracted archive.
struct Export(TempDir);

impl Api {
    async fn export_url(&self, password: &str) -> String {
        let created = self.send("POST /me/exports", json!({"password": password}));
        created.await.is(201)["url"].as_str().unwrap().to_owned()
    }

    /// Returns the files of an export that may describe the videos of others.
    pub(super) async fn exported_lists(&self, password: &str) -> String {
        let export = Export::of(self, &self.export_url(password).await).await;
        ["likes", "history", "notifications"]
            .map(|name| export.json(&format!("{name}.json")).to_string())
            .concat()
    }

    /// Returns some JSON files of an export.
    pub(super) async fn exported<const N: usize>(
        &self,
        password: &str,
        paths: [&str; N],
    ) -> [Value; N] {
        let export = Export::of(self, &self.export_url(password).await).await;
        paths.map(|path| export.json(path))
    }

    /// Returns the names of the files in one folder of an export, sorted.
    pub(super) async fn exported_names(&self, password: &str, folder: &str) -> Vec<String> {
        let export = Export::of(self, &self.export_url(password).await).await;
        let entries = std::fs::read_dir(export.0.path().join(folder)).unwrap();
        let names = entries.map(|it| it.unwrap().file_name().into_string().unwrap());
        let mut names = Vec::from_iter(names);
        names.sort();
        names
    }

    /// Starts a download from this client's node, without a token.
    async fn download_export(&self, url: &str) -> reqwest::Result<Response> {
        let route = format!("GET {}", url.split_once("/v1").unwrap().1);
        Self::new(self.client.clone()).request(&route).send().await
    }
}

impl Export {
    /// Returns `None` if the archive is rejected.
    async fn extract(archive: &[u8]) -> Option<Self> {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("zip"), archive).unwrap();
        let mut python = Command::new("python3");
        python
            .args(["-m", "zipfile", "-e", "zip", "."])
            .current_dir(&dir);
        let output = tokio::task::spawn_blocking(move || python.output());
        output
            .await
            .unwrap()
            .unwrap()
            .status
            .success()
            .then_some(Self(dir))
    }

    async fn of(api: &Api, url: &str) -> Self {
        let response = api.download_export(url).await.unwrap();
        assert_eq!(response.headers()["content-type"], "application/zip");
        assert_eq!(response.headers()["cache-control"], "no-store");
        Self::extract(&response.bytes().await.unwrap())
            .await
            .unwrap()
    }

    fn file(&self, path: &str) -> Option<Vec<u8>> {
        std::fs::read(self.0.path().join(path)).ok()
    }

    #[track_caller]
    fn json(&self, path: &str) -> Value {
        serde_json::from_slice(&self.file(path).expect(path)).unwrap()
    }

    /// Returns the value at `pointer` in each element of a list.
    #[track_caller]
    fn column(&self, path: &str, pointer: &str) -> Value {
        let list = self.json(path);
        let items = list.as_array().unwrap().iter();
        items.map(|item| item.pointer(pointer).cloned()).collect()
    }
}

/// Asserts that the download fails, and that what it received is not an archive.
async fn assert_aborted(response: reqwest::Result<Response>) {
    let Ok(mut response) = response else { return };
    assert_eq!(response.status(), 200);
    let mut received = Vec::new();
    while let Ok(chunk) = response.chunk().await {
        received.extend(chunk.expect("the response must not end normally"));
    }
    assert!(Export::extract(&received).await.is_none());
}

async fn put(api: &Api, user: &Api, what: &str) {
    api.call(&format!("PUT /users/{}/{what}", user.id()))
        .await
        .is(204);
}

async fn post(api: &Api, path: &str, text: &str) -> Value {
    api.send(&format!("POST {path}"), json!({"text": text}))
        .await
        .is(201)
}

/// Gives anna a friend, conversations, follow requests, mutes, and a user who blocks her.
async fn relate([anna, friend, pest, shy]: [&Api; 4]) {
    put(anna, friend, "follow").await;
    put(friend, anna, "follow").await;
    for peer in [friend, pest] {
        post(
            anna,
            &format!("/conversations/{}/messages", peer.id()),
            "hi",
        )
        .await;
        post(
            peer,
            &format!("/conversations/{}/messages", anna.id()),
            "ho",
        )
        .await;
    }
    for (api, user) in [(anna, shy), (shy, anna)] {
        user.send("PATCH /me/privacy", json!({"private": true}))
            .await
            .is(200);
        put(api, user, "follow").await;
    }
    put(anna, friend, "mute").await;
    put(shy, anna, "mute").await;
    put(pest, anna, "block").await;
    let key = &anna.get("/site").await["push_public_key"];
    let keys = json!({"p256dh": key, "auth": "A".repeat(22)});
    let device = json!({"endpoint": "https://a.example/", "keys": keys});
    anna.send("POST /me/push-subscriptions", device).await;
}

async fn download(url: &Value) -> bytes::Bytes {
    let response = reqwest::get(url.as_str().unwrap()).await.unwrap();
    response.bytes().await.unwrap()
}

#[tokio::test]
async fn an_export_has_the_users_data_and_hides_what_the_api_hides() {
    let (cluster, guest) = start(2).await;
    let anna = guest.register("anna").await;
    let friend = guest.register("friend").await;
    let pest = guest.register("pest").await;
    let shy = guest.register("shy").await;
    let own = anna.publish("mine").await;
    let other = friend.publish("theirs").await;
    let cover = download(&anna.get(&own).await["cover_url"]).await;
    let set_avatar = anna.request("PUT /me/avatar").body(cover.clone());
    anna.client.send(set_avatar).await.is(200);
    anna.call(&format!("PUT {other}/like")).await.is(204);
    let comment = post(&anna, &format!("{other}/comments"), "\"nice\" 好").await;
    post(&friend, &format!("{own}/comments"), "not anna's").await;
    relate([&anna, &friend, &pest, &shy]).await;
    anna.caption(&own, "en", "Said").await.is(204);
    let changes = json!({"audience": "private", "description": "More"});
    anna.send(&format!("PATCH {own}"), changes).await.is(200);

    for user in [&anna, &friend] {
        user.watch(&[&other], 2_000).await;
        user.watch(&[&other], 9_000).await;
    }
    super::discovery::settle(&cluster).await;
    let url = anna.export_url("secret-anna").await;
    let export = Export::of(&Api::new(cluster.nodes[1].client()), &url).await;

    let account = export.json("account.json");
    let me = anna.get("/me").await;
    for field in ["id", "name", "role", "privacy", "recovery_code_count"] {
        assert_eq!(account[field], me[field], "{field}");
    }
    let video = export.json(&format!(".{own}/video.json"));
    let fields = ["title", "audience", "description"].map(|it| &video[it]);
    assert_eq!(fields, ["mine", "private", "More"]);
    assert_eq!(video.get("trim_start_ms"), Some(&Value::Null));
    let captions = export.file(&format!(".{own}/captions.en.vtt"));
    assert!(captions.unwrap().ends_with(b"\nSaid\n"));
    let played = download(&anna.get(&own).await["play_url"]).await;
    assert_eq!(export.file(&format!(".{own}/video.mp4")).unwrap(), played);
    assert_eq!(export.file(&format!(".{own}/cover.jpg")).unwrap(), cover);
    assert!(
        export.file("avatar.jpg").is_some()
            && export.file(&format!(".{other}/video.json")).is_none()
    );
    let [with_friend, with_pest] =
        [&friend, &pest].map(|peer| format!("messages/{}.json", peer.id()));
    let expires = &anna.get("/me/sessions").await["items"][0]["expires_at"];
    let liked = json!([other.strip_prefix("/videos/")]);
    let kinds = json!(["liked", "left_early", "watched"]);
    for (path, pointer, expected) in [
        ("sessions.json", "/expires_at", json!([expires])),
        ("push.json", "/endpoint", json!(["https://a.example/"])),
        ("likes.json", "/video_id", liked),
        ("history.json", "/kind", kinds),
        ("comments.json", "/id", json!([id(&comment)])),
        ("comments.json", "/text", json!(["\"nice\" 好"])),
        ("following.json", "/name", json!(["friend"])),
        ("followers.json", "/name", json!(["friend"])),
        ("requests-sent.json", "/name", json!(["shy"])),
        ("requests-received.json", "/name", json!(["shy"])),
        ("blocks.json", "/id", json!([])),
        ("mutes.json", "/name", json!(["friend"])),
        ("notifications.json", "/actor/name", json!(["shy"])),
        (&with_friend, "/text", json!(["hi", "ho"])),
        (&with_friend, "/from/name", json!([null, "friend"])),
        (&with_pest, "/to", json!([{"id": pest.id(), "name": null}])),
    ] {
        assert_eq!(export.column(path, pointer), expected, "{path}");
    }
    let export = Export::of(&pest, &pest.export_url("secret-pest").await).await;
    assert_eq!(export.column("blocks.json", "/name"), json!(["anna"]));
}

#[tokio::test]
async fn an_export_has_the_videos_that_the_feed_remembers() {
    use model::video::recall::{RememberSeen, Seen};
    let (cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let seen = Seen([7, 5].map(VideoId).into());
    let users = vec![(UserId(anna.id().parse().unwrap()), 0, seen)];
    cluster.propose(RememberSeen { users }.into()).await;
    let export = Export::of(&anna, &anna.export_url("secret-anna").await).await;
    assert_eq!(export.column("seen.json", "/video_id"), json!(["7", "5"]));
}

#[tokio::test]
async fn an_export_marks_a_deleted_message_and_does_not_call_it_unread() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
    let messages = format!("/conversations/{}/messages", anna.id());
    post(&bert, &messages, "kept").await;
    let deleted = post(&bert, &messages, "deleted").await;
    let route = format!("DELETE {messages}/{}", id(&deleted));
    bert.call(&route).await.is(204);
    let export = Export::of(&anna, &anna.export_url("secret-anna").await).await;
    let path = format!("messages/{}.json", bert.id());
    assert_eq!(export.column(&path, "/deleted"), json!([false, true]));
    assert_eq!(export.column(&path, "/unread"), json!([true, false]));
}

#[tokio::test]
async fn slow_an_export_url_needs_the_password_and_can_be_revoked() {
    let (cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bob = guest.register("bob").await;
    let status = async |url: &str| guest.download_export(url).await.unwrap().status();
    let wrong = anna.send("POST /me/exports", json!({"password": "secret-bob"}));
    wrong.await.problem(403, "password_wrong", "password");
    anna.publish("one").await;
    anna.publish("two").await;
    let url = anna.export_url("secret-anna").await;
    for forged in [
        url.replace(&format!("/{}?", anna.id()), &format!("/{}?", bob.id())),
        url.replace("expires=1", "expires=2"),
        url.split_once("&signature").unwrap().0.to_owned(),
    ] {
        assert_eq!(status(&forged).await, 404, "{forged}");
    }

    // The downloads wait for the bucket, and occupy all slots of this address.
    cluster.blobs.set_down(true);
    let mut downloads = Vec::new();
    for _ in 0..8 {
        downloads.push(guest.download_export(&url).await.unwrap());
    }
    assert_eq!(status(&url).await, 503);
    let change = json!({"old_password": "secret-anna", "new_password": "secret-new"});
    anna.send("PUT /me/password", change).await.is(204);
    cluster.blobs.set_down(false);
    for download in downloads {
        assert_aborted(Ok(download)).await;
    }
    assert_eq!(status(&url).await, 404);

    let url = anna.export_url("secret-new").await;
    Export::of(&guest, &url).await;
    cluster.blobs.set_rejecting(true);
    assert_aborted(guest.download_export(&url).await).await;
    let deletion = anna.send("POST /me/deletion", json!({"password": "secret-new"}));
    assert_eq!(deletion.await.status, 202);
    assert_eq!(status(&url).await, 404);
}

#[tokio::test]
async fn a_suspended_user_gets_decisions_but_no_files_that_were_taken_down() {
    let (cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bob = guest.register("bob").await;
    let path = anna.publish("one").await;
    let video = anna.get(&path).await;
    for (api, user, text) in [(&anna, &bob, "by anna"), (&bob, &anna, "by bob")] {
        let report = json!({"user_id": user.id(), "category": "spam", "text": text});
        api.send("POST /reports", report).await.is(201);
    }
    let user = Subject::User(UserId(anna.id().parse().unwrap()));
    for (subject, measure) in [
        (
            Subject::Video(VideoId(id(&video).parse().unwrap())),
            Measure::TakeDown,
        ),
        (user, Measure::LegalHold),
        (user, Measure::Suspend(None)),
    ] {
        let decide = Decide {
            subject: Some(subject),
            appeal: None,
            measure,
            reason: "rule 3".into(),
            is_operator: true,
            version: None,
        };
        cluster.propose(decide.into()).await;
    }
    let actions = anna.get("/me/actions").await;
    let appeal = json!({"action_id": id(&actions["items"][0]), "text": "why?"});
    anna.send("POST /appeals", appeal).await.is(201);

    let export = Export::of(&guest, &anna.export_url("secret-anna").await).await;

    let account = export.json("account.json");
    assert_eq!(account["status"], "suspended");
    assert_eq!(account["usage"], anna.get("/me/usage").await);
    assert_eq!(
        export.json(&format!(".{path}/video.json"))["status"],
        "taken_down"
    );
    for file in ["video.mp4", "cover.jpg"] {
        assert_eq!(export.file(&format!(".{path}/{file}")), None);
    }
    assert_eq!(export.column("reports.json", "/text"), json!(["by anna"]));
    assert_eq!(
        export.column("decisions.json", "/kind"),
        json!(["suspend", "take_down"])
    );
    assert_eq!(
        export.column("decisions.json", "/appeal/text"),
        json!(["why?", null])
    );
}

#[tokio::test]
async fn an_export_has_the_pins_and_the_permission_to_save() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let own = anna.publish("mine").await;
    let change = json!({"downloads_enabled": true});
    anna.send(&format!("PATCH {own}"), change).await.is(200);
    anna.run(format!("PUT {own}/pin")).await;

    let export = Export::of(&guest, &anna.export_url("secret-anna").await).await;
    let video = export.json(&format!(".{own}/video.json"));
    assert_eq!(video["downloads_enabled"], true);
    let account = export.json("account.json");
    assert_eq!(account["pinned_video_ids"], json!([video["id"]]));
}

#[tokio::test]
async fn an_export_names_the_files_that_the_bucket_has_lost() {
    let (cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let own = anna.publish("mine").await;
    for key in cluster.blobs.keys() {
        cluster.blobs.delete(&key).await.unwrap();
    }
    let folder = own.trim_start_matches('/');
    let names = anna.exported_names("secret-anna", folder).await;
    let expected = [
        "cover.jpg.missing.txt",
        "video.json",
        "video.mp4.missing.txt",
    ];
    assert_eq!(names, expected);
}
