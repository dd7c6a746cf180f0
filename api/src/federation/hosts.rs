//! Records the servers that fetch or announce a post, so that its deletion reaches them.
//!
//! A fetch is verified after its response, because the server may serve its key only once it has fetched ours.
use std::net::IpAddr;
use std::time::Duration;

use activitypub::actor::Actor;
use activitypub::address::{authority, host, registrable_domain};
use activitypub::signature::Signature;
use api_common::http::error::{ApiError, Code};
use api_common::limits::fair_share::Pool;
use api_common::limits::keyed_semaphore::KeyedSemaphore;
use http::request::Parts;
use model::engine::command::Reply;
use model::error::Fault;
use model::federation::delivery::{self, AddHost, PostCopy};
use raft::interface::Consistency;
use storage::state::SharedView;
use url::Url;

use crate::federation::context::Context;
use crate::federation::fetch::{self, Lookup};
use crate::federation::inbox;
use crate::service::app::App;
use crate::service::call::Call;

/// Known hosts below one registrable domain. A host is never forgotten, and gets every deletion.
const HOSTS_PER_DOMAIN_MAX: usize = 256;
/// Fetches that await their verification. One address gets at most half of the free slots.
const PENDING_MAX: u64 = 1_024;
/// The delay before each attempt to verify a fetch. Unlike an activity, its sender does not repeat it.
const DELAYS: [Duration; 3] = [
    Duration::ZERO,
    Duration::from_secs(15),
    Duration::from_mins(1),
];

pub(super) struct Limits {
    pending: Pool<IpAddr>,
    /// Serializes the writes for a registrable domain, so that a concurrent repeat sees the effect of the first.
    writers: KeyedSemaphore<String>,
}

/// A signed fetch that was served, and is not verified yet.
struct Served {
    app: App,
    client: Option<IpAddr>,
    signature: Signature,
    copies: Vec<PostCopy>,
}

/// Starts to record the server that has fetched `copies` from `view`, if it has signed the request and is unknown.
pub(super) fn note_fetch(
    call: &Call,
    view: &SharedView,
    head: &Parts,
    copies: Vec<PostCopy>,
) -> Result<(), Fault> {
    let client = call.origin.client;
    if !copies.is_empty()
        && let Some(context) = Context::read(&call.app, view.clone())?
        && let Ok(signature) = inbox::parse_signature(&context, head, &[])
        && is_new(view, &signature.key_id)?
        && let Some(slot) = call.app.federation.hosts.pending.slot(client)
    {
        let served = Served {
            app: context.app,
            client,
            signature,
            copies,
        };
        tokio::spawn(async move {
            served.record().await;
            drop(slot);
        });
    }
    Ok(())
}

/// Returns whether the server of `url` is unknown.
pub(super) fn is_new(view: &SharedView, url: &Url) -> Result<bool, Fault> {
    Ok(delivery::host(view, authority(url))?.is_none())
}

/// Records the server of a verified actor, within the limits of new accounts. Returns whether that took a write.
pub(super) async fn add(app: &App, actor: &Actor, copies: Vec<PostCopy>) -> Result<bool, ApiError> {
    let domain = registrable_domain(host(&actor.id)).to_owned();
    let turn = app.federation.hosts.writers.acquire(domain).await;
    let _turn = turn.ok_or_else(inbox::busy)?;
    let replica = &app.parts.replica;
    let timeout = app.options().read_timeout();
    let view = replica.read(Consistency::Linearizable, timeout).await?.view;
    let inbox = actor
        .shared_inbox
        .as_ref()
        .unwrap_or(&actor.inbox)
        .to_string();
    let command = AddHost { inbox, copies };
    if !command.is_needed(&view)? {
        return Ok(false);
    }
    app.federation.limits.count(&actor.id, true)?;
    check_count(&view, &actor.id)?;
    let timeout = app.options().write_timeout();
    match replica.propose(command.into(), timeout).await? {
        // The command has no rejection of its own, so a retry can succeed.
        Reply::Rejected(_) => Err(Code::Unavailable.into()),
        _ => Ok(true),
    }
}

/// Rejects an unknown host whose domain has too many. It reads all known hosts in that case.
pub(super) fn check_count(view: &SharedView, actor: &Url) -> Result<(), ApiError> {
    if delivery::host(view, authority(actor))?.is_some() {
        return Ok(());
    }
    let suffix = format!(".{}", registrable_domain(host(actor)));
    let mut count = 0;
    for entry in delivery::hosts(view) {
        count += usize::from(entry?.0.ends_with(&suffix));
    }
    if count >= HOSTS_PER_DOMAIN_MAX {
        let reason = "this site knows too many servers below the actor's domain";
        return Err(ApiError::new(Code::ActivityForbidden, reason));
    }
    Ok(())
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            pending: Pool::new(PENDING_MAX),
            writers: KeyedSemaphore::new(1),
        }
    }
}

impl Served {
    async fn record(&self) {
        for delay in DELAYS {
            tokio::time::sleep(delay).await;
            let Err(error) = self.attempt().await else {
                return;
            };
            tracing::debug!(
                host = host(&self.signature.key_id),
                reason = error.message,
                "a server that fetched a post was not recorded"
            );
            if matches!(error.code, Code::SignatureInvalid | Code::ActivityForbidden) {
                return;
            }
        }
    }

    async fn attempt(&self) -> Result<(), ApiError> {
        let Some(context) = Context::local(&self.app).await? else {
            return Ok(());
        };
        let mut url = self.signature.key_id.clone();
        url.set_fragment(None);
        context.check_server(&url)?;
        let fetched = fetch::actor(&context, self.client, &url, Lookup::KeyOwner).await?;
        let actor = fetched.map_err(|it| it.into_error("actor", Code::SignatureInvalid))?;
        inbox::verify(&self.signature, &actor)?;
        add(&self.app, &actor, self.copies.clone()).await.map(drop)
    }
}
