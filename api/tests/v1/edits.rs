//! Edits that change everything or nothing, and that do not overwrite a newer version.
use api_common::options::{WordAction, WordOptions};
use model::engine::level;
use serde_json::json;

use super::Api;
use crate::support::node::{Cluster, options};

#[tokio::test]
async fn captions_replace_only_the_version_that_was_edited() {
    for level in [level::PREVIOUS, level::LATEST] {
        let cluster = Cluster::at_level(level).await;
        let anna = Api::new(cluster.client()).register("anna").await;
        let features = anna.get("/site").await["features"].to_string();
        assert_eq!(features.contains("combined_edits"), level >= level::V0_14);
        replace_captions(&anna).await;
    }
}

async fn replace_captions(anna: &Api) {
    let video = anna.publish("Dance").await;
    let version = async || {
        let track = anna.get(&video).await["captions"][0].take();
        track["version"].as_str().unwrap().to_owned()
    };
    anna.caption(&video, "en?replaces=none", "first")
        .await
        .is(204);
    let first = format!("en?replaces={}", version().await);
    anna.caption(&video, &first, "corrected").await.is(204);
    let corrected = version().await;

    for stale in ["en?replaces=none", &first] {
        anna.caption(&video, stale, "draft")
            .await
            .problem(409, "captions_changed", "");
        let removal = format!("DELETE {video}/captions/{stale}");
        anna.call(&removal)
            .await
            .problem(409, "captions_changed", "");
    }
    anna.caption(&video, "en?replaces=latest", "draft")
        .await
        .problem(400, "value_unknown", "replaces");
    assert_eq!(version().await, corrected);
    anna.run(format!("DELETE {video}/captions/en?replaces={corrected}"))
        .await;
}

#[tokio::test]
async fn the_photo_and_the_texts_of_a_profile_change_together() {
    let mut options = options();
    options.words = WordOptions {
        list: Some("spam".to_owned()),
        names: WordAction::Reject,
        ..WordOptions::default()
    };
    let cluster = Cluster::with(1, options).await;
    let anna = Api::new(cluster.client()).register("anna").await;
    let before = anna.get("/me").await;
    let (_, png) = anna.download(&before["avatar_url"]).await;
    let put = async |name: &str, image: &[u8]| {
        let request = anna.request(&format!("PUT /me/avatar?display_name={name}&bio=a%0Ab"));
        anna.client.send(request.body(image.to_vec())).await
    };
    put("spam", &png)
        .await
        .problem(400, "word_rejected", "display_name");
    put("Anna", b"no image")
        .await
        .problem(400, "not_an_image", "body");
    assert_eq!(anna.get("/me").await, before);

    let saved = put("Anna", &png).await.is(200);
    assert_eq!([&saved["display_name"], &saved["bio"]], ["Anna", "a\nb"]);
    assert_ne!(saved["avatar_url"], before["avatar_url"]);
    let removal = |name| json!({"display_name": name, "bio": "", "remove_avatar": true});
    anna.send("PATCH /me", removal("spam"))
        .await
        .problem(400, "word_rejected", "display_name");
    assert_eq!(anna.get("/me").await, saved);
    assert_eq!(anna.send("PATCH /me", removal("")).await.is(200), before);
}
