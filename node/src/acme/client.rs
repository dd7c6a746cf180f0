//! The HTTP client for the CA, and its renewal information (ARI, RFC 9773).
use std::pin::Pin;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bytes::Bytes;
use http_body_util::BodyExt as _;
use instant_acme::{
    Account, AccountBuilder, BodyWrapper, BytesResponse, CertificateIdentifier, Error, HttpClient,
};
use reqwest::header::{CONTENT_TYPE, RETRY_AFTER};
use reqwest::{Certificate, Client};
use serde_json::Value;

use crate::config::https::AcmeConfig;

const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone)]
pub(super) struct Ca {
    client: Client,
    directory: String,
}

/// When the CA wants a certificate to be renewed.
pub(super) struct Suggestion {
    /// The start and the end, in Unix time.
    pub(super) window_s: (u64, u64),
    /// After how many seconds to ask again.
    pub(super) retry_after_s: Option<u64>,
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
        })
    }

    pub(super) fn account(&self) -> AccountBuilder {
        Account::builder_with_http(Box::new(self.clone()))
    }

    /// Returns `None` if the CA does not support ARI.
    pub(super) async fn suggestion(
        &self,
        certificate: &CertificateIdentifier<'_>,
    ) -> Result<Option<Suggestion>> {
        let directory = self.client.get(&self.directory).send().await?;
        let directory: Value = directory.error_for_status()?.json().await?;
        let Some(url) = directory["renewalInfo"].as_str() else {
            return Ok(None);
        };
        let url = format!("{}/{certificate}", url.trim_end_matches('/'));
        let response = self.client.get(url).send().await?.error_for_status()?;
        let retry_after = response.headers().get(RETRY_AFTER);
        let retry_after_s = retry_after.and_then(|it| it.to_str().ok()?.parse().ok());
        let body: Value = response.json().await?;
        let time = |name: &str| -> Result<u64> {
            let text = body["suggestedWindow"][name].as_str();
            let time: jiff::Timestamp = text.context("the response has no window")?.parse()?;
            Ok(u64::try_from(time.as_second())?)
        };
        Ok(Some(Suggestion {
            window_s: (time("start")?, time("end")?),
            retry_after_s,
        }))
    }

    async fn send(self, request: hyper::Request<BodyWrapper<Bytes>>) -> Result<BytesResponse> {
        let (head, body) = request.into_parts();
        let request = hyper::Request::from_parts(head, body.collect().await?.to_bytes());
        let response = self.client.execute(request.try_into()?).await?;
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
