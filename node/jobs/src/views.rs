//! The jobs for views: each node commits those that it has gathered, and the leader counts them.
use std::time::Duration;

use anyhow::Result;
use api::ViewRecorder;
use async_trait::async_trait;
use model::level;

use crate::job::{Job, Progress, Spec};

struct Record(ViewRecorder, Duration);
struct Count(ViewRecorder, Duration);

/// Returns both jobs. A node commits a batch every `interval`, and earlier if it is full.
#[must_use]
pub fn jobs(recorder: ViewRecorder, interval: Duration) -> [Box<dyn Job>; 2] {
    let count = Count(recorder.clone(), 2 * interval);
    [Box::new(Record(recorder, interval)), Box::new(count)]
}

#[async_trait]
impl Job for Record {
    fn spec(&self) -> Spec {
        Spec::every_node("record-views").every(self.1)
    }

    async fn work(&mut self) -> Result<Progress> {
        Ok(self.0.flush().await.map(|()| Progress::Done)?)
    }

    async fn wait(&mut self) {
        self.0.filled().await;
    }

    async fn finish(&mut self) {
        // The first flush may only repeat one that the shutdown has cancelled.
        let both = async { self.0.flush().await.and(self.0.flush().await) };
        if !matches!(tokio::time::timeout(2 * self.1, both).await, Ok(Ok(()))) {
            tracing::warn!("the latest views could not be stored before the shutdown");
        }
    }
}

#[async_trait]
impl Job for Count {
    fn spec(&self) -> Spec {
        Spec::leader("count-views")
            .from_level(level::VIEWS)
            .every(self.1)
    }

    async fn work(&mut self) -> Result<Progress> {
        let has_more = self.0.count().await?;
        Ok(if has_more {
            Progress::More
        } else {
            Progress::Done
        })
    }
}
