//! What the admin area needs from the node that runs this API.
use std::sync::Arc;

use api_common::http::error::{ApiError, Code};
use futures_util::future::BoxFuture;
use model::cluster::setting::SettingSpec;
use model::time::Timestamp;

use crate::service::app::App;

/// The node's knowledge about its cluster.
pub trait Operator: Send + Sync + 'static {
    /// Returns the settings that admins may read and change, in the order in which they are shown.
    fn settings(&self) -> Vec<CommunitySetting>;
    /// Returns the nodes in the order of their ids, as this node knows them. Sends no request.
    fn nodes(&self) -> BoxFuture<'_, Vec<NodeSummary>>;
    /// Queries all nodes. Takes a few seconds if one does not respond.
    fn health(&self) -> BoxFuture<'_, SiteHealth>;
}

/// A cluster setting that admins may change. Every value that its kind allows must be usable.
#[derive(Clone, Debug)]
pub struct CommunitySetting {
    pub spec: SettingSpec,
    pub group: SettingGroup,
    /// The value on this node while the cluster has none; empty if there is none.
    pub default: String,
}

model::named! {
    /// A section of the form with the settings.
    pub enum SettingGroup {
        Identity = "identity",
        Texts = "texts",
        Access = "access",
        Quotas = "quotas",
        Words = "words",
        Federation = "federation",
    }
}

model::named! {
    /// A node's role, as gossip, commands and pages report it.
    pub enum NodeRole {
        Leader = "leader",
        Voter = "voter",
        Learner = "learner",
        Joining = "joining",
        Draining = "draining",
    }
}

/// What admins see of a row of `yin members`.
#[derive(Clone, Debug)]
pub struct NodeSummary {
    pub id: u64,
    /// Empty if it has none, or if that is unknown.
    pub zone: String,
    /// The name of a [`NodeRole`].
    pub role: String,
    pub is_alive: bool,
    /// How many log entries it has yet to apply; `None` if it is down.
    pub lag: Option<u64>,
    /// Whether it is this node.
    pub is_current: bool,
}

/// What `yin status` reports, for all nodes.
#[derive(Clone, Debug, Default)]
pub struct SiteHealth {
    /// Each warning with the ids of the nodes that it is about; none if it is about the cluster.
    pub warnings: Vec<(String, Vec<u64>)>,
    /// The free space on this node's disk.
    pub disk_free_bytes: u64,
    /// When the latest complete backup was made.
    pub last_backup: Option<Timestamp>,
    /// Why this node cannot transcode, and what to do.
    pub ffmpeg_problem: Option<String>,
}

impl App {
    /// Fails with [`Code::Unavailable`] while the node starts or stops.
    pub(crate) fn operator(&self) -> Result<Arc<dyn Operator>, ApiError> {
        let operator = self.operator.get().and_then(std::sync::Weak::upgrade);
        operator.ok_or_else(|| Code::Unavailable.into())
    }
}
