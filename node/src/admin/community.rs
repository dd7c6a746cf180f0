//! The handlers for `yin invite` and `yin webhook`, the metrics of webhooks, and the suggestion of the preset.
use std::time::Duration;

use anyhow::Result;
use api::codes;
use api_common::runtime::SystemRandom;
use axum::Json;
use axum::http::StatusCode;
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jobs::{Job, Spec};
use metrics::{counter, gauge};
use model::account::registration::CreateInvitation;
use model::cluster::site;
use model::error::Fault;
use model::moderation::outbox::{self, AckEvents, Hook, SetWebhook, Target};
use model::time;
use raft::interface::Consistency;
use raft::replica::Replica;
use reqwest::Url;
use serde::{Deserialize, Serialize};
use storage::state::SharedView;

use crate::admin::context::{ReadyNode, failure, unavailable};

const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct InviteRequest {
    pub(crate) uses: u64,
    pub(crate) lifetime_ms: u64,
    pub(crate) note: String,
}

/// A new invitation. It is shown only once.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct InviteResponse {
    pub(crate) code: String,
    /// The web app's sign-up page; absent without `api.public_url`.
    pub(crate) link: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum WebhookChange {
    Set { url: String, new_secret: bool },
    Remove,
    Skip,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct WebhookInfo {
    pub(crate) name: String,
    /// The URL's scheme, host and port. The rest may contain a credential.
    pub(crate) receiver: Option<String>,
    pub(crate) queued: u64,
    pub(crate) oldest_age_s: u64,
    pub(crate) dropped: u64,
    /// Present only in the response that creates it.
    pub(crate) secret: Option<String>,
}

pub(crate) async fn invite(
    ReadyNode(admin): ReadyNode,
    Json(request): Json<InviteRequest>,
) -> Result<Json<InviteResponse>, Response> {
    admin.current_view().await?;
    let code = codes::generate(&SystemRandom);
    let create = CreateInvitation {
        code: codes::hash(&code),
        uses: request.uses,
        lifetime_ms: request.lifetime_ms,
        note: request.note,
        is_operator: true,
        follows: false,
    };
    admin.propose(create.into()).await?;
    tracing::info!(target: "audit", uses = request.uses, "an invitation was created");
    let public_url = admin.public_url.as_deref();
    let link = public_url.map(|url| codes::invitation_link(url, &code));
    Ok(Json(InviteResponse { code, link }))
}

pub(crate) async fn webhooks(
    ReadyNode(admin): ReadyNode,
) -> Result<Json<Vec<WebhookInfo>>, Response> {
    let view = admin.current_view().await?;
    let all = Hook::ALL.into_iter().map(|hook| info(&view, hook));
    Ok(Json(all.collect::<Result<_, _>>().map_err(unavailable)?))
}

pub(crate) async fn change_webhook(
    ReadyNode(admin): ReadyNode,
    Json((hook, change)): Json<(Hook, WebhookChange)>,
) -> Result<Json<WebhookInfo>, Response> {
    let old = outbox::webhook(&admin.current_view().await?, hook).map_err(unavailable)?;
    let mut shown = None;
    let (operation, what) = match change {
        WebhookChange::Set { url, new_secret } => {
            if !Url::parse(&url).is_ok_and(|url| matches!(url.scheme(), "http" | "https")) {
                let reason = "the URL is not valid: use the form https://HOST/PATH";
                return Err(failure(StatusCode::BAD_REQUEST, reason));
            }
            let kept = old.target.filter(|_| !new_secret).map(|it| it.secret);
            let secret = kept.unwrap_or_else(yin_data::random::bytes);
            shown = kept.is_none().then_some(secret);
            let target = Some(Target { url, secret });
            (SetWebhook { hook, target }.into(), "set")
        }
        WebhookChange::Remove => (SetWebhook { hook, target: None }.into(), "remove"),
        WebhookChange::Skip => {
            let until = old.next.min(old.first + 1);
            (AckEvents { hook, until }.into(), "skip")
        }
    };
    admin.propose(operation).await?;
    tracing::info!(target: "audit", hook = hook.name(), what, "a webhook was changed");
    Ok(Json(WebhookInfo {
        secret: shown.map(|secret| format!("whsec_{}", STANDARD.encode(secret))),
        ..info(&admin.current_view().await?, hook).map_err(unavailable)?
    }))
}

/// Suggests the preset while anybody may register and no quota is set.
pub(crate) async fn suggestions(replica: &Replica) -> Result<Vec<String>> {
    let view = replica.read(Consistency::Local, TIMEOUT).await?.view;
    let mut is_exposed = site::value(&view, &site::REGISTRATION)?.is_some_and(|it| it == "open");
    for spec in site::SETTINGS
        .iter()
        .filter(|it| it.name.starts_with("quota."))
    {
        is_exposed &= site::limit(&view, spec)?.is_none();
    }
    let text = "anybody can register, and there are no quotas. For a public site, run `yin config preset public`";
    Ok(Vec::from_iter(is_exposed.then(|| text.to_owned())))
}

/// Warns if anybody can become a member of a members-only site.
pub(crate) async fn warning(replica: &Replica) -> Result<Option<String>> {
    let view = replica.read(Consistency::Local, TIMEOUT).await?.view;
    let is_open = site::value(&view, &site::REGISTRATION)?.is_some_and(|it| it == "open");
    let text = "the site is for members only, but registration is open, so anybody can join and watch: run `yin config \
        set registration invite`";
    Ok((is_open && site::is_members_only(&view)?).then(|| text.to_owned()))
}

/// Returns the job that updates the metrics of the queues.
pub(crate) fn metrics_job(replica: Replica) -> Box<dyn Job> {
    let spec = Spec::every_node("webhook-metrics").every(Duration::from_secs(10));
    spec.run(move || {
        let replica = replica.clone();
        async move {
            let view = replica.read(Consistency::Local, TIMEOUT).await?.view;
            for hook in Hook::ALL {
                let it = info(&view, hook)?;
                let hook = hook.name();
                gauge!("yin_webhook_events", "hook" => hook).set(it.queued as f64);
                gauge!("yin_webhook_event_age_seconds", "hook" => hook).set(it.oldest_age_s as f64);
                counter!("yin_webhook_events_dropped_total", "hook" => hook).absolute(it.dropped);
            }
            Ok(())
        }
    })
}

fn info(view: &SharedView, hook: Hook) -> Result<WebhookInfo, Fault> {
    let webhook = outbox::webhook(view, hook)?;
    let now = time::log_time(view)?;
    let oldest = outbox::queued(view, hook, 1)?.pop();
    let url = webhook.target.and_then(|it| Url::parse(&it.url).ok());
    Ok(WebhookInfo {
        name: hook.name().to_owned(),
        receiver: url.map(|url| url.origin().ascii_serialization()),
        queued: webhook.next - webhook.first,
        oldest_age_s: oldest.map_or(0, |(_, it)| now.0.saturating_sub(it.created.0) / 1_000),
        dropped: webhook.dropped,
        secret: None,
    })
}
