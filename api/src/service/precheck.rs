//! Checks that precede expensive work, such as hashing a password or receiving a video. The command repeats them.
use model::account::quota;
use model::engine::key;
use model::engine::read::Read as _;
use model::error::{Error, Fault};
use model::time::{Timestamp, log_time};
use storage::state::SharedView;

use crate::http::error::ApiError;
use crate::service::call::Call;
use crate::service::session::Caller;

impl Call {
    /// Estimates the log time of the next command. On an idle cluster, the state's own is up to 30 s old.
    pub(crate) fn now(&self, view: &SharedView) -> Result<Timestamp, Fault> {
        Ok(log_time(view)?.max(self.app.parts.clock.now()))
    }

    /// Runs `check` on this node's state. That may be stale, so a rejection is confirmed on a current view.
    pub(crate) async fn precheck(
        &self,
        check: impl Fn(&SharedView) -> Result<(), Error>,
    ) -> Result<(), ApiError> {
        if check(&self.read_locally().await?.view).is_ok() {
            return Ok(());
        }
        check(&self.read_behind_barrier().await?.view).map_err(|error| match error {
            Error::Rejected(rejection) => rejection.into(),
            Error::Fault(fault) => fault.into(),
        })
    }

    /// Checks the caller's quotas for a video of at least `bytes_min` bytes.
    pub(crate) async fn precheck_upload(
        &self,
        caller: Caller,
        bytes_min: u64,
    ) -> Result<(), ApiError> {
        let user = caller.user;
        self.precheck(|view| match self.idempotency_key {
            // A retry must get the first response, even if that upload used up the quota.
            Some(key) if view.has(&key::UsedKey { user, key })? => Ok(()),
            _ => quota::check_upload(view, user, bytes_min, self.now(view)?),
        })
        .await
    }
}
