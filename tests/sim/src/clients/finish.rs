//! The final reads: all data, on every node, after all faults have been healed.
use std::time::Duration;

use http::Method;
use tokio::time::sleep;

use super::{Client, Freshness, Reply};

/// Number of attempts, half a second apart: the leader may just be changing.
const TRIES: usize = 5;

impl Client {
    /// Logs in. No checker looks at this write, so it may be repeated.
    pub(crate) async fn write_at_last(&mut self, node: u64) -> Result<(), String> {
        let path = "/douyin/user/login/?username=user0&password=secret";
        for _ in 0..TRIES {
            if let Reply::Done(_) = self
                .send_request(node, Method::POST, path, Freshness::Newest)
                .await
            {
                return Ok(());
            }
            sleep(Duration::from_millis(500)).await;
        }
        Err(format!(
            "node {node} accepts no writes although all faults are healed"
        ))
    }

    /// Reads everything that this client can read at one node.
    pub(crate) async fn read_everything(&mut self, node: u64) {
        let stage = std::sync::Arc::clone(&self.stage);
        for video in &stage.videos {
            self.read_comments_of(node, *video, Freshness::Newest).await;
        }
        for user in &stage.users {
            if user.id != self.me.id {
                self.listen_to(node, user.id, Freshness::Newest).await;
            }
        }
        for _ in 0..8 {
            self.read_likes(node).await;
            self.read_follows(node).await;
        }
        self.read_subjects(node).await;
        self.read_groups(node).await;
        self.read_remixes(node).await;
    }
}
