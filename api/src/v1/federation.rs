//! A member's opt-in to federation, and the state of deliveries.
use std::collections::BTreeSet;

use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::http::response::variant_name;
use model::account::registration::NameForms;
use model::account::user;
use model::engine::view::View;
use model::error::Fault;
use model::federation::member::{self, Federate, SetSearchable};
use model::federation::{change, delivery, policy, remote, site};
use model::id::UserId;
use model::privacy::visibility::Role;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::service::account::names;
use crate::service::text::Input;
use crate::v1::call::{V1Call, ok};
use crate::v1::scalar::Time;

const DELAYED_HOSTS_MAX: usize = 100;
/// Members and hosts are counted up to this number.
const COUNTED_MAX: usize = 10_000;

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct FederationOptIn {
    /// The first part of your address. It must not be another user's name or handle, and cannot be changed.
    #[schema(min_length = 1, max_length = 30, pattern = "^[{HandleCharacters}]+$")]
    handle: String,
}

/// The state of federation. The progress of deliveries lags by a few seconds.
#[derive(Serialize, ToSchema)]
struct FederationStatus {
    /// Known values: `{FederationMode}`.
    mode: String,
    /// The permanent prefix of the site's ids. Absent until the first activation, which needs `api.public_url`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    origin: Option<String>,
    /// The users who have opted in, counted up to 10,000.
    member_count: u64,
    /// The known servers, counted up to 10,000.
    host_count: u64,
    /// The deletions that have not reached all servers yet.
    pending_deletion_count: u64,
    delayed_host_count: u64,
    /// At most 100, the longest delay first.
    delayed_hosts: Vec<DelayedHost>,
}

/// A server that has not received all its activities.
#[derive(Serialize, ToSchema)]
struct DelayedHost {
    host: String,
    /// Why the last attempt failed, in English. Empty if the server is only slow.
    error: String,
    /// The time of the oldest change that it lacks.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = DateTime, nullable = false)]
    waiting_since: Option<Time>,
}

/// Let people on other servers follow you
///
/// Your profile, your public videos and your new comments on federated videos are sent to other servers, unless your
/// account is private or your reach is limited. This site can only ask those servers to delete a copy. This does not
/// make you searchable there. Requires the feature `federation`.
#[utoipa::path(
    put, path = "/v1/me/federation", tag = "privacy", request_body = FederationOptIn,
    responses((status = 204, description = "You have opted in"))
)]
pub(super) async fn enable_federation(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let FederationOptIn { handle } = call.json()?;
    let view = call.read_locally().await?.view;
    let forms = check_handle(&call, &view, caller.user, &handle)?;
    drop(view);
    let handle = Some(handle);
    let written = call.write_and_respond(caller, Federate { handle, forms });
    written.await.map_err(|error| match error.code {
        Code::NameTaken | Code::NameConfusable | Code::HandlePermanent => error.about("handle"),
        _ => error,
    })
}

/// Stop sharing with other servers
///
/// They are asked to delete your videos and comments. You keep your handle, and are no longer searchable.
#[utoipa::path(delete, path = "/v1/me/federation", tag = "privacy", responses((status = 204, description = "You have opted out")))]
pub(super) async fn disable_federation(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let handle = None;
    let forms = NameForms::default();
    call.write_and_respond(caller, Federate { handle, forms })
        .await
}

/// Be searchable on other servers
///
/// They may then show you and your posts in their search, directories and trends. You must have opted in with
/// `PUT /v1/me/federation`. Requires the feature `federation_search`.
#[utoipa::path(put, path = "/v1/me/federation/searchable", tag = "privacy", responses((status = 204, description = "You are searchable")))]
pub(super) async fn enable_federated_search(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let written = call.write_and_respond(caller, SetSearchable { is_on: true });
    written.await.map_err(|error| match error.code {
        Code::ActionNotApplicable => ApiError::new(
            error.code,
            "you do not share with other servers: opt in with PUT /v1/me/federation first",
        ),
        _ => error,
    })
}

/// Stop being searchable on other servers
///
/// All known servers are told. People can still follow you, and find you by your exact address.
#[utoipa::path(delete, path = "/v1/me/federation/searchable", tag = "privacy", responses((status = 204, description = "You are not searchable")))]
pub(super) async fn disable_federated_search(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    call.write_and_respond(caller, SetSearchable { is_on: false })
        .await
}

/// Get the state of federation and its deliveries
#[utoipa::path(get, path = "/v1/admin/federation", tag = "admin", responses((status = 200, description = "The state", body = FederationStatus)))]
pub(super) async fn get_federation(call: V1Call) -> HandlerResult {
    let view = call.read_as(Role::Admin).await?.view;
    let mut lagging = Vec::from_iter(delivery::progress(&view)?.lagging);
    lagging.sort_by_key(|(_, lag)| lag.cursor);
    // A host may be listed once for each of its inboxes.
    let mut seen = BTreeSet::new();
    lagging.retain_mut(|(name, _)| {
        if name.contains("://") {
            *name = remote::host_of(name);
        }
        seen.insert(name.clone())
    });
    let delayed_host_count = lagging.len() as u64;
    let mut delayed_hosts = Vec::new();
    for (host, lag) in lagging.into_iter().take(DELAYED_HOSTS_MAX) {
        let oldest = change::list(&view, lag.cursor).next().transpose()?;
        delayed_hosts.push(DelayedHost {
            host,
            error: lag.error,
            waiting_since: oldest.map(|(_, it)| Time(it.time)),
        });
    }
    let members = member::list(&view, UserId(0));
    let members = members.filter(|it| !it.as_ref().is_ok_and(|(_, it)| !it.is_on));
    Ok(ok(&FederationStatus {
        mode: variant_name(policy::mode(&view)?),
        origin: site::stored(&view)?.map(|it| it.origin),
        member_count: count(members)?,
        host_count: count(delivery::hosts(&view))?,
        pending_deletion_count: change::bounds(&view)?.deletions,
        delayed_host_count,
        delayed_hosts,
    }))
}

/// Applies the rules for a new user name, unless `user` already has this name or handle.
fn check_handle(
    call: &V1Call,
    view: &impl View,
    user: UserId,
    handle: &str,
) -> Result<NameForms, ApiError> {
    if !member::is_handle(handle) {
        let message = "handle must have 1 to 30 characters: lowercase letters a to z, digits or _";
        return Err(ApiError::invalid(Code::TextInvalid, "handle", message));
    }
    let mut forms = names::forms(view, handle)?;
    let owners = [user::named(view, handle)?, member::by_handle(view, handle)?];
    if owners.contains(&Some(user)) {
        return Ok(forms);
    }
    names::check_allowed(&call.app, view, Input::new("handle", handle))?;
    let profile = user::profile(view, Some(user), user)?.ok_or(Code::TokenInvalid)?;
    let own = names::own_forms(&profile.name);
    forms.conflicting.retain(|it| !own.contains(it));
    Ok(forms)
}

fn count<T>(entries: impl Iterator<Item = Result<T, Fault>>) -> Result<u64, Fault> {
    entries.take(COUNTED_MAX).map(|it| it.map(|_| 1_u64)).sum()
}
