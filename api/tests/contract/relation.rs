//! Follows and friends.
use serde_json::Value;

use crate::support::client::{Client, User};
use crate::support::node::{Cluster, options};

async fn list(client: &Client, kind: &str, owner: &User, viewer: &str) -> Vec<Value> {
    let path = format!(
        "/douyin/relation/{kind}/list/?user_id={}&token={viewer}",
        owner.id
    );
    client.get(&path).await.ok()["user_list"]
        .as_array()
        .unwrap()
        .clone()
}

fn names(users: &[Value]) -> Vec<&str> {
    users
        .iter()
        .map(|user| user["name"].as_str().unwrap())
        .collect()
}

#[tokio::test]
async fn follows_are_idempotent_and_listed_latest_first() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    let berta = client.register("berta").await;
    let carla = client.register("carla").await;
    for other in [&berta, &carla, &berta] {
        client.follow(&anna, other.id, 1).await.ok();
    }
    client.follow(&carla, berta.id, 1).await.ok();
    assert_eq!(
        names(&list(&client, "follow", &anna, "").await),
        ["carla", "berta"]
    );
    assert_eq!(
        names(&list(&client, "follower", &berta, "").await),
        ["carla", "anna"]
    );
    // The flag is the viewer's, not the list owner's.
    let seen = list(&client, "follow", &anna, &carla.token).await;
    let flags: Vec<_> = seen
        .iter()
        .map(|user| user["is_follow"].as_bool().unwrap())
        .collect();
    assert_eq!(flags, [false, true]);
    for _ in 0..2 {
        client.follow(&anna, berta.id, 2).await.ok();
        assert_eq!(names(&list(&client, "follow", &anna, "").await), ["carla"]);
    }
    let berta = list(&client, "follow", &carla, "").await;
    assert_eq!(berta[0]["follower_count"], 1);
}

#[tokio::test]
async fn oneself_and_nobody_cannot_be_followed() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    client.follow(&anna, anna.id, 1).await.rejected(3005);
    client.follow(&anna, 4_711, 1).await.rejected(3001);
    client.follow(&anna, 4_711, 9).await.rejected(1005);
    for kind in ["follow", "follower"] {
        client
            .get(&format!("/douyin/relation/{kind}/list/?user_id=4711"))
            .await
            .rejected(3001);
    }
}

#[tokio::test]
async fn friends_follow_each_other_and_only_the_owner_sees_messages() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    let berta = client.register("berta").await;
    let carla = client.register("carla").await;
    let dora = client.register("dora").await;
    for friend in [&berta, &carla] {
        client.follow(&anna, friend.id, 1).await.ok();
        client.follow(friend, anna.id, 1).await.ok();
    }
    client.follow(&anna, dora.id, 1).await.ok();
    client.send_message(&anna, berta.id, "to berta").await.ok();
    client
        .send_message(&carla, anna.id, "from carla")
        .await
        .ok();
    client.send_message(&anna, berta.id, "last").await.ok();

    let own = list(&client, "friend", &anna, &anna.token).await;
    let reported: Vec<_> = own
        .iter()
        .map(|friend| {
            (
                friend["name"].as_str().unwrap(),
                friend["message"].as_str().unwrap(),
                friend["msgType"].as_u64().unwrap(),
            )
        })
        .collect();
    assert_eq!(reported, [("berta", "last", 1), ("carla", "from carla", 0)]);
    assert!(own[0]["avatar"].as_str().unwrap().starts_with("http://"));

    let seen = list(&client, "friend", &anna, &dora.token).await;
    assert_eq!(names(&seen), ["carla", "berta"]);
    assert!(
        seen.iter()
            .all(|friend| friend["message"] == "" && friend["msgType"] == 0)
    );
    client
        .get(&format!(
            "/douyin/relation/friend/list/?user_id={}",
            anna.id
        ))
        .await
        .rejected(2001);
    client
        .get(&format!(
            "/douyin/relation/friend/list/?user_id=5&token={}",
            anna.token
        ))
        .await
        .rejected(3001);
}

#[tokio::test]
async fn a_cursor_reaches_the_friends_beyond_the_limit() {
    let mut options = options();
    options.friends_max = 2;
    let cluster = Cluster::with(1, options).await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    let mut friends = Vec::new();
    for name in ["a", "b", "c", "d", "e", "f"] {
        let friend = client.register(name).await;
        client.follow(&anna, friend.id, 1).await.ok();
        client.follow(&friend, anna.id, 1).await.ok();
        friends.push(friend);
    }
    for at in [1, 4, 0] {
        client.send_message(&anna, friends[at].id, "hi").await.ok();
    }
    for (viewer, expected) in [(&anna, "aebfdc"), (&friends[0], "fedcba")] {
        let mut seen = list(&client, "friend", &anna, &viewer.token).await;
        for _ in 0..3 {
            let after = format!("{}&cursor={}", viewer.token, seen[seen.len() - 1]["id"]);
            seen.extend(list(&client, "friend", &anna, &after).await);
        }
        assert_eq!(names(&seen).concat(), expected);
    }
    // A former friend keeps the position, with or without messages.
    for (at, expected) in [(4, "bf"), (5, "dc")] {
        client.follow(&anna, friends[at].id, 2).await.ok();
        let after = format!("{}&cursor={}", anna.token, friends[at].id);
        assert_eq!(
            names(&list(&client, "friend", &anna, &after).await).concat(),
            expected
        );
    }
    let id = anna.id;
    let token = &anna.token;
    let never = format!("/douyin/relation/friend/list/?user_id={id}&token={token}&cursor={id}");
    client.get(&never).await.rejected(1003);
}
