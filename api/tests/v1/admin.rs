//! The admin area, and the site's identity.
use std::sync::Arc;

use api::operator::{CommunitySetting, NodeSummary, Operator, SettingGroup, SiteHealth};
use futures_util::future::BoxFuture;
use model::cluster::setting::{ChangeSettings, PRESET_REASON};
use model::cluster::site;
use model::privacy::visibility::Role;
use serde_json::json;

use super::{Api, start};
use crate::support::node::Cluster;

/// A node that allows four settings.
struct Node;

impl Operator for Node {
    fn settings(&self) -> Vec<CommunitySetting> {
        let row = |spec: model::cluster::setting::SettingSpec| CommunitySetting {
            spec,
            group: SettingGroup::Identity,
            default: spec.default.unwrap_or_default().to_owned(),
        };
        [
            site::NAME,
            site::PRIVACY,
            site::RESERVED_NAMES,
            site::ACCESS,
        ]
        .map(row)
        .into()
    }

    fn nodes(&self) -> BoxFuture<'_, Vec<NodeSummary>> {
        Box::pin(async move { Vec::new() })
    }

    fn health(&self) -> BoxFuture<'_, SiteHealth> {
        Box::pin(async move { SiteHealth::default() })
    }
}

pub(super) fn operator() -> Arc<dyn Operator> {
    Arc::new(Node)
}

pub(super) async fn start_with_admin() -> (Cluster, Api, Arc<dyn Operator>) {
    let (cluster, guest) = start(1).await;
    let node = operator();
    cluster.first().app.set_operator(&node);
    let admin = guest.register_as(&cluster, "ada", Role::Admin).await;
    (cluster, admin, node)
}

#[tokio::test]
async fn only_community_settings_are_shown_and_changed() {
    let (cluster, ada, _node) = start_with_admin().await;
    cluster
        .propose(ChangeSettings::one("backup.to", "/secret", 0).into())
        .await;
    let put = async |name: &str, body| ada.send(&format!("PUT /admin/settings/{name}"), body).await;
    for name in ["backup.to", "site.name@1", "SITE.NAME"] {
        put(name, json!({"value": "/tmp"}))
            .await
            .problem(404, "setting_not_found", "");
    }
    put("site.name", json!({"value": "a\nb"}))
        .await
        .problem(400, "value_unknown", "value");

    let policy = "We keep C:\\new <b>private</b>.\n\nAlways.";
    let saved = put(
        "site.privacy",
        json!({"value": policy.replace('\n', "\r\n"), "revision": 0}),
    )
    .await;
    assert_eq!(saved.is(200)["value"], policy);
    put("site.privacy", json!({"value": "Mine", "revision": 0}))
        .await
        .problem(409, "setting_changed", "");
    assert!(
        ada.client
            .get("/privacy")
            .await
            .text
            .contains("C:\\new &lt;b&gt;private&lt;/b&gt;.\n\nAlways.")
    );
    let names = put("names.reserved", json!({"value": "boss\n\nchief，root,"})).await;
    assert_eq!(names.is(200)["value"], "boss, chief, root");
    let table = json!({"value": "boss,1\nchief,2"});
    let rejected = put("names.reserved", table).await;
    assert!(rejected.text.contains("line 2"), "{}", rejected.text);
    rejected.problem(400, "value_unknown", "value");
    assert_eq!(
        put("site.privacy", json!({"value": ""})).await.is(200)["value"],
        ""
    );

    let changed = ["site.privacy", "names.reserved", "site.privacy"];
    assert_eq!(ada.list("/moderation/actions", "/reason").await, changed);
    let history = ada.get("/admin/setting-changes").await;
    assert_eq!(history["items"].as_array().unwrap().len(), 3);
    let first = ada.get("/admin/setting-changes?limit=1").await;
    let rest = ada
        .get(&format!(
            "/admin/setting-changes?cursor={}",
            first["next_cursor"].as_str().unwrap()
        ))
        .await;
    assert_eq!(
        rest["items"],
        json!([history["items"][1], history["items"][2]])
    );
    assert_eq!(
        [
            &history["items"][0]["old_value"],
            &history["items"][0]["admin_id"]
        ],
        [policy, &ada.id()]
    );
    assert!(
        !ada.get("/admin/settings")
            .await
            .to_string()
            .contains("secret")
    );
}

#[tokio::test]
async fn a_reset_restores_the_value_that_the_site_began_with() {
    let (cluster, ada, _node) = start_with_admin().await;
    let preset = ChangeSettings {
        reason: PRESET_REASON.to_owned(),
        ..ChangeSettings::one("site.name", "Harbour", 0)
    };
    cluster.propose(preset.into()).await;
    let put = async |value| {
        let body = json!({"value": value});
        ada.send("PUT /admin/settings/site.name", body)
            .await
            .is(200)
    };
    assert_eq!(put("Docks").await["default"], "Harbour");
    assert_eq!(put("").await["value"], "Harbour");
    let before = ada.list("/admin/setting-changes", "/old_value").await;
    assert_eq!(before, ["Docks", "Harbour", "yin"]);
}

#[tokio::test]
async fn a_reset_link_is_only_for_ordinary_users_who_are_alerted() {
    let (cluster, ada, _node) = start_with_admin().await;
    let bert = ada.register("bert").await;
    let mona = ada.register_as(&cluster, "mona", Role::Moderator).await;
    let link = |user: &Api| format!("POST /admin/users/{}/reset-link", user.id());
    for (by, user) in [(&mona, &bert), (&ada, &mona), (&ada, &ada)] {
        by.call(&link(user)).await.problem(403, "role_required", "");
    }
    ada.call(&link(&bert)).await.is(201);
    assert!(
        bert.get("/notifications")
            .await
            .to_string()
            .contains("reset_link_created")
    );
    assert_eq!(bert.list("/me/actions", "/kind").await, ["reset_link"]);
    let staff = ada.get("/moderation/users?role=moderator&q=%40MO").await;
    assert_eq!(staff["items"].as_array().unwrap().len(), 1);
    assert_eq!(staff["items"][0]["id"], mona.id());
    let demote = format!("PUT /users/{}/role", mona.id());
    ada.send(&demote, json!({"role": "user"})).await;
    assert_eq!(mona.get("/me").await["role"], "user");
    ada.call(&link(&mona))
        .await
        .problem(403, "role_required", "");
}

#[tokio::test]
async fn a_new_icon_has_a_new_url_and_a_bad_file_changes_nothing() {
    let (_cluster, ada, _node) = start_with_admin().await;
    let put = async |file: &[u8]| {
        ada.client
            .send(ada.request("PUT /admin/icon").body(file.to_vec()))
            .await
    };
    let icon = async || {
        let manifest = ada.client.get("/manifest.webmanifest").await.json();
        format!("/{}", manifest["icons"][0]["src"].as_str().unwrap())
    };
    let built_in = icon().await;
    assert_eq!(ada.client.get(&built_in).await.status, 200);
    put(include_bytes!("../../web/icons/icon-180.png"))
        .await
        .is(204);
    let own = icon().await;
    put(b"<svg onload='alert(1)'/>")
        .await
        .problem(400, "not_an_image", "body");
    assert!(own != built_in && own == icon().await);
    assert!(
        ada.client
            .get("/")
            .await
            .text
            .contains(&format!("{own}\">"))
    );
    assert!(
        ada.client
            .get(&own)
            .await
            .header("cache-control")
            .unwrap()
            .contains("immutable")
    );
    ada.call("DELETE /admin/icon").await.is(204);
    assert_eq!(
        ada.client.get(&own).await.header("cache-control"),
        Some("no-cache")
    );
    assert_eq!(icon().await, built_in);
}
