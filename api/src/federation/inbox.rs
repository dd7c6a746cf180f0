//! The inbox, at which any node receives activities from other servers. `DESIGN.md` in this folder describes the steps.
//!
//! There is no queue: a request that can succeed later gets a status after which its sender retries.
use std::net::IpAddr;
use std::time::Duration;

use activitypub::MAX_DOCUMENT_BYTES;
use activitypub::actor::Actor;
use activitypub::address::{host, registrable_domain, same_origin};
use activitypub::incoming::{self, Action, Note};
use activitypub::key::PublicKey;
use activitypub::signature::{self, Signature};
use api_common::http::error::{ApiError, Code};
use api_common::http::json::check_values;
use api_common::limits::fair_share::Pool;
use api_common::limits::keyed_limit::KeyedLimit;
use api_common::limits::keyed_semaphore::KeyedSemaphore;
use api_common::limits::rejections::{
    FEDERATION_ACCOUNTS, FEDERATION_INBOX, FEDERATION_WRITES, REPORTS,
};
use axum::extract::{Request, State};
use http::StatusCode;
use http::request::Parts;
use model::error::Fault;
use model::federation::receive::{Activity, Effect, Receive};
use model::federation::remote;
use url::Url;

use crate::federation::context::Context;
use crate::federation::fetch::{self, Failure, Lookup};
use crate::federation::{hosts, translate};
use crate::service::app::App;
use crate::service::call::Call;

/// Concurrent requests. They have slots of their own, because they may wait for other servers.
const REQUESTS_MAX: u64 = 2_048;
/// An answer whose parent is unknown is retried until it has this age, in milliseconds.
const PARENT_WAIT_MS: u64 = 3_600_000;
const PARENT_RETRY: Duration = Duration::from_secs(30);

// The rates of one node: the burst, and the interval after it. A domain is a registrable one.
const WRITES_PER_ACTOR: (u32, Duration) = (300, Duration::from_secs(1));
const WRITES_PER_DOMAIN: (u32, Duration) = (1_000, Duration::from_millis(100));
const WRITES: (u32, Duration) = (4_000, Duration::from_millis(20));
const ACCOUNTS_PER_DOMAIN: (u32, Duration) = (300, Duration::from_secs(10));
const ACCOUNTS: (u32, Duration) = (2_000, Duration::from_secs(1));
const REPORTS_PER_DOMAIN: (u32, Duration) = (30, Duration::from_mins(1));

/// The rates count only verified activities that change something, so nobody can use up another server's share.
pub(super) struct Limits {
    requests: Pool<IpAddr>,
    /// Keeps an `Undo` behind the activity that still waits for the actor's key. The actor is not verified yet, so
    /// each address has its own queue.
    arrivals: KeyedSemaphore<(Option<IpAddr>, Url)>,
    /// Serializes the writes of an actor, so that a concurrent repeat sees the effect of the first.
    writers: KeyedSemaphore<Url>,
    writes_per_actor: KeyedLimit<Url>,
    writes_per_domain: KeyedLimit<String>,
    writes: KeyedLimit<()>,
    accounts_per_domain: KeyedLimit<String>,
    accounts: KeyedLimit<()>,
    reports_per_domain: KeyedLimit<String>,
}

/// What became of an activity that got 202.
enum Outcome {
    Irrelevant,
    Unchanged,
    /// A rule rejected it. The sender is not told, because that would reveal blocks.
    Rejected,
    Applied,
}

/// A relevant activity whose signature is well formed.
struct Received {
    call: Call,
    context: Context,
    actor: Url,
    signature: Signature,
}

/// `POST /ap/inbox` and `POST /ap/users/{id}/inbox`. Only the activity decides whom it concerns.
pub(crate) async fn post(State(app): State<App>, request: Request) -> Result<StatusCode, ApiError> {
    // The sender's server decides how long fetches and queues take, so they must end before the general timeout's 503.
    let limit = Duration::from_millis(app.options().request_timeout_ms / 10 * 9);
    let outcome = tokio::time::timeout(limit, receive(&app, request)).await;
    let outcome = outcome.unwrap_or_else(|_| Err(busy()));
    let result = match outcome {
        Ok(Outcome::Irrelevant) => "irrelevant",
        Ok(Outcome::Unchanged) => "unchanged",
        Ok(Outcome::Rejected) => "rejected",
        Ok(Outcome::Applied) => "applied",
        Err(_) => "failed",
    };
    metrics::counter!("yin_federation_activities_total", "result" => result).increment(1);
    outcome.map(|_| StatusCode::ACCEPTED)
}

async fn receive(app: &App, request: Request) -> Result<Outcome, ApiError> {
    let (head, body) = request.into_parts();
    let call = match Call::of_head(app, &head) {
        Ok(call) => call,
        Err(error) => {
            app.drain.leave(&head.headers, body);
            return Err(error);
        }
    };
    let mut memory = app.bodies.share(call.origin.client);
    let body = app
        .drain
        .read(&head.headers, body, MAX_DOCUMENT_BYTES, &mut memory)
        .await?;
    let limits = &app.federation.limits;
    let client = call.origin.client;
    let _slot = limits.requests.slot(client).ok_or_else(busy)?;

    // With a stale view, this node would drop the `Undo` of an activity that another node has accepted.
    let view = call.read_behind_barrier().await?.view;
    let mut context = Context::read(app, view)?.ok_or_else(off)?;
    check_values(&body).map_err(|error| ApiError::new(Code::ActivityInvalid, error.to_string()))?;
    let incoming::Activity { actor, action } =
        incoming::Activity::parse(&body).map_err(rejection)?;
    context.check_server(&actor)?;
    let turn = limits.arrivals.acquire((client, actor.clone())).await;
    let _turn = turn.ok_or_else(busy)?;
    context.view = call.read_locally().await?.view;
    let is_relevant = if call.is_members_only() {
        is_relevant_when_closed(&context, &actor, &action)?
    } else {
        check_parent(&context, &action)?;
        is_relevant(&context, &actor, &action)?
    };
    if !is_relevant {
        return Ok(Outcome::Irrelevant);
    }

    let signature = parse_signature(&context, &head, &body)?;
    if !same_origin(&signature.key_id, &actor) {
        let reason = "the key belongs to another server than the actor: forwarded activities are not accepted";
        return Err(ApiError::new(Code::ActivityForbidden, reason));
    }
    let received = Received {
        call,
        context,
        actor,
        signature,
    };
    match action {
        Action::Announce { object } => received.note_boost(&object).await,
        action => received.process(action).await,
    }
}

fn is_relevant(context: &Context, actor: &Url, action: &Action) -> Result<bool, Fault> {
    let activity = match action {
        Action::Announce { object } => {
            return Ok(
                hosts::is_new(&context.view, actor)? && translate::copy(context, object)?.is_some()
            );
        }
        // Only the object shows what it replies to.
        Action::CreateById { .. } => return Ok(true),
        Action::UpdateById { object } if object == actor => Some(Activity::UpdateActor),
        // Both concern a known note.
        Action::UpdateById { object } => Some(Activity::Delete(object.to_string())),
        embedded => translate::activity(context, embedded)?,
    };
    activity.map_or(Ok(false), |it| {
        it.is_relevant(&context.view, actor.as_str())
    })
}

/// A members-only site accepts only what withdraws or changes something of the actor. The result must not depend on
/// the site's own videos and users, because the sender is not verified yet.
fn is_relevant_when_closed(context: &Context, actor: &Url, action: &Action) -> Result<bool, Fault> {
    match action {
        Action::UndoFollow { .. } | Action::UndoLike { .. } | Action::UndoBlock { .. } => Ok(true),
        Action::UndoById { .. }
        | Action::Update(_)
        | Action::UpdateById { .. }
        | Action::UpdateActor(_)
        | Action::Delete { .. } => is_relevant(context, actor, action),
        _ => Ok(false),
    }
}

/// Asks for a retry of a recent answer that may have overtaken the note which it answers.
fn check_parent(context: &Context, action: &Action) -> Result<(), ApiError> {
    let now = context.app.parts.clock.now().0;
    if let Action::Create(note) = action
        && let Some(published) = note.published_ms
        && now.abs_diff(published) < PARENT_WAIT_MS
        && let Some(activity) = translate::activity(context, action)?
        && activity.lacks_parent(&context.view)?
    {
        return Err(ApiError {
            message: "the note that this one answers has not arrived: retry later".to_owned(),
            ..ApiError::after(Code::PeerUnavailable, PARENT_RETRY)
        });
    }
    Ok(())
}

/// Checks the date and the digest. The signed URL must be the site's public one, whichever node or proxy was reached.
pub(super) fn parse_signature(
    context: &Context,
    head: &Parts,
    body: &[u8],
) -> Result<Signature, ApiError> {
    let prefix = context.origin.path().trim_end_matches('/');
    let path = head.uri.path_and_query().map_or("", |it| it.as_str());
    let request = signature::Request {
        method: head.method.as_str(),
        origin: &context.origin,
        target: &[prefix, path].concat(),
        headers: &head.headers,
        body,
    };
    Signature::parse(&request, context.app.parts.clock.now().0).map_err(rejection)
}

/// Returns the key of `actor` that has made `signature`.
pub(super) fn verify<'a>(
    signature: &Signature,
    actor: &'a Actor,
) -> Result<&'a PublicKey, ApiError> {
    let Some(key) = actor.key(&signature.key_id).and_then(|it| it.key.as_ref()) else {
        let reason = "the actor has no RSA key with this keyId";
        return Err(ApiError::new(Code::SignatureInvalid, reason));
    };
    signature.verify(key).map_err(rejection)?;
    Ok(key)
}

impl Received {
    async fn process(&self, action: Action) -> Result<Outcome, ApiError> {
        let (key, mut document) = self.authenticate(&action).await?;
        let action = self.with_object(action).await?;
        check_parent(&self.context, &action)?;
        if let Action::UpdateActor(updated) = &action {
            // An update that the old key has signed may announce a new one.
            let key_id = &self.signature.key_id;
            let announced = updated.key(key_id).or(updated.keys.first());
            let announced = announced.and_then(|it| Some((&it.id, it.key.as_ref()?.der())));
            let (key_id, key) = announced.unwrap_or((key_id, key.as_slice()));
            document = Some(translate::actor(updated, key_id.as_str(), key));
        }
        let Some(activity) = translate::activity(&self.context, &action)? else {
            return Ok(Outcome::Irrelevant);
        };
        let command = Receive {
            actor: self.actor.to_string(),
            document,
            activity,
        };
        match translate::filter_words(&self.call.app, command)? {
            Some(command) => self.commit(command).await,
            None => Ok(Outcome::Rejected),
        }
    }

    /// Records the actor's server, which is unknown. The boost itself is not stored.
    async fn note_boost(&self, object: &Url) -> Result<Outcome, ApiError> {
        let lookup = Lookup::Id {
            stored_key: Vec::new(),
        };
        let fetched =
            fetch::actor(&self.context, self.call.origin.client, &self.actor, lookup).await?;
        let actor = fetched.map_err(|it| it.into_error("actor", Code::SignatureInvalid))?;
        verify(&self.signature, &actor)?;
        let copies = Vec::from_iter(translate::copy(&self.context, object)?);
        Ok(match hosts::add(&self.call.app, &actor, copies).await? {
            true => Outcome::Applied,
            false => Outcome::Unchanged,
        })
    }

    /// Verifies the signature with the stored key, or else with the one in the actor's current document. Returns the
    /// key, and that document unless it still lists the stored key.
    async fn authenticate(
        &self,
        action: &Action,
    ) -> Result<(Vec<u8>, Option<Box<remote::Actor>>), ApiError> {
        let key_id = &self.signature.key_id;
        let known = remote::find(&self.context.view, self.actor.as_str())?;
        let stored = known.map(|(_, it)| it.endpoints).unwrap_or_default();
        if stored.key_id == key_id.as_str()
            && PublicKey::from_der(&stored.key).is_ok_and(|it| self.signature.verify(&it).is_ok())
        {
            return Ok((stored.key, None));
        }
        let client = self.call.origin.client;
        let lookup = Lookup::Id {
            stored_key: stored.key.clone(),
        };
        let actor = match fetch::actor(&self.context, client, &self.actor, lookup).await? {
            Ok(actor) => actor,
            // The last key is gone with the account, but the actor's own server has confirmed the deletion.
            Err(Failure::Status(410)) if *action == Action::DeleteActor => {
                return Ok((Vec::new(), None));
            }
            Err(failure) => return Err(failure.into_error("actor", Code::SignatureInvalid)),
        };
        let key = verify(&self.signature, &actor)?;
        // Otherwise an actor that alternates between two keys would cause a write each time.
        let listed = Url::parse(&stored.key_id)
            .ok()
            .and_then(|id| actor.key(&id)?.key.as_ref());
        let is_replaced = listed.is_none_or(|it| it.der() != stored.key);
        let document = is_replaced.then(|| translate::actor(&actor, key_id.as_str(), key.der()));
        Ok((key.der().to_vec(), document))
    }

    /// Fetches the object of a `Create` or an `Update` that has only its id.
    async fn with_object(&self, action: Action) -> Result<Action, ApiError> {
        let (url, is_update) = match action {
            Action::CreateById { object } => (object, false),
            Action::UpdateById { object } => (object, true),
            embedded => return Ok(embedded),
        };
        let fetched = fetch::object(&self.context, self.call.origin.client, &url).await?;
        let body = fetched.map_err(|it| it.into_error("object", Code::ActivityInvalid))?;
        if url == self.actor {
            return Ok(Action::UpdateActor(Box::new(
                Actor::parse(&body, &url).map_err(rejection)?,
            )));
        }
        let own = Note::parse(&body, &url)
            .map_err(rejection)?
            .filter(|it| it.author == self.actor);
        let make = if is_update {
            Action::Update
        } else {
            Action::Create
        };
        Ok(own.map(Box::new).map_or(Action::Ignored, make))
    }

    /// Proposes `command` if it changes something.
    async fn commit(&self, command: Receive) -> Result<Outcome, ApiError> {
        let limits = &self.call.app.federation.limits;
        let _turn = limits
            .writers
            .acquire(self.actor.clone())
            .await
            .ok_or_else(busy)?;
        // This node has applied everything up to the request's barrier, and its own writes since then.
        let view = self.call.read_locally().await?.view;
        let is_new = match command.dry_run(&view)? {
            Effect::Nothing => return Ok(Outcome::Unchanged),
            Effect::Rejected(reason) => {
                tracing::debug!(host = host(&self.actor), %reason, "an activity was rejected");
                return Ok(Outcome::Rejected);
            }
            Effect::Write => false,
            Effect::NewAccount => true,
        };
        if matches!(command.activity, Activity::Flag { .. }) {
            let domain = registrable_domain(host(&self.actor)).to_owned();
            limits.reports_per_domain.count(&domain)?;
        }
        limits.count(&self.actor, is_new)?;
        if is_new {
            hosts::check_count(&view, &self.actor)?;
        }
        match self.call.write(None, command.into()).await {
            Ok(_) => Ok(Outcome::Applied),
            Err(error) if error.code == Code::RequestExpired => Err(Code::Unavailable.into()),
            // The state has changed since the dry run.
            Err(error) if error.code.status().is_client_error() => Ok(Outcome::Rejected),
            Err(error) => Err(error),
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            requests: Pool::new(REQUESTS_MAX),
            arrivals: KeyedSemaphore::new(1),
            writers: KeyedSemaphore::new(1),
            writes_per_actor: KeyedLimit::new(FEDERATION_WRITES, WRITES_PER_ACTOR),
            writes_per_domain: KeyedLimit::new(FEDERATION_WRITES, WRITES_PER_DOMAIN),
            writes: KeyedLimit::new(FEDERATION_WRITES, WRITES),
            accounts_per_domain: KeyedLimit::new(FEDERATION_ACCOUNTS, ACCOUNTS_PER_DOMAIN),
            accounts: KeyedLimit::new(FEDERATION_ACCOUNTS, ACCOUNTS),
            reports_per_domain: KeyedLimit::new(REPORTS, REPORTS_PER_DOMAIN),
        }
    }
}

impl Limits {
    /// Counts a write. The narrower limits come first, so that what they reject uses up no shared limit.
    pub(super) fn count(&self, actor: &Url, is_new: bool) -> Result<(), ApiError> {
        let domain = registrable_domain(host(actor)).to_owned();
        if is_new {
            self.accounts_per_domain.count(&domain)?;
            self.accounts.count(&())?;
        }
        self.writes_per_actor.count(actor)?;
        self.writes_per_domain.count(&domain)?;
        self.writes.count(&())
    }
}

fn rejection(error: activitypub::Error) -> ApiError {
    let code = match error {
        activitypub::Error::Malformed(_) => Code::ActivityInvalid,
        activitypub::Error::Signature(_) => Code::SignatureInvalid,
        activitypub::Error::Forbidden(_) => Code::ActivityForbidden,
    };
    ApiError::new(code, error.to_string())
}

fn off() -> ApiError {
    ApiError::new(Code::PathUnknown, "federation is off on this site")
}

pub(super) fn busy() -> ApiError {
    ApiError::from(Code::RateLimited).by(FEDERATION_INBOX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subdomains_share_limits_and_leave_the_rest_to_others() {
        let limits = Limits::default();
        let admits = |host: &str, is_new| {
            let actor = Url::parse(&format!("https://{host}/ann")).unwrap();
            limits.count(&actor, is_new).is_ok()
        };
        let flood = (0..2 * ACCOUNTS.0).filter(|it| admits(&format!("s{it}.flood.co.uk"), true));
        assert!((300..400).contains(&flood.count()));
        assert!(admits("other.co.uk", true) && admits("s0.flood.co.uk", false));
    }
}
