//! Lists the backups in a location, with their timelines and origins.
use anyhow::Result;
use model::cluster::timeline::{Cause, Timeline};
use serde::{Deserialize, Serialize};

use crate::catalog::{Catalog, Moment};
use crate::store::BackupStore;

/// One backup in the list.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ListedBackup {
    pub cluster: String,
    pub timeline: String,
    /// How the timeline began, for operators.
    pub(crate) origin: String,
    /// Whether a copy of the cluster also tried to write to this timeline.
    pub(crate) is_contested: bool,
    pub name: String,
    /// The cluster's time at the backup, in milliseconds since the Unix epoch.
    pub(crate) made_ms: u64,
    /// An incomplete backup is running or was interrupted. It is never restored.
    pub is_complete: bool,
    /// The last log entry in it.
    pub index: u64,
    /// With the archived log of its timeline, all moments up to this entry and time can be restored.
    pub restorable_index: u64,
    pub restorable_ms: u64,
}

/// Returns the backups of all clusters in a location, the oldest of each first.
pub async fn of_location(root: &BackupStore) -> Result<Vec<ListedBackup>> {
    Ok(of_catalogs(root, &Catalog::load_all(root).await?).await)
}

/// Returns the backups in these catalogs of the location `root`.
pub(crate) async fn of_catalogs(
    root: &BackupStore,
    all: &[(String, Catalog)],
) -> Vec<ListedBackup> {
    let mut listed = Vec::new();
    for (cluster, catalog) in all {
        // Before 0.9.0, a restore left such a note as node 0.
        let begun = catalog.begun.iter().filter(|name| name.node > 0);
        let mut names: Vec<_> = catalog.backups.iter().chain(begun).collect();
        names.sort_by_key(|name| name.order());
        for names in names.chunk_by(|one, other| one.state_timeline() == other.state_timeline()) {
            let id = names[0].state_timeline();
            let origin = match catalog.timeline(&root.folder(cluster), id).await {
                Ok(timeline) => origin(&timeline),
                Err(error) => format!("unknown origin ({error:#})"),
            };
            let history = catalog.history(
                cluster,
                &Timeline {
                    id,
                    ..Timeline::default()
                },
            );
            for name in names {
                let reach = history.timed_reach(&root.folder(cluster), name).await;
                listed.push(ListedBackup {
                    cluster: cluster.clone(),
                    timeline: id.to_string(),
                    origin: origin.clone(),
                    is_contested: catalog.conflicts.contains(&id),
                    name: name.to_string(),
                    made_ms: name.written_s * 1_000,
                    is_complete: catalog.backups.contains(name),
                    index: name.index,
                    restorable_index: reach.index,
                    restorable_ms: reach.written_ms,
                });
            }
        }
    }
    listed
}

/// Describes each timeline in one line: its cluster, its origin and its last write.
pub fn timelines(backups: &[ListedBackup]) -> String {
    let same = |one: &ListedBackup, other: &ListedBackup| {
        (&one.cluster, &one.timeline) == (&other.cluster, &other.timeline)
    };
    let lines = backups.chunk_by(same).filter_map(|backups| {
        let last = backups.iter().rfind(|backup| backup.is_complete)?;
        let reach = Moment {
            index: last.restorable_index,
            written_ms: last.restorable_ms,
        };
        let contested = if last.is_contested {
            "; a copy of this cluster also tried to write here"
        } else {
            ""
        };
        Some(format!(
            "cluster {}, timeline {}: {}; last write: {reach}{contested}",
            last.cluster, last.timeline, last.origin
        ))
    });
    lines.collect::<Vec<_>>().join("\n")
}

fn origin(timeline: &Timeline) -> String {
    let Some(parent) = timeline.ancestors.first() else {
        return "original".to_owned();
    };
    let id = parent.id;
    let index = parent.shared_index;
    match timeline.cause {
        Cause::Restore => format!(
            "restored from cluster {}, timeline {id}, at log entry {index}",
            parent.cluster_id
        ),
        Cause::Recover => format!("recovered from timeline {id} after log entry {index}"),
        Cause::Claim | Cause::Init => format!("claimed from timeline {id} after log entry {index}"),
    }
}
