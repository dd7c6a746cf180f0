//! Muted words in feeds.
use serde_json::json;

use super::start;

#[tokio::test]
async fn muted_words_change_all_feeds_of_their_user_only() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
    bert.run(format!("PUT /users/{}/follow", anna.id())).await;
    let mut video = String::new();
    for title in ["category", "dog", "my CAT", "#cat", "#dog", "described"] {
        video = anna.publish(title).await;
        bert.run(format!("PUT {video}/bookmark")).await;
        bert.run(format!("PUT {video}/repost")).await;
    }
    anna.send(&format!("PATCH {video}"), json!({"description": "a\ncat"}))
        .await
        .is(200);
    let change = async |words| {
        bert.send(
            "PATCH /me/feed-preferences",
            json!({"muted_words": words, "personalized": false}),
        )
        .await
    };
    assert_eq!(
        change(json!([" cat", "#dog", "cat"])).await.is(200),
        json!({"muted_words": ["cat", "#dog"], "personalized": false})
    );
    for wrong in [
        json!([""]),
        json!(["#"]),
        json!(["a".repeat(51)]),
        json!(vec!["a"; 101]),
    ] {
        change(wrong)
            .await
            .problem(400, "text_invalid", "muted_words");
    }
    for list in ["/me/bookmarks", "/me/reposts"] {
        assert_eq!(
            bert.titles(list).await,
            "described #dog #cat my CAT dog category"
        );
    }
    for feed in ["latest", "following", "trending", "for-you"] {
        let mut titles = bert.list(&format!("/feeds/{feed}"), "/title").await;
        titles.sort();
        assert_eq!(titles, ["category", "dog"], "{feed}");
    }
    assert!(
        !bert.douyin("feed/?").await.contains("my CAT")
            && anna.douyin("feed/?").await.contains("my CAT")
    );
}
