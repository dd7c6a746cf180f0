//! Provides the credentials that sign requests to the bucket.
//!
//! Temporary credentials expire, so they are reloaded from their source: files that another program rewrites,
//! or an AWS service (web identity, container role or instance role).

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use object_store::aws::{AmazonS3Builder, AwsCredential, AwsCredentialProvider};
use object_store::client::{HttpClient, HttpConnector, ReqwestConnector};
use object_store::{BackoffConfig, ClientOptions, CredentialProvider, RetryConfig};
use parking_lot::Mutex;

use super::config::{BucketConfig, check_word};
use super::failure::reason;

/// How often keys in files are read again.
const READ_EVERY: Duration = Duration::from_secs(10);
/// Limit for a request to one of AWS's services that give keys.
const SERVICE_TIMEOUT: Duration = Duration::from_secs(5);

/// An access key with its secret.
#[derive(Clone, PartialEq, Eq)]
pub struct Keys {
    pub access_key: String,
    pub secret_key: String,
    /// Only temporary keys have one.
    pub session_token: Option<String>,
}

/// Reads the current keys. An error reports which file cannot be read.
pub type ReadKeys = Arc<dyn Fn() -> Result<Keys, String> + Send + Sync>;

/// Where keys come from.
#[derive(Clone)]
pub enum KeySource {
    /// Static keys from the configuration.
    Config,
    /// Read again every 10 s.
    Read(ReadKeys),
    /// As AWS's own programs find them: in `AWS_` variables, by a web identity (`AWS_ROLE_ARN` and
    /// `AWS_WEB_IDENTITY_TOKEN_FILE`), or by the role of the container or of the machine.
    Aws,
}

/// No keys could be had, so no request was sent to the store.
#[derive(Debug, thiserror::Error)]
#[error("no credentials for the bucket: {reason}")]
pub(super) struct NoKeys {
    pub(super) reason: String,
}

/// Returns what gives the keys for each request.
pub(super) fn provider(config: &BucketConfig) -> object_store::Result<AwsCredentialProvider> {
    match &config.key_source {
        KeySource::Config => {
            let keys = Keys {
                access_key: config.access_key.clone(),
                secret_key: config.secret_key.clone(),
                session_token: None,
            };
            Ok(Arc::new(KeysInFiles::new(keys, None)))
        }
        KeySource::Read(read) => {
            let keys = read_and_check(read).map_err(|reason| no_keys(NoKeys { reason }))?;
            Ok(Arc::new(KeysInFiles::new(keys, Some(read.clone()))))
        }
        KeySource::Aws => Ok(Arc::new(AwsKeys(from_aws(config)?))),
    }
}

/// Returns object_store's own provider, which chooses the service by the `AWS_` variables.
fn from_aws(config: &BucketConfig) -> object_store::Result<AwsCredentialProvider> {
    let retry = RetryConfig {
        backoff: BackoffConfig::default(),
        max_retries: 2,
        retry_timeout: SERVICE_TIMEOUT,
    };
    let options = ClientOptions::new()
        .with_timeout(SERVICE_TIMEOUT)
        .with_connect_timeout(config.connect_timeout);
    // This client is never used for the bucket.
    let client = AmazonS3Builder::from_env()
        .with_region(&config.region)
        .with_bucket_name(&config.bucket)
        .with_s3_express(false)
        .with_retry(retry)
        .with_client_options(options)
        .with_http_connector(ServiceConnector)
        .build()?;
    Ok(client.credentials().clone())
}

/// Lets a token service have an `http:` address if `AWS_ENDPOINT_URL_STS` names one. The services of
/// other stores often run beside them, without TLS.
#[derive(Debug)]
struct ServiceConnector;

impl HttpConnector for ServiceConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let options = options.clone().with_allow_http(true);
        ReqwestConnector::default().connect(&options)
    }
}

/// Names the failure, since object_store reports it like one of the bucket.
#[derive(Debug)]
struct AwsKeys(AwsCredentialProvider);

#[async_trait]
impl CredentialProvider for AwsKeys {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let keys = self.0.get_credential().await;
        keys.map_err(|error| {
            no_keys(NoKeys {
                reason: reason(&error),
            })
        })
    }
}

struct KeysInFiles {
    /// `None` for keys that never change.
    read: Option<ReadKeys>,
    known: Mutex<KnownKeys>,
}

struct KnownKeys {
    credential: Arc<AwsCredential>,
    read_at: Instant,
}

impl KeysInFiles {
    fn new(keys: Keys, read: Option<ReadKeys>) -> Self {
        let known = KnownKeys {
            credential: Arc::new(keys.into()),
            read_at: Instant::now(),
        };
        Self {
            read,
            known: Mutex::new(known),
        }
    }

    /// Returns the newest keys. Reading some small files blocks for microseconds.
    fn newest(&self, now: Instant) -> Arc<AwsCredential> {
        let mut known = self.known.lock();
        if let Some(read) = &self.read
            && now.duration_since(known.read_at) >= READ_EVERY
        {
            known.read_at = now;
            match read_and_check(read) {
                Ok(keys) => known.credential = Arc::new(keys.into()),
                // Perhaps the file is just being replaced.
                Err(reason) => tracing::warn!(
                    reason,
                    "could not reload the bucket credentials; keeping the current ones"
                ),
            }
        }
        known.credential.clone()
    }
}

#[async_trait]
impl CredentialProvider for KeysInFiles {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        Ok(self.newest(Instant::now()))
    }
}

impl fmt::Debug for KeysInFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The keys are omitted.
        f.debug_struct("KeysInFiles").finish_non_exhaustive()
    }
}

impl From<Keys> for AwsCredential {
    fn from(keys: Keys) -> Self {
        Self {
            key_id: keys.access_key,
            secret_key: keys.secret_key,
            token: keys.session_token,
        }
    }
}

fn read_and_check(read: &ReadKeys) -> Result<Keys, String> {
    let keys = read()?;
    let token = keys
        .session_token
        .as_ref()
        .map(|token| ("session token", token));
    [
        ("access key", &keys.access_key),
        ("secret key", &keys.secret_key),
    ]
    .into_iter()
    .chain(token)
    .try_for_each(|(field, value)| check_word(field, value))
    .map_err(|error| error.to_string())?;
    Ok(keys)
}

fn no_keys(error: NoKeys) -> object_store::Error {
    object_store::Error::Generic {
        store: "S3",
        source: Box::new(error),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::time::Instant;

    use super::{Keys, KeysInFiles, READ_EVERY};

    #[test]
    fn rewritten_keys_are_taken_and_unreadable_ones_are_not() {
        let reads = Arc::new(AtomicU32::new(0));
        let counted = reads.clone();
        let read = move || match counted.fetch_add(1, Ordering::Relaxed) {
            1 => Err("half a file".to_owned()),
            n => Ok(Keys {
                access_key: format!("key{n}"),
                secret_key: "secret".to_owned(),
                session_token: Some("token".to_owned()),
            }),
        };
        let keys = KeysInFiles::new(read().unwrap(), Some(Arc::new(read)));
        let begun = Instant::now();
        for (reading, expected) in (0_u32..).zip(["key0", "key0", "key2", "key3"]) {
            // The first reading is the one above.
            let now = begun + 2 * reading * READ_EVERY;
            assert_eq!(keys.newest(now).key_id, expected);
            assert_eq!(keys.newest(now).token.as_deref(), Some("token"));
        }
        assert_eq!(reads.load(Ordering::Relaxed), 4);
        assert!(!format!("{keys:?}").contains("secret"));
    }
}
