//! Descriptions and captions. The formats are tested in `src/captions`, and who may fetch them in `visibility`.
use api_common::options::{WordAction, WordOptions};
use model::id::VideoId;
use model::video::details::{Captions, Cue, Cues, SetCaptions};
use reqwest::multipart::{Form, Part};
use serde_json::{Value, json};

use super::{Api, id};
use crate::support::client::TestResponse;
use crate::support::clip::H264;
use crate::support::node::{Cluster, options};

impl Api {
    /// Sets one cue at 0.5 s, as SRT.
    pub(super) async fn caption(&self, video: &str, language: &str, text: &str) -> TestResponse {
        let file = format!("1\n00:00:00,500 --> 00:00:02,000\n{text}\n");
        let request = self.request(&format!("PUT {video}/captions/{language}"));
        self.client.send(request.body(file)).await
    }
}

async fn download(track: &Value) -> String {
    let response = reqwest::get(track["url"].as_str().unwrap()).await.unwrap();
    assert_eq!(
        response.headers()["content-type"],
        "text/vtt; charset=utf-8"
    );
    response.text().await.unwrap()
}

#[tokio::test]
async fn captions_are_validated_served_and_searched_on_every_node() {
    let mut options = options();
    options.words = WordOptions {
        list: Some("spam".to_owned()),
        titles: WordAction::Reject,
        ..WordOptions::default()
    };
    let cluster = Cluster::with(2, options).await;
    let anna = Api::new(cluster.client()).register("anna").await;
    let berta = anna.register("berta").await;
    let video = anna.publish("Dance").await;
    let client = cluster.nodes[1].client();
    let elsewhere = Api {
        client,
        ..anna.clone()
    };

    anna.caption(&video, "EN_gb", "I <3 this song")
        .await
        .is(204);
    berta
        .caption(&video, "en-GB", "Mine")
        .await
        .problem(403, "not_the_author", "");
    anna.caption(&video, "en-GB", "Buy spam")
        .await
        .problem(400, "word_rejected", "body");
    let broken = anna
        .caption(&video, "en-GB", "a\n\n2\n00:00:03,000 --> soon\nb")
        .await;
    broken.problem(400, "captions_invalid", "body");
    assert!(broken.text.contains("line 6"), "{}", broken.text);
    let late = anna.request(&format!("PUT {video}/captions/en-GB"));
    let late = anna
        .client
        .send(late.body("01:00:00,000 --> 01:00:01,000\na"))
        .await;
    late.problem(400, "captions_invalid", "body");

    let found = &elsewhere.get("/search/videos?q=song").await["items"][0];
    assert_eq!(
        found["spoken"],
        json!({"start_ms": 500, "text": "I <3 this song", "language": "en-GB"})
    );
    let track = &found["captions"][0];
    assert_eq!(
        (&track["language"], &track["automatic"]),
        (&json!("en-GB"), &json!(false))
    );
    assert_eq!(
        download(track).await,
        "WEBVTT\n\n00:00:00.500 --> 00:00:02.000\nI &lt;3 this song\n"
    );

    let embed = reqwest::get(cluster.first().url(&video.replace("videos", "embed"))).await;
    let embed = embed.unwrap().text().await.unwrap();
    assert!(embed.contains(" crossorigin><source"), "{embed}");
    assert!(embed.contains("><track kind=\"captions\""), "{embed}");

    anna.caption(&video, "en-GB", "Corrected").await.is(204);
    let corrected = &elsewhere.get(&video).await["captions"][0];
    assert_ne!(corrected["url"], track["url"]);
    assert!(download(track).await.contains("Corrected"));
    anna.call(&format!("DELETE {video}/captions/en-gb"))
        .await
        .is(204);
    assert_eq!(elsewhere.get(&video).await["captions"], json!([]));
    assert_eq!(
        elsewhere.get("/search/videos?q=corrected").await["items"],
        json!([])
    );
}

#[tokio::test]
async fn a_description_has_lines_hashtags_and_mentions() {
    let (_cluster, guest) = super::start(1).await;
    let anna = guest.register("anna").await;
    let berta = guest.register("berta").await;
    let form = |description: String| {
        let form = Form::new()
            .part("file", Part::bytes(H264))
            .text("title", "#One");
        form.text("description", description)
            .text("language", "zh-hant")
    };
    anna.upload(form("𠮷".repeat(2_201)))
        .await
        .problem(400, "text_invalid", "description");
    anna.upload(form("𠮷".repeat(2_200))).await.is(201);
    let video = anna
        .upload(form("Noodles\r\n\r\n#two with @berta".to_owned()))
        .await
        .is(201);
    let shown = |video: &Value| {
        Value::from_iter(
            ["description", "language", "tags", "mentions"].map(|it| video[it].clone()),
        )
    };
    assert_eq!(
        shown(&video),
        json!([
            "Noodles\n\n#two with @berta",
            "zh-Hant",
            ["One", "two"],
            ["berta"]
        ])
    );
    assert_eq!(berta.list("/notifications", "/kind").await, ["mention"]);
    for path in ["/search/videos?q=noodles", "/tags/two/videos"] {
        assert_eq!(anna.list(path, "/id").await, [id(&video)]);
    }

    let route = format!("PATCH /videos/{}", id(&video));
    let wrong = json!({"title": "Lost", "language": "Chinese"});
    anna.send(&route, wrong)
        .await
        .problem(400, "value_unknown", "language");
    let cleared = anna
        .send(&route, json!({"description": "", "language": ""}))
        .await
        .is(200);
    assert_eq!(shown(&cleared), json!(["", null, ["One"], []]));
}

#[tokio::test]
async fn telemetry_is_rejected_and_what_was_stored_earlier_is_not_shown() {
    let (cluster, guest) = super::start(1).await;
    let anna = guest.register("anna").await;
    let path = anna.publish("Flight").await;
    let text = "HOME(8.5417,47.3769)".to_owned();
    anna.caption(&path, "en", &text)
        .await
        .problem(400, "captions_invalid", "body");

    let video = VideoId(id(&anna.get(&path).await).parse().unwrap());
    let language = "en".to_owned();
    let start_ms = 0;
    let end_ms = 900;
    let cues = Cues(vec![Cue {
        start_ms,
        end_ms,
        text,
    }]);
    let captions = Captions { language, cues };
    let token = &anna.user.as_ref().unwrap().token;
    cluster
        .propose_as(
            Some(token),
            SetCaptions {
                video,
                captions,
                replaces: None,
            }
            .into(),
        )
        .await;
    anna.caption(&path, "de", "Wolken").await.is(204);
    let found = &anna.get("/search/videos?q=wolken").await["items"][0];
    assert_eq!(download(&found["captions"][0]).await, "WEBVTT\n");
    assert_eq!(anna.get("/search/videos?q=home").await["items"], json!([]));
}
