//! OpenID Connect with a scripted provider. `tests/app/login.mjs` uses a real one.
mod forgery;
mod scene;

use std::sync::atomic::Ordering;

use model::engine::sweep::Sweep;
use model::privacy::visibility::Role;
use serde_json::json;

use self::scene::{DISCOVERY, Scene, signed, with};
use crate::support::node::TIMEOUT;

/// The discovery document and the token response have wrong types too, and the key set is `{}`.
#[tokio::test]
async fn unused_fields_do_not_prevent_a_login() {
    let scene = Scene::start().await;
    for members in [
        r#""updated_at":"2025-12-23T10:59:07.841Z""#,
        r#""email_verified":"true""#,
        r#""address":[],"amr":"pwd","acr":1,"locale":{},"azp":[],"at_hash":0"#,
        r#""preferred_username":["a"],"auth_time":"never","iat":null"#,
        r#""name":"\ud83d","name":"\ud83d","size":1e999"#,
        r#""aud":["yin"],"exp":9000000000.5"#,
    ] {
        scene.log_in(members).await.get("/me").await;
    }
}

#[tokio::test]
async fn invalid_tokens_are_rejected() {
    let scene = Scene::start().await;
    scene.publish_key(1);
    let long = format!(r#""sub":"{}""#, "x".repeat(256));
    let wrong = r#""iss":"https://other" "iss":null "aud":"other" "aud":["yin","other"] "aud":[] "aud":null "exp":1
        "exp":null "exp":"soon" "nonce":"other" "nonce":null "sub":"" "sub":7 "sub":null"#;
    for members in wrong.split_whitespace().chain([&*long]) {
        assert_eq!(
            scene.ticket(members).await.json()["name"],
            "provider_rejected",
            "{members}"
        );
    }
    for (header, key) in [
        (r#"{"alg":"none"}"#, 0),
        (r#"{"alg":"HS256"}"#, 1),
        (r#"{"alg":"HS512"}"#, 1),
        (r#"{"alg":"RS256"}"#, 1),
        (r#"{"alg":"EdDSA"}"#, 2),
        (r#"{"alg":"EdDSA","kid":"other"}"#, 1),
        (r#"{"alg":"EdDSA","crit":["b64"]}"#, 1),
        (r#"{"alg":"EdDSA","typ":"at+jwt"}"#, 1),
    ] {
        let response = scene.redeem(json!({}), |it| signed(header, it, key)).await;
        assert_eq!(response.json()["name"], "provider_rejected", "{header}");
    }
    for token in [json!(null), json!("a.b"), json!("a.b.c.d.e")] {
        scene
            .redeem(json!({}), |_| json!({"id_token": token}))
            .await
            .is(403);
    }
    assert!(scene.provider.warnings()[0].contains("encrypted"));
}

#[tokio::test]
async fn documents_are_cached_until_a_key_changes() {
    let scene = Scene::start().await;
    let begun = (0..20).map(|_| scene.guest.send("POST /oidc/authorizations", json!({})));
    futures_util::future::join_all(begun).await;
    for key in [1, 1, 2, 2] {
        scene.publish_key(key);
        let header = r#"{"alg":"EdDSA","kid":"k","cty":"json"}"#;
        scene
            .redeem(json!({}), |it| signed(header, it, key))
            .await
            .is(201);
    }
    assert_eq!(
        [DISCOVERY, "/jwks_uri"].map(|it| scene.documents.lock()[it].1),
        [1, 2]
    );
}

#[tokio::test]
async fn repeated_failures_cause_a_warning_until_a_login_succeeds() {
    let scene = Scene::start().await;
    for error in [["invalid_grant"; 3], ["invalid_client"; 3]].concat() {
        assert_eq!(scene.provider.warnings(), [""; 0]);
        scene
            .redeem(json!({}), |_| json!({"error": error}))
            .await
            .is(403);
    }
    assert!(scene.provider.warnings()[0].contains("invalid_client"));
    scene.log_in("").await;
    assert_eq!(scene.provider.warnings(), [""; 0]);
}

#[tokio::test]
async fn a_recent_login_needs_a_recent_auth_time() {
    let scene = Scene::start().await;
    let old = r#""auth_time":1799900000"#;
    let anna = scene.log_in(old).await;
    let confirm = |other: super::Api| {
        anna.send(
            "POST /me/session-confirmations",
            json!({"token": other.user.unwrap().token}),
        )
    };
    for members in [old, r#""auth_time":null"#, r#""auth_time":1799900000000"#] {
        let other = scene.log_in(members).await;
        confirm(other.clone())
            .await
            .problem(403, "provider_login_old", "");
        for session in [&anna, &other] {
            let deletion = session.send("POST /me/deletion", json!({"password": ""}));
            deletion.await.problem(403, "login_too_old", "");
        }
    }
    let ignored = scene.redeem(json!({"reauthenticate": true}), with(old));
    ignored.await.problem(403, "provider_login_old", "");
    confirm(scene.log_in("").await).await.is(204);
    assert_eq!(
        anna.send("POST /me/deletion", json!({"password": ""}))
            .await
            .status,
        202
    );
}

#[tokio::test]
async fn the_required_claim_must_match_exactly() {
    let scene = Scene::start().await;
    scene
        .set("login.required_claim", "realm.roles = staff, pupils")
        .await;
    for (members, subject, status) in [
        (r#""realm":{"roles":["a","pupils"]}"#, "other", 201),
        (r#""realm.roles":"staff""#, "other", 201),
        (r#""realm.roles":{"staff":{}}"#, "other", 201),
        (r#""realm.roles":{"staff":false}"#, "pupil-7", 403),
        (r#""realm.roles":["former pupils"]"#, "pupil-7", 403),
        ("", "pupil-7", 201),
        ("", "other", 403),
    ] {
        scene.serve(
            "/userinfo_endpoint",
            json!({"sub": subject, "realm.roles": "staff"}),
        );
        assert_eq!(scene.ticket(members).await.status, status, "{members}");
    }
}

#[tokio::test]
async fn only_admins_see_and_search_identities() {
    let scene = Scene::start().await;
    let anna = scene.log_in("").await;
    for (name, role) in [("ben", Role::Moderator), ("cleo", Role::Admin)] {
        let staff = scene.guest.register_as(&scene.cluster, name, role).await;
        let found = staff.list("/moderation/users?q=pupil-7", "/id").await;
        let standing = staff.get(&format!("/moderation/users/{}", anna.id())).await;
        let is_shown = standing["identity"]["subject"] == "pupil-7";
        assert_eq!([found == [anna.id()], is_shown], [role == Role::Admin; 2]);
    }
}

#[tokio::test]
async fn tokens_and_streams_end_within_a_day_unless_the_provider_confirms_the_user() {
    let scene = Scene::start().await;
    let anna = scene.log_in("").await;
    let ben = scene.guest.register("ben").await;
    let token = anna.send(
        "POST /me/tokens",
        json!({"name": "a", "scopes": ["read"], "password": ""}),
    );
    let bot = scene.client(&anna.id(), &token.await.is(201));
    let stream = ben.request("GET /events").send().await.unwrap();
    assert_eq!(stream.status(), 200);
    scene.set("login.provider_only", "true").await;
    for route in ["login", "register"] {
        let path = format!("/douyin/user/{route}/?username=ben&password=secret-ben");
        scene.guest.client.post(&path).await.rejected(2050);
    }
    let statuses = async || {
        let responses = [&anna, &bot, &ben].map(|it| it.call("GET /me"));
        let responses = futures_util::future::join_all(responses).await;
        Vec::from_iter(responses.iter().map(|it| it.status.as_u16()))
    };
    for (hours, status) in [(22, 200), (2, 401)] {
        scene.clock.0.fetch_add(hours * 3_600, Ordering::Relaxed);
        scene.cluster.propose(Sweep { limit: 1 }.into()).await;
        assert_eq!(statuses().await, [status; 3]);
    }
    let again = scene.log_in("").await;
    assert_eq!(statuses().await, [200, 200, 401]);
    anna.run(format!("PUT /users/{}/follow", ben.id())).await;
    let events = tokio::time::timeout(TIMEOUT, stream.text()).await;
    assert!(!events.unwrap().unwrap().contains("anna"));

    // Securing the account must not remove its only way to log in.
    let body = json!({"old_password": "", "new_password": "is not stored"});
    assert!(
        again
            .send("POST /me/security-reset", body)
            .await
            .status
            .is_success()
    );
    assert_eq!(scene.log_in("").await.id(), anna.id());
}

#[tokio::test]
async fn a_new_user_of_the_provider_can_follow_the_inviter() {
    let scene = Scene::start().await;
    let guest = &scene.guest;
    let host = guest
        .register_as(&scene.cluster, "host", Role::Moderator)
        .await;
    let invite = host.send("POST /invites", json!({"follow": true})).await;
    let new = json!({
        "ticket": scene.ticket("").await.is(201)["ticket"],
        "name": "anna",
        "invite": invite.is(201)["code"],
        "follow_inviter": true,
    });
    let user = &guest.send("POST /oidc/users", new).await.is(201)["user"];
    assert_eq!([&user["follower_count"], &user["following_count"]], [1, 1]);
    assert_eq!(scene.log_in("").await.id(), user["id"]);
}
