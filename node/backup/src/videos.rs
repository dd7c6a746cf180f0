//! Lists the videos and covers of a state, and copies them from a backup to a bucket.
use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, anyhow};
use futures_util::TryStreamExt as _;
use model::cluster::bucket;
use model::engine::key;
use model::engine::read::Read as _;
use model::video;
use storage::blob::{self, Blobs};
use storage::state::SharedView;
use yin_data::bucket::local;
use yin_data::bucket::local::{VideoPlace, content_type};
use yin_data::directory::DataDirectory;

use crate::store::BackupStore;
use crate::stored_file::{FileStream, StoredFile};
use crate::throttle::Throttle;

/// The number of blobs per read from the state.
const BLOBS_AT_ONCE: usize = 1_000;
/// A sample has this many of the oldest blobs, and of the newest videos.
const SAMPLED: usize = 16;
/// A sample considers this many folders of days: those of videos and covers for 13 years.
const DAYS_MAX: usize = 10_000;

/// Returns all videos and covers that a state names.
pub(crate) fn named_by(view: &SharedView) -> Result<Vec<StoredFile>> {
    let mut files: Vec<StoredFile> = Vec::new();
    loop {
        let last = files.last().map(|file| file.path.as_str());
        let next = bucket::used(view, last, BLOBS_AT_ONCE)?;
        if next.is_empty() {
            return Ok(files);
        }
        for (key, owner) in next {
            files.push(StoredFile::of_blob(&bucket::blob(view, &key, owner)?));
        }
    }
}

/// Returns how many files of a state are missing or truncated in the data directory; 0 if they belong in a bucket.
pub(crate) fn count_missing(directory: &DataDirectory, view: &SharedView) -> Result<usize> {
    if !VideoPlace::is_local(directory) {
        return Ok(0);
    }
    let videos = directory.path().join(local::DIRECTORY);
    let is_whole = |file: &StoredFile| {
        videos
            .join(&file.path)
            .metadata()
            .is_ok_and(|it| it.len() == file.bytes)
    };
    Ok(named_by(view)?
        .iter()
        .filter(|file| !is_whole(file))
        .count())
}

/// Looks for the oldest and the newest videos of a state in the bucket. Returns how many files it looked for,
/// and how many of them are missing.
///
/// # Errors
/// When the state cannot be read, or the bucket does not respond.
pub(crate) async fn sample(view: &SharedView, bucket: &dyn Blobs) -> Result<(usize, usize)> {
    let keys = oldest_and_latest_published(view)?;
    let mut missing = 0;
    for key in &keys {
        missing += usize::from(size(bucket, key).await?.is_none());
    }
    Ok((keys.len(), missing))
}

fn oldest_and_latest_published(view: &SharedView) -> Result<BTreeSet<String>> {
    let mut keys: BTreeSet<_> = bucket::used(view, None, SAMPLED)?
        .into_iter()
        .map(|(key, _)| key)
        .collect();
    for entry in view.list::<key::Feed>((), None).take(SAMPLED) {
        keys.extend(video::record(view, entry?.1)?.map(|it| it.source().key.clone()));
    }
    Ok(keys)
}

/// Returns the keys that an incomplete copy of the bucket is most likely to lack. Those of the latest day include
/// private videos, renditions and avatars.
pub(crate) fn sample_keys(view: &SharedView) -> Result<BTreeSet<String>> {
    let mut keys = oldest_and_latest_published(view)?;
    for first in newest_keys(view)?.into_values().take(SAMPLED) {
        let following = bucket::used(view, Some(&first), SAMPLED)?;
        keys.extend(following.into_iter().map(|(key, _)| key));
        keys.insert(first);
    }
    Ok(keys)
}

/// Returns each folder `CLUSTER/KIND/` that is in use, with the first key of its latest day. Reads one key per day.
pub(crate) fn newest_keys(view: &SharedView) -> Result<BTreeMap<String, String>> {
    let mut newest = BTreeMap::new();
    let mut after: Option<String> = None;
    for _ in 0..DAYS_MAX {
        let Some((key, _)) = bucket::used(view, after.as_deref(), 1)?.pop() else {
            break;
        };
        let day = key.rsplit_once('/').map_or(key.as_str(), |(day, _)| day);
        let folder = day.trim_end_matches(|it| it != '/').to_owned();
        after = Some(format!("{day}/{}", char::MAX));
        newest.insert(folder, key);
    }
    Ok(newest)
}

/// Copies the `named` videos and covers into the bucket, unless it has them. `listed` are those of the restored
/// backup. Later ones, which only the log names, are looked for among the files of later backups.
///
/// Returns for each one that stays missing or corrupt why it does.
///
/// # Errors
/// When the bucket does not respond, or the store fails during a copy.
pub(crate) async fn restore(
    named: &[StoredFile],
    listed: &[StoredFile],
    store: &BackupStore,
    bucket: &dyn Blobs,
) -> Result<Vec<anyhow::Error>> {
    // A blob that differs from its record was copied as it was, under another checksum.
    let listed: BTreeMap<_, _> = listed.iter().map(|file| (&file.path, file)).collect();
    let mut missing = Vec::new();
    for recorded in named {
        let file = match listed.get(&recorded.path) {
            Some(&other) if other != recorded && store.check_size(recorded).await.is_err() => other,
            _ => recorded,
        };
        if size(bucket, &file.path).await? == Some(file.bytes) {
            continue;
        }
        match store.check(file, &Throttle::unlimited()).await {
            Ok(()) => {
                copy(file, store, bucket).await?;
                if file != recorded {
                    missing.push(anyhow!("{}: it was corrupt before the backup", file.path));
                }
            }
            Err(reason) => missing.push(reason.context(file.path.clone())),
        }
    }
    Ok(missing)
}

async fn size(bucket: &dyn Blobs, key: &str) -> Result<Option<u64>> {
    match bucket.size(key).await {
        Ok(bytes) => Ok(Some(bytes)),
        Err(blob::Error::NotFound { .. }) => Ok(None),
        Err(error) => Err(error).context("looking for a video's file"),
    }
}

/// Returns whether the bucket has the blob `file` with its size and, with a `throttle`, its checksum.
///
/// # Errors
/// When the bucket does not respond. A local file that cannot be read counts as corrupt.
pub(crate) async fn is_intact(
    file: &StoredFile,
    bucket: &dyn Blobs,
    throttle: Option<&Throttle>,
) -> Result<bool> {
    let checked = async {
        let has_size = size(bucket, &file.path).await? == Some(file.bytes);
        let Some(throttle) = throttle.filter(|_| has_size) else {
            return Ok(has_size);
        };
        anyhow::Ok(
            StoredFile::measure(&file.path, read(file, bucket).await?, throttle).await? == *file,
        )
    };
    match checked.await {
        Err(error) if bucket.on_disk().is_some() => {
            tracing::warn!(
                key = file.path,
                error = format!("{error:#}"),
                "a video's file cannot be read"
            );
            Ok(false)
        }
        checked => checked,
    }
}

pub(crate) async fn read(file: &StoredFile, bucket: &dyn Blobs) -> Result<FileStream> {
    let download = bucket.read(&file.path, blob::ByteRange::Whole).await?;
    Ok(Box::pin(download.stream.err_into()))
}

/// Returns the blob `key` as the state describes it; `None` if nothing references it.
pub(crate) fn named(view: &SharedView, key: &str) -> Result<Option<StoredFile>> {
    let blob = bucket::owner(view, key)?.map(|owner| bucket::blob(view, key, owner));
    Ok(blob.transpose()?.as_ref().map(StoredFile::of_blob))
}

/// Copies `file` from the backup to the bucket. A corrupt copy replaces nothing.
pub(crate) async fn copy(file: &StoredFile, store: &BackupStore, bucket: &dyn Blobs) -> Result<()> {
    let mut chunks = file.verified(store.read(&file.name()).await?);
    let mut writer = bucket.create(&file.path, content_type(&file.path)).await?;
    while let Some(chunk) = chunks.try_next().await? {
        writer.write(chunk).await?;
    }
    Ok(writer.finish().await?)
}
