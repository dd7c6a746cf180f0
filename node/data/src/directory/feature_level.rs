//! Rejects a data directory that is too new for this build, before anything changes it.
use anyhow::{Result, anyhow};
use model::engine::level;
use model::error::Fault;
use storage::state::salvage;

use super::DataDirectory;

impl DataDirectory {
    /// Checks the levels of the identity and the state. One that is unreadable is no error here, because `yin repair`
    /// must be able to lock the directory. Opening it reports that.
    pub(super) fn check_level(&self) -> Result<()> {
        let check = |found| {
            level::check(found)
                .map_err(|Fault(reason)| anyhow!("{reason}. The data directory was not changed"))
        };
        if let Ok(Some(identity)) = self.identity() {
            check(identity.level)?;
            if identity.level == level::LATEST {
                return Ok(());
            }
        }
        // A newer build may have crashed before it noted its level in the identity.
        salvage::stored_level(&self.state()).map_or(Ok(()), check)
    }
}
