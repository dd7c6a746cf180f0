//! Scheduled publishing across a change of leader.
use std::time::Duration;

use harness::wait::{self, TIMEOUT};
use serde_json::{Value, json};
use tests::cluster::Cluster;

use crate::social::deletion::publish;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: its setup must end before the scheduled time"]
async fn a_scheduled_video_appears_once_although_the_leader_is_killed() {
    let mut cluster = Cluster::start(3).await;
    let node = &cluster.nodes[0];
    let client = cluster.nodes[0].client();
    let fan = client.register("fan").await.token;
    let delay = Duration::from_secs(20);
    let due = tokio::time::sleep(delay);
    let at = jiff::Timestamp::now() + delay;
    for name in ["spammer", "anna"] {
        let user = client.register(name).await;
        let follow = format!("PUT /users/{}/follow", user.id);
        node.call(&fan, &follow, Value::Null, 204).await;
        let edit = format!("PATCH /videos/{}", publish(&client, &user, "t").await);
        let hide = json!({"audience": "private", "title": "@fan"});
        for body in [hide, json!({"publish_at": at.to_string()})] {
            node.call(&user.token, &edit, body, 200).await;
        }
    }
    node.yin(&["user", "suspend", "spammer"]).await;
    let leader = cluster.leader().await;
    due.await;
    cluster.kill(leader);

    let node = &cluster.nodes[(leader + 1) % 3];
    let count = |path: &'static str| {
        let route = format!("GET /{path}");
        let fan = &fan;
        async move {
            Some(
                node.v1(fan, &route, Value::Null).await.1["items"]
                    .as_array()?
                    .len(),
            )
        }
    };
    let is_shown = || async { count("feeds/latest").await.filter(|it| *it > 0) };
    wait::until("the video", TIMEOUT, is_shown).await;
    node.yin(&["user", "unsuspend", "spammer"]).await;
    for path in ["feeds/latest", "feeds/following", "notifications"] {
        assert_eq!(count(path).await, Some(1), "{path}");
    }
    cluster.run(leader);
    cluster.nodes[leader].ready().await;
    cluster.verify().await;
}
