//! The phase of startup that rolls back an older copy of a single node's data; see [`yin_backup::rollback`].
use std::time::Duration;

use anyhow::Result;
use yin_backup::latest::Repeat;
use yin_backup::rollback::Rollback;
use yin_backup::store::BackupAccess;
use yin_data::directory::{DataDirectory, StoredIdentity};
use yin_data::log_and_state::LogAndState;

use crate::serve::startup::Startup;

/// The pause after the first failure. It doubles, because each attempt may read a whole backup.
const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(300);

/// Returns whether the node was rolled back, so that the process must start again. Waits for as long as the later
/// history cannot be repeated.
pub(crate) async fn roll_back(
    directory: &DataDirectory,
    identity: &StoredIdentity,
    stores: &LogAndState,
    access: &BackupAccess,
    startup: &Startup,
) -> Result<bool> {
    let rollback = Rollback {
        directory,
        identity,
        stores,
        access,
        location: None,
        repeat: Repeat::All,
        keeps_level: false,
        allow_incomplete: false,
        is_start: true,
    };
    startup.report("comparing its data with the backup location");
    if !rollback.is_due().await? {
        return Ok(false);
    }
    startup.report(
        "its data is an older copy: repeating later deletions, restrictions and revocations",
    );
    let mut pause = PAUSE_MIN;
    loop {
        let error = match rollback.prepare().await {
            Ok(Some(prepared)) => {
                for line in prepared.apply(directory)? {
                    tracing::warn!(target: "audit", "rolled back to an older copy of the data. {line}");
                }
                return Ok(true);
            }
            Ok(None) => return Ok(false),
            Err(error) => error,
        };
        let obstacle = format!(
            "its data is an older copy, and later deletions, restrictions and revocations cannot be repeated: {error:#}"
        );
        tracing::warn!("startup is blocked: {obstacle}");
        startup.report(&obstacle);
        tokio::time::sleep(pause).await;
        pause = PAUSE_MAX.min(pause * 2);
    }
}
