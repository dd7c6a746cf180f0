//! Automatic HTTPS: the leader orders one certificate for the cluster ([`order`]), and every node serves it.
//!
//! The state holds the chain, and the private keys encrypted with the seal key. A learner has no seal key, so it
//! requests the certificate's key from a voter. Each node keeps the pair in a file, to serve it from the first
//! moment of its next start.
mod client;
mod failure;
mod order;
mod renewal;
mod secrets;

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use api::{AcmeCertificate, Https};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use model::cluster::acme::AcmeState;
use raft::interface::Consistency;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use transport::network::{HandlerFuture, PeerId, TrafficClass};
use transport::rpc::{self, Responder, Rpc};
use yin_data::directory::DataDirectory;

use self::client::Ca;
use self::order::OrderCertificate;
use self::secrets::{Request, Secrets};
use crate::config::host_port::with_remedy;
use crate::config::operators;
use crate::config::settings::Config;
use crate::membership::admission::{ClusterAdmission, reject};

/// Asks a voter for the private key of the chain in the request.
pub(crate) const HTTPS_KEY: Rpc<Bytes, Bytes, rpc::Raw> =
    Rpc::new(70, TrafficClass::Forward, "https_key");

/// The redirect port may have as many connections as this many ports for operators.
pub(crate) const REDIRECT_SHARES: usize = 4;
/// The chain and its key, in the data directory.
const FILE: &str = "https.pem";
const TIMEOUT: Duration = Duration::from_secs(5);

/// What the jobs for automatic HTTPS need from the start of the node.
pub(crate) struct Acme {
    certificate: Arc<AcmeCertificate>,
    /// The contents of [`FILE`]; empty if it is missing or unusable.
    stored: String,
    ca: Ca,
    wanted: Request,
}

/// Loads the certificate from the configured files, or the one that this node stored last.
pub(crate) fn open(
    config: &Config,
    directory: &DataDirectory,
) -> Result<(Option<Https>, Option<Acme>)> {
    let settings = &config.https.acme;
    if !settings.is_set() {
        return Ok((Https::open(&config.https.files())?, None));
    }
    let certificate = Arc::new(AcmeCertificate::default());
    let stored = match std::fs::read_to_string(directory.path().join(FILE)) {
        Ok(pem) => certificate.install(&pem).map(|()| pem),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(String::new()),
        Err(error) => Err(error.to_string()),
    };
    let stored = stored.unwrap_or_else(|reason| {
        tracing::warn!(reason, "{FILE} is unusable; fetching it from the cluster");
        String::new()
    });
    let acme = Acme {
        certificate: Arc::clone(&certificate),
        stored,
        ca: Ca::new(settings)?,
        wanted: Request::of(settings),
    };
    Ok((Some(Https::automatic(certificate)), Some(acme)))
}

/// Serves challenges and redirects on `https.redirect_listen`, if it is set, until `stop`.
pub(crate) fn serve_redirects(
    config: &Config,
    https: Option<&Https>,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) -> Result<()> {
    let Some((listen, https)) = config.https.redirect_listen.as_ref().zip(https) else {
        return Ok(());
    };
    let listener = listen
        .listen()
        .map_err(|error| with_remedy(&error, "--redirect-listen"));
    let listener =
        listener.with_context(|| format!("listening on {listen} (https.redirect_listen)"))?;
    let port = config.http.listen.address.port();
    let router = https.redirects(config.api.public_url.as_deref(), port);
    let connections = REDIRECT_SHARES * operators::CONNECTIONS_MAX;
    let bounds = api::Bounds::new(&config.api, connections, TIMEOUT)?;
    let served = api::serve(listener, router, stop.clone().cancelled_owned(), bounds);
    tasks.spawn(async move {
        if let Err(error) = served.await {
            tracing::error!(%error, "the redirect port failed: restart this node");
        }
    });
    Ok(())
}

impl Acme {
    /// Returns a client that trusts the CA, and the URL of its directory.
    pub(crate) fn directory(&self) -> (reqwest::Client, String) {
        (self.ca.client.clone(), self.wanted.directory.clone())
    }

    /// Starts to respond challenges, and returns the jobs that order and install the certificate.
    pub(crate) fn jobs(&self, node: &ClusterAdmission) -> [Box<dyn Job>; 2] {
        self.certificate.serve_challenges(&node.replica);
        let install = InstallCertificate {
            node: node.clone(),
            certificate: Arc::clone(&self.certificate),
            stored: self.stored.clone(),
        };
        let order = OrderCertificate::new(node.clone(), self.ca.clone(), self.wanted.clone());
        [Box::new(install), Box::new(order)]
    }
}

async fn read_state(node: &ClusterAdmission, consistency: Consistency) -> Result<AcmeState> {
    let reading = node.replica.read(consistency, TIMEOUT).await?;
    Ok(model::cluster::acme::state(&reading.view)?)
}

/// Returns the private key of `state.chain` in PEM, if this node can decrypt it.
fn private_key(node: &ClusterAdmission, state: &AcmeState) -> Result<Option<String>> {
    // After a key rotation, the old certificate is served until there is a new one.
    for seal in node.directory.seal_keys()? {
        if let Some(secrets) = Secrets::unseal(&state.sealed, &seal)? {
            return Ok(secrets.issued.map(|it| it.key));
        }
    }
    Ok(None)
}

/// Handles [`HTTPS_KEY`]. The transport admits only members of the cluster.
pub(crate) struct KeyHandler(pub(crate) ClusterAdmission);

impl KeyHandler {
    async fn key_of(&self, chain: &[u8]) -> Result<String> {
        let state = read_state(&self.0, Consistency::Local).await?;
        ensure!(
            state.chain.as_bytes() == chain,
            "the voter has another HTTPS certificate"
        );
        private_key(&self.0, &state)?.context("the voter cannot decrypt the HTTPS key")
    }
}

impl Responder<Bytes, Bytes> for KeyHandler {
    fn respond(&self, _from: PeerId, chain: Bytes, _left: Duration) -> HandlerFuture<'_, Bytes> {
        Box::pin(async move { self.key_of(&chain).await.map(Bytes::from).map_err(reject) })
    }
}

/// Serves and stores each new certificate of the cluster.
struct InstallCertificate {
    node: ClusterAdmission,
    certificate: Arc<AcmeCertificate>,
    /// The contents of [`FILE`].
    stored: String,
}

impl Job for InstallCertificate {
    fn spec(&self) -> Spec {
        Spec::every_node("install-https-certificate").every(Duration::from_millis(500))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let state = read_state(&self.node, Consistency::Local).await?;
            self.certificate.set_failure(state.failure.clone());
            // Also true while the cluster has no chain.
            if self.stored.starts_with(&state.chain) {
                return Ok(Progress::Done);
            }
            let key = match private_key(&self.node, &state)? {
                Some(key) => key,
                None => self.request_key(&state.chain).await?,
            };
            let pem = format!("{}\n{key}", state.chain);
            let installed = self.certificate.install(&pem);
            installed.map_err(|reason| {
                anyhow!("the cluster's HTTPS certificate is unusable: {reason}")
            })?;
            self.node.directory.write(FILE, pem.as_bytes())?;
            self.stored = pem;
            tracing::info!("serving the new HTTPS certificate");
            Ok(Progress::Done)
        })
    }
}

impl InstallCertificate {
    async fn request_key(&self, chain: &str) -> Result<String> {
        let network = &*self.node.network;
        let body = Bytes::from(chain.to_owned());
        let mut last = anyhow!("no voter is known yet");
        for voter in self.node.replica.status().voters {
            let requested = HTTPS_KEY.call(network, PeerId(voter.0), &body, TIMEOUT);
            match requested.await {
                Ok(key) => return Ok(String::from_utf8(key.to_vec())?),
                Err(error) => last = error.into(),
            }
        }
        Err(last.context("requesting the HTTPS key from the voters"))
    }
}
