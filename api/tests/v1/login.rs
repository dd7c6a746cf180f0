//! Second factors, recent logins and the scopes of API tokens. `tests/app/login.mjs` has passkeys.
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use model::cluster::setting::{ChangeSettings, SettingEdit};
use model::privacy::visibility::Role;
use model::time::Timestamp;
use raft::clock::{Clock, SystemClock};
use reqwest::Method;
use serde_json::{Value, json};
use totp_rs::{Builder, Secret};

use super::{Api, id, start};
use crate::support::client::{TestResponse, User};
use crate::support::node::Cluster;

const SCOPES: [&str; 4] = ["read", "write", "upload", "moderate"];

/// The wall clock stands still, so codes stay valid. Cluster time can skip this many seconds.
#[derive(Default)]
pub(super) struct SkippingClock(pub(super) AtomicU64);

impl Clock for SkippingClock {
    fn now(&self) -> Timestamp {
        Timestamp(1_000 * (1_800_000_000 + self.0.load(Ordering::Relaxed)))
    }

    fn since_boot(&self) -> Duration {
        SystemClock.since_boot() + Duration::from_secs(self.0.load(Ordering::Relaxed))
    }
}

/// An admin, anna, who has just activated an authenticator app.
struct Scene {
    cluster: Cluster,
    clock: Arc<SkippingClock>,
    anna: Api,
    secret: String,
    /// The recovery codes from before the activation, and from its response.
    codes: [Value; 2],
}

impl Scene {
    async fn new() -> Self {
        let clock = Arc::new(SkippingClock::default());
        let cluster = Cluster::with_clock(clock.clone()).await;
        let anna = Api::new(cluster.client())
            .register_as(&cluster, "anna", Role::Admin)
            .await;
        let begun = anna
            .send("POST /me/totp", json!({"password": "secret-anna"}))
            .await
            .is(201);
        let secret = begun["secret"].as_str().unwrap().to_owned();
        let uri = format!("otpauth://totp/yin:anna%40127%2E0%2E0%2E1?secret={secret}&issuer=yin");
        assert_eq!(begun["uri"], uri);
        let scene = Self {
            cluster,
            clock,
            anna,
            secret,
            codes: Default::default(),
        };
        // An unfinished enrolment locks nobody out.
        scene.log_in("").await.is(201);
        let activate = |code| scene.anna.send("PUT /me/totp", json!({"code": code}));
        activate(scene.code(2))
            .await
            .problem(403, "invalid_code", "code");
        let password = json!({"password": "secret-anna"});
        let old = scene.anna.send("POST /me/recovery-codes", password).await;
        let codes = [old.is(201), activate(scene.code(-1)).await.is(200)];
        Self { codes, ..scene }
    }

    fn code(&self, steps: i64) -> String {
        let totp = Builder::new().with_secret(Secret::try_from_base32(&self.secret).unwrap());
        let time = (self.clock.now().0 / 1_000).strict_add_signed(30 * steps);
        totp.build().unwrap().generate(time).to_string()
    }

    async fn log_in(&self, code: &str) -> TestResponse {
        let body = json!({"name": "anna", "password": "secret-anna", "code": code});
        self.anna.send("POST /sessions", body).await
    }
}

impl Api {
    pub(super) async fn api_token(&self, name: &str, scopes: &[&str]) -> (Self, Value) {
        let body = json!({"name": "bot", "scopes": scopes, "password": format!("secret-{name}")});
        let created = self.send("POST /me/tokens", body).await.is(201);
        let token = created["token"].as_str().unwrap().to_owned();
        let user = self.user.clone().map(|user| User { token, ..user });
        (
            Self {
                user,
                ..self.clone()
            },
            created,
        )
    }
}

#[tokio::test]
async fn every_login_needs_the_second_factor_once() {
    let scene = Scene::new().await;
    let client = scene.cluster.client();
    let douyin = async |code: &str| {
        client
            .post(&format!(
                "/douyin/user/login/?username=anna&password=secret-anna{code}"
            ))
            .await
    };
    scene
        .log_in("")
        .await
        .problem(401, "second_factor_required", "code");
    douyin("").await.rejected(2014);
    for used_or_distant in [-1, 2] {
        scene
            .log_in(&scene.code(used_or_distant))
            .await
            .problem(403, "invalid_code", "code");
    }
    let code = scene.code(0);
    scene
        .log_in(&format!(" {} {}", &code[..3], &code[3..]))
        .await
        .is(201);
    douyin(&code).await.rejected(2009);
    douyin(&scene.code(1)).await.ok();

    let [old, codes] = &scene.codes;
    let old = old["recovery_codes"][0].as_str().unwrap();
    scene.log_in(old).await.is(403);
    let [first, second] = [0, 1].map(|at| codes["recovery_codes"][at].as_str().unwrap());
    let reset = json!({"name": "anna", "code": first, "new_password": "secret-anna"});
    scene
        .anna
        .send("POST /password-resets", reset)
        .await
        .is(204);
    for (code, status) in [("", 401), (first, 403), (second, 201), (second, 403)] {
        scene.log_in(code).await.is(status);
    }
}

#[tokio::test]
async fn a_right_password_does_not_renew_the_guesses_of_a_code() {
    let scene = Scene::new().await;
    for guess in 0.. {
        assert!(guess < 40, "guessing is not limited");
        let password = json!({"password": "secret-anna"});
        scene.anna.send("POST /me/exports", password).await.is(201);
        if scene.log_in("wrong").await.status == 429 {
            break;
        }
    }
}

#[tokio::test]
async fn a_code_that_is_appended_to_the_password_counts_as_a_guess() {
    let scene = Scene::new().await;
    let wrong = json!({"name": "anna", "password": format!("secret-anna{}", scene.code(5))});
    for guess in 0.. {
        assert!(guess < 40, "guessing is not limited");
        scene.log_in("").await.is(401);
        if scene
            .anna
            .send("POST /sessions", wrong.clone())
            .await
            .status
            == 429
        {
            break;
        }
    }
}

#[tokio::test]
async fn sensitive_changes_need_a_recent_login() {
    let scene = Scene::new().await;
    let anna = &scene.anna;
    let ben = scene.anna.register("ben").await;
    scene.clock.0.fetch_add(11 * 60, Ordering::Relaxed);
    let new = scene.log_in(&scene.code(0)).await.is(201);
    let changes = [
        (
            format!("PUT /users/{}/role", ben.id()),
            json!({"role": "moderator"}),
        ),
        (
            "POST /me/recovery-codes".to_owned(),
            json!({"password": "secret-anna"}),
        ),
        ("DELETE /me/totp".to_owned(), json!({})),
    ];
    for (route, body) in changes.clone() {
        anna.send(&route, body)
            .await
            .problem(403, "login_too_old", "");
    }
    let confirmation = json!({"token": new["token"]});
    ben.send("POST /me/session-confirmations", confirmation.clone())
        .await
        .is(404);
    anna.send("POST /me/session-confirmations", confirmation)
        .await
        .is(204);
    for (route, body) in changes {
        let got = anna.send(&route, body).await;
        assert!(got.status.is_success(), "{route}: {}", got.text);
    }
    scene.log_in("").await.is(201);
}

#[tokio::test]
async fn a_role_needs_a_second_factor_and_a_scope_on_every_path() {
    let Scene { cluster, anna, .. } = Scene::new().await;
    let ben = anna.register_as(&cluster, "ben", Role::Moderator).await;
    let video = anna.register("cleo").await.publish("evidence").await;
    let action =
        json!({"kind": "take_down", "video_id": video.strip_prefix("/videos/"), "reason": "a"});
    ben.send("POST /moderation/actions", action).await.is(201);
    let sees = async |api: &Api| {
        let token = &api.user.as_ref().unwrap().token;
        let id = &video["/videos/".len()..];
        let comments = api
            .client
            .get(&format!(
                "/douyin/comment/list/?video_id={id}&token={token}"
            ))
            .await;
        [
            api.call(&format!("GET {video}")).await.status == 200,
            comments.code() == 0,
        ]
    };
    assert_eq!(sees(&ben).await, [true; 2]);
    assert_eq!(
        sees(&ben.api_token("ben", &["read"]).await.0).await,
        [false; 2]
    );
    let (bot, _) = ben.api_token("ben", &["read", "moderate"]).await;
    assert_eq!(sees(&bot).await, [true; 2]);

    let name = "login.staff_second_factor".to_owned();
    let value = "true".to_owned();
    let edits = vec![SettingEdit {
        name,
        value,
        seen: 0,
    }];
    let author = String::new();
    let reason = String::new();
    cluster
        .propose(
            ChangeSettings {
                edits,
                author,
                reason,
            }
            .into(),
        )
        .await;
    for api in [&ben, &bot] {
        api.call("GET /moderation/stats")
            .await
            .problem(403, "staff_second_factor", "");
        assert_eq!(sees(api).await, [false; 2]);
    }
    assert_eq!(ben.get("/me").await["needs_second_factor"], true);
    anna.get("/moderation/stats").await;
    assert_eq!(sees(&anna).await, [true; 2]);
}

#[tokio::test]
async fn a_token_is_listed_apart_from_sessions_until_it_is_revoked() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let (bot, created) = anna.api_token("anna", &["upload", "read"]).await;
    bot.publish("by a script").await;
    let listed = anna.get("/me/tokens").await;
    assert_eq!(listed["items"][0]["scopes"], json!(["read", "upload"]));
    assert_eq!(
        (
            id(&listed["items"][0]),
            listed["items"][0].get("expires_at")
        ),
        (id(&created), None)
    );
    assert_eq!(anna.list("/me/sessions", "/id").await.len(), 1);
    anna.call(&format!("DELETE /me/tokens/{}", id(&created)))
        .await
        .is(204);
    bot.call("GET /me").await.problem(401, "token_invalid", "");
}

/// Sends every route of both APIs with each single scope, for each role.
#[tokio::test]
async fn slow_every_route_enforces_its_scope_for_every_role() {
    let (cluster, guest) = start(1).await;
    let document = guest.get("/openapi.json").await;
    for role in Role::ALL {
        // The tokens outlive the role with which they were created.
        let name = format!("a-{}", role.name());
        let user = guest.register_as(&cluster, &name, Role::Moderator).await;
        let mut tokens = Vec::new();
        for scope in SCOPES {
            tokens.push((
                scope,
                user.api_token(&name, &[scope]).await.0.user.unwrap().token,
            ));
        }
        user.decide(&cluster, model::moderation::action::Measure::SetRole(role))
            .await;
        for (method, path, needed) in api::route_scopes().filter(|it| it.2 != "public") {
            let described = &document["paths"][path][method.to_lowercase()];
            assert!(
                described.is_null() || described["x-scope"] == needed,
                "{path}"
            );
            assert!(
                needed != "read" || method == "GET",
                "{method} {path} may write"
            );
            let needed_role = &described["security"][0]["bearer"][0];
            let needed_role = Role::ALL.into_iter().find(|it| *needed_role == it.name());
            for (scope, token) in &tokens {
                let (code, text) = probe(&guest, method, path, token).await;
                let context = format!("{method} {path} with {scope} as {role:?}: {text}");
                assert_eq!(code == 2016, *scope != needed, "{context}");
                let is_named = text.contains(&format!("`{needed}`")) || method == "HEAD";
                assert!(
                    code != 2016 || is_named || !SCOPES.contains(&needed),
                    "{context}"
                );
                let lacks_role = needed_role.is_some_and(|it| role < it);
                assert_eq!(code == 2040, *scope == needed && lacks_role, "{context}");
            }
        }
    }
}

/// Returns the error code and the body of the response to a request about objects that do not exist.
async fn probe(api: &Api, method: &str, path: &str, token: &str) -> (u64, String) {
    let parts = path
        .split('/')
        .map(|it| if it.starts_with('{') { "7" } else { it });
    let query =
        "?name=a&q=a&user_id=7&to_user_id=7&video_id=7&action_type=1&comment_text=a&content=a";
    let path = parts.collect::<Vec<_>>().join("/") + query;
    let request = api
        .client
        .request(Method::from_bytes(method.as_bytes()).unwrap(), &path);
    let request = request
        .header("tus-resumable", "1.0.0")
        .header("content-type", "multipart/form-data; boundary=x");
    let response = request.bearer_auth(token).send().await.unwrap();
    if path.starts_with("/v1/events") && response.status() == 200 {
        return (0, String::new());
    }
    let is_forbidden_head = method == "HEAD" && response.status() == 403;
    let text = response.text().await.unwrap();
    let body: Value = serde_json::from_str(&text).unwrap_or_default();
    let code = body["code"].as_u64().or(body["status_code"].as_u64());
    (
        code.unwrap_or(if is_forbidden_head { 2016 } else { 0 }),
        text,
    )
}
