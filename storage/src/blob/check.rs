//! Verifies, before the first upload, that this node has all the bucket permissions it needs.
//!
//! It tests them in this order: list, delete, write, read (whole and range), multipart upload, abort an upload,
//! and delete again. Listing comes first because some stores (SeaweedFS) create a missing bucket on the first
//! write, which would hide a wrong bucket name.
//!
//! The check uses one small blob, named `yin-check-…`, and deletes it at the end. If a killed process leaves
//! one behind, a later check deletes it once it is an hour old.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::multipart::MultipartStore;
use object_store::path::Path;
use object_store::{GetOptions, ObjectStore, ObjectStoreExt};

use super::bucket::S3Bucket;
use super::problem::{CheckError, Permission, Problem, RequestFailure};

/// Only these blobs have this prefix. It has no folder: file-based stores remove an empty folder,
/// perhaps while another node writes its check into it.
pub(super) const PREFIX: &str = "yin-check-";
/// The blob's name if the node may not delete. So all checks together leave one blob.
const LASTING: &str = "yin-check-lasting";
const BODY: &[u8] = b"yin asks whether it may use this bucket";
/// A part of the body that is neither at its start nor at its end.
const PART_AT: std::ops::Range<u64> = 4..8;
const PART: &[u8] = b"asks";
/// A check blob of this age was left by a killed process. Checks are much shorter.
const LEFT_BEHIND: Duration = Duration::from_secs(3600);
/// How many of these blobs one check deletes.
const LEFT_BEHIND_MAX: usize = 100;

impl S3Bucket {
    /// Tests each permission that a node needs. `name` is the name of the test blob, and must not
    /// be used by a concurrent check.
    ///
    /// A response from the store also lets the circuit breaker try it again.
    ///
    /// # Errors
    /// Returns a [`CheckError`]. All missing permissions are reported as one problem. The check takes
    /// at most the configured response timeout for each of its requests.
    pub async fn check(&self, name: &str) -> Result<(), CheckError> {
        let mut check = Check {
            bucket: self,
            missing: BTreeSet::new(),
            responses: Vec::new(),
        };
        let checked = check.run(name).await;
        let problem = match checked {
            Err(Problem::NoResponse { .. }) if self.is_path_style_forgotten().await => {
                Problem::PathStyle
            }
            Err(problem) => problem,
            Ok(()) if check.missing.is_empty() => return Ok(()),
            Ok(()) => Problem::Rights {
                missing: check.missing,
            },
        };
        let is_rejected_write = |(right, response): &(Permission, Option<String>)| {
            response.is_some()
                && matches!(
                    right,
                    Permission::PutObject | Permission::AbortMultipartUpload
                )
        };
        let response = check.responses.first().and_then(|(_, it)| it.clone());
        Err(CheckError {
            problem,
            rejects_only_writes: response.is_some()
                && check.responses.iter().all(is_rejected_write),
            response,
        })
    }

    /// Returns true if the endpoint's host has an address, but the same host with the bucket in front
    /// has none.
    async fn is_path_style_forgotten(&self) -> bool {
        let config = self.config();
        let Some(with_bucket) = config.address().filter(|_| !config.is_path_style) else {
            return false;
        };
        let limit = config.connect_timeout;
        has_address(&config.endpoint, limit).await && !has_address(&with_bucket, limit).await
    }
}

struct Check<'a> {
    bucket: &'a S3Bucket,
    missing: BTreeSet<Permission>,
    /// The failed requests in order, each with the store's error response, if it sent one.
    responses: Vec<(Permission, Option<String>)>,
}

impl Check<'_> {
    async fn run(&mut self, name: &str) -> Result<(), Problem> {
        let left_behind = self.list().await?;
        let own = Path::from(format!("{PREFIX}{name}"));
        let may_delete = self.delete(&own).await?;
        let path = if may_delete { own } else { Path::from(LASTING) };
        let mut used = self.write_and_read(&path).await;
        if used.is_ok() {
            used = self.upload_in_parts(&path).await;
        }
        if may_delete {
            let deleted = self.delete(&path).await;
            used.and(deleted)?;
            for path in left_behind {
                self.delete(&path).await?;
            }
            return Ok(());
        }
        used
    }

    /// Returns the blobs that earlier checks left.
    async fn list(&mut self) -> Result<Vec<Path>, Problem> {
        let options = PaginatedListOptions {
            max_keys: Some(LEFT_BEHIND_MAX),
            ..PaginatedListOptions::default()
        };
        let listed = self.bucket.store().list_paginated(Some(PREFIX), options);
        let Some(listed) = self.request(Permission::ListBucket, listed).await? else {
            return Ok(Vec::new());
        };
        let mut blobs = listed.result.objects;
        let clock = self.bucket.clock();
        blobs.retain(|blob| {
            let age = Duration::from_secs(clock.age_s(blob.last_modified.timestamp()));
            age >= LEFT_BEHIND || blob.location.as_ref() == LASTING
        });
        Ok(blobs.into_iter().map(|blob| blob.location).collect())
    }

    /// Returns whether deleting is allowed. A missing blob counts as deleted.
    async fn delete(&mut self, path: &Path) -> Result<bool, Problem> {
        let deleted = self.bucket.store().delete(path);
        let deleted = self
            .request(Permission::DeleteObject, found(deleted))
            .await?;
        Ok(deleted.is_some())
    }

    async fn write_and_read(&mut self, path: &Path) -> Result<(), Problem> {
        let store = self.bucket.store();
        let written = store.put(path, Bytes::from_static(BODY).into());
        let is_written = self
            .request(Permission::PutObject, written)
            .await?
            .is_some();
        let whole = async { store.get(path).await?.bytes().await };
        if !is_written {
            // Without the right to list, the store refuses to read a missing blob, as if reading were
            // not allowed.
            if !self.missing.contains(&Permission::ListBucket) {
                self.request(Permission::GetObject, found(whole)).await?;
            }
            return Ok(());
        }
        let Some(whole) = self.request(Permission::GetObject, whole).await? else {
            return Ok(());
        };
        let options = GetOptions {
            range: Some(PART_AT.into()),
            ..GetOptions::default()
        };
        let part = async { store.get_opts(path, options).await?.bytes().await };
        let part = self.request(Permission::GetObject, part).await?;
        if whole != BODY || part.is_some_and(|part| part != PART) {
            return Err(Problem::Rejected {
                right: Permission::GetObject,
                reason: "the data read back differs from the data written".into(),
            });
        }
        Ok(())
    }

    /// Completes one upload and aborts another.
    async fn upload_in_parts(&mut self, path: &Path) -> Result<(), Problem> {
        let store = self.bucket.store();
        let body = || Bytes::from_static(BODY).into();
        let Some(id) = self
            .request(Permission::PutObject, store.create_multipart(path))
            .await?
        else {
            // Aborting an upload that does not exist also shows whether aborting is allowed.
            let none = "none".to_owned();
            let aborted = found(store.abort_multipart(path, &none));
            return match self
                .request(Permission::AbortMultipartUpload, aborted)
                .await
            {
                Err(problem) if problem.is_transient() => Err(problem),
                // Any other rejection is about the missing upload.
                Ok(_) | Err(_) => Ok(()),
            };
        };
        let uploaded = async {
            let part = store.put_part(path, &id, 0, body()).await?;
            store.complete_multipart(path, &id, vec![part]).await
        };
        let uploaded = self.request(Permission::PutObject, uploaded).await;
        let id = match &uploaded {
            Ok(Some(_)) => {
                self.request(Permission::PutObject, store.create_multipart(path))
                    .await?
            }
            _ => Some(id),
        };
        if let Some(id) = id {
            let aborted = found(store.abort_multipart(path, &id));
            match self
                .request(Permission::AbortMultipartUpload, aborted)
                .await
            {
                // s3rver has no such request. Everything else works there.
                Err(Problem::Rejected { reason, .. }) => tracing::warn!(
                    reason,
                    "this blob store retains the parts of interrupted uploads: configure it to \
                     delete old ones"
                ),
                aborted => {
                    aborted?;
                }
            }
        }
        uploaded.map(drop)
    }

    /// Runs one request. If the right is missing, it records that and returns `None`.
    async fn request<T>(
        &mut self,
        right: Permission,
        request: impl Future<Output = object_store::Result<T>>,
    ) -> Result<Option<T>, Problem> {
        let limit = self.bucket.config().response_timeout;
        let response = match tokio::time::timeout(limit, request).await {
            Ok(response) => response.map_err(RequestFailure::from),
            Err(_) => Err(RequestFailure::NoResponse {
                reason: format!("no response within {} ms", limit.as_millis()),
            }),
        };
        let problem = match response {
            Ok(done) => {
                self.bucket.on_response();
                return Ok(Some(done));
            }
            Err(failure) => {
                let response = match &failure {
                    RequestFailure::Rejected(rejection) => Some(rejection.to_string()),
                    _ => None,
                };
                self.responses.push((right, response));
                Problem::of(right, failure)
            }
        };
        if !problem.is_transient() {
            self.bucket.on_response();
        }
        match problem {
            Problem::Rights { missing } => {
                self.missing.extend(missing);
                Ok(None)
            }
            problem => Err(problem),
        }
    }
}

/// Treats a missing blob as success.
async fn found<T>(
    request: impl Future<Output = object_store::Result<T>>,
) -> object_store::Result<()> {
    match request.await {
        Ok(_) | Err(object_store::Error::NotFound { .. }) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Returns whether DNS knows the host of an address such as `http://s3.example.org:9000`.
async fn has_address(address: &str, limit: Duration) -> bool {
    let Ok(url) = reqwest::Url::parse(address) else {
        return false;
    };
    let (Some(host), Some(port)) = (url.host_str(), url.port_or_known_default()) else {
        return false;
    };
    let found = tokio::time::timeout(limit, tokio::net::lookup_host((host, port)));
    matches!(found.await, Ok(Ok(_)))
}
