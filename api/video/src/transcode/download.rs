//! Reads stored files for media jobs, and verifies their checksums.
use std::time::Duration;

use api_common::http::error::ApiError;
use futures_util::TryStreamExt;
use model::engine::key;
use model::engine::read::Read as _;
use model::video::BlobRef;
use raft::interface::Consistency;
use sha2::{Digest, Sha256};
use storage::blob::{ByteRange, Download};
use tempfile::TempPath;

use super::{MediaProcessor, ProcessError};
use crate::delivery::generation::Generation;
use crate::delivery::slice::{MediaFile, Owner};

const READ_TIMEOUT: Duration = Duration::from_secs(5);

impl MediaProcessor {
    /// Copies a blob to the spool if the media cache has all of it, as it does after an upload.
    async fn copy_cached(&self, blob: &BlobRef) -> Result<Option<TempPath>, ApiError> {
        let key = blob.key.clone();
        let blob = blob.clone();
        let reading = self.replica.read(Consistency::Local, READ_TIMEOUT);
        let view = reading.await?.view;
        let video = view.read(&key::UsedBlob { key })?;
        let generation = Generation::of(&view)?;
        drop(view);
        let owner = video.map(Owner::Video);
        let file = MediaFile {
            owner,
            blob,
            generation,
        };
        let mut copy = self.uploads.spool.create()?;
        for index in 0..file.slices() {
            let Some(slice) = self.fetcher.read_cached(&file, index).await else {
                return Ok(None);
            };
            copy.write(&slice).await?;
        }
        let copy = copy.finish().await?;
        Ok((copy.sha256 == file.blob.sha256).then_some(copy.path))
    }

    /// Copies a blob to the spool, and verifies its checksum.
    pub(super) async fn download(&self, blob: &BlobRef) -> Result<TempPath, ProcessError> {
        if let Some(path) = self.copy_cached(blob).await? {
            return Ok(path);
        }
        let mut file = self.uploads.spool.create()?;
        let mut chunks = self.read(blob).await?.stream;
        while file.bytes() <= blob.bytes
            && let Some(chunk) = chunks.try_next().await?
        {
            file.write(&chunk).await?;
        }
        let file = file.finish().await?;
        self.check_checksum(blob, file.sha256)?;
        Ok(file.path)
    }

    async fn read(&self, blob: &BlobRef) -> Result<Download, ProcessError> {
        let reading = self.uploads.parts.blobs.read(&blob.key, ByteRange::Whole);
        let download = reading.await;
        Ok(download.inspect_err(|_| self.faults.suspect(&blob.key))?)
    }

    fn check_checksum(&self, blob: &BlobRef, sha256: [u8; 32]) -> Result<(), ProcessError> {
        if sha256 != blob.sha256 {
            self.faults.suspect(&blob.key);
            return Err(ProcessError::Transient(format!(
                "blob {} is corrupt: checksum mismatch",
                blob.key
            )));
        }
        Ok(())
    }

    /// Like [`Self::download`], but needs no disk space.
    pub(super) async fn verify_stored(&self, blob: &BlobRef) -> Result<(), ProcessError> {
        let mut chunks = self.read(blob).await?.stream;
        let mut hash = Sha256::new();
        let mut bytes = 0;
        while bytes <= blob.bytes
            && let Some(chunk) = chunks.try_next().await?
        {
            hash.update(&chunk);
            bytes += chunk.len() as u64;
        }
        self.check_checksum(blob, hash.finalize().into())
    }
}
