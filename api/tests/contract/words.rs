//! Sensitive words: each kind of text is masked or rejected, as configured.
use api_common::options::{WordAction, WordOptions};

use crate::support::node::{Cluster, options};

#[tokio::test]
async fn sensitive_words_are_masked_or_rejected() {
    let mut options = options();
    options.words = WordOptions {
        list: Some("spam,敏感词".to_owned()),
        titles: WordAction::Pass,
        ..WordOptions::default()
    };
    let cluster = Cluster::with(1, options).await;
    let client = cluster.client();
    let rejected = client.post("/douyin/user/register/?username=SPAM&password=x");
    let reason = rejected.await.rejected(1010);
    let reason = reason["status_msg"].as_str().unwrap();
    assert!(
        reason.contains("username") && reason.ends_with("SPAM"),
        "{reason}"
    );

    let anna = client.register("spammer").await;
    let berta = client.register("berta").await;
    let video = client.publish(&anna, "spam").await;
    let output = client
        .comment(&anna, video, "no s p a m, 敏感词!")
        .await
        .ok();
    assert_eq!(output["comment"]["content"], "no * * * *, ***!");
    client.send_message(&anna, berta.id, "ｓｐａｍ").await.ok();
    let chat = client.chat(&berta, anna.id, "0").await;
    assert_eq!(chat[0]["content"], "****");
}
