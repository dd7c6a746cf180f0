//! Identifies the node that owns a log or a state. It is stored in both, and checked whenever they are opened.
use std::fmt;

use serde::{Deserialize, Serialize};

/// Each data directory has exactly one owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectoryOwner {
    pub cluster_id: String,
    pub node: u64,
    /// Random bytes, chosen when the directory was created.
    pub incarnation: [u8; 16],
}

impl fmt::Display for DirectoryOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let incarnation = hex::encode(self.incarnation);
        write!(
            f,
            "node {} of cluster {} ({incarnation})",
            self.node, self.cluster_id
        )
    }
}
