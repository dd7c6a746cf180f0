//! The first phase of startup: opens the bucket, establishes the identity, and opens the log and the state.
use std::sync::Arc;

use anyhow::Result;
use model::engine::level;
use model::error::Fault;
use storage::log::{LogOpenError, salvage};
use storage::metadata::MetadataStore;
use storage::state::StateOpenError;
use yin_data::bucket::MonitoredBucket;
use yin_data::directory::{DataDirectory, REJOIN, StoredIdentity};
use yin_data::log_and_state::{LogAndState, OpenResult};
use yin_data::open_files::OpenFiles;
use yin_data::{log_and_state, media_cache};

use crate::config::own_address;
use crate::config::settings::Config;
use crate::membership::join;
use crate::serve::startup::Startup;
use crate::telemetry;
use crate::telemetry::logs::disk::DiskOptions;
use crate::telemetry::logs::line;

/// Opens the bucket, reads or gets the node's identity, and opens its stores. A new node joins here. A
/// corrupt one joins again under a new id.
///
/// # Errors
/// When a setting cannot work, or the cluster rejects the node.
pub(crate) async fn node(
    config: &Config,
    files: OpenFiles,
    directory: &Arc<DataDirectory>,
    startup: &Startup,
) -> Result<(MonitoredBucket, StoredIdentity, LogAndState)> {
    telemetry::write_to_disk(DiskOptions::of(&config.storage, directory.path()));
    let aside = startup.when_disk_has_space(directory.path(), || directory.finish_superseding());
    if let Some(aside) = aside.await? {
        tracing::warn!(kept = %aside.display(), "completed an interrupted change of identity");
    }
    let stored = directory.identity()?;
    own_address::check(&config.cluster, stored.as_ref())?;
    let (bucket, mut identity) = match stored {
        Some(identity) => {
            let local = || MonitoredBucket::open_local(&config.s3, directory);
            let bucket = match startup.when_disk_has_space(directory.path(), local).await? {
                Some(local) => local,
                None => MonitoredBucket::open(&config.s3, !identity.is_established).await?,
            };
            (bucket, identity)
        }
        None => {
            let token = join::token(config, directory)?;
            // Before the join. Otherwise a node with an unusable bucket would become a useless member.
            let bucket = MonitoredBucket::open(&config.s3, true).await?;
            startup.report("joining the cluster");
            let identity = join::join(config, directory, &token).await?;
            (bucket, identity)
        }
    };
    // An identity.json from before the first start must not discard the log.
    if !identity.is_established && !salvage::read(&directory.log())?.entries.is_empty() {
        identity = directory.change_identity(|it| it.is_established = true)?;
    }
    bucket.load_findings(directory, &identity);
    if identity.level < level::PREVIOUS {
        // The upgrade needs free space, and nothing shrinks the cache before it. Release 0.9.0 also cached local videos.
        media_cache::delete(directory.path());
    }
    loop {
        line::set_node(identity.node);
        startup.wait_for_clock(&identity).await?;
        startup.report("opening its log and state");
        let open = || log_and_state::open(&config.storage, files, directory, &mut identity);
        let opened = startup.when_disk_has_space(directory.path(), open).await;
        let advice = identity.corruption_advice(directory.path(), REJOIN);
        match opened.map_err(|error| with_advice(error, &advice))? {
            OpenResult::Ready(stores) => {
                // First without advice, because the file may only be unreadable.
                MetadataStore::load(&**directory)?;
                let checked = raft::rebootstrap::check_metadata(&**directory);
                checked.map_err(|Fault(reason)| {
                    anyhow::anyhow!("starts.json is corrupt ({reason}): {advice}")
                })?;
                return Ok((bucket, identity, stores));
            }
            OpenResult::Corrupt(what) => {
                startup.report("its data is corrupt: rejoining as a new learner");
                identity = join::replace(config, directory, &identity, &what).await?;
            }
        }
    }
}

/// Adds `advice` to an error that means damaged data. A repair cannot fix other causes, such as a missing permission.
fn with_advice(error: anyhow::Error, advice: &str) -> anyhow::Error {
    let causes = format!("{error:#}");
    match (error.downcast_ref(), error.downcast_ref()) {
        (Some(LogOpenError::Missing { .. }), _) | (_, Some(StateOpenError::Missing { .. })) => {
            anyhow::anyhow!("{causes}. Mount or restore it, or {advice}")
        }
        // RocksDB reports the system's error only as text.
        _ if causes.contains("Input/output error") => {
            anyhow::anyhow!("{causes}. Check `sudo dmesg`. If the disk has lost data, {advice}")
        }
        _ => error,
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    fn advised(error: impl Into<anyhow::Error>) -> String {
        format!(
            "{:#}",
            with_advice(error.into().context("opening"), "repair it")
        )
    }

    #[test]
    fn only_damaged_data_gets_advice_and_no_cause_is_dropped() {
        let no_lz4 = StateOpenError::from(Fault("LZ4 is not linked".into()));
        assert_eq!(
            advised(no_lz4),
            "opening: this replica cannot read its state: LZ4 is not linked"
        );
        let denied = advised(LogOpenError::from(io::Error::from_raw_os_error(
            libc::EACCES,
        )));
        assert!(
            denied.contains("Permission denied") && !denied.contains("repair"),
            "{denied}"
        );
        let unreadable = advised(LogOpenError::from(io::Error::from_raw_os_error(libc::EIO)));
        assert!(
            unreadable.contains("os error 5") && unreadable.ends_with("repair it"),
            "{unreadable}"
        );
        let missing = advised(StateOpenError::Missing { dir: "data".into() });
        assert!(
            missing.contains("data is missing") && missing.ends_with("repair it"),
            "{missing}"
        );
    }
}
