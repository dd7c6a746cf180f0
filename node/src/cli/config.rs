//! `yin config`: shows and changes cluster settings.
mod editor;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use api_common::calendar::calendar_time;
use clap::{Args, Subcommand, ValueEnum};
use model::cluster::setting;

use crate::admin::config_changes::{self, Differences, RevisionInfo, differences};
use crate::admin::protocol::StatusResponse;
use crate::admin::settings::{
    ChangeRequest, EditRequest, HistoryRequest, NodeSettingsInfo, RolloutResponse, SettingInfo,
    SettingOrigin, SettingsResponse,
};
use crate::cli::client::{self, AdminArgs};
use crate::cli::output::{self, Output, table};
use crate::config::cluster_settings::{self, PUBLIC_PRESET};

/// The polling interval of `yin config watch`.
const WATCH_EVERY: Duration = Duration::from_millis(500);
/// An upper bound on the revisions that one command creates.
const ONE_CHANGE_MAX: usize = 1_000;
/// Longer values are abbreviated in `yin config list`.
const LISTED_CHARACTERS_MAX: usize = 200;

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Preset {
    Public,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Lists all settings with the value that this node uses and its source.
    List(AdminArgs),
    /// Shows one setting with its default and the allowed values.
    Get {
        #[command(flatten)]
        admin: AdminArgs,
        /// The setting, for example `api.upload.bytes_max`.
        name: String,
    },
    /// Changes a setting. Prints the old and the new value, and the nodes on which it has no effect.
    Set(ConfigSetArgs),
    /// Applies the settings for a public site: registration by invitation, quotas and spam checks. Settings that
    /// already have a cluster value keep it.
    Preset {
        #[command(flatten)]
        admin: AdminArgs,
        #[command(flatten)]
        note: ChangeNote,
        /// The preset.
        preset: Preset,
    },
    /// Opens all settings as TOML in $VISUAL or $EDITOR, and applies the changes atomically. An emptied file changes
    /// nothing.
    Edit {
        #[command(flatten)]
        admin: AdminArgs,
        #[command(flatten)]
        note: ChangeNote,
    },
    /// Lists the latest changes with author, time and reason.
    History {
        #[command(flatten)]
        admin: AdminArgs,
        /// Lists only the changes of this setting.
        name: Option<String>,
        /// Maximum number of changes to list.
        #[arg(long, default_value_t = 20)]
        limit: usize,
    },
    /// Shows the differences between two revisions.
    Diff {
        #[command(flatten)]
        admin: AdminArgs,
        /// The first revision, as shown by `yin config history`. 0 is the state before any change.
        from: u64,
        /// The second revision. Default: the latest.
        to: Option<u64>,
    },
    /// Restores all settings to an earlier revision, and prints what changed.
    Rollback {
        #[command(flatten)]
        admin: AdminArgs,
        #[command(flatten)]
        note: ChangeNote,
        /// The revision to restore. Default: the one before the latest change that is still in effect, so repeated
        /// rollbacks go further back.
        to: Option<u64>,
    },
    /// Prints changes as they happen, until interrupted.
    Watch(AdminArgs),
    /// Shows which revision each node uses.
    Status(AdminArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ConfigSetArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    #[command(flatten)]
    pub(crate) note: ChangeNote,
    /// The setting, for example `api.upload.bytes_max`.
    pub(crate) name: String,
    /// The new value.
    #[arg(required_unless_present_any = ["default", "unset"], allow_hyphen_values = true)]
    pub(crate) value: Option<String>,
    /// Restores the default that `yin config get` shows: the value from `yin up` or a preset, or else no cluster value.
    #[arg(long, conflicts_with = "value")]
    pub(crate) default: bool,
    /// Removes the cluster value, even one from `yin up` or a preset, so that each node's own or built-in one applies.
    #[arg(long, conflicts_with_all = ["value", "default"])]
    pub(crate) unset: bool,
    /// Applies the value to this node only, until the setting is next changed for all nodes.
    #[arg(long, value_name = "NODE")]
    pub(crate) canary: Option<u64>,
}

/// The metadata that the history records for a change.
#[derive(Debug, Args)]
pub(crate) struct ChangeNote {
    /// The reason for the change, recorded in the history.
    #[arg(long, default_value = "")]
    pub(crate) reason: String,
    /// The author recorded in the history. Default: the current user.
    #[arg(long)]
    pub(crate) author: Option<String>,
    /// Confirms a change that opens a members-only site, and so publishes what its members have posted.
    #[arg(long)]
    pub(crate) open_site: bool,
}

impl ChangeNote {
    /// Returns the note that marks a change as the site's starting values.
    fn of_preset(&self) -> Self {
        let reason = match self.reason.as_str() {
            "" => setting::PRESET_REASON.to_owned(),
            own => format!("{}: {own}", setting::PRESET_REASON),
        };
        let author = self.author.clone();
        Self {
            reason,
            author,
            ..*self
        }
    }
}

pub(crate) async fn run(command: &ConfigCommand) -> Result<()> {
    match command {
        ConfigCommand::List(admin) => {
            let all = settings(&admin.data).await?;
            output::print(admin, &all, list)
        }
        ConfigCommand::Get { admin, name } => {
            let mut all = settings(&admin.data).await?.settings.into_iter();
            let Some(setting) = all.find(|setting| setting.name == *name) else {
                bail!(cluster_settings::unknown(name));
            };
            output::print(admin, &setting, describe)
        }
        ConfigCommand::Set(flags) => set(flags).await,
        ConfigCommand::Preset {
            admin,
            note,
            preset: Preset::Public,
        } => {
            let all = settings(&admin.data).await?.settings.into_iter();
            let edits = all
                .filter(|it| it.cluster_value.is_none())
                .filter_map(|it| {
                    let (_, value) = PUBLIC_PRESET.iter().find(|(name, _)| *name == it.name)?;
                    Some(EditRequest {
                        name: it.name,
                        value: (*value).to_owned(),
                        seen: Some(it.revision),
                        is_rollback: false,
                    })
                });
            change(admin, &note.of_preset(), edits.collect()).await
        }
        ConfigCommand::Edit { admin, note } => editor::edit(admin, note).await,
        ConfigCommand::History { admin, name, limit } => {
            let request = HistoryRequest {
                name: name.clone(),
                after: 0,
                limit: *limit,
            };
            let changes = history(&admin.data, &request).await?;
            output::print(admin, &changes, |changes| revisions(changes))
        }
        ConfigCommand::Diff { admin, from, to } => {
            let to = match to {
                Some(to) => *to,
                None => settings(&admin.data).await?.revision,
            };
            let old = as_of(&admin.data, *from).await?;
            let new = as_of(&admin.data, to).await?;
            output::print(admin, &differences(&old, &new), difference_table)
        }
        ConfigCommand::Rollback { admin, note, to } => rollback(admin, note, *to).await,
        ConfigCommand::Watch(admin) => watch(admin).await,
        ConfigCommand::Status(admin) => {
            let rollout: RolloutResponse = client::get(&admin.data, "/config/status").await?;
            output::print(admin, &rollout, each_node)
        }
    }
}

async fn settings(data: &Path) -> Result<SettingsResponse> {
    client::get(data, "/config").await
}

async fn history(data: &Path, request: &HistoryRequest) -> Result<Vec<RevisionInfo>> {
    client::post(data, "/config/history", request).await
}

async fn as_of(data: &Path, revision: u64) -> Result<BTreeMap<String, String>> {
    client::post(data, "/config/as-of", &revision).await
}

async fn set(flags: &ConfigSetArgs) -> Result<()> {
    let value = stored_form(&flags.name, flags.value.as_deref().unwrap_or_default())?;
    if !flags.default && !flags.unset && value.trim().is_empty() {
        bail!("specify a value, or `--default` to restore the default");
    }
    let name = match flags.canary {
        Some(node) => format!("{}@{node}", flags.name),
        None => flags.name.clone(),
    };
    let edit = EditRequest {
        name,
        value,
        seen: None,
        is_rollback: flags.unset,
    };
    change(&flags.admin, &flags.note, vec![edit]).await
}

/// Converts a value that a person has entered. A rollback does not: it sends values as they were stored.
fn stored_form(name: &str, text: &str) -> Result<String> {
    api_common::list::stored_form(name, text).with_context(|| name.to_owned())
}

async fn change(admin: &AdminArgs, note: &ChangeNote, edits: Vec<EditRequest>) -> Result<()> {
    let user = |name: &str| std::env::var(name).ok().filter(|user| !user.is_empty());
    let author = note.author.clone();
    let author = author
        .or_else(|| user("SUDO_USER"))
        .or_else(|| user("USER"));
    let request = ChangeRequest {
        edits,
        author: author.unwrap_or_else(|| format!("uid {}", rustix::process::getuid().as_raw())),
        reason: note.reason.clone(),
        opens_site: note.open_site,
    };
    let rollout: RolloutResponse = client::post(&admin.data, "/config", &request).await?;
    output::print(admin, &rollout, nodes)
}

async fn rollback(admin: &AdminArgs, note: &ChangeNote, to: Option<u64>) -> Result<()> {
    let now = settings(&admin.data).await?;
    let old = as_of(&admin.data, now.revision).await?;
    let status: StatusResponse = client::get(&admin.data, "/status").await?;
    let members: BTreeSet<u64> = status.voters.into_iter().chain(status.learners).collect();
    let request = HistoryRequest {
        limit: ONE_CHANGE_MAX,
        ..HistoryRequest::default()
    };
    let targets = match to {
        Some(to) => vec![to],
        None => config_changes::rollback_targets(&history(&admin.data, &request).await?),
    };
    for target in targets {
        let mut new = as_of(&admin.data, target).await?;
        // Drop the canary values of nodes that have left since then.
        new.retain(|name, _| {
            let node = setting::split_node(name).1;
            node.is_none_or(|node| members.contains(&node.0))
        });
        // A setting that the node does not know cannot be set again.
        new.retain(|name, value| {
            let (setting, _) = setting::split_node(name);
            now.settings.iter().any(|it| it.name == setting) || old.get(name) == Some(value)
        });
        // Such a rollback would leave no trace in the history, and the next one would stop here again.
        if to.is_none() && new == old {
            continue;
        }
        // Send every name: a value for all nodes would otherwise remove a canary value of that revision.
        let names: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
        let edits = names.into_iter().map(|name| EditRequest {
            name: name.clone(),
            value: new.get(name).cloned().unwrap_or_default(),
            seen: None,
            is_rollback: true,
        });
        let note = ChangeNote {
            reason: config_changes::rollback_reason(target, &note.reason),
            author: note.author.clone(),
            ..*note
        };
        return change(admin, &note, edits.collect()).await;
    }
    bail!(
        "no change is left to roll back. To return to any revision in `yin config history`, run \
         `yin config rollback REVISION`"
    )
}

async fn watch(admin: &AdminArgs) -> Result<()> {
    let mut request = HistoryRequest {
        name: None,
        after: settings(&admin.data).await?.revision,
        limit: ONE_CHANGE_MAX,
    };
    loop {
        tokio::time::sleep(WATCH_EVERY).await;
        let changes = history(&admin.data, &request).await?;
        for change in changes.iter().rev() {
            request.after = change.revision;
            let line = match admin.output {
                Output::Table => table([revision(change)]),
                Output::Json => output::escape_json(&serde_json::to_string(change)?),
            };
            println!("{line}");
        }
    }
}

fn list(all: &SettingsResponse) -> String {
    let header = ["setting", "value", "origin"].map(str::to_owned);
    let rows = all.settings.iter().map(|setting| {
        let mut value = with_unit(setting);
        if let Some((end, _)) = value.char_indices().nth(LISTED_CHARACTERS_MAX) {
            value.replace_range(end.., "...");
        }
        [setting.name.clone(), value, origin(setting).to_owned()]
    });
    table(std::iter::once(header).chain(rows))
}

fn with_unit(setting: &SettingInfo) -> String {
    let value = &setting.value;
    match (value.as_str(), setting.unit.as_str()) {
        ("", _) => "-".to_owned(),
        (_, "") => value.clone(),
        (_, unit) => format!("{value} {unit}"),
    }
}

fn origin(setting: &SettingInfo) -> &'static str {
    match setting.origin {
        SettingOrigin::Default => "default",
        SettingOrigin::Node => "this node's file, environment or flags",
        SettingOrigin::Cluster => "cluster",
        SettingOrigin::Canary => "cluster, for this node only",
        SettingOrigin::OwnLimit => "`yin limits --set` on this node",
    }
}

fn describe(setting: &SettingInfo) -> String {
    let mut rows = vec![
        ["value".to_owned(), with_unit(setting)],
        ["origin".to_owned(), origin(setting).to_owned()],
        ["default".to_owned(), setting.restored().to_owned()],
        ["allowed".to_owned(), setting.range.clone()],
        ["purpose".to_owned(), setting.purpose.clone()],
    ];
    if setting.revision > 0 {
        let revision = format!("revision {}", setting.revision);
        rows.push(["last change".to_owned(), revision]);
    }
    let canaries = setting.canaries.iter();
    rows.extend(canaries.map(|(node, value)| [format!("on node {node}"), value.clone()]));
    let mut text = table(rows);
    if let Some(problem) = &setting.problem {
        text.push_str("\nwarning: this node cannot use the cluster value: ");
        text.push_str(problem);
    }
    text
}

fn revisions(changes: &[RevisionInfo]) -> String {
    if changes.is_empty() {
        return "no setting was changed".to_owned();
    }
    let header = ["revision", "time", "author", "change", "reason"].map(str::to_owned);
    table(std::iter::once(header).chain(changes.iter().map(revision)))
}

fn revision(change: &RevisionInfo) -> [String; 5] {
    [
        change.revision.to_string(),
        format!("{:.0}", calendar_time(change.changed_ms)),
        change.author.clone(),
        old_and_new(&change.name, change.old.as_deref(), change.new.as_deref()),
        change.reason.clone(),
    ]
}

fn old_and_new(name: &str, old: Option<&str>, new: Option<&str>) -> String {
    let [old, new] = [old, new].map(|value| value.unwrap_or("default"));
    format!("{name}: {old} -> {new}")
}

/// Lists what a command changed, each with its consequences.
fn changed(changes: &Differences) -> String {
    if changes.is_empty() {
        return "no value changed".to_owned();
    }
    let mut lines = Vec::new();
    for (name, [old, new]) in changes {
        lines.push(old_and_new(name, old.as_deref(), new.as_deref()));
        let consequence = config_changes::consequence(name, new.as_deref());
        lines.extend(consequence.map(|text| format!("note: {text}")));
    }
    lines.join("\n")
}

fn difference_table(differences: &Differences) -> String {
    if differences.is_empty() {
        return "no difference".to_owned();
    }
    let header = ["setting", "before", "after"].map(str::to_owned);
    let rows = differences.iter().map(|(name, values)| {
        let [old, new] = values.clone();
        let text = |value: Option<String>| value.unwrap_or_else(|| "default".to_owned());
        [name.clone(), text(old), text(new)]
    });
    table(std::iter::once(header).chain(rows))
}

/// Lists which revision each node uses.
fn each_node(rollout: &RolloutResponse) -> String {
    let header = ["node", "revision", ""].map(str::to_owned);
    let rows = rollout.nodes.iter().map(|node| {
        let revision = node.revision.map(|revision| revision.to_string());
        let standing = if node.is_current {
            "up to date".to_owned()
        } else {
            delay_reason(node)
        };
        [
            node.node.to_string(),
            revision.unwrap_or_else(|| "-".to_owned()),
            standing,
        ]
    });
    let mut text = table(std::iter::once(header).chain(rows));
    for problem in problems(rollout) {
        text.push('\n');
        text.push_str(&problem);
    }
    text
}

/// Describes what changed, and lists the nodes that do not use the new revision yet.
fn nodes(rollout: &RolloutResponse) -> String {
    let late = rollout.nodes.iter().filter(|node| !node.is_current);
    let mut lines = match late.clone().count() {
        0 => vec![format!("all nodes use revision {}", rollout.revision)],
        late => vec![format!(
            "{late} of {} nodes do not use revision {} yet",
            rollout.nodes.len(),
            rollout.revision
        )],
    };
    if let Some(changes) = &rollout.changes {
        lines.insert(0, changed(changes));
    }
    lines.extend(rollout.conflicts.iter().map(|it| format!("note: {it}")));
    lines.extend(late.map(|node| format!("node {}: {}", node.node, delay_reason(node))));
    lines.extend(problems(rollout));
    lines.join("\n")
}

fn problems(rollout: &RolloutResponse) -> impl Iterator<Item = String> {
    rollout.warnings.iter().map(|it| format!("warning: {it}"))
}

fn delay_reason(node: &NodeSettingsInfo) -> String {
    match (&node.error, node.revision) {
        (Some(error), _) => error.clone(),
        (None, Some(revision)) => format!("it still uses revision {revision}"),
        (None, None) => "it is starting".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn differences_name_what_was_added_and_removed() {
        let values = |pairs: &[(&str, &str)]| -> BTreeMap<String, String> {
            let pairs = pairs.iter();
            pairs
                .map(|(name, value)| ((*name).into(), (*value).into()))
                .collect()
        };
        let found = differences(
            &values(&[("a", "1"), ("b", "2"), ("c", "3")]),
            &values(&[("b", "2"), ("c", "4"), ("d", "5")]),
        );
        let names: Vec<_> = found.keys().map(String::as_str).collect();
        assert_eq!(names, ["a", "c", "d"]);
        assert_eq!(found["a"], [Some("1".to_owned()), None]);
    }

    #[test]
    fn nodes_that_are_late_are_named() {
        let node = |node: u64, revision: Option<u64>, error: Option<&str>| NodeSettingsInfo {
            node,
            is_current: revision == Some(4),
            revision,
            problems: BTreeMap::new(),
            error: error.map(str::to_owned),
        };
        let rollout = RolloutResponse {
            revision: 4,
            nodes: vec![
                node(1, Some(4), None),
                node(2, Some(3), None),
                node(3, None, Some("gone")),
            ],
            changes: None,
            conflicts: Vec::new(),
            warnings: Vec::new(),
        };
        assert_eq!(
            nodes(&rollout),
            "2 of 3 nodes do not use revision 4 yet\nnode 2: it still uses revision 3\nnode 3: gone"
        );
        let text = each_node(&rollout);
        let lines: Vec<Vec<&str>> = text
            .lines()
            .map(|line| line.split_whitespace().take(3).collect())
            .collect();
        let expected = [
            vec!["node", "revision"],
            vec!["1", "4", "up"],
            vec!["2", "3", "it"],
            vec!["3", "-", "gone"],
        ];
        assert_eq!(lines, expected, "{text}");
    }
}
