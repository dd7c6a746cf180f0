//! Reports, actions, appeals and review, and every privileged route with every role.
use api_common::runtime::SystemRandom;
use model::cluster::setting::{ChangeSettings, SettingEdit};
use model::id::UserId;
use model::moderation::action::Measure;
use model::moderation::{Decide, Subject};
use model::privacy::visibility::Role;
use reqwest::multipart::{Form, Part};
use serde_json::{Value, json};

use super::{Api, id, start};
use crate::support::client::{TestResponse, User};
use crate::support::clip::H264;
use crate::support::node::Cluster;

impl Api {
    /// Registers a user, to whom an operator gives `role`.
    pub(super) async fn register_as(&self, cluster: &Cluster, name: &str, role: Role) -> Self {
        let api = self.register(name).await;
        api.decide(cluster, Measure::SetRole(role)).await;
        api
    }

    /// Applies an operator's measure to this user.
    pub(super) async fn decide(&self, cluster: &Cluster, measure: Measure) {
        let subject = Some(Subject::User(UserId(self.user.as_ref().unwrap().id)));
        let reason = "a test".to_owned();
        let is_operator = true;
        let decide = Decide {
            subject,
            appeal: None,
            measure,
            reason,
            is_operator,
            version: None,
        };
        cluster.propose(decide.into()).await;
    }

    pub(super) async fn act(&self, kind: &str, mut body: Value) -> TestResponse {
        body["kind"] = kind.into();
        body["reason"] = "rule 3".into();
        self.send("POST /moderation/actions", body).await
    }

    pub(super) async fn queue(&self, name: &str) -> Value {
        self.get(&format!("/moderation/reports?queue={name}")).await["items"].take()
    }

    async fn service(&self, cluster: &Cluster) -> Self {
        let (issue, token) = api::service_token("robot".to_owned(), &SystemRandom);
        let token = token(cluster.propose(issue.into()).await.position.index);
        let user = Some(User { id: 0, token });
        Self {
            user,
            ..self.clone()
        }
    }

    pub(super) async fn plays(&self, video: &Value) -> bool {
        let url = video["play_url"].as_str().unwrap();
        let path = &url[url.find("/media/").unwrap()..];
        let request = self.client.request(reqwest::Method::GET, path);
        self.client.send(request).await.status == 200
    }
}

fn clip() -> Form {
    Form::new()
        .part("file", Part::bytes(H264))
        .text("title", "t")
}

#[tokio::test]
async fn a_video_is_reported_taken_down_appealed_and_restored() {
    let (cluster, guest) = start(1).await;
    let mia = guest.register_as(&cluster, "mia", Role::Moderator).await;
    let anna = guest.register("anna").await;
    let ben = guest.register("ben").await;
    let video = anna
        .upload(clip().text("audience", "unlisted"))
        .await
        .is(201);
    anna.call(&format!("PUT /users/{}/block", mia.id()))
        .await
        .is(204);
    let target = json!({"video_id": id(&video)});
    let mut report = json!({"video_id": id(&video), "category": "hate", "text": "see 0:03"});
    guest
        .send("POST /reports", report.clone())
        .await
        .problem(404, "video_not_found", "");
    report["key"] = video["share_url"]
        .as_str()
        .unwrap()
        .split_once("key=")
        .unwrap()
        .1
        .into();
    let filed = guest.send("POST /reports", report.clone()).await.is(201);
    let bens = ben.send("POST /reports", report.clone()).await.is(201);
    assert_eq!(ben.send("POST /reports", report).await.is(201), bens);

    let queue = mia.queue("reports").await;
    let case = &queue[0];
    let seen = json!([
        queue[1],
        case["report_count"],
        case["copied_text"],
        case["reports"][0]["text"]
    ]);
    assert_eq!(seen, json!([null, 2, "t", "see 0:03"]));
    assert!(guest.plays(&case["video"]).await);
    mia.act("legal_hold", target.clone()).await.is(201);
    let action = mia.act("take_down", target.clone()).await.is(201);
    assert!(!guest.plays(&video).await);
    ben.upload(clip()).await.problem(403, "file_barred", "");
    let receipt = format!("?receipt={}", filed["receipt"].as_str().unwrap());
    assert_eq!(
        guest
            .get(&format!("/reports/{}{receipt}", id(&filed)))
            .await["status"],
        "actioned"
    );
    guest
        .call(&format!("GET /reports/{}{receipt}", id(&bens)))
        .await
        .problem(400, "text_invalid", "receipt");
    assert_eq!(ben.list("/me/reports", "/status").await, ["actioned"]);
    appeal_and_restore(&anna, &ben, &mia, &action).await;
}

/// The moderator mia has taken down a video of anna.
async fn appeal_and_restore(anna: &Api, ben: &Api, mia: &Api, action: &Value) {
    let mut notice = action.clone();
    assert_eq!(
        notice.as_object_mut().unwrap().remove("moderator_id"),
        Some(mia.id().into())
    );
    assert_eq!(anna.get("/me/actions").await, json!({"items": [notice]}));
    let appeal = json!({"action_id": id(action), "text": "it is satire"});
    ben.send("POST /appeals", appeal.clone())
        .await
        .problem(404, "action_not_found", "");
    anna.send("POST /appeals", appeal.clone()).await.is(201);
    anna.send("POST /appeals", appeal)
        .await
        .problem(409, "cannot_appeal", "");
    assert_eq!(
        mia.queue("appeals").await[0]["appeal"]["text"],
        "it is satire"
    );
    let stats = mia.get("/moderation/stats").await;
    let counts = ["users", "videos", "open_reports", "open_appeals"].map(|name| &stats[name]);
    assert_eq!(counts, [3, 1, 0, 1]);

    mia.act("restore", json!({"action_id": id(action)}))
        .await
        .is(201);
    assert_eq!(
        anna.get("/me/actions").await["items"][1]["appeal"]["status"],
        "overturned"
    );
    ben.upload(clip()).await.is(201);
    let log = mia.list("/moderation/actions", "/kind").await;
    assert_eq!(log, ["restore", "take_down", "legal_hold"]);
    let history = mia
        .get(&format!("/moderation/actions?user_id={}", anna.id()))
        .await;
    assert_eq!(history["items"].as_array().unwrap().len(), 3);
}

#[tokio::test]
async fn uploads_of_both_apis_wait_for_review() {
    let (cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let robot = guest.service(&cluster).await;
    let edit = SettingEdit {
        name: "review".to_owned(),
        value: "all".to_owned(),
        seen: 0,
    };
    let change = ChangeSettings {
        edits: vec![edit],
        author: String::new(),
        reason: String::new(),
    };
    cluster.propose(change.into()).await;
    assert_eq!(anna.upload(clip()).await.is(201)["status"], "held");
    let form = Form::new()
        .text("token", anna.user.clone().unwrap().token)
        .text("title", "douyin");
    let request = guest
        .client
        .request(reqwest::Method::POST, "/douyin/publish/action/");
    guest
        .client
        .send(request.multipart(form.part("data", Part::bytes(H264))))
        .await;
    assert_eq!(guest.get("/feeds/latest").await["items"], json!([]));

    let queue = robot.queue("review").await;
    for case in [&queue[1], &queue[0]] {
        let action = robot.act("approve", json!({"video_id": id(case)})).await;
        assert_eq!(action.is(201)["automated"], true);
    }
    let label = json!({"video_id": id(&queue[0]), "labels": ["sensitive"]});
    robot.act("label", label).await.is(201);
    assert_eq!(guest.list("/feeds/latest", "/title").await, ["t", "douyin"]);
    assert_eq!(
        guest.get("/feeds/latest").await["items"][0]["labels"],
        json!(["sensitive"])
    );
    let login = json!({"name": "robot", "password": "any password"});
    guest
        .send("POST /sessions", login)
        .await
        .problem(401, "credentials_wrong", "");
}

#[tokio::test]
async fn guests_are_limited_by_address() {
    let (cluster, guest) = start(1).await;
    let report = json!({"user_id": guest.register("anna").await.id(), "category": "spam"});
    for _ in 0..30 {
        guest.send("POST /reports", report.clone()).await.is(201);
    }
    guest
        .send("POST /reports", report.clone())
        .await
        .problem(429, "rate_limited", "");
    let other = Api::new(cluster.first().client_from([127, 0, 0, 2].into()));
    other.send("POST /reports", report).await.is(201);
}

fn valid_body(operation: &Value, user: &Api) -> Value {
    match operation["operationId"].as_str().unwrap() {
        "create_action" => {
            json!({"kind": "reset_bio", "user_id": user.id(), "reason": "r"})
        }
        "create_bulk_action" => json!({"user_ids": ["1"], "reason": "r"}),
        "set_role" => json!({"role": "user"}),
        "update_setting" => json!({"value": "Harbour"}),
        _ => json!({}),
    }
}

/// The routes and their roles come from the OpenAPI document, which is built from the route table.
#[tokio::test]
async fn slow_privileged_routes_need_their_role() {
    let (cluster, guest) = start(2).await;
    // Roles change at the first node, and are used at the second.
    let guest = Api {
        client: cluster.nodes[1].client(),
        ..guest
    };
    let user = guest.register("user1").await;
    let moderator = guest.register_as(&cluster, "mia", Role::Moderator).await;
    let admin = guest.register_as(&cluster, "ada", Role::Admin).await;
    let demoted = guest.register_as(&cluster, "dora", Role::Admin).await;
    let suspended = guest.register_as(&cluster, "sam", Role::Admin).await;
    suspended.decide(&cluster, Measure::Suspend(None)).await;
    let robot = guest.service(&cluster).await;
    let node = super::admin::operator();
    cluster.nodes[1].app.set_operator(&node);
    let video = user.publish("t").await;

    let document = guest.get("/openapi.json").await;
    let mut routes = 0;
    for (path, item) in document["paths"].as_object().unwrap() {
        for (method, operation) in item.as_object().unwrap() {
            let needed = operation["security"][0]["bearer"][0].as_str();
            assert!(needed.is_some() || !path.contains("/moderation/"), "{path}");
            let Some(needed) = needed else { continue };
            let route = format!("{} {}", method.to_uppercase(), &path[3..])
                .replace("/videos/{id}", &video)
                .replace("{id}", &user.id())
                .replace("{name}", "site.name");
            let body = valid_body(operation, &user);
            demoted
                .decide(&cluster, Measure::SetRole(Role::Moderator))
                .await;
            demoted.get("/moderation/actions").await;
            demoted.decide(&cluster, Measure::SetRole(Role::User)).await;
            let is_open = needed == "moderator";
            for (who, api, is_allowed) in [
                ("demoted", &demoted, false),
                ("user", &user, false),
                ("suspended", &suspended, false),
                ("service", &robot, is_open && method == "get"),
                ("moderator", &moderator, is_open),
                ("admin", &admin, true),
            ] {
                let got = api.send(&route, body.clone()).await;
                // The id in a path may not be a user's.
                let has_passed = got.status.is_success()
                    || (got.status == 404 && method == "delete")
                    || (got.status == 400
                        && (path.ends_with("/avatar") || path.ends_with("/icon")));
                let is_rejected = got.status == 403 && got.json()["name"] == "role_required";
                assert_eq!(
                    (has_passed, is_rejected),
                    (is_allowed, !is_allowed),
                    "{who}: {route}: {}",
                    got.text
                );
            }
            guest
                .send(&route, body)
                .await
                .problem(401, "token_missing", "");
            routes += 1;
        }
    }
    assert!(routes >= 6);
}

#[tokio::test]
async fn only_admins_act_on_moderators_and_admins() {
    let (cluster, guest) = start(1).await;
    let moderator = guest.register_as(&cluster, "mia", Role::Moderator).await;
    let admin = guest.register_as(&cluster, "ada", Role::Admin).await;
    let video = admin.upload(clip()).await.is(201);
    for (kind, target) in [
        ("suspend", json!({"user_id": admin.id()})),
        ("take_down", json!({"video_id": id(&video)})),
    ] {
        moderator
            .act(kind, target)
            .await
            .problem(403, "role_required", "");
    }
    admin
        .act("suspend", json!({"user_id": moderator.id()}))
        .await
        .is(201);
}

#[tokio::test]
async fn a_case_keeps_what_was_reported_and_is_hidden_from_its_subject() {
    let (cluster, guest) = start(1).await;
    let ada = guest.register_as(&cluster, "ada", Role::Admin).await;
    let mia = guest.register_as(&cluster, "mia", Role::Moderator).await;
    let report = async |category| {
        let report = json!({"user_id": mia.id(), "category": category});
        guest.send("POST /reports", report).await.is(201);
    };
    for _ in 0..21 {
        report("other").await;
    }
    let seen = ada.queue("reports").await[0]["version"].take();
    let (_, png) = guest.download(&mia.get("/me").await["avatar_url"]).await;
    mia.put_avatar(png).await.is(200);
    mia.send("PATCH /me", json!({"bio": "a threat"}))
        .await
        .is(200);
    report("child_safety").await;
    mia.send("PATCH /me", json!({"bio": ""})).await.is(200);
    assert!(mia.call("DELETE /me/avatar").await.status.is_success());

    let case = ada.queue("reports&category=child_safety").await[0].take();
    assert_eq!(case["reports"][20]["category"], "child_safety");
    assert!(case["evidence"].to_string().contains("a threat"));
    let avatar = case["evidence"]
        .as_array()
        .unwrap()
        .iter()
        .find_map(|it| it["avatar"].as_str());
    let route = format!(
        "GET /moderation/users/{}/avatar?avatar={}",
        mia.id(),
        avatar.unwrap()
    );
    ada.call(&route).await.is(200);
    assert_eq!(ada.queue("reports&category=spam").await, json!([]));

    assert_eq!(mia.call(&route).await.status, 404);
    assert_eq!(mia.queue("reports").await, json!([]));
    assert_eq!(mia.get("/moderation/stats").await["open_reports"], 0);
    assert!(
        !mia.get("/notifications")
            .await
            .to_string()
            .contains("urgent")
    );

    let dismiss = async |version| {
        ada.act("dismiss", json!({"user_id": mia.id(), "version": version}))
            .await
    };
    dismiss(&seen).await.problem(409, "subject_changed", "");
    dismiss(&case["version"]).await.is(201);
    assert_eq!(ada.call(&route).await.status, 404);
    assert_eq!(mia.list("/moderation/actions", "/kind").await, ["set_role"]);
}

#[tokio::test]
async fn removing_comments_closes_their_cases_unless_they_are_urgent() {
    let (cluster, guest) = start(1).await;
    let mia = guest.register_as(&cluster, "mia", Role::Moderator).await;
    let bot = guest.register("bot").await;
    let video = mia.upload(clip()).await.is(201);
    for category in ["spam", "self_harm"] {
        let route = format!("POST /videos/{}/comments", id(&video));
        let comment = bot.send(&route, json!({"text": category})).await.is(201);
        let report =
            json!({"video_id": id(&video), "comment_id": id(&comment), "category": category});
        guest.send("POST /reports", report).await.is(201);
    }
    mia.act("remove_comments", json!({"user_id": bot.id()}))
        .await
        .is(201);
    let queue = mia.queue("reports").await;
    assert_eq!(
        json!([queue[0]["copied_text"], queue[1]]),
        json!(["self_harm", null])
    );
}

#[tokio::test]
async fn only_an_unedited_standard_reason_has_a_key() {
    let (cluster, guest) = start(1).await;
    let ada = guest.register_as(&cluster, "ada", Role::Admin).await;
    let bert = guest.register("bert").await;
    for (reason, key) in [
        ("本站不允许垃圾广告和诈骗。", Some("reason.spam")),
        ("Spam and scams aren’t allowed here.", Some("reason.spam")),
        ("Spam and scams aren’t allowed here. See rule 3.", None),
        ("Log in", None),
    ] {
        let action = json!({"kind": "reset_bio", "user_id": bert.id(), "reason": reason});
        ada.send("POST /moderation/actions", action).await.is(201);
        let page = bert.get("/me/actions").await;
        assert_eq!(page["items"][0]["reason"], reason);
        assert_eq!(page["items"][0]["reason_key"].as_str(), key);
    }
}
