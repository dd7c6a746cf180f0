//! The jobs for views: each node commits those that it has gathered, and the leader counts them.
use std::time::Duration;

use anyhow::Result;
use api::ViewRecorder;
use futures_util::future::BoxFuture;

use crate::job::{Job, Progress, Spec};

struct Record(ViewRecorder, Duration);

/// Returns both jobs. A node commits a batch every `interval`, and earlier if it is full.
#[must_use]
pub fn jobs(recorder: ViewRecorder, interval: Duration) -> [Box<dyn Job>; 2] {
    let record = Box::new(Record(recorder.clone(), interval));
    let count = Spec::leader("count-views")
        .every(2 * interval)
        .run(move || {
            let recorder = recorder.clone();
            async move { Ok(recorder.count().await?) }
        });
    [record, count]
}

impl Job for Record {
    fn spec(&self) -> Spec {
        Spec::every_node("record-views").every(self.1)
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move { Ok(self.0.flush().await.map(|()| Progress::Done)?) })
    }

    fn wait(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.0.filled().await;
        })
    }

    fn finish(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            // The first flush may only repeat one that the shutdown has cancelled.
            let both = async { self.0.flush().await.and(self.0.flush().await) };
            if !matches!(tokio::time::timeout(2 * self.1, both).await, Ok(Ok(()))) {
                tracing::warn!("the latest views could not be stored before the shutdown");
            }
        })
    }
}
