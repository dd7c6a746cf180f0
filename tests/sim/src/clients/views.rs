//! Reports the same few views again and again, at any node. No fault may count a user twice.
use checkers::visibility::requests::Request;
use serde_json::{Value, json};

use super::Client;
use crate::doors::Heard;

impl Client {
    pub(super) async fn view(&mut self, node: u64) {
        let Some(video) = self.rng.pick(&self.stage.videos).copied() else {
            return;
        };
        let request = |method, path, body| Request {
            method,
            path,
            token: Some(self.me.token.clone()),
            body,
        };
        let views = json!({"views": [{"video_id": video.to_string(), "watched_ms": 9_000}]});
        self.send(
            node,
            &request("POST", "/v1/views".to_owned(), views.to_string()),
        )
        .await;
        let read = request("GET", format!("/v1/videos/{video}"), String::new());
        if let Heard::Answer(answer) = self.send(node, &read).await {
            let video: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
            let (count, users) = (
                video["view_count"].as_u64().unwrap_or(0),
                self.stage.users.len() as u64,
            );
            self.lobby
                .watch
                .count(|it| it.counted_views += u64::from(count > 0));
            let judged = (count <= users)
                .then_some(())
                .ok_or_else(|| format!("{users} users have {count} views"));
            self.judge("a user counts once per video", judged);
        }
    }
}
