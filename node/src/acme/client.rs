//! The HTTP client for the CA, and its renewal information (ARI, RFC 9773).
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use api_common::http::outgoing::retry_after;
use bytes::Bytes;
use http_body_util::BodyExt as _;
use instant_acme::{
    Account, AccountBuilder, BodyWrapper, BytesResponse, CertificateIdentifier, Error, HttpClient,
};
use parking_lot::Mutex;
use reqwest::header::CONTENT_TYPE;
use reqwest::{Certificate, Client};
use serde_json::Value;

use crate::config::https::AcmeConfig;

const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone)]
pub(super) struct Ca {
    pub(super) client: Client,
    directory: String,
    /// The `Retry-After` of the latest response.
    retry_after: Arc<Mutex<Option<Duration>>>,
}

impl Ca {
    pub(super) fn new(settings: &AcmeConfig) -> Result<Self> {
        let builder = Client::builder().user_agent("yin").timeout(TIMEOUT);
        let mut builder = builder.https_only(true);
        if let Some(file) = &settings.ca_file {
            let context = || format!("reading https.acme.ca_file {}", file.display());
            let pem = api_common::text::read_pem(file).with_context(context)?;
            let roots = Certificate::from_pem_bundle(&pem).with_context(context)?;
            ensure!(!roots.is_empty(), "{}: it has no certificate", context());
            builder = builder.tls_certs_only(roots);
        }
        let advice = "loading the roots for the ACME directory: install ca-certificates, or set https.acme.ca_file";
        Ok(Self {
            client: builder.build().context(advice)?,
            directory: settings.directory.clone(),
            retry_after: Arc::default(),
        })
    }

    /// Returns how long the latest response has asked this client to wait.
    pub(super) fn retry_after(&self) -> Option<Duration> {
        *self.retry_after.lock()
    }

    async fn execute(&self, request: reqwest::Request) -> Result<reqwest::Response> {
        let response = self.client.execute(request).await;
        *self.retry_after.lock() = response
            .as_ref()
            .ok()
            .and_then(|it| retry_after(it.headers()));
        Ok(response?)
    }

    pub(super) fn account(&self) -> AccountBuilder {
        Account::builder_with_http(Box::new(self.clone()))
    }

    /// Returns the start and the end of the CA's window for a renewal, in Unix time; `None` if it does not support ARI.
    pub(super) async fn suggestion(
        &self,
        certificate: &CertificateIdentifier<'_>,
    ) -> Result<Option<(u64, u64)>> {
        let directory = self
            .execute(self.client.get(&self.directory).build()?)
            .await?;
        let directory: Value = directory.error_for_status()?.json().await?;
        let Some(url) = directory["renewalInfo"].as_str() else {
            return Ok(None);
        };
        let url = format!("{}/{certificate}", url.trim_end_matches('/'));
        let response = self
            .execute(self.client.get(url).build()?)
            .await?
            .error_for_status()?;
        let body: Value = response.json().await?;
        let time = |name: &str| -> Result<u64> {
            let text = body["suggestedWindow"][name].as_str();
            let time: jiff::Timestamp = text.context("the response has no window")?.parse()?;
            Ok(u64::try_from(time.as_second())?)
        };
        Ok(Some((time("start")?, time("end")?)))
    }

    async fn send(self, request: hyper::Request<BodyWrapper<Bytes>>) -> Result<BytesResponse> {
        let (head, body) = request.into_parts();
        let request = hyper::Request::from_parts(head, body.collect().await?.to_bytes());
        let response = self.execute(request.try_into()?).await?;
        let status = response.status();
        let kind = response.headers().get(CONTENT_TYPE);
        let is_json = kind.is_some_and(|it| it.to_str().is_ok_and(|it| it.contains("json")));
        // Otherwise the error page of a proxy would be reported as invalid JSON.
        if !status.is_success() && !is_json {
            bail!("{} responded with {status}", response.url());
        }
        Ok(hyper::Response::<reqwest::Body>::from(response).into())
    }
}

impl HttpClient for Ca {
    fn request(
        &self,
        request: hyper::Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        let sent = self.clone().send(request);
        Box::pin(async move { sent.await.map_err(|error| Error::Other(error.into())) })
    }
}
