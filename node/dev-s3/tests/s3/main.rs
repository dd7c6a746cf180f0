//! Tests the server through its clients, and the bucket of `storage` against it, with and without
//! faults.

#![allow(
    clippy::unwrap_used,
    reason = "helpers of tests fail by panicking, as tests do"
)]

mod bucket;
mod check;
mod disconnect;
mod durability;
mod lifetime;
mod objects;

use std::path::Path;
use std::sync::{Arc, Once};
use std::time::{Duration, Instant};

use dev_s3::{Disk, FaultInjector, Options, Server, SystemDisk};
use object_store::RetryConfig;
use object_store::aws::{AmazonS3, AmazonS3Builder};
use storage::blob::bucket::S3Bucket;
use storage::blob::config::BucketConfig;

const BUCKET: &str = "videos";
const ACCESS_KEY: &str = "access";
const SECRET_KEY: &str = "secret";

/// A server with its own directory.
struct Running {
    server: Server,
    dir: tempfile::TempDir,
    faults: FaultInjector,
}

impl Running {
    async fn start() -> Self {
        Self::on(Arc::new(SystemDisk)).await
    }

    async fn on(disk: Arc<dyn Disk>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let faults = FaultInjector::default();
        let options = Options {
            disk,
            faults: Some(faults.clone()),
            ..options(dir.path())
        };
        let server = Server::start(options).await.unwrap();
        Self {
            server,
            dir,
            faults,
        }
    }

    fn endpoint(&self) -> String {
        format!("http://{}", self.server.addr)
    }

    /// Returns a client that never repeats a request.
    fn client(&self) -> AmazonS3 {
        self.client_of(BUCKET, SECRET_KEY)
    }

    fn client_of(&self, bucket: &str, secret_key: &str) -> AmazonS3 {
        install_tls();
        AmazonS3Builder::new()
            .with_endpoint(self.endpoint())
            .with_allow_http(true)
            .with_region("us-east-1")
            .with_bucket_name(bucket)
            .with_access_key_id(ACCESS_KEY)
            .with_secret_access_key(secret_key)
            .with_retry(RetryConfig {
                max_retries: 0,
                ..RetryConfig::default()
            })
            .build()
            .unwrap()
    }

    fn config(&self) -> BucketConfig {
        install_tls();
        let config =
            BucketConfig::new(self.endpoint(), "us-east-1", BUCKET, ACCESS_KEY, SECRET_KEY);
        BucketConfig {
            allow_http: true,
            ..config
        }
    }

    fn bucket(&self) -> S3Bucket {
        S3Bucket::new(self.config()).unwrap()
    }

    /// Returns the names beside the buckets: sidecars, uploads and files being written.
    fn beside(&self) -> Vec<String> {
        hidden_files(self.dir.path())
    }

    /// Stops the server, which waits for all its requests. Returns the names that remain beside the buckets.
    async fn stop(self) -> Vec<String> {
        self.server.shutdown().await;
        hidden_files(self.dir.path())
    }

    /// Waits until no files of unfinished uploads are left.
    async fn nothing_unfinished(&self) {
        let deadline = Instant::now() + Duration::from_secs(20);
        loop {
            let left: Vec<_> = self
                .beside()
                .into_iter()
                .filter(|name| name.contains("upload") || name.starts_with(".tmp"))
                .collect();
            if left.is_empty() {
                return;
            }
            assert!(Instant::now() < deadline, "left behind: {left:?}");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}

fn hidden_files(dir: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(dir).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<_> = names.filter(|name| name.starts_with('.')).collect();
    names.sort();
    names
}

fn options(dir: &Path) -> Options {
    Options {
        dir: dir.into(),
        access_key: ACCESS_KEY.into(),
        secret_key: SECRET_KEY.into(),
        buckets: vec![BUCKET.into()],
        ..Options::default()
    }
}

#[expect(deprecated, reason = "see `rustls` in the workspace's Cargo.toml")]
fn install_tls() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        rustls::crypto::ring::default_provider()
            .install_default()
            .unwrap();
    });
}

/// Returns bytes that depend on their position.
fn pattern(bytes: usize) -> Vec<u8> {
    (0..bytes)
        .map(|at| u8::try_from((at / 251 + at) % 251).unwrap())
        .collect()
}
