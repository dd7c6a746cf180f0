//! Runs one attempt of a request with its own timeout, and distinguishes rejections from failures.
//!
//! object_store retries failed attempts, but its final error exposes neither the HTTP status nor the S3 error
//! code. This layer therefore converts error responses into a [`StoreRejection`], which callers find in the
//! error's source chain. If a retry cannot succeed, the request fails immediately. Only the response for a
//! missing blob is passed through unchanged.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::StreamExt;
use http::header::RANGE;
use object_store::ClientOptions;
use object_store::aws::{AwsAuthorizer, AwsCredentialProvider};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody,
    HttpResponse, HttpResponseBody, HttpService, ReqwestConnector,
};

use tokio::time::Instant;

use super::config::BucketConfig;
use super::line::{InFlight, Line};
use super::partial::partial;
use super::rules::ObservedRules;
use super::store_clock::StoreClock;
use super::{checksum, listing, trace_context};

/// How much of an error's body is read. S3's error bodies are below 1 KiB.
const ERROR_BYTES_MAX: usize = 64 << 10;
/// Some stores join all parts of an upload before they begin to respond.
pub(super) const COMPLETE_TIMEOUT: Duration = Duration::from_secs(30);

/// An error response of the store.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) struct StoreRejection {
    pub(super) status: u16,
    /// S3's error code, such as `AccessDenied`. It is missing in responses to HEAD requests and from
    /// servers that are not S3.
    pub(super) code: Option<String>,
    pub(super) message: Option<String>,
    /// The region of the bucket, if the store names it.
    pub(super) region: Option<String>,
}

impl fmt::Display for StoreRejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.code {
            Some(code) => write!(f, "{code} ({})", self.status)?,
            None => write!(f, "status {}", self.status)?,
        }
        if let Some(message) = &self.message {
            return write!(f, ": {message}");
        }
        let cause = match self.status {
            404 if self.code.as_deref() == Some("NoSuchBucket") => {
                "the bucket does not exist, or the endpoint is wrong"
            }
            300..=399 => "the region or the endpoint is wrong",
            401 | 403 => "the keys are wrong or lack a permission",
            408 | 409 | 425 | 429 => "the store is busy",
            413 => "the request exceeds a size limit of the store, or of a proxy in front of it",
            507 => "the store is full",
            500.. => "the store has an internal error",
            _ => "the endpoint is wrong",
        };
        write!(f, " without a message, which usually means that {cause}")
    }
}

impl StoreRejection {
    /// Returns whether the same request may succeed a moment later.
    pub(super) fn is_transient(&self) -> bool {
        match self.status {
            // The store is busy.
            408 | 425 | 429 => true,
            // Reads and deletions still work, so this must not open the circuit breaker.
            _ if self.is_full() => false,
            // Two requests collided.
            409 => matches!(
                self.code.as_deref(),
                None | Some("OperationAborted" | "ConditionalRequestConflict")
            ),
            // The server does not support the request.
            501 | 505 => false,
            status => status >= 500,
        }
    }

    /// Returns whether the store reports a lack of space. S3 defines no response for that.
    pub(super) fn is_full(&self) -> bool {
        let text = self.to_string().to_lowercase();
        let has_any = |words: &[&str]| words.iter().any(|word| text.contains(word));
        let is_rate_limit = has_any(&["slowdown", "request rate"]);
        self.status == 507 || (has_any(&["quota", "storage cap", "no space"]) && !is_rate_limit)
    }

    /// Returns whether only the blob or the upload is missing, and not the whole bucket.
    fn is_of_one_blob(&self) -> bool {
        match self.code.as_deref() {
            None | Some("NoSuchKey" | "NoSuchUpload" | "NoSuchVersion") => self.status == 404,
            Some(_) => false,
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("no response within {} ms", after.as_millis())]
pub(super) struct TimedOut {
    after: Duration,
}

impl TimedOut {
    /// The time is rounded down, so that the same failure has the same text.
    pub(super) fn since(began: Instant) -> Self {
        let tenths = began.elapsed().as_millis() / 100;
        let after = Duration::from_millis(100) * u32::try_from(tenths).unwrap_or(u32::MAX);
        Self { after }
    }
}

/// Builds clients that run each attempt through [`AttemptService`].
#[derive(Debug)]
pub(super) struct Connector {
    pub(super) config: BucketConfig,
    pub(super) clock: StoreClock,
    pub(super) line: Line,
    pub(super) keys: AwsCredentialProvider,
    pub(super) rules: ObservedRules,
    /// Receives the client, for requests that object_store lacks.
    pub(super) http: Arc<OnceLock<HttpClient>>,
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let client = ReqwestConnector::default().connect(options)?;
        let client = HttpClient::new(AttemptService {
            client,
            config: self.config.clone(),
            clock: self.clock.clone(),
            line: self.line.clone(),
            keys: self.keys.clone(),
            rules: self.rules.clone(),
        });
        Ok(self.http.get_or_init(|| client).clone())
    }
}

#[derive(Debug)]
struct AttemptService {
    client: HttpClient,
    config: BucketConfig,
    clock: StoreClock,
    line: Line,
    keys: AwsCredentialProvider,
    rules: ObservedRules,
}

#[async_trait]
impl HttpService for AttemptService {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        trace_context::add_to(&mut request);
        let after = self.limit(&request);
        let range = request.headers().get(RANGE).cloned();
        let is_completion = completes(&request);
        let is_listing = request
            .uri()
            .query()
            .is_some_and(|it| it.contains("list-type="));
        let bytes = request.body().content_length() as u64;
        let uri = request.uri().clone();
        let began = Instant::now();
        let _in_flight = InFlight::new(if is_completion { 0 } else { bytes });
        let response = tokio::select! {
            biased;
            response = self.attempt(request) => response?,
            () = self.line.overdue(after, bytes) => {
                return Err(HttpError::new(HttpErrorKind::Timeout, TimedOut::since(began)));
            }
            never = self.line.watch(bytes, || self.responds(&uri)), if bytes > 0 && !is_completion => never,
        };
        match range {
            Some(range) => partial(response, &range),
            None if is_completion => evaluate_completion(response).await,
            None if is_listing => listing::without_foreign_keys(response).await,
            None => Ok(response),
        }
    }
}

impl AttemptService {
    /// Sends the request, and again with a checksum if the store demands one.
    async fn attempt(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        loop {
            let has_checksum = checksum::add(&self.config, &mut request).await?;
            if has_checksum {
                self.sign(&mut request).await?;
            }
            let response = self.execute(request.clone()).await?;
            if response.status().is_success() {
                self.rules.observe(response.headers());
            }
            let may_add = !has_checksum && request.method() == http::Method::PUT;
            match evaluate(response).await {
                Err(error) if may_add && checksum::note_demand(&self.config, &error) => {}
                result => return result,
            }
        }
    }

    /// Returns whether the store responds to a request for the metadata of the blob at `uri`.
    async fn responds(&self, uri: &http::Uri) -> bool {
        let probe = async {
            let url = uri.to_string();
            let request = http::Request::head(url.split('?').next()?);
            let mut request = request.body(HttpRequestBody::empty()).ok()?;
            let keys = self.keys.get_credential().await.ok()?;
            let authorizer = AwsAuthorizer::new(&keys, "s3", &self.config.region);
            authorizer.try_authorize(&mut request, None).ok()?;
            self.execute(request).await.ok()
        };
        probe.await.is_some_and(|it| !it.status().is_server_error())
    }

    /// Sends the request. If the clocks differ, it is signed with the store's time.
    async fn execute(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if self.clock.is_strange() {
            self.sign(&mut request).await?;
        }
        let again = request.clone();
        let response = self.client.execute(request).await?;
        let has_leapt = self.clock.hear(&response);
        if response.status().as_u16() != 403 || !has_leapt {
            return Ok(response);
        }
        tracing::warn!(
            "the offset between this machine's clock and the blob store's changed; signing \
             requests with the store's time"
        );
        let mut request = again;
        self.sign(&mut request).await?;
        self.client.execute(request).await
    }

    /// Signs a request again, with the store's time.
    async fn sign(&self, request: &mut HttpRequest) -> Result<(), HttpError> {
        let keys = self.keys.get_credential().await;
        let keys = keys.map_err(|error| HttpError::new(HttpErrorKind::Unknown, error))?;
        self.clock.sign(request, &keys, &self.config.region);
        Ok(())
    }

    /// Returns how long to wait until the response begins.
    fn limit(&self, request: &HttpRequest) -> Duration {
        if completes(request) {
            return COMPLETE_TIMEOUT.max(self.config.attempt_timeout);
        }
        self.config.attempt_timeout + self.config.sending(request.body().content_length() as u64)
    }
}

/// Returns whether the request completes an upload in parts.
fn completes(request: &HttpRequest) -> bool {
    let query = request.uri().query().unwrap_or_default();
    request.method().as_str() == "POST" && query.contains("uploadId=")
}

/// Stores begin to respond to a completion with 200 before they know its result. So an error may follow.
async fn evaluate_completion(response: HttpResponse) -> Result<HttpResponse, HttpError> {
    let (parts, body) = response.into_parts();
    let body = beginning(body).await?;
    let mut rejection = rejection(503, &body);
    let Some(code) = rejection.code.as_deref() else {
        return Ok(HttpResponse::from_parts(
            parts,
            HttpResponseBody::from(body),
        ));
    };
    if !["InternalError", "ServiceUnavailable", "SlowDown"].contains(&code) {
        rejection.status = 400;
    }
    Err(rejected(rejection))
}

/// Turns an error response into a [`StoreRejection`], except for a missing blob.
async fn evaluate(response: HttpResponse) -> Result<HttpResponse, HttpError> {
    let status = response.status().as_u16();
    match status {
        // A redirect means that the bucket is in another region.
        300..=303 | 305.. => {
            let (parts, body) = response.into_parts();
            let body = beginning(body).await?;
            let mut rejection = rejection(status, &body);
            if rejection.region.is_none() {
                let header = parts.headers.get("x-amz-bucket-region");
                rejection.region = header.and_then(|value| Some(value.to_str().ok()?.to_owned()));
            }
            if rejection.is_of_one_blob() {
                return Ok(HttpResponse::from_parts(
                    parts,
                    HttpResponseBody::from(body),
                ));
            }
            Err(rejected(rejection))
        }
        _ => Ok(response),
    }
}

pub(super) fn rejected(rejection: StoreRejection) -> HttpError {
    let kind = if rejection.is_transient() {
        // object_store repeats this kind of error for every method, as it does for 5xx.
        HttpErrorKind::Request
    } else {
        // object_store never repeats this kind.
        HttpErrorKind::Unknown
    };
    HttpError::new(kind, rejection)
}

pub(super) async fn beginning(body: HttpResponseBody) -> Result<Vec<u8>, HttpError> {
    let mut stream = body.bytes_stream();
    let mut beginning = Vec::new();
    while let Some(piece) = stream.next().await {
        let piece = piece?;
        let space = ERROR_BYTES_MAX - beginning.len();
        beginning.extend_from_slice(&piece[..piece.len().min(space)]);
        if beginning.len() == ERROR_BYTES_MAX {
            break;
        }
    }
    Ok(beginning)
}

pub(super) fn rejection(status: u16, body: &[u8]) -> StoreRejection {
    let body = String::from_utf8_lossy(body);
    StoreRejection {
        status,
        code: element(&body, "Code"),
        message: element(&body, "Message"),
        region: element(&body, "Region"),
    }
}

/// Returns the text of an XML element, or `None` if it is missing or empty.
pub(super) fn element(xml: &str, name: &str) -> Option<String> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    let (text, _) = rest.split_once(&format!("</{name}>"))?;
    let text = unescaped(text.trim());
    (!text.is_empty()).then_some(text)
}

/// Replaces XML escapes by their characters. `&amp;` must be the last, or `&amp;lt;` would become `<`.
fn unescaped(text: &str) -> String {
    const ESCAPES: [(&str, &str); 9] = [
        ("&#34;", "\""),
        ("&quot;", "\""),
        ("&#39;", "'"),
        ("&apos;", "'"),
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&#xA;", " "),
        ("\n", " "),
        ("&amp;", "&"),
    ];
    ESCAPES
        .into_iter()
        .fold(text.to_owned(), |text, (escape, character)| {
            text.replace(escape, character)
        })
}

#[cfg(test)]
mod tests {
    use super::rejection;

    #[test]
    fn words_of_a_rejection() {
        let xml =
            b"<?xml version='1.0'?><Error><Code>AccessDenied</Code><Message>No.</Message></Error>";
        assert_eq!(rejection(403, xml).to_string(), "AccessDenied (403): No.");
        let empty = rejection(301, b"").to_string();
        assert!(empty.contains("301") && empty.contains("region"), "{empty}");
        assert!(rejection(403, b"<Code>half").to_string().contains("keys"));
        let escaped = b"<Code>A</Code><Message>the region &#34;a&amp;lt;b&#34;\nis wrong</Message>";
        assert_eq!(
            rejection(400, escaped).to_string(),
            "A (400): the region \"a&lt;b\" is wrong"
        );
        let silent = rejection(404, b"<Code>NoSuchBucket</Code><Message></Message>").to_string();
        assert_eq!(
            silent,
            "NoSuchBucket (404) without a message, which usually means that the bucket does not exist, or the endpoint is wrong"
        );
    }

    #[test]
    fn only_a_busy_or_broken_store_is_retried() {
        for (status, code, is_transient) in [
            (503, "SlowDown", true),
            (429, "TooManyRequests", true),
            (409, "OperationAborted", true),
            (409, "ObjectParentIsFile", false),
            (501, "NotImplemented", false),
            (403, "AccessDenied", false),
        ] {
            let rejection = rejection(status, format!("<Code>{code}</Code>").as_bytes());
            assert_eq!(rejection.is_transient(), is_transient, "{rejection}");
        }
    }

    #[test]
    fn only_a_blob_that_is_missing_is_no_rejection() {
        let is_of_one_blob = |status, body: &[u8]| rejection(status, body).is_of_one_blob();
        assert!(is_of_one_blob(404, b"<Code>NoSuchKey</Code>"));
        assert!(is_of_one_blob(404, b"<Code>NoSuchUpload</Code>"));
        assert!(is_of_one_blob(404, b""), "the answer to a HEAD request");
        assert!(!is_of_one_blob(404, b"<Code>NoSuchBucket</Code>"));
        assert!(!is_of_one_blob(404, b"<Code>XAdminUserNotFound</Code>"));
        assert!(!is_of_one_blob(403, b""));
    }
}
