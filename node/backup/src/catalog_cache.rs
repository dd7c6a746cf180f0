//! Keeps the catalog of a bucket between rounds of archiving, because listing a week of the log takes megabytes.
//!
//! The name of a segment begins with the last entry of its predecessor. So whoever continues the log, or branches off
//! where this node has just written, shows under one of a few prefixes. Any difference leads to a full listing.
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use model::cluster::timeline::TimelineId;
use parking_lot::Mutex;
use tokio::time::Instant;
use yin_data::backup_location::BackupLocation;

use crate::archive::Segment;
use crate::catalog::{Catalog, LOG};
use crate::ownership::OwnedLocation;
use crate::store::BackupStore;

/// The time after which a segment that has disappeared from the middle of the log is noticed.
const AGE_MAX: Duration = Duration::from_hours(1);
/// With more prefixes to check, all is listed.
const JOINTS_MAX: usize = 8;

/// The catalog at the end of the latest round, if that succeeded. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct CatalogCache {
    cached: Arc<Mutex<Option<Cached>>>,
    /// With the catalog that was listed at this time, the location had this many entries of a timeline's journal.
    pub(crate) journaled: Arc<Mutex<Option<(Instant, TimelineId, u64)>>>,
}

#[derive(Debug)]
pub(crate) struct Cached {
    location: BackupLocation,
    catalog: Catalog,
    /// The log entries from which another writer would continue.
    joints: BTreeSet<u64>,
    /// The time of the full listing.
    listed: Instant,
}

impl CatalogCache {
    pub(crate) fn take(&self, location: &BackupLocation) -> Option<Cached> {
        let cached = self.cached.lock().take();
        cached.filter(|it| it.location == *location && it.listed.elapsed() < AGE_MAX)
    }

    /// Keeps the catalog of `owned`, to which this round has appended `written` segments.
    pub(crate) fn keep(&self, location: &BackupLocation, owned: &OwnedLocation, written: usize) {
        let segments = owned.catalog.segments.iter().rev().take(written);
        let mut joints = BTreeSet::from_iter(segments.map(|it| it.first));
        joints.extend(owned.tips().flat_map(|it| [it.first, it.last]));
        joints.insert(owned.history().last_index());
        let is_useful = owned.store.directory().is_none() && joints.len() <= JOINTS_MAX;
        *self.cached.lock() = is_useful.then(|| Cached {
            location: location.clone(),
            catalog: owned.catalog.clone(),
            joints,
            listed: owned.listed,
        });
    }
}

/// Returns the catalog of `store`, and the time of its full listing.
pub(crate) async fn load(
    store: &BackupStore,
    cached: Option<Cached>,
) -> Result<(Catalog, Instant)> {
    if let Some(cached) = cached
        && cached.is_current(store).await?
    {
        return Ok((cached.catalog, cached.listed));
    }
    let listed = Instant::now();
    Ok((Catalog::load(store).await?, listed))
}

impl Cached {
    async fn is_current(&self, store: &BackupStore) -> Result<bool> {
        for &joint in &self.joints {
            let names = store.folder(LOG).names_from(&format!("{joint}-")).await?;
            let found = BTreeSet::from_iter(
                names
                    .iter()
                    .filter_map(|it| Some(Segment::parse(it)?.path())),
            );
            let known = self.catalog.segments.iter().filter(|it| it.first == joint);
            if found != known.map(Segment::path).collect() {
                return Ok(false);
            }
        }
        let mut now = Catalog::load_backups(store)
            .await?
            .with_notes(store)
            .await?;
        now.segments.clone_from(&self.catalog.segments);
        Ok(now == self.catalog)
    }
}
