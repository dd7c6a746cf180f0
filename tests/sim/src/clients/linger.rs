//! Clients that keep using a node after its removal from the membership. Their connections stay
//! open, but the node receives no new entries.
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::sleep;

use super::Client;

/// Number of writes and reads of one client. A read that the node cannot serve lasts until its
/// timeout.
const ROUNDS: usize = 12;

impl Client {
    /// Writes at other nodes and reads that at `node`, with and without its position.
    pub(crate) async fn linger(self, node: u64, visit: usize) {
        let mark = format!("{}-visit{visit}", self.me.id);
        let mut me = Self {
            mark,
            ..self.guest()
        };
        for _ in 0..ROUNDS {
            me.visit(node).await;
        }
    }

    async fn visit(&mut self, node: u64) {
        if self.context.is_over.load(Ordering::Relaxed) {
            return;
        }
        let (low, high) = self.context.run_config.think_ms;
        sleep(Duration::from_millis(self.rng.between(low, high))).await;
        let mut others = self.context.endpoints.nodes();
        others.retain(|other| *other != node);
        let other = self.rng.pick(&others).copied();
        let video = self.rng.pick(&self.stage.videos).copied();
        if let (Some(other), Some(video)) = (other, video) {
            self.comment_on(other, video).await;
            let fresh = self.freshness();
            self.read_comments_of(node, video, fresh).await;
        }
    }
}
