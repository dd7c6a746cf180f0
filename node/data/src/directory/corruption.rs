//! What to advise about corrupt data, which depends on whether other nodes have a copy.
use std::path::Path;

use anyhow::{Context as _, Result};
use storage::state::SharedView;

use super::{DataDirectory, StoredIdentity};

/// The advice for a node that cannot start, in a cluster that has other nodes.
pub const REJOIN: &str = "move this node's data directory away, and join again as a new node";

pub fn repair_advice(data: &Path) -> String {
    format!(
        "run `yin repair --data {}`, which shows its plan first and keeps all videos. Delete nothing",
        data.display()
    )
}

impl StoredIdentity {
    /// Returns what to do about corrupt data in this node's directory `data`: a repair, or `with_peers`.
    pub fn corruption_advice(&self, data: &Path, with_peers: &str) -> String {
        if self.other_nodes().is_empty() {
            repair_advice(data)
        } else {
            with_peers.to_owned()
        }
    }
}

impl DataDirectory {
    pub(super) fn corrupt_file(&self, name: &str) -> String {
        format!(
            "{} is corrupt: {}",
            self.path.join(name).display(),
            self.general_advice()
        )
    }

    /// Returns the advice for corruption if the size of the cluster is unknown.
    pub(super) fn general_advice(&self) -> String {
        format!(
            "{}. If the cluster has other nodes, {REJOIN} instead",
            repair_advice(&self.path)
        )
    }

    /// Checks that the seal key decrypts the CA's key in `view`. Without it, no node certificate can be renewed.
    pub fn check_seal_key(&self, view: &SharedView) -> Result<()> {
        if model::cluster::identity(view)?.is_none() {
            return Ok(());
        }
        let keys = self
            .seal_keys()
            .context("seal.json is corrupt or unreadable")?;
        keys.first().context("seal.json is missing")?;
        self.unseal(view)?
            .map(drop)
            .context("seal.json is corrupt or outdated")
    }
}
