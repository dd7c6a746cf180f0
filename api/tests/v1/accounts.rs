//! Accounts, sessions and the caller's profile. Mail is tested in
//! `tests/tests/blackbox/http/accounts.rs`.
use reqwest::Method;
use serde_json::{Value, json};

use super::{Api, id, start};
use crate::support::client::{TestResponse, User};

impl Api {
    /// Returns a client with the token in `session`, a response to a registration or a login.
    pub(super) fn with_session(&self, session: &Value) -> Self {
        let user = User {
            id: id(&session["user"]).parse().unwrap(),
            token: session["token"].as_str().unwrap().to_owned(),
        };
        Self {
            user: Some(user),
            ..self.clone()
        }
    }

    /// Registers anna with the password `password 1`. Returns her client and her recovery codes.
    async fn sign_up(&self) -> (Self, Value) {
        let body = json!({"name": "anna", "password": "password 1"});
        let created = self.send("POST /users", body).await.is(201);
        (
            self.with_session(&created),
            created["recovery_codes"].clone(),
        )
    }

    async fn log_in(&self, password: &str) -> TestResponse {
        let body = json!({"name": "Anna", "password": password}).to_string();
        let request = self
            .request("POST /sessions")
            .header("user-agent", "Phone/1");
        self.client.send(request.body(body)).await
    }

    async fn reset(&self, name: &str, code: &Value, password: &str) -> TestResponse {
        let body = json!({"name": name, "code": code, "new_password": password});
        self.send("POST /password-resets", body).await
    }

    pub(super) async fn put_avatar(&self, image: Vec<u8>) -> TestResponse {
        self.client
            .send(self.request("PUT /me/avatar").body(image))
            .await
    }

    async fn is_logged_out(&self) {
        self.call("GET /me").await.problem(401, "token_invalid", "");
    }

    pub(super) async fn download(&self, url: &Value) -> (u16, Vec<u8>) {
        let url = reqwest::Url::parse(url.as_str().unwrap()).unwrap();
        let response = self
            .client
            .request(Method::GET, url.path())
            .send()
            .await
            .unwrap();
        (
            response.status().as_u16(),
            response.bytes().await.unwrap().to_vec(),
        )
    }
}

#[tokio::test]
async fn sessions_are_listed_and_ended() {
    let (_cluster, api) = start(1).await;
    let (anna, _) = api.sign_up().await;
    let short = json!({"name": "berta", "password": "1234567"});
    api.send("POST /users", short)
        .await
        .problem(400, "text_invalid", "password");
    let taken = json!({"name": "ANNA", "password": "12345678"});
    api.send("POST /users", taken)
        .await
        .problem(409, "name_taken", "name");
    api.log_in("password 2")
        .await
        .problem(401, "credentials_wrong", "");

    api.log_in("password 1").await.is(201);
    let phone = api.with_session(&api.log_in("password 1").await.is(201));
    let listed = phone.get("/me/sessions").await;
    let items = listed["items"].as_array().unwrap();
    assert_eq!(
        anna.list("/me/sessions", "/id").await,
        items.iter().map(id).collect::<Vec<_>>()
    );
    let current: Vec<_> = items.iter().filter(|it| it["current"] == true).collect();
    assert_eq!((items.len(), current.len()), (3, 1));
    assert_eq!(current[0]["user_agent"], "Phone/1");

    let end = format!("DELETE /me/sessions/{}", id(current[0]));
    api.register("berta")
        .await
        .call(&end)
        .await
        .problem(404, "session_not_found", "");
    anna.call(&end).await.is(204);
    phone.is_logged_out().await;
    anna.call("DELETE /me/sessions/current").await.is(204);
    anna.is_logged_out().await;
}

#[tokio::test]
async fn a_password_change_ends_the_other_sessions() {
    let (_cluster, api) = start(1).await;
    let (anna, _) = api.sign_up().await;
    let phone = api.with_session(&api.log_in("password 1").await.is(201));
    let change = |old: &str| json!({"old_password": old, "new_password": "password 2"});
    anna.send("PUT /me/password", change("wrong"))
        .await
        .problem(403, "password_wrong", "old_password");
    phone.get("/me").await;
    anna.send("PUT /me/password", change("password 1"))
        .await
        .is(204);
    phone.is_logged_out().await;
    anna.get("/me").await;
    api.log_in("password 1").await.is(401);
    api.log_in("password 2").await.is(201);
}

#[tokio::test]
async fn a_recovery_code_works_once_and_for_its_account() {
    let (_cluster, api) = start(1).await;
    let (anna, old) = api.sign_up().await;
    let replace = async |password: &str| {
        let request = anna
            .request("POST /me/recovery-codes")
            .header("idempotency-key", "same");
        anna.client
            .send(request.body(json!({"password": password}).to_string()))
            .await
    };
    replace("wrong")
        .await
        .problem(403, "password_wrong", "password");
    replace("password 1").await.is(201);
    // A retry after a lost response must return valid codes.
    let new = replace("password 1").await.is(201)["recovery_codes"].clone();
    api.register("berta").await;
    for (name, code) in [("anna", &old[0]), ("berta", &new[0]), ("nobody", &new[0])] {
        api.reset(name, code, "password 2")
            .await
            .problem(403, "invalid_code", "code");
    }
    api.reset("anna", &new[0], "short")
        .await
        .problem(400, "text_invalid", "new_password");
    api.reset("anna", &new[0], "password 2").await.is(204);
    anna.is_logged_out().await;
    api.reset("anna", &new[0], "password 3").await.is(403);
    let anna = api.with_session(&api.log_in("password 2").await.is(201));
    assert_eq!(anna.get("/me").await["recovery_code_count"], 7);
    api.send("POST /password-reset-requests", json!({"name": "anna"}))
        .await
        .problem(403, "mail_disabled", "");
}

#[tokio::test]
async fn a_profile_is_edited_and_shown_in_both_apis() {
    let (_cluster, api) = start(1).await;
    let (anna, _) = api.sign_up().await;
    anna.publish("one").await;
    let generated = api.get("/feeds/latest").await["items"][0]["author"]["avatar_url"].clone();
    api.client.get("/douyin/feed/").await.ok();
    anna.send(
        "PATCH /me",
        json!({"display_name": "Anna", "bio": "a \"b\"\nc"}),
    )
    .await
    .is(200);
    let me = anna
        .send("PATCH /me", json!({"display_name": ""}))
        .await
        .is(200);
    assert_eq!([&me["display_name"], &me["bio"]], ["", "a \"b\"\nc"]);

    anna.put_avatar(b"not an image".to_vec())
        .await
        .problem(400, "not_an_image", "body");
    anna.put_avatar(vec![0; (10 << 20) + 1])
        .await
        .problem(413, "too_large", "body");
    // Larger than the limit of other bodies.
    let (_, mut png) = api.download(&generated).await;
    png.extend(b"private".repeat(300_000));
    let uploaded = anna.put_avatar(png).await.is(200)["avatar_url"].clone();
    let (status, jpeg) = api.download(&uploaded).await;
    assert!(
        status == 200
            && jpeg.starts_with(b"\xff\xd8")
            && !jpeg.windows(7).any(|it| it == b"private")
    );

    // Both feeds were cached before the changes.
    let author = api.get("/feeds/latest").await["items"][0]["author"].clone();
    assert_eq!(
        [&author["avatar_url"], &author["bio"]],
        [&uploaded, &me["bio"]]
    );
    let author = api.client.get("/douyin/feed/").await.ok()["video_list"][0]["author"].clone();
    assert_eq!(
        [&author["avatar"], &author["signature"]],
        [&uploaded, &me["bio"]]
    );

    anna.call("DELETE /me/avatar").await.is(204);
    assert_eq!(anna.get("/me").await["avatar_url"], generated);
    assert_eq!(api.download(&uploaded).await.0, 404);
}
