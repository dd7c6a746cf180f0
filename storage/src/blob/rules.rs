//! Detects the bucket's own rules for retaining and deleting objects.
//!
//! Most stores reveal them in the headers of ordinary responses, which needs no permission. Garage expires objects
//! without such a header, so the lifecycle configuration is read too, where the keys allow it.
use std::collections::BTreeMap;
use std::sync::Arc;

use http::HeaderMap;
use object_store::aws::AwsAuthorizer;
use object_store::client::{HttpRequest, HttpRequestBody};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::bucket::S3Bucket;
use super::failure::{cause, reason};
use super::transport::{StoreRejection, beginning, element};
use super::{Blobs as _, Error};

/// What a bucket does to objects by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BucketRule {
    /// Deletes objects that are in use.
    Expiration,
    /// Retains deleted objects as versions.
    Versioning,
    /// Forbids the deletion of those versions.
    ObjectLock,
}

/// `x-amz-version-id` is no evidence: Garage sends it without having versions.
const HEADERS: [(&str, BucketRule); 3] = [
    ("x-amz-expiration", BucketRule::Expiration),
    ("x-amz-delete-marker", BucketRule::Versioning),
    ("x-amz-object-lock-mode", BucketRule::ObjectLock),
];

/// The latest evidence of each rule, and its time. Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct ObservedRules(Arc<Mutex<BTreeMap<BucketRule, (String, Instant)>>>);

impl ObservedRules {
    /// Records the rules that a successful response reveals.
    pub(super) fn observe(&self, headers: &HeaderMap) {
        for (name, rule) in HEADERS {
            let value = headers.get(name).and_then(|it| it.to_str().ok());
            if let Some(value) = value.filter(|it| !["", "false", "NotImplemented"].contains(it)) {
                self.insert(rule, format!("{name}: {value}"));
            }
        }
    }

    fn insert(&self, rule: BucketRule, evidence: String) {
        self.0.lock().insert(rule, (evidence, Instant::now()));
    }
}

impl S3Bucket {
    /// Returns the store's evidence that the bucket has `rule`, if any. Sends no request.
    pub fn evidence_of(&self, rule: BucketRule) -> Option<String> {
        let rules = self.inner.rules.0.lock();
        rules.get(&rule).map(|(evidence, _)| evidence.clone())
    }

    /// Looks for rules that apply to the blobs `keys` or to one of `folders`, and forgets those that have ended.
    /// `name` is as for [`S3Bucket::check`].
    ///
    /// # Errors
    /// When the store does not respond, or rejects a read.
    pub async fn refresh_rules(
        &self,
        name: &str,
        folders: &[String],
        keys: &[String],
    ) -> Result<(), Error> {
        let rules = &self.inner.rules;
        let began = Instant::now();
        let had_rules = !rules.0.lock().is_empty();
        let timeout = self.config().response_timeout;
        let lifecycle = tokio::time::timeout(timeout, self.lifecycle()).await;
        let lifecycle = lifecycle
            .map_err(|_| Error::unavailable("reading the lifecycle rules timed out"))??;
        if let Some(id) = lifecycle.and_then(|xml| expiring_rule(&xml, folders)) {
            rules.insert(BucketRule::Expiration, format!("lifecycle rule {id:?}"));
        }
        for key in keys {
            match self.size(key).await {
                Ok(_) | Err(Error::NotFound { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        if had_rules {
            match self.test_write(name, 1).await {
                Ok(()) => rules.0.lock().retain(|_, (_, seen)| *seen >= began),
                // A full bucket cannot show that a rule has ended.
                Err(Error::Rejected { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Returns the first 64 KiB of the lifecycle configuration; `None` if the store does not provide one. AWS is not
    /// asked, because it sends the header.
    async fn lifecycle(&self) -> Result<Option<String>, Error> {
        let config = self.config();
        let Some((address, client)) = config.address().zip(self.inner.http.get()) else {
            return Ok(None);
        };
        let path = if config.is_path_style {
            config.bucket.as_str()
        } else {
            ""
        };
        let uri = format!("{address}/{path}?lifecycle=").parse::<http::Uri>();
        let mut request = HttpRequest::new(HttpRequestBody::empty());
        *request.uri_mut() = uri.map_err(unavailable)?;
        let keys = self.store().credentials().get_credential().await;
        let keys = keys.map_err(unavailable)?;
        let authorizer = AwsAuthorizer::new(&keys, "s3", &config.region);
        authorizer
            .try_authorize(&mut request, None)
            .map_err(unavailable)?;
        let response = match client.execute(request).await {
            Ok(response) => response,
            // There are no rules, the keys may not read them, or the store lacks this request.
            Err(error) if cause::<StoreRejection>(&error).is_some() => return Ok(None),
            Err(error) => return Err(unavailable(error)),
        };
        let body = beginning(response.into_body()).await.map_err(unavailable)?;
        Ok(Some(String::from_utf8_lossy(&body).into_owned()))
    }
}

fn unavailable(error: impl std::error::Error + 'static) -> Error {
    Error::unavailable(reason(&error))
}

/// Returns the id of a rule that expires current objects in one of `folders`. Blobs have no tags.
fn expiring_rule(lifecycle: &str, folders: &[String]) -> Option<String> {
    let rule = lifecycle.split("<Rule>").skip(1).find(|rule| {
        let expiration = element(rule, "Expiration").unwrap_or_default();
        let prefix = element(rule, "Prefix").unwrap_or_default();
        let overlaps = |folder: &String| folder.starts_with(&prefix) || prefix.starts_with(folder);
        element(rule, "Status").as_deref() == Some("Enabled")
            && ["Days", "Date"]
                .iter()
                .any(|it| element(&expiration, it).is_some())
            && element(rule, "Tag").is_none()
            && folders.iter().any(overlaps)
    })?;
    Some(element(rule, "ID").unwrap_or_default())
}
