//! The JSON types that several admin routes share. `--output json` prints responses unchanged.
use std::collections::BTreeMap;

use api::federation::status::FederationStatus;
use api::views::ViewStatus;
use api_video::delivery::cache::CacheStats;
use serde::{Deserialize, Serialize};
use yin_backup::health::{BackupRecord, Restorable};

/// The state of a node and its cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct StatusResponse {
    pub(crate) cluster_id: String,
    pub(crate) node: u64,
    pub(crate) version: String,
    pub(crate) role: String,
    pub(crate) leader: Option<u64>,
    pub(crate) term: u64,
    pub(crate) last_log_index: u64,
    pub(crate) committed_index: u64,
    pub(crate) applied_index: u64,
    pub(crate) snapshot_index: u64,
    pub(crate) purged_index: u64,
    /// See [`api::staleness`].
    pub(crate) staleness_ms: Option<u64>,
    pub(crate) voters: Vec<u64>,
    pub(crate) learners: Vec<u64>,
    /// Why each member is a voter or a learner. Empty while the node cannot read its state.
    pub(crate) roles: BTreeMap<u64, String>,
    /// Whether a change of the voters is in progress. Writes then need a majority of both the old and the new ones.
    pub(crate) voters_changing: bool,
    /// Voters that are alive according to gossip, this node included.
    pub(crate) voters_alive: usize,
    /// How many more voters may fail before writes stop. Negative if they have already stopped.
    pub(crate) failures_left: i64,
    pub(crate) disk_free_bytes: u64,
    pub(crate) is_disk_low: bool,
    /// `None` if it could not be measured.
    pub(crate) memory: Option<MemoryStatus>,
    /// `None` while the node serves no clients.
    pub(crate) views: Option<ViewStatus>,
    /// `None` if the cache could not be opened.
    pub(crate) media_cache: Option<CacheStats>,
    /// Where this node stores videos: the local disk, or a bucket and its endpoint.
    pub(crate) video_location: String,
    /// Why this node cannot store or fetch videos, and which setting to change.
    pub(crate) bucket_problem: Option<String>,
    /// The state of each circuit breaker: `closed`, `half-open` or `open`. Requests through an open one fail
    /// immediately.
    pub(crate) breakers: BTreeMap<String, String>,
    /// The path of the ffmpeg that this node uses.
    pub(crate) ffmpeg: Option<String>,
    /// Why this node cannot transcode, and what to do.
    pub(crate) ffmpeg_problem: Option<String>,
    /// The program with which this node makes automatic captions, or why it makes none, and what to do.
    pub(crate) automatic_captions: String,
    pub(crate) federation: FederationStatus,
    /// Why this replica stopped, if it did.
    pub(crate) stopped: Option<String>,
    /// Problems that need an operator; empty if the cluster is healthy.
    pub(crate) warnings: Vec<String>,
    /// Advice that does not affect the cluster's health.
    pub(crate) suggestions: Vec<String>,
    /// The cluster's feature level.
    pub(crate) level: u32,
    /// The members that block the next level: they run an older build, or are unreachable.
    pub(crate) level_waits_for: Vec<u64>,
    /// The latest complete backup that any node made.
    pub(crate) backup: Option<BackupRecord>,
    /// The latest moment that can be restored from `backup.to`.
    pub(crate) restorable: Option<Restorable>,
    /// Whether this node has a key, with which it encrypts backups. Release 0.13 omits it.
    pub(crate) encrypts_backups: Option<bool>,
    /// The address of the operator page. `None` if the admin port is disabled.
    pub(crate) page: Option<PageInfo>,
}

/// A node's memory budget, its use, and the limits that follow from it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct MemoryStatus {
    pub(crate) budget_bytes: u64,
    /// The resident anonymous memory of the node and its child processes.
    pub(crate) used_bytes: u64,
    /// What uses it, largest first.
    pub(crate) users: Vec<MemoryUser>,
    pub(crate) hashes_max: usize,
    pub(crate) media_jobs_max: usize,
    /// How many of the newest videos, and of the newest users, a search finds.
    pub(crate) searched_max: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct MemoryUser {
    pub(crate) name: String,
    pub(crate) bytes: u64,
}

/// How an operator opens the page.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PageInfo {
    pub(crate) url: String,
    /// The file that contains the password. The user name is ignored.
    pub(crate) token_file: String,
}

/// Whether a node is ready for clients.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ReadinessResponse {
    pub(crate) ready: bool,
    /// Why not; empty when ready.
    pub(crate) reasons: Vec<String>,
}

/// One member as the queried node sees it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct MemberInfo {
    pub(crate) node: u64,
    pub(crate) is_alive: bool,
    pub(crate) role: String,
    pub(crate) cluster_address: String,
    pub(crate) http_url: String,
    pub(crate) zone: String,
    pub(crate) version: String,
    pub(crate) applied: u64,
    pub(crate) load: u32,
    pub(crate) disk_free_bytes: u64,
    pub(crate) round_trip_ms: Option<f64>,
    /// This member's clock minus the queried node's, accurate to half a round trip. `None` if it did not respond.
    pub(crate) clock_offset_ms: Option<i64>,
}

/// One value that is wrong.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct DifferenceInfo {
    pub(crate) what: String,
    pub(crate) stored: String,
    pub(crate) recounted: String,
}

/// The result of a recount.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct VerifyResponse {
    pub(crate) node: u64,
    /// The log index of the recounted state.
    pub(crate) index: u64,
    pub(crate) users: u64,
    pub(crate) videos: u64,
    pub(crate) comments: u64,
    pub(crate) follows: u64,
    pub(crate) favorites: u64,
    pub(crate) messages: u64,
    pub(crate) difference_count: u64,
    /// The first thousand.
    pub(crate) differences: Vec<DifferenceInfo>,
}

/// A request to transfer leadership.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct TransferRequest {
    pub(crate) to: u64,
}

/// An error message.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ErrorResponse {
    pub(crate) error: String,
}
