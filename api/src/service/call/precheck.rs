//! Checks that precede expensive work, such as hashing a password or receiving a video. The command repeats them.
use std::sync::atomic::Ordering::Relaxed;

use api_common::http::error::ApiError;
use model::account::quota;
use model::account::token::TokenHash;
use model::engine::command::Operation;
use model::engine::read::Read as _;
use model::engine::{apply, key};
use model::error::{Error, Fault};
use model::time;
use model::time::{Timestamp, log_time};
use model::video::import::{self, Source};
use model::video::job;
use storage::state::SharedView;

use crate::service::call::Call;
use crate::service::call::session::Caller;

/// The leader stamps a command at least every 30 s, so a clock that is further ahead of the last stamp is wrong.
pub(crate) const CLOCK_AHEAD_MS_MAX: u64 = 60_000;

impl Call {
    /// Returns whether the cluster can transcode an upload and withhold it meanwhile.
    pub(crate) async fn can_convert(&self) -> Result<bool, ApiError> {
        let view = self.read_locally().await?.view;
        // This node may have started too recently to have announced itself.
        Ok(self.app.uploads.transcodes.load(Relaxed)
            || job::has_transcoder(&view, time::request_time(&view)?)?)
    }

    /// Announces this node as a transcoder, if it is the first and has not done so yet. Without one, a video that needs
    /// a conversion would be ready as uploaded.
    pub(crate) async fn announce_transcoder(&self) -> Result<(), ApiError> {
        let view = self.read_locally().await?.view;
        let has_transcoder = job::has_transcoder(&view, time::request_time(&view)?)?;
        drop(view);
        if !has_transcoder && self.app.uploads.transcodes.load(Relaxed) {
            let announcement = job::AnnounceTranscoder {
                node: self.app.parts.node,
                is_available: true,
            };
            let timeout = self.app.options().write_timeout();
            let replica = self.app.parts.replica.for_node();
            replica.propose(announcement.into(), timeout).await?;
        }
        Ok(())
    }

    /// Estimates the log time of the next command. On an idle cluster, the state's own is up to 30 s old. A wrong
    /// clock on this node changes the result by at most a minute.
    pub(crate) fn now(&self, view: &SharedView) -> Result<Timestamp, Fault> {
        let earliest = log_time(view)?;
        let latest = Timestamp(earliest.0.saturating_add(CLOCK_AHEAD_MS_MAX));
        Ok(self.app.parts.clock.now().clamp(earliest, latest))
    }

    /// Runs `check` on this node's state. That may be stale, so a rejection is confirmed on a current view.
    pub(crate) async fn precheck<T>(
        &self,
        check: impl Fn(&SharedView) -> Result<T, Error>,
    ) -> Result<T, ApiError> {
        if let Ok(found) = check(&self.read_locally().await?.view) {
            return Ok(found);
        }
        check(&self.read_behind_barrier().await?.view).map_err(|error| match error {
            Error::Rejected(rejection) => rejection.into(),
            Error::Fault(fault) => fault.into(),
        })
    }

    /// Fails with the rejection that `operation` would get, so that it need not enter the log.
    pub(super) async fn dry_run(
        &self,
        actor: Option<TokenHash>,
        operation: &Operation,
    ) -> Result<(), ApiError> {
        self.precheck(|view| apply::dry_run(view, self.now(view)?, actor, operation.clone()))
            .await
    }

    /// Checks the caller's quotas for a video of at least `bytes_min` bytes.
    pub(crate) async fn precheck_upload(
        &self,
        caller: Caller,
        bytes_min: u64,
        source: Option<&Source>,
    ) -> Result<(), ApiError> {
        let user = caller.user;
        self.precheck(|view| match self.idempotency_key {
            // A retry must get the first response, even if that upload used up the quota.
            Some(key) if view.has(&key::UsedKey { user, key })? => Ok(()),
            _ => {
                let now = self.now(view)?;
                quota::check_upload(view, user, bytes_min, import::quota(source, now), now)
            }
        })
        .await
    }
}
