//! Accesses a real bucket with object_store's S3 client, and adds timeouts.
use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::client::HttpClient;
use object_store::path::Path;
use object_store::{
    Attribute, Attributes, BackoffConfig, ClientOptions, GetOptions, GetRange, ObjectMeta,
    ObjectStore, ObjectStoreExt, PutOptions, PutPayload, RetryConfig,
};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::config::{BucketConfig, BucketConfigError};
use super::credentials;
use super::failure::{OUTSIDE, not_missing, reason, translate};
use super::line::Line;
use super::rejected_write::RejectedWrite;
use super::rules::ObservedRules;
use super::store_clock::StoreClock;
use super::transport::{Connector, TimedOut};
use super::upload::BucketUpload;
use super::{Blobs, ByteRange, Download, Error, Writer};
use crate::breaker::{BreakerCall, CircuitBreaker};

/// Attempts after the first one.
const RETRIES_MAX: usize = 3;
/// No attempt begins later than this after the first one.
const RETRY_TIMEOUT: Duration = Duration::from_secs(15);
/// Unused connections are closed after this time, before servers close them.
const IDLE_CONNECTION: Duration = Duration::from_secs(20);

/// Values of the label `operation` of the bucket's metrics.
const GET: &str = "get";
pub(super) const PUT: &str = "put";
const DELETE: &str = "delete";
pub(super) const LIST: &str = "list";

/// A bucket of an S3-compatible store. Clones share connections and the breaker.
#[derive(Clone)]
pub struct S3Bucket {
    pub(super) inner: Arc<S3BucketInner>,
}

impl std::fmt::Debug for S3Bucket {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.config().fmt(f)
    }
}

pub(super) struct S3BucketInner {
    store: AmazonS3,
    config: BucketConfig,
    clock: StoreClock,
    line: Line,
    breaker: CircuitBreaker,
    /// Notified after each request that failed or was rejected.
    failed: Notify,
    pub(super) rejected_write: Mutex<Option<RejectedWrite>>,
    pub(super) rules: ObservedRules,
    pub(super) http: Arc<OnceLock<HttpClient>>,
}

impl S3Bucket {
    /// Creates the client without a request. [`S3Bucket::check`] tells whether the bucket is usable.
    ///
    /// # Panics
    /// If the process has not installed a TLS provider.
    pub fn new(config: BucketConfig) -> Result<Self, BucketConfigError> {
        config.check()?;
        let clock = StoreClock::default();
        let rules = ObservedRules::default();
        let http = Arc::default();
        let line = Line::new(&config);
        let store = client(&config, &clock, &line, &rules, &http);
        let store = store.map_err(|error| BucketConfigError::Client {
            reason: reason(&error),
        })?;
        let breaker = CircuitBreaker::new("bucket", config.breaker).with_outages();
        Ok(Self {
            inner: Arc::new(S3BucketInner {
                store,
                config,
                clock,
                line,
                breaker,
                failed: Notify::new(),
                rejected_write: Mutex::default(),
                rules,
                http,
            }),
        })
    }

    /// Waits until a request has failed or was rejected since the last call. Checks do not count.
    /// Only one task may wait.
    pub async fn failed(&self) {
        self.inner.failed.notified().await;
    }

    /// Returns the breaker that all requests pass, except those of a check.
    pub fn breaker(&self) -> &CircuitBreaker {
        &self.inner.breaker
    }

    /// Tells the breaker that the store responded to a check: the next request may try.
    pub(super) fn on_response(&self) {
        self.breaker().is_back();
    }

    pub(super) fn config(&self) -> &BucketConfig {
        &self.inner.config
    }

    pub(super) fn store(&self) -> &AmazonS3 {
        &self.inner.store
    }

    pub(super) fn clock(&self) -> &StoreClock {
        &self.inner.clock
    }

    /// Runs a request that sends `sends_bytes` bytes, with breaker and deadline.
    pub(super) async fn send<T>(
        &self,
        operation: &'static str,
        key: &str,
        sends_bytes: u64,
        request: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T, Error> {
        let limit = self.config().response_timeout + self.config().sending(sends_bytes);
        self.send_within(operation, key, (limit, sends_bytes), request)
            .await
    }

    pub(super) async fn send_within<T>(
        &self,
        operation: &'static str,
        key: &str,
        (limit, sends_bytes): (Duration, u64),
        request: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T, Error> {
        let mut watch = self.pass(operation)?;
        let sending = limit.saturating_sub(self.config().response_timeout);
        let overdue = self.inner.line.overdue(limit, sends_bytes);
        let response = watch
            .until((sending, sends_bytes), before(overdue, key, request))
            .await;
        watch.report(response)
    }

    fn pass(&self, operation: &'static str) -> Result<RequestObserver, Error> {
        match self.breaker().admit() {
            Ok(call) => Ok(RequestObserver {
                bucket: self.clone(),
                operation,
                began: Instant::now(),
                call,
            }),
            Err(wait) => {
                count(operation, "not_sent");
                Err(Error::unavailable(format!(
                    "the circuit breaker is open after slow or failed requests; next attempt in \
                     {} ms",
                    wait.as_millis()
                )))
            }
        }
    }

    /// Handles a 416: the range is outside of the blob, but its size is still needed.
    async fn outside(&self, key: &str) -> Result<Download, Error> {
        let bytes = self.size(key).await?;
        Ok(Download {
            bytes,
            range: bytes..bytes,
            stream: stream::empty().boxed(),
        })
    }

    /// Fails if the next bytes come too late, or if their total number is wrong.
    fn body(
        &self,
        key: &str,
        stream: BoxStream<'static, object_store::Result<Bytes>>,
        range: &Range<u64>,
    ) -> BoxStream<'static, Result<Bytes, Error>> {
        let left = range.end - range.start;
        let state = Some((self.clone(), key.to_owned(), stream, left));
        let pieces = stream::unfold(state, |state| async move {
            let (bucket, key, mut stream, left) = state?;
            let limit = bucket.config().response_timeout;
            let next = async { stream.next().await.transpose() };
            match before(tokio::time::sleep(limit), &key, next).await {
                Ok(None) if left == 0 => None,
                Ok(Some(piece)) if piece.len() as u64 <= left => {
                    let left = left - piece.len() as u64;
                    Some((Ok(piece), Some((bucket, key, stream, left))))
                }
                Ok(_) => Some((
                    Err(Error::unavailable(
                        "the response body does not have the declared length",
                    )),
                    None,
                )),
                Err(error) => {
                    // An odd response does not mean that the store is down.
                    if matches!(error, Error::Unavailable { .. }) {
                        bucket.breaker().broke_off();
                    }
                    Some((Err(error), None))
                }
            }
        });
        pieces.boxed()
    }
}

/// Tells the breaker and the metrics how a request went.
struct RequestObserver {
    bucket: S3Bucket,
    operation: &'static str,
    began: Instant,
    call: BreakerCall,
}

impl RequestObserver {
    /// Waits for the response. `sending`: the time that the request's own data may take.
    async fn until<T>(
        &mut self,
        (sending, bytes): (Duration, u64),
        response: impl Future<Output = T>,
    ) -> T {
        let more = self.bucket.config().longer_timeout() + sending;
        let late = self.bucket.breaker().slow_after() + more;
        let late = async {
            let inner = &self.bucket.inner;
            let check = async {
                tokio::time::sleep(late).await;
                // The caller may give up before the request fails, and a store may accept everything but writes.
                inner.failed.notify_one();
            };
            tokio::join!(check, inner.line.overdue(late, bytes));
        };
        self.call.watch(late, response).await
    }

    /// Tells the breaker and the metrics how the request ended, and returns its result.
    fn report<T>(mut self, result: Result<T, Error>) -> Result<T, Error> {
        let outcome = match &result {
            Err(Error::Unavailable { .. }) => {
                self.call.failed();
                self.bucket.inner.failed.notify_one();
                "failed"
            }
            Err(Error::Rejected { reason }) => {
                self.call.on_response();
                if reason != OUTSIDE {
                    self.bucket.inner.failed.notify_one();
                }
                "refused"
            }
            Ok(_) | Err(Error::NotFound { .. }) => {
                self.call.on_response();
                "responded"
            }
        };
        count(self.operation, outcome);
        metrics::histogram!("yin_blob_request_seconds", "operation" => self.operation)
            .record(self.began.elapsed());
        result
    }
}

impl Blobs for S3Bucket {
    fn silence(&self) -> Duration {
        self.breaker().silence()
    }

    fn create<'a>(
        &'a self,
        key: &'a str,
        content_type: &'a str,
    ) -> BoxFuture<'a, Result<Box<dyn Writer>, Error>> {
        Box::pin(async move {
            Ok(Box::new(BucketUpload::new(
                self.clone(),
                key,
                path(key)?,
                content_type,
            )) as Box<dyn Writer>)
        })
    }

    fn put<'a>(
        &'a self,
        key: &'a str,
        content_type: &'a str,
        body: Bytes,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let path = path(key)?;
            self.put_payload(key, &path, content_type, body.into())
                .await
        })
    }

    fn read<'a>(
        &'a self,
        key: &'a str,
        wanted: ByteRange,
    ) -> BoxFuture<'a, Result<Download, Error>> {
        Box::pin(async move {
            let path = path(key)?;
            let range = match wanted {
                ByteRange::Whole => None,
                ByteRange::Bounded(first, last) if first > last => return self.outside(key).await,
                ByteRange::Last(0) => return self.outside(key).await,
                ByteRange::Bounded(first, last) => {
                    Some(GetRange::Bounded(first..last.saturating_add(1)))
                }
                ByteRange::From(first) => Some(GetRange::Offset(first)),
                ByteRange::Last(count) => Some(GetRange::Suffix(count)),
            };
            let options = GetOptions {
                range,
                ..GetOptions::default()
            };
            let reading = self.store().get_opts(&path, options);
            let found = match self.send(GET, key, 0, reading).await {
                Err(Error::Rejected { reason }) if reason == OUTSIDE => {
                    return self.outside(key).await;
                }
                found => found?,
            };
            let bytes = found.meta.size;
            let range = found.range.clone();
            let stream = self.body(key, found.into_stream(), &range);
            Ok(Download {
                bytes,
                range,
                stream,
            })
        })
    }

    fn size<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<u64, Error>> {
        Box::pin(async move {
            let path = path(key)?;
            let found = self.send(GET, key, 0, self.store().head(&path)).await?;
            Ok(found.size)
        })
    }

    fn delete<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let path = path(key)?;
            let deleted = self.send(DELETE, key, 0, self.store().delete(&path));
            match deleted.await {
                Err(Error::NotFound { .. }) => Ok(()),
                done => done,
            }
        })
    }

    fn list(&self, prefix: &str) -> BoxStream<'static, Result<(String, u64), Error>> {
        let clock = self.clock().clone();
        let pages = self.pages(prefix, None);
        let objects = pages
            .map_ok(|page| stream::iter(page.objects).map(Ok))
            .try_flatten();
        let named = objects.map_ok(move |meta: ObjectMeta| {
            let age_s = clock.age_s(meta.last_modified.timestamp());
            (String::from(meta.location), age_s)
        });
        let prefix = prefix.to_owned();
        named
            .try_filter(move |(key, _)| std::future::ready(key.starts_with(&prefix)))
            .boxed()
    }
}

impl S3Bucket {
    pub(super) async fn put_payload(
        &self,
        key: &str,
        path: &Path,
        content_type: &str,
        payload: PutPayload,
    ) -> Result<(), Error> {
        let bytes = payload.content_length() as u64;
        let options = PutOptions {
            attributes: attributes(content_type),
            ..PutOptions::default()
        };
        let putting = self.store().put_opts(path, payload, options);
        let put = self.send(PUT, key, bytes, putting).await;
        let put = put.map(|_| ()).map_err(not_missing);
        self.record_write(key, bytes, &put);
        put
    }
}

fn count(operation: &'static str, outcome: &'static str) {
    metrics::counter!(
        "yin_blob_requests_total", "operation" => operation, "outcome" => outcome
    )
    .increment(1);
}

fn client(
    config: &BucketConfig,
    clock: &StoreClock,
    line: &Line,
    rules: &ObservedRules,
    http: &Arc<OnceLock<HttpClient>>,
) -> object_store::Result<AmazonS3> {
    let backoff = BackoffConfig {
        init_backoff: Duration::from_millis(100),
        max_backoff: Duration::from_secs(2),
        base: 2.0,
    };
    let options = ClientOptions::new()
        .with_timeout_disabled()
        .with_connect_timeout(config.connect_timeout)
        .with_pool_idle_timeout(IDLE_CONNECTION)
        .with_allow_http(config.allow_http);
    let keys = credentials::provider(config)?;
    let builder = AmazonS3Builder::new()
        .with_region(&config.region)
        .with_bucket_name(&config.bucket)
        .with_credentials(keys.clone())
        .with_virtual_hosted_style_request(!config.is_path_style)
        .with_disable_bulk_delete(true)
        .with_retry(RetryConfig {
            backoff,
            max_retries: RETRIES_MAX,
            retry_timeout: RETRY_TIMEOUT,
        })
        .with_client_options(options)
        .with_http_connector(Connector {
            config: config.clone(),
            clock: clock.clone(),
            line: line.clone(),
            keys,
            rules: rules.clone(),
            http: http.clone(),
        });
    match config.address() {
        Some(endpoint) => builder.with_endpoint(endpoint).build(),
        None => builder.build(),
    }
}

pub(super) fn path(key: &str) -> Result<Path, Error> {
    let path = Path::parse(key)
        .ok()
        .filter(|path| path.as_ref() == key && !key.is_empty());
    path.ok_or_else(|| Error::Rejected {
        reason: format!("{key:?} is not a valid blob key"),
    })
}

pub(super) fn attributes(content_type: &str) -> Attributes {
    Attributes::from_iter([(Attribute::ContentType, content_type.to_owned())])
}

/// Runs `request` until it is `overdue`.
async fn before<T>(
    overdue: impl Future<Output = ()>,
    key: &str,
    request: impl Future<Output = object_store::Result<T>>,
) -> Result<T, Error> {
    let began = Instant::now();
    tokio::select! {
        biased;
        result = request => result.map_err(|error| translate(key, error)),
        () = overdue => Err(Error::unavailable(TimedOut::since(began).to_string())),
    }
}
