//! What one account can add to the log and the bucket. With `--nocapture`, the sweep prints each route's bytes.
use std::time::Instant;

use api_common::limits::rate_limit::{PUBLIC_WRITE_LIMIT, UNIT_BYTES};
use api_common::options::{Rate, RateLimits};
use expect_test::expect_file;
use model::engine::command::Reply;
use model::moderation::action::Measure;
use model::privacy::visibility::Role;
use model::social::comment::AddComment;
use model::video::upload::CreateUpload;
use model::video::{BlobRef, Publish};
use reqwest::RequestBuilder;
use reqwest::multipart::{Form, Part};
use serde_json::{Value, json};
use storage::log::LogStore as _;

use super::{Api, id};
use crate::support::client::{TestResponse, with_form};
use crate::support::clip::H264;
use crate::support::node::{Cluster, options};

const IMAGE: &[u8] = include_bytes!("../../web/icons/icon-180.png");
/// The most that one counted write may add to the log: its operation, and the other fields of the entry.
const COUNTED_BYTES_MAX: u64 = UNIT_BYTES + 128;
/// The same for a login or an upload, which have limits of their own.
const OTHER_BYTES_MAX: u64 = 1_500;
const BURST: u32 = 4;
/// The routes that count against the limit of logins, registrations or uploads, and not against the write limit.
const OTHERWISE_LIMITED: [&str; 10] = [
    "/douyin/publish/action",
    "/douyin/user/login",
    "/douyin/user/register",
    "/v1/me/password",
    "/v1/me/recovery-codes",
    "/v1/me/security-reset",
    "/v1/sessions",
    "/v1/uploads",
    "/v1/users",
    "/v1/videos",
];

/// An admin with a video, a comment, an upload and a decision to appeal against, who has not used any limit.
struct Member {
    api: Api,
    name: String,
    peer: String,
    video: String,
    comment: String,
    decision: Value,
}

/// Starts a node that allows each user `burst` writes, and then one a second.
async fn start(burst: u32) -> (Cluster, Api) {
    let rate = Rate {
        per_second: 1,
        burst,
    };
    let mut options = options();
    options.limits.write_per_user = rate;
    options.limits.upload_per_user = rate;
    options.limits.login_per_address = rate;
    options.trusted_proxies = vec!["127.0.0.1".to_owned()];
    let cluster = Cluster::with(1, options).await;
    let guest = Api::new(cluster.client());
    (cluster, guest)
}

fn log_bytes(cluster: &Cluster) -> u64 {
    let log = &cluster.first().log;
    log.bytes(0..log.status().last.unwrap() + 1)
}

fn preset() -> Rate {
    let (per_second, burst) = PUBLIC_WRITE_LIMIT.split_once('/').unwrap();
    Rate {
        per_second: per_second.parse().unwrap(),
        burst: burst.parse().unwrap(),
    }
}

/// Returns a text with four bytes in each character.
fn text(characters: u64) -> String {
    (0..characters).map(|_| '𠀀').collect()
}

fn captions(kilobytes: u64) -> String {
    let cue = |it| {
        format!(
            "00:00:01,{it:02}0 --> 00:00:01,{it:02}9\n{it}{}\n\n",
            text(248)
        )
    };
    (0..kilobytes).map(cue).collect()
}

impl Member {
    async fn new(cluster: &Cluster, guest: &Api, name: &str) -> Self {
        let api = guest.register_as(cluster, name, Role::Admin).await;
        let token = Some(&api.user.as_ref().unwrap().token[..]);
        let blob = |kind| BlobRef {
            key: format!("{kind}/{name}"),
            bytes: 50_000,
            ..BlobRef::default()
        };
        let publish = Publish {
            video: blob("v"),
            cover: blob("c"),
            ..Publish::default()
        };
        let Reply::Published { video, .. } = cluster.propose_as(token, publish.into()).await.reply
        else {
            panic!("no video");
        };
        let comment = AddComment {
            video,
            text: text(1),
        };
        let Reply::Commented { comment } = cluster.propose_as(token, comment.into()).await.reply
        else {
            panic!("no comment");
        };
        let upload = CreateUpload {
            upload: 1,
            length: None,
            metadata: String::new(),
            lifetime_ms: 3_600_000,
        };
        cluster.propose_as(token, upload.into()).await;
        api.decide(cluster, Measure::ResetBio).await;
        Self {
            name: name.to_owned(),
            peer: guest.register(&format!("{name}peer")).await.id(),
            video: video.to_string(),
            comment: comment.id.to_string(),
            decision: api.get("/me/actions").await["items"][0]["id"].clone(),
            api,
        }
    }

    async fn put(&self, path: &str, body: impl Into<reqwest::Body>) -> TestResponse {
        let request = self.api.request(&format!("PUT {path}")).body(body);
        self.api.client.send(request).await
    }

    /// Writes captions with the key `used`, which leaves this member in debt for about four minutes.
    async fn run_into_debt(&self) {
        let request = self.request("PUT", "/v1/videos/{id}/captions/{language}");
        let request = request.header("Idempotency-Key", "used").body(captions(63));
        self.api.client.send(request).await.is(204);
    }

    /// Returns the seconds for which the write limit rejects a like.
    async fn wait_s(&self) -> u64 {
        let like = self.request("PUT", "/v1/videos/{id}/like");
        let rejected = self.api.client.send(like).await;
        rejected.is(429);
        rejected.header("retry-after").unwrap().parse().unwrap()
    }

    /// Returns a request without a body, whose path names this member's objects.
    fn request(&self, method: &str, pattern: &str) -> RequestBuilder {
        let path = pattern
            .replace("videos/{id}", &format!("videos/{}", self.video))
            .replace("uploads/{id}", "uploads/1")
            .replace("sessions/{id}", "sessions/current")
            .replace("{id}", &self.peer)
            .replace("{user_id}", &self.peer)
            .replace("{comment_id}", &self.comment)
            .replace("{language}", "en")
            .replace("{name}", "site.privacy");
        let request = self.api.client.request(method.parse().unwrap(), &path);
        request.bearer_auth(&self.api.user.as_ref().unwrap().token)
    }

    fn patch(&self, method: &str, offset: u64, chunk: &'static [u8]) -> RequestBuilder {
        self.request(method, "/v1/uploads/{id}")
            .header("Tus-Resumable", "1.0.0")
            .header("X-HTTP-Method-Override", "PATCH")
            .header("Content-Type", "application/offset+octet-stream")
            .header("Upload-Offset", offset)
            .body(chunk)
    }

    /// Returns the request for a route that logs the most. `number` counts the earlier ones.
    fn largest(&self, site: &Site, (method, path): (&str, &str), number: u64) -> RequestBuilder {
        let request = self.request(method, path).header("Tus-Resumable", "1.0.0");
        let form = |file: &'static str| {
            Form::new()
                .text("title", text(100))
                .part(file, Part::bytes(H264))
        };
        match (method, path) {
            ("PUT", "/v1/me/avatar" | "/v1/admin/icon") => request.body(IMAGE),
            ("PUT", "/v1/videos/{id}/captions/{language}") => request.body(captions(63)),
            (_, "/v1/videos") => request.multipart(form("file").text("description", text(2_200))),
            (_, "/douyin/user/register") => {
                request.query(&[("username", "new"), ("password", "password")])
            }
            (_, "/douyin/publish/action") => request.multipart(form("data")),
            (_, "/v1/uploads") => request
                .header("Upload-Length", 9)
                .header("Upload-Metadata", "m".repeat(2_048)),
            ("PATCH" | "POST", "/v1/uploads/{id}") => self.patch(method, number, b"a"),
            ("DELETE", "/v1/me/push-subscriptions") => request.query(&[("endpoint", text(512))]),
            _ if path.starts_with("/douyin/") => with_form(
                request,
                &[
                    ("username", &self.name[..]),
                    ("password", &format!("secret-{}", self.name)),
                    ("action_type", "1"),
                    ("video_id", &self.video),
                    ("to_user_id", &self.peer),
                    ("comment_text", &text(500)),
                    ("content", &text(500)),
                ],
            ),
            _ => {
                let body = &site.document["paths"][path][method.to_lowercase()]["requestBody"];
                let Some(name) = body["content"]["application/json"]["schema"]["$ref"].as_str()
                else {
                    return request;
                };
                let schema = site.document.pointer(&name[1..]).unwrap();
                let members = schema["properties"].as_object().unwrap().keys();
                let members =
                    members.filter_map(|it| Some((it.clone(), self.value(site, schema, it)?)));
                request.body(members.collect::<Value>().to_string())
            }
        }
    }

    /// Returns the largest value for the member `name` of `schema`, or `None` to omit it.
    fn value(&self, site: &Site, schema: &Value, name: &str) -> Option<Value> {
        let member = &schema["properties"][name];
        let is_required = schema["required"]
            .as_array()
            .is_some_and(|it| it.contains(&json!(name)));
        Some(match (name, member["maxLength"].as_u64()) {
            ("password" | "old_password", _) => json!(format!("secret-{}", self.name)),
            ("name", None) | ("handle", _) => json!(self.name),
            // A registration has taken the usual text.
            ("name", Some(characters))
                if *schema == site.document["components"]["schemas"]["NameChange"] =>
            {
                json!(text(characters - 1) + "𠀁")
            }
            (_, Some(characters)) => json!(text(characters)),
            ("user_id", _) => json!(self.peer),
            ("action_id", _) if is_required => self.decision.clone(),
            ("emoji", _) => json!("👍"),
            ("user_ids" | "member_ids", _) => json!([self.peer]),
            ("token", _) => json!(self.api.user.as_ref().unwrap().token),
            ("views", _) => json!([{"video_id": self.video, "watched_ms": 60_000}]),
            ("muted_words", _) => (0..100).map(|it| format!("{it}{}", text(48))).collect(),
            ("endpoint", _) => json!(format!("https://a.example/{}", "a".repeat(2_000))),
            ("keys", _) => json!({"p256dh": site.push_key, "auth": "A".repeat(22)}),
            ("value", _) => json!(text(8_000)),
            ("language", _) => json!("en"),
            ("category", _) => json!("spam"),
            ("kind", _) => json!("reset_bio"),
            ("role", _) => json!("moderator"),
            ("scopes", _) => json!(["read"]),
            _ if !is_required => return None,
            _ if member["type"] == "integer" => json!(0),
            _ => json!("1"),
        })
    }
}

/// The node of the sweep.
struct Site {
    cluster: Cluster,
    /// The OpenAPI document.
    document: Value,
    push_key: Value,
    /// How many client addresses have been used.
    addresses: u32,
}

impl Site {
    /// Sends the largest request of a route from a new address. Returns the response, and the bytes that it logged.
    async fn send(
        &mut self,
        member: &Member,
        route: (&str, &str),
        number: u64,
        key: &str,
    ) -> (TestResponse, u64) {
        self.addresses += 1;
        let address = std::net::Ipv4Addr::from(10 << 24 | self.addresses);
        let request = member
            .largest(self, route, number)
            .header("X-Forwarded-For", address.to_string())
            .header("Idempotency-Key", key)
            .header("User-Agent", "a".repeat(1_000));
        let before = log_bytes(&self.cluster);
        let got = member.api.client.send(request).await;
        api::views::flush(&self.cluster.first().app).await.unwrap();
        (got, log_bytes(&self.cluster) - before)
    }

    /// Repeats a request with a used key, beyond the write limit. Returns the number of repeats that entered the log.
    async fn logged_beyond_the_limit(&mut self, member: &Member, route: (&str, &str)) -> u64 {
        member.run_into_debt().await;
        let mut logged = 0;
        for _ in 0..3 * BURST {
            match self.send(member, route, 0, "used").await {
                (_, 0) => break,
                _ => logged += 1,
            }
        }
        logged
    }

    /// Repeats a request, each time from another address, and checks its log bytes against the limits. Returns the
    /// bytes of the largest one.
    async fn measure(&mut self, member: &Member, route: (&str, &str)) -> u64 {
        let started = Instant::now();
        let mut sizes = Vec::new();
        let unit_bytes = match route.1 {
            "/v1/sessions"
            | "/v1/me/recovery-codes"
            | "/douyin/user/login"
            | "/v1/videos"
            | "/douyin/publish/action" => OTHER_BYTES_MAX,
            _ => COUNTED_BYTES_MAX,
        };
        for number in 0..3 * u64::from(BURST) {
            let (got, bytes) = self.send(member, route, number, &number.to_string()).await;
            if bytes == 0 {
                assert_ne!(got.status, 431, "{route:?} has not reached its handler");
                println!(
                    "{route:?}: {sizes:?}, and then {} {:.160}",
                    got.status, got.text
                );
                break;
            }
            assert!(
                got.status.is_success() || bytes <= COUNTED_BYTES_MAX,
                "{route:?} logs a rejected command of {bytes} bytes"
            );
            sizes.push(bytes);
        }
        // Each of these requests changes the state, so one is a withdrawal.
        let withdrawals = u64::from(route == ("DELETE", "/v1/me/history"));
        let allowed = u64::from(BURST) + started.elapsed().as_secs() + withdrawals;
        assert!(
            sizes.len() as u64 <= allowed,
            "{route:?} is not limited: {sizes:?}"
        );
        // The last one may leave its user in debt.
        let paid: u64 = sizes.iter().rev().skip(1).sum();
        assert!(
            paid <= allowed * unit_bytes,
            "{route:?} does not count its bytes: {sizes:?}"
        );
        sizes.into_iter().max().unwrap_or(0)
    }
}

#[tokio::test]
async fn slow_no_write_route_logs_more_than_it_is_charged_for() {
    let (cluster, guest) = start(BURST).await;
    let operator = super::admin::operator();
    cluster.first().app.set_operator(&operator);
    let mut site = Site {
        cluster,
        document: guest.get("/openapi.json").await,
        push_key: guest.get("/site").await["push_public_key"].clone(),
        addresses: 0,
    };
    let mut largest = 0;
    let mut unmeasured = Vec::new();
    let mut unlimited = Vec::new();
    let writes = api::route_scopes().filter(|it| !["GET", "HEAD"].contains(&it.0));
    for (number, (method, path, _)) in writes.enumerate() {
        let member = Member::new(&site.cluster, &guest, &format!("member{number}")).await;
        match site.measure(&member, (method, path)).await {
            0 => unmeasured.push(format!("{method} {path}\n")),
            bytes => largest = largest.max(bytes),
        }

        let debtor = Member::new(&site.cluster, &guest, &format!("debtor{number}")).await;
        let started = Instant::now();
        let logged = site.logged_beyond_the_limit(&debtor, (method, path)).await;
        let allowed = match OTHERWISE_LIMITED.contains(&path) {
            true => u64::from(BURST) + started.elapsed().as_secs(),
            // These withdrawals ignore the key, and succeed once.
            false => u64::from(matches!(
                (method, path),
                ("POST", "/v1/me/deletion") | ("DELETE", "/v1/uploads/{id}")
            )),
        };
        if logged > allowed {
            unlimited.push((method, path, logged));
        }
    }
    assert_eq!(unlimited, [], "logged beyond the limit, with a used key");
    // These need mail, a provider or an authenticator, for example. For a new route, extend `Member::largest` instead.
    expect_file!["unmeasured_writes.txt"].assert_eq(&unmeasured.concat());

    let per_minute = |rate: Rate| u64::from(rate.burst + 60 * rate.per_second);
    let defaults = RateLimits::default();
    // Release 0.11.0 has the same default and the same commands, but counts only requests.
    let by_requests = per_minute(defaults.write_per_user) * largest;
    let others = per_minute(defaults.login_per_address) + per_minute(defaults.upload_per_user);
    // A site that applied the preset of 0.11.0 has the default.
    for rate in [preset(), defaults.write_per_user] {
        let by_bytes = per_minute(rate) * COUNTED_BYTES_MAX + largest + others * OTHER_BYTES_MAX;
        println!("{rate:?}: at most {by_bytes} bytes a minute, instead of {by_requests}");
        assert!(by_bytes * 20 <= by_requests);
    }
}

#[tokio::test]
async fn a_new_group_counts_once_for_each_member() {
    let (cluster, guest) = start(20).await;
    let anna = Member::new(&cluster, &guest, "anna").await;
    let ids: Value = (1..=31).map(|it| it.to_string()).collect();
    let new = json!({"name": "n", "member_ids": ids});
    anna.api.send("POST /groups", new).await.is(404);
    assert!(anna.wait_s().await > 1);
}

#[tokio::test]
async fn rejected_captions_are_not_logged_and_concurrent_ones_exceed_the_limit_once() {
    let (cluster, guest) = start(20).await;
    let anna = Member::new(&cluster, &guest, "anna").await;
    let bert = Member::new(&cluster, &guest, "bert").await;
    let path = format!("/videos/{}/captions/en", anna.video);
    let before = log_bytes(&cluster);
    bert.put(&path, captions(60)).await.is(403);
    assert_eq!(log_bytes(&cluster), before);

    let requests = (0..4).map(|_| anna.put(&path, captions(60)));
    let responses = futures_util::future::join_all(requests).await;
    let mut statuses = Vec::from_iter(responses.iter().map(|it| it.status.as_u16()));
    statuses.sort_unstable();
    assert_eq!(statuses, [204, 429, 429, 429]);

    // If a thief has done that, the owner can still end it.
    let login = json!({"name": "anna", "password": "secret-anna"});
    guest.send("POST /sessions", login).await.is(201);
    let sessions = anna.api.get("/me/sessions").await;
    let mut sessions = sessions["items"].as_array().unwrap().iter();
    let other = sessions.find(|it| it["current"] == false).unwrap();
    let end = format!("DELETE /me/sessions/{}", other["id"].as_str().unwrap());
    anna.api.call(&end).await.is(204);
    anna.api.call(&end).await.is(429);
    let login = json!({"name": "anna", "password": "secret-anna"});
    let session = guest.send("POST /sessions", login).await.is(201);
    let token = json!({"token": session["token"]});
    let confirmed = anna.api.send("POST /me/session-confirmations", token);
    confirmed.await.is(204);
    let password = json!({"password": "secret-anna"});
    let replaced = anna.api.send("POST /me/recovery-codes", password);
    replaced.await.is(201);
    let reset = json!({"old_password": "secret-anna", "new_password": "another password"});
    anna.api
        .send("POST /me/security-reset", reset)
        .await
        .is(201);
}

#[tokio::test]
async fn beyond_the_limit_a_user_can_end_each_access_once() {
    let (cluster, guest) = start(20).await;
    let member = Member::new(&cluster, &guest, "anna").await;
    let anna = &member.api;
    let bert = guest.register("bert").await;
    let carl = guest.register("carl").await;
    for (user, other) in [(anna, &bert), (&bert, anna), (&carl, anna)] {
        user.run(format!("PUT /users/{}/follow", other.id())).await;
    }
    let path = format!("/videos/{}", member.video);
    member
        .put(&format!("{path}/captions/en"), captions(60))
        .await
        .is(204);

    let edit = format!("PATCH {path}");
    let privacy = "PATCH /me/privacy";
    for (route, body, status) in [
        (
            &edit[..],
            json!({"audience": "private", "title": "new"}),
            429,
        ),
        (privacy, json!({"private": true, "hide_likes": false}), 429),
        (privacy, json!({"private": true}), 200),
        (privacy, json!({"private": false}), 429),
        // In a private account, this is wider.
        (&edit, json!({"audience": "unlisted"}), 429),
        (&edit, json!({"audience": "friends"}), 200),
        (&edit, json!({"audience": "followers"}), 429),
        (&edit, json!({"audience": "private"}), 200),
        (&edit, json!({"audience": "friends"}), 429),
    ] {
        anna.send(route, body.clone()).await.is(status);
        anna.send(route, body).await.is(429);
    }
    for (route, status) in [
        (format!("DELETE /users/{}/follow", bert.id()), 204),
        (format!("DELETE /me/followers/{}", bert.id()), 204),
        (format!("PUT /users/{}/follow", bert.id()), 429),
        (format!("PUT /users/{}/block", carl.id()), 204),
        (format!("DELETE /users/{}/block", carl.id()), 429),
        (format!("PUT /users/{}/block", member.peer), 429),
    ] {
        anna.call(&route).await.is(status);
        anna.call(&route).await.is(429);
    }
}

/// Sends four concurrent copies of a request, each with its own key. Only one may succeed, and enter the log. Its retry
/// must succeed too.
async fn assert_logged_once(cluster: &Cluster, api: &Api, route: &str, body: &Value) {
    let log = &cluster.first().log;
    let first = log.status().last.unwrap();
    let send = |number: usize| {
        let request = api.request(route).header("Tus-Resumable", "1.0.0");
        let request = request.header("Idempotency-Key", format!("{route} {body} {number}"));
        api.client.send(request.body(body.to_string()))
    };
    let responses = futures_util::future::join_all((0..4).map(send)).await;
    let statuses = Vec::from_iter(responses.iter().map(|it| it.status));
    let successes = Vec::from_iter((0..4).filter(|it| statuses[*it].is_success()));
    assert_eq!(successes.len(), 1, "{route} {body}: {statuses:?}");
    // The tus protocol has no keys.
    if !route.contains("/uploads/") {
        let retry = send(successes[0]).await;
        assert!(retry.status.is_success(), "{route}: {}", retry.text);
    }
    assert_eq!(log.status().last.unwrap(), first + 1, "{route} {body}");
}

#[tokio::test]
async fn beyond_the_limit_a_user_can_remove_each_thing_once_and_owes_no_more() {
    let (cluster, guest) = start(100).await;
    let member = Member::new(&cluster, &guest, "anna").await;
    let anna = &member.api;
    let video = format!("/videos/{}", member.video);
    let comment = format!("{video}/comments/{}", member.comment);
    let messages = format!("/conversations/{}/messages", member.peer);
    let sent = anna
        .send(&format!("POST {messages}"), json!({"text": "hi"}))
        .await;
    let message = format!("{messages}/{}", id(&sent.is(201)));
    let undone = [
        format!("{video}/like"),
        format!("{video}/bookmark"),
        format!("{video}/pin"),
        format!("{comment}/like"),
        format!("{comment}/pin"),
    ];
    for path in &undone {
        anna.run(format!("PUT {path}")).await;
    }
    member.put("/me/avatar", IMAGE).await.is(200);
    anna.send("PATCH /me", json!({"bio": "b"})).await.is(200);
    let edit = format!("PATCH {video}");
    let additions = json!({"description": "d", "downloads_enabled": true, "remixes_enabled": true});
    anna.send(&edit, additions).await.is(200);
    member.run_into_debt().await;
    let wait_s = member.wait_s().await;

    let mut withdrawals = vec![
        ("PATCH /me".to_owned(), json!({"bio": ""})),
        ("PATCH /me/privacy".to_owned(), json!({"hide_likes": true})),
        (
            "PATCH /me/privacy".to_owned(),
            json!({"messages_from": "nobody"}),
        ),
        (
            "PATCH /me/feed-preferences".to_owned(),
            json!({"personalized": false}),
        ),
        ("PUT /me/reach-limit".to_owned(), json!({})),
        (edit.clone(), json!({"description": ""})),
        (edit.clone(), json!({"downloads_enabled": false})),
        (edit.clone(), json!({"remixes_enabled": false})),
    ];
    let deleted = undone.into_iter().chain([
        "/me/avatar".to_owned(),
        "/me/history".to_owned(),
        "/uploads/1".to_owned(),
        format!("{video}/captions/en"),
        message,
        comment,
    ]);
    withdrawals.extend(deleted.map(|path| (format!("DELETE {path}"), json!({}))));
    withdrawals.extend([
        (format!("PUT /users/{}/block", member.peer), json!({})),
        (edit, json!({"comments_enabled": false})),
        (format!("DELETE {video}"), json!({})),
    ]);
    for (route, body) in withdrawals {
        assert_logged_once(&cluster, anna, &route, &body).await;
    }
    assert!(member.wait_s().await <= wait_s);

    // The last admin could not leave.
    guest.register_as(&cluster, "bert", Role::Admin).await;
    let password = json!({"password": "secret-anna"});
    assert_eq!(anna.send("POST /me/deletion", password).await.status, 202);
}

#[tokio::test]
async fn a_new_password_restores_the_allowance_but_does_not_lift_the_limit() {
    let (cluster, guest) = start(40).await;
    let mut member = Member::new(&cluster, &guest, "anna").await;
    let mut password = "secret-anna".to_owned();
    let mut code = Value::Null;
    for round in 0..6 {
        let request = member.request("PUT", "/v1/videos/{id}/captions/{language}");
        guest.client.send(request.body(captions(63))).await.is(204);
        member.wait_s().await;

        let old_password = std::mem::replace(&mut password, format!("password {round}"));
        let reset = json!({"old_password": old_password, "new_password": password});
        let secured = member.api.send("POST /me/security-reset", reset).await;
        code = secured.is(201)["recovery_codes"][0].take();
        let login = json!({"name": "anna", "password": password});
        let session = guest.send("POST /sessions", login).await.is(201);
        let user = member.api.user.as_mut().unwrap();
        user.token = session["token"].as_str().unwrap().to_owned();
    }
    assert!(member.wait_s().await > 60);

    // A thief may have made those changes, so a reset with a code is counted apart from them.
    let reset = json!({"name": "anna", "code": code, "new_password": "the owner's"});
    guest.send("POST /password-resets", reset).await.is(204);
    let login = json!({"name": "anna", "password": "the owner's"});
    let session = guest.send("POST /sessions", login).await.is(201);
    let user = member.api.user.as_mut().unwrap();
    user.token = session["token"].as_str().unwrap().to_owned();
    member
        .api
        .run(format!("PUT /videos/{}/like", member.video))
        .await;
}

#[tokio::test]
async fn others_at_an_address_cannot_prevent_a_withdrawal() {
    let mut options = options();
    options.limits.write_per_address = Rate {
        per_second: 1,
        burst: 20,
    };
    let cluster = Cluster::with(1, options).await;
    let guest = Api::new(cluster.client());
    let member = Member::new(&cluster, &guest, "anna").await;
    let anna = &member.api;
    let video = &member.video;
    let after_flood = async |request: RequestBuilder| {
        for _ in 0..1_000 {
            if guest.call("PATCH /me").await.status == 429 {
                return guest.client.send(request).await;
            }
        }
        panic!("the address is not limited");
    };

    let like = format!("PUT /videos/{video}/like");
    anna.run(like.clone()).await;
    let token = &anna.user.as_ref().unwrap().token;
    let inbox = format!("/ap/inbox?token={token}");
    for request in [
        anna.request(&like),
        anna.request("POST /views"),
        anna.request("PATCH /me"),
        guest.client.request(reqwest::Method::POST, &inbox),
    ] {
        // The address regains a write each second.
        let mut statuses = Vec::new();
        for _ in 0..4 {
            statuses.push(after_flood(request.try_clone().unwrap()).await.status);
        }
        assert!(
            statuses.iter().any(|it| *it == 429),
            "{request:?}: {statuses:?}"
        );
    }
    let unlike = format!("/douyin/favorite/action/?video_id={video}&action_type=2&token={token}");
    after_flood(guest.client.request(reqwest::Method::POST, &unlike))
        .await
        .ok();
    after_flood(anna.request(&format!("DELETE /videos/{video}")))
        .await
        .is(204);
}

#[tokio::test]
async fn files_without_a_quota_count_by_their_size() {
    let (cluster, guest) = start(BURST).await;
    let anna = Member::new(&cluster, &guest, "anna").await;
    let photo = &include_bytes!("../../../docs/images/app-wide.jpg")[..];
    anna.put("/me/avatar", photo).await.is(200);
    anna.put("/me/avatar", photo).await.is(429);
    assert_eq!(cluster.blobs.keys().len(), 1);

    let bert = Member::new(&cluster, &guest, "bert").await;
    let cover = format!("/videos/{}/cover", bert.video);
    for status in [202, 429] {
        assert_eq!(bert.put(&cover, r#"{"time_ms": 0}"#).await.status, status);
    }

    let edit = format!("PATCH /videos/{}", bert.video);
    let body = json!({"cover_time_ms": 0});
    bert.api.send(&edit, body).await.is(429);

    let cleo = Member::new(&cluster, &guest, "cleo").await;
    let chunk = &H264[..13_000];
    guest
        .client
        .send(cleo.patch("PATCH", 0, chunk))
        .await
        .is(204);
    super::site::set(&cluster, &[("quota.stored_bytes", "1")]).await;
    for name in ["storage_quota", "rate_limited"] {
        let got = guest.client.send(cleo.patch("PATCH", 13_000, chunk)).await;
        assert_eq!(got.json()["name"], name);
    }
}

#[tokio::test]
async fn an_import_with_captions_needs_less_than_a_hundredth_of_the_presets_burst() {
    let (cluster, guest) = start(preset().burst / 100).await;
    let anna = Member::new(&cluster, &guest, "anna").await;
    let form = Form::new()
        .text("title", text(100))
        .text("description", "a".repeat(2_200))
        .text("import_key", "a")
        .part("file", Part::bytes(H264));
    let video = format!("/videos/{}", id(&anna.api.upload(form).await.is(201)));
    anna.put(&format!("{video}/captions/en"), captions(15))
        .await
        .is(204);
    anna.api.run(format!("PUT {video}/like")).await;
}
