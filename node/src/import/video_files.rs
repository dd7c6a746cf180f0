//! GoYin's video files: in its MinIO bucket, or in a copy of the bucket on this disk.
use std::io::{self, ErrorKind};
use std::path::PathBuf;

use anyhow::{Context, Result};
use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::BoxStream;
use storage::blob::bucket::S3Bucket;
use storage::blob::config::BucketConfig;
use storage::blob::{self, Blobs as _, ByteRange};
use tokio::fs::File;
use tokio_util::io::ReaderStream;
use yin_data::secrets::environment_secret;

const ACCESS_KEY: &str = "GOYIN_S3_ACCESS_KEY";
const SECRET_KEY: &str = "GOYIN_S3_SECRET_KEY";
/// MinIO takes any region.
const REGION: &str = "us-east-1";
const PIECE_BYTES: usize = 256 << 10;

pub(crate) enum VideoFiles {
    Folder(PathBuf),
    Bucket(S3Bucket),
}

impl VideoFiles {
    /// Opens a folder, or `http://HOST:PORT/BUCKET` with the keys in the environment.
    ///
    /// # Errors
    /// When the folder is missing, or the URL or the keys cannot work.
    pub(crate) fn open(place: &str) -> Result<Self> {
        if !place.starts_with("http://") && !place.starts_with("https://") {
            let folder = PathBuf::from(place);
            std::fs::read_dir(&folder)
                .with_context(|| format!("opening the directory of GoYin's videos, {place}"))?;
            return Ok(Self::Folder(folder));
        }
        let parts = place.trim_end_matches('/').rsplit_once('/');
        let (endpoint, bucket) = parts
            .filter(|(endpoint, _)| !endpoint.ends_with('/'))
            .with_context(|| format!("`{place}` has no bucket: use http://HOST:PORT/BUCKET"))?;
        let key = |name: &str| {
            environment_secret(name, None)?
                .with_context(|| format!("set {name} (or {name}_FILE) to the key of GoYin's MinIO"))
        };
        let access_key = key(ACCESS_KEY)?;
        let secret_key = key(SECRET_KEY)?;
        let config = BucketConfig::new(endpoint, REGION, bucket, access_key, secret_key);
        let bucket = S3Bucket::new(BucketConfig {
            allow_http: true,
            ..config
        });
        Ok(Self::Bucket(bucket.context("GoYin's bucket")?))
    }

    /// Returns the bytes of the file `key`, for example `2023/08/20/1693.mp4`; `None` if it is missing.
    pub(crate) async fn read(
        &self,
        key: &str,
    ) -> Result<Option<BoxStream<'static, io::Result<Bytes>>>> {
        match self {
            Self::Folder(folder) => match File::open(folder.join(key)).await {
                Ok(file) => Ok(Some(ReaderStream::with_capacity(file, PIECE_BYTES).boxed())),
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
                Err(error) => Err(error).with_context(|| format!("opening the video {key}")),
            },
            Self::Bucket(bucket) => match bucket.read(key, ByteRange::Whole).await {
                Ok(download) => {
                    let pieces = download.stream;
                    let pieces = pieces.map(|piece| piece.map_err(io::Error::other));
                    Ok(Some(pieces.boxed()))
                }
                Err(blob::Error::NotFound { .. }) => Ok(None),
                Err(error) => Err(error).with_context(|| format!("fetching the video {key}")),
            },
        }
    }
}
