//! HLS with ffmpeg as the player. `tests/clients/hls.mjs` runs the other players.
use std::path::Path;

use harness::tier;
use harness::wait::{self, TIMEOUT};
use reqwest::{Method, Response, Url};
use serde_json::Value;
use tests::cluster::Cluster;

use super::playback::run;
use super::renditions::publish;

/// Three segments, and a bit rate that needs two sizes.
const CLIP: &str = "-v error -f lavfi -i testsrc2=s=320x320:r=10:d=6.5,noise=alls=40:allf=t -f lavfi -i sine=d=6.5 \
                    -pix_fmt yuv420p -c:v libx264 -preset ultrafast -b:v 2M clip.mp4";

#[tokio::test]
async fn slow_ffmpeg_plays_every_frame_of_a_public_and_a_private_video() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let Some(ffmpeg) = tier::require("ffmpeg") else {
        return;
    };
    let cluster = Cluster::start(1).await;
    let client = cluster.nodes[0].client();
    let folder = cluster.dir.path();
    let anna = client.register("anna").await;
    let call = async |method: Method, path: &str, body: &'static str| {
        let request = client.raw(method, path).bearer_auth(&anna.token).body(body);
        let response = request.send().await.and_then(Response::error_for_status);
        response
            .expect(path)
            .json::<Value>()
            .await
            .unwrap_or_default()
    };
    run(&ffmpeg, CLIP, folder).await;
    let clip = std::fs::read(folder.join("clip.mp4")).expect("a clip");
    publish(&cluster.nodes[0], &anna, clip).await;
    let video = wait::until("two renditions", 5 * TIMEOUT, || async {
        let feed = client
            .raw(Method::GET, "/v1/feeds/latest")
            .send()
            .await
            .ok()?;
        let video = feed.json::<Value>().await.ok()?["items"][0].clone();
        (video["sources"][2].is_object() && video["hls_url"].is_string()).then_some(video)
    })
    .await;
    let path = format!("/v1/videos/{}", video["id"].as_str().expect("an id"));
    call(
        Method::PUT,
        &format!("{path}/captions/en"),
        "00:01,000 --> 00:02,000\nHi",
    )
    .await;

    let public = play(&ffmpeg, &video, "public", folder).await;
    let forged = get(&format!(
        "{}?viewer=1&expires=99999999999&signature=forged",
        public[0]
    ))
    .await;
    let forged = forged.text().await.expect("a playlist");
    assert!(
        forged.contains("FRAME-RATE=10.000") && !forged.contains("forged"),
        "{forged}"
    );
    let (rendition, _) = public[2].rsplit_once('.').expect("an extension");
    for bytes in ["0-9", "9000-9000", "9000-8000", "9000-99999999"] {
        assert_eq!(get(&format!("{rendition}.{bytes}.mp4")).await.status(), 404);
    }

    let video = call(Method::PATCH, &path, r#"{"audience": "private"}"#).await;
    let signed = play(&ffmpeg, &video, "private", folder).await;
    for url in &public {
        assert_eq!(get(url).await.status(), 404, "{url}");
    }
    call(Method::DELETE, &path, "").await;
    for url in &signed {
        assert_eq!(get(url).await.status(), 404, "{url}");
    }
}

async fn get(url: &str) -> Response {
    reqwest::get(url).await.expect("a response")
}

/// Compares each variant's frames with those of its file. Fetches all URLs in the playlists, and returns them.
async fn play(ffmpeg: &Path, video: &Value, caching: &str, folder: &Path) -> Vec<String> {
    let frames = async |url: &Value, stream: usize| {
        let url = url.as_str().expect("a URL");
        let arguments =
            format!("-v error -i {url} -map 0:v:{stream} -fps_mode passthrough -f md5 -");
        run(ffmpeg, &arguments, folder).await
    };
    for variant in 0..2 {
        let stored = frames(&video["sources"][2 - variant]["url"], 0).await;
        assert_eq!(frames(&video["hls_url"], variant).await, stored);
    }
    let mut urls = vec![video["hls_url"].as_str().expect("a URL").to_owned()];
    let mut next = 0;
    while let Some(url) = urls.get(next).map(|it| Url::parse(it).expect("a URL")) {
        next += 1;
        let response = get(url.as_str()).await.error_for_status().expect("a file");
        let caching = if url.path().contains("captions") {
            "private"
        } else {
            caching
        };
        assert!(
            response.headers()["cache-control"]
                .as_bytes()
                .starts_with(caching.as_bytes()),
            "{url}"
        );
        let text = response.text().await.expect("a body");
        assert_eq!(
            text.starts_with("WEBVTT\nX-TIMESTAMP-MAP"),
            url.path().ends_with(".vtt")
        );
        let names = text.split(['\n', '"']).filter(|it| it.contains("-hls."));
        urls.extend(names.map(|it| url.join(it).expect("a URL").to_string()));
    }
    // Four playlists of renditions, each with an initialization segment and three entries.
    assert_eq!(urls.len(), 3 + 4 * 5, "{urls:#?}");
    urls
}
