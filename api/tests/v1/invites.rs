//! Invitations with which the inviter and the new user follow each other.
use model::engine::level;
use model::privacy::visibility::Role;
use serde_json::{Value, json};

use super::site::set;
use super::{Api, start};
use crate::support::node::Cluster;

async fn sign_up(guest: &Api, name: &str, invite: &Value, follow_inviter: bool) {
    let body = json!({
        "name": name,
        "password": "password",
        "invite": invite["code"],
        "follow_inviter": follow_inviter,
    });
    guest.send("POST /users", body).await.is(201);
}

#[tokio::test]
async fn inviter_and_newcomer_follow_each_other_if_both_agree() {
    for registration in ["invite", "open"] {
        let (cluster, guest) = start(1).await;
        let host = guest.register_as(&cluster, "Zoë+B", Role::Moderator).await;
        set(&cluster, &[("registration", registration)]).await;
        let private = json!({"private": true});
        host.send("PATCH /me/privacy", private).await.is(200);
        let plain = host.send("POST /invites", json!({})).await.is(201);
        let offer = json!({"uses": 5, "follow": true});
        let offer = host.send("POST /invites", offer).await.is(201);
        assert_eq!([&plain["follow"], &offer["follow"]], [false, true]);
        let code = offer["code"].as_str().unwrap();
        let end = format!("?invite={code}&follow=1&inviter=Zo%C3%AB%20B");
        assert!(offer["url"].as_str().unwrap().ends_with(&end), "{offer}");

        sign_up(&guest, "unasked", &plain, true).await;
        sign_up(&guest, "declines", &offer, false).await;
        sign_up(&guest, "agrees", &offer, true).await;
        for list in ["followers", "following"] {
            let path = format!("/users/{}/{list}", host.id());
            assert_eq!(host.list(&path, "/name").await, ["agrees"]);
        }
        let told = &host.get("/notifications").await["items"][0];
        assert_eq!(
            [&told["kind"], &told["actor"]["name"]],
            ["follow", "agrees"]
        );
        assert_eq!(host.get("/invites").await["items"][0]["follow"], true);
    }
}

#[tokio::test]
async fn an_api_token_offers_a_follow_only_if_it_may_follow() {
    let (cluster, guest) = start(1).await;
    let host = guest.register_as(&cluster, "host", Role::Moderator).await;
    let offer = json!({"follow": true});
    let (bot, _) = host.api_token("host", &["moderate"]).await;
    let rejected = bot.send("POST /invites", offer.clone()).await;
    rejected.problem(403, "scope_missing", "");
    bot.send("POST /invites", json!({})).await.is(201);

    let (bot, _) = host.api_token("host", &["moderate", "write"]).await;
    bot.send("POST /invites", offer).await.is(201);
}

#[tokio::test]
async fn before_the_upgrade_only_the_offer_is_rejected() {
    let cluster = Cluster::at_level(level::PREVIOUS).await;
    let guest = Api::new(cluster.client());
    let host = guest.register_as(&cluster, "host", Role::Moderator).await;
    let offer = host.send("POST /invites", json!({"follow": true})).await;
    offer.problem(503, "upgrade_in_progress", "");
    let plain = host.send("POST /invites", json!({"follow": false})).await;
    sign_up(&guest, "anna", &plain.is(201), true).await;
}
