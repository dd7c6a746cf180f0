//! Copies of removed videos in remixes, and what a remix counts against the quota, with ffmpeg.
use std::process::Command;

use harness::client::Login;
use harness::process::run;
use harness::{tier, wait};
use reqwest::Method;
use reqwest::multipart::{Form, Part};
use serde_json::{Value, json};
use tests::cluster::Cluster;

use super::{download, until_all_jobs_finish, until_backlog};

/// One node that transcodes, and a user with a video of one second.
struct Site {
    cluster: Cluster,
    anna: Login,
    source: String,
}

impl Site {
    async fn start() -> Self {
        let cluster = Cluster::start(1).await;
        let node = &cluster.nodes[0];
        let anna = node.client().register("anna").await;
        until_backlog(node, "a transcoder", |it| it["transcoders"][0] == 1).await;
        wait::until("the feature level", wait::TIMEOUT, || async {
            let (_, site) = node.v1("", "GET /site", Value::Null).await;
            let features = site["features"].as_array()?;
            features.contains(&"remixes".into()).then_some(())
        })
        .await;
        let source = String::new();
        let mut site = Self {
            cluster,
            anna,
            source,
        };
        site.source = site.publish(site.clip(&[1], 20), &[]).await;
        site
    }

    /// Returns a clip that shows a random pattern for one second for each of `scenes`. Each `quality` gives another file.
    fn clip(&self, scenes: &[u32], quality: u32) -> Vec<u8> {
        let file = self.cluster.dir.path().join("clip.mp4");
        let mut ffmpeg = Command::new("ffmpeg");
        for seed in scenes {
            let pattern = format!(
                "life=size=16x16:seed={seed}:rate=5:rule=S012345678/B:ratio=0.5,trim=duration=1,scale=128:128"
            );
            ffmpeg.args(["-f", "lavfi", "-i", &pattern]);
        }
        ffmpeg.args(["-filter_complex", &format!("concat=n={}", scenes.len())]);
        ffmpeg.args(["-y", "-pix_fmt", "yuv420p", "-crf", &quality.to_string()]);
        ffmpeg.arg(&file);
        run(ffmpeg).expect("ffmpeg makes a clip");
        std::fs::read(file).expect("the clip")
    }

    /// Returns the id of the new video, once it has no jobs.
    async fn publish(&self, file: Vec<u8>, fields: &[(&str, &str)]) -> String {
        let node = &self.cluster.nodes[0];
        let mut form = Form::new().text("title", "film");
        for (name, value) in fields {
            form = form.text((*name).to_owned(), (*value).to_owned());
        }
        let request = node.client().raw(Method::POST, "/v1/videos");
        let request = request.multipart(form.part("file", Part::bytes(file)));
        let response = request.bearer_auth(&self.anna.token).send().await;
        let video: Value = response.expect("a response").json().await.expect("JSON");
        until_all_jobs_finish(node).await;
        let id = video["id"].as_str();
        id.unwrap_or_else(|| panic!("{video}")).to_owned()
    }

    async fn remix(&self, kind: &str, file: Vec<u8>, fields: &[(&str, &str)]) -> String {
        let recipe = [("remix_of", &*self.source), ("remix_kind", kind)];
        self.publish(file, &[&recipe, fields].concat()).await
    }

    async fn get(&self, path: &str) -> Value {
        let node = &self.cluster.nodes[0];
        node.call(&self.anna.token, &format!("GET {path}"), Value::Null, 200)
            .await
    }

    async fn status(&self, id: &str) -> Value {
        self.get(&format!("/videos/{id}")).await["status"].take()
    }

    async fn take_down(&self, id: &str) {
        let node = &self.cluster.nodes[0];
        node.yin(&["video", "take-down", id, "--reason", "rule 3"])
            .await;
        until_all_jobs_finish(node).await;
    }
}

#[tokio::test]
async fn slow_a_copy_is_recognised_in_a_duet_which_counts_with_its_files() {
    if tier::lacks(&["ffmpeg"]) {
        return;
    }
    let site = Site::start().await;
    let stored = async || {
        site.get("/me/usage").await["stored_bytes"]
            .as_u64()
            .expect("a size")
    };
    let before = stored().await;
    let removed = site
        .remix("duet", site.clip(&[2, 3], 20), &[("trim_end_ms", "1000")])
        .await;
    let shown = site.get(&format!("/videos/{removed}")).await;
    let mut mixed = download(&shown["play_url"]).await;
    let counted = stored().await - before;
    site.take_down(&removed).await;

    let own_part = site.publish(site.clip(&[2], 30), &[]).await;
    let trimmed_away = site.publish(site.clip(&[3], 30), &[]).await;
    let in_duet = site
        .remix("duet", site.clip(&[4, 2], 30), &[("trim_start_ms", "1000")])
        .await;
    let other_duet = site.remix("duet", site.clip(&[4], 30), &[]).await;
    let mut statuses = Vec::new();
    for id in [own_part, trimmed_away, in_duet, other_duet] {
        statuses.push(site.status(&id).await);
    }
    assert_eq!(statuses, ["held", "ready", "held", "ready"]);
    assert!(
        counted > mixed.len() as u64,
        "{counted} of {} bytes",
        mixed.len()
    );

    let [old, new] = ["old.mp4", "new.mp4"].map(|it| site.cluster.dir.path().join(it));
    std::fs::write(&old, &mixed).expect("written");
    let mut ffmpeg = Command::new("ffmpeg");
    ffmpeg.arg("-i").arg(old).args(["-s", "180x160"]).arg(&new);
    run(ffmpeg).expect("ffmpeg makes a copy");
    mixed = std::fs::read(new).expect("the copy");
    let whole = site.publish(mixed, &[]).await;
    assert_eq!(site.status(&whole).await, "held");
    site.cluster.verify().await;
}

#[tokio::test]
async fn slow_the_source_of_a_removed_stitch_is_no_copy() {
    if tier::lacks(&["ffmpeg"]) {
        return;
    }
    let site = Site::start().await;
    let removed = site.remix("stitch", site.clip(&[2], 20), &[]).await;
    site.take_down(&removed).await;
    let node = &site.cluster.nodes[0];
    let route = format!("PATCH /videos/{}", site.source);
    for audience in ["private", "public"] {
        node.call(&site.anna.token, &route, json!({"audience": audience}), 200)
            .await;
    }
    until_all_jobs_finish(node).await;
    assert_eq!(site.status(&site.source).await, "ready");
    let whole = site.publish(site.clip(&[1, 2], 30), &[]).await;
    assert_eq!(site.status(&whole).await, "held");
}
