//! Decides what a restore does about videos and covers: copies them, looks for them in the bucket, or reports which of
//! them a test restore would have found.
use std::collections::BTreeSet;

use anyhow::Result;
use model::cluster::bucket::{known, used};
use storage::state::SharedView;
use yin_data::bucket::local::VideoPlace;
use yin_data::bucket::{self, local};
use yin_data::directory::DataDirectory;

use super::{RestoreParams, Videos};
use crate::manifest::VideoStorage;
use crate::new_cluster::Replayed;
use crate::plan::Plan;
use crate::stored_file::{FILES, StoredFile};
use crate::throttle::Throttle;
use crate::{video_archive, videos};

const UNNAMED_BUCKET: &str = "the videos had moved to a bucket that only the old data directory named, so the node \
    starts only with --s3-endpoint, --s3-bucket and the keys. To do without the bucket, restore into a new directory \
    with --with-blobs";

/// Lines for the fields of the same names in [`Restored`](crate::new_cluster::Restored).
#[derive(Default)]
pub(super) struct Findings {
    pub(super) summary: Vec<String>,
    pub(super) warnings: Vec<String>,
    pub(super) obstacles: Vec<String>,
}

/// Gives the state in `directory` its videos.
pub(super) async fn restore(
    plan: &Plan,
    replayed: &Replayed,
    order: &RestoreParams,
    directory: &DataDirectory,
) -> Result<Findings> {
    let view = replayed.view()?;
    let storage = match plan.video_storage {
        Some(storage) => storage,
        None if has_used_bucket(&view)? => VideoStorage::Bucket,
        None => VideoStorage::Disk,
    };
    let were_local = storage == VideoStorage::Disk;
    let is_named = order.access.videos.is_named();
    let mut findings = Findings::default();
    if order.is_test {
        findings = check_copies(plan, &view, order, were_local).await?;
    }
    let warning = match (order.videos, storage) {
        (_, VideoStorage::Disk) if order.is_test => None,
        (Videos::Copy, _) => copy(plan, &view, order, (!is_named).then_some(directory)).await?,
        // The S3 settings of such a site may name only the server of its backups.
        (_, VideoStorage::Disk) if is_named && has_moved(&view, order).await? => {
            copy(plan, &view, order, None).await?
        }
        (_, VideoStorage::Disk) => copy(plan, &view, order, Some(directory)).await?,
        (_, VideoStorage::StoredBucket) if !is_named && !order.is_test => {
            findings.obstacles.push(UNNAMED_BUCKET.to_owned());
            None
        }
        _ => look_in_bucket(replayed, order, plan.manifest.blob_lists.is_some()).await?,
    };
    findings.warnings.extend(warning);
    Ok(findings)
}

/// Returns whether the cluster of this state has written a mark to a bucket, as it does when it starts with one.
pub(super) fn has_used_bucket(view: &SharedView) -> Result<bool> {
    Ok(!known(view)?.marks.is_empty())
}

/// Returns whether a move of the local videos to the named bucket had begun.
async fn has_moved(view: &SharedView, order: &RestoreParams) -> Result<bool> {
    if has_used_bucket(view)? {
        return Ok(true);
    }
    let sampled = async { videos::sample(view, &bucket::build(&order.access.videos)?).await };
    match sampled.await {
        Ok((all, missing)) => Ok(missing < all),
        Err(error) => {
            (order.report)(&format!("note: the named bucket is not used: {error:#}"));
            Ok(false)
        }
    }
}

/// Copies the videos and covers of the state into `directory`, or else into the bucket. Returns a warning if some stay
/// missing.
async fn copy(
    plan: &Plan,
    view: &SharedView,
    order: &RestoreParams,
    directory: Option<&DataDirectory>,
) -> Result<Option<String>> {
    let named = named_by(view).await?;
    let listed = plan.manifest.blobs(&plan.store).await;
    let listed = listed.unwrap_or_else(|error| {
        (order.report)(&format!(
            "note: {error:#}. Videos are looked up by their checksums instead"
        ));
        Vec::new()
    });
    let missing = if let Some(directory) = directory {
        (order.report)("copying the videos into the data directory …");
        local::create_directory(directory)?;
        let blobs = local::open_blobs(directory)?;
        let missing = videos::restore(&named, &listed, &plan.store, &blobs).await?;
        VideoPlace::set_local(directory)?;
        missing
    } else {
        let bucket = bucket::build(&order.access.videos)?;
        videos::restore(&named, &listed, &plan.store, &bucket).await?
    };
    let advice = match plan.manifest.blob_lists {
        Some(_) => {
            "If they replaced files after the backup, restore to the backup's own --index with --exact to get the \
             earlier files"
        }
        None => "This backup was made without videos: copy them from the old disk or bucket",
    };
    Ok(missing.first().map(|first| {
        format!(
            "{} videos and covers are missing or corrupt, also in the backups, so they may not play. After the \
             start, `yin verify --blobs --hashes` lists them, and renditions and covers are made again from \
             intact uploads. {advice}. The first one is {first:#}",
            missing.len()
        )
    }))
}

/// Reports the files of the state that the location has no copy of. With [`Videos::Verify`], also reads the copies that
/// are newer than the backup; those in it were read before.
async fn check_copies(
    plan: &Plan,
    view: &SharedView,
    order: &RestoreParams,
    were_local: bool,
) -> Result<Findings> {
    let Plan {
        store, manifest, ..
    } = plan;
    let is_verifying = order.videos == Videos::Verify;
    let throttle = order.throttle();
    let named = named_by(view).await?;
    let stored = store.folder(FILES).names().await?;
    let mut listed = BTreeSet::new();
    let mut expected = BTreeSet::new();
    if is_verifying {
        listed.extend(manifest.blobs(store).await?.into_iter().map(|it| it.path));
        let rounds = manifest.index..plan.chain.end.index;
        expected = video_archive::listed(store, plan.timeline, rounds).await?;
    }
    let mut findings = Findings::default();
    let mut uncovered = 0;
    for file in named.iter().filter(|it| !listed.contains(&it.path)) {
        if !stored.contains(&file.sha256) && !expected.contains(&file.sha256) {
            uncovered += 1;
        } else if is_verifying {
            findings
                .warnings
                .extend(verify(plan, file, order, &throttle).await?);
        }
    }
    let count = format!("{uncovered} of {} videos and covers", named.len());
    if manifest.blob_lists.is_some() {
        let line = format!("Not covered: {count} have no copy in the backup so far.");
        findings.summary.extend((uncovered > 0).then_some(line));
    } else if uncovered > 0 || named.is_empty() {
        let place = if were_local { "disk" } else { "bucket" };
        let lack = format!(
            "this backup does not contain the videos, so the loss of their {place} is not covered ({count} have no \
             copy). To copy them, run `yin config set backup.with_blobs true`"
        );
        match were_local && is_verifying && uncovered > 0 {
            true => findings.warnings.push(lack),
            false => findings.summary.push(format!("Note: {lack}.")),
        }
    }
    Ok(findings)
}

/// Reads the copy of a video or cover. Returns a warning if it is unusable, and the operator allows that.
pub(super) async fn verify(
    plan: &Plan,
    file: &StoredFile,
    order: &RestoreParams,
    throttle: &Throttle,
) -> Result<Option<String>> {
    let Err(error) = plan.store.check(file, throttle).await else {
        return Ok(None);
    };
    let shortfall = format!(
        "{error:#}. It is the copy of {}: if you delete it, the next backup copies that again",
        file.path
    );
    order.tolerate(shortfall).map(Some)
}

/// Checks that the bucket has some of the videos. Returns a warning if it does not.
pub(super) async fn look_in_bucket(
    replayed: &Replayed,
    order: &RestoreParams,
    has_copies: bool,
) -> Result<Option<String>> {
    if order.videos == Videos::Skip {
        let if_lost = match has_copies {
            true => "If it is lost, restore into a new directory with --with-blobs",
            false => "The source has no copies of them",
        };
        (order.report)(&format!(
            "note: the videos are in a bucket, and were not checked, because none was named with --config. Start the \
             node with that bucket's settings. {if_lost}"
        ));
        return Ok(None);
    }
    let view = replayed.view()?;
    if order.videos == Videos::Verify || used(&view, None, 1)?.is_empty() {
        return Ok(None);
    }
    let s3 = &order.access.videos;
    let sampled = async { videos::sample(&view, &bucket::build(s3)?).await };
    let lack = match sampled.await {
        Ok((_, 0)) => return Ok(None),
        Ok((all, missing)) => format!(
            "the bucket {} lacks {missing} of {all} sampled videos and covers",
            s3.bucket
        ),
        Err(error) => return Ok(Some(format!("the videos could not be checked: {error:#}"))),
    };
    if has_copies {
        let shortfall = format!("{lack}: add --with-blobs to copy them from the backup");
        return order.tolerate(shortfall).map(Some);
    }
    Ok(Some(format!(
        "{lack}, and the source has no copies for --with-blobs: start the cluster with the old bucket"
    )))
}

async fn named_by(view: &SharedView) -> Result<Vec<StoredFile>> {
    let view = view.clone();
    tokio::task::spawn_blocking(move || videos::named_by(&view)).await?
}
