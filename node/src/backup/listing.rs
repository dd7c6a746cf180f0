//! Lists the backups in a place, with those that are incomplete.
use anyhow::Result;
use serde::{Deserialize, Serialize};

use crate::backup::manifest::{self, BEGUN, BackupName};
use crate::backup::store::BackupStore;
use crate::backup::{archive, restore};

/// One backup in the list.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ListedBackup {
    pub(crate) cluster: String,
    pub(crate) name: String,
    pub(crate) made_ms: Option<u64>,
    /// An incomplete one is under way or broke off. It is never restored.
    pub(crate) is_complete: bool,
    /// The last log entry in it.
    pub(crate) index: u64,
    /// With the log that was kept, all moments up to this entry can be restored.
    pub(crate) restorable_index: u64,
}

/// Returns the backups of all clusters in a place, the oldest first.
///
/// # Errors
/// When the place does not answer.
pub(crate) async fn of_place(root: &BackupStore) -> Result<Vec<ListedBackup>> {
    let mut backups = Vec::new();
    for cluster in restore::clusters(root).await? {
        backups.extend(of_cluster(&root.folder(&cluster), &cluster).await?);
    }
    Ok(backups)
}

async fn of_cluster(store: &BackupStore, cluster: &str) -> Result<Vec<ListedBackup>> {
    let parts = archive::parts(store).await?;
    let complete = manifest::complete(store).await?;
    let begun = store.folder(BEGUN).names().await?;
    let begun = begun.iter().filter_map(|name| BackupName::parse(name));
    // Node 0 stands for a restore.
    let begun = begun.filter(|name| name.node > 0 && !complete.contains(name));
    let incomplete = begun.map(|name| (name, false)).collect::<Vec<_>>();
    let complete = complete.into_iter().map(|name| (name, true));
    let mut all: Vec<_> = complete.chain(incomplete).collect();
    all.sort();
    let listed = all.into_iter().map(|(name, is_complete)| ListedBackup {
        cluster: cluster.to_owned(),
        name: name.to_string(),
        made_ms: name.made_ms(),
        is_complete,
        index: name.index,
        restorable_index: archive::reach(name.index, &parts),
    });
    Ok(listed.collect())
}
