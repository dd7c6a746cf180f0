//! Push subscriptions. The black-box tests cover the delivery.
use model::id::UserId;
use raft::interface::Consistency;
use serde_json::json;

use super::start;

/// From RFC 8291.
const P256DH: &str =
    "BCVxsr7N_eNgVRqvHtD0zTZsEc6-VV-JvLexhqUzORcxaOzi6-AYWXvTBHm4bjyPjs7Vd8pZGH6SRpkNtoIAiw4";
const AUTH: &str = "BTBZMqHH6r4Tts7J_aSIgg";

#[tokio::test]
async fn a_device_subscribes_with_a_public_endpoint_and_valid_keys() {
    let (cluster, guest) = start(1).await;
    let key = &guest.get("/site").await["push_public_key"];
    assert_eq!(key.as_str().unwrap().len(), P256DH.len());
    let anna = guest.register("anna").await;
    let subscribe = async |endpoint: &str, p256dh: &str, auth: &str| {
        let keys = json!({"p256dh": p256dh, "auth": auth});
        let body = json!({"endpoint": endpoint, "expirationTime": null, "keys": keys});
        anna.send("POST /me/push-subscriptions", body).await
    };
    let (one, two) = ("https://push.example/1", "https://push.example/2");
    for (endpoint, p256dh, auth, field) in [
        ("https://10.0.0.1/", P256DH, AUTH, "endpoint"),
        (one, &P256DH.replace("BCVx", "BCVy"), AUTH, "keys"),
        (one, P256DH, "AAAA", "keys"),
    ] {
        let got = subscribe(endpoint, p256dh, auth).await;
        got.problem(400, "push_subscription_invalid", field);
    }
    let standard = P256DH.replace('-', "+").replace('_', "/") + "=";
    assert_eq!(subscribe(one, P256DH, AUTH).await.status, 201);
    assert_eq!(subscribe(two, &standard, AUTH).await.status, 201);
    let route = format!("DELETE /me/push-subscriptions?endpoint={one}");
    anna.call(&route).await.is(204);

    let timeout = harness::wait::PATIENCE;
    let reading = cluster.first().replica.read(Consistency::Local, timeout);
    let (view, user) = (reading.await.unwrap().view, anna.id().parse().unwrap());
    let stored = model::push::subscriptions(&view, UserId(user)).unwrap();
    let stored = stored.iter().map(|it| (&*it.endpoint, &it.site[..8]));
    assert_eq!(Vec::from_iter(stored), [(two, "https://")]);
}
