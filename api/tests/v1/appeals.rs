//! What authors and moderators are told about appeals agrees with what a guest gets.
use std::collections::BTreeSet;

use harness::rng::Rng;
use model::privacy::visibility::Role;
use reqwest::multipart::{Form, Part};
use serde_json::{Value, json};

use super::{Api, id, start};
use crate::support::clip::H264;

const DAY_MS: u64 = 86_400_000;
const STEPS: usize = 30;

/// One author with one video.
struct History {
    guest: Api,
    moderator: Api,
    author: Api,
    video: String,
}

impl History {
    async fn begin(guest: &Api, moderator: &Api, name: &str) -> Self {
        let author = guest.register(name).await;
        // A bar on one history's file must not affect the others.
        let file = harness::clip::with_filler(H264, name.as_bytes());
        let form = Form::new().part("file", Part::bytes(file));
        let video = author.upload(form.text("title", "t")).await.is(201);
        Self {
            guest: guest.clone(),
            moderator: moderator.clone(),
            video: id(&video).to_owned(),
            author,
        }
    }

    /// Decides about the video, or from its case about its author. Returns `None` if that does not apply now.
    async fn decide(&self, kind: &str, mut body: Value) -> Option<Value> {
        body["video_id"] = self.video.as_str().into();
        let response = self.moderator.act(kind, body).await;
        (![404, 409].contains(&response.status.as_u16())).then(|| response.is(201))
    }

    async fn appeal(&self, action: &Value, text: &str) {
        let body = json!({"action_id": id(action), "text": text});
        self.author.send("POST /appeals", body).await.is(201);
    }

    async fn accept(&self, action: &Value) -> Value {
        let body = json!({"action_id": id(action)});
        self.moderator.act("restore", body).await.is(201)
    }

    async fn share_with(&self, audience: &str) {
        let route = format!("PATCH /videos/{}", self.video);
        let body = json!({"audience": audience});
        let status = self.author.send(&route, body).await.status;
        assert!(!status.is_server_error());
    }

    async fn notices(&self) -> Vec<Value> {
        items(&self.author.get("/me/actions?limit=100").await)
    }

    async fn appeals(&self) -> Vec<Value> {
        let queue = format!("appeals&limit=100&user_id={}", self.author.id());
        let cases = self.moderator.queue(&queue).await;
        cases.as_array().expect("a list").clone()
    }

    async fn is_video_public(&self) -> bool {
        let route = format!("GET /videos/{}", self.video);
        self.guest.call(&route).await.status == 200
    }

    async fn is_author_public(&self) -> bool {
        let route = format!("GET /users/{}", self.author.id());
        self.guest.call(&route).await.status == 200
    }

    async fn own_video(&self) -> Value {
        self.author.get(&format!("/videos/{}", self.video)).await
    }

    async fn step(&self, rng: &mut Rng) {
        let days = rng.between(1, 30);
        let (kind, body) = match rng.below(16) {
            0 => ("take_down", json!({})),
            1 | 2 => ("take_down", json!({"scope": "post"})),
            3 | 4 => ("suspend", json!({"duration_ms": days * DAY_MS})),
            5 => ("label", json!({"labels": ["sensitive"]})),
            6 => ("hold", json!({})),
            7 => (["restore", "approve", "unsuspend"][rng.index(3)], json!({})),
            8 => {
                let audience = ["private", "public", "public"][rng.index(3)];
                return self.share_with(audience).await;
            }
            9..=12 => {
                let mut notices = self.notices().await;
                notices.retain(|it| it["can_appeal"] == true);
                if let Some(action) = rng.choose(&notices) {
                    self.appeal(action, "please").await;
                }
                return;
            }
            _ => {
                if let Some(case) = rng.choose(&self.appeals().await) {
                    self.check_acceptance(&case["appeal"]).await;
                }
                return;
            }
        };
        self.decide(kind, body).await;
    }

    /// Accepts an appeal, and compares the forecast and the recorded kind with what has changed.
    async fn check_acceptance(&self, appeal: &Value) {
        let state = async || {
            let status = self.own_video().await["status"].take();
            (status, self.is_author_public().await)
        };
        let before = state().await;
        let verdict = self.accept(&appeal["action"]).await;
        let has_changed = state().await != before;
        let claims_change = ["restore", "approve", "unsuspend"].map(Value::from);
        let claims_change = claims_change.contains(&verdict["kind"]);
        assert_eq!(claims_change, has_changed, "{verdict}");
        let is_forecast = appeal["action"]["in_force"] == true && appeal["leaves_another"] == false;
        assert_eq!(is_forecast, has_changed, "{appeal}");
    }

    /// Returns the restrictions that the author is told about.
    async fn check_statements(&self) -> Vec<String> {
        let notices = self.notices().await;
        let log = format!("/moderation/actions?limit=100&user_id={}", self.author.id());
        let mut log = items(&self.moderator.get(&log).await);
        for entry in log.iter_mut().filter_map(Value::as_object_mut) {
            entry.remove("moderator_id");
        }
        assert_eq!(log, notices);

        let is_video_public = self.is_video_public().await;
        let is_author_public = self.is_author_public().await;
        let video = self.own_video().await;
        let has_no_label = video["labels"] == json!([]);
        let is_private = video["audience"] == "private";
        for notice in &notices {
            let appealed = notices.iter().find(|it| it["id"] == notice["action_id"]);
            let is_undone = match appealed.unwrap_or(notice)["kind"].as_str() {
                Some("restore" | "approve") => is_video_public,
                _ if appealed.is_none() => continue,
                Some("suspend") => is_author_public,
                Some("label") => has_no_label,
                _ => is_video_public,
            };
            assert_eq!(notice["restriction"].is_null(), is_undone, "{notice}");
        }
        let suspensions = notices.iter().filter(|it| it["kind"] == "suspend");
        let applied = Vec::from_iter(suspensions.filter(|it| it["in_force"] == true));
        assert_eq!(applied.len(), usize::from(!is_author_public));
        assert!(
            applied
                .iter()
                .all(|it| it["appeal"]["status"] != "overturned")
        );
        for case in self.appeals().await {
            let action = &case["appeal"]["action"];
            let needs_video =
                action["kind"] != "suspend" && (action["in_force"] == true || !is_private);
            assert!(case["video"].is_object() || !needs_video, "{case}");
            assert_eq!(case["video_deleted"], false);
        }
        let restrictions = notices.iter().filter_map(|it| it["restriction"].as_str());
        restrictions.map(str::to_owned).collect()
    }
}

fn items(page: &Value) -> Vec<Value> {
    page["items"].as_array().expect("a page").clone()
}

/// Returns the restrictions that have occurred.
async fn run_histories(count: u64) -> BTreeSet<String> {
    let first = harness::tier::seed() << 20;
    let mut seen = BTreeSet::new();
    for seed in first..first + count {
        println!("seed {seed}");
        let (cluster, guest) = start(1).await;
        let moderator = guest.register_as(&cluster, "mia", Role::Moderator).await;
        let history = History::begin(&guest, &moderator, "anna").await;
        let mut rng = Rng::new(seed);
        for _ in 0..STEPS {
            history.step(&mut rng).await;
            seen.extend(history.check_statements().await);
        }
        // Random steps hardly ever leave the video both restored and private.
        for kind in ["unsuspend", "restore", "approve"] {
            history.decide(kind, json!({})).await;
            seen.extend(history.check_statements().await);
        }
        history.share_with("private").await;
        seen.extend(history.check_statements().await);
    }
    seen
}

#[tokio::test]
async fn slow_what_is_told_agrees_with_what_a_guest_gets() {
    run_histories(5).await;
}

#[tokio::test]
#[ignore = "long: 50 histories"]
async fn what_is_told_agrees_in_many_histories() {
    let seen = Vec::from_iter(run_histories(50).await);
    let expected = ["held", "labelled", "private", "suspended", "taken_down"];
    assert_eq!(seen, expected);
}

#[tokio::test]
async fn an_appeal_says_what_remains_and_opens_its_video_only_while_it_is_open() {
    let (cluster, guest) = start(1).await;
    let moderator = guest.register_as(&cluster, "mia", Role::Moderator).await;
    let history = History::begin(&guest, &moderator, "anna").await;
    let first = history.decide("take_down", json!({"scope": "post"})).await;
    let second = history.decide("take_down", json!({})).await.unwrap();
    history.appeal(&second, "please").await;
    let verdict = history.accept(&second).await;
    let told = [&verdict["kind"], &verdict["restriction"]];
    assert_eq!(told, ["overturn", "taken_down"]);
    let first = first.unwrap();
    history.appeal(&first, "please").await;
    assert_eq!(history.accept(&first).await["kind"], "restore");
    assert!(history.is_video_public().await);

    let label = json!({"labels": ["sensitive"]});
    let label = history.decide("label", label).await.unwrap();
    history.share_with("followers").await;
    let route = format!("GET /videos/{}", history.video);
    assert_eq!(moderator.call(&route).await.status, 404);
    history.appeal(&label, "please").await;
    assert!(moderator.plays(&history.appeals().await[0]["video"]).await);
    history.share_with("private").await;
    assert_eq!(moderator.call(&route).await.status, 404);
    history.share_with("followers").await;
    history.accept(&label).await;
    assert_eq!(moderator.call(&route).await.status, 404);
}

#[tokio::test]
async fn a_reset_link_keeps_an_open_appeal_which_then_restores_its_video() {
    let (_cluster, admin, _node) = super::admin::start_with_admin().await;
    let guest = Api::new(admin.client.clone());
    let mut history = History::begin(&guest, &admin, "anna").await;
    let takedown = history.decide("take_down", json!({})).await.unwrap();
    history.appeal(&takedown, "before").await;

    let route = format!("POST /admin/users/{}/reset-link", history.author.id());
    let link = admin.call(&route).await.is(201);
    let (_, code) = link["url"].as_str().unwrap().split_once("code=").unwrap();
    let reset = json!({"name": "anna", "code": code, "new_password": "password 2"});
    guest.send("POST /password-resets", reset).await.is(204);
    let login = json!({"name": "anna", "password": "password 2"});
    let session = guest.send("POST /sessions", login).await.is(201);
    let token = &mut history.author.user.as_mut().unwrap().token;
    session["token"].as_str().unwrap().clone_into(token);
    let me = history.author.get("/me").await;
    assert_eq!(me["recovery"]["by_staff"], true);
    let case = history.appeals().await.remove(0);
    assert_eq!(case["appeal"]["text"], "before");

    // The first text may be a thief's, so the owner can replace it once.
    history.appeal(&takedown, "after").await;
    assert_eq!(history.appeals().await[0]["appeal"]["text"], "after");
    let unread = json!({"action_id": id(&takedown), "version": case["version"]});
    let rejection = admin.act("dismiss", unread).await;
    rejection.problem(409, "subject_changed", "");
    assert_eq!(history.notices().await[1]["can_appeal"], false);
    history.accept(&takedown).await;
    assert!(history.is_video_public().await);
}

#[tokio::test]
async fn staff_learn_of_changes_of_their_queues_and_who_can_decide() {
    let (cluster, guest) = start(1).await;
    let ada = guest.register_as(&cluster, "ada", Role::Admin).await;
    let mia = guest.register_as(&cluster, "mia", Role::Moderator).await;
    let ben = guest.register("ben").await;
    let mut events = mia.events("", "ping").await;
    for user in [&ada, &mia, &ben] {
        let report = json!({"user_id": user.id(), "category": "spam"});
        guest.send("POST /reports", report).await.is(201);
    }
    events.until("queues").await.unwrap();
    let path = "/moderation/reports";
    assert_eq!(mia.list(path, "/decider").await, ["operator", "moderator"]);
    assert_eq!(ada.list(path, "/decider").await, ["admin", "moderator"]);

    let mut events = mia.events("", "ping").await;
    let dismissal = json!({"user_id": ben.id()});
    ada.act("dismiss", dismissal).await.is(201);
    events.until("queues").await.unwrap();
}
