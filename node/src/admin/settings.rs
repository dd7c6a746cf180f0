//! The handlers for `yin config`: they list and change cluster settings, and report the rollout.
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use model::cluster::setting::{self, ChangeSettings, SettingEdit, SettingSpec};
use model::engine::command::Operation;
use model::engine::record::Setting;
use model::error::Fault;
use model::id::NodeId;
use model::privacy::erasure;
use raft::interface::Consistency;
use serde::{Deserialize, Serialize};
use storage::state::SharedView;

use crate::admin::config_changes::{Differences, RevisionInfo, backup_conflicts};
use crate::admin::context::{AdminContext, AdminState, ReadyNode, failure, unavailable};
use crate::admin::status::if_readable;
use crate::admin::{availability, backups, site_settings};
use crate::config::cluster_options::{self, ClusterOptions};
use crate::config::cluster_settings::{self, SETTINGS};
use crate::settings::UsedSettings;

const TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for a linearizable read, after which this node's local state is used.
const NEWEST_TIMEOUT: Duration = Duration::from_secs(1);

/// All cluster settings, as the queried node uses them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SettingsResponse {
    /// Counts the changes of all settings.
    pub(crate) revision: u64,
    pub(crate) settings: Vec<SettingInfo>,
}

/// One setting.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SettingInfo {
    pub(crate) name: String,
    /// The value that the queried node uses; empty if there is none.
    pub(crate) value: String,
    pub(crate) origin: SettingOrigin,
    /// The value for the cluster; `None` if it has none.
    pub(crate) cluster_value: Option<String>,
    /// The value that applies on the queried node if there is no cluster value.
    pub(crate) default: String,
    /// The value from `yin up` or a preset, which a reset restores in place of `default`.
    #[serde(default)]
    pub(crate) starting_value: Option<String>,
    /// Which values are allowed.
    pub(crate) range: String,
    pub(crate) unit: String,
    pub(crate) purpose: String,
    /// The last change of the value for the cluster; 0 if there was none.
    pub(crate) revision: u64,
    /// Values that apply to one node only, by node id.
    pub(crate) canaries: BTreeMap<u64, String>,
    /// Why the queried node does not use the cluster value.
    pub(crate) problem: Option<String>,
}

impl SettingInfo {
    /// Returns the value that a reset restores.
    pub(crate) fn restored(&self) -> &str {
        self.starting_value.as_ref().unwrap_or(&self.default)
    }
}

/// Where a value comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SettingOrigin {
    /// The built-in default.
    Default,
    /// The queried node's configuration file, environment or flags.
    Node,
    /// The cluster's value.
    Cluster,
    /// A cluster value for the queried node only.
    Canary,
    /// `yin limits --set` on the queried node.
    OwnLimit,
}

/// A request to change settings atomically.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ChangeRequest {
    pub(crate) edits: Vec<EditRequest>,
    pub(crate) author: String,
    pub(crate) reason: String,
    /// Confirms that the change may publish a members-only site.
    #[serde(default)]
    pub(crate) opens_site: bool,
}

/// The new value of one setting.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct EditRequest {
    /// `NAME`, or `NAME@NODE` for one node only.
    pub(crate) name: String,
    /// Empty to revert to the default.
    pub(crate) value: String,
    /// The revision that the author saw, to detect concurrent changes. `None`: the current one.
    pub(crate) seen: Option<u64>,
    /// The value is meant exactly as it is stored: doubts do not reject it, and an empty one removes the cluster value.
    #[serde(default)]
    pub(crate) is_rollback: bool,
}

/// Which nodes use the latest settings.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RolloutResponse {
    pub(crate) revision: u64,
    pub(crate) nodes: Vec<NodeSettingsInfo>,
    /// What the request changed. `None` if it was no change.
    pub(crate) changes: Option<Differences>,
    /// How the changed values conflict with other settings.
    pub(crate) conflicts: Vec<String>,
    /// The values that have no effect on some node, as in `yin status`.
    pub(crate) warnings: Vec<String>,
}

/// The settings that one node uses.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct NodeSettingsInfo {
    pub(crate) node: u64,
    pub(crate) is_current: bool,
    /// `None`: it has not read the settings yet, or did not respond.
    pub(crate) revision: Option<u64>,
    /// Why it does not use a stored value, by its name.
    pub(crate) problems: BTreeMap<String, String>,
    /// Why it did not respond.
    pub(crate) error: Option<String>,
}

/// A request for the latest changes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct HistoryRequest {
    /// Only those of this setting.
    pub(crate) name: Option<String>,
    /// Only later ones than this revision.
    pub(crate) after: u64,
    pub(crate) limit: usize,
}

pub(crate) async fn list(ReadyNode(admin): ReadyNode) -> Result<Json<SettingsResponse>, Response> {
    let view = newest_view(&admin).await?;
    let revision = setting::revision(&view).map_err(unavailable)?;
    let stored = setting::stored(&view).map_err(unavailable)?;
    let own = admin.settings.own();
    let used = admin.settings.used();
    let program = ClusterOptions::of_program();
    let applied = cluster_settings::read_from_state().map(|spec| {
        let default = spec.default.unwrap_or_default();
        let mut shape = shape(spec, default.to_owned(), &stored);
        if let Some(value) = shape.cluster_value.clone() {
            shape.value = value;
            shape.origin = SettingOrigin::Cluster;
        }
        shape
    });
    let of_nodes = SETTINGS.iter().map(|row| {
        let mut shape = shape(&row.spec, own.value(row), &stored);
        shape.value = used.value(row);
        let for_me = setting::on_node(row.spec.name, admin.me);
        let problems = [for_me.as_str(), row.spec.name].map(|name| used.problems.get(name));
        shape.problem = problems.into_iter().flatten().next().cloned();
        shape.origin = if used.own_limits.contains_key(row.spec.name) {
            SettingOrigin::OwnLimit
        } else if shape.canaries.contains_key(&admin.me.0) {
            SettingOrigin::Canary
        } else if shape.cluster_value.is_some() {
            SettingOrigin::Cluster
        } else if shape.default != program.value(row) {
            SettingOrigin::Node
        } else {
            SettingOrigin::Default
        };
        shape
    });
    let mut settings: Vec<SettingInfo> = applied.chain(of_nodes).collect();
    let mut starting = setting::starting_values(&view).map_err(unavailable)?;
    for setting in &mut settings {
        setting.starting_value = starting.remove(&setting.name);
    }
    settings.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(Json(SettingsResponse { revision, settings }))
}

/// Describes a setting that has its default value.
fn shape(spec: &SettingSpec, default: String, stored: &BTreeMap<String, Setting>) -> SettingInfo {
    let its = stored.get(spec.name);
    let value = its.map(|setting| setting.value.clone());
    SettingInfo {
        name: spec.name.to_owned(),
        value: default.clone(),
        origin: SettingOrigin::Default,
        cluster_value: value.filter(|value| !value.is_empty()),
        default,
        starting_value: None,
        range: spec.kind.range(),
        unit: spec.unit.to_owned(),
        purpose: spec.purpose.to_owned(),
        revision: its.map_or(0, |setting| setting.revision),
        canaries: canaries(spec.name, stored)
            .map(|(node, _, setting)| (node.0, setting.value.clone()))
            .collect(),
        problem: None,
    }
}

/// Returns the canary values of a setting, with their stored names.
fn canaries<'a>(
    name: &'a str,
    stored: &'a BTreeMap<String, Setting>,
) -> impl Iterator<Item = (NodeId, &'a String, &'a Setting)> {
    let set = stored
        .iter()
        .filter(|(_, setting)| !setting.value.is_empty());
    set.filter_map(
        move |(stored_name, setting)| match setting::split_node(stored_name) {
            (its, Some(node)) if its == name => Some((node, stored_name, setting)),
            _ => None,
        },
    )
}

pub(crate) async fn change(
    State(state): State<AdminState>,
    ReadyNode(admin): ReadyNode,
    Json(request): Json<ChangeRequest>,
) -> Result<Json<RolloutResponse>, Response> {
    let view = newest_view(&admin).await?;
    let stored = setting::stored(&view).map_err(unavailable)?;
    let ChangeRequest {
        edits: mut requested,
        author,
        reason,
        opens_site,
    } = request;
    resolve_resets(&view, &mut requested).map_err(unavailable)?;
    let members = admin.replica.status().addresses.into_keys();
    let members: BTreeSet<NodeId> = members.collect();
    // Validation may read a file of sensitive words.
    let before = stored.clone();
    let checked = tokio::task::spawn_blocking(move || edits(&members, &requested, &stored));
    let checked = checked.await.map_err(unavailable)?;
    let edits = checked.map_err(|cause| failure(StatusCode::BAD_REQUEST, cause))?;
    site_settings::check(&admin, &view, &before, &edits, opens_site)?;
    let probed = backups::check_settings(&admin, &edits).await;
    probed.map_err(|cause| failure(StatusCode::BAD_REQUEST, cause))?;
    let names: Vec<String> = edits.iter().map(|edit| edit.name.clone()).collect();
    let changes = edits.iter().map(|edit| {
        let old = before.get(&edit.name).map(|it| it.value.clone());
        let values = [old, Some(edit.value.clone())];
        let values = values.map(|value| value.filter(|it| !it.is_empty()));
        (edit.name.clone(), values)
    });
    let changes = changes.filter(|(_, [old, new])| old != new).collect();
    let changing = Operation::ChangeSettings(ChangeSettings {
        edits,
        author: author.clone(),
        reason: reason.clone(),
    });
    admin.propose(changing).await?;
    tracing::info!(
        target: "audit",
        author,
        reason,
        settings = names.join(" "),
        "cluster settings were changed"
    );
    rollout(&state, &admin, Some(changes)).await
}

/// Makes each reset restore the value that the site began with. A rollback restores exactly what was stored.
fn resolve_resets(view: &SharedView, requested: &mut [EditRequest]) -> Result<(), Fault> {
    let starting = setting::starting_values(view)?;
    for edit in requested {
        let is_reset = edit.value.trim().is_empty() && !edit.is_rollback;
        if let Some(value) = starting.get(&edit.name).filter(|_| is_reset) {
            edit.value.clone_from(value);
        }
    }
    Ok(())
}

/// Validates the requested edits. A value for all nodes removes the setting's canary values.
fn edits(
    members: &BTreeSet<NodeId>,
    requested: &[EditRequest],
    stored: &BTreeMap<String, Setting>,
) -> Result<Vec<SettingEdit>, String> {
    let latest = |name: &str| stored.get(name).map_or(0, |setting| setting.revision);
    let mut edits = BTreeMap::new();
    for request in requested {
        let EditRequest { name, value, .. } = request;
        let (setting, node) = setting::split_node(name);
        // Unchanged values are not validated. A rollback contains them, and they may belong to a setting that only
        // other builds know, or to a node that has left.
        let stays = stored.get(name).is_some_and(|it| it.value == *value);
        let value = if stays {
            value.clone()
        } else if value.trim().is_empty() {
            // A setting that only other builds know can still be reset, also if it only has canary values.
            let is_known = cluster_settings::specs().any(|spec| spec.name == setting);
            let is_stored = stored.contains_key(name) || canaries(name, stored).next().is_some();
            if !is_known && !is_stored {
                return Err(cluster_settings::unknown(name));
            }
            String::new()
        } else if request.is_rollback {
            cluster_options::check(setting, value)?
        } else {
            cluster_options::check_entered(setting, value)?
        };
        if let Some(node) = node.filter(|_| !stays && !value.is_empty()) {
            check_canary(members, setting, node)?;
        }
        let seen = request.seen.unwrap_or_else(|| latest(name));
        edits.insert(name.clone(), (value, seen));
    }
    for EditRequest { name, .. } in requested {
        for (_, tried, setting) in canaries(name, stored) {
            let end = (String::new(), setting.revision);
            edits.entry(tried.clone()).or_insert(end);
        }
    }
    let edits = edits.into_iter();
    let edits = edits.map(|(name, (value, seen))| SettingEdit { name, value, seen });
    Ok(edits.collect())
}

fn check_canary(members: &BTreeSet<NodeId>, setting: &str, node: NodeId) -> Result<(), String> {
    if cluster_settings::read_from_state().any(|spec| spec.name == setting) {
        return Err(format!(
            "{setting} cannot be set for one node: log commands read it, and every node must apply them identically"
        ));
    }
    if !members.contains(&node) {
        return Err(format!(
            "node {node} is not a member: `yin members` lists all nodes"
        ));
    }
    Ok(())
}

pub(crate) async fn status(
    State(state): State<AdminState>,
    ReadyNode(admin): ReadyNode,
) -> Result<Json<RolloutResponse>, Response> {
    rollout(&state, &admin, None).await
}

/// Queries which revision each member uses, allowing a few seconds for the latest one to take effect.
async fn rollout(
    state: &AdminState,
    admin: &AdminContext,
    changes: Option<Differences>,
) -> Result<Json<RolloutResponse>, Response> {
    let view = newest_view(admin).await?;
    let revision = setting::revision(&view).map_err(unavailable)?;
    let members = admin.members.borrow().clone();
    let nodes = admin.replica.status().addresses.into_keys();
    let (alive, silent): (Vec<NodeId>, Vec<NodeId>) =
        nodes.partition(|node| admin.is_alive(*node, &members));
    let responses = admin.settings.used_by(alive, revision).await;
    let responses = responses
        .into_iter()
        .map(|(node, response)| match response {
            Ok(UsedSettings {
                revision: used,
                problems,
            }) => NodeSettingsInfo {
                node: node.0,
                is_current: used >= Some(revision),
                revision: used,
                problems,
                error: None,
            },
            Err(error) => without_response(node, format!("{error:#}")),
        });
    let reason = "it is down, and receives the settings when it returns";
    let silent = silent.into_iter();
    let silent = silent.map(|node| without_response(node, reason.to_owned()));
    let mut nodes: Vec<NodeSettingsInfo> = responses.chain(silent).collect();
    nodes.sort_by_key(|shape| shape.node);
    let warnings = if_readable(availability::setting_warnings(state, admin)).await;
    let deadline_ms = erasure::deadline_ms(&view).map_err(unavailable)?;
    let conflicts = changes.as_ref().map_or_else(Vec::new, |changes| {
        backup_conflicts(changes, &admin.settings.used().backup, deadline_ms)
    });
    Ok(Json(RolloutResponse {
        revision,
        nodes,
        changes,
        conflicts,
        warnings,
    }))
}

fn without_response(node: NodeId, error: String) -> NodeSettingsInfo {
    NodeSettingsInfo {
        node: node.0,
        is_current: false,
        revision: None,
        problems: BTreeMap::new(),
        error: Some(error),
    }
}

/// Returns the latest changes, the latest first.
pub(crate) async fn history(
    ReadyNode(admin): ReadyNode,
    Json(request): Json<HistoryRequest>,
) -> Result<Json<Vec<RevisionInfo>>, Response> {
    let view = newest_view(&admin).await?;
    let latest = setting::revision(&view).map_err(unavailable)?;
    let newer = usize::try_from(latest.saturating_sub(request.after)).unwrap_or(usize::MAX);
    // The full history may be long, and the operator page polls it.
    let newer = if request.name.is_none() {
        newer.min(request.limit)
    } else {
        newer
    };
    let changes = model::cluster::history(&view, newer).map_err(unavailable)?;
    let is_requested = |name: &str| match &request.name {
        None => true,
        Some(requested) => name == requested || setting::split_node(name).0 == requested,
    };
    let changes = changes
        .into_iter()
        .filter(|change| is_requested(&change.name));
    let shapes = changes.take(request.limit).map(RevisionInfo::from);
    Ok(Json(shapes.collect()))
}

/// Returns the values that the cluster had at a revision, by their stored names.
pub(crate) async fn as_of(
    ReadyNode(admin): ReadyNode,
    Json(revision): Json<u64>,
) -> Result<Json<BTreeMap<String, String>>, Response> {
    let view = newest_view(&admin).await?;
    let latest = setting::revision(&view).map_err(unavailable)?;
    if revision > latest {
        let reason = format!("there is no revision {revision} yet: the latest is {latest}");
        return Err(failure(StatusCode::BAD_REQUEST, reason));
    }
    let values = setting::as_of(&view, revision).map_err(unavailable)?;
    Ok(Json(values))
}

/// Returns a view with all committed changes. Without a quorum, falls back to this node's local state.
async fn newest_view(admin: &AdminContext) -> Result<SharedView, Response> {
    let timeout = admin.replica.optional_wait(NEWEST_TIMEOUT);
    let newest = admin.replica.read(Consistency::Linearizable, timeout);
    if let Ok(reading) = newest.await {
        return Ok(reading.view);
    }
    let reading = admin.replica.read(Consistency::Local, TIMEOUT).await;
    Ok(reading.map_err(unavailable)?.view)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unchanged_value_needs_no_check() {
        let stored = [
            ("api.requests_max@3", "50"),
            ("later.setting", "x"),
            ("api.lists_max@2", "9"),
        ];
        let stored = stored.map(|(name, value)| {
            let value = value.to_owned();
            let revision = 7;
            (name.to_owned(), Setting { value, revision })
        });
        let stored: BTreeMap<String, Setting> = stored.into();
        let send = |name: &str, value: &str| {
            let requested = EditRequest {
                name: name.to_owned(),
                value: value.to_owned(),
                seen: None,
                is_rollback: false,
            };
            let members = BTreeSet::from([NodeId(1), NodeId(2)]);
            edits(&members, &[requested], &stored).map(|edits| edits.len())
        };
        assert_eq!(send("api.requests_max@3", "50"), Ok(1), "node 3 has left");
        assert_eq!(send("later.setting", "x"), Ok(1));
        assert_eq!(send("later.setting", ""), Ok(1), "it is taken back");
        assert_eq!(send("api.lists_max", ""), Ok(2), "with its canary value");
        assert_eq!(send("api.requests_max@2", "60"), Ok(1));
        assert_eq!(send("api.requests_max", "60"), Ok(2), "that ends the trial");
        for (name, value) in [
            ("api.requests_max@3", "60"),
            ("later.setting", "y"),
            ("unknown", ""),
        ] {
            assert!(send(name, value).is_err(), "{name}: {value:?}");
        }
    }
}
