//! Registration modes, invitations, names, quotas and the site's texts, in both APIs.
use model::cluster::setting::{ChangeSettings, SettingEdit};
use model::id::UserId;
use model::moderation::action::Measure;
use model::moderation::{Decide, Subject};
use model::privacy::visibility::Role;
use reqwest::multipart::{Form, Part};
use serde_json::json;

use super::{Api, id, start};
use crate::support::client::TestResponse;
use crate::support::clip::H264;
use crate::support::node::Cluster;

pub(super) async fn set(cluster: &Cluster, values: &[(&str, &str)]) {
    let edit = |&(name, value): &(&str, &str)| SettingEdit {
        name: name.to_owned(),
        value: value.to_owned(),
        seen: 0,
    };
    let edits = values.iter().map(edit).collect();
    let (author, reason) = Default::default();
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
}

async fn sign_up(api: &Api, name: &str, invite: &str) -> TestResponse {
    let body = json!({"name": name, "password": "password", "invite": invite});
    api.send("POST /users", body).await
}

#[tokio::test]
async fn registration_checks_names_and_invitations() {
    let (cluster, api) = start(1).await;
    let ana = api.register("ana").await;
    api.register("user1").await;
    api.register("userl").await;
    sign_up(&api, "\u{430}na", "")
        .await
        .problem(409, "name_confusable", "name");
    sign_up(&api, "Adm\u{456}n", "")
        .await
        .problem(409, "name_reserved", "name");
    let rules = r"Be kind.\nNo C:\\new.";
    set(
        &cluster,
        &[
            ("registration", "invite"),
            ("names.confusable", "all"),
            ("site.rules", rules),
        ],
    )
    .await;
    let site = api.get("/site").await;
    assert_eq!(
        [&site["registration"], &site["rules"]],
        ["invite", "Be kind.\nNo C:\\new."]
    );
    sign_up(&api, "bob", "")
        .await
        .problem(403, "invitation_required", "invite");
    api.client
        .post("/douyin/user/register/?username=bob&password=password")
        .await
        .rejected(2061);

    let promote = Decide {
        subject: Some(Subject::User(UserId(ana.id().parse().unwrap()))),
        appeal: None,
        measure: Measure::SetRole(Role::Moderator),
        reason: String::new(),
        is_operator: true,
        version: None,
    };
    cluster.propose(promote.into()).await;
    let invite = ana.send("POST /invites", json!({"uses": 2})).await.is(201);
    let code = invite["code"].as_str().unwrap();
    assert!(
        invite["url"]
            .as_str()
            .unwrap()
            .ends_with(&format!("/#/signup?invite={code}"))
    );
    for note in ["a", "b"] {
        ana.send("POST /invites", json!({"note": note}))
            .await
            .is(201);
    }
    assert_eq!(ana.list("/invites", "/note").await, ["b", "a", ""]);
    sign_up(&api, "userI", code)
        .await
        .problem(409, "name_confusable", "name");
    sign_up(&api, "bob", &code.to_lowercase()).await.is(201);
    let listed = &ana.get("/invites").await["items"][2];
    assert_eq!(
        (&listed["uses_left"], listed.get("code")),
        (&json!(1), None)
    );
    ana.call(&format!("DELETE /invites/{}", id(&invite)))
        .await
        .is(204);
    sign_up(&api, "carol", code)
        .await
        .problem(404, "invitation_not_found", "invite");
}

#[tokio::test]
async fn a_rejection_names_its_quota_and_when_to_retry() {
    let (cluster, api) = start(1).await;
    let ana = api.register("ana").await;
    set(
        &cluster,
        &[
            ("quota.uploads_per_day", "1"),
            ("quota.identical_comments_per_day", "1"),
        ],
    )
    .await;
    assert_eq!(
        api.get("/site").await["quotas"],
        json!({"uploads_per_day": 1})
    );
    let upload = async |key: &str, file: &'static [u8]| {
        let form = Form::new()
            .text("title", "one")
            .part("file", Part::bytes(file));
        let request = ana.request("POST /videos").header("Idempotency-Key", key);
        ana.client.send(request.multipart(form)).await
    };
    let video = upload("a", H264).await.is(201);
    assert_eq!(upload("a", H264).await.is(201)["id"], video["id"]);
    // The quota is checked before the file is.
    let rejected = upload("b", b"not a video").await;
    rejected.problem(429, "daily_quota", "");
    assert!(
        rejected.text.contains("1 uploads per day: retry in "),
        "{}",
        rejected.text
    );
    assert_eq!(ana.get("/me/usage").await["uploads_per_day"], 1);

    let user = ana.user.as_ref().unwrap();
    let video = id(&video).parse().unwrap();
    api.client.comment(user, video, "buy now").await.ok();
    let spam = api.client.comment(user, video, "BUY  now").await;
    for got in [&rejected, &spam] {
        let seconds: u64 = got.header("retry-after").unwrap().parse().unwrap();
        let until_midnight = 86_400 - crate::support::client::now_ms() / 1_000 % 86_400;
        assert!(seconds.abs_diff(until_midnight) < 60, "{seconds}");
    }
    spam.rejected(3062);
}
