//! The join protocol, which is the only protocol available to a peer without a certificate.
//!
//! It uses one connection and one stream. The request is the version byte and a [`JoinRequest`]; the response
//! is the version byte, a code and a body. The new node trusts only the CA or issuer that its token names. The
//! cluster authenticates the new node by the token's secret.
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quinn::Connection;
use rustls::client::Resumption;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::CertificateDer;
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, RootCertStore};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use crate::dialler::client_endpoint;
use crate::identity::{self, cluster_of, peer_of};
use crate::issuer::Credential;
use crate::network::{HandlerFuture, PeerId};
use crate::socket::REQUIRED_MTU;
use crate::tls::{self, ServerVerifier};
use crate::token::PlainJoinToken;
use crate::{close_codes, socket};

/// Longest grant. It lists every node of the cluster.
const GRANT_BYTES_MAX: usize = 1 << 20;
/// Time limit for the handshake with one address.
const DIAL_TIME: Duration = Duration::from_secs(3);
/// Pause after no address gave a response.
const PAUSE: Duration = Duration::from_millis(250);
/// The server name in the handshake. No node has it, and none checks it.
const ANY_NODE: &str = "join.yin.internal";

/// Version of the layout of requests and responses.
pub(crate) const VERSION: u8 = 1;
/// The code of a response. The numbers never change.
pub(crate) const GRANTED: u8 = 0;
pub(crate) const REJECTED: u8 = 1;
pub(crate) const LATER: u8 = 2;

/// The request of a new node.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinRequest {
    /// The join token's secret.
    pub secret: [u8; 32],
    /// DER: a signing request for the new node's own key.
    pub csr: Vec<u8>,
    pub incarnation: [u8; 16],
    pub zone: String,
    /// A random number per join. It makes a retry after a lost response idempotent.
    pub request: [u8; 16],
    /// The highest feature level that the new node's build knows.
    pub level: u32,
}

impl std::fmt::Debug for JoinRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("JoinRequest")
            .field("secret", &"[hidden]")
            .field("zone", &self.zone)
            .finish_non_exhaustive()
    }
}

/// The response to a successful request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinGrant {
    pub cluster_id: String,
    pub peer: PeerId,
    /// DER.
    pub ca_certificate: Vec<u8>,
    /// DER.
    pub certificate: Vec<u8>,
    /// The nodes of the cluster: id and `host:port`.
    pub peers: Vec<(PeerId, String)>,
}

/// Decides whether to admit a joining node, on the node that received the request.
pub trait Admission: Send + Sync + 'static {
    fn admit(&self, request: JoinRequest) -> HandlerFuture<'_, JoinGrant>;
}

/// Why a node could not join.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JoinError {
    #[error("no join address was given: specify at least one node of the cluster as host:port")]
    NoAddress,
    #[error(
        "{address} does not belong to the cluster that issued this join token ({reason}); check the \
         address and the token"
    )]
    WrongCluster { address: String, reason: String },
    #[error("the cluster rejected the join request: {0}")]
    Rejected(String),
    #[error("{address} sent an invalid response: {reason}")]
    BadResponse { address: String, reason: String },
    #[error(
        "no node responded in time; {0}; check the addresses, and that UDP is allowed between \
         the machines, with {REQUIRED_MTU}"
    )]
    NoResponse(String),
}

/// Tries the nodes at `addresses` (`host:port`) in turn, until one responds or `timeout`
/// expires.
///
/// The returned grant was checked: it comes from the token's CA and is for this node's key. A retry
/// with the same `request` gives the same grant.
///
/// # Errors
/// See [`JoinError`]. After [`JoinError::NoResponse`] the cluster may have admitted the node.
pub async fn join(
    addresses: &[String],
    token: &PlainJoinToken,
    request: JoinRequest,
    timeout: Duration,
) -> Result<JoinGrant, JoinError> {
    if addresses.is_empty() {
        return Err(JoinError::NoAddress);
    }
    let deadline = Instant::now() + timeout;
    let mut message = vec![VERSION];
    message.extend(postcard::to_vec(&request).expect("a join request is plain data"));
    let mut has_warned = false;
    loop {
        let mut failures = Vec::new();
        let mut wrong = None;
        for address in addresses {
            let requested = request_grant(address, token, &request, &message);
            match timeout_at(deadline, requested).await {
                Ok(Ok(grant)) => return Ok(grant),
                Ok(Err(AttemptError::Final(error @ JoinError::WrongCluster { .. }))) => {
                    wrong = Some(error);
                }
                Ok(Err(AttemptError::Final(error))) => return Err(error),
                Ok(Err(AttemptError::Temporary(reason))) => {
                    if !std::mem::replace(&mut has_warned, true) {
                        tracing::warn!(
                            address,
                            reason,
                            "could not join yet; retrying. Check that the node there is running, and that \
                             outgoing UDP to its port is allowed, with {REQUIRED_MTU}"
                        );
                    }
                    failures.push(format!("{address}: {reason}"));
                }
                Err(_elapsed) => failures.push(format!("{address}: no response")),
            }
        }
        // Trying again cannot help if every address belongs to another cluster.
        if let Some(wrong) = wrong
            && failures.is_empty()
        {
            return Err(wrong);
        }
        if Instant::now() + PAUSE >= deadline {
            return Err(JoinError::NoResponse(failures.join("; ")));
        }
        sleep_until(Instant::now() + PAUSE).await;
    }
}

/// Why one address gave no grant.
enum AttemptError {
    /// Trying again cannot help.
    Final(JoinError),
    Temporary(String),
}

async fn request_grant(
    address: &str,
    token: &PlainJoinToken,
    request: &JoinRequest,
    message: &[u8],
) -> Result<JoinGrant, AttemptError> {
    let connection = dial(address, token).await?;
    let response = exchange(&connection, message).await;
    connection.close(close_codes::BYE, b"done");
    let response = response.map_err(AttemptError::Temporary)?;
    let bad = |reason: String| {
        AttemptError::Final(JoinError::BadResponse {
            address: address.to_owned(),
            reason,
        })
    };
    let grant = match response.as_slice() {
        [VERSION, GRANTED, grant @ ..] => {
            postcard::from_bytes(grant).map_err(|error| bad(error.to_string()))?
        }
        [VERSION, REJECTED, reason @ ..] => {
            let reason = String::from_utf8_lossy(reason).into_owned();
            return Err(AttemptError::Final(JoinError::Rejected(reason)));
        }
        [VERSION, LATER, reason @ ..] => {
            let reason = String::from_utf8_lossy(reason).into_owned();
            return Err(AttemptError::Temporary(reason));
        }
        _ => return Err(bad("it runs an incompatible release".into())),
    };
    let named = tls::shown_certificate(&connection)
        .and_then(|certificate| cluster_of(&certificate).ok())
        .ok_or_else(|| bad("its certificate does not name a cluster".into()))?;
    check(&grant, token, request, &named).map_err(bad)?;
    verify_grant(&grant).map_err(|error| bad(format!("its certificate is not valid: {error}")))?;
    Ok(grant)
}

/// Dials the addresses of a host name in turn, until one responds.
async fn dial(address: &str, token: &PlainJoinToken) -> Result<Connection, AttemptError> {
    let resolved = socket::resolve(address).await;
    let resolved = resolved.map_err(|error| {
        AttemptError::Temporary(format!("the name cannot be resolved: {error}"))
    })?;
    let mut last = AttemptError::Temporary("the name has no address".into());
    for remote in resolved {
        match dial_at(remote, address, token).await {
            Ok(connection) => return Ok(connection),
            Err(failure) => last = failure,
        }
    }
    Err(last)
}

async fn dial_at(
    remote: SocketAddr,
    address: &str,
    token: &PlainJoinToken,
) -> Result<Connection, AttemptError> {
    let temporary = |error: String| AttemptError::Temporary(error);
    let pinned = Arc::new(PinnedCa::new(token.anchor));
    let unsent = |error| temporary(format!("cannot send to {remote}: {error}"));
    let (endpoint, socket) = client_endpoint(socket::ANY, remote).map_err(unsent)?;
    let config = client_config(pinned.clone()).map_err(temporary)?;
    let connecting = endpoint
        .connect_with(config, remote, ANY_NODE)
        .map_err(|error| temporary(error.to_string()))?;
    let Ok(dialled) = timeout(DIAL_TIME, connecting).await else {
        socket::check_silence(&socket, remote).map_err(unsent)?;
        return Err(temporary("does not respond".into()));
    };
    let address = address.to_owned();
    dialled.map_err(|error| match pinned.objection() {
        Some(reason) => AttemptError::Final(JoinError::WrongCluster { address, reason }),
        None => temporary(error.to_string()),
    })
}

async fn exchange(connection: &Connection, message: &[u8]) -> Result<Vec<u8>, String> {
    let (mut send, mut receive) = connection.open_bi().await.map_err(|e| e.to_string())?;
    send.write_all(message).await.map_err(|e| e.to_string())?;
    send.finish().map_err(|error| error.to_string())?;
    receive
        .read_to_end(GRANT_BYTES_MAX)
        .await
        .map_err(|error| error.to_string())
}

/// Checks the grant now. A node with a grant for another key, id or cluster would only fail later.
fn check(
    grant: &JoinGrant,
    token: &PlainJoinToken,
    request: &JoinRequest,
    cluster_id: &str,
) -> Result<(), String> {
    if grant.cluster_id != cluster_id {
        return Err("it is for another cluster".into());
    }
    if Sha256::digest(&grant.ca_certificate)[..] != token.anchor
        && !is_endorsed(&grant.certificate, &token.anchor)
    {
        return Err("its CA does not match the join token".into());
    }
    let peer = peer_of(&grant.certificate, cluster_id).map_err(|error| error.to_string())?;
    if peer != grant.peer {
        return Err(format!("its certificate is for node {peer}"));
    }
    if !identity::is_for_request(&grant.certificate, &request.csr) {
        return Err("its certificate is for another key".into());
    }
    Ok(())
}

fn verify_grant(grant: &JoinGrant) -> Result<(), rustls::Error> {
    let roots = roots(&grant.ca_certificate)?;
    let leaf = grant.certificate.as_slice().into();
    verify_chain(&leaf, &roots)
}

fn client_config(pinned: Arc<PinnedCa>) -> Result<quinn::ClientConfig, String> {
    let verifier = ServerVerifier(Box::new(move |leaf, chain, _name| {
        pinned.check(leaf, chain)
    }));
    let mut config = rustls::ClientConfig::builder_with_provider(tls::provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(|error| error.to_string())?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth();
    config.alpn_protocols = vec![tls::JOIN_PROTOCOL.to_vec()];
    config.resumption = Resumption::disabled();
    tls::client_config(config, &Arc::default())
}

/// Accepts a server if its certificate was signed by the CA with this digest, or endorsed by this issuer key.
struct PinnedCa {
    digest: [u8; 32],
    /// Why the server's certificate was rejected.
    objection: Mutex<Option<String>>,
}

impl PinnedCa {
    fn new(digest: [u8; 32]) -> PinnedCa {
        PinnedCa {
            digest,
            objection: Mutex::default(),
        }
    }

    /// Returns why the server's certificate was rejected, if it was.
    fn objection(&self) -> Option<String> {
        self.objection.lock().clone()
    }

    fn check(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
    ) -> Result<(), rustls::Error> {
        self.find_objection(leaf, chain).map_err(|reason| {
            *self.objection.lock() = Some(reason);
            CertificateError::ApplicationVerificationFailure.into()
        })
    }

    fn find_objection(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
    ) -> Result<(), String> {
        if is_endorsed(leaf, &self.digest) {
            return Ok(());
        }
        let authority = chain
            .iter()
            .find(|certificate| Sha256::digest(certificate)[..] == self.digest)
            .ok_or("it presented a CA that does not match the join token")?;
        let verified = roots(authority).and_then(|roots| verify_chain(leaf, &roots));
        verified.map_err(|error| error.to_string())?;
        // The cluster's id is not known yet. But the certificate must name a node of some cluster.
        cluster_of(leaf).map_err(|error| error.to_string())?;
        Ok(())
    }
}

fn is_endorsed(certificate: &[u8], issuer: &[u8; 32]) -> bool {
    let credential = cluster_of(certificate).and_then(|it| Credential::of(certificate, &it));
    credential.is_ok_and(|it| it.endorsers.contains(issuer))
}

fn roots(authority: &[u8]) -> Result<RootCertStore, rustls::Error> {
    let mut roots = RootCertStore::empty();
    roots.add(authority.to_vec().into())?;
    Ok(roots)
}

/// Ignores the certificate's dates: see [`tls::date_within_validity`].
fn verify_chain(leaf: &CertificateDer<'_>, roots: &RootCertStore) -> Result<(), rustls::Error> {
    let date = tls::date_within_validity(leaf);
    let algorithms = tls::provider().signature_verification_algorithms.all;
    let leaf = ParsedCertificate::try_from(leaf)?;
    verify_server_cert_signed_by_trust_anchor(&leaf, roots, &[], date, algorithms)
}
