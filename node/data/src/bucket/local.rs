//! Videos on the local disk, as `yin up` sets them up, and their move to a bucket.
//!
//! `videos.json` records where the videos are. It names the bucket before the first object is written there, so
//! a restart needs no S3 settings. Those that the operator names take precedence, but they can select another bucket
//! only when the move is complete.
use std::io;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use futures_util::future::{BoxFuture, join_all};
use jobs::{Job, Progress, Spec};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use storage::blob::bucket::S3Bucket;
use storage::blob::credentials::Keys;
use storage::blob::local::{LocalBlobs, StoredBlob};
use tokio::sync::Notify;

use crate::config::{S3Config, SavedKeys};
use crate::directory::DataDirectory;

pub const FILE: &str = "videos.json";
pub const DIRECTORY: &str = "videos";
/// The number of files that are copied concurrently.
const PARALLEL: usize = 4;

/// The contents of [`FILE`].
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct VideoPlace {
    /// `None` until a move begins.
    pub(super) bucket: Option<Destination>,
    pub(super) is_moved: bool,
    /// The other bucket that the settings named at the latest start. `bucket` lacks the uploads since then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    replaced_by: Option<String>,
}

/// The bucket to which the videos move.
#[derive(Clone, Serialize, Deserialize)]
pub struct Destination {
    endpoint: Option<String>,
    bucket: String,
    region: String,
    path_style: bool,
    // The stored name.
    #[serde(rename = "answer_timeout_ms")]
    response_timeout_ms: u64,
    /// The access key, the secret key and the session token. `None`: AWS provides them.
    keys: Option<(String, String, Option<String>)>,
}

/// The state of the move. The totals count from the node's start.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct MoveProgress {
    pub is_done: bool,
    pub moved_files: usize,
    pub moved_bytes: u64,
    pub left_bytes: u64,
    /// Why the latest attempt failed.
    pub error: Option<String>,
}

/// The videos of a node that has a [`FILE`].
pub struct LocalVideos {
    pub(super) directory: Arc<DataDirectory>,
    /// `None` if they had all moved before this start.
    pub(super) blobs: Option<Arc<LocalBlobs>>,
    place: Mutex<VideoPlace>,
    /// The keys of the destination, which its clients share.
    pub(super) keys: SavedKeys,
    progress: Mutex<MoveProgress>,
    wake: Notify,
}

impl VideoPlace {
    pub fn read(directory: &DataDirectory) -> Result<Option<Self>> {
        directory.load(FILE)
    }

    /// Combines the stored bucket with the `configured` settings, and records whether they replace it. Returns
    /// `None` until a move begins.
    ///
    /// # Errors
    /// When the node would look for videos in the wrong place, or a file cannot be read or written.
    pub(super) fn select_bucket(
        &mut self,
        configured: &S3Config,
        directory: &DataDirectory,
    ) -> Result<Option<S3Config>> {
        let Some(destination) = &self.bucket else {
            return Ok(None);
        };
        let stored = destination.settings(SavedKeys::default());
        let mut selected = configured.clone();
        if !configured.is_named() {
            if let Some(latest) = &self.replaced_by {
                bail!(
                    "this node last used {latest}, but its settings name no bucket: set s3.endpoint and s3.bucket \
                     again. Before that, it used {}",
                    stored.location()
                );
            }
            selected = with_defaults_from(configured, &stored);
        }
        let is_same = !configured.is_named() || selected.location() == stored.location();
        ensure!(
            is_same || self.is_moved,
            "the settings name {}, but the videos are still moving to {}: remove s3.endpoint and s3.bucket until \
             `yin bucket move` is complete. A server for backups belongs in [backup.s3]",
            selected.location(),
            stored.location()
        );
        selected.saved_keys = if is_same && super::keys::read(configured)?.is_none() {
            stored.saved_keys
        } else {
            SavedKeys::default()
        };
        let replaced_by = (!is_same).then(|| selected.location());
        if self.replaced_by != replaced_by {
            // Settings with which the node cannot start replace nothing.
            super::build(&selected)?;
            self.replaced_by = replaced_by;
            directory.save(FILE, self)?;
        }
        Ok(Some(selected))
    }

    /// Returns whether all videos belong in the data directory, even if [`FILE`] is corrupt or missing.
    pub fn is_local(directory: &DataDirectory) -> bool {
        if let Ok(Some(place)) = Self::read(directory) {
            return place.bucket.is_none();
        }
        let remains = std::fs::read(directory.path().join(FILE)).unwrap_or_default();
        let names_bucket = ["endpoint", "region"]
            .iter()
            .any(|field| String::from_utf8_lossy(&remains).contains(field));
        !names_bucket && directory.path().join(DIRECTORY).metadata().is_ok()
    }

    /// Returns whether all videos have moved to the bucket.
    pub fn is_moved(&self) -> bool {
        self.is_moved
    }

    /// Records that the node in `directory` stores its videos there.
    pub fn set_local(directory: &DataDirectory) -> Result<()> {
        create_directory(directory)?;
        directory.save(FILE, &Self::default())
    }
}

/// Completes `configured` settings that name no bucket with the `stored` ones.
fn with_defaults_from(configured: &S3Config, stored: &S3Config) -> S3Config {
    let default = S3Config::default();
    let mut settings = S3Config {
        endpoint: stored.endpoint.clone(),
        bucket: stored.bucket.clone(),
        path_style: configured.path_style || stored.path_style,
        ..configured.clone()
    };
    if settings.region == default.region {
        settings.region.clone_from(&stored.region);
    }
    if settings.response_timeout_ms == default.response_timeout_ms {
        settings.response_timeout_ms = stored.response_timeout_ms;
    }
    settings
}

/// Nodes respond with the type in their state. This one is for other readers of the bucket.
pub fn content_type(key: &str) -> &'static str {
    match key.rsplit_once('.') {
        Some((_, "mp4" | "mov")) => "video/mp4",
        Some((_, "webm")) => "video/webm",
        Some((_, "jpg" | "jpeg")) => "image/jpeg",
        _ => "application/octet-stream",
    }
}

pub fn create_directory(directory: &DataDirectory) -> Result<()> {
    let path = directory.path().join(DIRECTORY);
    LocalBlobs::create_directory(&path).with_context(|| format!("creating {}", path.display()))
}

pub fn open_blobs(directory: &DataDirectory) -> Result<LocalBlobs> {
    let path = directory.path().join(DIRECTORY);
    LocalBlobs::open(path.clone()).map_err(|error| with_advice(&error, &path))
}

/// Explains an error from opening the videos in `path`. Only missing files need a restore.
fn with_advice(error: &io::Error, path: &Path) -> anyhow::Error {
    let path = path.display();
    let failure = format!("opening the videos in {path}: {error}");
    match error.kind() {
        io::ErrorKind::PermissionDenied => {
            anyhow!("{failure}. Give that directory to yin's user with `chown -R`")
        }
        io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => anyhow!(
            "{failure}: mount or restore that directory. If it is lost, run `mkdir -p {path}/.unfinished`; the node \
             then copies the videos from its backup"
        ),
        _ => anyhow!(failure),
    }
}

impl Destination {
    /// Takes the keys from this process's environment, or from the files that `s3` names.
    pub fn of(s3: &S3Config) -> Result<Self> {
        let keys = super::keys::read(s3)?;
        Ok(Self {
            endpoint: s3.endpoint.clone(),
            bucket: s3.bucket.clone(),
            region: s3.region.clone(),
            path_style: s3.path_style,
            response_timeout_ms: s3.response_timeout_ms,
            keys: keys.map(|it| (it.access_key, it.secret_key, it.session_token)),
        })
    }

    /// Puts its keys into `saved_keys`, and returns settings that use them.
    pub(super) fn settings(&self, saved_keys: SavedKeys) -> S3Config {
        let keys = self.keys.clone();
        *saved_keys.0.lock() = keys.map(|(access_key, secret_key, session_token)| Keys {
            access_key,
            secret_key,
            session_token,
        });
        S3Config {
            endpoint: self.endpoint.clone(),
            bucket: self.bucket.clone(),
            region: self.region.clone(),
            path_style: self.path_style,
            response_timeout_ms: self.response_timeout_ms,
            saved_keys,
            ..S3Config::default()
        }
    }
}

impl LocalVideos {
    pub(super) fn open(
        directory: &Arc<DataDirectory>,
        place: VideoPlace,
        keys: SavedKeys,
    ) -> Result<Self> {
        let blobs = (!place.is_moved).then(|| open_blobs(directory).map(Arc::new));
        Ok(Self {
            directory: directory.clone(),
            blobs: blobs.transpose()?,
            place: Mutex::new(place),
            keys,
            progress: Mutex::default(),
            wake: Notify::new(),
        })
    }

    /// Returns `None` until a move begins.
    pub fn progress(&self) -> Option<MoveProgress> {
        let place = self.place.lock();
        place.bucket.is_some().then(|| MoveProgress {
            is_done: place.is_moved,
            ..self.progress.lock().clone()
        })
    }

    /// Stores the destination, or new keys for it.
    ///
    /// # Errors
    /// When the videos are moving to another bucket, or the file cannot be written.
    pub(super) fn set_destination(&self, new: &Destination) -> Result<()> {
        let mut place = self.place.lock();
        if let Some(old) = &place.bucket {
            ensure!(
                (&old.endpoint, &old.bucket) == (&new.endpoint, &new.bucket),
                "videos have already been moved to the bucket {:?} at {}: name that one. To change the bucket, copy \
                 it and restart the node with new S3 settings",
                old.bucket,
                old.endpoint.as_deref().unwrap_or("AWS")
            );
        }
        let changed = VideoPlace {
            bucket: Some(new.clone()),
            ..place.clone()
        };
        self.directory.save(FILE, &changed)?;
        *place = changed;
        Ok(())
    }

    /// Starts the move, or retries it immediately.
    pub(super) fn move_to(&self, bucket: &S3Bucket) {
        if let Some(blobs) = &self.blobs {
            blobs.begin_move(Arc::new(bucket.clone()));
        }
        self.progress.lock().error = None;
        self.wake.notify_one();
    }

    /// Returns the job that moves the videos; `None` if they have moved.
    pub fn job(self: &Arc<Self>) -> Option<Box<dyn Job>> {
        Some(Box::new(MoveVideos {
            local: self.clone(),
            blobs: self.blobs.clone()?,
            queue: Vec::new(),
        }))
    }
}

struct MoveVideos {
    local: Arc<LocalVideos>,
    blobs: Arc<LocalBlobs>,
    /// A file that fails leaves the queue until the next listing, so that it does not block the others.
    queue: Vec<StoredBlob>,
}

impl MoveVideos {
    async fn step(&mut self) -> Result<Progress> {
        if self.queue.is_empty() {
            self.queue = self.blobs.unmoved().await?;
            self.local.progress.lock().left_bytes = self.queue.iter().map(|it| it.bytes).sum();
        }
        if self.queue.is_empty() {
            let mut place = self.local.place.lock();
            let moved = VideoPlace {
                is_moved: true,
                ..place.clone()
            };
            self.local.directory.save(FILE, &moved)?;
            if let Err(error) = self.blobs.remove_directory() {
                tracing::info!(%error, "the empty directory of the videos was not removed");
            }
            *place = moved;
            tracing::info!(target: "audit", "all videos have moved to the bucket");
            return Ok(Progress::Done);
        }
        let rest = self.queue.len().saturating_sub(PARALLEL);
        let batch = self.queue.split_off(rest);
        let results = join_all(batch.iter().map(|blob| self.move_one(blob))).await;
        results.into_iter().collect::<Result<()>>()?;
        Ok(Progress::More)
    }

    async fn move_one(&self, StoredBlob { key, bytes, .. }: &StoredBlob) -> Result<()> {
        let moved = self.blobs.move_blob(key, content_type(key)).await;
        moved.with_context(|| format!("moving {DIRECTORY}/{key}"))?;
        let mut progress = self.local.progress.lock();
        progress.moved_files += 1;
        progress.moved_bytes += bytes;
        progress.left_bytes -= bytes;
        Ok(())
    }
}

impl Job for MoveVideos {
    fn spec(&self) -> Spec {
        Spec::every_node("move-videos")
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            if !self.blobs.is_moving() || self.local.place.lock().is_moved {
                return Ok(Progress::Done);
            }
            let result = self.step().await;
            let error = result.as_ref().err().map(|it| format!("{it:#}"));
            self.local.progress.lock().error = error.map(crate::permissions::with_user_id);
            result
        })
    }

    fn wait(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.local.wake.notified().await;
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_missing_videos_get_the_advice_to_restore() {
        let advice = |kind: io::ErrorKind| with_advice(&kind.into(), Path::new("v")).to_string();
        assert!(advice(io::ErrorKind::NotFound).contains("restore"));
        let denied = advice(io::ErrorKind::PermissionDenied);
        assert!(denied.contains("chown"), "{denied}");
        assert!(!denied.contains("restore"), "{denied}");
        assert!(!advice(io::ErrorKind::ReadOnlyFilesystem).contains("restore"));
    }
}
