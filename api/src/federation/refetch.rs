//! Fetches remote comments and accounts again, because activities arrive in any order, and some servers announce neither
//! deletions nor edits.
use std::time::Duration;

use activitypub::actor::Actor;
use activitypub::incoming::Note;
use api_common::http::error::ApiError;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use jobs::{Job, Progress, Spec};
use model::engine::command::{Operation, Reply};
use model::federation::note::{self, CheckNotes, RemoteNote};
use model::federation::receive::{Activity, Effect, Receive, recheck};
use model::federation::remote::{self, RemoteAccount};
use model::id::CommentId;
use parking_lot::Mutex;
use url::Url;

use crate::federation::context::Context;
use crate::federation::fetch::{self, Failure, Server};
use crate::federation::translate;
use crate::service::app::App;

/// Comments or accounts per step, and concurrent fetches. A step takes less than two minutes if every server hangs.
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

/// What a server says about the author of a comment.
enum Author {
    Active,
    Deleted,
    /// The account is suspended, or could not be fetched.
    Unavailable,
}

/// Returns the leader's job. Each step checks up to 50 comments that are due. It deletes those that their servers
/// report as deleted or no longer public, and keeps those that cannot be fetched. It then checks up to 50 accounts
/// that were updated. It does nothing while federation is off.
#[must_use]
pub fn job(app: &App) -> Box<dyn Job> {
    Box::new(Refetcher {
        app: app.clone(),
        slow: Mutex::default(),
    })
}

impl Job for Refetcher {
    fn spec(&self) -> Spec {
        Spec::leader("federation-refetch").every(Duration::from_secs(5))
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
    /// Returns whether more may be due.
    async fn check_due(&self) -> Result<bool, ApiError> {
        let has_notes = self.check_notes().await?;
        let has_accounts = self.check_accounts().await?;
        Ok(has_notes || has_accounts)
    }

    async fn check_accounts(&self) -> Result<bool, ApiError> {
        let due = match Context::local(&self.app).await? {
            Some(context) => recheck::due(&context.view, BATCH)?,
            None => Vec::new(),
        };
        let is_full = due.len() == BATCH;
        let checks = Vec::from_iter(due.into_iter().map(|it| self.check_account(it)));
        let checks = stream::iter(checks).buffer_unordered(CONCURRENCY);
        checks.try_collect::<()>().await?;
        Ok(is_full)
    }

    /// Stores an account's current document, in case its last `Update` was not the latest.
    async fn check_account(&self, account: RemoteAccount) -> Result<(), ApiError> {
        let Some(context) = Context::local(&self.app).await? else {
            return Ok(());
        };
        let mut document = None;
        if let Ok(url) = Url::parse(&account.id)
            && context.check_server(&url).is_ok()
            && let Ok(actor) = self.fetch_actor(&context, &url).await
        {
            let known = &account.endpoints;
            document = Some(translate::actor(&actor, &known.key_id, &known.key));
        }
        let result = Receive {
            actor: account.id,
            document,
            activity: Activity::Rechecked,
        };
        // A rejection means that the account has changed meanwhile, and is no longer due.
        if let Some(result) = translate::filter_words(&self.app, result)? {
            self.propose(result.into()).await?;
        }
        Ok(())
    }

    async fn check_notes(&self) -> Result<bool, ApiError> {
        let due = match Context::local(&self.app).await? {
            Some(context) => note::due(&context.view, BATCH)?,
            None => Vec::new(),
        };
        if due.is_empty() {
            return Ok(false);
        }
        let checks = Vec::from_iter(due.into_iter().map(|(comment, note)| async move {
            self.is_gone(&note).await.map(|is_gone| (comment, is_gone))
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
    async fn is_gone(&self, stored: &RemoteNote) -> Result<bool, ApiError> {
        // The mode and the domain policy may change during a step.
        let (Some(context), Ok(url)) = (Context::local(&self.app).await?, Url::parse(&stored.id))
        else {
            return Ok(false);
        };
        if context.check_server(&url).is_err() {
            return Ok(false);
        }
        let mut body = self.fetch(&context, &url).await;
        let is_withheld = matches!(body, Err(Failure::Status(403 | 404)));
        let Some(account) = remote::account(&context.view, stored.author)? else {
            return Ok(false);
        };
        // A proxy may respond with 404 while its server is down, so that counts only right after the author was served.
        if is_withheld || (account.is_suspended && body.is_ok()) {
            match self.check_author(&context, account).await? {
                Author::Active => body = self.fetch(&context, &url).await,
                Author::Deleted => return Ok(true),
                Author::Unavailable => return Ok(false),
            }
        }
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
        self.store(&context, edit).await?;
        Ok(false)
    }

    /// Fetches an account, and stores the start or the end of a suspension whose `Update` was missed.
    async fn check_author(
        &self,
        context: &Context,
        account: RemoteAccount,
    ) -> Result<Author, ApiError> {
        let Ok(url) = Url::parse(&account.id) else {
            return Ok(Author::Unavailable);
        };
        let actor = match self.fetch_actor(context, &url).await {
            Ok(actor) => actor,
            Err(Failure::Status(410)) => return Ok(Author::Deleted),
            Err(_) => return Ok(Author::Unavailable),
        };
        if actor.is_suspended != account.is_suspended {
            let known = &account.endpoints;
            let edit = Receive {
                document: Some(translate::actor(&actor, &known.key_id, &known.key)),
                actor: account.id,
                activity: Activity::UpdateActor,
            };
            self.store(context, edit).await?;
        }
        Ok(match actor.is_suspended {
            true => Author::Unavailable,
            false => Author::Active,
        })
    }

    async fn store(&self, context: &Context, edit: Receive) -> Result<(), ApiError> {
        if let Some(edit) = translate::filter_words(&self.app, edit)?
            && edit.dry_run(&context.view)? == Effect::Write
            && let Err(error) = self.propose(edit.into()).await
        {
            // A full disk rejects edits, which must not delay the deletions. The next check repeats it.
            tracing::debug!(
                reason = error.message,
                "the edit of a remote comment or account was not stored"
            );
        }
        Ok(())
    }

    async fn fetch_actor(&self, context: &Context, url: &Url) -> Result<Actor, Failure> {
        Ok(Actor::parse(&self.fetch(context, url).await?, url)?)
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
