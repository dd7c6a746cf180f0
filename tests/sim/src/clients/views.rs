//! Reports the same few views again and again, at any node. No fault may count a user twice. It also reports them as
//! a guest and saves their videos, so that the invariants cover those keys.
use checkers::visibility::requests::Request;
use serde_json::{Value, json};

use super::Client;
use crate::endpoints::CallResult;

impl Client {
    pub(super) async fn view(&mut self, node: u64) {
        let Some(id) = self.rng.pick(&self.stage.videos).map(u64::to_string) else {
            return;
        };
        // A longer play of the same video must not count again.
        let views = [0, 9_000, 18_000].map(|ms| json!({"video_id": id, "watched_ms": ms}));
        let mut request = Request {
            method: "POST",
            path: "/v1/views".to_owned(),
            token: Some(self.me.token.clone()),
            body: json!({"views": views}).to_string(),
        };
        self.send(node, &request).await;
        let mut other = Request {
            token: None,
            ..request.clone()
        };
        if let Some(name) = ["bookmark", "repost"].get(self.rng.index(3)) {
            other.method = ["PUT", "DELETE"][self.rng.index(2)];
            other.path = format!("/v1/videos/{id}/{name}");
            other.token.clone_from(&request.token);
        }
        self.send(node, &other).await;
        request.method = "GET";
        request.path = format!("/v1/videos/{id}");
        if let CallResult::HttpResponse(response) = self.send(node, &request).await {
            let video: Value = serde_json::from_slice(&response.body).unwrap_or_default();
            let count = video["view_count"].as_u64().unwrap_or(0);
            self.context
                .watch
                .count(|it| it.views = it.views.max(count));
            let evaluated = (count <= self.stage.users.len() as u64).then_some(());
            self.evaluate(
                "a user counts once",
                evaluated.ok_or(format!("{count} views")),
            );
        }
    }
}
