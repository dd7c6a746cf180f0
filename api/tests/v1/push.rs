//! Which push subscriptions are accepted. `tests/clients/push.py` covers their use.
use serde_json::json;

#[tokio::test]
async fn a_subscription_needs_a_public_endpoint_and_valid_keys() {
    let (_cluster, guest) = super::start(1).await;
    let site = guest.get("/site").await;
    let anna = guest.register("anna").await;
    let point = site["push_public_key"].as_str().unwrap();
    let auth = "A".repeat(22);
    let off_the_curve = "B".to_owned() + &"A".repeat(86);
    for (endpoint, p256dh, auth, field) in [
        ("https://10.0.0.1/", point, &*auth, "endpoint"),
        ("https://a.example/", &off_the_curve, &auth, "keys"),
        ("https://a.example/", point, "AAAA", "keys"),
    ] {
        let body = json!({"endpoint": endpoint, "keys": {"p256dh": p256dh, "auth": auth}});
        let got = anna.send("POST /me/push-subscriptions", body).await;
        got.problem(400, "push_subscription_invalid", field);
    }
}
