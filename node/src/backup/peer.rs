//! Tells other nodes how far this node's log goes, and which backup it made last. So each node knows the age of
//! the latest backup, and `yin recover` finds the survivor that has most.
use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use raft::quorum_recovery::{self, LogExtent};
use serde::{Deserialize, Serialize};
use storage::log::segment::SegmentLog;
use storage::state::rocks::RocksState;
use tokio::sync::watch;
use transport::network::{
    Handler, HandlerError, HandlerFuture, Network, PeerId, Service, TrafficClass,
};

use crate::data::log_and_state::LogAndState;

/// Asks a node for its [`SafetyReport`]. An older build refuses it.
const SAFETY: Service = Service {
    number: 91,
    class: TrafficClass::Forward,
    name: "safety",
};
const WITHIN: Duration = Duration::from_secs(5);

/// What a node tells. A new field must be the last one, because older builds ignore the rest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SafetyReport {
    pub(crate) extent: LogExtent,
    pub(crate) backup: Option<BackupRecord>,
}

/// The latest complete backup, as the node remembers it that made it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BackupRecord {
    pub(crate) made_ms: u64,
    /// The last log entry in it.
    pub(crate) index: u64,
    pub(crate) name: String,
    pub(crate) place: String,
    /// When a drill last restored a backup.
    pub(crate) drilled_ms: Option<u64>,
}

/// Answers other nodes. It does not keep the log and the state open.
pub(crate) struct SafetyHandler {
    log: Weak<SegmentLog>,
    state: Weak<RocksState>,
    backup: watch::Receiver<Option<BackupRecord>>,
}

impl SafetyHandler {
    pub(crate) fn service(
        stores: &LogAndState,
        backup: watch::Receiver<Option<BackupRecord>>,
    ) -> (Service, Arc<dyn Handler>) {
        let handler = Self {
            log: Arc::downgrade(&stores.log),
            state: Arc::downgrade(&stores.state),
            backup,
        };
        (SAFETY, Arc::new(handler))
    }
}

impl Handler for SafetyHandler {
    fn handle(&self, _: PeerId, _: Bytes, _: Duration) -> HandlerFuture<'_> {
        Box::pin(async move {
            let (Some(log), Some(state)) = (self.log.upgrade(), self.state.upgrade()) else {
                return Err(HandlerError("this node is stopping".to_owned()));
            };
            let refuse = |error: &dyn std::fmt::Display| HandlerError(error.to_string());
            let report = SafetyReport {
                extent: quorum_recovery::extent(&*log, &*state).map_err(|error| refuse(&error))?,
                backup: self.backup.borrow().clone(),
            };
            let answer = postcard::to_stdvec(&report).map_err(|error| refuse(&error))?;
            Ok(answer.into())
        })
    }
}

/// Asks `peer` for its report.
///
/// # Errors
/// When it does not answer, or runs an older build.
pub(crate) async fn ask(network: &dyn Network, peer: PeerId) -> Result<SafetyReport> {
    let answer = network.request(peer, SAFETY, Bytes::new(), WITHIN).await?;
    // Fields that a later build added come after these.
    Ok(postcard::take_from_bytes(&answer)?.0)
}
