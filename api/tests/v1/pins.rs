//! Pinned videos.
use serde_json::json;

use super::{Api, start};

impl Api {
    /// Returns the titles in a list of pins, which has no `limit`.
    async fn pinned(&self, path: &str) -> String {
        let page = self.get(path).await;
        let items = page["items"].as_array().unwrap().iter();
        Vec::from_iter(items.map(|it| it["title"].as_str().unwrap())).join(" ")
    }
}

#[tokio::test]
async fn a_profile_has_three_pins_and_shows_each_only_to_its_audience() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
    let pins = format!("/users/{}/pins", anna.id());
    let one = anna.publish("one").await;
    let two = anna.publish("two").await;
    let three = anna.publish("three").await;
    let four = anna.publish("four").await;
    for video in [&two, &one, &three, &two] {
        anna.run(format!("PUT {video}/pin")).await;
    }
    assert_eq!(guest.pinned(&pins).await, "three one two");
    let videos = format!("/users/{}/videos", anna.id());
    assert_eq!(guest.titles(&videos).await, "four three two one");
    let fourth = anna.call(&format!("PUT {four}/pin")).await;
    fourth.problem(409, "too_many_pins", "");
    let foreign = bert.call(&format!("DELETE {one}/pin")).await;
    foreign.problem(403, "not_the_author", "");

    bert.run(format!("PUT /users/{}/follow", anna.id())).await;
    for (audience, for_follower) in [
        ("private", "three two"),
        ("unlisted", "three two"),
        ("friends", "three two"),
        ("followers", "three one two"),
    ] {
        let change = json!({"audience": audience});
        anna.send(&format!("PATCH {one}"), change).await.is(200);
        assert_eq!(guest.pinned(&pins).await, "three two");
        assert_eq!(bert.pinned(&pins).await, for_follower);
        assert_eq!(anna.pinned(&pins).await, "three one two");
    }

    anna.run(format!("DELETE {three}")).await;
    anna.run(format!("PUT {four}/pin")).await;
    anna.run(format!("DELETE {two}/pin")).await;
    assert_eq!(bert.pinned(&pins).await, "four one");
    anna.run(format!("PUT /users/{}/block", bert.id())).await;
    let blocked = bert.call(&format!("GET {pins}")).await;
    blocked.problem(404, "user_not_found", "");
}
