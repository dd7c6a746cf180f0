//! Changes of the user name.
use model::moderation::action::Measure;
use model::privacy::visibility::Role;
use reqwest::multipart::{Form, Part};
use serde_json::json;

use super::site::set;
use super::visibility::path;
use super::{Api, id, start};
use crate::support::client::TestResponse;
use crate::support::clip::H264;

/// `first` is the name with which the user registered.
async fn rename(user: &Api, first: &str, name: &str) -> TestResponse {
    let body = json!({"name": name, "password": format!("secret-{first}")});
    user.send("PUT /me/name", body).await
}

async fn log_in(api: &Api, name: &str, password: &str) -> TestResponse {
    let body = json!({"name": name, "password": password});
    api.send("POST /sessions", body).await
}

#[tokio::test]
async fn no_read_route_shows_the_old_name_and_nobody_can_take_it() {
    let (_cluster, api) = start(1).await;
    let anna = api.register("annabel").await;
    let ben = api.register("ben").await;
    let video = anna.publish("dunes #t").await;
    let comments = format!("POST {video}/comments");
    let comment = anna.send(&comments, json!({"text": "@ben"})).await.is(201);
    anna.run(format!("PUT /users/{}/follow", ben.id())).await;
    ben.run(format!("PUT /users/{}/follow", anna.id())).await;
    ben.run(format!("PUT {video}/bookmark")).await;
    let video = video.trim_start_matches("/videos/");
    let showing_old_name = async |current: &str| {
        let mut found = Vec::new();
        for route in api::read_routes() {
            let Some(path) = path(route, &anna.id(), current, video, id(&comment)) else {
                continue;
            };
            for viewer in [&api, &anna, &ben] {
                if viewer.fetch(&path).await.text.contains("annabel") {
                    found.push(route);
                }
            }
        }
        found
    };
    // This also fills the caches.
    let before = showing_old_name("annabel").await;
    for route in ["/douyin/feed", "/v1/feeds/latest", "/v1/notifications"] {
        assert!(before.contains(&route), "{route}: {before:?}");
    }

    let me = rename(&anna, "annabel", " Zora ").await.is(200);
    assert_eq!(me["name"], "Zora");
    assert!(me["next_name_change_at"].is_string());
    assert_eq!(showing_old_name("zora").await, [""; 0]);
    assert_eq!(api.fetch("/@annabel").await.status, 404);
    assert_eq!(api.get("/users?name=annabel").await["items"], json!([]));
    assert_eq!(anna.list("/search/users?q=zor", "/name").await, ["Zora"]);
    assert_eq!(anna.list("/search/users?q=annabel", "/name").await, [""; 0]);
    log_in(&api, "annabel", "secret-annabel").await.is(401);
    log_in(&api, "zora", "secret-annabel").await.is(201);
    for (name, error) in [
        ("ANNABEL", "name_taken"),
        ("\u{430}nnabel", "name_confusable"),
        ("z\u{43e}ra", "name_confusable"),
        ("admin", "name_reserved"),
    ] {
        let body = json!({"name": name, "password": "password 1"});
        api.send("POST /users", body)
            .await
            .problem(409, error, "name");
        rename(&ben, "ben", name).await.problem(409, error, "name");
    }
    // A retry after a lost response succeeds.
    rename(&anna, "annabel", "Zora").await.is(200);
    rename(&anna, "annabel", "third")
        .await
        .problem(429, "name_changed_recently", "");
}

#[tokio::test]
async fn a_name_may_resemble_only_its_users_own() {
    let (_cluster, api) = start(1).await;
    api.register("bob").await;
    api.register("mei").await;
    for (old, new, status) in [
        ("josé", "José", 200),
        ("\u{430}na", "ana", 200),
        ("eva", "ev\u{430}", 200),
        ("b0b", "b\u{43e}b", 409),
        ("rnei", "m\u{435}i", 409),
        ("вов", "ВОВ", 409),
    ] {
        let user = api.register(old).await;
        assert_eq!(rename(&user, old, new).await.status, status, "{old}");
    }
}

#[tokio::test]
async fn the_owner_recovers_an_account_that_a_thief_has_renamed() {
    let (_cluster, api) = start(1).await;
    let anna = api.register("anna").await;
    let body = json!({"password": "secret-anna"});
    let codes = anna.send("POST /me/recovery-codes", body).await.is(201);
    rename(&anna, "guess", "stolen")
        .await
        .problem(403, "password_wrong", "password");
    rename(&anna, "anna", "stolen").await.is(200);
    let body =
        json!({"name": "anna", "code": codes["recovery_codes"][0], "new_password": "password 2"});
    api.send("POST /password-resets", body).await.is(204);
    let session = log_in(&api, "anna", "password 2").await.is(201);
    assert_eq!(session["user"]["name"], "stolen");

    let anna = anna.with_session(&session);
    assert_eq!(anna.get("/me").await["can_restore_name"], true);
    let change = |name| json!({"name": name, "password": "password 2"});
    anna.send("PUT /me/name", change("third"))
        .await
        .problem(429, "name_changed_recently", "");
    let me = anna.send("PUT /me/name", change("anna")).await.is(200);
    assert_eq!(me["can_restore_name"], false);
}

#[tokio::test]
async fn reserved_names_that_were_stored_with_other_separators_apply() {
    let (cluster, api) = start(1).await;
    let anna = api.register("anna").await;
    set(&cluster, &[("names.reserved", "boss、chief;owner")]).await;
    for name in ["chief", "owner"] {
        let renamed = rename(&anna, "anna", name).await;
        renamed.problem(409, "name_reserved", "name");
    }
}

#[tokio::test]
async fn the_owner_regains_a_reserved_name_after_a_thief_and_a_moderator() {
    let (cluster, api) = start(1).await;
    let anna = api.register("anna").await;
    let warden = api.register("warden").await;
    let ada = api.register("ada").await;
    warden
        .decide(&cluster, Measure::SetRole(Role::Moderator))
        .await;
    ada.decide(&cluster, Measure::SetRole(Role::Admin)).await;
    set(&cluster, &[("names.reserved", "anna")]).await;
    let body = json!({"password": "secret-anna"});
    let codes = anna.send("POST /me/recovery-codes", body).await.is(201);
    rename(&anna, "anna", "cheap_pills").await.is(200);
    let body = json!({"kind": "reset_name", "user_id": anna.id(), "reason": "r"});
    warden.send("POST /moderation/actions", body).await.is(201);
    rename(&anna, "anna", "anna")
        .await
        .problem(409, "name_reserved", "name");
    rename(&anna, "anna", "more_pills").await.is(200);
    let form = Form::new()
        .part("file", Part::bytes(H264))
        .text("title", "pills")
        .text("publish_at", "2999-01-01T00:00:00.000Z");
    let video = anna.upload(form).await.is(201);

    let body =
        json!({"name": "anna", "code": codes["recovery_codes"][0], "new_password": "password 2"});
    api.send("POST /password-resets", body).await.is(204);
    let search = "/moderation/users?q=anna";
    assert_eq!(ada.list(search, "/user/name").await, ["more_pills"]);
    assert_eq!(warden.list(search, "/user/name").await, [""; 0]);
    let anna = anna.with_session(&log_in(&api, "anna", "password 2").await.is(201));
    let change = |name| json!({"name": name, "password": "password 2"});
    anna.send("PUT /me/name", change("cheap_pills"))
        .await
        .problem(409, "name_taken", "name");
    let me = anna.send("PUT /me/name", change("anna")).await.is(200);
    assert_eq!(me["recovery"]["video_ids"], json!([video["id"]]));
    assert_eq!(me["recovery"]["secured"], false);
    let stopped = anna.get(&format!("/videos/{}", id(&video))).await;
    assert_eq!(stopped["audience"], "private");
    assert!(stopped["publish_at"].is_null());
}

#[tokio::test]
async fn former_names_share_one_count_of_wrong_passwords() {
    let (cluster, api) = start(1).await;
    let anna = api.register("anna").await;
    rename(&anna, "anna", "second").await.is(200);
    anna.decide(&cluster, Measure::ResetName).await;
    let body = json!({"old_password": "secret-anna", "new_password": "password 2"});
    anna.send("POST /me/security-reset", body).await.is(201);
    log_in(&api, "anna", "password 2").await.is(201);
    let mut guesses = 0;
    while log_in(&api, ["anna", "second"][guesses % 2], "guess")
        .await
        .status
        == 401
    {
        guesses += 1;
        // A known address has 20 tries, so separate counts would allow 40.
        assert!(guesses < 30);
    }
}

#[tokio::test]
async fn a_user_logs_in_after_a_reset_and_regains_the_name_on_appeal() {
    let (cluster, api) = start(1).await;
    let anna = api.register("anna").await;
    let warden = api.register("warden").await;
    warden
        .decide(&cluster, Measure::SetRole(Role::Moderator))
        .await;
    let body = json!({"kind": "reset_name", "user_id": anna.id(), "reason": "r"});
    let action = warden.send("POST /moderation/actions", body).await.is(201);
    let session = log_in(&api, "anna", "secret-anna").await.is(201);
    assert_eq!(session["user"]["name"], format!("user{}", anna.id()));
    assert_eq!(anna.get("/me").await["name_reset"], true);
    assert_eq!(anna.list("/me/actions", "/kind").await, ["reset_name"]);
    assert_eq!(api.fetch("/@anna").await.status, 404);
    rename(&anna, "anna", "anna").await.is(409);
    rename(&anna, "anna", "meanwhile").await.is(200);
    log_in(&api, "anna", "secret-anna").await.is(401);

    let body = json!({"action_id": id(&action), "text": "t"});
    anna.send("POST /appeals", body).await.is(201);
    let body = json!({"kind": "restore", "action_id": id(&action), "reason": "r"});
    warden.send("POST /moderation/actions", body).await.is(201);
    assert_eq!(rename(&anna, "anna", "anna").await.is(200)["name"], "anna");
}
