//! Fetches remote comments again, because some servers announce neither deletions nor edits.
use std::time::Duration;

use activitypub::incoming::Note;
use api_common::http::error::ApiError;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use jobs::{Job, Progress, Spec};
use model::engine::command::{Operation, Reply};
use model::federation::note::{self, CheckNotes};
use model::federation::receive::{Activity, Effect, Receive};
use model::id::CommentId;
use parking_lot::Mutex;
use raft::interface::Consistency;
use url::Url;

use crate::federation::context::Context;
use crate::federation::fetch::{self, Failure, Server};
use crate::federation::{outgoing, translate};
use crate::service::app::App;

/// Comments per step, and concurrent fetches. A step takes less than a minute even if every server hangs.
const BATCH: usize = 50;
const CONCURRENCY: usize = 8;
/// A domain's comments are skipped after this many slow fetches within the window, so that it cannot make those of
/// others miss the erasure deadline.
const SLOW_FETCHES_MAX: usize = 16;
const SLOW: Duration = Duration::from_secs(2);
const WINDOW: Duration = Duration::from_mins(2);

struct Refetcher {
    app: App,
    /// When each recent slow fetch ended, as the time since boot.
    slow: Mutex<Vec<(Duration, Server)>>,
}

/// Returns the leader's job. Each step checks up to 50 comments that are due. It deletes those that their servers
/// report as missing or no longer public, and keeps those that cannot be fetched. It does nothing while
/// federation is off.
#[must_use]
pub fn job(app: &App) -> Box<dyn Job> {
    Box::new(Refetcher {
        app: app.clone(),
        slow: Mutex::default(),
    })
}

impl Job for Refetcher {
    fn spec(&self) -> Spec {
        outgoing::spec("federation-refetch", Duration::from_secs(5))
    }

    fn work(&mut self) -> BoxFuture<'_, anyhow::Result<Progress>> {
        Box::pin(async move {
            match self.check_due().await {
                Ok(true) => Ok(Progress::More),
                Ok(false) => Ok(Progress::Done),
                Err(error) => Err(anyhow::Error::msg(error.message)),
            }
        })
    }
}

impl Refetcher {
    /// Returns whether more comments may be due.
    async fn check_due(&self) -> Result<bool, ApiError> {
        let due = match self.context().await? {
            Some(context) => note::due(&context.view, BATCH)?,
            None => Vec::new(),
        };
        if due.is_empty() {
            return Ok(false);
        }
        let checks = Vec::from_iter(due.into_iter().map(|(comment, note)| async move {
            self.is_gone(&note.id)
                .await
                .map(|is_gone| (comment, is_gone))
        }));
        let checks = stream::iter(checks).buffer_unordered(CONCURRENCY);
        let results: Vec<(CommentId, bool)> = checks.try_collect().await?;
        let mut kept = Vec::new();
        let mut gone = Vec::new();
        for &(comment, is_gone) in &results {
            let list = if is_gone { &mut gone } else { &mut kept };
            list.push(comment);
        }
        match self.propose(CheckNotes { kept, gone }.into()).await? {
            Reply::Rejected(rejection) => Err(rejection.into()),
            _ => Ok(results.len() == BATCH),
        }
    }

    /// Fetches a note, and stores its text if that has changed.
    async fn is_gone(&self, id: &str) -> Result<bool, ApiError> {
        // The mode and the domain policy may change during a step.
        let (Some(context), Ok(url)) = (self.context().await?, Url::parse(id)) else {
            return Ok(false);
        };
        if context.check_server(&url).is_err() {
            return Ok(false);
        }
        let body = self.fetch(&context, &url).await;
        let fetched = match body.and_then(|body| Ok(Note::parse(&body, &url)?)) {
            Ok(Some(note)) => note,
            Ok(None) | Err(Failure::Status(404 | 410)) => return Ok(true),
            Err(_) => return Ok(false),
        };
        let Some(note) = translate::note(&context.urls, &fetched) else {
            return Ok(true);
        };
        let edit = Receive {
            actor: fetched.author.to_string(),
            document: None,
            activity: Activity::Update(note),
        };
        if let Some(edit) = translate::filter_words(&self.app, edit)?
            && edit.dry_run(&context.view)? == Effect::Write
            && let Err(error) = self.propose(edit.into()).await
        {
            // A full disk rejects edits, which must not delay the deletions. The next check repeats it.
            tracing::debug!(
                reason = error.message,
                "the edit of a remote comment was not stored"
            );
        }
        Ok(false)
    }

    async fn fetch(&self, context: &Context, url: &Url) -> Result<Vec<u8>, Failure> {
        let clock = &self.app.parts.clock;
        let server = fetch::server(url);
        let began = clock.since_boot();
        self.slow.lock().retain(|it| began < it.0 + WINDOW);
        if self.slow.lock().iter().filter(|it| it.1 == server).count() >= SLOW_FETCHES_MAX {
            return Err(Failure::Unavailable);
        }
        let body = fetch::document(context, url).await;
        let ended = clock.since_boot();
        if ended >= began + SLOW {
            self.slow.lock().push((ended, server));
        }
        body
    }

    async fn context(&self) -> Result<Option<Context>, ApiError> {
        let replica = &self.app.parts.replica;
        let timeout = self.app.options().read_timeout();
        let view = replica.read(Consistency::Local, timeout).await?.view;
        Ok(Context::read(&self.app, view)?)
    }

    async fn propose(&self, operation: Operation) -> Result<Reply, ApiError> {
        let timeout = self.app.options().write_timeout();
        Ok(self
            .app
            .parts
            .replica
            .for_node()
            .propose(operation, timeout)
            .await?)
    }
}
